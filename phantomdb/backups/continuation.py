"""Whether a store may write to a place, and where it goes on there.

The ids say whose the place is. They cannot show that a folder was put back from an older copy of itself, and files of
version 1 have no ids. So the store must also account for the newest commit in the place.
"""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING, NamedTuple

from msgspec.structs import replace

from phantomdb.backups.archive import UNNAMED, Archive
from phantomdb.backups.contents import Contents
from phantomdb.backups.files import CHANGES, Changes, File, Owner, Part, read, read_label
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import CorruptionError, FeedLost, FileAlreadyExists, SnapshotTooOld
from phantomdb.core.storage.commits import Commits, snapshot_of
from phantomdb.core.storage.history import History, branch, history_of
from phantomdb.core.storage.timestamps import LOGICAL_BITS
from phantomdb.query.catalog.keys import CATALOG_PREFIX
from phantomdb.query.memory.commits import spilling_batch

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store

SAMPLE_PAIRS = 200


class Admission(NamedTuple):
    history: History
    owners: list[Owner]  # for the writer's claim; the last is `history`


def admit(store: Store, archive: Archive) -> Admission:
    """Returns the history under which the store writes to the place, and the owners for its claim. Raises
    FileAlreadyExists if the place belongs to another history."""
    history = history_of(store)
    own = archive.histories.get(history.id, Owner(history.id))
    named = {*archive.histories} - {UNNAMED}
    is_another_owner = archive.owners[-1] != history.id if archive.owners else bool(named - {history.id})
    if is_another_owner or archive.is_disputed:
        raise _refusal(archive, history, "has the backups of another database, or of another copy of this one")
    # Files of version 1 are from before an upgrade, or from a leader that is not upgraded yet.
    if UNNAMED in archive.histories and UNNAMED not in archive.owners:
        is_older = archive.newest_timestamp(UNNAMED) < (archive.newest_timestamp(history.id) if own.series else 0)
        if not is_older and _accounts_for(store, history, archive, archive.contents(UNNAMED)):
            own = replace(own, series=(*own.series, *archive.histories[UNNAMED].series))
        elif history.id not in archive.histories:
            raise _refusal(archive, history, "has backups of an earlier release, which may be another database's")
    contents = Contents(archive.sizes, own.series)
    if not _accounts_for(store, history, archive, contents):
        raise _refusal(archive, branch(store, history), "has commits that this database lacks, so it is an older copy")
    present = {file.series for file in (*contents.files, *contents.unfinished.values())}
    reached = archive.newest_timestamp(history.id) if history.id in archive.histories else 0
    own = Owner(history.id, history.database, tuple(sorted(present)), reached, store.api_keys())
    return Admission(history, [*(archive.histories[name] for name in archive.owners[:-1]), own])


def _refusal(archive: Archive, history: History, reason: str) -> FileAlreadyExists:
    return FileAlreadyExists(
        f"{archive.place.name} {reason}. Nothing is written there: choose another destination, or, if this database "
        f"is to succeed the other one, run `phantomdb backups assign DESTINATION {history.id}`"
    )


def commits_after(store: Store, history: History, series: str, position: int) -> Commits | None:
    """The commits with which the store continues a series. None: the store no longer has all of them."""
    if history.uploaded.get(series) != position and not _has_commit(store, position):
        return None
    try:
        return Commits(store, position, new_batch=spilling_batch)
    except (FeedLost, SnapshotTooOld):
        return None


def _accounts_for(store: Store, history: History, archive: Archive, contents: Contents) -> bool:
    """Whether the newest commit in `contents` was made in this store."""
    newest = contents.newest
    if newest is None or newest.last_commit <= history.uploaded.get(newest.series, -1):
        return True
    if newest.last_commit < history.began:
        return False
    has_commit = _has_commit(store, newest.last_commit)
    if has_commit or newest.last_commit >> LOGICAL_BITS == 0:  # the latter: of a database that had no commit yet
        return True
    if has_commit is False and newest.kind == CHANGES:  # a base may stand at a commit outside what backups hold
        return False
    if store.replica is not None and newest.series in history.uploaded:  # a cluster notes only where a writer starts
        return True
    if history.began or newest.last_commit > store.now():
        return False
    try:
        return read_label(archive.place, newest) is None and _has_same_rows(store, archive, contents, newest)
    except CorruptionError:
        return False


def _has_commit(store: Store, timestamp: int) -> bool | None:
    """Returns whether the store has a commit at this timestamp, or None if it does not remember that far back. No other
    history has a commit in the same microsecond."""
    with snapshot_of(store) as now:
        if timestamp >> LOGICAL_BITS == 0:  # every database begins so
            return None
        if timestamp >= now.timestamp:
            return timestamp == now.timestamp
        try:
            with closing(Commits(store, timestamp - 1, new_batch=spilling_batch)) as commits:
                return any(True for _ in commits.until(timestamp))
        except (FeedLost, SnapshotTooOld):
            return None


def _has_same_rows(store: Store, archive: Archive, contents: Contents, newest: File) -> bool:
    """The last resort for files of version 1: the store has most of what the newest changes wrote, or most of the end
    of the newest base. Definitions count only if there are no rows, since many databases have the same."""
    samples: list[dict[tuple[int, bytes], bytes | None]] = []
    if newest.kind == CHANGES:
        commits = read(archive.place, newest, Changes)[1].commits
        spaces = (space for _, of_commit in commits for space in of_commit)
        samples.append({(prefix, key): value for prefix, writes in spaces for key, value, _ in writes})
    for file in contents.parts(contents.bases[-1])[-1:] if contents.bases else ():
        part = read(archive.place, file, Part)[1]
        samples.append({(part.prefix, key): value for key, value in part.pairs})
    has_rows = any(value and prefix != CATALOG_PREFIX for sample in samples for (prefix, _), value in sample.items())
    for sample in samples:
        pairs = [(at, value) for at, value in sample.items() if value and (at[0] != CATALOG_PREFIX or not has_rows)]
        same = [KeySpace(store.engine, prefix).get(key) == value for (prefix, key), value in pairs[-SAMPLE_PAIRS:]]
        if 2 * sum(same) > len(same):
            return True
    return not samples
