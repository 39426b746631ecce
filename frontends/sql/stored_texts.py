"""The text of a view or a stored expression, with the names that hold now.

A view stores its query twice: as a plan over ids, and as it was written. The text has to follow when what it names is
renamed, and needs schemas when it is shown under another search path, as in a dump. Columns that have changed since are
made up for in FROM, which leaves the rest of the text as it is:

    SELECT a FROM t     after RENAME a TO b     SELECT a FROM public.t t(a)
    SELECT * FROM t     after ADD COLUMN c      SELECT a, b FROM public.t
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.core import context
from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.dependencies import parts as parts_of
from phantomdb.core.catalog.extensions import (
    ALWAYS_THERE,
    EXTENSION_OF_TYPE,
    extension_used_by,
    extensions_with_function,
)
from phantomdb.core.catalog.kinds import TYPE_CLASSES
from phantomdb.core.catalog.objects import CatalogObject, Operator, SchemaObject, StoredExpression, Table, View
from phantomdb.core.catalog.system.expressions import string_text
from phantomdb.core.catalog.system.lookup import catalog as current_catalog
from phantomdb.core.catalog.system.lookup import name_of, operator_text, schema_prefix, with_schema
from phantomdb.core.errors.statements import QueryError
from phantomdb.core.functions.registry import overloads
from phantomdb.core.functions.text.quoting import parse_ident, quote_ident
from phantomdb.core.plans import plan
from phantomdb.core.types import Collation, UserRange
from phantomdb.frontends.sql.binding.datatypes import is_built_in
from phantomdb.frontends.sql.binding.output_names import output_name
from phantomdb.frontends.sql.syntax.parse import Statement, location_of, names_of, nodes_in, path_in

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_Edit = tuple[int, int, str]  # start, stop, new text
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


def _is_built_in(function: str) -> bool:
    """Returns whether the name means a built-in function even where a user's function has it."""
    owners = extensions_with_function(function)
    return not ALWAYS_THERE.isdisjoint(owners) if owners else bool(overloads(function))


class _Text:
    """A text of `owner`, and the objects of the catalog that its names mean."""

    def __init__(self, catalog: Catalog, owner: SchemaObject, text: str) -> None:
        self.catalog, self.owner, self.statement = catalog, owner, Statement(text)
        self.starts = [start for _, start, _ in self.statement.tokens]
        self.nodes = nodes = list(nodes_in(self.statement.node))
        self.tables = [node["RangeVar"] for node in nodes if "RangeVar" in node]
        self.columns = [node["ColumnRef"] for node in nodes if "ColumnRef" in node]
        self.calls = [node["FuncCall"] for node in nodes if "FuncCall" in node]
        self.casts = [node["TypeCast"] for node in nodes if "TypeCast" in node]
        self.types = [cast["typeName"] for cast in self.casts]
        self.types += [node["ColumnDef"]["typeName"] for node in nodes if "ColumnDef" in node]
        own = catalog.schema_by_id(owner.schema)
        self.schemas = sorted(catalog.schemas(own.database), key=lambda item: (item != own, item.name != "public"))
        self.used = (
            set(owner.depends_on) | set(map(plan.called_routine, parts_of(owner.query)))
            if isinstance(owner, View)
            else None
        )

    def span(self, location: int, count: int) -> tuple[int, int]:
        """Returns (start, stop) of a name with `count` parts."""
        return location, self.statement.tokens[bisect_left(self.starts, location) + 2 * count - 2][2]

    def _schemas(self, path: Sequence[str]) -> list[int]:
        return [schema.id for schema in self.schemas if len(path) == 1 or schema.name == path[-2]]

    def _relation(self, path: Sequence[str]) -> SchemaObject | None:
        found = [item for schema in self._schemas(path) if (item := self.catalog.find([schema], path[-1]))]
        return next((item for item in found if self.used is None or item.id in self.used), next(iter(found), None))

    def relations(self) -> Iterator[tuple[pg.RangeVar, tuple[int, int], SchemaObject]]:
        common = {node["CommonTableExpr"]["ctename"] for node in self.nodes if "CommonTableExpr" in node}
        for node in self.tables:
            path = path_in(node)
            if (path[1:] or path[0] not in common) and (item := self._relation(path)) is not None:
                yield node, self.span(node["location"], len(path)), item

    def others(self) -> Iterator[tuple[tuple[int, int], SchemaObject]]:
        """Yields the types, collations and functions that the text names, each with its span."""
        catalog = self.catalog
        for type_name in self.types:
            path = names_of(type_name["names"])
            where = [] if is_built_in(type_name) else self._schemas(path)
            if item := catalog.find_object(TYPE_CLASSES, where, path[-1]) or catalog.find_composite(where, path[-1]):
                yield self.span(type_name["location"], len(path)), item
        for clause in (node["CollateClause"] for node in self.nodes if "CollateClause" in node):
            path = names_of(clause["collname"])
            if collation := catalog.find_object((Collation,), self._schemas(path), path[-1]):
                _, start, _ = self.statement.tokens[bisect_left(self.starts, clause["location"]) + 1]  # after COLLATE
                yield self.span(start, len(path)), collation
        for node in self.calls:
            path = names_of(node["funcname"])
            found = (function for schema in self._schemas(path) for function in catalog.functions(schema, path[-1]))
            called = [
                item
                for item in found
                if (item.id in self.used if self.used else not _is_built_in(item.name)) or not item.language
            ]
            if called:
                yield self.span(node["location"], len(path)), called[0]
            elif item := catalog.find_object((UserRange,), self._schemas(path), path[-1]):  # its constructor
                yield self.span(node["location"], len(path)), item

    def operators(self) -> Iterator[tuple[tuple[int, int], Operator]]:
        """Yields an operator of a user for each OPERATOR(schema.name) that may mean one."""
        uses = [(use["name"], use["location"]) for node in self.nodes if (use := node.get("A_Expr"))]
        uses += [(link.get("operName", []), link["location"]) for node in self.nodes if (link := node.get("SubLink"))]
        for name, start in uses:
            for schema in self._schemas(path) if len(path := names_of(name)) > 1 else ():
                stop = next(stop for word, _, stop in self.statement.tokens if stop > start and word == ")")
                yield from (((start, stop), item) for item in self.catalog.operators(schema, path[-1])[:1])

    def quoted(self) -> Iterator[tuple[tuple[int, int], SchemaObject]]:
        """Relations in constants: 'item'::regclass, nextval('item_id_seq')."""
        constants = [cast["arg"] for cast in self.casts if names_of(cast["typeName"]["names"])[-1] == "regclass"]
        constants += [
            call["args"][0]
            for call in self.calls
            if names_of(call["funcname"])[-1] in ("nextval", "currval") and "args" in call
        ]
        for constant in (node.get("A_Const", {}) for node in constants):
            with suppress(QueryError):
                if "sval" in constant and (item := self._relation(parse_ident(constant["sval"].get("sval", "")))):
                    yield self.span(constant["location"], 1), item

    def qualifiers(self, relation: pg.RangeVar, alias: str) -> Iterator[_Edit]:
        """Takes the schema from columns that are written schema.table.column."""
        for node in self.columns:
            if names_of(node["fields"])[-3:-1] == [relation.get("schemaname", self.owner_schema), relation["relname"]]:
                yield *self.span(node["location"], len(node["fields"]) - 1), quote_ident(alias)

    @property
    def owner_schema(self) -> str:
        return self.schemas[0].name


