"""Tasks and generators that outlive or overlap a block neither lose a write nor commit half of a transaction."""

import asyncio
from contextlib import AsyncExitStack, aclosing, asynccontextmanager, contextmanager, nullcontext, suppress
from functools import partial

import pytest

import phantomdb
import phantomdb.aio
from phantomdb import errors
from phantomdb.client.awaited import transactions
from tests.support.waiting import PATIENCE_S

pytestmark = pytest.mark.slow
TABLE, ADD, IDS = "CREATE TABLE entry (id int PRIMARY KEY)", "INSERT INTO entry VALUES (?)", "TABLE entry ORDER BY id"


def leaves(*expected):
    """Makes a test of a coroutine function that takes a database of aio.open(), and must commit these ids."""

    def decorate(work):
        async def main():
            async with phantomdb.aio.open(":memory:") as db:
                await db.sql(TABLE)
                await asyncio.wait_for(work(db), PATIENCE_S)
                await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()}, return_exceptions=True)
                assert [number for (number,) in await db.sql(IDS)] == list(expected)

        return lambda: asyncio.run(main())

    return decorate


async def add(db, *numbers, after=None):
    if after is not None:
        await after.wait()
    for number in numbers:
        await db.sql(ADD, [number])


@pytest.fixture(params=["open", "connect"])
def db(request, served):
    with nullcontext(served.database) if request.param == "open" else phantomdb.connect(served.url) as db:
        db.sql(TABLE)
        yield db


def ids(db):
    return [number for (number,) in db.sql(IDS)]


# -------------------------------------------------------------------- tasks that outlive their block


@leaves(9)
async def test_the_sibling_of_a_failed_task_commits_nothing(db):
    with suppress(errors.DivisionByZero):
        async with db.transaction():
            sibling = asyncio.create_task(add(db, 1, 2, 3, 4))
            await asyncio.gather(db.sql("SELECT 1 / 0"), sibling)
    with pytest.raises(errors.TransactionClosed, match="outside the block"):
        await sibling
    await asyncio.create_task(add(db, 9))


@leaves(3)
async def test_a_task_of_a_rolled_back_block_needs_a_session_of_its_own(db):
    async def late():
        for call in (lambda: add(db, 1), lambda: db.kv.put(b"k", b""), lambda: db.run(lambda txn: add(txn, 2))):
            with pytest.raises(errors.TransactionClosed):
                await call()
        with pytest.raises(errors.TransactionClosed):
            await asyncio.create_task(add(db, 4))
        async with db.session() as session:
            await add(session, 3)

    async def after_the_end():
        await has_ended.wait()
        await late()

    has_ended = asyncio.Event()
    with suppress(KeyError):
        async with db.transaction():
            task = asyncio.create_task(after_the_end())
            raise KeyError
    has_ended.set()
    await task


@leaves(2)
async def test_a_function_that_runs_again_keeps_no_rows_of_its_earlier_tasks(db):
    tasks, has_ended = [], asyncio.Event()

    async def work(_txn):
        tasks.append(asyncio.create_task(add(db, len(tasks) + 1, after=has_ended)))
        if len(tasks) == 1:
            raise errors.RetryableConflict

    await db.run(work)
    has_ended.set()
    await asyncio.wait(tasks)


@leaves(7)
async def test_a_call_during_a_commit_that_fails_is_refused(db):
    with pytest.raises(errors.RetryableConflict):
        async with db.transaction():
            await db.sql(IDS)
            await add(db, 1)
            await db.run(lambda txn: add(txn, 7))
            task = asyncio.create_task(add(db, 2))
    with pytest.raises(errors.TransactionClosed):
        await task


@leaves()
async def test_a_cancelled_block_commits_no_calls_that_were_waiting_or_running(db):
    async def block():
        async with db.transaction():
            calls.append(asyncio.create_task(db.load("entry", [{"id": number} for number in range(10, 30_000)])))
            calls.extend(asyncio.create_task(add(db, number)) for number in range(5))
            await asyncio.sleep(0)
            asyncio.current_task().cancel()  # which hits the rollback
            raise KeyError

    calls = []
    await asyncio.wait([asyncio.create_task(block())])
    for outcome in await asyncio.gather(*calls, return_exceptions=True):
        assert isinstance(outcome, errors.TransactionClosed)


@leaves(1, 2, 3, 4)
async def test_a_task_of_a_committed_block_goes_on_with_its_role(db):
    async def late():
        await add(db, 1, 2, 3)
        await has_reset.wait()
        return (await db.sql("SELECT current_user")).scalar()

    has_reset = asyncio.Event()
    await db.sql("CREATE ROLE staff; GRANT ALL ON entry TO staff; SET ROLE staff")
    async with db.transaction():
        task, call = asyncio.create_task(late()), asyncio.create_task(db.sql(ADD, [4]))
    await db.sql("RESET ROLE")
    has_reset.set()
    assert (await task, (await call).row_count) == ("staff", 1)


