"""A name in nextval(), ::regclass and their like needs USAGE on its schema, unless a definition has stored it.

When the call runs, nothing tells where its name comes from. So the calls that a role writes get a check of their own.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.query.plans import plan
from phantomdb.query.values import OBJECT_NAMES, TEXT

if TYPE_CHECKING:
    from phantomdb.frontends.sql.binding.names import Names


def with_checked_name(names: Names, call: plan.Call) -> plan.Call:
    """Returns a call whose first argument names an object, with the check if some schema is closed to the role."""
    name, *others = call.arguments
    if (kind := call.name.removeprefix("to_")) in OBJECT_NAMES:
        name = checked_name(names, name, kind)
    elif _needs_check(names, name):
        name = plan.Call(name.type, "usable name", (name,))
    return replace(call, arguments=(name, *others))


def checked_name(names: Names, value: plan.Expression, kind: str) -> plan.Expression:
    """Does the same for the operand of a cast to `kind`, such as regclass."""
    if not value.type.is_text or value.type.names_object or kind in ("regrole", "regnamespace"):
        return value
    is_bare = isinstance(value, plan.Literal) and "." not in str(value.value)  # the search path skips closed schemas
    return (
        value
        if is_bare or not _needs_check(names, value)
        else plan.Call(TEXT, "usable schema", (plan.Cast(TEXT, value),))
    )


def _needs_check(names: Names, name: plan.Expression) -> bool:
    rights = names.rights
    if rights is None or names.runs_as is None or _is_resolved(names, name):
        return False
    schemas = names.catalog.schemas(names.database.id)
    return not (rights.may("connect", names.database) and all(rights.may("usage", schema) for schema in schemas))


def _is_resolved(names: Names, name: plan.Expression) -> bool:
    """Whether the name is a constant of a resolved body, whose author has had the right."""
    while isinstance(name, plan.Call) and name.name in OBJECT_NAMES:  # of a cast
        name = name.arguments[0]
    return isinstance(name, plan.Literal) and names.routine is not None and names.routine.resolved is not None
