# Made by docs/make_plugin.py.
"""Scanners of SQL and GraphQL and a writer of JSON, in Cython, and the quoting of names."""

from phantomdb.core._ext.text import graphql_text, parse_trees, sql_text
from phantomdb.core._ext.text.deep_calls import call_on_stack, may_call_here
from phantomdb.core._ext.wire import json_writer
from phantomdb.core._ext.wire.json_writer import (
    ConstantShape,
    ConvertedShape,
    JsonShape,
    ListShape,
    NotFinite,
    NullValue,
    ObjectShape,
    ValueShape,
)
from phantomdb.core.functions.text.quoting import parse_ident, quote_ident
from phantomdb.core.catalog.system.expressions import string_text

__all__ = [
    "ConstantShape",
    "ConvertedShape",
    "JsonShape",
    "ListShape",
    "NotFinite",
    "NullValue",
    "ObjectShape",
    "ValueShape",
    "call_on_stack",
    "graphql_text",
    "json_writer",
    "may_call_here",
    "parse_ident",
    "parse_trees",
    "quote_ident",
    "sql_text",
    "string_text",
]
