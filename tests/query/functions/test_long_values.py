"""The ways that only very long values take give the same answers as the plain ones."""

from __future__ import annotations

import random
import unicodedata
from collections.abc import Iterator
from decimal import Context, Decimal

import pytest

import phantomdb
from phantomdb.errors import PhantomError, QueryError
from phantomdb.query.functions.numbers import long_numbers
from phantomdb.query.support.normal_forms import Form, normalize

DIGITS = "9" * 100_000


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql("CREATE TABLE item (data jsonb); INSERT INTO item VALUES ('[1]')")
        yield database


@pytest.mark.parametrize("form", ["NFC", "NFD", "NFKC", "NFKD"])
def test_long_runs_of_marks_are_normalized(form: Form) -> None:
    marks = "".join(random.Random(1).choices("\u0301\u0300\u0316\u0323\u0344\u0f73", k=900))
    text = f"é{marks}한ﬁa{marks}\uff9e{marks}"
    assert normalize(form, text) == unicodedata.normalize(form, text)


@pytest.mark.parametrize("sign", [1, -1])
def test_long_integers_are_converted(sign: int) -> None:
    value = sign * 7**12_000
    assert str(long_numbers.to_decimal(value)) == str(Decimal(value))
    assert long_numbers.to_int(Decimal(f"{Decimal(value)}.9")) == value


@pytest.mark.parametrize("text", ["2.5", "5999.1", "7e-900", "0." + "9" * 39, "1." + "0" * 45 + "37"])
def test_logarithms_and_exponentials_have_all_their_digits(text: str) -> None:
    value, context, shown = Decimal(text), Context(prec=400), Context(prec=395).plus
    assert shown(long_numbers.logarithm(value, context)) == shown(context.ln(value))
    assert shown(long_numbers.exponential(value, context)) == shown(context.exp(value))


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ("round(power(1 + 1e-50, 1e50), 6)", "2.718282"),
        ("round(power(-1 - 1e-15, 1000000000000001), 6)", "-2.718282"),
        ("-6.0 % 3", "0.0"),
        ("pg_size_bytes('1.7')", "2"),
        ("btrim('abcba', repeat('ab', 200))", "c"),
        ("""'[1,2,3,4,5,6,7,8,{"a":1,"b":2}]'::jsonb @> '[8,7,6,5,4,3,2,1.0,{"a":1}]'""", "true"),
        ("'[1,2,3,4,5,6,7,8,[9]]'::jsonb @> '[1,2,3,4,5,6,7,8,9]'", "false"),
    ],
)
def test_a_value_is_that_of_postgresql(db: phantomdb.Database, value: str, expected: str) -> None:
    assert db.sql(f"SELECT ({value})::text").fetchall() == [(expected,)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("statement", "sqlstate"),
    [
        ("SELECT '#x'::numeric", "22P02"),
        ("SELECT pg_size_bytes('#!')", "22023"),
        ("SELECT pg_size_bytes('#')", "22003"),
        ("SET random_page_cost = '#!'", "22023"),
        ("SELECT $#", "42P02"),
        ("SELECT format('%#$s', 1)", "22023"),
        ("SELECT to_date('#,123', 'Y,YYY')", "22008"),
        ("UPDATE item SET data['#'] = '1'", "22023"),
        ("""SELECT repeat(chr(3953), 200000) COLLATE "de-x-icu" < 'b'""", "54000"),
    ],
)
def test_long_input_is_refused_with_a_code(db: phantomdb.Database, statement: str, sqlstate: str) -> None:
    with pytest.raises(QueryError) as raised:
        db.sql(statement.replace("#", DIGITS))
    assert raised.value.sqlstate == sqlstate


@pytest.mark.parametrize("step", [DIGITS, "\N{SUPERSCRIPT TWO}"], ids=["long", "superscript"])
def test_odd_digits_in_a_path_find_no_element(db: phantomdb.Database, step: str) -> None:
    lists = db.collection("lists")
    lists.insert_one({"items": [1, 2, 3]})
    assert lists.distinct(f"items.{step}") == []
    with pytest.raises(PhantomError):
        lists.update_one({}, {"$set": {f"items.{step}": 1}})
