"""Documents, arrays, uuids and numerics are decoded late and in part, and the answers stay the same."""

import tracemalloc
from collections.abc import Iterator
from decimal import Decimal

import pytest

import phantomdb
from phantomdb.core._ext import codec as document
from phantomdb.query.executors.rows import parts
from phantomdb.query.functions.json import operators
from tests.support.spies import calls_of

TABLES = """
CREATE TABLE event (id int PRIMARY KEY, mail text UNIQUE, data jsonb);
CREATE TABLE copy (data jsonb);
INSERT INTO event SELECT n, n || '@x', jsonb_build_object('a', n % 3, 'b', jsonb_build_object('c', n % 2), 'é', 'x',
    'tags', jsonb_build_array('t' || n % 2), 'none', NULL, 'rest', n) FROM generate_series(1, 40) n;
INSERT INTO event (id, data) VALUES (41, NULL), (42, 'null'), (43, '"a"'), (44, '["a", {"a": 1}]'), (45, '{}'),
    (46, '1');
ALTER TABLE event ADD later jsonb DEFAULT '{"a": 1, "rest": 2}', ADD list int[];
UPDATE event SET list = ARRAY[id % 4, 1] WHERE id % 5 > 0;
CREATE INDEX ON event USING gin (data); CREATE INDEX ON event ((data ->> 'a')); ANALYZE
"""
OF_MEMBERS = [
    "data -> 'a'",
    "data ->> 'é'",
    "data -> 'b' ->> 'c'",
    "data -> 'none'",
    "data -> 0",
    "data -> -1 ->> 'a'",
    "data -> 'tags' ->> -1",
    "data -> 'tags' -> -2",
    "data -> 'a' -> 0 -> 'b'",
    "data -> 'b' ? 'c'",
    "data -> 'none' IS NULL",
    "data ->> 'none' IS NULL",
    "data #> '{tags,0}'",
    "data -> NULL::text",
    "data ->> 'missing'",
    "data #> '{b,c}'",
    "data #>> '{1,a}'",
    "data #> '{}'",
    "data #> '{NULL}'",
    "data['b']['c']",
    "jsonb_extract_path_text(data, 'b', 'c')",
    "data ? 'a'",
    "data ?| '{z,b,NULL}'",
    "data ?& '{a,tags}'",
    "data ?& '{}'",
    """data @> '{"a": 1, "tags": ["t0"]}'""",
    "data @> '{}'",
    """data @> '"a"'""",
    "jsonb_typeof(data)",
    "data IS NULL",
    "data @? '$.a ? (@ == $.b.c)'",
    "data @@ '$.tags[0] == \"t1\"'",
    "data @? '$ ? (@.a == 1)'",
    "jsonb_path_query_array(data, '$.*')",
    """jsonb_path_query_first(data, '$.a ? (@ > $n)', '{"n": 0}')""",
    "later -> 'a'",
]
SOME = "data ->> 'a' = '1'"
WITH_THE_WHOLE = [
    f"SELECT data FROM event WHERE {SOME}",
    "SELECT data FROM event WHERE data -> 'b' = '{\"c\": 1}' AND data ? 'a' ORDER BY id DESC LIMIT 3",
    "SELECT data, data -> 'a' FROM event WHERE id = 4",
    "SELECT data -> (data ->> 'é'), data -> (SELECT 'rest') FROM event",
    "SELECT data -> mail, data @> later, later @> data FROM event",
    f"SELECT count(*) FROM (SELECT DISTINCT data FROM event WHERE {SOME}) x",
    f"SELECT count(*) FROM (SELECT DISTINCT ON (data) id FROM event WHERE {SOME}) x",
    f"SELECT count(*) FROM (SELECT data FROM event WHERE {SOME} UNION SELECT data FROM copy) x",
    f"SELECT data ->> 'a' FROM event WHERE {SOME} GROUP BY data",
    f"SELECT rank() OVER (PARTITION BY data) FROM event WHERE {SOME}",
    f"WITH x AS MATERIALIZED (SELECT data FROM event WHERE {SOME}) SELECT data -> 'rest' FROM x",
    f"""WITH RECURSIVE x AS (SELECT data FROM event WHERE {SOME} UNION SELECT data - 'a' FROM x)
        SELECT data -> 'rest' FROM x""",
    f"SELECT ARRAY(SELECT data FROM event WHERE {SOME})",
    f"SELECT id FROM event WHERE data IN (SELECT data FROM event WHERE {SOME})",
    f"SELECT id, (SELECT count(*) FROM jsonb_object_keys(data)) FROM event WHERE {SOME}",
    f"SELECT key FROM event, jsonb_each(data) WHERE {SOME}",
    f"SELECT to_jsonb(event) FROM event WHERE {SOME}",
    f"SELECT data FROM event WHERE {SOME} FOR UPDATE",
    "SELECT * FROM event ORDER BY mail DESC, id LIMIT 9 OFFSET 3",
    "SELECT * FROM event ORDER BY id LIMIT 9 OFFSET 3",
    "SELECT * FROM event ORDER BY -id LIMIT 9 FOR UPDATE",
    "WITH new AS (INSERT INTO copy VALUES ('1')) SELECT * FROM event",
    "SELECT id, list FROM event ORDER BY list, data FETCH FIRST 3 ROWS WITH TIES",
    "SELECT * FROM event WHERE id = 3 OR mail = '7@x'",
    "SELECT data FROM event WHERE id < 4 UNION ALL SELECT later FROM event WHERE id > 44 ORDER BY 1",
    "SELECT list FROM event EXCEPT SELECT list FROM event WHERE id = 1",
    "SELECT DISTINCT ON (list) * FROM event ORDER BY list, id",
    "SELECT list, min(id), array_agg(data ORDER BY id) FROM event GROUP BY ROLLUP (list)",
    "SELECT *, lag(data) OVER (ORDER BY id), count(*) OVER (PARTITION BY list) FROM event",
    *[f"SELECT * FROM event a {kind} JOIN event b ON b.id = a.id + 20" for kind in ("", "LEFT", "RIGHT", "FULL")],
    "SELECT a.data, b.list FROM event a JOIN event b USING (list) WHERE a.id < 3",
    "SELECT (SELECT data), ARRAY(SELECT later), (SELECT max(id) FROM event WHERE list = e.list) FROM event e",
    "SELECT x.* FROM event, LATERAL (SELECT data UNION SELECT later UNION ALL VALUES (data)) x",
    "SELECT x.* FROM event, LATERAL (WITH w AS MATERIALIZED (SELECT data, list) SELECT * FROM w a, w b) x",
    "SELECT data, unnest(list), list[1], 1 = ANY (list) FROM event",
    "SELECT data FROM event e WHERE EXISTS (SELECT FROM event WHERE list = e.list AND id = e.id + 4)",
    "UPDATE event a SET later = b.data, list = b.list FROM event b WHERE b.id = a.id + 1 RETURNING *",
    "INSERT INTO event SELECT * FROM event ON CONFLICT (id) DO UPDATE SET later = excluded.data RETURNING *",
    f"UPDATE event SET data = data || '{{\"new\": 1}}' WHERE {SOME} RETURNING data",
    f"UPDATE event SET mail = data ->> 'rest' WHERE {SOME} RETURNING *",
    f"DELETE FROM event WHERE {SOME} RETURNING data",
    f"INSERT INTO copy SELECT data FROM event WHERE {SOME} RETURNING data",
    f"WITH gone AS (DELETE FROM event WHERE {SOME} RETURNING data) INSERT INTO copy TABLE gone RETURNING data",
    f"""MERGE INTO copy USING (SELECT data FROM event WHERE {SOME}) e ON false
        WHEN NOT MATCHED THEN INSERT VALUES (e.data); TABLE copy""",
]


