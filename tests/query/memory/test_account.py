"""The budget of memory: its shares, what happens when it is used up, and the view of who holds what."""

from __future__ import annotations

import gc
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import count
from pathlib import Path

import pytest

import phantomdb
from phantomdb.core.storage.options import Options
from phantomdb.core.support import machine, stopping
from phantomdb.query import memory_account as account
from phantomdb.query.arrow.results import ArrowRows
from phantomdb.query.errors import OutOfQueryMemory
from phantomdb.query.executors.vector.table_reading import TableReading
from phantomdb.query.loading import load
from phantomdb.query.loading.values import Batch
from phantomdb.query.memory_account import Claim, Limits, Room
from phantomdb.query.planning.sampling import SAMPLED_BYTES
from phantomdb.query.planning.statistics import sample_of
from phantomdb.query.tables import layout_cache
from tests.support.spies import calls_of

pytestmark = pytest.mark.one_worker("looks at the account of one process")

MIB = 1 << 20
LIMITS = Limits(shared_bytes=100, most_bytes=200, file_bytes=0, folder=None)
ROWS = "SELECT n, repeat('x', 10000) || n AS body FROM generate_series(1, $1::int) n"


@pytest.fixture(autouse=True)
def no_other_claims(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(account, "_claims", {})


@pytest.fixture
def db(tmp_path: Path) -> Iterator[phantomdb.Database]:
    options = {"memory_bytes": 64 * MIB, "query_temporary_bytes": 30 * MIB}
    with phantomdb.open(tmp_path / "db", durability="none", temporary_folder=tmp_path, **options) as db:
        db.sql("SET phantomdb.executor = 'row'")
        yield db


def test_one_option_sets_the_shares_that_are_not_named() -> None:
    on_small_machine = Options().resolved({}, 512 * MIB)
    assert Options(memory_bytes=512 * MIB).resolved({}, 1 << 40) == on_small_machine.with_values(
        {"memory_bytes": 512 * MIB}
    )
    large = Options(memory_bytes=1 << 36, block_cache_bytes=MIB).resolved({}, 512 * MIB)
    assert large.block_cache_bytes == MIB
    assert Options().query_memory_bytes < large.query_memory_bytes < 1 << 35


def test_a_claim_leaves_as_much_as_it_takes_and_ends_with_its_object() -> None:
    first, second = Claim("sort", LIMITS), Claim("sort", LIMITS)
    assert (first.grow(50), first.grow(51)) == (50, 50)
    assert (second.grow(26), second.grow(25)) == (0, 25)
    del first
    assert second.grow(50) == 50


def test_work_without_a_session_waits_for_that_of_another_thread(monkeypatch: pytest.MonkeyPatch) -> None:
    with ThreadPoolExecutor(1) as pool:
        other = pool.submit(Claim, "groups", LIMITS).result()
    other.require(150)
    monkeypatch.setattr(stopping.thread, "on_wait", lambda _begins: other.release())
    assert Claim("groups", LIMITS).require(100) >= 100 and not other.memory_bytes


def test_what_cannot_spill_waits_for_others_to_make_room() -> None:
    others, waits = [Claim("groups", LIMITS)], threading.Event()
    others[0].process_id = 7
    others[0].require(150)

    def on_wait(begins: bool) -> None:
        if begins:
            waits.set()
            others[0].release()

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(stopping.thread, "on_wait", on_wait)
        assert Claim("groups", LIMITS).require(100) >= 100
    assert waits.is_set()


def test_a_wait_for_memory_ends_with_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(account, "WAIT_S", 0.0)
    other = Claim("groups", LIMITS)
    other.process_id = 7
    other.require(150)
    with pytest.raises(OutOfQueryMemory, match="try again"):
        Claim("groups", LIMITS).require(100)


def test_the_largest_holder_never_waits_and_the_others_keep_to_half(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(account, "WAIT_S", 0.0)
    first, second, third = (Claim("groups", LIMITS) for _ in range(3))
    first.process_id, second.process_id = 7, 8
    assert (first.require(64), second.require(56)) == (72, 63)
    with pytest.raises(OutOfQueryMemory, match="try again"):
        third.require(40)
    assert (third.require(37), first.require(200)) == (37, 200)
    with pytest.raises(OutOfQueryMemory, match="try again"):
        second.require(64)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "count"),
    [
        (f"SELECT cardinality(array_agg(body)) FROM ({ROWS}) r WHERE passes(n)", 1200),
        (f"SELECT count(body) FROM (SELECT * FROM ({ROWS}) r ORDER BY body OFFSET 0) s WHERE passes(n)", 2000),
    ],
    ids=["memory", "files"],
)
def test_a_statement_waits_for_as_long_as_the_holder_is_at_work(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, text: str, count: int
) -> None:
    monkeypatch.setattr(account, "WAIT_S", 0.0)
    is_full, has_waited, looks = threading.Event(), threading.Event(), iter(range(5))

    def passes(n: int) -> bool:
        if n == count and not is_full.is_set():
            is_full.set()
            assert has_waited.wait(60)
        return True

    def look(claim: Claim, held_by: Callable[[Claim], int]) -> bool:
        is_at_work = is_largest_at_work(claim, held_by)
        if next(looks, None) is None:
            monkeypatch.setattr(account, "WAIT_S", 30.0)  # between the holder's end and the freeing of its rows
            has_waited.set()
        return is_at_work

    def run() -> int:
        with db.session() as session:
            session.sql("SET phantomdb.executor = 'row'")
            return session.sql(text, [count]).scalar()

    is_largest_at_work = Claim._is_largest_at_work
    monkeypatch.setattr(Claim, "_is_largest_at_work", look)
    db.create_function("passes", passes)
    with ThreadPoolExecutor(1) as pool:
        first = pool.submit(run)
        try:
            assert is_full.wait(60)
            assert (run(), has_waited.is_set()) == (count, True)
        finally:
            has_waited.set()
        assert first.result() == count


