"""`phantomdb restore BACKUP URL`: a backup's rows go straight to their groups, so no node has to hold them all.

    one commit      the rules of the declared tables, the backup's counters, and a note that a restore is under way
    many commits    the rows
    one commit      the catalog and the last of db.kv: only now is a table visible
    many commits    the backlog of consumers, if there is one. The last commit removes the note

With a backlog, rows and catalog are those of the oldest consumer's position (core/storage/backlog.py). A cluster gives
the redone commits new timestamps, so each consumer gets its position when the redo passes the one that it had.

After an interruption the note allows the same command again, which removes what the last one has left.
"""

from __future__ import annotations

import os
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import chain, pairwise

from msgspec.structs import replace

from phantomdb.cluster.groups.map import PREFIX as NOTE_PREFIX
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.storage.transactions import TransactionKeySpace
from phantomdb.core.errors import InvalidArgument
from phantomdb.core.storage.backlog import Backlog, add_writes, backlog_of
from phantomdb.core.storage.commits import Write
from phantomdb.core.storage.consumers import decode, moved
from phantomdb.core.storage.history import database_of, history_of, save
from phantomdb.core.storage.limits import FORMAT_OF_LARGE_VALUES, KV_PREFIX
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.read_only import naming_originals
from phantomdb.core.storage.sharding import rules
from phantomdb.core.storage.transactions import KeyTransaction, run
from phantomdb.core.storage.verification import verify_store
from phantomdb.embedded.database import Database
from phantomdb.query.catalog.keys import CATALOG_PREFIX, CONSUMERS, COUNTERS, ROWS_PREFIX, VERSION_KEY, after
from phantomdb.query.catalog.objects import Table
from phantomdb.query.memory.commits import spilling_batch
from phantomdb.query.tables.sharding_rules import has_groups, rules_of, write_rules

NOTE = b"restoring"  # its value: the restore's own random number, and the catalog's version
TOKEN_BYTES = 16
PART_BYTES = 2 << 20
ROW_BYTES = 100  # what a row counts in a part besides its key and value
TIMEOUT_S = 60.0
_NOT_REDONE = CONSUMERS, COUNTERS
Pair = tuple[bytes, bytes]
Step = Callable[[KeyTransaction], None]


class Restoring:
    """Restores backups through one node. Other threads may read `done` and `total`, which count the bytes of rows."""

    def __init__(self) -> None:
        self.done = self.total = 0
        self._mutex = threading.Lock()
        self._finished: list[str] = []  # the paths

    def restore(self, database: Database, path: object, prepare: Callable[[], None] = lambda: None) -> None:
        """Load the backup at `path` on this machine into the cluster. Raises InvalidArgument if the cluster has been
        used, and the errors of opening and of commits. `prepare` is called before the first row is sent."""
        if not isinstance(path, str) or not os.path.isabs(path):
            raise InvalidArgument("the path of a backup has to be absolute: it begins with /")
        finished_before = len(self._finished)
        with self._mutex:
            # The node goes on when the command is stopped. The same command, run again meanwhile, waits for the end.
            if path not in self._finished[finished_before:]:
                options = Options(read_only=True, block_cache_bytes=8 << 20)
                with naming_originals(path), Database(path, options) as backup:
                    self._load(database, backup, prepare)
                self._finished.append(path)

    def _load(self, database: Database, backup: Database, prepare: Callable[[], None]) -> None:
        if backup.store.engine.has_rules:
            raise InvalidArgument(f"{backup.store.home} is a node's folder, and has only a share of the sharded tables")
        if backup.store.api_keys() is not None and database.store.api_keys() is None:
            raise InvalidArgument(
                "the backup's database asks for keys, and this cluster has none: add one by `phantomdb keys add`, or "
                "copy the backup's keys.json into a node's folder, and name a key in the URL"
            )
        if backup.store.format >= max(FORMAT_OF_LARGE_VALUES, database.store.allowed_format() + 1):
            raise InvalidArgument(
                "the older version cannot read the rows of this backup: upgrade all nodes, then run phantomdb cluster "
                "finalize"
            )
        verify_store(backup.store)  # before the cluster has any of it
        self.done, self.total = 0, sum(table.raw_bytes for table in backup.store.tree.tables())
        commit = partial(
            run, partial(KeyTransaction, database.store, CATALOG_PREFIX, "serializable"), timeout_s=TIMEOUT_S
        )
        note = commit(partial(_begin, backup, database.store.allowed_format()))
        prepare()

        def write(prefix: int, part: list[Pair]) -> None:
            commit(partial(_write, note, prefix, part))
            self.done += sum(len(key) + len(value) for key, value in part)

        with backlog_of(backup.store, backup.timestamp, spilling_batch) as backlog:
            with KeySpace(backup.store.engine, ROWS_PREFIX).snapshot_at(backlog.since) as rows:
                for part in _parts(rows.scan()):
                    write(ROWS_PREFIX, part)
            last_keys: list[Pair] = []  # no catalog hides db.kv, so as much as possible of it waits for the catalog
            for part in _parts(KeySpace(backup.store.engine, KV_PREFIX).scan()):
                if last_keys:
                    write(KV_PREFIX, last_keys)
                last_keys = part
            database.store.share_options(backup.store.stored.known)
            save(database.store, replace(history_of(database.store), database=database_of(backup.store)))
            steps = _steps(backup, backlog, last_keys)
            for step, following in pairwise(chain(steps, [None])):
                assert step is not None
                note = commit(partial(_take_step, note, step, is_last=following is None))


