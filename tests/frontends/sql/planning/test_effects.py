"""The plan of a query tells whether it may run twice."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.frontends.sql.effects import may_write
from phantomdb.frontends.sql.routes import NotLearned, TextRoutes
from phantomdb.frontends.sql.syntax.parse import split

TABLES = """
CREATE TABLE entry (n integer); CREATE TABLE item (id integer PRIMARY KEY) PARTITION BY HASH (id);
INSERT INTO item VALUES (1); CREATE SCHEMA audit;
CREATE FUNCTION audit.log(n integer) RETURNS integer LANGUAGE plpgsql SECURITY DEFINER
    AS $$ BEGIN INSERT INTO entry VALUES (n); RETURN n; END $$;
CREATE ROLE member; GRANT USAGE ON SCHEMA audit TO member; GRANT EXECUTE ON FUNCTION audit.log TO member"""
VIEW = "CREATE OR REPLACE VIEW shown AS SELECT id, audit.log(id) FROM item"
POLICY = "ALTER TABLE item ENABLE ROW LEVEL SECURITY; CREATE POLICY logged ON item USING (audit.log(id) > 0)"
DOMAIN = "CREATE DOMAIN logged AS integer CHECK (audit.log(VALUE) > 0); CREATE TYPE box_of AS (n logged)"


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(TABLES)
        yield database


@pytest.mark.slow
@pytest.mark.parametrize(
    ("definition", "query", "writes"),
    [
        (VIEW, "SELECT log(id), random(), ARRAY[id] FROM item", False),
        ("", "SHOW timezone", False),
        ("", "SELECT FROM item FOR UPDATE", False),
        ("", "INSERT INTO entry VALUES (1)", True),
        ("", "SELECT audit.log(1)", True),
        ("", "SELECT 1; SELECT audit.log(1)", True),
        ("", "EXPLAIN ANALYZE SELECT audit.log(1)", True),
        ("", "WITH new AS (INSERT INTO entry VALUES (1)) SELECT 1", True),
        (VIEW, "TABLE shown", True),
        (POLICY, "SELECT (SELECT id FROM item)", True),
        (DOMAIN, "SELECT '{1}'::logged[]", True),
        (DOMAIN, "SELECT '(1)'::box_of", True),
        ("CREATE OPERATOR ### (rightarg = integer, function = audit.log)", "SELECT ### 1", True),
    ],
)
def test_a_hidden_write_is_found(db: phantomdb.Database, definition: str, query: str, writes: bool) -> None:
    db.sql(f"{definition}; GRANT ALL ON ALL TABLES IN SCHEMA public TO member")
    sql = (db.session() if "EXPLAIN" in query else db.session(role="member")).frontend("sql")
    assert may_write(sql, query, ()) is writes
    sql.execute(query)
    assert db.sql("SELECT count(*) > 0 FROM entry").scalar() is writes


@pytest.mark.parametrize("role", ["admin", "member"])
@pytest.mark.parametrize(("definition", "name", "is_volatile"), [(VIEW, "shown", True), (POLICY, "item", False)])
def test_effects_are_the_same_for_every_role(
    db: phantomdb.Database, role: str, definition: str, name: str, is_volatile: bool
) -> None:
    db.sql(f"{definition}; GRANT ALL ON {name} TO member")
    session = db.session(role=role)
    assert session.frontend("sql").bind(*split(f"TABLE {name}")).effects(session.catalog) == (True, is_volatile)


@pytest.mark.parametrize("definition", [VIEW, POLICY])
def test_a_known_read_is_none_after_a_new_definition(db: phantomdb.Database, definition: str) -> None:
    db.sql("CREATE VIEW shown AS SELECT id FROM item")
    routes, text, session = TextRoutes(), "SELECT * FROM shown WHERE id = 1", db.session()
    routes.learn("", session.frontend("sql"), text, lambda _: ())
    assert routes.find("", text, str).only_reads
    db.sql(definition)
    with pytest.raises(NotLearned):
        routes.find("", text, str)
    routes.learn("", session.frontend("sql"), text, lambda _: ())
    found = routes.find("", text, str)
    assert not (found and found.only_reads)
