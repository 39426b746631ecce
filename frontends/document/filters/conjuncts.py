"""The terms of a filter that an index can serve, and those that an upsert starts with.

    {"age": {"$gt": 30}, "$or": [{"city": "Rome"}, {"zip": "1"}]}
        conjuncts   age > 30                                      each holds for all documents that match
        choices     one of these must hold: city = Rome, zip = 1

They may be weaker than the filter, but never stronger: the whole filter tests each document from the index again.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from bson import ObjectId
from msgspec.structs import replace

from phantomdb.frontends.document import values
from phantomdb.frontends.document.errors import BadValue
from phantomdb.frontends.document.values import MISSING, SCALARS, Regex
from phantomdb.plugin import Conjunct, Interval

_OPTIONS = {"i": re.IGNORECASE, "m": re.MULTILINE, "s": re.DOTALL, "x": re.VERBOSE, "u": re.UNICODE}
_REGEXES = (Regex, re.Pattern)
_RANGES = {"$lt": "lt", "$lte": "lte", "$gt": "gt", "$gte": "gte"}
_MIRRORED = {"$eq": "$eq", "$lt": "$gt", "$lte": "$gte", "$gt": "$lt", "$gte": "$lte"}
_NEGATED = {"$lt": "$gte", "$lte": "$gt", "$gt": "$lte", "$gte": "$lt"}
# The least value of a type. A range from there on has the whole type, since ranges have one class of values.
_LEAST: dict[object, object] = {
    **dict.fromkeys(("string", 2), ""),
    **dict.fromkeys(("bool", 8), False),
    **dict.fromkeys(("objectId", 7), ObjectId(bytes(12))),
    **dict.fromkeys(("number", "int", "long", "double", "decimal", 1, 16, 18, 19), float("-inf")),
}


def is_regex(value: object) -> bool:
    return isinstance(value, _REGEXES)


def has_operators(value: object) -> bool:
    """Whether it is an object of operators and not a value; a DBRef is a value."""
    if type(value) in SCALARS or not isinstance(value, (dict, Mapping)) or not value:
        return False
    first = next(iter(value))
    return isinstance(first, str) and first.startswith("$") and first not in ("$ref", "$id", "$db")


def option_flags(options: str, operator: str = "$options") -> int:
    flags = 0
    for letter in options:
        if letter not in _OPTIONS:
            raise BadValue(f" invalid flag in regex options: {letter} ({operator})")
        flags |= _OPTIONS[letter]
    return flags


def _serves(value: object) -> bool:
    """Whether an index can find the value: not a regex, an array (which matches as a whole and by its elements) or
    NaN."""
    if type(value) in SCALARS:
        return value == value
    if is_regex(value) or isinstance(value, list | tuple):
        return False
    return not (values.is_number(value) and values.number_of(value) != values.number_of(value))


class FilterTerms:
    """Collects the terms of a filter. `variables`: of $expr, with their current values."""

    def __init__(self, variables: Mapping[str, object]) -> None:
        self.variables = variables
        self.conjuncts: list[Conjunct] = []
        self.equalities: list[tuple[str, object]] = []
        self.choices: list[tuple[tuple[Conjunct, ...], ...]] = []

    def add(self, filter_: Mapping[str, Any]) -> None:
        for name, value in filter_.items():
            if name == "$and" or (name == "$or" and len(value) == 1):
                for item in value:
                    self.add(item)
            elif name == "$or":
                self._add_choice([clause for item in value for clause in self._clauses(item)])
            elif name == "$nor":
                for item in value:
                    if len(item) == 1:
                        ((path, condition),) = item.items()
                        if path[:1] != "$":
                            self._add_denied(path, condition)
            elif name == "$expr":
                self._add_expression(value)
            elif name.startswith("$"):
                continue
            elif has_operators(value):
                for operator, operand in value.items():
                    self._add_operator(name, operator, operand)
                if "$regex" in value:
                    self._add_regex(name, value["$regex"], value.get("$options") or "")
            elif is_regex(value):
                self._add_regex(name, value, "")
            else:
                self._add_operator(name, "$eq", value)

    def _inner(self, filter_: Mapping[str, object]) -> FilterTerms:
        inner = FilterTerms(self.variables)
        inner.add(filter_)
        return inner

    def _clauses(self, filter_: Mapping[str, object]) -> Sequence[Sequence[Conjunct]]:
        """The conjuncts of one clause of $or, which may be a choice itself."""
        inner = self._inner(filter_)
        return inner.choices[0] if inner.choices and not inner.conjuncts else [inner.conjuncts]

    def _add_choice(self, clauses: Sequence[Sequence[Conjunct]]) -> None:
        if all(clauses):
            self.choices.append(tuple(map(tuple, clauses)))

    def _add_operator(self, path: str, operator: str, value: Any) -> None:
        if operator == "$eq":
            self.equalities.append((path, value))
            self._add_equal(path, value)
        elif operator in _RANGES:
            if value is None:
                if operator in ("$lte", "$gte"):
                    self.conjuncts.append(Conjunct(path, "eq", None))
            elif _serves(value) and (type(value) in SCALARS or not isinstance(value, Mapping)):
                self.conjuncts.append(Conjunct(path, _RANGES[operator], value))
        elif operator == "$in":
            plain, patterns = [item for item in value if not is_regex(item)], list(filter(is_regex, value))
            if all(map(_serves, plain)):
                if not patterns:
                    self.conjuncts.append(Conjunct(path, "in", plain))
                elif all(starts := [self._starts(path, item, "") for item in patterns]):
                    self._add_choice(
                        [*([[Conjunct(path, "in", plain)]] if plain else []), *itertools.chain.from_iterable(starts)]
                    )
            if value and not patterns and all(values.equal(value[0], item) for item in plain[1:]):
                self.equalities.append((path, value[0]))
        elif operator == "$all":
            self.equalities += [(path, item) for item in value if not has_operators(item) and not is_regex(item)]
            for item in value:
                if has_operators(item):  # $elemMatch
                    self._add_elements(path, item["$elemMatch"])
                elif item is not None:
                    self._add_equal(path, item)
        elif operator == "$elemMatch":
            self._add_elements(path, value)
        elif operator == "$not":
            self._add_denied(path, value)
        elif operator == "$exists":
            self.conjuncts.append(Conjunct(path, "exists" if value else "missing", None))
        elif operator == "$type":
            if value in ("null", 10):
                self.conjuncts.append(Conjunct(path, "eq", None))
            elif isinstance(value, str | int) and value in _LEAST:
                self.conjuncts.append(Conjunct(path, "gte", _LEAST[value]))

    def _add_equal(self, path: str, value: object) -> None:
        if _serves(value) or isinstance(value, Interval):  # which is a tuple, but no array
            self.conjuncts.append(Conjunct(path, "eq", value))
        elif isinstance(value, list | tuple) and (not value or _serves(value[0])):
            # An index has an entry for each element; an element that is an array is one entry.
            self._add_choice([[Conjunct(path, "eq", value[0] if value else None)], [Conjunct(path, "eq", list(value))]])

    def _add_denied(self, path: str, value: Any) -> None:
        """A comparison that must be false. With several, any of them may be the false one, so that none can be used."""
        if has_operators(value) and len(value) == 1:
            ((operator, operand),) = value.items()
            if operator in _RANGES and operand is not None and _serves(operand) and not isinstance(operand, Mapping):
                self.conjuncts.append(Conjunct(path, _RANGES[operator], operand, True))

    def _add_elements(self, path: str, value: Mapping[str, Any]) -> None:
        """Conditions of $elemMatch also hold for the path to the elements. Not so null: an element may lack the
        field."""
        if has_operators(value) and next(iter(value)) not in ("$and", "$or", "$nor"):
            inner, below, element = self._inner({path: value}), "", len(self.conjuncts) + 1
        else:
            inner, below, element = self._inner(value), f"{path}.", 0

        def of_elements(conjuncts: Sequence[Conjunct]) -> list[Conjunct]:
            return [
                replace(one, path=below + one.path, element=element)
                for one in conjuncts
                if one.operator == "exists"
                or (one.value is not None and not one.denies and (one.operator != "in" or None not in one.value))
            ]

        self.conjuncts += of_elements(inner.conjuncts)
        for clauses in inner.choices:
            self._add_choice(list(map(of_elements, clauses)))

    def _add_regex(self, path: str, value: object, options: str) -> None:
        if clauses := self._starts(path, value, options):
            self._add_choice(clauses)

    @staticmethod
    def _starts(path: str, value: Any, options: str) -> list[list[Conjunct]]:
        """Texts that begin with the fixed start of the pattern, or the pattern itself as a value. Empty: it has no
        fixed start."""
        pattern, flags = (value.pattern, value.flags) if is_regex(value) else (value, 0)
        start = fixed_start(pattern if isinstance(pattern, str) else "", flags | option_flags(options))
        if not start:
            return []
        last = max(0xE000, ord(start[-1]) + 1) if ord(start[-1]) >= 0xD7FF else ord(start[-1]) + 1
        bounds = [Conjunct(path, "gte", start)]
        if last < 0x110000:
            bounds.append(Conjunct(path, "lt", start[:-1] + chr(last)))
        return [bounds, [Conjunct(path, "eq", Regex(pattern, flags | option_flags(options)))]]

    # ---- expressions

    def _add_expression(self, expression: object) -> None:
        """Comparisons of a field with a value. They order values of all classes, and missing ones come first: greater
        than 5 is everything except the lesser values in the class of 5."""
        if not isinstance(expression, Mapping) or len(expression) != 1:
            return
        ((operator, arguments),) = expression.items()
        if operator == "$and" and isinstance(arguments, list | tuple):
            for item in arguments:
                self._add_expression(item)
        if not isinstance(arguments, list | tuple) or len(arguments) != 2:
            return
        path, constants = _field(arguments[0]), list(self._constant(arguments[1]))
        if path is None and operator in _MIRRORED:
            operator = _MIRRORED[operator]
            path, constants = _field(arguments[1]), list(self._constant(arguments[0]))
        if path is None or not constants:
            return
        value = constants[0]
        if operator == "$eq" and _serves(value):
            self.conjuncts.append(Conjunct(path, "eq", value))
        elif operator == "$in" and isinstance(value, list | tuple) and all(map(_serves, value)):
            self.conjuncts.append(Conjunct(path, "in", list(value)))
        elif operator in _RANGES and value is not None and _serves(value) and not isinstance(value, Mapping):
            self.conjuncts.append(Conjunct(path, _RANGES[_NEGATED[operator]], value, True, True))

    def _constant(self, expression: object) -> Iterator[object]:
        """The value of an expression, if it is the same in every document."""
        if isinstance(expression, str) and expression.startswith("$"):
            name, *steps = expression[2:].split(".")
            if expression.startswith("$$") and name in self.variables and not steps:
                value = self.variables[name]
                yield None if value is MISSING else value
        elif isinstance(expression, Mapping):
            if list(expression) == ["$literal"]:
                yield expression["$literal"]
        elif not isinstance(expression, list | tuple):
            yield expression
        else:
            items = [value for item in expression for value in self._constant(item)]
            if len(items) == len(expression):
                yield items


def _field(expression: object) -> str | None:
    """ "a.b" of "$a.b"."""
    if isinstance(expression, str) and expression[:1] == "$" and expression[1:2] not in ("$", ""):
        return expression[1:]
    return None


def fixed_start(pattern: str, flags: int) -> str:
    """The text that every match of a regular expression begins with: "ab" for ^ab+c. "": there is none."""
    pattern = "^" + pattern[2:] if pattern.startswith("\\A") else pattern
    if not pattern.startswith("^") or "|" in pattern or flags & ~(re.UNICODE | re.DOTALL):
        return ""
    start, index = "", 1
    while index < len(pattern):
        letter = pattern[index]
        if letter == "\\" and index + 1 < len(pattern) and not pattern[index + 1].isalnum():
            index += 1
            letter = pattern[index]
        elif letter in "\\^$.*+?{}[]()":
            return start[:-1] if letter in "*?{" else start
        start += letter
        index += 1
    return start
