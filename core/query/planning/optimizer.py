"""Rules that make a plan cheaper without changing its result, all applied in one pass from the top down.

    lists         x = 1 OR x = 2 becomes x IN (1, 2), which indexes serve; (x = 1 AND y) OR x = 2 gets that list, too
    conditions    move down to the input whose columns they read, at best to a scan; so does the ON of an inner join
    columns       that are never read are neither computed nor read from the table
    NULL          replaces a strict function of NULL, whose other arguments are not computed, as in PostgreSQL
    fields        of a scanned document are read by the scan, without the rest of the document

The executors choose the order of joins, since they know the sizes of the inputs.
"""
from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Set
from typing import Any

from msgspec.structs import replace

from phantomdb.core.functions import registry
from phantomdb.core.plans import facts as traits
from phantomdb.core.plans import plan
from phantomdb.core.plans.facts import facts
from phantomdb.core.plans.rewrite import along, outputs, substitute, transform, walk, with_operands, with_parts
from phantomdb.core.values import BOOL

Conditions = list[plan.Expression]
Read = Set[int] | None                   # the columns that nodes above read; None: all


def optimize(query: plan.Query) -> plan.Query:
    """The query with all rules applied."""
    read = frozenset([column.id for column in query.columns])
    optimizer = _Optimizer()
    tree = optimizer.under(query.plan, [], read)
    if optimizer.has_fields:
        tree = _Optimizer().under(read_fields(plan.Query(tree, query.names, query.columns)).plan, [], read)
    return plan.Query(tree, query.names, query.columns)


# -------------------------------------------------------------------- conditions

def conjuncts(condition: plan.Expression | None) -> Conditions:
    """The parts of a condition that must all be true."""
    parts: Conditions = []
    waiting = [condition]
    while waiting:
        part = waiting.pop()
        if part.__class__ is plan.Call and part.name == "and":
            waiting += reversed(part.arguments)
        elif part is not None and not (isinstance(part, plan.Literal) and part.value is True):
            parts.append(part)
    return parts


def with_lists(parts: Conditions) -> Conditions:
    """Replaces each OR between values of one column by a list, or adds the list if the OR says more."""
    rewritten: Conditions = []
    for part in parts:
        if part.__class__ is not plan.Call or part.name != "or":
            rewritten.append(part)
            continue
        equalities = [list(_equalities(branch)) for branch in branches(part)]
        common = {side for side, _, _ in equalities[0]}.intersection(
            *({side for side, _, _ in branch} for branch in equalities[1:])) if all(equalities) else set()
        is_replaced = False                                  # the list alone says it all
        for side in sorted(common, key=repr):
            chosen = [next(item for item in branch if item[0] == side) for branch in equalities]
            membership = plan.Call(BOOL, "in", (side, *(value for _, values, _ in chosen for value in values)))
            is_replaced = is_replaced or all(is_all for _, _, is_all in chosen)
            if membership not in parts and membership not in rewritten:
                rewritten.append(membership)
            if is_replaced:
                break
        if not is_replaced:
            rewritten.append(part)
    return rewritten


def branches(condition: plan.Expression) -> Conditions:
    """The parts of a condition of which one must be true."""
    parts: Conditions = []
    waiting = [condition]
    while waiting:
        part = waiting.pop()
        if isinstance(part, plan.Call) and part.name == "or":
            waiting += reversed(part.arguments)
        else:
            parts.append(part)
    return parts


def _equalities(condition: plan.Expression) -> Iterator[tuple[plan.Expression, tuple[plan.Expression, ...], bool]]:
    """(column or field, the values of which it must have one, whether the condition says nothing else)"""
    parts = conjuncts(condition)
    for part in parts:
        if isinstance(part, plan.Call) and part.name in ("=", "in"):
            side, *items = part.arguments
            if part.name == "=" and _is_fixed(side):
                side, items = items[0], [side]
            if isinstance(side, plan.Column | plan.Field) and all(
                    item.type == side.type and _is_fixed(item) for item in items):
                yield side, tuple(items), len(parts) == 1


