"""Marks the run of a statement as inline, which is in a thread that others wait for, and limits what it may cost."""

from collections.abc import Callable
from typing import Protocol, TypeVar, TypeVarTuple

_Taken = TypeVar("_Taken")
_Result = TypeVar("_Result")
_Arguments = TypeVarTuple("_Arguments")

INLINE_LENGTH_MAX: int  # characters, bytes and elements of one value

class _Lender(Protocol[_Taken]):
    def take_back(self, taken: list[_Taken], /) -> object: ...

def limited(function: Callable[[*_Arguments], _Result], *arguments: *_Arguments) -> _Result:
    """Calls `function` inline. Expressions and aggregates raise WouldBlock at a long value, or when time is over."""

def revocably(
    sequences: _Lender[_Taken], function: Callable[[*_Arguments], _Result], *arguments: *_Arguments
) -> _Result:
    """limited(), but if `function` raises or returns None, the values in its journal() go back to their sequences."""

def journal() -> list[object] | None:
    """The list to which a run of revocably() adds the values that it takes; None outside of one."""

def is_inline() -> bool: ...
def require_thread() -> int:
    """Raises WouldBlock in an inline run. Code calls it before it waits, before an effect that cannot be undone, and
    before work that the lengths of its arguments do not bound."""
