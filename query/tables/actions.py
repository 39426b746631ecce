"""The actions of foreign keys that need values: query/_ext/rows/writing/statement_end.pyx does the others, and applies
all."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.query._ext.rows.spilling import Spool
from phantomdb.query.catalog.objects import Action
from phantomdb.query.tables.rows import DEFAULT
from phantomdb.query.values.casts import caster

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.query._ext.rows.spilling import KeyedSpool
    from phantomdb.query.tables.constraints import Departure, Reference
    from phantomdb.query.tables.rows import RowTransaction

    # By table and row key, what each action does: new values by position, or None to delete. Under the key None are
    # the actions that have found no row, but fire triggers FOR EACH STATEMENT.
    Changes = dict[int, KeyedSpool[bytes | None, dict[int, object] | None]]


def plan_actions(
    core: TransactionCore,
    rows: RowTransaction | None,
    batch: Iterable[tuple[Reference, Departure]],
    changes: Changes,
    gone: Mapping[Reference, Spool[Departure]],
) -> None:
    """Adds to `changes` what the departures do to their children, and to `gone` those that need verifying. Both
    add a missing key when asked for it. Raises ForeignKeyViolation for RESTRICT."""
    by_key: dict[tuple[Reference, bool], Spool[Departure]] = defaultdict(partial(Spool, "cascade"))
    for reference, departure in batch:
        by_key[reference, departure.became is None].append(departure)
    for (reference, is_delete), spool in by_key.items():
        action, departures = reference.key.on_delete if is_delete else reference.key.on_update, spool.contents()
        deletes, has_children = action is Action.CASCADE and is_delete, False
        if action is Action.RESTRICT:
            reference.refuse_children(core, rows, departures)
        elif action is not Action.NO_ACTION:
            for departure, row_key in reference.children(core, rows, departures):
                values = None if deletes else _new_values(reference, action, departure)
                changes[reference.child_table].append(row_key, values)
                has_children = True
            if reference.always_fires and not has_children:
                values = None if deletes else dict.fromkeys(reference.child_positions)
                changes[reference.child_table].append(None, values)
        # the default may be the value that was just removed
        if action is Action.NO_ACTION or (action is Action.SET_DEFAULT and has_children):
            for departure in departures:
                gone[reference].append(departure)


def _new_values(reference: Reference, action: Action, departure: Departure) -> dict[int, object]:
    """What the action writes into a child, by position."""
    child, key = reference.child, reference.key
    if action is not Action.CASCADE:
        columns = key.set_on_delete if key.set_on_delete and departure.became is None else key.columns
        return {child.positions[number]: DEFAULT if action is Action.SET_DEFAULT else None for number in columns}
    assert departure.became is not None
    of_parent, of_child = reference.parent.table.column_by_id, child.table.column_by_id
    return {
        child.positions[target]: caster(of_parent(source).type, of_child(target).type, False)(value)
        for source, target, value in zip(key.target_columns, key.columns, departure.became, strict=True)
    }
