"""Checks a filter of MongoDB, and compiles it to the tree that query/_ext/rows/documents/matcher.pyx runs.

    compile_filter({"age": {"$gte": 18}, "tags": "red"})  ->  Filter: tree, matcher, conjuncts, equalities

What MongoDB refuses is refused with MongoDB's number and a text that names the operator. Operators that PhantomDB does
not have ($where, the geographic ones) raise CommandNotSupported."""

from __future__ import annotations

import datetime
import operator
import re
from collections.abc import Callable, Iterable, Mapping
from functools import cached_property, partial
from typing import Any, cast
from uuid import UUID

from bson import Int64, ObjectId
from msgspec import Struct, field
from msgspec.structs import replace

from phantomdb.frontends.document import collation, values
from phantomdb.frontends.document.column_order import (
    TypedText,
    Types,
    fields_with_keys,
    key_of_shown,
    refusal,
    types_in,
    with_keys,
    within,
)
from phantomdb.frontends.document.datetimes import has_microseconds, in_utc
from phantomdb.frontends.document.errors import BadValue, CommandNotSupported, check_text, of_some_depth
from phantomdb.frontends.document.expressions.base import CHECK, Variables, is_true
from phantomdb.frontends.document.filters.conjuncts import FilterTerms, has_operators, is_regex, option_flags
from phantomdb.frontends.document.filters.text import TextQuery, text_query, uses_text, without_text
from phantomdb.frontends.document.operands import compile_pattern, truncated, type_mask, whole
from phantomdb.frontends.document.values import SCALARS, Document, Regex
from phantomdb.plugin import Conjunct, Matcher, check_call
from phantomdb.query import context

Tree = tuple[Any, ...]
Path = tuple[str, ...]

# Classes of values whose key in an index only equal values have: an equality needs no further test.
PLAIN = frozenset({int, Int64, str, bool, ObjectId, UUID})
TRUE: Tree = ("and",)
FALSE: Tree = ("or",)
_NESTED_MAX = 150
_COMPARISONS = {"eq": operator.eq, "lt": operator.lt, "lte": operator.le, "gt": operator.gt, "gte": operator.ge}
_GEOGRAPHIC = (
    "$geoWithin",
    "$geoIntersects",
    "$near",
    "$nearSphere",
    "$within",
    "$geoNear",
    "$maxDistance",
    "$minDistance",
    "$uniqueDocs",
)
_UNSUPPORTED = ("$where", "$sampleRate", *_GEOGRAPHIC)


class Filter(Struct, dict=True):
    """A checked filter."""

    tree: Tree
    conjuncts: tuple[Conjunct, ...] = ()
    equalities: tuple[tuple[str, object], ...] = ()  # path and value: an upsert starts with them
    calls_python: bool = field(default=False)  # $expr, $jsonSchema, $regex: a document may take long
    is_id: bool = field(default=False)  # it is {"_id": value} with a value of PLAIN
    # For each $or, the conjuncts of each clause: every match fulfils one of the clauses.
    choices: tuple[tuple[tuple[Conjunct, ...], ...], ...] = ()
    variables: Variables = field(default_factory=dict)  # of $expr, read when it runs
    # Under a collation `conjuncts` and `choices` have no texts. `keyed` has all conjuncts, with sort keys for texts.
    locale: str = ""
    keyed: tuple[Conjunct, ...] = ()
    # With $text, all the above is for the documents that it finds. Inside $or, others may match `otherwise`.
    text: TextQuery | None = None
    otherwise: Filter | None = None
    source: Mapping[str, object] | None = None  # from which it was compiled

    @cached_property
    def matcher(self) -> Matcher:
        return self.matcher_of(self.tree)

    def matcher_of(self, tree: Tree) -> Matcher:
        """A matcher that stops with the call which runs this filter."""
        return Matcher(tree, partial(_check_limits, self.variables))

    def matches(self, document: Document) -> bool:
        """Whether a decoded document matches; `matcher` tests encoded ones."""
        return self.matcher.matches(values.pack(document))

    def position(self, document: Document) -> int | None:
        """The position that Matcher.find gives; None: the document does not match."""
        return self.matcher.find(values.pack(document))


def _check_limits(variables: Variables) -> None:
    if (check := variables.get(CHECK)) is not None:
        check()
    check_call()


