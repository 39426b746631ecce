"""A fast path gives up after a bad value, so that the general path answers. Its own faults are raised."""

from __future__ import annotations

import datetime
import re
from collections.abc import Callable, Iterator
from decimal import Decimal
from typing import Any, NoReturn
from uuid import UUID

import bson
import numpy as np
import pandas as pd
import pytest

import phantomdb
from phantomdb.core._ext.codec import RecordCodec
from phantomdb.core.errors import PhantomError
from phantomdb.frontends.document.calls import fast as fast_documents
from phantomdb.frontends.graphql.lifting import Template
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.protocol.errors import described
from phantomdb.query.support.shortcuts import SWITCH
from phantomdb.query.values import Kind
from tests.support.query.fast import fill, opened

pytestmark = pytest.mark.slow

FAULTS = TypeError, ValueError, KeyError, IndexError, AttributeError
DAY, MOMENT = datetime.date(2020, 1, 1), datetime.datetime(2020, 1, 1)
VALUES = [
    *(None, True, 1, 1 << 40, 1 << 70, 1.5, float("nan"), Decimal("1.5"), Decimal("sNaN"), Decimal("-NaN")),
    *("1", "x" * 9, "\ud800", "\0", "2020-13-45", "2020-01-01 25:00", "0001-01-01 00:00+05", b"\xff", bytearray(1)),
    *(DAY, MOMENT, MOMENT.replace(tzinfo=datetime.UTC), MOMENT.time(), datetime.timedelta.max, UUID(int=1)),
    *([], [1, "a"], [[1], 2], [object()], (1,), {}, {1: 2}, {"a": {1}}, {"a": "\ud800"}, {1}, 1j, Ellipsis),
    *(np.int64(1), np.array([1, 2]), pd.NA, pd.NaT, bson.Int64(1), bson.Code("x", {}), bson.Regex("\0")),
]
STATEMENTS: list[tuple[str, list[Any]]] = [
    ("SELECT name FROM item WHERE id = ?", [1]),
    ("SELECT c FROM pair WHERE b = ? AND a = ?", ["x", 1]),
    ("SELECT id FROM item WHERE grp = ? AND id > ? ORDER BY id LIMIT ?", [1, 0, 5]),
    ("SELECT id FROM kind WHERE n < ?", [Decimal(1)]),
    ("SELECT id FROM kind WHERE id = ?", [1]),
    ("SELECT id FROM kind WHERE r = ? AND c = ?", [1.5, "a"]),
    ("SELECT id FROM kind WHERE d = ?", ["2020-01-01"]),
    ("SELECT name FROM line JOIN item ON item.id = item_id WHERE line.id = ?", [1]),
    ("SELECT count(*) FROM item WHERE id = ANY(?) AND name <> ?", [[1], "b"]),
    ("SELECT n FROM doc WHERE _id = ?", [1]),
    ("INSERT INTO heap VALUES (?, ?)", [1, "a"]),
    ("INSERT INTO wide (j, a, u, b) VALUES (?, ?, ?, ?)", [{"a": 1}, [1], UUID(int=1), b"a"]),
    ("INSERT INTO wide (at, n, i) VALUES (?, ?, ?)", ["2020-01-01 00:00Z", Decimal(1), datetime.timedelta(1)]),
    ("UPDATE item SET price = ?, seen = ? WHERE id = ?", [1.5, MOMENT, 1]),
    ("UPDATE doc SET n = ? WHERE _id = ?", [{"a": 1}, 1]),
    ("DELETE FROM heap WHERE a = ?", [7]),
]


@pytest.fixture
def db(monkeypatch: pytest.MonkeyPatch) -> Iterator[phantomdb.Database]:
    monkeypatch.delenv(SWITCH, raising=False)
    with phantomdb.open(":memory:") as db:
        yield db


def filled(db: phantomdb.Database) -> SqlSession:
    fill(sql := opened(db))
    sql.execute("CREATE TABLE wide (j jsonb, a int[], u uuid, b bytea, at timestamptz, n numeric, i interval)")
    return sql


def outcome(call: Callable[..., Any], *arguments: Any) -> object:
    try:
        return repr(call(*arguments))
    except Exception as error:
        return type(error), re.sub("0x[0-9a-f]+", "", str(error))


