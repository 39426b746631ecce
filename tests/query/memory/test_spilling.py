"""A statement gives the same rows in the same order, and makes the same changes, however little memory it gets."""

from __future__ import annotations

import copy
import tracemalloc
from collections.abc import Iterator
from datetime import UTC, date, datetime, time
from decimal import Decimal
from pathlib import Path
from uuid import UUID

import pytest
from bson import ObjectId

import phantomdb
from phantomdb.errors import IntegrityViolation
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query._ext.rows.spilling import spooled
from phantomdb.query.values import JSON_NULL, Interval
from tests.support.query.memory import little_memory
from tests.support.sql.database import sql_database
from tests.support.type_samples import SAMPLES, SETUP

pytestmark = pytest.mark.one_worker("changes the account of one process")

SCHEMA = """
CREATE TABLE part (id int PRIMARY KEY, few int, many int, price numeric, f float8, doc jsonb, body text);
INSERT INTO part SELECT n, nullif(n % 5, 0), n * 389 % 151, (n % 9 || '.' || repeat('0', n % 3 + 1))::numeric, sin(n),
    CASE WHEN n % 7 = 0 THEN 'null' ELSE jsonb_build_object('n', n % 11) END, 'body ' || n % 200
    FROM generate_series(1, 600) n"""


@pytest.fixture(scope="module")
def sql() -> Iterator[SqlSession]:
    with sql_database() as session:
        session.execute(f"{SCHEMA}; {SETUP}")
        session.execute("""CREATE FUNCTION parts() RETURNS SETOF part LANGUAGE sql AS 'SELECT * FROM part';
            CREATE FUNCTION numbers() RETURNS SETOF int LANGUAGE plpgsql
            AS 'BEGIN RETURN NEXT 0; RETURN QUERY SELECT many FROM part; RETURN NEXT -1; END'""")
        session.execute(
            "; ".join(f"CREATE EXTENSION {name}" for name in ("citext", "cube", "hstore", "ltree", "vector"))
        )
        session.session.settings.only_executor = "row"
        yield session


QUERIES = [
    ("sort", "SELECT * FROM part ORDER BY few DESC, price"),
    ("sort", "SELECT id FROM part ORDER BY few NULLS FIRST, doc DESC LIMIT 40 OFFSET 3"),
    ("hash join", "SELECT a.id, b.id, b.doc FROM part a LEFT JOIN part b ON a.many = b.many + 9 AND a.f < b.f"),
    ("hash join", "SELECT id, (SELECT max(id) FROM part b WHERE b.body = a.body) FROM part a"),
    ("groups", "SELECT many, count(*), sum(price), min(body), sum(f) FILTER (WHERE f > 0) FROM part GROUP BY many"),
    ("groups", "SELECT price, array_agg(doc), string_agg(body, ',' ORDER BY f) FROM part GROUP BY price"),
    ("groups", "SELECT body, count(DISTINCT few), array_agg(DISTINCT price) FROM part GROUP BY ROLLUP (body)"),
    ("distinct", "SELECT count(DISTINCT body), sum(DISTINCT many) FROM part"),
    ("distinct", "SELECT DISTINCT price, few, doc FROM part"),
    ("distinct", "SELECT DISTINCT ON (many) * FROM part ORDER BY many, f"),
    ("distinct", "SELECT many FROM part EXCEPT ALL SELECT id / 2 FROM part"),
    ("distinct", "SELECT many FROM part INTERSECT SELECT id * 2 FROM part"),
    (
        "subquery",
        "SELECT id, (few, id) NOT IN (SELECT few, many FROM part), f > ALL (SELECT f / 2 FROM part) FROM part",
    ),
    ("window", "SELECT id, rank() OVER (ORDER BY few), lag(body, 9) OVER (PARTITION BY price ORDER BY f) FROM part"),
    ("window", "SELECT id, sum(f) OVER (ORDER BY many DESC RANGE 3 PRECEDING), ntile(7) OVER () FROM part"),
    ("window", "SELECT id, sum(id) OVER (ORDER BY many GROUPS 1 PRECEDING EXCLUDE TIES) FROM part"),
    ("window", "SELECT * FROM (SELECT id, row_number() OVER (ORDER BY id) n FROM part) i WHERE n <= 100"),
    ("function", "SELECT * FROM parts()"),
    ("function", "SELECT * FROM generate_series(1, 3) n LEFT JOIN numbers() m ON m % 100 < n"),
    ("with", "WITH w AS MATERIALIZED (SELECT * FROM part) SELECT * FROM w a JOIN w b ON a.id = b.many"),
    (
        "with",
        "WITH RECURSIVE r(n) AS (SELECT generate_series(1, 99) UNION SELECT n * 3 % 997 FROM r) SELECT * FROM r",
    ),
]


