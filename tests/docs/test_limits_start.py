"""The limits that the pages in docs/data name still hold. Whoever lifts one removes it there and here."""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.errors import PhantomError
from tests.support.paths import ROOT

SCHEMA = """
CREATE EXTENSION vector; CREATE EXTENSION cube; CREATE EXTENSION pg_trgm;
CREATE TYPE mood AS ENUM ('sad', 'fine');
CREATE TYPE pair AS (n integer, mood mood);
CREATE DOMAIN positive AS integer CHECK (VALUE > 0);
CREATE COLLATION blind (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE TABLE item (id integer PRIMARY KEY, body text, mood mood, pair pair, at point, facts jsonb, embedding vector(2));
INSERT INTO item (id, body, mood, embedding) VALUES (1, 'tea', 'sad', '[1,0]'), (2, 'jam', 'fine', '[0,1]');
CREATE INDEX ON item USING bm25 (body) WITH (text_config = 'english');
CREATE INDEX ON item USING hnsw (embedding);
CREATE VIEW shown AS SELECT id, body FROM item;
CREATE TABLE reading (id integer PRIMARY KEY, n integer) PARTITION BY RANGE (id);
CREATE TABLE low PARTITION OF reading FOR VALUES FROM (0) TO (10);
CREATE COLLECTION note;
CREATE FUNCTION same(text, text) RETURNS boolean IMMUTABLE RETURN $1 = $2;
CREATE OPERATOR === (FUNCTION = same, LEFTARG = text, RIGHTARG = text);
CREATE FUNCTION fired() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'
"""
UNSUPPORTED = [
    # sql.md
    "CREATE TABLE t (whole item)",
    "CREATE TYPE stamped AS (at timestamptz); CREATE TABLE t (s stamped)",
    "CREATE VIEW v AS SELECT pair FROM item; ALTER TYPE pair ADD ATTRIBUTE more text",
    "ALTER TYPE mood RENAME VALUE 'sad' TO 'low'",
    "MERGE INTO low USING item ON low.id = item.id WHEN MATCHED THEN DELETE",
    "CREATE TRIGGER t AFTER INSERT ON low EXECUTE FUNCTION fired()",
    "CREATE TRIGGER t AFTER INSERT ON low REFERENCING NEW TABLE AS n FOR EACH ROW EXECUTE FUNCTION fired()",
    "CREATE TABLE t (id integer REFERENCES low)",
    "ALTER TABLE low ADD FOREIGN KEY (n) REFERENCES item ON DELETE SET NULL",
    "CREATE TRIGGER t AFTER INSERT ON reading FOR EACH ROW EXECUTE FUNCTION fired(); ALTER TABLE low DISABLE TRIGGER t",
    "ALTER TABLE ONLY reading ALTER n SET DEFAULT 1",
    "CREATE TABLE t (n integer, id integer NOT NULL); ALTER TABLE reading ATTACH PARTITION t DEFAULT",
    """CREATE TABLE t (x float8) PARTITION BY HASH (x);
       CREATE TABLE t0 PARTITION OF t FOR VALUES WITH (MODULUS 2, REMAINDER 0)""",
    # routines.md
    "CREATE AGGREGATE a(integer) (SFUNC = int4pl, STYPE = internal)",
    "CREATE AGGREGATE a(integer ORDER BY integer) (SFUNC = int4pl, STYPE = integer)",
    "CREATE OPERATOR = (FUNCTION = same, LEFTARG = text, RIGHTARG = text)",
    "CREATE OPERATOR pg_temp.==== (FUNCTION = same, LEFTARG = text, RIGHTARG = text)",
    "ALTER OPERATOR === (text, text) SET SCHEMA public",
    "CREATE TABLE t (a text CHECK (a === ANY (ARRAY['a'])))",
    "CREATE TRIGGER t AFTER INSERT ON note FOR EACH ROW EXECUTE FUNCTION fired()",
    "CREATE CONSTRAINT TRIGGER t AFTER INSERT ON item FROM reading FOR EACH ROW EXECUTE FUNCTION fired()",
    "CREATE FUNCTION f(positive[]) RETURNS integer RETURN 1",
    # ranges.md, geospatial.md, collations.md, text-search.md
    "CREATE TYPE r AS RANGE (subtype = jsonb)",
    "CREATE TYPE r AS RANGE (subtype = mood)",
    "CREATE TYPE r AS RANGE (subtype = time, canonical = f)",
    "CREATE TYPE r AS RANGE (subtype = text, collation = unicode)",
    "ALTER TABLE reading ADD EXCLUDE (n WITH =)",
    "ALTER TABLE note ADD EXCLUDE (n WITH =)",
    *(f"CREATE TABLE t (shape {name})" for name in ("box", "circle", "polygon", "line", "lseg", "path")),
    "SELECT body COLLATE blind LIKE 'a%' FROM item",
    "CREATE COLLATION c (provider = icu, locale = 'und', rules = '&a < g')",
    'CREATE TABLE t (a text) PARTITION BY RANGE (a COLLATE "unicode")',
    "CREATE TEXT SEARCH DICTIONARY d (TEMPLATE = simple)",
]
REFUSED = dict.fromkeys(UNSUPPORTED, "0A000") | {
    "CREATE FUNCTION f() RETURNS integer LANGUAGE c AS 'f'": "42501",
    "CREATE FUNCTION f(n int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN f(n); END'; SELECT f(1)": "54001",
    "SELECT 'a' ~ '(a{1000}){1000}'": "2201B",
    f"SELECT {'(' * 12}id > 0{') BETWEEN false AND true' * 12} FROM item": "54001",
    "SELECT cube(array_fill(1.0::float8, ARRAY[101]))": "54000",
    "SELECT to_tsvector('simple', string_agg(md5(n::text), ' ')) FROM generate_series(1, 40000) n": "54000",
    """CREATE TEXT SEARCH CONFIGURATION own (COPY = simple);
       CREATE INDEX ON item USING bm25 (body) WITH (text_config = 'own')""": "42704",
    "CREATE OPERATOR ### (FUNCTION = strpos, LEFTARG = text, RIGHTARG = text)": "42883",
    "SELECT cube_subset('(1,2)'::cube, ARRAY[1])": "42883",
    "SELECT ('a' || repeat(chr(769), 20000)) COLLATE unicode < body FROM item": "54000",
    "SELECT body || 's' <@> 'tea' FROM item": "42704",
    "INSERT INTO item (id, body) VALUES (3, 'pot') RETURNING body <@> 'tea'": "42704",
    "SELECT 'a <16385> b'::tsquery": "22023",
    "SELECT '[1,NaN]'::vector": "22000",
    "CREATE TABLE t (v vector(16001))": "22023",
    "CREATE TABLE t (v vector); CREATE INDEX ON t USING hnsw (v)": "22023",
}


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as opened:
        opened.sql(SCHEMA)
        opened.create_collection("log", capped=True, size=10_000)
        opened.create_collection("piped", viewOn="note", pipeline=[])
        yield opened