def _relation_edits(
    text: _Text, node: pg.RangeVar, span: tuple[int, int], name: str, needs_alias: bool, columns: Sequence[str] = ()
) -> Iterator[_Edit]:
    """Puts `name` in the place of a relation, which the rest of the text goes on calling as before."""
    listed = f"({', '.join(map(quote_ident, columns))})" if columns else ""
    word, start, stop = text.statement.tokens[bisect_left(text.starts, span[0]) - 1]
    if word.upper() == "TABLE" and (needs_alias or columns):  # which takes no alias
        yield start, stop, "SELECT * FROM"
    if "alias" not in node:
        yield *span, name + f" {quote_ident(node['relname'])}{listed}" * (needs_alias or bool(columns))
        yield from text.qualifiers(node, node["relname"])
        return
    yield *span, name
    if columns and "colnames" not in node["alias"]:
        after = text.statement.tokens[bisect_left(text.starts, span[1]) :]
        stop = after[after[0][0].upper() == "AS"][2]
        yield stop, stop, listed


# -------------------------------------------------------------------- when a text is shown


def resolved(owner: CatalogObject, expression: str | None = None) -> str:
    """Returns the query of a view, or an expression of another object, for the catalog and search path of the
    statement."""
    assert isinstance(owner, SchemaObject)
    if expression is not None or not isinstance(owner, View):
        return _resolved(current_catalog(), owner, f"SELECT {expression}").removeprefix("SELECT ")
    return _with_output_names(_resolved(current_catalog(), owner, owner.text), owner.column_names)


def qualified_expression(catalog: Catalog, table: int, expression: str) -> str:
    """Returns an expression of a table with the schemas of all that it names, for binding under any search path."""
    text = _Text(catalog, catalog.table(table), f"SELECT {expression}")
    text.used = set(map(plan.called_routine, parts_of(text.owner)))
    edits = [(*span, with_schema(catalog, item.schema, item.name)) for span, item in text.others()]
    of_users = {start for start, _, _ in edits}
    edits += [edit for edit in _extension_edits(text) if edit[0] not in of_users]
    return text.statement.with_replaced(set(edits)).removeprefix("SELECT ")


def _resolved(catalog: Catalog, owner: SchemaObject, written: str) -> str:
    text = _Text(catalog, owner, written)
    edits = [(*span, name_of(catalog, item)) for span, item in text.others()]
    edits += [(*span, string_text(name_of(catalog, item))) for span, item in text.quoted()]
    of_users = {start for start, _, _ in edits}
    edits += [edit for edit in _extension_edits(text) if edit[0] not in of_users]
    for node, span, item in text.relations():
        edits += _with_old_columns(text, node, span, item)
    return text.statement.with_replaced(set(edits))


