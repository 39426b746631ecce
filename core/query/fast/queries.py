"""Fast statements for queries of the row executor: parameters in, one run of a prepared plan, rows out.

Such a query depends on its tables and parameters alone, and not on the time, a setting or a sequence. It needs no
Transaction, only the snapshot of its run. Each run asks prepared.py which executor is better; if that is the vector
executor, the query takes the general path.
"""
from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Any

from phantomdb.core._ext.rows.row_expressions import ParameterTypes
from phantomdb.core._ext.rows.row_operators import TooManyRows
from phantomdb.core._ext.rows.row_reader import STALE
from phantomdb.core.query import plan
from phantomdb.core.query.fast.statements import FALLBACK_ERRORS, FastStatement, Parameters
from phantomdb.core.query.planning.facts import CONTEXT, ELSEWHERE, PARAMETER, facts
from phantomdb.core.query.planning.rewrite import walk
from phantomdb.core.query.result import Result
from phantomdb.core.values import Kind, Type, class_of

if TYPE_CHECKING:
    from phantomdb.core.query.fast.prepared import PreparedQuery
    from phantomdb.core.query.session_state import SessionState

# Kinds of parameters whose Python class tells the type, together with the size of an integer and the zone of a moment.
_TOLD_BY_CLASS = frozenset({Kind.NULL, Kind.BOOL, Kind.INT, Kind.FLOAT, Kind.DECIMAL, Kind.TEXT, Kind.BYTES, Kind.DATE,
                            Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.INTERVAL, Kind.UUID})
# These operators work alike on NULL and integers of any size.
_COMPARISONS = frozenset({"=", "<>", "<", "<=", ">", ">="})


def prepare(prepared: PreparedQuery, tag: str) -> FastStatement | None:
    """The query as a fast statement, or None if it cannot be one."""
    fits = fitting(prepared.query)
    return None if fits is None else FastQuery(prepared, tag, fits)


def fitting(tree: plan.Query | tuple[tuple[plan.Expression, ...], ...]) -> ParameterTypes | None:
    """The test whether parameters have the types with which a query, or the cells of VALUES, was bound. None: the query
    depends on more than rows and parameters, or on a parameter whose class does not tell its type."""
    if isinstance(tree, plan.Query):
        traits = facts(tree.plan).traits
        if traits & (CONTEXT | ELSEWHERE):
            return None
        if not traits & PARAMETER:
            return ParameterTypes(())
        free = Counter[int]()
        parts: Any = tree.plan
    else:
        free = Counter(cell.index for row in tree for cell in row if isinstance(cell, plan.Parameter))
        parts = tree
    types: dict[int, Type] = {}
    uses = Counter[int]()
    for part in walk(parts):
        if isinstance(part, plan.Parameter):
            types[part.index] = part.type
            uses[part.index] += 1
        elif isinstance(part, plan.Project):
            free.update(item.expression.index for item in part.items if isinstance(item.expression, plan.Parameter))
        elif isinstance(part, plan.Cast) or (isinstance(part, plan.Call) and part.name in _COMPARISONS):
            arguments = (part.argument,) if isinstance(part, plan.Cast) else part.arguments
            free.update(argument.index for argument in arguments if isinstance(argument, plan.Parameter))
    rules: list[tuple[type | None, bool, int, bool | None]] = []
    for index in range(max(types, default=-1) + 1):
        if index not in types:
            rules.append((None, True, 0, None))
            continue
        type_ = types[index]
        if type_.kind not in _TOLD_BY_CLASS:
            return None
        has_zone = None if type_.kind not in (Kind.TIMESTAMP, Kind.TIMESTAMPTZ) else type_.kind is Kind.TIMESTAMPTZ
        rules.append((class_of(type_.kind) or type(None), uses[index] == free[index], 32 if type_.bits == 32 else 64,
                      has_zone))
    return ParameterTypes(rules)


class FastQuery(FastStatement):
    """`fits` tests whether parameters have the types with which the query was bound; run() refuses others."""

    __slots__ = ("columns", "fits", "names", "prepared")

    def __init__(self, prepared: PreparedQuery, tag: str, fits: ParameterTypes) -> None:
        super().__init__(prepared.catalog, tag, True)
        self.prepared, self.fits = prepared, fits
        query = prepared.query
        self.names, self.columns = tuple(query.names), tuple([column.type for column in query.columns])

    def run(self, session: SessionState, parameters: Parameters) -> Result | None:
        if session.statement_timeout_s is not None or session.is_failed or not self.fits(parameters):
            return None
        rows = session.rows
        if rows is not None:
            session.renew(rows)
            if not self.is_for(rows.catalog):
                return None
        prepared = self.prepared
        result_rows: Any
        try:
            if rows is None:
                result_rows = prepared.rows(None, parameters, version=self.version_row)
            else:
                result_rows = prepared.rows(rows.transaction.core, parameters, rows=rows)
                if not self.used <= rows.fenced:
                    rows.fence_all(self.used, writes=False)
                if rows.transaction.is_holding and not rows.transaction.settle():
                    return None
        except (*FALLBACK_ERRORS, TooManyRows, AttributeError):          # the row executor raises these two as well
            return None
        if result_rows is None or result_rows is STALE:
            return None
        return Result(self.names, self.columns, result_rows, None, self.tag, len(result_rows))
