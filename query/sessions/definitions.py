"""How a session changes the catalog: its locks, the saved rows, and the work on the rows of tables that follows."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import nullcontext, suppress
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.locks import Mode, Target
from phantomdb.query.catalog.objects import Owned, Table, View
from phantomdb.query.catalog.objects import Sequence as SequenceObject
from phantomdb.query.execution.session_state import SessionState
from phantomdb.query.plans import plan
from phantomdb.query.roles import Role

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.work import Change
    from phantomdb.query.tables.rows import RowTransaction


def _is_reshaped(before: Catalog, after: Catalog, number: int) -> bool:
    """Whether a table is dropped or gets other columns, or one of its triggers another name."""
    old, new = before.table(number), after.get(number)
    if not isinstance(new, Table):
        return True
    old_names, new_names = ({trigger.name for trigger in table.triggers} for table in (old, new))
    is_renamed = bool(old_names - new_names and new_names - old_names)
    return is_renamed or [(item.id, item.type) for item in old.columns] != [
        (item.id, item.type) for item in new.columns
    ]


def _changed(before: Catalog, after: Catalog) -> list[object]:
    return [after.get(number) for number in after.objects.differences(before.objects)]


def _owner(catalog: Catalog, number: int) -> str:
    item = catalog.get(number)
    return item.owned_by if isinstance(item, Owned) else ""


def _require_calls(catalog: Catalog, table: Table) -> None:
    from phantomdb.query.access.calls import require_calls_of_writes

    require_calls_of_writes(catalog, table)


def define(
    session: SessionState, rows: RowTransaction, apply: Callable[[Catalog], Change], *, least: Role = Role.ADMIN
) -> Change:
    """See Session.define()."""
    from phantomdb.query.indexes.formats import with_key_formats

    _ = session.engine.maintenance  # maintenance starts with the first definition
    rows = rows.unguarded
    if least is not Role.READER:
        require_defining(session)
    change = with_key_formats(rows.catalog, apply(rows.catalog))
    change, needed = _with_owners(session, rows.catalog, change, least)
    if any(isinstance(item, Table) and item.spread_by for item in _changed(rows.catalog, change.catalog)):
        from phantomdb.query.tables.tenants.marks import with_marks

        change = with_marks(rows.catalog, change)  # after the check of rights: it may read the tables of others
    rows.require_no_deferred_triggers(partial(_is_reshaped, rows.catalog, change.catalog))
    _note_private(session, rows.catalog, change.catalog)
    for item in _changed(rows.catalog, change.catalog):
        if isinstance(item, Table) and isinstance(old := rows.catalog.get(item.id), Table) and old.needs_maintenance:
            from phantomdb.query.tables.sweep import sweep_before_change

            sweep_before_change(rows, item)
    database = change.catalog.database(session.name)
    if database is not None and database.default_grants:
        from phantomdb.query.access.grants import with_defaults_applied

        change = change._replace(catalog=with_defaults_applied(rows.catalog, change.catalog))
    if change.work:
        change = _define_with_work(session, rows, change, needed)
    else:
        set_catalog(session, rows, change.catalog, needed)
    if isinstance(session.identity.role, str):
        session.identity.follow_user_schema(rows.catalog)
    return change


def require_defining(session: SessionState) -> None:
    if isinstance(session.identity.role, str) and session.backend.is_user:
        session.identity.require(Role.WRITER, "run DDL")


def _with_owners(session: SessionState, before: Catalog, change: Change, least: Role) -> tuple[Change, Role | None]:
    """Returns the change with the owners of its objects, and the least role that may save it. That role is None if
    the change has passed the check for a role of CREATE ROLE."""
    identity = session.identity
    numbers = change.catalog.objects.differences(before.objects)
    if identity.is_restricted:
        temporary = {item.id for item in session.temporary.inside(change.catalog)}
        if not temporary.isdisjoint(numbers):
            identity.require_unrestricted("define temporary objects")
    creator = (
        identity.role if isinstance(identity.role, str) and not _is_writers(session, before, change, least) else ""
    )
    if creator or before.has_roles:
        from phantomdb.query.access.owners import with_owners

        change = change._replace(catalog=with_owners(before, change.catalog, creator))
    if not creator:
        if any(_owner(change.catalog, number) not in ("", _owner(before, number)) for number in numbers):
            identity.require(Role.ADMIN, "give objects to a role")  # not even temporary ones
        if identity.role is not Role.ADMIN and least is not Role.READER:  # that is for tidying up
            from phantomdb.query.access.writers import require_definitions

            require_definitions(identity.rights, change.catalog, _changed(before, change.catalog))
        return change, least
    from phantomdb.query.access.definitions import DefinitionCheck

    rights = identity.limited_rights(before)
    assert rights is not None
    may_call_python = partial(_may_call_python, session, before)
    DefinitionCheck(
        rights, before, change, session.search_path, may_call_python, session.engine.store.key_names
    ).require()
    return change, None


def _is_writers(session: SessionState, before: Catalog, change: Change, least: Role) -> bool:
    """Whether a role of CREATE ROLE needs no ownership for the change: any session tidies up its temporary
    objects, and a member of writer does what a writer may."""
    if least is Role.READER:
        return True
    rights = session.identity.limited_rights(before)
    if rights is None or rights.level is not Role.WRITER:
        return False
    temporary = {item.id for catalog in (before, change.catalog) for item in session.temporary.inside(catalog)}
    numbers = set(change.catalog.objects.differences(before.objects))
    return least is Role.WRITER or (bool(numbers) and numbers <= temporary)


def _may_call_python(session: SessionState, catalog: Catalog, call: plan.AnyCall) -> bool:
    functions = session.engine.functions
    function = None if functions is None else functions.find(plan.shown_name(call), len(call.arguments))
    return function is not None and function.allows(session.identity.role, catalog)


def lock_for_emptying(
    session: SessionState, rows: RowTransaction, tables: Sequence[int], *, has_readers: bool = False
) -> None:
    if (
        rights := session.identity.limited_rights(rows.catalog)
    ) is not None:  # or anybody could hold up the users of any table
        for table in map(rows.catalog.table, tables):
            rights.require_use(table)
            rights.require("truncate", table)
    mode = Mode.EXCLUSIVE if has_readers else Mode.ACCESS_EXCLUSIVE
    _lock_definitions(session, rows, [(("relation", table), mode) for table in tables])


def _lock_definitions(session: SessionState, rows: RowTransaction, locks: Sequence[tuple[Target, Mode]]) -> None:
    from phantomdb.query.sessions.table_locks import lock_for_definition

    lock_for_definition(session, rows, locks)


def _define_with_work(session: SessionState, rows: RowTransaction, change: Change, least: Role | None) -> Change:
    from phantomdb.query.catalog.keys import id_range
    from phantomdb.query.catalog.work import DropRange, EndAtCommit, MoveRows, TransferRows, relations_of
    from phantomdb.query.tables import work as row_work
    from phantomdb.query.tables.rows import cover_validated

    session.has_row_work = True
    # Two that each empty a partition would both hold the whole table's range, and deadlock when they write.
    emptied = [item.table for item in change.work if isinstance(item, TransferRows)]
    if emptied and change.catalog is rows.catalog and rows.transaction.holder.locks_tables:
        _lock_definitions(session, rows, [(("relation", table), Mode.SHARE_ROW_EXCLUSIVE) for table in emptied])
    if rows.transaction.isolation != "serializable":
        unguarded = [item for item in change.work if not row_work.is_enforced(rows.catalog, item)]
        tables = {item.table for item in unguarded if hasattr(item, "table")}
        for table in tables | row_work.sharded_parents(rows, change.catalog, unguarded):
            cover_validated(rows.space, *id_range(table))
    own = {item.id for item in session.temporary.inside(change.catalog)}
    groups = session.engine.placement.group_work()
    is_atomic = session.defines_exclusively  # a build after the commit may fail when all else stands
    change, later = row_work.put_off_builds(rows, change, rows.catalog.objects if is_atomic else own, groups)
    for item in change.work:
        if isinstance(item, MoveRows) and groups is not None and item.table not in own:
            from phantomdb.query.tables.sharding import put_off_move

            if put_off_move(session.engine.tables, rows, change.catalog.table(item.table)):
                session.transaction_state.pending_builds.append(item)
    set_catalog(session, rows, change.catalog, least)
    for item in change.work:
        table = next(filter(None, map(rows.catalog.get, relations_of(item))), None)
        if isinstance(table, Table) and isinstance(session.identity.role, str) and not isinstance(item, DropRange):
            _require_calls(rows.catalog, table)
        with session.identity.as_owner(table) if isinstance(table, Table) else nullcontext():
            row_work.execute(rows, (item,), groups)
    after = rows.catalog
    if after is not change.catalog:
        rows.catalog = change.catalog  # execute() has set a catalog that is not saved yet
        set_catalog(session, rows, after)
    session.transaction_state.pending_builds += later
    for item in change.work:
        if isinstance(item, EndAtCommit):
            session.temporary.at_commit[item.table] = item.is_dropped
    return change


def set_catalog(session: SessionState, rows: RowTransaction, catalog: Catalog, least: Role | None = None) -> None:
    """Sets the catalog that the transaction sees, and saves it unless the store has it, as after a rollback to a
    savepoint. Raises InsufficientPrivilege if it must be saved, and the session's role is below `least`."""
    if catalog.version == rows.catalog.version:
        return
    if (unsaved := session.transaction_state.unsaved(rows, catalog)) is not None:
        from phantomdb.query.catalog.locks import locks_for

        if least is not None:
            session.identity.require(least, "run DDL")
        stored = session.engine.tables.catalogs.at(rows.transaction)
        _lock_definitions(session, rows, locks_for(stored, unsaved, has_groups=session.engine.store.engine.has_rules))
        session.engine.tables.catalogs.change(rows.transaction, unsaved, session.private_objects)
        if session.backend.statement is not None:
            session.backend.statement.changes_definitions = True
    if session.temporary.are_used or session.temporary.schema(catalog) is not None:
        session.temporary.mark(rows, catalog, session.engine.store.worker_number)
        session.temporary.are_used = True
        session.search_path = session.settings.search_path
    rows.catalog = catalog