def compile_filter(
    filter_: Mapping[str, object] | None, variables: Mapping[str, object] | None = None, *, allows_text: bool = False
) -> Filter:
    """Compiles a filter. `variables` are those of `let`, which $expr reads when the filter runs. `allows_text` is for
    Documents.find(), which alone can run $text. Raises TypeError if the filter is not a mapping, and BadValue or
    another error if MongoDB refuses it."""
    if filter_ is None:
        filter_ = {}
    if not isinstance(filter_, (dict, Mapping)):
        raise TypeError(f"filter must be an instance of dict, not {type(filter_).__name__}")
    if len(filter_) == 1 and collation.current() is None:
        ((name, value),) = filter_.items()
        if type(value) is dict and len(value) == 1 and "$eq" in value:
            value = value["$eq"]
        if type(value) in PLAIN and type(name) is str and name[:1] != "$":
            check_text(name)
            return Filter(
                ("eq", tuple(name.split(".")), values.encode(value)),
                (Conjunct(name, "eq", value),),
                ((name, value),),
                is_id=name == "_id",
                source=filter_,
            )
    return _compile(filter_, variables if isinstance(variables, dict) else dict(variables or {}), allows_text)


@of_some_depth
def _compile(filter_: Mapping[str, object], variables: Variables, allows_text: bool) -> Filter:
    reader = _Reader(variables)
    tree = reader.read(filter_, 0)
    terms = FilterTerms(variables)
    terms.add(filter_)
    compiled = Filter(
        tree,
        tuple(terms.conjuncts),
        tuple(terms.equalities),
        reader.calls_python,
        choices=tuple(terms.choices),
        variables=variables,
        source=filter_,
    )
    if reader.text is not None:
        if not (allows_text and uses_text(filter_)):
            raise BadValue("$text is not allowed in this context, such as inside $nor or $elemMatch")
        otherwise = without_text(filter_)
        compiled.text, compiled.otherwise = (
            reader.text,
            None if otherwise is None else _compile(otherwise, variables, False),
        )
    if (collator := reader.collator) is None:
        return compiled
    return replace(
        compiled,
        conjuncts=tuple([item for item in terms.conjuncts if not has_text(item.value)]),
        choices=tuple(
            [
                choice
                for choice in terms.choices
                if not any(has_text(item.value) for clause in choice for item in clause)
            ]
        ),
        locale=collator.locale,
        keyed=tuple([replace(item, value=collator.with_keys(item.value)) for item in terms.conjuncts]),
    )


def has_text(value: object) -> bool:
    """Whether a value is a text, or contains one."""
    if isinstance(value, Mapping):
        return any(map(has_text, value.values()))
    return any(map(has_text, value)) if isinstance(value, list | tuple) else value.__class__ is str


# -------------------------------------------------------------------- operators


def _with_lists(parts: list[Tree]) -> list[Tree]:
    """The alternatives, with all equalities of one path merged into a list, which can be looked up."""
    by_path: dict[Path, list[bytes]] = {}
    for part in parts:
        if part[0] == "eq":
            by_path.setdefault(part[1], []).append(part[2])
    if all(len(items) == 1 for items in by_path.values()):
        return parts
    lists: list[Tree] = [_among(path, items) for path, items in by_path.items()]
    return [*lists, *(part for part in parts if part[0] != "eq")]


def _operand(value: object) -> bytes:
    """Encodes a value that is compared. A time keeps its microseconds, which the rows of SQL have, too."""
    if isinstance(value, datetime.datetime) and has_microseconds(value):
        return values.pack(in_utc(value).replace(tzinfo=datetime.UTC))
    return values.encode(value)


def _among(path: Path, items: Iterable[bytes]) -> Tree:
    """The test for one of some encoded values, which it searches in their order. Times with microseconds get a list of
    their own, since they have no order beside the whole millisecond that they equal."""
    lists: dict[bool, dict[values.OrderKey, bytes]] = {False: {}}
    for item in items:
        value = values.decode_value(item)
        lists.setdefault(has_microseconds(value), {})[values.order_key(value)] = item
    tests = [("in", path, tuple([unique[key] for key in sorted(unique)])) for unique in lists.values()]
    return tests[0] if len(tests) == 1 else ("or", *tests)


