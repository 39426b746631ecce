"""The path language of SQL/JSON: jsonb_path_query() and its relatives.

In a lax path, which is the default, a step that does not fit the value finds nothing, and a step that needs an array's
elements unwraps the array. In a strict path both are errors. A predicate is true, false or unknown, which is None.
"""

from __future__ import annotations

import math
import operator
from collections.abc import Callable, Iterable
from decimal import Decimal
from typing import Any, TypeGuard

from phantomdb.core import context
from phantomdb.core.errors.statements import (
    InvalidJsonSubscript,
    JsonArrayNotFound,
    JsonMemberNotFound,
    JsonPathFailure,
    NonNumericJsonItem,
    QueryError,
    StatementCancelled,
    StatementTooComplex,
    UndefinedObject,
)
from phantomdb.core.functions.json.documents import inner, kind_of, outer
from phantomdb.core.functions.json.path_parser import Node, parse
from phantomdb.core.functions.numbers.arithmetic import numeric_quotient
from phantomdb.core.functions.registry import FunctionKind, Overload, register, scalar
from phantomdb.core.functions.text.pattern_syntax import regular_expression
from phantomdb.core.values import BOOL, JSON, TEXT
from phantomdb.core.values.numbers import EXACT

MAX_WORK, _CHECKED_EACH = 20_000_000, 10_000  # counted in steps and the items they find
_NO_MEMBER = object()
_FATAL = (UndefinedObject, StatementTooComplex, StatementCancelled)
_COMPARE: dict[str, Callable[[Any, Any], bool]] = {
    "=": operator.eq,
    "<>": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}
_Number = int | float | Decimal
_OF_NUMBER: dict[str, Callable[[_Number], _Number]] = {
    "double": lambda number: number,
    "abs": lambda number: number.__abs__(),
    "floor": math.floor,
    "ceiling": math.ceil,
}


def _is_number(value: object) -> TypeGuard[_Number]:
    return isinstance(value, _Number) and not isinstance(value, bool)


def find_items(document: object, path: str, variables: object = None, is_silent: bool = False) -> list[object] | None:
    """The items that `path` finds, as parts of documents. Errors are JsonPathFailure and those of values; with
    `is_silent` the result is None instead."""
    values = {} if variables is None else inner(variables)
    if not isinstance(values, dict):
        raise JsonPathFailure('"vars" argument is not an object')
    is_strict, node = parse(path)
    if (member := _member_at(inner(document), node)) is not _NO_MEMBER:
        return [member]
    try:
        return _Query(inner(document), values, is_strict).items(node, None)
    except QueryError as error:
        if is_silent and not isinstance(error, _FATAL):
            return None
        raise


def _member_at(document: object, node: Node) -> object:
    """What the commonest kind of path finds: one that only names members, all of which are there. Else _NO_MEMBER."""
    names: list[str] = []
    while node[0] == "member":
        _, node, name = node
        names.append(name)
    if node[0] != "root":
        return _NO_MEMBER
    for name in reversed(names):
        document = document.get(name, _NO_MEMBER) if isinstance(document, dict) else _NO_MEMBER
    return document


