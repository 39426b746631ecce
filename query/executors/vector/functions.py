"""Functions and casts in the SQL for DuckDB: its own where they behave like ours, else our Python definitions.

    functions = VectorFunctions(connection)                 one for each DuckDB database
    with functions.statement(context) as statement:         one for each statement
        statement.call(resolved, ["c1", "c2"])  -> "(c1 + c2)"
        statement.cast("c3", TEXT, INT)         -> '"cast text to integer"(c3)'
    except duckdb.Error as error:
        raise translate(error)

A definition is registered with DuckDB on first use. Its name there derives from its own name and types, so the SQL text
of a plan is the same in every database. It gets Arrow columns and works row by row. An aggregate's definition gets the
rows of its group as one list. Exceptions reach the caller unchanged.

A function that needs the statement's context gets the statement's number as its first argument, since DuckDB calls it
from its own threads.
"""

from __future__ import annotations

import hashlib
import inspect
import itertools
import re
import threading
from collections.abc import Callable, Mapping, Sequence
from types import MappingProxyType
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from phantomdb.core._ext.codec import classes_of
from phantomdb.core.errors import PhantomError
from phantomdb.query import context
from phantomdb.query import errors as query_errors
from phantomdb.query._ext.values import scale_of, scale_of_quotient
from phantomdb.query.arrow.values import (
    Convert,
    arrow_type,
    decoder,
    encoder,
    exact_decimal,
    have_infinite,
    require_short_intervals,
)
from phantomdb.query.errors import (
    CardinalityViolation,
    DatetimeOutOfRange,
    DivisionByZero,
    FeatureNotSupported,
    InvalidPrecedingOrFollowingSize,
    InvalidTextRepresentation,
    NumericTooWide,
    NumericValueOutOfRange,
    OutOfQueryMemory,
    QueryError,
    StatementCancelled,
)
from phantomdb.query.executors.vector import zones as vector_zones
from phantomdb.query.executors.vector.kernels import (
    Kernel,
    cast_kernel,
    json_kernel,
    number_texts,
    of_present_rows,
    quotient_kernel,
    variance_kernel,
)
from phantomdb.query.executors.vector.lowering.literals import literal
from phantomdb.query.executors.vector.repeats import is_constant, of_distinct_rows
from phantomdb.query.functions import duckdb_casts, duckdb_sql
from phantomdb.query.functions.duckdb_casts import (
    DECIMAL_DIGITS_MAX,
    PRODUCT_SCALE,
    ROUNDED_SCALE,
    duckdb_type,
    has_any_blanks,
    without_blanks,
)
from phantomdb.query.functions.numbers import arithmetic as numbers
from phantomdb.query.functions.properties import Digits, Operation
from phantomdb.query.functions.registry import FunctionKind, Resolved, Volatility
from phantomdb.query.plans.facts import is_immutable_cast, writes_in_zone
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.support.long_calls import enforcing
from phantomdb.query.values import (
    BIGINT,
    BYTES,
    DOUBLE,
    INT,
    INTERVAL,
    JSON,
    NUMERIC,
    TEXT,
    TIMESTAMPTZ,
    Kind,
    Type,
    array,
    casts,
    decimal,
)
from phantomdb.query.values.order_bytes import order_bytes

if TYPE_CHECKING:
    import duckdb
    import pyarrow as pa

# DuckDB would hash a long array anew for each row.
SHARING = (Operation.OVERLAPS, Operation.CONTAINED, Operation.CONTAINS)
_NUMBER_TEXT = "text of a number of jsonb"
_RAISED_MAX = 1000  # the most errors kept, in case translate() never collects them
# Errors raised by our functions, by the number in the text DuckDB makes of them. Taken out by translate().
_raised: Bounded[int, BaseException] = Bounded(_RAISED_MAX)
_numbers = itertools.count(1)
_lists: dict[int, list[object]] = {}  # long array arguments, by the number that stands for them in the SQL text
_CHECKED_ROWS = 64  # rows computed between two checks for cancellation


