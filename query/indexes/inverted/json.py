"""The operator classes for jsonb.

    {"a": [1, {"b": "x"}]}     leaves   a = 1,  a.b = "x"        for @>, <@, =, @? and @@
                               keys     a                        for ?, ?| and ?&; not in jsonb_path_ops

A leaf is a scalar with the names that lead to it. Arrays on the way do not count, so a document has all leaves of each
document that it contains.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import reduce
from typing import cast

from phantomdb.query.indexes.inverted import Query, TermClass, all_of, any_of, shortened
from phantomdb.query.indexes.operator_classes import register_operator_class
from phantomdb.query.support.library_contents import service
from phantomdb.query.values import Kind, Type
from phantomdb.query.values.order_bytes import json_bytes

_LEAF, _KEY, _NO_LEAVES = b"v", b"k", b"e"  # what a term begins with
# From an operator, its path of SQL/JSON and _leaf(), to the leaves that a document needs.
_NeededLeaves = Callable[[str, str, Callable[[Sequence[str], object], bytes]], "Query | None"]


class JsonPaths(TermClass):
    name = "jsonb_path_ops"
    is_default = False
    operators = frozenset({"@>", "<@", "=", "@?", "@@"})

    def takes(self, type_: Type) -> bool:
        return type_.kind is Kind.JSON

    def takes_argument(self, operator: str, argument: Type, type_: Type) -> bool:
        return operator not in ("@>", "<@", "=") or argument.kind is Kind.JSON

    def terms(self, value: object, type_: Type) -> list[bytes]:
        return _leaves(value) or [_NO_LEAVES]

    def query(self, operator: str, values: Sequence[object], type_: Type) -> Query | None:
        if operator in ("@?", "@@"):
            return cast("_NeededLeaves", service("indexing of jsonpath"))(operator, str(values[0]), _leaf)
        leaves = _leaves(values[0])
        if operator == "<@":
            return any_of([*leaves, _NO_LEAVES])
        return all_of(leaves if operator == "@>" else leaves or [_NO_LEAVES])


class JsonKeysAndPaths(JsonPaths):
    name = "jsonb_ops"
    is_default = True
    operators = JsonPaths.operators | {"?", "?|", "?&"}

    def terms(self, value: object, type_: Type) -> list[bytes]:
        return super().terms(value, type_) + _keys(value)

    def query(self, operator: str, values: Sequence[object], type_: Type) -> Query | None:
        if operator.startswith("?"):
            return any_of(_keys(values[0])) if operator == "?|" else all_of(_keys(values[0]))
        query = super().query(operator, values, type_)
        return all_of(_keys(values[0])) if query is None and operator == "@>" else query


def _leaves(document: object) -> list[bytes]:
    leaves = []
    waiting = [(_LEAF, document)]
    while waiting:
        path, value = waiting.pop()
        if isinstance(value, dict):
            waiting += [(_below(path, name), item) for name, item in value.items()]
        elif isinstance(value, list):
            waiting += [(path, item) for item in value]
        else:
            leaves.append(path + json_bytes(value))
    return leaves


def _leaf(names: Sequence[str], value: object) -> bytes:
    return reduce(_below, names, _LEAF) + json_bytes(value)


def _below(path: bytes, name: str) -> bytes:
    return shortened(path + _encoded(name) + b"\0")


def _keys(document: object) -> list[bytes]:
    """What ? finds: the names in an object, the texts in an array, or the text that the document is."""
    candidates = document if isinstance(document, dict | list) else [document]
    return [_KEY + _encoded(name) for name in candidates if isinstance(name, str)]


def _encoded(text: str) -> bytes:
    return text.encode("utf-8", "surrogatepass")


register_operator_class(JsonPaths())
register_operator_class(JsonKeysAndPaths())
