"""INSERT, UPDATE and DELETE of a view over one table: they change the rows of the table that the view shows.

CREATE VIEW cheap AS SELECT id, price FROM item WHERE price < 5
UPDATE cheap SET price = 1        ->  UPDATE item SET price = 1 WHERE price < 5
"""

from __future__ import annotations

from contextlib import suppress

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.frontends.sql.binding.from_clause import FromItem
from phantomdb.frontends.sql.binding.scope import NamedColumns
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Column, StoredExpression, Table, View
from phantomdb.query.catalog.views import ShownRows, shown_rows, view_below
from phantomdb.query.errors import FeatureNotSupported, UndefinedColumn
from phantomdb.query.plans import plan
from phantomdb.query.plans.declared_types import with_cast_hidden
from phantomdb.query.plans.rewrite import renumbered, transform
from phantomdb.query.values import BOOL


class UpdatableView(Struct, frozen=True):
    """`columns`: the expression of each column of the view over the columns of `scan`; `conditions` are over them,
    too."""

    view: View
    table: Table
    scan: plan.Scan
    columns: tuple[plan.Expression, ...]
    conditions: tuple[plan.Expression, ...]
    _catalog: Catalog

    def column(self, name: str, position: int | None = None) -> Column:
        """Returns the table's column behind one of the view. Raises UndefinedColumn, or FeatureNotSupported if the
        column is computed."""
        if name not in self.view.column_names:
            raise UndefinedColumn(
                f'column "{name}" of relation "{self.view.name}" does not exist', column=name, position=position
            )
        value = self.columns[self.view.column_names.index(name)]
        source = next((item.source for item in self.scan.columns if item.column == value), None)
        if not isinstance(source, int) or source <= 0:
            raise FeatureNotSupported(
                f'column "{name}" of view "{self.view.name}" is computed: it takes no value', position=position
            )
        return self.table.column_by_id(source)

    def leading_columns(self) -> list[Column]:
        """Returns the table's columns behind those of the view, up to the first one that is computed."""
        columns = []
        with suppress(FeatureNotSupported):
            for name in self.view.column_names:
                columns.append(self.column(name))
        return columns

    def defaults(self) -> dict[int, tuple[View, StoredExpression]]:
        """Returns, by the id of a column of the table, the default of the first view that has one, from this one down.
        Raises FeatureNotSupported if a computed column has one."""
        below = view_below(self._catalog, self.view) if len(self.view.depends_on) > 1 else None
        found = {} if below is None else updatable(self._catalog, below).defaults()
        names = self.view.column_names
        return found | {self.column(names[at - 1]).id: (self.view, stored) for at, stored in self.view.defaults}

    def checks(self) -> tuple[plan.ViewCheck, ...]:
        """Returns the conditions on a new row by WITH CHECK OPTION of the view, and of the views below it."""
        return _checks(self._catalog, self.view, is_asked=False)

    def shown(self, item: FromItem) -> FromItem:
        """Returns the table as an item of FROM, with the names and the values of the view."""
        assert isinstance(item.plan, plan.Scan)
        relation, view = item.scope.relations[0], self.view
        relation.columns, relation.view = self._named(item.plan), view.id
        relation.schema = self._catalog.schema_by_id(view.schema).name if relation.alias == view.name else ""
        return item

    def _named(self, scan: plan.Scan) -> NamedColumns:
        return list(zip(self.view.column_names, self._over(scan, self.columns), strict=True))

    def restricted(self, node: plan.Node, scan: plan.Scan) -> plan.Node:
        """Returns the rows of `node` that the view shows."""
        for condition in self._over(scan, self.conditions):
            node = plan.Filter(node, condition)
        return node

    def _over(self, scan: plan.Scan, expressions: tuple[plan.Expression, ...]) -> tuple[plan.Expression, ...]:
        return ShownRows(self.scan, self.columns, self.conditions).over(scan, expressions)


def updatable(catalog: Catalog, view: View, position: int | None = None) -> UpdatableView:
    """Returns the view with its table. Raises ViewNotUpdatable if the view does not show the rows of one table."""
    # the columns of its subqueries must not be taken for those of the statement, or for stored ones
    query = transform(view.query_to_run(), with_cast_hidden)
    query = renumbered(query, plan.extra_column, lambda: plan.extra_column(BOOL).id)
    shown = shown_rows(replace(view, query=query), position)
    return UpdatableView(view, catalog.table(shown.scan.table), *shown, catalog)


def require_no_trigger_below(catalog: Catalog, view: View, event: str, position: int | None) -> None:
    """Raises FeatureNotSupported if the change would go past a trigger INSTEAD OF it, on a view that `view` shows."""
    below = view_below(catalog, view)
    while below is not None:
        if below.has_trigger_instead(event):
            raise FeatureNotSupported(
                f'cannot change view "{view.name}" by the trigger of view "{below.name}"; give it a trigger of its own',
                position=position,
            )
        below = view_below(catalog, below)


def _checks(catalog: Catalog, view: View, is_asked: bool) -> tuple[plan.ViewCheck, ...]:
    """Returns the checks of a view, after those of the view below. `is_asked`: a view above says CASCADED."""
    is_cascaded = is_asked or view.check_option == "cascaded"
    below = view_below(catalog, view)
    checks = () if below is None else _checks(catalog, below, is_cascaded)
    if not is_cascaded and not view.check_option:
        return checks
    inherited = set() if below is None else set(_stored_conditions(catalog, below))
    return (
        *checks,
        *(
            plan.ViewCheck(view.name, condition)
            for condition in _stored_conditions(catalog, view)
            if condition not in inherited
        ),
    )


def _stored_conditions(catalog: Catalog, view: View) -> list[plan.Expression]:
    """Returns all conditions of a view, over the columns of its table by their ids."""
    of = updatable(catalog, view)
    stored = {
        item.column.id: replace(item.column, id=item.source) for item in of.scan.columns if isinstance(item.source, int)
    }
    return [
        transform(condition, lambda part: stored.get(part.id, part) if isinstance(part, plan.Column) else part)
        for condition in reversed(of.conditions)
    ]
