"""Polymorphic functions, cursors and aggregates where they meet other features. tests/postgresql/scripts has what
PostgreSQL says of them."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb
from phantomdb.query.errors import FeatureNotSupported, InsufficientPrivilege, InvalidDefinition

TABLE = "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 2), (2, 3), (3, 4)"
SAME = "CREATE FUNCTION same(anyelement) RETURNS anyelement LANGUAGE plpgsql STABLE AS 'BEGIN RETURN $1; END'"
PRODUCT = "CREATE AGGREGATE product(int) (SFUNC = int4mul, STYPE = int)"
PAIR = "CREATE FUNCTION pair(int) RETURNS record LANGUAGE sql AS 'SELECT $1, 2'"
OPENED = "CREATE FUNCTION opened(refcursor) RETURNS refcursor LANGUAGE sql AS 'SELECT $1'"
WEIGHED = """CREATE TABLE weight (factor int); INSERT INTO weight VALUES (1);
    CREATE FUNCTION add_weighed(int, int) RETURNS int LANGUAGE sql STABLE AS 'SELECT $1 + $2 * factor FROM weight';
    CREATE AGGREGATE weighed(int) (SFUNC = add_weighed, STYPE = int, INITCOND = 0)"""


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(";".join([TABLE, SAME, PRODUCT, PAIR]))
        yield database


def test_a_parameter_of_a_program_gives_a_polymorphic_function_its_type(db: phantomdb.Database) -> None:
    for value in (1, "a", 1.5, [1, 2], True) * 3:  # the later calls by a shorter way
        found = db.sql("SELECT same(?)", [value]).scalar()
        assert (found, type(found)) == (value, type(value))


def test_graphql_leaves_out_what_has_no_fixed_type_and_reads_views_over_it(db: phantomdb.Database) -> None:
    db.sql("CREATE VIEW summary AS SELECT same(product(n)) AS total FROM t")
    assert db.graphql("{ summary { total } }").data == {"summary": [{"total": 24}]}
    roots = db.graphql("{ __schema { queryType { fields { name } } mutationType { fields { name } } } }").data
    names = {field["name"] for root in roots["__schema"].values() for field in root["fields"]}
    assert names.isdisjoint({"same", "product", "pair"})


def test_aggregates_outlast_a_restart_and_are_copied_with_a_template(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path, durability="none") as db:
        db.sql(f"{TABLE}; {WEIGHED}; {SAME}; CREATE VIEW v AS SELECT same(weighed(n)) FROM t")
    with phantomdb.open(tmp_path, durability="none") as db:
        db.sql("CREATE DATABASE copy TEMPLATE main")
        db.sql("DROP FUNCTION add_weighed, same CASCADE")
        assert db.session("copy").frontend("sql").execute("TABLE v").scalar() == 9


def test_an_aggregate_sees_the_rows_that_policies_show(db: phantomdb.Database) -> None:
    db.sql("""CREATE ROLE clerk; GRANT SELECT ON t TO clerk; ALTER TABLE t ENABLE ROW LEVEL SECURITY;
        CREATE POLICY some_rows ON t USING (id > 1); REVOKE EXECUTE ON FUNCTION product FROM PUBLIC; SET ROLE clerk""")
    with pytest.raises(InsufficientPrivilege):
        db.sql("SELECT product(n) FROM t")
    db.sql("RESET ROLE; GRANT EXECUTE ON FUNCTION product TO clerk; SET ROLE clerk")
    assert db.sql("SELECT product(n) FROM t").scalar() == 12


def test_explain_names_an_aggregate(db: phantomdb.Database) -> None:
    assert "product(n)" in str(db.sql("EXPLAIN SELECT product(n) FROM t").fetchall()).replace("t.n", "n")


@pytest.mark.parametrize(
    "query", ["SELECT pair(9) < pair(10)", "SELECT to_jsonb(pair(1))", "SELECT pair(n) FROM t ORDER BY 1"]
)
def test_a_record_of_unknown_fields_is_not_taken_for_its_text(db: phantomdb.Database, query: str) -> None:
    with pytest.raises(FeatureNotSupported, match="column definitions"):
        db.sql(query).fetchall()


def test_a_record_of_unknown_fields_is_no_column(db: phantomdb.Database) -> None:
    with pytest.raises(InvalidDefinition, match="pseudo-type record"):
        db.sql("CREATE TABLE u AS SELECT pair(1)")


def test_a_statement_that_runs_again_finds_its_cursors_as_they_were(db: phantomdb.Database) -> None:
    other, interruptions = db.session().frontend("sql"), [None]

    def interrupt() -> int:
        if interruptions:
            interruptions.pop()
            other.execute("UPDATE t SET n = 0 WHERE id = 1")
        return 0

    db.create_function("interrupt", interrupt, volatility="volatile")
    db.sql("""CREATE FUNCTION taken() RETURNS int LANGUAGE plpgsql AS $$
        DECLARE c refcursor := 'numbers'; own CURSOR FOR SELECT 1; n int;
        BEGIN OPEN own; FETCH c INTO n; RETURN n; END $$""")
    db.sql("BEGIN ISOLATION LEVEL READ COMMITTED; DECLARE numbers CURSOR FOR SELECT generate_series(10, 20)")
    assert db.sql("UPDATE t SET n = n + taken() + interrupt() WHERE id = 1 RETURNING n").scalar() == 10
    db.sql("COMMIT")


def test_a_result_has_no_more_dimensions_than_declared(db: phantomdb.Database) -> None:
    body = "LANGUAGE plpgsql AS $$ BEGIN RETURN ARRAY[ARRAY['a']]; END $$"
    db.sql(f"CREATE FUNCTION flat() RETURNS text[] {body}; CREATE FUNCTION deep() RETURNS text[][] {body}")
    assert db.sql("SELECT deep()").scalar() == [["a"]]
    with pytest.raises(FeatureNotSupported, match="2 dimensions"):
        db.sql("SELECT flat()")
