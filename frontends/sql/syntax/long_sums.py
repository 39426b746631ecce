"""Groups the terms of sums of hundreds of terms: without groups the tree would be deeper than Python's stack.

    a + b + c + d + e + f        (a + b) + (c + d) + (e + f)

A sum has about as many groups as each group has terms. Floats are then added in another order, which may change the
last digit of the result."""

from __future__ import annotations

import math
from bisect import bisect_left

from phantomdb.frontends.sql import _ext as sql_text

MOST_TERMS = 200  # a sum with more of them is grouped
_WITHIN = {b"+", b"-", b"*", b"/", b"%", b"^"}
_LINKS = {b".", b"::"}
# Words that no term of a sum has outside of parentheses; CASE and END are such.
_ENDS = frozenset(
    b"""
and any as asc between by desc distinct else except fetch filter for from group having ilike in intersect into is isnull
join like limit not notnull offset on or order over returning select set similar some then union using values when where
window with""".split()
)
_PLUS = ord("+")


def grouped(text: str) -> tuple[str, list[int]] | None:
    """Returns (text with parentheses around the groups, bytes of UTF-8 at which they were inserted). Returns None if it
    has no such sum."""
    if text.count("+") <= MOST_TERMS:
        return None
    data, tokens = text.encode(), sql_text.tokens(text)
    if sum([data[at] == _PLUS for _, at, _ in tokens]) <= MOST_TERMS:  # the others are in texts, such as timestamps
        return None
    inserted: list[tuple[int, bytes]] = []
    runs: list[list[tuple[int, int]]] = [[]]  # the terms of the sum at each depth, outermost first
    start, is_operand = -1, False  # of the term being read

    def end_run(stop: int) -> None:
        terms = runs[-1]
        if start >= 0:
            terms.append((start, stop))
        if len(terms) > MOST_TERMS:
            size = math.isqrt(len(terms)) + 1
            for first in range(0, len(terms), size):
                group = terms[first : first + size]
                inserted.extend(((group[0][0], b"("), (group[-1][1], b")")))
        runs[-1] = []

    starts: list[int] = []
    stop = 0
    for kind, at, after in tokens:
        token = data[at:after].lower()
        if token in (b"(", b"case"):
            starts.append(start if start >= 0 else at)
            runs.append([])
            start, is_operand = -1, False
        elif token in (b")", b"end") and starts:
            end_run(stop)
            runs.pop()
            start, is_operand = starts.pop(), True
        elif token == b"+" and is_operand:
            runs[-1].append((start, stop))
            start, is_operand = -1, False
        elif token in _WITHIN or token in _LINKS:
            start, is_operand = (at if start < 0 else start), False
        elif kind in (sql_text.NAME, sql_text.NUMBER, sql_text.PARAMETER, sql_text.TEXT) or (
            kind == sql_text.WORD and token not in _ENDS
        ):
            start, is_operand = (at if start < 0 else start), True
        else:  # a comma, a comparison, FROM: the sum ends before it
            end_run(stop)
            start, is_operand = -1, False
        stop = after
    end_run(stop)
    if not inserted:
        return None
    inserted.sort(key=lambda item: item[0])
    pieces, copied = [], 0
    for at, mark in inserted:
        pieces += [data[copied:at], mark]
        copied = at
    pieces.append(data[copied:])
    return b"".join(pieces).decode(), [at + number for number, (at, _) in enumerate(inserted)]


def put_back(tree: object, inserted: list[int]) -> None:
    """Changes the locations in a tree to those of the text without the parentheses."""
    waiting = [tree]
    while waiting:
        node = waiting.pop()
        if isinstance(node, list):
            waiting += node
        elif isinstance(node, dict):
            if isinstance(location := node.get("location"), int) and location > 0:
                node["location"] = location - bisect_left(inserted, location)
            waiting += [value for value in node.values() if isinstance(value, dict | list)]
