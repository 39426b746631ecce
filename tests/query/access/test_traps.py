"""The ways in which hidden rows and columns could show, one by one, in SQL."""

from __future__ import annotations

import io
from typing import Any

import pytest

from phantomdb.core.errors import RetryableConflict
from phantomdb.query.errors import InsufficientPrivilege
from phantomdb.query.plans import plan
from phantomdb.query.tables.rows import DEFAULT, HIDDEN
from phantomdb.query.tables.statement import RowStatement
from phantomdb.query.values import INT
from tests.support.tables.notes import SHARING, SUB, error_of, ids, state_of, user

EXECUTORS = pytest.mark.parametrize("executor", ["auto", "row", "vector"])


def by(db: Any, executor: str, name: str = "ada") -> Any:
    session = user(db, name)
    session.sql(f"SET phantomdb.executor = {executor}")
    return session


def test_a_new_role_may_do_nothing(db: Any) -> None:
    db.sql(
        "CREATE ROLE new; CREATE SEQUENCE s; CREATE VIEW v AS SELECT 1; CREATE TABLE plain (a int);"
        "CREATE FUNCTION f() RETURNS int LANGUAGE sql AS 'SELECT 1';"
        "CREATE PROCEDURE p() LANGUAGE sql AS 'SELECT 1'"
    )
    new = db.session(role="new")
    for text in [
        "SELECT 1 FROM plain",
        "INSERT INTO plain DEFAULT VALUES",
        "UPDATE plain SET a = 1",
        "TABLE v",
        "DELETE FROM plain",
        "TRUNCATE plain",
        "SELECT nextval('s')",
        "SELECT setval('s', 1)",
        "TABLE s",
        "ALTER SEQUENCE s RESTART",
        "SELECT f()",
        "CALL p()",
        "CREATE TABLE x ()",
        "CREATE TEMP TABLE x ()",
        "GRANT ALL ON plain TO new",
        "SET ROLE member",
        "SET ROLE admin",
        "ANALYZE plain",
        "CHECKPOINT",
        "SET SESSION AUTHORIZATION phantomdb",
        "SELECT set_config('role', 'writer', false)",
        "SELECT pg_advisory_lock(1)",
        "BEGIN; LOCK plain",
        "DO $$ BEGIN DELETE FROM plain; END $$",
    ]:
        assert state_of(new, text) == "42501", text
        new.rollback()
    assert state_of(db.session(role="nobody"), "SELECT 1") == "42501"


def test_row_security_without_a_policy_shows_no_row_and_the_keys_of_today_obey_it(db: Any) -> None:
    for role in ("reader", "writer"):
        assert ids(db.session(role=role)) == []
    db.sql("CREATE POLICY few ON note TO writer USING (id < 3); ALTER ROLE reader BYPASSRLS")
    assert ids(db.session(role="writer")) == [1, 2]
    assert ids(db.session(role="reader")) == ids(db) == [1, 2, 3]


def test_a_writer_gains_nothing_by_temporary_objects(db: Any) -> None:
    writer = db.session(role="writer")
    writer.sql("CREATE TEMP VIEW v AS SELECT * FROM note; CREATE TEMP TABLE t AS SELECT * FROM note")
    assert state_of(writer, "CREATE FUNCTION pg_temp.f() RETURNS int SECURITY DEFINER RETURN 1") == "42501"
    assert ids(writer, "SELECT id FROM v UNION SELECT id FROM t") == []
    assert writer.sql("DELETE FROM v").row_count == 0


