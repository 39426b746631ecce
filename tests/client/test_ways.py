"""One API at every size: each test runs after open, attach, connect, both of aio, and on a sharded cluster."""

import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
from pymongo.collation import Collation

import phantomdb
from phantomdb import errors
from tests.support.paths import ROOT
from tests.support.ways import WAYS, deployed

pytestmark = pytest.mark.slow
PATIENCE_S = 60
SCHEMA = """CREATE TABLE memo (id int PRIMARY KEY, who text) PARTITION BY HASH (id);
    CREATE ROLE staff; GRANT ALL ON memo TO staff; ALTER TABLE memo ENABLE ROW LEVEL SECURITY;
    CREATE POLICY own ON memo USING (who = current_setting('app.who', true));
    CREATE ROLE guest IN ROLE staff; ALTER ROLE guest SET default_transaction_read_only = on;
    ALTER ROLE guest SET app.who = 'ben'; ALTER ROLE guest SET request.jwt.claims = '{}'"""
AS_ANN, SEEN = "SET ROLE staff; SET app.who = 'ann'", "SELECT string_agg(who, ' ' ORDER BY id) FROM memo"
ADD, TWICE = "INSERT INTO memo VALUES (?, ?)", 'mutation { insertMemo(rows: {id: 1, who: "ann"}) { id } }'


@pytest.fixture(scope="module")
def enter(tmp_path_factory):
    with deployed(tmp_path_factory.mktemp("ways")) as enter:
        yield enter


@pytest.fixture(scope="module", params=WAYS)
def way(request):
    return request.param


@pytest.fixture(scope="module")
def shared(enter, way):
    with enter(way) as db:
        if "memo" not in db.list_collection_names():
            db.sql(SCHEMA)
            db.sql("CREATE DATABASE trial")
        yield db


@pytest.fixture
def db(shared):
    shared.sql("DELETE FROM memo; INSERT INTO memo VALUES (1, 'ann'), (2, 'ben')")
    return shared


@pytest.fixture
def session(db):
    with db.session() as session:
        yield session


@pytest.fixture
def ann(session):
    session.sql(AS_ANN)
    return session


@pytest.fixture(params=["database", "session"])
def either(request, db):
    return db if request.param == "database" else request.getfixturevalue("session")


def seen(where):
    return where.sql(SEEN).scalar()


def in_thread(function, *arguments):
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(function, *arguments).result()


# -------------------------------------------------------------------- databases and sessions


def test_all_languages_see_the_same_rows(either):
    assert either.executemany(ADD, [(3, "cy"), (4, "di")]).row_count == 2
    assert either.load("memo", [{"id": 5, "who": "ed"}]) == 1
    either["memo"].delete_many({"_id": {"$lt": 4}})
    assert [row["who"] for row in either["memo"].find().sort("_id").to_list()] == ["di", "ed"]
    assert either.graphql("{ memoById(id: 5) { who } }").raise_for_errors().data == {"memoById": {"who": "ed"}}
    either.kv.write({b"a": b"1", b"b": None})
    assert list(either.kv.scan(b"a", b"c")) == [(b"a", b"1")]
    with pytest.raises(errors.UniqueViolation):
        either.sql(ADD, [5, "again"])


def test_keys_take_their_arguments_by_name(either):
    def use(kv):
        kv.delete_range()
        kv.write(pairs={b"a": b"1", b"b": b"2"})
        kv.put(key=b"c", value=b"3")
        kv.put(b"d", b"4")
        kv.delete(key=b"a")
        kv.delete_range(start=b"d")
        assert (kv.get(key=b"b"), kv.multi_get(keys=[b"a", b"d"])) == (b"2", [None, None])
        assert list(kv.scan(reverse=True, limit=1)) == list(kv.scan(start=b"c")) == [(b"c", b"3")]

    use(either.kv)
    with either.transaction() as txn:
        use(txn.kv)
        assert txn.kv.get_for_update(key=b"c", timeout_s=1) == b"3"


@pytest.mark.parametrize("name", ["changes", "listen", "live", "subscribe", "watch"])
def test_an_unknown_keyword_is_refused_by_its_name(either, name):
    with pytest.raises(TypeError, match=rf"{name}\(\) got an unexpected keyword argument 'timeout'"):
        getattr(either, name)(*{"live": [SEEN], "subscribe": [""]}.get(name, []), timeout=1)


