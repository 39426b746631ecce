"""Comparisons with `ctid`. Its value is the row's key as bytes, so PostgreSQL's '(page,item)' would match nothing."""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import facts
from phantomdb.query.plans.rewrite import transform
from phantomdb.query.values import BYTES, Kind

_ADDRESS_KINDS = (Kind.BYTES, Kind.TEXT)


def refusing_addresses(operation: plan.Expression) -> plan.Expression:
    """Returns `operation`, in which each constant or parameter that is an operand beside a ctid raises
    FeatureNotSupported if it is such an address."""

    def guarded(part: object) -> object:
        if not (isinstance(part, plan.Call) and any(map(_is_ctid, part.arguments))):
            return part
        return replace(part, arguments=tuple(map(_checked, part.arguments)))

    return transform(operation, guarded)


def _is_ctid(operand: plan.Expression) -> bool:
    value = operand.argument if isinstance(operand, plan.Cast) else operand
    return isinstance(value, plan.Column) and value.name == "ctid" and value.type == BYTES


def _checked(operand: plan.Expression) -> plan.Expression:
    is_checked = isinstance(operand, plan.Call) and operand.operation is Operation.CHECK_ROW_ADDRESS
    if is_checked or facts(operand).columns or (operand.type.element or operand.type).kind not in _ADDRESS_KINDS:
        return operand
    return plan.Call(operand.type, "no row address", (operand,))
