"""A change of rights holds from the next statement on, also in a transaction whose snapshot stays."""

import pytest

import phantomdb
from phantomdb.core.errors import PhantomError, RetryableConflict
from tests.support.tables.notes import error_of, ids, state_of

READS = {
    "by key": lambda session: session.sql("SELECT n FROM t WHERE id = $1", [1]).fetchall(),
    "scan": lambda session: session.sql("SELECT n FROM t ORDER BY n").fetchall(),
    "function": lambda session: session.sql("SELECT total()").scalar(),
    "view": lambda session: session.sql("TABLE invoked").fetchall(),
    "find_one": lambda session: session["c"].find_one({"_id": 1}),
    "find": lambda session: list(session["c"].find({"n": 1})),
    "aggregate": lambda session: list(session["c"].aggregate([{"$group": {"_id": "$n"}}])),
    "graphql": lambda session: (session.graphql("{ t { id } }").data or {}).get("t"),
}
SECURE = "ALTER TABLE t ENABLE ROW LEVEL SECURITY; ALTER TABLE c ENABLE ROW LEVEL SECURITY"
CHANGES = {  # before the transaction, and during it
    "privilege": ("", "REVOKE ALL ON t, c FROM staff"),
    "membership": ("", "REVOKE staff FROM bob"),
    "schema": ("", "REVOKE USAGE ON SCHEMA public FROM PUBLIC"),
    "role": ("", "DROP ROLE bob; CREATE ROLE bob IN ROLE staff"),
    "row security": ("", SECURE),
    "bypass": (f"ALTER ROLE bob BYPASSRLS; {SECURE}", "ALTER ROLE bob NOBYPASSRLS"),
    "policy": (
        f"{SECURE}; CREATE POLICY p ON t USING (true); CREATE POLICY p ON c USING (true)",
        "CREATE POLICY q ON t AS RESTRICTIVE USING (n > 1); ALTER POLICY p ON c USING (false)",
    ),
}


@pytest.fixture
def db():
    with phantomdb.open(":memory:") as db:
        db.collection("c").insert_one({"_id": 1, "n": 1})
        db.sql("""CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1); CREATE TABLE log (n int);
            CREATE VIEW invoked WITH (security_invoker) AS TABLE t; CREATE VIEW shown AS TABLE t;
            CREATE FUNCTION total() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT sum(n) FROM t); END';
            CREATE ROLE staff; CREATE ROLE bob IN ROLE staff; GRANT ALL ON ALL TABLES IN SCHEMA public TO staff;
            GRANT EXECUTE ON FUNCTION total TO staff; GRANT ALL ON DATABASE main TO staff""")
        yield db


@pytest.fixture(params=["REPEATABLE READ", "SERIALIZABLE"])
def bob(db, request):
    with db.session(role="bob") as session:
        session.sql(f"BEGIN ISOLATION LEVEL {request.param}; TABLE log")
        yield session


@pytest.mark.slow
@pytest.mark.parametrize("isolation", ["snapshot", "serializable"])
@pytest.mark.parametrize("change", CHANGES)
def test_each_repeated_read_obeys_the_new_rule(db, change, isolation):
    before, during = CHANGES[change]
    db.sql(before or "SELECT")
    sessions = {name: db.session(role="bob") for name in READS}
    transactions = [session.transaction(isolation=isolation) for session in sessions.values()]
    for (name, read), transaction in zip(READS.items(), transactions, strict=True):
        transaction.__enter__()
        assert all(read(sessions[name]) for _ in range(4))
    db.sql(during)
    for name, read in READS.items():
        try:
            assert not read(sessions[name]), name
        except PhantomError as error:
            state = error.sqlstate
            assert state in (("42P01", "42883", "42501") if change == "schema" else ("42501",)), name
        sessions[name].close()


def test_a_savepoint_brings_no_right_back_and_a_grant_does(db, bob):
    assert ids(bob, "SELECT n FROM t WHERE id = 1") == [1]
    bob.sql("SAVEPOINT s")
    db.sql("REVOKE SELECT ON t FROM staff; UPDATE t SET n = 2")
    for _ in range(2):
        assert state_of(bob, "SELECT n FROM t WHERE id = 1") == "42501"
        bob.sql("ROLLBACK TO s")
    db.sql("GRANT SELECT ON t TO bob")
    assert ids(bob, "SELECT n FROM t WHERE id = 1") == [1]


def test_other_work_commits_and_stores_no_old_rights(db, bob):
    db.sql("REVOKE SELECT ON t FROM staff; CREATE ROLE later")
    bob.sql("CREATE TEMP TABLE own AS SELECT 7 AS n; INSERT INTO log TABLE own; SAVEPOINT s")
    assert state_of(bob, "TABLE t") == "42501"
    bob.sql("ROLLBACK TO s; COMMIT")
    assert ids(bob, "TABLE log") == ids(bob, "TABLE own") == [7]
    assert state_of(bob, "TABLE t") == "42501"


def test_own_definitions_stay_beside_newer_rights(db):
    with db.session(role="bob") as bob:
        bob.sql("BEGIN ISOLATION LEVEL REPEATABLE READ; CREATE SCHEMA own; CREATE TABLE own.t AS SELECT 3; SAVEPOINT s")
        db.sql("REVOKE SELECT ON t FROM staff")
        assert state_of(bob, "TABLE t") == "42501"
        bob.sql("ROLLBACK TO s; TABLE own.t; COMMIT")
        assert (ids(bob, "TABLE own.t"), state_of(bob, "TABLE t")) == ([3], "42501")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "read", "state"),
    [
        (f"ALTER TABLE t ADD ok bool; {SECURE}; CREATE POLICY p ON t USING (ok)", "TABLE t", "conflict"),
        ("ALTER VIEW shown SET (security_invoker)", "TABLE shown", "conflict"),
        ("CREATE ROLE weak; ALTER VIEW shown OWNER TO weak", "TABLE shown", "42501"),
        ("REVOKE EXECUTE ON FUNCTION total FROM staff", "SELECT total()", "42501"),
        ("REVOKE INSERT ON t FROM staff", "INSERT INTO t VALUES (2)", "42501"),
        ("REVOKE USAGE ON LANGUAGE plpgsql FROM PUBLIC", "DO 'BEGIN END'", "42501"),
        ("REVOKE staff FROM bob; GRANT ALL ON log TO bob", "SET ROLE staff", "42501"),
    ],
)
def test_only_the_statement_that_a_change_concerns_fails(db, bob, change, read, state):
    db.sql(change)
    assert ids(bob, "TABLE log") == []
    error = error_of(bob.sql, read)
    assert ("conflict" if isinstance(error, RetryableConflict) else error.sqlstate) == state


def test_a_reader_obeys_new_row_security(db):
    with db.session(role="reader") as reader, reader.transaction():
        assert ids(reader, "SELECT n FROM t WHERE id = 1") == [1]
        db.sql(SECURE)
        assert ids(reader, "SELECT n FROM t WHERE id = 1") == []
