"""Transactions that meet a conflict are repeated where nobody can tell, and only there."""

from __future__ import annotations

import io
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from typing import Any

import pytest
import sqlalchemy as sa
from sqlalchemy.dialects import registry

from phantomdb import dbapi
from tests.support.server.served import shared_database

registry.register("phantomdb", "phantomdb.sqlalchemy", "PhantomDialect")  # the entry point needs an installation

Pair = tuple[dbapi.Connection, dbapi.Connection]


@pytest.fixture(params=["embedded", "shared"])
def pair(request: pytest.FixtureRequest) -> Iterator[Pair]:
    """Two connections to a table with the rows (1, 0) and (2, 0); the first one repeats its transactions."""
    with nullcontext(":memory:repetition") if request.param == "embedded" else shared_database() as url:
        one, two = dbapi.connect(url), dbapi.connect(url)
        one.execute("CREATE TABLE item (id integer PRIMARY KEY, n integer)")
        one.execute("INSERT INTO item VALUES (1, 0), (2, 0)")
        one.commit()
        one._repeat_conflicts()
        yield one, two
        one.close()
        two.close()


def change(connection: dbapi.Connection) -> None:
    """What the other one has in its way."""
    connection.execute("UPDATE item SET n = n + 10 WHERE id = 1")
    connection.commit()


def rows(connection: dbapi.Connection) -> list[Any]:
    connection.rollback()
    return connection.execute("SELECT * FROM item ORDER BY id").fetchall()


BUMP = "UPDATE item SET n = n + 1 WHERE id = 1"


@pytest.mark.parametrize(
    "statements",
    [
        [BUMP],
        [f"/* traced */ {BUMP}", "(SELECT 1) UNION (SELECT 1)"],
        ["SELECT id FROM item WHERE id = 1", BUMP],
        ["SAVEPOINT a", BUMP, "ROLLBACK TO a", BUMP, "RELEASE a"],
        ["INSERT INTO item VALUES (3, 0)", BUMP, "DELETE FROM item WHERE id = 3"],
    ],
)
def test_a_conflicting_transaction_with_unchanged_results_is_repeated(pair: Pair, statements: list[str]) -> None:
    one, two = pair
    for statement in statements:
        one.execute(statement).fetchall() if statement.startswith("SELECT") else one.execute(statement)
    change(two)
    one.commit()
    assert rows(one) == [(1, 11), (2, 0)]


def test_many_rows_of_parameters_are_repeated(pair: Pair) -> None:
    one, two = pair
    one.executemany("UPDATE item SET n = n + ? WHERE id = ?", [(1, 1), (2, 2)])
    change(two)
    one.commit()
    assert rows(one) == [(1, 11), (2, 2)]


@pytest.mark.parametrize(
    "statement",
    [
        "SELECT n FROM item WHERE id = 1",
        "UPDATE item SET n = n + 1 WHERE id = 1 RETURNING n",
        "SELECT sum(n) FROM item",
        "UPDATE item SET n = 5 WHERE n < 10",
        "CREATE TABLE other (id integer)",
        "SELECT 1; CREATE TABLE other (id integer)",
    ],
)
def test_a_transaction_whose_results_would_differ_conflicts_instead_of_repeating(pair: Pair, statement: str) -> None:
    """Nothing is lost: it would be, if the number that the program has computed were written."""
    one, two = pair
    one.execute(statement)
    one.execute("UPDATE item SET n = 1 WHERE id = 1")
    change(two)
    with pytest.raises(dbapi.OperationalError) as caught:
        one.commit()
    assert caught.value.sqlstate == "40001" and not one.in_transaction
    assert rows(one) == [(1, 10), (2, 0)]


def test_a_copy_that_meets_a_conflict_is_not_repeated_with_the_rest_of_its_file(pair: Pair) -> None:
    one, two = pair
    one.execute("""CREATE FUNCTION lock_first() RETURNS trigger LANGUAGE plpgsql AS
        $$ BEGIN PERFORM FROM item WHERE id = 1 FOR UPDATE; RETURN NEW; END $$""")
    one.execute("CREATE TRIGGER locking BEFORE INSERT ON item FOR EACH ROW EXECUTE FUNCTION lock_first()")
    one.commit()
    one.execute(BUMP)
    change(two)
    with pytest.raises(dbapi.OperationalError) as caught:
        one.execute("COPY item FROM ?", [io.BytesIO(b"3\t0\n")])
    assert caught.value.sqlstate == "40001"


def test_a_conflicting_transaction_is_not_repeated_by_default(pair: Pair) -> None:
    one, two = pair
    two.execute(BUMP)
    change(one)
    with pytest.raises(dbapi.OperationalError):
        two.commit()


