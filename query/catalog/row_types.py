"""Views that call a function whose result is a table's row type: they depend on the table's columns without reading it.

CREATE FUNCTION items() RETURNS SETOF item ...;  CREATE VIEW names AS SELECT name FROM items()
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from msgspec.structs import replace

from phantomdb.query.catalog.catalog import Catalog, changed_part
from phantomdb.query.catalog.kinds.dependencies import mentioning
from phantomdb.query.catalog.objects import Function, Table, View
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import columns_of, references, transform, walk
from phantomdb.query.values import row


def views_reading(catalog: Catalog, table: Table, column: int) -> list[View]:
    """The views that read the column from the rows of a function."""
    position = [other.id for other in table.columns].index(column)
    return [view for view, functions in _callers(catalog, table) if _reads(view.query, functions, table, position)]


def with_row_types_followed(before: Catalog, after: Catalog) -> Catalog:
    """Returns `after`, in which the calls of such functions have the columns that their tables have now. Raises
    FeatureNotSupported if a column that a view reads has another type."""
    for number in after.objects.differences(before.objects):
        old, new = before.get(number), after.get(number)
        if not isinstance(old, Table) or not isinstance(new, Table):
            continue
        if _shape(changed_part(old, new)) == _shape(changed_part(new, old)):
            continue
        for view, functions in list(_callers(after, old)):
            for position, (column, _) in enumerate(_shape(old)):
                if _shape(old)[position] not in _shape(new) and _reads(view.query, functions, old, position):
                    raise FeatureNotSupported(
                        f'cannot alter column "{old.column_by_id(column).name}": view {view.name} reads it from the '
                        "rows of a function; drop the view first, and create it again"
                    )
            numbers = iter(range(max(columns_of(view.query), default=0) + 1, 1 << 32))
            view = replace(view, query=transform(view.query, partial(_adapted, functions, old, new, numbers)))
            owner = after.get(view.id)
            after = after.with_object(replace(owner, materialized=view) if isinstance(owner, Table) else view)
    return after


def _shape(table: Table) -> list[tuple[int, object]]:
    return [(column.id, column.type) for column in table.columns]


def _callers(catalog: Catalog, table: Table) -> Iterator[tuple[View, set[int]]]:
    """Each view that calls functions which return the table's rows, with the ids of all such functions."""
    functions = {
        item.id
        for item in (mentioning(catalog, [table.id], with_relations=False) if catalog.has_functions else ())
        if isinstance(item, Function) and item.result.composite is not None and item.result.composite.id == table.id
    }
    for item in catalog.objects.values() if functions else ():
        view = item.materialized if isinstance(item, Table) else item
        if isinstance(view, View) and any(plan.called_routine(part) in functions for part in walk(view.query)):
            yield view, functions


def _reads(query: plan.Query, functions: set[int], table: Table, position: int) -> bool:
    """A field of a single row is found by its position, so it also depends on the columns before it."""
    used = references(query)
    for part in walk(query):
        if isinstance(part, plan.TableFunction) and plan.called_routine(part) in functions:
            if any(column.id in used for column in part.columns[position : position + 1]):
                return True
        elif isinstance(part, plan.Call) and part.operation is Operation.ROW_FIELD:
            value, field = part.arguments
            is_row = value.type.composite is not None and value.type.composite.id == table.id
            if is_row and isinstance(field, plan.Literal) and isinstance(field.value, int) and field.value >= position:
                return True
    return False


def _adapted(functions: set[int], old: Table, new: Table, numbers: Iterator[int], part: object) -> object:
    if not isinstance(part, plan.TableFunction) or plan.called_routine(part) not in functions:
        return part
    kept = dict(zip(_shape(old), part.columns, strict=False))
    columns = tuple(
        [kept.get((item.id, item.type)) or plan.Column(item.type, next(numbers), item.name) for item in new.columns]
    )
    whole = plan.Literal(row(tuple([column.type for column in columns])), None)
    return replace(part, arguments=(*part.arguments[:2], whole, *part.arguments[3:]), columns=columns)
