"""Updatable views: those that show the rows of one table."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

from msgspec.structs import replace

from phantomdb.query.catalog.objects import StoredExpression, View
from phantomdb.query.errors import ViewNotUpdatable
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import transform

if TYPE_CHECKING:
    from collections.abc import Mapping

    from phantomdb.query.catalog.catalog import Catalog

T = TypeVar("T")


def is_updatable(query: plan.Query) -> bool:
    node = query.plan
    while isinstance(node, plan.Project | plan.Filter | plan.Sort):
        node = node.input
    return isinstance(node, plan.Scan)


class ShownRows(NamedTuple):
    """How a view shows the rows of one table. `columns`: the expression of each column of the view over the columns of
    `scan`; `conditions` are over them, too."""

    scan: plan.Scan
    columns: tuple[plan.Expression, ...]
    conditions: tuple[plan.Expression, ...]

    def over(self, scan: plan.Scan, expressions: T) -> T:
        """The expressions over the columns of another scan of the table."""
        columns = {item.source: item.column for item in scan.columns}
        return _with(
            expressions, {item.column.id: columns[item.source] for item in self.scan.columns if item.source in columns}
        )

    def positions(self) -> dict[int, int]:
        """Maps the ids of the stored columns that the view shows unchanged to their positions in the view, from 1."""
        stored = {item.column.id: item.stored for item in self.scan.columns}
        return {
            stored[value.id]: position
            for position, value in reversed(list(enumerate(self.columns, 1)))
            if isinstance(value, plan.Column) and value.id in stored
        }


def shown_rows(view: View, position: int | None = None) -> ShownRows:
    """Returns how a view shows the rows of its table. Raises ViewNotUpdatable if the view does not show the rows of one
    table."""
    node, columns = view.query.plan, tuple[plan.Expression, ...](view.query.columns)
    conditions: tuple[plan.Expression, ...] = ()
    while not isinstance(node, plan.Scan):
        if isinstance(node, plan.Project):
            columns, conditions = _with((columns, conditions), {item.column.id: item.expression for item in node.items})
        elif isinstance(node, plan.Filter):
            conditions = (*conditions, node.condition)
        elif not isinstance(node, plan.Sort):
            raise ViewNotUpdatable(
                f'cannot change view "{view.name}": it does not show the rows of one table',
                position=position,
                table=view.name,
            )
        node = node.input
    return ShownRows(node, columns, conditions)


def view_below(catalog: Catalog, view: View) -> View | None:
    """The view whose rows an updatable one shows; None: it shows those of a table. Others that it names are in its
    subqueries."""

    def is_below(other: View) -> bool:
        own, its = _chain(view), _chain(other)
        return is_updatable(other.query) and own[-len(its) :] == its

    views = [item for number in view.depends_on if isinstance(item := catalog.get(number), View) and is_below(item)]
    return max(views, key=lambda item: len(_chain(item)), default=None)


def _chain(view: View) -> list[object]:
    """The kinds of nodes from the top of its query down, and then the table."""
    node: Any = view.query.plan
    kinds: list[object] = []
    while isinstance(node, plan.Project | plan.Filter | plan.Sort):
        kinds.append(type(node))
        node = node.input
    return [*kinds, getattr(node, "table", None)]


def _with(expressions: T, meanings: Mapping[int, plan.Expression]) -> T:
    return transform(expressions, lambda part: meanings.get(part.id, part) if isinstance(part, plan.Column) else part)


def with_default(view: View, position: int, default: StoredExpression | None) -> View:
    """The view with another default for the column at a position from 1, or with none."""
    defaults = {at: stored for at, stored in view.defaults if at != position}
    if default is not None:
        defaults[position] = replace(default, bound=default.with_calls or default.bound, with_calls=None)
    return replace(view, defaults=tuple(sorted(defaults.items())))
