"""An array variable grows without being copied, and no other holder of the array sees that."""

import tracemalloc
from collections.abc import Iterator

import pytest

import phantomdb

CHANGES = ["a := a || 3", "a := array_append(a, 3)", "a := a || ARRAY[3]", "a[cardinality(a) + 1] := 3"]


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        yield database


@pytest.mark.parametrize("change", CHANGES)
def test_the_array_is_not_copied(db: phantomdb.Database, change: str) -> None:
    db.sql(f"""CREATE FUNCTION f(size int) RETURNS int LANGUAGE plpgsql AS $$
        DECLARE a int[] := array_fill(0, ARRAY[size]); BEGIN {change}; {change}; RETURN cardinality(a); END $$""")
    assert db.sql("SELECT f(?)", [1]).scalar() == 3
    tracemalloc.start()
    try:
        assert db.sql("SELECT f(?)", [1_000_000]).scalar() == 1_000_002
        assert tracemalloc.get_traced_memory()[1] < 12_000_000  # one list has 8 MB
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("change", CHANGES)
def test_others_keep_the_array_as_it_was(db: phantomdb.Database, change: str) -> None:
    db.sql(f"""CREATE FUNCTION f(a int[]) RETURNS SETOF int[] LANGUAGE plpgsql AS $$ DECLARE b int[]; n int; BEGIN
        {change}; b := a; {change}; RETURN NEXT a; {change}; RETURN NEXT b;
        a := '{{2}}'; {change}; FOREACH n IN ARRAY a LOOP {change}; EXIT WHEN cardinality(a) > 9; END LOOP;
        RETURN NEXT a; END $$""")
    given = [1]
    for _ in range(3):
        assert db.sql("SELECT f(?::int[])", [given]).fetchall() == [([1, 3, 3],), ([1, 3],), ([2, 3, 3, 3],)]
    assert given == [1]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("type_", "body", "text"),
    [
        ("int[]", "a := a || NULL::int[]", None),
        ("int[]", "a := a || NULL::int; a[4] := 4; a[2] := 2; a := a || a", "{NULL,2,NULL,4,NULL,2,NULL,4}"),
        ("int[]", "a[1] := 1; a := a || 1 / 0", "{1}"),
        ("int[]", "a[1] := 1; a[NULL] := 2", "{1}"),
        ("int[]", "a[1] := 1; a := a || 9999999999", "{1}"),
        ("varchar(2)[]", "a[1] := 'ab'; a := array_append(a, 'abc')", "{ab}"),
        ("numeric(3, 1)[]", "a[1] := 1.26; a := a || 2.26", "{1.3,2.3}"),
        ("short", "a := a || 1; a := a || 2", "{1}"),
        ("pair[]", "a := a || (1, 2)::pair; a[2] := (3, 4); a[1].y := 5", '{"(1,5)","(3,4)"}'),
        ("jsonb[]", "a := a || '[1]'::jsonb; a[2] := 'null'", '{[1],"null"}'),
    ],
)
def test_a_change_is_made_whole_or_not_at_all(db: phantomdb.Database, type_: str, body: str, text: str | None) -> None:
    db.sql(f"""CREATE DOMAIN short AS int[] CHECK (cardinality(VALUE) < 2); CREATE TYPE pair AS (x int, y int);
        CREATE FUNCTION f() RETURNS text LANGUAGE plpgsql AS $$
        DECLARE a {type_}; BEGIN {body}; RETURN a; EXCEPTION WHEN others THEN RETURN a; END $$""")
    assert db.sql("SELECT f()").scalar() == text
