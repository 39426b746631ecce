"""What the row writer reads and writes for each row. tests/query/tables has what statements do with it."""

from __future__ import annotations

import datetime
import random
from collections.abc import Callable, Iterator
from decimal import Decimal
from typing import Any
from uuid import UUID

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import phantomdb
from phantomdb.core._ext.support import GiveUp
from phantomdb.core.errors import LimitExceeded, RetryableConflict, TransactionClosed
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.query._ext.rows import begin
from phantomdb.query._ext.rows.writing import OnConflict, RowInsert
from phantomdb.query.catalog.keys import CATALOG_PREFIX
from phantomdb.query.catalog.storage import VERSION_BYTES, fence_key
from phantomdb.query.errors import QueryError, UniqueViolation
from phantomdb.query.tables.rules import rules_of
from phantomdb.query.values import (
    BIGINT,
    BOOL,
    BYTES,
    DATE,
    DOUBLE,
    INT,
    INTERVAL,
    JSON,
    NUMERIC,
    REAL,
    SMALLINT,
    TEXT,
    TIME,
    TIMESTAMP,
    TIMESTAMPTZ,
    UUID_TYPE,
    Interval,
    Kind,
    Type,
    char,
    decimal,
    varchar,
)
from tests.support.tables.rows import House
from tests.support.tables.values import VALUES


@pytest.fixture
def house() -> Iterator[House]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none", value_threshold_bytes=2000) as db:
        yield House(db)


def inserter(house: House, table: int) -> Callable[[Any, list[Any]], Any]:
    """A function that inserts unconverted rows in a transaction, skips those whose keys are taken, and counts the
    others."""
    with house.transaction() as rows:
        rules = rules_of(rows.layouts, rows.catalog, table)
        change = RowInsert(
            rules.inserting(tuple(range(len(rules.table.columns)))), rows.sequences, conflict=OnConflict(None)
        )
    return lambda core, source: change.attempt(core, None, source, (), True)


def version_of(house: House) -> bytes:
    with house.transaction() as rows:
        return rows.catalog.version.to_bytes(VERSION_BYTES, "big")


# -------------------------------------------------------------------- values


@pytest.mark.slow
@settings(max_examples=25, deadline=None)
@given(st.data())
def test_values_of_all_kinds_are_stored_as_the_layout_encodes_them(data: Any) -> None:
    kinds = data.draw(st.lists(st.sampled_from(sorted(VALUES.keys() - {Kind.ANY})), min_size=1, max_size=5))
    types = [
        Type(Kind(kind), 64 if kind in (Kind.INT, Kind.FLOAT) else 0, element=BIGINT if kind == Kind.ARRAY else None)
        for kind in kinds
    ]
    rows = [tuple(data.draw(st.none() | VALUES[kind]) for kind in kinds) for _ in range(4)]
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db:
        house = House(db)
        table = house.table("t", {"id": INT, **{f"c{at}": type_ for at, type_ in enumerate(types)}}, key=["id"])
        for at, kind in enumerate(kinds):
            if kind != Kind.JSON:
                house.index(table, at + 2)
        house.insert(table, *((number, *row) for number, row in enumerate(rows)))
        house.update(table, lambda row: (row[0], *rows[-1]) if row[0] == 1 else None)
        house.delete(table, lambda row: row[0] == 2)
        house.check(table)
        with house.transaction() as stored:
            layout = stored.layout(table)
            assert list(stored.space.scan(*layout.range())) == [
                layout.encode((number, *rows[at])) for number, at in ((0, 0), (1, 3), (3, 3))
            ]


