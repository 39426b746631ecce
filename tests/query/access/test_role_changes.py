"""A role with CREATEROLE manages the roles that it administers, and passes on only what it has been given."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb
from phantomdb.core.errors import PhantomError

SETUP = """
    CREATE ROLE boss CREATEROLE; CREATE ROLE other; CREATE ROLE team ROLE boss; CREATE ROLE heir IN ROLE boss;
    CREATE ROLE lent ADMIN boss, other; GRANT CREATE ON SCHEMA public TO boss; CREATE TABLE secret (a int);
    SET ROLE boss; CREATE ROLE mine; CREATE TABLE own (a int); RESET ROLE
"""
DENIED = "42501"
# Statements of the role "boss", and the SQLSTATE with which they end.
CASES = {
    "CREATE USER a PASSWORD 'x' CREATEROLE NOINHERIT NOCREATEDB IN ROLE mine, lent ROLE other ADMIN team": "",
    "ALTER ROLE mine LOGIN PASSWORD 'x'; ALTER ROLE mine SET search_path = a; COMMENT ON ROLE mine IS 'a'": "",
    "GRANT mine TO other; ALTER ROLE mine RENAME TO a; DROP ROLE a": "",
    "ALTER ROLE lent RENAME TO a; GRANT a TO mine; DROP ROLE a": "",
    "GRANT mine TO boss; REVOKE mine FROM boss; DROP ROLE mine": "",
    "GRANT mine TO boss; SET ROLE mine": "",
    "GRANT SELECT ON own TO mine; DROP ROLE mine": "2BP01",
    "GRANT SELECT ON own TO mine; GRANT mine TO boss; DROP OWNED BY mine; DROP ROLE mine": "",
    "ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO lent; DROP OWNED BY lent; DROP ROLE lent": "",
    "DROP ROLE boss": "55006",
    "GRANT missing TO mine": "42704",
    "SET ROLE mine": DENIED,
    **{f"CREATE ROLE a {word}": DENIED for word in ("CREATEDB", "BYPASSRLS", "REPLICATION", "IN ROLE other")},
    **{f"ALTER ROLE {name} BYPASSRLS": DENIED for name in ("mine", "boss")},
    **{f"GRANT {name} TO mine": DENIED for name in ("other", "team", "boss", "pg_read_all_data")},
    "REVOKE team FROM boss": DENIED,
    "ALTER GROUP other ADD USER boss": DENIED,
    "ALTER ROLE other PASSWORD 'x'": DENIED,
    "ALTER ROLE team SET search_path = a": DENIED,
    "ALTER ROLE mine SET session_replication_role = replica": DENIED,
    "ALTER ROLE boss VALID UNTIL 'infinity'": DENIED,
    "ALTER ROLE other RENAME TO a": DENIED,
    "COMMENT ON ROLE other IS 'a'": DENIED,
    "DROP ROLE other": DENIED,
}


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(SETUP)
        yield database


def outcome(db: phantomdb.Database, role: str, text: str) -> str:
    with db.session(role=role) as session:
        try:
            session.sql(text)
        except PhantomError as error:
            return str(getattr(error, "sqlstate", error.code))
    return ""


@pytest.mark.slow
@pytest.mark.parametrize("text", CASES)
def test_createrole_follows_the_rules_of_postgresql_16(db: phantomdb.Database, text: str) -> None:
    assert outcome(db, "boss", text) == CASES[text]


@pytest.mark.parametrize("role", ["other", "heir"])
def test_the_option_alone_only_grants_and_revokes(db: phantomdb.Database, role: str) -> None:
    assert outcome(db, role, "GRANT lent TO team WITH ADMIN OPTION; ALTER GROUP lent DROP USER team") == ""
    for text in ("CREATE ROLE a", "ALTER ROLE lent LOGIN", "DROP ROLE lent", "ALTER ROLE lent RENAME TO a"):
        assert outcome(db, role, text) == DENIED


def test_built_in_roles_are_granted_by_the_option_and_never_altered(db: phantomdb.Database) -> None:
    for text in ("GRANT writer TO mine", "GRANT admin TO mine", "CREATE ROLE a IN ROLE reader"):
        assert outcome(db, "boss", text) == DENIED
    db.sql("GRANT writer TO boss WITH ADMIN OPTION; ALTER ROLE boss BYPASSRLS")
    assert outcome(db, "boss", "GRANT writer TO mine; ALTER ROLE mine BYPASSRLS") == ""
    assert outcome(db, "boss", "ALTER ROLE writer BYPASSRLS") == DENIED


@pytest.mark.slow
@pytest.mark.parametrize("name", ["mine", "lent"])
@pytest.mark.parametrize(
    "text",
    [
        "REVOKE {0} FROM boss",
        "REVOKE ADMIN OPTION FOR {0} FROM boss",
        "GRANT {0} TO boss WITH ADMIN FALSE",
        "DROP ROLE {0}; CREATE ROLE {0}",
        "ALTER ROLE {0} RENAME TO a; CREATE ROLE {0}",
    ],
)
def test_the_admin_takes_the_option_away(db: phantomdb.Database, name: str, text: str) -> None:
    shown = f"""SELECT pg_has_role('boss', '{name}', 'MEMBER WITH ADMIN OPTION'), count(*) FROM pg_auth_members
        WHERE admin_option AND roleid = '{name}'::regrole AND member = 'boss'::regrole"""
    assert db.sql(shown).fetchall() == [(True, 1)]
    db.sql(text.format(name))
    assert db.sql(shown).fetchall() == [(False, 0)]
    assert outcome(db, "boss", f"GRANT {name} TO team") == DENIED


def test_a_renamed_role_keeps_the_grants_of_others_after_reopening(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path) as db:
        db.sql(f"{SETUP}; GRANT SELECT ON secret TO mine")
    with phantomdb.open(tmp_path) as db:
        assert outcome(db, "boss", "ALTER ROLE mine RENAME TO a; CREATE ROLE mine IN ROLE lent") == ""
        assert [outcome(db, role, "TABLE secret") for role in ("a", "mine", "boss")] == ["", DENIED, DENIED]


def test_a_role_is_not_renamed_while_it_is_being_granted(db: phantomdb.Database) -> None:
    with db.session() as granting:
        granting.sql("BEGIN ISOLATION LEVEL READ COMMITTED; GRANT mine TO other")
        renaming = "BEGIN ISOLATION LEVEL READ COMMITTED; SET lock_timeout = 20; ALTER ROLE mine RENAME TO a"
        assert outcome(db, "boss", renaming) == "55P03"
