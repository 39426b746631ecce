"""An owner that does not exist is refused, since passing over it would leave somebody too many rights."""

import pytest

from tests.support.tables.notes import state_of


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
        ("SELECT", "ALTER DEFAULT PRIVILEGES FOR ROLE membr GRANT SELECT ON TABLES TO member"),
        ("SELECT", "ALTER TABLE note OWNER TO membr"),
        ("SELECT", "CREATE DATABASE other OWNER membr"),
    ],
)
def test_a_missing_owner_is_refused_also_in_a_dump(db, setup, text):
    db.sql(setup)
    with db.session() as session:
        assert state_of(session, text) == "42704"
        session.sql("SET check_function_bodies = false; SET row_security = off")
        assert state_of(session, text) == "42704"
