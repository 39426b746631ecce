"""Computes window functions over buffered rows. query/functions/windows.py describes the arguments of the functions."""

from collections.abc import Iterable, Iterator, Sequence
from typing import TypeAlias

_Row: TypeAlias = tuple[object, ...]
_Item: TypeAlias = tuple[int, _Row, _Row, _Row]
_Frames: TypeAlias = Sequence[Sequence[int]]

def windowed(functions: Iterable[object], sorted_count: int, rows: Sequence[_Item], is_all: bool) -> Iterator[_Item]:
    """`compute` of WindowRows. `functions`: WindowFunctions; the rows are in the order of the first `sorted_count`."""

def rank(rows: Sequence[_Row], groups: Sequence[int], frames: _Frames) -> Iterator[int]: ...
def dense_rank(rows: Sequence[_Row], groups: Sequence[int], frames: _Frames) -> Iterator[int]: ...
def shifted(sign: int, rows: Sequence[_Row], groups: Sequence[int], frames: _Frames) -> Iterator[object]:
    """lag() for the sign -1, lead() for 1."""

def edge_value(is_last: bool, rows: Sequence[_Row], groups: Sequence[int], frames: _Frames) -> Iterator[object]:
    """first_value() or last_value()."""