@pytest.fixture(scope="module")
def db(tmp_path_factory: pytest.TempPathFactory) -> Iterator[phantomdb.Database]:
    with phantomdb.open(tmp_path_factory.mktemp("members"), durability="none") as db:
        db.sql(TABLES)
        yield db


def rows_of(db: phantomdb.Database, text: str, executor: str = "row") -> list[str]:
    with db.session() as session:
        session.sql(f"BEGIN; SET LOCAL phantomdb.executor = {executor}")
        return sorted(map(repr, session.sql(text).fetchall()))


def decoded_at_once(db: phantomdb.Database, text: str) -> list[str]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(parts, "_SLOW_TO_DECODE", ())
        return rows_of(db, f"{text} -- planned again")


@pytest.mark.slow
@pytest.mark.parametrize("expression", OF_MEMBERS)
def test_an_expression_has_the_same_values_for_a_part_of_an_object(db: phantomdb.Database, expression: str) -> None:
    for where in ("true", "id = 4", "mail = '4@x'", """data @> '{"a": 1}'""", f"({expression})::text IS NOT NULL"):
        text = f"SELECT id, {expression} FROM event WHERE {where}"
        assert rows_of(db, text) == decoded_at_once(db, text) == rows_of(db, text, "vector")


@pytest.mark.slow
@pytest.mark.parametrize("text", WITH_THE_WHOLE)
def test_whatever_else_reads_an_object_gets_all_of_it(db: phantomdb.Database, text: str) -> None:
    assert rows_of(db, text) == decoded_at_once(db, text) != []