def _extension_edits(text: _Text) -> Iterator[_Edit]:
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


def _with_old_columns(text: _Text, node: pg.RangeVar, span: tuple[int, int], item: SchemaObject) -> Iterator[_Edit]:
    name = name_of(text.catalog, item)
    scans = (part for part in parts_of(text.owner) if isinstance(part, plan.Scan) and part.table == item.id)
    if not isinstance(item, Table) or item.is_flexible or (scan := next(scans, None)) is None:
        yield from _relation_edits(text, node, span, name, False)
        return
    old = {part.source: part.column.name for part in scan.columns}
    added = [column for column in item.columns if column.id not in old]
    stars = [ref for ref in text.columns if "A_Star" in ref["fields"][-1]]
    kept = [column for column in item.columns if column.id in old]
    if added and stars and len(text.tables) == 1 == sum("SelectStmt" in node for node in text.nodes):
        for star in stars:
            yield (
                *text.span(star["location"], len(star["fields"])),
                ", ".join(quote_ident(old[each.id]) for each in kept),
            )
    elif added and (stars or any("isNatural" in node.get("JoinExpr", ()) for node in text.nodes)):
        listed = ", ".join(f"{quote_ident(column.name)} AS {quote_ident(old[column.id])}" for column in kept)
        yield from _relation_edits(text, node, span, f"(SELECT {listed} FROM {name})", True)
        return
    words = {word.strip('"') if word.startswith('"') else word.lower() for word in text.statement.words()}
    shown = [old.get(column.id) or column.name + "_1" * (column.name in words) for column in item.columns]
    yield from _relation_edits(
        text, node, span, name, False, () if shown == [column.name for column in item.columns] else shown
    )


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
    if targets and _output_names(written) == tuple(names):
        return written
    return f"SELECT * FROM ({written}) AS query({', '.join(map(quote_ident, names))})"


def _output_names(written: str) -> tuple[str, ...]:
    from phantomdb.core.plans.builder import Builder
    from phantomdb.frontends.sql.binding.names import Names
    from phantomdb.frontends.sql.binding.queries import QueryBinder

    statement, now = Statement(written), context.current()
    try:
        return (
            QueryBinder(Builder(), Names(current_catalog(), now.database, now.search_path), statement.as_of)
            .bind(statement.node)
            .names
        )
    except QueryError:
        return ()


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


# -------------------------------------------------------------------- when a name changes


def with_new_names(before: Catalog, after: Catalog) -> Catalog:
    """Returns the catalog after RENAME or SET SCHEMA, in which the texts of views, policies and triggers have the
    new names of the objects."""

    def whole_name(catalog: Catalog, item: SchemaObject) -> str:
        now = catalog.get(item.id)
        return with_schema(catalog, now.schema, now.name) if isinstance(now, SchemaObject) else ""

    def renamed(owner: Table | View, written: str, sees_table: bool = False) -> str:
        if not any(name.lower() in written.lower() for name in changed):
            return written
        text = _Text(before, owner, written)
        edits = [(*span, whole_name(after, item)) for span, item in text.others() if item.name in changed]
        edits += [(*span, operator_text(after, item)) for span, item in text.operators()]
        relations = list(text.relations())
        edits += [
            edit
            for node, span, item in relations
            if item.name in changed
            for edit in _relation_edits(
                text, node, span, whole_name(after, item), after.objects[item.id].name != item.name
            )
        ]
        old = before.objects[owner.id].name
        if sees_table and all(node["relname"] != old or "alias" in node for node, _, _ in relations):
            edits += [
                (*text.span(node["location"], len(node["fields"]) - 1), quote_ident(owner.name))
                for node in text.columns
                if names_of(node["fields"])[-2:-1] == [old]
            ]
        return text.statement.with_replaced(set(edits))

    def condition(owner: Table, stored: StoredExpression | None, sees_table: bool = True) -> StoredExpression | None:
        return stored and replace(
            stored, text=renamed(owner, f"SELECT {stored.text}", sees_table).removeprefix("SELECT ")
        )

    touched = set(after.objects.differences(before.objects))
    changed = {
        item.name
        for item in before.objects.values()
        if isinstance(item, SchemaObject)
        and (item.id in touched or item.schema in touched)
        and whole_name(before, item) != whole_name(after, item)
    }
    for item in list(after.objects.values()) if changed else ():
        new = item
        if isinstance(item, View) and item.partition is None:
            new = replace(item, text=renamed(item, item.text))
        elif isinstance(item, Table) and item.materialized is not None:
            new = replace(
                item, materialized=replace(item.materialized, text=renamed(item.materialized, item.materialized.text))
            )
        elif isinstance(item, Table) and (item.policies or item.triggers):
            new = replace(
                item,
                triggers=tuple(
                    [replace(one, condition=condition(item, one.condition, sees_table=False)) for one in item.triggers]
                ),
                policies=tuple(
                    [
                        replace(policy, using=condition(item, policy.using), check=condition(item, policy.check))
                        for policy in item.policies
                    ]
                ),
            )
        if new is not item and new != item:
            after = after.with_object(new)
    return after