class VectorFunctions:
    """The definitions registered with one DuckDB database. Thread safe."""

    deadline = None  # as a limit; the statements have their own

    def __init__(self, connection: duckdb.DuckDBPyConnection) -> None:
        self._connection = connection
        self._registered: set[str] = set()
        self._mutex = threading.Lock()
        self.contexts: dict[int, context.StatementContext] = {}

    def statement(self, statement_context: context.StatementContext) -> StatementFunctions:
        number = next(_numbers)
        self.contexts[number] = statement_context
        return StatementFunctions(self, number)

    def check_unless_caught(self) -> None:
        """The limit of a definition that is not told its statement: raises if every running statement must stop."""
        reason = None
        for statement in self.contexts.copy().values():
            try:
                if statement.cancellation is not None:
                    statement.cancellation.check_unless_caught()
                return
            except query_errors.StatementCancelled as error:
                reason = type(error)
        if reason is not None:
            raise reason

    def ensure(
        self,
        name: str,
        python: Callable[..., object],
        arguments: Sequence[Type],
        result: Type,
        *,
        is_strict: bool,
        asks_context: bool,
        is_volatile: bool,
        scale: int | None = None,
    ) -> None:
        """Registers `python` under `name`, once. `scale`: of a numeric result."""
        with self._mutex:
            if name in self._registered:
                return
            parameter_types = [INT, *arguments] if asks_context or not arguments else list(arguments)
            encode, arrow_result, named = _returned(result, scale)
            self._register(
                name,
                _row_by_row(self, python, arguments, encode, arrow_result, is_strict, asks_context, is_volatile),
                [_parameter_type(type_) for type_ in parameter_types],
                named,
                has_side_effects=is_volatile or asks_context,
            )

    def ensure_clock(self, name: str) -> None:
        """Registers one of the functions of zones.py, once."""
        with self._mutex:
            if name in self._registered:
                return

            def run(zones: pa.ChunkedArray, timestamps: pa.ChunkedArray) -> pa.Array:
                try:
                    return vector_zones.run(name, zones, timestamps)
                except Exception as error:
                    raise _stash(error) from error

            takes_local_time = name in (vector_zones.TO_TIMESTAMPTZ, vector_zones.TO_TIMESTAMPTZ_IN)
            parameter_types = ["VARCHAR", "TIMESTAMP" if takes_local_time else "TIMESTAMPTZ"]
            self._register(name, run, parameter_types, "BIGINT")

    def ensure_aggregate(
        self,
        name: str,
        python: Callable[..., object],
        arguments: Sequence[Type],
        result: Type,
        scale: int | None = None,
    ) -> None:
        with self._mutex:
            if name in self._registered:
                return
            fields = ", ".join(f"a{index} {_parameter_type(type_)}" for index, type_ in enumerate(arguments))
            encode, arrow_result, named = _returned(result, scale)
            self._register(
                name,
                _group_by_group(python, arguments, encode, arrow_result),
                [f"STRUCT({fields or 'a0 BOOLEAN'})[]"],
                named,
            )

    def _register(
        self,
        name: str,
        run: Callable[..., pa.Array],
        parameter_types: list[str],
        result_type: str,
        *,
        has_side_effects: bool = False,
    ) -> None:
        # DuckDB reads the signature: it does not understand *columns, and would evaluate the annotations.
        run.__signature__ = inspect.Signature(  # type: ignore[attr-defined]
            [inspect.Parameter(f"a{index}", inspect.Parameter.POSITIONAL_ONLY) for index in range(len(parameter_types))]
        )
        create: Any = self._connection.create_function
        create(
            name,
            run,
            parameter_types,
            result_type,
            type="arrow",
            null_handling="special",
            side_effects=has_side_effects,
        )
        self._registered.add(name)


