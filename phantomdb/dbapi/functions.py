"""create_function() and create_aggregate() with the rules of sqlite3, where these differ from those of a Database.

The number of arguments is stated, and a name may have a function for each number. NULL is always passed as None, and an
aggregate of no rows is NULL. Annotations count if SQL has types for them; sqlite3 ignores them all.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from phantomdb.core.errors import InvalidArgument
from phantomdb.query.python_functions.annotations import Parameter, Parameters, hint_of
from phantomdb.query.python_functions.registered import PythonFunction, described_aggregate, described_function
from phantomdb.query.python_functions.registration import set_functions

if TYPE_CHECKING:
    from phantomdb.query.engine import QueryEngine

ANY_COUNT = -1
MAX_COUNT = 100  # as in PostgreSQL


def register(engine: QueryEngine, name: str, count: int, target: object, volatility: str | None) -> None:
    """`target` None removes the function. `volatility` None: it is an aggregate. May raise InvalidArgument."""
    if count not in range(ANY_COUNT, MAX_COUNT + 1):
        raise InvalidArgument(f"the number of arguments is -1 for any, or up to {MAX_COUNT}, not {count!r}")
    added = [] if target is None else [_described(name, count, target, volatility)]

    def change(before: tuple[PythonFunction, ...]) -> Iterator[PythonFunction]:
        yield from (function for function in before if _count_of(function) != count)
        yield from added

    set_functions(engine, name, change)


def _count_of(function: PythonFunction) -> int:
    return len(function.parameters.named) if function.parameters.rest is None else ANY_COUNT


def _described(name: str, count: int, target: Any, volatility: str | None) -> PythonFunction:
    describe = described_aggregate if volatility is None else partial(described_function, volatility=volatility)
    try:
        function = describe(name, target)
    except InvalidArgument:  # if the annotations are not the cause, this raises it again
        function = describe(name, target, (), Any)
    untyped = hint_of(Any)
    if count == ANY_COUNT:
        parameters = Parameters((), untyped)
    else:
        hints = function.parameters.hints(count) if function.parameters.accept(count) else [untyped] * count
        parameters = Parameters(tuple([Parameter("", hint._replace(takes_null=True)) for hint in hints]))
    return replace(function, parameters=parameters, is_null_for_no_rows=True)
