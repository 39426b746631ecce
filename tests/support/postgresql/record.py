"""Records what PostgreSQL answers to the scripts of other projects, for test_recorded_answers.py.

    python -m tests.support.postgresql.record FOLDER duckdb risingwave

FOLDER has a folder with the sqllogictest scripts of each project: see docs/reference/conformance.md.
A script is run by a private PostgreSQL and by PhantomDB, each with an empty schema: the statements that PostgreSQL's
own run has passed (postgresql15-*.tsv). Kept are those to which both give the same answer; the others are printed.
"""

from __future__ import annotations

import json
import lzma
import os
import sys
from collections.abc import Iterator
from pathlib import Path

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.sql.frontend import SqlSession
from tests.support.paths import TESTS
from tests.support.postgresql.answers import Answer, Refusal, difference, judge_of, ours, theirs
from tests.support.postgresql.server import PostgresServer, folder_of_programs

RECORDED = TESTS / "postgresql" / "recorded"
# Scripts with loops, several connections and files of their own, and what asks for another answer each time.
_LEFT_OUT = ("loop ", "foreach ", "con1", "con2", "COPY ", "random(", "now()", "gen_random_uuid", "current_", "nextval")


def statements(text: str, lines: set[int]) -> Iterator[str]:
    """The SQL of the records that begin at these lines."""
    number = 0
    for block in text.split("\n\n"):
        rows = block.split("\n")
        for place, row in enumerate(rows, number + 1):
            if row.startswith(("statement ", "query ")) and place in lines:
                sql = "\n".join(rows[place - number :]).partition("\n----")[0].strip()
                if sql:
                    yield sql
                break
        number += len(rows) + 1


def record(server: PostgresServer, path: Path, lines: set[int]) -> list[list[object]]:
    judge = judge_of(server.connect())
    judge.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public; SET statement_timeout = '5s'")
    kept: list[list[object]] = []
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db:
        session = SqlSession(db.session())
        for sql in statements(path.read_text("utf-8"), lines):
            expected, found = theirs(judge, sql), ours(session, sql)
            if isinstance(expected, Refusal) and isinstance(found, Refusal):
                kept.append([sql, expected.sqlstate])
            elif isinstance(expected, Answer) and isinstance(found, Answer) and not difference(expected, found):
                kept.append([sql, expected.names, expected.types, expected.rows])
            else:
                print(f"{path}: {sql[:300]}\n    {str(expected)[:200]}\n    {str(found)[:200]}")
    judge.close()
    return kept


def main(suites: Path, names: list[str]) -> None:
    programs = folder_of_programs()
    assert programs is not None, "no PostgreSQL here"
    server = PostgresServer(programs)
    try:
        for name in names:
            scripts = {}
            for row in (RECORDED / f"postgresql15-{name}.tsv").read_text().splitlines():
                file, numbers = row.split("\t")
                path = next(path for path in (suites / name).rglob(Path(file).name) if path.as_posix().endswith(file))
                if not any(part in path.read_text("utf-8") for part in _LEFT_OUT):
                    scripts[file] = record(server, path, set(map(int, numbers.split(","))))
            data = json.dumps(scripts, ensure_ascii=False, separators=(",", ":")).encode()
            Path(os.environ["PHANTOMDB_SUITES"], "recorded", f"{name}.json.xz").write_bytes(
                lzma.compress(data, preset=9)
            )
            print(f"{name}: {sum(map(len, scripts.values()))} statements of {len(scripts)} scripts")
    finally:
        server.stop()


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2:])
