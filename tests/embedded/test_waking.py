"""Which threads a commit wakes."""

from __future__ import annotations

from pathlib import Path

import pytest

import phantomdb
from phantomdb.core._ext.storage.engine import FLUSH
from phantomdb.core.storage.background import Background


def test_commits_wake_the_readers_of_a_feed_and_no_other_thread(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def noted(background: Background, kind: int) -> bool:
        steps.append(kind)
        return step(background, kind)

    steps, step = list[int](), Background.step
    monkeypatch.setattr(Background, "step", noted)
    with phantomdb.open(tmp_path / "db") as db, db.listen("news") as listener:
        for number in range(100):
            db.sql(f"NOTIFY news, '{number}'")
            assert next(listener).payload == str(number)
    assert steps.count(FLUSH) < 20
