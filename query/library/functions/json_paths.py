"""The path language of SQL/JSON: jsonb_path_query() and its relatives.

In a lax path, which is the default, a step that does not fit the value finds nothing, and a step that needs an array's
elements unwraps the array. In a strict path both are errors, except after `.**`, where both find nothing. A predicate
is true, false or unknown, which is None.

Each step takes all items of the step before it. PostgreSQL takes one item through all steps, which differs only if
there is an error. So a search that fails is repeated in that order, for the items that come before the error.
"""

from __future__ import annotations

import math
import operator
from collections.abc import Callable, Iterable, Iterator
from decimal import Decimal
from functools import cache, lru_cache
from typing import Any, TypeGuard

from msgspec import Struct

from phantomdb.query import context
from phantomdb.query._ext.text import keys_in_order
from phantomdb.query._ext.values.kernels import kind_of, outer
from phantomdb.query.errors import (
    DivisionByZero,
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
from phantomdb.query.functions.numbers.arithmetic import numeric_quotient
from phantomdb.query.functions.registry import FunctionKind, Overload, register, scalar
from phantomdb.query.library.functions.json_path_parser import LAST_LEVEL, Node, like_regex, parse
from phantomdb.query.values import BOOL, JSON, TEXT, JsonNull
from phantomdb.query.values.numbers import EXACT

MAX_WORK, _CHECKED_EACH = 20_000_000, 10_000  # counted in steps and the items they find
_ROOT = ("root",)
_PLAIN_STEPS = ("member", "elements")
_STEPS = (*_PLAIN_STEPS, "members", "below", "element", "filter", "method")
_OF_WHOLE_ARRAYS = ("type", "size")  # the methods for which a lax path unwraps no array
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
_COMPARABLE: dict[type, tuple[type, ...]] = {str: (str,), int: (int, Decimal), Decimal: (Decimal, int)}  # as they are
_OF_NUMBER: dict[str, Callable[[_Number], _Number]] = {
    "double": lambda number: number,
    "abs": lambda number: number.__abs__(),
    "floor": math.floor,
    "ceiling": math.ceil,
}


def _is_number(value: object) -> TypeGuard[_Number]:
    return isinstance(value, _Number) and not isinstance(value, bool)


def find_items(document: object, path: str, variables: object = None, is_silent: bool = False) -> list[object]:
    """The items that `path` finds, as parts of documents. Errors are JsonPathFailure and those of values; with
    `is_silent` the result has the items before the error instead."""
    find, run = _compiled(path), _run_of(document, variables)
    try:
        return find(run, None)
    except _FATAL:
        raise
    except QueryError:
        items: list[object] = []
    try:
        items.extend(_compiled_in_turn(path)(run, None))  # keeps what it has got before an error
    except QueryError as error:
        if not is_silent or isinstance(error, _FATAL):
            raise
    return items


def _run_of(document: object, variables: object) -> _Run:
    if not (variables is None or isinstance(variables, dict)):
        raise JsonPathFailure('"vars" argument is not an object')
    return _Run(None if document.__class__ is JsonNull else document, variables)


class _Run(Struct, gc=False):
    """One search in one document."""

    document: object
    variables: dict[str, object] | None
    last: int | None = None  # the last subscript of the array that is being subscripted
    work: int = 0
    checked: int = 0
    given: object = None  # the one item that a step takes: see _Compiler.in_turn()

    def counted(self, items: list[object], passed: int = 1) -> list[object]:
        """Returns the items that a step has found. `passed`: how many more it has met."""
        self.work += passed + len(items)
        if self.work > self.checked + _CHECKED_EACH:
            self.checked = self.work
            if (cancellation := context.current().cancellation) is not None:
                cancellation.check()
            if self.work > MAX_WORK:  # repeated `.**` finds the same items again and again
                raise StatementTooComplex("the path finds too many items")
        return items


# What nodes are compiled to. The second argument is the item that @ stands for.
_Find = Callable[[_Run, object], list[object]]
_FindInTurn = Callable[[_Run, object], Iterable[object]]
_Test = Callable[[_Run, object], bool | None]
_PairTest = Callable[[Any, Any], bool | None]


@lru_cache(maxsize=500)
def _compiled(path: str) -> _Find:
    is_strict, node = parse(path)
    return _Compiler(is_strict).items(node)


@lru_cache(maxsize=500)
def _compiled_in_turn(path: str) -> _FindInTurn:
    is_strict, node = parse(path)
    return _Compiler(is_strict).in_turn(node)


@lru_cache(maxsize=500)
def _compiled_exists(path: str) -> _Test:
    is_strict, node = parse(path)
    return _Compiler(is_strict).exists(node)


def _values(members: dict[str, object]) -> list[object]:
    return [members[key] for key in keys_in_order(members)]


def _laxly(items: list[object], name: str | None) -> list[object]:
    """One step: .name, or [*] for None."""
    result: list[object] = []
    for each in items:
        if name is None:
            result += each if isinstance(each, list) else (each,)
            continue
        for part in each if isinstance(each, list) else (each,):
            if isinstance(part, dict) and name in part:
                result.append(part[name])
    return result


class _Compiler:
    """Makes a function of each node, so that a search decides nothing that depends on the path alone."""

    def __init__(self, is_strict: bool, *, is_below: bool = False) -> None:
        self.is_strict = is_strict
        self.refuses_misfits = is_strict and not is_below  # a step that does not fit its value is an error

    def after(self, base: Node) -> _Compiler:
        """The compiler for a step that follows `base`."""
        while base[0] != "below" and base[0] in (*_STEPS, "given"):
            base = base[1]
        return _Compiler(self.is_strict, is_below=True) if base[0] == "below" else self

    def items(self, node: Node) -> _Find:
        if node[0] in _PLAIN_STEPS:
            return self._plain(node)
        method: Callable[..., _Find] | None = getattr(self, f"_{node[0]}", None)
        if method is not None:
            return method(*node[1:])
        test = self.test(node)
        return lambda run, item: [test(run, item)]

    def opened(self, node: Node) -> _Find:
        """The items of `node`, with arrays replaced by their elements unless the path is strict."""
        return self.items(node if self.is_strict or node[0] in ("constant", "given") else ("elements", node))

    def in_turn(self, node: Node) -> _FindInTurn:
        """The items of `node`, each of which passes all steps before the next one begins."""
        kind = node[0]
        bases: _FindInTurn
        if kind == "unary":
            bases, steps = self.opened(node[2]), [self.items((kind, node[1], ("given", _ROOT)))]
        elif kind in _STEPS:
            opens = kind in ("members", "filter") or (kind == "method" and node[2] not in _OF_WHOLE_ARRAYS)
            bases = self.in_turn(("elements", node[1]) if opens and not self.is_strict else node[1])
            arguments = [((bounds,),) for bounds in node[2]] if kind == "element" else [node[2:]]
            steps = [self.items((kind, ("given", node[1]), *each)) for each in arguments]
        else:
            return self.items(node)

        def find(run: _Run, item: object) -> Iterator[object]:
            for each in bases(run, item):
                for step in steps:
                    run.given = each
                    yield from step(run, item)

        return find

    def exists(self, node: Node) -> _Test:
        """Whether `node` has an item. A lax path raises only the errors that come before its first one."""
        items, in_turn = self.items(node), cache(lambda: self.in_turn(node))

        def test(run: _Run, item: object) -> bool:
            try:
                return bool(items(run, item))
            except QueryError as error:
                if self.is_strict or isinstance(error, _FATAL):
                    raise
            return any(True for _ in in_turn()(run, item))

        return test

    # ---------------------------------------------------------------- leaves

    def _root(self) -> _Find:
        return lambda run, _item: [run.document]

    def _item(self) -> _Find:
        return lambda _run, item: [item]

    def _given(self, _base: Node) -> _Find:
        return lambda run, _item: run.counted([run.given])

    def _constant(self, value: object) -> _Find:
        return lambda _run, _item: [value]

    def _last(self) -> _Find:
        def find(run: _Run, _item: object) -> list[object]:
            if run.last is None:
                raise InvalidJsonSubscript("LAST is allowed only in array subscripts")
            return [run.last]

        return find

    def _variable(self, name: str) -> _Find:
        def find(run: _Run, _item: object) -> list[object]:
            if run.variables is None or name not in run.variables:
                raise UndefinedObject(f'could not find jsonpath variable "{name}"')
            return [run.variables[name]]

        return find

    # ---------------------------------------------------------------- steps

    def _plain(self, node: Node) -> _Find:
        """A series of .name and [*], of which most paths consist. In `steps` None stands for [*]."""
        steps: list[str | None] = []
        while node[0] in _PLAIN_STEPS:
            steps.insert(0, node[2] if node[0] == "member" else None)
            node = node[1]
        base, is_strict, is_root = self.items(node), self.is_strict, node[0] == "root"
        step = self.after(node)._strictly if is_strict else _laxly

        def find(run: _Run, item: object) -> list[object]:
            items, passed = base(run, item), 0
            for name in steps:
                passed += len(items)
                items = step(items, name)
            return run.counted(items, passed)

        if node[0] not in ("root", "item") or (is_strict and None in steps):
            return find
        names, ends_open = [name for name in steps if name is not None], steps[-1] is None
        opens_once = steps[-2:] != [None, None]

        def find_in_objects(run: _Run, item: object) -> list[object]:
            """Needs no lists on its way, as long as it meets only objects."""
            value = run.document if is_root else item
            for name in names:
                if not isinstance(value, dict):
                    return find(run, item)
                if name not in value:
                    return find(run, item) if is_strict else []
                value = value[name]
            if not (ends_open and isinstance(value, list)):
                return [value]
            return run.counted(value[:]) if opens_once or list not in map(type, value) else find(run, item)

        return find_in_objects

    def _strictly(self, items: list[object], name: str | None) -> list[object]:
        result: list[object] = []
        for each in items:
            if name is None:
                result += self._array(each) or ()
            elif isinstance(each, dict) and name in each:
                result.append(each[name])
            elif self.refuses_misfits and isinstance(each, dict):
                raise JsonMemberNotFound(f'JSON object does not contain key "{name}"')
            elif self.refuses_misfits:
                raise JsonMemberNotFound("jsonpath member accessor can only be applied to an object")
        return result

    def _array(self, value: object, step: str = "array accessor") -> list[object] | None:
        """The value as an array; None: the step finds nothing in it."""
        if isinstance(value, list):
            return value
        if self.refuses_misfits:
            raise JsonArrayNotFound(f"jsonpath {step} can only be applied to an array")
        return None if self.is_strict else [value]

    def _members(self, base: Node) -> _Find:
        opened, refuses_misfits = self.opened(base), self.after(base).refuses_misfits

        def find(run: _Run, item: object) -> list[object]:
            result: list[object] = []
            for each in opened(run, item):
                if isinstance(each, dict):
                    result += _values(each)
                elif refuses_misfits:
                    raise JsonMemberNotFound("jsonpath wildcard member accessor can only be applied to an object")
            return run.counted(result)

        return find

    def _below(self, base: Node, least: int, most: int) -> _Find:
        items, wants_leaves = self.items(base), least == most == LAST_LEVEL

        def find(run: _Run, item: object) -> list[object]:
            result: list[object] = []
            waiting = [(each, 0) for each in reversed(items(run, item))]
            while waiting:
                each, level = waiting.pop()
                if level >= least or (wants_leaves and level and not isinstance(each, dict | list)):
                    result.append(each)
                if level < most and isinstance(each, dict | list):
                    parts = _values(each) if isinstance(each, dict) else each
                    waiting += reversed([(part, level + 1) for part in parts])
            return run.counted(result)

        return find

    def _element(self, base: Node, ranges: tuple[tuple[Node, Node], ...]) -> _Find:
        items, step, bounds = self.items(base), self.after(base), list[tuple[_Find, _Find]]()
        for start, stop in ranges:  # a single subscript is both; compiling it twice would double at each nesting
            bounds.append((lower := step.items(start), lower if stop is start else step.items(stop)))

        def find(run: _Run, item: object) -> list[object]:
            result: list[object] = []
            arrays, outer_last = map(step._array, items(run, item)), run.last
            try:
                for each in arrays:
                    if each is None:
                        continue
                    run.last = len(each) - 1
                    for start, stop in bounds:
                        first = _subscript(start(run, item))
                        last = first if stop is start else _subscript(stop(run, item))
                        if step.refuses_misfits and not 0 <= first <= last < len(each):
                            raise InvalidJsonSubscript("jsonpath array subscript is out of bounds")
                        result += each[max(first, 0) : max(last + 1, 0)]
            finally:
                run.last = outer_last
            return run.counted(result)

        return find

    def _filter(self, base: Node, predicate: Node) -> _Find:
        opened, test = self.opened(base), self.after(base).test(predicate)

        def find(run: _Run, item: object) -> list[object]:
            items = opened(run, item)
            if len(items) == 1:
                return items if test(run, items[0]) else []
            return [each for each in items if test(run, each)]

        return find

    def _method(self, base: Node, name: str) -> _Find:
        items, step = self.items(base) if name in _OF_WHOLE_ARRAYS else self.opened(base), self.after(base)
        return lambda run, item: run.counted(step._applied(name, items(run, item)))

    def _applied(self, name: str, items: list[object]) -> list[object]:
        if name == "type":
            return list(map(kind_of, items))
        if name == "size":
            return [len(array) for each in items if (array := self._array(each, "item method .size()")) is not None]
        if name == "keyvalue":
            objects = [each for each in items if isinstance(each, dict)]
            if len(objects) != len(items):
                raise JsonMemberNotFound("jsonpath item method .keyvalue() can only be applied to an object")
            return [{"key": key, "value": each[key], "id": 0} for each in objects for key in keys_in_order(each)]
        return [_number(each, name) for each in items]

    # ---------------------------------------------------------------- numbers

    def _unary(self, sign: str, operand: Node) -> _Find:
        opened = self.opened(operand)

        def find(run: _Run, item: object) -> list[object]:
            items = opened(run, item)
            numbers = [each for each in items if _is_number(each)]
            if len(numbers) != len(items):
                raise NonNumericJsonItem(f"operand of unary jsonpath operator {sign} is not a numeric value")
            return [-each if sign == "-" else each for each in numbers]

        return find

    def _binary(self, sign: str, left: Node, right: Node) -> _Find:
        sides = ("left", self.opened(left)), ("right", self.opened(right))

        def find(run: _Run, item: object) -> list[object]:
            values = []
            for side, opened in sides:
                items = opened(run, item)
                if len(items) != 1 or not _is_number(number := items[0]):
                    raise JsonPathFailure(f"{side} operand of jsonpath operator {sign} is not a single numeric value")
                values.append(Decimal(number))
            return run.counted([_ARITHMETIC[sign](*values)])

        return find

    # ---------------------------------------------------------------- predicates

    def test(self, node: Node) -> _Test:
        kind, *operands = node
        if kind in ("and", "or"):
            return _connected(*map(self.test, operands), decisive=kind == "or")
        if kind in ("not", "unknown"):
            inside = self.test(operands[0])
            if kind == "unknown":
                return lambda run, item: inside(run, item) is None
            return lambda run, item: None if (result := inside(run, item)) is None else not result
        if kind == "compare":
            return self._pairs(operands[1], operands[2], _comparison(operands[0]))
        if kind == "starts":
            return self._pairs(operands[0], operands[1], _starts)
        if kind == "like":
            return self._pairs(operands[0], ("constant", ""), _like(operands[1], operands[2]))
        holds = self.exists(operands[0]) if kind == "exists" else _truth(self.items(node))

        def test(run: _Run, item: object) -> bool | None:
            try:
                return holds(run, item)
            except _FATAL:
                raise
            except QueryError:
                return None

        return test

    def _pairs(self, left: Node, right: Node, holds: _PairTest) -> _Test:
        """Whether the test holds for any pair of items; unknown if a pair cannot be tested."""
        lefts, rights, is_strict = self.opened(left), self.opened(right), self.is_strict
        is_of_item, constant = left[0] == "item" and right[0] == "constant", right[-1]

        def test(run: _Run, item: object) -> bool | None:
            try:
                if is_of_item and not isinstance(item, list):
                    return holds(item, constant)
                others, ones = rights(run, item), lefts(run, item)
                if len(ones) == 1 == len(others):
                    return holds(ones[0], others[0])
                results = [holds(one, other) for one in ones for other in others]
            except _FATAL:
                raise
            except QueryError:
                return None
            if is_strict and None in results:
                return None
            return True if True in results else None if None in results else False

        return test


def _subscript(values: list[object]) -> int:
    if len(values) != 1 or not _is_number(index := values[0]):
        raise InvalidJsonSubscript("jsonpath array subscript is not a single numeric value")
    return int(index)


def _number(value: object, name: str) -> _Number:
    if name == "double" and isinstance(value, str):
        try:
            number = float(value)
        except ValueError:
            number = math.nan
        if math.isfinite(number):
            return Decimal(repr(number).removesuffix(".0"))
    if not _is_number(value):
        raise NonNumericJsonItem(f"jsonpath item method .{name}() can only be applied to a numeric value")
    return _OF_NUMBER[name](value)


def _truth(items: _Find) -> _Test:
    def test(run: _Run, item: object) -> bool | None:
        values = items(run, item)
        return values[0] if len(values) == 1 and isinstance(values[0], bool) else None

    return test


def _connected(left: _Test, right: _Test, *, decisive: bool) -> _Test:
    def test(run: _Run, item: object) -> bool | None:
        if (one := left(run, item)) is decisive or (other := right(run, item)) is decisive:
            return decisive
        return None if one is None else other

    return test


def _comparison(sign: str) -> _PairTest:
    compare = _COMPARE[sign]

    def test(one: object, other: object) -> bool | None:
        if other.__class__ in _COMPARABLE.get(one.__class__, ()):
            return compare(one, other)
        kind = kind_of(one)
        if kind != kind_of(other):
            return sign == "<>" if "null" in (kind, kind_of(other)) else None
        if kind in ("array", "object"):
            return None
        return compare(0, 0) if kind == "null" else compare(one, other)

    return test


def _like(text: str, flags: str) -> _PairTest:
    search = like_regex(text, flags)
    return lambda value, _: search(value) is not None if isinstance(value, str) else None


def _starts(text: object, start: object) -> bool | None:
    return text.startswith(start) if isinstance(text, str) and isinstance(start, str) else None


def _remainder(dividend: Decimal, divisor: Decimal) -> Decimal:
    if not divisor:
        raise DivisionByZero("division by zero")
    return EXACT.remainder(dividend, divisor)


_ARITHMETIC: dict[str, Callable[[Decimal, Decimal], Decimal]] = {
    "+": EXACT.add,
    "-": EXACT.subtract,
    "*": EXACT.multiply,
    "/": numeric_quotient,
    "%": _remainder,
}


# -------------------------------------------------------------------- functions


def _exists(document: object, path: str, variables: object = None, is_silent: bool = False) -> bool | None:
    exists, run = _compiled_exists(path), _run_of(document, variables)
    try:
        return exists(run, None)
    except QueryError as error:
        if is_silent and not isinstance(error, _FATAL):
            return None
        raise


def _match(document: object, path: str, variables: object = None, is_silent: bool = False) -> bool | None:
    items = find_items(document, path, variables, is_silent)
    if len(items) == 1 and (items[0] is None or isinstance(items[0], bool)):
        return items[0]
    if is_silent:
        return None
    raise JsonPathFailure("single boolean result is expected")


def _first(document: object, path: str, variables: object = None, is_silent: bool = False) -> object:
    items = find_items(document, path, variables, is_silent)
    return outer(items[0]) if items else None


def _query(document: object, path: str, variables: object = None, is_silent: bool = False) -> Iterable[object]:
    return map(outer, find_items(document, path, variables, is_silent))


def _query_array(document: object, path: str, variables: object = None, is_silent: bool = False) -> list[object]:
    return find_items(document, path, variables, is_silent)


def _members(path: str, *_others: object) -> tuple[str, ...] | None:
    return _first_names(path)


@lru_cache(maxsize=500)
def _first_names(path: str) -> tuple[str, ...] | None:
    """The members of the document with which the path begins at each $. None: it looks at others, too."""
    names: list[str] = []
    waiting = [parse(path)[1]]
    while waiting:
        node = waiting.pop()
        if node == _ROOT:
            return None
        if node[:2] == ("member", _ROOT):
            names.append(node[2])
        else:
            waiting += [part for part in node if isinstance(part, tuple)]
    return tuple(names)


_ARGUMENTS = (JSON, TEXT, JSON, BOOL)
for _name, _result, _python, _summary in (
    ("jsonb_path_exists", BOOL, _exists, "whether an SQL/JSON path finds anything"),
    ("jsonb_path_match", BOOL, _match, "the result of a path's predicate"),
    ("jsonb_path_query_array", JSON, _query_array, "an array of the items that a path finds"),
    ("jsonb_path_query_first", JSON, _first, "the first item that a path finds"),
):
    scalar(_name, _ARGUMENTS, _result, _python, None, _summary, optional=2, members=_members)
scalar(
    "@?",
    (JSON, TEXT),
    BOOL,
    lambda document, path: _exists(document, path, None, True),
    None,
    "whether a path finds anything; NULL instead of an error",
    members=_members,
)
scalar(
    "@@",
    (JSON, TEXT),
    BOOL,
    lambda document, path: _match(document, path, None, True),
    None,
    "the result of a path's predicate; NULL instead of an error",
    members=_members,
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
