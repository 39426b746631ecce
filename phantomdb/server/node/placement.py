"""Whether a client's calls may run at this node, and the term with which its session ends.

hello has                  a follower
"unreachable": [...]       keeps the client if tables are sharded, or if its leader is among these addresses
"read": "nearest"          keeps it, and goes on answering when the leader changes, unless the session holds a lock
neither                    sends it to the leader
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.core.errors import InvalidArgument, NotLeader

if TYPE_CHECKING:
    from phantomdb.core.storage.term import Term
    from phantomdb.protocol.calls import Greeting
    from phantomdb.server.cluster.view import Host


class Placement:
    """Decides whether this node may serve one connection. `ended` is called when the connection's term is over, unless
    that was a follower's and `stays` says that the session goes on here in the next."""

    def __init__(self, host: Host | None, ended: Callable[[], object], stays: Callable[[Term], bool]) -> None:
        self._host, self._ended, self._stays = host, ended, stays
        self._reads_anywhere, self._max_staleness_s = False, 0.0
        self._unreachable: list[str] | None = None
        self._term: Term | None = None  # of the last call
        self._forget_term: Callable[[], object] | None = None  # set once the session is bound to a term
        self.bound_term: Term | None = None
        self._has_ended = False
        self.is_loose = False  # the last call had a term, and the session outlives it
        self._changes_told = -1  # see has_new_routes()

    def greet(self, greeting: Greeting) -> None:
        try:
            self._max_staleness_s = float(greeting.get("max_staleness_s") or 0)
        except ValueError:
            raise InvalidArgument('hello: "max_staleness_s" is a number') from None
        self._reads_anywhere, self._unreachable = greeting.get("read") == "nearest", greeting.get("unreachable")

    @property
    def may_write(self) -> bool:
        """Whether a commit can succeed here, as of the last call."""
        return self._term is not None or not self._reads_anywhere

    @property
    def is_only_at_leaders(self) -> bool:
        """Whether each of the client's connections commits at a leader and in its log, so that no fence is needed."""
        member = None if self._host is None else self._host.member
        return not self._reads_anywhere and self._unreachable is None and (member is None or not member.is_sharded)

    def require(self, *, in_transaction: bool = False) -> None:
        """Called before each call. Raises NotLeader."""
        host, unreachable = self._host, self._unreachable
        if host is None or (member := host.member) is None:
            if host is not None:
                host.require()
            return
        bound = self.bound_term
        is_bound = bound is not None
        term = self._term = host.require(
            reads_anywhere=self._reads_anywhere,
            max_staleness_s=self._max_staleness_s,
            needs_leader=not is_bound and (unreachable is None or not member.keeps(unreachable)),
            in_transaction=in_transaction,
            defers_grant=in_transaction and is_bound,
        )
        if bound is not None:
            if bound.is_over:
                self._leave(bound)
            return
        if term is None:
            return
        if term.is_remote and self._reads_anywhere:
            self.is_loose = True
        elif term.is_remote and not member.keeps(unreachable or ()):  # another leader was elected meanwhile
            raise member.elsewhere()
        else:
            self.bind()

    def _leave(self, over: Term) -> None:
        """Moves the session to the term of its last call. Raises NotLeader if it has had to end."""
        if self._term is None or not self._note_end_of(over):
            raise NotLeader
        self.bind()

    def _note_end_of(self, term: Term) -> bool:
        """Returns whether the session goes on."""
        if not (term.is_remote and self._stays(term)):
            self._has_ended = True
            self._ended()
        return not self._has_ended

    def has_new_routes(self) -> bool:
        """Whether tables are sharded, and this node leads other groups than at the last call of this method."""
        member = None if self._host is None else self._host.member
        if member is None or not member.is_sharded or member.leadership_changes == self._changes_told:
            return False
        self._changes_told = member.leadership_changes
        return True

    def bind(self) -> None:
        """Ties the session to the term of its last call."""
        if self._term is not None:
            self.bound_term, self.is_loose = self._term, False
            self._forget_term = self._term.watch(partial(self._note_end_of, self._term))

    def close(self) -> None:
        if self._forget_term is not None:
            self._forget_term()
