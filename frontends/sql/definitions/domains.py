"""CREATE DOMAIN and ALTER DOMAIN."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.datatypes import domain_of, element_domain_of, stored_type
from phantomdb.frontends.sql.definitions import expressions as x
from phantomdb.frontends.sql.definitions.nodes import QualifiedName, Written, only
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.syntax.parse import names_of
from phantomdb.query.access.usages import type_usage
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import VALUE_ID, Check, Domain
from phantomdb.query.catalog.types.domains import add_check as add_domain_check
from phantomdb.query.catalog.types.domains import create_domain
from phantomdb.query.catalog.types.domains import drop_check as drop_domain_check
from phantomdb.query.catalog.types.domains import drop_not_null as drop_domain_not_null
from phantomdb.query.catalog.types.domains import rename_check as rename_domain_check
from phantomdb.query.catalog.types.domains import set_default as set_domain_default
from phantomdb.query.catalog.types.domains import set_not_null as set_domain_not_null
from phantomdb.query.catalog.types.domains import users as columns_of_domain
from phantomdb.query.catalog.types.domains import validate as validate_domain
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import SyntaxFailure, UndefinedObject
from phantomdb.query.plans import plan
from phantomdb.query.values import Type

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def bind_create_domain(ddl: DdlContext, node: pg.CreateDomainStmt) -> None:
    """Binds CREATE DOMAIN. A domain over another one copies its current conditions."""
    only(ddl, node, "domainname", "typeName", "collClause", "constraints")
    name = QualifiedName.joined(ddl.names, names_of(node["domainname"]))
    type_ = ddl.names.collated(stored_type(node["typeName"], ddl.names), node)
    below = domain_of(node["typeName"], ddl.names)
    base = below or element_domain_of(node["typeName"], ddl.names) or type_.innermost.user_type
    if ddl.rights is not None and base is not None and base.id:
        ddl.rights.require("usage", type_usage(ddl.names.catalog, base.id))
    domain = Domain(0, ddl.names.creation_schema(name.schema).id, name.name, type_)
    domain = replace(domain, base_domain=base.id if isinstance(base, Domain) else None)
    if below is not None:
        domain = replace(domain, is_nullable=below.is_nullable, default=below.default, checks=below.checks)
    constraints = [item["Constraint"] for item in node.get("constraints", ())]
    stops = {location for item in constraints if (location := item.get("location")) is not None}
    for item in constraints:
        only(ddl, item, "contype", "conname", "raw_expr")
        match item["contype"]:
            case "CONSTR_NULL" | "CONSTR_NOTNULL":
                domain = replace(domain, is_nullable=item["contype"] == "CONSTR_NULL")
            case "CONSTR_DEFAULT":
                written = Written.behind_word(ddl.statement, item["raw_expr"], stops)
                domain = replace(domain, default=x.default(ddl.queries, written, type_, name.name, _value(type_)))
            case "CONSTR_CHECK":
                domain = replace(domain, checks=(*domain.checks, _check(ddl, domain, item)))
            case _:
                raise SyntaxFailure("a domain has NOT NULL, DEFAULT and CHECK", position=item.get("location"))
    ddl.add(lambda catalog: create_domain(catalog, domain))


def _value(type_: Type) -> x.Columns:
    """Returns the only name that a condition of a domain may use: VALUE."""
    return x.Columns("", [plan.Column(type_, VALUE_ID, "value")])


def _check(ddl: DdlContext, domain: Domain, node: pg.Constraint) -> Check:
    written = Written.enclosed(ddl.statement, node["raw_expr"])
    taken = {check.name for check in domain.checks}
    numbered = (f"{domain.name}_check{number or ''}" for number in range(len(taken) + 1))
    return Check(
        node.get("conname") or next(name for name in numbered if name not in taken),
        x.condition(ddl.queries, written, _value(domain.type), x.CHECK),
    )


def bind_alter_domain(ddl: DdlContext, node: pg.AlterDomainStmt) -> None:
    """Binds ALTER DOMAIN."""
    only(ddl, node, "subtype", "typeName", "name", "def", "behavior", "missing_ok")
    domain, kind = find_domain(ddl, names_of(node["typeName"])), node["subtype"]

    def now(change: Callable[[Catalog, Domain], Change]) -> None:
        ddl.add(lambda catalog: change(catalog, catalog.domain(domain.id)))

    if kind == "T":
        default = None
        if "def" in node:
            written = Written.behind_word(ddl.statement, node["def"])
            default = x.default(ddl.queries, written, domain.type, domain.name, _value(domain.type))
        now(lambda catalog, domain: set_domain_default(catalog, domain, default))
    elif kind == "C":
        item = node["def"]["Constraint"]
        check = _check(ddl, domain, item)
        now(lambda catalog, domain: add_domain_check(catalog, domain, check, validates="skip_validation" not in item))
    elif kind == "X":
        if "missing_ok" in node and not any(check.name == node["name"] for check in domain.checks):
            ddl.notice(f'constraint "{node["name"]}" of domain "{domain.name}" does not exist, skipping')
        else:
            now(lambda catalog, domain: drop_domain_check(catalog, domain, node["name"]))
    elif kind == "V":
        now(lambda catalog, domain: validate_domain(catalog, domain, node["name"]))
    elif kind == "O":
        now(set_domain_not_null)
    else:
        now(drop_domain_not_null)
        for table, column in columns_of_domain(ddl.names.catalog, domain.id):
            if not (domain.is_nullable or column.is_nullable):
                ddl.notice(f'column "{column.name}" of "{table.name}" stays NOT NULL; ALTER TABLE can change that')


def bind_rename_check(ddl: DdlContext, node: pg.RenameStmt) -> None:
    """Binds ALTER DOMAIN ... RENAME CONSTRAINT."""
    number = find_domain(ddl, names_of(node["object"]["List"]["items"])).id
    ddl.add(lambda catalog: rename_domain_check(catalog, catalog.domain(number), node["subname"], node["newname"]))


def find_domain(ddl: DdlContext, path: list[str]) -> Domain:
    """Raises UndefinedSchema or UndefinedObject if the path names none."""
    domain = ddl.names.catalog.find_domain(ddl.names.path(ddl.names.schema_in(path)), path[-1])
    if domain is None:
        raise UndefinedObject(f'type "{".".join(path)}" does not exist')
    return domain
