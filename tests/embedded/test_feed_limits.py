"""A commit that is too large for the memory of those who follow changes."""

from __future__ import annotations

from pathlib import Path

import pytest

import phantomdb
from phantomdb.core.errors import FeedLost
from phantomdb.core.storage import feed

ROWS = 5000


@pytest.mark.slow
@pytest.mark.parametrize("memtable_bytes", [16 << 20, 1 << 20])  # by the log; past it, as tables
def test_a_commit_beyond_the_limit_ends_feeds_but_not_live_queries(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, memtable_bytes: int
) -> None:
    monkeypatch.setattr(feed, "MOST_BATCH_BYTES", 300_000)
    with phantomdb.open(tmp_path / "db", memtable_bytes=memtable_bytes) as db:
        db.sql("CREATE TABLE item (id int PRIMARY KEY, name text)")
        changes, count = db.changes(["item"]), db.live("SELECT count(*) FROM item")
        assert count.next(60).rows == [(0,)]
        token = db.timestamp
        db.sql("INSERT INTO item SELECT n, repeat('x', 200) FROM generate_series(1, ?::int) s (n)", [ROWS])
        with pytest.raises(FeedLost, match="too large"):
            changes.next(60)
        with pytest.raises(FeedLost, match="too large"):
            next(iter(db.changes(["item"], since=token)))
        assert count.next(60).steps == (("changed", 0, 0, (ROWS,)),)
        with db.changes(["item"], since=db.timestamp) as later:
            db.sql("UPDATE item SET name = 'new' WHERE id = 1")
            found = later.next(60)
            assert found is not None and [change.key for change in found.changes] == [(1,)]
        count.close()
