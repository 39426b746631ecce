"""The functions that pg_proc lists in pg_catalog.

They come from the registry, where an operator is a function that is named by its symbol. Others exist as names alone,
for the columns that point to them: drivers tell an array from its `typreceive`, which is array_recv.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cache
from typing import NamedTuple

from phantomdb.frontends.sql.system.members import Member
from phantomdb.frontends.sql.system.objects import Directory
from phantomdb.frontends.sql.system.oids import INDEX_HANDLERS, HashedOids, hashed_oid
from phantomdb.frontends.sql.system.types import (
    ANY_OID,
    LISTED_TYPES,
    RECORD_OID,
    conversion_functions,
    oid_of_name,
    per_registered_types,
    type_oid,
)
from phantomdb.query.catalog.objects import Function
from phantomdb.query.functions.registry import Derived, Like, Overload, Pattern, all_overloads, overloads
from phantomdb.query.types import registry
from phantomdb.query.values import DATE, Composite, Type, array
from phantomdb.query.values.coercion import Context, can_cast

# Parts of the language that the registry has as functions.
_SYNTAX = frozenset(
    """and or not in between coalesce greatest least nullif ilike trim user current_catalog current_date current_role
    current_time current_timestamp localtime localtimestamp""".split()
)
_PREFIX_OPERATORS = {"negate": "-", "plus": "+"}
_OPERATOR_CHARACTERS = frozenset("+-*/<>=~!@#%^&|`?")


class BuiltIn(NamedTuple):
    """The types are oids. `overload`: None if it is a name alone."""

    name: str
    arguments: list[int]
    result: int
    overload: Overload | None = None
    extension: str = ""

    @property
    def is_operator(self) -> bool:
        return _OPERATOR_CHARACTERS.issuperset(self.name)


def type_named(name: str) -> int:
    """The oid of a type that pg_type lists in pg_catalog."""
    return oid_of_name(name) or ANY_OID


# -------------------------------------------------------------------- of the registry


def _pattern_oid(pattern: Pattern) -> int:
    if isinstance(pattern, Type):
        return type_oid(pattern)
    return type_named(pattern.name if isinstance(pattern, Derived) else pattern.value)


@cache
def _samples() -> dict[str, Type]:
    """A type for each polymorphic one, to learn how a result depends on the arguments."""
    spans = {"anyrange": "daterange", "anymultirange": "datemultirange"}
    declared = {name: definition.declare() for name, own in spans.items() if (definition := registry.named(own))}
    row = Composite(0, 0, "record", ("day",), (DATE,)).type  # some functions of any type take only rows
    return {"anyelement": DATE, "any": row, "anynonarray": row, "anyarray": array(DATE), **declared}


def _types(patterns: Sequence[Pattern]) -> list[Type]:
    return [
        one if isinstance(one, Type) else _samples()[one.name if isinstance(one, Derived) else one.value]
        for one in patterns
    ]


def _generalized(type_: Type, overload: Overload) -> int:
    """The oid that declares a type which follows from the arguments of _types()."""
    if all(isinstance(pattern, Type) for pattern in overload.arguments):
        return type_oid(type_)
    return next((type_named(name) for name, sample in _samples().items() if sample == type_), type_oid(type_))


def result_columns(overload: Overload) -> list[tuple[str, int]]:
    """The names and types of the columns of a function that gives rows, unless it has only one."""
    if overload.columns_of is None:
        return [(name, type_oid(type_)) for name, type_ in overload.columns]
    columns = overload.columns_of(_types(overload.arguments)) or ()
    return [(name, _generalized(type_, overload)) for name, type_ in columns]


def _result_oid(overload: Overload) -> int:
    if columns := result_columns(overload):
        return columns[0][1] if len(columns) == 1 else RECORD_OID
    if isinstance(overload.result, Type | Like | Derived):
        return _pattern_oid(overload.result)
    return _generalized(overload.result(_types(overload.arguments)), overload)


@per_registered_types
def registered() -> dict[int, BuiltIn]:
    """By oid. This loads every module of functions."""
    found, hashed = {}, HashedOids(lambda number: number in names_alone())
    for overload in all_overloads():
        name = _PREFIX_OPERATORS.get(overload.name, overload.name)
        is_listed = name.endswith(("typmodin", "typmodout"))  # by names_alone(), since pg_type points to them
        is_function = name.isidentifier() and name not in _SYNTAX and not is_listed
        if name != overload.name or (not overload.is_internal and (is_function or set(name) <= _OPERATOR_CHARACTERS)):
            arguments = list(map(_pattern_oid, overload.arguments))
            item = BuiltIn(name, arguments, _result_oid(overload), overload, overload.extension)
            found[hashed(name, *arguments)] = item
    return found | {hashed(item.name, *item.arguments): item for item in _cast_functions(found)}


class Conversion(NamedTuple):
    """A row of pg_cast. `is_binary`: the value stays as it is."""

    source: registry.Definition
    target: registry.Definition
    context: Context
    is_binary: bool


@per_registered_types
def conversions() -> list[Conversion]:
    """The casts between built-in types. As in PostgreSQL, those that go through the text of a value are left out."""
    types = [(definition, definition.declare()) for definition in registry.all_types() if definition.is_declarable]
    found = []
    for source, one in types:
        for target, other in types:
            context = next((context for context in Context if can_cast(one, other, context)), None)
            by_text = Context.ASSIGNMENT if other.is_text else Context.EXPLICIT if one.is_text else None
            if source is not target and context not in (None, by_text) and one.element is other.element is None:
                assert context is not None
                found.append(Conversion(source, target, context, one.family == other.family))
    return found


def _cast_functions(listed: dict[int, BuiltIn]) -> Iterator[BuiltIn]:
    """A cast is the function with the name of its target: int8(1)."""
    signatures = {(item.name, *item.arguments) for item in listed.values()}
    for source, target, _, is_binary in conversions():
        if not is_binary and (target.name, source.oid) not in signatures:
            yield BuiltIn(target.name, [source.oid], target.oid, None, source.extension or target.extension)


@per_registered_types
def _by_name() -> dict[str, list[int]]:
    found: dict[str, list[int]] = {}
    for number, item in registered().items():
        found.setdefault(item.name, []).append(number)
    return found


# -------------------------------------------------------------------- names alone


def oid_of_name_alone(name: str) -> int:
    """0 for no name."""
    return hashed_oid(name) if name else 0


@per_registered_types
def names_alone() -> dict[int, BuiltIn]:
    """The functions that pg_type, pg_range, pg_am, pg_language, pg_trigger and pg_ts_* point to, by oid."""
    signatures = {
        "domain_in": "cstring oid int4 any",
        "domain_recv": "internal oid int4 any",
        "array_subscript_handler": "internal internal",
        "heap_tableam_handler": "internal table_am_handler",
        **dict.fromkeys(INDEX_HANDLERS.values(), "internal index_am_handler"),
        "plpgsql_call_handler": "language_handler",
        "suppress_redundant_updates_trigger": "trigger",
        "tsvector_update_trigger": "trigger",
        "tsvector_update_trigger_column": "trigger",
        "prsd_start": "internal int4 internal",
        "prsd_nexttoken": "internal internal internal internal",
        "prsd_end": "internal void",
        "prsd_headline": "internal internal tsquery internal",
        **dict.fromkeys(("prsd_lextype", "dsimple_init", "dsnowball_init"), "internal internal"),
        **dict.fromkeys(("dsimple_lexize", "dsnowball_lexize"), "internal internal internal internal internal"),
        **{f"{name}_canonical": f"{name} {name}" for name in ("int4range", "int8range", "daterange")},
    }
    shapes = ("cstring {}", "{} cstring", "internal {}", "{} bytea", "_cstring int4", "int4 cstring")
    for kind in ("array", "enum", "range", "multirange"):
        ways = zip(("in", "out", "recv", "send"), shapes, strict=False)
        signatures |= {f"{kind}_{way}": shape.format(f"any{kind}") for way, shape in ways}
    # the functions that read a value, and are also told the oid of its type and its modifier
    with_modifier = {f"{kind}_{way}" for kind in ("array", "range", "multirange", "record") for way in ("in", "recv")}
    for row in LISTED_TYPES.values():
        names = conversion_functions(row)
        if names[4] and not row.element:
            with_modifier |= {names[0], names[2]}
        for name, shape in zip(names, shapes, strict=True):
            if name and not row.element:
                signatures.setdefault(name, shape.format(row.name))
    for name, signature in signatures.items():
        if name in with_modifier or name in ("enum_in", "enum_recv"):
            first, result = signature.split()
            signatures[name] = f"{first} oid {'int4' * (name in with_modifier)} {result}"
    typed = {name: list(map(type_named, signature.split())) for name, signature in signatures.items()}
    return {oid_of_name_alone(name): BuiltIn(name, types[:-1], types[-1]) for name, types in typed.items()}


def _of_aggregate(_directory: Directory, member: Member) -> Iterator[tuple[str, int]]:
    if isinstance(member.item, Function) and (aggregate := member.item.aggregate) is not None:
        supports = [(aggregate.combine, aggregate.plain.state)]
        for part in filter(None, (aggregate.plain, aggregate.moving)):
            supports += [(support, part.state) for support in (part.step, part.final, part.inverse)]
        for support, state in supports:
            if support is not None and support.name and not overloads(support.name):
                yield support.name, type_oid(state)


def of_aggregates(directory: Directory) -> dict[int, BuiltIn]:
    """The functions such as int4pl, which exist for CREATE AGGREGATE alone, as far as a database uses them. Of their
    types only that of the aggregate's state is known here."""
    used = sorted(directory.index_by(_of_aggregate))
    return {oid_of_name_alone(name): BuiltIn(name, [state], state) for name, state in used}


# -------------------------------------------------------------------- all of them


def with_oid(directory: Directory, number: int) -> BuiltIn | None:
    return names_alone().get(number) or of_aggregates(directory).get(number) or registered().get(number)


def with_name(directory: Directory, name: str) -> dict[int, BuiltIn]:
    """By oid."""
    number = oid_of_name_alone(name)
    if (item := names_alone().get(number) or of_aggregates(directory).get(number)) is not None:
        return {number: item}
    return {number: registered()[number] for number in _by_name().get(name, ())}
