"""RESTART of a sequence belongs to its transaction: what other sessions, later openings and older releases see."""

from __future__ import annotations

from pathlib import Path

import pytest

import phantomdb
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.catalog.catalog import PUBLIC_ID
from phantomdb.query.catalog.keys import CATALOG_PREFIX, OBJECTS, after
from phantomdb.query.catalog.sequences import SequenceStore


def next_value(sql: SqlSession) -> int:
    value: int = sql.execute("SELECT nextval('s')").fetchall()[0][0]
    return value


def test_others_see_a_restart_only_after_its_commit(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path, durability="none") as db:
        own, other = SqlSession(db.session()), SqlSession(db.session())
        own.execute("CREATE SEQUENCE s")
        assert next_value(other) == 1
        own.execute("BEGIN; ALTER SEQUENCE s RESTART 100")
        assert next_value(own) == 100
        sequences = own.session.engine.tables.sequences
        (before,) = other.session.catalog.sequences(PUBLIC_ID)
        assert sequences.next(before) == 2
        own.execute("COMMIT")
        assert [next_value(other), next_value(own)] == [101, 102]
        assert sequences.next(before) == 103  # as a node of an older release asks, which knows only one counter
        stored = KeySpace(own.session.engine.tables.store.engine, CATALOG_PREFIX).scan(OBJECTS, after(OBJECTS))
        assert not any(b"restart_counter" in data for _, data in stored)


@pytest.mark.parametrize("is_merged", [True, False])
def test_a_restart_lasts_whether_or_not_its_counter_was_merged(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_merged: bool
) -> None:
    if not is_merged:
        monkeypatch.setattr(SequenceStore, "merge", lambda _self, _sequence: None)
    with phantomdb.open(tmp_path, durability="none") as db:
        sql = SqlSession(db.session())
        sql.execute("CREATE SEQUENCE s; SELECT setval('s', 500)")
        sql.execute("ALTER SEQUENCE s RESTART 7")
        assert next_value(sql) == 7
    with phantomdb.open(tmp_path, durability="none") as db:
        assert next_value(SqlSession(db.session())) == 8
