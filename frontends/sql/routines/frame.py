"""The variables of a routine: where its names lead, and their values in one call.

A variable of a composite type holds a tuple. SQL has such a value as a text, which the fields of the tuple stay.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import lru_cache, partial
from operator import itemgetter
from typing import Any, NamedTuple, NoReturn

from phantomdb.frontends.sql._ext import FrameFields
from phantomdb.frontends.sql.routines.checks import check_widths
from phantomdb.query import context
from phantomdb.query.catalog.objects import Domain
from phantomdb.query.catalog.types.domain_values import has_domains_inside, require_domains
from phantomdb.query.errors import (
    DatatypeMismatch,
    FeatureNotSupported,
    NotInThatState,
    NullValueNotAllowed,
    SyntaxFailure,
    UndefinedColumn,
)
from phantomdb.query.result import Result, Row
from phantomdb.query.types.styles import Styles
from phantomdb.query.values import RECORD, TEXT, Composite, Kind, Type, array
from phantomdb.query.values.casts import caster, fields_of, keeps_values, output_text, record_of, writer
from phantomdb.query.values.coercion import FROM_ZERO, LOST_BOUND, can_cast, same_shape, with_bounds_of
from phantomdb.query.values.coercion import Context as CastContext

FOUND = 0  # the slot of that variable
_OTHER_STRUCTURE = "structure of query or row does not match function result type"
_OTHER_STYLES = Styles("SQL", "DMY", "iso_8601", "escape", "0")  # they concern each type that any style does
Conversion = Callable[[Any], object]  # of a value that is not NULL


class Variable(NamedTuple):
    """`slot`: its place in a Frame. `is_record`: it takes the type of each row that is assigned to it."""

    name: str
    slot: int
    is_record: bool = False
    is_constant: bool = False
    is_required: bool = False


class Target(NamedTuple):
    """A variable, or a field of one."""

    variable: Variable
    field: str | None = None


class Namespace(NamedTuple):
    """The variables that one block declares. `conflict`: as scope.Variables has it; None: by the setting."""

    label: str
    variables: dict[str, Variable]
    outer: Namespace | None = None
    conflict: str | None = "error"

    def inner(self, label: str, *variables: Variable) -> Namespace:
        return Namespace(label, {variable.name: variable for variable in variables}, self, self.conflict)

    def find(self, names: Sequence[str], is_row: Callable[[Variable], bool] = lambda _: True) -> Target | None:
        """Returns what name, row.field, label.name or label.row.field means."""
        namespace: Namespace | None = self
        while namespace is not None:
            for name, *fields in (names, names[1:]) if len(names) > 1 and names[0] == namespace.label else (names,):
                variable = namespace.variables.get(name)
                if variable is not None and (not fields or (len(fields) == 1 and is_row(variable))):
                    return Target(variable, *fields)
            namespace = namespace.outer
        return None


class Frame(FrameFields):
    """One call. The compiled steps (frontends/sql/_ext/) leave to its methods what is rare, and what raises an
    error."""

    __slots__ = ()

    def pause(self) -> None:
        """Does nothing. Compiled loops call it, since only Python's own code lets other threads and signals in."""

    def is_row(self, variable: Variable) -> bool:
        type_ = self.types[variable.slot]
        return type_ is None or type_.composite is not None

    def field(self, variable: Variable, name: str) -> tuple[Composite, int]:
        """Returns (the type of a row, the position of a field). May raise NotInThatState or UndefinedColumn."""
        type_ = self.types[variable.slot]
        if type_ is None:
            raise NotInThatState(f'record "{variable.name}" is not assigned yet')
        if type_.composite is None or name not in type_.composite.names:
            raise UndefinedColumn(f'record "{variable.name}" has no field "{name}"', column=name)
        return type_.composite, type_.composite.names.index(name)

    def assign(self, target: Target, value: object, source: Type) -> None:
        """Raises the errors of the conversion, and those of the variable's domain."""
        variable, field = target
        slot = variable.slot
        if field is not None:
            row, position = self.field(variable, field)
            values = list(self.values[slot] or (None,) * len(row.types))
            values[position] = None if value is None else _field_converter(source, row.types[position])(value)
            if slot in self.domains:
                self.require_domains(tuple(values), row.type, self.domains[slot])
            self.values[slot] = tuple(values)
            return
        type_ = self.types[slot]
        if not variable.is_record:
            assert type_ is not None
            if source is not type_:
                if source.element is not None and type_.element is not None and dimensions(source) != dimensions(type_):
                    type_ = self.types[slot] = _as_deep(type_, source)
                type_ = self.types[slot] = with_bounds_of(source, type_)
                if value is not None and (widths := _other_widths(source, type_)):
                    self.check_widths(*widths)
                value = converted(value, source, type_)
        elif source.composite is not None:
            self.types[slot] = source
        elif source == RECORD and value is not None:
            raise FeatureNotSupported(
                "the result of a function that returns record cannot be assigned to a record variable; select it "
                "INTO the variable FROM the function, with a list of column definitions"
            )
        elif value is not None:
            raise DatatypeMismatch("cannot assign non-composite value to a record variable")
        if value is None and variable.is_required:
            raise NullValueNotAllowed(f'null value cannot be assigned to variable "{variable.name}" declared NOT NULL')
        if slot in self.domains and type_ is not None:
            self.require_domains(value, type_, self.domains[slot])
        self.values[slot] = value

    def conversion(self, target: Target, source: Type) -> tuple[int, Conversion | None] | None:
        """Returns how assign() has just converted a value: the position of the field, and the function or None. Returns
        None if assign() has to see each such value."""
        variable, field = target
        if field is not None:
            row, position = self.field(variable, field)
            return position, _needed(_field_converter(source, row.types[position]))
        type_ = self.types[variable.slot]
        assert type_ is not None
        if _other_widths(source, type_):
            return None
        return 0, None if source is type_ else _needed(converter(source, type_))

    def assign_column(self, target: Target, row: Row, types: Sequence[Type], position: int) -> None:
        """Assigns a value of a query's row, or NULL if the row is shorter."""
        if position < len(types):
            self.assign(target, held_value(row[position], types[position]), types[position])
        else:
            self.assign(target, None, TEXT)

    def first_rows(self, result: Result) -> list[Row]:
        """Returns the rows by which INTO decides. May raise SyntaxFailure."""
        if not result.has_rows:
            raise SyntaxFailure("INTO used with a command that cannot return data")
        return result.fetchmany(2)

    def check_widths(self, sources: int, targets: int) -> None:
        check_widths(self, sources, targets)

    def sql_value(self, slot: int) -> object:
        return sql_value(self.values[slot], self.types[slot] or TEXT)

    def text_of(self, target: Target) -> str | None:
        value, type_ = self.values[target.variable.slot], self.types[target.variable.slot] or TEXT
        if value is not None and target.field is not None:
            row, position = self.field(target.variable, target.field)
            return None if value[position] is None else output_text(value[position], row.types[position])
        return None if value is None else output_text(sql_value(value, type_), type_)

    def refuse_rows(self) -> NoReturn:
        raise SyntaxFailure("query has no destination for result data; use PERFORM instead")

    def result_conversion(self, source: Type) -> Conversion | None:
        """Returns what makes the routine's result of a value, or None if it stays. May raise DatatypeMismatch."""
        result = self.result
        if result.name == RECORD.name and source.name != RECORD.name:
            raise DatatypeMismatch("cannot return non-composite value from function returning composite type")
        if source.composite and result.composite:
            require_structure(source.composite.types, result.composite.types)
        return _needed(_bound_keeping_converter(source, result))

    def guard(self, slot: int, domain: int | None) -> None:
        """Has assignments to a variable tested against its domain, and against those of its fields."""
        type_ = self.types[slot]
        if domain is not None or (type_ is not None and has_domains_inside(self.rows.catalog, type_)):
            self.domains[slot] = domain

    def require_domains(self, value: object, type_: Type, number: int | None) -> None:
        """Raises NotNullViolation or CheckViolation if a domain does not allow a held value, or a part of it."""
        domain = None if number is None else self.rows.catalog.get(number)
        if isinstance(domain, Domain) and domain.type.element is not None:
            type_ = domain.type  # a variable's type grows with its dimensions
        if self.rows.catalog.has_roles:
            from phantomdb.query.access.calls import require_unrevoked_in_domains

            require_unrevoked_in_domains(self.rows.catalog, self.session.scope.role, type_, number)
        require_domains(self.rows.catalog, sql_value(value, type_), type_, number)