def test_a_transaction_spans_all_languages(db, either):
    def work(txn):
        txn.sql(ADD, [3, "cy"])
        txn["memo"].delete_one({"_id": 1})
        either["memo"].delete_one({"_id": 2}, session=getattr(txn, "_awaited", txn))
        txn.graphql('mutation { insertMemo(rows: {id: 4, who: "di"}) { id } }')
        txn.kv.put(b"k", b"new")
        with suppress(errors.UniqueViolation), txn.savepoint():
            txn.kv.delete(b"k")
            txn.sql(ADD, [3, "again"])
        return seen(txn), txn.kv.get_for_update(b"k")

    db.kv.put(b"k", b"old")
    with suppress(KeyError), either.transaction() as txn:
        assert work(txn) == ("cy di", b"new") and txn.is_open and in_thread(seen, db) == "ann ben"
        raise KeyError
    assert (seen(db), db.kv.get(b"k"), txn.is_open) == ("ann ben", b"old", False)
    with pytest.raises(errors.TransactionClosed):
        seen(txn)
    with either.transaction(isolation="snapshot") as txn:
        work(txn)
    assert (seen(db), db.kv.get(b"k")) == ("cy di", b"new") and txn.commit_timestamp > txn.snapshot_timestamp


def test_a_collection_takes_each_argument_by_position(db):
    with suppress(KeyError), db.session() as other, other.transaction() as txn:
        session = getattr(txn, "_awaited", txn)
        db["memo"].insert_one({"_id": 3, "who": "cy"}, None, session)
        assert db["memo"].delete_one({"who": "ANN"}, Collation("en", strength=2), None, session).deleted_count == 1
        assert len(list(db["memo"].aggregate([{"$match": {"$expr": "$$all"}}], session, {"all": True}))) == 2
        assert (seen(txn), seen(db)) == ("ben cy", "ann ben")
        with pytest.raises(TypeError, match="multiple values"):
            db["memo"].count_documents({}, session, session=session)
        raise KeyError
    with db["memo"].watch() as events:
        db.sql("INSERT INTO memo VALUES (3, 'cy'), (4, 'di')")
        token = next(events)["_id"]
    with db["memo"].watch(None, None, token) as events:
        assert next(events)["operationType"] == "insert"


def test_run_starts_again_after_a_conflict_and_goes_on_after_a_failed_statement(db, either):
    read = []

    def work(txn):
        read.append(txn.sql("SELECT who FROM memo WHERE id = 1").scalar())
        if len(read) == 1:
            in_thread(db.sql, "UPDATE memo SET who = 'al' WHERE id = 1")
        with pytest.raises(errors.DivisionByZero):
            txn.sql("SELECT 1 / 0")
        return txn.sql("UPDATE memo SET who = ? WHERE id = 1", [read[-1] + "!"]).row_count

    assert (either.run(work), read, seen(db)) == (1, ["ann", "al"], "al! ben")


@pytest.mark.parametrize("isolation", ["serializable", "read committed"])
def test_sessions_that_contend_for_a_row_all_commit(db, isolation):
    def add(txn):
        who = txn.sql(f"SELECT who FROM memo WHERE id = 1 {'FOR UPDATE' * (isolation != 'serializable')}").scalar()
        txn.sql("UPDATE memo SET who = ? WHERE id = 1", [who + "+"])

    def work(_):
        with db.session() as session:
            for _ in range(3):
                session.run(add, isolation=isolation)

    with ThreadPoolExecutor(3) as threads:
        list(threads.map(work, range(3)))
    assert seen(db) == f"ann{'+' * 9} ben"


def test_a_failed_mutation_that_nobody_reads_stops_the_commit(db, either):
    def careless(txn):
        txn.sql(ADD, [3, "cy"])
        txn.graphql(TWICE)

    def careful(txn):
        txn.sql(ADD, [3, "cy"])
        assert txn.graphql(TWICE).errors

    with pytest.raises(errors.GraphqlFailed) as caught, either.transaction() as txn:
        careless(txn)
    assert caught.value.errors[0]["extensions"]["code"] == "unique_violation"
    with pytest.raises(errors.GraphqlFailed):
        either.run(careless)
    with pytest.raises(errors.GraphqlFailed):
        either.graphql(TWICE).raise_for_errors()
    assert seen(db) == "ann ben"
    either.run(careful)
    assert seen(db) == "ann ben cy"


