"""What a role may see of an earlier state of a table.

Today's grants and policies apply to the old rows, but they cannot speak for what is gone: a GRANT on a table says
nothing of a column that was dropped before it. What is gone is therefore judged by the rights of its own time.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.query.catalog.objects import Table
from phantomdb.query.catalog.rights import denied, rights_of
from phantomdb.query.roles import AnyRole, Role

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.plans import plan


def lost_columns(then: Table, today: object) -> set[int]:
    """The ids of the columns that have been dropped or converted since. `today` is the table now, if it exists."""
    types = {column.id: column.type for column in today.columns} if isinstance(today, Table) else {}
    return {column.id for column in then.columns if types.get(column.id) != column.type}


def withheld_columns(role: AnyRole, earlier: Catalog, now: Catalog, then: Table) -> set[int]:
    """The lost_columns() of a table that the role could not read in `earlier`, the catalog that has `then`."""
    today = now.get(then.id)
    if role is Role.ADMIN or not (lost := lost_columns(then, today)):
        return set()
    if isinstance(role, str) and getattr(earlier.role(role), "id", 0) != rights_of(now, role).role_id:
        return lost  # the role did not exist, or another one had its name
    rights = rights_of(earlier, role)
    keeps_policies = isinstance(today, Table) and rights_of(now, role).has_policies(today)
    if not rights.may_use(then) or (rights.has_policies(then) and not keeps_policies):
        return lost
    return {column for column in lost if not rights.may("select", then, column)}


def require_past_scan(role: AnyRole, earlier: Catalog, now: Catalog, scan: plan.Scan) -> None:
    """Raises InsufficientPrivilege if a scan with AS OF reads withheld columns, or rows that policies hid from a reader
    or writer that may not read the past. The guard knows only today's table, whose row security may be off."""
    then, today = earlier.table(scan.table), now.get(scan.table)
    if role in (Role.READER, Role.WRITER) and not (isinstance(today, Table) and today.has_row_security):
        rights_of(now, role).require_past(then, "AS OF")
    if not withheld_columns(role, earlier, now, then).isdisjoint(item.source for item in scan.columns):
        raise denied(then, "A column has been converted since, and was not granted at that time.")
