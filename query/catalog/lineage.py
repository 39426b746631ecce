"""Finds the references of views. They declare none, but their columns may be those of tables that do.

    note(id, owner_id -> person)      CREATE VIEW draft AS SELECT id, owner_id AS author_id FROM note WHERE ...

    draft.author_id -> person.id      and each reference to note.id also leads to draft.id

A column counts if the view passes it on unchanged, also through joins, groups and other views. PostgREST does the same.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Place, Relationship, Table, View
from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjuncts
from phantomdb.query.plans.rewrite import outputs, walk


class End(NamedTuple):
    """Columns of a table by their ids, or of a view by their positions from 0. `is_unique`: no two rows have the same
    values."""

    relation: int
    columns: tuple[int, ...]
    is_unique: bool


class _Origin(NamedTuple):
    """The stored column that an output is. `scan` tells two scans of one table apart."""

    scan: int
    table: int
    column: int


def references_of_views(
    catalog: Catalog, declared: Iterable[Relationship], relations: Iterable[Table | View]
) -> Iterator[tuple[End, End]]:
    """Yields pairs of the columns that refer and the columns that they refer to. At least one side is a view among
    `relations`, or a materialized one."""
    by_table: dict[int, list[_ViewColumns]] = defaultdict(list)
    for relation in relations:
        if isinstance(relation, View) or relation.materialized is not None:
            view = _ViewColumns(catalog, relation)
            for table in view.tables:
                by_table[table].append(view)

    def ends(table: Table, places: Sequence[Place]) -> list[End]:
        columns = tuple([place.column for place in places])
        return [
            End(table.id, columns, table.is_unique_in(places)),
            *(end for view in by_table.get(table.id, ()) for end in view.ends(table.id, columns)),
        ]

    for one in declared if by_table else ():
        if not any(place.path for place in (*one.places, *one.target_places)):
            targets = ends(one.target, one.target_places)
            yield from [(source, target) for source in ends(one.table, one.places) for target in targets][1:]


class _ViewColumns:
    """What is known of the columns of one view."""

    def __init__(self, catalog: Catalog, relation: Table | View) -> None:
        view = relation if isinstance(relation, View) else relation.materialized
        assert view is not None
        self._catalog, self._id, self._query = catalog, relation.id, view.query
        self._numbers = (
            range(len(view.column_names)) if isinstance(relation, View) else [column.id for column in relation.columns]
        )
        self._sources: dict[int, _Origin | int] = {}  # by id of a column: its origin, or the one it repeats
        self._common: dict[int, plan.CommonTable] = {}
        for part in walk(view.query.plan):
            self._note(part)
        self._origins = [self._origin(column.id) for column in view.query.columns]
        self.tables = {origin.table for origin in self._origins if origin is not None}

    def _note(self, part: plan.Part) -> None:
        match part:
            case plan.Scan():
                self._sources |= {item.column.id: _Origin(id(part), part.table, item.stored) for item in part.columns}
            case plan.Project(items=items) | plan.Aggregate(keys=items, sets=None):
                self._sources |= {
                    item.column.id: item.expression.id
                    for item in items
                    if isinstance(item.expression, plan.Column) and item.expression != item.column
                }
            case plan.With():
                self._common |= {table.id: table for table in part.tables if table.recursive is None}
            case plan.CommonScan() if part.table in self._common:
                self._sources |= {
                    own.id: other.id for own, other in zip(part.columns, self._common[part.table].outputs, strict=False)
                }

    def _origin(self, column: int) -> _Origin | None:
        source = self._sources.get(column)
        while isinstance(source, int):
            source = self._sources.get(source)
        return source

    def ends(self, table: int, columns: Sequence[int]) -> Iterator[End]:
        """The view's columns that are these of a table: once for each scan of it that gives all of them."""
        for scan in dict.fromkeys(origin.scan for origin in self._origins if origin and origin.table == table):
            wanted = [_Origin(scan, table, column) for column in columns]
            if all(origin in self._origins for origin in wanted):
                positions = [self._origins.index(origin) for origin in wanted]
                yield End(
                    self._id,
                    tuple([self._numbers[position] for position in positions]),
                    self._is_unique(self._query.plan, {self._query.columns[position].id for position in positions}),
                )

    def _is_unique(self, node: plan.Node, columns: Collection[int]) -> bool:
        """Whether it is certain that no two rows of the node have the same values in these outputs."""
        match node:
            case plan.Scan():
                return self._catalog.table(node.table).is_unique_in(
                    [Place(item.stored) for item in node.columns if item.column.id in columns],
                )
            case plan.Project():
                return self._is_unique(
                    node.input,
                    {
                        item.expression.id
                        for item in node.items
                        if item.column.id in columns and isinstance(item.expression, plan.Column)
                    },
                )
            case plan.Aggregate(sets=None):
                return self._determine(columns, [item.column for item in node.keys])
            case plan.Distinct():
                return self._determine(columns, node.on or node.columns) or self._is_unique(node.input, columns)
            case plan.Filter() | plan.Sort() | plan.Limit() | plan.Window() | plan.With():
                return self._is_unique(node.input, columns)
            case plan.CommonScan() if node.table in self._common:
                return self._is_unique(
                    self._common[node.table].plan,
                    {
                        other.id
                        for own, other in zip(node.columns, self._common[node.table].outputs, strict=False)
                        if own.id in columns
                    },
                )
            case plan.Join():
                return any(
                    self._is_unique(one, columns) and self._is_unique(other, _joined_by(other, node.condition))
                    for one, other in ((node.left, node.right), (node.right, node.left))
                )
        return False

    def _determine(self, columns: Collection[int], keys: Sequence[plan.Expression]) -> bool:
        """Whether each of the keys is one of the columns, or of a row whose key these hold."""
        origins = [origin for origin in map(self._origin, columns) if origin is not None]

        def follows(key: plan.Column) -> bool:
            origin = self._origin(key.id)
            return origin is not None and self._catalog.table(origin.table).is_unique_in(
                [Place(one.column) for one in origins if one.scan == origin.scan]
            )

        return all(isinstance(key, plan.Column) and (key.id in columns or follows(key)) for key in keys)


def _joined_by(side: plan.Node, condition: plan.Expression | None) -> set[int]:
    """The outputs of one side of a join that have to equal a column of the other."""
    own = {column.id for column in outputs(side)}
    pairs = [
        {argument.id for argument in term.arguments if isinstance(argument, plan.Column)}
        for term in conjuncts(condition)
        if isinstance(term, plan.Call) and term.operation is Operation.EQUAL
    ]
    return {column for pair in pairs if len(pair) == 2 and not pair <= own for column in pair & own}
