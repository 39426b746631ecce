"""A user's function of a row, written like one of its fields: `person.full_name` is `full_name(person)`.

A field of that name comes first. A definition is stored with the ordinary call, in which a dump or a RENAME can give
the function a schema or another name.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.core.errors.statements import AmbiguousFunction, FeatureNotSupported
from phantomdb.core.functions.text.quoting import quote_ident
from phantomdb.core.plans import plan
from phantomdb.core.values import composed
from phantomdb.frontends.sql.binding.binders import BaseExpressionBinder
from phantomdb.frontends.sql.binding.rows import RowBinder
from phantomdb.frontends.sql.definitions.rewording import Reworded, stored_statement
from phantomdb.frontends.sql.routines.calls import bind_function, require_execute
from phantomdb.frontends.sql.routines.overloads import fitting, functions_named, with_arguments
from phantomdb.frontends.sql.syntax.parse import Statement, nodes_in, part, text_of

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def of_relation(binder: BaseExpressionBinder, body: pg.ColumnRef, path: list[str]) -> plan.Expression | None:
    """Binds [schema.]relation.function. Returns None if no function of that name takes the row."""
    *qualifiers, name = path
    position = body.get("location", 0)
    if len(qualifiers) not in (1, 2) or not functions_named(binder.queries.names, [name]):
        return None
    if (relation := binder.scope.relation(qualifiers[-1], "".join(qualifiers[:-1]), position)) is None:
        return None
    row = RowBinder(binder).of_relation(relation)
    if relation.view is not None and (own := binder.queries.names.catalog.composite(relation.view)) is not None:
        parts = binder.builder.parts(row)  # without the view's type, it would fit the functions of other relations
        row = binder.builder.row(composed(own), parts.fields, parts.is_null)
    call = _call(binder, row, name, position)
    if call is not None and (statement := _definition_with(body)) is not None:
        stop = [stop for _, start, stop in statement.tokens if start >= position][2 * len(body["fields"]) - 2]
        spelled = f"{quote_ident(name)}({'.'.join(map(quote_ident, qualifiers))}.*)"
        raise Reworded(statement, Statement(statement.with_replaced([(position, stop, spelled)]), statement.start))
    return call


def of_row(binder: BaseExpressionBinder, row: plan.Expression, step: pg.Node) -> plan.Expression | None:
    """Binds (row).function, as of_relation() does. Raises FeatureNotSupported in a definition, since the syntax tree
    does not tell where this form stands in the text."""
    call = _call(binder, row, name := text_of(step), None)
    if call is not None and _definition_with(step["String"]) is not None:
        raise FeatureNotSupported(f"in a definition, write (row).{name} as {name}(row)")
    return call


def _call(
    binder: BaseExpressionBinder, row: plan.Expression, name: str, position: int | None
) -> plan.Expression | None:
    named = functions_named(binder.queries.names, [name])
    best = fitting(binder, [item for item in named if not (item.is_procedure or item.aggregate)], [row], [""], False)
    if not best:
        return None
    if len(best) > 1:
        raise AmbiguousFunction(f"function {name}({row.type}) is not unique", position=position)
    require_execute(binder, best[0].function)
    binder.queries.calls_routines = True
    return bind_function(binder, with_arguments(binder, best[0], [row], position), position)


def _definition_with(body: object) -> Statement | None:
    """Returns the running definition if the node is part of its text, and not of the body of a function."""
    statement = stored_statement.get()
    is_inside = statement is not None and any(part(node)[1] is body for node in nodes_in(statement.node))
    return statement if is_inside else None
