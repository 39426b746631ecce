"""Documents: stored form and order, compiled filters, groupings, scans and writes, and the fields of collections."""

from phantomdb.plugin._names import publish

__all__, __getattr__ = publish(
    globals(),
    {
        "phantomdb.core._ext.values.document": "decode as decode_document, encode as encode_document",
        "phantomdb.core._ext.values.document_order": "compare",
        "phantomdb.core._ext.values.field_path": "EXACT, LONG, NUMBER",
        "phantomdb.core._ext.rows.documents.matcher": "Matcher",
        "phantomdb.core._ext.rows.documents.groups": "Grouping",
        "phantomdb.core._ext.rows.documents.rows": "COUNT, DOCUMENTS, ROWS",
        "phantomdb.core._ext.rows.documents.scan": "DocumentScan",
        "phantomdb.core._ext.rows.documents.writer": "DocumentWriter",
        "phantomdb.core.values.bson_classes": "DECIMAL_CONTEXT, InvalidDocument, write_regex",
        "phantomdb.core.functions.documents.matching": "NAME as MATCH_FUNCTION",
        "phantomdb.core.functions.documents.fields": "floats",
        "phantomdb.core.indexes.documents": "tree_in",
        "phantomdb.core.tables.collections": "compile_validator, is_exact_in_keys, validator_document",
        "phantomdb.core.query.planning.known_fields": """
        DOCUMENT_COLUMN, MAX_FIELDS, Field, KnownFields, column_type, fields_of_collection, known_fields""",
    },
)
