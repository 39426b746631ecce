"""pg_catalog: operators, their classes, and casts. Users create only operators."""

from __future__ import annotations

from collections.abc import Iterator

from phantomdb.frontends.sql.system import built_ins, oids, routines
from phantomdb.frontends.sql.system.built_ins import BuiltIn, type_named
from phantomdb.frontends.sql.system.members import Member
from phantomdb.frontends.sql.system.objects import Directory
from phantomdb.frontends.sql.system.ownership import owner_oid
from phantomdb.frontends.sql.system.pg.database import Homes, in_homes, per_extensions
from phantomdb.frontends.sql.system.table import CommonRows, Row, VirtualContext, own, table
from phantomdb.frontends.sql.system.types import BOOL_OID, TYPES, per_registered_types, type_row
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Function, Index, IndexColumn, Operator, Table
from phantomdb.query.catalog.types.ranges import type_of_range
from phantomdb.query.types import Type, UserRange, registry, user_oids
from phantomdb.query.values import ANY

_COMPARISONS = ("=", "<>", "<", "<=", ">", ">=")
_ORDERED_KINDS = {"array": "anyarray", "enum": "anyenum", "range": "anyrange", "multirange": "anymultirange"}
_FIRST_CAST = 10000  # pg_dump takes a cast with a greater oid than the built-in objects for a user's


@per_registered_types
def _ordered_types() -> dict[str, tuple[int, str]]:
    """The types with equality and an order, by the stems of their operator classes: (oid, extension)."""
    found = {stem: (type_named(name), "") for stem, name in (_ORDERED_KINDS | {"record": "record"}).items()}
    for definition in registry.all_types():
        if definition.is_declarable and definition.typtype == "b" and not definition.names_object:
            type_ = definition.declare()
            if type_.data_type.is_comparable and type_.name != "varchar":  # it has those of text
                found[definition.name] = definition.oid, definition.extension
    return found


@per_registered_types
def operators() -> dict[int, tuple[BuiltIn, int]]:
    """By oid, each with the oid of its function. One function compares all types, which get an operator each."""
    found = []
    for number, item in built_ins.registered().items():
        if item.name in _COMPARISONS:
            for type_, extension in _ordered_types().values():
                found.append((item._replace(arguments=[type_, type_], extension=extension), number))
        elif item.is_operator:
            found.append((item._replace(arguments=item.arguments[:2]), number))
    hashed = oids.HashedOids()
    return {hashed("operator", item.name, *item.arguments): (item, number) for item, number in found}


def _operators(homes: Homes) -> Iterator[Row]:
    numbers = {(item.name, *item.arguments): number for number, (item, _) in operators().items()}
    for number, (item, function) in operators().items():
        assert item.overload is not None
        row = {
            "oid": number,
            "oprname": item.name,
            "oprkind": "b" if len(item.arguments) == 2 else "l",
            "oprcanmerge": item.name == "=",
            "oprcanhash": item.name == "=",
            "oprleft": item.arguments[0] if len(item.arguments) == 2 else 0,
            "oprright": item.arguments[-1],
            "oprresult": item.result,
            "oprcom": numbers.get((item.overload.commutator, *item.arguments[::-1]), 0),
            "oprnegate": numbers.get((item.overload.negator, *item.arguments), 0) * (item.result == BOOL_OID),
            "oprcode": function,
        }
        yield from in_homes(homes, item.extension, row, "oprnamespace")


def with_oids(catalog: Catalog, operator: Operator) -> BuiltIn:
    """A user's operator with the oids of its types, as the built-in ones are described."""
    function = catalog.objects[operator.support.function]
    assert isinstance(function, Function)
    return BuiltIn(operator.name, routines.argument_oids(function), routines.result_oid(function))


@table(
    "pg_catalog.pg_operator",
    """oid oid, oprname name, oprnamespace oid=11, oprowner oid=10, oprkind char, oprcanmerge bool, oprcanhash bool,
    oprleft oid, oprright oid, oprresult oid, oprcom oid, oprnegate oid, oprcode regproc, oprrest regproc=0, oprjoin
    regproc=0""",
    keys=own("oid oprname"),
    common=per_extensions(_operators),
)
def _operators_of_users(context: VirtualContext) -> Iterator[Row]:
    for _, item in context.selected.objects if context.catalog.has_operators else ():
        if isinstance(item, Operator):
            described = with_oids(context.catalog, item)
            *left, right = described.arguments
            yield {
                "oid": user_oids.oid(item.id),
                "oprname": item.name,
                "oprnamespace": user_oids.oid(item.schema),
                "oprowner": owner_oid(context.catalog, item),
                "oprkind": "b" if left else "l",
                "oprcanmerge": False,
                "oprcanhash": False,
                "oprleft": left[0] if left else 0,
                "oprright": right,
                "oprresult": described.result,
                "oprcom": 0,
                "oprnegate": 0,
                "oprcode": user_oids.oid(item.support.function),
            }


