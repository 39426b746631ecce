"""A user's function of a row, written like one of its fields: `person.full_name` is `full_name(person)`.

A field of that name comes first. A definition is stored with the ordinary call, in which a dump or a RENAME can give
the function a schema or another name.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.frontends.sql.binding.binders import BaseExpressionBinder
from phantomdb.frontends.sql.binding.rows import RowBinder
from phantomdb.frontends.sql.routines.calls import bind_function, require_execute
from phantomdb.frontends.sql.routines.overloads import fitting, functions_named, with_arguments
from phantomdb.frontends.sql.syntax.parse import text_of
from phantomdb.query.errors import AmbiguousFunction
from phantomdb.query.plans import plan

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
        row = binder.builder.row(own.type, parts.fields, parts.is_null)
    return _call(binder, body, row, name, position)


def of_row(binder: BaseExpressionBinder, row: plan.Expression, step: pg.Node) -> plan.Expression | None:
    """Binds (row).function, as of_relation() does."""
    return _call(binder, step, row, text_of(step), None)


def _call(
    binder: BaseExpressionBinder, node: object, row: plan.Expression, name: str, position: int | None
) -> plan.Expression | None:
    named = functions_named(binder.queries.names, [name])
    best = fitting(binder, [item for item in named if not (item.is_procedure or item.aggregate)], [row], [""], False)
    if not best:
        return None
    if len(best) > 1:
        raise AmbiguousFunction(f"function {name}({row.type}) is not unique", position=position)
    require_execute(binder, best[0].function)
    binder.queries.note_object(node, best[0].function)
    binder.queries.calls_routines = True
    return bind_function(binder, with_arguments(binder, best[0], [row], position), position)
