"""Describes the indexes of a collection to core/_ext/rows/documents/index.pyx, which makes their entries."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from phantomdb.core._ext.rows.documents.index import DocumentIndex
from phantomdb.core._ext.rows.documents.matcher import Matcher
from phantomdb.core.catalog.objects import StoredExpression, Table
from phantomdb.core.functions.documents.matching import tree_of
from phantomdb.core.functions.properties import Operation
from phantomdb.core.plans import plan

if TYPE_CHECKING:
    from phantomdb.core.indexes.layout import IndexLayout


def document_index(layout: IndexLayout, table: Table) -> DocumentIndex | None:
    """None: the table is not a collection, or the index has a feature that this path does not support."""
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


def tree_in(predicate: StoredExpression) -> Any:
    """The filter behind a predicate of a collection's index, in the form that a Matcher takes; None: any other
    condition."""
    match predicate.bound:
        case plan.Call(operation=Operation.MATCHES_FILTER, arguments=(_, _, plan.Literal(value=bytes() as tree))):
            return tree_of(tree)
    return None
