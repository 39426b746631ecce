"""Roles and grants as objects of the catalog."""

from __future__ import annotations

from typing import Any

import pytest

from tests.support.tables.notes import SHARING, ids, state_of, user


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "state"),
    [
        ("CREATE ROLE member", "42710"),
        ("CREATE ROLE pg_x", "42939"),
        ("CREATE ROLE x SUPERUSER", "0A000"),
        ("CREATE ROLE x PASSWORD 'SCRAM-SHA-256$x'", "22023"),
        ("DROP ROLE nobody", "42704"),
        ("DROP ROLE member", "2BP01"),
        ("GRANT member TO member", "0LP01"),
        ("GRANT admin TO member", "0A000"),
        ("GRANT EXECUTE ON note TO member", "0LP01"),
        ("GRANT SELECT (no) ON note TO member", "42703"),
        ("GRANT SELECT ON note TO nobody", "42704"),
        ("GRANT SELECT ON note TO PUBLIC WITH GRANT OPTION", "0LP01"),
        ("CREATE POLICY own ON note USING (true)", "42710"),
        ("CREATE POLICY p ON note FOR INSERT USING (true)", "42601"),
        ("CREATE POLICY p ON note USING (id)", "42804"),
        ("DROP POLICY no ON note", "42704"),
        ("ALTER TABLE note DROP owner", "2BP01"),
        ("SET ROLE public", "22023"),
    ],
)
def test_wrong_statements_have_their_sqlstates(db: Any, text: str, state: str) -> None:
    assert state_of(db, text) == state


def test_rollback_undoes_changes_of_roles_policies_and_grants(db: Any) -> None:
    db.sql("BEGIN; CREATE ROLE guest; DROP POLICY own ON note; REVOKE ALL ON share FROM member; ROLLBACK")
    assert (ids(user(db)), ids(user(db), "TABLE share")) == ([1, 3], [])
    assert state_of(db, "DROP ROLE guest") == "42704"


def test_rules_follow_new_names(db: Any) -> None:
    db.sql("ALTER ROLE member RENAME TO person; ALTER TABLE note RENAME owner TO who; CREATE ROLE member")
    assert ids(db.session(role="person", claims={"sub": "bob"}), "SELECT who FROM note") == ["bob"]
    assert state_of(user(db), "SELECT id FROM note") == "42501"


def test_a_policy_depends_on_the_tables_that_it_reads(db: Any) -> None:
    db.sql(SHARING)
    assert state_of(db, "DROP TABLE share") == "2BP01"
    db.sql("DROP TABLE share CASCADE")
    assert ids(db, "SELECT policyname FROM pg_policies") == ["own"]
    db.sql("DROP OWNED BY member; DROP ROLE member")


def test_default_privileges_apply_only_to_later_objects(db: Any) -> None:
    db.sql("CREATE TABLE before (); ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO member; CREATE TABLE after ()")
    assert (ids(user(db), "TABLE after"), state_of(user(db), "TABLE before")) == ([], "42501")


def test_a_partition_is_no_way_around_the_policies_of_its_table(db: Any) -> None:
    db.sql("""CREATE TABLE day (n int) PARTITION BY RANGE (n);
        CREATE TABLE early PARTITION OF day FOR VALUES FROM (0) TO (9); INSERT INTO day VALUES (1), (2);
        CREATE VIEW over_it WITH (security_invoker) AS TABLE early; GRANT ALL ON day, early, over_it TO member""")
    ada, reader = user(db), db.session(role="reader")
    assert ids(ada, "TABLE early") == ids(reader, "TABLE early") == [1, 2]
    assert state_of(db, "ALTER TABLE early ENABLE ROW LEVEL SECURITY") == "0A000"
    db.sql("ALTER TABLE day ENABLE ROW LEVEL SECURITY; CREATE POLICY first ON day USING (n = 1)")
    assert ids(ada, "TABLE day") == [1]
    for text in (
        "TABLE early",
        "TABLE over_it",
        "DELETE FROM early",
        "INSERT INTO early VALUES (3)",
        "UPDATE over_it SET n = 3",
    ):
        assert state_of(ada, text) == "42501", text
    assert state_of(reader, "TABLE early") == "42501"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "own", "other"),
    [("text", "a", "b"), ("int", "1", "2"), ("bigint", "1", "2"), ("uuid", "0" * 32, "1" * 32), ("char(3)", "a", "b")],
)
def test_a_read_by_key_obeys_an_owner_policy_of_each_type(db: Any, kind: str, own: str, other: str) -> None:
    db.sql(f"""CREATE TABLE t (id int PRIMARY KEY, owner {kind}); GRANT SELECT ON t TO member;
        INSERT INTO t VALUES (1, '{own}'), (2, '{other}'), (3, NULL); ALTER TABLE t ENABLE ROW LEVEL SECURITY;
        CREATE POLICY own ON t USING (owner = (current_setting('request.jwt.claims')::jsonb ->> 'sub')::{kind})""")
    for claim, wanted in ((own, [1]), (other, [2]), (None, [])):
        session = db.session(role="member", claims={"sub": claim})
        assert [
            found for key in (1, 2, 3, 4, None, 1 << 40) for found in ids(session, "SELECT id FROM t WHERE id = ?", key)
        ] == wanted
