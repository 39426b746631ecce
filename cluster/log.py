"""The log interface that consensus needs. The engine's own log and the simulator's implement it.

    mark 7, term 1         mark 40, term 3                    mark 61, term 3
    | members {1,2,3} | entry 8 | entry 12 | members {1,2,3} | entry 44 | members {1,2,4} | entry 70 | ...
    +---------------- section --------------+--------- section ----------+-------- section -------------

**An index is a commit's timestamp**: it grows from entry to entry, but with gaps, so it cannot be used for counting.
"Committed up to" is then the timestamp below which readers see everything, and a checkpoint at a timestamp is a
snapshot at an index.

**A mark begins a section.** It is a control entry with a term and the members of the group. Each leader's first entry
is a mark, and so is each change of members. All entries up to the next mark are data and have the term of their mark.
So a few sections in memory give the term of every entry, and a cut that removes a mark also undoes its change of
members.

**Writing and syncing are separate.** Every call below takes effect at once, for reading and sending, and does not wait
for the disk. A write is durable when `synced` has reached the value that `written` had after it. Both only grow, even
across a cut: a sync that began before a cut says nothing about later writes.
"""

from __future__ import annotations

from typing import Protocol

from msgspec import Struct

from phantomdb.cluster.members import Members


class LogFull(Exception):
    """There is no room. Nothing was written, and the same call may succeed later."""


class State(Struct, frozen=True, array_like=True):
    """What a replica must persist besides its entries."""

    term: int = 0
    vote: int = 0  # whom it voted for in that term; 0: nobody
    # (term, index) of the newest entry that it may have acknowledged before its log went back. No log that ends earlier
    # gets its vote, not even its own.
    vote_floor: tuple[int, int] = (0, 0)


class Section(Struct, array_like=True):
    """A mark and the data entries after it."""

    index: int  # of the mark
    term: int
    members: Members
    last: int  # index of the section's last entry: the mark itself when no data follows


class Log(Protocol):
    """A replica's log. Consensus calls it from one thread. Other threads only append the leader's own commits, between
    `lead` and `follow`."""

    # Entries after `start` can be read. Entries up to it are committed and in tables, or came with a snapshot.
    @property
    def start(self) -> int: ...

    # The newest entry. It grows by itself while this replica leads and commits.
    @property
    def last(self) -> int: ...

    # Total bytes written, including marks, cuts and states; every write increases it.
    @property
    def written(self) -> int: ...

    # The value of `written` when the last successful sync began.
    @property
    def synced(self) -> int: ...

    def state(self) -> State: ...

    def sections(self) -> list[Section]:
        """Return the sections up to `last`, oldest first; the caller may change them. Read when a replica starts and
        after a snapshot.

        The first section covers `start`, though its mark and part of its entries may be gone. In a log that never had
        an entry it is Section(0, 0, Members(), 0)."""

    def save(self, state: State) -> None:
        """Save the term and the vote. Never raises LogFull: space for the state is reserved."""

    def lead(self, term: int, members: Members) -> tuple[int, int]:
        """Append a mark at an index that the log chooses. From now on this replica's commits become entries after it. A
        change of members calls this too, in the middle of a term and of commits. Return the index of the entry before
        the mark, and the mark's own. May raise LogFull."""

    def follow(self) -> None:
        """Stop appending this replica's own commits: once this returns, `last` no longer grows by itself."""

    def cut(self, after: int) -> None:
        """Remove all entries after this one, which were never committed. `start` <= after < `last`. May raise LogFull,
        because the log needs room to continue."""

    def append_mark(self, section: Section) -> None:
        """Append another leader's mark, ignoring `section.last`. May raise LogFull."""

    def append(self, data: bytes, after: int) -> None:
        """Append entries that read() returned on another replica, without those up to `after`, which are here
        already. May raise LogFull; then it has appended none of them."""

    def read(self, after: int, until: int, bytes_max: int) -> tuple[bytes, int] | None:
        """Return data entries in (after, until], and the index of the last of them: as many as `bytes_max` allows, but
        at least one. Return None if the log no longer has them. The caller ensures that no mark lies in the range."""
