"""Counts the memory that a request holds, where it is allocated. Use it through query/support/budgets.py."""

class Budget:
    """The memory that one request may hold at a time. Once a budget is spent, it stays so."""

    def __init__(self, limit_bytes: int) -> None: ...
    @property
    def limit_bytes(self) -> int: ...
    @property
    def used_bytes(self) -> int: ...
    @property
    def is_spent(self) -> bool: ...
    def interrupt(self, thread_id: int, error: type[BaseException]) -> None:
        """Raises `error` in that thread, as Ctrl-C would, if the thread is charged to this budget just now, and is
        not in code that takes locks, such as that of logging."""

class charged_to:  # noqa: N801 - named as in contextlib
    """Charges the calling thread's allocations to `budget` inside a `with` block. None: to nobody, for work that must
    not fail halfway, or whose result all requests share."""

    def __init__(self, budget: Budget | None) -> None: ...
    def __enter__(self) -> None: ...
    def __exit__(self, kind: object, error: object, traceback: object) -> None: ...

def current_budget() -> Budget | None:
    """The budget to which the calling thread is charged."""

def is_spent() -> bool:
    """Whether the calling thread has a budget that is spent."""

def wraps_allocators() -> bool:
    """Whether Python's allocators count for budgets, as they do from the first budget of the process on."""

def require_room(size: int) -> None:
    """Raises MemoryError, and spends the thread's budget, unless that has so many bytes left."""

def require_room_to_encode(value: object) -> None:
    """require_room() for the least that JSON or BSON takes. That can be far more than the value itself, which may hold
    the same text or list many times."""
