"""Time zones: how they are named, in SET, AT TIME ZONE and texts, and what texts without one mean."""

from __future__ import annotations

import datetime
from collections.abc import Iterator
from typing import Any

import pytest

from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query import errors as e
from phantomdb.query.support.time_zones import abbreviations, names, zone_named
from tests.support.sql.database import sql_database


@pytest.fixture(scope="module")
def database() -> Iterator[SqlSession]:
    with sql_database("CREATE TABLE m (id int PRIMARY KEY, at timestamptz, local timestamp)") as session:
        yield session


@pytest.fixture
def sql(database: SqlSession) -> Iterator[SqlSession]:
    yield database
    database.execute("RESET TIME ZONE; DELETE FROM m")


def value(sql: SqlSession, text: str, *parameters: Any) -> Any:
    return sql.execute(text, parameters).scalar()


# What PostgreSQL 15 shows, and what noon UTC is there.
@pytest.mark.parametrize(
    ("zone", "shown", "noon"),
    [
        ("-5", "<-05>+05", "07:00:00"),
        ("7", "<+07>-07", "19:00:00"),
        ("'7'", "<+07>-07", "19:00:00"),
        ("5.5", "<+05:30>-05:30", "17:30:00"),
        ("0", "<+00>-00", "12:00:00"),
        ("'20'", "<+20>-20", "08:00:00"),
        ("'+07:00'", "+07:00", "05:00:00"),
        ("'-03:30'", "-03:30", "15:30:00"),
        ("'foo+3'", "FOO+3", "09:00:00"),
        ("'<+07>-07'", "<+07>-07", "19:00:00"),
        ("INTERVAL '+07:30' HOUR TO MINUTE", "<+07:30>-07:30", "19:30:00"),
        ("INTERVAL '-02:30' HOUR TO MINUTE", "<-02:30>+02:30", "09:30:00"),
        ("'us/pacific'", "US/Pacific", "04:00:00"),
        ("'etc/utc'", "Etc/UTC", "12:00:00"),
        ("'america/port_of_spain'", "America/Port_of_Spain", "08:00:00"),
        ("'EST5EDT'", "EST5EDT", "07:00:00"),
        ("'utc'", "UTC", "12:00:00"),
        ("DEFAULT", "UTC", "12:00:00"),
        ("LOCAL", "UTC", "12:00:00"),
    ],
)
def test_set_time_zone_takes_each_spelling(sql: SqlSession, zone: str, shown: str, noon: str) -> None:
    sql.execute(f"SET TIME ZONE {zone}")
    assert value(sql, "SHOW TIME ZONE") == shown
    for executor in ("row", "vector"):
        sql.execute(f"SET phantomdb.executor = '{executor}'")
        assert value(sql, "SELECT '2020-01-01 12:00+00'::timestamptz::time::text") == noon
    sql.execute("RESET phantomdb.executor")


@pytest.mark.parametrize("zone", ["'PST'", "'Nowhere/Land'", "200", "'+170'", "''", "INTERVAL '1 day'"])
def test_unknown_zones_are_refused(sql: SqlSession, zone: str) -> None:
    with pytest.raises(e.InvalidParameterValue):
        sql.execute(f"SET TIME ZONE {zone}")


@pytest.mark.parametrize(
    ("zone", "shown"),
    [
        ("IST", "2020-07-01 12:00:00"),
        ("ist", "2020-07-01 12:00:00"),
        ("NPT", "2020-07-01 15:45:00"),
        ("MSK", "2020-07-01 13:00:00"),
        ("PDT", "2020-07-01 03:00:00"),
        ("us/pacific", "2020-07-01 03:00:00"),
        ("+20:00", "2020-06-30 14:00:00"),
        ("5", "2020-07-01 05:00:00"),
        ("utc+3", "2020-07-01 07:00:00"),
    ],
)
def test_at_time_zone_takes_abbreviations(sql: SqlSession, zone: str, shown: str) -> None:
    assert value(sql, f"SELECT (timestamptz '2020-07-01 10:00+00' AT TIME ZONE '{zone}')::text") == shown


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("2020-01-01 10:00 IST", 8),
        ("2020-01-01 10:00 us/pacific", 18),
        ("2020-01-01 10:00 America/Port_of_Spain", 14),
        ("2020-01-01 10:00 Etc/GMT+3", 13),
        ("2020-01-01 10:00 msk", 7),
        ("2020-01-01 10:00", 9),
        ("2020-01-01 10:00Z", 10),
        ("Jan 1 2020 -05", 5),
    ],
)
def test_a_zone_in_a_text_is_obeyed(sql: SqlSession, text: str, shown: int) -> None:
    """In hours of UTC."""
    sql.execute("SET TIME ZONE 'Europe/Berlin'")
    right = datetime.datetime(2020, 1, 1, shown, tzinfo=datetime.UTC)
    assert value(sql, f"SELECT '{text}'::timestamptz") == value(sql, "SELECT $1::timestamptz", text) == right


