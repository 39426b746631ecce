"""Which objects of the catalog a stored text names, and where it does."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from typing import TYPE_CHECKING

from phantomdb.core import context
from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.dependencies import parts as parts_of
from phantomdb.core.catalog.extensions import (
    ALWAYS_THERE,
    extensions_with_function,
)
from phantomdb.core.catalog.kinds import TYPE_CLASSES
from phantomdb.core.catalog.kinds.dependencies import mentions
from phantomdb.core.catalog.objects import (
    Function,
    Operator,
    SchemaObject,
    View,
)
from phantomdb.core.catalog.system import lookup
from phantomdb.core.errors.statements import QueryError
from phantomdb.core.functions.registry import overloads
from phantomdb.core.functions.text.quoting import parse_ident, quote_ident
from phantomdb.core.plans import plan
from phantomdb.core.types import Collation, UserRange
from phantomdb.frontends.sql.binding.datatypes import is_built_in
from phantomdb.frontends.sql.binding.scope import Stars
from phantomdb.frontends.sql.definitions.named_relations import relation_constants
from phantomdb.frontends.sql.syntax.parse import Statement, names_of, nodes_in, path_in

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


Edit = tuple[int, int, str]  # start, stop, new text


def _is_built_in(function: str) -> bool:
    """Returns whether the name means a built-in function even where a user's function has it."""
    owners = extensions_with_function(function)
    return not ALWAYS_THERE.isdisjoint(owners) if owners else bool(overloads(function))


def _with_room_for_aliases(statement: Statement) -> Statement:
    """Spells TABLE name as a SELECT, and ONLY (name) without its parentheses."""
    tokens, edits = statement.tokens, list[Edit]()
    words = [word.upper() for word, _, _ in tokens]
    if "TABLE" not in words and "ONLY" not in words:
        return statement
    starts = [start for _, start, _ in tokens]
    for relation in (node["RangeVar"] for node in nodes_in(statement.node) if "RangeVar" in node):
        before = bisect_left(starts, relation["location"]) - 1
        if words[before - 1 : before + 1] == ["ONLY", "("]:
            edits += [(*tokens[at][1:], " ") for at in (before, words.index(")", before))]
            before -= 1
        before -= words[before] == "ONLY"
        if words[before] == "TABLE":
            edits.append((*tokens[before][1:], "SELECT * FROM"))
    return Statement(statement.with_replaced(edits))


def _of_common_tables(nodes: Sequence[pg.Node]) -> Iterator[int]:
    """Yields the locations of the names that mean a query of WITH. Without RECURSIVE, that query and those before it
    do not see its name: WITH orders AS (SELECT * FROM orders) reads a table."""

    def locations(tree: object, name: str) -> set[int]:
        relations = [node["RangeVar"] for node in nodes_in(tree) if "RangeVar" in node]
        return {relation["location"] for relation in relations if list(path_in(relation)) == [name]}

    selects = [node["SelectStmt"] for node in nodes if "SelectStmt" in node]
    while selects:
        select = selects.pop()
        selects += [select["larg"], select["rarg"]] if "larg" in select else []
        clause = select.get("withClause", {})
        for count, node in enumerate(clause.get("ctes", ()), 1):
            name = node["CommonTableExpr"]["ctename"]
            yield from locations(select, name) - locations(
                [] if "recursive" in clause else clause["ctes"][:count], name
            )


def with_schemas_of(written: str, relations: Mapping[str, str]) -> str:
    """Returns a query in which the relations with these names, if they stand alone, have these schemas."""
    statement = Statement(written)
    nodes = list(nodes_in(statement.node))
    common = set(_of_common_tables(nodes))
    return statement.with_replaced(
        (one["location"], one["location"], f"{quote_ident(relations[one['relname']])}.")
        for one in (node["RangeVar"] for node in nodes if "RangeVar" in node)
        if one["relname"] in relations and "schemaname" not in one and one["location"] not in common
    )


