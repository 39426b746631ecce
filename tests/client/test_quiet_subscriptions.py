"""A subscription on a quiet table resumes from how far the server has looked, not from its last item."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

import phantomdb
from phantomdb.frontends.document.watching import token_after
from tests.support.server.relays import GUARD_S, Relay, Served

KINDS: dict[str, tuple[Callable[[Any], Any], Callable[[Any], Any]]] = {
    "changes": (lambda db: db.changes(["note"]), lambda db: db.collection("note").insert_one({"is_wanted": True})),
    "watch": (lambda db: db.watch(), lambda db: db.kv.put(b"a", b"")),
    "events": (lambda db: db.collection("note").watch(), lambda db: db.collection("note").insert_one({})),
    "filtered": (
        lambda db: db.documents.watch([{"$match": {"fullDocument.is_wanted": True}}]),
        lambda db: db.collection("note").insert_one({"is_wanted": True}),
    ),
}


@pytest.mark.parametrize("kind", KINDS)
def test_a_quiet_subscription_resumes_after_the_commits_of_others(served: Served, relay: Relay, kind: str) -> None:
    subscribe, change = KINDS[kind]
    served.database.create_collection("note")
    with phantomdb.connect(relay.url) as db, subscribe(db) as subscription:
        for number in range(2):
            served.database.sql("INSERT INTO item VALUES (?, 0)", [number])
            assert subscription._next(0) is None
            assert subscription._feed.position in (served.database.timestamp, token_after(served.database.timestamp))
            relay.cut()
            change(served.database)
            assert subscription._next(GUARD_S) is not None and subscription._next(0) is None
