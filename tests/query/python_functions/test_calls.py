"""Python functions in queries: types, NULL, errors, both executors, aggregates, tables and batches."""

from __future__ import annotations

import datetime
import itertools
import math
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from decimal import Decimal
from typing import Annotated, Any, NamedTuple
from uuid import UUID

import pyarrow as pa
import pyarrow.compute as pc
import pytest

import phantomdb
from phantomdb import errors

LARGE = 20_000


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql("CREATE TABLE item (id int PRIMARY KEY, name text, price numeric(6,2))")
        database.sql("INSERT INTO item VALUES (1, 'apple', 0.50), (2, 'pear', 1.25), (3, NULL, NULL)")
        yield database


@pytest.fixture
def large(db: phantomdb.Database) -> phantomdb.Database:
    db.sql(f"CREATE TABLE number AS SELECT n::bigint, 0.0::float8 AS half FROM generate_series(1, {LARGE}) AS n")
    return db


def shout(text: str, times: int = 1, mark: str = "!") -> str:
    return text.upper() + mark * times


def column(db: phantomdb.Database, text: str) -> list[Any]:
    return [row[0] for row in db.sql(text)]


@pytest.mark.parametrize("executor", ["row", "vector"])
@pytest.mark.parametrize("volatility", ["volatile", "stable", "immutable"])
def test_a_function_gets_values_and_skips_null(db, executor, volatility):
    db.create_function("Shout", shout, volatility=volatility)
    db.sql(f"SET phantomdb.executor = '{executor}'")
    result = db.sql("SELECT shout(name), shout(name, id) FROM item ORDER BY id")
    assert result.fetchall() == [("APPLE!", "APPLE!"), ("PEAR!", "PEAR!!"), (None, None)]
    assert result.names == ("shout", "shout")


def test_either_executor_calls_the_functions_that_suit_the_other(db):
    db.create_function("shout", shout, volatility="stable")
    db.create_function("halved", lambda ids: pc.divide(ids, 2), parameters=[int], returns=int, batches=True)
    assert db.sql("SELECT regr_avgy(DISTINCT length(shout(name)), id) FROM item").scalar() == 5.5
    assert db.sql("SELECT shout(name), halved(id) FROM item WHERE id = 2").fetchall() == [("PEAR!", 1)]


def test_arguments_may_be_named_and_defaults_fill_the_gaps(db):
    db.create_function("shout", shout)
    assert db.sql("SELECT shout(mark => '?', text => ?)", ["a"]).scalar() == "A?"
    for wrong in ("shout(times => 2)", "shout('a', loud => 1)", "shout('a', text => 'b')", "shout()", "shout(1)"):
        with pytest.raises(errors.UndefinedFunction, match="shout"):
            db.sql(f"SELECT {wrong}")


def test_a_parameter_that_allows_none_gets_null(db):
    def label(name: str | None, number: int) -> str:
        return f"{name} {number}"

    db.create_function("label", label)
    assert db.sql("SELECT label(NULL, 1), label('a', NULL)").fetchall() == [("None 1", None)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("annotation", "value", "type_"),
    [
        (bool, True, "boolean"),
        (int, 1 << 40, "bigint"),
        (float, 1.5, "double precision"),
        (Decimal, Decimal("1.10"), "numeric"),
        (bytes, b"\0a", "bytea"),
        (datetime.date, datetime.date(2024, 2, 29), "date"),
        (datetime.time, datetime.time(1, 2), "time without time zone"),
        (datetime.datetime, datetime.datetime(2024, 1, 1, 3), "timestamp without time zone"),
        (
            Annotated[datetime.datetime, "timestamptz"],
            datetime.datetime(2024, 1, 1, tzinfo=datetime.UTC),
            "timestamp with time zone",
        ),
        (datetime.timedelta, datetime.timedelta(days=1, seconds=2), "interval"),
        (UUID, UUID(int=7), "uuid"),
        (dict[str, Any], {"a": [1, None]}, "jsonb"),
        (list[int], [1, None, 3], "bigint[]"),
        ("integer", 5, "integer"),
    ],
)
def test_each_type_goes_in_and_comes_back(db, annotation, value, type_):
    seen = []
    db.create_function("same", lambda given: seen.append(given) or given, parameters=[annotation], returns=annotation)
    result = db.sql("SELECT same($1), same($1) = $1", [value])
    assert (str(result.types[0]), result.fetchone()[1]) == (type_, True)
    assert seen[0] == value and type(seen[0]) is type(value)


