"""A thread or task has one session, which its transactions use: after open, attach, connect, aio, and on a cluster."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, contextmanager, nullcontext, suppress
from contextvars import Context

import pytest

import phantomdb
import phantomdb.aio
from phantomdb import errors
from phantomdb.client.awaited import tasks
from tests.support.waiting import PATIENCE_S
from tests.support.ways import WAYS, deployed

pytestmark = pytest.mark.slow
SCHEMA = """CREATE TABLE memo (id int PRIMARY KEY, who text) PARTITION BY HASH (id);
    CREATE ROLE staff; GRANT ALL ON memo TO staff; ALTER TABLE memo ENABLE ROW LEVEL SECURITY;
    CREATE POLICY own ON memo USING (who = current_setting('app.who', true));
    CREATE SCHEMA acme; CREATE TABLE acme.memo AS SELECT 1 AS id, 'acme' AS who; CREATE SEQUENCE ticket"""
AS_ANN, SEEN = "SET ROLE staff; SET app.who = 'ann'", "SELECT string_agg(who, ' ' ORDER BY id) FROM memo"
ADD = "INSERT INTO memo VALUES (?, ?)"
BLOCKING = [way for way in WAYS if not way.startswith("aio")]
blocking = pytest.mark.parametrize("way", BLOCKING)
everywhere = pytest.mark.parametrize("way", WAYS)


@pytest.fixture(scope="module")
def enter(tmp_path_factory):
    with deployed(tmp_path_factory.mktemp("ways")) as enter:
        yield enter


@pytest.fixture
def db(enter, way):
    with enter(way) as db:
        if "memo" not in db.list_collection_names():
            db.sql(SCHEMA)
        db.sql("DELETE FROM memo; INSERT INTO memo VALUES (1, 'ann'), (2, 'ben')")
        db.kv.delete_range()
        yield db


def seen(where):
    return where.sql(SEEN).scalar()


def in_thread(function, *arguments):
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(function, *arguments).result()


@contextmanager
def failing(transaction):
    with suppress(KeyError), transaction as txn:
        yield txn
        raise KeyError


def write_in_all_languages(db):
    db.sql(ADD, [3, "cy"])
    db.executemany(ADD, [(4, "di")])
    db.load("memo", [{"id": 5, "who": "ed"}])
    db["memo"].delete_one({"_id": 1})
    db.graphql("mutation { deleteMemoById(id: 2) { id } }").raise_for_errors()
    db.kv.write({b"a": b"1", b"b": b"2", b"c": b"3"})
    db.kv.put(b"d", b"4")
    db.kv.delete(b"a")
    db.kv.delete_range(b"b", b"c")


@everywhere
def test_the_calls_of_a_database_in_a_block_belong_to_its_transaction(db):
    kept = [(b"c", b"3"), (b"d", b"4")]
    with failing(db.transaction()) as txn:
        write_in_all_languages(db)
        assert (seen(db), seen(txn), in_thread(seen, db)) == ("cy di ed", "cy di ed", "ann ben")
        assert list(db.kv.scan()) == db.kv.range_scan(None, 5) == kept
        assert [db.kv.get(b"d"), *db.kv.multi_get([b"c"]), in_thread(db.kv.get, b"d")] == [b"4", b"3", None]
    assert (seen(db), list(db.kv.scan())) == ("ann ben", [])
    with db.transaction():
        write_in_all_languages(db)
    assert (in_thread(seen, db), list(db.kv.scan())) == ("cy di ed", kept)


@blocking
def test_a_function_that_runs_again_writes_once(db):
    attempts = []

    def work(_txn):
        attempts.append(seen(db))
        db.sql(ADD, [10 + len(attempts), "cy"])
        if len(attempts) == 1:
            in_thread(db.sql, "UPDATE memo SET who = 'al' WHERE id = 1")

    db.run(work)
    assert (attempts, seen(db)) == (["ann ben", "al ben"], "al ben cy")


@everywhere
def test_a_failed_mutation_of_the_database_stops_the_commit_of_the_block(db):
    with pytest.raises(errors.GraphqlFailed), db.transaction():
        db.graphql('mutation { insertMemo(rows: {id: 1, who: "ann"}) { id } }')


@everywhere
def test_transactions_and_feeds_have_the_role_and_settings_of_the_thread(db):
    db.sql("SET search_path = acme")
    assert db.run(seen) == "acme"
    db.sql(f"RESET search_path; {AS_ANN}")
    with db.transaction() as txn, db.transaction() as second:
        assert seen(txn) == seen(second) == db.run(seen) == "ann"
    with db.live(SEEN) as live, db.changes(["memo"]) as changes, db["memo"].watch() as events:
        assert next(live).rows == [("ann",)]
        in_thread(db.sql, "INSERT INTO memo VALUES (3, 'ben'), (4, 'ann')")
        assert [change.key for change in changes.next(PATIENCE_S).changes] == [(4,)]
        assert next(events)["fullDocument"]["who"] == "ann"


@everywhere
def test_what_begins_in_a_block_has_the_role_that_the_block_has_set(db):
    with db.transaction() as txn:
        txn.sql(AS_ANN.replace("SET", "SET LOCAL"))
        with db.live(SEEN) as live:
            assert (db.run(seen), next(live).rows) == ("ann", [("ann",)])
    assert seen(db) == "ann ben"
    with db.transaction() as txn:
        txn.sql(AS_ANN)
    assert seen(db) == db.run(seen) == "ann"


@everywhere
def test_a_block_has_the_temporary_tables_locks_and_numbers_of_the_thread(db):
    number = db.sql("SELECT nextval('ticket')").scalar()
    with db.transaction() as txn:
        assert txn.sql("SELECT currval('ticket')").scalar() == number
        number = txn.sql("SELECT nextval('ticket')").scalar()
    db.sql("CREATE TEMP TABLE own (a int); SELECT pg_advisory_lock(5)")
    with db.transaction() as txn:
        assert txn.sql("INSERT INTO own VALUES (1); SELECT pg_try_advisory_xact_lock(5)").scalar()
    db.run(lambda txn: txn.sql("INSERT INTO own VALUES (2)"))
    assert db.sql("SELECT sum(a), currval('ticket'), pg_advisory_unlock(5) FROM own").fetchall() == [(3, number, True)]


@everywhere
def test_a_second_transaction_and_a_session_are_independent(db):
    with failing(db.transaction()), db.session() as session:
        db.sql(ADD, [3, "undone"])
        session.sql(ADD, [4, "di"])
        with db.transaction():
            db.sql(ADD, [5, "ed"])
        with failing(db.transaction()):
            db.sql(ADD, [6, "undone"])
        db.sql(ADD, [7, "undone"])
    assert seen(db) == "ann ben di ed"
    db.sql("BEGIN; DELETE FROM memo WHERE id = 1")
    with db.transaction():
        db.sql(ADD, [8, "flo"])
    db.sql("ROLLBACK")
    assert seen(db) == "ann ben di ed flo"


@blocking
@pytest.mark.parametrize("state", ["SELECT 1", "CREATE TEMP TABLE own (a int)"])
def test_a_transaction_without_a_block_has_the_role_but_takes_no_calls(db, state):
    db.sql(f"{state}; {AS_ANN}")
    txn = db.transaction()
    assert in_thread(seen, txn) == "ann"
    db.sql(ADD, [3, "ann"])
    in_thread(txn.rollback)
    txn = db.transaction()
    txn.sql("RESET ROLE")
    txn.commit()
    assert seen(db) == "ann ann"
    assert db.sql("SELECT to_regclass('own') IS NOT NULL").scalar() == ("own" in state)


@blocking
def test_a_request_that_gets_the_thread_of_a_suspended_block_stays_out_of_it(db):
    """As FastAPI runs a dependency that yields: each step in a context of its own, and in any thread."""

    def dependency():
        with db.transaction() as txn:
            txn.sql(f"DELETE FROM memo; {AS_ANN}")
            yield txn

    def other_request():
        db.sql(ADD, [3, "cy"])
        db.kv.put(b"k", b"kept")
        return seen(db), db.run(seen)

    steps = dependency()
    Context().run(next, steps)
    assert Context().run(other_request) == ("ann ben cy", "ann ben cy")
    in_thread(steps.close)
    assert (seen(db), db.run(seen), db.kv.get(b"k")) == ("ann ben cy", "ann ben cy", b"kept")


@blocking
def test_a_call_from_outside_does_not_take_later_ones_out_of_a_block(db):
    txn = db.transaction()
    seen(txn)  # so it has a session of its own
    with failing(txn):
        assert Context().run(seen, db) == "ann ben"
        db.sql(ADD, [3, "undone"])
    assert seen(db) == "ann ben"


@blocking
def test_a_block_outlasts_its_thread_and_ends_in_another(db):
    txn = in_thread(lambda: db.transaction().__enter__())
    txn.sql(ADD, [3, "cy"])
    txn.__exit__(None, None, None)
    with db.transaction() as txn:
        collection = txn["memo"]
        in_thread(txn.commit)
        db.sql(ADD, [4, "di"])
    with pytest.raises(errors.TransactionClosed):
        collection.delete_many({})
    assert seen(db) == "ann ben cy di"


@everywhere
def test_a_new_thread_does_not_get_the_numbers_of_one_that_has_ended(db):
    in_thread(db.sql, "SELECT nextval('ticket')")
    for _ in range(2):
        with pytest.raises(errors.NotInThatState):
            in_thread(db.sql, "SELECT currval('ticket')")


@everywhere
def test_rows_without_columns_are_rows(db):
    for _ in range(4):  # the later ones take the fast path
        assert db.sql("SELECT FROM memo WHERE id = ?", [1]).fetchall() == [()]
        assert db.sql("SELECT FROM memo WHERE id = 1 FOR UPDATE").fetchall() == [()]
        assert db.sql("SELECT FROM memo").fetchall() == [(), ()]


def test_ingest_is_refused_in_a_block():
    with phantomdb.open(":memory:") as db, db.transaction(), pytest.raises(errors.InvalidTransactionState):
        db.ingest([(b"a", b"1")])


# -------------------------------------------------------------------- asyncio


def awaited(test):
    """Runs the coroutine function with a database of aio.open()."""

    async def main():
        async with phantomdb.aio.open(":memory:") as db:
            await db.sql(
                f"{SCHEMA}; INSERT INTO memo VALUES (1, 'ann'), (2, 'ben')".replace("PARTITION BY HASH (id)", "")
            )
            await asyncio.wait_for(test(db), PATIENCE_S)

    asyncio.run(main())


async def scalar(where, text=SEEN):
    return (await where.sql(text)).scalar()


def test_a_block_takes_the_calls_of_the_tasks_that_it_starts_and_of_no_others():
    async def test(db):
        may_write = asyncio.Event()

        async def add(number, who):
            await may_write.wait()
            await db.sql(ADD, [number, who])

        earlier = asyncio.create_task(add(3, "cy"))
        with suppress(KeyError):
            async with db.transaction():
                may_write.set()
                await asyncio.gather(add(4, "undone"), asyncio.wait_for(add(5, "undone"), PATIENCE_S), earlier)
                raise KeyError
        assert await scalar(db) == "ann ben cy"

    awaited(test)


def test_run_has_the_role_of_its_caller_also_in_another_task():
    async def test(db):
        await db.sql(AS_ANN)
        assert await asyncio.gather(db.run(scalar), db.run(scalar), db.run(scalar)) == ["ann"] * 3

    awaited(test)


def test_a_task_begins_with_the_role_and_settings_of_its_parent():
    async def in_block(db):
        async with db.transaction():
            return await scalar(db)

    async def live(db):
        async with db.live(SEEN) as feed:
            return (await anext(feed)).rows[0][0]

    async def grandchild(db):
        return await asyncio.create_task(scalar(db))

    async def streamed(db):
        return "".join([who async for (who,) in db.stream(SEEN)])

    async def test(db):
        await asyncio.gather(db.sql(AS_ANN))  # it runs in another task, for this one
        children = [child(db) for child in (scalar, in_block, live, grandchild, streamed)]
        assert await asyncio.gather(*children, asyncio.wait_for(scalar(db), PATIENCE_S)) == ["ann"] * 6
        await db.sql("RESET ROLE")
        assert await grandchild(db) == "ann ben"
        async with db.transaction():
            await db.sql("SET ROLE staff")
        assert await grandchild(db) == "ann"

    awaited(test)


@pytest.mark.parametrize("is_session", [False, True], ids=["database", "session"])
@pytest.mark.parametrize("is_block", [False, True], ids=["BEGIN", "block"])
@pytest.mark.parametrize(
    "steps",
    [
        [("SET LOCAL ROLE staff; SET LOCAL app.who = 'ann'", [])],
        [("SELECT set_config(?, ?, true)", pair) for pair in (["app.who", "ann"], ["role", "staff"])],
    ],
    ids=["SET LOCAL", "set_config"],
)
def test_a_task_keeps_the_role_of_the_transaction_in_which_it_was_started(is_session, is_block, steps):
    @asynccontextmanager
    async def begun(db):
        await db.sql("BEGIN")
        yield
        await db.sql("COMMIT")

    async def once(db):
        async def late():
            await has_ended.wait()
            return await scalar(db), await asyncio.create_task(scalar(db))

        has_ended = asyncio.Event()
        before = asyncio.create_task(late())
        async with db.transaction() if is_block else begun(db):
            for step in steps:
                await db.sql(*step)
            assert await asyncio.gather(scalar(db), scalar(db)) == ["ann", "ann"]
            inside = asyncio.create_task(late())
        after = asyncio.create_task(late())
        has_ended.set()
        assert await asyncio.gather(before, inside, after) == [(who, who) for who in ("ann ben", "ann", "ann ben")]
        async with db.transaction() if is_block else begun(db):
            plain = asyncio.create_task(late())
        assert await plain == ("ann ben", "ann ben")

    async def test(db):
        async with db.session() if is_session else nullcontext(db) as used:
            for _ in range(4):  # repeated statements take other paths
                await once(used)

    awaited(test)


@pytest.mark.parametrize(
    "undoing", ["ROLLBACK TO before", "COMMIT AND CHAIN", "ROLLBACK; BEGIN", "SET LOCAL ROLE NONE"]
)
def test_a_task_does_not_inherit_what_its_transaction_has_undone(undoing):
    async def test(db):
        await db.sql("BEGIN; SAVEPOINT before; SET LOCAL ROLE staff")
        assert await asyncio.create_task(scalar(db)) is None
        await db.sql(undoing)
        assert await asyncio.create_task(scalar(db)) == "ann ben"

    awaited(test)


async def after(event, db):
    await event.wait()
    return await scalar(db)


@pytest.mark.parametrize("last", ["RESET ROLE", "SET LOCAL ROLE NONE"])
def test_the_tasks_of_a_block_go_on_with_the_settings_of_their_start(last):
    async def test(db):
        has_ended, children = asyncio.Event(), []
        await db.sql("SET ROLE staff")
        async with db.transaction() as txn:
            children.append(asyncio.create_task(after(has_ended, db)))
            for who in ("ann", "ben"):
                await txn.sql("SELECT set_config('app.who', ?, true)", [who])
                children.append(asyncio.create_task(after(has_ended, db)))
            await asyncio.gather(db.sql(last))
        has_ended.set()
        assert await asyncio.gather(*children) == [None, "ann", "ben"]

    awaited(test)


@pytest.mark.parametrize(("then", "seen"), [(None, "ann"), ("RESET ROLE; RESET app.who", "ann ben")])
def test_a_task_does_not_inherit_what_a_savepoint_has_undone(then, seen):
    async def test(db):
        has_ended = asyncio.Event()
        async with db.transaction() as txn:
            await db.sql(AS_ANN)
            with suppress(KeyError):
                async with txn.savepoint():
                    await db.sql("RESET ROLE; RESET app.who")
                    raise KeyError
            if then is not None:
                await db.sql(then)
            child = asyncio.create_task(after(has_ended, db))
        has_ended.set()
        assert await child == seen

    awaited(test)


def test_an_inherited_set_local_does_not_spread_in_a_session():
    async def test(db):
        async def child():
            await has_ended.wait()
            await session.sql("SET statement_timeout = '500s'")
            return await scalar(session), await asyncio.create_task(scalar(session, "SHOW statement_timeout"))

        has_ended = asyncio.Event()
        async with db.session(role="staff") as session:
            async with session.transaction():
                await session.sql("SET LOCAL app.who = 'ann'")
                task = asyncio.create_task(child())
            has_ended.set()
            assert await task == ("ann", "500s")
            assert (await scalar(session), await asyncio.create_task(scalar(session))) == (None, None)

    awaited(test)


@pytest.mark.parametrize(
    ("first", "last", "is_block"),
    [(AS_ANN, "RESET ROLE", False), (f"BEGIN; {AS_ANN}", "ROLLBACK", False), (AS_ANN, "RESET ROLE", True)],
)
def test_a_call_in_a_task_of_its_own_is_not_overtaken_by_the_next(first, last, is_block):
    async def test(db):
        async with db.transaction() if is_block else nullcontext():
            await db.sql(first)
            call = asyncio.create_task(db.sql(SEEN))
            await db.sql(last)
            assert (await call).scalar() == "ann"

    awaited(test)


def test_a_set_reaches_neither_parent_nor_siblings_nor_earlier_children():
    async def test(db):
        all_have_set = asyncio.Barrier(4)

        async def child(text):
            await db.sql(text)
            await all_have_set.wait()
            return await scalar(db), await asyncio.create_task(scalar(db))

        async def late():
            await may_read.wait()
            return await scalar(db)

        may_read = asyncio.Event()
        await db.sql(f"GRANT ALL ON SEQUENCE ticket TO staff; {AS_ANN}; SELECT nextval('ticket')")
        earlier = asyncio.create_task(late())
        texts = "RESET ALL; RESET ROLE", "SET app.who = 'ben'", "SELECT 1", "SELECT nextval('ticket')"
        assert await asyncio.gather(*map(child, texts)) == [(who, who) for who in ("ann ben", "ben", "ann", "ann")]
        assert (await scalar(db), await scalar(db, "SELECT currval('ticket')")) == ("ann", 1)
        for outcome in await asyncio.gather(*(scalar(db, "SELECT lastval()") for _ in texts), return_exceptions=True):
            assert isinstance(outcome, errors.NotInThatState)
        await db.sql("RESET ROLE")
        may_read.set()
        assert await earlier == "ann"

    awaited(test)


def test_what_outlasts_its_parent_keeps_the_role():
    async def test(db):
        async def parent():
            await db.sql(AS_ANN)
            return db.sql(SEEN), asyncio.create_task(scalar(db))

        call, child = await asyncio.create_task(parent())
        assert ((await call).scalar(), await child, await scalar(db)) == ("ann", "ann", "ann ben")

    awaited(test)


def test_many_children_with_settings_share_few_connections(monkeypatch):
    monkeypatch.setattr(tasks, "SESSIONS_MAX", 4)
    monkeypatch.setattr(tasks, "BUSY_MAX", 2)
    monkeypatch.setattr(tasks, "STALL_S", PATIENCE_S)

    async def test(db):
        all_have_one, sessions = asyncio.Barrier(20), set()

        async def child():
            number, session = (await db.sql("SELECT nextval('ticket'), pg_backend_pid()")).fetchone()
            sessions.add(session)
            await all_have_one.wait()
            assert (await scalar(db), await scalar(db, "SELECT currval('ticket')")) == ("ann", number)

        async def parent():
            await db.sql(f"GRANT ALL ON SEQUENCE ticket TO staff; {AS_ANN}")
            for _ in range(3):
                await asyncio.gather(*(child() for _ in range(20)))

        await asyncio.create_task(parent())
        assert len(sessions) < 10
        assert await asyncio.gather(*(scalar(db) for _ in range(20))) == ["ann ben"] * 20

    awaited(test)


def test_each_task_keeps_its_numbers_when_sessions_change_hands(monkeypatch):
    monkeypatch.setattr(tasks, "SESSIONS_MAX", 3)
    monkeypatch.setattr(tasks, "BUSY_MAX", 2)

    async def test(db):
        all_have_one = asyncio.Barrier(12)

        async def request():
            number = await scalar(db, "SELECT nextval('ticket')")
            await all_have_one.wait()
            assert await scalar(db, "SELECT currval('ticket')") == await scalar(db, "SELECT lastval()") == number

        await asyncio.gather(*(request() for _ in range(12)))

    awaited(test)


def test_a_feed_that_is_not_entered_has_the_changes_since_it_was_made():
    async def test(db):
        feeds = changes, keys, bell, events = db.changes(["memo"]), db.watch(), db.listen("bell"), db["memo"].watch()
        await db.sql("INSERT INTO memo VALUES (3, 'cy'); NOTIFY bell, 'rung'")
        await db.kv.put(b"k", b"")
        assert ((await anext(changes)).changes[0].key, (await anext(keys)).changes[0].key) == ((3,), b"k")
        assert ((await anext(bell)).payload, (await anext(events))["fullDocument"]["who"]) == ("rung", "cy")
        for feed in feeds:
            feed.close()

    awaited(test)


# -------------------------------------------------------------------- the end of a transaction


def test_a_block_whose_session_was_terminated_does_not_seem_to_commit():
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE entry (id int)")
        with pytest.raises(phantomdb.PhantomError), db.transaction():
            pid = db.sql("INSERT INTO entry VALUES (1) RETURNING pg_backend_pid()").scalar()
            in_thread(db.sql, "SELECT pg_terminate_backend(?)", [pid])
            with suppress(phantomdb.PhantomError):
                db.sql("INSERT INTO entry VALUES (2)")
        assert in_thread(db.sql, "SELECT count(*) FROM entry").scalar() == 0
        assert db.run(lambda txn: txn.sql("SELECT 1").scalar()) == 1


@blocking
def test_the_collections_of_a_sessions_transaction_end_with_it(db):
    with db.session() as session:
        with session.transaction() as txn:
            collection = txn["memo"]
        with pytest.raises(errors.TransactionClosed):
            collection.delete_many({})
