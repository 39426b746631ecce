"""The reader in Cython for usual ranges agrees with the one in Python, which knows every spelling."""

from __future__ import annotations

import random
from collections.abc import Callable
from itertools import product

import pytest

from phantomdb.core.errors import PhantomError
from phantomdb.query.library._ext.values import INTEGERS, UsualRanges
from phantomdb.query.library.indexes.interval_classes import RangeClass
from phantomdb.query.library.types.ranges.algebra import AT, BEFORE, FINITE, HIGHEST, LOWEST
from phantomdb.query.library.types.ranges.data_types import BUILT_IN, SpanType, span_type
from phantomdb.query.values import Kind, Type

NUMBERS = [0, 1, -1, 2, 10, "007", "-0", "+3", " 4", "1.5", "-", 2**31 - 2, 2**31 - 1, 2**31, -(2**31), -(2**31) - 1]
LONG_NUMBERS = [10**18 - 1, 10**18, 2**63 - 1, -(2**63), 2**63]
YEARS = [1, 2, 1900, 1969, 2000, 2023, 2024, 2024, 2024, 2100, 9998, 9999]


def bound(chance: random.Random, kind: Kind) -> str:
    if kind is Kind.INT:
        return str(chance.choice([*NUMBERS, *LONG_NUMBERS]))
    month, day = chance.choice([0, 2, 2, 12, *range(1, 14)]), chance.choice([0, 1, 1, 15, 28, 29, 30, 31, 32])
    text = f"{chance.choice(YEARS):04}-{month:02}-{day:02}"
    if kind is not Kind.DATE:
        text += chance.choice([" 00:00:00", " 23:59:59", "T12:30:01", " 09:05:07", " 24:00:00", " 10:00:60"])
        text += chance.choice(["", "", "", ".5", ".000001", ".120", ".000", ".9999999", "."])
    if kind is Kind.TIMESTAMPTZ:
        text += chance.choice(["+00", "+00:00", "-08", "+05:30", "-00:30", "+14", "+16", "Z", "", "+01:02:03"])
    return text


def written(chance: random.Random, kind: Kind) -> str:
    first = bound(chance, kind)
    bounds = first, first if chance.random() < 0.2 else bound(chance, kind)
    lower, upper = (chance.choice([text, text, f'"{text}"', ""]) for text in bounds)
    text = f"{chance.choice('[(')}{lower},{upper}{chance.choice('])')}"
    at = chance.randrange(len(text))
    return text[:at] + chance.choice(["", '"', " ", "é", ")"]) + text[at + 1 :] if chance.random() < 0.1 else text


def outcome(parse: Callable[[str], str], text: str) -> object:
    try:
        return parse(text)
    except PhantomError as error:
        return type(error)


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("type_", [type_ for type_ in BUILT_IN if type_.name != "numrange"], ids=str)
def test_both_readers_agree(type_: Type) -> None:
    chance, ranges = random.Random(1), span_type(type_)
    line, line_of_multirange = map(RangeClass().line, (type_, ranges.multirange_type))
    for _ in range(4000):
        text = written(chance, ranges.element_type.kind)
        value = outcome(ranges.parse, text)
        assert value == outcome(lambda text: SpanType.parse(ranges, text), text), text
        if isinstance(value, str):
            assert list(ranges.spans(value)) == list(SpanType.spans(ranges, value)), text
            if value != "empty":  # a multirange has no reader in Cython
                assert line.extents(value) == line_of_multirange.extents(f"{{{value}}}"), text


def test_a_usual_range_needs_no_other_reader() -> None:
    usual = UsualRanges(INTEGERS, 32, True, LOWEST, HIGHEST, pytest.fail, pytest.fail)
    assert usual.parse("(1,5]") == "[2,6)"
    assert usual.spans("[2,6)") == [((FINITE, 2, AT), (FINITE, 6, BEFORE))]


@pytest.mark.parametrize("type_", [type_ for type_ in BUILT_IN if type_.name != "numrange"], ids=str)
def test_both_constructors_agree(type_: Type) -> None:
    chance, ranges, usual_count = random.Random(1), span_type(type_), 0
    texts = [bound(chance, ranges.element_type.kind) for _ in range(60)] + ["infinity"]
    parsed = [outcome(ranges.subtype.data_type.parse, text) for text in texts]
    values = [None, *[value for value in parsed if not isinstance(value, type)]]
    for arguments in product(values, values, ("[)", "[]", "(]", "()")):
        if (stored := ranges.usual.between(*arguments)) is not None:
            assert stored == ranges.stored(ranges.subtype.spans(*arguments))
            usual_count += 1
    assert usual_count > 100
