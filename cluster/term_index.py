"""The terms of a log's entries, from the few sections that it consists of."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable
from operator import attrgetter

from phantomdb.cluster.log import Section
from phantomdb.cluster.members import Members

_index = attrgetter("index")


class TermIndex:
    """Sections in the order of the log.

    Two logs that both have an entry of the same index and term have the same entries up to it: a leader never writes
    two entries of one index in its term, and a follower accepts an entry only after its predecessor in the leader's
    log. So two logs agree on a common term up to the earlier of their last entries in it, and no entry has to be
    compared.
    """

    def __init__(self, sections: list[Section]) -> None:
        if not sections:
            raise ValueError("a log has at least one section")
        self.sections = sections
        self.newest = sections[-1]

    def at(self, index: int) -> Section:
        """Return the section that contains the entry, or the oldest section if the entry is older."""
        if index >= self.newest.index:
            return self.newest
        return self.sections[max(bisect_right(self.sections, index, key=_index) - 1, 0)]

    def after(self, section: Section) -> Section | None:
        position = bisect_right(self.sections, section.index, key=_index)
        return self.sections[position] if position < len(self.sections) else None

    def members_at(self, index: int) -> Members:
        return self.at(index).members

    def has(self, index: int, term: int) -> bool:
        """Return whether this log has the entry with this index and term."""
        section = self.at(index)
        return section.term == term and section.index <= index <= section.last

    def last_of(self, term: int) -> int | None:
        """Return the last entry of a term, or None if the log has no entry of that term."""
        for section in reversed(self.sections):
            if section.term <= term:
                return section.last if section.term == term else None
        return None

    def terms(self, newest: int, count: int) -> tuple[tuple[int, int], ...]:
        """Return (term, its last entry) for at most `count` terms up to `newest`, newest first."""
        ends: dict[int, int] = {}
        for section in reversed(self.sections):
            if section.term <= newest:
                ends.setdefault(section.term, section.last)
            if len(ends) > count:
                ends.popitem()
                break
        return tuple(ends.items())

    def shared(self, terms: Iterable[tuple[int, int]]) -> int | None:
        """Find where a log that ends in these terms diverges from this log.

        Return the last entry that both logs have, or a later entry of this log from which to probe again. Return None
        if the logs diverge before this log's beginning."""
        oldest = self.newest.term + 1
        for term, last in terms:
            mine = self.last_of(term)
            if mine is not None:
                return min(mine, last)
            oldest = min(oldest, term)
        return next((section.last for section in reversed(self.sections) if section.term < oldest), None)

    def add(self, section: Section) -> None:
        if section.index <= self.newest.last or section.term < self.newest.term:
            raise ValueError("a log's indexes grow, and its terms never fall")
        self.sections.append(section)
        self.newest = section

    def cut(self, after: int) -> None:
        while self.newest.index > after and len(self.sections) > 1:
            self.sections.pop()
            self.newest = self.sections[-1]
        self.newest.last = min(self.newest.last, after)

    def drop(self, start: int) -> None:
        """Forget sections that end before the log's beginning."""
        while len(self.sections) > 1 and self.sections[1].index <= start:
            del self.sections[0]
