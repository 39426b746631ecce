"""Resolves the body of a routine that is written as BEGIN ATOMIC ... END, or as RETURN."""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.core.catalog.dependencies import parts
from phantomdb.core.catalog.objects import TEMPORARY_SCHEMA, Function
from phantomdb.core.catalog.resolved import ObjectName, Piece
from phantomdb.core.catalog.resolved.printer import body_text, path_of
from phantomdb.core.catalog.signatures import signature_of
from phantomdb.core.errors.statements import FeatureNotSupported
from phantomdb.core.plans.builder import Builder
from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.binding.queries import QueryBinder
from phantomdb.frontends.sql.definitions.nodes import Written
from phantomdb.frontends.sql.resolving.resolver import Resolver
from phantomdb.frontends.sql.routines.inlining import inside
from phantomdb.frontends.sql.syntax.parse import split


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
            pieces += [";\n", *resolver.pieces(written)]
    resolved = replace(resolver.result(pieces[1:]), is_return=is_return)
    schemas = {part.path[0] for part in parts(resolved) if isinstance(part, ObjectName)}
    if TEMPORARY_SCHEMA in schemas - {path_of(names.catalog, function)[0]}:
        raise FeatureNotSupported("it names a temporary object")
    function = replace(function, resolved=resolved)
    return replace(function, text=body_text(names.catalog, function))
