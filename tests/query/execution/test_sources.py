"""Tables for the vector executor: what is read of their rows, and what is streamed."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest

import phantomdb
import phantomdb.dbapi
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query._ext.rows.arrow import ArrowReader
from phantomdb.query.errors import NumericTooWide, StatementCancelled, StatementTimeout
from phantomdb.query.execution.sources import TransactionSource
from phantomdb.query.executors.vector import table_reading
from phantomdb.query.executors.vector.connections import Stream

ROWS = 40_000


@pytest.fixture(scope="module")
def database(tmp_path_factory: pytest.TempPathFactory) -> Iterator[phantomdb.Database]:
    """A table of ROWS rows; the queries below go to the vector executor."""
    database = phantomdb.open(
        tmp_path_factory.mktemp("sources") / "db", durability="none", retention_s=3600, column_cache_bytes=0
    )
    database.sql("CREATE TABLE item (id bigint PRIMARY KEY, grp int, name text, price numeric)")
    database.sql("CREATE INDEX item_grp ON item (grp)")
    database.sql(
        "INSERT INTO item SELECT i, i % 4000, 'name ' || i, i * 0.25 FROM generate_series(0, $1 - 1) AS s(i)", [ROWS]
    )
    yield database
    database.close()


class Scans:
    """Watches what scans give."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.given: list[Any] = []
        original = TransactionSource.scan

        def scan(source: TransactionSource, node: Any, conditions: Any, scaled: Any) -> Any:
            found = original(source, node, conditions, scaled)
            self.given.append(found)
            return found

        monkeypatch.setattr(TransactionSource, "scan", scan)

    @property
    def row_counts(self) -> list[Any]:
        return ["stream" if isinstance(found, Stream) else found.num_rows for found in self.given]


@pytest.fixture
def scans(monkeypatch: pytest.MonkeyPatch) -> Scans:
    return Scans(monkeypatch)


def by_vector(database: phantomdb.Database, text: str, parameters: Any = ()) -> list[Any]:
    """The rows, by the vector executor whatever the estimates say."""
    session = database.session()
    session.settings.only_executor = "vector"
    return SqlSession(session).execute(text, parameters).fetchall()


# -------------------------------------------------------------------- parts of tables


