"""The work that is possible only after all row changes of a statement. It goes in rounds until nothing is left to do:

    1. write postponed entries and rows: UPDATE t SET x = x + 1 may temporarily give two rows the same key
    2. handle removed parents: RESTRICT refuses; CASCADE, SET NULL and SET DEFAULT change the children, which may
       create more work for 1 and 2

All children of a round are found before the first is changed, because an update may exchange the keys of two parents.
Then foreign keys and exclusion constraints are checked, since all rows of the statement exist by now; deferred ones
wait for the commit. Last, the triggers AFTER the changes run, except those whose names put them before step 2. Under
session_replication_role = replica, foreign keys neither act nor are checked.

The children in another table that a role owns are changed with the rights of that role, and so their triggers run.
"""
from collections import defaultdict
from contextlib import nullcontext
from functools import partial
from itertools import islice

from phantomdb.query._ext.rows.spilling cimport KeyedSpool, Spool, new_spool

cdef object NO_SESSION = nullcontext()
cdef object NEW_SPOOL = partial(Spool, "constraints")

cdef enum:
    FETCHED_CHILDREN = 2048              # children in groups that are asked for at once


cdef inline Spool emptied(Spool items):
    """An empty spool for the same kind of items."""
    return new_spool(items.purpose) if items.count() else items


def has_work(Unfinished unfinished not None):
    return bool(unfinished.waiting or unfinished.changes or unfinished.cascades or unfinished.orphans
                or unfinished.excluded or unfinished.departures or unfinished.announced)


cpdef int finish(RowWriter writer) except -1:
    cdef Unfinished unfinished = writer.unfinished
    cdef object gone = None          # reference -> the departures that only need verifying
    cdef object changes              # see actions.Changes
    cdef Spool defaulted = None
    cdef tuple item
    cdef Spool items
    if unfinished is None:
        return 0
    cdef set owned = None            # the ids of the tables that were changed as their owners
    cdef object acted = None         # reference that asks Python -> all its departures
    cdef RowWriter child
    if unfinished.waiting or unfinished.cascades or unfinished.departures:
        gone, acted, defaulted = defaultdict(NEW_SPOOL), defaultdict(NEW_SPOOL), new_spool("constraints")
    if (unfinished.cascades or unfinished.departures or unfinished.orphans) and (
            writer.routines is not None and writer.routines.is_replica):
        for reference, departure in unfinished.departures.contents():
            reference.note_unchecked(writer.core, departure.parent_key)
        for reference, row_key in unfinished.orphans:
            reference.note_unchecked(writer.core, row_key)
        unfinished.cascades, unfinished.orphans = emptied(unfinished.cascades), emptied(unfinished.orphans)
        unfinished.departures = emptied(unfinished.departures)
    cdef Py_ssize_t seen = 0         # changes whose triggers before foreign keys have run
    if unfinished.orphans and not unfinished.waiting:
        seen = fire_before_foreign_keys(writer.routines, unfinished.changes, seen, owned)
    while unfinished.waiting or unfinished.cascades or unfinished.departures:
        items, unfinished.waiting = unfinished.waiting, emptied(unfinished.waiting)
        for item in items.contents():
            beside(writer, item[0]).write_waiting(*item[1:])
        if unfinished.cascades or unfinished.departures or unfinished.orphans:
            seen = fire_before_foreign_keys(writer.routines, unfinished.changes, seen, owned)
        changes = defaultdict(partial(KeyedSpool, "cascade"))
        items, unfinished.cascades = unfinished.cascades, emptied(unfinished.cascades)
        for item in items.contents():
            if plan_cascade(writer, item[0], item[1], item[2], changes) and item[3] is not None:
                defaulted.append(item)
        if unfinished.departures:
            items, unfinished.departures = unfinished.departures, emptied(unfinished.departures)
            for reference, departure in items.contents():
                if (<ReferenceRule> reference).asks_python:
                    acted[reference].append(departure)
            writer.rules.plan_actions(writer.core, writer.rows, items.contents(), changes, gone)
        for table, rows in changes.items():
            child = beside(writer, writer.rules.of_table(table))
            if child.rules.number == writer.rules.number or not (<object> child.rules).runs_code_of_role:
                change_children(child, rows)
                continue
            owned = owned or set()
            owned.add(table)
            with writer.routines.as_owner((<object> child.rules).table) if writer.routines is not None else NO_SESSION:
                change_children(child, rows)
    if gone is not None:
        for reference, start, stop, old in defaulted.contents():     # the default may be the value that was removed
            if (<ReferenceRule> reference).children_between(writer.core, start, stop, 1):
                gone[reference].append(reference.departure(old, None))
        for reference, items in acted.items():
            reference.note_actions(writer.core, writer.rows, items.contents())
        for reference, items in gone.items():
            reference.check_departures(writer.core, writer.rows, items.contents())
    items, unfinished.excluded = unfinished.excluded, emptied(unfinished.excluded)
    for exclusion, row_key in items.contents():
        exclusion.check(writer.core, writer.rows, row_key)
    items, unfinished.orphans = unfinished.orphans, emptied(unfinished.orphans)
    for reference, row_key in items.contents():
        reference.check_orphan(writer.core, writer.rows, row_key)
    if unfinished.changes or unfinished.announced:
        fire_triggers(writer.routines, unfinished, seen, owned)
    return 0


