"""A role owns what it creates, changes nothing else, and gains no rights by what it defines."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import product
from pathlib import Path
from typing import Any, get_args

import pytest
from msgspec.structs import replace

import phantomdb
from phantomdb.query.catalog import work
from phantomdb.query.catalog.objects import StoredExpression
from phantomdb.query.errors import (
    DependentObjects,
    FeatureNotSupported,
    InsufficientPrivilege,
)
from phantomdb.query.plans import plan
from phantomdb.query.tables import work as row_work
from tests.support.sql.owned import EVERYTHING

SETUP = """
    CREATE ROLE app; CREATE ROLE other; CREATE ROLE guest;
    GRANT CREATE ON SCHEMA public TO app, other;
    GRANT CREATE, TEMPORARY ON DATABASE main TO app;
    CREATE TABLE secret (id serial PRIMARY KEY, word text, n integer CHECK (n > 0));
    CREATE INDEX secret_word ON secret (word);
    INSERT INTO secret (word, n) VALUES ('hidden', 1);
    CREATE VIEW secret_view AS SELECT * FROM secret;
    CREATE MATERIALIZED VIEW secret_copy AS SELECT word FROM secret;
    CREATE TABLE parted (id integer) PARTITION BY RANGE (id);
    CREATE TABLE parted_1 PARTITION OF parted FOR VALUES FROM (0) TO (10);
    CREATE TYPE mood AS ENUM ('ok'); CREATE TYPE pair AS (a integer); CREATE DOMAIN small AS integer;
    CREATE FUNCTION tell() RETURNS text IMMUTABLE SECURITY DEFINER RETURN (SELECT word FROM secret);
    CREATE FUNCTION plain(integer) RETURNS integer IMMUTABLE RETURN $1 + 1;
    CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN new; END';
    CREATE POLICY open ON secret USING (true);
    CREATE SCHEMA closed; CREATE TABLE closed.t (a integer); GRANT SELECT ON closed.t TO app;
    CREATE TYPE closed.e AS ENUM ('a'); CREATE DATABASE second