@pytest.mark.slow
def test_statements_that_fit_only_one_at_a_time_all_succeed(db: phantomdb.Database) -> None:
    start = threading.Barrier(4)

    def run(_: int) -> int:
        with db.session() as session:
            session.sql("SET phantomdb.executor = 'row'")
            start.wait(60)
            pauses = "CASE WHEN n % 100 = 0 THEN pg_sleep(0.001)::text END"  # in which the others grow
            text = f"SELECT cardinality(array_agg(concat(body, {pauses}))) FROM ({ROWS}) r"
            return session.sql(text, [1200]).scalar()

    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(run, range(4))) == [1200] * 4


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "advice"),
    [
        (f"INSERT INTO t SELECT cardinality(array_agg(body)) FROM ({ROWS}) r", "raise memory_bytes"),
        (f"INSERT INTO t SELECT n FROM ({ROWS}) r ORDER BY body", "query_temporary_bytes"),
    ],
)
def test_what_fits_nowhere_is_refused_and_leaves_nothing(db: phantomdb.Database, text: str, advice: str) -> None:
    db.sql("CREATE TABLE t (n int)")
    with pytest.raises(OutOfQueryMemory, match=advice):
        db.sql(text, [4000])
    gc.collect()
    assert db.sql("SELECT bytes, temporary_bytes FROM pg_stat_memory WHERE holder = 'rows'").fetchall() == [(0, 0)]
    assert db.sql("SELECT count(*) FROM t").scalar() == 0
    assert db.sql(text, [1000]).row_count > 0


@pytest.mark.slow
@pytest.mark.parametrize("earlier_count", [10, 600], ids=["in memory", "in a file"])
def test_deferred_triggers_outlast_a_statement_that_found_no_room(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, earlier_count: int
) -> None:
    db.sql("""CREATE TABLE t (n int, body text); CREATE TABLE log (n int);
        CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
            AS $$ BEGIN INSERT INTO log VALUES (NEW.n); RETURN NULL; END $$;
        CREATE CONSTRAINT TRIGGER note AFTER INSERT ON t INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note()""")
    add_file_bytes, calls = Claim.add_file_bytes, count()

    def failing(claim: Claim, size: int) -> None:
        if claim.purpose == "triggers" and next(calls) == 3:
            raise OutOfQueryMemory
        add_file_bytes(claim, size)

    with db.session() as session:
        session.sql("BEGIN")
        session.sql(f"INSERT INTO t {ROWS}", [earlier_count])
        with monkeypatch.context() as patch, pytest.raises(OutOfQueryMemory):
            patch.setattr(Claim, "add_file_bytes", failing)
            session.sql("SAVEPOINT s")
            for _ in range(20):
                session.sql(f"INSERT INTO t {ROWS}", [50])
        session.sql("ROLLBACK TO s; INSERT INTO t VALUES (-1, ''); COMMIT")
    assert [n for (n,) in db.sql("SELECT n FROM log ORDER BY n")] == [-1, *range(1, earlier_count + 1)]