NUMBERS = "0 0.00 -1.50 1.5 1e3 1e-37 1e-38 1e-64 999999999999999999 -9223372036854775808 18446744073709551616.5 NaN"
WITH_NUMERICS = [
    "SELECT x, x + 0, x * x, -x, x > 1.5, x = x * 1.0, x IS NULL, x::text, x IN (1.5, 0), coalesce(x, 7) FROM price",
    "SELECT count(x), count(DISTINCT x), sum(x), avg(x), min(x), max(x), array_agg(x) FROM price WHERE x < 'NaN'",
    "SELECT a.x, b.x FROM price a FULL JOIN price b ON a.x = -b.x",
    "SELECT a.x, b.x FROM price a JOIN price b ON a.x = b.x AND a.id < b.id",
    "SELECT x, sum(x) OVER (ORDER BY x, id), lag(x) OVER (ORDER BY id) FROM price",
    "SELECT x, count(*) FROM price GROUP BY ROLLUP (x)",
    "SELECT DISTINCT ON (x) x FROM price ORDER BY x DESC, id LIMIT 5",
    "SELECT x FROM price UNION SELECT (SELECT x FROM price WHERE id = p.id + 1) FROM price p",
    "WITH kept AS MATERIALIZED (SELECT x FROM price) SELECT to_jsonb(kept), kept FROM kept",
    "SELECT x FROM price WHERE x = ANY (SELECT x FROM price WHERE id < 4) FOR UPDATE",
    "UPDATE price SET x = x * 1 WHERE x >= 0 RETURNING x",
]


@pytest.mark.parametrize("text", WITH_NUMERICS)
def test_numerics_leave_a_query_as_decimals_with_their_digits(db: phantomdb.Database, text: str) -> None:
    db.sql("CREATE TABLE IF NOT EXISTS price (id int PRIMARY KEY, x numeric)")
    numbers = "SELECT id, x::numeric FROM unnest(?::text[]) WITH ORDINALITY n (x, id)"
    db.sql(f"INSERT INTO price {numbers} ON CONFLICT DO NOTHING", [[*NUMBERS.split(), None]])
    assert rows_of(db, text) == decoded_at_once(db, text) != []
    stored = db.sql("SELECT x FROM price WHERE x IS NOT NULL ORDER BY id").fetchall()
    assert [f"{x:f}" for (x,) in stored] == [f"{Decimal(x):f}" for x in NUMBERS.split()]


@pytest.mark.slow
@pytest.mark.parametrize(
    "text",
    [
        "SELECT a.u, b.u, a.u < b.u, a.u = b.u, a.u >= '80000000-0000-0000-0000-000000000000' FROM token a, token b",
        "SELECT u, count(*), count(u), count(DISTINCT u) FROM token GROUP BY u",
        "SELECT a.id, b.u FROM token a JOIN token b ON a.u = b.u WHERE a.u::text > '' AND a.u <> md5('1')::uuid",
        "SELECT u, (SELECT count(*) FROM token WHERE u < t.u AND id <> t.id % 2) FROM token t",
        "SELECT id FROM token WHERE u = (SELECT md5('2')::uuid) OR u IN (SELECT u FROM token WHERE id = 3)",
    ],
)
def test_uuids_compare_by_their_bytes_as_by_their_values(db: phantomdb.Database, text: str) -> None:
    numbered = "SELECT id, md5(nullif(id % 7, 0)::text)::uuid AS u FROM generate_series(1, 30) id"
    db.sql(f"CREATE TABLE IF NOT EXISTS token AS {numbered}")
    assert rows_of(db, text) == decoded_at_once(db, text) == rows_of(db, text, "vector") != []


@pytest.mark.parametrize("columns", ["id", "data"])
def test_a_condition_gets_only_the_members_that_it_reads(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, columns: str
) -> None:
    steps = calls_of(monkeypatch, operators.kernels, "at_path")
    condition = "jsonb_extract_path(data, 'rest') = '7' AND data -> 'b' #> '{c}' = '1'"
    rows = rows_of(db, f"SELECT {columns} FROM event WHERE id < 41 AND {condition}")
    assert [found for found, _ in steps] == [{"rest": number} for number in range(1, 41)]
    assert len(rows) == 1 and ("tags" in rows[0]) == (columns == "data")