def test_views_read_as_their_owner_unless_they_say_otherwise(db: Any) -> None:
    db.sql(
        "CREATE VIEW every AS SELECT id FROM note; CREATE VIEW mine WITH (security_invoker) AS SELECT id FROM note;"
        "CREATE VIEW over AS SELECT id FROM mine; GRANT SELECT ON mine, over TO member"
    )
    sql = db.frontend("sql")
    assert not sql.notices or "over" in sql.notices[0]
    db.sql("GRANT SELECT ON every TO member")
    assert 'shows the rows that the policies of "note" hide' in sql.notices[0]
    ada = user(db)
    assert [ids(ada, f"SELECT id FROM {view} ORDER BY 1") for view in ("every", "mine", "over")] == [
        [1, 2, 3],
        [1, 3],
        [1, 3],
    ]
    db.sql("ALTER VIEW every SET (security_invoker = true); ALTER VIEW mine RESET (security_invoker)")
    assert [len(ids(ada, f"TABLE {view}")) for view in ("every", "mine", "over")] == [2, 3, 3]
    db.sql("CREATE OR REPLACE VIEW mine AS SELECT id FROM note WHERE id > 1")
    assert ids(ada, "SELECT id FROM mine ORDER BY 1") == [2, 3]


def test_a_materialized_view_has_no_policies(db: Any) -> None:
    db.sql("CREATE MATERIALIZED VIEW m AS SELECT id FROM note; GRANT SELECT ON m TO member")
    assert len(ids(user(db), "TABLE m")) == 3
    for text in ("ALTER TABLE m ENABLE ROW LEVEL SECURITY", "CREATE POLICY p ON m USING (true)"):
        assert state_of(db, text) == "42809"
    assert state_of(user(db), "REFRESH MATERIALIZED VIEW m") == "42501"


@pytest.mark.slow
@EXECUTORS
def test_a_function_runs_as_its_caller_unless_it_is_a_definer(db: Any, executor: str) -> None:
    db.sql("""
        CREATE FUNCTION seen() RETURNS SETOF int STABLE LANGUAGE sql AS 'SELECT id FROM note';
        CREATE FUNCTION every() RETURNS SETOF int STABLE SECURITY DEFINER SET search_path = public, pg_temp
            LANGUAGE sql AS 'SELECT id FROM note';
        CREATE FUNCTION who() RETURNS text SECURITY DEFINER LANGUAGE sql AS 'SELECT current_user || session_user';
        CREATE FUNCTION failing() RETURNS int SECURITY DEFINER LANGUAGE plpgsql AS 'BEGIN RETURN 1 / 0; END';
        CREATE FUNCTION escape() RETURNS void SECURITY DEFINER LANGUAGE plpgsql AS 'BEGIN SET ROLE admin; END';
        CREATE VIEW through AS SELECT * FROM seen();
        GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO member; GRANT SELECT ON through TO member""")
    ada = by(db, executor)
    assert [len(ids(ada, f"SELECT * FROM {source}")) for source in ("seen()", "every()", "through")] == [2, 3, 2]
    assert ids(ada, "SELECT who() || current_user") == ["phantomdbmembermember"]
    assert (state_of(ada, "SELECT failing()"), state_of(ada, "SELECT escape()")) == ("22012", "42501")
    assert ids(ada) == [1, 3]
    db.sql("REVOKE EXECUTE ON FUNCTION every() FROM member")
    assert state_of(ada, "DO $$ BEGIN PERFORM every(); END $$") == "42501"


def test_a_function_that_duckdb_calls_keeps_the_role(db: Any) -> None:
    db.sql(
        "CREATE FUNCTION seen(int) RETURNS bigint STABLE LANGUAGE plpgsql AS "
        "'BEGIN RETURN (SELECT count(*) FROM note); END'; GRANT EXECUTE ON FUNCTION seen TO member;"
        "ALTER ROLE member REPLICATION"
    )
    assert ids(user(db), "SELECT seen(id) FROM note AS OF SYSTEM TIME ?", db.timestamp) == [2, 2]


