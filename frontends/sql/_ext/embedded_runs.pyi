"""The runs of the statements and expressions in the body of a routine: the bases of routines/embedded.py."""

from typing import Any

from phantomdb.frontends.sql.plan_cache import BoundStatement
from phantomdb.frontends.sql.routines.embedded import Plan
from phantomdb.frontends.sql.routines.frame import Frame
from phantomdb.query._ext.values import RowExpression
from phantomdb.query.result import Result
from phantomdb.query.values import Type

from .frames import FrameFields

class PlanFields:
    """One binding of a statement, for the catalog and the scope that the frame has now."""

    version: int  # of the catalog
    scope: object
    types: list[tuple[int, Type | None]]  # that the variables in these slots must have
    bound: BoundStatement
    arguments: RowExpression  # from the values of a frame to the parameters of `bound`
    evaluate: RowExpression | None  # from the values of a frame to that of an expression; None: `bound` has to run
    row: Type  # of a statement's rows
    type: Type  # of an expression
    is_volatile: bool
    needs_context: bool
    def __init__(self, frame: FrameFields) -> None: ...
    def fits(self, frame: FrameFields) -> bool:
        """Whether the frame has its scope, and the variables their types."""

class StatementRuns:
    """Its subclass has REBINDING, _counted(), _new_plan() and _run_unplanned()."""

    _plans: list[Plan]
    _is_planned: bool
    def run(self, frame: Frame) -> tuple[Result, Type]:
        """Runs the statement. Returns its result, and the type of its rows."""
    def _plan(self, frame: FrameFields) -> Plan: ...
    def _run(self, frame: FrameFields, planned: Plan) -> tuple[Result, Plan]:
        """Runs a plan, or a new one if it is outdated. Returns the result, and the plan that has given it."""

class ExpressionRuns(StatementRuns):
    """Its subclass has _value_of_query(), _value_in_context() and _as_boolean()."""

    _slot: int  # of a variable that is the whole expression, and needs no plan; else -1
    _is_null: bool  # the expression is NULL, which needs none either
    _unknown: Type  # the type of NULL, and of a record without a row
    def value(self, frame: FrameFields) -> tuple[Any, Type]:
        """Returns (its value as a variable holds it, its type). May raise CardinalityViolation."""
    def holds(self, frame: FrameFields) -> bool: ...
