"""Makes a plan give the keys of the rows that FOR UPDATE and the like mean, for a Lock above it."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec.structs import replace

from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import outputs, transform

NewLock = Callable[[int], plan.RowLock]  # the id of a table or a view -> a lock with a new column for the key
_UNLOCKABLE = {
    plan.Aggregate: "GROUP BY or aggregate functions",
    plan.Distinct: "DISTINCT clause",
    plan.Window: "window functions",
    plan.SetOperation: "UNION/INTERSECT/EXCEPT",
}


def with_keys(node: plan.Node, new_lock: NewLock) -> tuple[plan.Node, list[plan.RowLock]]:
    """The node with one more output for each of its tables, and the locks for these. As in PostgreSQL, the clause
    reaches the tables of subqueries and views in FROM, but not those of WITH or of subqueries in expressions. Raises
    FeatureNotSupported if the node's rows are not rows of its tables."""
    match node:
        case plan.Scan() | plan.ViewScan():
            if node.as_of is not None:
                raise FeatureNotSupported("FOR UPDATE with AS OF SYSTEM TIME")
            lock = new_lock(node.table if isinstance(node, plan.Scan) else node.view)
            return replace(node, columns=(*node.columns, plan.ScanColumn(lock.key, plan.ROW_KEY))), [lock]
        case plan.Join():
            (left, first), (right, second) = with_keys(node.left, new_lock), with_keys(node.right, new_lock)
            return replace(node, left=left, right=right), first + second
        case plan.Project():
            source, locks = with_keys(node.input, new_lock)
            return plan.Project(source, (*node.items, *[plan.Item(lock.key, lock.key) for lock in locks])), locks
        case plan.Limit(is_barrier=False, with_ties=False):  # it counts the rows that could be locked
            source, locks = with_keys(node.input, new_lock)
            return (replace(node, input=plan.Lock(source, tuple(locks))) if locks else node), []
        case plan.Filter() | plan.Sort() | plan.Limit() | plan.With() | plan.Lock():
            source, locks = with_keys(node.input, new_lock)
            return replace(node, input=source), locks
        case plan.Values() | plan.TableFunction() | plan.VirtualTable() | plan.CommonScan():
            return node, []
    raise FeatureNotSupported(
        f"FOR UPDATE is not allowed with {_UNLOCKABLE.get(type(node), 'set-returning functions')}"
    )


def carrying(node: plan.Node, locks: Sequence[plan.RowLock]) -> plan.Node:
    """The node with projections that hand on the keys of the locks, which a node inside it gives."""

    def widened(part: plan.Part) -> plan.Part:
        if not isinstance(part, plan.Project):
            return part
        dropped = set(outputs(part.input)) - set(outputs(part))
        keys = [plan.Item(lock.key, lock.key) for lock in locks if lock.key in dropped]
        return plan.Project(part.input, (*part.items, *keys)) if keys else part

    return transform(node, widened)


def locked(node: plan.Node, locks: Sequence[plan.RowLock]) -> plan.Node:
    """A query's plan with a Lock below its LIMIT, which must not count the rows that SKIP LOCKED leaves out."""
    if isinstance(node, plan.Limit) and not node.with_ties:
        return replace(node, input=plan.Lock(node.input, tuple(locks)))
    return plan.Lock(node, tuple(locks))
