"""Calls in a plan that name a relation by a constant: nextval('receipt'), 'item'::regclass.

Such a call looks its name up when it runs. So DROP has to find these users, and a new name has to reach them.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeVar

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.query.catalog.dependencies import parts, with_parts_replaced
from phantomdb.query.plans import plan
from phantomdb.query.types.index import NAMING_TYPES

T = TypeVar("T")


def relation_text(part: object) -> str | None:
    """The constant by which a call names a relation. None: `part` is no such call, or it computes the name."""
    if not isinstance(part, plan.Call) or not part.overload.names_relation:
        return None
    name = part.arguments[0]
    return name.value if isinstance(name, plan.Literal) and isinstance(name.value, str) else None


def relation_texts(definition: object) -> set[str]:
    """All constants by which the calls in a definition name relations."""
    return set(filter(None, map(relation_text, parts(definition))))


def named_by(part: object) -> tuple[str, str] | None:
    """(type such as regclass, constant) of a call that names a relation, a type or a function."""
    match part:
        case plan.Call(arguments=(plan.Literal(value=str(name)),)) if part.name in NAMING_TYPES:  # a cast
            return part.name, name
    return None if (text := relation_text(part)) is None else ("regclass", text)


def with_constants(tree: T, names: Mapping[tuple[str, str], str]) -> T:
    """Returns a plan or an expression whose calls have the values of `names` in the place of what named_by() gives."""

    def replacement(part: Struct) -> plan.Call | None:
        if (key := named_by(part)) is None or key not in names:
            return None
        assert isinstance(part, plan.Call)
        others = with_constants(part.arguments[1:], names)
        return replace(part, arguments=(replace(part.arguments[0], value=names[key]), *others))

    changed: T = with_parts_replaced(tree, replacement)
    return changed
