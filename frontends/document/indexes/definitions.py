"""Indexes by PyMongo's names and options, over paths of a collection or columns of a SQL table: from the arguments of
create_index() to a definition for the catalog, and back to what list_indexes() returns."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from bson.json_util import RELAXED_JSON_OPTIONS, dumps
from msgspec.structs import replace

from phantomdb.frontends.document.collation import document_of, locale_of
from phantomdb.frontends.document.errors import (
    BadValue,
    CannotCreateIndex,
    CommandNotSupported,
    IndexKeySpecsConflict,
    IndexOptionsConflict,
)
from phantomdb.frontends.document.filters.compiler import Tree, compile_filter
from phantomdb.frontends.document.indexes import text as text_indexes
from phantomdb.frontends.document.indexes.labels import is_search_index, label_of
from phantomdb.frontends.document.indexes.names import ID_INDEX, generated_name, stored_name
from phantomdb.frontends.document.indexes.partial import SPARSE, filter_of
from phantomdb.frontends.document.storage.tables import DocumentTable, is_of_id
from phantomdb.frontends.document.values import Document
from phantomdb.plugin import (
    FLEXIBLE_KEY,
    IndexColumn,
    IndexDefinition,
    Table,
    predicate_of,
)

_OPTIONS = {"name", "key", "unique", "sparse", "partialFilterExpression", "expireAfterSeconds", "collation", "hidden"}
_IDENTITY = ("unique", "sparse", "partialFilterExpression", "collation")  # of indexes over the same keys
_WITHOUT_EFFECT = {"background", "v", "comment", "commitQuorum", "maxTimeMS"}


def definition(table: DocumentTable, document: Mapping[str, Any]) -> IndexDefinition:
    """The definition of IndexModel.document. Raises CommandNotSupported if an option or kind is not supported."""
    keys = list(document["key"].items())
    supported = _OPTIONS.union(text_indexes.OPTIONS) if text_indexes.is_text(document) else _OPTIONS
    for option, value in document.items():
        if option not in supported and option not in _WITHOUT_EFFECT and value not in (None, False):
            raise CommandNotSupported(f"create_index: the option {option} is not supported")
    if text_indexes.is_text(document):
        new, (tree, text) = text_indexes.definition(table, document), _predicate({**document, "sparse": False}, [])
        return _partial(replace(new, is_hidden=bool(document.get("hidden"))), table, tree, text)
    columns = []
    for path, direction in keys:
        if direction not in (1, -1) or isinstance(direction, bool):
            raise CommandNotSupported(f"create_index: an index of the kind {direction!r} is not supported ({path})")
        if "$" in path or not all(path.split(".")):
            raise CommandNotSupported(f"create_index: the path {path!r} is not supported")
        field_column = table.field_column(path)
        if field_column is None:
            raise CannotCreateIndex(
                f"there can be no index over {path!r}: it is not a field of the table, or it is a position in an array"
            )
        is_down = direction < 0
        columns.append(
            IndexColumn(field_column.column, path=field_column.path, is_descending=is_down, nulls_first=not is_down)
        )
    name = document.get("name") or generated_name(keys)
    tree, text = _predicate(document, [path for path, _ in keys])
    if tree is not None and not table.table.is_flexible:
        raise CommandNotSupported("create_index: use CREATE INDEX ... WHERE for a partial index of a SQL table")
    if document.get("hidden") and not table.table.is_flexible:
        raise CommandNotSupported("create_index: an index of a SQL table cannot be hidden")
    locale = _locale(table, document)
    if locale and _compares_text(document.get("partialFilterExpression")):
        raise CommandNotSupported("create_index: with a collation, partialFilterExpression cannot compare texts")
    ttl_s = _seconds(document.get("expireAfterSeconds"), len(keys))
    if ttl_s is not None and not document.get("collation"):
        locale = ""  # dates need no collation, so the collection's is not inherited
    if locale and (ttl_s is not None or not table.table.is_flexible):
        raise CommandNotSupported("create_index: an index of a SQL table, or with expireAfterSeconds, has no collation")
    new = IndexDefinition(
        tuple(columns),
        stored_name(table.table.name, name, keys),
        is_unique=bool(document.get("unique")),
        nulls_distinct=not table.table.is_flexible,
        is_multi_key=table.table.is_flexible,
        ttl_s=ttl_s,
        collation=locale,
        is_hidden=bool(document.get("hidden")),
    )
    return _partial(new, table, tree, text)


def id_definition(table: Table, locale: str) -> IndexDefinition:
    """The index that gives a new collection its collation: tables.is_of_id()."""
    name = stored_name(table.name, "_id_collated", [(FLEXIBLE_KEY, 1)])
    part = IndexColumn(table.columns[0].id, nulls_first=True)
    return IndexDefinition((part,), name, is_unique=True, nulls_distinct=False, is_multi_key=True, collation=locale)


def _locale(table: DocumentTable, document: Mapping[str, object]) -> str:
    locale = locale_of(document.get("collation"))
    return table.locale if locale is None else locale


def _compares_text(condition: object) -> bool:
    if isinstance(condition, Mapping):
        return any(_compares_text(value) for name, value in condition.items() if name != "$type")
    return any(map(_compares_text, condition)) if isinstance(condition, list | tuple) else isinstance(condition, str)


def _seconds(seconds: object, count: int) -> float | None:
    """The option expireAfterSeconds. `count`: of the index's fields."""
    if seconds is not None and (not isinstance(seconds, int | float) or isinstance(seconds, bool) or not seconds >= 0):
        raise CannotCreateIndex("expireAfterSeconds must be a number that is not negative")
    if seconds is not None and count > 1:
        raise CannotCreateIndex("TTL indexes are single-field indexes, compound indexes do not support TTL")
    return None if seconds is None else float(seconds)


