"""Resolves the body of a routine that is written as BEGIN ATOMIC ... END, or as RETURN."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.binding.queries import QueryBinder
from phantomdb.frontends.sql.definitions.nodes import Written
from phantomdb.frontends.sql.resolving.printer import body_text, path_of
from phantomdb.frontends.sql.resolving.resolver import Resolver
from phantomdb.frontends.sql.routines.inlining import inside
from phantomdb.frontends.sql.syntax.parse import change_in, split
from phantomdb.query.catalog.dependencies import parts
from phantomdb.query.catalog.objects import TEMPORARY_SCHEMA, Function
from phantomdb.query.catalog.resolved import Expansion, ObjectName, Piece
from phantomdb.query.catalog.signatures import signature_of
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.plans.builder import Builder

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def with_body_resolved(names: Names, function: Function, *, is_return: bool) -> Function:
    """Returns the routine with a body that means the same for every caller. Raises all that binding raises."""
    queries, signature = QueryBinder(Builder(), names, may_have_effects=True), signature_of(function, names.catalog)
    pieces: list[str | Piece] = []
    statements = split(function.text)
    with queries.noting() as meanings:
        resolver = Resolver(names, meanings, routine=function)
        for statement in statements:
            with inside(queries, function, list(map(queries.builder.column, signature.arguments)), statement):
                names.routine = None  # its names are those of its author's statement, as in a view
                node = statement.node
                tree = queries.bind(node) if "SelectStmt" in node else queries.change(node)
            if statement is statements[-1]:
                for column, (_, type_) in zip(getattr(tree, "columns", ()), signature.columns(""), strict=False):
                    if column.id in queries.untyped and function.result.name not in ("void", "record"):
                        queries.builder.cast(queries.untyped[column.id], type_)  # which gives the constant its value
            written = Written(node, statement)
            if is_return:
                written = Written(node["SelectStmt"]["targetList"][0]["ResTarget"]["val"], statement, len("SELECT "))
            own = resolver.pieces(written)
            pieces += [";\n", *(_with_open_star(function, node, own) if statement is statements[-1] else own)]
    resolved = replace(resolver.result(pieces[1:]), is_return=is_return)
    schemas = {part.path[0] for part in parts(resolved) if isinstance(part, ObjectName)}
    if TEMPORARY_SCHEMA in schemas - {path_of(names.catalog, function)[0]}:
        raise FeatureNotSupported("it names a temporary object")
    function = replace(function, resolved=resolved)
    return replace(function, text=body_text(names.catalog, function))


def _with_open_star(function: Function, node: pg.Node, pieces: Sequence[str | Piece]) -> Sequence[str | Piece]:
    """Leaves the `*` as it is that gives a result of a named row type, so that both get a new column. In PostgreSQL
    such a function fails after ADD COLUMN, but it did not in 0.3.0."""
    items = (
        change.get("returningList", [])
        if (change := change_in(node))
        else node.get("SelectStmt", {}).get("targetList", [])
    )
    stars = [piece for piece in pieces if isinstance(piece, Expansion) and piece.written == "*"]
    fields = [item["ResTarget"]["val"].get("ColumnRef", {}).get("fields") for item in items]
    if (row := function.result.composite) is None or not row.id or fields != [[{"A_Star": {}}]] or len(stars) != 1:
        return pieces
    return ["*" if piece is stars[0] else piece for piece in pieces]
