"""DECLARE: the types that variables are declared with, and their first values."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from itertools import count
from typing import TYPE_CHECKING

from phantomdb.frontends.sql._ext import Declare
from phantomdb.frontends.sql.binding.datatypes import column_type, name_of_type, variable_type
from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.routines.embedded import EmbeddedExpression
from phantomdb.frontends.sql.routines.frame import Frame, Namespace, Target, Variable
from phantomdb.frontends.sql.routines.parse import Declaration
from phantomdb.frontends.sql.syntax.parse import Statement, names_of
from phantomdb.query.catalog.signatures import collation_of_call, under_call
from phantomdb.query.errors import (
    FeatureNotSupported,
    NullValueNotAllowed,
    SyntaxFailure,
    UndefinedColumn,
    UndefinedTable,
)
from phantomdb.query.plans.collations import declared_with, is_collatable
from phantomdb.query.values import RECORD, Type, array

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

Declared = tuple[Type | None, int | None]  # a type, and its domain; None: a record
_Resolve = Callable[[Names], Declared]
_Note = Callable[[_Resolve], None]
_Find = Callable[[Frame], Declared]


def is_record(declaration: Declaration) -> bool:
    return declaration.type.lower() == "record"


def require_scalar(variable: Variable, type_: Type | None) -> None:
    if variable.is_record or (type_ is not None and type_.name == RECORD.name):
        raise SyntaxFailure(f'"{variable.name}" is not a scalar variable')


def declaring(
    declaration: Declaration, variable: Variable, namespace: Namespace, checked: dict[int, _Resolve]
) -> Declare:
    """Returns what entering its block does for a variable. Adds the look-up of its type to `checked`. Raises
    SyntaxFailure or NullValueNotAllowed."""
    if declaration.is_required and not declaration.default:
        raise NullValueNotAllowed(f'variable "{variable.name}" is declared NOT NULL, so it needs a default value')
    default = EmbeddedExpression(declaration.default, namespace) if declaration.default else None
    note = partial(checked.__setitem__, variable.slot)
    find, is_in_catalog = _type(declaration, namespace, note)
    if declaration.collation:
        find = partial(_collated, find, _value(f"NULL {declaration.collation}", "CollateClause")["CollateClause"])
    elif "%" not in declaration.type:
        find = partial(_under_call, find, list(_parameter_slots(namespace)))
    return Declare(Target(variable), find, is_in_catalog, default)


def _parameter_slots(namespace: Namespace) -> Iterator[int]:
    for number in count(1):
        if (parameter := namespace.find([f"${number}"])) is None:
            return
        yield parameter.variable.slot


def _under_call(find: _Find, slots: list[int], frame: Frame) -> Declared:
    type_, domain = find(frame)
    if type_ is None or type_.innermost.collation is not None:
        return type_, domain
    return under_call(type_, collation_of_call(filter(None, [frame.types[slot] for slot in slots]))), domain


def _collated(find: _Find, clause: pg.CollateClause, frame: Frame) -> Declared:
    type_, domain = find(frame)
    if type_ is not None and is_collatable(type_):
        type_ = declared_with(type_, frame.sql.names().collation(clause["collname"]), None)
    return type_, domain


def _type(declaration: Declaration, namespace: Namespace, note: _Note) -> tuple[_Find, bool]:
    """Returns what finds the declared type, and whether that needs nothing but the catalog."""
    if is_record(declaration):
        return lambda _frame: (None, None), True
    written, _, mark = declaration.type.partition("%")
    is_array, mark = mark.endswith("]"), mark.partition("[")[0].strip().lower()
    if not mark:
        type_name = _value(f"CAST(NULL AS {written})", "TypeCast")["TypeCast"]["typeName"]
        if name_of_type(type_name) == "record":
            raise FeatureNotSupported(f'variable "{declaration.name}" has pseudo-type record[]')
        return _in_catalog(lambda names: variable_type(type_name, names), note)
    is_numbered = written.strip()[:1] == "$"
    path = [written.strip()] if is_numbered else names_of(_value(written, "ColumnRef")["ColumnRef"]["fields"])
    if mark not in ("type", "rowtype"):
        raise SyntaxFailure(f'invalid type name "{declaration.type}"')
    other = namespace.find(path) if mark == "type" else None
    if other is not None and (len(path) == 1 or other.field is None):
        slot = other.variable.slot
        return lambda frame: _listed((frame.types[slot], frame.domains.get(slot)), is_array), False
    if other is not None:
        variable, field = other.variable, path[-1]

        def of_field(frame: Frame) -> Declared:
            if frame.types[variable.slot] is None or not frame.is_row(variable):
                return _listed(column_type(frame.sql.names(), path, tests_elements=True), is_array)
            row, position = frame.field(variable, field)
            return _listed((row.types[position], None), is_array)

        return of_field, False
    if mark == "type" and len(path) == 1:
        raise UndefinedColumn(f'variable "{path[0]}" does not exist')
    find = partial(column_type, tests_elements=True) if mark == "type" else _row
    return _in_catalog(lambda names: _listed(find(names, path), is_array), note)


def _value(text: str, kind: str) -> pg.Node:
    """Parses an expression that stands for a type. Raises SyntaxFailure unless it is a node of that kind."""
    targets = Statement(f"SELECT {text}").node["SelectStmt"].get("targetList")
    if not targets or kind not in targets[0]["ResTarget"]["val"]:
        raise SyntaxFailure(f'invalid type name "{text}"')
    return targets[0]["ResTarget"]["val"]


def _row(names: Names, path: list[str]) -> Declared:
    composite = names.composite(path)
    if composite is None:
        raise UndefinedTable(f'relation "{".".join(path)}" does not exist', table=path[-1])
    return composite.type, None


def _listed(declared: Declared, is_array: bool) -> Declared:
    return (array(declared[0]), None) if is_array and declared[0] is not None else declared


def _in_catalog(resolve: _Resolve, note: _Note) -> tuple[_Find, bool]:
    note(resolve)
    return lambda frame: resolve(frame.sql.names()), True
