"""Computes window functions over buffered rows. core/functions/windows.py describes the arguments of the functions."""

from collections.abc import Iterable, Iterator, Sequence
from typing import TypeAlias

_Row: TypeAlias = tuple[object, ...]
_Frames: TypeAlias = Sequence[Sequence[int]]

def windowed(
    functions: Iterable[object], is_sorted: bool, rows: Sequence[tuple[_Row, _Row]], is_all: bool
) -> Iterator[tuple[_Row, _Row]]:
    """`compute` of WindowRows. `functions`: WindowFunctions. `is_sorted`: the rows are in the order of all of them."""

def rank(rows: Sequence[_Row], groups: Sequence[int], frames: _Frames) -> Iterator[int]: ...
def dense_rank(rows: Sequence[_Row], groups: Sequence[int], frames: _Frames) -> Iterator[int]: ...
def shifted(sign: int, rows: Sequence[_Row], groups: Sequence[int], frames: _Frames) -> Iterator[object]:
    """lag() for the sign -1, lead() for 1."""

def edge_value(is_last: bool, rows: Sequence[_Row], groups: Sequence[int], frames: _Frames) -> Iterator[object]:
    """first_value() or last_value()."""
