"""Each protocol puts its receipts where the releases look for them, and has old ones removed."""

from __future__ import annotations

import hashlib
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager

import pytest

import phantomdb
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.protocol.values import packed, unpacked
from phantomdb.server.admission.authentication import LOCAL
from tests.support.server.mongo_sessions import Session
from tests.support.server.relays import Served
from tests.support.server.served import served
from tests.support.waiting import until

pytestmark = pytest.mark.slow

Server = tuple[phantomdb.Database, Callable[[], bytes]]  # with a write, which returns its session
DAY_S = 24 * 3600


@contextmanager
def over_connect() -> Iterator[Server]:
    def write() -> bytes:
        with phantomdb.connect(server.url) as db:
            db.sql("INSERT INTO item VALUES (1, 1)")
            (session,) = server.server.sessions._holders
            return session

    with closing(Served()) as server:
        yield server.database, write


@contextmanager
def over_mongodb() -> Iterator[Server]:
    def write() -> bytes:
        session = Session(server.port)
        assert session.send({"insert": "note", "documents": [{}]}, 1)["n"] == 1
        return hashlib.blake2b(LOCAL.name.encode() + b"\0" + session.lsid["id"], digest_size=16).digest()

    with closing(Served()) as server:
        yield server.database, write


@contextmanager
def over_http() -> Iterator[Server]:
    def write() -> bytes:
        token = client.post("/transactions", json={}).json()["transaction"]
        client.sql("DELETE FROM item", headers={"phantom-transaction": token})
        client.post(f"/transactions/{token}/commit").raise_for_status()
        return hashlib.sha256(token.encode()).digest()[:16]

    with served() as client:
        yield client.service.database, write


@pytest.mark.parametrize("protocol", [over_connect, over_mongodb, over_http])
def test_a_write_leaves_its_receipt_and_those_of_yesterday_go(
    protocol: Callable[[], AbstractContextManager[Server]],
) -> None:
    with protocol() as (database, write):
        receipts, old, recent = KeySpace(database.store.engine, ord("r")), b"o" * 16 + b"\0", b"r" * 16 + b"\0"
        receipts.put(old, packed([1, int(time.time()) - DAY_S - 600, None]))
        receipts.put(recent, packed([1, int(time.time()) - DAY_S + 600, None]))
        own = write() + b"\0"
        until(lambda: receipts.get(old) is None)
        assert {key: len(unpacked(row)) for key, row in receipts.scan()} == {own: 3, recent: 3}
