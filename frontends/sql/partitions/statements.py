"""Definitions that make, remove or name a partition.

A statement that is written for tables, such as CREATE INDEX or ADD CONSTRAINT, is bound in a catalog in which the
partition that it names is a table; its steps are then applied to the partition.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.definitions.expressions import plan_column
from phantomdb.frontends.sql.definitions.nodes import QualifiedName, Written, column_of
from phantomdb.frontends.sql.definitions.sharding import sharding_action
from phantomdb.frontends.sql.definitions.steps import ChangeCatalog, DdlContext
from phantomdb.frontends.sql.definitions.tables import ending, with_constraints
from phantomdb.frontends.sql.definitions.views import with_views_over
from phantomdb.frontends.sql.partitions.clauses import bind_bound, partitioned
from phantomdb.frontends.sql.syntax.parse import names_of, path_in
from phantomdb.frontends.sql.system.members import IndexEntry
from phantomdb.frontends.sql.system.objects import directory
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.constraints import require_same_life
from phantomdb.query.catalog.objects import ROW_ID, Partitioning, StorageParameters, StoredExpression, Table
from phantomdb.query.catalog.partitions import definition
from phantomdb.query.catalog.partitions.definition import (
    altered,
    attach,
    declarations_of,
    detach,
    inherited_triggers,
    require_same_types,
    with_inherited_altered,
    with_inheriting_table_for,
    with_table_for,
)
from phantomdb.query.catalog.partitions.tree import partition_of, partitioning_of, root_of
from phantomdb.query.catalog.sharding import is_sharded_by_partitions, set_shard_columns, shard_names
from phantomdb.query.catalog.work import Change, TransferRows
from phantomdb.query.errors import (
    DependentObjects,
    DuplicateTable,
    FeatureNotSupported,
    InvalidDefinition,
    InvalidObjectDefinition,
    UndefinedTable,
    WrongObjectType,
)
from phantomdb.query.values import with_documents

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

Apply = Callable[[Catalog], Change]


def _with_views(ddl: DdlContext, apply: Apply) -> None:
    """Adds a step that changes partitions. A view over a partition contains its bounds, so it is bound again when they
    change."""
    from phantomdb.frontends.sql.resolving.following import followed  # a start does not need it

    ddl.add(lambda catalog: with_views_over(ddl.names, followed(catalog, apply, moves_columns=True)))


def _partitioning(catalog: Catalog, number: int) -> Partitioning:
    if (partitioning := partitioning_of(catalog, number)) is None:
        raise InvalidObjectDefinition(f'"{catalog.relation(number).name}" is not partitioned')
    return partitioning


def _relation(ddl: DdlContext, node: pg.RangeVar) -> int:
    name = QualifiedName.of(ddl.names, node)
    return ddl.names.relation(name.name, name.schema, name.position).id


def _with_hash(catalog: Catalog, number: int) -> Catalog:
    """Returns the catalog in which a sharded table is partitioned by hash. PARTITION BY HASH only shards a table over
    nodes, until the table gets a partition or becomes one."""
    table = catalog.get(number)
    if not isinstance(table, Table) or table.partitioning is not None or not table.spread_by or table.is_flexible:
        return catalog
    columns = map(table.column_by_id, table.spread_by)
    return catalog.with_object(
        replace(
            table,
            partitioning=Partitioning(
                "hash", tuple([StoredExpression(column.name, plan_column(column)) for column in columns])
            ),
        )
    )


def _attached(ddl: DdlContext, catalog: Catalog, parent: int, table: int, bound: pg.PartitionBoundSpec) -> Change:
    catalog = _with_hash(_with_hash(catalog, parent), table)
    return attach(catalog, parent, table, bind_bound(ddl, _partitioning(catalog, parent), bound))


def bind_create_partition(
    ddl: DdlContext, node: pg.CreateStmt, schema: int, name: str, storage: StorageParameters
) -> None:
    """Binds CREATE TABLE ... PARTITION OF: a table like its parent, which is then attached."""
    parent, elements = _relation(ddl, node["inhRelations"][0]["RangeVar"]), node.get("tableElts", [])

    def apply(catalog: Catalog) -> Change:
        _partitioning(_with_hash(catalog, parent), parent)
        root = root_of(catalog, parent)
        require_same_life(catalog, replace(root, schema=schema), root)
        not_null = set()
        for column in (element["ColumnDef"] for element in elements if "ColumnDef" in element):
            collation = ddl.names.collation(column["collClause"]["collname"]) if "collClause" in column else None
            if collation is not None and collation.locale and not collation.is_default:
                raise FeatureNotSupported("a column of a partition has the collation of its table")
            kinds = {item["Constraint"]["contype"] for item in column.get("constraints", ())}
            if kinds & {"CONSTR_DEFAULT", "CONSTR_GENERATED", "CONSTR_IDENTITY"}:
                raise FeatureNotSupported(
                    "a partition has the defaults of the partitioned table", position=column.get("location")
                )
            not_null |= {column_of(root, column["colname"]).id} if "CONSTR_NOTNULL" in kinds else set()
        columns = tuple(
            [
                replace(
                    column,
                    is_nullable=column.is_nullable and column.id not in not_null,
                    sequence=None,
                    identity="",
                    comment="",
                )
                for column in root.columns
            ]
        )
        table = Table(
            catalog.new_id(),
            schema,
            name,
            columns,
            (ROW_ID,),
            tuple([column.id for column in columns]),
            root.next_column_id,
            storage=storage,
        )
        change = Change(with_constraints(ddl, catalog.with_object(table), table.id, elements), created=table.id)
        if "partspec" in node:
            change = partitioned(ddl, node["partspec"], change)
        return _attached(ddl, change.catalog, parent, table.id, node["partbound"])._replace(created=table.id)

    _with_views(ddl, ending(schema, node, apply))


def bind_partition_command(ddl: DdlContext, node: pg.AlterTableStmt, command: pg.AlterTableCmd) -> None:
    """Binds ATTACH PARTITION and DETACH PARTITION of ALTER TABLE; ATTACH PARTITION of ALTER INDEX."""
    body = command["def"]["PartitionCmd"]
    if node["objtype"] == "OBJECT_INDEX":  # an index like its parent's has become a part of it already
        parent, own = (
            _index(ddl.names, QualifiedName.of(ddl.names, item)) for item in (node["relation"], body["name"])
        )
        if own.parent != parent.oid:
            raise InvalidObjectDefinition(
                f'cannot attach index "{own.index.name}" as a partition of index "{parent.index.name}"'
            )
        return
    above, number = _relation(ddl, node["relation"]), _relation(ddl, body["name"])
    ddl.require_owner(ddl.names.catalog.relation(number))
    name, partition = body["name"]["relname"], partition_of(ddl.names.catalog, number)
    _partitioning(_with_hash(ddl.names.catalog, above), above)
    if command["subtype"] != "AT_AttachPartition":
        if partition is None or partition.parent != above:
            raise UndefinedTable(f'relation "{name}" is not a partition of relation "{node["relation"]["relname"]}"')
        root = root_of(ddl.names.catalog, number)
        _with_views(ddl, partial(detach, number=number))
        if root.spread_by and not is_sharded_by_partitions(root):
            ddl.add(partial(set_shard_columns, table=number, columns=shard_names(root)))
    elif partition is not None:
        raise WrongObjectType(f'"{name}" is already a partition', table=name)
    else:
        _require_order(ddl, above, number)
        _follow_json(ddl, above, number)
        _follow_sharding(ddl, above, number)
        _with_views(ddl, partial(_attached, ddl, parent=above, table=number, bound=body["bound"]))


def _require_order(ddl: DdlContext, parent: int, number: int) -> None:
    """Refuses a table whose columns would change places, since an INSERT without their names relies on their order. A
    dump always has the names."""
    table, root = ddl.names.catalog.get(number), root_of(ddl.names.catalog, parent)
    if isinstance(table, Table) and not ddl.is_restoring:
        own, wanted = ([column.name for column in item.columns] for item in (table, root))
        if own != wanted and set(own) == set(wanted):
            raise FeatureNotSupported(
                f'a partition must have the order of columns of "{root.name}"; create it by LIKE, and insert the rows'
            )


def _follow_sharding(ddl: DdlContext, parent: int, number: int) -> None:
    """Takes the clause from a table that is sharded as its future parent is: it asks for no further partitions."""
    table, root = ddl.names.catalog.get(number), root_of(ddl.names.catalog, parent)
    is_alike = (
        isinstance(table, Table) and not is_sharded_by_partitions(table) and shard_names(table) == shard_names(root)
    )
    if is_alike and root.spread_by and root.partitioning is not None and not is_sharded_by_partitions(root):
        ddl.add(partial(set_shard_columns, table=number, columns=()))


def _follow_json(ddl: DdlContext, parent: int, number: int) -> None:
    """Lets a table store json as its future parent does: an earlier release may have declared only one of them."""
    table, root = ddl.names.catalog.get(number), root_of(ddl.names.catalog, parent)
    for column in table.columns if isinstance(table, Table) else ():
        wanted = root.column(column.name)
        if wanted and wanted.type != column.type and with_documents(wanted.type) == with_documents(column.type):
            from phantomdb.frontends.sql.definitions.column_types import change_type

            spelled = Written.parsed(f"NULL::{wanted.type}").node["TypeCast"]["typeName"]
            ddl.add(partial(change_type, ddl, table=number, name=column.name, node={"typeName": spelled}))


def _index(names: Names, name: QualifiedName) -> IndexEntry:
    known = directory(names.catalog, names.database.name)
    entries = list(known.select(known.owners(name.name)).indexes)
    found = (
        entry
        for schema in names.path(name.schema)
        for entry in entries
        if entry.index.name == name.name and entry.table.schema == schema
    )
    if (entry := next(found, None)) is None:
        raise UndefinedTable(f'relation "{name}" does not exist', position=name.position)
    return entry


def drop_partition(ddl: DdlContext, number: int, cascade: bool) -> None:
    _with_views(ddl, partial(definition.drop, number=number, cascade=cascade))


# -------------------------------------------------------------------- statements that are written for tables


def _altered_relation(statement: pg.Node) -> tuple[pg.ObjectType, list[str]]:
    """Returns the kind of object that a statement alters, and the path of the relation or index that this object is or
    belongs to. The path is empty if the statement treats a partition like any other relation."""
    if (alter := statement.get("AlterTableStmt")) is not None:
        commands = [item["AlterTableCmd"] for item in alter["cmds"]]
        moves_partition = any("PartitionCmd" in item.get("def", ()) for item in commands)
        only_sets_owner = all("newowner" in item for item in commands)
        return alter["objtype"], [] if moves_partition or only_sets_owner else ["", *path_in(alter["relation"])]
    if (creation := statement.get("IndexStmt") or statement.get("CreateTrigStmt")) is not None:
        return "OBJECT_TABLE", ["", *path_in(creation["relation"])]
    if (rename := statement.get("RenameStmt")) is not None and "relation" in rename:
        return rename["renameType"], ["", *path_in(rename["relation"])]
    if (comment := statement.get("CommentStmt")) is not None:
        what, name = comment["objtype"], comment["object"]
    elif (drop := statement.get("DropStmt")) is not None and drop["removeType"] in ("OBJECT_INDEX", "OBJECT_TRIGGER"):
        what, name = drop["removeType"], drop["objects"][0]
    else:
        return "OBJECT_TABLE", []
    path = ["", *names_of(name["List"]["items"])] if "List" in name else []
    return what, path[:-1] if what in ("OBJECT_COLUMN", "OBJECT_TABCONSTRAINT", "OBJECT_TRIGGER") else path


def _has_partitioned_tables(catalog: Catalog) -> bool:
    return any(isinstance(item, Table) and item.partitioning for item in catalog.objects.values())


def find_shown_index(names: Names, name: QualifiedName) -> IndexEntry | None:
    """Finds an index as the system tables show it, if there are partitions. Theirs are stored in the root's schema, and
    those that they inherit are not stored at all."""
    if _has_partitioned_tables(names.catalog):
        with suppress(UndefinedTable):
            return _index(names, name)
    return None


def _named_partition(names: Names, statement: pg.Node) -> tuple[int | None, bool]:
    """Returns the id of the partition that the statement alters, or one of whose parts it alters; and whether that part
    is an inherited index or key."""
    what, path = _altered_relation(statement)
    if len(path) < 2 or (path[-2] and not names.has_schema(path[-2:])):
        return None, False
    relation = None if what == "OBJECT_INDEX" else names.catalog.find(names.path(path[-2]), path[-1])
    if relation is None:  # ALTER TABLE takes an index, too
        _, index = names.catalog.find_index(names.path(path[-2]), path[-1]) or (None, None)
        if index is None and (entry := find_shown_index(names, QualifiedName(path[-2], path[-1]))):
            return (entry.table.id, True) if entry.parent else (entry.index.partition, False)
        return None if index is None else index.partition, False
    if partition_of(names.catalog, relation.id) is None:
        return None, False
    if what != "OBJECT_TABCONSTRAINT":
        return relation.id, False
    rename = statement.get("RenameStmt")
    name = rename["subname"] if rename else names_of(statement["CommentStmt"]["object"]["List"]["items"])[-1]
    entries = directory(names.catalog, names.database.name).select([relation.id]).indexes
    return relation.id, any(one.parent and one.index.is_constraint and one.index.name == name for one in entries)


def bind_for_partition(ddl: DdlContext, bind: Callable[[], None]) -> None:
    """Calls `bind`, the binder of the statement. If that names a partition, `bind` sees a table in its place."""
    statement = ddl.statement.node
    if "DropStmt" in statement:
        _require_not_inherited(ddl.names, statement["DropStmt"])
    number, is_inherited = _named_partition(ddl.names, statement)
    if number is None:
        bind()
        return
    if is_inherited and (rename := statement.get("RenameStmt")):
        schema = ddl.names.catalog.schema_by_id(ddl.names.catalog.view(number).schema)
        if find_shown_index(ddl.names, QualifiedName(schema.name, rename["newname"])):
            raise DuplicateTable(f'relation "{rename["newname"]}" already exists')
    for item in statement.get("AlterTableStmt", {}).get("cmds", ()):
        _require_own_triggers(ddl.names.catalog, number, item["AlterTableCmd"])
        _require_own_constraint(ddl.names, number, item["AlterTableCmd"])
        if item["AlterTableCmd"]["subtype"] == "AT_DisableTrigAll":
            ddl.notice("the foreign keys of a partition are checked unless its partitioned table disables all triggers")
        if sharding_action(item["AlterTableCmd"]) is not None:
            ddl.notice("that has no effect: a partition is sharded as its partitioned table is; alter that table")
    shown, alter = (with_inheriting_table_for, with_inherited_altered) if is_inherited else (with_table_for, altered)
    ddl.names = ddl.queries.names = ddl.names_in(shown(ddl.names.catalog, number))
    bind()
    ddl.definition.steps = [
        ChangeCatalog(partial(alter, number=number, apply=step.apply)) if isinstance(step, ChangeCatalog) else step
        for step in ddl.definition.steps
    ]


def _require_not_inherited(names: Names, drop: pg.DropStmt) -> None:
    """Raises DependentObjects if DROP names an index or a trigger that a partition has from a table above it."""
    kind = drop["removeType"]
    for item in drop["objects"] if kind in ("OBJECT_INDEX", "OBJECT_TRIGGER") else ():
        path = ["", *names_of(item["List"]["items"])]
        name, owner = path[-1], path[-2:] if kind == "OBJECT_INDEX" else path[-3:-1]
        if owner[0] and not names.has_schema(owner):
            continue
        is_inherited = False
        if kind == "OBJECT_TRIGGER":
            relation = names.catalog.find(names.path(owner[0]), owner[1])
            if relation is not None and partition_of(names.catalog, relation.id):
                is_inherited = name in inherited_triggers(names.catalog, relation.id)
        elif names.catalog.find_index(names.path(owner[0]), name) is None:
            entry = find_shown_index(names, QualifiedName(owner[0], name))
            is_inherited = bool(entry and entry.parent)
        if is_inherited:
            what = kind.removeprefix("OBJECT_").lower()
            raise DependentObjects(f"cannot drop {what} {name} of a partition; drop that of the partitioned table")


def _require_own_constraint(names: Names, number: int, command: pg.AlterTableCmd) -> None:
    """Raises InvalidDefinition if the command drops a constraint that the partition has from a table above it."""
    if command["subtype"] != "AT_DropConstraint":
        return
    for constraint in directory(names.catalog, names.database.name).select([number]).constraints:
        if constraint.name == command["name"] and constraint.parent:
            raise InvalidDefinition(
                f'cannot drop inherited constraint "{constraint.name}" of relation "{constraint.owner.name}"',
                table=constraint.owner.name,
                constraint=constraint.name,
            )


def _require_own_triggers(catalog: Catalog, number: int, command: pg.AlterTableCmd) -> None:
    """Raises FeatureNotSupported if the command enables or disables a trigger that the partition has from a table above
    it."""
    is_one = command["subtype"].endswith("Trig")
    for name in inherited_triggers(catalog, number):
        if command["name"] == name if is_one else command["subtype"] in ("AT_DisableTrigAll", "AT_DisableTrigUser"):
            raise FeatureNotSupported(
                f'trigger "{name}" cannot be enabled or disabled for one partition; alter the table that declares it'
            )


def in_step(before: Catalog, change: Change) -> Change:
    """Passes on to its partitions what a step has altered in a partitioned table."""
    for number in change.catalog.objects.differences(before.objects):
        old, new = before.get(number), change.catalog.get(number)
        dropped = partition_of(before, number) if new is None else None
        keeps_root = dropped is not None and change.catalog.get(dropped.root) is not None
        if keeps_root and not any(isinstance(item, TransferRows) for item in change.work):
            raise DependentObjects(
                f'this would drop the partition "{before.relation(number).name}" without its rows; '
                "drop the partition, or the column that is concerned, first"
            )
        if (
            isinstance(old, Table)
            and isinstance(new, Table)
            and new.partitioning is not None
            and (declarations_of(old) != declarations_of(new))
        ):
            require_same_types(old, new)
            after = definition.in_step(change.catalog, number)
            change = change._replace(catalog=after.catalog, work=(*change.work, *after.work))
    return change
