"""What each statement asks of a node's router."""

from phantomdb.cluster.groups.manager import GroupManager
from phantomdb.cluster.groups.map import GroupMap
from phantomdb.cluster.transactions.service import Caller
from phantomdb.cluster.transactions.timestamp_grants import TimestampGrants

class RouterFields:
    """Two methods of core.storage.sharding.router.Router. The subclass implements the private ones."""

    _grants: TimestampGrants
    _groups: GroupManager

    def __init__(self, grants: TimestampGrants, groups: GroupManager, caller: Caller) -> None: ...
    def owners(self) -> bytes: ...
    def now(self) -> int: ...
    def _current_map(self) -> GroupMap: ...
    def _catch_up(self) -> None: ...