def _steps(backup: Database, backlog: Backlog, last_keys: list[Pair]) -> Iterator[Step]:
    """The commits that follow the rows. Counters and consumers come as they are at the end of the backup."""
    catalog = KeySpace(backup.store.engine, CATALOG_PREFIX)
    consumers = list(catalog.scan(CONSUMERS, after(CONSUMERS)))
    with catalog.snapshot_at(backlog.since) as earlier:
        definitions = [row for row in earlier.scan() if not row[0].startswith(_NOT_REDONE)]
    definitions += [*catalog.scan(COUNTERS, after(COUNTERS)), *[(key, moved(value, 0)) for key, value in consumers]]
    yield partial(_write_catalog, definitions, last_keys)
    waiting = deque(sorted((decode(value).position, key, value) for key, value in consumers))
    while waiting and waiting[0][0] < backlog.since:  # these are lost
        waiting.popleft()
    for timestamp, parts in backlog.commits:
        if writes := [(prefix, found) for prefix, own in parts if (found := _redone(prefix, own))]:
            passed = []
            while waiting and waiting[0][0] < timestamp:
                passed.append(waiting.popleft()[1:])
            yield partial(_redo, passed, writes)
    if waiting:
        yield partial(_redo, [consumer[1:] for consumer in waiting], [])


def _redone(prefix: int, writes: list[Write]) -> list[Write]:
    if prefix == CATALOG_PREFIX:
        return [write for write in writes if not write[0].startswith(_NOT_REDONE)]
    return writes if prefix == ROWS_PREFIX else []


def _write_catalog(definitions: list[Pair], last_keys: list[Pair], transaction: KeyTransaction) -> None:
    TransactionKeySpace(transaction.core, KV_PREFIX).write(last_keys)
    transaction.kv.delete_range()
    transaction.kv.write(definitions)


def _redo(consumers: list[Pair], parts: list[tuple[int, list[Write]]], transaction: KeyTransaction) -> None:
    """The `consumers` have acknowledged all earlier commits."""
    transaction.kv.write([(key, moved(value, transaction.snapshot_timestamp)) for key, value in consumers])
    for prefix, writes in parts:
        add_writes(transaction.core, prefix, writes)


def _take_step(note: bytes, step: Step, transaction: KeyTransaction, *, is_last: bool) -> bytes:
    """Returns the note, which follows the catalog's version."""
    _require_undisturbed(note, transaction)
    step(transaction)
    notes, renewed = TransactionKeySpace(transaction.core, NOTE_PREFIX), _note(note[:TOKEN_BYTES], transaction)
    if is_last:
        notes.delete(NOTE)
    elif renewed != note:
        notes.put(NOTE, renewed)
    return renewed


def _note(token: bytes, transaction: KeyTransaction) -> bytes:
    return token + (transaction.kv.get(VERSION_KEY) or b"")


def _begin(backup: Database, allowed_format: int, transaction: KeyTransaction) -> bytes:
    space = partial(TransactionKeySpace, transaction.core)
    catalog, notes, rule_rows = transaction.kv, space(NOTE_PREFIX), space(rules.PREFIX)
    version, note = catalog.get(VERSION_KEY) or b"", notes.get(NOTE)
    if note is not None and note[TOKEN_BYTES:] == version:
        space(ROWS_PREFIX).delete_range()
        space(KV_PREFIX).delete_range()
        if any(True for _ in catalog.scan(CONSUMERS, after(CONSUMERS), limit=1)):  # it had come to the backlog
            catalog.delete_range()
    elif any(True for _ in catalog.scan(COUNTERS, after(COUNTERS), limit=1)) or any(
        True for _ in space(KV_PREFIX).scan(limit=1)
    ):
        raise InvalidArgument("this cluster has been used; a backup can only be restored into a new one")
    # The counters come first, so that a table that is made meanwhile cannot get the id of one in the backup.
    catalog.write(KeySpace(backup.store.engine, CATALOG_PREFIX).scan(COUNTERS, after(COUNTERS)))
    if has_groups(rule_rows):
        tables = backup.queries.tables
        wanted = {int.from_bytes(key, "big"): b"" for key, _ in rule_rows.scan() if len(key) == rules.ID_BYTES}
        for table in tables.catalogs.as_of(0).objects.values():
            if isinstance(table, Table):
                wanted |= rules_of(tables.layouts.of(table), allowed_format)
        write_rules(rule_rows, wanted)
    notes.put(NOTE, note := _note(os.urandom(TOKEN_BYTES), transaction))
    return note


def _require_undisturbed(note: bytes, transaction: KeyTransaction) -> None:
    if (
        TransactionKeySpace(transaction.core, NOTE_PREFIX).get(NOTE) != note
        or (transaction.kv.get(VERSION_KEY) or b"") != note[TOKEN_BYTES:]
    ):
        raise InvalidArgument("somebody else has used the cluster during the restore; restore into a new one")


def _write(note: bytes, prefix: int, part: list[Pair], transaction: KeyTransaction) -> None:
    _require_undisturbed(note, transaction)
    TransactionKeySpace(transaction.core, prefix).write(part)


def _parts(pairs: Iterable[Pair]) -> Iterator[list[Pair]]:
    part: list[Pair] = []
    size = 0
    for pair in pairs:
        part.append(pair)
        size += ROW_BYTES + len(pair[0]) + len(pair[1])
        if size >= PART_BYTES:
            yield part
            part, size = [], 0
    if part:
        yield part
