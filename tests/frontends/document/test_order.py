"""The values of documents: PyMongo's classes come back as they were, and both forms of a value have one order."""

from __future__ import annotations

import datetime
import re
import subprocess
import sys
from decimal import Decimal
from typing import Any
from uuid import UUID

import pytest
from bson import Binary, Code, Decimal128, Int64, MaxKey, MinKey, ObjectId, Regex, Timestamp
from bson.errors import InvalidDocument
from hypothesis import given, settings

import phantomdb
from phantomdb.core._ext import codec as document
from phantomdb.core._ext import codec as key_tuple
from phantomdb.core.errors import CorruptionError
from phantomdb.frontends.document import values
from phantomdb.query._ext import values as document_order
from phantomdb.query.values import Kind
from tests.support.documents.values import BSON_LEAVES, LEAVES, ONLY_IN_DOCUMENTS, documents


@pytest.mark.slow
@given(documents(LEAVES), documents(LEAVES))
@settings(max_examples=400, deadline=None)
def test_bytes_and_objects_have_one_order(a: Any, b: Any) -> None:
    left, right = values.order_key(a), values.order_key(b)
    assert document_order.compare(values.encode(a), values.encode(b)) == (left > right) - (left < right)
    assert document_order.compare(values.encode(a), values.encode(a)) == 0


@pytest.mark.parametrize(
    ("less", "more"),
    [
        (MinKey(), None),
        (None, -5),
        (float("nan"), Decimal128("-Infinity")),
        (5, ""),
        ("z", {}),
        ({}, []),
        ([], b""),
        (b"", ObjectId()),
        (b"x", UUID(int=0)),
        (ObjectId(), False),
        (False, True),
        (True, datetime.datetime(1970, 1, 1)),
        (datetime.datetime(9999, 1, 1), Timestamp(0, 0)),
        (Timestamp(5, 5), Regex("")),
        (Regex("z"), Code("")),
        (Code("z"), MaxKey()),
        ({"a": 2}, {"b": 1}),
        ({"b": 1}, {"a": "x"}),
        ({"a": 1}, {"a": 1, "b": 0}),
        ([1, 2], [1, 3]),
        ([1], [1, 0]),
        (2**53, float(2**53 + 2)),
        (0.1, Decimal128("0.11")),
        (Decimal128("0.1"), 0.1),
        (Decimal128("1E+6000"), float("inf")),
        ("a\U00010000", "b"),
        ("￿", "\U00010000"),
    ],
)
def test_values_sort_in_mongodbs_order(less: Any, more: Any) -> None:
    assert document_order.compare(values.encode(less), values.encode(more)) == -1
    assert values.order_key(less) < values.order_key(more)


@pytest.mark.parametrize(
    ("a", "b"),
    [
        (1, 1.0),
        (1, Decimal128("1.00")),
        (0.5, Decimal("0.5")),
        (0.0, -0.0),
        (float("nan"), Decimal128("NaN")),
        (Int64(5), 5),
        (Binary(b"x", 0), b"x"),
        (Binary.from_uuid(UUID(int=7)), UUID(int=7)),
        ((1, 2), [1, 2]),
        (re.compile("a", re.IGNORECASE), Regex("a", "i")),
        (float(2**60), 2**60),
        (
            datetime.datetime(2024, 1, 1, 12, tzinfo=datetime.timezone(datetime.timedelta(hours=2))),
            datetime.datetime(2024, 1, 1, 10),
        ),
    ],
)
def test_equal_numbers_compare_equal_in_both_forms(a: Any, b: Any) -> None:
    assert values.equal(a, b)
    assert document_order.compare(values.encode(a), values.encode(b)) == 0


@pytest.mark.slow
@given(documents(BSON_LEAVES))
@settings(deadline=None)
def test_a_decoded_value_equals_the_encoded_one(value: Any) -> None:
    back = values.decode_value(values.encode(value))
    assert values.equal(back, value)


