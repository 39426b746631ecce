"""Runs a user's aggregate: passes rows through its transition function, and the state through its final function.

Their calls are compiled once for each catalog and search path. Those of built-in and of inlined functions are plain
expressions, so that no routine is called for a row.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from typing import Any, NamedTuple

from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.binding.binders import BaseQueryBinder
from phantomdb.frontends.sql.routines.aggregates.support import call_of
from phantomdb.frontends.sql.routines.inlining import inlined
from phantomdb.frontends.sql.syntax.parse import Statement
from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.catalog.objects import Function, Support, Transition
from phantomdb.query.catalog.signatures import current_type
from phantomdb.query.errors import NullValueNotAllowed
from phantomdb.query.plans.evaluate import Evaluator, compile_expression
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.values import TEXT, Type, Value
from phantomdb.query.values.casts import caster

CACHED_FOLDS = 256
Row = tuple[Value, ...]


class _State(NamedTuple):
    """`row_count`: the rows that are in `value`."""

    value: Value
    row_count: int = 0


class _Call(NamedTuple):
    evaluate: Evaluator  # over the state and the arguments
    is_strict: bool


class _Fold:
    """One transition of an aggregate, for the types of a call. All sessions share it."""

    def __init__(self, queries: BaseQueryBinder, function: Function, transition: Transition) -> None:
        self.function, self._transition = function, transition  # the key of the cache has the identity of `function`
        declared = [transition.state, *[parameter.type for parameter in function.parameters]]
        self._types = types = [current_type(type_, queries.names.catalog) for type_ in declared]
        self._step = _compiled(queries, transition.step, types)
        self._inverse = None if transition.inverse is None else _compiled(queries, transition.inverse, types)
        self._of_final = types if transition.final_takes_arguments else types[:1]
        self._final = None if transition.final is None else _compiled(queries, transition.final, self._of_final)

    def start(self) -> _State:
        text = self._transition.initial
        return _State(None if text is None else caster(TEXT, self._types[0])(text))

    def add(self, state: _State, rows: Sequence[Row]) -> _State:
        """Returns the state after the rows. A strict function skips rows with a NULL. Without an initial value it
        begins with the first other row."""
        (value, count), (step, is_strict) = state, self._step
        for row in rows:
            if is_strict and any(argument is None for argument in row):
                continue
            if not is_strict or value is not None:
                value = step((value, *row))
                if value is None and self._inverse is not None:
                    raise NullValueNotAllowed("moving-aggregate transition function must not return null")
            elif not count:
                value = row[0]
            count += 1
        return _State(value, count)

    def remove(self, state: _State, row: Row) -> _State | None:
        """Returns the state without the row, or None if the aggregate has no inverse function or that function gives
        up."""
        if self._inverse is None:
            return None
        if self._inverse.is_strict and any(argument is None for argument in row):
            return state
        if state.row_count == 1:
            return self.start()
        value = self._inverse.evaluate((state.value, *row))
        return None if value is None else _State(value, state.row_count - 1)

    def result(self, state: _State) -> object:
        if self._final is None or (self._final.is_strict and state.value is None):
            return state.value
        return self._final.evaluate((state.value, *[None] * (len(self._of_final) - 1)))


def _compiled(queries: BaseQueryBinder, support: Support, types: Sequence[Type]) -> _Call:
    columns = [queries.builder.column(type_) for type_ in types]
    _, value, is_strict = call_of(queries, support, list(columns))
    positions = {column.id: position for position, column in enumerate(columns)}
    return _Call(compile_expression(inlined(queries, value), positions, EvaluationContext()), is_strict)


class _Folds(Bounded[Hashable, _Fold]):
    def __init__(self) -> None:
        super().__init__(CACHED_FOLDS)


def fold(sql: BaseSqlSession, function: Function, arguments: Sequence[Any]) -> tuple[_State | None, object]:
    """Does one action of the class _Fold of query/functions/routines.py. Returns the new state, and what the action
    gives. Raises the errors of the aggregate's functions."""
    state, rows, action, is_moving = arguments
    own = _fold_of(sql, function, is_moving)
    state = state or own.start()
    if action == "remove":
        state = own.remove(state, rows[0])
        return state, state is not None
    state = own.add(state, rows)
    return state, own.result(state) if action == "finish" else None


def _fold_of(sql: BaseSqlSession, function: Function, is_moving: bool) -> _Fold:
    session, aggregate = sql.session, function.aggregate
    assert aggregate is not None and session.transaction_state.rows is not None
    folds, catalog = session.engine.shared(_Folds), session.transaction_state.rows.catalog
    key = id(function), is_moving, catalog.version, session.scope
    if (cached := folds.get(key)) is not None:
        return cached
    moving = aggregate.moving
    transition = moving if is_moving and moving is not None and moving.final_modifies == "r" else aggregate.plain
    queries = sql.binder(Statement("SELECT"), [], catalog=catalog)
    with sql.binding(queries.names):
        return folds.put(key, _Fold(queries, function, transition))