def test_a_transaction_that_failed_with_an_error_is_not_repeated(pair: Pair) -> None:
    one, two = pair
    one.execute(BUMP)
    with pytest.raises(dbapi.IntegrityError):
        one.execute("INSERT INTO item VALUES (1, 1)")
    change(two)
    with pytest.raises(dbapi.InternalError):
        one.execute("SELECT 1")
    assert rows(one) == [(1, 10), (2, 0)]


def test_after_a_conflict_the_program_has_to_roll_back(pair: Pair) -> None:
    one, two = pair
    one.execute("SELECT n FROM item WHERE id = 1")
    change(two)
    with pytest.raises(dbapi.OperationalError):  # it locks, and so meets the conflict before the end
        one.execute("SELECT n FROM item WHERE id = 1 FOR UPDATE")
        one.execute("UPDATE item SET n = 1 WHERE id = 1")
        one.commit()
    one.rollback()
    assert one.execute("SELECT n FROM item WHERE id = 1").fetchone() == (10,)


@pytest.mark.slow
@pytest.mark.parametrize("is_shared", [False, True])
def test_engines_count_right_with_many_threads(is_shared: bool) -> None:
    with shared_database() if is_shared else nullcontext("phantomdb:///:memory:") as url:
        count_with_threads(url)


def count_with_threads(url: str) -> None:
    engine = sa.create_engine(url, pool_size=6)
    item = sa.Table("item", sa.MetaData(), sa.Column("id", sa.Integer, primary_key=True), sa.Column("n", sa.Integer))
    item.metadata.create_all(engine)
    with engine.begin() as connection:
        connection.execute(item.insert().values(id=1, n=0))

    def count(_number: int) -> None:
        with engine.begin() as connection:
            connection.execute(item.update().values(n=item.c.n + 1))

    with ThreadPoolExecutor(6) as threads:
        list(threads.map(count, range(60)))
    with engine.connect() as connection:
        assert connection.scalar(sa.select(item.c.n)) == 60
    engine.dispose()


@pytest.mark.parametrize(
    ("call", "left"), [("pg_advisory_lock", 3), ("pg_advisory_unlock", 1), ("pg_advisory_xact_lock", 2), ("abs", 2)]
)
def test_a_lock_that_a_function_takes_or_releases_is_not_replayed(pair: Pair, call: str, left: int) -> None:
    one, two = pair
    one.execute(f"CREATE FUNCTION hidden() RETURNS int LANGUAGE plpgsql AS 'BEGIN PERFORM {call}(7); RETURN 1; END'")
    one.execute("SELECT pg_advisory_lock(7), pg_advisory_lock(7)")
    one.commit()
    one.execute("SELECT hidden()")
    one.execute(BUMP)
    change(two)
    with nullcontext() if call == "abs" else pytest.raises(dbapi.OperationalError):  # an earlier lock is no obstacle
        one.commit()
    one.rollback()
    assert sum(one.execute("SELECT pg_advisory_unlock(7)").fetchall() == [(True,)] for _ in range(5)) == left


def test_a_replay_writes_the_values_that_the_parameters_had(pair: Pair) -> None:
    one, two = pair
    one.execute("CREATE TABLE kept (id int PRIMARY KEY, path text[], note jsonb, data bytea)")
    one.commit()
    one.execute(BUMP)
    path, note, data = [], {"seen": []}, bytearray(b"0")
    row = [0, path, note, memoryview(data)]
    for number in (1, 2):
        row[0], data[0] = number, number
        path.append(str(number))
        note["seen"].append(number)
        one.execute("INSERT INTO kept VALUES (?, ?, ?, ?)", row)
    one.executemany("UPDATE kept SET id = -id WHERE id = ?", [row := [2]])
    row[0] = 1
    change(two)
    one.commit()
    assert one.execute("SELECT * FROM kept ORDER BY id").fetchall() == [
        (-2, ["1", "2"], {"seen": [1, 2]}, b"\2"),
        (1, ["1"], {"seen": [1]}, b"\1"),
    ]


def test_a_result_that_the_program_has_changed_hides_no_conflict(pair: Pair) -> None:
    one, two = pair
    one.execute("CREATE TABLE tally AS SELECT 1 AS id, ARRAY[0] AS counts")
    one.commit()
    for connection in (one, two):
        (counts,) = connection.execute("SELECT counts FROM tally").fetchone()
        counts[0] += 1
        connection.execute("UPDATE tally SET counts = ?", [counts])
    two.commit()
    with pytest.raises(dbapi.OperationalError):
        one.commit()


def test_a_word_in_the_text_does_not_prevent_a_replay(pair: Pair) -> None:
    one, two = pair
    one.execute("UPDATE item AS security_advisory SET n = n + 1 WHERE id = 1")
    change(two)
    one.commit()
    assert rows(one) == [(1, 11), (2, 0)]