def test_a_missing_folder_for_temporary_files_is_named(tmp_path: Path) -> None:
    with phantomdb.open(":memory:", memory_bytes=64 * MIB, temporary_folder=tmp_path / "gone") as db:
        db.sql("SET phantomdb.executor = 'row'")
        with pytest.raises(OutOfQueryMemory, match=r"No such file.*gone.*temporary_folder"):
            db.sql(ROWS, [1000])


def test_the_view_shows_who_holds_what_to_those_who_may_see_it(db: phantomdb.Database) -> None:
    held = [db.sql(ROWS, [200]), db.sql(ROWS, [1000])]
    own = "SELECT holder, bytes > 2e6, temporary_bytes > 9e6 FROM pg_stat_memory WHERE pid = pg_backend_pid()"
    assert db.sql(own).fetchall() == [("result", True, False), ("result", False, True)]
    shares = dict(db.sql("SELECT holder, limit_bytes FROM pg_stat_memory WHERE pid IS NULL").fetchall())
    assert list(shares) == ["process", "memtables", "block cache", "plans", "samples", "vector executor", "rows"]
    assert shares["process"] == 64 * MIB
    with db.session() as other:
        other.sql("CREATE ROLE ann; SET ROLE ann")
        assert other.sql("SELECT * FROM pg_stat_memory").fetchall() == []
    held.clear()
    assert db.sql(own).fetchall() == []


@pytest.mark.slow
def test_the_view_shows_the_memory_of_the_vector_executor(db: phantomdb.Database) -> None:
    db.sql("SET phantomdb.executor = 'vector'; SELECT count(*) FROM generate_series(1, 9); RESET phantomdb.executor")
    assert db.sql("SELECT bytes <= limit_bytes FROM pg_stat_memory WHERE holder = 'vector executor'").scalar()


@pytest.mark.slow
def test_large_plans_do_not_stay_cached_beyond_their_share(db: phantomdb.Database) -> None:
    def plans() -> int:
        gc.collect()
        return sum(type(one).__name__ == "Case" for one in gc.get_objects())

    db.sql("CREATE TABLE t (id int PRIMARY KEY, name text); INSERT INTO t VALUES (1, '')")
    before = plans()
    for turn in range(16):
        branches = " ".join(f"WHEN id = {number} THEN 'n{turn}'" for number in range(400 + turn))
        assert db.sql(f"UPDATE t SET name = CASE {branches} END RETURNING name").scalar() == f"n{turn}"
    assert plans() - before < 8


@pytest.mark.slow
def test_samples_keep_to_their_share_and_are_read_again(db):
    statistics = []
    for number in range(12):
        db.sql(
            f"CREATE TABLE t{number} AS SELECT n % 7 AS kind, repeat(md5(n::text), 5) FROM generate_series(1, 900) n"
        )
        table = db.queries.tables.catalogs.as_of(0).find_table("main", "public", f"t{number}")
        statistics.append((db.queries.statistics.of(table), table.columns[0].id))
    used, limit = db.sql("SELECT bytes, limit_bytes FROM pg_stat_memory WHERE holder = 'samples'").fetchone()
    assert 0 < used <= limit and statistics[0][0]._sample is None
    assert [one.column(kind).distinct_count for one, kind in statistics] == [7] * 12


@pytest.mark.slow
def test_what_was_learned_of_dropped_tables_is_forgotten(db, monkeypatch):
    monkeypatch.setattr(layout_cache, "SPARE_TABLES", 4)
    db.queries.tables.layouts._remove_at = 4
    for number in range(60):
        with db.session() as session:
            session.sql("CREATE TEMP TABLE t AS SELECT n FROM generate_series(1, 9) n")
            assert session.sql("SELECT count(*) FROM t a JOIN t b USING (n) WHERE n > 5").scalar() == 4
        db[f"c{number}"].insert_one({"a": 1})
        assert db.sql(f"SELECT a FROM c{number}").scalar() == 1
        db[f"c{number}"].drop()
    engine = db.queries
    assert max(map(len, (engine.statistics._cached, engine.statistics._moved, engine.fields._entries))) < 12


@pytest.mark.parametrize(("processors", "mebibytes", "threads"), [(32, 109, 3), (32, 1024, 32), (8, 16, 2), (1, 16, 1)])
def test_duckdb_gets_the_threads_that_its_memory_carries(monkeypatch, processors, mebibytes, threads):
    monkeypatch.setattr(machine, "processor_count", lambda: processors)
    with phantomdb.open(":memory:", query_memory_bytes=mebibytes * MIB) as db:
        assert db.options.vector_threads == threads