class StatementFunctions:
    """Prints the functions of one statement. Close it when the statement has run."""

    def __init__(self, functions: VectorFunctions, number: int) -> None:
        self._functions, self._number = functions, number
        self.asks_context = False  # the printed text is valid for this statement only
        self._lists: list[int] = []

    def __enter__(self) -> StatementFunctions:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._functions.contexts.pop(self._number, None)
        for number in self._lists:
            _lists.pop(number, None)

    # ---- printing

    def cast(self, sql: str, source: Type, target: Type, is_explicit: bool = False) -> str:
        """SQL text that converts `sql`. Raises FeatureNotSupported if DuckDB has no such type."""
        native = duckdb_casts.native_cast(sql, source, target, is_explicit)
        if native is None and source == JSON:
            native = self._scalar_cast(sql, target)
        if native is not None and duckdb_sql.PYTHON not in native:
            return self._with_zone(native)
        how = "cast" if is_explicit else "assign"
        name = f"{how} {_label(source)} to {_label(target)}"
        asks = asks_context(source, target)
        convert = casts.caster(source, target, is_explicit)
        kernel = cast_kernel(source, target, convert)
        self._functions.ensure(
            name,
            kernel or convert,
            (source,),
            target if kernel is None else _with_bytes(target),
            is_strict=True,
            asks_context=asks,
            is_volatile=False,
        )
        if native is None:
            return self._invoke(name, [sql], (source,), asks)
        self.asks_context = self.asks_context or asks
        return native.replace(f"{duckdb_sql.PYTHON}(", f"{_quoted(name)}({f'{self._number}, ' * asks}")

    def _scalar_cast(self, sql: str, target: Type) -> str | None:
        """A cast of jsonb to a number or a boolean, by way of its text."""
        native = duckdb_casts.scalar_cast(sql, target, _quoted(_NUMBER_TEXT))
        if native is not None:
            self._number_text()
        return native

    def _number_text(self) -> str:
        kernel = Kernel(lambda _document: None, number_texts)  # NULL leaves a row to the cast's definition
        self._functions.ensure(
            _NUMBER_TEXT, kernel, (BYTES,), TEXT, is_strict=True, asks_context=False, is_volatile=False
        )
        return _quoted(_NUMBER_TEXT)

    def scale_of_cast(self, sql: str, source: Type, is_explicit: bool) -> str:
        """SQL text of the scale of the numeric that a cast gives. DuckDB itself reads that of plain digits."""
        name, convert = f"scale of {_label(source)} as numeric", casts.caster(source, NUMERIC, is_explicit)
        self._functions.ensure(
            name,
            lambda value: _scale(convert(value)),
            (source,),
            INT,
            is_strict=True,
            asks_context=False,
            is_volatile=False,
        )
        if source not in (TEXT, JSON):
            return self._invoke(name, [sql], (source,), False)

        def body(names: Sequence[str]) -> str:
            text = names[0] if source == TEXT else f"{self._number_text()}({names[0]})"
            plain = "CASE WHEN regexp_full_match({0}, '-?[0-9.]+') THEN strlen(split_part({0}, '.', 2)) END"
            read = duckdb_sql.once([text], lambda texts: f"CAST({plain.format(*texts)} AS INTEGER)")
            return f"CASE WHEN {names[0]} IS NOT NULL THEN coalesce({read}, {_quoted(name)}({names[0]})) END"

        return duckdb_sql.once([sql], body)

    def sort_key(self, sql: str, type_: Type) -> str:
        """SQL text of the key by which DuckDB orders, groups and joins a value: the value itself, the key of its data
        type, or for a document its order-preserving bytes."""
        if type_.has_key and (native := type_.data_type.duckdb_key(sql)) is not None:
            return native
        if has_any_blanks(type_) and not type_.has_key:
            return without_blanks(sql, type_)
        order = type_.data_type.key if type_.has_key else order_bytes(type_)
        if order is None:
            return sql
        name, result = f"order of {_label(type_)}", BYTES if type_.has_key else _bytes_like(type_)
        self._functions.ensure(name, order, (type_,), result, is_strict=True, asks_context=False, is_volatile=False)
        return self._invoke(name, [sql], (type_,), False)

    def call(
        self, resolved: Resolved, arguments: Sequence[str], lists: Mapping[int, list[object]] = MappingProxyType({})
    ) -> str:
        """SQL text of a scalar function; the arguments have the types of `resolved`. `lists`: long constant arrays, by
        argument position. A definition gets them directly instead of once for each row."""
        text = self._duckdb_sql(resolved, arguments)
        if (text is None or resolved.overload.operation in SHARING) and lists and json_kernel(resolved) is None:
            return self._call_with_lists(resolved, arguments, lists)
        if text is None:
            return f"{self._definition(resolved)}{self._list(arguments, resolved.arguments, _asks(resolved))}"
        return self._filled(text, resolved)

    def _call_with_lists(self, resolved: Resolved, arguments: Sequence[str], lists: Mapping[int, list[object]]) -> str:
        python, positions = resolved.overload.python, set(lists)
        texts, types = list(arguments), list(resolved.arguments)
        for position, items in lists.items():
            number = next(_numbers)
            _lists[number] = items
            self._lists.append(number)
            texts[position], types[position] = str(number), INT

        def run(*values: Any) -> object:
            return python(*(_lists[value] if position in positions else value for position, value in enumerate(values)))

        name = f"{_name_of(resolved)} lists {', '.join(map(str, lists))}"
        self._functions.ensure(
            name,
            run,
            types,
            resolved.result,
            is_strict=resolved.overload.is_strict,
            asks_context=True,
            is_volatile=resolved.overload.volatility is Volatility.VOLATILE,
        )
        return self._invoke(name, texts, types, asks=True)

    def float_arithmetic(self, steps: str, operands: Sequence[str]) -> str:
        """SQL text of numbers.float_arithmetic()."""
        types = (TEXT, array(DOUBLE))
        self._functions.ensure(
            "float arithmetic",
            numbers.float_arithmetic,
            types,
            DOUBLE,
            is_strict=True,
            asks_context=False,
            is_volatile=False,
        )
        return self._invoke("float arithmetic", [f"'{steps}'", f"[{', '.join(operands)}]"], types, False)

    def aggregate(
        self,
        resolved: Resolved,
        arguments: Sequence[str],
        *,
        is_distinct: bool = False,
        order_by: str = "",
        tail: str = "",
        ignore_nulls: bool = False,
    ) -> str:
        """SQL text of an aggregate or window function. `order_by`: its own, as "ORDER BY ..." or empty; `tail`: FILTER
        and OVER."""
        text = self._duckdb_sql(resolved, arguments)
        if text is not None and is_distinct and duckdb_sql.EACH in text:
            text = None
        ordered = f" {order_by}" if order_by else ""
        if text is None and resolved.overload.kind is FunctionKind.WINDOW:
            raise FeatureNotSupported(f"{resolved.overload.name}() of these types")
        if text is None and is_distinct and order_by:  # DuckDB would have to sort by the whole of each packed row
            raise FeatureNotSupported(f"{resolved.overload.name}(DISTINCT ... ORDER BY ...) of these types")
        if text is None and writes_in_zone(resolved.result, resolved.arguments) and not self.is_in_utc():
            # Groups get no context.
            raise FeatureNotSupported(f"{resolved.overload.name}() of these types in a time zone other than UTC")
        if text is None:
            packed = (
                ", ".join(
                    f"a{index} := {self._as_parameter(argument, type_)}"
                    for index, (argument, type_) in enumerate(zip(arguments, resolved.arguments, strict=True))
                )
                or "a0 := TRUE"
            )
            name = _name_of(resolved)
            self._functions.ensure_aggregate(
                name,
                resolved.overload.python,
                resolved.arguments,
                resolved.result,
                _scale_of(resolved),
            )
            return f"{_quoted(name)}(list({'DISTINCT ' * is_distinct}struct_pack({packed}){ordered}){_spaced(tail)})"
        for mark, filled in (
            (duckdb_sql.DISTINCT, "DISTINCT " * is_distinct),
            (duckdb_sql.ORDER, ordered),
            (duckdb_sql.NULLS, " IGNORE NULLS" * ignore_nulls),
            (duckdb_sql.EACH, ""),
            (duckdb_sql.TAIL, _spaced(tail)),
        ):
            text = text.replace(mark, filled)
        return self._filled(text, resolved)

    def _duckdb_sql(self, resolved: Resolved, arguments: Sequence[str]) -> str | None:
        sql = resolved.overload.duckdb
        if sql is None or _joins_numerics(resolved):
            return None
        if isinstance(sql, str):
            return duckdb_sql.template(sql, arguments)
        return sql(arguments, resolved.arguments, resolved.result)

    def _filled(self, text: str, resolved: Resolved) -> str:
        if duckdb_sql.PYTHON in text:
            # DuckDB's SQL passes its arguments on unconverted; they include no numerics without a precision
            asks = _asks(resolved)
            self.asks_context = self.asks_context or asks
            text = text.replace(f"{duckdb_sql.PYTHON}(", f"{self._definition(resolved)}({f'{self._number}, ' * asks}")
        if duckdb_sql.DIVIDE in text:
            text = text.replace(duckdb_sql.DIVIDE, self._average(resolved.arguments[0]))
        if duckdb_sql.VARIANCE in text:
            text = text.replace(duckdb_sql.VARIANCE, self._variance(resolved))
        return self._with_zone(text)

    def _variance(self, resolved: Resolved) -> str:
        scale, gives_scale = resolved.arguments[0].scale or 0, resolved.result == INT
        name = f"{'scale of ' * gives_scale}{resolved.overload.name} of sums with scale {scale}"
        self._functions.ensure(
            name,
            variance_kernel(*duckdb_sql.VARIANCES[resolved.overload.name], gives_scale=gives_scale),
            (BIGINT, decimal(DECIMAL_DIGITS_MAX, scale), decimal(DECIMAL_DIGITS_MAX, 2 * scale)),
            resolved.result,
            scale=_scale_of(resolved),
            is_strict=True,
            asks_context=False,
            is_volatile=False,
        )
        return _quoted(name)

    def _average(self, type_: Type) -> str:
        from phantomdb.query.functions.aggregates import interval_average, sum_type

        if type_.kind is Kind.INTERVAL:
            name, sums = "average of intervals", [*[decimal(DECIMAL_DIGITS_MAX)] * 3, BIGINT]
            self._functions.ensure(
                name, interval_average, sums, INTERVAL, is_strict=True, asks_context=False, is_volatile=False
            )
            return _quoted(name)
        total = sum_type(type_)
        name = f"average of {total}"
        self._functions.ensure(
            name,
            numbers.numeric_quotient if total == TEXT else quotient_kernel(numbers.numeric_quotient, gives_scale=False),
            (NUMERIC if total == TEXT else total, BIGINT),
            NUMERIC,
            scale=ROUNDED_SCALE,
            is_strict=True,
            asks_context=False,
            is_volatile=False,
        )
        return _quoted(name)

    def is_in_utc(self) -> bool:
        """Whether the session's time zone is UTC. Asking makes the printed text valid for this statement only."""
        self.asks_context = True
        return self._functions.contexts[self._number].timezone == "UTC"

    def _with_zone(self, text: str) -> str:
        """Fills in the marks of the clock and of time zones."""
        if duckdb_sql.NOW in text:
            self.asks_context = True
            text = text.replace(duckdb_sql.NOW, literal(self._functions.contexts[self._number].now, TIMESTAMPTZ))
        if duckdb_sql.LOCAL in text or duckdb_sql.TIMESTAMPTZ_OF in text or duckdb_sql.IS_UTC in text:
            self.asks_context = True
            zone = self._functions.contexts[self._number].timezone
            for mark, name in (
                (duckdb_sql.LOCAL, vector_zones.LOCAL),
                (duckdb_sql.TIMESTAMPTZ_OF, vector_zones.TO_TIMESTAMPTZ),
            ):
                if mark not in text:
                    continue
                if zone == "UTC":
                    text = text.replace(mark, "epoch_us(")
                else:
                    self._functions.ensure_clock(name)
                    text = text.replace(mark, f"{_quoted(name)}('{zone.replace(chr(39), chr(39) * 2)}', ")
            text = text.replace(duckdb_sql.IS_UTC, "TRUE" if zone == "UTC" else "FALSE")
        for mark, name in (
            (duckdb_sql.LOCAL_IN, vector_zones.LOCAL_IN),
            (duckdb_sql.TIMESTAMPTZ_IN, vector_zones.TO_TIMESTAMPTZ_IN),
        ):
            if mark in text:
                self._functions.ensure_clock(name)
                text = text.replace(mark, f"{_quoted(name)}(")
        return text

    def _definition(self, resolved: Resolved) -> str:
        overload = resolved.overload
        name = _name_of(resolved)
        # a variant that works on bytes gets documents undecoded
        of_bytes = json_kernel(resolved)
        arguments, result = resolved.arguments, resolved.result
        if of_bytes is not None:
            arguments, result = tuple(map(_with_bytes, arguments)), _with_bytes(result)
        self._functions.ensure(
            name,
            of_bytes or _of_columns(resolved) or overload.python,
            arguments,
            result,
            scale=_scale_of(resolved),
            is_strict=overload.is_strict,
            asks_context=_asks(resolved),
            is_volatile=overload.volatility is Volatility.VOLATILE,
        )
        return _quoted(name)

    def _invoke(self, name: str, arguments: Sequence[str], types: Sequence[Type], asks: bool) -> str:
        return _quoted(name) + self._list(arguments, types, asks)

    def _list(self, arguments: Sequence[str], types: Sequence[Type], asks: bool) -> str:
        texts = [self._as_parameter(argument, type_) for argument, type_ in zip(arguments, types, strict=True)]
        self.asks_context = self.asks_context or asks
        if asks or not texts:
            texts.insert(0, str(self._number) if asks else "0")
        return f"({', '.join(texts)})"

    @staticmethod
    def _as_parameter(argument: str, type_: Type) -> str:
        name = _parameter_type(type_)
        return f"CAST({argument} AS {name})" if name != duckdb_type(type_) else argument


