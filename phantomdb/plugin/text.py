"""Scanners of SQL and GraphQL and a writer of JSON, in Cython, and the quoting of names."""

from phantomdb.plugin._names import publish

__all__, __getattr__ = publish(
    globals(),
    {
        "phantomdb.core._ext.text": "graphql_text, parse_trees, sql_text",
        "phantomdb.core._ext.text.deep_calls": "call_on_stack, may_call_here",
        "phantomdb.core._ext.wire": "json_writer",
        "phantomdb.core._ext.wire.json_writer": """
        ConstantShape, ConvertedShape, JsonShape, ListShape, NotFinite, NullValue, ObjectShape, ValueShape""",
        "phantomdb.core.functions.text.quoting": "parse_ident, quote_ident",
        "phantomdb.core.catalog.system.expressions": "string_text",
    },
)