def test_a_page_decodes_only_its_own_rows(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE wide AS SELECT n, to_jsonb(array_fill(n, '{2000}')) data FROM generate_series(1000, 1499) n")
    text = "SELECT * FROM wide a JOIN event e ON e.id = a.n % 9 + 1 ORDER BY -n LIMIT 1"
    assert len(rows_of(db, text)) == 1
    tracemalloc.start()
    try:
        rows_of(db, text)
        assert tracemalloc.get_traced_memory()[1] < 500 * 2000 * 8  # a list takes 8 bytes for each item
    finally:
        tracemalloc.stop()


def test_each_run_reads_the_members_that_its_parameters_name(db: phantomdb.Database) -> None:
    text = "SELECT data ->> ?, data @> ?::jsonb FROM event WHERE id BETWEEN 4 AND 4"
    for _ in range(3):
        assert db.sql(text, ["a", '{"rest": 4}']).fetchall() == [("1", True)]
        assert db.sql(text, ["rest", '{"é": "x"}']).fetchall() == [("4", True)]


def test_an_argument_fails_only_where_it_is_reached(db: phantomdb.Database) -> None:
    text = "SELECT CASE WHEN id < 0 THEN data @> ?::text::jsonb END, data -> 'a' FROM event WHERE id BETWEEN 4 AND 4"
    assert db.sql(text, ["no JSON"]).fetchall() == [(None, 1)]


@pytest.mark.parametrize(
    "text",
    [
        "SELECT added, list FROM t WHERE id = 1",
        "SELECT added, list FROM t ORDER BY -id",
        "UPDATE t SET n = 1 WHERE id = 1 RETURNING added, list",
        "INSERT INTO t (id) SELECT max(id) + 1 FROM t RETURNING added, list",
        "DELETE FROM t WHERE id = (SELECT min(id) FROM t) RETURNING added, list",
        "UPDATE t SET n = 1 WHERE id = 1 RETURNING '{\"k\": [1]}'::jsonb, ARRAY[1]",
        "SELECT '{\"k\": [1]}'::jsonb, ARRAY[1]",
        "VALUES ('{\"k\": [1]}'::jsonb, '{1}'::int[])",
        "SELECT coalesce(nothing, '{\"k\": [1]}'), coalesce(NULL, ARRAY[1]) FROM t WHERE id = 1",
        "SELECT x, ARRAY[1] FROM jsonb_array_elements('[{\"k\": [1]}]') x",
        "SELECT jsonb_build_object('k', to_jsonb(ARRAY[1]), 'n', n) - 'n', (SELECT ARRAY[1]) FROM t",
    ],
)
def test_a_program_may_change_the_values_that_it_gets(text: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE t (id int PRIMARY KEY, n int, nothing jsonb); INSERT INTO t SELECT generate_series(1, 9)")
        db.sql("""ALTER TABLE t ADD added jsonb DEFAULT '{"k": [1]}', ADD list int[] DEFAULT '{1}'""")
        for _ in range(4):
            for members, items in db.sql(text).fetchall():
                assert (members, items) == ({"k": [1]}, [1])
                members["k"].append(2)
                items.append(2)


def test_a_name_that_no_document_can_have_is_passed_over() -> None:
    assert document.decode_members(document.encode({"a": 1, "b": 2}), ("\ud800", "b", "c")) == {"b": 2}


@pytest.mark.parametrize(
    ("call", "expected"),
    [
        ("sum(CASE WHEN id < 3 THEN v WHEN id = 3 THEN 0.125 END)", "10.625"),
        ("max(coalesce(v, 1e40))", "1" + "0" * 40),
        ("min(v)", "-1.00"),
        ("var_pop(coalesce(v, 0))", "13.6718750000000000"),
        ("count(CASE WHEN id > 1 THEN v END)", "2"),
        ("percentile_cont(0.25) WITHIN GROUP (ORDER BY v DESC)", "5.25"),
        ("array_agg(v ORDER BY v DESC)", "{NULL,8.5,2,-1.00}"),
        ("array_agg(id ORDER BY v, id)", "{4,1,2,3}"),
    ],
)
def test_aggregates_take_numerics_as_they_are_stored(call, expected):
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE t (id int, v numeric); INSERT INTO t VALUES (1, 2), (2, 8.5), (3, NULL), (4, -1.00)")
        assert db.sql(f"SELECT ({call})::text FROM t").scalar() == expected