def on_both_paths(monkeypatch: pytest.MonkeyPatch, work: Callable[[phantomdb.Database], list[Any]]) -> None:
    found = []
    for value in ("on", "off"):
        monkeypatch.setenv(SWITCH, value)
        with phantomdb.open(":memory:") as db:
            found.append(work(db))
    assert [(fast, general) for fast, general in zip(*found, strict=True) if fast != general] == []


@pytest.mark.heavy
@pytest.mark.parametrize(("text", "good"), STATEMENTS)
def test_a_bad_parameter_ends_as_on_the_general_path(
    monkeypatch: pytest.MonkeyPatch, text: str, good: list[Any]
) -> None:
    def work(db: phantomdb.Database) -> list[Any]:
        sql = filled(db)

        def run(parameters: list[Any]) -> object:
            result = sql.execute(text, parameters)
            return result.fetchall() if result.has_rows else result.row_count

        given = [[*good[:at], value, *good[at + 1 :]] for at in range(len(good)) for value in VALUES]
        return [(repr(row), outcome(run, row)) for row in (good, good, *given, good[:-1], [*good, 1], good)]

    on_both_paths(monkeypatch, work)


def test_a_bad_value_of_a_document_ends_as_on_the_general_path(monkeypatch: pytest.MonkeyPatch) -> None:
    def work(db: phantomdb.Database) -> list[Any]:
        notes = db.collection("note")
        notes.insert_one({"_id": 0})
        notes.create_index("v")
        calls: list[Callable[[Any], object]] = [
            lambda value: notes.insert_one({"_id": value, "v": value}).acknowledged,
            lambda value: notes.update_one({"_id": 0}, {"$set": {"v": value}}).matched_count,
            lambda value: notes.update_one({"_id": 0}, {"$inc": {"n": value}}).matched_count,
            lambda value: notes.find_one({"_id": value}) is None,
            lambda value: notes.find_one({"v": value}) is None,
        ]
        return [(repr(value), outcome(call, value)) for call in calls for value in VALUES]

    on_both_paths(monkeypatch, work)


def failing(fault: type[Exception]) -> Callable[..., NoReturn]:
    def fail(*_arguments: object, **_named: object) -> NoReturn:
        raise fault("planted")

    return fail


class Prepared:
    is_for_vector = True

    def __init__(self, fault: type[Exception]) -> None:
        self.rows = failing(fault)


@pytest.mark.parametrize("is_inside", [False, True])
@pytest.mark.parametrize(
    ("text", "field"),
    [
        ("SELECT max(name) FROM item WHERE id = ?", "query"),
        ("UPDATE item SET grp = 5 WHERE id = ?", "apply"),
        ("UPDATE item SET seen = now() WHERE id = ?", "apply"),
    ],
)
def test_a_fault_of_a_fast_statement_is_raised(db: phantomdb.Database, text: str, field: str, is_inside: bool) -> None:
    sql = filled(db)
    sql.execute(text, [1])
    if is_inside:
        sql.execute("BEGIN")
    for fault in FAULTS:
        setattr(sql.cached(text, [1]).direct, field, Prepared(fault) if field == "query" else failing(fault))
        with pytest.raises(fault, match="planted"):
            sql.execute(text, [1])
    setattr(sql.cached(text, [1]).direct, field, Prepared(PhantomError) if field == "query" else failing(PhantomError))
    assert sql.execute(text, [1]).row_count == 1


@pytest.mark.parametrize("fault", FAULTS)
def test_a_fault_of_a_fast_change_of_a_document_is_raised(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, fault: type[Exception]
) -> None:
    notes = db.collection("note")
    for number in range(3):
        notes.insert_one({"_id": number})
    monkeypatch.setattr(fast_documents, "check_size", failing(fault))
    with pytest.raises(fault, match="planted"):
        notes.update_one({"_id": 1}, {"$set": {"n": 1}})


@pytest.mark.parametrize("fault", FAULTS)
def test_a_fault_in_lifting_a_graphql_document_is_raised(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, fault: type[Exception]
) -> None:
    db.sql("CREATE TABLE ware (id int PRIMARY KEY)")
    db.graphql("{ ware(where: {id: {eq: 1}}) { id } }")
    monkeypatch.setattr(Template, "fixed", failing(fault))
    with pytest.raises(fault, match="planted"):
        db.graphql("{ ware(where: {id: {eq: 2}}) { id } }")


def test_a_refusal_of_a_codec_is_a_type_error_to_clients() -> None:
    with pytest.raises(TypeError) as raised:
        RecordCodec([Kind.INT]).encode(("a",))
    assert described(raised.value)["code"] == "python.TypeError"