def test_a_function_without_annotations_takes_and_gives_any_value(db):
    db.create_function("twice", lambda value: None if value is None else value * 2)
    db.create_function("hypot", math.hypot, returns=float)
    assert db.sql("SELECT twice(id), twice(name), hypot(3, 4) FROM item WHERE twice(id) = 4").fetchall() == [
        (4, "pearpear", 5.0)
    ]
    assert db.sql("SELECT twice(1) + 1, twice(0.25::float8) + 1, upper(twice('a'))").fetchall() == [(3, 1.5, "AA")]
    assert db.sql("SELECT sum(twice(id)), max(twice(name)) FROM item").fetchall() == [(12, "pearpear")]


@pytest.mark.parametrize(
    ("returns", "value"),
    [(int, "1"), (int, 1.5), (str, 1), (bool, 1), (list[int], ["a"]), (Any, object()), (dict, {"a": object()})],
)
def test_a_result_of_another_type_is_refused(db, returns, value):
    db.create_function("wrong", lambda: value, returns=returns)
    with pytest.raises(errors.DatatypeMismatch, match="wrong must return"):
        db.sql("SELECT wrong()")


def test_a_result_out_of_range_is_refused(db):
    db.create_function("huge", lambda: 1 << 63, returns=int)
    with pytest.raises(errors.NumericValueOutOfRange):
        db.sql("SELECT huge()")


@pytest.mark.parametrize("executor", ["row", "vector"])
def test_an_exception_fails_the_statement_and_is_its_cause(db, executor):
    db.create_function("inverse", lambda n: 1 / (n - 2), parameters=[int], returns=float, volatility="immutable")
    db.sql(f"SET phantomdb.executor = '{executor}'")
    with pytest.raises(errors.PythonFunctionFailed, match="inverse raised ZeroDivisionError") as caught:
        db.sql("UPDATE item SET price = inverse(id)")
    assert isinstance(caught.value.__cause__, ZeroDivisionError)
    assert column(db, "SELECT price FROM item ORDER BY id") == [Decimal("0.50"), Decimal("1.25"), None]


def test_a_volatile_function_is_called_once_for_each_row_in_the_calling_thread(large):
    counter, threads = itertools.count(1), set()
    large.create_function("tick", lambda: threads.add(threading.get_ident()) or next(counter), returns=int)
    for run in range(3):
        assert large.sql("SELECT max(tick()) FROM number").scalar() == (run + 1) * LARGE
    assert [large.sql("SELECT tick()").scalar() for _ in range(3)] == [3 * LARGE + n for n in (1, 2, 3)]
    assert threads == {threading.get_ident()}


@pytest.mark.slow
def test_a_timeout_ends_a_statement_between_calls(large):
    large.create_function("slow", lambda n: sum(range(100_000)), returns=int)
    large.sql("SET statement_timeout = 20")
    with pytest.raises(errors.StatementTimeout):
        large.sql("SELECT max(slow(n)) FROM number")


def test_cached_plans_of_all_sessions_follow_each_registration(db):
    db.sql("CREATE FUNCTION wrapped() RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN md5('a'); END $$")
    other = db.session()

    def answers() -> set[Any]:
        return {one.sql(text).scalar() for one in (db, other) * 3 for text in ("SELECT md5('a')", "SELECT wrapped()")}

    built_in = answers()
    db.create_function("md5", lambda text: "mine", parameters=[str], returns=str)
    assert answers() == {"mine"}
    assert db.sql("SELECT pg_catalog.md5('a')").scalar() in built_in
    db.create_function("md5", lambda text: 7, parameters=[str], returns=int)
    assert answers() == {7, "7"}
    db.remove_function("md5")
    assert answers() == built_in


