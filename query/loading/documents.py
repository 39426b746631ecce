"""Loads into collections: each row of a batch becomes a document."""

from __future__ import annotations

import datetime
from collections.abc import Callable, Iterable, Iterator, Sequence
from decimal import Decimal
from itertools import chain, islice
from typing import TYPE_CHECKING, Any
from uuid import UUID

from phantomdb.query._ext.rows.spilling import batched
from phantomdb.query.loading.exact_casts import decimal128
from phantomdb.query.loading.values import Batch, values_of
from phantomdb.query.plugins.services import service
from phantomdb.query.values import JSON_NULL, Interval, Type
from phantomdb.query.values.casts import to_text
from phantomdb.query.values.dynamic_types import type_of

if TYPE_CHECKING:
    from phantomdb.query.sessions.session import Session

BATCH_ROWS = 1000
WHOLE = "_doc"  # the column that has the whole document, in an export as a table
Document = dict[str, Any]


def import_documents(
    session: Session,
    name: str,
    documents: Iterator[Document],
    *,
    replaces: bool,
    batch_rows: int | None,
    report: Callable[[int], None],
) -> int:
    """In the session's transaction, or else in one of its own; with `batch_rows` in several. Raises the errors of
    insert_many()."""
    collection, is_own = service("collections")(session, name), not session.in_transaction
    count = 0
    if is_own:
        session.begin()
    try:
        if replaces:
            collection.delete_many({})
        for first in documents:
            for batch in batched(islice(chain([first], documents), batch_rows), BATCH_ROWS):
                collection.insert_many(batch)
                count += len(batch)
            if is_own and batch_rows is not None:
                session.commit()
                report(count)
                session.begin()
        if is_own:
            session.commit()
    except BaseException:
        if is_own and session.in_transaction:
            session.rollback()
        raise
    report(count)
    return count


def documents_of(batches: Iterable[Batch], names: Sequence[str], types: Sequence[Type]) -> Iterator[Document]:
    """Each row as a document, without the fields that have no value."""
    for batch in batches:
        columns = [values_of(column, type_, batch.locate) for column, type_ in zip(batch.columns, types, strict=True)]
        for row in zip(*columns, strict=True):
            document = {name: _field(value) for name, value in zip(names, row, strict=True) if value is not None}
            yield document.get(WHOLE, document)


def _field(value: object) -> Any:
    """A value of SQL as one of documents."""
    if isinstance(value, Interval | datetime.time | UUID):
        return to_text(value, type_of(value))
    if isinstance(value, dict):
        return {name: _field(item) for name, item in value.items()}
    if isinstance(value, list):
        return [_field(item) for item in value]
    if isinstance(value, datetime.date) and not isinstance(value, datetime.datetime):
        return datetime.datetime.combine(value, datetime.time())
    if isinstance(value, Decimal):
        return decimal128(value)
    return None if value is JSON_NULL else value