# -------------------------------------------------------------------- conversions


def dimensions(type_: Type) -> int:
    return 0 if type_.element is None else 1 + dimensions(type_.element)


def _other_widths(source: Type, target: Type) -> tuple[int, int] | None:
    """Returns the numbers of fields of two types of rows, if they differ."""
    own, other = source.composite, target.composite
    return (len(own.types), len(other.types)) if own and other and len(own.types) != len(other.types) else None


def _as_deep(type_: Type, other: Type) -> Type:
    """Returns an array type with the dimensions of another: a variable of int[] takes an array of any number of
    them."""
    while type_.element is not None:
        type_ = type_.element
    for _ in range(dimensions(other)):
        type_ = array(type_)
    return type_


def held_value(value: Any, type_: Type) -> Any:
    """Returns a value of SQL as a variable holds it."""
    return value if value is None or type_.composite is None else fields_of(value, type_.composite)


def sql_value(value: Any, type_: Type) -> Any:
    """Returns a held value as SQL has it: the inverse of held_value()."""
    return value if value is None or type_.composite is None else record_of(value, type_.composite)


def converted(value: object, source: Type, target: Type) -> object:
    """Returns a held value as one of another type: by the cast for assignments, or else by way of its text."""
    return value if value is None or source is target else converter(source, target)(value)