def _of_columns(resolved: Resolved) -> Kernel | None:
    if resolved.overload.operation is Operation.DIVIDE and numbers.are_in_columns(resolved.arguments):
        return quotient_kernel(resolved.overload.python, gives_scale=resolved.result == INT)
    return None


def scale_variant(resolved: Resolved) -> Resolved:
    """The function that gives the scale of this one's numeric result. Of the aggregates that round, DuckDB computes
    only variances, whose last step is ours."""
    overload, python = resolved.overload, resolved.overload.python
    if overload.operation is Operation.DIVIDE:
        overload = replace(overload, python=scale_of_quotient, duckdb=None)
    elif overload.kind is FunctionKind.SCALAR:
        overload = replace(overload, python=lambda *values: _scale(python(*values)), duckdb=None)
    else:
        overload = replace(overload, python=lambda: _ScaleOfAggregate(python()))
    return Resolved(overload, resolved.arguments, INT)


class _ScaleOfAggregate:
    def __init__(self, state: Any) -> None:
        self._state, self.add = state, state.add

    def result(self) -> int | None:
        return _scale(self._state.result())


def _scale(value: Any) -> int | None:
    return None if value is None else scale_of(value) if value.is_finite() else 0


def _with_bytes(type_: Type) -> Type:
    return BYTES if type_.kind is Kind.JSON else type_


