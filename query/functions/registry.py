"""The registry of functions and operators. Each is defined once, in Python, optionally with DuckDB's SQL for it.

    name, argument types  --resolve()-->  Overload, with the type to which each argument is converted

The Python function is the definition: the row executor calls it. `duckdb` computes the same value faster in the vector
executor, which calls the Python function row by row where `duckdb` is None. tests/property/test_functions.py compares
the two.

Resolution follows PostgreSQL 15, chapter 10. It takes the overload that most arguments fit unchanged, then the one with
the most preferred types. An untyped literal has the type of the other argument, else text, else a preferred type.

A module of functions is loaded when a statement first calls one of them: index.py, which a script writes, says
which module defines which names. The library has such an index too, and for any other name the service "functions" of a
frontend may have one.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from enum import StrEnum
from functools import cache, partial
from importlib import import_module
from operator import attrgetter
from typing import Any, Protocol

from msgspec.structs import replace

from phantomdb.query.errors import DatatypeMismatch, UndefinedFunction
from phantomdb.query.functions import index as own_index
from phantomdb.query.functions.properties import Digits, Operation, Source
from phantomdb.query.support import entry_points
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.support.library_contents import declared as in_library
from phantomdb.query.support.structs import PublicStruct
from phantomdb.query.values import BOOL, Kind, Type, coercion


class FunctionKind(StrEnum):
    SCALAR = "scalar"
    AGGREGATE = "aggregate"
    WINDOW = "window"  # only with OVER
    TABLE = "table"  # yields rows


class Volatility(StrEnum):
    IMMUTABLE = "immutable"  # the value depends on the arguments alone, so planning may compute it
    STABLE = "stable"  # ... and is constant within a statement: now()
    VOLATILE = "volatile"  # random(), nextval()


class Typed(Protocol):
    """An expression of a plan, which has a type."""

    @property
    def type(self) -> Type: ...


class Like(StrEnum):
    """Argument and result types that depend on each other."""

    ANY = "any"  # any type, each on its own
    SINGLE = "anynonarray"  # ... but no array
    ELEMENT = "anyelement"  # the common type of all such arguments
    ARRAY = "anyarray"  # array of ELEMENT


class Derived(PublicStruct, frozen=True):
    """A type that follows from the types of the other arguments, such as the element type of a range among them. `of`
    gets the types that are known, and returns None if they determine nothing."""

    name: str
    of: Callable[[Sequence[Type]], Type | None]

    def __call__(self, types: Sequence[Type]) -> Type:
        """The type for the arguments of a resolved call."""
        type_ = self.of(types)
        assert type_ is not None
        return type_

    def __repr__(self) -> str:
        return self.name


Pattern = Type | Like | Derived
# How DuckDB computes a function: a template with {0}, {1}, ... for the arguments (already in parentheses where needed;
# `{{` for a brace), or a function of (arguments as SQL text, their types, result type) that returns SQL, or None if
# there is none for these types. duckdb_sql.py has helpers, and the marks that vector/functions.py fills in.
DuckDBSql = str | Callable[[Sequence[str], Sequence[Type], Type], str | None]


class Overload(PublicStruct, frozen=True):
    name: str
    kind: FunctionKind
    arguments: tuple[Pattern, ...]
    result: Pattern | Callable[[Sequence[Type]], Type]  # the type of a table function's one column
    python: Callable[..., Any]  # scalar: values -> value; aggregate: see functions/aggregates.py
    duckdb: DuckDBSql | None = None
    is_variadic: bool = False  # the last argument may repeat, or be absent
    optional: int = 0  # how many arguments at the end may be left out
    is_strict: bool = True  # NULL in, NULL out: `python` never sees None
    takes_types: bool = False  # `python` gets the tuple of argument types before the arguments
    is_made_for_types: bool = False  # `python` gets the tuple of argument types and gives the function
    volatility: Volatility = Volatility.IMMUTABLE
    is_long: bool = False  # a call may take seconds, so it gets the statement's cancellation
    summary: str = ""  # one line for docs/reference/functions.md
    # table functions with more than one column: their names and types
    columns: tuple[tuple[str, Type], ...] = ()
    # ... that depend on the argument types; resolve() puts them into `columns`; None: the types do not fit
    columns_of: Callable[[Sequence[Type]], tuple[tuple[str, Type], ...] | None] | None = None
    is_internal: bool = False  # it is for plans, not for users; SQL cannot call it if its name has a blank
    shown_as: str = "{0}"  # an internal one in EXPLAIN; {all} stands for all arguments, {rest} for all but {0}
    extension: str = ""  # SQL knows it only in a database that has this extension
    # What planning and the executors may rely on: see properties.py.
    operation: Operation = Operation.OTHER
    commutator: str = ""  # the operator that gives the same for swapped arguments: ">" for "<"
    negator: str = ""  # the operator that gives the opposite for the same arguments: ">=" for "<"
    any_of: str = ""  # the operator that must hold with some element of the second argument: "<" for "< any"
    all_of: str = ""  # ... with each element
    depends_on: Source | None = None
    digits: Digits = Digits.UNKNOWN
    is_leakproof: bool = False  # no argument makes it fail, so it may see the rows that a policy hides
    is_undoable: bool = False  # an inline run may have its effect, which is taken back if that gives up: nextval()
    is_traceless: bool = False  # although it is volatile, a call may be left out or made twice: random()
    # Although it is volatile, a role may store a call for others to evaluate: nextval(), but not set_config().
    is_harmless: bool = False
    is_not_longer: bool = False  # its result is at most about as long as its longest argument
    is_stable_in_postgresql: bool = False  # where settings decide its result; so an index must not contain it
    writes_arguments: bool = False  # its result has the text of an argument of any type: concat()
    names_relation: bool = False  # a text as its first argument is the name of a relation: nextval()
    # The vector executor would compute a volatile argument too often, or its threads would have to write.
    needs_rows_if_volatile: bool = False
    searches_text: bool = False  # it looks for a part of a text, so a nondeterministic collation is refused
    sees_padding: bool = False  # a character(n) as its first argument comes with its blanks, not as a text
    keeps_nulls: bool = False  # an aggregate that collects NULLs, too
    is_decomposable: bool = False  # an aggregate that gives the same for its results over parts of the rows: bool_or()
    can_continue: bool = False  # an aggregate that can give a result and then take further rows
    is_linear: bool = False  # its time and its result grow only as the sum of its arguments' lengths: concat()
    # The aggregate for a part of the rows. "combined parts" of this one's name and these results gives its own.
    partial: str = ""
    # Of a strict function of jsonb: from its further arguments to the names of all members that it may read if the
    # first is an object. None: any member.
    members: Callable[..., Iterable[str] | None] | None = None
    keeps_bounds: bool = False  # its result has the first subscript of its first array
    limits_itself: bool = False  # in an inline run it raises WouldBlock before it takes long: lpad()

    @property
    def is_bound(self) -> bool:
        """Whether `python` can be called as it is; otherwise resolve() makes it for the types of the arguments."""
        return not (self.takes_types or self.is_made_for_types)

    @property
    def unites_arguments(self) -> bool:
        """Whether its result is one or all of any number of arguments, which therefore get one type: coalesce()."""
        return self.is_variadic and set(self.arguments) == {Like.ELEMENT} and self.result in (Like.ELEMENT, Like.ARRAY)

    def accepts_count(self, count: int) -> bool:
        most = len(self.arguments)
        if self.is_variadic:
            return count >= most - 1 - self.optional
        return most - self.optional <= count <= most

    def pattern(self, index: int) -> Pattern:
        return self.arguments[min(index, len(self.arguments) - 1)]


class Resolved(PublicStruct, frozen=True):
    """An overload, the types to which its arguments are converted, and the type of its value. `python` of the overload
    is bound to these types already."""

    overload: Overload
    arguments: tuple[Type, ...]
    result: Type
    unbound: Overload | None = None

    @property
    def declared(self) -> Overload:
        """The overload as it was registered."""
        return self.unbound or self.overload

    is_collated: bool = False  # an argument has a collation


NAMES: dict[str, set[str]] = {**own_index.NAMES, **in_library("FUNCTIONS")}
FOR_OWN_TYPES: dict[str, set[str]] = {**own_index.FOR_OWN_TYPES, **in_library("OVERLOADS_FOR_OWN_TYPES")}
PYTHON_PREFIX = "python "  # of the names of a program's own functions: query/functions/python_declarations.py
_OVERLOADS: dict[str, list[Overload]] = {}
_REGISTERING = threading.Lock()
_UNSORTED: set[str] = set()  # names with overloads that are not yet in the order of _precedence()
SOLE_OVERLOADS: dict[str, Overload] = {}  # of the names that have been called and have one overload
# Stands in for a call that fits no overload, such as a binder's grouping(): it declares nothing, and cannot be run.
_UNKNOWN = Overload("", FunctionKind.SCALAR, (), Like.ANY, lambda: None, is_strict=False, takes_types=True)
CACHED_RESOLUTIONS = 4096
_Key = tuple[str, tuple[Type, ...], tuple[bool, ...], tuple[str, ...], frozenset[str] | None]
_FULL_NAME = attrgetter("full_name")
_RESOLUTIONS: Bounded[_Key, tuple[Sequence[Overload] | None, Resolved | None]] = Bounded(CACHED_RESOLUTIONS)


def register(overload: Overload) -> Overload:
    """Adds an overload; modules of functions call this while they load."""
    with _REGISTERING:
        _OVERLOADS[overload.name] = [*_OVERLOADS.get(overload.name, ()), overload]
        _UNSORTED.add(overload.name)
        SOLE_OVERLOADS.pop(overload.name, None)
    return overload


def scalar(
    name: str,
    arguments: tuple[Pattern, ...],
    result: Pattern | Callable[[Sequence[Type]], Type],
    python: Callable[..., object],
    duckdb: DuckDBSql | None = None,
    summary: str = "",
    **properties: Any,
) -> None:
    """Adds a scalar function or an operator. `properties` are further fields of Overload."""
    register(Overload(name, FunctionKind.SCALAR, arguments, result, python, duckdb, summary=summary, **properties))


_GUESSED_FIRST = ("text", "timestamp with time zone", "bit", "inet", "vector")


def _precedence(overload: Overload) -> tuple[bool, list[tuple[int, int, int, str]]]:
    """The sort key that decides between overloads that fit equally well, as they do for untyped literals. It depends on
    the overload alone, so the choice is the same in whichever order the modules were loaded."""

    def of_pattern(pattern: Pattern) -> tuple[int, int, int, str]:
        name = str(pattern)
        if not isinstance(pattern, Type):
            return len(_GUESSED_FIRST) + 1, 0, 0, name
        place = _GUESSED_FIRST.index(name) if name in _GUESSED_FIRST else len(_GUESSED_FIRST)
        return place, pattern.kind, pattern.bits, name

    return bool(overload.extension), [of_pattern(pattern) for pattern in overload.arguments]


def overloads(name: str) -> Sequence[Overload]:
    """The overloads of a name. Those that a type adds to a common name are among them once that type is loaded."""
    if name in _waiting():
        _load(name)
    elif name.startswith(PYTHON_PREFIX):
        declared: Sequence[Overload] = entry_points.load("phantomdb.services", "python calls")(name)
        return declared
    if name not in _complete() and name in _provided():
        for module in _provided()[name]:
            import_module(module)
        _complete().add(name)
    while name in _UNSORTED:
        unsorted = _OVERLOADS[name]
        in_order = sorted(unsorted, key=_precedence)  # without the lock: it may load a type, which registers overloads
        with _REGISTERING:
            if _OVERLOADS[name] is unsorted:
                _OVERLOADS[name] = in_order
                _UNSORTED.discard(name)
    return _OVERLOADS.get(name, ())


def extensions_with_overload(name: str) -> list[str]:
    """The extensions that add overloads to a name."""
    _import_modules(name, FOR_OWN_TYPES)
    return sorted({overload.extension for overload in overloads(name)} - {""})


def overload_of(name: str, arguments: Sequence[Typed]) -> Overload:
    """The registered overload that a call in a plan means. Its arguments have been converted already."""
    candidates = overloads(name)
    if not candidates:
        return _UNKNOWN
    if len(candidates) > 1 or name in _shared_with_types():
        try:
            return resolve(name, [argument.type for argument in arguments]).declared
        except (UndefinedFunction, DatatypeMismatch):  # the plan fails when it runs; it can still be shown or dropped
            return _UNKNOWN
    with _REGISTERING:
        if _OVERLOADS.get(name) is candidates:
            SOLE_OVERLOADS[name] = candidates[0]
    return candidates[0]


def all_overloads() -> list[Overload]:
    for module in (*NAMES, *FOR_OWN_TYPES):
        import_module(f"phantomdb.query.{module}")
    return [overload for name in sorted({*_OVERLOADS, *_provided()}) for overload in overloads(name)]


# -------------------------------------------------------------------- the modules that register functions


@cache
def _waiting() -> set[str]:
    """Names whose modules may not be loaded yet."""
    return {name for names in NAMES.values() for name in names}


@cache
def _complete() -> set[str]:
    """Names for which no module of a frontend remains to be loaded."""
    return set[str]().union(*NAMES.values(), *FOR_OWN_TYPES.values()) - own_index.EXTENDED


@cache
def _provided() -> dict[str, list[str]]:
    """The modules of the service "functions", by the names that they define."""
    modules: dict[str, list[str]] = {}
    for module, names in (entry_points.load("phantomdb.services", "functions") or {}).items():
        for name in names:
            modules.setdefault(name, []).append(module)
    return modules


@cache
def _shared_with_types() -> frozenset[str]:
    """Names that get further overloads when a type is loaded."""
    return frozenset().union(*FOR_OWN_TYPES.values())


def _load(name: str) -> None:
    _import_modules(name, NAMES)
    _waiting().discard(name)


def _import_modules(name: str, index: Mapping[str, set[str]]) -> None:
    for module, names in index.items():
        if name in names:
            import_module(f"phantomdb.query.{module}")


def resolve(
    name: str,
    types: Sequence[Type],
    *,
    untyped: Sequence[bool] | None = None,
    position: int | None = None,
    extensions: frozenset[str] | None = None,
) -> Resolved:
    """The overload of `name` for arguments of `types`. `untyped[i]`: the argument is a quoted literal or a
    text parameter, which takes the type that the overload needs. `extensions`: those whose overloads count; None
    for all. Raises UndefinedFunction if no overload fits."""
    free = tuple(untyped) if untyped is not None else tuple(type_.kind is Kind.NULL for type_ in types)
    key = (name, tuple(types), free, tuple(map(_FULL_NAME, types)), extensions)
    # the cached result holds as long as no overload has been added since
    cached_candidates, resolved = _RESOLUTIONS.get(key, (None, None))
    if resolved is not None and cached_candidates is overloads(name):
        return resolved
    for type_ in types:
        if not type_.innermost.is_primitive:
            _ = type_.innermost.data_type  # its module registers the type's overloads
    candidates = overloads(name)
    best = _best_fit(candidates, types, free, extensions)
    if best is None or all(free):  # an untyped literal may stand for a type whose module nothing has loaded yet
        _import_modules(name, FOR_OWN_TYPES)
        candidates = overloads(name)
        best = _best_fit(candidates, types, free, extensions)
    if best is not None:
        _RESOLUTIONS.put(key, (candidates, best))
        return best
    shown = ["unknown" if u else str(coercion.without_parameters(t)) for t, u in zip(types, free, strict=True)]
    if name in _OF_ONE_TYPE:  # these parts of the language take values of one type
        raise DatatypeMismatch(
            f"{name.upper()} types {' and '.join(dict.fromkeys(shown))} cannot be matched", position=position
        )
    hint = "; convert the arguments with CAST" if candidates else _hint(name)
    if (elsewhere := _best_fit(candidates, types, free, None)) is not None:
        hint = f"; it comes with CREATE EXTENSION {elsewhere.overload.extension}"
    operator = _SYMBOLS.get(name, name)
    if operator.replace("_", "a").isidentifier():
        raise UndefinedFunction(f"function {name}({', '.join(shown)}) does not exist{hint}", position=position)
    written = f" {operator} ".join(shown[:2]) if len(shown) > 1 else f"{operator} {shown[0]}"
    raise UndefinedFunction(f"operator does not exist: {written}{hint}", position=position)


def _best_fit(
    candidates: Sequence[Overload], types: Sequence[Type], free: Sequence[bool], extensions: frozenset[str] | None
) -> Resolved | None:
    fits = [
        fit
        for overload in candidates
        if (extensions is None or not overload.extension or overload.extension in extensions)
        and overload.accepts_count(len(types))
        and (fit := _fit(overload, types, free)) is not None
    ]
    return min(fits, key=lambda fit: fit[0])[1] if fits else None  # min() takes the first of equal costs


_OF_ONE_TYPE = {"coalesce", "greatest", "least"}
# PostgreSQL's operator for each word of the language, as its messages name it.
_SYMBOLS = {
    "negate": "-",
    "in": "=",
    "between": ">=",
    "between symmetric": ">=",
    "is distinct from": "=",
    "is not distinct from": "=",
    "like": "~~",
    "ilike": "~~*",
    "not like": "!~~",
    "not ilike": "!~~*",
    "at time zone": "timezone",
    "similar to": "~",
    "not similar to": "!~",
}


# Names that other databases use.
_ELSEWHERE = {
    name: here
    for here, names in {
        "coalesce()": "ifnull isnull nvl",
        "CASE WHEN ... END": "iif decode if",
        "string_agg()": "group_concat listagg",
        "now()": "getdate sysdate",
        "current_date": "curdate",
        "to_char()": "strftime date_format",
        "strpos()": "instr charindex locate",
        "RETURNING": "last_insert_rowid last_insert_id",
        "random()": "rand",
        "=": "==",
        "extract(epoch FROM ...)": "unixepoch unix_timestamp",
        "->": "json_extract json_value",
        "to_timestamp()": "from_unixtime",
        "length()": "len datalength",
        "gen_random_uuid()": "newid uuid",
        "date + INTERVAL '1 day'": "dateadd date_add adddate date_sub",
        "date - date": "datediff",
        "extract(year FROM ...)": "year month day hour minute second",
        "CAST": "convert",
    }.items()
    for name in names.split()
}


def _hint(name: str) -> str:
    if name in _ELSEWHERE:
        return f"; PostgreSQL's SQL has {_ELSEWHERE[name]}"
    if not name.isidentifier():  # an operator
        return ""
    import difflib

    names = sorted({*_OVERLOADS, *_waiting()})
    near = difflib.get_close_matches(name, filter(str.isidentifier, names), 1, 0.8)
    return f"; did you mean {near[0]}()?" if near else ""


def _fit(overload: Overload, types: Sequence[Type], free: Sequence[bool]) -> tuple[tuple[int, ...], Resolved] | None:
    """(cost, resolved overload), or None if an argument does not convert to the overload's type. These lower the cost,
    the most important first: more arguments that need no conversion; an untyped argument with the type of the other
    one; more conversions to preferred types; untyped arguments as text, else as a preferred type; fewer steps up the
    numeric tower."""
    element = _element(overload, types, free)
    wanted: list[Type] = []
    exact = mismatched = preferred = guessed = distance = 0
    for index, (type_, is_free) in enumerate(zip(types, free, strict=True)):
        pattern = overload.pattern(index)
        if pattern is Like.ANY or (pattern is Like.SINGLE and type_.kind is not Kind.ARRAY):
            target = type_
        elif pattern is Like.SINGLE:
            return None
        elif pattern is Like.ELEMENT:
            if element is None:
                return None
            target = element
        elif pattern is Like.ARRAY:
            if element is None:
                return None
            target = Type(Kind.ARRAY, element=element)
        elif isinstance(pattern, Derived):
            derived = pattern.of([typed for typed, is_untyped in zip(types, free, strict=True) if not is_untyped])
            if derived is None:
                return None
            target = derived
        else:
            assert isinstance(pattern, Type)
            # an integer becomes the numeric with just enough digits
            is_whole = pattern == coercion.NUMERIC and type_.kind is Kind.INT
            target = coercion.exact_decimal(type_) if is_whole else pattern
        if is_free:
            guessed += _cost_of_guess(target)
            prefers_text = target.is_text and overload.name.isidentifier()  # a function does, an operator does not
            if len(types) == 2 and not free[1 - index] and not prefers_text:
                mismatched += not coercion.same_shape(target, types[1 - index])
        elif coercion.same_shape(type_, target):
            exact += isinstance(pattern, Type)
        elif coercion.can_cast(type_, target, coercion.Context.IMPLICIT):
            is_own_storage = not type_.is_primitive and target.is_primitive and type_.kind is target.kind
            # money becomes numeric, even if all other arguments would prefer double precision
            preferred += len(types) + 1 if is_own_storage and type_.is_number else coercion.is_preferred(target)
            distance += coercion.distance(type_, target)  # int4 -> int8 before int4 -> numeric before int4 -> float8
        else:
            return None
        # A declared precision or length does not matter to most functions. Only where an argument may be the result
        # must all arguments have its type.
        is_fine = coercion.same_shape(type_, target) and not is_free and overload.result is not Like.ELEMENT
        stays_padded = overload.sees_padding and index == 0 and type_.is_padded
        wanted.append(type_ if is_fine or stays_padded else target)
    if overload.result is Like.ELEMENT:
        result = element
    elif overload.result is Like.ARRAY:
        result = Type(Kind.ARRAY, element=element) if element is not None else None
    elif isinstance(overload.result, Type):
        result = overload.result
    else:
        assert callable(overload.result)
        result = overload.result(wanted)
    if result is None:
        return None
    if overload.keeps_bounds or overload.operation is Operation.COALESCE:
        result = coercion.with_bounds_of(next((one for one in types if one.element is not None), result), result)
    declared = overload
    if overload.columns_of is not None:
        if (columns := overload.columns_of(wanted)) is None:
            return None
        overload = replace(overload, columns=columns)
    if overload.takes_types:
        overload = replace(overload, python=partial(overload.python, tuple(wanted)), takes_types=False)
    elif overload.is_made_for_types:
        overload = replace(overload, python=overload.python(tuple(wanted)), is_made_for_types=False)
    cost = (-exact, mismatched, -preferred, guessed, distance)
    return cost, Resolved(overload, tuple(wanted), result, declared, any(type_.innermost.collation for type_ in types))


def _cost_of_guess(target: Type) -> int:
    """How unlikely it is that an untyped literal stands for the type. A type that is added later comes last, so that it
    takes no call from the overload that the call has meant so far."""
    if not (target.is_primitive or target.data_type.is_guessed_like_text):
        return 3 + target.data_type.is_guessed_last
    return 0 if target.kind is Kind.TEXT else 1 if coercion.is_preferred(target) else 2


def _element(overload: Overload, types: Sequence[Type], free: Sequence[bool]) -> Type | None:
    """The common type of all ELEMENT arguments and of the elements of all ARRAY arguments."""
    elements = []
    for index, (type_, is_free) in enumerate(zip(types, free, strict=True)):
        pattern = overload.pattern(index)
        if pattern is Like.ELEMENT and not is_free:
            elements.append(type_)
        elif pattern is Like.ARRAY and not is_free:
            if type_.kind is not Kind.ARRAY or type_.element is None:
                return None
            elements.append(type_.element)
    if not elements:
        return coercion.TEXT if {Like.ELEMENT, Like.ARRAY}.intersection(overload.arguments) else None
    is_comparison = overload.result == BOOL or overload.name == "nullif"
    common = coercion.compared_type(elements) if is_comparison else coercion.common_type(elements)
    if overload.result != BOOL and common is not None and common.kind is Kind.DECIMAL:
        common = coercion.common_type(elements)  # the result keeps its scale
    # an untyped text beside a numeric(5,2) may be any numeric
    return coercion.without_parameters(common) if common is not None and any(free) else common