class _Reader:
    def __init__(self, variables: Mapping[str, Any]) -> None:
        self.variables = variables
        self.calls_python = False
        self.collator = collation.current()
        self.text: TextQuery | None = None
        self._is_in_element = False  # of $elemMatch

    def read(self, filter_: Mapping[str, Any], depth: int) -> Tree:
        if depth > _NESTED_MAX:
            raise BadValue(f"the filter is nested more than {_NESTED_MAX} deep")
        parts = [part for name, value in filter_.items() if (part := self.member(name, value, depth)) is not None]
        return parts[0] if len(parts) == 1 else ("and", *parts)

    def member(self, name: str, value: object, depth: int) -> Tree | None:
        if not isinstance(name, str):
            raise TypeError(f"a name in a filter must be str, not {type(name).__name__}")
        check_text(name)
        if not name.startswith("$"):
            return self.predicate(tuple(name.split(".")), value, depth)
        if name in ("$and", "$or", "$nor"):
            return (name[1:], *self.clauses(name, value, depth))
        if name == "$comment":
            return None
        if name == "$expr":
            return self.expression(value)
        if name == "$text":
            if self.text is not None:
                raise BadValue("Too many text expressions")
            self.text = text_query(value)
            return TRUE
        if name == "$jsonSchema":
            return self.schema(value)
        if name in ("$alwaysTrue", "$alwaysFalse"):
            if whole(value) != 1:
                raise BadValue(f"{name} must be an integer value of 1")
            return TRUE if name == "$alwaysTrue" else FALSE
        if name in _UNSUPPORTED:
            raise CommandNotSupported(f"{name} is not supported")
        if name in ("$ref", "$id", "$db"):
            return self.predicate((name,), value, depth)
        raise BadValue(
            f"unknown top level operator: {name}. If you have a field name that starts with a '$' symbol, "
            "consider using $getField or $setField."
        )

    def clauses(self, name: str, value: object, depth: int) -> list[Tree]:
        if not isinstance(value, list | tuple):
            raise BadValue(f"{name} must be an array")
        if not value:
            raise BadValue(f"{name}: $and/$or/$nor must be a nonempty array")
        for item in value:
            if not isinstance(item, Mapping):
                raise BadValue(f"{name}: $or/$and/$nor entries need to be full objects")
        parts = [self.read(item, depth + 1) for item in value]
        return parts if name == "$and" else _with_lists(parts)

    def expression(self, value: object) -> Tree:
        from phantomdb.frontends.document.expressions.compiler import compile_expression

        self.calls_python = True
        expression = compile_expression(value, self.variables)
        return ("whole", lambda document: is_true(expression(document)))

    def schema(self, value: Any) -> Tree:
        from phantomdb.frontends.document.filters.json_schema import compile_schema

        self.calls_python = True
        test, variables = compile_schema(value), self.variables

        def within(document: Document) -> bool:
            if (limit := variables.get(CHECK)) is None:
                return test(document)
            with context.use(context.StatementContext(cancellation=limit)):  # its patterns read the limit there
                return test(document)

        return ("whole", within)

    def predicate(self, path: Path, value: Any, depth: int) -> Tree:
        if has_operators(value):
            return self.operators(path, value, depth)
        if is_regex(value):
            return self.pattern(path, value)
        return self.compare("eq", path, value)

    def operators(self, path: Path, operators: Mapping[str, object], depth: int) -> Tree:
        parts: list[Tree] = []
        for name, value in operators.items():
            if name == "$options":
                if "$regex" not in operators:
                    raise BadValue("$options needs a $regex")
                continue
            if name == "$regex":
                parts.append(self.regex(path, value, operators.get("$options")))
                continue
            if name == "$comment":
                continue
            method = _OPERATORS.get(name)
            if method is None:
                if name in _UNSUPPORTED or name.startswith("$geo"):
                    raise CommandNotSupported(f"{name} is not supported")
                raise BadValue(f"unknown operator: {name}")
            parts.append(method(self, path, value, depth))
        return parts[0] if len(parts) == 1 else ("and", *parts)

    def pattern(self, path: Path, value: Any) -> Tree:
        pattern = value.pattern if isinstance(value.pattern, str) else value.pattern.decode()
        search, variables = compile_pattern(pattern, value.flags).search, self.variables
        self.calls_python = True
        return ("regex", path, lambda text: search(text, variables.get(CHECK)), values.encode(value))

    # ---- comparison

    def compare(self, how: str, path: Path, value: object) -> Tree:
        if type(value) in SCALARS and self.collator is None:
            return (how, path, _operand(value))
        if is_regex(value) and how != "eq":
            raise BadValue(f"Can't have RegEx as arg to predicate over field '{'.'.join(path)}' (${how}).")
        if isinstance(value, TypedText) and value.is_shown_as_text:
            key, test, wanted = key_of_shown(value.type), _COMPARISONS[how], value.key
            return self._of_text(path, lambda text: test(key(text), wanted))
        if types := types_in(value):
            return self._with_inner_keys(how, path, value, types)
        if self.collator is None or not has_text(value):
            return (how, path, _operand(value))
        if value.__class__ is not str:
            return self._with_inner_texts(self.collator, how, path, value)
        key, test = self.collator.key, _COMPARISONS[how]
        wanted = key(value)
        return self._of_text(path, lambda text: test(key(text), wanted))

    def _of_text(self, path: Path, test: Callable[[str], bool]) -> Tree:
        """The node of a pattern calls `test` for each text at the path. No other value equals its operand, a text."""
        self.calls_python = True
        return ("regex", path, test, values.encode(""))

    def _with_inner_texts(self, collator: collation.Collator, how: str, path: Path, value: object) -> Tree:
        """A comparison with an array or object that has texts: of the document and the value, both with sort keys."""
        if self._is_in_element:
            raise CommandNotSupported("collation: $elemMatch cannot compare with an array or object that has texts")
        self.calls_python = True
        keyed = Filter((how, path, values.encode(collator.with_keys(values.stored(value)))))
        return ("whole", lambda document: keyed.matches(collator.with_keys(document)))

    def _with_inner_keys(self, how: str, path: Path, value: object, types: Types) -> Tree:
        """The same for an interval, and for an array or object with values that have an order of their own."""
        if self._is_in_element:
            raise refusal("$elemMatch", types)
        self.calls_python = True
        keyed = Filter((how, path, values.encode(with_keys(value, types))))
        in_document = within(".".join([step for step in path if not step.isdigit()]), types)
        return ("whole", lambda document: keyed.matches(fields_with_keys(document, in_document)))

    def not_equal(self, path: Path, value: object, _depth: int) -> Tree:
        if is_regex(value):
            raise BadValue("Can't have regex as arg to $ne.")
        return ("not", self.compare("eq", path, value))

    def in_(self, path: Path, value: object, _depth: int, name: str = "$in") -> Tree:
        if not isinstance(value, list | tuple):
            raise BadValue(f"{name} needs an array")
        plain, others, keys, typed = [], [], set(), []
        for item in value:
            if type(item) in SCALARS and self.collator is None:
                plain.append(item)
            elif has_operators(item):
                raise BadValue(f"cannot nest $ under {name}")
            elif is_regex(item):
                others.append(self.pattern(path, item))
            elif isinstance(item, TypedText) and item.is_shown_as_text:
                typed.append(item)
            elif types_in(item):
                others.append(self.compare("eq", path, item))
            elif self.collator is None or not has_text(item):
                plain.append(item)
            elif item.__class__ is str:
                keys.add(self.collator.key(item))
            else:
                others.append(self.compare("eq", path, item))
        if self.collator is not None and keys:
            key = self.collator.key
            others.append(self._of_text(path, lambda text: key(text) in keys))
        if typed:
            key_of, wanted = key_of_shown(typed[0].type), {item.key for item in typed}
            others.append(self._of_text(path, lambda text: key_of(text) in wanted))
        tree: Tree = _among(path, map(_operand, plain))
        return ("or", tree, *others) if others else tree

    def not_in(self, path: Path, value: object, depth: int) -> Tree:
        return ("not", self.in_(path, value, depth, "$nin"))

    # ---- element and evaluation

    def exists(self, path: Path, value: object, _depth: int) -> Tree:
        tree: Tree = ("exists", path)
        return tree if is_true(value) else ("not", tree)

    def type_(self, path: Path, value: object, _depth: int) -> Tree:
        return ("type", path, type_mask(value, "$type"))

    def mod(self, path: Path, value: object, _depth: int) -> Tree:
        if not isinstance(value, list | tuple):
            raise BadValue("malformed mod, needs to be an array ($mod)")
        if len(value) != 2:
            raise BadValue(f"malformed mod, {'not enough' if len(value) < 2 else 'too many'} elements ($mod)")
        divisor, remainder = (truncated(item) for item in value)
        if divisor is None or remainder is None:
            raise BadValue("malformed mod, divisor and remainder must be numbers of at most 64 bits ($mod)")
        if divisor == 0:
            raise BadValue("divisor cannot be 0 ($mod)")
        return ("mod", path, divisor, remainder)

    def regex(self, path: Path, value: Any, options: Any) -> Tree:
        if options is not None and not isinstance(options, str):
            raise BadValue("$options has to be a string")
        if is_regex(value):
            if options and value.flags & ~re.UNICODE:
                raise BadValue("options set in both $regex and $options")
            pattern, flags = value.pattern, value.flags
        elif isinstance(value, str):
            pattern, flags = value, 0
        else:
            raise BadValue("$regex has to be a string")
        return self.pattern(path, Regex(pattern, flags | option_flags(options or "")))

    def not_(self, path: Path, value: object, depth: int) -> Tree:
        if is_regex(value):
            return ("not", self.pattern(path, value))
        if not isinstance(value, Mapping):
            raise BadValue("$not needs a regex or a document")
        if not value:
            raise BadValue("$not cannot be empty")
        if not has_operators(value):
            raise BadValue(f"unknown operator: {next(iter(value))} ($not needs operators)")
        return ("not", self.operators(path, value, depth + 1))

    # ---- arrays

    def all_(self, path: Path, value: object, depth: int) -> Tree:
        if not isinstance(value, list | tuple):
            raise BadValue("$all needs an array")
        if not value:
            return FALSE
        are_matches = [isinstance(item, Mapping) and next(iter(item), None) == "$elemMatch" for item in value]
        if any(are_matches):
            if not all(are_matches) or any(len(item) > 1 for item in value):
                raise BadValue("$all/$elemMatch has to be consistent")
            return ("and", *(self.elements(path, item["$elemMatch"], depth + 1) for item in value))
        for item in value:
            if has_operators(item):
                raise BadValue("no $ expressions in $all")
        return (
            "and",
            *(self.pattern(path, item) if is_regex(item) else self.compare("eq", path, item) for item in value),
        )

    def elements(self, path: Path, value: object, depth: int) -> Tree:
        if not isinstance(value, Mapping):
            raise BadValue("$elemMatch needs an Object")
        was_in_element, self._is_in_element = self._is_in_element, True
        tree = self._element(path, value, depth)
        self._is_in_element = was_in_element
        return tree

    def _element(self, path: Path, value: Mapping[str, object], depth: int) -> Tree:
        first = next(iter(value), "")
        if has_operators(value) and first not in ("$and", "$or", "$nor", "$expr", "$jsonSchema", "$where"):
            return ("values", path, self.operators((), value, depth + 1))
        if "$expr" in value or "$jsonSchema" in value:
            raise BadValue("$expr and $jsonSchema can only be applied to the top-level document, not in $elemMatch")
        return ("objects", path, self.read(value, depth + 1))

    def size(self, path: Path, value: object, _depth: int) -> Tree:
        length = whole(value)
        if length is None or length < 0:
            raise BadValue("Failed to parse $size. Expected a non-negative whole number")
        return ("size", path, length)

    # ---- bits

    def bits(self, how: str, name: str, path: Path, value: object) -> Tree:
        if isinstance(value, list | tuple):
            positions = [whole(item) for item in value]
            if any(position is None or not 0 <= position < 1 << 31 for position in positions):
                raise BadValue(f"{name} takes bit positions that are whole numbers from 0 on")
        elif isinstance(value, bytes):
            positions = [8 * index + bit for index, byte in enumerate(value) for bit in range(8) if byte >> bit & 1]
        else:
            mask = whole(value)
            if mask is None or mask < 0:
                raise BadValue(f"{name} takes an array, a number, or a BinData; the number whole and not negative")
            positions = [bit for bit in range(64) if mask >> bit & 1]
        return ("bits", path, how, tuple(positions))