UTC = datetime.UTC
TAKEN: list[tuple[Type, list[Any], list[Any]]] = [
    (BOOL, [True, None], [1, "t"]),
    (SMALLINT, [-(2**15), 2**15 - 1, 0], [2**15, -(2**15) - 1, True, 1.0, "1"]),
    (INT, [-(2**31), 2**31 - 1], [2**31, -(2**31) - 1, 2**70, -(2**70)]),
    (BIGINT, [-(2**63), 2**63 - 1], [1.0, Decimal(1)]),
    (DOUBLE, [1.5, float("nan"), float("inf")], [1, Decimal("1.5"), "1.5"]),
    (REAL, [None], [1.5]),
    (NUMERIC, [Decimal("1.50"), Decimal("NaN")], [1, 1.5]),
    (decimal(5, 2), [None], [Decimal("1.5")]),
    (TEXT, ["", "x" * 100, "\0é"], [b"x", 1]),
    (varchar(3), ["", "abc", "éàü"], ["abcd", "abc "]),
    (char(3), [None], ["abc"]),
    (BYTES, [b"", b"\0"], [bytearray(b"x"), "x"]),
    (DATE, [datetime.date(2020, 1, 1)], [datetime.datetime(2020, 1, 1)]),
    (TIME, [datetime.time(1)], [datetime.datetime(2020, 1, 1)]),
    (TIMESTAMP, [datetime.datetime(2020, 1, 1)], [datetime.date(2020, 1, 1)]),
    (TIMESTAMPTZ, [datetime.datetime(2020, 1, 1, tzinfo=UTC)], [datetime.date(2020, 1, 1)]),
    (INTERVAL, [Interval(1)], [datetime.timedelta(1), (1, 0, 0)]),
    (UUID_TYPE, [UUID(int=1)], ["00000000-0000-0000-0000-000000000001"]),
    (JSON, [None], [{}, [], "x", 1]),
]


@pytest.mark.slow
@pytest.mark.parametrize("type_, taken, refused", TAKEN, ids=[str(type_) for type_, _, _ in TAKEN])
def test_a_column_takes_its_own_class_and_refuses_others(
    house: House, type_: Type, taken: list[Any], refused: list[Any]
) -> None:
    table = house.table("t", {"id": INT, "a": type_}, key=["id"])
    insert = inserter(house, table)
    for value in taken:
        with house.database.transaction() as transaction:
            assert insert(transaction.core, [(1, value)]) == 1
        assert repr(house.rows(table)) == repr([(1, value)])
        house.delete(table)
    for row in [*((1, value) for value in refused), (None, taken[0]), (1,)]:
        with house.database.transaction() as transaction:
            with pytest.raises((GiveUp, TypeError, ValueError, QueryError)):
                insert(transaction.core, [row])
            assert transaction.core.write_count == 0


# -------------------------------------------------------------------- many rows


def numbers(house: House, **options: Any) -> int:
    table = house.table("t", {"id": INT, "a": INT}, key=["id"])
    house.index(table, 2, **options)
    return table


def test_many_rows_find_the_keys_that_are_taken(house: House) -> None:
    table = numbers(house, is_unique=True)
    house.insert(table, (5, 50))
    insert = inserter(house, table)
    for rows_given, count in [
        ([(1, 1), (2, 2), (5, 3), (6, 6)], 3),  # key of a row that is there
        ([(1, 1), (2, 50), (6, 6)], 2),  # its unique entry
        ([(1, 1), (2, 2), (1, 3)], 2),  # a key of this very call
        ([(1, 1), (2, 2), (3, 1)], 2),  # an entry of it
        ([(n, n) for n in range(100, 2000)], 1900),
        ([(1, None), (2, None)], 2),
    ]:
        with house.database.transaction() as transaction:
            assert insert(transaction.core, rows_given) == count
            assert transaction.core.write_count == 2 * count
            transaction.rollback()


def test_many_rows_see_what_the_transaction_wrote_before(house: House) -> None:
    table = numbers(house, is_unique=True)
    house.insert(table, (5, 50))
    insert = inserter(house, table)
    with house.work() as made:
        core = made.rows.transaction.core
        assert made.writer(table).delete(made.rows.layout(table).keys.encode((5,)))
        assert insert(core, [(5, 50), (6, 60)]) == 2
        assert insert(core, [(7, 60), (6, 61), (8, 50), (8, 80)]) == 1
    assert house.rows(table) == [(5, 50), (6, 60), (8, 80)]
    house.check(table)


