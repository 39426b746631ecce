"""A regular expression that backtracks without end is stopped: by its limit, the statement's deadline, or cancel."""

from __future__ import annotations

import re
import threading
from typing import Any

import pytest

from phantomdb.query import context
from phantomdb.query.errors import (
    InvalidRegularExpression,
    StatementCancelled,
    StatementTimeout,
    StatementTooComplex,
)
from phantomdb.query.functions import registry
from phantomdb.query.functions.text import expressions
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.query.values import TEXT

# takes longer than the age of the world
PATTERN, TEXT_VALUE = "^(a|aa|b?a)+$", "a" * 60 + "!"


def call(name: str, *arguments: str) -> Any:
    return registry.resolve(name, [TEXT] * len(arguments)).overload.python(*arguments)


@pytest.mark.slow
def test_a_match_beyond_its_limit_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(expressions, "MATCH_SECONDS_MAX", 0.1)
    with pytest.raises(StatementTooComplex) as caught:
        call("~", TEXT_VALUE, PATTERN)
    assert caught.value.sqlstate == "54001" and PATTERN in str(caught.value)
    for name in ("regexp_count", "regexp_replace", "similar to"):
        arguments = ("x",) if name == "regexp_replace" else ()
        pattern = PATTERN.strip("^$") if name == "similar to" else PATTERN
        with pytest.raises(StatementTooComplex):
            call(name, TEXT_VALUE, pattern, *arguments)


def test_the_statements_deadline_stops_a_match() -> None:
    with context.use(context.StatementContext(cancellation=Cancellation(0.1))), pytest.raises(StatementTimeout):
        call("~", TEXT_VALUE, PATTERN)


@pytest.mark.slow
def test_cancelling_stops_a_backtracking_pattern(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(expressions, "MATCH_SECONDS_MAX", 1.0)
    cancellation = Cancellation()
    timer = threading.Timer(0.05, cancellation.cancel)
    timer.start()
    with context.use(context.StatementContext(cancellation=cancellation)), pytest.raises(StatementCancelled):
        call("~", TEXT_VALUE, PATTERN)
    timer.join()


@pytest.mark.slow
@pytest.mark.parametrize("name", ["like", "ilike"])
def test_the_deadline_stops_a_long_pattern_of_like(name: str) -> None:
    pattern = "%" + "a_" * 1000 + "b%"
    assert call(name, "a" * 2001 + "b", pattern) and not call(name, "a" * 1999 + "b", pattern)
    with context.use(context.StatementContext(cancellation=Cancellation(0.1))), pytest.raises(StatementTimeout):
        call(name, ("a" * 1998 + "bb") * 50_000, pattern)


@pytest.mark.parametrize("shape", ["x{}", "%{}%", "_{}"])
def test_ilike_takes_letters_for_equal_that_have_the_same_lower_case(shape: str) -> None:
    pairs = {"Ää": True, "äÄ": True, "\u0130i": True, "\u03a3\u03c3": True, "\u0131i": False, "\u03c2\u03c3": False}
    assert {pair: call("ilike", "X" + pair[0], shape.format(pair[1])) for pair in pairs} == pairs


def test_harmless_patterns_match() -> None:
    assert call("~", "a" * 60, "^(a+)+$")
    assert call("regexp_replace", "1 22 333", "[0-9]+", "<\\&>") == "<1> 22 333"
    assert call("regexp_replace", "1 22 333", "[0-9]+", "<\\&>", "g") == "<1> <22> <333>"


@pytest.mark.parametrize("pattern", ["^*", "$+", "a|^?"])
def test_a_quantifier_behind_an_anchor_is_refused(pattern: str) -> None:
    with pytest.raises(InvalidRegularExpression):
        call("~", "a", pattern)


@pytest.mark.parametrize(
    ("pattern", "flags"),
    [
        (PATTERN, 0),
        ("(a|aa) + $", re.VERBOSE),
        ("(?x)(a|aa) + $", 0),
        ("(a|aa)(?#)+$", 0),
        ("(a|aa){40}$", 0),
        ("(a(?1)|aa(?1)|b)$", 0),
        ("a*" * 8 + "$", 0),
        ("a{0,9}" * 8 + "$", 0),
        ("a?" * 30 + "$", 0),
        ("(a|aa)" * 30 + "$", 0),
        (r"(a*)\1$", 0),
        ("a{e<9}", 0),
    ],
)
def test_a_pattern_with_many_ways_has_a_time_limit_for_short_texts(pattern: str, flags: int) -> None:
    assert expressions.Expression(pattern, flags, pattern)._untimed < 10


@pytest.mark.parametrize("pattern", [r"\.", r"^user\.[^.]+\Z", "(?:cat|dog)s?", r"\d{4}-"])
def test_a_simple_pattern_has_one_only_for_long_texts(pattern: str) -> None:
    assert 100 < expressions.Expression(pattern, 0, pattern)._untimed < 1_000_000