def test_texts_without_a_zone_are_of_the_session(sql: SqlSession) -> None:
    """Also where the same statement has been planned for another zone."""
    for zone, hour in (("Europe/Berlin", 8), ("UTC", 10), ("Asia/Tokyo", 1), ("Europe/Berlin", 8)):
        sql.execute(f"SET TIME ZONE '{zone}'")
        right = datetime.datetime(2020, 7, 1, hour, tzinfo=datetime.UTC)
        for _ in range(3):  # the general path, then shorter ones
            assert value(sql, "SELECT timestamptz '2020-07-01 10:00'") == right
            sql.execute("INSERT INTO m VALUES (1, '2020-07-01 10:00')")
            assert value(sql, "SELECT at FROM m WHERE id = 1") == right
            assert value(sql, "SELECT count(*) FROM m WHERE at = '2020-07-01 10:00'") == 1
            assert value(sql, "SELECT count(*) FROM m WHERE at > timestamptz '2020-07-01 09:59'") == 1
            assert value(sql, "SELECT '{2020-07-01 10:00}'::timestamptz[]") == [right]
            sql.execute("DELETE FROM m")
    sql.execute("BEGIN; SET LOCAL TIME ZONE 'Asia/Tokyo'")
    assert value(sql, "SELECT timestamptz '2020-07-01 10:00'").hour == 1
    sql.execute("ROLLBACK")
    assert value(sql, "SELECT timestamptz '2020-07-01 10:00'").hour == 8


def test_a_view_keeps_the_zone_of_its_maker(sql: SqlSession) -> None:
    sql.execute("SET TIME ZONE 'Asia/Tokyo'; CREATE VIEW v AS SELECT timestamptz '2020-07-01 10:00' AS at")
    sql.execute("SET TIME ZONE 'UTC'")
    assert value(sql, "SELECT at FROM v").hour == 1
    sql.execute("DROP VIEW v")


@pytest.mark.parametrize("text", ["'now'::timestamptz", "timestamp 'now'", "'{now}'::timestamptz[]", "time 'now'"])
def test_the_literal_now_is_evaluated_again_for_each_statement(sql: SqlSession, text: str) -> None:
    assert value(sql, f"SELECT {text}") < value(sql, f"SELECT {text}") < value(sql, f"SELECT {text}")


@pytest.mark.slow
def test_the_catalog_lists_zones_and_abbreviations(sql: SqlSession) -> None:
    found = sql.execute(
        "SELECT name, abbrev, utc_offset::text, is_dst FROM pg_timezone_names "
        "WHERE name IN ('Asia/Tokyo', 'UTC') ORDER BY name"
    ).fetchall()
    assert found == [("Asia/Tokyo", "JST", "09:00:00", False), ("UTC", "UTC", "00:00:00", False)]
    assert value(sql, "SELECT count(*) FROM pg_timezone_names") == len(names()) > 400
    assert sql.execute("SELECT * FROM pg_timezone_abbrevs WHERE abbrev IN ('NPT', 'EDT') ORDER BY 1").dicts() == [
        {"abbrev": name, "utc_offset": value(sql, f"SELECT interval '{text}'"), "is_dst": is_summer}
        for name, text, is_summer in (("EDT", "-4 hours", True), ("NPT", "5:45", False))
    ]
    assert len(abbreviations()) == 196 and all(map(zone_named, names()))
