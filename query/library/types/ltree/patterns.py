"""lquery: a pattern for a whole path. Each of its steps takes a number of labels: one, unless it says otherwise.

*           any labels, however many       *{2,}       at least two
a|b         the label a or b               !a|b{,3}    up to three labels that are neither
"""

from __future__ import annotations

import re
from functools import lru_cache
from typing import NamedTuple

from phantomdb.query import context
from phantomdb.query.errors import ProgramLimitExceeded
from phantomdb.query.library._ext.values import LabelStep, take_all
from phantomdb.query.library.types.ltree.labels import LEVELS_MAX, WORD, LtreeType, Word, syntax_error
from phantomdb.query.support.long_calls import check_call
from phantomdb.query.types.registry import register

_STEP = re.compile(rf"(?:\*|(!?)({WORD}(?:\|{WORD})*+))(?:\{{(?!\}})([0-9]*+)(,?)([0-9]*+)\}})?")


class _Step(NamedTuple):
    words: tuple[Word, ...]  # none: any label
    is_negated: bool
    counts: tuple[int, int] | None  # the least and the most labels, if the pattern gives them

    def __str__(self) -> str:
        written = "!" * self.is_negated + ("|".join(map(str, self.words)) or "*")
        if self.counts is None or (not self.words and self.counts == (0, LEVELS_MAX)):
            return written
        least, most = self.counts
        if least == most:
            return f"{written}{{{least}}}"
        return f"{written}{{{least or ''},{'' if most == LEVELS_MAX else most}}}"

    def compiled(self) -> LabelStep:
        least, most = self.counts or ((1, 1) if self.words else (0, LEVELS_MAX))
        tests = [word.matches if word.modifiers else word.text.__eq__ for word in self.words]
        return LabelStep(least, most, tuple(tests), self.is_negated)


def _count(digits: str, default: int) -> int:
    digits = digits.lstrip("0") or digits[:1]
    if len(digits) > len(str(LEVELS_MAX)) or int(digits or 0) > LEVELS_MAX:
        raise ProgramLimitExceeded(f"lquery syntax error: a count of labels may be at most {LEVELS_MAX}")
    return int(digits) if digits else default


def _read_step(written: str) -> _Step:
    if (match := _STEP.fullmatch(written)) is None:
        raise syntax_error("lquery", written, "* or labels with | between them, and then perhaps {least,most}")
    negation, words, least, comma, most = match.groups()
    counts = None if least is None else (_count(least, 0), _count(most if comma else least, LEVELS_MAX))
    if counts is not None and counts[0] > counts[1]:
        raise syntax_error("lquery", written, "the lower limit first")
    return _Step(tuple(map(Word.read, words.split("|"))) if words else (), bool(negation), counts)


@lru_cache(maxsize=32)
def _steps(pattern: str) -> tuple[_Step, ...]:
    if pattern.count(".") >= LEVELS_MAX:
        raise ProgramLimitExceeded(f"number of lquery items exceeds the maximum allowed ({LEVELS_MAX})")
    return tuple(map(_read_step, pattern.split(".")))


@lru_cache(maxsize=32)
def _compiled(pattern: str) -> tuple[LabelStep, ...]:
    return tuple([step.compiled() for step in _steps(pattern)])


def _check() -> None:
    context.current().check()
    check_call()  # the context has no cancellation on a fast path, nor during planning


def matches(path: str, pattern: str) -> bool:
    """Whether the pattern matches the whole path."""
    return take_all(_compiled(pattern), path, _check)


def needed_labels(pattern: str) -> tuple[list[str], list[str]]:
    """Returns the labels that every matching path begins with, and other labels that it has."""
    start: list[str] = []
    others: list[str] = []
    is_at_start = True
    for step in _steps(pattern):
        least, most = step.counts or (1, 1)
        is_plain = len(step.words) == 1 and not step.words[0].modifiers and not step.is_negated and least > 0
        if is_plain:
            (start if is_at_start else others).append(step.words[0].text)
        is_at_start = is_at_start and is_plain and most == 1
    return start, others


@register
class Lquery(LtreeType):
    name, oid, array_oid = "lquery", 14022, 14023
    is_comparable = False

    def parse(self, text: str) -> str:
        return ".".join(map(str, _steps(text)))


LQUERY = Lquery.declare()