def test_functions_belong_to_one_database_and_its_copies(db):
    db.create_function("which", lambda: "first", returns=str)
    with phantomdb.open(":memory:") as second, db.copy() as copy:
        with pytest.raises(errors.UndefinedFunction):
            second.sql("SELECT which()")
        second.create_function("which", lambda: "second", returns=str)
        assert [one.sql("SELECT which()").scalar() for one in (db, second, copy)] == ["first", "second", "first"]


def test_a_function_reads_in_its_statement_and_cannot_write_or_commit(db):
    db.create_function("run", lambda text: db.sql(text).scalar(), parameters=[str], returns=int)
    db.sql("BEGIN; DELETE FROM item WHERE id = 3")
    assert column(db, "SELECT run('SELECT count(*) FROM item') FROM item") == [2, 2]
    db.sql("ROLLBACK")
    for _ in range(3):
        db.sql("INSERT INTO item VALUES (9)")
        db.sql("DELETE FROM item WHERE id = 9")
    with pytest.raises(errors.FeatureNotSupported, match="may read the database, but not change it"):
        db.sql("SELECT run('INSERT INTO item VALUES (9)')")
    with pytest.raises(errors.InvalidTransactionState):
        db.sql("SELECT run('COMMIT')")
    assert db.sql("SELECT count(*) FROM item").scalar() == 3


@pytest.mark.slow
def test_endless_recursion_through_sql_is_an_error(db):
    db.create_function("again", lambda: db.sql("SELECT again()").scalar(), returns=int)
    with pytest.raises(errors.QueryError):
        db.sql("SELECT again()")
    assert db.sql("SELECT 1").scalar() == 1


def test_calls_through_sql_nest_a_thousand_deep(db):
    db.create_function("down", lambda n: n and 1 + db.sql("SELECT down(?)", [n - 1]).scalar(), returns=int)
    assert db.sql("SELECT down(1000)").scalar() == 1000


def test_a_function_below_deep_routines_sees_the_transaction_of_its_statement(db):
    db.create_function("seen", lambda: db.sql("SELECT count(*) FROM item").scalar(), returns=int)
    db.sql("""CREATE FUNCTION down(n integer) RETURNS bigint LANGUAGE plpgsql AS $$ BEGIN
                  IF n > 0 THEN RETURN down(n - 1); END IF;
                  DELETE FROM item WHERE id = 1;
                  RETURN seen();
              END $$""")
    assert db.sql("SELECT down(200)").scalar() == 2


def test_calls_through_sql_count_against_the_limit_of_nesting(db, monkeypatch):
    monkeypatch.setattr("phantomdb.query.state.call_stack.MAX_DEPTH", 4)
    db.create_function("down", lambda n: n and db.sql("SELECT down(?)", [n - 1]).scalar(), returns=int)
    assert db.sql("SELECT down(3)").scalar() == 0
    with pytest.raises(errors.StatementTooComplex, match="nested 4 deep"):
        db.sql("SELECT down(4)")


async def awaited() -> int:
    return 1


def of_a_set(values: set[int]) -> int:
    return len(values)


@pytest.mark.parametrize(
    ("name", "function", "options", "message"),
    [
        ("a b", shout, {}, "identifier"),
        ("f", 1, {}, "a function is expected"),
        ("f", awaited, {}, "async"),
        ("f", of_a_set, {}, "no type for"),
        ("f", shout, {"volatility": "pure"}, "volatility"),
        ("f", shout, {"version": "1"}, "immutable"),
        ("f", lambda a: a, {"batches": True}, "needs types"),
        ("f", lambda *, a: a, {}, "keyword-only"),
    ],
)
def test_what_sql_cannot_call_is_refused_at_once(db, name, function, options, message):
    with pytest.raises(errors.InvalidArgument, match=message):
        db.create_function(name, function, **options)


# -------------------------------------------------------------------- aggregates


