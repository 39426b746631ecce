"""BEGIN, COMMIT and ROLLBACK answer alike the first time and as fast statements."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.query.errors import ForeignKeyViolation, UniqueViolation
from phantomdb.query.prepared.control import Control

pytestmark = pytest.mark.variants("sharded")


def test_fast_control_statements_give_the_same_tags_notices_and_errors() -> None:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db:
        sql = db.session().frontend("sql")
        sql.execute("CREATE TABLE t (id integer PRIMARY KEY, up integer REFERENCES t INITIALLY DEFERRED)")

        def answers(*texts: str) -> list[tuple[str, int]]:
            return [(sql.execute(text).tag, len(sql.notices)) for text in texts]

        for number in range(3):
            insert = f"INSERT INTO t VALUES ({number})"
            assert answers(
                "commit", "begin;", "begin;", insert, "ROLLBACK", "ROLLBACK", "begin;", insert, "commit"
            ) == [
                ("COMMIT", 1),
                ("BEGIN", 0),
                ("BEGIN", 1),
                ("INSERT", 0),
                ("ROLLBACK", 0),
                ("ROLLBACK", 1),
                ("BEGIN", 0),
                ("INSERT", 0),
                ("COMMIT", 0),
            ]
            with pytest.raises(UniqueViolation):
                answers("begin;", insert)
            assert answers("commit") == [("ROLLBACK", 0)]
            with pytest.raises(ForeignKeyViolation):
                answers("begin;", "INSERT INTO t VALUES (8, 9)", "commit")
            assert sql.execute("SELECT count(*) FROM t").scalar() == number + 1 and not sql.session.in_transaction
        assert isinstance(sql.cached("commit", ()), Control)


@pytest.mark.parametrize("then", ["SELECT 1", "SET TRANSACTION ISOLATION LEVEL READ COMMITTED"])
def test_now_is_the_time_of_begin(then: str) -> None:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db:
        sql = db.session().frontend("sql")
        for _ in range(3):
            sql.execute("BEGIN")
            after = datetime.now(UTC)
            sql.execute(then)
            assert sql.execute("SELECT now()").scalar() <= after
            sql.execute("COMMIT")
