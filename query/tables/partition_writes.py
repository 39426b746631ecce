"""What the row writer needs for a partitioned table, which has the indexes, constraints and triggers of all partitions.

A row meets only those of its own partition, so that it costs about the same among a thousand as among ten.

If an update moves a row to another partition, triggers see a delete and an insert, as in PostgreSQL:

    BEFORE UPDATE, BEFORE DELETE    of the old partition; NULL leaves the row as it is
    BEFORE INSERT                   of the new partition; the old row is gone, and NULL leaves it at that
    AFTER DELETE, AFTER INSERT      in the place of AFTER UPDATE

Foreign keys, policies and triggers for each statement see an update.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Sequence
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.query.errors import FeatureNotSupported, QueryError
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.tables.row_triggers import BlockTrigger, Routines
from phantomdb.query.tables.violations import outside_partition

if TYPE_CHECKING:
    from phantomdb.query._ext.rows.writing import Operation
    from phantomdb.query.catalog.partitions.routing import Router
    from phantomdb.query.values import Value

CACHED_PARTITIONS = 10_000  # and pairs of them, for one operation


class PartitionOperations:
    """An operation as it applies in each partition. `without` builds it without the rules of some partitions."""

    def __init__(self, router: Router, without: Callable[[Container[int | None]], Operation]) -> None:
        self._router, self._without, self.inputs = router, without, tuple(router.inputs)
        self._operations: Bounded[tuple[int, int], Operation] = Bounded(CACHED_PARTITIONS)

    def of(self, row: Sequence[Value], old: Sequence[Value] | None = None) -> Operation | None:
        """The operation for a row, which an update may have taken from the partition of `old`. None: it has no
        partition, and the whole operation has to decide."""
        router = self._router
        try:
            now = router.partition_of(row)
            before = now if old is None else router.partition_of(old)
        except QueryError:
            return None
        if now is None or before is None:
            return None
        key = now, before
        return self._operations.get(key) or self._operations.put(key, self._without(router.beside(*key)))


def refuse_move(router: Router, new: Sequence[Value], old: Sequence[Value]) -> None:
    """Raises FeatureNotSupported, as PostgreSQL does, if ON CONFLICT has moved a row to another partition."""
    if any(new[at] != old[at] for at in router.inputs) and router.partition_of(new) != router.partition_of(old):
        raise FeatureNotSupported(
            "invalid ON UPDATE specification",
            detail="The row would move to another partition. Change its key by UPDATE.",
        )


class RoutingTrigger(BlockTrigger):
    """A trigger BEFORE INSERT that must leave the row in its partition, as in PostgreSQL. The row would otherwise miss
    the BEFORE triggers of the partition that stores it."""

    def __init__(self, inner: BlockTrigger, router: Router) -> None:
        vars(self).update(vars(inner))
        self._inner, self._router = inner, router

    def fire(
        self, routines: Routines | None, new: Sequence[Value] | None, old: Sequence[Value] | None
    ) -> Sequence[Value] | None:
        given, router = tuple(new or ()), self._router
        row = self._inner.fire(routines, new, old)
        if row is None or all(row[at] == given[at] for at in router.inputs):
            return row
        try:
            before, after = router.partition_of(given), router.partition_of(row)
        except QueryError:  # of a key that the trigger has mended, or that the checks will refuse
            return row
        if before != after:
            if before is not None and before == self.trigger.partition:  # not inherited: PostgreSQL tests the bounds
                raise outside_partition(self.table, router.name_of(before), row)
            raise FeatureNotSupported(
                "moving row to another partition during a BEFORE FOR EACH ROW trigger is not supported",
                detail=f'The trigger "{self.trigger.name}" has chosen another partition. Give the key in the INSERT.',
            )
        return row


class PartitionMove(NamedTuple):
    """The two steps of a move in one table."""

    leaving: Operation  # a delete that leaves the row's children alone
    arriving: Operation  # an insert that passes the new key on to them
    router: Router

    def is_needed(self, new: Sequence[Value], old: Sequence[Value]) -> bool:
        """Whether the new row belongs to another partition. A row that has none fails the table's checks instead."""
        if all(new[position] is old[position] for position in self.router.inputs):
            return False
        return self.router.partition_of(new) not in (None, self.router.partition_of(old))