"""


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(SETUP)
        yield database


@pytest.fixture
def app(db: phantomdb.Database) -> Any:
    return db.session(role="app")


@pytest.fixture
def other(db: phantomdb.Database) -> Any:
    return db.session(role="other")


def rows(session: Any, text: str) -> list[tuple[Any, ...]]:
    return list(session.sql(text).fetchall())


def refused(session: Any, text: str, message: str | None = None) -> None:
    with pytest.raises(InsufficientPrivilege, match=message):
        session.sql(text).fetchall()


# -------------------------------------------------------------------- ownership


def owners(db: phantomdb.Database) -> set[str]:
    catalog = db.session().catalog
    first = next(item.id for item in catalog.objects.values() if item.name in ("own", "mine"))
    return {getattr(item, "owned_by", "app") for item in catalog.objects.values() if item.id >= first}


@pytest.mark.slow
def test_a_role_owns_and_changes_what_it_creates(db: phantomdb.Database, app: Any) -> None:
    app.sql(EVERYTHING)
    for text in """
        INSERT INTO own.t (e, d) VALUES ('a', 1); INSERT INTO own.p VALUES (1); ALTER TYPE own.e ADD VALUE 'b';
        COMMENT ON TYPE own.c IS 'c'; ALTER DOMAIN own.d ADD CHECK (VALUE < 9);
        ALTER TYPE own.e RENAME TO f;
        ALTER TABLE own.t ALTER x TYPE varchar(9), ADD n serial; ALTER SEQUENCE own.s RESTART 5; ANALYZE; ANALYZE own.t;
        CREATE OR REPLACE FUNCTION own.f(integer) RETURNS integer IMMUTABLE RETURN $1 + 1; EXPLAIN SELECT * FROM own.t;
        CREATE OR REPLACE VIEW own.v AS SELECT id FROM own.t WHERE id > 0; REFRESH MATERIALIZED VIEW own.m;
        CREATE INDEX ON own.p1 (id); TRUNCATE own.p1; ALTER TABLE own.p DETACH PARTITION own.p1; REINDEX TABLE own.t;
        ALTER TABLE own.p ATTACH PARTITION own.p1 FOR VALUES IN (2); TRUNCATE own.t RESTART IDENTITY;
        ALTER TABLE own.t DROP CONSTRAINT t_pkey; COMMENT ON TABLE own.t IS 'mine'; ALTER TABLE own.t RENAME TO u;
        CREATE TEMP TABLE scratch (id serial); INSERT INTO scratch DEFAULT VALUES; DISCARD TEMP;
        SELECT pg_advisory_lock(1); GRANT SELECT ON own.u TO guest; ALTER SCHEMA own RENAME TO mine
    """.split(";"):
        app.sql(text)
    assert rows(app, "SELECT * FROM mine.m") == [(1,)]
    assert owners(db) == {"app"}
    app.sql("BEGIN; CREATE TABLE a (); SAVEPOINT s; CREATE TABLE b (); ROLLBACK TO s; COMMIT")
    app.sql("DROP SCHEMA mine CASCADE")


def test_reassign_and_drop_owned(db: phantomdb.Database, app: Any, other: Any) -> None:
    app.sql(EVERYTHING + "; GRANT SELECT ON own.t TO guest")
    with pytest.raises(DependentObjects) as error:
        db.sql("DROP ROLE app")
    assert "owner of schema own" in str(error.value.detail)
    refused(app, "REASSIGN OWNED BY app TO other")
    db.sql("REASSIGN OWNED BY app TO other; DROP OWNED BY app; DROP ROLE app")
    assert owners(db) == {"other"}
    assert rows(other, "SELECT relacl FROM pg_class WHERE oid = 'own.t'::regclass") == [
        (["other=arwdDxt/other", "guest=r/other"],)
    ]
    db.sql("ALTER ROLE other RENAME TO third")
    assert owners(db) == {"third"}
    db.sql("DROP OWNED BY third; DROP ROLE third")
    assert rows(db, "SELECT count(*) FROM pg_namespace WHERE nspname = 'own'") == [(0,)]


def test_owners_are_stored(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path) as db:
        db.sql(SETUP + "; ALTER ROLE app PASSWORD 'x' VALID UNTIL 'infinity'; ALTER ROLE app SET a.b = 'c'")
        db.session(role="app").sql(EVERYTHING)
    with phantomdb.open(tmp_path) as db:
        assert owners(db) == {"app"}
        assert rows(db, "SELECT rolconfig FROM pg_roles WHERE rolname = 'app'") == [(["a.b=c"],)]


FOREIGN = """
    ALTER TABLE secret ADD x integer; ALTER TABLE secret ALTER n TYPE bigint;
    ALTER TABLE secret DROP CONSTRAINT secret_pkey; ALTER TABLE secret RENAME TO x;
    ALTER TABLE secret RENAME word TO x; ALTER TABLE secret OWNER TO app; ALTER TABLE secret ENABLE ROW LEVEL SECURITY;
    DROP TABLE secret CASCADE; DROP INDEX secret_word; DROP POLICY open ON secret; ALTER INDEX secret_word RENAME TO x;
    CREATE INDEX ON secret (n); CREATE POLICY p ON secret USING (true);
    CREATE TRIGGER t BEFORE INSERT ON secret FOR EACH ROW EXECUTE FUNCTION keep(); COMMENT ON TABLE secret IS 'x';
    COMMENT ON COLUMN secret.n IS 'x'; TRUNCATE secret; TRUNCATE parted_1; DROP TABLE parted_1; REINDEX TABLE secret;
    ALTER TABLE parted DETACH PARTITION parted_1; CREATE TABLE x PARTITION OF parted DEFAULT;
    CREATE INDEX ON parted_1 (id); ALTER TABLE parted ATTACH PARTITION mine DEFAULT;
    ALTER SEQUENCE secret_id_seq RESTART; ANALYZE secret; ALTER SEQUENCE secret_id_seq OWNED BY mine.id;
    CREATE SEQUENCE x OWNED BY secret.n; GRANT SELECT ON secret TO app; REFRESH MATERIALIZED VIEW secret_copy;
    CREATE OR REPLACE VIEW secret_view AS SELECT * FROM secret; DROP VIEW secret_view;
    ALTER VIEW secret_view SET (security_invoker); ALTER TYPE mood ADD VALUE 'x'; DROP TYPE mood;
    ALTER TYPE pair ADD ATTRIBUTE b integer; ALTER DOMAIN small SET NOT NULL; ALTER FUNCTION plain SECURITY DEFINER;
    DROP FUNCTION plain; CREATE OR REPLACE FUNCTION plain(integer) RETURNS integer RETURN 1;
    DROP SCHEMA closed CASCADE; CREATE TABLE closed.x (); ALTER TABLE mine SET SCHEMA closed;
    CREATE VIEW x AS TABLE closed.t; DROP DATABASE second; CREATE DATABASE x; ALTER DATABASE main OWNER TO app;
    ALTER TABLE mine OWNER TO other; ALTER TABLE mine OWNER TO phantomdb; CREATE SCHEMA x AUTHORIZATION other;
    CREATE SCHEMA x AUTHORIZATION phantomdb; CREATE ROLE x; DROP ROLE guest; ALTER ROLE app CREATEDB;
    ALTER ROLE app BYPASSRLS; ALTER ROLE app VALID UNTIL 'infinity'; ALTER ROLE other PASSWORD 'x';
    ALTER ROLE other SET a.b = 1; GRANT writer TO app; ALTER ROLE app RENAME TO x; DROP OWNED BY other;
    ALTER DEFAULT PRIVILEGES FOR ROLE phantomdb GRANT SELECT ON TABLES TO app;
    ALTER TABLE mine ADD FOREIGN KEY (id) REFERENCES secret; CREATE TABLE x AS TABLE secret;
    CREATE TABLE x AS TABLE secret_view; CREATE MATERIALIZED VIEW x AS TABLE secret_view;
    ALTER TABLE mine ADD x integer DEFAULT nextval('secret_id_seq'); ALTER TABLE mine ALTER id TYPE text USING tell();
    CREATE TRIGGER t BEFORE INSERT ON mine FOR EACH ROW EXECUTE FUNCTION keep();
    CREATE AGGREGATE x(*) (sfunc = plain, stype = integer); CREATE POLICY p ON mine USING (plain(id) > 0);
    CREATE TABLE x AS SELECT * FROM read_csv('x.csv'); COPY mine FROM 'x.csv';
    ALTER TABLE mine ADD CHECK (set_config('role', 'none', false) > '');
    CREATE VIEW x AS SELECT pg_terminate_backend(1); CREATE TABLE x (LIKE secret_view); CREATE TABLE x (LIKE parted);
    CREATE TABLE x (LIKE closed.t); CREATE TABLE x (a closed.e); ALTER TABLE mine ADD x closed.e;
    ALTER ROLE app SET session_replication_role = replica;
    CREATE FUNCTION x() RETURNS integer SET session_replication_role = replica RETURN 1;
    MERGE INTO secret USING mine ON true WHEN MATCHED THEN DO NOTHING
