"""The search path skips the schemas that a role may not use."""

import pyarrow as pa
import pytest

from phantomdb.query.errors import InsufficientPrivilege, UndefinedTable
from phantomdb.query.loading.load import load


@pytest.fixture
def guest(db):
    db.sql("CREATE ROLE guest")
    for number, schema in enumerate(["closed", "opened"]):
        db.sql(f"""CREATE SCHEMA {schema}; CREATE TABLE {schema}.t AS SELECT '{schema}' AS home;
            CREATE SEQUENCE {schema}.s START {number + 1}; GRANT ALL ON {schema}.t, {schema}.s TO guest;
            CREATE FUNCTION {schema}.f() RETURNS text RETURN '{schema}';
            GRANT EXECUTE ON FUNCTION {schema}.f TO guest""")
    db.sql("GRANT ALL ON SCHEMA opened TO guest; CREATE TABLE closed.secret (n int)")
    with db.session() as session:
        session.sql("SET ROLE guest; SET search_path = missing, closed, opened")
        yield session


def test_names_are_found_behind_the_closed_schema(guest):
    assert guest.sql("SELECT home, f(), nextval('s'), current_schema, current_schemas(false) FROM t").fetchall() == [
        ("opened", "opened", 2, "opened", ["opened"])
    ]
    assert guest.sql("SELECT 't'::regclass = 'opened.t'::regclass AND to_regclass('secret') IS NULL").scalar()
    assert load(guest, "t", pa.table({"home": ["loaded"]})) == 1
    guest.sql("CREATE TABLE made (n int); SELECT * FROM opened.made")


def test_what_only_the_closed_schema_has_is_missing(guest):
    with pytest.raises(UndefinedTable):
        guest.sql("SELECT * FROM secret")
    with pytest.raises(InsufficientPrivilege):
        guest.sql("SELECT * FROM closed.t")


def test_a_repeated_query_follows_the_grants(db, guest):
    for change, home in [("GRANT {} TO guest", "closed"), ("REVOKE {} FROM guest", "opened")] * 2:
        db.sql(change.format("USAGE ON SCHEMA closed"))
        assert [guest.sql("SELECT home FROM t").scalar() for _ in range(3)] == [home] * 3


def test_a_default_keeps_its_sequence_in_the_closed_schema(db, guest):
    db.sql("""SET search_path = closed; CREATE TABLE opened.counted (n int DEFAULT nextval('s'::regclass));
        GRANT ALL ON opened.counted TO guest""")
    assert guest.sql("INSERT INTO counted DEFAULT VALUES RETURNING n").scalar() == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    "text", ["UPDATE {} SET n = 2", "INSERT INTO {} VALUES (2)", "DELETE FROM {}", "TRUNCATE {}", "DROP TABLE {}"]
)
def test_a_change_of_the_catalog_does_not_reach_a_roles_table_of_that_name(db, guest, text):
    guest.sql("CREATE TABLE pg_settings AS SELECT 1 AS n")
    db.sql("SET search_path = opened")
    with pytest.raises(UndefinedTable):
        db.sql(text.format("pg_settings"))
    db.sql(text.format("opened.pg_settings"))


def test_the_admins_table_hides_the_catalogs_unless_the_path_names_that_first(db):
    db.sql("CREATE TABLE pg_class (n int)")
    for path, is_catalog in [("public", False), ("pg_catalog, public", True), ("public, pg_catalog", False)]:
        db.sql(f"SET search_path = {path}")
        assert db.sql("SELECT count(*) > 0 FROM pg_class").scalar() is is_catalog