def _is_fixed(expression: plan.Expression) -> bool:
    while isinstance(expression, plan.Cast):
        expression = expression.argument
    return isinstance(expression, plan.Literal | plan.Parameter)


def conjunction(parts: Iterable[plan.Expression]) -> plan.Expression | None:
    terms = tuple(parts)
    if len(terms) < 2:
        return terms[0] if terms else None
    return plan.Call(BOOL, "and", terms)


def filtered(node: plan.Node, parts: Conditions) -> plan.Node:
    condition = conjunction(parts)
    return node if condition is None else plan.Filter(node, condition)


def push_conditions(tree: plan.Node) -> plan.Node:
    """Moves filters down as far as possible, and keeps all columns."""
    return _Optimizer().under(tree, [], None)


def push_into(node: plan.Node, parts: Conditions) -> plan.Node:
    """An optimized `node` with additional conditions, each moved down as far as possible."""
    return _PUSHED.under(node, parts, None)


class _Pusher:
    """Moves conditions down, and skips the parts of a plan that no condition reaches."""

    def under(self, node: plan.Node, parts: Conditions, read: Read) -> plan.Node:
        """`node` under the conditions `parts`."""
        if not parts:
            return node
        rule = _RULES.get(node.__class__)
        return filtered(node, parts) if rule is None else rule(self, node, parts, read)

    def expression(self, expression: Any) -> Any:
        """The replacement for an expression that the pass meets for the first time."""
        return expression

    def conditions(self, condition: plan.Expression | None) -> Conditions:
        return conjuncts(condition)

    def items(self, items: tuple[Any, ...], _read: Read) -> tuple[Any, ...]:
        """The items whose columns are read, with replaced expressions."""
        return items

    # ---- rules: how conditions pass through a node

    def filter(self, node: plan.Filter, parts: Conditions, read: Read) -> plan.Node:
        return self.under(node.input, self.conditions(node.condition) + parts, read)

    def sort(self, node: plan.Sort, parts: Conditions, read: Read) -> plan.Node:
        keys = self.expression(node.keys)
        source = self.under(node.input, parts, reading(read, (key.expression for key in keys)))
        return node if source is node.input and keys is node.keys else plan.Sort(source, keys)

    def limit(self, node: plan.Limit, parts: Conditions, read: Read) -> plan.Node:
        """Only a barrier lets conditions pass: those that cannot tell of the rows below it."""
        if not node.is_barrier:
            return filtered(self.alone(node, reading(read, parts)), parts)
        from phantomdb.core.query.planning.barriers import passing
        passes = passing(node)
        above = [part for part in parts if not passes(part)]
        source = self.under(node.input, list(filter(passes, parts)), reading(read, above))
        return filtered(node if source is node.input else replace(node, input=source), above)

    def alone(self, node: Any, read: Read) -> plan.Node:
        """The replacement for a node through which conditions cannot pass."""
        return node                                          # type: ignore[no-any-return]

    def project(self, node: plan.Project, parts: Conditions, read: Read) -> plan.Node:
        below: Conditions = []
        above: Conditions = []
        if parts:
            meanings = {item.column.id: item.expression for item in node.items}
            for part in parts:
                if _may_move_through(part, meanings):
                    below.append(substitute(part, lambda e, _: meanings.get(e.id) if e.__class__ is plan.Column
                                            else None))
                else:
                    above.append(part)
        items = self.items(node.items, reading(read, above))
        source = self.under(node.input, below, only(read, (item.expression for item in items)))
        same = source is node.input and items is node.items
        return filtered(node if same else plan.Project(source, items), above)

    def join(self, node: plan.Join, parts: Conditions, read: Read) -> plan.Node:
        """A condition about one side moves to that side, if the kind of join allows it."""
        own = self.conditions(node.condition)
        if node.is_lateral:
            return self.lateral(node, own, parts, read)
        left, right = facts(node.left).created, facts(node.right).created
        kind = node.kind
        inner = kind is plan.JoinKind.INNER or kind is plan.JoinKind.CROSS
        to_left: Conditions = []
        to_right: Conditions = []
        above: Conditions = []
        on: Conditions = []
        for part in parts:
            part_facts = facts(part)
            is_left, is_right = not left.isdisjoint(part_facts.columns), not right.isdisjoint(part_facts.columns)
            if part_facts.traits & traits.ROWS:  # EXISTS and its like are expensive, so fewer rows should reach them
                above.append(part)
            elif is_left and not is_right and (inner or kind is plan.JoinKind.LEFT):
                to_left.append(part)
            elif is_right and not is_left and (inner or kind is plan.JoinKind.RIGHT):
                to_right.append(part)
            elif inner and is_left and is_right:
                on.append(part)
            else:
                above.append(part)
        for part in own:
            columns = facts(part).columns
            is_left, is_right = not left.isdisjoint(columns), not right.isdisjoint(columns)
            if is_left and not is_right and (inner or kind is plan.JoinKind.RIGHT):
                to_left.append(part)
            elif is_right and not is_left and (inner or kind is plan.JoinKind.LEFT):
                to_right.append(part)
            else:
                on.append(part)
        if inner:
            kind = plan.JoinKind.INNER if on else plan.JoinKind.CROSS
        condition = conjunction(on)
        if condition is None and not inner:
            condition = plan.TRUE
        read = reading(read, (*on, *above))
        left_input, right_input = self.under(node.left, to_left, read), self.under(node.right, to_right, read)
        return filtered(plan.Join(kind, left_input, right_input, condition), above)

    def lateral(self, node: plan.Join, own: Conditions, parts: Conditions, read: Read) -> plan.Node:
        """Conditions about the left side move there, so that functions on the right side see no other rows."""
        right = facts(node.right).created

        def is_left(part: plan.Expression) -> bool:
            columns = facts(part).columns
            return bool(columns) and right.isdisjoint(columns) and not facts(part).traits & traits.ROWS

        to_left, above = [part for part in parts if is_left(part)], [part for part in parts if not is_left(part)]
        if node.kind is plan.JoinKind.INNER or node.kind is plan.JoinKind.CROSS:
            to_left, own = to_left + list(filter(is_left, own)), [part for part in own if not is_left(part)]
        read = reading(read, (*own, *above))
        inner = self.under(node.right, [], read)
        left = self.under(node.left, to_left, None if read is None else read | facts(inner).columns)
        condition = conjunction(own) if own or node.condition is None else plan.TRUE
        same = left is node.left and inner is node.right and condition == node.condition
        return filtered(node if same else replace(node, left=left, right=inner, condition=condition), above)