@pytest.mark.slow
def test_a_sample_of_wide_rows_has_fewer(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE t (id int PRIMARY KEY, owner int, body text)")
    db.sql("INSERT INTO t SELECT n, n % 2, repeat('x', 100000) FROM generate_series(1, 200) n")
    table = db.queries.tables.catalogs.as_of(0).find_table("main", "public", "t")
    count, sample = sample_of(db.queries.tables, table, [column.id for column in table.columns])
    assert count == 200
    assert SAMPLED_BYTES / 2 < sum(len(body) for *_, body in sample) <= SAMPLED_BYTES
    assert max(sample)[0] > 150
    statistics = db.queries.statistics.of(table)
    assert not statistics._sample
    assert statistics.column(table.columns[1].id).distinct_count == 2


@pytest.mark.slow
def test_a_load_of_few_wide_rows_does_not_read_all_ahead(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    def batches() -> Iterator[Batch]:
        for number in range(40):
            read.append(number)
            yield Batch(["n", "body"], [[number], ["x" * MIB]], 1, str, is_converted=True)

    read, read_at_start, commit_insert = list[int](), list[int](), load._commit_insert
    monkeypatch.setattr(load, "_commit_insert", lambda *given: read_at_start.append(len(read)) or commit_insert(*given))
    db.sql("CREATE TABLE t (n int PRIMARY KEY, body text); INSERT INTO t VALUES (-1, '')")
    with db.session() as session:
        table = db.queries.tables.catalogs.as_of(0).find_table("main", "public", "t")
        load.load_batches(session, table, ["n", "body"], batches())
    assert read_at_start == [db.options.row_bytes // 2 // MIB]
    assert db.sql("SELECT count(*) FROM t").scalar() == 41


@pytest.fixture
def no_collector() -> Iterator[None]:
    gc.disable()
    yield
    gc.enable()


@pytest.mark.slow
@pytest.mark.usefixtures("no_collector")
def test_files_vanish_with_a_statement_that_duckdb_has_handed_back(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path, durability="none", memory_bytes=64 * MIB) as db:
        db.sql("CREATE TABLE t AS SELECT n, repeat(md5(n::text), 8) AS s FROM generate_series(1, 30000) n")
        result = db.sql("SELECT s, rank() OVER (ORDER BY reverse(s)) FROM t")
        assert any(claim.file_bytes for claim in account.claims())
        del result
        assert not account.claims()


@pytest.mark.usefixtures("no_collector")
def test_garbage_makes_nobody_wait_for_files() -> None:
    limits = LIMITS._replace(file_bytes=100)
    cycle: list[object] = [claim := Claim("sort", limits)]
    claim.add_file_bytes(100)
    claim.process_id = 1
    cycle.append(cycle)
    del cycle, claim
    Claim("sort", limits).add_file_bytes(100)


@pytest.mark.slow
def test_arrays_of_subqueries_and_distinct_values_count(db: phantomdb.Database) -> None:
    db.sql(f"CREATE TABLE long AS {ROWS}", [2000])
    with pytest.raises(OutOfQueryMemory):
        db.sql("SELECT cardinality(ARRAY(SELECT body FROM long))")
    with pytest.raises(OutOfQueryMemory):
        db.collection("long").distinct("body")
    assert db.sql("SELECT cardinality(ARRAY(SELECT body FROM long WHERE n <= 1000))").scalar() == 1000


@pytest.mark.slow
@pytest.mark.parametrize(
    "text",
    [
        "SELECT * FROM long",
        "SELECT sum(length(body)) FROM all_long()",
        "INSERT INTO long SELECT * FROM long ON CONFLICT (n) DO UPDATE SET n = excluded.n",
    ],
)
def test_few_wide_rows_spill_too(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, text: str) -> None:
    session = db.session()
    session.sql("""CREATE TABLE long (n int PRIMARY KEY, body text);
        INSERT INTO long SELECT n, repeat('x', 100000) FROM generate_series(1, 100) n;
        CREATE FUNCTION all_long() RETURNS SETOF long LANGUAGE plpgsql
            AS 'BEGIN RETURN QUERY SELECT * FROM long; END'""")
    files = calls_of(monkeypatch, Claim, "open_file")
    session.sql(text)
    assert "result" in [claim.purpose for (claim,) in files]


@pytest.mark.slow
def test_a_result_of_duckdb_is_counted_and_fetched_without_converting_all(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    session, converted = db.session(), calls_of(monkeypatch, ArrowRows, "_rows_of")
    session.sql("SET phantomdb.executor = vector")
    result = session.sql(ROWS, [600])
    assert (result.row_count, len(result), len(result.fetchmany(2))) == (600, 600, 2)
    assert sum(len(batch) for _, batch in converted) < 300


@pytest.mark.slow
@pytest.mark.parametrize("number", ["n * 0.5", "1 / (n * 7.0 ^ (n / 100))"])
def test_a_result_in_a_file_becomes_arrow_in_parts_of_one_schema(db: phantomdb.Database, number: str) -> None:
    import pyarrow as pa

    result = db.sql(f"SELECT ({number})::numeric AS x, body FROM ({ROWS}) long", [800])
    batches = list(pa.RecordBatchReader.from_stream(result))
    assert pa.Table.from_batches(batches) == result.arrow()
    assert number != "n * 0.5" or max(batch.nbytes for batch in batches) < 2 * MIB


def test_pieces_get_smaller_when_many_are_under_way(db):
    rooms = [Room("result", 2 * MIB) for _ in range(20)]
    sizes = [room.reserve() for room in rooms]
    assert sizes == sorted(sizes, reverse=True) and sizes[0] > sizes[-1] == account.FREE_BYTES // account.COPIES
    late = Room("result", 2 * MIB)
    assert late.takes(sizes[-1]) and not late.takes(sizes[0])
    rooms.clear()
    assert late.takes(sizes[0]) and not late.takes(2 * MIB + 1)


@pytest.mark.slow
def test_the_results_of_duckdb_draw_on_the_account(db):
    db.sql("SET phantomdb.executor = 'vector'")
    query = "SELECT n, repeat('x', 1000) FROM generate_series(1, 1800) n"
    held = [db.sql(query) for _ in range(12)]
    used, limit = db.sql("SELECT bytes, limit_bytes FROM pg_stat_memory WHERE holder = 'rows'").fetchone()
    assert 0 < used <= limit
    assert all([n for n, _ in result] == list(range(1, 1801)) for result in held)


@pytest.mark.slow
def test_open_transactions_spill_early_when_others_hold_much(tmp_path):
    def fill(number):
        """Returns whether the transaction has spilled. It stays open."""
        transaction = stack.enter_context(stack.enter_context(db.session()).transaction())
        before = set(tmp_path.rglob("*.run"))
        for key in range(rows):
            transaction.kv.put(b"%d/%06d" % (number, key), bytes(1000))
        return set(tmp_path.rglob("*.run")) != before

    gc.collect()  # the transactions of other tests count too
    with phantomdb.open(tmp_path, memtable_bytes=16 * MIB, durability="none") as db:
        rows = db.options.transaction_bytes * 3 // 4 // 1100
        with ExitStack() as stack:
            assert [fill(number) for number in range(4)] == [False, False, True, True]
        with ExitStack() as stack:
            assert not fill(4)
        assert sum(1 for _ in db.kv.scan()) == 5 * rows


def test_the_batches_of_duckdb_shrink_when_others_hold_the_room(opened, monkeypatch):
    db = opened(memory_bytes=4 << 30, column_cache_bytes=0)
    db.sql("CREATE TABLE wide (id int PRIMARY KEY, body text)")
    db.sql("INSERT INTO wide SELECT n, repeat(md5(n::text), 30) FROM generate_series(1, 12000) n; ANALYZE wide")
    db.sql("SET phantomdb.executor = 'vector'")
    scanned, batches = [], TableReading._batches
    monkeypatch.setattr(TableReading, "_batches", lambda self: (scanned.append(b.nbytes) or b for b in batches(self)))

    def largest():
        scanned.clear()
        table = db.sql("SELECT * FROM wide").arrow()
        assert table["id"].to_pylist() == list(range(1, 12001))
        return max(scanned), max(batch.nbytes for batch in table.to_batches())

    assert min(largest()) > 1 << 20
    other = Claim("other", Limits.of(db.options))
    other.memory_bytes = db.options.row_bytes
    assert max(largest()) < 512 << 10


def test_work_outside_of_statements_has_the_limits_of_the_database_that_is_served(tmp_path: Path) -> None:
    phantomdb.open(tmp_path / "backup").close()
    with phantomdb.open(tmp_path / "db", memory_bytes=512 << 20) as db:
        db.sql("SELECT 1")
        with phantomdb.open(tmp_path / "backup", read_only=True, temporary_folder=str(tmp_path)) as backup:
            backup.sql("SELECT 1")
            assert account.claim_for("commit").folder is None
        with phantomdb.open(":memory:") as other:
            other.sql("SELECT 1")
            assert account._assumed() == other.queries.limits != db.queries.limits
        assert account._assumed() == db.queries.limits
