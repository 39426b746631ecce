"""Whatever open() takes, connect() takes and stores alike; what one refuses, the other does."""

from __future__ import annotations

import collections
import datetime
import enum
import ipaddress
import re
import subprocess
import sys
import types
import zoneinfo
from collections.abc import Callable, Iterator
from decimal import Decimal
from pathlib import PurePath
from typing import Any
from uuid import UUID

import bson
import msgpack
import numpy as np
import pandas as pd
import pyarrow as pa
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from pymongo import UpdateOne

import phantomdb
from phantomdb.protocol.values import unpacked
from phantomdb.query.values import JSON_NULL, Interval

pytestmark = [pytest.mark.slow, pytest.mark.variants("no-shortcuts")]


class Status(str, enum.Enum):  # noqa: UP042 - its str() is not its value
    PAID = "paid"


class Level(enum.IntEnum):
    HIGH = 3


class Ratio(float, enum.Enum):
    HALF = 0.5


class Plain(enum.Enum):
    ONE = 1


def sub(base: type, *arguments: Any, **named: Any) -> Any:
    """A value of a subclass that prints otherwise."""
    return type("Sub", (base,), {"__str__": lambda _: "wrong", "__repr__": lambda _: f"sub({base.__name__})"})(
        *arguments, **named
    )


Point = collections.namedtuple("Point", "x y")
ROME = zoneinfo.ZoneInfo("Europe/Rome")
MOMENT = datetime.datetime(2024, 5, 1, 12, 0, 0, 123456)
SCALARS = [
    None,
    True,
    7,
    -1 << 63,
    1 << 63,
    1 << 70,
    1.5,
    float("inf"),
    "a",
    "\0",
    b"a",
    bytearray(b"a"),
    memoryview(b"a"),
    Decimal("1.50"),
    Decimal("NaN"),
    MOMENT,
    MOMENT.replace(tzinfo=ROME),
    MOMENT.date(),
    MOMENT.time(),
    MOMENT.time().replace(tzinfo=datetime.UTC),
    datetime.timedelta(-1, 5),
    Interval(1, 2, 3),
    UUID(int=1),
    JSON_NULL,
    Status.PAID,
    Level.HIGH,
    Ratio.HALF,
    Plain.ONE,
    re.IGNORECASE,
    sub(str, "a"),
    sub(int, 7),
    sub(float, 1.5),
    sub(bytes, b"a"),
    sub(Decimal, "1.5"),
    sub(datetime.datetime, 2024, 5, 1, tzinfo=ROME),
    sub(datetime.date, 2024, 5, 1),
    sub(datetime.time, 1, 2),
    sub(datetime.timedelta, 1),
    sub(UUID, int=1),
    np.int8(7),
    np.uint64(1 << 63),
    np.float32(1.5),
    np.float64(1.5),
    np.longdouble(1.5),
    np.bool_(True),
    np.str_("a"),
    np.bytes_(b"a"),
    np.datetime64("2024-05-01"),
    np.datetime64("2024-05-01T12:00:00.000000001"),
    np.datetime64("NaT", "s"),
    np.timedelta64(5, "s"),
    np.timedelta64(5000, "ns"),
    np.array(7),
    pd.Timestamp(MOMENT),
    pd.Timestamp(MOMENT, tz=ROME),
    pd.Timedelta("1D"),
    pd.NaT,
    pd.NA,
    pa.scalar(7),
    pa.scalar(MOMENT, pa.timestamp("ns")),
    pa.scalar(None),
    ipaddress.ip_address("10.0.0.1"),
    ipaddress.ip_network("::/127"),
    bson.ObjectId(bytes(12)),
    bson.Int64(7),
    bson.Decimal128("1.5"),
    bson.Binary(b"a", 128),
    bson.Binary(b"a"),
    bson.Binary(bytes(16), 4),
    bson.Regex("a", "i"),
    re.compile("a", re.IGNORECASE),
    bson.Timestamp(1, 2),
    bson.MinKey(),
    bson.Code("a"),
    PurePath("a"),
    1j,
    object,
]
CONTAINERS = [
    [],
    (1, 2),
    Point(1, 2),
    sub(list, [1]),
    sub(dict, a=1),
    collections.OrderedDict(a=1),
    bson.SON(a=1),
    types.MappingProxyType({"a": 1}),
    collections.deque([1]),
    range(2),
    {1},
    frozenset("a"),
    {"a": 1}.keys(),
    {1: 2},
    {Status.PAID: 1},
    np.array([1, 2]),
    np.array([[1.5], [2]]),
    np.array(["2024-05-01", "NaT"], "M8[ns]"),
    pd.Series([1, None], dtype="Int64"),
    pd.Series([MOMENT, None]),
    pd.Index(["a"]),
    pd.Categorical(["a"]),
    pa.array([1, None]),
    pa.chunked_array([["a"]]),
]
COLUMNS = {
    "text": "String",
    "bigint": "BigInt",
    "float8": "Float",
    "numeric": "Decimal",
    "timestamptz": "DateTime",
    "date": "Date",
    "bytea": "Bytes",
    "jsonb": "JSON",
}


def as_parameter(db: Any, value: Any) -> Any:
    return [db.sql("SELECT pg_typeof(:v)::text, :v::text", {"v": value}).fetchall() for _ in range(2)]