def only(read: Read, expressions: Iterable[plan.Expression]) -> Read:
    """The columns that the expressions read; None if `read` means all columns."""
    return None if read is None else reading(frozenset(), expressions)


def reading(read: Read, expressions: Iterable[plan.Expression]) -> Read:
    """`read` with the columns that the expressions read."""
    if read is None:
        return None
    columns = [used for expression in expressions if (used := facts(expression).columns)]
    return read.union(*columns) if columns else read                                      # type: ignore[attr-defined]


def _may_move_through(part: plan.Expression, meanings: dict[int, plan.Expression]) -> bool:
    """Whether a condition may move below the items that define its columns. It may not if it would compute an expensive
    or volatile expression twice."""
    part_facts = facts(part)
    if part_facts.traits & traits.SUBQUERY:
        return False
    return all(isinstance(meaning, (plan.Column, plan.Literal, plan.Parameter))
               or (isinstance(meaning, plan.Cast) and isinstance(meaning.argument, plan.Column))
               or (isinstance(meaning, plan.Field) and isinstance(meaning.document, plan.Column))
               for number in part_facts.columns if (meaning := meanings.get(number)) is not None)


_RULES: dict[type, Callable[[Any, Any, Conditions, Read], plan.Node]] = {
    plan.Filter: _Pusher.filter, plan.Sort: _Pusher.sort, plan.Project: _Pusher.project, plan.Join: _Pusher.join,
    plan.Limit: _Pusher.limit,
}
_PUSHED = _Pusher()