@pytest.mark.parametrize(
    ("value", "back"),
    [
        (Decimal("1.50"), Decimal128("1.50")),
        (datetime.datetime(2024, 1, 2, 3, 4, 5, 678_901), datetime.datetime(2024, 1, 2, 3, 4, 5, 678_000)),
        (datetime.datetime(1969, 12, 31, 23, 59, 59, 999_999), datetime.datetime(1969, 12, 31, 23, 59, 59, 999_000)),
        (datetime.datetime(2024, 1, 1, tzinfo=datetime.UTC), datetime.datetime(2024, 1, 1)),
        ((1, (2,)), [1, [2]]),
        (re.compile("a.b", re.DOTALL | re.MULTILINE), Regex("a.b", "ms")),
        (Decimal128("-NaN"), Decimal128("NaN")),
    ],
)
def test_some_values_come_back_in_pymongos_class(value: Any, back: Any) -> None:
    found = values.decode_value(values.encode(value))
    assert found == back or repr(found) == repr(back)
    assert type(found) is type(back)


def test_core_decodes_bson_values_as_decimal_and_aware_datetime() -> None:
    data = values.encode({"d": Decimal128("1.5"), "t": datetime.datetime(2024, 1, 1)})
    assert document.decode(data) == {"d": Decimal("1.5"), "t": datetime.datetime(2024, 1, 1, tzinfo=datetime.UTC)}


def test_core_imports_bson_only_when_it_decodes_an_object_id() -> None:
    data = values.encode([ObjectId("0123456789abcdef01234567")])
    program = (
        "import sys; from phantomdb.query import values; from phantomdb.core._ext import codec; "
        f"assert 'bson' not in sys.modules; print(codec.decode({data!r}))"
    )
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    assert done.stdout == "[ObjectId('0123456789abcdef01234567')]\n"


@pytest.mark.slow
@given(ONLY_IN_DOCUMENTS | documents(BSON_LEAVES), documents(BSON_LEAVES))
@settings(deadline=None)
def test_a_decoded_value_makes_the_same_key(a: Any, b: Any) -> None:
    codec = key_tuple.KeyCodec([(Kind.ANY, False, True), (Kind.ANY, True, False)])
    if a is None or b is None:
        return
    found = codec.decode(codec.encode([a, b]))
    for value, back in zip((a, b), found, strict=True):
        assert codec.encode([back, back]) == codec.encode([value, value])


@pytest.mark.slow
@given(ONLY_IN_DOCUMENTS, ONLY_IN_DOCUMENTS)
@settings(deadline=None)
def test_keys_have_the_order_of_values(a: Any, b: Any) -> None:
    codec = key_tuple.KeyCodec([(Kind.ANY, False, True)])
    left, right = codec.encode([a]), codec.encode([b])
    assert (left > right) - (left < right) == document_order.compare(values.encode(a), values.encode(b))


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (ObjectId("0123456789abcdef01234567"), '"0123456789abcdef01234567"'),
        (Regex('a"', "i"), r'"a\""'),
        (MinKey(), '"MinKey"'),
        (MaxKey(), '"MaxKey"'),
        (Timestamp(7, 2), '"7:2"'),
        (Binary(b"\x01", 9), r'"\\x01"'),
        (Code("f()"), '"f()"'),
    ],
)
def test_bson_values_have_a_json_text(value: Any, text: str) -> None:
    assert document.to_json_text(values.encode(value)).decode() == text


@pytest.mark.parametrize(
    ("value", "error"),
    [
        (2**63, OverflowError),
        ({"a\0": 1}, InvalidDocument),
        ({1: 2}, InvalidDocument),
        ({1}, InvalidDocument),
        (Code("f", {"a": 1}), TypeError),
        (Regex("a\0"), ValueError),
    ],
)
def test_unsupported_values_are_refused(value: Any, error: type[Exception]) -> None:
    with pytest.raises(error):
        values.encode(value)


@pytest.mark.parametrize(
    "data",
    [b"\x10" + b"x" * 11, b"\x11a", b"\x12x", b"\x14" + b"x" * 7, b"\x15", b"\x16\xff", b"\x17", b"\x11\xff\x00i"],
)
def test_damaged_values_raise_corruption(data: bytes) -> None:
    with pytest.raises(CorruptionError):
        document.decode(data)


