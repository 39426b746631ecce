"""PostgreSQL's rules for a regular expression that has lazy quantifiers or alternatives.

In Python each quantifier is greedy or lazy on its own. In PostgreSQL the first one decides whether the whole match is
the longest or the shortest, and the others only divide that match among the groups. So two patterns are matched:

    (.*?)(\\d+)(.*)      as written; on abc012 Python's groups are abc, 012, and PostgreSQL's abc, 0
    (.*?)(\\d+?)(.*?)    finds the extent of the match, abc0
    (.*?)(\\d+)(.*)      divides the extent

Python also takes the first alternative that fits, and PostgreSQL the longest, so (a|ab) is written as (ab|a).

The input is a pattern in Python's syntax, as a list of pieces: a quantifier, a parenthesis, a bar, or any other atom.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

_GROUPS = ("(", "(?:")
_CONSTRAINTS = ("(?=", "(?!", "(?<=", "(?<!")
_WITHOUT_WIDTH = ("(?", "\\b", "\\B", "\\A", "\\Z")  # how constraints and comments begin
_COUNTS = {"": "1", "?": "0,1", "*": "0,", "+": "1,"}
_COMPARED_MAX = 50  # alternatives of varying widths, which are compared in pairs


@dataclass
class _Atom:
    """An atom of a regular expression, with its quantifier. `text`: the atom, or the opening of the group that has
    `branches`. `count`: its quantifier without the ? that makes it lazy."""

    text: str
    branches: list[list[_Atom]] = field(default_factory=list)
    count: str = ""
    is_lazy: bool = False

    def prefers_shortest(self) -> bool | None:
        """Whether the atom prefers the shortest match; None if it has no preference. A fixed count such as {2} leaves
        it to the atom."""
        if self.count and not re.fullmatch(r"\{\d+\}", self.count):
            return self.is_lazy
        return _prefers_shortest(self.branches) if self.text in _GROUPS else None

    def has_inner_groups(self) -> bool:
        return any(atom.text == "(" or atom.has_inner_groups() for branch in self.branches for atom in branch)

    def width(self) -> tuple[float, float]:
        """The fewest and the most characters that the atom matches."""
        if self.text in _GROUPS:
            lows, highs = zip(*map(_width, self.branches), strict=True)
            low, high = min(lows), max(highs)
        elif self.text.startswith("(?:"):  # a back reference
            low, high = 0, math.inf
        else:
            low = high = int(not self.text.startswith(_WITHOUT_WIDTH))
        counts = _COUNTS.get(self.count, self.count[1:-1]).split(",")
        most = float(counts[-1] or math.inf)
        return low * float(counts[0] or 0), high and most and high * most


def _width(branch: list[_Atom]) -> tuple[float, float]:
    widths = [atom.width() for atom in branch]
    return sum(low for low, _ in widths), sum(high for _, high in widths)


def _by_length(branches: list[list[_Atom]], is_shortest_first: bool) -> list[list[_Atom]]:
    """Alternatives in the order of their matches' lengths, as far as the pattern tells it. Groups keep their order,
    which gives them their numbers."""
    if len(branches) == 1 or sum(_Atom("", [branch]).has_inner_groups() for branch in branches) > 1:
        return branches
    widths = {id(branch): _width(branch) for branch in branches}
    if all(low == high for low, high in widths.values()):
        return sorted(branches, key=lambda branch: widths[id(branch)], reverse=not is_shortest_first)

    def precedes(one: list[_Atom], other: list[_Atom]) -> bool:
        short, long = (one, other) if is_shortest_first else (other, one)
        return widths[id(short)][1] <= widths[id(long)][0] or long[: len(short)] == short

    ordered: list[list[_Atom]] = []
    for branch in branches[:_COMPARED_MAX]:
        place = len(ordered)
        while place and precedes(branch, ordered[place - 1]) and not precedes(ordered[place - 1], branch):
            place -= 1
        ordered.insert(place, branch)
    return ordered + branches[_COMPARED_MAX:]


def preferring(pieces: Sequence[str], *, shortest: bool) -> str:
    """The pattern that tries short matches first, or long ones. The parentheses must be balanced."""
    return _written(_parsed(iter(pieces)), shortest)


def is_lazy(piece: str) -> bool:
    return len(piece) > 1 and piece[0] in "*+?{" and piece[-1] == "?"


def extent_and_division(pieces: Sequence[str]) -> tuple[str, str]:
    """The two patterns. The parentheses must be balanced."""
    branches = _parsed(iter(pieces))
    return _written(branches, _prefers_shortest(branches)), _written(branches, None)


def _parsed(pieces: Iterator[str]) -> list[list[_Atom]]:
    """The branches up to the closing parenthesis, or to the end."""
    branches: list[list[_Atom]] = [[]]
    for piece in pieces:
        if piece == ")":
            break
        if piece == "|":
            branches.append([])
        elif piece[0] in "*+?{" and branches[-1]:
            atom = branches[-1][-1]
            atom.count, atom.is_lazy = piece[:-1] if is_lazy(piece) else piece, is_lazy(piece)
        else:
            opens = piece in _GROUPS or piece in _CONSTRAINTS or piece.startswith("(?#")
            branches[-1].append(_Atom(piece, _parsed(pieces) if opens else []))
    return branches


def _prefers_shortest(branches: list[list[_Atom]]) -> bool | None:
    """Alternatives prefer the longest match, and a single branch what its first atom with a preference does."""
    if len(branches) > 1:
        return False
    return next((wish for wish in map(_Atom.prefers_shortest, branches[0]) if wish is not None), None)


def _written(branches: list[list[_Atom]], all_lazy: bool | None) -> str:
    """Writes branches back as a pattern. `all_lazy`: whether all quantifiers become lazy or greedy; None: they keep
    their own way."""
    branches = _by_length(branches, bool(all_lazy))
    return "|".join("".join(_written_atom(atom, all_lazy) for atom in branch) for branch in branches)


def _written_atom(atom: _Atom, all_lazy: bool | None) -> str:
    inside = all_lazy
    if all_lazy is None and atom.count in ("", "{1,1}") and not atom.has_inner_groups():
        inside = atom.prefers_shortest()  # only the group's own extent can be seen
    body = f"{atom.text}{_written(atom.branches, inside)})" if atom.branches else atom.text
    is_shortest = atom.is_lazy if all_lazy is None else all_lazy
    return body + atom.count + "?" * (is_shortest and bool(atom.count))
