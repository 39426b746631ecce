"""Texts with a form of their own: bit strings and times with a zone. tests/postgresql/scripts has what PostgreSQL says
of them."""

from __future__ import annotations

import datetime
import ipaddress
from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.protocol.types import type_of_wire, type_to_wire
from phantomdb.query._ext.text import write_record
from phantomdb.query.catalog.codec import decode, encode
from phantomdb.query.catalog.objects import Column
from phantomdb.query.errors import InvalidTextRepresentation, UndefinedFunction
from phantomdb.query.library.types.zoned_times import clock_key, clock_of_key
from phantomdb.query.values import BIT, INET, TIMETZ, Kind, Type
from tests.support.sql.database import sql_database

WEST = datetime.timezone(datetime.timedelta(hours=-5))
TIMES = [
    "00:00:00+15:59",
    "02:30:00+04:30",
    "02:30:00+04",
    "02:30:00+00",
    "02:30:00-12",
    "16:15:03.123456+00",
    "24:00:00-15:59",
]  # in their order


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with sql_database("CREATE TABLE t (id integer PRIMARY KEY, at time with time zone, b bit(3))") as session:
        yield session


def test_zoned_times_sort_by_their_keys() -> None:
    assert sorted(TIMES, key=clock_key) == TIMES
    assert [clock_of_key(clock_key(text)) for text in TIMES] == TIMES


def test_addresses_sort_by_their_keys() -> None:
    addresses = ["9.1.2.3", "10.0.0.0/8", "10.0.0.0/16", "10.0.0.7/16", "10.0.0.7", "::1", "2001:db8::/32"]
    assert sorted(addresses, key=INET.data_type.key) == addresses


def test_addresses_are_taken_as_parameters_or_refused(sql: SqlSession) -> None:
    sql.execute("CREATE TABLE host (ip inet PRIMARY KEY)")
    for number in range(3):
        sql.execute("INSERT INTO host VALUES (?)", [ipaddress.ip_address(f"10.0.0.{number}")])
    assert sql.execute("SELECT ip FROM host WHERE ip = ?", ["10.0.0.2/32"]).fetchall() == [("10.0.0.2",)]
    with pytest.raises(InvalidTextRepresentation):
        sql.execute("INSERT INTO host VALUES (?)", ["10.0.0.256"])


def test_zoned_times_and_bits_are_taken_as_parameters(sql: SqlSession) -> None:
    moment = datetime.time(7, 8, 9, 5, tzinfo=WEST)
    sql.execute("INSERT INTO t VALUES (1, ?, '101')", [moment])
    sql.execute_many("INSERT INTO t VALUES (?, ?, ?)", [(2, moment, "110"), (3, None, None), (4, "10:00+01", "000")])
    assert sql.execute("SELECT at, b FROM t ORDER BY id").fetchall() == [
        ("07:08:09.000005-05", "101"),
        ("07:08:09.000005-05", "110"),
        (None, None),
        ("10:00:00+01", "000"),
    ]
    assert sql.execute("SELECT count(*) FROM t WHERE at = ?", [moment]).scalar() == 2
    assert sql.execute("SELECT ?::time", [moment]).scalar() == moment.replace(tzinfo=None)


@pytest.mark.parametrize("executor", ["row", "vector"])
def test_both_executors_order_and_aggregate_alike(sql: SqlSession, executor: str) -> None:
    rows = [(number, text, f"{number:03b}") for number, text in enumerate(reversed(TIMES))]
    sql.execute_many("INSERT INTO t VALUES (?, ?, ?)", rows)
    sql.session.settings.only_executor = executor
    assert [at for (at,) in sql.execute("SELECT at FROM t ORDER BY at").fetchall()] == TIMES
    assert sql.execute("SELECT min(at), max(at), bit_or(b) FROM t WHERE b & B'001' = B'001'").fetchall() == [
        ("02:30:00+04:30", "16:15:03.123456+00", "111")
    ]


def test_text_functions_refuse_bits_and_zoned_times(sql: SqlSession) -> None:
    for text in ("upper(b)", "b || 5", "b + 1", "at || b", "at + 1"):
        with pytest.raises(UndefinedFunction):
            sql.execute(f"SELECT {text} FROM t")


def test_the_stored_bytes_of_a_form_stay_the_same() -> None:
    """As docs/internals/formats-catalog.md has it; written by the first version with such types."""
    column = Column(2, "b", Type(Kind.TEXT, length=3, name="bit"))
    assert decode(bytes.fromhex(STORED), Column) == column and encode(column).hex() == STORED
    for type_ in (
        BIT,
        TIMETZ,
        Type(Kind.TEXT),
        column.type,
        Type(Kind.DECIMAL, precision=10, scale=0),
        Type(Kind.TIMESTAMP, precision=0),
    ):
        assert type_of_wire(type_to_wire(type_)) == type_


def test_bits_and_zoned_times_are_stored_and_read_back(tmp_path: object) -> None:
    with phantomdb.open(str(tmp_path)) as db:
        db.sql("CREATE TABLE t (at timetz, b bit varying(9)); INSERT INTO t VALUES ('10:00+01', '0101')")
    with phantomdb.open(str(tmp_path)) as db:
        assert db.sql("SELECT at + interval '1 hour', ~b FROM t").fetchall() == [("11:00:00+01", "1010")]


STORED = (
    "92a6436f6c756d6e83a2696402a46e616d65a162a47479706592a45479706583a46b696e6492a44b696e6405a66c656e6774"
    "6803a4666f726da3626974"
)


def test_a_row_with_a_wide_space_has_the_text_that_earlier_releases_stored() -> None:
    assert write_record(["a\xa0b", "1"]) == '("a\xa0b",1)'
