"""The overloads that the executors call for the declarations in a plan.

An overload belongs to no database. Each call looks the function up in the context of its statement, and checks there
that the role may call it and that it still is what the plan expects. So a stored call of a function that is missing or
has changed raises an error, and never gives other values in silence.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import lru_cache, partial
from typing import TYPE_CHECKING, Any, NoReturn

from phantomdb.query import context
from phantomdb.query._ext.rows import Invoker, RunCall
from phantomdb.query.context import StatementContext
from phantomdb.query.errors import (
    DatatypeMismatch,
    FeatureNotSupported,
    InsufficientPrivilege,
    NotInThatState,
    UndefinedFunction,
)
from phantomdb.query.functions.python_declarations import Declaration, declaration_named
from phantomdb.query.functions.registry import FunctionKind, Like, Overload, Volatility
from phantomdb.query.python_functions import results
from phantomdb.query.python_functions.annotations import Hint
from phantomdb.query.python_functions.registered import PythonFunction
from phantomdb.query.values import ANY, JSON_NULL, TIMESTAMP, TIMESTAMPTZ, Kind, Type
from phantomdb.query.values.coercion import same_shape
from phantomdb.query.values.outputs import python_converter

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.query._ext.values import RowExpression

STEP_ROWS = 2048  # of a batch for an aggregate, as many as the vector executor gives to a function
_END = object()


@lru_cache(maxsize=1024)
def overloads(call_name: str) -> tuple[Overload, ...]:
    """Returns the overloads for the call name of a Python function. The registry of functions asks for them."""
    declaration = declaration_named(call_name)
    if declaration is None or declaration.kind is FunctionKind.WINDOW:
        return ()
    is_scalar = declaration.kind is FunctionKind.SCALAR
    overload = Overload(
        call_name,
        declaration.kind,
        (Like.ANY,),
        declaration.result,
        partial(_MAKERS[declaration.kind], declaration),
        None if is_scalar else partial(_refuse_vector, declaration),
        is_variadic=True,
        is_strict=False,
        is_made_for_types=True,
        # never IMMUTABLE: a value that planning has computed would outlive the registration
        volatility=Volatility.VOLATILE
        if is_scalar and declaration.volatility is Volatility.VOLATILE
        else Volatility.STABLE,
        columns=declaration.columns if declaration.kind is FunctionKind.TABLE else (),
    )
    return (overload,)


def _refuse_vector(declaration: Declaration, *_: object) -> NoReturn:
    raise FeatureNotSupported(
        f"the Python function {declaration.name} cannot be part of this query, which only the vector executor runs"
    )


def takes(hint: Hint, type_: Type) -> bool:
    """Whether a parameter takes values of the type as they are. A datetime may have a zone or not."""
    return (
        hint.type == ANY or same_shape(hint.type, type_) or (hint.type == TIMESTAMP and same_shape(TIMESTAMPTZ, type_))
    )


def registered(declaration: Declaration, types: Sequence[Type], running: StatementContext | None) -> PythonFunction:
    """The function for a call with arguments of these types. May raise UndefinedFunction, InsufficientPrivilege,
    DatatypeMismatch or NotInThatState."""
    name = declaration.name
    if running is None:
        raise FeatureNotSupported(f"the Python function {name} cannot be called here")
    function: PythonFunction | None = None if running.functions is None else running.functions.find(name, len(types))
    if function is None:
        method = "create_aggregate" if declaration.kind is FunctionKind.AGGREGATE else "create_function"
        raise UndefinedFunction(
            f"the Python function {name}({', '.join(map(str, types))}) is not registered in this process; call "
            f"{method}() after opening the database, or drop what uses the function"
        )
    if not function.allows(running.role, running.catalog):
        raise InsufficientPrivilege(
            f"permission denied for the Python function {name}: it is registered without {running.role} in roles="
        )
    now = function.declaration
    is_same_use = (now.kind, now.takes_batches) == (declaration.kind, declaration.takes_batches)
    if (
        not is_same_use
        or [type_ for _, type_ in now.results] != [type_ for _, type_ in declaration.results]
        or not all(map(takes, function.parameters.hints(len(types)), types))
    ):
        raise DatatypeMismatch(
            f"the Python function {function.signature} had other types when a view, index or other definition began "
            "to use it; register it as before, or create that definition again"
        )
    if declaration.version and declaration.version != function.version:
        raise NotInThatState(
            f"the Python function {name} has changed since an index over it was built, or is no longer immutable; "
            "register it as before, or run REINDEX TABLE"
        )
    return function


def _invoker(
    function: PythonFunction,
    target: Callable[..., object],
    types: Sequence[Type],
    result: Type | None,
    check: Callable[[object], object] | None = None,
) -> Invoker:
    """An invoker for arguments that are values of SQL. Without `result`, only `check` sees what it returns."""
    name, hints = function.declaration.name, function.parameters.hints(len(types))
    return Invoker(
        context.current(),
        target,
        [hint.takes_null for hint in hints],
        map(_argument_converter, hints, types),
        None if result is None else results.PLAIN_CLASSES.get(result),
        check if result is None else results.converter(name, result),
        partial(results.translated, name),
    )


def _guarded(name: str, target: Callable[..., Any], *arguments: object) -> Any:
    """Runs other code of the program in the way of an invoker, without conversions."""
    count = len(arguments)
    invoker = Invoker(
        context.current(), target, [True] * count, [None] * count, None, None, partial(results.translated, name)
    )
    return invoker(*arguments)


def _argument_converter(hint: Hint, type_: Type) -> Callable[[Any], object] | None:
    if type_.kind in (Kind.JSON, Kind.ANY):
        return lambda value: None if value is JSON_NULL else results.unshared(value)
    if (convert := python_converter(type_)) is not None:
        return lambda value: None if value is None or (converted := convert(value)) is JSON_NULL else converted
    if hint.is_timedelta:
        return results.as_timedeltas
    return results.unshared if type_.kind is Kind.ARRAY else None


# -------------------------------------------------------------------- scalar functions


def _scalar(declaration: Declaration, types: Sequence[Type]) -> Callable[..., object]:
    if declaration.takes_batches:
        return _BatchCall(declaration, types)
    return _ValueCall(declaration, types)


class _ValueCall:
    """The executors look the function up once for many rows. Indexes and constraints do that for each call."""

    def __init__(self, declaration: Declaration, types: Sequence[Type]) -> None:
        self._declaration, self._types = declaration, types

    def _invoker(self) -> Invoker:
        function = registered(self._declaration, self._types, context.running())
        return _invoker(function, function.target, self._types, self._declaration.result)

    def __call__(self, *values: object) -> object:
        return self._invoker()(*values)

    def for_runs(self, arguments: Sequence[RowExpression], kept: dict[Any, Any]) -> RowExpression:
        """Returns the call as an expression of the row executor."""
        return RunCall(self._invoker, arguments, kept)

    def of_lists(self, columns: Sequence[list[Any]]) -> list[Any]:
        """Calls the function for each row of the columns, for the vector executor."""
        return self._invoker().of_lists(columns)


class _BatchCall:
    """The vector executor calls of_columns(). The row executor has one row at a time, which becomes a batch of one."""

    def __init__(self, declaration: Declaration, types: Sequence[Type]) -> None:
        self._declaration, self._types = declaration, types

    def __call__(self, *values: object) -> object:
        from phantomdb.query.python_functions.batches import arrays_of_rows

        returned = self._of_arrays(arrays_of_rows([values], self._types))
        return results.converter(self._declaration.name, self._declaration.result)(returned[0].as_py())

    def of_columns(self, columns: Sequence[pa.ChunkedArray]) -> pa.Array:
        from phantomdb.query.python_functions.batches import arrays_of_columns

        return self._of_arrays(arrays_of_columns(columns, self._types))

    def _of_arrays(self, arrays: Sequence[pa.Array]) -> pa.Array:
        from phantomdb.query.python_functions.batches import returned_array

        declaration = self._declaration
        function = registered(declaration, self._types, context.running())
        returned = _guarded(declaration.name, function.target, *arrays)
        try:
            return returned_array(declaration.name, returned, declaration.result, len(arrays[0]))
        except Exception as error:  # noqa: BLE001 - the result is the program's object
            failure = results.translated(declaration.name, error)
        raise failure


# -------------------------------------------------------------------- aggregates


class _Group:
    """The state of an aggregate for one group of rows, with the methods that the row executor calls."""

    def __init__(self, declaration: Declaration, types: Sequence[Type]) -> None:
        self._function = function = registered(declaration, types, context.running())
        self._types = types
        self._guarded = partial(_guarded, declaration.name)
        self._state = self._guarded(function.target)
        self._require_finished = partial(results.require_finished, name=f"step() of {declaration.name}")
        self._step = _invoker(function, self._state.step, types, None, self._require_finished)
        self._rows: list[tuple[object, ...]] = []  # of the next batch
        self.add: Callable[..., None] = self._gather if declaration.takes_batches else self._step

    def _gather(self, *values: object) -> None:
        self._rows.append(values)
        if len(self._rows) == STEP_ROWS:
            self._add_batch()

    def _add_batch(self) -> None:
        from phantomdb.query.python_functions.batches import arrays_of_rows

        rows, self._rows = self._rows, []
        self._require_finished(self._guarded(self._state.step, *arrays_of_rows(rows, self._types)))

    def result(self) -> object:
        if self._function.is_null_for_no_rows and not (self._step.count or self._function.declaration.takes_batches):
            return None
        if self._rows:
            self._add_batch()
        declaration = self._function.declaration
        return results.converter(declaration.name, declaration.result)(self._guarded(self._state.finalize))


def _aggregate(declaration: Declaration, types: Sequence[Type]) -> Callable[[], _Group]:
    return partial(_Group, declaration, types)


# -------------------------------------------------------------------- table functions


def _table(declaration: Declaration, types: Sequence[Type]) -> Callable[..., Iterator[results.Row]]:
    name = declaration.name
    rows_in = results.row_reader(name, declaration.columns)

    def rows(*values: object) -> Iterator[results.Row]:
        function = registered(declaration, types, context.running())
        returned = _invoker(function, function.target, types, None)(*values)
        if returned is None:
            return
        items = _guarded(name, iter, [returned] if results.is_table(returned) else returned)
        advance = Invoker(
            context.current(), next, (True, True), (None, None), None, None, partial(results.translated, name)
        )
        while (item := advance(items, _END)) is not _END:
            yield from rows_in(item)

    return rows


_MAKERS: dict[FunctionKind, Callable[[Declaration, Sequence[Type]], Callable[..., object]]] = {
    FunctionKind.SCALAR: _scalar,
    FunctionKind.AGGREGATE: _aggregate,
    FunctionKind.TABLE: _table,
}