@pytest.mark.slow
@pytest.mark.parametrize("free_bytes", [200, 4000])
@pytest.mark.parametrize(("purpose", "text"), QUERIES)
def test_a_query_that_spills_gives_the_same_rows(sql: SqlSession, purpose: str, text: str, free_bytes: int) -> None:
    expected = repr(sql.execute(text).fetchall())
    with little_memory(free_bytes) as spilled:
        assert repr(sql.execute(text).fetchall()) == expected
    assert purpose in spilled


MOVING = {"$sum": "$f", "window": {"range": [-3, 0]}}
PIPELINES = [
    ("groups", [{"$group": {"_id": "$many", "all": {"$push": "$doc"}, "first": {"$first": "$price"}}}]),
    ("groups", [{"$group": {"_id": "$few", "set": {"$addToSet": "$missing"}, "n": {"$sum": "$many"}}}]),
    ("sort", [{"$bucketAuto": {"groupBy": "$few", "buckets": 3, "output": {"last": {"$last": "$body"}}}}]),
    ("window", [{"$setWindowFields": {"partitionBy": "$few", "sortBy": {"many": 1}, "output": {"s": MOVING}}}]),
    ("window", [{"$fill": {"sortBy": {"f": -1}, "output": {"few": {"method": "locf"}}}}]),
    ("window", [{"$densify": {"field": "many", "partitionByFields": ["few"], "range": {"step": 9, "bounds": "full"}}}]),
    ("pipeline", [{"$skip": 1}, {"$facet": {"n": [{"$count": "n"}], "some": [{"$skip": 590}]}}]),
]


@pytest.mark.slow
@pytest.mark.parametrize(("purpose", "pipeline"), PIPELINES)
def test_a_pipeline_that_spills_gives_the_same_documents(purpose: str, pipeline: list[dict[str, object]]) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(SCHEMA)
        expected = repr(list(db.collection("part").aggregate(pipeline)))
        with little_memory(200) as spilled:
            assert repr(list(db.collection("part").aggregate(pipeline))) == expected
        assert purpose in spilled


@pytest.mark.slow
def test_groups_beyond_the_budget_and_their_output_go_by_files() -> None:
    with phantomdb.open(":memory:") as db:
        db.collection("c").insert_many([{"key": n % 150, "n": n} for n in range(300)])
        with little_memory(200) as spilled:
            db.collection("c").aggregate([{"$group": {"_id": "$key", "n": {"$sum": "$n"}}}, {"$out": "sums"}])
        assert list(db.collection("sums").find()) == [{"_id": key, "n": 2 * key + 150} for key in range(150)]
        assert "pipeline" in spilled


@pytest.mark.slow
def test_values_of_every_type_return_from_files_as_they_were(sql: SqlSession) -> None:
    for type_, samples in SAMPLES.items():
        texts = [text for sample in samples for text in ((sample,) if isinstance(sample, str) else sample)]
        values = ", ".join("('{}'::{})".format(text.replace("'", "''"), type_) for text in texts * 2)
        text = f"SELECT v, count(*), rank() OVER (ORDER BY v) FROM (VALUES {values}) t(v) GROUP BY v ORDER BY v DESC"
        expected = repr(sql.execute(text).fetchall())
        with little_memory(0) as spilled:
            assert repr(sql.execute(text).fetchall()) == expected, type_
        assert {"groups", "window"} <= set(spilled)


@pytest.mark.slow
def test_values_in_files_do_not_stay_in_memory() -> None:
    def values() -> list[object]:
        numbers = [-1 << 63, 1 << 63, -1 << 200, -0.0, float("inf"), Decimal("-1.50"), Decimal("NaN"), True, None]
        moments = [date.max, datetime.max, datetime(1, 2, 3, 4, 5, 6, 7, UTC, fold=1), time(23, 59, 1, 9)]
        texts = ["", "é" * 70, "\ud800" * 70, "😀", b"\0\1", *["x" * 70] * 2]
        return [*numbers, *moments, *texts, Interval(1, -2, 3), UUID(int=5), ObjectId(b"o" * 12), {"a": [range(3), ()]}]

    with phantomdb.open(":memory:") as db:
        db.collection("c").insert_one({})  # from then on documents can hold an ObjectId
    with little_memory(0):
        written = values()
        spool = spooled([written, JSON_NULL], "test")
    assert (repr(spool[0]), spool[1]) == (repr(written), JSON_NULL)
    kept = [one for one, other in zip(spool[0], written, strict=True) if one is other]
    assert kept == [True, None, ""]  # of which Python has only one


