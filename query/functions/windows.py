"""Window functions. `python` of a window function computes a whole partition at once:

    overload.python(rows, groups, frames) -> the value of each row

`rows`: the arguments of each row of the partition, in the window's order. `groups`: the number of each row's group of
peers, from 0. `frames`: the positions (from 0) of the rows in each row's frame, in order; only first_value, last_value
and nth_value use them. aggregates.py has the aggregates that windows use. These sequences may be in files, so
the result is any iterable.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import chain, groupby, repeat
from typing import Any

from phantomdb.query._ext.rows import dense_rank, edge_value, rank, shifted
from phantomdb.query.errors import InvalidArgumentForNthValue, InvalidArgumentForNtile
from phantomdb.query.functions.duckdb_sql import NULLS, TAIL
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import DuckDBSql, FunctionKind, Like, Overload, Pattern, register
from phantomdb.query.values import BIGINT, DOUBLE, INT, Type

Rows = Sequence[tuple[Any, ...]]
Frames = Sequence[Sequence[int]]


def _window(
    name: str,
    arguments: tuple[Pattern, ...],
    result: Pattern | Callable[[Sequence[Type]], Type],
    python: Callable[[Rows, Sequence[int], Frames], Iterable[object]],
    duckdb: DuckDBSql,
    summary: str,
    optional: int = 0,
    **properties: Any,
) -> None:
    register(
        Overload(
            name,
            FunctionKind.WINDOW,
            arguments,
            result,
            python,
            duckdb,
            optional=optional,
            is_strict=False,
            summary=summary,
            **properties,
        )
    )


def _row_number(rows: Rows, _groups: Sequence[int], _frames: Frames) -> Iterable[int]:
    return range(1, len(rows) + 1)


def _peers(groups: Sequence[int]) -> Iterator[tuple[int, int]]:
    """(the number of rows before it, its own) for each group of peers."""
    before = 0
    for _, equal in groupby(groups):
        count = sum(1 for _ in equal)
        yield before, count
        before += count


def _percent_rank(rows: Rows, groups: Sequence[int], frames: Frames) -> Iterator[float]:
    return ((place - 1) / (len(rows) - 1) if len(rows) > 1 else 0.0 for place in rank(rows, groups, frames))


def _cume_dist(rows: Rows, groups: Sequence[int], _frames: Frames) -> Iterator[float]:
    for before, count in _peers(groups):
        yield from repeat((before + count) / len(rows), count)


def _ntile(rows: Rows, _groups: Sequence[int], _frames: Frames) -> Iterable[int | None]:
    if not rows or rows[0][0] is None:
        return repeat(None, len(rows))
    count = rows[0][0]
    if count <= 0:
        raise InvalidArgumentForNtile
    size, larger = divmod(len(rows), count)
    return chain.from_iterable(repeat(number + 1, size + (number < larger)) for number in range(min(count, len(rows))))


def _nth_value(rows: Rows, _groups: Sequence[int], frames: Frames) -> Iterator[object]:
    for (_, n), frame in zip(rows, frames, strict=True):
        if n is not None and n <= 0:
            raise InvalidArgumentForNthValue
        yield rows[frame[n - 1]][0] if n is not None and n <= len(frame) else None


def _checked(template: str, code: str, message: str) -> DuckDBSql:
    """SQL that raises `code` unless the count, which is the last argument, is above 0."""

    def checked(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str:
        count = arguments[-1]
        if not count.isdigit() or int(count) == 0:
            count = f"CASE WHEN {count} <= 0 THEN error('phantomdb[{code}] {message}') ELSE {count} END"
        return template.format(*arguments[:-1], count=count, nulls=NULLS, tail=TAIL)

    return checked


def _shifted_sql(name: str) -> DuckDBSql:
    def to_sql(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str:
        return f"{name}({', '.join(arguments)}{NULLS}){TAIL}"

    return to_sql


_window(
    "row_number",
    (),
    BIGINT,
    _row_number,
    "row_number(){tail}",
    "the number of the row, from 1",
    operation=Operation.ROW_NUMBER,
)
_window("rank", (), BIGINT, rank, "rank(){tail}", "the row number of the first peer", operation=Operation.RANK)
_window(
    "dense_rank",
    (),
    BIGINT,
    dense_rank,
    "dense_rank(){tail}",
    "the number of the group of peers",
    operation=Operation.RANK,
)
_window("percent_rank", (), DOUBLE, _percent_rank, "percent_rank(){tail}", "the rank as a fraction from 0 to 1")
_window("cume_dist", (), DOUBLE, _cume_dist, "cume_dist(){tail}", "the fraction of rows up to the last peer")
_window(
    "ntile",
    (INT,),
    INT,
    _ntile,
    _checked("CAST(ntile({count}){tail} AS INTEGER)", InvalidArgumentForNtile.code, InvalidArgumentForNtile.advice),
    "the number of the bucket, of n equal ones",
    operation=Operation.NTILE,
)
for _name, _sign, _where in (("lag", -1, "before"), ("lead", 1, "after")):
    _window(
        _name,
        (Like.ELEMENT,),
        Like.ELEMENT,
        partial(shifted, _sign),
        _shifted_sql(_name),
        f"the value of the row {_where}",
        operation=Operation.NEIGHBOUR,
    )
    _window(
        _name,
        (Like.ELEMENT, INT),
        lambda types: types[0],
        partial(shifted, _sign),
        _shifted_sql(_name),
        f"the value n rows {_where}",
        operation=Operation.NEIGHBOUR,
    )
    _window(
        _name,
        (Like.ELEMENT, INT, Like.ELEMENT),
        Like.ELEMENT,
        partial(shifted, _sign),
        _shifted_sql(_name),
        f"the value n rows {_where}, or the default",
        operation=Operation.NEIGHBOUR,
    )
_window(
    "first_value",
    (Like.ELEMENT,),
    Like.ELEMENT,
    partial(edge_value, False),
    "first_value({0}{nulls}){tail}",
    "the value of the frame's first row",
    operation=Operation.FRAME_VALUE,
)
_window(
    "last_value",
    (Like.ELEMENT,),
    Like.ELEMENT,
    partial(edge_value, True),
    "last_value({0}{nulls}){tail}",
    "the value of the frame's last row",
    operation=Operation.FRAME_VALUE,
)
_window(
    "nth_value",
    (Like.ELEMENT, INT),
    lambda types: types[0],
    _nth_value,
    _checked(
        "nth_value({0}, {count}{nulls}){tail}", InvalidArgumentForNthValue.code, InvalidArgumentForNthValue.advice
    ),
    "the value of the frame's n-th row",
    operation=Operation.FRAME_VALUE,
)
