"""Which groups an access to a sharded table asks, and what that costs beside its rows."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, cast

from phantomdb.core.storage.sharding.pages import groups_of
from phantomdb.core.storage.sharding.router import ALL_HASH_SLOTS
from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.errors import QueryError
from phantomdb.query.indexes.registry import method_of
from phantomdb.query.plans import plan
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.tables.sharding_rules import hashed_positions, wrapped_positions

if TYPE_CHECKING:
    from phantomdb.core.storage.sharding.routing import Routing
    from phantomdb.query.catalog.objects import Index, Table
    from phantomdb.query.indexes.access import Access
    from phantomdb.query.indexes.intervals.method import Parts
    from phantomdb.query.tables.layout import TableLayout
    from phantomdb.query.values import Value

# In rows of a scan. Many keys and ranges share a trip (core/storage/sharding/fetching.py); this is the rest for each.
KEY_COST = 10.0
RANGE_COST = 25.0  # in each group that is asked


class Trips:
    """The round trips to groups that reading one sharded table takes."""

    def __init__(self, routing: Routing, layout: TableLayout) -> None:
        self._routing, self._layout = routing, layout
        self.group_count = len(set(routing.router.owners()))

    def is_in_one(self, access: Access) -> bool:
        return bool(self._hashed_values(access))

    def _hashed_values(self, access: Access) -> list[plan.Expression]:
        """Returns the values that the access has for the hashed columns; none unless it has one for each."""
        positions = hashed_positions(self._layout.table, access.index)
        if not positions and access.index is not None:  # the range may go on into the row key: rows/tenants.py
            positions = tuple([len(access.index.columns) + at for at in hashed_positions(self._layout.table, None)])
        return [access.equal[at] for at in positions] if max(positions, default=0) < len(access.equal) else []

    def is_in_front(self, access: Access) -> bool:
        """Whether a search of intervals names all values in front up to the hashed ones, and the index's rule knows."""
        assert access.index is not None
        table, rules = self._layout.table, self._routing.rules
        rule = rules.of(access.index.id, rules.newest())
        if not (positions := wrapped_positions(table, access.index)) or rule is None or not rule.has_wrapped_columns:
            return False
        front = cast("Parts", method_of(access.index, table).parts(access.index, table)).front
        return set(front[: max(positions) + 1]) <= {condition.part for condition in access.searched}

    def needs_other_groups(self, access: Access) -> bool:
        return access.index is not None and not is_for_one_group(self._layout.table, access.index)

    def cost(self, access: Access) -> float:
        """Returns the cost of the trips for all rows of the access."""
        if self._is_local(access):
            return 0.0
        return self.start_cost(access) + (0.0 if access.index is None else access.read_rows * KEY_COST)

    def start_cost(self, access: Access) -> float:
        """Returns the part of cost() that a LIMIT does not save. The rows of an index's entries are fetched only as
        they are needed."""
        if self._is_local(access):
            return 0.0
        if access.is_unique:
            return access.read_rows * KEY_COST
        starts = max(1, len(access.searched))
        for choice in access.choices:
            starts *= len(choice.items)
        return starts * RANGE_COST * (1 if self.is_in_one(access) else self.group_count)

    def _is_local(self, access: Access) -> bool:
        """Whether the access names its tenant. Such a statement mostly runs at the leader of those rows, and so gets
        the plan of one server."""
        values = self._hashed_values(access)
        return bool(values) and not access.choices and all(map(_is_given, values))

    def describe(self, access: Access | None = None) -> str:
        """Returns the text for EXPLAIN. Without an `access` the whole table is read."""
        if access is None or not self.is_in_one(access):
            return f"all {self.group_count}"
        if (values := _constants(access.equal)) is None:
            text = f"1 of {self.group_count}{' for each value' if access.choices else ''}"
        else:
            keys = self._layout.keys if access.index is None else self._layout.index(access.index.id).keys
            if access.index is not None and len(values) > len(keys.types):
                keys = self._layout.entry_keys(self._layout.index(access.index.id))
            start, stop = (bytes((ROWS_PREFIX,)) + bound for bound in keys.range(values))
            hash_slots = self._routing.rules.hash_slots_of(start, stop, self._routing.rules.newest()) & ALL_HASH_SLOTS
            numbers = ", ".join(map(str, groups_of(hash_slots, self._routing.router.owners())))
            text = f"1 of {self.group_count} (group {numbers})"
        is_apart = access.index is not None and hashed_positions(self._layout.table, access.index, with_row=True) == ()
        return text + (", then that of each row" if is_apart else "")


def _constants(expressions: Sequence[plan.Expression]) -> list[Value] | None:
    """Returns their values if all are literals, perhaps with casts, such as 7 for a bigint."""
    if not all(map(_is_given, expressions)) or any(
        isinstance(part, plan.Parameter) for one in expressions for part in walk(one)
    ):
        return None
    try:
        return [compile_expression(one, {}, EvaluationContext(()))(()) for one in expressions]
    except QueryError:  # a run of the statement reports it
        return None


def _is_given(value: plan.Expression) -> bool:
    """Whether the value is the same in the whole statement."""
    return (
        _is_given(value.argument) if isinstance(value, plan.Cast) else isinstance(value, plan.Literal | plan.Parameter)
    )


def is_for_one_group(table: Table, index: Index) -> bool:
    """Whether a group can find its rows by its own entries of the index. A search needs counts or centres of all
    groups, and the entries of a unique index may lie apart from their rows."""
    return index.is_ordered and (not index.is_unique or bool(hashed_positions(table, index, with_row=True)))


def trips_of(routing: Routing | None, layout: TableLayout) -> Trips | None:
    """Returns the trips of a table, or None if the table is not sharded."""
    if routing is None or not routing.rules.is_sharded(layout.table.id):
        return None
    return Trips(routing, layout)