@pytest.mark.slow
@pytest.mark.parametrize(
    ("broken", "mended"),
    [
        ("UPDATE t SET parent = id + 1000", "INSERT INTO t SELECT parent, NULL, parent FROM t WHERE id <> {}"),
        ("DELETE FROM t WHERE id > 100", "UPDATE t SET parent = NULL WHERE id <> {}"),
        ("UPDATE t SET n = n + 100 WHERE id <= 100", "UPDATE t SET n = id WHERE id <> {}"),
    ],
)
def test_deferred_checks_that_spill_are_all_made(broken: str, mended: str) -> None:
    with phantomdb.open(":memory:") as db, little_memory(200) as spilled:
        db.sql("""CREATE TABLE t (id int PRIMARY KEY, parent int REFERENCES t INITIALLY DEFERRED,
            n int UNIQUE INITIALLY DEFERRED);
            INSERT INTO t SELECT i, (i + 99) % 200 + 1, i FROM generate_series(1, 200) i""")
        with pytest.raises(IntegrityViolation):
            db.sql(f"{broken}; {mended.format(90)}")
        assert "constraints" in spilled
        db.sql(f"{broken}; {mended.format(0)}")


@pytest.mark.slow
@pytest.mark.parametrize("action", ["NO ACTION", "RESTRICT", "SET DEFAULT"])
@pytest.mark.parametrize("index", ["", "CREATE INDEX ON child (parent)"])
def test_parents_that_spill_are_all_checked(action: str, index: str) -> None:
    with phantomdb.open(":memory:") as db, little_memory(200) as spilled:
        db.sql(f"""CREATE TABLE parent (id int PRIMARY KEY); INSERT INTO parent SELECT generate_series(1, 200);
            CREATE TABLE child (parent int DEFAULT 190 REFERENCES parent ON DELETE {action}); {index};
            INSERT INTO child SELECT generate_series(190, 200)""")
        with pytest.raises(IntegrityViolation) as caught:
            db.sql("DELETE FROM parent")
        assert "(190)" in caught.value.detail
        assert "constraints" in spilled
        assert db.sql("DELETE FROM parent WHERE id < 190").row_count == 189


@pytest.mark.slow
@pytest.mark.parametrize("free_bytes", [200, 1 << 20])
def test_deferred_triggers_follow_savepoints_and_modes(free_bytes: int) -> None:
    def add(first: int) -> str:
        return f"INSERT INTO t SELECT generate_series({first}, {first + 9})"

    def calls(names: str, *firsts: int) -> list[tuple[str, int]]:
        return [(name, n) for first in firsts for n in range(first, first + 10) for name in names]

    with phantomdb.open(":memory:") as db, db.session() as session, little_memory(free_bytes):
        session.sql("""CREATE TABLE t (n int); CREATE TABLE log (at serial, name text, n int);
            CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
                AS 'BEGIN INSERT INTO log (name, n) VALUES (TG_NAME, NEW.n); RETURN NULL; END';
            CREATE CONSTRAINT TRIGGER a AFTER INSERT ON t INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note();
            CREATE CONSTRAINT TRIGGER b AFTER INSERT ON t INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note()""")
        session.sql(f"""BEGIN; {add(0)}; SAVEPOINT outer_one; {add(10)}; SAVEPOINT inner_one; {add(20)};
            ROLLBACK TO inner_one; {add(30)}; SET CONSTRAINTS ALL IMMEDIATE; ROLLBACK TO outer_one;
            {add(40)}; SET CONSTRAINTS b IMMEDIATE; SET CONSTRAINTS b DEFERRED; {add(50)};
            SAVEPOINT last_one; {add(60)}; ROLLBACK TO last_one; {add(70)}; COMMIT""")
        expected = calls("b", 0, 40) + calls("a", 0, 40) + calls("ab", 50, 70)
        assert session.sql("SELECT name, n FROM log ORDER BY at").fetchall() == expected


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    "text",
    [
        "INSERT INTO watched SELECT id FROM parent",
        "UPDATE parent SET id = -id",
        "DELETE FROM parent",
        "UPDATE single SET id = 2",
    ],
)
def test_what_a_change_entails_takes_no_memory_for_each_row(tmp_path: Path, text: str) -> None:
    def peak(count: int) -> int:
        with phantomdb.open(tmp_path / str(count), durability="none") as db, little_memory(20_000):
            db.sql(f"""SET phantomdb.executor = 'row'; CREATE TABLE single AS SELECT 1 AS id;
                ALTER TABLE single ADD PRIMARY KEY (id); CREATE TABLE parent (id int PRIMARY KEY);
                CREATE TABLE child (parent int REFERENCES parent ON UPDATE CASCADE ON DELETE CASCADE,
                    single int REFERENCES single ON UPDATE CASCADE); CREATE INDEX ON child (single);
                CREATE TABLE watched (id int);
                CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
                CREATE CONSTRAINT TRIGGER late AFTER INSERT ON watched INITIALLY DEFERRED
                    FOR EACH ROW EXECUTE FUNCTION nothing();
                INSERT INTO parent SELECT generate_series(1, {count}); INSERT INTO child SELECT id, 1 FROM parent""")
            db.sql(f"EXPLAIN {text}")
            tracemalloc.start()
            try:
                db.sql(text)
                return tracemalloc.get_traced_memory()[1]
            finally:
                tracemalloc.stop()

    few = peak(2000)
    assert peak(6000) - few < 4000 * 130  # so small a budget makes many batches, whose places are kept