"""


def test_a_role_changes_nothing_of_others(db: phantomdb.Database, app: Any) -> None:
    app.sql("CREATE TABLE mine (id integer)")
    version, accepted = db.session().catalog.version, []
    for text in FOREIGN.split(";"):
        try:
            app.sql(text)
            accepted.append(text)
        except InsufficientPrivilege:
            pass
    assert accepted == []
    assert db.session().catalog.version == version


def test_each_kind_of_work_needs_the_owner(app: Any) -> None:
    app.sql("CREATE TABLE mine (id integer)")
    secret, mine = (app.catalog.find_table("main", "public", name) for name in ("secret", "mine"))
    table, sequence = secret.id, secret.columns[0].sequence
    items = [
        *(work.DropRange(table), work.DropRange(secret.indexes[0].id), work.MoveRows(table), work.RebindView(table)),
        *(kind(table, 1) for kind in (work.BuildIndex, work.RebuildIndex, work.FillColumn, work.ValidateNotNull)),
        *(work.ValidateCheck(table, ""), work.ValidateForeignKey(table, ""), work.EndAtCommit(table, True)),
        *(work.RewriteRows(secret, mine), work.RewriteRows(mine, secret), work.CopyCounter(sequence, sequence)),
        *(work.TransferRows(table, secret, None, mine.id), work.TransferRows(mine.id, mine, None, table)),
        *(work.CopyRows(table, mine.id), work.RefuseRows(table, secret, plan.TRUE, "")),
        work.ConvertColumn(secret, secret, 1, StoredExpression("", plan.TRUE)),
        *(work.MarkParents(table, ""), work.UpdateRows(table, (), plan.TRUE), work.DropStatistics(table)),
    ]
    assert set(map(type, items)) == set(get_args(work.RowWork))
    changes = [work.Change(app.catalog, (item,)) for item in items]
    changes += [
        work.Change(app.catalog.with_object(replace(secret, comment="x"))),
        work.Change(app.catalog.without(table)),
    ]
    for change in changes:
        with pytest.raises(InsufficientPrivilege, match="must be owner"):
            app.run_statement(lambda rows, change=change: app.define(rows, lambda _catalog: change))
    assert len(changes[0]) == 3


def test_an_owner_does_not_switch_foreign_keys_off(app: Any) -> None:
    app.sql("CREATE TABLE parent (id integer PRIMARY KEY); ALTER TABLE parent DISABLE TRIGGER ALL")
    app.sql("CREATE TABLE child (id integer REFERENCES parent); ALTER TABLE child DISABLE TRIGGER USER")
    for name in ("parent", "child"):
        refused(app, f"ALTER TABLE {name} DISABLE TRIGGER ALL", "foreign keys")


def test_a_role_owns_its_collections_and_their_views(db: phantomdb.Database, app: Any, other: Any) -> None:
    app.documents.create_collection("notes")
    app.documents.create_collection("short", viewOn="notes", pipeline=[])
    app.sql("GRANT ALL ON notes TO other")
    for command in ({"collMod": "notes", "validationLevel": "off"}, {"collMod": "short", "pipeline": [{"$limit": 1}]}):
        with pytest.raises(InsufficientPrivilege):
            other.documents.command(command)
        app.documents.command(command)
    with pytest.raises(InsufficientPrivilege):
        other.collection("short").drop()
    db.sql("DROP OWNED BY app; DROP ROLE app")
    assert {"notes", "short"}.isdisjoint(db.documents.list_collection_names())


def test_system_tables_follow_the_owner(db: phantomdb.Database, app: Any) -> None:
    app.sql("CREATE TABLE u (id serial PRIMARY KEY); CREATE FUNCTION f() RETURNS integer RETURN 1")
    questions = [
        *(f"relowner FROM pg_class WHERE relname = '{name}'" for name in ("u", "u_pkey", "u_id_seq")),
        *(f"typowner FROM pg_type WHERE typname = '{name}'" for name in ("u", "_u")),
        "proowner FROM pg_proc WHERE proname = 'f'",
    ]
    for text, owner in [
        ("SELECT 1", "app"),
        ("REASSIGN OWNED BY app TO other", "other"),
        ("ALTER ROLE other RENAME TO third", "third"),
    ]:
        db.sql(text)
        expected = rows(db, f"SELECT oid FROM pg_roles WHERE rolname = '{owner}'")
        assert [rows(db, f"SELECT {question}") for question in questions] == [expected] * len(questions)
        for session in (db, app):
            assert rows(session, "SELECT tableowner FROM pg_tables WHERE tablename = 'u'") == [(owner,)]


def test_the_users_of_an_application_define_nothing(db: phantomdb.Database) -> None:
    refused(db.session(role="app", claims={"sub": "ada"}), "CREATE TABLE t ()")
    refused(db.session(role="guest"), "CREATE TEMP TABLE t ()")
    refused(db.session(role="guest"), "SELECT pg_advisory_lock(1)")


def test_what_depends_on_an_object_follows_it(db: phantomdb.Database, app: Any, other: Any) -> None:
    app.sql("CREATE TYPE e AS ENUM ('a'); CREATE TABLE t (id integer PRIMARY KEY); GRANT ALL ON t TO other")
    other.sql("CREATE TABLE child (id integer REFERENCES t, e e); CREATE VIEW v AS SELECT * FROM t")
    app.sql("ALTER TYPE e ADD VALUE 'b'; ALTER TABLE t RENAME TO u")
    refused(app, "DROP TABLE u, child CASCADE", "must be owner of table child")
    app.sql("DROP TABLE u CASCADE")
    other.sql("INSERT INTO child VALUES (7, 'b')")
    assert rows(db, "SELECT count(*) FROM pg_views WHERE viewname = 'v'") == [(0,)]


def test_databases(db: phantomdb.Database, app: Any) -> None:
    db.sql("CREATE DATABASE shop OWNER app; ALTER ROLE app CREATEDB")
    db.session("shop", role="app").sql("CREATE TABLE t (id serial); INSERT INTO t DEFAULT VALUES")
    refused(db.session("shop", role="other"), "CREATE TABLE u ()", "schema public")
    refused(app, "CREATE DATABASE x TEMPLATE second")
    app.sql("CREATE DATABASE copy TEMPLATE shop; CREATE DATABASE empty")
    assert rows(db.session("copy", role="app"), "SELECT * FROM t") == [(1,)]
    db.session("empty", role="app").sql("CREATE TABLE t ()")
    app.sql("DROP DATABASE copy; DROP DATABASE shop")
    assert rows(db, "SELECT pg_get_userbyid(datdba) FROM pg_database WHERE datname = 'empty'") == [("app",)]


def test_owner_to(db: phantomdb.Database, app: Any) -> None:
    db.sql("ALTER TABLE secret OWNER TO postgres")  # as dumps say
    db.sql("ALTER TABLE secret OWNER TO app; ALTER TABLE parted OWNER TO app; ALTER TABLE parted_1 OWNER TO app")
    app.sql("INSERT INTO secret (n) VALUES (2); INSERT INTO parted_1 VALUES (1); REVOKE DELETE ON secret FROM app")
    refused(app, "DELETE FROM secret")
    with pytest.raises(FeatureNotSupported, match="cannot change owner of sequence"):
        db.sql("ALTER SEQUENCE secret_id_seq OWNER TO other")
    db.sql("ALTER TABLE secret OWNER TO CURRENT_USER")
    refused(app, "TABLE secret")
    refused(app, "SELECT nextval('secret_id_seq')")


def test_default_privileges_are_of_one_creator(db: phantomdb.Database, app: Any, other: Any) -> None:
    db.sql("ALTER DEFAULT PRIVILEGES FOR ROLE app GRANT SELECT ON TABLES TO guest; CREATE TABLE a ()")
    app.sql("CREATE TABLE b ()")
    other.sql("CREATE TABLE c (); ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO guest; CREATE TABLE d ()")
    asked = ", ".join(f"has_table_privilege('guest', '{name}', 'SELECT')" for name in "abcd")
    assert rows(db, f"SELECT {asked}") == [(False, True, False, True)]


def test_the_schema_of_the_user(db: phantomdb.Database) -> None:
    db.sql("CREATE SCHEMA AUTHORIZATION app CREATE TABLE first (); CREATE SCHEMA other")
    db.sql("GRANT USAGE ON SCHEMA other TO other")
    app = db.session(role="app")
    app.sql("CREATE TABLE second (); TABLE first")
    assert rows(app, "SELECT schemaname, tableowner FROM pg_tables WHERE tablename = 'second'") == [("app", "app")]
    admin = db.session()
    for text, schema in [
        ("SET ROLE app", "app"),
        ("SET ROLE other", "public"),  # the admin's schema of that name
        ('SET search_path = "$user", public', "other"),
        ("SET ROLE app", "app"),
        ("RESET search_path", "app"),
        ("RESET ROLE", "public"),
    ]:
        admin.sql(text)
        assert rows(admin, "SELECT current_schema") == [(schema,)], text


def test_a_session_ends_with_its_role(db: phantomdb.Database) -> None:
    old, setter = db.session(role="guest"), db.session()
    setter.sql("SET ROLE guest")
    db.sql("DROP ROLE guest; CREATE ROLE guest; GRANT SELECT ON secret TO guest; GRANT app TO guest")
    new = db.session(role="guest")
    for _ in range(3):  # it becomes a fast statement
        assert rows(new, "SELECT word FROM secret WHERE id = 1") == [("hidden",)]
    for text in ("SELECT word FROM secret WHERE id = 1", "SET ROLE app", "ALTER ROLE guest PASSWORD 'x'"):
        refused(old, text, "has been dropped")
    refused(setter, "TABLE secret", "has been dropped")
    with pytest.raises(InsufficientPrivilege):
        old.collection("secret").find_one({"id": 1})
    with pytest.raises(InsufficientPrivilege), old.transaction() as transaction:
        transaction.sql("TABLE secret")


# -------------------------------------------------------------------- whose rights


def test_a_view_reads_as_its_owner(db: phantomdb.Database, app: Any, other: Any) -> None:
    app.sql("CREATE VIEW a AS TABLE secret; CREATE VIEW b AS TABLE secret_view; GRANT ALL ON a, b TO other")
    db.sql("CREATE VIEW over AS TABLE a; GRANT SELECT ON over TO app, other")
    for session in (app, other, db):
        for name in ("a", "b", "over"):
            refused(session, f"TABLE {name}")
    refused(other, "DELETE FROM a")
    refused(other, "INSERT INTO b (id) VALUES (5)")
    db.sql("GRANT SELECT ON secret_view TO app")
    assert rows(other, "SELECT word FROM b") == rows(db, "SELECT word FROM b") == [("hidden",)]
    refused(other, "TABLE a")
    refused(other, "SELECT * FROM b FOR UPDATE", "view secret_view")
    db.sql("GRANT SELECT, UPDATE ON secret TO app; ALTER TABLE secret ENABLE ROW LEVEL SECURITY")
    db.sql("ALTER POLICY open ON secret USING (n > 1)")
    assert rows(other, "TABLE over") == rows(db, "TABLE over") == rows(db, "TABLE a") == []
    assert other.sql("UPDATE a SET n = 5").row_count == 0


@pytest.mark.slow
@pytest.mark.parametrize("role", ["admin", "writer", "other"])
@pytest.mark.parametrize("name", ["v", "over"])
def test_a_change_through_a_view_has_the_rights_of_its_owner(
    db: phantomdb.Database, app: Any, role: str, name: str
) -> None:
    app.sql("CREATE VIEW v AS TABLE secret")
    db.sql("CREATE VIEW over AS TABLE v; GRANT ALL ON secret, secret_id_seq, v, over TO other; CREATE ROLE editor")
    db.sql("GRANT ALL ON secret TO editor")
    session, update = db.session(role=role), f"UPDATE {name} SET n = 2 WHERE id = 1"
    texts = [
        update,
        f"INSERT INTO {name} (id) VALUES (5) ON CONFLICT DO NOTHING",
        f"WITH gone AS (DELETE FROM {name} WHERE id = 5 RETURNING id) TABLE gone",
        f"DO 'BEGIN {update}; END'",
        f"DO 'BEGIN LOCK {name}; END'",
    ]
    db.sql("GRANT editor TO app")
    for text in texts * 3:  # they become fast statements
        session.sql(text)
    db.sql("REVOKE editor FROM app")
    for text in texts:
        refused(session, text, "table secret")
    db.sql("GRANT editor TO app; ALTER TABLE secret ENABLE ROW LEVEL SECURITY")
    db.sql("ALTER POLICY open ON secret TO app USING (n > 5)")
    assert session.sql(update).row_count == 0
    refused(session, f"INSERT INTO {name} (id, n) VALUES (6, 1)", "row-level security")


def test_the_subqueries_of_a_changed_view_read_as_its_owner(db: phantomdb.Database, app: Any, other: Any) -> None:
    app.sql("""
        CREATE TABLE t AS SELECT '' AS a; CREATE VIEW shown AS SELECT a, (SELECT word FROM secret) FROM t;
        CREATE VIEW chosen AS SELECT a FROM t WHERE (SELECT word FROM secret) > ''; GRANT ALL ON shown, chosen TO other
    """)
    db.sql("GRANT SELECT ON secret TO other")
    texts = ("UPDATE shown SET a = word", "UPDATE chosen SET a = 'yes'")
    for session, text in product((db, other), texts):
        refused(session, text, "table secret")
    db.sql("GRANT SELECT ON secret TO app; ALTER TABLE secret ENABLE ROW LEVEL SECURITY")
    db.sql("ALTER POLICY open ON secret TO other")
    for session, text in product((db, other), texts):
        session.sql(text)
        assert rows(app, "TABLE t") == [(None,)]


def test_the_admin_reads_a_view_as_its_owner_in_each_language(db: phantomdb.Database, app: Any) -> None:
    app.sql("CREATE VIEW v AS SELECT id, word FROM secret")
    db.sql("CREATE ROLE staff; GRANT SELECT ON secret TO staff; GRANT staff TO app")
    for _ in range(3):
        assert db.graphql("{ v { word } }").data == {"v": [{"word": "hidden"}]}
        assert rows(db, "SELECT word FROM v WHERE id = 1") == [("hidden",)]
    db.sql("REVOKE staff FROM app")
    assert "permission denied for table secret" in str(db.graphql("{ v { word } }").errors)
    refused(db, "SELECT word FROM v WHERE id = 1")


def test_views_that_are_given_away(db: phantomdb.Database, app: Any) -> None:
    db.sql("CREATE VIEW v AS TABLE secret_view; CREATE VIEW w AS TABLE v; GRANT SELECT ON w TO app")
    db.sql("ALTER VIEW v OWNER TO app")
    refused(app, "TABLE w", "secret_view")
    db.sql("GRANT SELECT ON secret_view TO app")
    assert len(rows(app, "TABLE w")) == 1


def test_a_role_does_not_bend_the_view_of_another(db: phantomdb.Database, app: Any) -> None:
    app.sql("CREATE VIEW mine AS SELECT 1 AS one")
    db.sql("CREATE SCHEMA api; CREATE TABLE t (a integer); CREATE VIEW api.v AS SELECT a FROM t, mine")
    app.sql("CREATE OR REPLACE VIEW mine AS SELECT 2 AS one; SET search_path = closed, public")
    app.sql("CREATE OR REPLACE VIEW public.mine AS SELECT 3 AS one")
    db.sql("INSERT INTO t VALUES (1); INSERT INTO closed.t VALUES (2)")
    assert rows(db, "TABLE api.v") == [(1,)]


def test_a_role_does_not_slip_its_function_into_the_view_of_another(db: phantomdb.Database, app: Any) -> None:
    app.sql("CREATE VIEW mine AS SELECT 1 AS one")
    db.sql("CREATE FUNCTION f(bigint) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 1; END'")
    db.sql("CREATE VIEW v AS SELECT f(one) FROM mine")
    app.sql("CREATE FUNCTION f(int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 2; END'")
    app.sql("CREATE OR REPLACE VIEW mine AS SELECT 2 AS one")
    assert rows(db, "TABLE v") == [(1,)]


def test_owners_pass_policies_unless_forced(app: Any) -> None:
    app.sql("CREATE TABLE t AS SELECT 1 AS id; ALTER TABLE t ENABLE ROW LEVEL SECURITY")
    assert rows(app, "TABLE t") == [(1,)]
    app.sql("ALTER TABLE t FORCE ROW LEVEL SECURITY")
    assert rows(app, "TABLE t") == []


def test_a_definer_runs_as_its_owner(db: phantomdb.Database, app: Any, other: Any) -> None:
    app.sql("""
        CREATE FUNCTION who() RETURNS text SECURITY DEFINER RETURN current_user; GRANT EXECUTE ON FUNCTION who TO other;
        CREATE FUNCTION peek() RETURNS text SECURITY DEFINER RETURN (SELECT word FROM secret)""")
    db.sql("CREATE OR REPLACE FUNCTION peek() RETURNS text SECURITY DEFINER RETURN (SELECT min(word) FROM secret)")
    assert rows(other, "SELECT who()") == rows(db, "SELECT who()") == [("app",)]
    refused(app, "SELECT peek()")
    refused(db, "SELECT peek()")


@pytest.mark.slow
@pytest.mark.parametrize(
    "body",
    [
        "PERFORM * FROM secret",
        "GRANT SELECT ON secret TO app",
        "RESET ROLE",
        "PERFORM tell()",
        "PERFORM shout()",
        "COPY t TO 'nowhere/x.csv'",
        "SET session_replication_role = replica",
    ],
)
def test_code_of_a_role_never_has_the_rights_of_the_admin(db: phantomdb.Database, app: Any, body: str) -> None:
    db.create_function("shout", lambda: "!", returns="text")
    app.sql(f"""
        CREATE TABLE t (id integer); CREATE FUNCTION f() RETURNS integer LANGUAGE plpgsql AS $$BEGIN {body}; RETURN 1;
        END$$; CREATE FUNCTION g() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN {body}; RETURN new; END$$;
        CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION g();
        CREATE TABLE u (id integer DEFAULT f())""")
    admin = db.session()
    for start in ("RESET ROLE", "SET ROLE app"):
        admin.sql(start)
        for text in ("SELECT f()", "INSERT INTO t VALUES (1)", "INSERT INTO u DEFAULT VALUES") * 2:
            refused(admin, text)


def test_no_python_function_in_a_definition(db: phantomdb.Database, app: Any) -> None:
    db.create_function("shout", lambda: "!", returns="text")
    refused(app, "CREATE TABLE t (a text DEFAULT shout())", "Python function shout")
    refused(app, "CREATE VIEW v AS SELECT shout()", "Python function shout")
    app.sql("CREATE FUNCTION f() RETURNS text RETURN shout()")
    refused(db, "SELECT f()", "Python function shout")


@pytest.mark.parametrize("most_rows", [0, 10], ids=["after the commit", "in the transaction"])
def test_work_on_a_table_runs_as_its_owner(
    db: phantomdb.Database, app: Any, monkeypatch: pytest.MonkeyPatch, most_rows: int
) -> None:
    monkeypatch.setattr(row_work, "SMALL_TABLE_ROWS", most_rows)
    db.sql("""
        CREATE FUNCTION who(integer) RETURNS integer IMMUTABLE LANGUAGE plpgsql AS
        'BEGIN IF current_user <> ''app'' THEN RAISE ''as %'', current_user; END IF; RETURN 1; END';
        GRANT EXECUTE ON FUNCTION who TO app""")
    app.sql("CREATE TABLE t AS SELECT 1 AS id; CREATE MATERIALIZED VIEW m AS SELECT who(1), current_user AS name")
    app.sql("CREATE INDEX ON t (who(id))")
    db.sql("CREATE INDEX ON t (who(id + 1))")
    db.sql("ALTER TABLE t ADD CHECK (who(id) = 1), ALTER id TYPE smallint; REFRESH MATERIALIZED VIEW m")
    assert rows(db, "SELECT name FROM m") == [("app",)]
    app.sql("CREATE MATERIALIZED VIEW copied AS TABLE secret WITH NO DATA")
    refused(db, "REFRESH MATERIALIZED VIEW copied")
    refused(app, "REFRESH MATERIALIZED VIEW copied")


@pytest.mark.slow
@pytest.mark.parametrize(
    "trigger",
    [
        "TRIGGER t BEFORE DELETE ON child FOR EACH ROW",
        "TRIGGER t AFTER DELETE ON child FOR EACH ROW",
        "TRIGGER t BEFORE DELETE ON child",
        "TRIGGER t AFTER DELETE ON child REFERENCING OLD TABLE AS gone",
        "CONSTRAINT TRIGGER t AFTER DELETE ON child INITIALLY DEFERRED FOR EACH ROW",
    ],
)
def test_a_cascade_runs_as_the_owner_of_the_child(app: Any, other: Any, trigger: str) -> None:
    app.sql("CREATE TABLE parent (id integer PRIMARY KEY); INSERT INTO parent SELECT generate_series(1, 5)")
    app.sql("GRANT REFERENCES ON parent TO other")
    other.sql(f"""
        CREATE TABLE child (id integer REFERENCES parent ON DELETE CASCADE); CREATE TABLE log (name text);
        INSERT INTO child SELECT generate_series(1, 5); GRANT ALL ON log TO app;
        CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS
        'BEGIN INSERT INTO log VALUES (current_user); RETURN old; END'; CREATE {trigger} EXECUTE FUNCTION f()""")
    for number in range(1, 5):
        app.sql("DELETE FROM parent WHERE id = ?", [number])
    assert rows(other, "TABLE log") == [("other",)] * 4
    for body in ("SET search_path = x", "CREATE TEMP TABLE parent ()", "PREPARE p AS SELECT 1"):
        other.sql(f"CREATE OR REPLACE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN {body}; RETURN old; END'")
        refused(app, "DELETE FROM parent", "security-restricted")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("definition", "use"),
    [
        ("CREATE VIEW v AS SELECT {}", "TABLE v"),
        ("CREATE MATERIALIZED VIEW v AS SELECT {} AS a", "REFRESH MATERIALIZED VIEW v"),
        ("ALTER TABLE t ADD a text DEFAULT {}", "INSERT INTO t DEFAULT VALUES"),
        ("ALTER TABLE t ADD CHECK ({} > '')", "INSERT INTO t VALUES (2)"),
        ("CREATE POLICY p ON t USING ({} > ''); ALTER TABLE t ENABLE ROW LEVEL SECURITY", "TABLE t"),
        ("CREATE DOMAIN d AS text CHECK (VALUE <> {})", "SELECT 'a'::d"),
        ("CREATE FUNCTION f(a text DEFAULT {}) RETURNS text RETURN a", "SELECT f()"),
        ("CREATE FUNCTION f() RETURNS text RETURN {}", "SELECT f()"),
        ("CREATE DOMAIN d AS text CHECK (VALUE <> {})", "DO $$DECLARE a d = 'a'; BEGIN END$$"),
        ("CREATE FUNCTION f(a text DEFAULT {}) RETURNS text RETURN a", "ALTER TABLE t ALTER id TYPE text USING f()"),
    ],
)
@pytest.mark.parametrize("call", ["tell()", "plain(1)::text"])
def test_a_revoked_execute_holds_in_definitions(
    db: phantomdb.Database, app: Any, definition: str, use: str, call: str
) -> None:
    db.sql("GRANT EXECUTE ON FUNCTION tell, plain TO app")
    app.sql("CREATE TABLE t AS SELECT 1 AS id; ALTER TABLE t FORCE ROW LEVEL SECURITY")
    app.sql(definition.format(call))
    for _ in range(3):
        app.sql(use)
    db.sql("REVOKE EXECUTE ON FUNCTION tell, plain FROM app")
    refused(app, use, "permission denied for function")


@pytest.mark.slow
@pytest.mark.parametrize(
    "body",
    [
        "RETURN (SELECT count(*) FROM secret) + plain(1::smallint) + length(lower('ab'::varchar))",
        "BEGIN ATOMIC SELECT count(*) + plain(1::smallint) + length(lower('ab'::varchar)) FROM secret; END",
        "SECURITY DEFINER LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT count(*) FROM secret) + plain(3::small); END'",
        "SECURITY DEFINER SET search_path = public LANGUAGE sql AS 'SELECT count(*) + 4 FROM secret'",
    ],
)
def test_a_role_hides_no_name_in_the_body_of_another(db: phantomdb.Database, app: Any, body: str) -> None:
    db.sql(f"CREATE FUNCTION f() RETURNS bigint {body}")
    db.sql("GRANT EXECUTE ON FUNCTION f TO app; GRANT SELECT ON secret TO app")
    app.sql("""
        CREATE SCHEMA own; CREATE TABLE own.secret (); CREATE TEMP TABLE secret (); CREATE TYPE own.small AS ENUM ();
        CREATE FUNCTION public.plain(smallint) RETURNS integer RETURN 100;
        CREATE FUNCTION own.plain(integer) RETURNS integer RETURN 100;
        CREATE FUNCTION own.lower(varchar) RETURNS text RETURN 'shadowed'""")
    for path in ("own, public", "own")[: 1 if "::small)" in body else 2]:  # a type must be on the path
        app.sql(f"SET search_path = {path}")
        assert rows(app, "SELECT public.f()") == [(5,)]


def test_a_role_hides_no_table_of_the_catalog(db: phantomdb.Database, app: Any) -> None:
    count = "SELECT count(*) > 1 FROM pg_roles"
    assert rows(db, count) == [(True,)]
    app.sql("CREATE VIEW pg_roles AS SELECT 1 AS n; CREATE VIEW pg_own AS SELECT 2 AS n")
    assert rows(db, count) == rows(app, count) == [(True,)]
    assert rows(app, "SELECT * FROM public.pg_roles, pg_own") == [(1, 2)]


def test_a_body_refuses_what_hides_another_schema(db: phantomdb.Database, app: Any) -> None:
    db.session().sql("""
        SET search_path = closed; CREATE FUNCTION public.f() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM t';
        CREATE FUNCTION public.g() RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$BEGIN CREATE TEMP TABLE x ON
        COMMIT DROP AS TABLE secret; RETURN (SELECT count(*) FROM x) + nextval('secret_id_seq'); END$$;
        GRANT EXECUTE ON FUNCTION public.f, public.g TO app""")
    app.sql("CREATE TABLE t (); CREATE TEMP TABLE secret (); CREATE TEMP SEQUENCE secret_id_seq START 100")
    refused(app, "SELECT f()", 'hides "closed.t"')
    assert rows(app, "SELECT g()") == [(3,)]


@pytest.mark.parametrize("role", ["writer", "guest"])
def test_a_temporary_view_is_not_given_away(db: phantomdb.Database, role: str) -> None:
    db.sql("GRANT writer TO guest")
    session = db.session(role=role)
    session.sql("CREATE TEMP VIEW v AS TABLE secret")
    refused(session, "ALTER VIEW v OWNER TO app")


def test_a_member_reassigns_between_its_roles(db: phantomdb.Database, app: Any) -> None:
    app.sql(EVERYTHING)
    db.sql("GRANT app, other TO guest; GRANT CREATE ON DATABASE main TO other")
    db.session(role="guest").sql("REASSIGN OWNED BY app TO other")
    assert owners(db) == {"other"}
