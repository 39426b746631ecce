"""A part of a plan in the form that a group can run: it needs no session, no catalog, and no table of the root.

The statement's node computes the rest beforehand, and sends it along as parameters:

    $1, now(), current_setting('app.tenant'), (SELECT max(x) FROM t)      a value
    the scan of a small table of the root, with its conditions            rows
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.cluster.fragments.past import is_known_before
from phantomdb.cluster.planning.trips import is_for_one_group
from phantomdb.query.catalog.objects import ShardPrefix, Table
from phantomdb.query.functions.properties import Operation, Source
from phantomdb.query.functions.registry import Volatility
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjuncts, filtered
from phantomdb.query.plans.facts import (
    COMMON,
    CONTEXT,
    ROUTINE,
    SCORES,
    SUBQUERY,
    VOLATILE,
    facts,
    is_immutable_cast,
    traits_of,
)
from phantomdb.query.plans.rewrite import outputs, walk, with_parts

_SENT = (Source.CLOCK, Source.TIME_ZONE)  # what a request tells of the session
_VALUES = (plan.Call, plan.Cast, plan.Case, plan.Subquery)
Inputs = list[plan.Expression | plan.Query]


class Portable(Struct, frozen=True):
    """`inputs`: what each parameter of `node` is in terms of the statement. `moment`: the AS OF that all
    its scans had (past.py)."""

    node: plan.Node
    inputs: Inputs
    moment: plan.Expression | None = None


def portable(
    node: plan.Node, is_sharded: Callable[[int], bool], rows_if_small: Callable[[int], int | None]
) -> Portable | None:
    """Returns the node in its portable form, or None if it has none. The functions take the id of a table."""
    inputs: Inputs = []
    moments: list[plan.Expression | None] = []

    def changed(part: object) -> object:
        if isinstance(part, plan.Expression) and _is_computed_before(part):
            if part not in inputs:
                inputs.append(part)
            return plan.Parameter(part.type, inputs.index(part))
        scan, conditions = (part.input, conjuncts(part.condition)) if isinstance(part, plan.Filter) else (part, [])
        if isinstance(scan, plan.Scan) and not is_sharded(scan.table) and (count := rows_if_small(scan.table)):
            own = [one for one in conditions if _is_about(one, scan)]
            inputs.append(query_of(filtered(scan, own), outputs(scan)))
            given = given_rows("Rows Sent Along", outputs(scan), len(inputs) - 1, count)
            return filtered(given, [with_inputs(one) for one in conditions if one not in own])
        if isinstance(part, plan.Scan):
            moments.append(part.as_of)
            return replace(part, as_of=None)
        return with_parts(part, changed)

    def with_inputs(condition: plan.Expression) -> plan.Expression:
        result = changed(condition)
        assert isinstance(result, plan.Expression)
        return result

    traits = traits_of(node.change if isinstance(node, plan.Modify) else node)  # a Modify itself counts as volatile
    if facts(node).columns or traits & (VOLATILE | SCORES):
        return None
    sent = changed(node)
    assert isinstance(sent, plan.Node)
    parts = list(walk(sent))
    defined = {table.id for part in parts if isinstance(part, plan.With) for table in part.tables}
    if facts(sent).traits & ROUTINE or any(
        not _is_portable(part)
        or (isinstance(part, plan.Scan) and not is_sharded(part.table))
        or (isinstance(part, plan.CommonScan) and part.table not in defined)
        for part in parts
    ):
        return None
    moment = next(iter(moments), None)
    if any(other != moment for other in moments) or (moment is not None and not is_known_before(moment)):
        return None
    return Portable(sent, inputs, moment)


def needs_no_session(expression: plan.Expression) -> bool:
    """Whether a group computes an expression of a table's definition as the statement's node would."""
    return not facts(expression).traits & (ROUTINE | SUBQUERY | VOLATILE) and all(map(_is_portable, walk(expression)))


def _is_computed_before(value: plan.Expression) -> bool:
    if isinstance(value, plan.Parameter):
        return True
    if isinstance(value, plan.Call) and value.operation is Operation.READINGS:  # an index is found by this call
        return False
    about = facts(value)
    return (
        isinstance(value, _VALUES)
        and bool(about.traits & (CONTEXT | SUBQUERY))
        and not (about.columns or about.traits & COMMON)
    )


def _is_about(condition: plan.Expression, scan: plan.Scan) -> bool:
    return facts(condition).columns <= facts(scan).created and not facts(condition).traits & COMMON


def _is_portable(part: plan.Part) -> bool:
    if isinstance(part, plan.AnyCall):
        return part.overload.volatility is Volatility.IMMUTABLE or part.overload.depends_on in _SENT
    if isinstance(part, plan.Cast):  # the others may need the catalog, as those of regclass do
        source, target = part.argument.type.innermost, part.type.innermost
        return (source.is_primitive and target.is_primitive) or is_immutable_cast(source, target)
    return isinstance(part, plan.GivenRows) or not isinstance(part, plan.VirtualTable | plan.RowsByKey | plan.ViewScan)


def given_rows(name: str, columns: tuple[plan.Column, ...], parameter: int, row_count: int) -> plan.GivenRows:
    return plan.GivenRows(
        name, tuple([plan.ScanColumn(one, at) for at, one in enumerate(columns)]), parameter, row_count
    )


def query_of(node: plan.Node, columns: tuple[plan.Column, ...]) -> plan.Query:
    """Returns the query for these outputs of the node. Without any it gets one, by which its rows can be counted."""
    if not columns:
        columns = (plan.extra_column(plan.TRUE.type),)
        node = plan.Project(node, (plan.Item(columns[0], plan.TRUE),))
    return plan.Query(node, ("",) * len(columns), columns)


def table_for_groups(table: Table) -> Table:
    """Returns what a group needs of a definition to read its rows; the indexes that it cannot use are hidden. Ids
    stand for the names, so that tables of any schema and time can share a catalog."""
    indexes = [replace(one, is_hidden=one.is_hidden or not is_for_one_group(table, one)) for one in table.indexes]
    return replace(
        table,
        name=str(table.id),
        primary_key_name="",
        shard_prefix=None if table.shard_prefix is None else ShardPrefix(table.shard_prefix.places),  # without an index
        indexes=tuple([replace(index, name=str(index.id), comment="", storage=()) for index in indexes]),
        checks=(),
        foreign_keys=(),
        references=(),
        triggers=(),
        policies=(),
        grants=None,
        storage=(),
        primary_key_storage=(),
        materialized=None,
        comment="",
    )
