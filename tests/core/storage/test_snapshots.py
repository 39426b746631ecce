"""A snapshot of what the node has now is never too old, although the present moves on while it is opened."""

from __future__ import annotations

import pytest

from phantomdb.core._ext.storage.engine import Engine, KeySpace
from phantomdb.core.errors import SnapshotTooOld
from phantomdb.core.storage import snapshots
from phantomdb.core.storage.filesystems import MemoryFileSystem
from tests.support.storage.disks import opened


def test_a_commit_and_a_flush_while_the_snapshot_is_opened(monkeypatch: pytest.MonkeyPatch) -> None:
    with opened(MemoryFileSystem()) as db:
        keys, values = KeySpace(db.engine, 1), [b"third", b"second"]
        keys.put(b"key", b"first")

        def overtaken(engine: Engine, prefix: int) -> KeySpace:
            if prefix == 1 and values:  # the store's own threads read other keyspaces
                before = engine.visible_timestamp
                keys.put(b"key", values.pop())
                db.compact()
                with pytest.raises(SnapshotTooOld):
                    keys.snapshot_at(before)
            return KeySpace(engine, prefix)

        monkeypatch.setattr(snapshots, "KeySpace", overtaken)
        with snapshots.local_snapshot(db.engine, 1) as snapshot:
            assert snapshot.get(b"key") == b"third"
