"""Sets of ordered values as sorted lists of spans. A range is a list of at most one span, a multirange of any number.

    [1,5)      ((FINITE, 1, AT), (FINITE, 5, BEFORE))
    (1,)       ((FINITE, 1, AFTER), HIGHEST)

A bound is a place on the line of values: at a value, just before it, or just after it. Bounds are tuples that Python
compares, lower and upper ones alike, and a span contains both of its bounds. In a list, spans neither overlap nor
touch. Spans of a discrete type are always `[a,b)`, so the functions here need not know about discrete types.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from operator import itemgetter
from typing import Any

Bound = tuple[int, Any, int]  # (FINITE, value, side), LOWEST or HIGHEST
Span = tuple[Bound, Bound]
Spans = Sequence[Span]

BEFORE, AT, AFTER = -1, 0, 1
FINITE = 0
LOWEST: Bound = (-1, 0, AFTER)
HIGHEST: Bound = (1, 0, BEFORE)

_upper = itemgetter(1)


def point(value: object) -> Spans:
    """Returns the set of one value."""
    return [((FINITE, value, AT), (FINITE, value, AT))]


def _moved(bound: Bound, step: int) -> Bound:
    """The next place after an upper bound (1), or the last place before a lower bound (-1)."""
    return bound[0], bound[1], bound[2] + step


def hull(spans: Spans) -> Spans:
    """Returns the one span from the first value to the last."""
    return [(spans[0][0], spans[-1][1])] if spans else []


# -------------------------------------------------------------------- predicates


def overlaps(one: Spans, other: Spans) -> bool:
    if len(one) == 1 == len(other):
        return one[0][0] <= other[0][1] and other[0][0] <= one[0][1]
    if len(one) < len(other):
        one, other = other, one
    for lower, upper in other:
        at = bisect_left(one, lower, key=_upper)
        if at < len(one) and one[at][0] <= upper:
            return True
    return False


def contains(outer: Spans, inner: Spans) -> bool:
    if len(outer) == 1 == len(inner):
        return outer[0][0] <= inner[0][0] and inner[0][1] <= outer[0][1]
    for lower, upper in inner:
        at = bisect_left(outer, upper, key=_upper)
        if at == len(outer) or outer[at][0] > lower:
            return False
    return True


def is_contained(inner: Spans, outer: Spans) -> bool:
    return contains(outer, inner)


# An empty set has no position, so these are false for it.


def is_before(one: Spans, other: Spans) -> bool:
    return bool(one and other) and one[-1][1] < other[0][0]


def is_after(one: Spans, other: Spans) -> bool:
    return is_before(other, one)


def ends_no_later(one: Spans, other: Spans) -> bool:
    return bool(one and other) and one[-1][1] <= other[-1][1]


def begins_no_earlier(one: Spans, other: Spans) -> bool:
    return bool(one and other) and one[0][0] >= other[0][0]


def is_adjacent(one: Spans, other: Spans) -> bool:
    """Whether one set ends where the other begins. Gaps inside a multirange do not count."""
    return bool(one and other) and (_moved(one[-1][1], 1) == other[0][0] or _moved(other[-1][1], 1) == one[0][0])


# -------------------------------------------------------------------- operations


def merged(spans: Iterable[Span]) -> list[Span]:
    """Returns the union of any spans, as a list in order."""
    result: list[Span] = []
    for lower, upper in sorted(spans):
        if result and lower <= _moved(result[-1][1], 1):
            result[-1] = result[-1][0], max(upper, result[-1][1])
        else:
            result.append((lower, upper))
    return result


def union(one: Spans, other: Spans) -> list[Span]:
    return merged([*one, *other])


def intersection(one: Spans, other: Spans) -> list[Span]:
    result: list[Span] = []
    for lower, upper in one:
        at = bisect_left(other, lower, key=_upper)
        while at < len(other) and other[at][0] <= upper:
            result.append((max(lower, other[at][0]), min(upper, other[at][1])))
            at += 1
    return result


def difference(one: Spans, other: Spans) -> list[Span]:
    return intersection(one, _complement(other))


def _complement(spans: Spans) -> list[Span]:
    lowers = [LOWEST, *[_moved(upper, 1) for _, upper in spans]]
    uppers = [*[_moved(lower, -1) for lower, _ in spans], HIGHEST]
    gaps = zip(lowers, uppers, strict=True)
    return [(lower, upper) for lower, upper in gaps if lower[0] != HIGHEST[0] and upper[0] != LOWEST[0]]
