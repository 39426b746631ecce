"""The size of documents as BSON, which is limited for clients of MongoDB's protocol alone.

They are told that a document has at most 16 MiB, and cannot receive a much larger one. Other callers have no limit.
"""

from __future__ import annotations

import datetime
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from decimal import Decimal
from typing import TYPE_CHECKING

import bson
from bson.binary import UuidRepresentation
from bson.codec_options import CodecOptions, TypeRegistry

from phantomdb.frontends.document.errors import DocumentTooLarge
from phantomdb.query.support.budgets import require_room_to_encode

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document

DOCUMENT_BYTES_MAX = 16 << 20
_is_limited = ContextVar("is_limited", default=False)


def _storable(value: object) -> object:
    """Converts a value that only SQL writes into documents to a type of BSON."""
    if isinstance(value, Decimal):
        return bson.Decimal128(value)
    if isinstance(value, datetime.date):
        return datetime.datetime(value.year, value.month, value.day)
    return str(value)


OPTIONS: CodecOptions[Document] = CodecOptions(
    document_class=dict,
    uuid_representation=UuidRepresentation.STANDARD,
    type_registry=TypeRegistry(fallback_encoder=_storable),
)


@contextmanager
def limited_sizes() -> Iterator[None]:
    """Limits the documents that are written in the block."""
    token = _is_limited.set(True)
    try:
        yield
    finally:
        _is_limited.reset(token)


def check_size(document: Mapping[str, object], old: Mapping[str, object] | None = None) -> None:
    """DocumentTooLarge, inside limited_sizes(). One that is too large already, `old`, may change without growing."""
    if (
        _is_limited.get()
        and (size := bson_size(document)) > DOCUMENT_BYTES_MAX
        and (old is None or size > bson_size(old))
    ):
        raise DocumentTooLarge(f"the document would have {size} bytes, and may have {DOCUMENT_BYTES_MAX}")


def bson_size(document: Mapping[str, object]) -> int:
    require_room_to_encode(document)
    return len(bson.encode(document, codec_options=OPTIONS))
