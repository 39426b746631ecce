"""What only a newer format of a folder may have in its catalog, since older releases take it for corruption.

Release 799e944 reads nothing of format 3 (_CLASSES, _FIELDS), release f251e1f nothing of format 5, release
8c120bf nothing of format 6, and release 58bb956 nothing of format 8.
"""

from __future__ import annotations

from functools import cache
from typing import Any, TypeVar, cast

from msgspec import Struct, msgpack
from msgspec.structs import fields, replace

from phantomdb.core.storage.limits import FORMAT_OF_BACKLOGS, FORMAT_OF_DEFINITIONS, FORMAT_OF_ROLES, FORMAT_OF_TYPES
from phantomdb.query.catalog.objects import Function, Table, View
from phantomdb.query.roles import PREDEFINED
from phantomdb.query.types import Kind, Type
from phantomdb.query.types.index import NARROW, RESERVED, STORED_NAMES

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
        "plan.GivenRows",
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
        "Index": "method partition is_primary comment",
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

_CLASSES_5 = frozenset(
    "Collation Extension UserRange Aggregate Support Transition Cap PipelineView RoleSetting ShardPrefix "
    "Operator".split()
)
_FIELDS_5 = {
    **dict.fromkeys(("Schema", "Sequence", "Domain"), frozenset({"owned_by"})),
    "Database": frozenset({"owned_by", "settings"}),
    "Composite": frozenset({"owned_by", "domains"}),
    "RoleDefinition": frozenset(
        "password had_password valid_until creates_databases settings comment creates_roles admin_of creator".split()
    ),
    "Grant": frozenset({"grantor", "is_grantable"}),
    "DefaultGrant": frozenset({"creator"}),
    "Type": frozenset({"collation", "user_ranges"}),
    "Column": frozenset({"element_domain"}),
    "Enumeration": frozenset({"positions", "owned_by"}),
    "ForeignKey": frozenset({"is_match_full", "set_on_delete"}),
    "Function": frozenset({"is_generic", "aggregate", "owned_by", "cost", "rows", "out_positions"}),
    "IndexColumn": frozenset({"exclusion"}),
    "Partition": frozenset({"index_storage", "index_comments"}),
    "Index": frozenset(
        {"structure", "key_formats", "collation", "is_hidden", "is_prepared_unique", "options", "storage"}
    ),
    "Table": frozenset(
        "key_formats skips_foreign_keys validation_level validation_action cap owned_by spread_paths "
        "shard_prefix storage primary_key_storage".split()
    ),
    "Trigger": frozenset(
        "role is_instead old_table new_table is_constraint is_deferrable is_deferred built_in".split()
    ),
    "View": frozenset({"triggers", "defaults", "owned_by", "storage"}),
    "plan.Scan": frozenset({"through"}),
    "plan.Update": frozenset({"old"}),
    "plan.Delete": frozenset({"old"}),
}
_CLASSES_6 = frozenset({"SearchConfiguration"})
_FIELDS_6 = {
    **dict.fromkeys(("plan.Insert", "plan.Update", "plan.Delete"), frozenset({"is_of_partition"})),
    "Database": frozenset({"collation", "lc_collate", "lc_ctype", "connection_limit"}),
    "RoleDefinition": frozenset({"connection_limit"}),
    "Collation": frozenset({"overrides_default"}),
    "Table": frozenset({"stemmer", "has_unquoted_texts"}),
    "Column": frozenset({"has_other_stems"}),
}
_FIELDS_8 = {"Column": frozenset({"has_namesake"})}
# Built-in functions and types that came after 8c120bf. A program may have had a function of such a name before.
NEWER_FUNCTIONS = frozenset(
    """uuidv4 uuidv7 uuid_extract_timestamp uuid_extract_version pg_export_snapshot pg_ls_tmpdir point
    pg_current_wal_lsn pg_current_wal_insert_lsn pg_current_wal_flush_lsn pg_wal_lsn_diff pg_last_wal_receive_lsn
    pg_last_wal_replay_lsn pg_last_xact_replay_timestamp pg_stat_reset pg_stat_clear_snapshot
    pg_stat_force_next_flush""".split()
)
_TYPES_6 = frozenset({"point", "cube", "pg_lsn", "xid"})
_EXTENSIONS_6 = frozenset({"cube", "earthdistance"})
_RELEASED_TYPE_NAMES = RESERVED - {"money", "jsonpath", "json"} | {
    "",
    "record",
    "void",
}  # any other would be taken for a bit string
_NEWER_CLASSES = _CLASSES | _CLASSES_5
_NEWER_FIELDS = {tag: frozenset([*_FIELDS.get(tag, ()), *_FIELDS_5.get(tag, ())]) for tag in _FIELDS | _FIELDS_5}
_TELLING = {*_NEWER_CLASSES, *_NEWER_FIELDS, *_CLASSES_6, *_FIELDS_6, "plan.Call", "json null"}  # all tags tested below