def test_a_task_of_a_rolled_back_block_cannot_make_blocking_calls(db):
    async def late():
        for call in (lambda: db.sql(ADD, [1]), lambda: db.kv.put(b"k", b""), db.transaction):
            with pytest.raises(errors.TransactionClosed, match="outside the block"):
                call()

    async def main():
        with suppress(KeyError), db.transaction():
            task = asyncio.create_task(late())
            raise KeyError
        db.sql(ADD, [2])
        await task

    asyncio.run(main())
    assert ids(db) == [2]


# -------------------------------------------------------------------- savepoints of several tasks


async def item(txn, number, *, fails):
    async with txn.savepoint():
        await add(txn, number)
        await asyncio.gather(add(txn, number + 10), txn.sql("SELECT 1"))
        if fails:
            raise KeyError


@leaves(2, 4, 12, 14)
async def test_the_savepoints_of_tasks_take_turns(db):
    async with db.transaction() as txn:
        await asyncio.gather(*(item(txn, number, fails=number % 2) for number in range(1, 6)), return_exceptions=True)


@leaves(2, 3, 4, 5, 15)
async def test_a_savepoint_does_not_undo_the_writes_of_a_sibling(db):
    async with db.transaction() as txn, txn.savepoint():
        siblings = item(txn, 1, fails=True), add(db, 2, 3), add(txn, 4), item(txn, 5, fails=False)
        await asyncio.gather(*siblings, return_exceptions=True)


@leaves(2)
async def test_a_task_of_a_savepoint_that_was_undone_is_refused(db):
    async with db.transaction() as txn:
        with suppress(KeyError):
            async with txn.savepoint():
                task = asyncio.create_task(add(db, 1, 3, 4))
                await asyncio.sleep(0)
                raise KeyError
        with pytest.raises(errors.TransactionClosed, match="savepoint"):
            await task
        await add(db, 2)


@leaves()
async def test_a_commit_waits_for_the_savepoint_of_another_task(db):
    async with db.transaction() as txn:
        task = asyncio.create_task(item(txn, 1, fails=True))
        await txn.sql("SELECT 1")
    with pytest.raises(KeyError):
        await task


@leaves(1)
async def test_a_call_for_which_a_savepoint_waits_is_refused(db):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(transactions, "STALL_S", 0.01)
        async with db.transaction() as txn:
            is_open = asyncio.Event()
            outsider = asyncio.create_task(add(db, 2, after=is_open))
            async with txn.savepoint():
                is_open.set()
                with pytest.raises(errors.InvalidTransactionState, match="savepoint"):
                    await outsider
                await add(db, 1)


@leaves(2)
async def test_a_write_after_a_break_is_not_in_the_savepoint_of_the_generator(db):
    async def numbers(txn):
        async with txn.savepoint():
            await add(txn, 1)
            yield 1

    async with db.transaction() as txn:
        async for _ in numbers(txn):
            break
        await add(txn, 2)


@pytest.fixture(params=["database", "session"])
def owner(request, db):
    with nullcontext(db) if request.param == "database" else db.session() as owner:
        yield owner


def steps(txn):
    with txn.savepoint():
        txn.sql(ADD, [2])
        yield


async def holder(txn):
    with txn.savepoint():
        txn.kv.put(b"inside", b"")
        await asyncio.sleep(0)
        txn.sql(ADD, [4])


def test_a_blocking_call_beside_the_savepoint_of_a_task_or_generator_is_refused(owner):
    def require_refusals():
        for call in calls:
            with pytest.raises(errors.InvalidTransactionState, match="savepoint"):
                call()

    async def main():
        task = asyncio.create_task(holder(txn))
        await asyncio.sleep(0)
        require_refusals()
        await task

    with owner.transaction() as txn:
        calls = [lambda: txn.savepoint().__enter__()]
        for where in (txn, owner):
            calls += [
                partial(where.sql, ADD, [1]),
                partial(where["entry"].insert_one, {"id": 1}),
                lambda keys=where.kv: keys.put(b"outside", b""),
                lambda keys=where.kv: keys.delete_range(),
            ]
        asyncio.run(main())
        for _ in steps(txn):
            require_refusals()
        txn.sql(ADD, [3])
    assert (ids(owner), list(owner.kv.scan())) == ([2, 3, 4], [(b"inside", b"")])


