"""The grants that a writer has passed are remembered for these columns, this role and this catalog alone."""

from __future__ import annotations

from typing import Any

import pytest

from phantomdb.query.errors import InsufficientPrivilege
from phantomdb.query.tables.rows import DEFAULT
from phantomdb.query.tables.statement import RowStatement
from tests.support.graphql import graphql_database

SETUP = """
CREATE TABLE item (id integer PRIMARY KEY, open integer, closed integer);
CREATE ROLE clerk;
CREATE ROLE guest;
GRANT SELECT ON item TO clerk, guest;
GRANT INSERT (id, open), UPDATE (closed) ON item TO clerk;
"""


def insert(session: Any, *values: object) -> None:
    [table] = session.engine.table_ids(["item"], session.name, session.search_path)

    def work(rows: Any) -> None:
        statement = RowStatement(rows)
        statement.writer(table).insert(values)
        statement.finish()

    session.run_statement(work)


def test_a_permitted_write_permits_no_other() -> None:
    with graphql_database(SETUP) as db, db.session(role="clerk") as clerk, db.session(role="guest") as guest:
        insert(clerk, 1, 1, DEFAULT)
        for _ in range(2):
            with pytest.raises(InsufficientPrivilege):
                insert(clerk, 2, DEFAULT, 1)
        with pytest.raises(InsufficientPrivilege):
            insert(guest, 3, 1, DEFAULT)
        insert(clerk, 4, 1, DEFAULT)
        db.sql("REVOKE INSERT (open) ON item FROM clerk")
        with pytest.raises(InsufficientPrivilege):
            insert(clerk, 5, 1, DEFAULT)
        assert db.sql("SELECT id FROM item ORDER BY id").fetchall() == [(1,), (4,)]
