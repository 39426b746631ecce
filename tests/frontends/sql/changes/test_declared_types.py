"""Only a declared length or precision rounds or refuses a value. The expected values are PostgreSQL 15's."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb

MOMENT = "2024-01-01 10:00:00.6"


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as db:
        db.sql("""CREATE DOMAIN tenths AS numeric(9, 1) CHECK (VALUE > 0);
            CREATE TABLE line (price numeric(8, 2), count bigint, code varchar(3), at timestamp(0));
            INSERT INTO line VALUES (100, 3, 'ab', '2024-01-01');
            CREATE VIEW net AS SELECT price * count AS x, price FROM line""")
        yield db


def assigned(db: phantomdb.Database, reading: str, value: str) -> object:
    db.sql(f"""CREATE FUNCTION f() RETURNS text LANGUAGE plpgsql AS $$
        DECLARE r record; c refcursor; v net; n numeric(5, 1) := 1;
        BEGIN {reading}; r.x := '{value}'; RETURN r.x; END $$""")
    return db.sql("SELECT f()").scalar()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("output", "given", "stored"),
    [
        *[(one, "1.075", "1.075") for one in ("0.0", "price * count", "sum(count)", "price::numeric")],
        *[(one, "1.075", "1.08") for one in ("price", "max(price)::numeric(8, 2)", "coalesce(price, price)")],
        ("price::tenths", "1.075", "1.1"),
        ("unnest(ARRAY[1.5])", "1.075", "1.075"),
        ("array_agg(price)", "{1.075}", "{1.075}"),
        ("lag(code) OVER ()", "longer", "longer"),
        ("max(at)", MOMENT, MOMENT),
        ("at", MOMENT, "2024-01-01 10:00:01"),
    ],
)
def test_a_field_and_a_new_column_round_only_as_declared(
    db: phantomdb.Database, output: str, given: str, stored: str
) -> None:
    assert assigned(db, f"SELECT {output} AS x INTO r FROM line", given) == stored
    db.sql(f"CREATE TABLE made AS SELECT {output} AS x FROM line")
    assert db.sql(f"INSERT INTO made VALUES ('{given}') RETURNING x::text").scalar() == stored


@pytest.mark.slow
@pytest.mark.parametrize(
    ("reading", "stored"),
    [
        ("FOR r IN SELECT * FROM net LOOP END LOOP", "1.075"),
        ("SELECT * INTO v FROM net; r := v", "1.075"),
        ("EXECUTE 'SELECT $1 AS x' INTO r USING 1.5", "1.075"),
        ("FOR i IN 1..5 LOOP EXECUTE 'SELECT x FROM net WHERE x > ' || i INTO r; END LOOP", "1.075"),
        ("FOR i IN 1..5 LOOP EXECUTE 'SELECT price::numeric x FROM net WHERE x > ' || i INTO r; END LOOP", "1.075"),
        ("OPEN c FOR SELECT 0.0 AS x; FETCH c INTO r", "1.075"),
        ("OPEN c FOR SELECT price AS x FROM line; FETCH c INTO r", "1.08"),
        ("UPDATE line SET count = 4 RETURNING price * count AS x INTO r", "1.075"),
        ("WITH u AS (DELETE FROM line RETURNING -price AS x) SELECT * INTO r FROM u", "1.075"),
        ("r := (SELECT s FROM (SELECT 0.0 AS x) s)", "1.075"),
        ("SELECT n AS x INTO r", "1.1"),
    ],
)
def test_every_way_into_a_record_gives_declared_types(db: phantomdb.Database, reading: str, stored: str) -> None:
    assert assigned(db, reading, "1.075") == stored


def test_the_computed_column_of_a_view_takes_any_digits(db: phantomdb.Database) -> None:
    db.sql("""CREATE TABLE log (LIKE net);
        CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO log SELECT NEW.*; RETURN NEW; END';
        CREATE TRIGGER note INSTEAD OF INSERT ON net FOR EACH ROW EXECUTE FUNCTION f();
        INSERT INTO net VALUES (1.075, 1.075)""")
    assert db.sql("SELECT log::text FROM log").scalar() == "(1.075,1.08)"


def test_later_rounds_of_a_recursion_keep_their_digits(db: phantomdb.Database) -> None:
    rounds = "SELECT ARRAY[1.0], max(at), 1 FROM line UNION ALL SELECT a || 1.055, t + '0.4s', 2 FROM r WHERE n = 1"
    found = db.sql(f"WITH RECURSIVE r (a, t, n) AS ({rounds}) SELECT a::text, t::text FROM r WHERE n = 2")
    assert found.fetchall() == [("{1.0,1.055}", "2024-01-01 00:00:00.4")]


def test_any_does_not_fit_a_constant_to_the_column(db: phantomdb.Database) -> None:
    tests = "price = ANY ('{100.001}'), '100.001' = ANY (ARRAY[price]), code = ANY ('{longer}')"
    assert db.sql(f"SELECT {tests} FROM line").fetchall() == [(False, False, False)]