def _bytes_like(type_: Type) -> Type:
    return BYTES if type_.element is None else array(_bytes_like(type_.element))


def _quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def _spaced(tail: str) -> str:
    return f" {tail}" if tail else ""


def _name_of(resolved: Resolved) -> str:
    return f"{resolved.overload.name}({', '.join(map(_label, resolved.arguments))}) -> {_label(resolved.result)}"


def _label(type_: Type) -> str:
    """A type in the name of a definition. Enumerations and rows get a digest, since their names are used again: in
    other schemas, and after ALTER TYPE."""
    element = type_.innermost
    if element.user_type is None and not element.collation:
        return str(type_)
    return f"{type_} {hashlib.blake2b(repr(element).encode(), digest_size=8).hexdigest()}"


def _asks(resolved: Resolved) -> bool:
    overload = resolved.overload
    is_immutable = overload.volatility is Volatility.IMMUTABLE and not writes_in_zone(
        resolved.result, resolved.arguments
    )
    return not is_immutable or overload.is_long


def asks_context(source: Type, target: Type) -> bool:
    """Whether a cast depends on the statement: on its time zone, on what "now" is, or on its catalog."""
    return not is_immutable_cast(source, target) or "regconfig" in (source.name, target.name)


def _joins_numerics(resolved: Resolved) -> bool:
    """Whether the function makes an array of numerics whose scales may differ, of which DuckDB would round some."""
    is_scalar = resolved.overload.kind is FunctionKind.SCALAR
    return is_scalar and resolved.result.element == NUMERIC and resolved.overload.digits is not Digits.OF_FIRST


