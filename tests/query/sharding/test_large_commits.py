"""Readers get a commit that is larger than a page in pieces, and the same changes as if it came whole."""

from __future__ import annotations

from contextlib import closing
from typing import Any

import msgspec
import pytest

import phantomdb
from phantomdb.core._ext.storage.sharding import encode_range
from phantomdb.core.errors import FeedLost, GroupUnavailable, InvalidArgument
from phantomdb.core.storage.commits import Commits
from phantomdb.core.storage.feed import ROWS_PREFIX, open_feed
from phantomdb.core.storage.sharding import changes, participant
from phantomdb.core.storage.sharding.messages import Read, encode_request
from phantomdb.core.storage.sharding.router import HashSlotsMoved
from tests.simulator.local_groups import LocalGroups
from tests.support.query.memory import little_memory

pytestmark = pytest.mark.slow

SETUP = """
CREATE TABLE other (id int PRIMARY KEY, body text) PARTITION BY HASH (id);
CREATE TABLE part (id int PRIMARY KEY, n int, body text) PARTITION BY HASH (id);
CREATE INDEX ON part (n);
CREATE TABLE bin (id int PRIMARY KEY);
INSERT INTO bin VALUES (1);
INSERT INTO part SELECT n, n, repeat(md5(n::text), CASE WHEN n % 50 = 0 THEN 400 ELSE 1 END)
    FROM generate_series(1, 200) n"""
COMMITS = [
    "UPDATE part SET n = -n WHERE id > 20; DELETE FROM part WHERE id < 10; TRUNCATE bin; INSERT INTO bin VALUES (2)",
    "INSERT INTO part VALUES (-1, 0, '')",
    "INSERT INTO bin SELECT generate_series(10, 200); INSERT INTO part VALUES (-2, 0, '')",
    "INSERT INTO part VALUES (-3, 0, ''); TRUNCATE part; INSERT INTO part (id) SELECT generate_series(99, 1, -1)",
]


@pytest.fixture
def pieces(monkeypatch: pytest.MonkeyPatch) -> list[bytes]:
    """Makes pages small, and lists the keys from which pieces are read."""
    starts, piece = [], changes.Changes.piece
    monkeypatch.setattr(changes, "PAGE_BYTES", 16_000)
    monkeypatch.setattr(changes.Changes, "piece", lambda *given: starts.append(given[2]) or piece(*given))
    return starts


def listed(feed: Any) -> list[list[tuple[object, ...]]]:
    with feed:
        return [[(change.table.name, *change[1:]) for change in batch.changes] for batch in feed]


@pytest.mark.parametrize("way", ["logged", "staged", "from versions"])
def test_all_readers_get_the_same_in_pieces(
    db: phantomdb.Database, groups: LocalGroups, request: pytest.FixtureRequest, way: str
) -> None:
    db.sql(SETUP)
    listed(db.changes(consumer="mailer", timeout_s=0))
    since = db.timestamp
    if way == "staged":
        groups.routing.piece_bytes = 4000
    for text in COMMITS:
        db.sql(text)

    def read() -> list[object]:
        with closing(Commits(db.store, since)) as commits:
            backup = [
                [sorted(writes, key=changes.in_key_order) for _, writes in parts]
                for _, parts in commits.until(db.timestamp)
            ]
        consumed = listed(db.changes(since=since, consumer="mailer", timeout_s=0))
        return [
            consumed,
            backup[:3],
            [sorted(batch, key=repr) for batch in listed(db.changes(since=since, timeout_s=0))],
        ]

    expected = read()
    assert [len(batch) for batch in expected[0]] == [191, 1, 192, 100]
    starts = request.getfixturevalue("pieces")
    if way == "from versions":
        request.getfixturevalue("monkeypatch").setattr(changes.Changes, "_is_logged", lambda *_: False)
    with little_memory(2000) as spilled:
        assert read() == expected
    assert len(starts) > 50 and "commit" in spilled


def test_pieces_pass_over_the_tables_that_a_reader_does_not_want(db: phantomdb.Database, pieces: list[bytes]) -> None:
    db.sql(SETUP)
    since = db.timestamp
    db.sql("INSERT INTO other SELECT generate_series(1, 2000); DELETE FROM part WHERE id = 7")
    pieces.clear()
    assert [[key for _, key, *_ in batch] for batch in listed(db.changes(["part"], since, timeout_s=0))] == [[(7,)]]
    assert len(pieces) == 2 * 4


@pytest.mark.parametrize("error", [HashSlotsMoved, InvalidArgument, GroupUnavailable])
def test_a_commit_is_read_anew_after_a_piece_has_failed(
    db: phantomdb.Database, groups: LocalGroups, pieces: list[bytes], error: type, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail_once(requests: Any) -> list[bytes]:
        if len(pieces) > 8 and errors:
            raise errors.pop()
        return read(requests)

    db.sql(SETUP)
    read, errors = groups.read, [error("no")]
    with closing(open_feed(db.store, ROWS_PREFIX, None)) as feed:
        db.sql("INSERT INTO other SELECT generate_series(1, 300)")
        monkeypatch.setattr(groups, "read", fail_once)
        if error is GroupUnavailable:
            with pytest.raises(error):
                feed.next_batch()
        assert [len(writes) for _, writes in iter(feed.next_batch, None)] == [300] and not errors


@pytest.mark.usefixtures("pieces")
def test_a_node_of_the_last_release_gets_whole_commits(
    db: phantomdb.Database, groups: LocalGroups, monkeypatch: pytest.MonkeyPatch
) -> None:
    db.sql(SETUP)
    since = db.timestamp
    db.sql("INSERT INTO other SELECT generate_series(1, 300)")
    request = encode_request(Read.CHANGES, 0, db.timestamp, since, encode_range(b"t\0", b"u"))
    requests = [(group, request) for group in set(groups.owners())]
    assert sum(len(msgspec.msgpack.decode(answer)[1][0][1]) for answer in groups.read(requests)) == 300
    monkeypatch.setattr(participant, "WHOLE_BYTES", 10_000)
    with pytest.raises(FeedLost, match="too large"):
        groups.read(requests)
