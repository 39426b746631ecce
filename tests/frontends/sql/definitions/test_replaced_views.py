"""The types that CREATE OR REPLACE VIEW may give a column."""

from __future__ import annotations

import pytest

from phantomdb.query import errors as e
from tests.support.sql.database import sql_database

SETUP = """
CREATE TABLE t (v varchar(3));
INSERT INTO t VALUES ('a');
CREATE VIEW shown AS SELECT v FROM t;
CREATE VIEW above AS SELECT v FROM shown;
"""


def test_a_column_may_lose_its_limit_and_get_it_back() -> None:
    """A stored view of an earlier release has the limit although it says `v::text`."""
    with sql_database(SETUP) as sql:
        for column, length in (("v::text", None), ("v", 3)):
            sql.execute(f"CREATE OR REPLACE VIEW shown AS SELECT {column} FROM t")
            result = sql.execute("SELECT v FROM above")
            assert (result.types[0].length, result.fetchall()) == (length, [("a",)])


def test_a_column_cannot_get_another_limit() -> None:
    with sql_database(SETUP) as sql, pytest.raises(e.InvalidDefinition):
        sql.execute("CREATE OR REPLACE VIEW shown AS SELECT v::varchar(2) FROM t")
