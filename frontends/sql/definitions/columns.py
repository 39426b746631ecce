"""Columns and constraints of CREATE TABLE and ALTER TABLE: from nodes of the parser to definitions for the catalog.

A constraint of a column means the same as one of the table that names the column: `own_constraints` converts it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Literal

from phantomdb.frontends.sql.binding.datatypes import domain_of, element_domain_of, is_serial, stored_type
from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.definitions import expressions as x
from phantomdb.frontends.sql.definitions.nodes import QualifiedName, Written, only, options
from phantomdb.frontends.sql.definitions.sequences import sequence_options
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.definitions.storage_parameters import bind_storage
from phantomdb.frontends.sql.syntax.extensions import MARK
from phantomdb.frontends.sql.syntax.parse import names_of
from phantomdb.query.catalog.constraints import (
    SELF,
    CheckDefinition,
    ConstraintDefinition,
    ForeignKeyDefinition,
    KeyDefinition,
    ReferenceDefinition,
)
from phantomdb.query.catalog.definition import ColumnDefinition, SequenceDefinition
from phantomdb.query.catalog.objects import Action, View
from phantomdb.query.errors import FeatureNotSupported, SyntaxFailure
from phantomdb.query.values import Type

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_COLLATIONS = {"C", "POSIX", "ucs_basic"}
IDENTITIES = {"a": "always", "d": "by default"}
_ACTIONS = {
    "a": Action.NO_ACTION,
    "r": Action.RESTRICT,
    "c": Action.CASCADE,
    "n": Action.SET_NULL,
    "d": Action.SET_DEFAULT,
}
# They follow a constraint of a column as nodes of their own; in one of the table they are fields.
_TIMINGS: dict[pg.ConstrType, tuple[Literal["deferrable", "initdeferred"], bool]] = {
    "CONSTR_ATTR_DEFERRABLE": ("deferrable", True),
    "CONSTR_ATTR_NOT_DEFERRABLE": ("deferrable", False),
    "CONSTR_ATTR_DEFERRED": ("initdeferred", True),
    "CONSTR_ATTR_IMMEDIATE": ("initdeferred", False),
}
_TIMED = ("deferrable", "initdeferred")
_OF_COLUMN = ("CONSTR_NULL", "CONSTR_NOTNULL", "CONSTR_DEFAULT", "CONSTR_GENERATED", "CONSTR_IDENTITY")


def plain_collation(type_: Type, node: pg.ColumnDef) -> str:
    """Returns the name behind COLLATE in a column's definition, if it is a built-in one by code point, which its type
    lacks."""
    name = "".join(names_of(node.get("collClause", {}).get("collname", []))[-1:])
    return name if name in _COLLATIONS and type_.innermost.collation is None else ""


# -------------------------------------------------------------------- columns


def bind_column(ddl: DdlContext, node: pg.ColumnDef, columns: x.Columns) -> ColumnDefinition:
    """Returns the column of a ColumnDef without the constraints that own_constraints() gives. Raises SyntaxFailure,
    FeatureNotSupported, UndefinedObject if there is no such type, and all errors of expressions.py."""
    only(ddl, node, "colname", "typeName", "collClause", "constraints")
    name, position = node["colname"], node.get("location")
    collation = node.get("collClause", {})
    constraints = [item["Constraint"] for item in node.get("constraints", ())]
    type_ = ddl.names.collated(stored_type(node["typeName"], ddl.names, tests_elements=True), node)
    nullable: set[bool] = set()
    values: dict[str, Any] = {"sequence": SequenceDefinition()} if is_serial(node["typeName"]) else {}
    for item in constraints:
        kind = item["contype"]
        if kind not in _OF_COLUMN:
            continue
        only(ddl, item, "contype", "conname", "raw_expr", "generated_when", "options")
        if kind in ("CONSTR_NULL", "CONSTR_NOTNULL"):
            nullable.add(kind == "CONSTR_NULL")
            continue
        if values:
            raise SyntaxFailure(
                f'multiple default values specified for column "{name}"', position=item.get("location"), column=name
            )
        if kind == "CONSTR_DEFAULT":
            stops = {other["location"] for other in (collation, *constraints) if "location" in other}
            written = Written.behind_word(ddl.statement, item["raw_expr"], stops)
            values["default"] = x.default(ddl.queries, written, type_, name, columns)
        elif kind == "CONSTR_GENERATED":
            written = Written.enclosed(ddl.statement, item["raw_expr"])
            values["generated"] = x.generated(ddl.queries, written, type_, name, columns)
        else:
            values = {
                "identity": IDENTITIES[item["generated_when"]],
                "sequence": SequenceDefinition(**sequence_options(item.get("options", ())).values),
            }
    if len(nullable) > 1 or (True in nullable and "sequence" in values):
        raise SyntaxFailure(
            f'conflicting NULL/NOT NULL declarations for column "{name}"', position=position, column=name
        )
    if (domain := element_domain_of(node["typeName"], ddl.names)) is not None:
        values["element_domain"] = domain.id
    if (domain := domain_of(node["typeName"], ddl.names)) is not None:
        values["domain"] = domain.id
        nullable |= set() if domain.is_nullable else {False}
        if domain.default is not None and not values.keys() & {"default", "generated", "sequence"}:
            values["default"] = domain.default
    return ColumnDefinition(name, type_, False not in nullable, collation=plain_collation(type_, node), **values)


def own_constraints(node: pg.ColumnDef) -> list[pg.Constraint]:
    """Returns the constraints of a ColumnDef as those of the table. May raise SyntaxFailure."""
    names: list[pg.Node] = [{"String": {"sval": node["colname"]}}]
    constraints: list[pg.Constraint] = []
    timed: pg.Constraint = {}  # the constraint that a following DEFERRABLE applies to
    for item in node.get("constraints", ()):
        constraint = item["Constraint"]
        kind, position = constraint["contype"], constraint.get("location")
        if kind in _TIMINGS:
            word, value = _TIMINGS[kind]
            if not timed or word in timed:
                raise SyntaxFailure("misplaced DEFERRABLE or INITIALLY clause", position=position)
            timed[word] = value
            if timed.get("initdeferred") and timed.get("deferrable") is False:
                raise SyntaxFailure("constraint declared INITIALLY DEFERRED must be DEFERRABLE", position=position)
        elif kind not in _OF_COLUMN:
            timed = {**constraint, "fk_attrs": names} if kind == "CONSTR_FOREIGN" else {**constraint, "keys": names}
            constraints.append(timed)
        if kind in ("CONSTR_CHECK", *_OF_COLUMN):
            timed = {}
    return constraints


# -------------------------------------------------------------------- constraints


def bind_constraint(
    ddl: DdlContext, names: Names, node: pg.Constraint, columns: x.Columns, own: tuple[int, str] | None = None
) -> ConstraintDefinition:
    """Binds a check, a key or a foreign key. `own`: (schema, name) of a table that is being made, which a foreign key
    may refer to. Raises FeatureNotSupported, UndefinedTable, WrongObjectType, and all errors of expressions.py."""
    node = node.copy()
    node.pop("skip_validation", None)  # it concerns existing rows
    kind, name = node["contype"], node.get("conname", "")
    if kind != "CONSTR_FOREIGN" and not ddl.statement.is_enforced(node.get("location", 0)):
        raise FeatureNotSupported("only a foreign key may be NOT ENFORCED", position=node.get("location"))
    if kind == "CONSTR_CHECK":
        only(ddl, node, "contype", "conname", "raw_expr", "keys")
        written = Written.enclosed(ddl.statement, node["raw_expr"])
        return CheckDefinition(x.condition(ddl.queries, written, columns, x.CHECK), name)
    if kind in ("CONSTR_PRIMARY", "CONSTR_UNIQUE"):
        return bind_key(ddl, node)
    if kind == "CONSTR_FOREIGN":
        return _bind_foreign_key(ddl, names, node, own)
    raise FeatureNotSupported(
        f"{kind.removeprefix('CONSTR_')} constraints are not supported", position=node.get("location")
    )


def bind_key(ddl: DdlContext, node: pg.Constraint) -> KeyDefinition:
    """Binds PRIMARY KEY or UNIQUE. The result has no columns if an index has them."""
    only(ddl, node, "contype", "conname", "keys", "nulls_not_distinct", "options", "including", *_TIMED)
    storage = bind_storage(ddl, options(node.get("options", ())).values())
    if "including" in node and node["contype"] == "CONSTR_PRIMARY":
        ddl.notice("INCLUDE has no effect here: rows are stored by their primary key")
    return KeyDefinition(
        tuple(names_of(node.get("keys", []))),
        node.get("conname", ""),
        node["contype"] == "CONSTR_PRIMARY",
        *timing_of(node),
        "nulls_not_distinct" not in node,
        tuple(names_of(node.get("including", []))),
        storage,
    )


def timing_of(node: pg.Constraint) -> tuple[bool, bool]:
    """Returns (deferrable, deferred)."""
    is_deferred = node.get("initdeferred", False)
    return is_deferred or node.get("deferrable", False), is_deferred


def _bind_foreign_key(
    ddl: DdlContext, names: Names, node: pg.Constraint, own: tuple[int, str] | None
) -> ForeignKeyDefinition | ReferenceDefinition:
    only(
        ddl,
        node,
        "contype",
        "conname",
        "pktable",
        "fk_attrs",
        "pk_attrs",
        "fk_matchtype",
        "fk_upd_action",
        "fk_del_action",
        "fk_del_set_cols",
        *_TIMED,
    )
    name, position, target = (
        node.get("conname", ""),
        node.get("location"),
        QualifiedName.of(ddl.names, node["pktable"]),
    )
    paths, target_paths = (
        tuple(tuple(path.split(MARK)) for path in names_of(listed))
        for listed in (node.get("fk_attrs", []), node.get("pk_attrs", []))
    )
    is_match_full = node["fk_matchtype"] == "f"  # the parser refuses MATCH PARTIAL
    is_own = own is not None and own[1] == target.name and own[0] in names.path(target.schema, target.position)
    named = None if is_own else names.find(target.name, target.schema, target.position)
    if isinstance(named, View) and named.partition is not None:
        raise FeatureNotSupported(
            "a foreign key cannot reference a partition; reference the partitioned table", position=position
        )
    table = SELF if is_own else names.table(target.name, target.schema, target.position).id
    on_delete, on_update = _ACTIONS[node["fk_del_action"]], _ACTIONS[node["fk_upd_action"]]
    timing = timing_of(node)
    if not ddl.statement.is_enforced(position or 0):
        if {on_delete, on_update} != {Action.NO_ACTION} or any(timing):
            raise SyntaxFailure(
                "a reference that is not enforced has no actions and is never deferred", position=position
            )
        if is_match_full and len(paths) > 1:
            raise FeatureNotSupported("a reference that is not enforced has no MATCH FULL", position=position)
        return ReferenceDefinition(paths, table, target_paths, name)
    if any(len(path) > 1 for path in (*paths, *target_paths)):
        raise FeatureNotSupported("a foreign key of a field in a document is NOT ENFORCED", position=position)
    return ForeignKeyDefinition(
        tuple(path[0] for path in paths),
        table,
        tuple(path[0] for path in target_paths),
        name,
        on_delete,
        on_update,
        *timing,
        is_match_full=is_match_full,
        set_on_delete=tuple(names_of(node.get("fk_del_set_cols", []))),
    )