def test_triggers_run_as_the_role_and_a_reader_changes_nothing_by_a_definer(db: Any) -> None:
    db.sql("""CREATE TABLE log (who text);
              CREATE FUNCTION logged() RETURNS trigger LANGUAGE plpgsql AS
                  'BEGIN INSERT INTO log VALUES (current_user); RETURN NEW; END';
              CREATE TRIGGER logged AFTER UPDATE ON note FOR EACH ROW EXECUTE FUNCTION logged();
              CREATE FUNCTION add() RETURNS void SECURITY DEFINER LANGUAGE sql AS 'INSERT INTO log VALUES (1)'""")
    ada, change = user(db), "UPDATE note SET title = 'x' WHERE id = 1"
    for session in (db, db, db):  # the trigger's statements have their fast paths
        session.sql(change)
    assert [state_of(ada, change) for _ in range(3)] == ["42501"] * 3
    db.sql("ALTER FUNCTION logged() SECURITY DEFINER; TRUNCATE log")
    assert [ada.sql(change).row_count for _ in range(4)] == [1] * 4
    assert ids(db, "TABLE log") == ["phantomdb"] * 4
    assert state_of(db.session(role="reader"), "SELECT add()") == "42501"


def test_a_policy_that_reads_its_own_table_is_refused(db: Any) -> None:
    db.sql("CREATE POLICY again ON note USING (id IN (SELECT id FROM note))")
    assert state_of(user(db), "SELECT id FROM note") == "42P17"


def test_a_policy_follows_its_function(db: Any) -> None:
    db.sql(
        f"CREATE SCHEMA auth; CREATE FUNCTION auth.uid() RETURNS text STABLE LANGUAGE sql AS $$ SELECT {SUB} $$;"
        "ALTER POLICY own ON note USING (owner = (SELECT auth.uid()))"
    )
    assert ids(user(db)) == [1, 3]
    db.sql("CREATE OR REPLACE FUNCTION auth.uid() RETURNS text STABLE LANGUAGE sql AS $$ SELECT 'bob' $$")
    assert ids(user(db)) == [2]
    assert state_of(db, "DROP FUNCTION auth.uid()") == "2BP01"


@pytest.mark.slow
@EXECUTORS
@pytest.mark.parametrize("policy", ["", SHARING, "ALTER POLICY own ON note USING (id IN (SELECT 1 UNION SELECT 3))"])
def test_conditions_that_fail_never_meet_a_hidden_row(db: Any, executor: str, policy: str) -> None:
    db.sql(
        f"{policy}; CREATE VIEW v AS SELECT id, title, title::int AS n FROM note WHERE owner <> lower('Bob') || '';"
        "GRANT SELECT, UPDATE ON v TO member"
    )
    ada = by(db, executor)
    for text in [
        "SELECT id FROM note WHERE title::int = 1",
        "SELECT id FROM note WHERE id < 3 AND 1 / (id - 2) < 0",
        "SELECT id FROM (SELECT id, title::int AS n FROM note) q WHERE n = 1",
        "SELECT id FROM v WHERE n = 1",
        "SELECT id FROM note JOIN (VALUES (1)) AS one (n) ON title::int = n",
        "SELECT id FROM note a WHERE EXISTS (SELECT FROM note b WHERE b.title::int = a.id AND a.id = 1)",
        "SELECT min(id) FROM note GROUP BY title HAVING title::int = 1",
        "SELECT id FROM v WHERE title::int = 1",
        "UPDATE note SET title = '1' WHERE title::int = 1 RETURNING id",
        "UPDATE v SET title = '1' WHERE title::int = 1 RETURNING id",
    ]:
        assert ids(ada, text) == [1], text


@EXECUTORS
def test_a_constant_that_fails_tells_nothing_of_hidden_rows(db: Any, executor: str) -> None:
    db.sql(SHARING)
    ada = by(db, executor)
    assert {
        state_of(ada, "SELECT id FROM note WHERE title = ? AND id = 1 / ?", title, 0) for title in ("hidden", "nowhere")
    } == {"22012"}


