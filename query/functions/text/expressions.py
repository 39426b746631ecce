"""A regular expression whose matches can be stopped. The package `regex` compiles it and takes a time limit.

    Expression(translated pattern, flags, pattern as the user wrote it).search(text)      also fullmatch, matches

Backtracking can take almost forever: '^(a+)+$' against many letters a and one other. A match may take a time that
depends on the length of its text (_seconds), and ends at the deadline of its call. It starts holding the interpreter,
since most matches end within microseconds; one that takes longer starts again and lets other threads run. Ctrl-C ends
it. A request cancelled from another thread is noticed only when the match's time is over, so that time is short.

The time limit costs system calls, and so several times as much as a short match. A match has none if its pattern and
the length of its text allow only few steps.
"""

from __future__ import annotations

import math
import re
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING, Protocol, TypeVar

from phantomdb.core._ext.support import is_inline, require_thread
from phantomdb.query import context
from phantomdb.query.errors import InvalidRegularExpression, StatementTooComplex
from phantomdb.query.functions.text.pattern_cache import note_compiled
from phantomdb.query.functions.text.pattern_limits import bounded
from phantomdb.query.support.budgets import current_budget

if TYPE_CHECKING:
    import regex

MATCH_SECONDS = 0.5
MATCH_SECONDS_MAX = 10.0
_CHARACTER_SECONDS = 1e-6  # enough for some hundred steps
_ALONE_SECONDS = 0.02
_INLINE_SECONDS = 0.002
_UNCHECKED_MATCHES = 16
_SHOWN_CHARACTERS = 80
_FLAGS = int(re.IGNORECASE | re.MULTILINE | re.DOTALL)
_UNTIMED_STEPS = 1_000_000
# What the count of steps does not cover: a repeated group, a group with a special meaning, a large or fuzzy bound, and
# an escape for several characters. Where such signs stand for themselves, the match only keeps its time limit.
_UNCOUNTED = re.compile(r"\)[*+{]|\(\?(?![ms]?:)|\{(?!\d\d?(,\d?\d?)?\})|\\[\dgLRX]")
_Found = TypeVar("_Found")


class TimeLimit(Protocol):
    """The time limit of a call, such as a Cancellation."""

    @property
    def deadline(self) -> float | None: ...  # by time.monotonic()

    def check(self) -> None:
        """Raises when the time is over."""


def _seconds(text: str) -> float:
    """The time for one match. A match whose steps grow in proportion to its text needs far less."""
    return min(MATCH_SECONDS + len(text) * _CHARACTER_SECONDS, MATCH_SECONDS_MAX)


def _first_try() -> float:
    """The time for which a match holds the interpreter."""
    return _INLINE_SECONDS if is_inline() else _ALONE_SECONDS


def _left(limit: TimeLimit | None) -> float:
    return math.inf if limit is None or limit.deadline is None else limit.deadline - time.monotonic()


def _untimed_length(source: str, flags: int) -> int:
    """The length of the longest text in which a search has at most _UNTIMED_STEPS, or -1. It starts at each place, each
    repetition may end at each place, and each choice doubles the ways."""
    if flags & re.VERBOSE or _UNCOUNTED.search(source):
        return -1
    choices, repetitions = sum(map(source.count, "|?")), sum(map(source.count, "*+{"))
    ways = (_UNTIMED_STEPS >> choices) // (len(source) + 1)
    return int(ways ** (1 / (repetitions + 1))) - 1


def _compiled(source: str, flags: int, *, takes_longest: bool = False) -> regex.Pattern[str]:
    import regex

    source = bounded(source, is_verbose=bool(flags & re.VERBOSE))
    flags = flags & _FLAGS | regex.VERSION0 | (regex.POSIX if takes_longest else 0)
    note_compiled(source)
    try:
        compiled = regex.compile(source, flags, cache_pattern=False)
    except (regex.error, OverflowError, RuntimeError, ValueError) as error:
        raise InvalidRegularExpression(f"invalid regular expression: {error}") from None
    note_compiled(compiled)
    return compiled


