"""What the files of one history can restore. Their names alone say so.

    series A    base ---- changes ---- changes ---- base ---- changes          commits without a gap
    series B                                                           base ---- changes

A file of changes starts at the very commit at which its predecessor ends. Two copies of a database never commit at the
same timestamp, so a chain cannot pass from one copy's commits to the other's.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from phantomdb.backups.files import BASE, CHANGES, CLAIM, PART, File, file_named
from phantomdb.core.storage.timestamps import moment_of


def shown(timestamp: int) -> str:
    """Formats a timestamp as `restore --at` takes it."""
    return f"{moment_of(timestamp):%Y-%m-%dT%H:%M:%S.%f}Z"


class Span(NamedTuple):
    """A range of timestamps, `first` to `last`, all of which can be restored."""

    first: int
    last: int

    def __str__(self) -> str:
        return f"{shown(self.first)} to {shown(self.last)}"


class Contents:
    """The bases, parts and changes in a listing; with `series`, only those of these series. No chain leads through a
    file that is known to be `damaged`."""

    def __init__(
        self, sizes: Mapping[str, int], series: Collection[str] | None = None, damaged: Collection[File] = ()
    ) -> None:
        self._damaged = damaged
        self.files: set[File] = set()
        self.unfinished: dict[str, File] = {}
        for name, size in sizes.items():
            file = file_named(name)
            if file is None or file.kind == CLAIM or (series is not None and file.series not in series):
                continue
            if (file.name, file.size) == (name, size):
                self.files.add(file)
            else:
                self.unfinished[name] = file
        self.bases = sorted((file for file in self.files if file.kind == BASE), key=lambda base: base.end)
        self.changes: dict[str, list[File]] = defaultdict(list)
        self._parts: dict[tuple[str, int, int], list[File]] = defaultdict(list)
        for file in sorted(self.files.difference(damaged)):
            if file.kind == CHANGES:
                self.changes[file.series].append(file)
            elif file.kind == PART:
                self._parts[_base_of(file)].append(file)
        self.whole_bases = [
            base
            for base in self.bases
            if base not in damaged and [part.number for part in self.parts(base)] == list(range(base.number))
        ]
        self._following: dict[File, list[File]] = {}

    def parts(self, base: File) -> list[File]:
        return self._parts[_base_of(base)]

    def size(self, base: File) -> int:
        return base.size + sum(part.size for part in self.parts(base))

    @property
    def newest(self) -> File | None:
        """The file with the latest commit."""
        return max(self.files, key=lambda file: (file.last_commit, file.end, file.kind == BASE), default=None)

    def following(self, base: File) -> list[File]:
        """The chain of changes that leads furthest from a base. There are several chains where two leaders in turn
        have uploaded the same commits, and then the first file may begin before the base."""
        if base not in self._following:
            ending_at: dict[int, File] = {}
            for file in self.changes[base.series]:
                if file.start <= base.start < file.end or file.start in ending_at:
                    ending_at.setdefault(file.end, file)
            chain, reached = [], max(ending_at, default=base.start)
            while reached > base.start:
                chain.append(ending_at[reached])
                reached = chain[-1].start
            self._following[base] = chain[::-1]
        return self._following[base]

    def reach(self, base: File) -> int:
        """The last commit that a restore from this base can have."""
        chain = self.following(base)
        return chain[-1].end if chain else base.start

    def later_bases(self, base: File) -> list[File]:
        """The bases that were taken after the chain's last commit and before any other. They tell that the state
        stayed as it was, as long as one of their files can be read."""
        reach = self.reach(base)
        later = [other for other in self.bases if (other.series, other.start) == (base.series, reach)]
        return [other for other in later if other not in self._damaged or self.parts(other)]

    def span(self, base: File) -> Span:
        return Span(base.end, max([base.end, self.reach(base), *(later.end for later in self.later_bases(base))]))

    def spans(self) -> list[Span]:
        """All that can be restored, oldest first."""
        spans: list[Span] = []
        for span in map(self.span, self.whole_bases):
            if spans and span.first <= spans[-1].last:
                spans[-1] = Span(spans[-1].first, max(spans[-1].last, span.last))
            else:
                spans.append(span)
        return spans

    def outdated(self, kept_from: int) -> Iterator[str]:
        """The files that no restore to `kept_from` or later needs. Bases come first, so that a removal that is
        interrupted leaves none without its parts."""
        if not self.whole_bases:
            return
        oldest = max((base.end for base in self.whole_bases if base.end <= kept_from), default=0)
        kept = [base for base in self.bases if base.end >= oldest]
        starts = {base.series: base.start for base in reversed(kept)}
        taken, newest = {_base_of(base) for base in kept}, self.whole_bases[-1].end
        for file in self._bases_first():
            if file.kind == CHANGES:
                is_needed = file.end > starts.get(file.series, newest)
            else:
                is_needed = _base_of(file) in taken
            if file.end < newest and not is_needed:
                yield file.name
        yield from (name for name, file in self.unfinished.items() if file.end < newest)

    def abandoned(self, running: File | None) -> Iterator[str]:
        """The parts of bases that were never finished, except those of the `running` base."""
        wanted = {_base_of(base) for base in (*self.bases, running) if base is not None}
        for name, file in (*((file.name, file) for file in self.files), *self.unfinished.items()):
            if file.kind == PART and _base_of(file) not in wanted:
                yield name

    def names(self) -> list[str]:
        """Returns the names of all files, in the order in which to remove them."""
        return [*(file.name for file in self._bases_first()), *self.unfinished]

    def _bases_first(self) -> list[File]:
        return sorted(self.files, key=lambda file: (file.kind != BASE, file))


def _base_of(file: File) -> tuple[str, int, int]:
    """What a base and its parts have in common."""
    return file.series, file.start, file.end
