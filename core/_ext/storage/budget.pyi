"""Counts the memory that a request holds, where it is allocated. Use it through core/support/budgets.py."""

class Budget:
    """The memory that one request may hold at a time. Once a budget is spent, it stays so."""

    def __init__(self, limit_bytes: int) -> None: ...
    @property
    def limit_bytes(self) -> int: ...
    @property
    def used_bytes(self) -> int: ...
    @property
    def is_spent(self) -> bool: ...

def charge_to(budget: Budget | None) -> None:
    """What the calling thread allocates from now on counts for `budget`, which the caller must keep alive."""

def is_spent() -> bool:
    """Whether the calling thread has a budget that is spent."""