def test_keys_see_all_rows_but_errors_show_no_values(db: Any) -> None:
    ada = user(db)
    db.sql(
        "CREATE TABLE late (id int UNIQUE DEFERRABLE INITIALLY DEFERRED); INSERT INTO late VALUES (1);"
        "GRANT INSERT ON late, share TO member; ALTER TABLE note ALTER title SET NOT NULL"
    )
    for text, state in [
        ("INSERT INTO note VALUES (2, 'ada', 'new')", "23505"),
        ("INSERT INTO late VALUES (1)", "23505"),
        ("UPDATE note SET title = 'hidden' WHERE id = 1", "23505"),
        ("UPDATE note SET title = 'bad'", "23514"),
        ("UPDATE note SET title = NULL", "23502"),
        ("BEGIN; INSERT INTO late VALUES (1); COMMIT", "23505"),
    ]:
        error = error_of(ada.sql, text)
        assert (error.sqlstate, error.detail) == (state, None), text
    assert error_of(db.sql, "UPDATE note SET title = 'bad'").detail
    assert ada.sql("INSERT INTO share VALUES (2, 'ada')").row_count == 1


def test_cascades_bypass_policies(db: Any) -> None:
    db.sql(
        "ALTER TABLE note ADD parent int REFERENCES note ON UPDATE CASCADE ON DELETE SET NULL;"
        "UPDATE note SET parent = 3 WHERE id = 2; INSERT INTO share VALUES (1, 'cy');"
        "ALTER TABLE share ENABLE ROW LEVEL SECURITY; GRANT UPDATE (id) ON note TO member"
    )
    user(db).sql("UPDATE note SET id = 4 WHERE id = 3")
    assert ids(db, "SELECT parent FROM note WHERE id = 2") == [4]
    user(db).sql("DELETE FROM note")
    assert db.sql("SELECT id, parent, (SELECT count(*) FROM share) FROM note").fetchall() == [(2, None, 0)]


def test_upserts_and_returning_obey_policies(db: Any) -> None:
    ada, upsert = user(db), "INSERT INTO note VALUES (?, 'ada', 'new') ON CONFLICT (id) DO UPDATE SET title = "
    for rest in ("'x'", "note.title::int::text", "'x' WHERE note.title = 'guess'"):
        for _ in range(3):
            assert "(USING expression)" in str(error_of(ada.sql, upsert + rest, [2]))
    assert ada.sql(upsert + "'x'", [1]).row_count == 1
    db.sql("CREATE POLICY drop_box ON note FOR INSERT WITH CHECK (true)")
    assert ada.sql("INSERT INTO note VALUES (7, 'bob')").row_count == 1
    assert state_of(ada, "INSERT INTO note VALUES (8, 'bob') RETURNING id") == "42501"


def test_policies_check_repeated_batched_and_multi_row_changes(db: Any) -> None:
    ada, insert = user(db), "INSERT INTO note (id, owner) VALUES (?, ?)"
    for number in range(10, 15):
        ada.sql(insert, [number, "ada"])
        ada.sql("UPDATE note SET owner = ? WHERE id = ?", ["ada", number])
    assert state_of(ada, insert, 20, "bob") == "42501"
    assert state_of(ada, "UPDATE note SET owner = ? WHERE id = ?", "bob", 1) == "42501"
    assert error_of(ada.frontend("sql").execute_many, insert, [(21, "ada"), (22, "bob")]).sqlstate == "42501"
    assert (
        state_of(
            ada,
            "INSERT INTO note (id, owner) VALUES "
            + ", ".join(f"({number}, '{'bob' if number == 90 else 'ada'}')" for number in range(30, 99)),
        )
        == "42501"
    )
    assert ids(db, "SELECT count(*) FROM note") == [8]


@pytest.mark.slow
@pytest.mark.parametrize(
    "text",
    [
        "SELECT * FROM note",
        "SELECT id FROM note WHERE secret = 's1'",
        "SELECT id FROM note ORDER BY secret",
        "SELECT max(secret) FROM note",
        "SELECT note FROM note",
        "SELECT to_jsonb(note.*) FROM note",
        "DECLARE c CURSOR WITH HOLD FOR SELECT secret FROM note",
        "UPDATE note SET title = secret",
        "DELETE FROM note RETURNING secret",
        "UPDATE note SET secret = ''",
        "INSERT INTO note VALUES (9, 'ada', '', '')",
        "SELECT 1 FROM note a NATURAL JOIN note b",
        "SELECT (SELECT secret) FROM note",
        "INSERT INTO note VALUES (1, 'ada') ON CONFLICT (id) DO UPDATE SET title = note.secret",
    ],
)
def test_a_hidden_column_is_read_nowhere(db: Any, text: str) -> None:
    assert state_of(user(db), text) == "42501"


