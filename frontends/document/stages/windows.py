"""$setWindowFields: values computed over the neighbours of a document in its partition.

If frames begin at the start of a partition, each document adds to the same state; for other frames each document starts
a new one. A function yields its results one by one, and keeps what it needs of the whole partition in a spool."""

from __future__ import annotations

import datetime
import math
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import groupby, pairwise, repeat
from operator import itemgetter
from typing import Any, TypeVar, cast

from msgspec import Struct

from phantomdb.frontends.document import values
from phantomdb.frontends.document.errors import CommandNotSupported, FailedToParse
from phantomdb.frontends.document.expressions.accumulator_states import held_bytes
from phantomdb.frontends.document.expressions.base import Evaluate, fail, is_null
from phantomdb.frontends.document.expressions.compiler import compile_evaluate, get_path
from phantomdb.frontends.document.expressions.dates import add_units, unit_of
from phantomdb.frontends.document.expressions.numbers import combine
from phantomdb.frontends.document.operands import whole
from phantomdb.frontends.document.paths import Route
from phantomdb.frontends.document.scores import scored_like
from phantomdb.frontends.document.sorting import compile_sort_key, sort_fields
from phantomdb.frontends.document.stages.accumulators import ACCUMULATORS, compile_accumulator
from phantomdb.frontends.document.stages.base import Context, Stage, evaluated, stage
from phantomdb.frontends.document.values import MISSING, Document, OrderKey, order_key
from phantomdb.plugin import Sorter, Tally, spooled

T = TypeVar("T")
UNBOUNDED, CURRENT = "unbounded", "current"
_UNIT_MS = {
    "week": 604_800_000,
    "day": 86_400_000,
    "hour": 3_600_000,
    "minute": 60_000,
    "second": 1000,
    "millisecond": 1,
}

Rows = Sequence[Document]  # it may be in a file
Compute = Callable[[Rows], Iterator[object]]  # sorted partition -> a value for each document


class Output(Struct, frozen=True, dict=True):
    context: Context
    sort_by: Mapping[str, Any] | None

    @property
    def only_path(self) -> tuple[str, ...]:
        """The path of a sort by one field in ascending order."""
        fields = sort_fields(self.sort_by) if self.sort_by else []
        if len(fields) != 1 or fields[0][1] < 0:
            raise fail(
                5339902, "a range, $derivative, $integral or $linearFill needs a sortBy of one field in ascending order"
            )
        return fields[0][0]

    def need_sort(self, name: str) -> None:
        if not self.sort_by:
            raise fail(5371602, f"{name} must be specified with a top level sortBy expression")


# -------------------------------------------------------------------- frames


def _position(bound: Any, index: int, count: int, is_lower: bool) -> int:
    if bound == UNBOUNDED:
        return 0 if is_lower else count
    offset = 0 if bound == CURRENT else bound
    return max(index + offset, 0) if is_lower else max(min(index + offset + 1, count), 0)


def _bounds(window: Mapping[str, object], key: str) -> tuple[object, object]:
    bounds = window[key]
    if not isinstance(bounds, list | tuple) or len(bounds) != 2:
        raise FailedToParse(f"Window bounds must be a 2-element array: {bounds!r:.60}")
    for bound in bounds:
        if bound in (UNBOUNDED, CURRENT):
            continue
        if key == "documents" and whole(bound) is None:
            raise FailedToParse(f"Numeric document-based bounds must be an integer, found {bound!r:.40}")
        if not values.is_number(bound):
            raise FailedToParse("Window bounds must be 'unbounded', 'current', or a number")
    low, high = bounds
    return (
        whole(low) if key == "documents" and low not in (UNBOUNDED, CURRENT) else low,
        whole(high) if key == "documents" and high not in (UNBOUNDED, CURRENT) else high,
    )


def compile_frames(window: Mapping[str, object] | None, output: Output) -> Callable[[Rows], Iterator[tuple[int, int]]]:
    """A function that gives the first and last position of the frame of each document in a partition."""
    if window is None or not window:
        return lambda rows: repeat((0, len(rows)), len(rows))
    for key in window:
        if key not in ("documents", "range", "unit"):
            raise FailedToParse(f"'window' field that has an unknown argument: {key}")
    if ("documents" in window) == ("range" in window):
        raise FailedToParse("Window bounds can specify either 'documents' or 'unit', not both, and one of them")
    if "documents" in window:
        low, high = _bounds(window, "documents")
        if (low, high) != (UNBOUNDED, UNBOUNDED):
            output.need_sort("Document-based bounds")
        return lambda rows: (
            (_position(low, index, len(rows), True), _position(high, index, len(rows), False))
            for index in range(len(rows))
        )
    low, high = _bounds(window, "range")
    unit = unit_of(window["unit"], "window") if "unit" in window else None
    path = output.only_path

    def frames(rows: Rows) -> Iterator[tuple[int, int]]:
        keys = spooled((order_key(None if (at := get_path(row, path)) is MISSING else at) for row in rows), "window")
        for row in rows:
            value = get_path(row, path)
            if unit is None and not values.is_number(value):
                raise fail(
                    5429414,
                    f"Invalid range: Expected the sortBy field to be a number, but it was {values.type_name(value)}",
                )
            if unit is not None and not isinstance(value, datetime.datetime):
                raise fail(
                    5429513,
                    f"Invalid range: Expected the sortBy field to be a Date, but it was {values.type_name(value)}",
                )
            start = 0 if low == UNBOUNDED else bisect_left(keys, order_key(_shifted(value, low, unit)))
            end = len(rows) if high == UNBOUNDED else bisect_right(keys, order_key(_shifted(value, high, unit)))
            yield start, end

    return frames


