# Made by docs/make_plugin.py.
"""Documents: stored form and order, compiled filters, groupings, scans and writes, and the fields of collections."""

from phantomdb.core._ext.values.document import decode as decode_document, encode as encode_document
from phantomdb.core._ext.values.document_order import compare
from phantomdb.core._ext.values.field_path import EXACT, LONG, NUMBER
from phantomdb.core._ext.rows.documents.matcher import Matcher
from phantomdb.core._ext.rows.documents.groups import Grouping
from phantomdb.core._ext.rows.documents.rows import COUNT, DOCUMENTS, ROWS
from phantomdb.core._ext.rows.documents.scan import DocumentScan
from phantomdb.core._ext.rows.documents.writer import DocumentWriter
from phantomdb.core.values.bson_classes import DECIMAL_CONTEXT, InvalidDocument, write_regex
from phantomdb.core.functions.documents.matching import NAME as MATCH_FUNCTION
from phantomdb.core.functions.documents.fields import floats
from phantomdb.core.indexes.documents import tree_in
from phantomdb.core.tables.collections import compile_validator, is_exact_in_keys, validator_document
from phantomdb.core.query.planning.known_fields import (
    DOCUMENT_COLUMN,
    MAX_FIELDS,
    Field,
    KnownFields,
    column_type,
    fields_of_collection,
    known_fields,
)

__all__ = [
    "COUNT",
    "DECIMAL_CONTEXT",
    "DOCUMENTS",
    "DOCUMENT_COLUMN",
    "EXACT",
    "LONG",
    "MATCH_FUNCTION",
    "MAX_FIELDS",
    "NUMBER",
    "ROWS",
    "DocumentScan",
    "DocumentWriter",
    "Field",
    "Grouping",
    "InvalidDocument",
    "KnownFields",
    "Matcher",
    "column_type",
    "compare",
    "compile_validator",
    "decode_document",
    "encode_document",
    "fields_of_collection",
    "floats",
    "is_exact_in_keys",
    "known_fields",
    "tree_in",
    "validator_document",
    "write_regex",
]
