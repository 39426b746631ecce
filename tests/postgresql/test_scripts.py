"""Scripts as people write them (scripts/*.sql): both databases give the same answer or error to each statement.

A statement ends with a semicolon at the end of a line. A script that begins with the comment `in both executors` runs
in the vector executor, too.
"""

from __future__ import annotations

import re
from pathlib import Path

import pytest

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.sql.frontend import SqlSession
from tests.support.postgresql.answers import complaint, judge_of, ours, theirs
from tests.support.postgresql.server import PostgresServer

pytestmark = pytest.mark.slow

SCRIPTS = sorted((Path(__file__).parent / "scripts").glob("*.sql"))

RUNS = [(path, "auto") for path in SCRIPTS] + [
    (path, "vector") for path in SCRIPTS if path.read_text("utf-8").startswith("-- in both executors")
]


@pytest.mark.parametrize(("path", "executor"), RUNS, ids=[f"{path.stem}-{executor}" for path, executor in RUNS])
def test_a_script_gives_postgresqls_answers(postgresql: PostgresServer, path: Path, executor: str) -> None:
    wrong = []
    # closed whatever fails: an open transaction would keep the next script waiting
    with (
        judge_of(postgresql.connect()) as judge,
        phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db,
    ):
        judge.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public; SET statement_timeout = '20s'")
        session = SqlSession(db.session())
        session.execute(f"SET phantomdb.executor = {executor}")
        for statement in re.split(r";\s*\n", path.read_text("utf-8")):
            if statement.strip():
                expected, found = theirs(judge, statement), ours(session, statement)
                if what := complaint(expected, found, "order by" in statement.lower()):
                    wrong.append(f"{what}: {statement}\n  PostgreSQL: {expected}\n  PhantomDB:  {found}"[:1500])
        judge.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    assert not wrong, "\n".join(wrong[:10])
