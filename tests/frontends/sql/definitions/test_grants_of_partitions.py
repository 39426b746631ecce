"""A partition keeps its own grants, each on its column."""

from __future__ import annotations

from tests.support.sql.database import sql_database

SETUP = """
CREATE ROLE clerk;
CREATE TABLE whole (k int, gone int, a int, b int, c int) PARTITION BY LIST (k); ALTER TABLE whole DROP gone;
CREATE TABLE part (c int, b int, a int, k int) PARTITION BY LIST (k);
CREATE TABLE below PARTITION OF part FOR VALUES IN (1);
GRANT SELECT, UPDATE (b) ON part, below TO clerk;
"""
GRANTED = """SELECT has_table_privilege('clerk', oid, 'select'), has_table_privilege('clerk', oid, 'delete'),
    ARRAY(SELECT attname::text FROM pg_attribute
          WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped
          AND has_column_privilege('clerk', c.oid, attname, 'update'))
    FROM pg_class c WHERE relname IN ('part', 'below')"""


def test_grants_outlast_attaching_changes_of_columns_and_detaching() -> None:
    with sql_database(SETUP) as sql:
        sql.execute("SET check_function_bodies = off; SET row_security = off")  # only a dump may reorder the columns
        for text in (
            "ALTER TABLE whole ATTACH PARTITION part FOR VALUES IN (1)",
            "ALTER TABLE part ADD CHECK (c > 0)",
            "ALTER TABLE whole DROP a",
            "ALTER TABLE whole ALTER b TYPE bigint",
            "ALTER TABLE whole DETACH PARTITION part",
            "ALTER TABLE part DETACH PARTITION below",
        ):
            sql.execute(text)
            assert sql.execute(GRANTED).fetchall() == [(True, False, ["b"])] * 2, text