def test_feeds_have_all_commits_after_their_beginning(db, either):
    with (
        either.live(SEEN) as live,
        either.changes(["memo"]) as changes,
        either.listen("bell") as bell,
        either.subscribe("subscription($id: Int!) { memoById(id: $id) { who } }", {"id": 3}) as responses,
    ):
        assert live.names == ("string_agg",) and changes.next(0) is None
        assert (next(live).rows, next(responses).data) == ([("ann ben",)], {"memoById": None})
        db.sql("INSERT INTO memo VALUES (3, 'cy'); NOTIFY bell, 'rung'")
        assert [change.new for change in changes.next(PATIENCE_S).changes] == [(3, "cy")]
        assert bell.next(PATIENCE_S).payload == "rung" and live.next(PATIENCE_S).size == 1
        assert responses.next(PATIENCE_S).data == {"memoById": {"who": "cy"}}
    assert responses.is_closed and responses.next(0) is None
    before = db.timestamp
    db.kv.put(b"w", b"1")
    assert next(either.watch(before, timeout_s=PATIENCE_S)).changes[0].key == b"w"


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("subscription { nothing }", errors.GraphqlFailed),
        ("mutation { deleteMemoById(id: 1) { id } }", errors.GraphqlFailed),
        ("{ memo { id } }", errors.InvalidArgument),
    ],
)
def test_only_a_valid_subscription_begins(db, text, error):
    with pytest.raises(error):
        db.subscribe(text)
    assert seen(db) == "ann ben"


def test_each_database_is_reachable(db, enter, way):
    with enter(way, database="trial") as trial, db.session("trial") as session:
        trial.sql("DROP TABLE IF EXISTS memo; CREATE TABLE memo (id int PRIMARY KEY, who text)")
        with trial.changes(["memo"]) as changes, session.listen("bell") as bell, trial.listen("bell") as again:
            db.sql("NOTIFY bell, 'main'; DELETE FROM memo WHERE id = 1")
            trial.run(lambda txn: txn.sql("INSERT INTO memo VALUES (7, 'tim'); NOTIFY bell, 'trial'"))
            assert changes.next(PATIENCE_S).changes[0].key == (7,)
            assert bell.next(PATIENCE_S).payload == again.next(PATIENCE_S).payload == "trial"
        with trial.session() as own, trial.session("main") as main:
            assert [seen(one) for one in (trial, session, own, main)] == ["tim", "tim", "tim", "ben"]
        for one in (trial, session):
            assert one.graphql("{ memo { who } }").data == {"memo": [{"who": "tim"}]}
            assert (one.name, one["memo"].full_name, one["memo"].find_one()["who"]) == ("trial", "trial.memo", "tim")
    with (
        enter(way, database="nowhere") as nowhere,
        pytest.raises(errors.UndefinedSchema, match="database .nowhere. does not exist"),
    ):
        nowhere.sql("CREATE TABLE t (a int)")


def test_a_copy_is_a_database_of_its_own(db, tmp_path):
    before = db.timestamp
    db.sql(ADD, [3, "cy"])
    with db.copy() as copy, db.copy(tmp_path / "copy", as_of=before) as earlier:
        copy.sql("DELETE FROM memo WHERE id = 1")
        assert (seen(db), seen(copy), seen(earlier)) == ("ann ben cy", "ben cy", "ann ben")
    with pytest.raises(errors.FileAlreadyExists):
        db.copy(tmp_path / "copy")


# -------------------------------------------------------------------- one role, one set of settings, one transaction


@pytest.mark.parametrize("kind", ["SET", "SET LOCAL"])
def test_a_feed_keeps_the_role_and_settings_of_the_transaction_that_it_begins_in(db, kind):
    with db.session() as session:
        with session.transaction() as txn:
            txn.sql(AS_ANN.replace("SET", kind))
            with session.live(SEEN) as live:
                assert next(live).rows == [("ann",)]
        session.sql(f"RESET ROLE; BEGIN; {AS_ANN.replace('SET', kind)}")
        with session.live(SEEN) as live:
            assert next(live).rows == [("ann",)]
            session.sql("ROLLBACK")
            db.sql("INSERT INTO memo VALUES (3, 'ben'), (4, 'ann')")
            assert live.next(PATIENCE_S).steps[0].row == ("ann ann",)


def test_transactions_and_feeds_have_the_role_and_settings(db, ann):
    with pytest.raises(errors.PhantomError), ann.transaction(isolation="none"):
        pass
    for who in ("ben", "ann"):
        ann.sql(f"SET app.who = '{who}'")
        with ann.transaction() as txn:
            assert seen(txn) == txn["memo"].find_one()["who"] == in_thread(seen, txn) == who
            assert ann.run(seen) == who
        with ann.live(SEEN) as live, ann.subscribe("subscription { memo { who } }") as responses:
            assert (ann.run(seen), next(live).rows, next(responses).data) == (who, [(who,)], {"memo": [{"who": who}]})
    with ann["memo"].watch() as events, ann.changes(["memo"]) as changes:
        db.sql("INSERT INTO memo VALUES (3, 'ben'), (4, 'ann')")
        assert next(events)["fullDocument"]["who"] == "ann"
        assert [change.key for change in next(changes).changes] == [(4,)]


