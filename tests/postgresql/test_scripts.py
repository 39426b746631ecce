"""Scripts as people write them (scripts/*.sql): both databases give the same answer or error to each statement.

A statement ends with a semicolon at the end of a line.
"""

from __future__ import annotations

import re
from pathlib import Path

import pytest

import phantomdb
from phantomdb.core.filesystems import MemoryFileSystem
from phantomdb.frontends.sql.frontend import SqlSession
from tests.support.postgresql.answers import complaint, judge_of, ours, theirs
from tests.support.postgresql.server import PostgresServer

SCRIPTS = sorted((Path(__file__).parent / "scripts").glob("*.sql"))


@pytest.mark.parametrize("path", SCRIPTS, ids=lambda path: path.stem)
def test_a_script_gives_postgresqls_answers(postgresql: PostgresServer, path: Path) -> None:
    wrong = []
    # closed whatever fails: an open transaction would keep the next script waiting
    with (
        judge_of(postgresql.connect()) as judge,
        phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db,
    ):
        judge.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public; SET statement_timeout = '20s'")
        session = SqlSession(db.session())
        for statement in re.split(r";\s*\n", path.read_text("utf-8")):
            if statement.strip():
                expected, found = theirs(judge, statement), ours(session, statement)
                if what := complaint(expected, found, "order by" in statement.lower()):
                    wrong.append(f"{what}: {statement}\n  PostgreSQL: {expected}\n  PhantomDB:  {found}"[:1500])
        judge.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    assert not wrong, "\n".join(wrong[:10])