def _shifted(value: Any, bound: Any, unit: str | None) -> object:
    if bound == CURRENT:
        return value
    if unit is None:
        return combine(lambda a, b: a + b, value, bound)
    return add_units(value, unit, int(bound))


# -------------------------------------------------------------------- functions


def _between(held: Sequence[T], start: int, end: int) -> Iterable[T]:
    """A slice of a list or a spool."""
    return held[start:end] if type(held) is list else map(held.__getitem__, range(start, end))


def _accumulating(name: str, argument: object, window: Mapping[str, Any] | None, output: Output) -> Compute:
    accumulator = compile_accumulator({name: argument}, output.context.variables, output.context.variables)
    frames = compile_frames(window, output)
    # MongoDB gives a moving sum of longs as an int where it fits.
    is_narrowed = name == "$sum" and window and window.get("documents", window.get("range"))[0] != UNBOUNDED

    def compute(rows: Rows) -> Iterator[object]:
        adds = spooled((accumulator.evaluate(row, output.context.scope(row)) for row in rows), "window")
        state = growing = accumulator.start()  # for frames that begin with the partition
        counted = Tally("window", lambda: held_bytes({state, growing})).counted
        done, last, result = 0, None, None
        for start, end in frames(rows):
            if (start, end) != last:
                state = growing if start == 0 else accumulator.start()
                for value in _between(adds, done if start == 0 else start, end):
                    state.add(counted(value) if accumulator.most_values else value)
                done, last, result = end if start == 0 else done, (start, end), state.result()
                if is_narrowed and values.is_long(result):
                    result = int(cast("int", result))
            yield result

    return compute


def _ranking(name: str, argument: object, output: Output) -> Compute:
    if argument != {}:
        raise fail(5371603, f"{name} must be specified with '{{}}' as the value")
    output.need_sort(name)
    key = compile_sort_key(output.sort_by or {})

    def compute(rows: Rows) -> Iterator[int]:
        rank, last = 0, None
        for number, row in enumerate(rows, 1):
            here = key(row)
            if number == 1 or name == "$documentNumber" or here != last:
                rank, last = rank + 1 if name == "$denseRank" else number, here
            yield rank

    return compute


def _shift(argument: object, output: Output) -> Compute:
    if not isinstance(argument, Mapping) or not {"output", "by"} <= set(argument) <= {"output", "by", "default"}:
        raise FailedToParse("$shift requires 'output' and 'by', and may have 'default'")
    output.need_sort("$shift")
    evaluate, by = compile_evaluate(argument["output"], output.context.variables), whole(argument["by"])
    if by is None:
        raise FailedToParse("'$shift:by' field must be an integer")
    default = evaluated(compile_evaluate(argument.get("default")), {}, output.context)

    def compute(rows: Rows) -> Iterator[object]:
        outputs = spooled((evaluated(evaluate, row, output.context) for row in rows), "window")
        return (outputs[index + by] if 0 <= index + by < len(rows) else default for index in range(len(rows)))

    return compute


def _point(
    row: Document, path: tuple[str, ...], evaluate: Evaluate, output: Output, unit: str | None
) -> tuple[float, object]:
    """Returns the position of a document on the axis, in `unit`, and its value."""
    value = get_path(row, path)
    if isinstance(value, datetime.datetime) != (unit is not None):
        raise fail(5624901, "$derivative and $integral take a 'unit' just when the sortBy field is a Date")
    if isinstance(value, datetime.datetime):
        milliseconds = (value - datetime.datetime(1970, 1, 1)) / datetime.timedelta(milliseconds=1)
        return milliseconds / _UNIT_MS[str(unit)], evaluate(row, output.context.scope(row))
    if not values.is_number(value):
        raise fail(5624902, "the sortBy field must be a number or a Date")
    return float(values.number_of(value)), evaluate(row, output.context.scope(row))


