"""A repeated statement converts its values as its first run would."""

from __future__ import annotations

from decimal import Decimal

import pytest

import phantomdb
from phantomdb.query.errors import QueryError


@pytest.mark.parametrize(("type_", "zone"), [("timestamp(0)", ""), ("timestamptz(0)", "+00")])
def test_texts_are_rounded_to_the_precision(type_: str, zone: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(f"CREATE TABLE t (at {type_} PRIMARY KEY)")
        for tenth in range(1, 5):
            text = f"2024-05-01 10:00:00.{tenth}{zone}"
            db.sql(f"INSERT INTO t VALUES ('{text}') ON CONFLICT DO NOTHING")
            assert len(db.sql(f"SELECT at FROM t WHERE at = ?::{type_}", [text]).fetchall()) == 1
        assert db.sql("SELECT at::text FROM t").fetchall() == [(f"2024-05-01 10:00:00{zone}",)]


@pytest.mark.parametrize(
    ("type_", "good", "bad"),
    [("numeric(10)", 1, 1 << 40), ("timestamptz", "2024-01-01 10:00+01", "2024-01-01 10:00+18")],
)
def test_a_later_value_that_does_not_fit_is_refused(type_: str, good: object, bad: object) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(f"CREATE TABLE t (x {type_})")
        for _ in range(3):
            db.sql("INSERT INTO t VALUES (?)", [good])
        with pytest.raises(QueryError, match=r"overflow|out of range"):
            db.sql("INSERT INTO t VALUES (?)", [bad])


@pytest.mark.parametrize(
    ("type_", "first", "later"),
    [
        ("macaddr", None, "08-00-2B-01-02-03"),
        ("varchar(2)", "a", 123),
        ("numeric(2, 1)", Decimal("1.5"), Decimal("1.55")),
    ],
)
def test_a_key_is_found_whatever_was_asked_first(type_: str, first: object, later: object) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(f"CREATE TABLE t (x {type_} PRIMARY KEY)")
        db.sql(f"INSERT INTO t VALUES (?::{type_})", [later])
        found = [db.sql(f"SELECT x FROM t WHERE x = ?::{type_}", [one]).fetchall() for one in (first, first, later)]
        assert list(map(len, found)) == [0, 0, 1]


@pytest.mark.parametrize("type_", ["date", "timestamp", "timestamptz"])
def test_a_text_gives_the_time_that_its_cast_gives(type_: str) -> None:
    def outcome(text: str, value: str | None) -> object:
        try:
            return db.sql(text, [value]).fetchall()
        except QueryError as error:
            return error.sqlstate

    days = "2024-03-01", "0012-02-03", "9999-12-31", "2023-02-29", "01/02/2024"
    clocks = "", " 10:00", "T24:00:00", " 10:00:60", " 10:00:00.5Z", " 23:00-15:59", " 10:00+16", " 10:00+01:60"
    with phantomdb.open(":memory:") as opened, opened.session() as db:
        db.sql(f"SET timezone = 'Asia/Tokyo'; SET datestyle = 'ISO, DMY'; CREATE TABLE t (x {type_})")
        for value in [*[day + clock for day in days for clock in clocks], None]:
            expected = outcome(f"SELECT ?::text::{type_}", value)
            assert outcome("INSERT INTO t VALUES (?) RETURNING x", value) == expected, value
