"""Proves an archive: reads every file, follows every chain, and restores the newest timestamp."""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from phantomdb.backups.archive import Archive
from phantomdb.backups.contents import Contents, Span, shown
from phantomdb.backups.files import CHANGES, File, Label
from phantomdb.backups.restore import Progress, Unusable, histories_to_restore, read_of, restore
from phantomdb.core.errors import CorruptionError, SnapshotTooOld
from phantomdb.core.storage.options import Options
from phantomdb.core.support.temporary import TemporaryFolder
from phantomdb.embedded.database import Database

if TYPE_CHECKING:
    from phantomdb.backups.places import Place


class Verification(NamedTuple):
    files: int
    spans: list[Span]  # what the sound files can restore
    moment: int | None  # the one that was restored; None: the restore failed
    counts: dict[str, int]  # of Database.verify() on the restored database
    problems: list[str]


def verify(
    place: Place, history: str | None = None, scratch: str | None = None, progress: Progress | None = None
) -> Verification:
    """The database is restored into a temporary folder in `scratch`. Raises InvalidArgument and StorageError."""
    archive, report = Archive(place), progress or (lambda _what, _done, _total: None)
    histories = histories_to_restore(archive, history)
    files = [(name, file) for name in histories for file in sorted(archive.contents(name).files)]
    labels: dict[File, Label | None] = {}
    unusable: dict[File, str] = {}
    done, total = 0, sum(file.size for _, file in files)
    for name, file in files:
        report("reading", done, total)
        done += file.size
        try:
            labels[file] = read_of(archive, name, file, msgspec.Raw)[0]
        except Unusable as error:
            unusable[file] = str(error)
    listed = place.sizes()  # a server may have removed outdated files meanwhile
    problems = [fault for file, fault in unusable.items() if file.name in listed]
    problems += [f"{claim.name} is damaged" for claim in archive.damaged_claims]
    for name in histories:
        problems += _broken_links(archive.contents(name), labels, is_atomic=place.is_atomic)
    if history is None:
        strangers = {*archive.histories} - {*archive.owners, *histories}
        problems += [
            f"files of a timeline that never owned the destination: {archive.described(name)}" for name in strangers
        ]
    spans = sorted(span for name in histories for span in archive.contents(name, unusable).spans())
    try:
        moment, counts = _restored(place, histories[-1], scratch, report)
    except (CorruptionError, SnapshotTooOld) as error:
        return Verification(len(files), spans, None, {}, [*problems, str(error)])
    return Verification(len(files), spans, moment, counts, problems)


def _broken_links(contents: Contents, labels: dict[File, Label | None], *, is_atomic: bool) -> Iterator[str]:
    for name, file in contents.unfinished.items():
        if is_atomic and name == file.name:
            yield f"{name} does not have the size that its name says"
    for base in contents.bases:
        if base not in contents.whole_bases:
            yield f"the base of {shown(base.end)} has {len(contents.parts(base))} of its {base.number} parts"
    first_starts = {base.series: base.start for base in reversed(contents.bases)}
    ends = {(file.series, file.end) for file in contents.files if file.kind == CHANGES}
    for file in sorted(contents.files):
        follows_changes = file.start > first_starts.get(file.series, file.start)
        is_link = file.kind == CHANGES or file in contents.bases
        if is_link and follows_changes and (file.series, file.start) not in ends:
            label = labels.get(file) if file.kind == CHANGES else None
            missing = f"the commits up to {shown(file.start)}" if label is None else label.predecessor
            yield f"missing before {file.name}: {missing}"


def _restored(place: Place, history: str, scratch: str | None, report: Progress) -> tuple[int, dict[str, int]]:
    with TemporaryFolder(scratch) as temporary:
        folder = os.path.join(temporary, "restored")
        restored = restore(place, folder, None, lambda _what, done, total: report("restoring", done, total), history)
        with Database(folder, Options(read_only=True, temporary_folder=scratch)) as database:
            return restored.moment, database.verify(lambda _what, done, total: report("checking", done, total))