class Joined:
    def __init__(self) -> None:
        self.parts: list[str] = []

    def step(self, part: str) -> None:
        self.parts.append(part)

    def finalize(self) -> str:
        return "+".join(self.parts)


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("joined(name ORDER BY id DESC) FROM item", ["pear+apple"]),
        ("joined(name) FROM item WHERE false", [""]),
        ("joined(DISTINCT 'a') FROM item", ["a"]),
        ("joined(name) FILTER (WHERE id > 1) FROM item", ["pear"]),
        ("joined(name) FROM item GROUP BY id % 2 HAVING joined(name) <> '' ORDER BY 1", ["apple", "pear"]),
        ("joined(name) OVER (ORDER BY id) FROM item ORDER BY id", ["apple", "apple+pear", "apple+pear"]),
        (
            "joined(name ORDER BY id) FROM item WHERE id < 3 GROUP BY ROLLUP (id) ORDER BY id",
            ["apple", "pear", "apple+pear"],
        ),
    ],
)
def test_an_aggregate_has_all_clauses_of_a_built_in_one(db, query, expected):
    db.create_aggregate("joined", Joined)
    assert column(db, f"SELECT {query}") == expected


def test_an_aggregate_is_refused_where_built_in_ones_are(db):
    db.create_aggregate("joined", Joined)
    for text in ("SELECT 1 FROM item WHERE joined(name) = ''", "SELECT id, joined(name) FROM item"):
        with pytest.raises(errors.GroupingError):
            db.sql(text)


def test_a_window_over_a_whole_partition_is_computed_once(large):
    class Count:
        steps = 0

        def step(self, _number: int) -> None:
            Count.steps += 1

        def finalize(self) -> int:
            return Count.steps

    large.create_aggregate("steps", Count)
    assert set(column(large, "SELECT steps(n) OVER () FROM number WHERE n <= 100")) == {100}


# -------------------------------------------------------------------- tables


class Letter(NamedTuple):
    position: int
    letter: str


@dataclass
class Pair:
    low: int
    high: float | None


def letters(text: str) -> Iterator[Letter]:
    return itertools.starmap(Letter, enumerate(text, 1))


def test_a_table_function_is_joined_to_each_row(db):
    db.create_function("letters", letters)
    text = "SELECT id, position, letter FROM item, letters(name) WHERE letter = 'p' ORDER BY 1, 2"
    assert db.sql(text).fetchall() == [(1, 2, "p"), (1, 3, "p"), (2, 1, "p")]
    assert db.sql("SELECT * FROM letters('ab') WITH ORDINALITY").fetchall() == [(1, "a", 1), (2, "b", 2)]
    assert column(db, "SELECT (letters('ab')).letter") == ["a", "b"]


def test_an_endless_generator_ends_with_the_limit_and_is_called_once_in_a_join(db):
    calls = []

    def naturals(last: int | None = None) -> Iterator[int]:
        calls.append(last)
        yield from itertools.islice(itertools.count(1), last)

    db.create_function("naturals", naturals)
    assert column(db, "SELECT n FROM naturals() AS n LIMIT 3") == [1, 2, 3]
    assert db.sql("SELECT count(*) FROM item, naturals(2)").scalar() == 6
    assert calls == [None, 2]


def test_rows_may_be_objects_dicts_tuples_or_arrow(db):
    def pairs() -> Iterator[Pair]:
        yield from (Pair(1, None), {"high": 2, "low": 2}, (3, 3.5), pa.table({"low": [4], "high": [4.5]}))

    db.create_function("pairs", pairs)
    db.create_function("whole", lambda: pa.table({"a": [1, 2]}), returns={"a": int})
    db.create_function("short", lambda: [(1,)], returns={"a": int, "b": int})
    assert db.sql("SELECT low, high FROM pairs()").fetchall() == [(1, None), (2, 2.0), (3, 3.5), (4, 4.5)]
    assert column(db, "SELECT a FROM whole()") == [1, 2]
    with pytest.raises(errors.DatatypeMismatch, match=r"must yield rows of \(a, b\)"):
        db.sql("SELECT * FROM short()")


