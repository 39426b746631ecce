"""The histories in a place, and which of them owns it.

A claim is a small file that lists the present owner and the former ones. A writer makes a new claim when it starts and
removes the older ones, and it looks for its own claim before each upload: so a writer that has been replaced stops.
S3 has no lock that pyarrow could take. Instead a claimant lists the place again after writing, and withdraws if it
sees a rival. Of two claimants at least one sees the other.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from phantomdb.backups.contents import Contents
from phantomdb.backups.files import CLAIM, PART, File, Label, Owner, encoded, file_named, read, read_label
from phantomdb.core.errors import CorruptionError, FileAlreadyExists, FileMissing, InvalidArgument, StorageError
from phantomdb.core.storage import stored_options
from phantomdb.core.storage.history import new_id
from phantomdb.core.storage.timestamps import clock_ts

if TYPE_CHECKING:
    from phantomdb.backups.places import Place

UNNAMED: Final = "version-1"  # stands for the history of files that name none, unless an owner lists their series
NO_API_KEYS: Final = b"[]\n"  # a keys.json that admits nobody
HISTORY_ID = re.compile(r"[0-9a-f]{16}", re.ASCII)


class Archive:
    """One listing of a place. `histories` has all that occur, by id. `owners` has the ids of those that the newest
    claim names, with the present owner last. Raises StorageError and NewerFormat."""

    def __init__(self, place: Place) -> None:
        self.place = place
        self.damaged_claims: list[File] = []
        lists = self._list()
        if self.claims and not lists and not self.damaged_claims:  # a server has replaced its claim meanwhile
            lists = self._list()
        self.histories = {owner.history: owner for owners in lists for owner in owners}
        self.owners = [owner.history for owner in lists[-1]] if lists else []
        self.is_disputed = len(self.histories) > len(self.owners)  # claims of another place were copied here
        self._contents: dict[str, Contents] = {}
        self._add_unlisted_series()

    def _list(self) -> list[list[Owner]]:
        """Lists the place, and returns the owners in each claim that can be read."""
        self.sizes = self.place.sizes()
        self.claims = _claims(self.sizes)
        return [owners for claim in self.claims if (owners := self._owners_in(claim))]

    def _owners_in(self, claim: File) -> list[Owner]:
        try:
            return read(self.place, claim, list[Owner])[1]
        except CorruptionError:
            self.damaged_claims.append(claim)
        except FileMissing:  # a server has started meanwhile
            pass
        return []

    def _add_unlisted_series(self) -> None:
        listed = {series for history in self.histories.values() for series in history.series}
        unlisted: dict[str, list[File]] = {}
        others = Contents({name: size for name, size in self.sizes.items() if name.partition("-")[0] not in listed})
        for file in sorted(others.files, key=lambda file: (file.kind != PART, file.end)):
            unlisted.setdefault(file.series, []).append(file)
        for series, files in unlisted.items():
            label = self._label(reversed(files))
            found = Owner(UNNAMED, series) if label is None else Owner(label.history, label.database)
            if label is not None:  # its claim is lost, and with it whether the database had keys
                found = replace(found, api_keys=NO_API_KEYS)
            known = self.histories.get(found.history, found)
            database = known.database or found.database
            self.histories[found.history] = replace(known, database=database, series=(*known.series, series))

    def _label(self, files: Iterator[File]) -> Label | None:
        for file in files:
            with suppress(CorruptionError, FileMissing):
                return read_label(self.place, file)
        return None

    def contents(self, history: str, damaged: Collection[File] = ()) -> Contents:
        if damaged:
            return Contents(self.sizes, self.histories[history].series, damaged)
        if history not in self._contents:
            self._contents[history] = Contents(self.sizes, self.histories[history].series)
        return self._contents[history]

    def newest_timestamp(self, history: str) -> int:
        """Returns the newest timestamp that any file of the history names, whether it can be restored or not; 0 if
        there is none."""
        contents = self.contents(history)
        cut_short = [file for name, file in contents.unfinished.items() if self.place.is_atomic and name == file.name]
        timestamps = [file.start if file.kind == PART else file.end for file in (*contents.files, *cut_short)]
        return max([self.histories[history].reached, *timestamps])

    def by_age(self) -> list[str]:
        """All histories, with the one that wrote last at the end."""
        return sorted(self.histories, key=self.newest_timestamp)

    def line(self) -> list[str]:
        """The histories that a restore may use unless it is told one: the last owner that has uploaded anything, and
        before it the former owners of the same database. Raises InvalidArgument if another history may be meant."""
        owners = [history for history in self.owners if self.newest_timestamp(history)]
        written = [history for history in self.by_age() if self.newest_timestamp(history)]
        if not written:
            return []
        is_certain = written[-1] in owners if self.owners else not {*written[:-1]} - {UNNAMED}
        if self.is_disputed or not is_certain:
            raise InvalidArgument(
                f"{self.place.name} has files of several timelines, so choose one with --history: "
                + "; ".join(map(self.described, written))
                + f". {self._doubt()}; `phantomdb backups assign DESTINATION TIMELINE` names the owner anew"
            )
        owners = owners or written[-1:]
        database = self.histories[owners[-1]].database
        return [history for history in owners if self.histories[history].database == database]

    def api_keys(self, history: str) -> bytes | None:
        """The newest API keys of that history's database, whichever point in time is restored."""
        database = self.histories[history].database
        line = [self.histories[one] for one in (history, *self.owners) if self.histories[one].database == database]
        return next((owner.api_keys for owner in reversed(line) if owner.api_keys is not None), None)

    def _doubt(self) -> str:
        """Why the owner is not known."""
        if self.damaged_claims:
            return f"The file that names the owner, {self.damaged_claims[-1].name}, is damaged"
        return "Files of another destination have been copied there" if self.owners else "No file names the owner"

    def described(self, history: str) -> str:
        spans = ", ".join(map(str, self.contents(history).spans())) or "nothing that can be restored"
        return f"timeline {history} of database {self.histories[history].database or 'unknown'} has {spans}"


