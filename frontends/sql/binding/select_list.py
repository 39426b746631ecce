"""The items of a SELECT list or of RETURNING, and references to them by number or name."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.binders import BaseExpressionBinder
from phantomdb.frontends.sql.binding.datatypes import STANDARD_DOMAINS, name_of_type, type_of
from phantomdb.frontends.sql.binding.output_names import UNNAMED, output_name
from phantomdb.frontends.sql.binding.rows import RowBinder
from phantomdb.frontends.sql.binding.scope import NamedColumns
from phantomdb.frontends.sql.syntax.parse import names_of, part, text_of
from phantomdb.query.errors import AmbiguousColumn, InvalidColumnReference, SyntaxFailure, UndefinedTable
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import substitute
from phantomdb.query.values import Type, array
from phantomdb.query.values.coercion import unlimited

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


class Outputs(NamedTuple):
    """The expressions of a SELECT that are computed after its grouping and its windows."""

    values: tuple[plan.Expression, ...]
    order: tuple[plan.SortKey, ...]
    distinct_on: tuple[plan.Expression, ...]

    def substituted(self, change: Callable[[plan.Expression, bool], plan.Expression | None]) -> Outputs:
        """Returns the result of substitute() for each list."""
        return Outputs(*substitute((self.values, self.order, self.distinct_on), change))


def select_item(target: pg.Node, binder: BaseExpressionBinder) -> NamedColumns:
    """Binds an item of a SELECT list. `*` gives several columns."""
    columns = _columns(body := target["ResTarget"], binder)
    if (meanings := binder.queries.meanings) is not None:
        meanings.columns[body] = [name for name, _ in columns]
        meanings.scopes[part(body["val"])[1]] = binder.scope
    return columns


def _columns(body: pg.ResTarget, binder: BaseExpressionBinder) -> NamedColumns:
    node = body["val"]
    fields = node["ColumnRef"]["fields"] if "ColumnRef" in node else ()
    if (row := RowBinder(binder).starred(node)) is not None and row.type.composite is not None:
        return [
            (name, binder.builder.resolve_type(field))
            for name, field in zip(row.type.composite.names, binder.builder.parts(row).fields, strict=True)
        ]
    if not fields or "A_Star" not in fields[-1]:
        value = binder.bind(node)
        return [(body["name"] if "name" in body else _name_of(node, value), value)]
    position = node["ColumnRef"].get("location")
    binder.queries.names.fields.are_decisive = True
    if len(fields) == 1:
        if not binder.scope.relations:
            raise SyntaxFailure("SELECT * with no tables specified is not valid", position=position)
        return list(binder.scope.columns)
    path = names_of(fields[:-1])
    alias = path[-1]
    relation = binder.scope.relation(alias, binder.queries.names.schema_in(path, position), position)
    if relation is None:
        raise UndefinedTable(f'missing FROM-clause entry for table "{alias}"', position=position)
    return list(relation.columns)


def _name_of(node: pg.Node, value: plan.Expression) -> str:
    """The name of an item without AS. Only binding tells that of (SELECT * FROM ...)."""
    name = output_name(node)
    if (
        name == UNNAMED
        and isinstance(value, plan.Subquery)
        and value.kind is plan.SubqueryKind.SCALAR
        and "SubLink" in node
    ):
        return value.outputs[0].name or name
    return name


def output_type(target: pg.Node, value: plan.Expression, binder: BaseExpressionBinder) -> Type | None:
    """Returns the type of an item's column, or None if it is that of its value. A cast that only lifts a limit leaves
    no trace in the value, so that an index or a group of `name` also serves `name::text`."""
    return written_type(target["ResTarget"]["val"], value, binder)


def output_types(target: pg.Node, columns: NamedColumns, binder: BaseExpressionBinder) -> list[Type | None]:
    """Returns output_type() of each column of an item. Those of `*` have no cast."""
    return [output_type(target, columns[0][1], binder)] if len(columns) == 1 else [None] * len(columns)


def written_type(node: pg.Node, value: plan.Expression, binder: BaseExpressionBinder) -> Type | None:
    """Returns output_type() of any expression."""
    cast = node.get("TypeCast")
    if cast is None or (wider := unlimited(value.type)) == value.type:
        return None
    if name_of_type(cast["typeName"]) in STANDARD_DOMAINS:
        return None
    written = type_of(cast["typeName"], binder.queries.names, tests_elements=True).innermost
    return _named_like(wider, written.name) if unlimited(written) == written else None


def _named_like(type_: Type, name: str) -> Type:
    return replace(type_, name=name) if type_.element is None else array(_named_like(type_.element, name))


def referenced_item(node: pg.Node, items: NamedColumns, clause: str) -> plan.Expression | None:
    """Returns what ORDER BY 2 or ORDER BY alias means, or None for an expression over the input."""
    if (constant := node.get("A_Const")) is not None:
        position = constant.get("location")
        if "ival" not in constant:
            raise SyntaxFailure(f"non-integer constant in {clause}", position=position)
        number = constant["ival"].get("ival", 0)
        if not 1 <= number <= len(items):
            raise InvalidColumnReference(f"{clause} position {number} is not in select list", position=position)
        return items[number - 1][1]
    if (column := node.get("ColumnRef")) is not None and len(column["fields"]) == 1:
        name = text_of(column["fields"][0]) if "String" in column["fields"][0] else "*"
        values = [value for alias, value in items if alias == name]
        if values and any(value != values[0] for value in values[1:]):
            raise AmbiguousColumn(f'{clause} "{name}" is ambiguous', position=column.get("location"))
        return values[0] if values else None
    return None