def _scale_of(resolved: Resolved) -> int | None:
    """The scale of a definition's numeric result, if it is not that of its type."""
    if resolved.result != NUMERIC:
        return None
    if resolved.overload.digits is Digits.ROUNDED:
        return ROUNDED_SCALE
    return PRODUCT_SCALE if resolved.overload.operation is Operation.MULTIPLY else None


def _returned(result: Type, scale: int | None) -> tuple[Convert | None, pa.DataType, str]:
    """(encoder, Arrow's type, DuckDB's type) of what a definition returns. `scale`: of a numeric."""
    if scale is None:
        return encoder(result), arrow_type(result), duckdb_type(result)
    wide = decimal(DECIMAL_DIGITS_MAX, scale)
    return exact_decimal(scale), arrow_type(wide), duckdb_type(wide)


def _with_texts(type_: Type) -> Type:
    """Returns the type in which a value is passed to Python. A numeric without a precision is passed as text, which
    keeps all digits of any DECIMAL."""
    if type_.element is not None:
        return array(_with_texts(type_.element))
    return TEXT if type_.kind is Kind.DECIMAL and type_.precision is None else type_


def _parameter_type(type_: Type) -> str:
    return duckdb_type(_with_texts(type_))


# -------------------------------------------------------------------- what DuckDB calls