# Those that only tell clients what was declared. Statements of that release set them, so these must not be refused.
_DESCRIBING = {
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
    return cast("T", replace(value, **changes | _without_effect(type(value)) | _name_of_family(value)))


def without_storage(item: T) -> T:
    """An object without storage parameters, comments on inherited indexes, COST, ROWS and OUT of procedures.
    Releases before format 5 accept these, but cannot read them."""
    if isinstance(item, Function):
        return cast("T", replace(item, cost=None, rows=None, out_positions=()))
    if isinstance(item, Table):
        indexes = tuple([replace(index, storage=()) for index in item.indexes])
        return cast("T", replace(item, storage=(), primary_key_storage=(), indexes=indexes))
    if isinstance(item, View) and item.partition is not None:
        return cast(
            "T", replace(item, storage=(), partition=replace(item.partition, index_storage=(), index_comments=()))
        )
    return item


def _name_of_family(value: Struct) -> dict[str, object]:
    """For a Type, the name that is stored without an alias."""
    if not isinstance(value, Type):
        return {}
    is_limited = value.family == "text" and value.length is not None
    return {"name": "varchar" if is_limited else value.family}


def newer_part(encoded: bytes) -> tuple[int, str] | None:
    """(the format that an object needs, a class or field of that format in it); None if every release reads the object.
    `encoded`: as codec.py gives it."""
    found: tuple[int, str] | None = None
    waiting = [msgpack.decode(encoded)]
    while waiting:
        item = waiting.pop()
        if type(item) is dict:
            waiting += item.values()
        elif type(item) is list:
            waiting += item[1:]
            if item[0] not in _TELLING:
                continue
            if (part := _part_among(item, frozenset(), _FIELDS_8)) is not None:
                return FORMAT_OF_BACKLOGS, part
            part = _newer_member(item) or _part_among(item, _CLASSES_6, _FIELDS_6)
            newer = _of_format_3_or_5(item) if part is None else (FORMAT_OF_DEFINITIONS, part)
            if newer is not None and (found is None or newer[0] > found[0]):
                found = newer
    return found


def _newer_member(item: list[Any]) -> str | None:
    """A built-in of format 6, or what query/plans/members.py has put into a definition."""
    if item[0] == "plan.Call" and item[1]["name"] in NEWER_FUNCTIONS:
        return f"{item[1]['name']}()"
    if item[0] == "Extension" and item[1]["name"] in _EXTENSIONS_6:
        return f"extension {item[1]['name']}"
    if item[0] == "Type" and item[1].get("form") in _TYPES_6:
        return f"type {item[1]['form']}"
    if item[0] == "Type" and item[1].get("alias") in STORED_NAMES:
        return f"a column of type {STORED_NAMES[item[1]['alias']]}"
    is_narrowing = item[0] == "plan.Call" and item[1]["name"] in [f"as {name}" for name in NARROW]
    return f"a cast of a value {item[1]['name']}" if is_narrowing else None


def _of_format_3_or_5(item: list[Any]) -> tuple[int, str] | None:
    if item[0] == "Type" and (part := _newer_type(item[1])) is not None:
        return FORMAT_OF_TYPES, part
    if item[0] == "json null":
        return FORMAT_OF_TYPES, "JSON's null as a constant"
    if item[0] == "Trigger" and _is_before_statement(item[1]):
        return FORMAT_OF_TYPES, "a trigger BEFORE a statement"
    if item[0] == "RoleDefinition" and not PREDEFINED.keys().isdisjoint(item[1].get("member_of", ())):
        return FORMAT_OF_TYPES, "a member of a predefined role"
    has_newer_field = item[0] in _NEWER_FIELDS and not _NEWER_FIELDS[item[0]].isdisjoint(item[1])
    if not has_newer_field and item[0] not in _NEWER_CLASSES:
        return None
    if (part := _part_among(item, _CLASSES_5, _FIELDS_5)) is not None:
        return FORMAT_OF_TYPES, part
    part = _part_among(item, _CLASSES, _FIELDS)
    return None if part is None else (FORMAT_OF_ROLES, part)


def _is_before_statement(stored: dict[str, object]) -> bool:
    """Older releases would fire such a trigger after the statement."""
    is_for_rows = stored["on_insert"] or stored["on_update"] or stored.get("on_delete")
    return bool(is_for_rows and stored.get("for_statement") and not stored.get("is_after"))


def _newer_type(stored: dict[str, Any]) -> str | None:
    if stored.get("form", "") not in _RELEASED_TYPE_NAMES:
        return f"type {stored['form']}"
    has_fields = "precision" in stored and stored["kind"][1] == Kind.INTERVAL
    return "interval with fields" if has_fields else None


def _part_among(item: list[Any], classes: frozenset[str], names: dict[str, frozenset[str]]) -> str | None:
    tag = item[0]
    if tag in classes:
        return str(tag)
    found = names[tag].intersection(item[1]) if tag in names else None
    return f"{tag}.{min(found)}" if found else None
