"""The domains of a query's columns, for CREATE TABLE AS and views. A plan knows only their base types."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.binding.datatypes import domain_of, element_domain_of
from phantomdb.frontends.sql.system.origins import origins
from phantomdb.query.access.usages import type_usage
from phantomdb.query.catalog.objects import Column, Table
from phantomdb.query.types.user_oids import id_of

if TYPE_CHECKING:
    from phantomdb.frontends.sql.binding.names import Names
    from phantomdb.frontends.sql.syntax import pg_nodes as pg
    from phantomdb.query.catalog.rights import Rights
    from phantomdb.query.plans import plan


def columns_of_domains(names: Names, node: pg.Node, query: plan.Query) -> dict[int, Column]:
    """Returns the columns that have a domain, by their numbers from 1: stored ones, and casts in the SELECT list."""
    found = {
        number: column
        for number, (table, stored) in enumerate(origins(query), 1)
        if table and isinstance(source := names.catalog.get(id_of(table)), Table)
        for column in source.columns
        if column.id == stored
    }
    for number, value in _listed(node, len(query.columns)):
        if "TypeCast" in value:
            written = value["TypeCast"]["typeName"]
            own, of_elements = domain_of(written, names), element_domain_of(written, names)
            found[number] = Column(
                number,
                "",
                query.columns[number - 1].type,
                domain=own.id if own else None,
                element_domain=of_elements.id if of_elements else None,
            )
    return {number: column for number, column in found.items() if column.domain or column.element_domain}


def require_usage(names: Names, rights: Rights, node: pg.Node, query: plan.Query) -> None:
    """Raises InsufficientPrivilege unless the role has USAGE on the domains of the columns."""
    for column in columns_of_domains(names, node, query).values():
        rights.require("usage", type_usage(names.catalog, column.domain or column.element_domain or 0))


def _listed(node: pg.Node, width: int) -> Iterator[tuple[int, pg.Node]]:
    """Yields the expressions of a SELECT list with their numbers, except those between two stars."""
    values = [item["ResTarget"]["val"] for item in node.get("SelectStmt", {}).get("targetList", ())]
    stars = [position for position, value in enumerate(values) if _is_star(value)]
    for position, value in enumerate(values):
        if not stars or position < stars[0]:
            yield position + 1, value
        elif position > stars[-1]:
            yield width - len(values) + position + 1, value


def _is_star(value: pg.Node) -> bool:
    path = value.get("ColumnRef", {}).get("fields") or value.get("A_Indirection", {}).get("indirection", [])
    return any("A_Star" in step for step in path)