# -------------------------------------------------------------------- batches


@pytest.mark.slow
def test_a_function_over_batches_gets_many_rows_at_a_time(large):
    sizes = []

    def halved(numbers: pa.DoubleArray) -> pa.DoubleArray:
        sizes.append(len(numbers))
        return pc.divide(numbers, 2)

    large.create_function("halved", halved)
    assert large.sql("SELECT halved(3), halved(NULL)").fetchall() == [(1.5, None)]
    for text in ("SELECT sum(halved(n)) FROM number", "UPDATE number SET half = halved(n)"):
        sizes.clear()
        large.sql(text).fetchall()
        assert sum(sizes) == LARGE and len(sizes) < 50
    assert large.sql("SELECT sum(half) FROM number").scalar() == LARGE * (LARGE + 1) / 4
    with large.transaction() as txn:
        txn.sql("DELETE FROM number WHERE n > 1000")
        assert txn.sql("SELECT max(halved(n)) FROM number").scalar() == 500


@pytest.mark.slow
@pytest.mark.parametrize("executor", ["row", "vector"])
@pytest.mark.parametrize(("returned", "message"), [([], "0 values"), (["a"], "array of bigint"), ([0.5], "array of")])
def test_a_wrong_batch_is_refused(db, executor, returned, message):
    db.create_function("f", lambda ids: returned * len(ids), parameters=[int], returns=int, batches=True)
    db.sql(f"SET phantomdb.executor = '{executor}'")
    with pytest.raises(errors.DatatypeMismatch, match=message):
        db.sql("SELECT f(id) FROM item").fetchall()


def test_an_aggregate_takes_batches(large):
    class Total:
        total = 0

        def step(self, numbers: pa.Int64Array) -> None:
            self.total += pc.sum(numbers).as_py()

        def finalize(self) -> int:
            return self.total

    large.create_aggregate("total", Total)
    assert large.sql("SELECT total(n) FROM number").scalar() == LARGE * (LARGE + 1) // 2


# -------------------------------------------------------------------- dicts and lists are not shared


def grown(value: Any) -> int:
    """Changes a list, or the list in a dict."""
    items = value["a"] if isinstance(value, dict) else value
    items.append(0)
    return len(items)


@pytest.mark.parametrize("executor", ["row", "vector"])
@pytest.mark.parametrize("constant", ["""'{"a": [7]}'::jsonb""", "ARRAY[7]"])
def test_a_changed_argument_reaches_neither_other_rows_nor_the_next_run(db, executor, constant):
    db.create_function("grown", grown)
    db.sql(f"SET phantomdb.executor = '{executor}'")
    for _ in range(2):
        assert column(db, f"SELECT grown({constant}) FROM item") == [2, 2, 2]


def test_a_changed_argument_is_not_stored(db):
    db.create_function("grown", grown, volatility="immutable")
    db.sql("CREATE TABLE note (body jsonb, tags int[] CHECK (grown(tags) > 0)); CREATE INDEX ON note (grown(body))")
    db.sql("""INSERT INTO note VALUES ('{"a": [7]}', '{7}')""")
    assert db.sql("SELECT grown(body), grown(body), body, tags FROM note").fetchall() == [(2, 2, {"a": [7]}, [7])]
    assert db.verify()["index_entries"] == 1


def test_a_function_may_change_a_result_that_it_has_kept(db):
    state: dict[str, list[int]] = {"ids": []}

    def seen(number: int) -> dict[str, list[int]]:
        state["ids"].append(number)
        return state

    db.create_function("seen", seen)
    assert column(db, "SELECT seen(id) FROM item WHERE id < 3") == [{"ids": [1]}, {"ids": [1, 2]}]


@pytest.mark.parametrize("name, shown", [("int", "integer"), ("int2", "smallint"), ("float4", "real")])
def test_short_names_of_types_are_known(db, name, shown):
    db.create_function("one", lambda: 1, returns=Annotated[int, name])
    assert db.sql("SELECT pg_typeof(one())::text").scalar() == shown