def _row_by_row(
    functions: VectorFunctions,
    python: Callable[..., object],
    arguments: Sequence[Type],
    encode: Convert | None,
    arrow_result: pa.DataType,
    is_strict: bool,
    asks: bool,
    is_volatile: bool,
) -> Callable[..., pa.Array]:
    decoders = [decoder(type_, numerics_are_texts=True) for type_ in arguments]
    is_padded = asks or not arguments
    # A Python function of the program takes whole columns: as Arrow if it is over batches, and else as lists. The key
    # of a collation takes Arrow too.
    of_columns, of_lists = getattr(python, "of_columns", None), getattr(python, "of_lists", None)
    is_per_row = of_columns is None and of_lists is None

    def compute(rows: Sequence[tuple[object, ...]]) -> list[object]:
        if is_strict:
            return [None if None in row else python(*row) for row in rows]
        return [python(*row) for row in rows]

    def compute_checked(rows: Sequence[tuple[object, ...]], statement: context.StatementContext) -> list[object]:
        results: list[object] = []
        for start in range(0, len(rows), _CHECKED_ROWS):
            statement.check()
            results += compute(rows[start : start + _CHECKED_ROWS])
        return results

    def run(*columns: pa.ChunkedArray) -> pa.Array:
        inputs = columns[1:] if is_padded else columns
        if is_strict and is_per_row and any(2 * column.null_count > len(column) for column in inputs):
            return of_present_rows(run, columns, arrow_result)
        try:
            for column in inputs:
                require_short_intervals(column)
            if of_columns is not None and len(columns[0]):
                if not is_padded:
                    with enforcing(functions, True):
                        return of_columns(inputs)
                with context.use(functions.contexts[columns[0][0].as_py()]):
                    return of_columns(inputs)
            values = [
                decode(column[:1]) * len(column) if is_per_row and is_constant(column) else decode(column)
                for decode, column in zip(decoders, inputs, strict=True)
            ]
            if of_lists is not None and values and values[0]:
                with context.use(functions.contexts[columns[0][0].as_py()]):
                    return _as_array(of_lists(values), encode, arrow_result)
            if values and not asks and not any(type(None) in classes_of(column) for column in values):
                with enforcing(functions, True):
                    return _as_array(list(map(python, *values)), encode, arrow_result)
            rows = list(zip(*values, strict=True)) if values else [()] * len(columns[0])
            statement = functions.contexts.get(columns[0][0].as_py()) if asks and rows else None
            if statement is None:
                with enforcing(functions, True):
                    results = compute(rows)
            else:
                with context.use(statement), enforcing(statement.cancellation, not is_volatile):
                    results = compute_checked(rows, statement)
            return _as_array(results, encode, arrow_result)
        except Exception as error:
            raise _stash(error) from error

    return (lambda *columns: of_distinct_rows(run, *columns)) if is_per_row and not is_volatile else run


