"""The turn of a statement, and what counts the running ones."""

from collections.abc import Callable

def readers_part(limit: int) -> int:
    """Three quarters, and at least one."""

class Capacity:
    """Counts the places in use; its owner locks. `limit` None: only readers have one, `readers_max`.

    A part is kept for writers. If the limit is 1, a reader and a writer may therefore have a place each."""

    limit: int | None
    readers: int
    writers: int
    def __init__(self, limit: int | None, readers_max: int | None = None) -> None: ...
    def __len__(self) -> int: ...
    @property
    def has_limit(self) -> bool: ...
    def has_room(self, is_reader: bool) -> bool: ...
    def add(self, is_reader: bool, count: int = 1) -> None: ...

class SwitchInterval:
    """Sets how long a thread that computes may keep the GIL from a thread that waits for it. Thread-safe.

    A short request waits that long each time that it returns from a system call, so with Python's 5 ms one slow
    statement makes all others ten times slower. But each switch costs wake-ups and the processor's caches: statements
    of a millisecond take a third longer if they are interrupted five times. So the interval is short only while a
    statement is slow. It grows with the number of running statements, which keeps the rate of wake-ups constant.
    """

    is_managed: bool
    has_consensus: bool  # whose loop holds up other nodes, and so always gets the short interval
    is_long: bool  # while statements run; then whoever takes a request calls look()
    def __init__(self) -> None: ...
    def look(self) -> None:
        """Shortens the interval if a statement has become slow."""

class TurnsFields:
    """The base of Turns, whose `_enqueue()`, `_queue_of()` and `_take_next()` it calls under its mutex."""

    _running: Capacity
    _running_of: dict[str | None, int]  # by user
    blocked: int
    waiting: int
    def __init__(self, capacity: Capacity, interval: SwitchInterval) -> None: ...

class Turn:
    """The turn of one request. Any thread may call its methods."""

    is_reader: bool
    may_hold_locks: bool
    user: str | None
    def __init__(self, turns: TurnsFields, is_reader: bool, user: str | None = None) -> None: ...
    def try_start(self) -> bool:
        """Whether there was room, so that it runs."""
    def start(self, on_start: Callable[[], object], queue_max: int | None, may_hold_locks: bool) -> bool:
        """Starts the turn and returns True, or queues it and returns False; `on_start`, which must not block, is then
        called later. Raises Overloaded if `queue_max` requests wait already; readers that wait do not count against a
        writer."""
    def set_blocked(self, is_blocked: bool) -> None:
        """Notes whether the request's thread waits. This is the callback core.stopping.thread.on_wait."""
    def end(self) -> None:
        """Gives up its place, in the queue too. It may be called more than once."""