def _claims(names: Collection[str]) -> list[File]:
    """Returns the claims among these files, oldest first."""
    files = (file for name in names if CLAIM in name and (file := file_named(name)) and file.name == name)
    return sorted(files, key=lambda claim: (claim.number, claim.end))


def claim(place: Place, owners: Sequence[Owner], replaced: Sequence[File]) -> File:
    """Makes the last of `owners` the owner, in place of the claims `replaced`. Raises FileAlreadyExists if somebody
    else has made a claim since those were listed."""
    now, before = clock_ts(), max(replaced, key=lambda old: old.number, default=None)
    label = Label(owners[-1].database, owners[-1].history, before.name if before else None, stored_options.NONE)
    own, data = encoded(File(new_id(), CLAIM, now, now, before.number + 1 if before else 0), label, owners)
    try:
        place.write(own.name, data)
        if {*_claims(place.sizes())} - {own, *replaced}:
            raise FileAlreadyExists(f"another server has claimed {place.name} at the same time")
    except StorageError:
        with suppress(StorageError):
            place.remove(own.name)
        raise
    for old in replaced:
        with suppress(StorageError):  # in a bucket that allows no removal, the former writer stops at its next listing
            place.remove(old.name)
    return own


def assign(place: Place, history: str) -> None:
    """Gives the place to a history. The former owner's backups stay, and its server stops writing."""
    if not HISTORY_ID.fullmatch(history):
        raise InvalidArgument(f"{history!r} is neither a database's folder nor a timeline's 16 hexadecimal digits")
    archive = Archive(place)
    if not archive.histories:
        raise InvalidArgument(f"there are no backups in {place.name}; the first server that writes there owns it")
    former = [*(name for name in archive.by_age() if name not in archive.owners), *archive.owners]
    owners = [archive.histories[name] for name in former if name != history]
    claim(place, [*owners, archive.histories.get(history, Owner(history))], archive.claims)