@pytest.mark.parametrize(
    ("value", "name"),
    [
        (1, "int"),
        (2**31, "long"),
        (Int64(1), "long"),
        (1.0, "double"),
        (True, "bool"),
        (Decimal(1), "decimal"),
        (b"", "binData"),
        (UUID(int=1), "binData"),
        (values.MISSING, "missing"),
        (Code(""), "javascript"),
        ((), "array"),
    ],
)
def test_each_value_has_mongodbs_type_name(value: Any, name: str) -> None:
    assert values.type_name(value) == name


@pytest.mark.parametrize("odd", [[float("nan")], [MinKey(), None], [{"year": 1, "day": 2}, {"year": 2, "day": 1}]])
def test_an_index_does_not_change_the_order_of_a_sort(odd: list[object]) -> None:
    with phantomdb.open(":memory:") as db:
        items = db.collection("item")
        items.insert_many([{"_id": at, "x": value} for at, value in enumerate([*odd, *range(50)])])
        wanted = [[item["_id"] for item in items.find(sort=[("x", sign)], limit=3)] for sign in (1, -1)]
        items.create_index("x")
        found = [items.find(sort=[("x", sign)], limit=3, hint="x_1") for sign in (1, -1)]
        assert [[item["_id"] for item in each] for each in found] == wanted


@pytest.mark.slow
@pytest.mark.parametrize("count", [3, 30])
@pytest.mark.parametrize("before", [["a"], ["a", "b"]])
@pytest.mark.parametrize("collation", [{}, {"collation": {"locale": "en", "strength": 2}}])
@pytest.mark.parametrize("odd", [[float("nan")], [MinKey(), None], [{"year": 1, "day": 2}, {"year": 2, "day": 1}]])
def test_an_index_does_not_change_the_order_of_later_fields(odd, collation, before, count) -> None:
    def answers(sign, **hint):
        sort = [(name, sign) for name in (*before, "x")]
        group = {"$group": {"_id": "$a", "first": {"$first": "$_id"}, "b": {"$first": "$b"}}}
        found = [
            list(items.find(where, sort=sort, limit=99, **collation, **hint)) for where in ({}, {"a": {"$gt": ""}})
        ]
        firsts = {one["_id"]: one["first"] for one in items.aggregate([{"$sort": dict(sort)}, group])}
        return [[item["_id"] for item in each] for each in found], firsts

    with phantomdb.open(":memory:") as db:
        items = db.collection("item")
        values = [(a, x) for a in (None, 1, "p", "q") for x in (*(odd if a != 1 else ()), *range(count))]
        items.insert_many([{"_id": at, "a": a, "b": "b", "x": x} for at, (a, x) in enumerate(values)])
        wanted = [answers(sign) for sign in (1, -1)]
        name = items.create_index([(name, 1) for name in (*before, "x")], **collation)
        assert [answers(sign, hint=name) for sign in (1, -1)] == wanted


@pytest.mark.slow
def test_an_index_finds_the_numbers_between_a_float_and_its_shortest_digits() -> None:
    numbers = [2.0**60, 2**60, 2**60 + 1, 1152921504606847000, Decimal128(str(2**60)), 0.1, 2.0**-30]
    numbers += map(Decimal128, ["0.1", "0.10000000000000000001", "9.31322574615478515625E-10"])
    with phantomdb.open(":memory:") as db:
        items = db.collection("item")
        items.insert_many([{"_id": at, "x": number} for at, number in enumerate(numbers)])
        items.create_index("x")
        tests = [{operator: number} for number in numbers for operator in ("$eq", "$lt", "$lte", "$gt", "$gte")]
        for test in [*tests, *[{"$not": test} for test in tests]]:
            found = sorted(item["_id"] for item in items.find({"x": test}, hint="x_1"))
            assert found == [item["_id"] for item in items.find({"x": test}, hint=[("$natural", 1)])], test
