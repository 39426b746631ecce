"""What a node needs of the server around it. phantomdb/server/cluster/ implements it, and so does the simulator."""

from __future__ import annotations

from typing import Protocol

from phantomdb.cluster.identity import Identity

Side = tuple[int, bytes, bytes]  # of an exchange of gossip: a node's number, its locations and its condition
Open = tuple[int, float]  # a session's number, and when its transaction or statement began


class Server(Protocol):
    """Only fail() is called in the node's loop; the other methods may block."""

    reserve_bytes: int  # the free space that the node should have
    app_version: str  # empty if it has no App

    def exchange(self, address: str, own: Side, was_member: bool) -> Side:
        """Have the node at this address call Gossip.answer(). `was_member`: another node has taken this one for a
        member since its start. Raises PhantomError, OSError or ValueError."""

    def save(self, identity: Identity) -> None: ...

    def client_keys(self) -> tuple[int, bytes]:
        """Return when the clients' keys were changed, and their file."""

    def adopt_client_keys(self, node: int, changed_ns: int, data: bytes) -> None:
        """Take another node's keys if they are newer."""

    def open_work(self) -> list[Open]:
        """Return the clients' transactions, and their statements outside of one."""

    def fail(self, error: BaseException) -> None:
        """End the server."""

    def fail_as_outdated(self, other: str) -> None:
        """End the server for good, since the node at that address has commits that this one has lost."""