# -------------------------------------------------------------------- all rules

class _Optimizer(_Pusher):
    """Applies all rules to every part of a plan once."""

    def __init__(self) -> None:
        self.has_fields = False

    def under(self, node: plan.Node, parts: Conditions, read: Read) -> plan.Node:
        rule = _RULES.get(node.__class__)
        if rule is not None:
            return rule(self, node, parts, read)
        return filtered(self.alone(node, reading(read, parts)), parts)

    def expression(self, expression: Any) -> Any:
        """`expression`, or anything that holds expressions, with the rules applied to subqueries and to calls with
        NULL."""
        if isinstance(expression, plan.Part):
            wanted = facts(expression).traits
            self.has_fields = self.has_fields or bool(wanted & traits.FIELD)
            if not wanted & (traits.SUBQUERY | traits.NULL):
                return expression
            if expression.__class__ is plan.Subquery:
                left = self.expression(expression.left)
                used = () if expression.kind is plan.SubqueryKind.EXISTS else expression.outputs
                tree = self.under(expression.plan, [], frozenset([column.id for column in used]))
                return replace(expression, left=left, plan=tree, outputs=used)
            if expression.__class__ is plan.Call:
                return along(expression, lambda call, first: _of_null(with_operands(call, first, self.expression)))
            return _of_null(with_parts(expression, self.expression))
        return with_parts(expression, self.expression)

    def conditions(self, condition: plan.Expression | None) -> Conditions:
        return with_lists(conjuncts(self.expression(condition)))

    def items(self, items: tuple[Any, ...], read: Read) -> tuple[Any, ...]:
        kept = self.kept(items, read)
        expressions = [self.expression(item.expression) for item in kept]
        if all(item.expression is expression for item, expression in zip(kept, expressions, strict=True)):
            return kept
        return tuple([plan.Item(item.column, expression) for item, expression in zip(kept, expressions, strict=True)])

    @staticmethod
    def kept(items: tuple[Any, ...], read: Read) -> tuple[Any, ...]:
        """The items whose columns are read, and those that may change rows."""
        if read is None:
            return items
        kept = tuple([item for item in items if item.column.id in read or (
            item.__class__ is plan.Item and facts(item.expression).traits & traits.WRITES)])
        return items if len(kept) == len(items) else kept

    def alone(self, node: Any, read: Read) -> plan.Node:
        """Optimizes a node through which conditions cannot pass."""
        match node:
            case plan.Scan() | plan.VirtualTable():
                columns = self.kept(node.columns, read)
                return node if columns is node.columns else replace(node, columns=columns)
            case plan.Limit():
                return self.with_input(node, node.input, read, count=self.expression(node.count),
                                       offset=self.expression(node.offset))
            case plan.Aggregate():
                keys, aggregates = self.items(node.keys, None), self.items(node.aggregates, read)
                below = only(read, [item.expression for item in (*keys, *aggregates)])
                return self.with_input(node, node.input, below, keys=keys, aggregates=aggregates)
            case plan.Window():
                items = self.items(node.items, read)
                below = reading(read, [item.expression for item in items])
                if not items:
                    return self.under(node.input, [], below)
                return self.with_input(node, node.input, below, items=items)
            case plan.Distinct():
                return self.distinct(node, read)
            case plan.SetOperation():
                left = self.under(node.left, [], _ids(node.left_columns, read))
                right = self.under(node.right, [], _ids(node.right_columns, read))
                return node if left is node.left and right is node.right else replace(node, left=left, right=right)
            case plan.With():
                tables = tuple([self.common_table(table, read) for table in node.tables])
                return self.with_input(node, node.input, read, tables=tables)
            case plan.CommonScan():
                return node
        return with_parts(node, self.expression)              # type: ignore[no-any-return]

    def with_input(self, node: Any, below: plan.Node, read: Read, **parts: Any) -> plan.Node:
        """`node` with new parts and an input that provides the columns `read`."""
        parts["input"] = self.under(below, [], read)
        if all(getattr(node, name) is part for name, part in parts.items()):
            return node                                      # type: ignore[no-any-return]
        return replace(node, **parts)                        # type: ignore[no-any-return]

    def distinct(self, node: plan.Distinct, read: Read) -> plan.Node:
        if node.on is None:
            return self.with_input(node, node.input, _ids(node.columns, read))
        on, order = self.expression(node.on), self.expression(node.order_by)
        columns = node.columns if read is None else tuple([column for column in node.columns if column.id in read])
        below = reading(_ids(columns, read), (*on, *(key.expression for key in order)))
        return self.with_input(node, node.input, below, on=on, order_by=order,
                               columns=node.columns if len(columns) == len(node.columns) else columns)

    def common_table(self, table: plan.CommonTable, read: Read) -> plan.CommonTable:
        tree = self.under(table.plan, [], _ids(table.outputs, read))
        step = table.recursive
        if step is not None:
            step = self.under(step, [], _ids(table.recursive_outputs, read))
        same = tree is table.plan and step is table.recursive
        return table if same else replace(table, plan=tree, recursive=step)