@pytest.mark.parametrize(
    ("condition", "expected", "read"),
    [
        ("id BETWEEN 1000 AND 1999", 1000, 1000),
        ("id >= $1 AND id < $1 + 20000 AND name <> 'x'", 20000, 20000),
        ("id = 7", 1, 1),
        ("id IN (3, 5, 7)", 3, 3),
        ("id = $1", 0, 0),
        ("id > 39998", 1, 1),
        ("grp = 17", 10, 10),
        ("grp = 17 AND id < 10000", 3, 10),
        ("grp BETWEEN 5 AND 6", 20, 20),
        ("name = 'name 5'", 1, ROWS),
        ("id % 2 = 0", ROWS // 2, ROWS),
        ("grp >= 0", ROWS, ROWS),
    ],
)
def test_conditions_on_keys_restrict_what_is_read(
    database: phantomdb.Database, scans: Scans, condition: str, expected: int, read: int
) -> None:
    parameters = [None] if condition == "id = $1" else [50] if "$1" in condition else []
    found = by_vector(database, f"SELECT count(*), count(DISTINCT name) FROM item WHERE {condition}", parameters)
    assert found == [(expected, expected)]
    assert len(scans.row_counts) == 1 and scans.row_counts[0] <= read


def test_the_side_of_a_join_that_has_a_condition_is_read_in_part(database: phantomdb.Database, scans: Scans) -> None:
    text = "SELECT count(*) FROM item a JOIN item b ON a.grp = b.grp WHERE a.id BETWEEN 10 AND 19"
    assert by_vector(database, text) == [(100,)]
    assert sorted(scans.row_counts) == [10, ROWS]


def test_a_condition_that_raises_is_left_to_the_query(database: phantomdb.Database) -> None:
    with pytest.raises(phantomdb.PhantomError, match="zero"):
        by_vector(database, "SELECT count(*) FROM item WHERE id > 1 / ($1 - 1)", [1])
    assert by_vector(database, "SELECT count(*) FROM item WHERE id > 1 / ($1 - 1)", [2]) == [(ROWS - 2,)]


def test_range_scans_and_full_scans_see_own_writes(database: phantomdb.Database) -> None:
    with database.transaction() as transaction:
        transaction.sql("DELETE FROM item WHERE id = 1500")
        transaction.sql("UPDATE item SET grp = -1 WHERE id = 1600")
        text = "SELECT count(*), min(grp) FROM item WHERE id BETWEEN 1000 AND 1999 GROUP BY ()"
        assert transaction.sql(text).fetchall() == [(999, -1)]
        assert transaction.sql("SELECT count(*), min(grp), sum(length(name)) > 0 FROM item").fetchall() == [
            (ROWS - 1, -1, True)
        ]
        transaction.rollback()
    assert by_vector(database, "SELECT count(*), min(grp) FROM item") == [(ROWS, 0)]


def test_expired_rows_are_in_no_scan(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path / "db", durability="none", sweep_interval_s=0) as database:
        database.sql("CREATE TABLE seen (id int PRIMARY KEY, at timestamptz, price numeric)")
        database.sql(
            "INSERT INTO seen SELECT i, now() - i * interval '1 hour', i * 0.5 FROM generate_series(1, 300) AS s(i)"
        )
        database.sql("CREATE INDEX seen_at ON seen (at) WITH (expire_after = '100 hours')")
        for condition, expected in (("TRUE", 99), ("id > 50", 49), ("price > 25", 49)):
            assert by_vector(database, f"SELECT count(*) FROM seen WHERE {condition}") == [(expected,)]
        assert by_vector(database, "SELECT sum(price), max(id) FROM seen") == [(Decimal("2475"), 99)]
        for change, expected in (("SET (expire_after = '2 days 1 hour')", 48), ("RESET (expire_after)", 48)):
            database.sql(f"ALTER INDEX seen_at {change}")
            assert by_vector(database, "SELECT count(*) FROM seen") == [(expected,)]
            assert database.sql("SELECT count(*) FROM seen WHERE id > 0").fetchone() == (expected,)


def test_as_of_reads_an_earlier_moment(database: phantomdb.Database) -> None:
    with database.transaction() as transaction:
        moment = transaction.snapshot_timestamp
    database.sql("UPDATE item SET name = 'other' WHERE id = 5")
    text = "SELECT count(*), max(name) FROM item {} WHERE id BETWEEN 5 AND 6"
    assert by_vector(database, text.format(f"AS OF SYSTEM TIME {moment}")) == [(2, "name 6")]
    assert by_vector(database, text.format("")) == [(2, "other")]
    database.sql("UPDATE item SET name = 'name 5' WHERE id = 5")


# -------------------------------------------------------------------- streams


@pytest.fixture
def narrow(tmp_path: Path) -> Iterator[phantomdb.Database]:
    """A database that keeps no copies."""
    with phantomdb.open(tmp_path / "db", durability="none", column_cache_bytes=0) as database:
        yield database


@pytest.mark.slow
def test_large_tables_are_streamed(narrow: phantomdb.Database, scans: Scans, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(table_reading, "EAGER_BYTES", 1000)
    narrow.sql("CREATE TABLE t (id int PRIMARY KEY, a int, price numeric)")
    narrow.sql("INSERT INTO t SELECT i, i % 10, i / 8.0 FROM generate_series(1, 80000) AS s(i)")
    total = sum(range(1, 80_001)) / Decimal(8)
    assert by_vector(narrow, "SELECT count(*), sum(price) FROM t") == [(80_000, total)]
    assert by_vector(narrow, "SELECT count(*) FROM t WHERE id > 40000") == [(40_000,)]
    assert by_vector(narrow, "SELECT count(*) FROM t a JOIN t b ON a.id = b.id AND a.a = b.a") == [(80_000,)]
    # one scan that DuckDB reads twice
    text = "WITH c AS (SELECT a, count(*) AS n FROM t GROUP BY a) SELECT sum(x.n * y.n) FROM c x JOIN c y USING (a)"
    assert by_vector(narrow, text) == [(640_000_000,)]
    assert set(scans.row_counts) == {"stream"}
    with narrow.transaction() as transaction:  # with own writes
        transaction.sql("DELETE FROM t WHERE id <= 1000")
        assert transaction.sql("SELECT count(*), sum(a) FROM t").fetchall() == [(79_000, 4500 * 79)]


@pytest.mark.slow
def test_little_of_a_large_table_is_read_before_it_is_streamed(
    narrow: phantomdb.Database, scans: Scans, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(table_reading, "EAGER_BYTES", 1_500_000)
    narrow.sql("CREATE TABLE t (id int PRIMARY KEY, a bigint)")
    narrow.sql("INSERT INTO t SELECT i, 1 FROM generate_series(1, 250000) AS s(i)")
    narrow.sql("ANALYZE t")
    read, batches = [], table_reading.TableReading._batches
    monkeypatch.setattr(
        table_reading.TableReading,
        "_batches",
        lambda reading: (read.append(len(batch)) or batch for batch in batches(reading)),
    )
    assert by_vector(narrow, "SELECT sum(a) FROM t") == [(250_000,)]
    assert sum(read) == 250_000 + read[0]
    assert by_vector(narrow, "SELECT sum(a) FROM t WHERE id <= 70000") == [(70_000,)]
    assert scans.row_counts == ["stream", 70_000]


# -------------------------------------------------------------------- stopping


@pytest.mark.slow
def test_a_timeout_stops_a_scan(narrow: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    """Both while it is read at once and while it is streamed."""
    narrow.sql("CREATE TABLE t (id int PRIMARY KEY, a int)")
    narrow.sql("INSERT INTO t SELECT i, i FROM generate_series(1, 200000) AS s(i)")
    go, is_interrupted = threading.Event(), threading.Event()
    readers: list[_Slow] = []

    def read_in_20_batches(reading: table_reading.TableReading, scan: Any, columns: Any) -> _Slow:
        readers.append(
            _Slow(
                ArrowReader(
                    scan,
                    table_reading.ID_BYTES,
                    reading.layout.keys.codec,
                    reading.layout.record_codec,
                    columns,
                    10_000,
                ),
                go,
                is_interrupted,
            )
        )
        return readers[-1]

    monkeypatch.setattr(table_reading.TableReading, "_reader", read_in_20_batches)
    for size in (0, 1 << 30):
        monkeypatch.setattr(table_reading, "EAGER_BYTES", size)
        go.clear()
        is_interrupted.clear()
        connection = phantomdb.dbapi.connect(narrow, autocommit=True)
        interrupting = threading.Thread(target=_interrupt, args=(connection, go, is_interrupted))
        interrupting.start()
        with pytest.raises(phantomdb.dbapi.OperationalError) as caught:
            connection.execute("SELECT sum(a) FROM t").fetchall()
        assert isinstance(caught.value.__cause__, StatementCancelled) and readers[-1].batch_count < 15
        interrupting.join()
        connection.execute("SET statement_timeout = 400")
        with pytest.raises(phantomdb.dbapi.OperationalError) as caught:
            connection.execute("SELECT sum(a) FROM t").fetchall()
        assert isinstance(caught.value.__cause__, StatementTimeout)
        connection.execute("SET statement_timeout = 0")
        assert connection.execute("SELECT id FROM t WHERE id = 3").fetchall() == [(3,)]
        connection.close()


def _interrupt(connection: phantomdb.dbapi.Connection, go: threading.Event, is_done: threading.Event) -> None:
    assert go.wait(120)
    connection.interrupt()
    is_done.set()


class _Slow:
    """A reader that sets `go`, waits for `go_on`, and then takes its time."""

    def __init__(self, reader: Any, go: threading.Event, go_on: threading.Event) -> None:
        self.reader, self.go, self.go_on, self.batch_count = reader, go, go_on, 0
        self.close = reader.close

    def __arrow_c_schema__(self) -> object:
        return self.reader.__arrow_c_schema__()

    def __iter__(self) -> Iterator[Any]:
        for batch in self.reader:
            self.batch_count += 1
            self.go.set()
            assert self.go_on.wait(120)
            time.sleep(0.3)
            yield batch


# -------------------------------------------------------------------- numerics without a declared scale


@pytest.mark.slow
@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("sum(x * 1.12345678901234567890)", "4.49382715604938271560"),
        ("max(x * y)", "5.0E-21"),
        ("sum((x + y) * 3)", "12.000000000000000000060"),
        ("max(('1' || repeat('0', 30))::numeric * x)", "2.5E+30"),
        ("sum(x::text::numeric * 2)", "8"),
        ("0.2 * avg(x) * 1.01", "0.00002693872107754884242"),
    ],
)
def test_numerics_are_exact_or_left_to_the_row_executor(
    narrow: phantomdb.Database, expression: str, expected: str
) -> None:
    """Also where the estimates say that the vector executor is to run it."""
    narrow.sql("CREATE TABLE n (id int PRIMARY KEY, x numeric, y numeric)")
    narrow.sql("INSERT INTO n SELECT i, 0, 0 FROM generate_series(10, 30000) AS s(i)")
    narrow.sql("INSERT INTO n VALUES (1, 1.5, 0), (2, 2.5, 0.000000000000000000002), (3, 0, 2e-20 - 2e-21)")
    assert narrow.sql(f"SELECT {expression} FROM n").fetchall() == [(Decimal(expected),)]


def test_a_numeric_too_wide_for_both_executors_raises(narrow: phantomdb.Database) -> None:
    narrow.sql("CREATE TABLE n (id int PRIMARY KEY, x numeric)")
    narrow.sql("INSERT INTO n VALUES (1, 1e-30), (2, 2.5)")
    with pytest.raises(NumericTooWide):
        by_vector(narrow, "SELECT stddev(x * x) FROM n")
