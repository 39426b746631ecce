"""A REVOKE also holds where a definition or a name in a text leads to the object."""

import io

import pytest

import phantomdb
from phantomdb.errors import InsufficientPrivilege
from tests.support.tables.notes import state_of

CALLS = """CREATE ROLE bob;
    CREATE FUNCTION secret() RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT 7';
    CREATE FUNCTION inlined() RETURNS int LANGUAGE sql AS 'SELECT secret()';
    CREATE FUNCTION block() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN secret(); END';
    CREATE FUNCTION definer() RETURNS int LANGUAGE sql SECURITY DEFINER AS 'SELECT secret()';
    CREATE VIEW shown AS SELECT secret(); CREATE VIEW above AS TABLE shown;
    CREATE TABLE filled (a int, b int DEFAULT secret()); CREATE TABLE checked (a int CHECK (a < secret()));
    CREATE TABLE ruled AS SELECT 7 AS a; ALTER TABLE ruled ENABLE ROW LEVEL SECURITY;
    CREATE POLICY own ON ruled USING (a = secret());
    GRANT ALL ON ALL TABLES IN SCHEMA public TO bob; GRANT EXECUTE ON FUNCTION inlined, block, definer TO bob"""
USES = """SELECT inlined(); SELECT block(); TABLE shown; TABLE above; TABLE ruled; INSERT INTO filled VALUES (1);
    UPDATE filled SET b = DEFAULT; INSERT INTO checked VALUES (1); UPDATE checked SET a = 2""".split(";")
REVOKE = "REVOKE EXECUTE ON FUNCTION secret FROM PUBLIC"


@pytest.fixture
def db():
    with phantomdb.open(":memory:") as db:
        db.sql(CALLS)
        yield db


@pytest.mark.parametrize("grantee", ["bob", "PUBLIC"])
def test_a_function_that_is_revoked_from_public_is_refused_inside_definitions(db, grantee):
    with db.session(role="bob") as bob:
        for text in USES * 3:
            bob.sql(text)
        db.sql(REVOKE)
        assert {text: state_of(bob, text) for text in USES} == dict.fromkeys(USES, "42501")
        with pytest.raises(InsufficientPrivilege):
            bob.sql("COPY filled (a) FROM ?", [io.BytesIO(b"1\n")])
        with pytest.raises(InsufficientPrivilege):
            bob.collection("filled").insert_one({"a": 1})
        bob.sql("SELECT definer(); INSERT INTO filled VALUES (1, 2); DELETE FROM checked")
        db.sql(f"GRANT EXECUTE ON FUNCTION secret TO {grantee}")
        for text in USES:
            bob.sql(text)


@pytest.mark.parametrize(
    "setup",
    [f"{CALLS}; {REVOKE}", f"ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC; {CALLS}"],
    ids=["named", "by default"],
)
def test_the_revoke_outlasts_replacing_and_reopening_and_is_shown_to_dumps(tmp_path, setup):
    with phantomdb.open(tmp_path, durability="none") as db:
        db.sql(setup)
        db.sql("CREATE OR REPLACE FUNCTION secret() RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT 8'")
    with phantomdb.open(tmp_path, durability="none") as db, db.session(role="bob") as bob:
        assert state_of(bob, "TABLE shown") == "42501"
        assert db.sql("SELECT proacl FROM pg_proc WHERE proname = 'secret'").scalar() == ["phantomdb=X/phantomdb"]


def test_a_revoked_function_is_refused_behind_one_that_a_policy_has_inlined(db):
    db.sql("""CREATE FUNCTION around() RETURNS int LANGUAGE sql AS 'SELECT block()';
        ALTER POLICY own ON ruled USING (a = around()); REVOKE ALL ON FUNCTION block FROM PUBLIC, bob""")
    with db.session(role="bob") as bob:
        assert state_of(bob, "TABLE ruled") == "42501"


def test_a_sequence_needs_usage_on_its_schema_unless_a_default_names_it(db):
    db.sql("""CREATE SCHEMA s; CREATE SEQUENCE s.q; CREATE TABLE t (a bigint DEFAULT nextval('s.q') + 1);
        CREATE SEQUENCE near; GRANT ALL ON t, s.q, near TO bob; GRANT USAGE ON SCHEMA s TO bob""")
    uses = ["SELECT nextval('s.q')", "SELECT setval('s.' || 'q', 5)", "SELECT currval('s.q'::regclass)", "TABLE s.q"]
    with db.session(role="bob") as bob:
        for text in uses * 3:
            bob.sql(text)
        db.sql("REVOKE USAGE ON SCHEMA s FROM bob")
        assert [state_of(bob, text) for text in uses] == ["42501"] * len(uses)
        assert bob.sql("INSERT INTO t DEFAULT VALUES RETURNING a").scalar() == 7
        assert [bob.sql("SELECT nextval(?)", ["near"]).scalar() for _ in range(3)] == [1, 2, 3]


@pytest.mark.parametrize("kind", ["TABLE", "VIEW"])
def test_the_column_of_a_query_needs_usage_on_its_domain(db, kind):
    db.sql("""CREATE DOMAIN d AS int; CREATE TABLE t (a d); REVOKE USAGE ON DOMAIN d FROM PUBLIC;
        GRANT SELECT ON t TO bob; GRANT CREATE ON SCHEMA public TO bob""")
    with db.session(role="bob") as bob:
        for query in ("TABLE t", "SELECT 1::d", "SELECT *, 1::d FROM filled"):
            assert state_of(bob, f"CREATE {kind} made AS {query}") == "42501"
        bob.sql(f"CREATE {kind} made AS SELECT a::int FROM t")


def test_what_a_policy_writes_while_documents_are_read_is_stored(db):
    db.sql("""CREATE TABLE item (id int PRIMARY KEY); INSERT INTO item VALUES (1); GRANT SELECT ON item TO bob;
        CREATE FUNCTION noted(i int) RETURNS bool LANGUAGE sql AS 'INSERT INTO filled VALUES (i) RETURNING true';
        ALTER TABLE item ENABLE ROW LEVEL SECURITY; CREATE POLICY audit ON item USING (noted(id))""")
    with db.session(role="bob") as bob:
        items = bob.collection("item")
        stored = []
        for read in (
            lambda: list(items.find()),
            lambda: list(items.find().limit(1)),
            items.find_one,
            lambda: items.count_documents({}),
            lambda: list(items.aggregate([{"$limit": 1}])),
        ):
            assert read()
            stored.append(db.sql("DELETE FROM filled").row_count)
        assert stored == [1] * 5
