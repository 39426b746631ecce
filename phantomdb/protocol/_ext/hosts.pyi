"""What the host of a plug-in does for each request."""

from collections.abc import Callable
from typing import TypeVar

from phantomdb.core._ext.storage.replicas.replication import Replica
from phantomdb.core._ext.storage.transactions.transaction import TransactionCore
from phantomdb.core.errors import PhantomError
from phantomdb.core.frontends.interfaces import Conversation, RequestKind
from phantomdb.core.query.sessions.session import Session
from phantomdb.core.storage.term import Term
from phantomdb.core.support.cancellation import Cancellation
from phantomdb.server.admission.authentication import Authenticator
from phantomdb.server.admission.client import Client
from phantomdb.server.node.hosting import NodeHost

_T = TypeVar("_T")

AT_ONCE_WRITES_MAX: int
"""Of a transaction that the loop ends."""

class HostFields:
    """The base of NodeHost."""

    ending: PhantomError | None
    _keys: Authenticator
    _generation: int  # of the keys when the caller was last known
    _replica: Replica | None
    _has_leases: Callable[[Term | None, bool, bool], bool] | None  # FollowerLeases.hold()
    _session: Session | None
    _term: Term | None
    _has_term: bool  # False: the term of its last request is over
    _client: Client
    _running: Cancellation | None
    # It is in there while a request runs in its term. One that still waits to be let in can run in the next.
    _working: set[object]
    # A cancellation also counts before and between the runs of one request, as in a batch or after a brief wait.
    _has_request: bool
    _is_cancelled: bool
    def may_answer_at_once(self, has_grant: bool = False) -> bool:
        """Whether the caller's key is as it was at its last request, and this node has all commits that a statement
        can read without asking another node. `has_grant`: a timestamp grant was asked for after the request came, and
        is here."""
    def run(self, route: str, work: Callable[[], _T], kind: RequestKind = "statement") -> _T: ...
    def note_request(self, has_request: bool) -> None:
        """Called when a request begins or goes on, and when it has been answered."""
    def begin(self, start: Callable[[], object] | None = None) -> None: ...
    def _ending_core(self) -> TransactionCore | None:
        """Returns the core of the open transaction, if the loop's thread may end that transaction."""
    def rollback(self) -> bool: ...
    def _end_transaction(self) -> None:
        """Undoes what is not committed, and releases the locks."""
    def after_call(self) -> None:
        """Called when a conversation has answered: a transaction may have ended outside of run()."""

class HostedConversation:
    """A Conversation of a WirePeer for a plug-in that knows its messages, and runs its requests through a Host."""

    is_open: bool
    refusal: Callable[..., bytes]
    interrupt: Callable[[], None]
    answer_at_once: Callable[..., bytes | None]
    def __init__(self, host: NodeHost, own: Conversation) -> None: ...
    @property
    def has_more(self) -> bool: ...
    @property
    def pending_bytes(self) -> int: ...
    def receive(self, data: bytes) -> bytes: ...
    def close(self) -> None: ...