def test_hints_name_no_hidden_column(db: Any) -> None:
    assert "secret" in str(error_of(db.sql, "SELECT secre FROM note"))
    assert "secret" not in str(error_of(user(db).sql, "SELECT secre FROM note"))


@pytest.mark.slow
@EXECUTORS
def test_caches_keep_roles_and_users_apart(db: Any, executor: str) -> None:
    db.sql("INSERT INTO note SELECT n, 'cy', n::text FROM generate_series(10, 6000) n")
    db.sql(f"SET phantomdb.executor = {executor}")
    sessions = db, by(db, executor), by(db, executor, "bob"), by(db, executor, "cy")
    for _ in range(2):
        assert [ids(session, "SELECT count(id) FROM note WHERE id < 5000") for session in sessions] == [
            [4993],
            [2],
            [1],
            [4990],
        ]
        assert [ids(session, "SELECT id FROM note WHERE id = ?", 2) for session in sessions] == [[2], [], [2], []]
    db.sql("REVOKE SELECT ON note FROM member")
    assert state_of(sessions[2], "SELECT id FROM note WHERE id = ?", 2) == "42501"


def test_set_role_and_claims_change_the_visible_rows_until_they_are_reset(db: Any) -> None:
    db.sql('BEGIN; SET LOCAL ROLE member; SET LOCAL request.jwt.claims = \'{"sub": "ada"}\'; SAVEPOINT s')
    assert ids(db) == [1, 3]
    db.sql('SET LOCAL request.jwt.claims = \'{"sub": "bob"}\'')
    assert ids(db) == [2]
    db.sql("ROLLBACK TO s")
    assert ids(db) == [1, 3]
    db.sql("COMMIT")
    assert ids(db) == [1, 2, 3]
    db.sql("SET ROLE member; RESET ALL")
    assert ids(db, "SELECT current_user || ' ' || session_user") == ["member phantomdb"]
    db.sql("DISCARD ALL")
    db.sql("SET SESSION AUTHORIZATION member")
    assert (state_of(db, "SET ROLE admin"), state_of(db, "SET ROLE nobody")) == ("42501", "22023")
    db.sql("RESET SESSION AUTHORIZATION; SET row_security = off")
    assert ids(db) == [1, 2, 3]
    assert state_of(db, "SET ROLE member; SELECT id FROM note") == "42501"


@pytest.mark.parametrize("isolation", ["serializable", "snapshot"])
@pytest.mark.parametrize("revoke", ["REVOKE staff FROM member", "REVOKE INSERT ON share FROM staff"])
def test_a_change_does_not_commit_after_its_right_is_gone(db: Any, isolation: str, revoke: str) -> None:
    db.sql("CREATE ROLE staff ROLE member; GRANT INSERT ON share TO staff")
    ada = user(db)
    ada.begin(isolation, is_optimistic=True)
    ada.sql("INSERT INTO share VALUES (1, 'bob')")
    db.sql(revoke)
    assert isinstance(error_of(ada.commit), RetryableConflict)


def test_as_of_reads_need_a_grant_and_obey_current_policies(db: Any) -> None:
    db.sql(f"{SHARING}; INSERT INTO share VALUES (2, 'ada')")
    past, text = db.timestamp, "SELECT id FROM note AS OF SYSTEM TIME ? ORDER BY id"
    db.sql("DELETE FROM share; DELETE FROM note WHERE id = 3")
    assert state_of(user(db), text, past) == state_of(db.session(role="reader"), text, past) == "42501"
    assert error_of(user(db).changes, ["note"], past).sqlstate == "42501"
    assert ids(db.session(role="reader"), "SELECT note FROM share AS OF SYSTEM TIME ?", past) == [2]
    db.sql("ALTER ROLE member REPLICATION")
    assert ids(user(db), text, past) == [1, 3]
    db.sql("DROP TABLE note CASCADE")
    assert state_of(user(db), text, past) == state_of(db.session(role="reader"), text, past) == "42501"


