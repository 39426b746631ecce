"""Views, policies and checks that use the whole row of a table, as in to_jsonb(item) or is_visible(item).

Such a row is bound as the list of today's columns, but means whatever columns the table has. So these definitions are
bound again when the columns change. trigger_conditions.py does that for WHEN.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from msgspec.structs import replace

from phantomdb.frontends.sql.access.policy_conditions import bind_condition
from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.definitions import expressions as x
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.definitions.trigger_conditions import with_conditions_followed
from phantomdb.frontends.sql.definitions.views import with_views_over
from phantomdb.frontends.sql.resolving.rebinding import bound_again
from phantomdb.frontends.sql.upgrade import resolved_of
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.definition import views_over
from phantomdb.query.catalog.dependencies import parts
from phantomdb.query.catalog.objects import StoredExpression, Table, View
from phantomdb.query.catalog.partitions.shown import within_same_partition
from phantomdb.query.catalog.resolved import ColumnName, Qualifier, Resolved
from phantomdb.query.catalog.work import Change, RebindView
from phantomdb.query.errors import DependentObjects, QueryError


def with_whole_rows_followed(
    ddl: DdlContext, number: int, change_columns: Callable[[Catalog], Change], before: Catalog
) -> Change:
    """Adds, drops, renames or converts a column of a table. Raises DependentObjects if a definition no longer binds,
    since that would go on with the earlier columns."""
    change = with_conditions_followed(ddl, number, change_columns, before)
    after, names = change.catalog, ddl.names_in(before)
    for user in {item.id: item for item in (before.table(number), *before.users(number))}.values():
        if not isinstance(user, Table | View) or after.get(user.id) is None:
            continue
        try:
            view = user.materialized if isinstance(user, Table) else user
            if view is not None and view.partition is None and _with_whole_row(before, user, view, number):
                rebinding = [
                    RebindView(one.id) for one in (view, *(views_over(after, view.id) if view is user else ()))
                ]
                after = with_views_over(names, Change(after, tuple(rebinding))).catalog
            elif isinstance(user, Table) and (user.policies or user.checks):
                after = _with_conditions(before, ddl.names_in(after), user, number)
        except QueryError as error:
            raise DependentObjects(
                f'"{user.name}" uses whole rows, and does not fit their new columns: {error}',
                detail="Drop its view, policy or check first, and define that again afterwards.",
            ) from None
    return change._replace(catalog=after)


def _with_whole_row(
    catalog: Catalog, owner: Table | View, holder: View | StoredExpression, table: int
) -> Resolved | None:
    """Returns the resolved definition if it has a whole row of the table."""
    resolved = holder.resolved
    if resolved is None and catalog.table(table).name.lower() in holder.text.lower():
        resolved = resolved_of(catalog, owner, holder)
    if resolved is None:
        return None
    rows = [resolved.ranges[piece.range] for piece in parts(resolved.pieces) if type(piece) is Qualifier]
    return resolved if any((owner.id if one.kind == "owner" else one.relation) == table for one in rows) else None


def _with_conditions(before: Catalog, names: Names, old: Table, changed: int) -> Catalog:
    """Binds the policies and checks of a table again that have a whole row of the table `changed`."""
    table = names.catalog.table(old.id)

    def again(stored: StoredExpression | None) -> StoredExpression | None:
        if stored is None or (resolved := _with_whole_row(before, old, stored, changed)) is None:
            return stored
        return bound_again(
            names, table, replace(stored, resolved=resolved), lambda one, text: bind_condition(one.names, table, text)
        )

    policies = [replace(one, using=again(one.using), check=again(one.check)) for one in table.policies]
    checks, gone = list(table.checks), {one.id for one in old.columns} - {one.id for one in table.columns}
    for check in old.checks if old.id == changed else ():
        resolved = _with_whole_row(before, old, check.condition, changed)
        if resolved is None or any(type(one) is ColumnName and one.column in gone for one in parts(resolved.pieces)):
            continue
        bind = partial(x.condition, columns=x.Columns.of(table), clause=x.CHECK)
        new = bound_again(names, table, replace(check.condition, resolved=resolved), bind)
        # DROP COLUMN has removed it, since its plan had the column.
        checks = [one for one in checks if (one.name, one.partition) != (check.name, check.partition)]
        checks.append(replace(check, condition=within_same_partition(check.condition, new) if check.partition else new))
    after = replace(table, policies=tuple(policies), checks=tuple(checks))
    return names.catalog if after == table else names.catalog.with_object(after)
