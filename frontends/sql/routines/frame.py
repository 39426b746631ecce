"""The variables of a routine: where its names lead, and their values in one call.

A variable of a composite type holds a tuple. SQL has such a value as a text, which the fields of the tuple stay.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import lru_cache
from typing import Any, NamedTuple

from phantomdb.core.catalog.domain_values import has_domains_inside, require_domains
from phantomdb.core.catalog.objects import Domain, Function
from phantomdb.core.errors.statements import (
    DatatypeMismatch,
    FeatureNotSupported,
    NotInThatState,
    NullValueNotAllowed,
    QueryError,
    UndefinedColumn,
)
from phantomdb.core.query.fast.attempts import Attempt, NeedsSession
from phantomdb.core.tables.rows import RowTransaction
from phantomdb.core.values import RECORD, TEXT, VOID, Composite, Type, array, composed
from phantomdb.core.values.casts import caster, fields_of, output_text, record_of
from phantomdb.core.values.coercion import Context as CastContext
from phantomdb.core.values.coercion import can_cast
from phantomdb.frontends.sql.base_session import BaseSqlSession

FOUND = 0  # the slot of that variable
_NO_TABLES: Mapping[str, tuple[bool, Composite]] = {}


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
    """The variables that one block declares. `conflict`: as scope.Variables has it."""

    label: str
    variables: dict[str, Variable]
    outer: Namespace | None = None
    conflict: str = "error"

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


class Frame:
    """One call. `types`: of the variables; None for a record without a row. `result`: the type to return; `returned`:
    the values of RETURN and RETURN NEXT. An `attempt` stands for the session and its rows. `place`: the running
    statement of PL/pgSQL, as "line 3 at RAISE"."""

    __slots__ = (
        "attempt",
        "domains",
        "errors",
        "function",
        "place",
        "result",
        "returned",
        "row_count",
        "rows",
        "session",
        "sql",
        "tables",
        "types",
        "values",
    )

    def __init__(
        self,
        sql: BaseSqlSession,
        values: list[Any],
        types: list[Type | None],
        result: Type = VOID,
        attempt: Attempt | None = None,
    ) -> None:
        self.values, self.types, self.result, self.attempt = values, types, result, attempt
        if attempt is None:
            assert sql.session.transaction_state.rows is not None
            self.sql, self.session = sql, sql.session
            self.rows: RowTransaction = sql.session.transaction_state.rows
        else:
            stand_in: Any = attempt
            self.sql = self.session = self.rows = stand_in
        self.function: Function | None = None  # None: DO
        self.place = ""
        self.domains: dict[int, int | None] = {}  # by slot
        self.returned: list[Any] = []
        self.tables: Mapping[str, tuple[bool, Composite]] = _NO_TABLES  # of REFERENCING, as Variables.table() has them
        self.row_count = 0  # of the last statement
        self.errors: list[QueryError] = []  # those that are being handled

    def turn(self) -> None:
        """Called before each iteration of a loop. Raises StatementCancelled, StatementTimeout or
        MemoryBudgetExceeded."""
        if self.attempt is not None:  # it could not be cancelled
            raise NeedsSession
        if self.session.cancellation is not None:
            self.session.cancellation.check()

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
            values[position] = None if value is None else field_converter(source, row.types[position])(value)
            if slot in self.domains:
                self.require_domains(tuple(values), composed(row), self.domains[slot])
            self.values[slot] = tuple(values)
            return
        type_ = self.types[slot]
        if not variable.is_record:
            assert type_ is not None
            if source is not type_:
                if source.element is not None and type_.element is not None and dimensions(source) != dimensions(type_):
                    type_ = self.types[slot] = _as_deep(type_, source)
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

    def assign_row(self, targets: Sequence[Target], row: Sequence[object] | None, type_: Type) -> None:
        """Assigns a row of a query, or NULLs, to one variable for rows or to one variable for each column."""
        assert type_.composite is not None
        types = type_.composite.types
        values = (None,) * len(types) if row is None else tuple(row)
        first, own = targets[0], self.types[targets[0].variable.slot]
        if (
            len(targets) == 1
            and first.field is None
            and self.is_row(first.variable)
            and (first.variable.is_record or types != (own,))
        ):
            self.assign(first, values, type_)
            return
        for position, target in enumerate(targets):
            source = types[position] if position < len(types) else TEXT
            self.assign(target, held_value(values[position], source) if position < len(types) else None, source)

    def guard(self, slot: int, domain: int | None) -> None:
        """Has assignments to a variable tested against its domain, and against those of its fields."""
        type_ = self.types[slot]
        if domain is not None or (type_ is not None and has_domains_inside(self.rows.catalog, type_)):
            self.domains[slot] = domain

    def require_domains(self, value: object, type_: Type, number: int | None) -> None:
        """Raises NotNullViolation or CheckViolation if a domain does not allow a held value, or a part of it."""
        domain = None if number is None else self.rows.catalog.get(number)
        type_ = domain.type if isinstance(domain, Domain) else type_  # a variable's type grows with its dimensions
        require_domains(self.rows.catalog, sql_value(value, type_), type_, number)


# -------------------------------------------------------------------- conversions


def dimensions(type_: Type) -> int:
    return 0 if type_.element is None else 1 + dimensions(type_.element)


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
    return value if value is None or source is target else _converter(source, target)(value)


def field_converter(source: Type, target: Type) -> Callable[[Any], object]:
    """Returns a function that makes a field of a row of a held value that is not NULL."""
    if target.composite is None:
        return caster(source, target) if source is target else _converter(source, target)
    return lambda value: sql_value(converted(value, source, target), target)


@lru_cache(maxsize=1024)
def _converter(source: Type, target: Type) -> Callable[[Any], object]:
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
    if own is None and other is None and can_cast(source, target, CastContext.ASSIGNMENT):
        return caster(source, target)
    read = caster(TEXT, target)
    return lambda value: held_value(read(output_text(sql_value(value, source), source)), target)
