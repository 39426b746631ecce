"""What the transactions of its own node ask of a participant."""

from phantomdb.core._ext.sharding.leading import LeadingEngine
from phantomdb.core._ext.sharding.placer import SmallCommit
from phantomdb.core._ext.storage.engine import Engine
from phantomdb.core._ext.storage.replicas.replication import Replica

class ParticipantFields:
    """The base of Participant, which implements the private method."""

    hash_slots: int  # a bit for each hash slot that the group has
    _leading: LeadingEngine
    _replica: Replica | None  # local reads need its lease

    def __init__(self, leading: LeadingEngine, replica: Replica | None, hash_slots: int) -> None: ...
    def commit_small(self, commit: SmallCommit, root: Engine) -> int:
        """Commits a transaction of this node that is prepared nowhere. It does not block, and does not wake the loop of
        consensus, which is its only caller. The transaction's intents last as after commit()."""
    def _require_hash_slots(self, hash_slots: int) -> None: ...
