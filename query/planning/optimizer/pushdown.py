"""Conditions move down to the input whose columns they read, at best to a scan. So does the ON of an inner join.
An outer join becomes an inner one below a condition that rejects the rows without a partner.

    Filter(a.x = 1 AND a.y = b.y)            Join(inner, a.y = b.y)
      Join(cross)                              Filter(a.x = 1)
        Scan(a)                                  Scan(a)
        Scan(b)                                Scan(b)

For each kind of node that conditions can pass, a function takes the node and the conditions above it, and hands on to
`down` those that go to an input.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from msgspec.structs import replace

from phantomdb.query.planning.optimizer.walks import with_plan
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import Conditions, conjunction, conjuncts, filtered, rejects_nulls
from phantomdb.query.plans.facts import EFFECTS, LOCKS, ROUTINE, ROWS, SUBQUERY, VOLATILE, facts
from phantomdb.query.plans.rewrite import substitute, walk, with_parts

Down = Callable[[plan.Node, Conditions], plan.Node]
Meanings = dict[int, plan.Expression]  # of the outputs of a node, by their ids, in terms of its input


def push_filters(query: plan.Query) -> plan.Query:
    return with_plan(query, _push_all(query.plan, []))


def push_into(node: plan.Node, parts: Conditions) -> plan.Node:
    """An optimized `node` with additional conditions. It skips the parts of the plan that none of them reaches."""
    if not parts:
        return node
    through = _THROUGH.get(node.__class__)
    return filtered(node, parts) if through is None else through(node, parts, push_into)


def _push_all(node: plan.Node, parts: Conditions) -> plan.Node:
    """`node` under the conditions `parts`, with these and its own moved down."""
    through = _THROUGH.get(node.__class__)
    if through is not None:
        return through(node, parts, _push_all)
    return filtered(node if node.__class__ is plan.Scan else with_parts(node, _in_input), parts)


def _in_input(part: object) -> object:
    """Pushes down within each input of a node that stops conditions."""
    if isinstance(part, plan.Node):
        return _push_all(part, [])
    has_inputs = part.__class__ is plan.CommonTable or (
        part.__class__ is tuple and part and part[0].__class__ is plan.CommonTable
    )
    return with_parts(part, _in_input) if has_inputs else part


def _filter(node: plan.Filter, parts: Conditions, down: Down) -> plan.Node:
    pushed = down(node.input, conjuncts(node.condition) + parts)
    is_same = pushed.__class__ is plan.Filter and pushed.input is node.input and pushed.condition is node.condition
    return node if is_same else pushed


def _sort(node: plan.Sort, parts: Conditions, down: Down) -> plan.Node:
    source = down(node.input, parts)
    return node if source is node.input else plan.Sort(source, node.keys)


def _lock(node: plan.Lock, parts: Conditions, down: Down) -> plan.Node:
    """As in PostgreSQL, the rows that a condition of the outer query rejects are not locked."""
    source = down(node.input, parts)
    return node if source is node.input else plan.Lock(source, node.rows)


def _limit(node: plan.Limit, parts: Conditions, down: Down) -> plan.Node:
    """Only a barrier lets conditions pass: those that cannot tell of the rows below it."""
    below: Conditions = []
    if node.is_barrier:
        from phantomdb.query.planning.barriers import passing

        passes = passing(node)
        below, parts = list(filter(passes, parts)), [part for part in parts if not passes(part)]
    source = down(node.input, below)
    return filtered(node if source is node.input else replace(node, input=source), parts)


def _project(node: plan.Project, parts: Conditions, down: Down) -> plan.Node:
    below: Conditions = []
    above: Conditions = []
    if parts:
        meanings = {item.column.id: item.expression for item in node.items}
        for part in parts:
            if _may_move_through(part, meanings):
                below.append(_in_terms_of(part, meanings))
            else:
                above.append(part)
    source = down(node.input, below)
    return filtered(node if source is node.input else plan.Project(source, node.items), above)


def _in_terms_of(part: plan.Expression, meanings: Meanings) -> plan.Expression:
    return substitute(part, lambda e, _: meanings.get(e.id) if e.__class__ is plan.Column else None)


def _may_move_through(part: plan.Expression, meanings: Meanings) -> bool:
    """Whether a condition may move below the items that define its columns. It may not if it would compute an expensive
    or volatile expression twice."""
    part_facts = facts(part)
    if part_facts.traits & SUBQUERY and not _has_only_outer_values(part, meanings):
        return False
    return all(
        isinstance(meaning, (plan.Column, plan.Literal, plan.Parameter))
        or (isinstance(meaning, plan.Cast) and isinstance(meaning.argument, plan.Column))
        or (isinstance(meaning, plan.Field) and isinstance(meaning.document, plan.Column))
        for number in part_facts.columns
        if (meaning := meanings.get(number)) is not None
    )


def _has_only_outer_values(part: plan.Expression, columns: Iterable[int]) -> bool:
    """Whether each subquery in a condition gives one value or array that reads none of the columns. It is computed
    once, like a parameter, and an index may look it up."""
    return not facts(part).traits & (VOLATILE | EFFECTS | LOCKS) and all(
        inner.kind in (plan.SubqueryKind.SCALAR, plan.SubqueryKind.ARRAY) and facts(inner).columns.isdisjoint(columns)
        for inner in walk(part)
        if isinstance(inner, plan.Subquery)
    )


def _about_keys(node: plan.Node, parts: Conditions, keys: Meanings) -> tuple[Conditions, Conditions]:
    """Divides the conditions above a node that groups rows by `keys`: into those that keep or drop whole groups, and so
    may move to its input, and the others."""
    if parts:
        from phantomdb.query.indexes.implication import is_told_by_equality

        keys = {number: key for number, key in keys.items() if is_told_by_equality(key.type)}
    return _about_columns(node, parts, keys)


def _about_columns(node: plan.Node, parts: Conditions, meanings: Meanings) -> tuple[Conditions, Conditions]:
    """(the conditions that read only these outputs of the node, and may be tested on its input instead; the others)"""
    if not parts or facts(node).traits & (VOLATILE | EFFECTS | LOCKS):
        return [], parts
    own, others = frozenset(meanings), facts(node).created.difference(meanings)
    below: Conditions = []
    above: Conditions = []
    for part in parts:
        may_move = _is_about(part, own, others) and not facts(part).traits & (ROUTINE | SUBQUERY)
        (below if may_move and _may_move_through(part, meanings) else above).append(part)
    return below, above


def _below_groups(
    node: plan.Aggregate | plan.Distinct | plan.Window, parts: Conditions, down: Down, keys: Meanings
) -> plan.Node:
    below, above = _about_keys(node, parts, keys)
    source = down(node.input, [_in_terms_of(part, keys) for part in below])
    return filtered(node if source is node.input else replace(node, input=source), above)


def _aggregate(node: plan.Aggregate, parts: Conditions, down: Down) -> plan.Node:
    keys = {key.column.id: key.expression for key in node.keys} if node.sets is None else {}
    return _below_groups(node, parts, down, keys)


def _distinct(node: plan.Distinct, parts: Conditions, down: Down) -> plan.Node:
    keys = node.columns if node.on is None else node.on
    return _below_groups(node, parts, down, {key.id: key for key in keys if isinstance(key, plan.Column)})


def _window(node: plan.Window, parts: Conditions, down: Down) -> plan.Node:
    """Its groups are those of the columns by which all its calls are partitioned."""
    each = [item.expression.partition_by for item in node.items if isinstance(item.expression, plan.WindowCall)]
    keys = [key for own in each[:1] for key in own if all(key in other for other in each)]
    return _below_groups(node, parts, down, {key.id: key for key in keys if isinstance(key, plan.Column)})


def _set_operation(node: plan.SetOperation, parts: Conditions, down: Down) -> plan.Node:
    """Conditions move to both sides. As in PostgreSQL, none passes EXCEPT, which may remove the rows that fail it."""
    of_left, of_right = (
        Meanings(zip([column.id for column in node.columns], own, strict=True))
        for own in (node.left_columns, node.right_columns)
    )
    divide = _about_columns if node.kind is plan.SetKind.UNION and node.is_all else _about_keys
    below, above = divide(node, parts, {} if node.kind is plan.SetKind.EXCEPT else of_left)
    left = down(node.left, [_in_terms_of(part, of_left) for part in below])
    right = down(node.right, [_in_terms_of(part, of_right) for part in below])
    is_same = left is node.left and right is node.right
    return filtered(node if is_same else replace(node, left=left, right=right), above)


def _project_set(node: plan.ProjectSet, parts: Conditions, down: Down) -> plan.Node:
    """Conditions about the input move there, so that the functions see no other rows."""
    own = {column.id for function in node.functions for column in function.columns}
    below: Conditions = []
    above: Conditions = []
    for part in parts:
        may_move = own.isdisjoint(facts(part).columns) and not facts(part).traits & VOLATILE
        (below if may_move else above).append(part)
    source = down(node.input, below)
    return filtered(node if source is node.input else replace(node, input=source), above)


def _join(node: plan.Join, parts: Conditions, down: Down) -> plan.Node:
    """A condition about one side moves to that side, if the kind of join allows it."""
    if node.is_lateral and not _is_plain_join(node, parts):
        return _lateral(node, parts, down)
    left, right = facts(node.left).created, facts(node.right).created
    kind = node.kind
    if kind is plan.JoinKind.FULL:
        for side, narrower in ((right, plan.JoinKind.RIGHT), (left, plan.JoinKind.LEFT)):
            kind = narrower if any(rejects_nulls(part, side) for part in parts) else kind
    if kind is plan.JoinKind.LEFT or kind is plan.JoinKind.RIGHT:
        optional = right if kind is plan.JoinKind.LEFT else left
        if any(rejects_nulls(part, optional) for part in parts):  # no row without a partner is left
            kind = plan.JoinKind.INNER
    inner = kind is plan.JoinKind.INNER or kind is plan.JoinKind.CROSS
    to_left: Conditions = []
    to_right: Conditions = []
    above: Conditions = []
    on: Conditions = []
    for part in parts:
        part_facts = facts(part)
        is_left, is_right = not left.isdisjoint(part_facts.columns), not right.isdisjoint(part_facts.columns)
        if part_facts.traits & ROWS and not _has_only_outer_values(part, left | right):
            above.append(part)  # EXISTS and its like are expensive, so fewer rows should reach them
        elif is_left and not is_right and (inner or kind is plan.JoinKind.LEFT):
            to_left.append(part)
        elif is_right and not is_left and (inner or kind is plan.JoinKind.RIGHT):
            to_right.append(part)
        elif inner and is_left and is_right:
            on.append(part)
        else:
            above.append(part)
    for part in conjuncts(node.condition):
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
    if kind is plan.JoinKind.CROSS:  # it only multiplies the rows, so expensive conditions go down too
        for own, other, moved in ((left, right, to_left), (right, left, to_right)):
            moved += [part for part in above if _is_about(part, own, other)]
            above = [part for part in above if not _is_about(part, own, other)]
    condition = conjunction(on)
    if condition is None and not inner:
        condition = plan.TRUE
    return filtered(plan.Join(kind, down(node.left, to_left), down(node.right, to_right), condition), above)


def _is_about(part: plan.Expression, own: frozenset[int], other: frozenset[int]) -> bool:
    """Whether a condition reads only one side of a join, and has the same value for all partners of a row."""
    part_facts = facts(part)
    is_steady = not part_facts.traits & (VOLATILE | EFFECTS)
    return is_steady and not own.isdisjoint(part_facts.columns) and other.isdisjoint(part_facts.columns)


def _is_plain_join(node: plan.Join, parts: Conditions) -> bool:
    """Whether the right side of a lateral join does not use the left one, as in `FROM t, unnest($1) n WHERE id = n`.
    Since a condition links the sides, it may then pay to begin with the right one."""
    left, right = facts(node.left).created, facts(node.right)
    if right.traits & (VOLATILE | LOCKS | ROUTINE) or not left.isdisjoint(right.columns):
        return False
    read = [facts(part).columns for part in (*parts, *conjuncts(node.condition))]
    return any(not left.isdisjoint(columns) and not right.created.isdisjoint(columns) for columns in read)


def _lateral(node: plan.Join, parts: Conditions, down: Down) -> plan.Node:
    """Conditions about the left side move there, so that functions on the right side see no other rows."""
    own, right = conjuncts(node.condition), facts(node.right).created

    def is_left(part: plan.Expression) -> bool:
        columns = facts(part).columns
        return bool(columns) and right.isdisjoint(columns) and not facts(part).traits & ROWS

    to_left, above = [part for part in parts if is_left(part)], [part for part in parts if not is_left(part)]
    if node.kind is plan.JoinKind.INNER or node.kind is plan.JoinKind.CROSS:
        to_left, own = to_left + list(filter(is_left, own)), [part for part in own if not is_left(part)]
    left, inner = down(node.left, to_left), down(node.right, [])
    condition = conjunction(own) if own or node.condition is None else plan.TRUE
    same = left is node.left and inner is node.right and condition == node.condition
    return filtered(node if same else replace(node, left=left, right=inner, condition=condition), above)


_THROUGH: dict[type, Callable[[Any, Conditions, Down], plan.Node]] = {
    plan.Filter: _filter,
    plan.Sort: _sort,
    plan.Limit: _limit,
    plan.Lock: _lock,
    plan.Project: _project,
    plan.ProjectSet: _project_set,
    plan.Aggregate: _aggregate,
    plan.Distinct: _distinct,
    plan.Window: _window,
    plan.SetOperation: _set_operation,
    plan.Join: _join,
}
