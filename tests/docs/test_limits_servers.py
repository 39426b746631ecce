"""The limits that the manual names for servers, clusters and clients. When a case fails, correct its page.

A limit that takes minutes or gigabytes to reach is compared with the constant that enforces it. The tests beside each
feature lower that constant, and show what happens beyond it."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

import phantomdb
from phantomdb.attached import messages as attached
from phantomdb.backups import places
from phantomdb.backups.point_in_time import restore_as_of
from phantomdb.client import connection, dialing
from phantomdb.client.awaited import tasks, transactions
from phantomdb.cluster import frames, members
from phantomdb.cluster.control import condition, membership
from phantomdb.cluster.groups.map import GroupMap
from phantomdb.cluster.transactions import draining
from phantomdb.core._ext.storage.engine import WINDOW_BYTES
from phantomdb.core.errors import SnapshotTooOld, WriteSetFull
from phantomdb.core.storage import commits, reserve
from phantomdb.core.storage import limits as storage_limits
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.sharding import routing
from phantomdb.frontends.document.wire import messages as mongodb
from phantomdb.frontends.sql import routes
from phantomdb.protocol import answers
from phantomdb.query import memory_account
from phantomdb.query.activity import history
from phantomdb.query.executors.vector import bounds
from phantomdb.query.memory import portions
from phantomdb.query.planning import known_fields
from phantomdb.query.sessions import runner
from phantomdb.query.tables.sharding import shard_tables
from phantomdb.server import connections, ending, interpreter
from phantomdb.server.admission import client, limits
from phantomdb.server.admission.quotas import readers_part
from phantomdb.server.backups import schedule
from phantomdb.server.graphql import websocket
from phantomdb.server.node import calls, receipt_store, receipts
from phantomdb.server.options import ServerOptions
from phantomdb.server.requests import idempotency
from phantomdb.server.users import allowances, key_set, tokens
from tests.simulator.local_groups import LocalGroups
from tests.support.attached import owned
from tests.support.cluster.sharded_nodes import Cluster
from tests.support.paths import ROOT
from tests.support.tables.large_values import stored_values

KIB, MIB, GIB = 1 << 10, 1 << 20, 1 << 30
MINUTE, HOUR, DAY = 60, 3600, 86_400
SERVER = ServerOptions()
HTTP, OTHERS, _ = limits.limits_of(SERVER)
SMALL, LARGE = Options(memory_bytes=512 * MIB).resolved({}, 0), Options().resolved({}, 64 * GIB)
SHARDS_VALUE_FILE_BYTES = LARGE.value_file_bytes // frames.HASH_SLOT_COUNT


def share_mib(name: str) -> tuple[int, int]:
    return getattr(SMALL, name) // MIB, getattr(LARGE, name) // MIB


# For each page: its words, what the code has, and what those words mean.
STATED = {
    "operations/server.md": [
        ("running statements | 16 | none; readers 12 |", (limits.THREADS, readers_part(limits.THREADS)), (16, 12)),
        ("waiting requests | 256 | none |", (HTTP.queue, OTHERS.queue), (256, None)),
        ("or page | 30 s | none |", (HTTP.request_timeout_s, OTHERS.request_timeout_s), (30, None)),
        ("or message | 16 MiB |", HTTP.message_bytes, 16 * MIB),
        ("`connect()` 256 MiB", answers.MESSAGE_BYTES_MAX, 256 * MIB),
        ("MongoDB 48 MB", mongodb.MESSAGE_BYTES_MAX, 48_000_000),
        ("open transactions | 200 |", limits.TRANSACTIONS, 200),
        ("connections | 5,000 | none; readers 3,750 |", (HTTP.sockets, readers_part(HTTP.sockets)), (5000, 3750)),
        ("exits at most five seconds later", ending.GRACE_S, 5),
    ],
    "operations/authentication.md": [
        ("may be up to 30 s ahead", tokens.LEEWAY_S, 30),
        ("RSA of at least 2,048 bits", key_set.RSA_BITS_MIN, 2048),
        ("a secret of at least 32 bytes", key_set.SECRET_BYTES_MIN, 32),
        ("holds for at most five minutes", key_set.FRESH_S, 5 * MINUTE),
        ("`--user-requests-per-minute` | 12,000 |", SERVER.user_requests_per_minute, 12_000),
        ("`--user-seconds-per-minute` | 30 |", SERVER.user_seconds_per_minute, 30),
        ("without the first 20 ms", allowances.FREE_S, 0.02),
        ("`--user-threads` | 4 |", SERVER.user_threads, 4),
        ("`--user-subscriptions` | 100 |", SERVER.user_subscriptions, 100),
        ("`--user-memory-bytes` | 64 MiB |", SERVER.user_memory_bytes, 64 * MIB),
    ],
    "operations/workers.md": [
        ("hangs is replaced after 10 s", attached.STALL_S, 10),
        ("after a minute, or after 10 s if", (attached.IDLE_STALL_S, attached.STALL_S), (MINUTE, 10)),
    ],
    "operations/storage.md": [
        ("reserve of disk space, at most 256 MiB", reserve.MAX_BYTES, 256 * MIB),
        ("five eighths of `memtable_bytes`, 40 MiB by default", Options().transaction_bytes, 40 * MIB),
        ("| a key | 64 KiB |", storage_limits.MAX_KEY_BYTES, 64 * KIB),
        ("| a value | 1 GiB |", storage_limits.MAX_VALUE_BYTES, GIB),
        ("| `partitions` | 256,", storage_limits.MAX_PARTITIONS, 256),
    ],
    "operations/memory.md": [
        ("| memtables | 64 MiB | 64 MiB |", share_mib("memtable_bytes"), (64, 64)),
        ("idle memtables | 27 MiB | 256 MiB |", share_mib("block_cache_bytes"), (27, 256)),
        ("(DuckDB) | 109 MiB | 1 GiB |", share_mib("query_memory_bytes"), (109, 1024)),
        ("statements hold | 54 MiB | 512 MiB |", share_mib("row_bytes"), (54, 512)),
        ("| plans | 27 MiB | 256 MiB |", share_mib("plan_bytes"), (27, 256)),
        ("samples | 6 MiB | 64 MiB |", share_mib("sample_bytes"), (6, 64)),
        ("a quarter of the budget or `query_memory_bytes`", SMALL.unspilled_bytes, 128 * MIB),
        ("the first megabyte of each sort or join", memory_account.FREE_BYTES, MIB),
        ("64 MiB in which a feed", WINDOW_BYTES, 64 * MIB),
        ("every ten seconds", interpreter.TRIM_S, 10),
        ("Up to a budget of 1 GiB", interpreter.SMALL_BUDGET_BYTES, GIB),
        ("64 rows of a result, 2,048 in the vector executor", (portions.STEP_ROWS, bounds.VECTOR_ROWS), (64, 2048)),
    ],
    "operations/backups.md": [
        ("`--backup-every-s` | a day |", SERVER.backup_every_s, DAY),
        ("`--backup-changes-s` | 10 s |", SERVER.backup_changes_s, 10),
        ("`--backup-keep-s` | a week |", SERVER.backup_keep_s, 7 * DAY),
        ("after 30 failed intervals", schedule.CHECK_EVERY, 30),
        ("15 minutes of failed uploads", places.PATIENCE_S, 15 * MINUTE),
        ("One commit exceeds 256 MiB", commits.BATCH_BYTES_MAX, 256 * MIB),
    ],
    "operations/cluster.md": [
        ("at most 64 nodes", members.MEMBERS_MAX, 64),
        ("Only three or five nodes vote", membership.VOTERS_MAX, 5),
    ],
    "operations/failures.md": [("a clock that is 5 s or more from", condition.WRONG_CLOCK_S, 5)],
    "operations/sharding.md": [
        ("at most 32 shards", frames.HASH_SLOT_COUNT, 32),
        ("down for five minutes", GroupMap().replace_after_s, 5 * MINUTE),
        ("1/32 of that amount", routing.PIECES, 32),
        ("retries for up to ten seconds", runner.RETRY_TIMEOUT_S, 10),
    ],
    "operations/sharding-reference.md": [
        ("up to 200 documents", known_fields.SMALL_ROWS, 200),
        ("more than 16,384 characters have no route", routes.TEXT_CHARACTERS_MAX, 16_384),
        ("a change of leader for 30 s", draining.PATIENCE_S, 30),
        ("room for an eighth of them", storage_limits.COLLECTION_ROUNDS, 8),
        ("at least 128 MiB", storage_limits.COLLECTED_FILES_MIN * SHARDS_VALUE_FILE_BYTES, 128 * MIB),
    ],
    "operations/monitoring.md": [
        ("the 5,000 rows with the most time", history.ENTRIES_MAX, 5000),
        ("or longer, 1 s by default", SERVER.slow_statement_s, 1),
    ],
    "operations/metrics.md": [("takes over 0.1 s", client.SLOW_S, 0.1)],
    "reference/http.md": [
        ("rows, 10,000 at most", SERVER.page_rows_max, 10_000),
        ("`next` within a minute", SERVER.page_lease_s, MINUTE),
        ("remembers a commit with changes for a day", receipt_store.KEPT_S, DAY),
        ("has committed in the last 24 hours", receipt_store.KEPT_S, 24 * HOUR),
        ("up to 255 characters", idempotency.KEY_CHARACTERS_MAX, 255),
        ("a stream, over 64 KiB", receipts.ANSWER_BYTES_MAX, 64 * KIB),
        ("30 s for a body", SERVER.body_timeout_s, 30),
        ("4 GiB and an hour for an import", (SERVER.file_bytes_max, SERVER.file_timeout_s), (4 * GIB, HOUR)),
        ("64 unfinished results, and 64 streams", SERVER.results_max, 64),
        ("64 KiB and 10 s for a request's", (connections.HEAD_BYTES_MAX, connections.HEAD_TIMEOUT_S), (64 * KIB, 10)),
        ("30 s without reading; 75 s idle", (connections.READ_TIMEOUT_S, connections.IDLE_S), (30, 75)),
        ("10 s for a WebSocket's", websocket.INIT_TIMEOUT_S, 10),
        ("64 KiB for a message without its request", websocket.CONTROL_BYTES_MAX, 64 * KIB),
    ],
    "guides/clients.md": [
        ("`kv.write` take 2 GiB", calls.UPLOADED_CALL_BYTES_MAX, 2 * GIB),
        ("makes no call for 30 seconds", transactions.STALL_S, 30),
        ("Up to 64 tasks", tasks.BUSY_MAX, 64),
        ("Calls wait up to 30 seconds", connection.RETRY_TIMEOUT_S, 30),
        ("another node leads, or after a minute", dialing.SILENCE_MAX_S, MINUTE),
        ("tells, for up to a day", receipt_store.KEPT_S, DAY),
    ],
}


@pytest.mark.parametrize("page", STATED)
def test_a_page_has_the_numbers_of_the_code(page: str) -> None:
    text = " ".join((ROOT / "docs" / page).read_text("utf-8").split())
    assert [words for words, _, _ in STATED[page] if words not in text] == []
    assert {words: enforced for words, enforced, meant in STATED[page] if enforced != meant} == {}


def test_the_activity_shows_4096_characters_of_a_query() -> None:
    with phantomdb.open(":memory:") as db:
        assert db.sql(f"SELECT max(length(query)) FROM pg_stat_activity WHERE query <> '{'x' * 5000}'").scalar() == 4096


def test_a_value_of_more_than_8_kib_is_stored_apart() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE file (content bytea)")
        db.sql("INSERT INTO file VALUES (?), (?)", [bytes(8 * KIB), bytes(8 * KIB + 1)])
        assert stored_values(db).total() == 1


def test_a_backup_is_not_encrypted(tmp_path: Path) -> None:
    secret = os.urandom(100)  # which no compression changes
    with phantomdb.open(tmp_path / "data") as db:
        db.kv.put(b"key", secret)
        db.checkpoint(tmp_path / "backup")
    assert any(secret in file.read_bytes() for file in (tmp_path / "backup").rglob("*") if file.is_file())


@pytest.mark.slow
def test_a_workers_value_must_fit_into_five_eighths_of_the_memtables(tmp_path: Path) -> None:
    with owned(tmp_path / "data", memtable_bytes=4 * MIB) as owner:
        worker, most = owner.worker(), 4 * MIB * 5 // 8
        worker.sql("CREATE TABLE file (content bytea)")
        worker.sql("INSERT INTO file VALUES (?)", [os.urandom(most - 100 * KIB)])
        with pytest.raises(WriteSetFull):
            worker.sql("INSERT INTO file VALUES (?)", [os.urandom(most + 1)])


@pytest.mark.slow
@pytest.mark.heavy
def test_a_node_syncs_each_commit_whatever_its_options(tmp_path: Path) -> None:
    with closing(Cluster(tmp_path, durability="none")) as cluster:
        cluster.begin(3)
        assert [node.host.database.options.durability for node in cluster.nodes.values()] == ["commit"] * 3


@pytest.fixture
def sharded(tmp_path: Path) -> Iterator[phantomdb.Database]:
    with phantomdb.open(tmp_path / "data", durability="none") as db, closing(LocalGroups(db.store, 2)):
        shard_tables(db.queries.tables)
        db.sql("CREATE TABLE item (id integer PRIMARY KEY) PARTITION BY HASH (id)")
        yield db


@pytest.mark.slow
def test_a_temporary_table_stays_in_the_root(sharded: phantomdb.Database) -> None:
    with sharded.session() as session:
        session.sql("CREATE TEMPORARY TABLE own (id integer PRIMARY KEY) PARTITION BY HASH (id)")
        plans = [str(session.sql(f"EXPLAIN TABLE {table}").fetchall()) for table in ("item", "own")]
    assert ["Groups" in plan for plan in plans] == [True, False]


@pytest.mark.slow
def test_a_backup_of_sharded_tables_has_no_earlier_time(sharded: phantomdb.Database, tmp_path: Path) -> None:
    sharded.sql("INSERT INTO item VALUES (1)")
    earlier = sharded.sql("SELECT clock_timestamp()").scalar()
    sharded.sql("INSERT INTO item VALUES (2)")
    sharded.checkpoint(tmp_path / "backup")
    with phantomdb.open(tmp_path / "backup", read_only=True) as backup, pytest.raises(SnapshotTooOld):
        restore_as_of(backup, tmp_path / "restored", earlier)