def _slope(name: str, argument: object, window: Mapping[str, object] | None, output: Output) -> Compute:
    """$derivative: the rate between the ends of the frame. $integral: the area, by trapezoids."""
    if not isinstance(argument, Mapping) or "input" not in argument:
        raise FailedToParse(f"{name} expects an object with 'input'")
    unit = unit_of(argument["unit"], name) if "unit" in argument else None
    if unit is not None and unit not in _UNIT_MS:
        raise fail(5490704, "unit must be 'week' or smaller")
    if name == "$derivative" and window is None:
        raise fail(5490703, "$derivative requires explicit window bounds")
    evaluate, path, frames = (
        compile_evaluate(argument["input"], output.context.variables),
        output.only_path,
        (compile_frames(window, output)),
    )

    def compute(rows: Rows) -> Iterator[object]:
        points = spooled((_point(row, path, evaluate, output, unit) for row in rows), "window")
        for start, end in frames(rows):
            if name == "$derivative":
                (x, a), (y, b) = (points[start], points[end - 1]) if end > start else ((0.0, None), (0.0, None))
                if end - start > 1 and x != y and values.is_number(a) and values.is_number(b):
                    yield combine(lambda p, q: p / q, combine(lambda p, q: p - q, b, a), y - x)
                else:
                    yield None
            else:
                yield _area(spooled((at for at in _between(points, start, end) if values.is_number(at[1])), "window"))

    return compute


def _area(points: Sequence[tuple[float, Any]]) -> object:
    total: Any = None if not points else 0.0
    for (x, a), (y, b) in pairwise(points):
        total = combine(
            lambda p, q: p + q, total, combine(lambda p, q: p * q, combine(lambda p, q: p + q, a, b), (y - x) / 2)
        )
    return total


def _moving_average(argument: Any, output: Output) -> Compute:
    if not isinstance(argument, Mapping) or "input" not in argument or ("N" in argument) == ("alpha" in argument):
        raise FailedToParse("$expMovingAvg requires 'input' and either 'N' or 'alpha'")
    output.need_sort("$expMovingAvg")
    if "N" in argument:
        count = whole(argument["N"])
        if count is None or count < 1:
            raise FailedToParse("'N' field must be an integer greater than 0")
        weight = 2 / (count + 1)
    else:
        weight = float(values.number_of(argument["alpha"]))
        if not 0 < weight < 1:
            raise FailedToParse("'alpha' must be between 0 and 1 (exclusive)")
    evaluate = compile_evaluate(argument["input"], output.context.variables)

    def compute(rows: Rows) -> Iterator[object]:
        average: Any = None
        for row in rows:
            value = evaluate(row, output.context.scope(row))
            if values.is_number(value):
                average = (
                    value
                    if average is None
                    else combine(
                        lambda a, b: a + b,
                        combine(lambda a, b: a * b, value, weight),
                        combine(lambda a, b: a * b, average, 1 - weight),
                    )
                )
            yield average

    return compute


def _covariance(name: str, argument: object, window: Mapping[str, object] | None, output: Output) -> Compute:
    if not isinstance(argument, list | tuple) or len(argument) != 2:
        raise FailedToParse(f"{name} expects an array of two expressions")
    first, second = (compile_evaluate(item, output.context.variables) for item in argument)
    frames, is_sample = compile_frames(window, output), name == "$covarianceSamp"

    def compute(rows: Rows) -> Iterator[object]:
        scoped = ((row, output.context.scope(row)) for row in rows)
        pairs = spooled(((first(row, scope), second(row, scope)) for row, scope in scoped), "window")
        for start, end in frames(rows):
            numbers = (
                (float(values.number_of(a)), float(values.number_of(b)))
                for a, b in _between(pairs, start, end)
                if values.is_number(a) and values.is_number(b)
            )
            usable = spooled(numbers, "window")
            divisor = len(usable) - is_sample
            if divisor < 1:
                yield None
                continue
            mean_a = math.fsum(a for a, _ in usable) / len(usable)
            mean_b = math.fsum(b for _, b in usable) / len(usable)
            yield math.fsum((a - mean_a) * (b - mean_b) for a, b in usable) / divisor

    return compute


def _carried(argument: object, output: Output) -> Compute:
    """$locf: the last value that was neither null nor missing."""
    evaluate = compile_evaluate(argument, output.context.variables)

    def compute(rows: Rows) -> Iterator[object]:
        last: object = None
        for row in rows:
            value = evaluate(row, output.context.scope(row))
            last = last if is_null(value) else value
            yield last

    return compute