def _note_private(session: SessionState, before: Catalog, after: Catalog) -> None:
    """Notes the objects of a definition that no other session has seen, which are the new and the temporary ones,
    and the sequences that the definition restarts."""
    temporary = {item.id for item in session.temporary.inside(before)}
    for number in after.objects.differences(before.objects):
        old, new = before.get(number), after.get(number)
        is_restarted = (
            isinstance(old, SequenceObject)
            and isinstance(new, SequenceObject)
            and old.restart_counter != new.restart_counter
        )
        if old is None or number in temporary or is_restarted:
            session.private_objects.add(number)


def forget_private(session: SessionState, last: Catalog) -> None:
    """Tidies up after a transaction whose last catalog was `last`. It deletes the counters of the private objects
    that are gone, whether the transaction has committed or not, and merges the counters of RESTART. A failure
    leaves a few bytes, as a rollback does."""
    private, session.private_objects = session.private_objects, set()
    with suppress(PhantomError):
        if gone := [number for number in private if last.get(number) is None and session.catalog.get(number) is None]:
            session.engine.tables.layouts.remove(gone)
            session.engine.tables.sequences.forget(gone)
        for number in private:
            if isinstance(last.get(number), SequenceObject) and (sequence := _restarted(session, number)) is not None:
                session.engine.tables.sequences.merge(sequence)


