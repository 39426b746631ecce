"""`phantomdb restore BACKUP URL`: a backup's rows go straight to their groups, so no node has to hold them all.

    one commit      the rules of the declared tables, the backup's counters, and a note that a restore is under way
    many commits    the rows
    one commit      the catalog and the last of db.kv: only now is a table visible. The note goes

After an interruption the note allows the same command again, which removes what the last one has left.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterable, Iterator
from functools import partial

from msgspec.structs import replace

from phantomdb.cluster.groups.map import PREFIX as NOTE_PREFIX
from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core._ext.storage.transactions.transaction import TransactionKeySpace
from phantomdb.core.catalog.keys import CATALOG_PREFIX, COUNTERS, ROWS_PREFIX, VERSION_KEY, after
from phantomdb.core.catalog.objects import Table
from phantomdb.core.database import Database
from phantomdb.core.errors import InvalidArgument
from phantomdb.core.options import Options
from phantomdb.core.storage.consumers import without_history
from phantomdb.core.storage.history import database_of, history_of, save
from phantomdb.core.storage.limits import FORMAT_OF_LARGE_VALUES, KV_PREFIX
from phantomdb.core.storage.sharding import rules
from phantomdb.core.storage.transactions import KeyTransaction, run
from phantomdb.core.storage.verification import verify_store
from phantomdb.core.tables.sharding_rules import has_groups, rules_of, write_rules

NOTE = b"restoring"  # its value: the restore's own random number, and the catalog's version
TOKEN_BYTES = 16
PART_BYTES = 2 << 20
ROW_BYTES = 100  # what a row counts in a part besides its key and value
TIMEOUT_S = 60.0
Pair = tuple[bytes, bytes]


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
                with Database(path, Options(read_only=True, block_cache_bytes=8 << 20)) as backup:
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
        if backup.store.format >= FORMAT_OF_LARGE_VALUES > database.store.allowed_format():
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

        for part in _parts(KeySpace(backup.store.engine, ROWS_PREFIX).scan()):
            write(ROWS_PREFIX, part)
        last_keys: list[Pair] = []  # no catalog hides db.kv, so as much as possible of it waits for the last commit
        for part in _parts(KeySpace(backup.store.engine, KV_PREFIX).scan()):
            if last_keys:
                write(KV_PREFIX, last_keys)
            last_keys = part
        database.store.share_options(backup.store.stored.known)
        save(database.store, replace(history_of(database.store), database=database_of(backup.store)))
        commit(partial(_end, backup, note, last_keys))


def _begin(backup: Database, allowed_format: int, transaction: KeyTransaction) -> bytes:
    space = partial(TransactionKeySpace, transaction.core)
    catalog, notes, rule_rows = transaction.kv, space(NOTE_PREFIX), space(rules.PREFIX)
    version, note = catalog.get(VERSION_KEY) or b"", notes.get(NOTE)
    if note is not None and note[TOKEN_BYTES:] == version:
        space(ROWS_PREFIX).delete_range()
        space(KV_PREFIX).delete_range()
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
    notes.put(NOTE, note := os.urandom(TOKEN_BYTES) + version)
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


def _end(backup: Database, note: bytes, last_keys: list[Pair], transaction: KeyTransaction) -> None:
    _write(note, KV_PREFIX, last_keys, transaction)
    transaction.kv.delete_range()
    transaction.kv.write([without_history(*row) for row in KeySpace(backup.store.engine, CATALOG_PREFIX).scan()])
    TransactionKeySpace(transaction.core, NOTE_PREFIX).delete(NOTE)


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
