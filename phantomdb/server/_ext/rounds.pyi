"""A round of a server's loop: it waits for events, and passes each to its peer."""

from collections.abc import Callable

from phantomdb.core.support.events import Poller
from phantomdb.server.interpreter import SwitchInterval
from phantomdb.server.node.across_nodes import AcrossNodes
from phantomdb.server.node.brief_waits import BriefWaits
from phantomdb.server.node.changes import Changes

EAGER_S: float
"""For how long the loop asks again before it sleeps."""
PASSED_MAX: int
"""The most rounds in a row in which it does not."""

class EagerPoll:
    """It asks again only while the other threads are idle, since a busy one needs the processor."""

    def __init__(self, poller: Poller, is_idle: Callable[[], bool]) -> None: ...
    def poll(self, timeout_s: float | None) -> list[tuple[int, int]]:
        """As Poller.poll()."""

class Rounds:
    """A base of NodeServer, which has `_peers`, `_expire()` and `_take_event()`."""

    changes: Changes
    brief_waits: BriefWaits
    across_nodes: AcrossNodes | None
    _eager_poll: EagerPoll | None
    _keys_may_differ: Callable[[], bool]
    _switch_interval: SwitchInterval
    def _round(self, timeout_s: float | None) -> None: ...
