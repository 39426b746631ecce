"""document_matches(): a filter of the document frontend as a condition, which gives collections partial indexes.

The filter is a tree of query/_ext/rows/documents/matcher.pyx, encoded as a document.
"""

from __future__ import annotations

from functools import lru_cache
from typing import Any

from phantomdb.core._ext.codec import decode, encode
from phantomdb.query._ext.rows.documents import Matcher
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import FunctionKind, Overload, register
from phantomdb.query.values import ANY, BOOL, BYTES, JSON, JSON_NULL

NAME = "document_matches"


def tree_of(encoded: bytes) -> Any:
    """The tree of tuples that Matcher takes."""
    return _tuples(decode(encoded))


def _tuples(value: object) -> Any:
    return tuple(map(_tuples, value)) if isinstance(value, list) else value


@lru_cache(maxsize=1000)
def matcher_of(tree: bytes) -> Matcher:
    """Compiles an encoded filter. Raises ValueError or KeyError if `tree` does not encode one."""
    return Matcher(tree_of(tree))


def _matches(identity: object, fields: object, tree: bytes) -> bool:
    return matcher_of(tree).matches(encode(fields), encode(None if identity is JSON_NULL else identity))


register(
    Overload(
        NAME,
        FunctionKind.SCALAR,
        (ANY, JSON, BYTES),
        BOOL,
        _matches,
        summary="whether a document, given as _id and fields, matches a compiled filter",
        operation=Operation.MATCHES_FILTER,
        is_internal=True,
        shown_as="matches({0}, {1})",
    )
)