cdef Py_ssize_t fire_before_foreign_keys(object routines, Spool changes, Py_ssize_t first, set owned) except -1:
    """Runs the triggers that precede foreign keys for the changes from `first` on. Returns the number of changes."""
    cdef Py_ssize_t at
    for at in range(first, changes.count()):
        triggers, new, old = changes.at(at)
        for trigger in triggers:
            if not trigger.precedes_foreign_keys:
                break
            (acting(trigger, owned) if owned else trigger).fire_after(routines, new, old, {})
    return changes.count()


cdef object remaining(object triggers, bint has_begun, set owned):
    """The triggers of a change that have yet to run. `has_begun`: those that precede foreign keys have run."""
    while has_begun and triggers and triggers[0].precedes_foreign_keys:
        triggers = triggers[1:]
    return [acting(trigger, owned) for trigger in triggers] if owned else triggers


cdef int fire_triggers(object routines, Unfinished unfinished, Py_ssize_t seen, set owned) except -1:
    """Runs the triggers AFTER each row, and then those AFTER the statement. `seen`: see fire_before_foreign_keys()."""
    cdef Spool changes = unfinished.changes
    cdef list announced = list(unfinished.announced)
    cdef dict transitions = {}       # trigger -> (new, old) of all rows, if it has transition tables
    cdef Py_ssize_t at
    unfinished.changes = emptied(changes)
    unfinished.announced.clear()
    if owned:
        announced = [(acting(trigger, owned), event) for trigger, event in announced]
    for at, (triggers, new, old) in enumerate(changes.contents()):
        for trigger in remaining(triggers, at < seen, owned):
            if trigger.keeps_rows:
                if trigger.original not in transitions:
                    transitions[trigger.original] = new_spool("transition table")
                (<Spool> transitions[trigger.original]).append((new, old))
    for at, (triggers, new, old) in enumerate(changes.contents()):
        for trigger in remaining(triggers, at < seen, owned):
            trigger.fire_after(routines, new, old, transitions)
    for trigger, event in announced:
        if not trigger.is_before:
            trigger.fire_once(routines, event, transitions.get(trigger.original, ()))
    return 0


cdef object acting(object trigger, set owned):
    return trigger.of_action() if trigger.table.id in owned else trigger


cdef RowWriter beside(RowWriter first, RowRules rules):
    """A writer for any table in the same statement."""
    cdef RowWriter writer = RowWriter.__new__(RowWriter)
    if first.rows is not None and rules is not first.rules:
        first.rows.write_to(rules.number, rules.fences)
    writer.start(rules, first.core, first.rows, first.numbers)
    writer.unfinished, writer.routines = first.unfinished, first.routines
    return writer


cdef bint plan_cascade(RowWriter writer, ReferenceRule reference, bytes start, bytes stop, changes) except -1:
    """Adds the children of a deleted parent to `changes`; returns whether it has any."""
    children = reference.children_between(writer.core, start, stop, None)
    cdef KeyedSpool rows
    if children:
        rows, value = changes[reference.child_table], writer.rules.default_mark if reference.sets_default else None
        values = None if reference.cascades else dict.fromkeys(reference.child_positions, value)
        for row_key in children:
            rows.add(row_key, values)
    return bool(children)


cdef dict combined(actions):
    """The new values that several actions give to a row. None: one of them deletes it."""
    cdef dict values = {}
    for action in actions:
        if action is None:
            return None
        values.update(action)
    return values


def _fetched(RowWriter writer, items):
    """Yields the (row key, actions), after the groups have been asked for the rows of many."""
    while batch := list(islice(items, FETCHED_CHILDREN)):
        keys = [writer.format.prefix + key for key, _ in batch if key is not None]
        writer.core.engine.routing.prefetch(keys, writer.core.snapshot_ts)
        yield from batch


cdef int change_children(RowWriter writer, KeyedSpool rows) except -1:
    cdef Operation deleting = None, updating = None
    cdef bytes row_key
    cdef dict values
    cdef bint is_asked = writer.core.engine.has_router and is_sharded(writer)
    cdef Work work
    if writer.routines is not None:  # in PostgreSQL an action is a trigger, and pg_trigger_depth() counts it
        writer.routines.trigger_depth += 1
    try:
        writer.begin(&work, False)
        for values in rows.rows_of(None):
            writer.announce(writer.rules.deleting() if values is None else writer.rules.updating(tuple(values)))
        for row_key, actions in _fetched(writer, rows.items()) if is_asked else rows.items():
            if row_key is None:
                continue
            values = combined(actions)
            if values is None:
                if deleting is None:
                    deleting = writer.rules.deleting()
                    writer.announce(deleting)
                writer.delete_row(deleting, row_key, None, deleting.indexes, False, &work)
                continue
            positions = tuple(values)
            if updating is None or updating.positions != positions:
                updating = writer.rules.updating(positions)
                writer.announce(updating)
            if writer.read_row(row_key, None, &work):
                writer.update_row(updating, row_key, tuple(values.values()), True, &work)
        return 0
    finally:
        writer.end(&work)
        if writer.routines is not None:
            writer.routines.trigger_depth -= 1