def test_plans_and_statistics_of_hidden_rows_are_refused(db: Any) -> None:
    db.sql("ANALYZE; CREATE VIEW v AS TABLE share")
    reader = db.session(role="reader")
    for session in (user(db), reader):
        assert state_of(session, "EXPLAIN SELECT id FROM note") == "42501"
        assert ids(session, "SELECT n_live_tup FROM pg_stat_user_tables WHERE relname = 'note'") == [None]
        assert ids(session, "SELECT reltuples FROM pg_class WHERE relname = 'note'") == [-1]
        assert state_of(session, "SELECT pg_relation_size('note')") == "42501"
    assert "Scan on share" in str(reader.sql("EXPLAIN ANALYZE SELECT * FROM v WHERE note = 1 + ?", [1]).fetchall())


def test_truncate_has_its_own_right_and_copy_from_is_refused(db: Any) -> None:
    ada, file = user(db), io.BytesIO()
    ada.sql("COPY note (id) TO ?", [file])
    assert file.getvalue() == b"1\n3\n"
    assert state_of(ada, "COPY note TO ?", file) == state_of(ada, "COPY share FROM ?", io.BytesIO(b"1\tx\n")) == "42501"
    assert state_of(ada, "COPY note (id, owner) FROM ?", io.BytesIO(b"9\tada\n")) == "0A000"
    db.sql("GRANT INSERT ON share TO member; GRANT TRUNCATE ON note TO member")
    assert ada.sql("COPY share FROM ?", [io.BytesIO(b"1\tx\n")]).row_count == 1
    assert state_of(ada, "TRUNCATE note CASCADE") == "42501"
    db.sql("GRANT TRUNCATE ON share TO member")
    ada.sql("TRUNCATE note CASCADE")
    assert ids(db) == []


def test_schemas_sequences_and_databases_need_their_grants(db: Any) -> None:
    db.sql(
        "CREATE SCHEMA s; CREATE TABLE s.t (a serial, b int GENERATED ALWAYS AS IDENTITY);GRANT ALL ON s.t TO member"
    )
    ada, insert = user(db), "INSERT INTO s.t DEFAULT VALUES"
    assert "for schema s" in str(error_of(ada.sql, insert))
    db.sql("GRANT USAGE ON SCHEMA s TO member")
    assert "for sequence t_a_seq" in str(error_of(ada.sql, insert))
    db.sql("GRANT USAGE ON ALL SEQUENCES IN SCHEMA s TO member")
    assert ada.sql(insert + " RETURNING a, b").fetchall() == [(1, 1)]
    db.sql("REVOKE CONNECT ON DATABASE main FROM PUBLIC")
    assert "for database main" in str(error_of(ada.sql, insert))


def test_a_frontend_that_knows_nothing_of_rules_gets_no_hidden_row(db: Any) -> None:
    table, column = db.session().catalog.find_table("main", "public", "note"), plan.Column(INT, 1)
    query = plan.Query(plan.Scan(table.id, (plan.ScanColumn(column, 1),)), ("id",), (column,))
    assert [sorted(session.execute(query).fetchall()) for session in (db.session(), user(db), user(db, "bob"))] == [
        [(1,), (2,), (3,)],
        [(1,), (3,)],
        [(2,)],
    ]
    bob = user(db, "bob")
    assert bob.run_statement(lambda rows: [row for _, row in rows.scan(rows.layout(table.id))]) == [
        (2, "bob", "hidden", HIDDEN)
    ]
    for work in (
        lambda rows: list(rows.space.scan()),
        lambda rows: rows.clear(rows.layout(table.id)),
        lambda rows: RowStatement(rows).writer(table.id).insert([9, "ada", None, DEFAULT]),
    ):
        with pytest.raises(InsufficientPrivilege):
            bob.run_statement(work)
    assert not bob.run_statement(
        lambda rows: RowStatement(rows).writer(table.id).delete(rows.layout(table.id).keys.encode([1]))
    )


