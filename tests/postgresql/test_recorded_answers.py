"""Statements of DuckDB's and RisingWave's own tests: PhantomDB answers as PostgreSQL 15 did (record.py)."""

from __future__ import annotations

import json
import lzma
from typing import Any

import pytest

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.sql.frontend import SqlSession
from tests.support.postgresql.answers import Answer, Refusal, difference, ours
from tests.support.suites import suite_folder

pytestmark = pytest.mark.variants("sharded")

SAMPLE = 5  # one of so many scripts, in the slow tier
SCRIPTS: dict[str, list[list[Any]]] = {
    f"{path.name.split('.')[0]}/{name}": statements
    for path in sorted(suite_folder("recorded").glob("*.json.xz"))
    for name, statements in json.loads(lzma.decompress(path.read_bytes())).items()
}


def complaints(statements: list[list[Any]]) -> list[str]:
    wrong = []
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db:
        session = SqlSession(db.session())
        for sql, *expected in statements:
            found = ours(session, sql)
            if len(expected) == 1:
                is_wrong = not isinstance(found, Refusal)
            else:
                names, types, rows = expected
                is_wrong = isinstance(found, Refusal) or bool(
                    difference(Answer(names, types, [tuple(row) for row in rows]), found)
                )
            if is_wrong:
                wrong.append(f"{sql}\n  PostgreSQL: {str(expected)[:500]}\n  PhantomDB:  {str(found)[:500]}")
    return wrong


@pytest.mark.slow
def test_sampled_scripts_give_the_recorded_answers() -> None:
    wrong = {name: found for name in list(SCRIPTS)[::SAMPLE] if (found := complaints(SCRIPTS[name]))}
    assert not wrong, "\n".join(f"{name}: {text}" for name, found in wrong.items() for text in found[:3])


@pytest.mark.long
@pytest.mark.parametrize("name", SCRIPTS)
def test_each_script_gives_the_recorded_answers(name: str) -> None:
    found = complaints(SCRIPTS[name])
    assert not found, "\n".join(found[:10])