def _predicate(document: Mapping[str, object], paths: list[str]) -> tuple[Tree | None, str]:
    partial = document.get("partialFilterExpression")
    if document.get("sparse"):
        if partial is not None:
            raise CannotCreateIndex('cannot mix "partialFilterExpression" and "sparse" options')
        return ("or", *(("exists", tuple(path.split("."))) for path in paths)), SPARSE
    if partial is None:
        return None, ""
    if not isinstance(partial, Mapping):
        raise BadValue("partialFilterExpression must be an object")
    return compile_filter(partial).tree, dumps(partial, json_options=RELAXED_JSON_OPTIONS)


def _partial(new: IndexDefinition, table: DocumentTable, tree: Tree | None, text: str) -> IndexDefinition:
    try:
        return new if tree is None else replace(new, predicate=predicate_of(table.table, tree, text))
    except TypeError:
        raise CannotCreateIndex(
            "partialFilterExpression compares values only: no $regex, $expr or $jsonSchema"
        ) from None


def existing(table: DocumentTable, document: Mapping[str, Any]) -> str | None:
    """The name of an existing index that equals `document`. May raise IndexKeySpecsConflict or IndexOptionsConflict."""
    if text_indexes.is_text(document):
        document = {"collation": {"locale": "simple"}, **document, **text_indexes.listed(document)}
    keys = list(document["key"].items())
    if keys == [(FLEXIBLE_KEY, 1)]:
        return ID_INDEX
    wanted = {
        option: value
        for option in _OPTIONS.union(text_indexes.OPTIONS) - {"key"}
        if (value := document.get(option)) or (option == "expireAfterSeconds" and value is not None)
    }
    locale = "" if "expireAfterSeconds" in wanted and "collation" not in wanted else _locale(table, document)
    wanted["collation"] = document_of(locale) if locale else None
    existing = described(table)
    for index in sorted(existing, key=lambda index: index["name"] != wanted["name"]):  # the one of that name first
        is_named = index["name"] == wanted["name"]
        if list(index["key"].items()) != keys or any(index.get(option) != wanted.get(option) for option in _IDENTITY):
            if is_named:
                raise IndexKeySpecsConflict(
                    "An existing index has the same name as the requested index: "
                    f"{index['name']}. Drop it first, or give another name"
                )
            continue
        is_same = all(
            index.get(option) == wanted.get(option)
            for option in ("expireAfterSeconds", "hidden", *text_indexes.OPTIONS)
        )
        if is_named and is_same:
            return str(index["name"])
        names = "the same name" if is_named else "a different name"
        raise IndexOptionsConflict(
            f"An equivalent index already exists with {names}{'' if is_same else ' and other options'}: {index['name']}"
        )
    return None


def described(table: DocumentTable) -> list[Document]:
    """The indexes as list_indexes() gives them."""
    documents: list[Document] = []
    if not table.layout.has_hidden_key:
        documents.append({"v": 2, "key": dict(table.index_keys(None)), "name": ID_INDEX})
    for index in table.table.indexes:
        if is_of_id(index, table.table):
            documents[0]["collation"] = document_of(index.collation)
            continue
        if is_search_index(index):
            continue
        document: Document = {"v": 2, "key": dict(table.index_keys(index)), "name": table.index_name(index)}
        if (label := label_of(index)) is not None:
            document |= label.shown
        if index.is_unique:
            document["prepareUnique" if index.is_prepared_unique else "unique"] = True
        if index.is_hidden:
            document["hidden"] = True
        if index.predicate is not None:
            if index.predicate.text == SPARSE:
                document["sparse"] = True
            else:
                document["partialFilterExpression"] = filter_of(index.predicate.text)
        if index.ttl_s is not None:
            document["expireAfterSeconds"] = index.ttl_s if index.ttl_s % 1 else int(index.ttl_s)
        if index.collation:
            document["collation"] = document_of(index.collation)
        documents.append(document)
    return documents
