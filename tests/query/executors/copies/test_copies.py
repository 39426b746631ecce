"""Column copies: which tables get one, and that every reader gets the rows of its snapshot."""

from __future__ import annotations

import datetime
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.query._ext.rows.arrow import FROM_IDENTITY, ArrowColumn, ArrowReader
from phantomdb.query.errors import NumericTooWide
from phantomdb.query.executors.copies import changes, manager
from phantomdb.query.tables.sharding import shard_tables
from phantomdb.query.values import Kind
from tests.simulator.local_groups import LocalGroups
from tests.support.tables.copied import ROWS, SUM, TOTAL, ask, by_copy, files_of, fill, made, session_of, ways

pytestmark = [pytest.mark.slow, pytest.mark.one_worker("looks at the copies of one process")]


def tend(db: phantomdb.Database) -> None:
    """A round of maintenance, and the copies that it has begun."""
    db.queries.copies.tend(saves=False)
    for demand in list(db.queries.copies._demands.values()):
        assert (making := demand.making) is None or making.has_ended.wait(120)


# -------------------------------------------------------------------- which tables


@pytest.mark.usefixtures("patient")
def test_the_first_report_over_many_rows_makes_a_copy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(manager, "LARGE_ROWS", ROWS // 2)
    with phantomdb.open(":memory:") as db:
        fill(db)
        db.sql("CREATE TABLE u AS TABLE t")
        assert ways(db, "SELECT a FROM u") == ["rows of u"]
        assert ways(db) == ["column copy of t"]


@pytest.mark.usefixtures("patient")
def test_the_second_scan_makes_a_copy_and_nothing_else_does(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path / "db", durability="none") as db:
        fill(db, 10_000)
        for number in range(1, 20):
            db.sql("UPDATE t SET a = 1 WHERE id = $1", [number])
            assert db.sql("SELECT a FROM t WHERE id = $1", [number]).fetchall() == [(1,)]
            assert ask(db, f"{SUM} WHERE id BETWEEN 1 AND 8000") == [(8000, 8000)]
        assert ways(db) == ["rows of t"] and made(db) == 0
        assert ways(db) == ["column copy of t"]
        assert "Access: column copy of t" in "".join(line for (line,) in db.sql(f"EXPLAIN {SUM}"))
        [figures] = db.stats()["column_copies"]
        assert (figures["table"], figures["rows"], figures["place"]) == ("t", 10_000, "memory")
    assert not files_of(tmp_path / "db")


@pytest.mark.usefixtures("patient")
def test_scans_of_other_columns_each_time_make_a_copy_later(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path / "db", durability="none") as db:
        fill(db, 10_000)
        lists = ["sum(a)", "max(s)", "sum(a), max(s)", "sum(a + id)"]
        assert [ways(db, f"SELECT {one} FROM t") for one in lists] == [["rows of t"]] * 3 + [["column copy of t"]]


@pytest.mark.usefixtures("eager")
@pytest.mark.parametrize("options", [{"column_cache_bytes": 0}, {"query_memory_bytes": 16 << 20}])
def test_options_forbid_copies(tmp_path: Path, options: dict[str, Any]) -> None:
    with phantomdb.open(tmp_path / "db", durability="none", **options) as db:
        fill(db)
        assert [ways(db) for _ in range(3)] == [["rows of t"]] * 3 and not db.stats()["column_copies"]


@pytest.mark.usefixtures("eager")
def test_a_database_that_is_not_on_a_disk_has_temporary_copies() -> None:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db:
        fill(db)
        assert by_copy(db) == TOTAL and db.stats()["column_copies"][0]["place"] == "temporary file"


def test_wide_columns_are_copied_when_a_query_reads_them(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE w (id int PRIMARY KEY, a int, b int, wide text)")
    db.sql("INSERT INTO w SELECT i, 1, 2, repeat('x', 100) FROM generate_series(1, 100) AS g(i)")
    assert by_copy(db, "SELECT sum(a) FROM w") == [(100,)] and by_copy(db, "SELECT sum(b) FROM w") == [(200,)]
    assert by_copy(db, "SELECT sum(a) FROM t WHERE EXISTS (SELECT * FROM w WHERE w.b = t.id)") == [(1,)]
    assert made(db) == 2
    assert by_copy(db, "SELECT sum(length(wide)) FROM w") == [(10_000,)] and made(db) == 3


def test_copies_that_do_not_pay_off_are_made_ever_more_rarely(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(manager, "MOST_SCANS", 256)
    for number in range(2, 22):
        db.sql("UPDATE t SET a = $1", [number])
        assert ask(db) == [(ROWS, ROWS * number)]
    assert 2 <= made(db) <= 5


# -------------------------------------------------------------------- changes


@pytest.mark.parametrize(
    "key", ["i", "i * 1000000000000", "'key ' || i", "repeat('k', 20) || i", "md5(i::text)::uuid", "i / 4.0", None]
)
@pytest.mark.parametrize("count", [1, 40])
def test_a_copy_follows_changes(
    db: phantomdb.Database, key: str | None, count: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("phantomdb.query.executors.copies.writes.LISTED_KEYS", 20)
    db.sql(f"CREATE TABLE k AS SELECT {key or 'i'} AS id, i, 1 AS a FROM generate_series(1, 100) AS g(i)")
    if key is not None:
        db.sql("ALTER TABLE k ADD PRIMARY KEY (id)")
    text = "SELECT count(*), sum(a) FROM k"
    assert by_copy(db, text) == [(100, 100)]
    db.sql("UPDATE k SET a = 2 WHERE i <= $1", [count])
    assert by_copy(db, text) == [(100, 100 + count)]
    db.sql("DELETE FROM k WHERE i <= $1", [count])
    db.sql(f"INSERT INTO k SELECT {key or 'i'}, i, 7 FROM generate_series(101, 102) AS g(i)")
    assert by_copy(db, text) == [(102 - count, 114 - count)] and made(db) == 2


def test_row_identities_are_short_keys_or_their_siphash() -> None:
    """The value for the long key is that of SipHash's reference implementation."""
    import pyarrow as pa

    columns = [ArrowColumn(name, FROM_IDENTITY, half, int(Kind.INT)) for half, name in enumerate(("high", "low"))]
    keys = [b"", b"\0", b"\0\0", b"\xff" * 15, bytes(range(16))]
    [batch] = ArrowReader([(key, b"") for key in keys], 0, None, None, columns, secret=bytes(range(16)))
    *short, long = [(row["high"] % 2**64 << 64) + row["low"] % 2**64 for row in pa.record_batch(batch).to_pylist()]
    assert short == [1, 256, 65536, 2**121 - 1]
    assert long == int.from_bytes(bytes.fromhex("6ee2a4ca67b054bbfd3315bf85230577"), "little") | 1 << 127


def test_a_prepared_text_does_not_rely_on_old_statistics(db: phantomdb.Database) -> None:
    sql, text = session_of(db), "SELECT count(*) FROM t WHERE a > 1 OR a IS NULL"
    for _ in range(4):
        assert ask(db, text, sql) == [(0,)]
    db.sql("INSERT INTO t VALUES (0, 9, ''), (-1, NULL, '')")
    assert [ask(db, text, sql) for _ in range(4)] == [[(2,)]] * 4
    text = "SELECT a, count(*) FROM t WHERE id > 0 GROUP BY a ORDER BY a"
    for _ in range(4):
        assert ask(db, text, sql) == [(1, ROWS)]
    db.sql("UPDATE t SET a = 100000 WHERE id = 1")
    assert ask(db, text, sql) == [(1, ROWS - 1), (100_000, 1)]


def test_extremes_do_not_come_from_deleted_rows(db: phantomdb.Database) -> None:
    """DuckDB answers such queries from its statistics where it can."""
    text = "SELECT count(*), min(id), max(id) FROM t"
    assert by_copy(db, text) == [(ROWS, 1, ROWS)]
    db.sql("DELETE FROM t WHERE id IN (1, $1)", [ROWS])
    for _ in range(2):
        assert by_copy(db, text) == [(ROWS - 2, 2, ROWS - 1)]
        db.queries.copies.tend(saves=True)


def test_extremes_do_not_come_from_replaced_values(db: phantomdb.Database) -> None:
    text = "SELECT count(a), min(a), max(a) FROM t"
    for value, answer in (("9", (ROWS, 1, 9)), ("-9", (ROWS, -9, 1)), ("NULL", (ROWS - 1, 1, 1)), ("1", (ROWS, 1, 1))):
        db.sql(f"UPDATE t SET a = {value} WHERE id = 7")
        for _ in range(2):
            assert by_copy(db, text) == [answer]
            db.queries.copies.tend(saves=True)


def test_own_writes_and_older_snapshots_are_read_beside_the_copy(db: phantomdb.Database) -> None:
    old, writer = session_of(db), session_of(db)
    old.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    assert by_copy(db, sql=old) == TOTAL
    writer.execute("BEGIN")
    for change in (
        "DELETE FROM t WHERE id = 1",
        "INSERT INTO t VALUES (0, 100, '')",
        "SAVEPOINT s",
        "UPDATE t SET a = 1000 WHERE id = 2",
        "ROLLBACK TO s",
    ):
        writer.execute(change)
    assert by_copy(db, sql=writer) == [(ROWS, ROWS + 99)] and by_copy(db) == TOTAL
    assert "column copy of t, but 2 of its rows from the store" in ways(db, sql=writer)
    writer.execute("COMMIT")
    assert by_copy(db) == [(ROWS, ROWS + 99)] and by_copy(db, sql=old) == TOTAL
    writer.execute("BEGIN; TRUNCATE t")
    assert ask(db, sql=writer) == [(0, None)]
    writer.execute("ROLLBACK")
    assert made(db) == 1


@pytest.mark.parametrize("condition", ["s::int > 0", "10 / a > 0", "a + 2147483646 > 0", "sqrt(a + 1) > 0"])
@pytest.mark.parametrize("is_committed", [False, True])
def test_a_condition_does_not_fail_for_a_row_that_is_gone(
    db: phantomdb.Database, condition: str, is_committed: bool
) -> None:
    db.sql("INSERT INTO t VALUES (0, 0, 'no number'), (-1, 5, '1'), (-2, -5, '1')")
    by_copy(db)
    sql = session_of(db)
    sql.execute(f"BEGIN; DELETE FROM t WHERE id <= 0{'; COMMIT' if is_committed else ''}")
    assert by_copy(db, f"{SUM} WHERE {condition}", sql) == TOTAL


def test_a_running_reader_keeps_its_snapshot_while_the_copy_is_updated(db: phantomdb.Database) -> None:
    """The first reader keeps the copy from moving; the later ones let it move."""
    copy = db.queries.copies.all()[0]
    text = "SELECT a FROM t, generate_series(1, 300) AS g(i)"
    for number, moves in enumerate((False, True, True)):

        def read(rows: Any, number: int = number, moves: bool = moves) -> int:
            first, version = rows.fetchmany(1), copy.version
            db.sql("UPDATE t SET a = a + 1 WHERE id = $1", [ROWS])
            assert by_copy(db) == [(ROWS, ROWS + number + 1)] and (copy.version > version) is moves
            return sum(a for (a,) in first + rows.fetchall())

        assert session_of(db).stream(text, read) == 300 * (ROWS + number)
    assert made(db) == 1 and not copy.readers


def test_a_read_of_a_copy_is_validated_at_commit(db: phantomdb.Database) -> None:
    sql = session_of(db)
    sql.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
    assert by_copy(db, sql=sql) == TOTAL
    db.sql("INSERT INTO t VALUES (0, 1, '')")
    sql.execute("INSERT INTO t VALUES (-1, 1, '')")
    with pytest.raises(RetryableConflict):
        sql.execute("COMMIT")


def test_earlier_moments_use_key_index_or_copy(db: phantomdb.Database) -> None:
    db.sql("CREATE INDEX t_s ON t (s)")
    then = f"AS OF SYSTEM TIME {db.stats()['newest_ts']}"
    db.sql("UPDATE t SET a = 5, s = 'other' WHERE id = 7")
    db.sql("CREATE INDEX t_a ON t (a)")
    sql = session_of(db, None)
    for condition, way in (("id = 7", "primary key"), ("s = '7'", "index t_s"), ("s IN ('7', 'other')", "index t_s")):
        text = f"SELECT id, a FROM t {then} WHERE {condition}"
        assert ask(db, text, sql) == ask(db, text) == [(7, 1)]
        assert way in ways(db, text, sql)[0] and way in ways(db, text)[0]
    assert ask(db, f"SELECT id FROM t {then} WHERE a = 5", sql) == []  # by an index that came later
    assert by_copy(db, f"SELECT sum(t.a - old.a) FROM t JOIN (SELECT id, a FROM t {then}) old USING (id)") == [(4,)]


@pytest.mark.parametrize("has_own_writes", [False, True])
def test_a_scan_of_a_copy_obeys_row_security(db: phantomdb.Database, has_own_writes: bool) -> None:
    """A condition of the user that failed for a hidden row would tell its value."""
    db.sql(
        "INSERT INTO t VALUES (0, 0, 'secret'); CREATE ROLE member; GRANT ALL ON t TO member;"
        "ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON t USING (id % 10000 > 0)"
    )
    assert by_copy(db) == [(ROWS + 1, ROWS)]
    sql, served = session_of(db), db.queries.copies.all()[0].served_count
    sql.execute(f"SET ROLE member; BEGIN{'; UPDATE t SET a = 1 WHERE id = 1' * has_own_writes}")
    for condition in ("TRUE", "s::int > 0", "1 / a = 1"):
        assert ask(db, f"{SUM} WHERE {condition}", sql) == TOTAL
    assert ask(db, "SELECT count(*), min(id) FROM t", sql) == [(ROWS, 1)]
    assert db.queries.copies.all()[0].served_count == served + 4


def test_expired_rows_are_hidden(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE seen (id int PRIMARY KEY, at timestamptz)")
    db.sql("INSERT INTO seen SELECT i, now() - i * interval '1 hour' FROM generate_series(1, 100) AS g(i)")
    db.sql("CREATE INDEX ON seen (at) WITH (expire_after = '90 hours')")
    assert by_copy(db, "SELECT max(id) FROM seen") == [(89,)]
    db.queries.tables.clock = lambda: datetime.datetime.now(datetime.UTC) + datetime.timedelta(hours=10)
    assert by_copy(db, "SELECT max(id) FROM seen") == [(79,)] and made(db) == 2


def test_values_that_a_copied_column_cannot_hold_stay_exact(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE n (id int PRIMARY KEY, x numeric, d date)")
    db.sql("INSERT INTO n VALUES (1, 1.5, '2020-01-01'), (2, 2, '2020-01-02')")
    assert by_copy(db, "SELECT sum(x) FROM n") == [(Decimal("3.5"),)]
    db.sql("INSERT INTO n VALUES (3, 1e-20, 'infinity')")
    assert by_copy(db, "SELECT sum(id) FROM n") == [(6,)]
    assert by_copy(db, "SELECT sum(x) FROM n") == [(Decimal("3.50000000000000000001"),)]
    with pytest.raises(NumericTooWide):
        ask(db, "SELECT max(d) FROM n")
    db.sql("DELETE FROM n WHERE id = 3")
    assert by_copy(db, "SELECT max(d) FROM n") == [(datetime.date(2020, 1, 2),)]


@pytest.mark.parametrize(
    "aggregate", ["sum({}::float8)", "avg({})", "sum({}::float8) OVER ()", "sum(id::float8) FILTER (WHERE {} > 0)"]
)
@pytest.mark.parametrize("executor", ["row", "vector"])
def test_an_aggregate_computes_its_argument_once(db: phantomdb.Database, aggregate: str, executor: str) -> None:
    db.sql("CREATE SEQUENCE n")
    text = "SELECT " + aggregate.format("nextval('n')") + " FROM t"
    assert ask(db, text, session_of(db, executor))[0][0] in ((ROWS + 1) / 2, (ROWS + 1) / 2 * ROWS)
    assert db.sql("SELECT nextval('n')").fetchall() == [(ROWS + 1,)]


@pytest.mark.parametrize(
    "value", ["id", "2147483647 - id", "(id * 0.01)::numeric(15,2)", "id::bigint * id", "a", "(id / 7.0)::numeric(9,6)"]
)
def test_variance_and_stddev_from_a_copy_equal_the_row_executors(db: phantomdb.Database, value: str) -> None:
    calls = [f"{name}(v)" for name in ("stddev", "stddev_pop", "variance", "var_pop")] + [
        "stddev(DISTINCT v)",
        "variance(v) FILTER (WHERE id < 3)",
        "stddev(v) FILTER (WHERE id < 0)",
    ]
    text = f"SELECT {', '.join(f'round({call}, 9)' for call in calls)} FROM (SELECT id, {value} AS v FROM t) AS s"
    assert by_copy(db, text) == ask(db, text, session_of(db, "row"))


def test_products_beyond_64_bits_stay_exact(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE m (id int PRIMARY KEY, p numeric(15,2), r numeric(15,2)); INSERT INTO m VALUES (1, 1.5, 2)")
    text, sql, large = "SELECT sum(p * r * r), max(p * r + 0.00001), '19/*for 15*/' FROM m", session_of(db), 10**12
    assert by_copy(db, text, sql) == [(6, Decimal("3.00001"), "19/*for 15*/")] and not db.queries.vector._wide
    db.sql("INSERT INTO m VALUES (2, $1, 1000)", [large])
    assert ask(db, text, sql) == [(large * 10**6 + 6, large * 1000 + Decimal("0.00001"), "19/*for 15*/")]
    assert db.queries.vector._wide


def test_sums_of_floats_give_infinity_or_an_overflow_error(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE m (id int PRIMARY KEY, x float8); INSERT INTO m VALUES (1, 1e308), (2, 1)")
    text, sql = "SELECT sum(x), avg(x) FILTER (WHERE id = 2), max(sum(x)) OVER () FROM m", session_of(db)
    assert by_copy(db, text, sql) == [(1e308, 1.0, 1e308)] and not db.queries.vector._wide
    db.sql("UPDATE m SET x = 'infinity' WHERE id = 2")
    assert ask(db, text, sql) == [(float("inf"),) * 3] and db.queries.vector._wide
    db.sql("UPDATE m SET x = 1e308")
    with pytest.raises(phantomdb.PhantomError, match="overflow"):
        ask(db, text)


def test_a_lookup_in_a_small_table_reads_its_rows(db: phantomdb.Database) -> None:
    """That takes less time than a statement of DuckDB."""
    db.sql("INSERT INTO t SELECT i, 1, i::text FROM generate_series(3001, 8000) AS g(i)")
    sql = session_of(db, None)
    assert ways(db, "SELECT id FROM t WHERE s = '7000'", sql) == ["scan of t"]
    assert "column copy" in ways(db, "SELECT sum(id) FROM t WHERE a = 1", sql)[0]


def test_a_rolled_back_column_leaves_nothing_in_the_copy(db: phantomdb.Database) -> None:
    sql = session_of(db)
    for default, end in ((5, "ROLLBACK"), (7, "COMMIT")):
        sql.execute(f"BEGIN; ALTER TABLE t ADD COLUMN b int DEFAULT {default}")
        assert ask(db, "SELECT sum(b) FROM t", sql) == [(default * ROWS,)]
        sql.execute(end)
    assert by_copy(db, "SELECT sum(b) FROM t") == [(7 * ROWS,)]


def test_a_pipeline_reads_fields_from_a_copy_that_follows_updates(db: phantomdb.Database) -> None:
    people = db.collection("people")
    people.insert_many([{"city": f"c{number % 3}", "age": 1} for number in range(30_000)])

    def ages() -> list[Any]:
        return [
            group["n"]
            for group in people.aggregate([{"$group": {"_id": "$city", "n": {"$sum": "$age"}}}, {"$sort": {"_id": 1}}])
        ]

    assert ages() == [10_000] * 3 and made(db) == 2
    people.update_one({"city": "c1"}, {"$set": {"age": 3}})
    assert ages() == [10_000, 10_002, 10_000] and made(db) == 2
    people.update_one({"city": "c0"}, {"$set": {"age": "old"}})
    assert ages() == [9_999, 10_002, 10_000]


# -------------------------------------------------------------------- maintenance


def test_an_unused_copy_closes_its_feed(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(manager, "UNUSED_CHANGES", -ROWS // 2)
    db.sql("UPDATE t SET a = 2 WHERE id = 1")
    tend(db)
    assert db.queries.copies.changes._feed is None
    db.sql("UPDATE t SET a = 2 WHERE id = 2")
    tend(db)
    assert by_copy(db) == [(ROWS, ROWS + 2)] and made(db) == 1  # from the log


@pytest.mark.usefixtures("eager")
def test_a_copy_of_an_unchanged_table_survives_compaction(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(manager, "UNUSED_CHANGES", -ROWS)
    with phantomdb.open(tmp_path / "db", durability="none", retention_s=0.0) as db:
        fill(db)
        by_copy(db)
        for number in range(3):
            db.kv.put(b"other", b"%d" % number)
            db.compact()
            tend(db)
        assert by_copy(db) == TOTAL and made(db) == 1
        tend(db)
        db.sql("DELETE FROM t WHERE id = 7")
        db.compact()
        assert by_copy(db) == [(ROWS - 1, ROWS - 1)]


def test_a_commit_too_large_for_the_feed_renews_the_copy(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(changes, "COMMIT_BYTES", 10_000)
    db.queries.copies.changes.advance(-1)
    db.sql("UPDATE t SET a = 2 WHERE id <= 100")
    assert by_copy(db) == [(ROWS, ROWS + 100)] and made(db) == 2


def test_maintenance_applies_many_changes_and_renews_a_worn_copy(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(manager, "PENDING_CHANGES", 100)
    monkeypatch.setattr(changes, "KEPT_CHANGES", 10)
    copy = db.queries.copies.all()[0]
    for rounds in (1, 2):
        db.sql("UPDATE t SET a = a + 1, s = s || 'x' WHERE id <= 1000")
        tend(db)
        assert copy.version == rounds and made(db) == rounds
    assert by_copy(db) == [(ROWS, ROWS + 2000)] and db.queries.copies.all()[0].dead_count == 0


def test_the_feed_is_not_read_beyond_a_commit_that_outdates_the_copy(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE s AS SELECT i AS id, 1 AS a FROM generate_series(1, 200) AS g(i)")
    assert by_copy(db, "SELECT sum(a) FROM s") == [(200,)]
    db.sql("UPDATE s SET a = 2 WHERE id = 1")
    for _ in range(3):
        db.sql("UPDATE t SET a = a + 1")
    db.sql("UPDATE s SET a = 2 WHERE id = 2")
    tend(db)
    assert db.queries.copies.changes.unused == 1 + ROWS
    assert [copy["table"] for copy in db.stats()["column_copies"]] == ["s"]
    assert by_copy(db, "SELECT sum(a) FROM s") == [(202,)] and made(db) == 2
    assert ask(db) == [(ROWS, 4 * ROWS)]


@pytest.mark.own_store("a worker keeps its copies in temporary files")
def test_a_copy_whose_file_was_deleted_is_given_up(db: phantomdb.Database, tmp_path: Path) -> None:
    for file in files_of(tmp_path / "db"):
        file.unlink()
    tend(db)
    assert not db.stats()["column_copies"] and by_copy(db) == TOTAL and made(db) == 2


@pytest.mark.own_store("a worker keeps its copies in temporary files")
def test_a_dropped_table_leaves_no_file(db: phantomdb.Database, tmp_path: Path) -> None:
    assert len(files_of(tmp_path / "db")) == 2
    db.sql("DROP TABLE t")
    tend(db)
    assert not files_of(tmp_path / "db") and db.stats()["column_copy_bytes"] == 0


# -------------------------------------------------------------------- spread tables


@pytest.mark.own_store("LocalGroups needs the files of the root")
def test_a_copy_stays_right_when_its_table_is_spread(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE s (id int PRIMARY KEY, a int) PARTITION BY HASH (id)")
    db.sql("INSERT INTO s SELECT i, 1 FROM generate_series(1, 200) AS g(i)")
    text = "SELECT count(*), sum(a) FROM s"
    groups = LocalGroups(db.store, 2)
    try:
        db.queries.copies.changes.advance(-1)  # a node opens its feed as one that may get groups
        assert by_copy(db, text) == [(200, 200)]
        shard_tables(db.queries.tables)
        for number in (1, 2, 3):
            db.sql("DELETE FROM s WHERE id = $1", [number])
            db.sql("DELETE FROM t WHERE id = $1", [number])
            assert by_copy(db, text) == [(200 - number, 200 - number)]
            assert by_copy(db) == [(ROWS - number, ROWS - number)]
            tend(db)
        db.sql("BEGIN; ALTER TABLE s REMOVE PARTITIONING; UPDATE s SET a = 4 WHERE id = 9; COMMIT")
        assert by_copy(db, text) == [(197, 200)]
        db.sql("BEGIN; DELETE FROM s WHERE id = 9; ALTER TABLE s PARTITION BY HASH (id); COMMIT")
        assert by_copy(db, text) == [(196, 196)]
        assert ask(db, f"BEGIN; TRUNCATE s; {text}") == [(0, None)]
        db.close()
    finally:
        groups.close()
