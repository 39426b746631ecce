"""The index method for overlaps finds what a scan finds, and its windows hold nothing else."""

from __future__ import annotations

import itertools
import random

import pytest

import phantomdb
from phantomdb.query._ext.rows import Grid
from phantomdb.query.indexes.keys import OrderedKeys
from phantomdb.query.values import BYTES, INT

RANGE_OPERATORS = ("&&", "@>", "<@", "=", "-|-", "<<", ">>", "&<", "&>")
# Values in their order, with the edges of each type and neighbours that a float cannot tell apart.
BOUNDS = {
    "int4": ("integer", "-2147483648 -70000 -1 0 1 2 8 9 64 513 2147483646"),
    "int8": ("bigint", "-9223372036854775808 -1 0 7 4294967296 9223372036854775805 9223372036854775806"),
    "num": ("numeric", "-Infinity -1e400 0 1e-400 0.1 0.100000000000000001 0.100000000000000002 1 1.00 Infinity NaN"),
    "date": ("date", "-infinity 0001-01-01 1999-12-31 2000-01-01 2000-01-02 2030-06-01 9999-12-31 infinity"),
    "ts": ("timestamp", "-infinity 0001-01-01 2000-01-01 2000-01-01T0:0:0.000001 9999-12-31T23:59:59.999999 infinity"),
    "tstz": ("timestamptz", "-infinity 1900-01-01 2024-03-31T01:00+01 2024-03-31T01:00+00 2024-04-01 infinity"),
}  # fmt: skip


def random_range(chooser: random.Random, values: list[str]) -> str:
    if chooser.random() < 0.05:
        return "empty"
    lower, upper = (
        values[at] if chooser.random() < 0.9 else "" for at in sorted(chooser.choices(range(len(values)), k=2))
    )
    return f"{chooser.choice('[(')}{lower},{upper}{chooser.choice('])')}"


def assert_found_by_index(db: phantomdb.Database, condition: str, parameters: list[object]) -> None:
    query = f"SELECT id FROM t WHERE {condition} ORDER BY id + 0"
    scanned = db.sql(f"SELECT id FROM plain WHERE {condition} ORDER BY id", parameters).fetchall()
    assert db.sql(query, parameters).fetchall() == scanned, (condition, parameters)


def fill(db: phantomdb.Database, type_: str, index: str, values: list[str | None]) -> None:
    """Fills `t`, which has the index, and `plain` alike; half of the rows are written after the index."""
    db.sql(f"CREATE TABLE plain (id int PRIMARY KEY, room int, v {type_}); CREATE TABLE t (LIKE plain INCLUDING ALL)")
    for number, value in enumerate(values):
        db.sql("INSERT INTO plain VALUES (?, ?, ?)", [number, number % 3 or None, value])
    db.sql("INSERT INTO t SELECT * FROM plain WHERE id % 2 = 0")
    db.sql(f"CREATE INDEX found ON t USING {index}")
    db.sql("INSERT INTO t SELECT id, 1, NULL FROM plain WHERE id % 2 = 1")
    db.sql("UPDATE t SET room = p.room, v = p.v FROM plain p WHERE p.id = t.id")


@pytest.fixture(autouse=True)
def searches_are_free(monkeypatch: pytest.MonkeyPatch) -> None:
    """So that the planner takes the index of a small table."""
    for name in ("SEARCH_COST", "SKIPPING_COST", "ONE_SIDED_SHARE"):
        monkeypatch.setattr(f"phantomdb.query.indexes.intervals.method.{name}", 0.0)


