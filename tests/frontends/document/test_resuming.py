"""A change stream that resumes within a commit misses none of its events."""

from __future__ import annotations

import pytest

import phantomdb
from phantomdb.frontends.document.watching import token_after


def ids(stream):
    return [event["documentKey"]["_id"] for event in iter(stream.try_next, None)]


@pytest.mark.own_store("it hides the store's log")
def test_a_token_holds_only_for_the_order_in_which_it_was_counted(db: phantomdb.Database, monkeypatch) -> None:
    notes = db.collection("note")
    notes.insert_one({"_id": 0})
    start = token_after(db.timestamp)
    notes.insert_many([{"_id": key} for key in (3, 2, 1)])
    with monkeypatch.context() as without_log:
        without_log.setattr(db.store, "log_complete_from_ts", db.timestamp)
        with notes.watch(resume_after=start, max_await_time_ms=0) as stream:
            by_keys = stream.try_next()
        with notes.watch(resume_after=by_keys["_id"], max_await_time_ms=0) as stream:
            assert (by_keys["documentKey"]["_id"], ids(stream)) == (1, [2, 3])
    with notes.watch(resume_after=by_keys["_id"], max_await_time_ms=0) as stream:
        assert ids(stream) == [3, 2, 1]