class _Query:
    def __init__(self, document: object, variables: dict[str, object], is_strict: bool) -> None:
        self.document, self.variables, self.is_strict = document, variables, is_strict
        self.lasts: list[int] = []  # the last subscript of each array that is being subscripted
        self.work, self.checked = 0, 0

    def items(self, node: Node, item: object) -> list[object]:
        method: Callable[..., list[object]] | None = getattr(self, f"_{node[0]}", None)
        result: list[object] = [self.test(node, item)] if method is None else method(item, *node[1:])
        self.work += 1 + len(result)
        if self.work > self.checked + _CHECKED_EACH:
            self.checked = self.work
            if (cancellation := context.current().cancellation) is not None:
                cancellation.check()
            if self.work > MAX_WORK:  # repeated `.**` finds the same items again and again
                raise StatementTooComplex("the path finds too many items")
        return result

    def opened(self, node: Node, item: object) -> list[object]:
        """The items of `node`, with arrays replaced by their elements unless the path is strict."""
        items = self.items(node, item)
        if self.is_strict:
            return items
        return [part for each in items for part in (each if isinstance(each, list) else [each])]

    # ---------------------------------------------------------------- leaves

    def _root(self, _item: object) -> list[object]:
        return [self.document]

    def _item(self, item: object) -> list[object]:
        return [item]

    def _constant(self, _item: object, value: object) -> list[object]:
        return [value]

    def _last(self, _item: object) -> list[object]:
        if not self.lasts:
            raise InvalidJsonSubscript("LAST is allowed only in array subscripts")
        return [self.lasts[-1]]

    def _variable(self, _item: object, name: str) -> list[object]:
        if name not in self.variables:
            raise UndefinedObject(f'could not find jsonpath variable "{name}"')
        return [self.variables[name]]

    # ---------------------------------------------------------------- steps

    def _member(self, item: object, base: Node, name: str) -> list[object]:
        result = []
        for each in self.opened(base, item):
            if isinstance(each, dict) and name in each:
                result.append(each[name])
            elif self.is_strict:
                raise JsonMemberNotFound(
                    f'JSON object does not contain key "{name}"'
                    if isinstance(each, dict)
                    else "jsonpath member accessor can only be applied to an object"
                )
        return result

    def _members(self, item: object, base: Node) -> list[object]:
        result: list[object] = []
        for each in self.opened(base, item):
            if isinstance(each, dict):
                result += each.values()
            elif self.is_strict:
                raise JsonMemberNotFound("jsonpath wildcard member accessor can only be applied to an object")
        return result

    def _below(self, item: object, base: Node, least: int, most: int) -> list[object]:
        result: list[object] = []
        waiting = [(each, 0) for each in reversed(self.items(base, item))]
        while waiting:
            each, level = waiting.pop()
            if level >= least:
                result.append(each)
            if level < most and isinstance(each, dict | list):
                parts = each.values() if isinstance(each, dict) else each
                waiting += reversed([(part, level + 1) for part in parts])
        return result

    def _arrays(self, item: object, base: Node) -> Iterable[list[object]]:
        for each in self.items(base, item):
            if not isinstance(each, list) and self.is_strict:
                raise JsonArrayNotFound("jsonpath array accessor can only be applied to an array")
            yield each if isinstance(each, list) else [each]

    def _elements(self, item: object, base: Node) -> list[object]:
        return [part for each in self._arrays(item, base) for part in each]

    def _element(self, item: object, base: Node, ranges: tuple[tuple[Node, Node], ...]) -> list[object]:
        result: list[object] = []
        for each in self._arrays(item, base):
            self.lasts.append(len(each) - 1)
            for start, stop in ranges:
                first, last = self.index(start, item), self.index(stop, item)
                if self.is_strict and not 0 <= first <= last < len(each):
                    raise InvalidJsonSubscript("jsonpath array subscript is out of bounds")
                result += each[max(first, 0) : max(last + 1, 0)]
            self.lasts.pop()
        return result

    def index(self, node: Node, item: object) -> int:
        values = self.items(node, item)
        if len(values) != 1 or not _is_number(index := values[0]):
            raise InvalidJsonSubscript("jsonpath array subscript is not a single numeric value")
        return int(index)

    def _filter(self, item: object, base: Node, predicate: Node) -> list[object]:
        return [each for each in self.opened(base, item) if self.test(predicate, each) is True]

    def _method(self, item: object, base: Node, name: str) -> list[object]:
        if name == "type":
            return list(map(kind_of, self.items(base, item)))
        if name == "size":
            if self.is_strict and not all(isinstance(each, list) for each in self.items(base, item)):
                raise JsonArrayNotFound("jsonpath item method .size() can only be applied to an array")
            return [len(each) if isinstance(each, list) else 1 for each in self.items(base, item)]
        items = self.opened(base, item)
        if name == "keyvalue":
            objects = [each for each in items if isinstance(each, dict)]
            if len(objects) != len(items):
                raise JsonMemberNotFound("jsonpath item method .keyvalue() can only be applied to an object")
            return [{"key": key, "value": value, "id": 0} for each in objects for key, value in each.items()]
        return [self.number(each, name) for each in items]

    @staticmethod
    def number(value: object, name: str) -> _Number:
        if name == "double" and isinstance(value, str):
            try:
                number = float(value)
            except ValueError:
                number = math.nan
            if math.isfinite(number):
                return Decimal(repr(number))
        if not _is_number(value):
            raise NonNumericJsonItem(f"jsonpath item method .{name}() can only be applied to a numeric value")
        return _OF_NUMBER[name](value)

    # ---------------------------------------------------------------- numbers

    def _unary(self, item: object, sign: str, operand: Node) -> list[object]:
        items = self.opened(operand, item)
        numbers = [each for each in items if _is_number(each)]
        if len(numbers) != len(items):
            raise NonNumericJsonItem(f"operand of unary jsonpath operator {sign} is not a numeric value")
        return [-each if sign == "-" else each for each in numbers]

    def _binary(self, item: object, sign: str, left: Node, right: Node) -> list[object]:
        values = []
        for side, node in (("left", left), ("right", right)):
            items = self.opened(node, item)
            if len(items) != 1 or not _is_number(number := items[0]):
                raise JsonPathFailure(f"{side} operand of jsonpath operator {sign} is not a single numeric value")
            values.append(Decimal(number))
        return [_ARITHMETIC[sign](*values)]

    # ---------------------------------------------------------------- predicates

    def test(self, node: Node, item: object) -> bool | None:
        kind, *operands = node
        if kind in ("and", "or"):
            decisive = kind == "or"
            results = [self.test(operand, item) for operand in operands]
            return decisive if decisive in results else None if None in results else not decisive
        if kind == "not":
            result = self.test(operands[0], item)
            return None if result is None else not result
        if kind == "unknown":
            return self.test(operands[0], item) is None
        try:
            if kind == "exists":
                return bool(self.items(operands[0], item))
            if kind == "compare":
                return self.pairs(operands[1], operands[2], item, _comparison(operands[0]))
            if kind == "starts":
                return self.pairs(operands[0], operands[1], item, _starts)
            if kind == "like":
                flags = operands[2]
                lines = {(False, False): "p", (True, False): "", (False, True): "n", (True, True): "w"}[
                    "s" in flags, "m" in flags
                ]
                regex = regular_expression(
                    operands[1], lines + "".join(flag for flag in flags if flag in "ixq"), is_test=True
                )
                return self.pairs(
                    operands[0],
                    ("constant", ""),
                    item,
                    lambda text, _: None if not isinstance(text, str) else regex.search(text) is not None,
                )
            values = self.items(node, item)
        except QueryError as error:
            if isinstance(error, _FATAL):
                raise
            return None
        return values[0] if len(values) == 1 and isinstance(values[0], bool) else None

    def pairs(
        self, left: Node, right: Node, item: object, test: Callable[[object, object], bool | None]
    ) -> bool | None:
        """Whether the test holds for any pair of items; unknown if a pair cannot be tested."""
        others = self.opened(right, item)
        results = [test(one, other) for one in self.opened(left, item) for other in others]
        if self.is_strict and None in results:
            return None
        return True if True in results else None if None in results else False