_Method = Callable[[_Reader, Path, object, int], Tree]
_OPERATORS: dict[str, _Method] = {
    **{
        f"${name}": cast(_Method, lambda reader, path, value, _, name=name: reader.compare(name, path, value))
        for name in ("eq", "lt", "lte", "gt", "gte")
    },
    "$ne": _Reader.not_equal,
    "$in": _Reader.in_,
    "$nin": _Reader.not_in,
    "$exists": _Reader.exists,
    "$type": _Reader.type_,
    "$mod": _Reader.mod,
    "$not": _Reader.not_,
    "$all": _Reader.all_,
    "$elemMatch": _Reader.elements,
    "$size": _Reader.size,
    **{
        name: cast(_Method, lambda reader, path, value, _, how=how, name=name: reader.bits(how, name, path, value))
        for name, how in (
            ("$bitsAllSet", "all set"),
            ("$bitsAnySet", "any set"),
            ("$bitsAllClear", "all clear"),
            ("$bitsAnyClear", "any clear"),
        )
    },
}
FILTER_OPERATORS: tuple[str, ...] = (
    "$and",
    "$or",
    "$nor",
    "$expr",
    "$text",
    "$jsonSchema",
    "$comment",
    "$alwaysTrue",
    "$alwaysFalse",
    "$regex",
    "$options",
    *_OPERATORS,
)
UNSUPPORTED_FILTER_OPERATORS = _UNSUPPORTED
