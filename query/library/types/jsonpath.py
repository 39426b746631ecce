"""Paths of SQL/JSON. A path is checked when it is read, and stored as the text that PostgreSQL writes for it."""

from __future__ import annotations

import json
from decimal import Decimal

from phantomdb.core._ext.codec import unchanged
from phantomdb.query.errors import (
    InvalidBinaryRepresentation,
    InvalidTextRepresentation,
    StatementTooComplex,
    SyntaxFailure,
)
from phantomdb.query.library.functions.json_path_parser import LAST_LEVEL, REGEX_FLAGS, Node, parse
from phantomdb.query.types import Cast, Context, DataType, Type
from phantomdb.query.types.registry import register

_WORDS = {"or": "||", "and": "&&", "starts": "starts with", "=": "==", "<>": "!="}
_PRIORITIES = {"or": 0, "and": 1, "compare": 2, "starts": 2, "+": 3, "-": 3, "*": 4, "/": 4, "%": 4, "unary": 5}
_TIGHTEST = 6
_OPERATIONS = frozenset({"or", "and", "compare", "starts", "binary", "unary", "like"})


@register
class JsonPath(DataType):
    name, oid, array_oid = "jsonpath", 4072, 4073
    category = "S"  # PostgreSQL has U; here a path and a text have a common type

    def parse(self, text: str) -> str:
        if not text.strip():
            raise InvalidTextRepresentation(f'invalid input syntax for type jsonpath: "{text}"')
        path = parse(text)
        try:
            return "strict " * path.is_strict + _Writer().enclosed(path.node)
        except RecursionError:
            raise StatementTooComplex("the path is nested too deeply") from None

    def send(self, value: str, encoding: str) -> bytes:
        return b"\1" + super().send(value, encoding)

    def receive(self, data: bytes, encoding: str) -> object:
        if data[0] != 1:
            raise InvalidBinaryRepresentation(f"unsupported jsonpath version number: {data[0]}")
        return super().receive(data[1:], encoding)

    # The functions take a path as a text, and a text has always been accepted for a path.

    def cast_from(self, source: Type) -> Cast | None:
        return Cast(Context.ASSIGNMENT, self.parse) if source.is_text else None

    def cast_to(self, target: Type) -> Cast | None:
        return Cast(Context.IMPLICIT, unchanged) if target.is_text else None


def _quoted(text: str) -> str:
    return json.dumps(text, ensure_ascii=False)


def _is_number(node: Node) -> bool:
    return node[0] == "constant" and type(node[1]) in (int, Decimal)


def _folded(node: Node) -> Node:
    """A number with a sign is one constant."""
    if node[0] == "unary" and _is_number(operand := _folded(node[2])):
        number = Decimal(operand[1])
        return "constant", number.copy_negate() if node[1] == "-" and number else number
    return node


def _priority(node: Node) -> int:
    return _PRIORITIES.get(node[1] if node[0] == "binary" else _folded(node)[0], _TIGHTEST)


class _Writer:
    """Writes a tree of path_parser.py. `@` means something only in a filter, and `last` only in a subscript."""

    def __init__(self, *, is_in_filter: bool = False, is_in_subscript: bool = False) -> None:
        self.is_in_filter, self.is_in_subscript = is_in_filter, is_in_subscript

    def enclosed(self, node: Node) -> str:
        return f"({self.text(node)})" if _folded(node)[0] in _OPERATIONS else self.text(node)

    def operand(self, node: Node, operation: Node) -> str:
        return self.enclosed(node) if _priority(node) <= _priority(operation) else self.text(node)

    def text(self, node: Node) -> str:
        match _folded(node):
            case ("root",):
                return "$"
            case ("item",) if self.is_in_filter:
                return "@"
            case ("item",):
                raise SyntaxFailure("@ is not allowed in root expressions")
            case ("last",) if self.is_in_subscript:
                return "last"
            case ("last",):
                raise SyntaxFailure("LAST is allowed only in array subscripts")
            case ("variable", name):
                return f"${_quoted(name)}"
            case ("constant", value):
                return f"{value:f}" if isinstance(value, Decimal) else json.dumps(value, ensure_ascii=False)
            case ("unary", sign, operand):
                return f"{sign}{self.operand(operand, node)}"
            case ("binary" | "compare", word, left, right) | ("or" | "and" | "starts" as word, left, right):
                return f"{self.operand(left, node)} {_WORDS.get(word, word)} {self.operand(right, node)}"
            case ("like", operand, regex, flags):
                return f"{self.operand(operand, node)} like_regex {_quoted(regex)}{_flags(flags)}"
            case ("not", operand):
                return f"!({self.text(operand)})"
            case ("exists", operand):
                return f"exists ({self.text(operand)})"
            case ("unknown", operand):
                return f"({self.text(operand)}) is unknown"
        base = node[1]
        is_loose = _is_number(_folded(base)) or base[0] in ("not", "exists", "unknown")
        return (f"({self.text(base)})" if is_loose else self.enclosed(base)) + self.step(node)

    def step(self, node: Node) -> str:
        """What an accessor adds to its base."""
        match node:
            case ("member", _, name):
                return f".{_quoted(name)}"
            case ("method", _, name):
                return f".{name}()"
            case ("below", _, least, most):
                first, last = ["last" if level == LAST_LEVEL else str(level) for level in (least, most)]
                levels = first if least == most else f"{first} to {last}"
                return ".**" if (least, most) == (0, LAST_LEVEL) else f".**{{{levels}}}"
            case ("element", _, ranges):
                text = _Writer(is_in_filter=self.is_in_filter, is_in_subscript=True).text
                parts = [text(start) if stop is start else f"{text(start)} to {text(stop)}" for start, stop in ranges]
                return f"[{','.join(parts)}]"
            case ("filter", _, predicate):
                return f"?({_Writer(is_in_filter=True, is_in_subscript=self.is_in_subscript).text(predicate)})"
        return ".*" if node[0] == "members" else "[*]"


def _flags(flags: str) -> str:
    return f' flag "{"".join([flag for flag in REGEX_FLAGS if flag in flags])}"' if flags else ""
