"""The indexes for search serve each kind of statement and transaction, the past, and live queries."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from random import Random

import pytest

import phantomdb
from phantomdb.core._ext.storage.sharding import writes_of
from phantomdb.query.tables.sharding import shard_tables
from tests.simulator.local_groups import LocalGroups
from tests.support.indexes import column
from tests.support.searches import RARE, SEARCHES, assert_searches, change, create, watch_methods, write

pytestmark = pytest.mark.slow

each_method = pytest.mark.parametrize("name", SEARCHES)
PARTITIONS = """PARTITION BY RANGE (id); CREATE TABLE low PARTITION OF doc FOR VALUES FROM (-9) TO (500);
    CREATE TABLE high PARTITION OF doc DEFAULT"""


@pytest.fixture(params=["whole", "spread"])
def docs(request: pytest.FixtureRequest) -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:", retention_s=600, memtable_bytes=1 << 20) as db, ExitStack() as stack:
        if request.param == "spread":
            stack.callback(LocalGroups(db.store).close)
            shard_tables(db.queries.tables)
        create(db, Random(0), "PARTITION BY HASH (id)")
        db.sql(RARE)
        yield db


@pytest.fixture
def used(monkeypatch: pytest.MonkeyPatch) -> Callable[[], set[str]]:
    """Gives the methods that have searched since its last call."""
    calls = watch_methods(monkeypatch)
    return lambda: {calls.pop().split()[0] for _ in list(calls)}


@pytest.mark.heavy
@pytest.mark.parametrize(
    "statement",
    [
        "CREATE VIEW best AS {}; SELECT * FROM best",
        "CREATE MATERIALIZED VIEW best AS {}; SELECT * FROM best",
        "CREATE TABLE log (id int); INSERT INTO log {} RETURNING id",
        "DECLARE c CURSOR FOR {}; FETCH 5 FROM c",
        "{} FOR UPDATE",
        "{} FOR SHARE NOWAIT",
        "{} FOR UPDATE SKIP LOCKED",
        "UPDATE doc SET body = 'rare rare', v = '[900,900,900]' WHERE id IN ({}) RETURNING id",
        "UPDATE doc SET note = 'x' FROM ({}) best WHERE best.id = doc.id RETURNING doc.id",
        "WITH gone AS (DELETE FROM doc WHERE id IN ({}) RETURNING id) SELECT * FROM gone",
        "SELECT id, pg_advisory_xact_lock(id) FROM ({}) best",
        """CREATE FUNCTION f(n int) RETURNS int LANGUAGE plpgsql AS 'BEGIN DELETE FROM doc WHERE id = n; RETURN n; END';
           SELECT f(id) FROM ({}) best""",
        "DELETE FROM doc WHERE id = ({}) RETURNING id",
        """MERGE INTO doc USING ({}) best ON best.id = doc.id WHEN MATCHED THEN UPDATE SET note = 'x';
           SELECT id FROM doc WHERE note = 'x'""",
        "CREATE FUNCTION f() RETURNS int LANGUAGE sql AS $$ {} $$; SELECT f()",
        "CREATE FUNCTION f() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN ({}); END $$; SELECT f()",
        "CREATE FUNCTION f() RETURNS SETOF int LANGUAGE plpgsql AS $$ BEGIN RETURN QUERY {}; END $$; SELECT * FROM f()",
        f"""DELETE FROM doc WHERE id = -1; CREATE TABLE log (id int);
            CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO log {{}}; RETURN NULL; END $$;
            CREATE TRIGGER t AFTER INSERT ON doc FOR EACH ROW EXECUTE FUNCTION f(); {RARE}; SELECT * FROM log""",
    ],
)
def test_a_statement_searches_the_index(docs: phantomdb.Database, used: Callable, statement: str) -> None:
    with docs.session() as session:
        for name, search in SEARCHES.items():
            session.sql("BEGIN")
            assert column(session, statement.format(f"SELECT id FROM doc {search}")) == [-1]
            assert used() == {name}
            session.sql("ROLLBACK")


@pytest.mark.parametrize("rest", ["LIMIT 1", "LIMIT 10", "ORDER BY id DESC LIMIT 10"])
def test_a_limit_does_not_make_a_scan_look_cheaper(docs: phantomdb.Database, used: Callable, rest: str) -> None:
    assert column(docs, f"SELECT id FROM doc WHERE words @@ 'rare' {rest}") == [-1] and used() == {"text"}


@pytest.mark.parametrize("name", ["bm25", "vectors"])
def test_with_ties_has_all_equal_rows(docs: phantomdb.Database, used: Callable, name: str) -> None:
    docs.sql("UPDATE doc SET body = 'rare tea', v = '[800,800,800]' WHERE id < 300")
    search = SEARCHES[name].replace("LIMIT 1", "FETCH FIRST 2 ROWS WITH TIES")
    assert sorted(column(docs, f"SELECT id FROM doc {search}")) == list(range(-1, 300)) and used() == {name}


def test_only_the_best_rows_are_locked(docs: phantomdb.Database) -> None:
    nearest = "SELECT id FROM doc ORDER BY v <-> '[900,800,700]', id LIMIT"
    with docs.session() as one, docs.session() as other:
        locked = column(one, f"BEGIN; {nearest} 3 FOR UPDATE")
        assert locked + column(other, f"{nearest} 3 FOR UPDATE SKIP LOCKED") == column(docs, f"{nearest} 6")


@pytest.mark.parametrize(
    ("name", "value", "source"),
    [
        ("vectors", "v <-> '[90,80,70]'", "doc, (VALUES (1), (2), (3)) copies (n)"),
        ("bm25", "body <@> 'leaf spoon'", "doc"),
    ],
)
def test_skip_locked_ranks_on_until_its_limit_is_filled(
    docs: phantomdb.Database, used: Callable, name: str, value: str, source: str
) -> None:
    ranking = f"SELECT id FROM {source} ORDER BY {value}, id"
    everyone = column(docs, ranking)
    with docs.session() as one, docs.session() as other:
        for locked in (everyone[:90:2], everyone[:-3]):
            one.sql("BEGIN")
            one.sql("SELECT id FROM doc WHERE id = ANY (?::int[]) FOR UPDATE", [locked])
            held, _ = set(locked), used()
            free = [key for key in everyone if key not in held]
            assert column(other, f"BEGIN; {ranking} LIMIT 14 OFFSET 1 FOR UPDATE SKIP LOCKED") == free[1:15]
            assert used() == {name}
            left = column(one, "SELECT id FROM doc WHERE id = ANY (?::int[]) FOR UPDATE SKIP LOCKED", [free[:40]])
            assert set(left) == set(free[:40]) - set(free[:15])
            one.sql("ROLLBACK")
            other.sql("ROLLBACK")


def test_skip_locked_ranks_for_each_outer_row(docs: phantomdb.Database, used: Callable) -> None:
    select = """SELECT n, id FROM (VALUES (10), (10), (60)) given (n),
        LATERAL (SELECT id FROM doc ORDER BY v <-> ARRAY[n, n, n]::vector, id LIMIT 2 {}) best"""
    expected, _ = docs.sql(select.format("")).fetchall(), used()
    assert docs.sql(select.format("FOR UPDATE SKIP LOCKED")).fetchall() == expected and used() == {"vectors"}


def test_a_change_finds_each_row_once(docs: phantomdb.Database, used: Callable) -> None:
    keys = column(docs, "SELECT id FROM doc WHERE body LIKE '%leaf%' ORDER BY id")
    for text in ("UPDATE doc SET id = id + 1000, body = body || ' leaf'", "DELETE FROM doc"):
        assert sorted(column(docs, f"{text} WHERE words @@ 'leaf' RETURNING id - 1000")) == keys
        assert used() == {"text"}
    docs.verify()


@pytest.mark.heavy
@pytest.mark.parametrize(
    "since",
    [
        "SELECT",
        "ALTER TABLE doc ADD more int",
        "CREATE INDEX ON doc (note)",
        "GRANT SELECT ON doc TO PUBLIC; COMMENT ON TABLE doc IS 'texts'",
        "ALTER TABLE doc DROP note",
        "ALTER TABLE doc DROP note, ADD chance float8 DEFAULT random()",
        "REINDEX TABLE doc",
        "TRUNCATE doc",
    ],
)
def test_the_past_is_searched_by_index(docs: phantomdb.Database, used: Callable, since: str) -> None:
    past, rng = f"doc AS OF SYSTEM TIME {docs.store.now()}", Random(1)
    docs.sql(f"DELETE FROM doc WHERE id < 50; {since}")
    write(docs, rng, range(600))
    for name, search in SEARCHES.items():
        assert column(docs, f"SELECT id FROM {past} {search}") == [-1]
        assert used() == {name}
    assert_searches(docs, rng, past)


def test_the_past_is_not_ranked_by_a_later_index(docs: phantomdb.Database) -> None:
    moment = docs.store.now()
    docs.sql("DROP INDEX by_distance; CREATE INDEX ON doc USING hnsw (v)")
    assert_searches(docs, Random(1), f"doc AS OF SYSTEM TIME {moment}")


@each_method
def test_a_live_query_searches_the_index(docs: phantomdb.Database, used: Callable, name: str) -> None:
    with docs.live(f"SELECT id FROM doc {SEARCHES[name]}") as live:
        assert live.next(60).rows == [(-1,)] and used() == {name}
        docs.sql("UPDATE doc SET body = 'rare', v = '[900,900,900]' WHERE id = 7")
        assert (7,) in [step.row for step in live.next(60).steps] and used() == {name}


def test_a_live_score_follows_rows_outside_its_result(docs: phantomdb.Database) -> None:
    text = "SELECT body <@> 'rare' FROM doc WHERE id = -1"
    with docs.live(text) as live:
        live.next(60)
        docs.sql("UPDATE doc SET body = 'rare' WHERE id = 7")
        assert [step.row for step in live.next(60).steps] == docs.sql(text).fetchall()


@pytest.mark.parametrize("isolation", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
def test_only_read_committed_sees_later_commits(docs: phantomdb.Database, used: Callable, isolation: str) -> None:
    with docs.session() as session:
        session.sql(f"BEGIN ISOLATION LEVEL {isolation}")
        change(session, Random(1))
        assert_searches(session, Random(2))
        docs.sql("UPDATE doc SET id = -2 WHERE id = -1")
        for search in SEARCHES.values():
            assert column(docs, f"SELECT id FROM doc {search}") == [-2]
            assert column(session, f"SELECT id FROM doc {search}") == [-2 if isolation == "READ COMMITTED" else -1]
        assert_searches(session, Random(2))
    assert used() == set(SEARCHES)


@pytest.mark.heavy
@pytest.mark.parametrize("count", [20, 4000])
def test_a_transaction_that_has_spilled_finds_its_rows(docs: phantomdb.Database, used: Callable, count: int) -> None:
    rng = Random(count)
    assert_searches(docs, Random(0))
    with docs.transaction() as transaction:
        write(transaction, rng, range(590, 590 + count))
        transaction.sql("DELETE FROM doc WHERE id < 30; SAVEPOINT s; UPDATE doc SET note = repeat('x', 1500)")
        assert writes_of(transaction.core) is None
        used()
        for text in ("ROLLBACK TO s", "SELECT"):
            change(transaction, rng)
            assert_searches(transaction, rng)
            transaction.sql(text)
        assert used() == set(SEARCHES)
    assert_searches(docs, Random(0))
    docs.verify()


def test_partitions_are_searched_by_the_index_of_their_table(db: phantomdb.Database, used: Callable) -> None:
    create(db, Random(0), PARTITIONS)
    db.sql(RARE)
    for name, search in SEARCHES.items():
        assert column(db, f"SELECT id FROM low {search}") == [-1] and used() == {name}
        assert column(db, f"SELECT id FROM high {search}") != [-1]
        used()
    assert_searches(db, Random(1))
    db.sql("ALTER TABLE doc DETACH PARTITION low")
    for table in ("doc", "low"):
        assert_searches(db, Random(1), table)
    db.verify()


def test_each_partition_is_scored_by_its_own_index(db: phantomdb.Database, used: Callable) -> None:
    create(db, Random(0), PARTITIONS, 1000)
    db.sql("DROP INDEX by_score")
    for table in ("low", "high"):
        db.sql(f"CREATE INDEX ON {table} USING bm25 (body) WITH (text_config = 'simple')")
    for table in ("low", "high"):
        assert_searches(db, Random(1), table)
        assert "bm25" in used()
