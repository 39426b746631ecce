"""The columns of an entity as mutations write them: casts, positions and restrictions, prepared once for a schema."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from graphql import GraphQLError

from phantomdb.plugin import DEFAULT, FLEXIBLE_KEY, InsufficientPrivilege, QueryError, Table

from ..planning.compiler import Arguments
from ..planning.records import storing
from ..schema.comments import READ
from ..schema.model import Attribute, Entity

Row = tuple[Any, ...]
Values = dict[tuple[int, tuple[str, ...]], Any]  # by column and path of the field in it


class WrittenColumns:
    """`parents`: the relations to rows that the entity refers to; `children`: all others. Only values_of() is for
    views, too."""

    def __init__(self, entity: Entity) -> None:
        relation, grants, relations = entity.relation, entity.grants, entity.relations.values()
        self._entity, self._is_collection = entity, entity.is_collection
        self._given: Mapping[str, Attribute] = (
            entity.attributes if grants is None else {**grants.inserted, **grants.updated}
        )
        self._casts: dict[str, Callable[[object], object]] = {}
        columns = relation.columns if isinstance(relation, Table) else ()
        self._positions = {column.id: position for position, column in enumerate(columns)}
        self._omitted_verbs = entity.tags.omitted
        # A column that is omitted as a whole serves its relation.
        self._omitted = [item for item in self._given.values() if item.tags.omitted and READ not in item.tags.omitted]
        self.parents = [one for one in relations if one.refers]
        self.children = [one for one in relations if one.junction is not None or not one.refers]

    def values_of(self, inputs: Arguments) -> Values:
        """The attributes' values in a request, as columns and documents store them."""
        values: Values = {}
        for name, item in self._given.items() if inputs else ():
            if name not in inputs:
                continue
            if (place := (item.column, item.path)) in values:
                raise GraphQLError(f"{name} and the text of its column are both given: leave one of them out")
            if (value := inputs[name]) is not None and not self._is_collection:
                try:
                    value = (self._casts.get(name) or self._casts.setdefault(name, storing(item.type, item.record)))(
                        value
                    )
                except QueryError as error:
                    name_column(error, self._entity, item)
                    raise
            values[place] = value
        return values

    def require_unomitted(self, verb: str, values: Values) -> None:
        """Refuses what a comment omits, which a relation or an upsert could still write."""
        if verb in self._omitted_verbs:
            self._refuse(self._entity.name, verb)
        for item in self._omitted:
            if verb in item.tags.omitted and (item.column, item.path) in values:
                self._refuse(item.name, verb)

    def _refuse(self, name: str, verb: str) -> None:
        raise InsufficientPrivilege(f"{name} takes no {verb}: its comment says @omit", table=self._entity.table.name)

    def value_of(self, row: Row, attribute: Attribute) -> object:
        value = row[self._positions[attribute.column]]
        for name in attribute.path:
            value = value.get(name) if isinstance(value, dict) else None
        return value

    def changed(self, old: Row | None, values: Values) -> list[object]:
        """A row with new values. `old` None: a new row."""
        positions = self._positions
        row = [DEFAULT] * len(positions) if old is None else list(old)
        for (column, path), value in values.items():
            if not path:
                row[positions[column]] = value
        if self._is_collection:  # the last column has the document's fields
            document = row[-1] if isinstance(row[-1], dict) else {}
            if row[0] is DEFAULT:
                row[0] = document.get(FLEXIBLE_KEY, DEFAULT)
            for (_, path), value in values.items():
                if path:
                    document = _with(document, path, value)
            row[-1] = document
        return row


def columns_of(entity: Entity) -> WrittenColumns:
    """For an entity of a finished schema."""
    columns: WrittenColumns | None = entity.written
    if columns is None:
        columns = entity.written = WrittenColumns(entity)
    return columns


def stored_value(entity: Entity, item: Attribute, value: object) -> object:
    """An attribute's value in a request, as its column or document stores it."""
    return value if value is None or entity.is_collection else storing(item.type, item.record)(value)


def name_column(error: QueryError, entity: Entity, item: Attribute) -> None:
    """Says in an error that it is about the value of an attribute."""
    if isinstance(table := entity.relation, Table) and not item.path:
        error.table, error.column = table.name, table.column_by_id(item.column).name


def _with(document: object, path: tuple[str, ...], value: object) -> dict[str, object]:
    """A copy of a document with another value at a path."""
    members = document if isinstance(document, dict) else {}
    return {**members, path[0]: value if len(path) == 1 else _with(members.get(path[0]), path[1:], value)}
