"""Checks that a register's history is linearizable: Wing and Gong's search, with Lowe's cache of dead ends.

An operation took effect at some moment between its call and its answer. The search looks for a sequential order that
respects real time and explains every answer.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple


class Call(NamedTuple):
    """`result` is the value for a read, 1 or 0 for a swap (whether it found `expected`), and 1 for a write."""

    start: float
    end: float
    kind: str
    value: int
    expected: int
    result: int


def is_linearizable(calls: Iterable[Call], initial: int = 0) -> bool:
    """Whether some order explains the calls of one register. Every call needs an end: leave out unanswered calls that
    took no effect, and give the others the time at which their effect was first seen."""
    ordered = sorted(calls)
    count = len(ordered)
    seen: set[tuple[int, int]] = set()
    done, state = 0, initial  # a bit for each call ordered so far; the register's value
    first = 0  # all calls before it are in the order
    path: list[tuple[int, int, int, int]] = []
    candidate = 0
    while first < count:
        # Any call that began before the earliest end of the remaining calls may come next.
        position, limit, chosen = first, float("inf"), -1
        while position < count and ordered[position].start <= limit:
            if not done >> position & 1:
                call = ordered[position]
                limit = min(limit, call.end)
                if position >= candidate and _explains(call, state):
                    after = (done | 1 << position, _effect(call, state))
                    if after not in seen:
                        chosen = position
                        break
            position += 1
        if chosen >= 0:
            seen.add(after)
            path.append((done, state, first, chosen))
            done, state = after
            while first < count and done >> first & 1:
                first += 1
            candidate = first
        elif path:
            done, state, first, candidate = path.pop()
            candidate += 1
        else:
            return False
    return True


def _explains(call: Call, state: int) -> bool:
    if call.kind == "read":
        return call.result == state
    return call.kind == "write" or call.result == (state == call.expected)


def _effect(call: Call, state: int) -> int:
    return call.value if call.kind != "read" and call.result else state