def _linear(argument: object, output: Output) -> Compute:
    """$linearFill: interpolates between the nearest values, by the field of the sort."""
    evaluate, path = compile_evaluate(argument, output.context.variables), output.only_path

    def position(row: Document) -> Any:
        value = get_path(row, path)
        if isinstance(value, datetime.datetime):
            return (value - datetime.datetime(1970, 1, 1)) / datetime.timedelta(milliseconds=1)
        if not values.is_number(value):
            raise fail(605001, "$linearFill needs a sortBy field of numbers or dates")
        return float(values.number_of(value))

    def compute(rows: Rows) -> Iterator[object]:
        points = spooled(((position(row), evaluated(evaluate, row, output.context)) for row in rows), "window")
        done, left, low = 0, 0.0, None
        for index, (right, high) in enumerate(points):
            if high is None:
                continue
            for at, _ in _between(points, done, index):
                if low is None:
                    yield None
                else:
                    rise = combine(lambda a, b: a - b, high, low)
                    yield combine(
                        lambda a, b: a + b, low, combine(lambda a, b: a * b, rise, (at - left) / (right - left))
                    )
            yield high
            done, left, low = index + 1, right, high
        yield from repeat(None, len(points) - done)

    return compute


WINDOW_FUNCTIONS: tuple[str, ...] = (
    "$rank",
    "$denseRank",
    "$documentNumber",
    "$shift",
    "$derivative",
    "$integral",
    "$expMovingAvg",
    "$covariancePop",
    "$covarianceSamp",
    "$linearFill",
    "$locf",
)
UNSUPPORTED_WINDOW_FUNCTIONS = ("$minMaxScaler",)


def compile_output(specification: object, output: Output) -> Compute:
    if not isinstance(specification, Mapping):
        raise FailedToParse("$setWindowFields 'output' fields must be objects")
    window = specification.get("window")
    operators = [name for name in specification if name != "window"]
    if len(operators) != 1 or (window is not None and not isinstance(window, Mapping)):
        raise FailedToParse("a field of 'output' needs exactly one window function, and 'window' must be an object")
    (name,) = operators
    argument = specification[name]
    if name in ACCUMULATORS:
        return _accumulating(name, argument, window, output)
    if name in ("$derivative", "$integral"):
        return _slope(name, argument, window, output)
    if name in ("$covariancePop", "$covarianceSamp"):
        return _covariance(name, argument, window, output)
    if name in UNSUPPORTED_WINDOW_FUNCTIONS:
        raise CommandNotSupported(f"{name} is not supported")
    if name not in WINDOW_FUNCTIONS:
        raise FailedToParse(f"Unrecognized window function, {name}")
    if window is not None:
        raise FailedToParse(f"{name} does not accept a 'window' field")
    if name == "$shift":
        return _shift(argument, output)
    if name == "$expMovingAvg":
        return _moving_average(argument, output)
    if name == "$locf":
        return _carried(argument, output)
    return _linear(argument, output) if name == "$linearFill" else _ranking(name, argument, output)


def partitions(documents: Iterable[Document], by: Evaluate, context: Context) -> Iterator[Rows]:
    """The partitions in the order of their keys."""
    sorter: Sorter[tuple[OrderKey, Document]] = Sorter([(False, False)], "window")
    for document in documents:
        value = evaluated(by, document, context)
        if isinstance(value, list):
            raise fail(14, "An expression used to partition cannot evaluate to value of type array")
        sorter.add([key := order_key(value)], (key, document))
    for _, equal in groupby(sorter, itemgetter(0)):
        yield spooled(map(itemgetter(1), equal), "window")


@stage("$setWindowFields")
def set_window_fields_stage(argument: Any, context: Context) -> Stage:
    if not isinstance(argument, Mapping) or not isinstance(argument.get("output"), Mapping):
        raise FailedToParse("the $setWindowFields stage specification must be an object with an object 'output'")
    for key in argument:
        if key not in ("partitionBy", "sortBy", "output"):
            raise fail(40415, f"BSON field '$setWindowFields.{key}' is an unknown field.")
    by = compile_evaluate(argument.get("partitionBy"), context.variables)
    sort_by = argument.get("sortBy")
    key = compile_sort_key(sort_by) if sort_by else None
    output = Output(context, sort_by)
    fields = [
        (Route(tuple(path.split(".")), {}, True), compile_output(item, output))
        for path, item in argument["output"].items()
    ]

    def run(documents: Iterable[Document]) -> Iterator[Document]:
        for rows in partitions(documents, by, context):
            ordered = spooled(context.sort(rows, key), "window") if key is not None else rows
            computed = [(route, compute(ordered)) for route, compute in fields]
            for original in ordered:
                document = original
                for route, results in computed:
                    result = next(results)
                    document = route.change(document, lambda _old, value=result: value)  # type: ignore[misc]
                yield scored_like(original, document)

    return run
