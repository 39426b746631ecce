"""What each pass and each transaction asks of a leader's term."""

from collections.abc import Callable, Mapping

from phantomdb.cluster._ext.tasks import Future
from phantomdb.cluster.leader import Leader
from phantomdb.cluster.transactions.host import Replica
from phantomdb.core.storage.sharding.participant import Participant

class LeadershipFields:
    """The base of Leadership, which sets the fields."""

    replica: Replica
    ready: Future[Participant]  # any thread may use it once it is done
    _leader: Leader | None
    _now: Callable[[], float]
    _visible: int  # the replica's, at the last turn

    @property
    def is_over(self) -> bool: ...
    @property
    def has_lease(self) -> bool:
        """Whether the participant is ready, and no other replica leads. Any thread may read this."""

def has_news(leaderships: Mapping[int, LeadershipFields], replicas: Mapping[int, Replica]) -> bool:
    """Returns whether a term has begun or ended, or has committed entries since its last turn. Both arguments are
    dictionaries by group."""
