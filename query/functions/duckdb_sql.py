"""Helpers that write the SQL by which DuckDB computes our functions.

Most of DuckDB's functions give our result for nearly all values and differ at the edges: DuckDB returns Infinity where
we raise, or folds letters differently. The SQL for such a function computes the value in DuckDB, and calls the
definition, the Python function, only where a condition says that the two may differ:

    CASE WHEN (isfinite(a * b)) IS NOT FALSE THEN a * b ELSE PYTHON(a, b) END

An argument that the SQL names more than once is still computed once: a lambda binds it, unless it is just a column or a
constant.

The SQL contains marks that vector/functions.py fills in: PYTHON, the name under which DuckDB knows the definition;
DIVIDE, that of an average's division; VARIANCE, that of a variance from sums; in aggregates and windows DISTINCT and
ORDER for the text before and after the arguments, NULLS for IGNORE NULLS, and TAIL for FILTER and OVER after each call.
Templates write them {python}, {divide}, {distinct}, {order}, {nulls}, {tail}, and so on.

SQL that depends on the session's time zone uses local() and timestamptz_of(), which convert a timestamptz to local
time and back; IS_UTC is TRUE where both are the same. These marks are filled in for each statement. An aggregate's SQL
with the mark EACH does not hold for DISTINCT.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from phantomdb.query.support.pattern import pattern
from phantomdb.query.values import Type

# SQL text never contains NUL, so the marks cannot collide with a user's text.
PYTHON, DIVIDE, VARIANCE, DISTINCT, ORDER, NULLS, TAIL, EACH = (
    f"\0{name}\0" for name in ("python", "divide", "variance", "distinct", "order", "nulls", "tail", "each")
)
# The aggregates whose SQL may have VARIANCE: whether each is of a sample, and whether it is a standard deviation.
VARIANCES = {
    "stddev": (True, True),
    "stddev_samp": (True, True),
    "stddev_pop": (False, True),
    "variance": (True, False),
    "var_samp": (True, False),
    "var_pop": (False, False),
}
# LOCAL and TIMESTAMPTZ_OF begin a call and need its closing parenthesis. Both give microseconds since
# 1970: LOCAL those of the local time of a timestamptz, TIMESTAMPTZ_OF those of the timestamptz of a local time.
LOCAL, TIMESTAMPTZ_OF, IS_UTC, LOCAL_IN, TIMESTAMPTZ_IN = (
    f"\0{name}\0" for name in ("local", "timestamptz of", "is utc", "local in", "timestamptz in")
)
NOW = "\0now\0"  # the statement's now()
# An argument of this length, or with a call in it, is bound to a name instead of written twice.
_REPEATABLE_CHARACTERS = 60
_CALL = pattern(r"(?i)\b(?!(?:cast|as|decimal|in|and|or)\b)[a-z_]\w*\"?\s*\(|\b(?:lambda|select|case)\b|\0")


def once(arguments: Sequence[str], body: Callable[[Sequence[str]], str]) -> str:
    """`body` applied to the arguments, each computed once however often the body names it."""
    if all(len(argument) <= _REPEATABLE_CHARACTERS and not _CALL.search(argument) for argument in arguments):
        return body(arguments)
    names = [f"p.a{index}" for index in range(len(arguments))]
    packed = ", ".join(f"a{index} := {argument}" for index, argument in enumerate(arguments))
    return f"list_transform([struct_pack({packed})], lambda p: {body(names)})[1]"


def fast(condition: str, value: str) -> Callable[[Sequence[str], Sequence[Type], Type], str]:
    """SQL that gives `value` where `condition` is true or NULL, and calls the definition elsewhere. Both name the
    arguments {0}, {1}, ...; the condition names the value {value}."""

    def to_sql(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str:
        def body(names: Sequence[str]) -> str:
            computed = value.format(*names)
            test = condition.format(*names, value=computed)
            return f"CASE WHEN ({test}) IS NOT FALSE THEN {computed} ELSE {PYTHON}({', '.join(names)}) END"

        return once(arguments, body)

    return to_sql


def local(timestamp: str) -> str:
    """SQL for the local time of a timestamptz in the session's zone."""
    return f"make_timestamp({LOCAL}{timestamp}))"


def timestamptz_of(local_time: str) -> str:
    """SQL for the timestamptz that a local time means in the session's zone."""
    return f"make_timestamptz({TIMESTAMPTZ_OF}{local_time}))"


def without_zone(timestamp: str) -> str:
    """SQL for the local time of a timestamptz in UTC."""
    return f"make_timestamp(epoch_us({timestamp}))"


_TEXT_LITERAL = pattern(r"'((?:[^']|'')*)'")
_INT_LITERAL = pattern(r"CAST\((-?\d+) AS (?:SMALLINT|INTEGER|BIGINT)\)")


def text_of(argument: str) -> str | None:
    """The text of an argument that is a string literal; else None."""
    match = _TEXT_LITERAL.fullmatch(argument)
    return None if match is None else match.group(1).replace("''", "'")


def int_of(argument: str) -> int | None:
    """The value of an argument that is an integer literal; else None."""
    match = _INT_LITERAL.fullmatch(argument)
    return None if match is None else int(match.group(1))


SHORT_TEXT = 8  # characters that DuckDB may insert many times, although it does not limit the length of its result
ASCII = "strlen({0}) = length({0})"
FINITE = "isfinite({value})"


def template(text: str, arguments: Sequence[str]) -> str:
    """Fills arguments and marks into a template."""
    return text.format(
        *arguments,
        python=PYTHON,
        divide=DIVIDE,
        distinct=DISTINCT,
        order=ORDER,
        nulls=NULLS,
        tail=TAIL,
        each=EACH,
        local_in=LOCAL_IN,
        timestamptz_in=TIMESTAMPTZ_IN,
    )