def _restarted(session: SessionState, number: int) -> SequenceObject | None:
    sequence = session.catalog.get(number)
    return sequence if isinstance(sequence, SequenceObject) and sequence.restart_counter else None


# ---------------------------------------------------------------- temporary objects


def end_temporary(session: SessionState, catalog: Catalog, *, is_committed: bool) -> None:
    """Keeps or forgets the temporary objects of `catalog`, whose transaction has ended. Names may then resolve
    differently, and outside a transaction a direct run tests only the stored catalog. So the scope changes."""
    temporary = session.temporary
    if temporary.are_used and (temporary.keep(catalog) if is_committed else temporary.differ_in(catalog)):
        session.note_scope()


def drop_temporary(session: SessionState, rows: RowTransaction) -> None:
    _drop(session, rows, [item.id for item in session.temporary.inside(rows.catalog)[1:]])


def _drop(session: SessionState, rows: RowTransaction, ids: Sequence[int]) -> None:
    from phantomdb.query.catalog.kinds.dropping import drop_objects

    if ids:
        define(session, rows, lambda catalog: drop_objects(catalog, ids, cascade=True), least=Role.READER)


def apply_on_commit(session: SessionState, rows: RowTransaction) -> None:
    """Applies the ON COMMIT clauses of temporary tables."""
    rows = rows.unguarded
    for number, is_dropped in list(session.temporary.at_commit.items()):
        if rows.catalog.get(number) is None:  # dropped, or never committed
            continue
        if isinstance(rows.catalog.get(number), View):
            from phantomdb.query.catalog.partitions.definition import drop, emptied

            define(
                session,
                rows,
                partial(drop, number=number, cascade=True) if is_dropped else partial(emptied, number=number),
                least=Role.READER,
            )
        elif is_dropped:
            _drop(session, rows, [number])
        else:
            rows.clear(rows.layout(number))