def test_wrong_rows_are_refused_and_write_nothing(house: House) -> None:
    insert = inserter(house, numbers(house))
    with house.database.transaction() as transaction:
        for row in ({"id": 1, "a": 2}, "ab", 1, (1,), ("1", 2)):
            with pytest.raises((GiveUp, TypeError, ValueError)):
                insert(transaction.core, [row])
        assert transaction.core.write_count == 0
    with pytest.raises(TransactionClosed):
        insert(transaction.core, [(1, 2)])


# -------------------------------------------------------------------- updates


def test_an_update_writes_only_the_index_entries_that_change(house: House) -> None:
    table = house.table("t", {"id": INT, "a": INT, "b": INT, "c": TEXT}, key=["id"])
    house.index(table, 2, is_unique=True)
    house.index(table, 3)
    house.insert(table, (1000, 2000, 3000, "x"), (1, 2, 3, "x"))
    with house.work() as made:
        writer = made.writer(table)
        key, operation = writer.layout.keys.encode((1000,)), writer.rules.updating((0, 1, 2, 3))
        for values, count in (((2000, 3000, "y"), 1), ((2000, 3001, "z"), 4), ((2001, None, "z"), 9)):
            writer.update_one(operation, key, (1000, *values), ())
            assert writer.core.write_count == count
    assert house.rows(table) == [(1, 2, 3, "x"), (1000, 2001, None, "z")]
    house.check(table)


# -------------------------------------------------------------------- the store


def test_large_values_go_to_the_value_log(house: House) -> None:
    table = house.table("t", {"id": INT, "a": TEXT}, key=["id"])
    text = "x" * 50_000
    house.insert(table, (1, text), (2, "short"))
    house.update(table, lambda row: (row[0], text + "y"))
    assert house.rows(table) == [(1, text + "y"), (2, text + "y")]
    house.database.flush()
    assert house.rows(table) == [(1, text + "y"), (2, text + "y")]


def test_a_key_that_is_too_long_is_refused(house: House) -> None:
    table = house.table("t", {"id": INT, "a": TEXT}, key=["id"])
    house.index(table, 2)
    with pytest.raises(LimitExceeded):
        house.insert(table, (1, "x" * 70_000))
    assert house.rows(table) == []


@pytest.mark.parametrize("isolation", ["serializable", "snapshot"])
def test_the_second_of_two_transactions_that_insert_one_unique_key_conflicts(house: House, isolation: Any) -> None:
    table = numbers(house, is_unique=True)
    insert = inserter(house, table)
    for first, second in [((1, 1), (1, 2)), ((3, 3), (4, 3))]:
        one, two = (house.database.transaction(isolation=isolation) for _ in range(2))
        assert insert(one.core, [first]) == insert(two.core, [second]) == 1
        one.commit()
        with pytest.raises(RetryableConflict):
            two.commit()
    house.check(table)


def test_begin_and_commit_are_refused_after_the_catalog_has_changed(house: House) -> None:
    table = numbers(house)
    store, version = house.database.store, version_of(house)
    fence = bytes((CATALOG_PREFIX,)) + fence_key(table)

    def start() -> Any:
        return begin(store.engine, True, store.options.transaction_bytes, version, fence)

    core = start()
    assert inserter(house, table)(core, [(1, 1)])
    core.commit()
    assert house.rows(table) == [(1, 1)]
    core = start()
    inserter(house, table)(core, [(2, 2)])
    house.index(table, 1)  # the definition changes before the commit
    with pytest.raises(RetryableConflict):
        core.commit()
    assert start() is None
    assert store.control.collectable(0, 0)[0] == []
    assert house.rows(table) == [(1, 1)]


def test_duplicate_primary_and_unique_keys_raise_unique_violation(house: House) -> None:
    table = numbers(house, is_unique=True)
    house.insert(table, (1, 1))
    for row in ((1, 2), (2, 1)):
        with pytest.raises(UniqueViolation):
            house.insert(table, row)
    house.update(table, lambda row: (2, 2))  # moves the row
    assert house.rows(table) == [(2, 2)]
    house.check(table)


# -------------------------------------------------------------------- keys in order