class Expression:
    """A compiled regular expression. `source` is the translated pattern, `pattern` the user's, for messages. Raises
    InvalidRegularExpression if `source` does not compile. Methods without a `limit` use the statement's.
    `takes_longest`: of the matches at one place, and not the first that is found. `division`: another pattern, which
    divides each match of `source` among the groups."""

    __slots__ = ("_compiled", "_division", "_pattern", "_unchecked", "_untimed")

    def __init__(
        self, source: str, flags: int, pattern: str, *, takes_longest: bool = False, division: str | None = None
    ) -> None:
        self._compiled = _compiled(source, flags, takes_longest=takes_longest)
        self._division = None
        if division is not None and division != source and self._compiled.groups:
            self._division = _compiled(division, flags)
        self._pattern = pattern
        self._untimed = _untimed_length(source, flags) if self._division is None else -1
        self._unchecked = 0  # matches since the last look at the clock

    @property
    def group_count(self) -> int:
        return self._compiled.groups

    def search(self, text: str, limit: TimeLimit | None = None) -> regex.Match[str] | None:
        """The first match. Raises StatementTooComplex if it takes too long. The limit raises StatementTimeout,
        StatementCancelled and others."""
        if self._division is not None:
            return next(iter(self.matches(text, count=1, limit=limit)), None)
        self._unchecked += 1
        if self._unchecked >= _UNCHECKED_MATCHES:  # each may have taken almost _ALONE_SECONDS
            self._check(limit)
        search = self._compiled.search
        try:
            return search(text, timeout=_first_try()) if len(text) > self._untimed else search(text)
        except TimeoutError:
            return self._longer(text, limit, partial(search, text))

    def fullmatch(self, text: str, limit: TimeLimit | None = None) -> regex.Match[str] | None:
        """The match of the whole text; errors as of search()."""
        self._unchecked += 1
        if self._unchecked >= _UNCHECKED_MATCHES:
            self._check(limit)
        try:
            return self._compiled.fullmatch(text, timeout=_first_try() if len(text) > self._untimed else None)
        except TimeoutError:
            return self._longer(text, limit, partial(self._compiled.fullmatch, text))

    def matches(
        self, text: str, start: int = 0, count: int | None = None, limit: TimeLimit | None = None
    ) -> list[regex.Match[str]]:
        """The first `count` matches (None: all) from position `start` on; errors as of search()."""
        self._unchecked += 1
        if self._unchecked >= _UNCHECKED_MATCHES:
            self._check(limit)
        try:
            return self._find(text, start, count, _first_try() if len(text) > self._untimed else None)
        except TimeoutError:
            return self._longer(text, limit, partial(self._find, text, start, count))

    def _find(
        self, text: str, start: int, count: int | None, timeout: float | None, concurrent: bool | None = None
    ) -> list[regex.Match[str]]:
        found = islice(self._compiled.finditer(text, start, None, False, concurrent, False, timeout), count)
        if self._division is None:
            return list(found)
        divide = partial(self._division.fullmatch, text, timeout=timeout, concurrent=concurrent)
        return [divide(*match.span()) or match for match in found]  # a division fails if it looks ahead of the match

    def _check(self, limit: TimeLimit | None) -> TimeLimit | None:
        self._unchecked = 0
        limit = limit or context.current().cancellation
        if limit is not None:
            limit.check()
        return limit

    def _longer(self, text: str, limit: TimeLimit | None, match: Callable[..., _Found]) -> _Found:
        require_thread()
        # Backtracking takes memory for as long as it runs, and a budget can only end it between two tries.
        try_s = 2 * _ALONE_SECONDS
        while current_budget() is not None and try_s < min(_seconds(text), _left(self._check(limit))):
            with suppress(TimeoutError):
                return match(timeout=try_s, concurrent=True)
            try_s *= 2
        limit, seconds = self._check(limit), _seconds(text)
        left = _left(limit)
        try:
            return match(timeout=min(seconds, max(left, _ALONE_SECONDS)), concurrent=True)
        except MemoryError:  # the package has a limit of its own
            raise StatementTooComplex(
                f'the regular expression takes too much memory to match: "{self._pattern[:_SHOWN_CHARACTERS]}"'
            ) from None
        except TimeoutError:
            if limit is not None:
                # `regex` counts the processor time of all threads, so the deadline may be ahead
                if left < seconds:
                    time.sleep(max(_left(limit), 0.0))
                limit.check()
            raise StatementTooComplex(
                f'the regular expression takes too long to match: "{self._pattern[:_SHOWN_CHARACTERS]}"'
            ) from None