def _group_by_group(
    python: Callable[..., Any], arguments: Sequence[Type], encode: Convert | None, arrow_result: pa.DataType
) -> Callable[..., pa.Array]:
    decoders = [decoder(type_, numerics_are_texts=True) for type_ in arguments]

    def run(column: pa.ChunkedArray) -> pa.Array:
        import pyarrow as pa

        try:
            require_short_intervals(column)
            results = []
            for group in column:
                state = python()
                members = group.values
                if members is not None and len(members):
                    if not decoders:
                        for _ in range(len(members)):
                            state.add()
                    else:
                        values = [
                            decode(pa.chunked_array([members.field(index)])) for index, decode in enumerate(decoders)
                        ]
                        for row in zip(*values, strict=True):
                            state.add(*row)
                results.append(state.result())
            return _as_array(results, encode, arrow_result)
        except Exception as error:
            raise _stash(error) from error

    return run


def _as_array(values: list[object], encode: Convert | None, type_: pa.DataType) -> pa.Array:
    import pyarrow as pa

    if encode is not None:
        values = [None if value is None else encode(value) for value in values]
    if (pa.types.is_timestamp(type_) or pa.types.is_date(type_)) and have_infinite(values):
        raise NumericTooWide("infinity is not supported by this query: dates and timestamps must be finite")
    try:
        return pa.array(values, type_)
    except (pa.ArrowInvalid, OverflowError):
        if not pa.types.is_decimal(type_):
            raise
        raise NumericTooWide(
            f"a numeric has more than the {type_.precision - type_.scale} digits before the "
            "point that queries over whole tables have room for"
        ) from None


def _stash(error: BaseException) -> RuntimeError:
    number = next(_numbers)
    _raised.put(number, error)
    return RuntimeError(f"phantomdb raised {number}.")


# -------------------------------------------------------------------- DuckDB's errors


def raise_sql(code: str, message: str) -> str:
    """SQL text that raises the error with this code of query/errors.py."""
    return f"error('phantomdb[{code}] " + message.replace("'", "''") + "')"


_BY_CODE = {
    class_.code: class_
    for class_ in vars(query_errors).values()
    if isinstance(class_, type) and issubclass(class_, QueryError)
}
_WIDTHS = {"INT16": "smallint", "INT32": "integer", "INT64": "bigint", "HUGEINT": "numeric", "INT128": "numeric"}


def translate(error: Exception) -> Exception:
    """Our error for an error of DuckDB. An error that a definition raised is returned unchanged."""
    text = str(error)
    if (match := re.search(r"phantomdb raised (\d+)\.", text)) and (original := _raised.pop(int(match.group(1)), None)):
        return original if isinstance(original, Exception) else error
    if match := re.search(r"phantomdb\[(\w+)\] (.*)", text):
        return _BY_CODE.get(match.group(1), QueryError)(match.group(2))
    name, first = type(error).__name__, text.split("\n", 1)[0].split(": ", 1)[-1]
    if re.search(r"[Dd]ivision by zero", text):
        return DivisionByZero()
    if "More than one row returned by a subquery" in text:
        return CardinalityViolation("more than one row returned by a subquery used as an expression")
    if "expression cannot be negative" in text:
        return InvalidPrecedingOrFollowingSize("frame offset must not be negative")
    match name:
        case "InterruptException":
            return StatementCancelled()
        case "OutOfMemoryException":
            return OutOfQueryMemory()
        case "NotImplementedException":
            return FeatureNotSupported(first)
        case "OutOfRangeException" | "ConversionException":
            return _value_error(first)
    return PhantomError(f"the vector executor failed: {first}")


def _value_error(first: str) -> Exception:
    if re.search(r"(?i)timestamp|\bdate\b|interval|\btime\b", first):
        return DatetimeOutOfRange("timestamp out of range")
    width = re.search(r"(?:destination|to) type (INT\d+)", first) or re.search(r"of (INT\d+|HUGEINT) |INT\d+", first)
    if "DECIMAL" in first:
        return NumericTooWide("numeric field overflow: more than 38 digits, or than the type has")
    if re.search(r"(?i)out of range|overflow|does not fit|can't be cast|failed to cast decimal", first):
        type_name = next((group for group in width.groups() if group), width.group()) if width else ""
        return NumericValueOutOfRange(f"{_WIDTHS.get(type_name, 'value')} out of range")
    return InvalidTextRepresentation(first)
