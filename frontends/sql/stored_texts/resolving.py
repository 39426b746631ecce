"""A stored text for another search path: that of a dump, or any, when it is bound again."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.dependencies import parts as parts_of
from phantomdb.core.catalog.extensions import (
    EXTENSION_OF_TYPE,
    extension_used_by,
    extensions_with_function,
)
from phantomdb.core.catalog.objects import (
    CatalogObject,
    SchemaObject,
    StoredExpression,
    View,
)
from phantomdb.core.catalog.system.expressions import string_text
from phantomdb.core.catalog.system.lookup import catalog as current_catalog
from phantomdb.core.catalog.system.lookup import name_of, schema_prefix, with_schema
from phantomdb.core.functions.text.quoting import quote_ident
from phantomdb.core.plans import plan
from phantomdb.frontends.sql.binding.output_names import output_name
from phantomdb.frontends.sql.stored_texts.columns import has_changed_columns, with_old_columns
from phantomdb.frontends.sql.stored_texts.names import Edit, StoredText, bound_query, relation_edits
from phantomdb.frontends.sql.syntax.parse import Statement, location_of, names_of

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


_WITH_OWN_PRECEDENCE = ("+", "-", "*", "/", "^", "=", "<>", "<", "<=", ">", ">=")
_AFTER_TARGETS = {
    ",",
    "FROM",
    "WHERE",
    "GROUP",
    "HAVING",
    "WINDOW",
    "UNION",
    "INTERSECT",
    "EXCEPT",
    "ORDER",
    "LIMIT",
    "OFFSET",
    "FETCH",
}


def resolved(owner: CatalogObject, expression: str | None = None) -> str:
    """Returns the query of a view, or an expression of another object, for the catalog and search path of the
    statement."""
    assert isinstance(owner, SchemaObject)
    if expression is None and isinstance(owner, View):
        return _with_output_names(_resolved(owner, owner.text, owner.query), owner.column_names)
    holders = [part for part in parts_of(owner) if isinstance(part, StoredExpression) and part.text == expression]
    return _resolved(owner, f"SELECT {expression}", tuple(holders)).removeprefix("SELECT ")


def _resolved(owner: SchemaObject, written: str, tree: object) -> str:
    text = StoredText(current_catalog(), owner, written)
    if has_changed_columns(text, tree):
        text = StoredText(text.catalog, owner, qualified(text.catalog, owner, written, tree))
    return _with_names(text, name_of)


def qualified(catalog: Catalog, owner: SchemaObject, written: str, tree: object, now: Catalog | None = None) -> str:
    """Returns a query with the schemas of all that it names, and with the meaning of `tree`, the plan that it was bound
    to. `now`: a later catalog that it is to be bound in."""
    named = _with_names(StoredText(catalog, owner, written), _whole_name)
    return with_old_columns(StoredText(catalog, owner, named), tree, now or catalog)


def qualified_expression(catalog: Catalog, table: int, expression: str) -> str:
    """Returns an expression of a table with the schemas of all that it names, for binding under any search path."""
    text = StoredText(catalog, catalog.table(table), f"SELECT {expression}")
    text.used = set(map(plan.called_routine, parts_of(text.owner)))
    return _with_names(text, _whole_name).removeprefix("SELECT ")


def _whole_name(catalog: Catalog, item: SchemaObject) -> str:
    return with_schema(catalog, item.schema, item.name)


def _with_names(text: StoredText, spell: Callable[[Catalog, SchemaObject], str]) -> str:
    """Returns the text with the names that `spell` gives. A table keeps its schema if WITH has a query of its name."""
    catalog = text.catalog
    edits = [(*span, spell(catalog, item)) for span, item in text.others() if not text.is_left_to_arguments(item)]
    edits += [(*span, string_text(spell(catalog, item))) for span, item in text.quoted()]
    of_users = {start for start, _, _ in edits}
    edits += [edit for edit in _extension_edits(text) if edit[0] not in of_users]
    common = {node["CommonTableExpr"]["ctename"] for node in text.nodes if "CommonTableExpr" in node}
    for node, span, item in text.relations():
        edits += relation_edits(text, node, span, (_whole_name if item.name in common else spell)(catalog, item), False)
    return text.statement.with_replaced(set(edits))


def _extension_edits(text: StoredText) -> Iterator[Edit]:
    """Gives the functions, types and operators of extensions the schemas that these are in now."""
    catalog = text.catalog
    calls = [part for part in parts_of(text.owner) if isinstance(part, plan.AnyCall)]
    used = {call.name: extension for call in calls if (extension := extension_used_by(call))}
    named: list[tuple[pg.FuncCall | pg.TypeName, list[str], Mapping[str, str]]] = [
        *[(call, names_of(call["funcname"]), used) for call in text.calls],
        *[(type_name, names_of(type_name["names"]), EXTENSION_OF_TYPE) for type_name in text.types],
    ]
    for node, path, extensions in named:
        is_own = bool(extensions_with_function(path[-1])) or extensions is not used
        if path[-1] in extensions and is_own:
            yield (
                *text.span(node["location"], len(path)),
                schema_prefix(catalog, extensions[path[-1]]) + quote_ident(path[-1]),
            )
        elif path[-1] in (*used, "gen_random_uuid") and path[:-1] not in ([], ["pg_catalog"]):
            yield *text.span(node["location"], len(path)), quote_ident(path[-1])  # the arguments choose the overload
    # OPERATOR() has its own precedence, so it is only written where it cannot change the meaning of the text.
    built_in = {call.name for call in calls if not extension_used_by(call)}
    for operation in (node["A_Expr"] for node in text.nodes if "A_Expr" in node):
        *schema, operator = names_of(operation["name"])
        if operation["kind"] != "AEXPR_OP" or operator not in used or operator in (*built_in, *_WITH_OWN_PRECEDENCE):
            continue
        start, prefix = operation["location"], schema_prefix(catalog, used[operator])
        last = bisect_left(text.starts, start) + (5 if schema else 0)  # the tokens of OPERATOR(schema.%)
        stop = text.statement.tokens[last][2]
        if (prefix or schema) and (start, stop) not in dict(text.operators()):
            yield start, stop, f" OPERATOR({prefix}{operator}) " if prefix else operator


def _with_output_names(written: str, names: Sequence[str]) -> str:
    """Returns the query of a view with the names of the view's columns, which may be others than its own."""
    statement = Statement(written)
    select = statement.node["SelectStmt"]
    while "larg" in select:
        select = select["larg"]
    targets = [item["ResTarget"] for item in select.get("targetList", ())]
    if len(targets) == len(names) and not any(
        "A_Star" in ref["fields"][-1] for target in targets for ref in [target["val"].get("ColumnRef")] if ref
    ):
        return statement.with_replaced(
            (*_place_of_name(statement, target), f" AS {quote_ident(name)}")
            for target, name in zip(targets, names, strict=True)
            if target.get("name", output_name(target["val"])) != name
        )
    if targets and (query := bound_query(current_catalog(), written)) and query.names == tuple(names):
        return written
    listed = ", ".join(map(quote_ident, names))
    return f"SELECT {listed} FROM ({written}) AS query({listed})"


def _place_of_name(statement: Statement, target: pg.ResTarget) -> tuple[int, int]:
    """Returns where the name of an item of a SELECT list stands, or would stand."""
    tokens, depth = statement.tokens, 0
    last = bisect_left([start for _, start, _ in tokens], location_of(target) or 0)
    for last in range(last, len(tokens) + 1):  # noqa: B020
        word = tokens[last][0].upper() if last < len(tokens) else ")"
        depth += (word in ("(", "[")) - (word in (")", "]"))
        if depth < 0 or (
            depth == 0
            and word in _AFTER_TARGETS
            and tokens[last - 1][0].upper() not in ("DISTINCT", "WITHIN", "AS", ".")
        ):
            break
    first = last if "name" not in target else last - 1 - (tokens[last - 2][0].upper() == "AS")
    return tokens[first - 1][2], tokens[last - 1][2]