class StoredText:
    """A text of `owner`, and the objects of the catalog that its names mean."""

    def __init__(self, catalog: Catalog, owner: SchemaObject, text: str) -> None:
        self.catalog, self.owner, self.statement = catalog, owner, _with_room_for_aliases(Statement(text))
        self.starts = [start for _, start, _ in self.statement.tokens]
        self.nodes = nodes = list(nodes_in(self.statement.node))
        self.tables = [node["RangeVar"] for node in nodes if "RangeVar" in node]
        self.columns = [node["ColumnRef"] for node in nodes if "ColumnRef" in node]
        self.calls = [node["FuncCall"] for node in nodes if "FuncCall" in node]
        self.casts = [node["TypeCast"] for node in nodes if "TypeCast" in node]
        self.types = [cast["typeName"] for cast in self.casts]
        self.types += [node["ColumnDef"]["typeName"] for node in nodes if "ColumnDef" in node]
        own = catalog.schema_by_id(owner.schema)
        likely = [own.name, *context.current().search_path, "public"]
        self.schemas = sorted(catalog.schemas(own.database), key=lambda item: [*likely, item.name].index(item.name))
        self.used = (
            set(owner.depends_on) | set(map(plan.called_routine, parts_of(owner.query)))
            if isinstance(owner, View)
            else None
        )

    def span(self, location: int, count: int) -> tuple[int, int]:
        """Returns (start, stop) of a name with `count` parts."""
        return location, self.statement.tokens[bisect_left(self.starts, location) + 2 * count - 2][2]

    def _schemas(self, path: Sequence[str]) -> list[int]:
        """The schemas that a name may be in. The first are those where the owner uses an object of that name."""
        found = [schema.id for schema in self.schemas if len(path) == 1 or schema.name == path[-2]]
        return sorted(found, key=lambda schema: (schema, path[-1]) not in self._mentioned)

    @cached_property
    def _mentioned(self) -> set[tuple[int, str]]:
        stored = self.catalog.get(self.owner.id)
        numbers = mentions(self.catalog, [stored])[0] - {self.owner.id} if stored else ()
        return {(item.schema, item.name) for item in map(self.catalog.get, numbers) if isinstance(item, SchemaObject)}

    def _relation(self, path: Sequence[str]) -> SchemaObject | None:
        found = [item for schema in self._schemas(path) if (item := self.catalog.find([schema], path[-1]))]
        return next((item for item in found if self.used is None or item.id in self.used), next(iter(found), None))

    def relations(self) -> Iterator[tuple[pg.RangeVar, tuple[int, int], SchemaObject]]:
        common = set(_of_common_tables(self.nodes))
        for node in self.tables:
            path = path_in(node)
            if node["location"] not in common and (item := self._relation(path)) is not None:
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

    def is_left_to_arguments(self, item: SchemaObject) -> bool:
        """Whether this is a function on the search path whose name the text may also use for one that is built in, or
        in another schema. Such calls must stay as they were written."""
        if not isinstance(item, Function) or item.schema not in lookup.path(self.catalog):
            return False
        return _is_built_in(item.name) or sum(name == item.name for _, name in self._mentioned) > 1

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
        for location, name in relation_constants(self.statement):
            with suppress(QueryError):
                if item := self._relation(parse_ident(name)):
                    yield self.span(location, 1), item

    def qualifiers(self, relation: pg.RangeVar, name: str) -> Iterator[Edit]:
        """Puts `name` in the place of schema.table, where a column is written with both."""
        item = self._relation(path_in(relation))
        for node in self.columns:
            if len(path := names_of(node["fields"])[:-1]) > 1 and self._relation(path) is item:
                yield *self.span(node["location"], len(path)), name

    def alias_for(self, relation: pg.RangeVar) -> str:
        """Returns the name by which the text knows a relation. If only their schemas tell two apart, it includes
        that."""
        name = relation["relname"]
        schemas = {
            other.get("schemaname") for other in self.tables if other["relname"] == name and "alias" not in other
        }
        is_used_alone = any(names_of(node["fields"])[0] == name for node in self.columns)
        return name if len(schemas) < 2 or is_used_alone else f"{relation.get('schemaname', '')}_{name}"


def relation_edits(
    text: StoredText,
    node: pg.RangeVar,
    span: tuple[int, int],
    name: str,
    needs_alias: bool,
    columns: Sequence[str] = (),
) -> Iterator[Edit]:
    """Puts `name` in the place of a relation, which the rest of the text goes on calling as before."""
    listed = f"({', '.join(map(quote_ident, columns))})" if columns else ""
    if "alias" not in node:
        alias = quote_ident(text.alias_for(node)) if needs_alias or columns else ""
        yield *span, f"{name} {alias}{listed}".rstrip()
        if alias or name != quote_ident(node["relname"]):
            yield from text.qualifiers(node, alias or name)
        return
    yield *span, name
    if columns:
        after = text.statement.tokens[bisect_left(text.starts, span[1]) :]
        start = stop = after[after[0][0].upper() == "AS"][2]
        if "colnames" in node["alias"]:
            stop = next(end for word, _, end in after if word == ")")
        yield start, stop, listed


def bound_query(catalog: Catalog, written: str, stars: Stars | None = None) -> plan.Query | None:
    """Returns the plan of a query under the statement's search path, or None if it has an error. Fills `stars`."""
    from phantomdb.core.plans.builder import Builder
    from phantomdb.frontends.sql.binding.names import Names
    from phantomdb.frontends.sql.binding.queries import QueryBinder

    now = context.current()
    try:
        statement = Statement(written)
        queries = QueryBinder(Builder(), Names(catalog, now.database, now.search_path), statement.as_of)
        queries.stars, queries.asks_system_columns = stars, "tableoid" in written.lower()
        return queries.bind(statement.node)
    except QueryError:
        return None
