"""Commits and queries after the machine's clock is put back."""

from __future__ import annotations

import datetime
import time

import pytest

import phantomdb
from phantomdb.core.errors import ClockWasAhead


def test_timestamps_grow_after_the_clock_is_put_back(monkeypatch: pytest.MonkeyPatch) -> None:
    """Commits go on from its latest time: a moment of today then says nothing about them, their timestamps do."""
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE item (id integer)")
        db.kv.put(b"price", b"old")
        before, moment = db.timestamp, datetime.datetime.now(datetime.UTC)
        with db.kv.snapshot(moment) as then:
            assert then.get(b"price") == b"old"
        db.kv.put(b"price", b"new")
        real_ns = time.time_ns
        monkeypatch.setattr("time.time_ns", lambda: real_ns() - 7200 * 10**9)
        for call in (
            lambda: db.kv.snapshot(moment),
            lambda: db.kv.snapshot(datetime.timedelta(hours=1)),  # before the opening, by the clock that was wrong
            lambda: db.sql(f"SELECT * FROM item AS OF SYSTEM TIME '{moment.isoformat()}'"),
        ):
            with pytest.raises(ClockWasAhead):
                call()
        with db.kv.snapshot(before) as then:
            assert then.get(b"price") == b"old"
        assert db.sql(f"SELECT * FROM item AS OF SYSTEM TIME '{before}'").fetchall() == []