@pytest.mark.parametrize("text", ["TRUNCATE note, share", "TRUNCATE tag CASCADE"])
def test_a_writer_needs_a_grant_to_truncate_under_policies(db: Any, text: str) -> None:
    db.sql("CREATE TABLE tag (id int PRIMARY KEY); ALTER TABLE note ADD tag int REFERENCES tag")
    writer = db.session(role="writer")
    assert state_of(writer, text) == "42501"
    assert (ids(writer, "SELECT has_table_privilege('note', 'truncate')"), ids(db)) == ([False], [1, 2, 3])
    db.sql("GRANT TRUNCATE ON note TO writer")
    writer.sql(text)
    assert ids(db) == []


@pytest.mark.parametrize(
    "body",
    [
        "BEGIN PERFORM {}; END",
        "DECLARE x text := {}; BEGIN END",
        "BEGIN EXECUTE 'SELECT {}'; END",
        "BEGIN EXECUTE 'SELECT {}, $1' USING 1; END",
    ],
)
def test_a_do_block_needs_the_rights_for_what_it_calls(db: Any, body: str) -> None:
    db.sql("""CREATE SCHEMA private; CREATE FUNCTION private.pepper() RETURNS text LANGUAGE sql AS $$ SELECT 'p' $$;
              GRANT EXECUTE ON FUNCTION private.pepper TO member;
              CREATE FUNCTION salt() RETURNS text LANGUAGE sql AS $$ SELECT 's' $$;
              CREATE FUNCTION both_used() RETURNS text LANGUAGE sql AS $$ SELECT salt() || private.pepper() $$;
              GRANT EXECUTE ON FUNCTION both_used TO member""")
    for call in ("salt()", "private.pepper()"):
        assert state_of(user(db), f"DO $$ {body.format(call)} $$") == "42501"
    user(db).sql(f"DO $$ {body.format('both_used()')} $$")


def test_pg_sequences_shows_the_values_that_the_role_may_know(db: Any) -> None:
    db.sql(
        "CREATE SEQUENCE a; CREATE SEQUENCE b; CREATE SEQUENCE c; SELECT nextval('a'), nextval('b'), nextval('c');"
        "GRANT USAGE ON SEQUENCE a TO member; GRANT SELECT ON SEQUENCE b TO member"
    )
    assert ids(user(db), "SELECT last_value FROM pg_sequences ORDER BY sequencename") == [1, 1, None]
    assert state_of(user(db), "SELECT last_value FROM a") == "42501"


def test_the_rows_of_an_open_transaction_are_those_of_the_role(db: Any) -> None:
    bob = user(db, "bob")
    assert bob.rows is None
    with bob.transaction():
        layout = bob.rows.layout(bob.catalog.find_table("main", "public", "note").id)
        assert [row for _, row in bob.rows.scan(layout)] == [(2, "bob", "hidden", HIDDEN)]
        assert bob.rows.get(layout, layout.keys.encode([1])) is None
        assert error_of(lambda: list(bob.rows.space.scan())).sqlstate == "42501"


@pytest.mark.parametrize("is_local", ["true", "false", "NULL"])
def test_null_as_the_tenant_leaves_no_earlier_tenant(db: Any, is_local: str) -> None:
    db.sql(
        "CREATE ROLE app; CREATE TABLE own (tenant text); INSERT INTO own VALUES ('a'); GRANT SELECT ON own TO app;"
        "ALTER TABLE own ENABLE ROW LEVEL SECURITY;"
        "CREATE POLICY own ON own USING (tenant = current_setting('app.tenant', true))"
    )
    app = db.session(role="app")
    app.sql("SET app.tenant = 'a'; BEGIN")
    assert app.sql("TABLE own").fetchall() == [("a",)]
    assert app.sql(f"SELECT set_config('app.tenant', ?, {is_local})", [None]).fetchall() == [("",)]
    assert app.sql("TABLE own").fetchall() == []
    app.sql("COMMIT")
    assert app.sql("TABLE own").fetchall() == ([("a",)] if is_local == "true" else [])
