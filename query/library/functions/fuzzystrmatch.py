"""The extension fuzzystrmatch: Levenshtein distances and Soundex codes."""

from __future__ import annotations

from functools import partial
from itertools import pairwise
from operator import eq

from phantomdb.query.errors import InvalidParameterValue, NumericValueOutOfRange
from phantomdb.query.functions.registry import scalar
from phantomdb.query.values import INT, TEXT

_LENGTH_MAX = 255  # as in PostgreSQL, since the work grows with the square
_SOUNDS = bytes.maketrans(b"ABCDEFGHIJKLMNOPQRSTUVWXYZ", b"01230120022455012623010202")
_NO_LETTERS = bytes(code for code in range(256) if not bytes([code]).isalpha())
_function = partial(scalar, extension="fuzzystrmatch")


def _levenshtein(source: str, target: str, insertion: int = 1, deletion: int = 1, substitution: int = 1) -> int:
    if source and target and max(len(source), len(target)) > _LENGTH_MAX:
        raise InvalidParameterValue(f"levenshtein argument exceeds maximum length of {_LENGTH_MAX} characters")
    costs = [count * deletion for count in range(len(source) + 1)]
    for wanted in target:
        before, costs = costs, [costs[0] + insertion]
        for present, (diagonal, above) in zip(source, pairwise(before), strict=True):
            costs.append(min(above + insertion, costs[-1] + deletion, diagonal + substitution * (present != wanted)))
    if not -1 << 31 <= costs[-1] < 1 << 31:
        raise NumericValueOutOfRange("integer out of range")
    return costs[-1]


def _levenshtein_up_to(source: str, target: str, *numbers: int) -> int:
    """The last number is the limit, unless it is negative. PostgreSQL promises only some greater result beyond it."""
    *costs, limit = numbers
    distance = _levenshtein(source, target, *costs)
    return distance if limit < 0 else min(distance, limit + 1)


def _soundex(text: str) -> str:
    """Unlike in the census's rules, H and W part equal sounds as vowels do."""
    word = text.encode().lstrip(_NO_LETTERS).upper()
    sounds = zip(word[1:], pairwise(word.translate(_SOUNDS)), strict=True)
    digits = bytes(sound for letter, (last, sound) in sounds if letter not in _NO_LETTERS and sound != last)
    return (word[:1] + digits.replace(b"0", b"") + b"000")[:4].decode() if word else ""


def _difference(one: str, other: str) -> int:
    return sum(map(eq, _soundex(one).ljust(4), _soundex(other).ljust(4)))


for _costs, _summary in (
    ((), "the edit distance"),
    ((INT, INT, INT), "the edit distance with costs of insertion, deletion and substitution"),
):
    _function("levenshtein", (TEXT, TEXT, *_costs), INT, _levenshtein, None, _summary)
    _function(
        "levenshtein_less_equal",
        (TEXT, TEXT, *_costs, INT),
        INT,
        _levenshtein_up_to,
        None,
        f"{_summary}, up to a limit",
    )
for _name in ("soundex", "text_soundex"):
    _function(_name, (TEXT,), TEXT, _soundex, None, "the Soundex code of an English name")
_function("difference", (TEXT, TEXT), INT, _difference, None, "in how many places two Soundex codes agree, 0 to 4")
