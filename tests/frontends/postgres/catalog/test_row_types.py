"""PostGraphile stops at a table whose row type it cannot look up, also at a system table."""

import phantomdb


def test_every_table_and_view_has_a_listed_row_type() -> None:
    with phantomdb.open(":memory:") as db:
        query = "SELECT relname FROM pg_class WHERE relkind IN ('r', 'v') AND reltype NOT IN (SELECT oid FROM pg_type)"
        assert db.sql(query).fetchall() == []