def first_as(source: Type, target: Type) -> Callable[[Row], object]:
    """Returns what makes a held value of type `target` of a row's first column."""
    if source.composite is not None or source.element is not None:
        return lambda row: converted(held_value(row[0], source), source, target)
    convert = None if source is target else _needed(converter(source, target))
    return itemgetter(0) if convert is None else lambda row: None if row[0] is None else convert(row[0])


def _needed(convert: Conversion) -> Conversion | None:
    return None if keeps_values(convert) else convert


def _bound_keeping_converter(source: Type, target: Type) -> Conversion:
    """Returns converter(), or raises FeatureNotSupported if that would shift the subscripts of an array."""
    if source.name == FROM_ZERO != target.name and target.element is not None:
        raise FeatureNotSupported(LOST_BOUND)
    return converter(source, target)


def require_structure(returned: Sequence[Type], declared: Sequence[Type]) -> None:
    """Raises DatatypeMismatch unless the columns that a routine returns have the declared types. As in PostgreSQL they
    are not converted, since a cast would round a value, or hide columns in the wrong order."""
    if len(returned) != len(declared):
        detail = f"Number of returned columns ({len(returned)}) does not match expected column count ({len(declared)})."
        raise DatatypeMismatch(_OTHER_STRUCTURE, detail=detail)
    for number, (source, target) in enumerate(zip(returned, declared, strict=True), 1):
        if not _is_returnable(source, target):
            detail = f"Returned type {source} does not match expected type {target} in column {number}; add a cast."
            raise DatatypeMismatch(_OTHER_STRUCTURE, detail=detail)


def _is_returnable(source: Type, target: Type) -> bool:
    """Whether each value stays what it is, or is refused. A field of a document has no declared type to compare."""
    one, other = source.innermost, target.innermost
    if one.kind in (Kind.NULL, Kind.ANY) or one in (RECORD, other):
        return True
    if (source.element is None) != (target.element is None):
        return False
    if one.composite is not None and other.composite is not None:
        own, wanted = one.composite.types, other.composite.types
        return len(own) == len(wanted) and all(map(_is_returnable, own, wanted))
    if one.kind is other.kind is Kind.INT or (one.is_text and other.is_text) or (one.is_json and other.is_json):
        return True
    return same_shape(one, other) and not other.has_modifiers


def _field_converter(source: Type, target: Type) -> Conversion:
    """Returns a function that makes a field of a row of a held value that is not NULL."""
    if target.composite is None:
        return caster(source, target) if source is target else _bound_keeping_converter(source, target)
    return lambda value: sql_value(converted(value, source, target), target)


def _styled_text(source: Type, plain: Conversion, fit: Conversion, held: object) -> object:
    """Returns a value as the text that the session's DateStyle and its like ask for."""
    value, styles = sql_value(held, source), context.styles()
    return plain(value) if styles is None else fit(writer(source, styles)(value))


@lru_cache(maxsize=1024)
def converter(source: Type, target: Type) -> Conversion:
    if 0 < dimensions(target) < dimensions(source):  # a cast would make texts of the inner arrays
        raise FeatureNotSupported(
            f"an array of {dimensions(source)} dimensions is not of type {target}; declare {source}"
        )
    own, other = source.composite, target.composite
    if own is not None and other is not None:
        if own.types == other.types:
            return tuple
        missing = (None,) * (len(other.types) - len(own.types))
        return lambda row: (
            *[
                sql_value(converted(held_value(value, one), one, two), two)
                for value, one, two in zip(row, own.types, other.types, strict=False)
            ],
            *missing,
        )
    if target.is_text and not source.is_text and source.data_type.styled_format(_OTHER_STYLES) is not None:
        return partial(_styled_text, source, caster(source, target), caster(TEXT, target))
    if own is None and other is None and can_cast(source, target, CastContext.ASSIGNMENT):
        return caster(source, target)
    read = caster(TEXT, target)
    return lambda value: held_value(read(output_text(sql_value(value, source), source)), target)