def in_column(name: str) -> Callable[[Any, Any], Any]:
    def store(db: Any, value: Any) -> Any:
        for _ in range(3):  # later runs take a shorter way
            db.sql(f'UPDATE thing SET "{name}" = ? WHERE id = 1', [value])
        return db.sql(f'SELECT "{name}" FROM thing WHERE id = 1').fetchall()

    return store


def in_document(db: Any, value: Any) -> Any:
    notes = db.collection("note")
    notes.replace_one({"_id": 1}, {"v": value}, upsert=True)
    return notes.find_one(1), db.sql("SELECT _doc::text FROM note").fetchall()


def in_filter(db: Any, value: Any) -> Any:
    notes = db.collection("note")
    notes.bulk_write([UpdateOne({"_id": 1}, {"$set": {"v": value}}, upsert=True)])
    return notes.count_documents({"v": value}), notes.count_documents({"v": {"$in": [value]}})


def as_projection(db: Any, value: Any) -> Any:
    return list(db.collection("fixed").find({}, value))


def as_variable(name: str) -> Callable[[Any, Any], Any]:
    def store(db: Any, value: Any) -> Any:
        text = f"mutation ($v: {COLUMNS[name]}) {{ updateThingById(id: 1, set: {{{name}: $v}}) {{ {name} }} }}"
        result = db.graphql(text, {"v": value})
        return None if result.errors else result.data

    return store


def loaded(db: Any, value: Any) -> Any:
    db.sql("DROP TABLE IF EXISTS loaded")
    db.load("loaded", pd.DataFrame({"v": pd.Series([value], dtype=object)}), create=True)
    return db.sql("TABLE loaded").fetchall()


WAYS = {
    "parameter": as_parameter,
    "document": in_document,
    "filter": in_filter,
    "projection": as_projection,
    "load": loaded,
    **{name: in_column(name) for name in COLUMNS},
    **{f"variable {name}": as_variable(name) for name in COLUMNS},
}


@pytest.fixture(scope="module")
def both(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Any, Any]]:
    with phantomdb.open(":memory:") as own, phantomdb.connect(tmp_path_factory.mktemp("shared")) as shared:
        for db in (own, shared):
            db.sql(
                f"CREATE TABLE thing (id integer PRIMARY KEY, {', '.join(f'{name} {name}' for name in COLUMNS)}); "
                "INSERT INTO thing (id) VALUES (1)"
            )
            db.collection("fixed").insert_one({"_id": 1, "a": 1, "b": 2})
        yield own, shared


def outcome(way: str, db: Any, value: Any) -> str:
    try:
        result = WAYS[way](db, value)
    except Exception:  # which error it is may depend on who notices
        return "refused"
    return "refused" if result is None else repr(result).replace("re.IGNORECASE", "2")


def agree(value: Any, own: str, shared: str) -> bool:
    """Documents have no spans of time, and no times with a zone; these reach a server as an Interval and a text."""
    is_excused = own == "refused" and re.search(r"(?i)timedelta|\.time\([^)]*tzinfo", repr(value)) is not None
    return (own == shared or is_excused) and "wrong" not in own + shared


@pytest.mark.heavy
@pytest.mark.parametrize("way", WAYS)
def test_open_and_connect_treat_each_value_alike(both: tuple[Any, Any], way: str) -> None:
    outcomes = [(value, *(outcome(way, db, value) for db in both)) for value in (*SCALARS, *CONTAINERS)]
    assert any(own != "refused" for _, own, _ in outcomes)
    assert not [f"{value!r}: {own} and {shared}" for value, own, shared in outcomes if not agree(value, own, shared)]


@settings(max_examples=150, deadline=None, derandomize=True)
@given(
    way=st.sampled_from(["parameter", "document", "filter", "jsonb", "variable jsonb"]),
    value=st.recursive(
        st.sampled_from(SCALARS) | st.sampled_from(CONTAINERS) | st.integers() | st.text() | st.datetimes(),
        lambda inner: st.lists(inner, max_size=3) | st.tuples(inner) | st.dictionaries(st.sampled_from("ab"), inner),
        max_leaves=4,
    ),
)
def test_open_and_connect_treat_nested_values_alike(both: tuple[Any, Any], way: str, value: Any) -> None:
    assert agree(value, outcome(way, both[0], value), outcome(way, both[1], value))


@pytest.mark.parametrize(
    ("seconds", "nanoseconds"), [(5, 0), (5, 1999), (1 << 33, 999_999_999), (1 << 34, 0), (-1, 1999)]
)
def test_messagepacks_timestamp_is_read_as_a_moment(seconds: int, nanoseconds: int) -> None:
    moment = unpacked(msgpack.packb(msgpack.Timestamp(seconds, nanoseconds)))
    since = datetime.timedelta(seconds=seconds, microseconds=nanoseconds // 1000)
    assert moment == datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC) + since


def test_json_is_converted_before_documents_were_used() -> None:
    program = (
        "import numpy, phantomdb; db = phantomdb.dbapi.connect(':memory:');"
        "db.execute('CREATE TABLE t (v jsonb)');"
        "db.executemany('INSERT INTO t VALUES (?)', [[{'a': 1}], [{'a': numpy.int8(2)}]])"
    )
    subprocess.run([sys.executable, "-c", program], check=True)