def test_a_role_has_no_way_around_its_rights(db, ann):
    with pytest.raises(errors.FeatureNotSupported, match="row-level security"):
        ann.load("memo", [{"id": 3, "who": "ben"}])
    for refused in (
        lambda: ann.kv.get(b"k"),
        lambda: ann.run(lambda txn: txn.kv.put(b"k", b"")),
        ann.watch,
    ):
        with pytest.raises(errors.InsufficientPrivilege):
            refused()
    with db.session(role="reader") as reader:
        assert reader.run(seen) is None and reader.kv.get(b"none") is None
        with pytest.raises(errors.InsufficientPrivilege):
            reader.kv.put(b"k", b"")


def test_the_statements_of_a_session_belong_to_its_transaction(db, session):
    session.sql("CREATE TEMP TABLE own (a int); SELECT pg_advisory_lock(5)")
    with suppress(KeyError), session.transaction():
        session.kv.put(b"undone", b"")
        session.load("own", [{"a": 1}])
        session.sql(f"DELETE FROM memo; {AS_ANN}")
        raise KeyError
    with pytest.raises(errors.GraphqlFailed), session.transaction():
        session.graphql(TWICE)
    with session.transaction():
        session.sql("INSERT INTO own VALUES (2); CREATE TEMP TABLE brief (a int) ON COMMIT DROP")
    assert session.sql(f"SELECT a, ({SEEN}), to_regclass('brief') FROM own").fetchall() == [(2, "ann ben", None)]
    assert not db.sql("SELECT pg_try_advisory_xact_lock(5)").scalar() and db.kv.get(b"undone") is None
    session.sql("SELECT pg_advisory_unlock(5)")


def test_set_outlasts_a_commit_and_set_local_does_not(session):
    session.run(lambda txn: txn.sql(AS_ANN))
    with session.live(SEEN) as live:
        assert (next(live).rows, in_thread(seen, session)) == ([("ann",)], "ann")
    by_key = "SELECT who FROM memo WHERE id = ?"
    with session.transaction() as txn:
        txn.sql("SET LOCAL ROLE NONE")
        assert [txn.sql(by_key, [2]).scalar() for _ in range(5)] == ["ben"] * 5
    assert [session.sql(by_key, [2]).scalar() for _ in range(5)] == [None] * 5


def test_the_default_level_of_a_session_does_not_weaken_its_transaction_and_run(session):
    session.sql("SET default_transaction_isolation = 'read committed'")
    with session.transaction() as transaction:
        assert transaction.isolation == "serializable"
    assert session.run(lambda transaction: transaction.isolation) == "serializable"


def test_a_set_holds_in_other_threads(session):
    with ThreadPoolExecutor(1) as thread:
        thread.submit(session.sql, "CREATE TEMP TABLE kept AS SELECT 1 AS a").result()
        for text, rows in ((AS_ANN, "ann"), ("SET app.who = 'ben'", "ben"), ("RESET ROLE", "ann ben")):
            session.sql(text)
            assert thread.submit(session.run, seen).result() == rows == in_thread(seen, session)
        assert thread.submit(session.sql, "SELECT a FROM kept").result().scalar() == 1


def test_a_session_begins_with_its_claims_and_the_stored_settings(db):
    with db.session(role="guest", claims={"a": 1}) as guest:
        assert guest.sql("SHOW request.jwt.claims").scalar() == '{"a": 1}'
        guest.sql("SET app.who = 'ann'; RESET app.who; SET app.other = 1")
        with guest.live(SEEN) as live:
            assert next(live).rows == [("ben",)]
        with pytest.raises(errors.ReadOnlyTransaction):
            guest["memo"].delete_many({})
        with pytest.raises(errors.ReadOnlyTransaction):
            guest.run(lambda txn: txn.sql("DELETE FROM memo"))


# -------------------------------------------------------------------- the manual's table of what differs


def engine_members(db):
    return [hasattr(db, name) for name in ("create_function", "register", "ingest", "options", "queries")]


