"""Where the rows of a plan lie, and so which parts of it need only one group at a time.

The plans here are portable (portable.py): each of their scans is of a sharded table.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import product

from msgspec import Struct

from phantomdb.cluster.fragments.families import Key, keys_of
from phantomdb.cluster.planning.equalities import Pair, equal_pairs, hashed_columns, same_kinds, unconverted
from phantomdb.core._ext.codec import KeyCodec
from phantomdb.core._ext.storage.sharding import Rule, rule_bytes
from phantomdb.core.storage.sharding.router import ALL_HASH_SLOTS
from phantomdb.core.storage.sharding.rules import AREA_BYTES
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.functions.properties import Operation
from phantomdb.query.planning.links import is_hashed
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjuncts
from phantomdb.query.plans.facts import SUBQUERY, facts
from phantomdb.query.plans.fields import reading_names
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.values import Kind

MOST_VALUES = 256  # of lists after IN; so many have keys in nearly all hash slots
Hashed = tuple[frozenset[plan.Expression], ...]  # for each hashed column, the expressions that have its value
Choices = Sequence[tuple[Kind, Sequence[plan.Expression]]]  # for each hashed column, its values or arrays of them


class Placement(Struct, frozen=True):
    """Says of a node that its rows are those that it gives in each group, taken together. A row comes from the group
    to which its values of `hashed` belong, and that has the families which its `keys` name. The columns in `nullable`
    may be NULL instead, as after an outer join."""

    hashed: Hashed
    nullable: frozenset[plan.Expression] = frozenset()
    keys: frozenset[Key] = frozenset()

    def is_kept_together_by(self, keys: Iterable[plan.Expression]) -> bool:
        """Whether rows that are equal in these keys lie in one group."""
        certain = set(map(unconverted, keys)) - self.nullable
        return all(columns & certain for columns in self.hashed) or any(key in certain for _, key in self.keys)

    def meets(self, other: Placement, pairs: Sequence[Pair]) -> bool:
        """Whether rows of the two lie in one group if they are equal in these pairs of columns."""
        if any((table, another) in other.keys for table, key in self.keys for one, another in pairs if one == key):
            return True
        return len(self.hashed) == len(other.hashed) and all(
            any(one in ours and another in theirs for one, another in pairs)
            for ours, theirs in zip(self.hashed, other.hashed, strict=True)
        )

    def through(self, items: Sequence[plan.Item]) -> Placement:
        """The placement in terms of the columns that the items compute."""

        def renamed(columns: frozenset[plan.Expression]) -> frozenset[plan.Expression]:
            return frozenset([item.column for item in items if unconverted(item.expression) in columns])

        keys = frozenset([(table, column) for table, key in self.keys for column in renamed(frozenset([key]))])
        return Placement(tuple(map(renamed, self.hashed)), renamed(self.nullable), keys)

    def as_optional(self) -> Placement:
        """The placement as a side of an outer join that may be missing."""
        return Placement(self.hashed, self.nullable.union(*self.hashed, [key for _, key in self.keys]), self.keys)

    def joined(self, other: Placement) -> Placement:
        """The placement of pairs of rows that have met."""
        hashed = tuple(map(frozenset.union, self.hashed, other.hashed))
        return Placement(hashed, self.nullable | other.nullable, self.keys | other.keys)


ANYWHERE = Placement((frozenset(),))


def reads_tables(part: plan.Part) -> bool:
    return any(isinstance(inner, plan.Scan) for inner in walk(part))


def placement_of(node: plan.Node, catalog: Catalog, parents: frozenset[int]) -> Placement | None:
    """Returns None if the node needs the rows of several groups at once, or of none. `parents`: the tables whose rows
    lie with all their children."""
    if isinstance(node, plan.Scan):
        return _of_scan(node, catalog, parents)
    if isinstance(node, plan.Join):
        return _of_join(node, catalog, parents)
    if isinstance(node, plan.SetOperation):
        is_appended = node.kind is plan.SetKind.UNION and node.is_all
        return (
            ANYWHERE
            if is_appended and placement_of(node.left, catalog, parents) and placement_of(node.right, catalog, parents)
            else None
        )
    source = getattr(node, "input", None)
    if source is None or (below := placement_of(source, catalog, parents)) is None:
        return None
    if isinstance(node, plan.Filter):
        is_local = all(
            _is_local_condition(condition, below, catalog, parents) for condition in conjuncts(node.condition)
        )
        return below if is_local else None
    own = [getattr(node, name) for name in reading_names(node.__class__) if name != "input"]
    if not all(is_in_group(inner, below, catalog) for inner in _subplans(tuple(own))):
        return None
    match node:
        case plan.Project():
            return below.through(node.items)
        case plan.ProjectSet() | plan.Limit(is_barrier=True):
            return below
        case plan.Aggregate(sets=None) if below.is_kept_together_by(item.expression for item in node.keys):
            return below.through(node.keys)
        case plan.Distinct() if below.is_kept_together_by(node.columns if node.on is None else node.on):
            return below
        case plan.Window() if all(
            isinstance(item.expression, plan.WindowCall) and below.is_kept_together_by(item.expression.partition_by)
            for item in node.items
        ):
            return below
    return None


def _of_join(node: plan.Join, catalog: Catalog, parents: frozenset[int]) -> Placement | None:
    """A side that reads no table is the same in all groups, so it may not keep its rows without a partner."""
    keeps_left = node.kind in (plan.JoinKind.LEFT, plan.JoinKind.FULL)
    keeps_right = node.kind in (plan.JoinKind.RIGHT, plan.JoinKind.FULL)
    left = placement_of(node.left, catalog, parents)
    if node.is_lateral or not reads_tables(node.right):
        placement = left if left and not keeps_right and is_in_group(node.right, left, catalog) else None
    elif not reads_tables(node.left):
        placement = None if keeps_left else placement_of(node.right, catalog, parents)
    else:
        right = placement_of(node.right, catalog, parents)
        if left is None or right is None or not left.meets(right, list(equal_pairs(conjuncts(node.condition)))):
            return None
        placement = (left.as_optional() if keeps_right else left).joined(right.as_optional() if keeps_left else right)
    return None if node.condition is not None and reads_tables(node.condition) else placement


def _is_local_condition(condition: plan.Expression, rows: Placement, catalog: Catalog, parents: frozenset[int]) -> bool:
    """Whether a group can tell by itself for which of its rows the condition is true."""
    if (
        isinstance(condition, plan.Subquery)
        and condition.kind is plan.SubqueryKind.ANY
        and condition.operator == "="
        and not any(map(reads_tables, condition.left))
        and (inner := placement_of(condition.plan, catalog, parents)) is not None
        and rows.meets(inner, list(same_kinds(zip(condition.left, condition.outputs, strict=True))))
    ):
        return True
    return all(is_in_group(inner, rows, catalog) for inner in _subplans(condition))


def _subplans(part: object) -> Iterator[plan.Node]:
    """Yields the plans of the outermost subqueries in expressions."""
    if isinstance(part, plan.Subquery):
        yield part.plan
        yield from _subplans(part.left)
    elif isinstance(part, tuple):
        for item in part:
            yield from _subplans(item)
    elif not isinstance(part, plan.Expression) or facts(part).traits & SUBQUERY:
        kind: type = part.__class__
        for name in reading_names(kind):
            yield from _subplans(getattr(part, name))


# -------------------------------------------------------------------- rows of one value


def _scans(node: plan.Node) -> list[tuple[plan.Scan, list[plan.Expression]]]:
    """Returns all scans from the top down, each with its own conditions."""
    parts = list(walk(node))
    conditions = {id(part.input): conjuncts(part.condition) for part in parts if isinstance(part, plan.Filter)}
    return [(part, conditions.get(id(part), [])) for part in parts if isinstance(part, plan.Scan)]


def _hashed_as_stored(scan: plan.Scan, catalog: Catalog) -> list[plan.Column | None]:
    """hashed_columns(), with None for those of which a sort key is hashed, as under a collation. An equal value of
    another type lies elsewhere."""
    table = catalog.table(scan.table)
    converted = {number for number, format_ in zip(table.key_columns, table.key_formats, strict=False) if format_}
    others = [item.column for item in scan.columns if item.source in converted]
    return [None if column in others else column for column in hashed_columns(scan, catalog)]


def _equal_to_hashed(scan: plan.Scan, conditions: Sequence[plan.Expression], catalog: Catalog) -> Hashed:
    pairs = list(equal_pairs(conditions))
    return tuple(
        [frozenset([other for one, other in pairs if one == column]) for column in _hashed_as_stored(scan, catalog)]
    )


def is_in_group(node: plan.Node, outer: Placement, catalog: Catalog) -> bool:
    """Whether the node reads only rows that lie where `outer` says, in terms of constants or of an outer row."""
    parents = frozenset([table for table, _ in outer.keys])
    for scan, conditions in _scans(node):
        own = _of_scan(scan, catalog, parents)
        if not own.meets(outer, list(equal_pairs(conditions))):
            return False
        outer = outer.joined(own)
    return True


def _of_scan(scan: plan.Scan, catalog: Catalog, parents: frozenset[int]) -> Placement:
    keys = [(table, item) for table, item in keys_of(scan, catalog) if table in parents]
    required = {column.id for column in catalog.table(scan.table).columns if not column.is_nullable}
    hashed = _hashed_as_stored(scan, catalog)
    return Placement(
        tuple([frozenset(filter(None, [column])) for column in hashed]),
        frozenset([item.column for _, item in keys if item.source not in required]),
        frozenset([(table, item.column) for table, item in keys if is_hashed(item.column.type)]),
    )


def narrows_hashed_columns(node: plan.Node, catalog: Catalog) -> bool:
    """Whether some scan has a condition on a hashed column. If not, each part of the node asks all groups."""
    return any(
        column is not None and column.id in facts(condition).columns
        for scan, conditions in _scans(node)
        for column in hashed_columns(scan, catalog)
        for condition in conditions
    )


def names_tenant(node: plan.Node, catalog: Catalog) -> bool:
    """Whether some scan lists the values of a hashed column."""
    return any(
        column is not None and any(_listed(column, conditions))
        for scan, conditions in _scans(node)
        for column in hashed_columns(scan, catalog)
    )


def only_group(node: plan.Node, catalog: Catalog) -> Choices | None:
    """Returns the constants that all rows of the node's scans have in their hashed columns, or None."""
    for scan, conditions in _scans(node)[:1]:
        constants = [
            [value for value in values if _is_constant(value)] for values in _equal_to_hashed(scan, conditions, catalog)
        ]
        for values in product(*constants):
            if is_in_group(node, Placement(tuple([frozenset([value]) for value in values])), catalog):
                return [(value.type.kind, [value]) for value in values]
    return None


