"""A mutation in Python is one transaction: it is retried after a conflict, and its side effects wait for the commit."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any

import pytest

import phantomdb
from phantomdb import App, Context
from phantomdb.errors import TransactionClosed, UniqueViolation
from tests.support.graphql import codes_of, data_of
from tests.support.waiting import PATIENCE_S

ACT = "mutation { act }"


class Shop:
    """A database whose mutation `act` calls `body`. `sent` has the side effects."""

    def __init__(self) -> None:
        app = App()
        self.body: Callable[[Context], object] = self.buy
        self.sent: list[object] = []

        @app.mutation
        def act(context: Context) -> None:
            self.body(context)

        self.db = phantomdb.open(":memory:", app=app)
        self.db.sql("CREATE TABLE item (id integer PRIMARY KEY, sold integer); INSERT INTO item VALUES (1, 0)")

    def buy(self, context: Context, between: Callable[[], object] = bool) -> None:
        sold = context.sql("SELECT sold FROM item WHERE id = 1").scalar() + 1
        context.after_commit(self.sent.append, sold)
        between()
        context.sql("UPDATE item SET sold = ? WHERE id = 1", [sold])

    @property
    def sold(self) -> Any:
        with self.db.session() as session:
            return session.sql("SELECT sold FROM item WHERE id = 1").scalar()


@pytest.fixture
def shop() -> Iterator[Shop]:
    new = Shop()
    with new.db:
        yield new


def test_eight_mutations_of_one_row_all_succeed_and_none_runs_more_than_twice(shop: Shop) -> None:
    all_have_read, runs = threading.Barrier(8), []

    def meet() -> None:
        runs.append(threading.get_ident())
        if runs.count(threading.get_ident()) == 1:
            all_have_read.wait(PATIENCE_S)

    shop.body = lambda context: shop.buy(context, meet)
    with ThreadPoolExecutor(8) as pool:
        assert [result.errors for result in pool.map(shop.db.graphql, [ACT] * 8)] == [None] * 8
    assert (shop.sold, sorted(shop.sent), len(runs)) == (8, list(range(1, 9)), 15)


def test_quick_writers_do_not_starve_a_mutation(shop: Shop) -> None:
    runs = []
    with ThreadPoolExecutor(1) as pool:

        def overtake() -> None:
            runs.append(pool.submit(shop.db.sql, "UPDATE item SET sold = sold + 10"))
            with suppress(TimeoutError):
                runs[-1].result(PATIENCE_S if len(runs) == 1 else 0.05)

        shop.body = lambda context: shop.buy(context, overtake)
        assert data_of(shop.db, ACT) == {"act": True}
    assert (shop.sold, shop.sent, len(runs)) == (21, [11], 2)


def test_side_effects_see_the_commit_and_their_failure_is_only_logged(
    shop: Shop, caplog: pytest.LogCaptureFixture
) -> None:
    def body(context: Context) -> None:
        context.sql("UPDATE item SET sold = 5")
        context.after_commit(context.sql, "SELECT 1")
        context.after_commit(lambda: shop.sent.append((shop.sold, shop.db.sql("UPDATE item SET sold = 6").row_count)))

    shop.body = body
    assert data_of(shop.db, ACT) == {"act": True}
    assert (shop.sent, shop.sold) == ([(5, 1)], 6)
    assert caplog.records[0].exc_info[0] is TransactionClosed


@pytest.mark.parametrize("rest", ["insertItem(rows: {id: 1}) { id }", "insertItem(rows: {id: 2}) { id }"])
def test_a_request_that_fails_in_a_later_field_or_at_its_commit_has_no_side_effects(shop: Shop, rest: str) -> None:
    shop.db.sql("ALTER TABLE item ADD parent integer DEFAULT 1 REFERENCES item DEFERRABLE INITIALLY DEFERRED")
    shop.db.sql("ALTER TABLE item ALTER parent SET DEFAULT 9")
    assert shop.db.graphql(f"mutation {{ act {rest} }}").errors
    shop.db.sql("BEGIN; UPDATE item SET parent = 1; COMMIT")
    assert (shop.sold, shop.sent) == (0, [])


def test_a_function_may_catch_the_error_of_a_statement_and_undo_a_block(shop: Shop) -> None:
    def body(context: Context) -> None:
        with suppress(UniqueViolation):
            context.sql("INSERT INTO item VALUES (2, 0), (1, 0)")
        with suppress(KeyError), context.savepoint():
            shop.buy(context)
            raise KeyError
        shop.buy(context)

    shop.body = body
    assert data_of(shop.db, ACT) == {"act": True}
    assert (shop.db.sql("SELECT * FROM item").fetchall(), shop.sent) == ([(1, 1)], [1])


@pytest.mark.parametrize("text", ["COMMIT", "ROLLBACK", "SELECT 1; COMMIT", "DO $$ BEGIN COMMIT; END $$"])
def test_a_function_cannot_end_its_transaction(shop: Shop, text: str) -> None:
    shop.db.sql("BEGIN"), shop.db.sql("COMMIT"), shop.db.sql("BEGIN"), shop.db.sql("ROLLBACK")  # their fast paths
    shop.body = lambda context: (shop.buy(context), context.sql(text))
    assert codes_of(shop.db, ACT)[0].startswith("invalid_transaction")
    assert (shop.sold, shop.sent) == (0, [])


@pytest.mark.parametrize("isolation", ["serializable", "snapshot", "read committed"])
def test_in_a_program_s_transaction_side_effects_follow_its_savepoints_and_its_end(shop: Shop, isolation: Any) -> None:
    with suppress(KeyError), shop.db.transaction(isolation=isolation) as transaction:
        transaction.graphql(ACT)
        raise KeyError
    with shop.db.transaction(isolation=isolation) as transaction:
        for is_undone in (True, False, True):
            with suppress(KeyError), transaction.savepoint():
                assert transaction.graphql(ACT).data == {"act": True}
                if is_undone:
                    raise KeyError
        assert shop.sent == []
    shop.db.sql(f"BEGIN ISOLATION LEVEL {isolation.replace('snapshot', 'repeatable read')}")
    shop.db.graphql(ACT)
    shop.db.sql("SAVEPOINT one")
    shop.db.graphql(ACT)
    shop.db.sql("ROLLBACK TO one")
    assert shop.sent == [1]
    shop.db.sql("COMMIT")
    assert (shop.sold, shop.sent) == (2, [1, 2])


def test_a_mutation_may_call_others_and_survive_their_failure(shop: Shop) -> None:
    def outer(context: Context) -> None:
        shop.body = shop.buy
        assert context.graphql("mutation { act insertItem(rows: {id: 1}) { id } }").errors
        assert context.graphql(ACT).data == {"act": True}

    shop.body = outer
    assert data_of(shop.db, ACT) == {"act": True}
    assert (shop.sold, shop.sent) == (1, [1])


def test_a_function_that_outlasts_its_request_commits_nothing(shop: Shop) -> None:
    shop.body = lambda context: (shop.buy(context), context.session.interrupt())
    assert codes_of(shop.db, ACT) == ["statement_cancelled"]
    assert (shop.sold, shop.sent) == (0, [])


def test_a_coroutine_is_refused_as_a_side_effect(shop: Shop) -> None:
    async def send() -> None: ...

    shop.body = lambda context: context.after_commit(send)
    assert codes_of(shop.db, ACT) == ["invalid_argument"]


@pytest.mark.slow
@pytest.mark.parametrize("writes", [True, False])
def test_over_a_connection_side_effects_wait_for_the_client_s_commit_and_leave_the_server_s_loop_alone(
    shop: Shop, writes: bool
) -> None:
    with phantomdb.connect(phantomdb.url(shop.db, "phantomdb")) as db, ThreadPoolExecutor(1) as pool:

        def body(context: Context) -> None:
            context.sql("UPDATE item SET sold = sold + 1 WHERE ?", [writes])
            context.after_commit(lambda: shop.sent.append(pool.submit(db.sql, "SELECT 7").result(PATIENCE_S).scalar()))

        shop.body = body
        for _ in range(2):  # the second time, BEGIN and COMMIT may take their fast paths
            shop.sent.clear()
            with suppress(KeyError), db.transaction() as transaction:
                transaction.graphql(ACT)
                raise KeyError
            with db.transaction() as transaction:
                transaction.graphql(ACT)
                assert shop.sent == []
            db.sql("BEGIN"), db.graphql(ACT)
            assert shop.sent == [7]
            db.sql("COMMIT"), db.graphql(ACT)
            assert shop.sent == [7, 7, 7]


def test_a_failed_inner_mutation_that_nobody_reads_fails_the_outer_one(shop: Shop) -> None:
    shop.body = lambda context: (shop.buy(context), context.graphql("mutation { insertItem(rows: {id: 1}) { id } }"))
    assert codes_of(shop.db, ACT) == ["graphql_failed"] and (shop.sold, shop.sent) == (0, [])
