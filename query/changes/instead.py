"""A change of a view that has triggers INSTEAD OF it. No row is written: the triggers get each row in turn."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from phantomdb.query._ext.rows.spilling import Spool
from phantomdb.query._ext.values import RowExpression, computed_rows
from phantomdb.query.catalog.triggers import table_for
from phantomdb.query.tables.row_triggers import Event, triggers_of

if TYPE_CHECKING:
    from phantomdb.query.catalog.objects import View
    from phantomdb.query.tables.rows import RowTransaction
    from phantomdb.query.values import Value

Row = tuple["Value", ...]


class ViewChange:
    """A source row has the values for `positions`, and then the view's row as it is, unless it is inserted.
    `returning`: expressions as RowChange has them."""

    def __init__(
        self, view: View, event: Event, positions: Sequence[int], returning: tuple[RowExpression, ...] | None
    ) -> None:
        self._width, self._event, self._positions, self._returning = len(view.column_names), event, positions, returning
        own = triggers_of(table_for(view), {position + 1: position for position in range(self._width)})
        own = tuple([trigger for trigger in own if trigger.is_for(event, positions)])
        self._instead = [trigger for trigger in own if trigger.trigger.is_instead]
        for_statement = [trigger for trigger in own if trigger.trigger.for_statement]
        self._before = [trigger for trigger in for_statement if not trigger.trigger.is_after]
        self._after = [trigger for trigger in for_statement if trigger.trigger.is_after]

    def run(
        self, _core: object, rows: RowTransaction, source: Iterable[Row], tail: Sequence[object], *_others: object
    ) -> int | Sequence[Row]:
        """Returns the number of rows for which no trigger has returned NULL, or the rows of RETURNING for these. The
        arguments are those of RowChange.run()."""
        for trigger in self._before:
            trigger.fire_once(rows.routines, self._event)
        returned: Spool[Row] = Spool("result")
        count = 0
        for values in source:
            if (row := self._fired(rows, values)) is not None:
                count += 1
                if self._returning is not None:
                    returned.append(computed_rows(((*row, *values, 0, *tail),), self._returning)[0])
        for trigger in self._after:
            trigger.fire_once(rows.routines, self._event)
        return count if self._returning is None else returned.contents()

    def _fired(self, rows: RowTransaction, values: Row) -> Sequence[Value] | None:
        """The row that RETURNING sees: what the last trigger returns, or the deleted row."""
        given = len(self._positions)
        old = None if self._event == "INSERT" else values[given : given + self._width]
        assigned = list(old or [None] * self._width)
        for position, value in zip(self._positions, values, strict=False):
            assigned[position] = value
        new: Sequence[Value] | None = None if self._event == "DELETE" else assigned
        for trigger in self._instead:
            if (returned := trigger.fire(rows.routines, new, old)) is None:
                return None
            new = None if new is None else returned
        return old if new is None else new