def test_a_long_sum_of_floats_is_rounded_once(sql: SqlSession) -> None:
    terms = "SELECT (ARRAY[1e100, 1, -1e100]::float8[])[n % 3 + 1] FROM generate_series(1, 3000) n"
    assert sql.execute(f"SELECT sum(f), avg(f) FROM ({terms}) t(f)").fetchall() == [(1000.0, 1000 / 3000)]


TRIGGERS = """
CREATE TABLE log (n serial PRIMARY KEY, what text);
CREATE TABLE child (id int PRIMARY KEY, part int REFERENCES part ON DELETE CASCADE, next int REFERENCES child);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
    AS $$ BEGIN INSERT INTO log (what) VALUES (concat(TG_NAME, OLD, NEW)); RETURN NULL; END $$;
CREATE FUNCTION note_all() RETURNS trigger LANGUAGE plpgsql
    AS $$ BEGIN INSERT INTO log (what) SELECT was::text FROM was; RETURN NULL; END $$;
CREATE TRIGGER "A" AFTER DELETE ON part FOR EACH ROW EXECUTE FUNCTION note();
CREATE TRIGGER one AFTER UPDATE OR DELETE ON part FOR EACH ROW WHEN (OLD.few = 1) EXECUTE FUNCTION note();
CREATE TRIGGER whole AFTER UPDATE ON part REFERENCING OLD TABLE AS was EXECUTE FUNCTION note_all();
CREATE CONSTRAINT TRIGGER late AFTER INSERT ON part INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note();
INSERT INTO child SELECT id, id, id FROM part"""
CASCADES = f"""{TRIGGERS}; ALTER TABLE child DROP next, DROP CONSTRAINT child_part_fkey,
    ADD FOREIGN KEY (part) REFERENCES part ON DELETE CASCADE ON UPDATE CASCADE,
    ADD spare int REFERENCES part ON DELETE SET NULL ON UPDATE SET NULL;
UPDATE child SET part = id % 3 + 1, spare = id % 4 + 1 WHERE id <= 120;
CREATE INDEX ON child (part); CREATE INDEX ON child (spare);
CREATE TRIGGER one AFTER UPDATE OR DELETE ON child FOR EACH ROW EXECUTE FUNCTION note()"""
UNINDEXED = f"{CASCADES}; DROP INDEX child_part_idx, child_spare_idx"
CHANGES = [
    ("result", "", "DELETE FROM part WHERE few > 1 RETURNING *"),
    ("", "CREATE INDEX ON part (many)", "DELETE FROM part WHERE few > 1"),
    ("result", "", "INSERT INTO part SELECT -id, few, many, price, f, doc FROM part RETURNING doc"),
    ("changed keys", "", "UPDATE part SET few = b.id FROM part b WHERE b.many = part.id RETURNING part.*"),
    ("changed keys", "", "INSERT INTO part SELECT id + 300 FROM part ON CONFLICT (id) DO UPDATE SET few = 9"),
    (
        "changed keys",
        "",
        """MERGE INTO part USING part b ON part.id = b.id * 2 WHEN MATCHED THEN UPDATE SET f = b.f
        WHEN NOT MATCHED THEN INSERT (id) VALUES (-b.id)""",
    ),
    ("constraints", "", "UPDATE part SET id = id + 1"),
    ("subquery", "", "WITH gone AS (DELETE FROM part RETURNING *) INSERT INTO part SELECT -id, few FROM gone"),
    ("triggers", TRIGGERS, "DELETE FROM part WHERE id <= 100"),
    ("triggers", TRIGGERS, "INSERT INTO part SELECT -id, few FROM part WHERE id <= 100"),
    ("cascade", CASCADES, "DELETE FROM part WHERE id <= 2"),
    ("cascade", CASCADES, "UPDATE part SET id = -id WHERE id <= 2"),
    ("cascade", CASCADES, "UPDATE part SET id = -id WHERE id <= 160"),
    ("cascade", UNINDEXED, "UPDATE part SET id = 161 - id WHERE id <= 160"),
    ("cascade", UNINDEXED, "DELETE FROM part WHERE id BETWEEN 2 AND 160"),
    ("transition table", TRIGGERS, "UPDATE part SET f = 0 WHERE id <= 100"),
    ("constraints", TRIGGERS, "INSERT INTO child SELECT -id, id, -(id % 600 + 1) FROM part"),
]


