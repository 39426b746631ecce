"""A session has one role, one set of settings and one transaction, after open() and after connect()."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress

import pytest

import phantomdb
import phantomdb.aio
from phantomdb.errors import PhantomError, ReadOnlyTransaction

pytestmark = pytest.mark.slow
SCHEMA = """CREATE TABLE memo (id int PRIMARY KEY, who text); INSERT INTO memo VALUES (1, 'ann'), (2, 'ben');
    CREATE ROLE staff; GRANT ALL ON memo TO staff; ALTER TABLE memo ENABLE ROW LEVEL SECURITY;
    CREATE POLICY own ON memo USING (who = current_setting('app.who', true))"""
AS_ANN, SEEN = "SET ROLE staff; SET app.who = 'ann'", "SELECT string_agg(who, ' ' ORDER BY id) FROM memo"


@pytest.fixture(scope="module")
def remote(tmp_path_factory):
    with phantomdb.connect(tmp_path_factory.mktemp("shared")) as db:
        db.sql(SCHEMA)
        yield db


@pytest.fixture(params=["open", "connect"])
def db(request, remote):
    with phantomdb.open(":memory:") as embedded:
        embedded.sql(SCHEMA)
        yield embedded if request.param == "open" else remote


def test_transactions_and_feeds_have_the_role_and_settings(db):
    with db.session() as session:
        session.sql(AS_ANN)
        with pytest.raises(PhantomError), session.transaction(isolation="none"):
            pass
        for who in ("ann", "ben", "ann"):
            session.sql(f"SET app.who = '{who}'")
            with session.transaction() as txn:
                assert txn.sql(SEEN).scalar() == txn.collection("memo").find_one()["who"] == who
            with closing(session.live(SEEN)) as live:
                assert live.next(20).rows == [(who,)]
        with session["memo"].watch() as events:
            db.sql("INSERT INTO memo VALUES (3, 'ben'), (4, 'ann')")
            db.sql("DELETE FROM memo WHERE id > 2")
            assert next(events)["fullDocument"]["who"] == "ann"


def test_the_statements_of_a_session_belong_to_its_transaction(db):
    with db.session() as session:
        session.sql("CREATE TEMP TABLE own (a int); SELECT pg_advisory_lock(5)")
        with suppress(KeyError), session.transaction():
            session.sql(f"INSERT INTO own VALUES (1); DELETE FROM memo; {AS_ANN}")
            raise KeyError
        with session.transaction():
            session.sql("INSERT INTO own VALUES (2); CREATE TEMP TABLE brief (a int) ON COMMIT DROP")
        assert session.sql(f"SELECT a, ({SEEN}), to_regclass('brief') FROM own").fetchall() == [(2, "ann ben", None)]
        assert not db.sql("SELECT pg_try_advisory_xact_lock(5)").scalar()


def test_set_outlasts_a_commit_and_set_local_does_not(db):
    with db.session() as session:
        with session.transaction() as txn:
            txn.sql(AS_ANN)
        with closing(session.live(SEEN)) as live:
            assert live.next(20).rows == [("ann",)]
        by_key = "SELECT who FROM memo WHERE id = ?"
        with session.transaction() as txn:
            txn.sql("SET LOCAL ROLE NONE")
            assert [txn.sql(by_key, [2]).scalar() for _ in range(5)] == ["ben"] * 5
        assert session.sql(by_key, [2]).fetchall() == []


def test_a_second_transaction_has_the_role_and_another_thread_is_warned(remote):
    with remote.session() as session, ThreadPoolExecutor(1) as pool:
        session.sql(AS_ANN)
        with session.transaction(), session.transaction() as second:
            assert second.sql(SEEN).scalar() == "ann"
        with pytest.warns(RuntimeWarning, match="another thread"):
            pool.submit(session.sql, "SELECT 1").result()


def test_an_awaited_session_passes_its_role_on_to_the_tasks_that_it_starts(remote):
    async def main():
        async with phantomdb.aio.connect(remote.path) as db, db.session() as session:
            await session.sql(AS_ANN)
            with suppress(KeyError):
                async with session.transaction():
                    assert (await session.sql("DELETE FROM memo")).row_count == 1
                    raise KeyError
            results = await asyncio.gather(*[session.run(lambda txn: txn.sql(SEEN)) for _ in range(2)])
            assert [result.scalar() for result in results] == ["ann", "ann"]
            assert (await asyncio.wait_for(anext(session.live(SEEN)), 20)).rows == [("ann",)]

    asyncio.run(main())


def test_sessions_begin_with_the_stored_settings(db):
    db.sql("""CREATE ROLE guest IN ROLE staff; ALTER ROLE guest SET default_transaction_read_only = on;
        ALTER ROLE guest SET session_replication_role = replica; ALTER ROLE guest SET request.jwt.claims = '{}';
        ALTER DATABASE main SET app.who = 'ben'""")
    with db.session(role="guest", claims='{"a": 1}') as guest:
        assert guest.sql("SHOW request.jwt.claims").scalar() == '{"a": 1}'
        guest.sql("SET app.who = 'ann'; RESET app.who; SET app.other = 1")
        with closing(guest.live(SEEN)) as live:
            assert live.next(20).rows == [("ben",)]
        with pytest.raises(ReadOnlyTransaction):
            guest["memo"].delete_many({})
        with pytest.raises(ReadOnlyTransaction), guest.transaction() as txn:
            txn.sql("DELETE FROM memo")
    with db.transaction() as txn:
        assert txn.sql("SHOW app.who").scalar() == "ben"
    db.sql("ALTER DATABASE main RESET ALL")