def _ids(columns: Iterable[plan.Column], read: Read) -> Read:
    return None if read is None else frozenset([column.id for column in columns])


def _of_null(part: Any) -> Any:
    """NULL for a strict call with a NULL argument, even if another argument would raise."""
    if part.__class__ is plan.Cast:
        return plan.Literal(part.type, None) if _is_null(part.argument) else part
    if part.__class__ is plan.Call and any(map(_is_null, part.arguments)) and registry.overloads(part.name):
        overload = registry.resolve(part.name, [argument.type for argument in part.arguments]).overload
        if overload.is_strict and overload.kind is registry.FunctionKind.SCALAR:
            return plan.Literal(part.type, None)
    return part


def _is_null(expression: plan.Expression) -> bool:
    return isinstance(expression, plan.Literal) and expression.value is None


# -------------------------------------------------------------------- fields

def read_fields(query: plan.Query) -> plan.Query:
    """Fields of a stored document become columns of its scan, one for each path and type."""
    stored = {item.column.id: item.source for node in walk(query.plan) if isinstance(node, plan.Scan)
              for item in node.columns if isinstance(item.source, int)}
    wanted: dict[int, dict[plan.Field, plan.Column]] = {}
    for part in walk(query.plan):
        if isinstance(part, plan.Field) and isinstance(part.document, plan.Column) and part.document.id in stored:
            of_document = wanted.setdefault(part.document.id, {})
            if part not in of_document:
                of_document[part] = plan.extra_column(part.type, ".".join(part.path) or part.document.name)
    for node in walk(query.plan):                            # beyond these nodes the document is used as a whole
        if isinstance(node, (plan.Distinct, plan.SetOperation, plan.Project, plan.Aggregate)):
            for column in outputs(node):
                wanted.pop(column.id, None)
        elif isinstance(node, plan.With):
            for table in node.tables:
                for column in (*table.outputs, *table.recursive_outputs):
                    wanted.pop(column.id, None)
    if not wanted:
        return query
    columns = {field: column for of_document in wanted.values() for field, column in of_document.items()}

    def changed(part: Any) -> Any:
        if isinstance(part, plan.Field):
            return columns.get(part, part)
        if isinstance(part, plan.Scan):
            more = [plan.ScanColumn(column, plan.FieldSource(item.stored, field.path, field.type, field.reading))
                    for item in part.columns for field, column in wanted.get(item.column.id, {}).items()]
            return replace(part, columns=(*part.columns, *more)) if more else part
        return part
    return plan.Query(transform(query.plan, changed), query.names, query.columns)


