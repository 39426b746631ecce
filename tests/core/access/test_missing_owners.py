"""A role that does not exist is refused where passing over it would leave somebody too many rights."""

import pytest

from tests.support.tables.notes import ids, state_of


@pytest.mark.slow
@pytest.mark.parametrize(
    ("setup", "text"),
    [
        ("CREATE VIEW v AS TABLE note", "ALTER VIEW v OWNER TO membr"),
        ("CREATE VIEW v AS TABLE note", "ALTER TABLE v OWNER TO reader"),
        ("CREATE MATERIALIZED VIEW v AS TABLE note", "ALTER MATERIALIZED VIEW v OWNER TO membr"),
        ("CREATE FUNCTION f() RETURNS int SECURITY DEFINER RETURN 1", "ALTER FUNCTION f OWNER TO membr"),
        ("ALTER TABLE note OWNER TO member", "ALTER TABLE note OWNER TO membr"),
        ("ALTER TABLE note OWNER TO member", "REASSIGN OWNED BY member TO writer"),
        ("SELECT", "ALTER DEFAULT PRIVILEGES FOR ROLE membr REVOKE ALL ON TYPES FROM PUBLIC"),
    ],
)
def test_a_harmful_clause_is_refused_and_in_a_dump_warned_of(db, setup, text):
    db.sql(setup)
    with db.session() as session:
        assert state_of(session, text) == "42704"
        session.sql("SET check_function_bodies = false; SET row_security = off")
        session.sql(text)
        assert "has no effect here: " in session.notices[0]


def test_default_grants_for_a_missing_role_do_not_open_the_admins_tables(db):
    db.sql("ALTER DEFAULT PRIVILEGES FOR ROLE membr GRANT SELECT ON TABLES TO member; CREATE TABLE later ()")
    assert ids(db, "SELECT has_table_privilege('member', 'later', 'SELECT')") == [False]