def test_a_commit_takes_no_half_of_a_savepoint(owner):
    with pytest.raises(errors.InvalidTransactionState, match="savepoint"), owner.transaction() as txn:
        txn.sql(ADD, [1])
        next(generator := steps(txn))
    with owner.transaction() as txn:
        txn.sql(ADD, [3])
        generator.close()
    assert ids(owner) == [3]


def test_the_keys_of_a_transaction_end_with_it(owner):
    with suppress(KeyError), owner.transaction() as txn:
        keys = txn.kv
        raise KeyError
    with pytest.raises(errors.TransactionClosed):
        keys.put(b"late", b"")


@pytest.mark.parametrize(
    "beside",
    [None, lambda context: context.sql(ADD, [1]), lambda context: context.after_commit(print)],
    ids=["return", "sql", "after_commit"],
)
def test_a_function_of_an_app_leaves_no_savepoint_halfway(beside):
    app, generators = phantomdb.App(), []

    @app.mutation
    def halfway(context: phantomdb.Context) -> bool:
        generators.append(steps(context))
        next(generators[0])
        if beside is not None:
            beside(context)
            generators[0].close()
        return True

    with phantomdb.open(":memory:", app=app) as db:
        db.sql(TABLE)
        assert "savepoint" in db.graphql("mutation { halfway }").errors[0]["message"]
        with db.transaction():
            db.sql(ADD, [3])
            generators[0].close()
        assert ids(db) == [3]


# -------------------------------------------------------------------- generators


async def numbers(db):
    async with db.transaction():
        for number in range(100, 103):
            await db.sql(ADD, [number])
            yield number


@leaves(1, 2, 3, 4)
async def test_the_caller_of_an_asynchronous_generator_stays_out_of_its_block(db):
    async for _ in numbers(db):
        await add(db, 1)
        await asyncio.gather(add(db, 2))
        break
    await add(db, 3)
    await asyncio.create_task(add(db, 4))


@leaves(1)
async def test_what_the_caller_of_a_generator_sets_outlasts_it(db):
    async with aclosing(numbers(db)) as generator:
        await anext(generator)
        await db.sql("SET app.id = 1")
    await db.sql("INSERT INTO entry SELECT current_setting('app.id')::int")


@leaves()
async def test_an_abandoned_block_says_that_it_has_undone_the_calls_of_tasks(db):
    async def with_tasks():
        async with db.transaction():
            await asyncio.gather(add(db, 1))
            yield

    generator = with_tasks()
    await anext(generator)
    with pytest.warns(RuntimeWarning, match="rolled back"):
        await generator.aclose()


@leaves(2)
async def test_an_asynchronous_context_manager_lends_its_block(db):
    async def dependency():
        async with db.transaction():
            yield

    @asynccontextmanager
    async def delegating():
        async with aclosing(dependency()) as steps:
            async for step in steps:
                yield step

    with suppress(KeyError):
        async with AsyncExitStack() as stack:  # as FastAPI does
            await stack.enter_async_context(asynccontextmanager(dependency)())
            await add(db, 1)
            raise KeyError
    async with delegating() as _:
        await add(db, 2)
        async with db.session() as other:
            assert not (await other.sql(IDS)).fetchall()


@contextmanager
def managed(db):
    with db.transaction():
        yield


@pytest.mark.parametrize("block", [lambda db: db.transaction(), managed], ids=["plain", "managed"])
def test_the_caller_of_a_generator_stays_out_of_its_block(db, block):
    def numbers():
        with block(db):
            for number in range(100, 103):
                db.sql(ADD, [number])
                yield number

    generator = numbers()
    for number in generator:
        db.sql(ADD, [number - 100])
        if number == 101:
            break
    db.sql("INSERT INTO entry VALUES (2); SET app.who = 'ann'")
    db.kv.put(b"k", b"kept")
    del generator
    assert (ids(db), db.kv.get(b"k"), db.sql("SHOW app.who").scalar()) == ([0, 1, 2], b"kept", "ann")
    assert list(numbers()) == ids(db)[3:] == [100, 101, 102]


def test_a_context_manager_lends_its_block(db):
    with suppress(KeyError), managed(db):
        db.sql(ADD, [1])
        raise KeyError
    assert ids(db) == []


def test_a_context_manager_that_is_never_left_says_so(db):
    manager = managed(db)
    manager.__enter__()
    db.sql(ADD, [1])
    with pytest.warns(RuntimeWarning, match="rolled back"):
        del manager
    assert ids(db) == []


@pytest.fixture
def txn(db):
    with db.transaction() as txn:
        yield txn


def test_a_fixture_lends_its_block(db, txn):
    db.sql(ADD, [1])
    with db.session() as other:
        assert (ids(txn), ids(other)) == ([1], [])
