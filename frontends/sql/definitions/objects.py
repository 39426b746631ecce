"""DROP, RENAME TO, SET SCHEMA and OWNER TO of whole objects, for every kind of query/catalog/kinds."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.access.owners import bind_owner_to
from phantomdb.frontends.sql.definitions.alterations import bind_rename_part, find, find_index, is_index
from phantomdb.frontends.sql.definitions.extensions import forget_noted, move_extension
from phantomdb.frontends.sql.definitions.nodes import QualifiedName, only
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.partitions.statements import drop_partition
from phantomdb.frontends.sql.routines.definitions import existing_function
from phantomdb.frontends.sql.routines.triggers import drop_triggers
from phantomdb.frontends.sql.syntax.parse import names_of, text_of
from phantomdb.query.catalog.catalog import Relation
from phantomdb.query.catalog.constraints import drop_index
from phantomdb.query.catalog.kinds import KINDS
from phantomdb.query.catalog.kinds.dropping import drop_objects
from phantomdb.query.catalog.kinds.renaming import move_object, rename_object
from phantomdb.query.catalog.objects import (
    TEMPORARY_SCHEMA,
    CatalogObject,
    Database,
    Extension,
    Function,
    Operator,
    Owned,
    Schema,
    SearchConfiguration,
    Table,
)
from phantomdb.query.catalog.partitions.tree import partition_of
from phantomdb.query.errors import (
    FeatureNotSupported,
    UndefinedFunction,
    UndefinedObject,
    UndefinedSchema,
    WrongObjectType,
)

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

# Kinds of objects whose CREATE is refused. So DROP ... IF EXISTS, with which migrations tidy up, has nothing to do.
_NEVER_CREATED = {
    "OBJECT_ACCESS_METHOD": "ACCESS METHOD",
    "OBJECT_CAST": "CAST",
    "OBJECT_CONVERSION": "CONVERSION",
    "OBJECT_EVENT_TRIGGER": "EVENT TRIGGER",
    "OBJECT_FDW": "FOREIGN DATA WRAPPER",
    "OBJECT_FOREIGN_SERVER": "SERVER",
    "OBJECT_FOREIGN_TABLE": "FOREIGN TABLE",
    "OBJECT_OPCLASS": "OPERATOR CLASS",
    "OBJECT_OPFAMILY": "OPERATOR FAMILY",
    "OBJECT_RULE": "RULE",
    "OBJECT_TRANSFORM": "TRANSFORM",
    "OBJECT_TSDICTIONARY": "TEXT SEARCH DICTIONARY",
    "OBJECT_TSPARSER": "TEXT SEARCH PARSER",
    "OBJECT_TSTEMPLATE": "TEXT SEARCH TEMPLATE",
}


def classes_of(object_type: str) -> tuple[type[CatalogObject], ...]:
    """Returns the classes of the objects that the parser's OBJECT_TYPE and the like may mean; none for a part of a
    table."""
    keyword = object_type.removeprefix("OBJECT_")
    return tuple([class_ for class_, kind in KINDS.items() if keyword in kind.keywords])


def find_object(
    ddl: DdlContext, object_type: str, node: pg.Node, *, if_exists: bool = False, word: str = "relation"
) -> CatalogObject | None:
    """Returns the object that a statement names. A relation may be of another kind than the statement says, and is
    called `word` if it is missing. Returns None, and leaves a notice, if there is no such object and `if_exists`."""
    classes, names = classes_of(object_type), ddl.names
    if issubclass(classes[0], Relation):
        relation = node.get("RangeVar")
        name = QualifiedName.joined(names, _path(node)) if relation is None else QualifiedName.of(names, relation)
        return find(ddl, name, if_exists, word)
    try:
        if classes[0] is Function:
            return existing_function(ddl, node["ObjectWithArgs"], object_type)
        if classes[0] is Operator:
            from phantomdb.frontends.sql.routines.operators.definitions import existing_operator

            return existing_operator(ddl, node["ObjectWithArgs"])
        path, kind = _path(node), KINDS[classes[0]]
        if classes[0] in (Database, Schema, Extension):
            scopes = [0 if classes[0] is Database else names.database.id]
        else:
            scopes = names.path(names.schema_in(path))
        if (item := names.catalog.find_object(classes, scopes, path[-1])) is None:
            if classes[0] is SearchConfiguration and not if_exists:
                from phantomdb.frontends.sql.definitions.search_configurations import refuse_built_in

                refuse_built_in(".".join(path))
            raise kind.missing(f'{kind.word} "{".".join(path)}" does not exist')
    except (UndefinedFunction, UndefinedObject, UndefinedSchema) as error:
        if not if_exists:
            raise
        ddl.notice(f"{error}, skipping")
        return None
    return item


def _path(node: pg.Node) -> list[str]:
    """Returns the parts of a name. The parser has another node for it in almost every statement."""
    if "TypeName" in node:
        return names_of(node["TypeName"]["names"])
    return names_of(node["List"]["items"]) if "List" in node else [text_of(node)]


def _named(
    ddl: DdlContext, object_type: str, node: pg.RenameStmt | pg.AlterObjectSchemaStmt | pg.AlterOwnerStmt
) -> CatalogObject | None:
    """Returns the object of an ALTER statement."""
    name: pg.Node
    if "relation" in node:
        name = {"RangeVar": node["relation"]}
    else:
        name = node.get("object") or {"String": {"sval": node.get("subname", "")}}
    item = find_object(ddl, object_type, name, if_exists="missing_ok" in node)
    if isinstance(item, Owned):
        ddl.require_owner(item)
    return item


# -------------------------------------------------------------------- DROP


def bind_drop(ddl: DdlContext, node: pg.DropStmt) -> None:
    """Binds DROP of any kind of object."""
    only(ddl, node, "objects", "removeType", "behavior", "missing_ok", "concurrent")
    object_type, if_exists, cascade = node["removeType"], "missing_ok" in node, node["behavior"] == "DROP_CASCADE"
    if object_type == "OBJECT_TRIGGER":
        drop_triggers(ddl, list(map(_path, node["objects"])), if_exists)
    elif object_type == "OBJECT_INDEX":
        for name in (QualifiedName.joined(ddl.names, _path(item)) for item in node["objects"]):
            if (table := find_index(ddl, name, if_exists)) is not None:
                ddl.add(partial(drop_index, table=table.id, name=name.name, cascade=cascade))
    elif classes_of(object_type):
        _drop_objects(ddl, object_type, node["objects"], if_exists, cascade)
    elif if_exists and object_type in _NEVER_CREATED:
        ddl.definition.tag = f"DROP {_NEVER_CREATED[object_type]}"
        ddl.notice(f"no {_NEVER_CREATED[object_type].lower()} can be created here, skipping")
    else:
        raise FeatureNotSupported(f"{ddl.definition.tag} is not supported")


def _drop_objects(ddl: DdlContext, object_type: str, nodes: list[pg.Node], if_exists: bool, cascade: bool) -> None:
    word = ddl.definition.tag.removeprefix("DROP ").lower().replace("materialized", "materialized view")
    catalog, ids = ddl.names.catalog, []
    for node in nodes:
        if object_type == "OBJECT_EXTENSION" and forget_noted(ddl, text_of(node)):
            continue
        item = find_object(ddl, object_type, node, if_exists=if_exists, word=word)
        if item is None:
            continue
        if isinstance(item, Relation) and not _is_meant(ddl, item, object_type):
            raise WrongObjectType(f'"{item.name}" is not a {word}', table=item.name)
        if isinstance(item, Function) and item.aggregate is not None and object_type == "OBJECT_FUNCTION":
            raise WrongObjectType(f'"{item.name}" is an aggregate function; use DROP AGGREGATE')
        schema = catalog.get(getattr(item, "schema", 0))
        if isinstance(item, Owned) and not (isinstance(schema, Schema) and ddl.rights and ddl.rights.owns(schema)):
            ddl.require_owner(item)
        if partition_of(catalog, item.id) is not None:
            drop_partition(ddl, item.id, cascade)
            continue
        for view in catalog.views(item.id) if cascade and isinstance(item, Schema) else ():
            if view.partition is not None and catalog.table(view.partition.root).schema != item.id:
                drop_partition(ddl, view.id, cascade)  # its rows are in a table that stays
        ids.append(item.id)
    if ids:
        ddl.add(partial(drop_objects, ids=ids, cascade=cascade, search_path=ddl.names.search_path))


def _is_meant(ddl: DdlContext, relation: Relation, object_type: str) -> bool:
    """Returns whether the relation is of the kind that DROP names."""
    if partition_of(ddl.names.catalog, relation.id) is not None:
        return object_type == "OBJECT_TABLE"
    if not isinstance(relation, Table):
        return isinstance(relation, classes_of(object_type))
    if relation.materialized is not None:
        return object_type == "OBJECT_MATVIEW"
    return object_type == "OBJECT_TABLE" and (relation.is_flexible or not ddl.statement.is_collection)


# -------------------------------------------------------------------- ALTER


def bind_rename(ddl: DdlContext, node: pg.RenameStmt) -> None:
    """Binds ALTER ... RENAME."""
    only(ddl, node, "renameType", "relation", "object", "subname", "newname", "missing_ok")
    object_type = node["renameType"]
    classes = classes_of(object_type)
    if classes in ((), (Database,)):
        bind_rename_part(ddl, node)
    elif object_type == "OBJECT_TABLE" and is_index(ddl, QualifiedName.of(ddl.names, node["relation"])):
        bind_rename_part(ddl, {**node, "renameType": "OBJECT_INDEX"})
    elif (item := _named(ddl, object_type, node)) is not None:
        if not isinstance(item, classes) and object_type != "OBJECT_TABLE":  # which means any relation, as there
            word = object_type.removeprefix("OBJECT_").lower()
            raise WrongObjectType(f'"{item.name}" is not a {word}', table=item.name)
        ddl.add(partial(rename_object, number=item.id, name=node["newname"]))


def bind_set_schema(ddl: DdlContext, node: pg.AlterObjectSchemaStmt) -> None:
    """Binds ALTER ... SET SCHEMA."""
    only(ddl, node, "objectType", "relation", "object", "newschema", "missing_ok")
    object_type, names = node["objectType"], ddl.names
    if object_type == "OBJECT_EXTENSION":
        move_extension(ddl, text_of(node["object"]), node["newschema"])
        return
    schema = names.schema(node["newschema"])
    if classes_of(object_type) in ((), (Operator,)):  # a stored text does not tell which operator of a name it means
        raise FeatureNotSupported(f"{ddl.definition.tag} ... SET SCHEMA is not supported")
    if (item := _named(ddl, object_type, node)) is not None:
        present = names.catalog.schema_by_id(getattr(item, "schema", 0))
        if TEMPORARY_SCHEMA in (present.name, schema.name):
            raise FeatureNotSupported("cannot move objects into or out of temporary schemas")
        ddl.add(partial(move_object, number=item.id, schema=schema.id))


def bind_alter_owner(ddl: DdlContext, node: pg.AlterOwnerStmt) -> None:
    """Binds ALTER ... OWNER TO, except of relations, for which that is an action of ALTER TABLE."""
    if not classes_of(node["objectType"]):
        raise FeatureNotSupported(f"{ddl.definition.tag} ... OWNER TO is not supported")
    if isinstance(item := _named(ddl, node["objectType"], node), Owned):
        bind_owner_to(ddl, item, node["newowner"])