@pytest.mark.parametrize(("statement", "sqlstate"), REFUSED.items(), ids=range(len(REFUSED)))
def test_a_statement_is_refused(db: phantomdb.Database, statement: str, sqlstate: str) -> None:
    with pytest.raises(PhantomError) as raised:
        db.sql(statement)
    assert raised.value.sqlstate == sqlstate, raised.value


@pytest.mark.parametrize(
    ("index", "served", "unserved"),
    [
        ("gin (body gin_trgm_ops)", "body LIKE '%tea%'", "body ~ 'tea'"),
        ("gin (facts)", "facts @? '$.a ? (@ == 1)'", "facts @? '$.a ? (@ > 1)'"),
        ("gist (at)", "at = '(1,1)'", "at <-> '(1,1)' < 1"),
        ("btree (body COLLATE unicode)", "body COLLATE unicode < 'a'", "body < 'a'"),
    ],
)
def test_an_index_does_not_serve(db: phantomdb.Database, index: str, served: str, unserved: str) -> None:
    with db.copy() as copy:
        copy.sql("""INSERT INTO item (id, body, at, facts)
                    SELECT n, 'n' || n, point(n, n), jsonb_build_object('a', n) FROM generate_series(3, 1000) n""")
        copy.sql(f"CREATE INDEX tried ON item USING {index}")
        plans = [copy.sql(f"EXPLAIN SELECT id FROM item WHERE {where}").fetchall() for where in (served, unserved)]
    assert ["index tried" in str(plan) for plan in plans] == [True, False], plans


@pytest.mark.parametrize(
    ("call", "code"),
    [
        (lambda db: db.sql("INSERT INTO log (n) VALUES (1)"), "feature_not_supported"),
        (lambda db: db.sql("SELECT * FROM piped").fetchall(), "wrong_object_type"),
        (lambda db: db.collection("shown").find_one(), "wrong_object_type"),
        (lambda db: db.collection("piped").insert_one({}), 166),
        (lambda db: db.collection("item").aggregate([{"$out": "log"}]), 17152),
        (lambda db: db.collection("log").create_index("at", expireAfterSeconds=1), "feature_not_supported"),
        (lambda db: db.collection("item").aggregate([{"$indexStats": {}}]), 115),
        (lambda db: list(db.collection("item").aggregate([{"$bucketAuto": {"groupBy": "$mood", "buckets": 2}}])), 115),
        (lambda db: db.collection("note").watch(collation={"locale": "en"}), 115),
        (lambda db: db.collection("note").create_index("a", expireAfterSeconds=1, collation={"locale": "en"}), 115),
        (lambda db: db.collection("note").find_one({"$text": {"$search": "tea"}}), 27),
    ],
)
def test_a_call_of_documents_is_refused(db: phantomdb.Database, call, code: int | str) -> None:
    with pytest.raises(PhantomError) as raised:
        call(db)
    assert raised.value.code == code, raised.value


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("{ itemConnection(distinctOn: [BODY]) { totalCount } }", "distinctOn"),
        ('{ itemConnection(first: 1, search: {body: "a"}, near: {embedding: [1, 0]}) { nodes { id } } }', "one"),
        ("{ item(near: {embedding: [1, 0]}, orderBy: {id: ASC}) { id } }", "_score"),
        ("{ itemAggregate(near: {embedding: [1, 0]}) { count } }", "near"),
        ('{ shown(search: {body: "tea"}) { id } }', "search"),
        ("mutation { upsertShown(rows: {id: 1}) { id } }", "upsertShown"),
        ("mutation ($id: Int) { deleteItem(where: {id: {eq: $id}}) { id } }", "$id"),
    ],
)
def test_a_request_of_graphql_is_refused(db: phantomdb.Database, text: str, words: str) -> None:
    [error] = db.graphql(text).errors
    assert words in error["message"]


def test_the_figures_of_the_readme_stand_in_the_benchmarks() -> None:
    figure = r"\d+(?:[,.]\d+)*"
    speed = (ROOT / "README.md").read_text("utf-8").partition("## Speed")[2].partition("\n## ")[0]
    shown = set(re.findall(figure, speed))
    measured = set(re.findall(figure, (ROOT / "docs" / "reference" / "benchmarks.md").read_text("utf-8")))
    assert len(shown) > 10 and not shown - measured
