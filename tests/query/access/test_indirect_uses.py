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


def test_what_a_policy_writes_is_stored_if_the_cursor_is_closed_early(db):
    db.sql("""CREATE TABLE item (id int PRIMARY KEY); INSERT INTO item VALUES (1), (2); GRANT SELECT ON item TO bob;
        CREATE FUNCTION noted(i int) RETURNS bool LANGUAGE sql AS 'INSERT INTO filled VALUES (i) RETURNING true';
        ALTER TABLE item ENABLE ROW LEVEL SECURITY; CREATE POLICY audit ON item USING (noted(id))""")
    with db.session(role="bob") as bob:
        for read in (bob["item"].find, lambda: bob["item"].aggregate([])):
            with read() as cursor:
                next(cursor)
            assert db.sql("DELETE FROM filled WHERE a = 1").row_count == 1


def test_a_revoked_function_is_refused_just_where_a_write_or_a_cast_would_call_it(db):
    db.sql("""CREATE FUNCTION fired() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
        CREATE DOMAIN small AS int CHECK (VALUE < secret()); CREATE VIEW cast_in AS SELECT 1::small;
        CREATE TABLE t (id int PRIMARY KEY, w int, g int, i int, d small, free int,
            made int GENERATED ALWAYS AS (g + secret()) STORED);
        CREATE INDEX ON t ((i + secret())); INSERT INTO t VALUES (1);
        CREATE TRIGGER t AFTER UPDATE OF w OR DELETE OR TRUNCATE ON t WHEN (secret() > 0) EXECUTE FUNCTION fired();
        CREATE TABLE deep (a int CHECK (a < inlined())); ALTER POLICY own ON ruled USING (a = inlined());
        CREATE TABLE parted (a int) PARTITION BY LIST ((a + secret())); CREATE TABLE part PARTITION OF parted DEFAULT;
        CREATE VIEW over AS TABLE filled; ALTER VIEW over ALTER a SET DEFAULT secret();
        CREATE FUNCTION given(a int DEFAULT secret()) RETURNS int RETURN a;
        CREATE FUNCTION declared() RETURNS int LANGUAGE plpgsql AS 'DECLARE a small := 1; BEGIN RETURN a; END';
        GRANT ALL ON ALL TABLES IN SCHEMA public TO bob; GRANT EXECUTE ON FUNCTION given, declared TO bob""")
    uses = [f"UPDATE t SET {column} = 1" for column in "wgid"]
    uses += """INSERT INTO deep VALUES (1); TABLE ruled; INSERT INTO parted VALUES (1); INSERT INTO over (b) VALUES (1);
        SELECT given(); SELECT declared(); SELECT 1::small; TABLE cast_in; DELETE FROM t; TRUNCATE t""".split(";")
    with db.session(role="bob") as bob:
        for text in uses * 3:
            bob.sql(text)
        db.sql(f"{REVOKE}; INSERT INTO t VALUES (1)")
        assert {text: state_of(bob, text) for text in uses} == dict.fromkeys(uses, "42501")
        with pytest.raises(InsufficientPrivilege):
            bob["t"].update_one({}, {"$set": {"g": 5}})
        with pytest.raises(InsufficientPrivilege):
            bob["t"].delete_one({})
        bob.sql("UPDATE t SET free = 1; SELECT given(1)")


CLOSED = """CREATE SCHEMA s; CREATE TABLE s.t (a int PRIMARY KEY); INSERT INTO s.t VALUES (1); CREATE SEQUENCE s.q;
    CREATE TYPE s.e AS ENUM ('x'); GRANT ALL ON s.t, s.q TO bob; CREATE VIEW named AS SELECT 's.t'::regclass::text"""


def test_a_name_in_a_cast_needs_usage_on_its_schema(db):
    db.sql(f"{CLOSED}; GRANT SELECT ON named TO bob")
    uses = ["'s.t'::regclass", "('s.' || 't')::regclass", "to_regclass('\"s\".t')", "'s.e[]'::regtype", "'x'::s.e"]
    with db.session(role="bob") as bob:
        assert [state_of(bob, f"SELECT {text}") for text in uses] == ["42501"] * len(uses)
        assert bob.sql("TABLE named").scalar() == "s.t"
        bob.sql("SELECT 'public.filled'::regclass, 'pg_catalog.int4'::regtype, to_regclass('no.t'), 's'::regnamespace")
        db.sql("GRANT USAGE ON SCHEMA s TO bob")
        bob.sql(f"SELECT {', '.join(uses)}")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("result", "body"),
    [
        ("int", "SELECT a FROM s.t WHERE a = 1"),
        ("SETOF int STABLE", "SELECT a FROM s.t"),
        ("int", "UPDATE s.t SET a = 1 RETURNING a"),
        ("bigint", "SELECT setval('s.q', 1)"),
    ],
)
def test_only_a_body_in_quotes_needs_usage_on_the_schemas_that_it_names(db, result, body):
    db.sql(f"""{CLOSED}; CREATE FUNCTION quoted() RETURNS {result} LANGUAGE sql AS $${body}$$;
        CREATE FUNCTION resolved() RETURNS {result} BEGIN ATOMIC {body}; END;
        GRANT EXECUTE ON FUNCTION quoted, resolved TO bob""")
    with db.session(role="bob") as bob:
        assert [bob.sql("SELECT * FROM resolved()").scalar() for _ in range(4)] == [1] * 4
        assert state_of(bob, "SELECT * FROM quoted()") == state_of(bob, body) == "42501"
        db.sql("REVOKE ALL ON s.t, s.q FROM bob")
        assert state_of(bob, "SELECT * FROM resolved()") == "42501"


def test_a_caller_cannot_point_an_unresolved_definer_at_a_schema_that_is_closed_to_him(db):
    db.sql(f"""{CLOSED}; CREATE SCHEMA his; CREATE TABLE his.t AS SELECT 2 AS a; SET search_path = his;
        CREATE FUNCTION top() RETURNS int LANGUAGE sql SECURITY DEFINER AS 'SELECT max(a) FROM t';
        GRANT USAGE ON SCHEMA his TO bob; GRANT EXECUTE ON FUNCTION top TO bob""")  # as 0.3.0 stored BEGIN ATOMIC
    with db.session(role="bob") as bob:
        for path in ("his", "s", "s, his", "public") * 3:
            bob.sql(f"SET search_path = {path}")
            assert bob.sql("SELECT his.top()").scalar() == 2
            assert bool(bob.notices) is path.startswith("s")
            assert bob.sql("SHOW search_path").scalar() == path


@pytest.mark.parametrize("kind", ["TABLE", "MATERIALIZED VIEW"])
def test_the_first_rows_of_a_new_table_need_no_insert_privilege(db, kind):
    db.sql("GRANT ALL ON SCHEMA public TO bob; ALTER DEFAULT PRIVILEGES FOR ROLE bob REVOKE INSERT ON TABLES FROM bob")
    with db.session(role="bob") as bob:
        assert bob.sql(f"CREATE {kind} made AS TABLE ruled").row_count == 1
        db.sql("REVOKE ALL ON ruled FROM bob")
        assert state_of(bob, f"CREATE {kind} other AS TABLE ruled") == "42501"


@pytest.mark.parametrize("change", ["SET ROLE bob", "SET app.tenant = 2"])
def test_a_fetch_under_another_role_or_setting_is_refused(db, change):
    with db.session() as session:
        session.sql("BEGIN; DECLARE c CURSOR FOR TABLE ruled; FETCH c")
        with pytest.raises(phantomdb.errors.InvalidCursorState, match="of its DECLARE"):
            session.sql(f"{change}; FETCH c")