def _casts(homes: Homes) -> Iterator[Row]:
    functions = {(item.name, *item.arguments): number for number, item in built_ins.registered().items()}
    for number, (source, target, context, is_binary) in enumerate(built_ins.conversions(), _FIRST_CAST):
        if all(extension in homes for extension in (source.extension, target.extension) if extension):
            yield {
                "oid": number,
                "castsource": source.oid,
                "casttarget": target.oid,
                "castfunc": 0 if is_binary else functions[target.name, source.oid],
                "castcontext": context.name[0].lower(),
                "castmethod": "b" if is_binary else "f",
            }


table(
    "pg_catalog.pg_cast",
    "oid oid, castsource oid, casttarget oid, castfunc oid, castcontext char, castmethod char",
    keys=own("oid castsource casttarget"),
    common=per_extensions(_casts),
)(lambda _context: ())


# -------------------------------------------------------------------- operator classes


def part_type(of: Table, part: IndexColumn) -> Type:
    return (
        part.expression.bound.type if part.expression else ANY if part.path else of.column_by_id(part.column or 0).type
    )


def _default_class(type_: Type) -> tuple[str, int]:
    """(name, the oid of the type that it takes)"""
    row = type_row(type_)
    stem = {"A": "array", "E": "enum", "C": "record", "R": type_.name}.get(row.category, row.name)
    if row.category == "R":
        stem = "multirange" if "multirange" in type_.name else "range"
    stem = {"varchar": "text", "cidr": "inet"}.get(stem, stem)
    return f"{stem}_ops", type_named(
        _ORDERED_KINDS.get(stem, stem)
    ) if stem != row.name or row.oid in TYPES else row.oid


def class_oid(method: str, type_: Type, declared: str = "") -> int:
    """The oid of the declared operator class, or of the default one of the type."""
    return oids.hashed_oid(method, declared or _default_class(type_)[0])


def _classes_used(directory: Directory, member: Member) -> Iterator[tuple[str, str, bool, int]]:
    """(method, name, whether it is the default, type)"""
    item = member.item
    uses: list[tuple[Index, Type, str]] = [
        (entry.index, part_type(entry.table, part), part.operator_class or "")
        for entry in member.indexes.values()
        for part in entry.index.columns
    ]
    for index, type_, declared in uses:
        name, taken = _default_class(type_)
        yield index.method, declared or name, declared in ("", name), taken
    if isinstance(item, UserRange) and not item.is_multirange:
        name, taken = _default_class(type_of_range(directory.catalog, item).user_ranges[0].subtype)
        yield "btree", name, True, taken


@per_registered_types
def _default_classes() -> list[tuple[str, str, bool, int]]:
    return [
        (method, f"{stem}_ops", True, type_)
        for method in ("btree", "hash")
        for stem, (type_, extension) in _ordered_types().items()
        if not extension
    ]


@per_registered_types
def _classes(used: frozenset[tuple[str, str, bool, int]]) -> CommonRows:
    rows = {
        (method, name): {
            "oid": oids.hashed_oid(method, name),
            "opcmethod": oids.method_oid(method),
            "opcname": name,
            "opcfamily": oids.hashed_oid(method, name),
            "opcdefault": is_default,
            "opcintype": type_,
        }
        for method, name, is_default, type_ in (*sorted(used), *_default_classes())
    }
    return CommonRows(rows.values())


def _classes_in(directory: Directory) -> CommonRows:
    """The default ones, and those that indexes name or imply."""
    return _classes(frozenset(directory.index_by(_classes_used)))


_OPERATOR_CLASSES = "pg_catalog.pg_opclass"
table(
    _OPERATOR_CLASSES,
    """oid oid, opcmethod oid, opcname name, opcnamespace oid=11, opcowner oid=10,
    opcfamily oid, opcintype oid, opcdefault bool, opckeytype oid=0""",
    keys=own("oid"),
    common=_classes_in,
)(lambda _context: ())


@table("pg_catalog.pg_opfamily", "oid oid, opfmethod oid, opfname name, opfnamespace oid=11, opfowner oid=10")
def _families(context: VirtualContext) -> Iterator[Row]:
    """Each class is a family of its own."""
    for row in _classes_in(context.directory).rows:
        yield {"oid": row["opcfamily"], "opfmethod": row["opcmethod"], "opfname": row["opcname"]}