def _is_constant(expression: plan.Expression) -> bool:
    return not facts(expression).columns and not facts(expression).traits & SUBQUERY


# -------------------------------------------------------------------- the groups to ask


def choices_of(node: plan.Node, catalog: Catalog) -> list[Choices] | None:
    """Returns the values that the hashed columns of each scan may have, or None if those of some scan are open."""
    found: list[Choices] = []
    for scan, conditions in _scans(node):
        choices = []
        for column in _hashed_as_stored(scan, catalog):
            if column is None or (values := min(_listed(column, conditions), key=len, default=None)) is None:
                return None
            choices.append((column.type.kind, values))
        found.append(choices)
    return found


def _listed(column: plan.Column, conditions: Sequence[plan.Expression]) -> Iterator[Sequence[plan.Expression]]:
    yield from ([other] for one, other in equal_pairs(conditions) if one == column and _is_constant(other))
    for condition in conditions:
        if isinstance(condition, plan.Call) and condition.operation in (Operation.IN, Operation.EQUAL_ANY):
            first, *values = condition.arguments
            types = [value.type.element or value.type for value in values]
            is_same_kind = all(type_.kind is column.type.kind and is_hashed(type_) for type_ in types)
            if unconverted(first) == column and is_same_kind and all(map(_is_constant, values)):
                yield values


def hash_slots_of(kinds: Sequence[Kind], values: Sequence[Sequence[object]]) -> int:
    """Returns a bit for the hash slot of each combination of these values of the hashed columns."""
    columns = [(int(kind), False, False) for kind in kinds]
    keys, rule = KeyCodec(columns), Rule(rule_bytes([(*column, place) for place, column in enumerate(columns, 1)]))
    hash_slots = 0
    for count, combination in enumerate(product(*values)):
        if count == MOST_VALUES:
            return ALL_HASH_SLOTS
        hash_slots |= 1 << rule.hash_slot_of(bytes(AREA_BYTES) + keys.encode(combination))
    return hash_slots
