"""The documents of a collection as rows: a column for each field, and Extended JSON in the cells.

The texts tell all of BSON's types apart. Even so a text cannot say everything, such as that a date is one of SQL, so a
part of a document whose text comes back unchanged keeps its stored value.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from contextlib import closing
from functools import partial
from typing import TYPE_CHECKING

from bson import Int64, json_util

from phantomdb.query.catalog.objects import Table
from phantomdb.query.errors import UndefinedObject
from phantomdb.server.failures import Invalid
from phantomdb.server.routes import documents
from phantomdb.server.routes.document_files import Document
from phantomdb.server.routes.rows.messages import (
    Cell,
    Frequent,
    Grid,
    GridColumn,
    GridRow,
    Insert,
    Read,
    Selection,
    key_of,
    values_in,
    version_of,
)
from phantomdb.server.routes.rows.tables import Page
from phantomdb.server.routes.streams import Pieces

if TYPE_CHECKING:
    from pymongo.results import UpdateResult

    from phantomdb.query.sessions.session import Session

_INT32 = range(-(1 << 31), 1 << 31)


def _extended(value: object) -> object:
    """Relaxed Extended JSON, but for a long that would be read back as an int."""
    if isinstance(value, dict):
        return {name: _extended(item) for name, item in value.items()}
    if isinstance(value, list):
        return list(map(_extended, value))
    if isinstance(value, Int64) and int(value) in _INT32:
        return {"$numberLong": str(int(value))}
    return value if value is None or type(value) is str or isinstance(value, int) else documents.as_json(value)


def _text(value: object) -> str:
    return json.dumps(_extended(value), ensure_ascii=False, separators=(",", ":"))


def _value(text: str) -> object:
    """Raises Invalid."""
    try:
        return json_util.loads(text, json_options=documents.OPTIONS, parse_float=documents.fraction)
    except json.JSONDecodeError as error:
        raise Invalid(f'write it as JSON, as in "text", 12, true or {{"a": 1}}: {error}') from None
    except (*documents.MISREAD, RecursionError) as error:
        raise Invalid(f"not Extended JSON: {error}") from None


def _merged(old: object, new: object) -> object:
    """`new`, with the stored value for each part whose text is unchanged."""
    if _text(old) == _text(new):
        return old
    if isinstance(old, dict) and isinstance(new, dict):
        return {name: _merged(old[name], item) if name in old else item for name, item in new.items()}
    if isinstance(old, list) and isinstance(new, list):
        return [*map(_merged, old, new), *new[len(old) :]]
    return new


class CollectionRows:
    """The session must find the collection by its name alone."""

    def __init__(self, session: Session, table: Table) -> None:
        self._session, self._table = session, table
        self._call = partial(documents.call_method, session, table.name)

    def _grid(self, found: Iterable[Document], page: Page) -> Grid:
        """The known fields come first, and then the others in the order in which they appear."""
        fields: list[dict[str, str]] = []

        def converted() -> Iterator[GridRow]:
            for one in found:
                fields.append({name: _text(value) for name, value in one.items()})
                text = _text(one)
                yield GridRow(key_of({"_id": one["_id"]}), version_of(text), [], text)

        rows, has_more = page(converted())
        known = {field.name: str(field.type) for field in self._session.known_fields(self._table)}
        names = dict.fromkeys(["_id", *known, *(name for cells in fields[: len(rows)] for name in cells)])
        for row, cells in zip(rows, fields, strict=False):
            row.cells = list(map(cells.get, names))
        may_update = self._session.identity.rights.may_any("update", self._table)
        reason = "" if may_update else "Your role may not change this collection."
        columns = [GridColumn(name, known.get(name, ""), read_only=reason) for name in names]
        columns[0].key, columns[0].read_only = True, "The _id of a document never changes."
        return Grid(columns, rows, has_more)

    # ---------------------------------------------------------------- reading

    @staticmethod
    def _filter(selection: Selection) -> Document:
        if selection.search is not None:
            raise UndefinedObject(f"there is no index to search {selection.search.name} with")
        return documents.decode(selection.filter or "{}")

    def _search(self, read: Read) -> Document:
        """`_id` makes the order total, since otherwise each page may break ties in its own way."""
        sort = {} if read.sort is None else {read.sort: -1 if read.descending else 1}
        return {"filter": self._filter(read), "sort": sort if "_id" in sort else sort | {"_id": 1}}

    def read(self, read: Read, page: Page) -> Grid:
        search = self._search(read) | {"skip": read.offset, "limit": read.limit + 1}
        with closing(self._call("find", search)) as cursor:
            batches = iter(partial(documents.fetch, cursor, 1), [])
            return self._grid((batch[0] for batch in batches), page)

    def write(self, read: Read, file: Pieces, media_type: str) -> None:
        search = self._search(read) | {"projection": dict.fromkeys(read.hidden, 0) or None}
        documents.write(self._table.name, "find", search, media_type, self._session, file)

    def frequent(self, asked: Frequent) -> list[tuple[Cell, int]]:
        pipeline = [
            {"$match": self._filter(asked)},
            {"$group": {"_id": {"$getField": {"$literal": asked.column}}, "count": {"$sum": 1}}},
            {"$sort": {"count": -1, "_id": 1}},
            {"$limit": asked.limit},
        ]
        groups = documents.fetch(self._call("aggregate", {"pipeline": pipeline}), asked.limit)
        return [(_text(group["_id"]), group["count"]) for group in groups]

    # ---------------------------------------------------------------- one document

    @staticmethod
    def _filter_of(key: str) -> Document:
        if list(values := values_in(key)) != ["_id"]:
            raise Invalid("this is not the key of a document; read the rows again")
        return {"filter": {"_id": {"$eq": values["_id"]}}}

    def _stored(self, key: str) -> Document:
        """Empty if there is none."""
        return self._call("find_one", self._filter_of(key)) or {}

    def _only(self, found: Document) -> Grid:
        return self._grid([found] if found else [], lambda rows: (list(rows), False))

    def row(self, key: str) -> Grid:
        return self._only(self._stored(key))

    def has(self, now: Grid, name: str, before: Cell) -> bool:
        return dict(zip((column.name for column in now.columns), now.rows[0].cells, strict=True)).get(name) == before

    def update(self, key: str, name: str, cell: Cell) -> Grid:
        """Returns the new document, or none if the call has left it out. $setField takes any name, also with dots."""
        value = "$$REMOVE" if cell is None else {"$literal": _merged(self._stored(key).get(name), _value(cell))}
        update = [{"$replaceWith": {"$setField": {"field": {"$literal": name}, "input": "$$ROOT", "value": value}}}]
        return self._after(key, self._call("update_one", self._filter_of(key) | {"update": update}))

    def replace(self, key: str, text: str) -> Grid:
        new = _merged(self._stored(key), self._document(text))
        return self._after(key, self._call("replace_one", self._filter_of(key) | {"replacement": new}))

    def _after(self, key: str, result: UpdateResult) -> Grid:
        return self._only(self._stored(key) if result.matched_count else {})

    def delete(self, key: str) -> bool:
        return bool(self._call("delete_one", self._filter_of(key)).deleted_count)

    def insert(self, insert: Insert) -> bool:
        if insert.cells:
            raise Invalid(f"{self._table.name} is a collection, which takes `document`")
        self._call("insert_one", {"document": self._document(insert.document)})
        return True

    @staticmethod
    def _document(text: str) -> Document:
        if not isinstance(value := _value(text), dict):
            raise Invalid('a document is an object, as in {"name": "Ulm"}')
        return value
