"""What an engine knows of sharded tables, for core/storage/sharding/."""

from typing import Final

from phantomdb.core._ext.storage.engine import Engine
from phantomdb.core.storage.sharding.routing import Routing

TIMESTAMP_RANGE: Final[int]
"""The timestamps that a grant reserves after its own: 64 microseconds."""
STATUSES: Final[dict[str, int]]
"""The statuses that only a participant raises."""

def set_routing(engine: Engine, routing: Routing) -> None:
    """Sets the engine's routing; there is no way back."""

def set_rules(engine: Engine, keys: list[bytes], changes: int | None = None) -> None:
    """Tells the engine the keys of all rules. With `changes` from rules_state(), it forgets all others, unless a rule
    has changed since."""

def rules_state(engine: Engine) -> tuple[int, int]:
    """(a timestamp since which no rule has changed, a number that grows with each change)"""

def may_be_ruled(engine: Engine, number: int) -> bool:
    """False if the table or index with this id has never had a rule."""

def leads(engine: Engine) -> bool:
    """Whether the engine takes commits: it leads, or is not replicated."""

def newest_snapshot(engine: Engine) -> int:
    """No snapshot that this engine has given out is newer."""

def oldest_snapshot(engine: Engine) -> int:
    """The oldest snapshot that is open in this engine; 0: none is."""

def keep_versions(engine: Engine, timestamp: int) -> None:
    """Makes compactions keep what snapshots from `timestamp` on need, as far as it is still there; 0: no longer."""

def set_epoch(engine: Engine, epoch_ns: int) -> None:
    """Makes the engine stamp its commits by the monotonic clock plus this, whatever the machine's time of day is."""

def conflict_holder() -> int:
    """The holder of the conflict that this thread's commit has just met; 0: none."""

def note_conflict(message: str, holder: int) -> None:
    """Sets the message and the holder (0: none) of the conflict that this thread's commit is about to raise."""