@pytest.mark.parametrize("seed", range(6))
def test_rows_in_any_order_equal_a_dictionary(house: House, seed: int) -> None:
    """Against a dictionary; some rows are there already, others are written by the transaction itself."""
    draw = random.Random(seed)
    table = numbers(house, is_unique=False)
    insert, there = inserter(house, table), set(draw.sample(range(600), 60))
    house.insert(table, *((number, 0) for number in there))
    for _ in range(12):
        start, step = draw.randrange(600), draw.choice((1, 1, 1, 2, 5))
        keys = list(range(start, start + draw.randrange(200) * step, step))
        if draw.random() < 0.3:
            keys.insert(draw.randrange(len(keys) + 1), draw.randrange(700))
        with house.database.transaction(isolation=draw.choice(("serializable", "snapshot"))) as transaction:
            own = set(there)
            if draw.random() < 0.4:
                before = draw.randrange(700)
                insert(transaction.core, [(before, 1)])
                own.add(before)
            assert insert(transaction.core, [(key, 1) for key in keys]) == len(set(keys) - own)
        there = own | set(keys)
    assert {row[0] for row in house.rows(table)} == there
    house.check(table)


@pytest.mark.parametrize("isolation", ["serializable", "snapshot"])
def test_an_ordered_insert_conflicts_only_on_the_keys_that_it_writes(house: House, isolation: Any) -> None:
    table = numbers(house, is_unique=False)
    insert = inserter(house, table)
    house.insert(table, (5000, 0))

    def interfered(keys: Any, other: int) -> bool:
        one, two = (house.database.transaction(isolation=isolation) for _ in range(2))
        assert insert(one.core, [(key, 1) for key in keys]) == len(keys)
        assert insert(two.core, [(other, 2)])
        two.commit()
        try:
            one.commit()
        except RetryableConflict:
            return True
        return False

    assert interfered(range(100, 200), 150) and interfered(range(200, 300), 299)
    assert not interfered(range(400, 500), 399) and not interfered(range(502, 600), 501)
    assert not interfered(range(1000, 2000, 2), 1501) and interfered(range(2000, 3000, 2), 2500)


def test_numbers_are_updated_whether_they_keep_their_size_or_not(house: House) -> None:
    sql, draw = house.database.sql, random.Random(1)
    numbers = [None, 0, 1, -1, 127, 128, 70_000, -(2**40)]
    rows = [
        (key, draw.choice(numbers), "x" * draw.choice([0, 5, 300, 3000]), draw.choice([None, 0.5, 0.1]), 7)
        for key in range(200)
    ]
    sql("CREATE TABLE t (id integer PRIMARY KEY, a bigint, note text, b double precision)")
    for row in rows:
        sql("INSERT INTO t VALUES (?, ?, ?, ?)", row[:4])
    sql("ALTER TABLE t ADD c smallint DEFAULT 7")  # the stored records lack it
    for step in range(3):
        sql("UPDATE t SET b = coalesce(b, 0) + 1, c = c + 1, a = coalesce(a, 3) + ?", [step])
        rows = [(key, (3 if a is None else a) + step, note, (b or 0) + 1, c + 1) for key, a, note, b, c in rows]
        assert sql("SELECT * FROM t ORDER BY id").fetchall() == rows
    with pytest.raises(QueryError, match="out of range"):
        sql("UPDATE t SET c = id * 200")
    assert sql("SELECT * FROM t ORDER BY id").fetchall() == rows


def test_an_update_of_numbers_does_not_undo_what_its_function_wrote(house: House) -> None:
    sql = house.database.sql
    sql("CREATE TABLE t (id integer PRIMARY KEY, a integer, b integer); INSERT INTO t VALUES (1, 1, 1), (2, 1, 1)")
    sql("CREATE FUNCTION f() RETURNS integer LANGUAGE sql AS 'UPDATE t SET b = 2 WHERE id = 2; SELECT 3'")
    with pytest.raises(QueryError) as raised:
        sql("UPDATE t SET a = f()")
    assert raised.value.sqlstate == "27000"
