"""pg_catalog: what depends on what, by which pg_dump orders its statements, and comments."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import lru_cache

from phantomdb.frontends.sql.system import built_ins, oids
from phantomdb.frontends.sql.system.lookup import declared_oid, local_id
from phantomdb.frontends.sql.system.members import Member
from phantomdb.frontends.sql.system.objects import Directory, Selection
from phantomdb.frontends.sql.system.pg.database import installed, stored_extensions
from phantomdb.frontends.sql.system.pg.operators import operators
from phantomdb.frontends.sql.system.table import CommonRows, Row, VirtualContext, own, table
from phantomdb.frontends.sql.system.types import TYPES, UserType
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.dependencies import index_columns_of, parts, used_columns
from phantomdb.query.catalog.extensions import EXTENSIONS
from phantomdb.query.catalog.kinds import dependencies as uses
from phantomdb.query.catalog.kinds import kind_of
from phantomdb.query.catalog.objects import (
    CatalogObject,
    Check,
    Domain,
    ForeignKey,
    Schema,
    Sequence,
    Table,
    View,
)
from phantomdb.query.catalog.sharding import comment_with_clause
from phantomdb.query.context import current
from phantomdb.query.plans import plan
from phantomdb.query.types import UserRange, user_oids
from phantomdb.query.types.user_oids import ARRAY, TYPE, oid
from phantomdb.query.values import Composite

Address = tuple[int, int, int]  # system table, oid, column
Dependency = tuple[Address, Address, str]  # what depends, on what, and pg_depend.deptype


def address(system_table: str, number: int, column: int = 0) -> Address:
    return oids.SYSTEM_TABLES[f"pg_{system_table}"], number, column


def _relation(number: int, column: int = 0) -> Address:
    return address("class", oid(number), column)


def address_of(item: CatalogObject) -> Address:
    system_table = kind_of(item).system_table
    return oids.SYSTEM_TABLES[system_table], oid(item.id, TYPE if system_table == "pg_type" else 0), 0


def object_at(catalog: Catalog, system_table: int, number: int) -> CatalogObject | None:
    """The inverse of address_of(), in the database of the running statement."""
    item = catalog.get(local_id(number) or local_id(number, TYPE))
    return item if item is not None and address_of(item) == (system_table, number, 0) else None


def _search_path(directory: Directory) -> tuple[str, ...]:
    """The path under which a call named its sequence is not stored, so all schemas are searched."""
    return "public", *(schema.name for schema in directory.schemas)


def used_by(directory: Directory, definition: object) -> set[Address]:
    """The objects in types, expressions or plans."""
    catalog, database = directory.catalog, directory.database.id if directory.database else 0
    used = uses.used_by(catalog, database, definition, _search_path(directory))
    return {address_of(catalog.objects[number]) for number in used}


def _of_objects(directory: Directory, selected: Selection) -> Iterator[Dependency]:
    catalog = directory.catalog
    for schema, item in selected.objects:
        itself = address_of(item)
        yield itself, address_of(schema), "n"
        if isinstance(item, UserType):
            yield address("type", oid(item.id, ARRAY)), address("type", oid(item.id, TYPE)), "i"
        if isinstance(item, Table | View):
            yield address("type", oid(item.id, TYPE)), itself, "i"
            yield from _of_relation(directory, item)
        elif isinstance(item, Sequence) and item.owner is not None:
            is_identity = any(
                column.sequence == item.id and column.identity for column in catalog.table(item.owner[0]).columns
            )
            yield itself, _relation(*item.owner), "i" if is_identity else "a"
        elif isinstance(item, UserRange):
            if item.is_multirange:
                yield itself, address("type", oid(item.partner, TYPE)), "i"
            yield from ((itself, used, "n") for used in used_by(directory, item.subtype))
        else:
            yield from ((itself, used, "n") for used in _needed_by(directory, item))
        if isinstance(item, Composite):
            yield _relation(item.id), itself, "i"


def _of_extensions(directory: Directory) -> Iterator[Dependency]:
    """Their members, which pg_dump leaves to CREATE EXTENSION."""
    yield address("language", oids.LANGUAGES["plpgsql"]), address("extension", oids.PLPGSQL_EXTENSION), "e"
    for name, extension in stored_extensions(directory).items():
        itself = address("extension", extension.oid)
        if extension.namespace != oids.PG_CATALOG:
            yield itself, address("namespace", extension.namespace), "n"
        for row in TYPES.values():
            if row.name.removeprefix("_") in EXTENSIONS[name].types:
                yield address("type", row.oid), itself, "e"
        for number, function in built_ins.registered().items():
            if function.extension == name:
                yield address("proc", number), itself, "e"
        for number, (operator, _) in operators().items():
            if operator.extension == name:
                yield address("operator", number), itself, "e"


def _needed_by(directory: Directory, item: CatalogObject) -> Iterator[Address]:
    """What an object that is no relation needs, but for its schema and for its constraints, which have rows of their
    own. A table that it needs for the type of its rows is listed as that type."""
    catalog = directory.catalog
    needs = uses.dependencies(catalog, item, _search_path(directory))
    for number in sorted({number for need in needs if not isinstance(need.part, Check) for number in need.on}):
        used = catalog.objects[number]
        if isinstance(used, Table | View):
            yield address("type", oid(number, TYPE))
        elif not isinstance(used, Schema):
            yield address_of(used)


def _of_relation(directory: Directory, item: Table | View) -> Iterator[Dependency]:
    if isinstance(item, Table):
        for column in item.columns:
            is_plain = column.domain is not None or uses.uses_nothing(column.type)
            used = set() if is_plain else used_by(directory, column.type)
            declared = declared_oid(column.type, column.domain)
            if column.element_domain is not None:
                declared = oid(column.element_domain, user_oids.ARRAY)
            if declared >= user_oids.FIRST or column.type.innermost.data_type.extension:
                used = {address("type", declared)}
            yield from ((_relation(item.id, column.id), other, "n") for other in used)
        yield from ((_relation(item.id), other, "n") for other in used_by(directory, item.partitioning))
        if (partition := directory.partition(item)) is not None:
            yield _relation(item.id), _relation(partition.parent), "a"
    if isinstance(view := item.materialized if isinstance(item, Table) else item, View):
        yield from _of_view(directory, view)


def _of_view(directory: Directory, view: View) -> Iterator[Dependency]:
    rule, catalog = address("rewrite", oid(view.id)), directory.catalog
    yield rule, _relation(view.id), "i"
    used = used_by(directory, view.query) | set(map(_relation, view.depends_on))
    configurations = oids.SYSTEM_TABLES["pg_ts_config"]  # a plan has their values, and not their ids
    used |= {other for other in used_by(directory, view.resolved) if other[0] == configurations}
    named = used_columns(view)
    for of in map(catalog.get, view.depends_on):
        if isinstance(of, Table) and (columns := [column for column in of.columns if (of.id, column.id) in named]):
            used = used - {_relation(of.id)} | {_relation(of.id, column.id) for column in columns}
    if grouped := _grouped_by_key(catalog, view):
        used |= {address("constraint", item.oid) for item in directory.select(grouped).constraints if item.kind == "p"}
    yield from ((rule, other, "n") for other in used)


def _grouped_by_key(catalog: Catalog, view: View) -> set[int]:
    """The tables whose primary key, and more of whose columns, the view groups by: it may rely on that key."""
    nodes = list(parts(view.query))
    keys = {
        key.expression.id
        for node in nodes
        if isinstance(node, plan.Aggregate)
        for key in node.keys
        if isinstance(key.expression, plan.Column)
    }
    return {
        node.table
        for node in nodes
        if isinstance(node, plan.Scan)
        and {item.source for item in node.columns if item.column.id in keys}
        > set(catalog.table(node.table).primary_key)
    }


def _of_parts(directory: Directory, selected: Selection) -> Iterator[Dependency]:
    for number, of, column in selected.defaults:
        itself = address("attrdef", number)
        yield itself, _relation(of.id, column.id), "i" if column.generated else "a"
        yield from ((itself, used, "n") for used in used_by(directory, (column.default, column.generated)))
        if column.sequence is not None:
            yield itself, _relation(column.sequence), "n"
    for entry in selected.indexes:
        itself = address("class", entry.oid)
        if not entry.index.is_constraint:
            yield from (
                (itself, _relation(entry.table.id, number), "a") for number in index_columns_of(entry.index) or (0,)
            )
        yield from ((itself, used, "n") for used in used_by(directory, entry.index))
        if entry.parent:
            yield itself, address("class", entry.parent), "P"
    for constraint in selected.constraints:
        itself, owner, item = address("constraint", constraint.oid), constraint.owner, constraint.definition
        if isinstance(owner, Domain):
            yield itself, address("type", oid(owner.id, TYPE)), "a"
        else:
            yield from ((itself, _relation(owner.id, number), "a") for number in constraint.columns or (0,))
        yield from ((itself, used, "n") for used in used_by(directory, item))
        if isinstance(item, ForeignKey):
            yield from ((itself, _relation(item.target, number), "n") for number in item.target_columns)
            yield itself, address("class", constraint.index), "n"
        elif constraint.index:
            yield address("class", constraint.index), itself, "i"
        if constraint.parent and constraint.index:
            yield itself, address("constraint", constraint.parent), "P"
    for trigger in selected.triggers:
        itself = address("trigger", trigger.oid)
        yield itself, _relation(trigger.table.id), "a"
        if trigger.trigger.function:
            yield itself, address("proc", oid(trigger.trigger.function)), "n"
        yield from ((itself, used, "n") for used in used_by(directory, trigger.trigger.condition))


def _of_member(directory: Directory, member: Member) -> list[Dependency]:
    if _of_member not in member.kept:
        selected = directory.select([member.item.id])
        member.kept[_of_member] = [*_of_objects(directory, selected), *_of_parts(directory, selected)]
    found: list[Dependency] = member.kept[_of_member]
    return found


def _referenced(directory: Directory, member: Member) -> set[int]:
    return {other[1] for _, other, _ in _of_member(directory, member)}


def _rows(dependencies: Iterable[Dependency]) -> Iterator[Row]:
    names = ("classid", "objid", "objsubid", "refclassid", "refobjid", "refobjsubid", "deptype")
    return (dict(zip(names, (*one, *other, kind), strict=True)) for one, other, kind in dependencies)


@table(
    "pg_catalog.pg_depend",
    "classid oid, objid oid, objsubid int, refclassid oid, refobjid oid, refobjsubid int, deptype char",
    keys=own("objid") | {"refobjid": lambda directory, number: directory.index_by(_referenced).get(number, ())},
    common=lru_cache(maxsize=1)(lambda directory: CommonRows(_rows(_of_extensions(directory)))),
    is_kept=True,
)
def _dependencies(context: VirtualContext) -> Iterator[Row]:
    for _, member in context.selected.members:
        yield from _rows(_of_member(context.directory, member))


# -------------------------------------------------------------------- comments


def is_for_pg_dump() -> bool:
    """Whether the session is that of pg_dump, which turns this setting off whatever its application_name is."""
    configuration = current().configuration
    return configuration is not None and configuration.show("synchronize_seqscans") == "off"


def _comments_of(member: Member) -> Iterator[tuple[Address, str]]:
    item = member.item
    if isinstance(item, Table) and item.spread_by and is_for_pg_dump():
        yield address_of(item), comment_with_clause(item)
    else:
        yield address_of(item), item.comment
    if isinstance(item, Table):
        yield from ((_relation(item.id, column.id), column.comment) for column in item.columns)
    elif isinstance(item, View):
        yield from ((_relation(item.id, number), text) for number, text in item.column_comments)
    for number, index in member.indexes.items():
        if not index.index.is_constraint:
            yield address("class", number), index.index.comment
    for number, constraint in member.constraints.items():
        if not constraint.parent or constraint.kind in "pu":  # an inherited index has a comment of its own
            yield address("constraint", number), constraint.definition.comment
    for number, trigger in member.triggers.items():
        if not trigger.parent:
            yield address("trigger", number), trigger.trigger.comment


def _common_comments(directory: Directory) -> Iterator[tuple[Address, str]]:
    for schema in directory.schemas:
        yield address_of(schema), schema.comment or "standard public schema" * (schema.name == "public")
    yield from ((address("extension", item.oid), item.comment) for item in installed(directory).values())
    yield address("language", oids.LANGUAGES["plpgsql"]), EXTENSIONS["plpgsql"].summary


def comments(directory: Directory, number: int) -> dict[Address, str]:
    """At least those on the object with this oid, and on its columns."""
    members = directory.select(directory.owners(number)).members
    found = _comments_of(members[0][1]) if members else _common_comments(directory)
    return {place: text for place, text in found if text}


def _described(found: Iterable[tuple[Address, str]]) -> Iterator[Row]:
    for (system_table, number, column), text in found:
        if text:
            yield {"objoid": number, "classoid": system_table, "objsubid": column, "description": text}


@table(
    "pg_catalog.pg_description",
    "objoid oid, classoid oid, objsubid int, description text",
    keys=own("objoid"),
    common=lru_cache(maxsize=1)(lambda directory: CommonRows(_described(_common_comments(directory)))),
    is_kept=True,
)
def _descriptions(context: VirtualContext) -> Iterator[Row]:
    for _, member in context.selected.members:
        yield from _described(_comments_of(member))


@table("pg_catalog.pg_shdescription", "objoid oid, classoid oid, description text")
def _shared_descriptions(context: VirtualContext) -> Iterator[Row]:
    return (
        {"objoid": oid(item.id), "classoid": oids.SYSTEM_TABLES[name], "description": item.comment}
        for name, items in (("pg_database", context.catalog.databases()), ("pg_authid", context.catalog.roles()))
        for item in items
        if item.comment
    )
