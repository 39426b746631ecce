"""What only format 3 of a folder may have in its catalog, since release 799e944 takes it for corruption."""

from __future__ import annotations

from functools import cache
from typing import TypeVar, cast

from msgspec import Struct, msgpack
from msgspec.structs import fields, replace

T = TypeVar("T")
_CLASSES = frozenset(
    {
        "RoleDefinition",
        "Grant",
        "DefaultGrant",
        "Policy",
        "Partitioning",
        "Bound",
        "Partition",
        "Composite",
        "plan.ViewScan",
        "plan.PolicyCheck",
        "plan.Lock",
        "plan.Modify",
        "plan.ProjectSet",
        "plan.SetCall",
        "plan.FrameScan",
    }
)
_FIELDS = {
    tag: frozenset(names.split())
    for tag, names in {
        "StoredExpression": "with_calls",
        "Database": "grants default_grants extensions comment",
        "Schema": "grants comment",
        "Column": "collation",
        "IndexColumn": "operator_class",
        "Index": "method partition is_primary comment structure key_formats",
        "Check": "is_valid partition comment",
        "ForeignKey": "is_valid partition condition comment",
        "Trigger": "on_truncate is_enabled partition comment",
        "Table": "is_populated grants has_row_security forces_row_security policies spread_by partitioning",
        "View": "grants is_invoker is_barrier reads partition comment column_comments",
        "Sequence": "grants declared_bits comment",
        "Domain": "comment",
        "FunctionParameter": "domain",
        "Function": "language modes domains settings grants is_definer comment",
        "Enumeration": "comment",
        "Type": "composite alias",
        "plan.Scan": "is_invokers",
        "plan.Limit": "is_barrier",
        "plan.CommonScan": "outer is_locking",
        "plan.RowLock": "is_weak wait",
        "plan.Insert": "policies view",
        "plan.Update": "policies view",
        "plan.Delete": "view",
        "plan.Merge": "policies",
    }.items()
}

# Those that only tell clients what was declared. Statements of that release set them, so these must not be refused.
_DESCRIBING = {
    "alias",
    "collation",
    "method",
    "operator_class",
    "declared_bits",
    "extensions",
    "is_valid",
    "comment",
    "column_comments",
}


@cache
def _without_effect(kind: type[Struct]) -> dict[str, object]:
    """The defaults of such fields of a class."""
    left_out = _DESCRIBING & _FIELDS.get(kind.__name__, frozenset())
    return {field.name: field.default for field in fields(kind) if field.name in left_out} if left_out else {}


def without_descriptions(value: T) -> T:
    """An object without the newer fields that have no effect, for a cluster whose upgrade is not finalized."""
    if type(value) is tuple:
        return cast("T", tuple(map(without_descriptions, cast("tuple[object, ...]", value))))
    if not isinstance(value, Struct):
        return value
    changes = {name: without_descriptions(getattr(value, name)) for name in value.__struct_fields__}
    return cast("T", replace(value, **changes | _without_effect(type(value))))


def newer_part(encoded: bytes) -> str | None:
    """The name of such a class or field in an object as codec.py encodes it; None if it has none."""
    waiting = [msgpack.decode(encoded)]
    while waiting:
        item = waiting.pop()
        if type(item) is dict:
            waiting += item.values()
        elif type(item) is list:
            tag = item[0]
            if tag in _CLASSES:
                return str(tag)
            if tag in _FIELDS and (found := _FIELDS[tag].intersection(item[1])):
                return f"{tag}.{min(found)}"
            waiting += item[1:]
    return None