def _comparison(sign: str) -> Callable[[object, object], bool | None]:
    compare = _COMPARE[sign]

    def test(one: object, other: object) -> bool | None:
        kind = kind_of(one)
        if kind != kind_of(other):
            return sign == "<>" if "null" in (kind, kind_of(other)) else None
        if kind in ("array", "object"):
            return None
        return compare(0, 0) if kind == "null" else compare(one, other)

    return test


def _starts(text: object, start: object) -> bool | None:
    return text.startswith(start) if isinstance(text, str) and isinstance(start, str) else None


_ARITHMETIC: dict[str, Callable[[Decimal, Decimal], Decimal]] = {
    "+": EXACT.add,
    "-": EXACT.subtract,
    "*": EXACT.multiply,
    "/": numeric_quotient,
    "%": EXACT.remainder,
}


# -------------------------------------------------------------------- functions


def _exists(document: object, path: str, variables: object = None, is_silent: bool = False) -> bool | None:
    items = find_items(document, path, variables, is_silent)
    return None if items is None else bool(items)


def _match(document: object, path: str, variables: object = None, is_silent: bool = False) -> bool | None:
    items = find_items(document, path, variables, is_silent) or []
    if len(items) == 1 and (items[0] is None or isinstance(items[0], bool)):
        return items[0]
    if is_silent:
        return None
    raise JsonPathFailure("single boolean result is expected")


def _first(document: object, path: str, variables: object = None, is_silent: bool = False) -> object:
    items = find_items(document, path, variables, is_silent)
    return outer(items[0]) if items else None


def _query(document: object, path: str, variables: object = None, is_silent: bool = False) -> Iterable[object]:
    return map(outer, find_items(document, path, variables, is_silent) or [])


def _query_array(document: object, path: str, variables: object = None, is_silent: bool = False) -> list[object]:
    return find_items(document, path, variables, is_silent) or []


_ARGUMENTS = (JSON, TEXT, JSON, BOOL)
scalar("jsonb_path_exists", _ARGUMENTS, BOOL, _exists, None, "whether an SQL/JSON path finds anything", optional=2)
scalar("jsonb_path_match", _ARGUMENTS, BOOL, _match, None, "the result of a path's predicate", optional=2)
scalar(
    "jsonb_path_query_array",
    _ARGUMENTS,
    JSON,
    _query_array,
    None,
    "an array of the items that a path finds",
    optional=2,
)
scalar("jsonb_path_query_first", _ARGUMENTS, JSON, _first, None, "the first item that a path finds", optional=2)
scalar(
    "@?",
    (JSON, TEXT),
    BOOL,
    lambda document, path: _exists(document, path, None, True),
    None,
    "whether a path finds anything; NULL instead of an error",
)
scalar(
    "@@",
    (JSON, TEXT),
    BOOL,
    lambda document, path: _match(document, path, None, True),
    None,
    "the result of a path's predicate; NULL instead of an error",
)
register(
    Overload(
        "jsonb_path_query",
        FunctionKind.TABLE,
        _ARGUMENTS,
        JSON,
        _query,
        None,
        optional=2,
        summary="a row for each item that a path finds",
    )
)
