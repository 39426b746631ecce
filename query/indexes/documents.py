"""The indexes of a collection: describes ordered ones to query/_ext/rows/documents/index.pyx, which makes their
entries, and checks what those for search have in common."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from msgspec import DecodeError, Struct, json

from phantomdb.core._ext.codec import encode
from phantomdb.query._ext.rows.documents import DocumentIndex, Matcher
from phantomdb.query.catalog.objects import Index, StoredExpression, Table
from phantomdb.query.errors import FeatureNotSupported, InvalidParameterValue
from phantomdb.query.functions.documents.matching import NAME, tree_of
from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.values import ANY, BOOL, BYTES, JSON

if TYPE_CHECKING:
    from phantomdb.query.indexes.layout import IndexLayout

# The options in which the document frontend records how a text or search index was declared.
LABELS = frozenset({"type", "name", "definition"})


class _Declared(Struct):
    key: dict[str, int | float | str] = {}


def check_search_index(index: Index, table: Table) -> None:
    """Raises an error unless the index is over all fields of a collection, and has its LABELS."""
    options = dict(index.options)
    is_of_fields = table.is_flexible and [part.column for part in index.columns] == [table.columns[1].id]
    if not is_of_fields or not options.keys() >= LABELS:
        raise FeatureNotSupported(
            f'access method "{index.method}" is for create_index() and create_search_index() of a collection'
        )
    try:
        json.decode(options["definition"], type=_Declared)
    except DecodeError as error:
        raise InvalidParameterValue(f'invalid value for option "definition": {error}') from None


def document_index(layout: IndexLayout, table: Table) -> DocumentIndex | None:
    """Returns the compiled writer of a collection's index entries. None: the table is not a collection, or the index
    has a feature that this path does not support."""
    index = layout.index
    if not table.is_flexible or index.is_deferrable:
        return None
    key, fields = table.columns[0].id, table.columns[1].id
    paths: list[list[str]] = []
    for part in index.columns:
        if part.column == key and not part.path:
            paths.append([])
        elif part.column == fields and part.path:
            paths.append([step for step in part.path if isinstance(step, str)])
            if len(paths[-1]) < len(part.path):
                return None
        else:
            return None
    predicate = None
    if index.predicate is not None:
        if (tree := tree_in(index.predicate)) is None:
            return None
        predicate = Matcher(tree)
    return DocumentIndex(
        layout.keys.prefix,
        layout.keys.codec,
        paths,
        index.is_unique,
        index.nulls_distinct,
        predicate,
        index.is_multi_key,
    )


def predicate_of(table: Table, tree: object, text: str) -> StoredExpression:
    """The predicate of a collection's partial index, from a filter in the form that a Matcher takes. `text` is shown to
    users. Raises TypeError if the filter calls Python."""
    identity, fields = table.columns
    columns = plan.Column(ANY, identity.id, identity.name), plan.Column(JSON, fields.id, fields.name)
    return StoredExpression(text, plan.Call(BOOL, NAME, (*columns, plan.Literal(BYTES, encode(tree)))))


def tree_in(predicate: StoredExpression) -> Any:
    """The filter behind a predicate of a collection's index, in the form that a Matcher takes; None: any other
    condition."""
    match predicate.bound:
        case plan.Call(operation=Operation.MATCHES_FILTER, arguments=(_, _, plan.Literal(value=bytes() as tree))):
            return tree_of(tree)
    return None