def threads_that_set(db):
    with db.session() as session, ThreadPoolExecutor(1) as thread:
        session.sql(AS_ANN)
        thread.submit(session.sql, "SET app.who = 'ann'").result()  # its own, though it changes nothing
        session.sql("SET app.who = 'ben'")
        with suppress(KeyError), session.transaction():
            thread.submit(session.sql, "DELETE FROM memo").result()
            raise KeyError
        return seen(db)


def failed_statement(db):
    with db.session() as session, session.transaction() as txn, suppress(errors.UniqueViolation):
        txn.sql(ADD, [1, "again"])


def unknown_role(db):
    with db.session(role="nobody") as session:
        seen(session)


def table_of_change(db):
    with db.changes(["memo"]) as changes:
        db.sql("DELETE FROM memo")
        table = next(changes).changes[0].table
        return table.name, [column.name for column in table.columns], hasattr(table, "indexes")


def closed_session(db):
    with db.session() as session:
        seen(session)
    return seen(session)


# By the first words of the row: what shows it, with its outcome in this process and over a connection.
DIFFERENCES = {
    "the engine's objects": (engine_members, [True] * 5, [False] * 5),
    "several threads": (threads_that_set, "ann ben", "ben"),
    "`session.transaction()`": (failed_statement, errors.TransactionAborted, None),
    "an unknown role": (unknown_role, errors.InsufficientPrivilege, errors.InvalidParameterValue),
    "the `table`": (table_of_change, ("memo", ["id", "who"], True), ("memo", ["id", "who"], False)),
    "a closed session": (closed_session, "ann ben", errors.DatabaseClosed),
}


@pytest.mark.filterwarnings("ignore:several threads or tasks have run SET")
@pytest.mark.parametrize("row", DIFFERENCES)
def test_what_differs_is_as_the_manual_says(db, way, row):
    show, here, connected = DIFFERENCES[row]
    try:
        outcome = show(db)
    except phantomdb.PhantomError as error:
        outcome = type(error)
    assert outcome == (here if way in ("open", "attach") else connected)


def test_the_manual_lists_these_differences_and_no_others():
    section = (ROOT / "docs/guides/clients.md").read_text("utf-8").split("## What differs from open")[1]
    rows = re.findall(r"^\| ([^|]+) \|", section.split("\n## ")[0], re.MULTILINE)
    assert len(rows) == len(DIFFERENCES) and all(map(str.startswith, rows, DIFFERENCES))


def test_a_consumer_goes_on_after_what_it_has_acknowledged(either):
    def next_keys(feed):
        while not (batch := feed.next(PATIENCE_S)).changes:
            batch.ack()
        return batch, [change.key for change in batch.changes]

    with either.changes(["memo"], consumer="mailer"):
        pass
    for key in (3, 4, 5):
        either.sql(ADD, [key, "ann"])
    with either.changes(["memo"], consumer="mailer") as feed:
        next_keys(feed)[0].ack()
        batch, keys = next_keys(feed)
        with either.transaction() as undone:
            batch.ack(undone)
            undone.rollback()
    with either.changes(["memo"], consumer="mailer") as feed:
        batch, again = next_keys(feed)
        with either.transaction() as transaction:
            transaction.sql(ADD, [6, "ben"])
            batch.ack(transaction)
        with pytest.raises(errors.AlreadyAcknowledged):
            batch.ack()
    with either.changes(["memo"], consumer="mailer") as feed:
        assert (keys, again, next_keys(feed)[1], next_keys(feed)[1]) == ([(4,)], [(4,)], [(5,)], [(6,)])
    assert either.sql("SELECT name, pg_drop_consumer(name) FROM pg_consumers").scalar() == "mailer"


def test_a_consumer_follows_the_name_of_a_table_that_is_replaced(db):
    create = "CREATE TABLE {} (id int PRIMARY KEY) PARTITION BY HASH (id)"
    db.sql(create.format("slip"))
    with db.changes(["slip"], consumer="mirror") as feed:
        db.sql(create.format("fresh"))
        db.sql("INSERT INTO fresh VALUES (1), (2), (3)")
        db.sql("DROP TABLE slip; ALTER TABLE fresh RENAME TO slip")
        db.sql("INSERT INTO slip VALUES (4)")
        keys = []
        while (4,) not in keys:
            keys += [change.key for change in feed.next(PATIENCE_S).changes]
    db.sql("DROP TABLE slip; SELECT pg_drop_consumer('mirror')")
    assert (keys[0], sorted(keys[1:])) == (None, [(1,), (2,), (3,), (4,)])