def plan_of(db: phantomdb.Database, condition: str) -> str:
    return "\n".join(row[0] for row in db.sql(f"EXPLAIN SELECT id FROM t WHERE {condition}"))


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("is_multi", [False, True], ids=["range", "multirange"])
@pytest.mark.parametrize("prefix", BOUNDS)
def test_a_search_finds_the_rows_of_a_scan(db: phantomdb.Database, prefix: str, is_multi: bool) -> None:
    chooser, element, values = random.Random(prefix), BOUNDS[prefix][0], BOUNDS[prefix][1].split()

    def random_value(is_multirange: bool) -> str:
        ranges = [random_range(chooser, values) for _ in range(chooser.randrange(4) if is_multirange else 1)]
        return "{" + ",".join(ranges) + "}" if is_multirange else ranges[0]

    types = {False: f"{prefix}range", True: f"{prefix}multirange"}
    fill(db, types[is_multi], "gist (room, v)", [None, *[random_value(is_multi) for _ in range(60)]])
    for operator, takes_multi in itertools.product(RANGE_OPERATORS, (False, True)):
        if operator == "=" and takes_multi != is_multi:
            continue
        condition = f"v {operator} ?::{types[takes_multi]}"
        for front in ("", "room = 1 AND ") * 2:
            assert_found_by_index(db, front + condition, [random_value(takes_multi)])
        shown = plan_of(db, condition.replace("?", f"'{random_value(takes_multi)}'"))
        assert "index found" in shown or (operator, prefix) == ("=", "num"), shown
    for value in values:
        assert_found_by_index(db, f"?::{element} <@ v", [value])
    assert_found_by_index(db, "room = ?", [2])
    assert db.verify()


@pytest.mark.slow
def test_networks_are_found_by_the_index(db: phantomdb.Database) -> None:
    networks = (
        "0.0.0.0/0 10.0.0.0/8 10.1.0.0/16 10.1.2.3 10.1.2.3/24 11.0.0.0 255.255.255.255 ::/0 ::1 ::2 2001:db8::/32"
    )
    fill(db, "inet", "gist (v inet_ops)", [None, *networks.split()])
    for operator, network in itertools.product(("&&", "<<", "<<=", ">>", ">>=", "="), networks.split()):
        assert_found_by_index(db, f"v {operator} ?::inet", [network])
        assert_found_by_index(db, f"?::inet {operator} v", [network])
    assert "index found" in plan_of(db, "'10.1.2.3' <<= v")


def test_a_column_in_front_is_not_searched_under_another_collation(db: phantomdb.Database) -> None:
    db.sql("""CREATE COLLATION blind (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
        CREATE TABLE t (id int, name text, v int4range); CREATE INDEX ON t USING gist (name, v);
        INSERT INTO t SELECT n, 'Name ' || n, int4range(n, n + 1) FROM generate_series(1, 300) n""")
    assert db.sql("SELECT id FROM t WHERE name = 'NAME 7' COLLATE blind AND v @> 7").fetchall() == [(7,)]


def test_an_expression_is_found_and_a_join_searches_for_each_row(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE t (id int PRIMARY KEY, first int, last int)")
    db.sql("CREATE INDEX found ON t USING spgist (int4range(first, last))")
    db.sql("INSERT INTO t SELECT n, 10 * n, 10 * n + 15 FROM generate_series(1, 300) n")
    join = "SELECT x, id FROM (VALUES (22), (9000)) p (x) JOIN t ON int4range(first, last) @> x ORDER BY id"
    assert db.sql(join).fetchall() == [(22, 1), (22, 2)]
    assert "index found" in plan_of(db, "int4range(first, last) @> 22")


@pytest.mark.parametrize("bits", [7, 10, 124])
def test_the_windows_hold_the_entries_of_overlapping_intervals_and_no_others(bits: int) -> None:
    grid, keys = Grid(bits), OrderedKeys(1, [INT, BYTES], [False] * 2, [False] * 2)
    chooser = random.Random(bits)
    points = [0, (1 << bits) - 1, *[chooser.getrandbits(chooser.randrange(1, bits + 1)) for _ in range(12)]]
    points += [point ^ 1 for point in points[:4]]
    extents = list(itertools.combinations_with_replacement(sorted(points), 2))
    entries = {extent: [keys.prefix + keys.encode(entry) for entry in grid.entries((), [extent])] for extent in extents}
    assert max(map(len, entries.values())) <= 9
    for first, last in chooser.sample(extents, 30):
        windows = grid.windows(keys, (), [(first, last)])
        for extent, own in entries.items():
            is_met = any(start <= key < stop for key in own for start, stop in windows)
            assert is_met == (extent[0] <= last and first <= extent[1]), (extent, first, last)
