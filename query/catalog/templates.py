"""CREATE DATABASE ... TEMPLATE: the objects of one database once more, with new ids.

All databases of a store share one catalog and one space of keys, so unlike Database.copy() this renumbers every
reference between the objects, and copies each row.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, TypeVar

from msgspec import Struct
from msgspec.structs import asdict, replace

from phantomdb.query.catalog import names, objects, resolved
from phantomdb.query.catalog.catalog import Catalog, scope_of
from phantomdb.query.catalog.keys import LARGE_VALUES
from phantomdb.query.catalog.kinds import KINDS
from phantomdb.query.catalog.objects import TEMPORARY_SCHEMA, CatalogObject, IndexState, Sequence, Table
from phantomdb.query.catalog.work import Change, CopyCounter, CopyRows, RowWork
from phantomdb.query.errors import FeatureNotSupported, StatementTooComplex, UndefinedDatabase
from phantomdb.query.plans import plan
from phantomdb.query.types import Composite, UserRange
from phantomdb.query.types.user_oids import oid
from phantomdb.query.values import OID

T = TypeVar("T")

# The fields that hold an id of the catalog, or a tuple of such ids. A kind with only `id` and `schema` needs no line.
ID_FIELDS: Mapping[type, tuple[str, ...]] = {
    objects.Database: ("id",),
    objects.DefaultGrant: ("schema",),
    objects.Usage: ("database", "id"),
    objects.RoleDefinition: ("id", "creator"),
    objects.RoleSetting: ("database",),
    objects.Schema: ("id", "database"),
    objects.Extension: ("id", "database", "schema"),
    objects.Column: ("sequence", "domain", "element_domain"),
    objects.Index: ("id", "partition"),
    objects.Cap: ("log",),
    objects.ShardPrefix: ("index", "marks", "shared"),
    objects.Check: ("domain", "partition"),
    objects.ForeignKey: ("target", "partition"),
    objects.Reference: ("target",),
    objects.Trigger: ("function", "partition"),
    objects.Policy: ("depends_on",),
    objects.Partition: ("root", "parent"),
    objects.View: ("id", "schema", "depends_on"),
    objects.Function: ("id", "schema", "domains"),
    objects.FunctionParameter: ("domain",),
    objects.Support: ("function",),
    objects.Transition: ("domain",),
    objects.Domain: ("id", "schema", "base_domain"),
    **dict.fromkeys((resolved.ObjectName, resolved.RelationName, resolved.ObjectConstant), ("object",)),
    resolved.Range: ("relation",),
    resolved.Conversion: ("function",),
    Composite: ("id", "schema", "domains"),
    UserRange: ("id", "schema", "partner"),
    plan.Scan: ("table", "through"),
    plan.ViewScan: ("view",),
    plan.RowsByKey: ("table",),
    plan.RowLock: ("table",),
}
# The fields that hold a pair that begins with such an id, or a tuple of such pairs.
PAIR_FIELDS: Mapping[type, tuple[str, ...]] = {
    objects.Partition: ("index_names", "index_storage", "index_comments"),
    objects.View: ("reads",),
    objects.Sequence: ("owner",),
}


def copy_database(catalog: Catalog, name: str, template: str) -> Change:
    """Raises DuplicateDatabase, UndefinedDatabase, and FeatureNotSupported while an index is being built."""
    original = catalog.database(template)
    if original is None:
        raise UndefinedDatabase(f'template database "{template}" does not exist')
    # As in PostgreSQL, the owner, rights, settings, limit and comment of the database itself are not copied.
    database = replace(
        original, name=names.checked(name), grants=None, comment="", owned_by="", settings=(), connection_limit=-1
    )
    items: list[CatalogObject] = [database]
    schemas = [schema for schema in catalog.schemas(original.id) if schema.name != TEMPORARY_SCHEMA]
    schema_ids = {schema.id for schema in schemas}
    items += [*schemas, *catalog.extensions(original.id).values()]
    items += [item for item in catalog.objects.values() if scope_of(item) in schema_ids]
    indexes = [index for item in items if isinstance(item, Table) for index in item.indexes]
    for index in indexes:
        if index.state is not IndexState.PUBLIC:
            raise FeatureNotSupported(f'a template whose index "{index.name}" is still being built; try again later')
    logs = [item.cap.log for item in items if isinstance(item, Table) and item.cap is not None]
    stored = [number for item in items if isinstance(item, Table) for number in item.stored_ids]
    old_ids = sorted({*(item.id for item in items), *stored, *logs})  # lists keep their order
    renumbering = _Renumbering({number: catalog.new_id() for number in old_ids if number < LARGE_VALUES})
    work: list[RowWork] = []
    for item in items:
        try:
            copy = renumbering.applied(item)
        except RecursionError:
            raise StatementTooComplex from None
        if isinstance(copy, Table):
            work.append(CopyRows(item.id, copy.id))
        elif isinstance(copy, Sequence):
            copy = replace(copy, restart_counter=0)  # its own counter gets the present state
            work.append(CopyCounter(item.id, copy.id))
        catalog = catalog.with_object(copy)
    return Change(catalog, tuple(work), renumbering.ids[original.id])


class _Renumbering:
    """Replaces the ids in catalog objects. `ids`: the new id for each old one. Other numbers, such as 0 for none,
    stay."""

    def __init__(self, ids: dict[int, int]) -> None:
        self.ids = ids
        self._oids = {oid(old): oid(new) for old, new in ids.items()}

    def applied(self, part: T) -> T:
        result: Any = part
        if type(part) is tuple:
            result = tuple(map(self.applied, result))
        elif isinstance(part, Struct):
            result = type(part)(**self._fields(part))
        renumbered: T = result
        return renumbered

    def _fields(self, part: Struct) -> dict[str, object]:
        fields = asdict(part)
        id_fields = ID_FIELDS.get(type(part), ("id", "schema") if type(part) in KINDS else ())
        for name, value in fields.items():
            fields[name] = self._ids(value) if name in id_fields else self.applied(value)
        for name in PAIR_FIELDS.get(type(part), ()):
            fields[name] = fields[name] and self._pairs(fields[name])
        if isinstance(part, plan.Literal) and part.type.name == OID.name and isinstance(part.value, int):  # tableoid
            fields["value"] = self._oids.get(part.value, part.value)
        if plan.called_object(part) is not None:
            first, *others = fields["arguments"]
            fields["arguments"] = (plan.Literal(first.type, self._ids(first.value)), *others)
        return fields

    def _ids(self, value: Any) -> Any:
        return tuple(map(self._ids, value)) if isinstance(value, tuple) else self.ids.get(value, value)

    def _pairs(self, value: tuple[Any, ...]) -> tuple[object, ...]:
        return tuple(map(self._pairs, value)) if isinstance(value[0], tuple) else (self._ids(value[0]), value[1])
