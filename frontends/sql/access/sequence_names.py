"""The name of a sequence in nextval() and its like needs USAGE on its schema, unless a definition has stored it.

When the call runs, nothing tells where its name comes from. So the calls that a role writes get a check of their own.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.core.catalog.objects import Schema
from phantomdb.core.plans import plan

if TYPE_CHECKING:
    from phantomdb.frontends.sql.binding.names import Names


def with_checked_name(names: Names, call: plan.Call) -> plan.Call:
    """Returns a call that names a sequence, with the check if some schema is closed to the role."""
    rights, (name, *others) = names.rights, call.arguments
    if rights is None or names.runs_as is None:
        return call
    schemas = (item for item in names.catalog.objects.values() if isinstance(item, Schema))
    if all(rights.may("usage", schema) for schema in schemas if schema.database == names.database.id):
        return call
    return replace(call, arguments=(plan.Call(name.type, "usable name", (name,)), *others))