@pytest.mark.slow
@pytest.mark.parametrize(("purpose", "setup", "text"), CHANGES, ids=[text[:40] for *_, text in CHANGES])
def test_a_change_that_spills_does_the_same(purpose: str, setup: str, text: str) -> None:
    def outcome(free_bytes: int) -> tuple[str, list[str]]:
        with sql_database() as sql:
            sql.execute(f"{SCHEMA}; {setup}")
            with little_memory(free_bytes) as spilled:
                result = sql.execute(text)
                returned = result.row_count, result.fetchall()
            queries = ["SELECT * FROM part ORDER BY id", "SELECT count(*) FROM part WHERE many = 7"]
            queries += ["SELECT * FROM log ORDER BY n", "SELECT * FROM child ORDER BY id"] if TRIGGERS in setup else []
            return repr([returned, *[sql.execute(query).fetchall() for query in queries]]), spilled

    (expected, none), (found, spilled) = outcome(1 << 30), outcome(2000)
    assert found == expected
    assert not none
    assert purpose in spilled or not (purpose or spilled)


@pytest.mark.slow
def test_a_result_in_a_file_is_read_in_every_way(sql: SqlSession) -> None:
    text = "SELECT id, body FROM part ORDER BY f"
    rows = sql.execute(text).fetchall()
    with little_memory(2000) as spilled:
        result = sql.execute(text)
    assert "result" in spilled
    assert (len(result), result.scalar()) == (600, rows[0][0])
    assert [result.fetchone(), *result.fetchmany(400)] == rows[:401]
    assert result.arrow()["id"].to_pylist() == [row[0] for row in rows]
    assert result.fetchall() == rows[401:]
    with little_memory(2000):
        assert copy.deepcopy(sql.execute(text)).fetchall() == rows


@pytest.fixture(scope="module")
def wide(tmp_path_factory: pytest.TempPathFactory) -> Iterator[phantomdb.Database]:
    """40 MB of rows, of which one collection may hold 4 MiB."""
    with phantomdb.open(tmp_path_factory.mktemp("wide"), durability="none", query_memory_bytes=16 << 20) as db:
        db.sql("""CREATE TABLE wide (id int PRIMARY KEY, body text); CREATE TABLE twin (LIKE wide);
            CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NULL; END $$;
            CREATE TRIGGER nothing AFTER INSERT ON twin FOR EACH ROW EXECUTE FUNCTION nothing()""")
        for number in range(400):
            db.sql("INSERT INTO wide VALUES ($1, $2)", [number, f"{number:010}" * 10_000])
        yield db


@pytest.mark.slow
@pytest.mark.one_worker("looks at the memory of one process")
@pytest.mark.parametrize(
    "text",
    [
        "SELECT body FROM wide ORDER BY -id",
        "SELECT 1 FROM wide a JOIN wide b USING (body)",
        "SELECT length(max(body)) FROM wide GROUP BY body",
        "SELECT cardinality(array_agg(body)) FROM wide GROUP BY id",
        "SELECT lag(body) OVER (ORDER BY -id) = body FROM wide",
        "DELETE FROM wide RETURNING body",
        "INSERT INTO twin SELECT * FROM wide",
        "UPDATE wide SET body = b.body FROM wide b WHERE b.id = wide.id",
    ],
)
def test_a_statement_holds_only_a_part_of_its_rows(wide: phantomdb.Database, text: str) -> None:
    with wide.session() as session:
        session.sql("BEGIN; SET LOCAL phantomdb.executor = 'row'")
        tracemalloc.start()
        try:
            result = session.sql(text)
            assert sum(1 for _ in result) in (0, 400)
            assert (result.row_count, tracemalloc.get_traced_memory()[1] < 24 << 20) == (400, True)
        finally:
            tracemalloc.stop()
            session.sql("ROLLBACK")
