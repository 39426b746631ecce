"""Set-returning functions in expressions become ProjectSet nodes.

    SELECT unnest(string_to_array(unnest(a), ',')), generate_series(1, 2) FROM t

    ProjectSet(c4 = unnest(string_to_array(c2, ',')))
      ProjectSet(c2 = unnest(c1), c3 = generate_series(1, 2))
        Scan(c1 = a)

The catalog stores such a node as a lateral join, which every release can read and run: nodes of an older release share
the catalog during an upgrade.
"""

from __future__ import annotations

from collections.abc import Iterable

from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import references
from phantomdb.query.values import array


def project_sets(tree: plan.Node, functions: Iterable[plan.TableFunction]) -> plan.Node:
    """Returns `tree` with the rows of the functions, as in PostgreSQL: those of equal depth of nesting run side by
    side. In `functions`, each comes after those whose columns it reads."""
    levels: list[list[plan.TableFunction]] = []
    depths: dict[int, int] = {}  # by the id of a function's column
    for function in functions:
        depth = max([depths.get(number, -1) for number in references(function.arguments)], default=-1) + 1
        depths.update({column.id: depth for column in function.columns})
        if depth == len(levels):
            levels.append([])
        levels[depth].append(function)
    for level in levels:
        tree = plan.ProjectSet(tree, tuple(level))
    return tree


def as_stored(node: plan.ProjectSet) -> plan.Join:
    """The join that the catalog stores for the node. Its condition tells it from a join that a user has written."""
    function = node.functions[0]
    if len(node.functions) > 1:
        arrays = [
            plan.Subquery(array(column.type), plan.SubqueryKind.ARRAY, function, (column,))
            for function in node.functions
            for column in function.columns
        ]
        function = plan.TableFunction("unnest", tuple(arrays), tuple([subquery.outputs[0] for subquery in arrays]))
    return plan.Join(plan.JoinKind.CROSS, node.input, function, plan.TRUE, is_lateral=True)


def from_stored(join: plan.Join) -> plan.Node:
    """The reverse of as_stored(), also for several functions as earlier releases have stored them. Any other join
    stays."""
    right = join.right
    if join.kind is not plan.JoinKind.CROSS or not join.is_lateral or not isinstance(right, plan.TableFunction):
        return join
    functions = [
        argument.plan
        for argument, column in zip(right.arguments, right.columns, strict=False)
        if isinstance(argument, plan.Subquery)
        and argument.outputs == (column,)
        and isinstance(argument.plan, plan.TableFunction)
    ]
    if functions:
        return project_sets(join.left, dict.fromkeys(functions))
    return join if join.condition is None else plan.ProjectSet(join.left, (right,))
