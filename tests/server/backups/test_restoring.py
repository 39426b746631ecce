"""`phantomdb restore BACKUP URL`, as the node does it."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import phantomdb
from phantomdb.core.errors import InvalidArgument
from phantomdb.core.storage.history import database_of
from phantomdb.server.cluster.groups import restoring


@pytest.fixture
def backup(tmp_path: Path) -> str:
    with phantomdb.open(tmp_path / "original", retention_s=600) as db:
        db.sql("CREATE TABLE t AS SELECT 1 AS n")
        db.kv.put(b"key", b"value")
        db.checkpoint(tmp_path / "backup")
    return str(tmp_path / "backup")


def test_a_restore_that_ends_before_its_last_commit_shows_nothing_and_is_repeated(
    db: phantomdb.Database, backup: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(restoring, "_write_catalog", lambda *_: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            restoring.Restoring().restore(db, backup)
    assert not db.list_collection_names() and not [*db.kv.scan()]
    assert db.store.options.retention_s == 600  # nothing is left to do after the last commit
    restoring.Restoring().restore(db, backup)
    assert db.sql("TABLE t").fetchall() == [(1,)] and db.kv.get(b"key") == b"value"
    with phantomdb.open(backup, read_only=True) as saved:
        assert database_of(db.store) == database_of(saved.store)


def test_the_same_command_joins_a_restore_that_still_runs(db: phantomdb.Database, backup: str) -> None:
    both_have_begun, mutex = threading.Barrier(2), threading.Lock()

    class Meeting:
        def __enter__(self) -> None:
            both_have_begun.wait()
            mutex.acquire()

        def __exit__(self, *_: object) -> None:
            mutex.release()

    node = restoring.Restoring()
    node._mutex = Meeting()
    with ThreadPoolExecutor(2) as pool:
        assert [*pool.map(node.restore, [db, db], [backup, backup])] == [None, None]
    node._mutex = mutex
    with pytest.raises(InvalidArgument, match="has been used"):
        node.restore(db, backup)
