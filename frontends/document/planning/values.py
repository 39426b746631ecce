"""Values and documents in a plan: what a path of a document is bound to in the rows of a node.

    [{"$match": ...}, {"$set": {"year": {"$year": "$at"}}}, {"$group": {"_id": "$year", "n": {"$sum": 1}}}, ...]
       StoredObject             ObjectShape(year: Value | StoredObject)             ObjectShape(_id: Value, n: Value)

A plan has only NULL; documents have null, which is a value, and missing fields. `Value.absence` says what a NULL stands
for. If the difference matters and is unknown, `must be there` ends the plan at the first such row.

A field with ints and doubles has doubles in the plan, and `Value.is_int` says which of them are ints. A field
with longs has ints in the plan, and `Value.is_long` says which of them are longs.
"""

from __future__ import annotations

import datetime
import math
from collections.abc import Mapping, Sequence
from enum import Enum
from typing import TYPE_CHECKING, Any, NamedTuple, cast

from msgspec import Struct, field
from msgspec.structs import replace

from phantomdb.frontends.document.datetimes import as_kind, last_of
from phantomdb.frontends.document.storage.tables import ID
from phantomdb.frontends.document.values import ObjectId, is_long
from phantomdb.plugin import BIGINT, BOOL, DOUBLE, TEXT, TIMESTAMP, TIMESTAMPTZ, Builder, Kind, Type, plan

if TYPE_CHECKING:
    from phantomdb.plugin import KnownFields, Table

OBJECT_ID = Type(Kind.OBJECT_ID)
TYPES = (BIGINT, DOUBLE, TEXT, BOOL, TIMESTAMPTZ, OBJECT_ID)
NUMBERS = (BIGINT, DOUBLE)
MAX_EXACT_INT = 1 << 53  # beyond, a comparison with a float is not exact
NAN = plan.Literal(DOUBLE, math.nan)


class NotPlanned(Exception):
    """No plan can do this: the stages have to run document by document."""


class Absence(Enum):
    """What a NULL stands for."""

    NULL = "null"
    EITHER = "null, or nothing"


class Value(Struct, frozen=True):
    """A value of a document as an expression of a plan. `absence` is None if the expression is never NULL. `is_int`
    tells for each row whether a double stands for an int, and `is_long` whether an int is a long whatever its size;
    None means never."""

    expression: plan.Expression
    absence: Absence | None = Absence.NULL
    is_int: plan.Expression | None = None
    is_long: plan.Expression | None = None

    @property
    def type(self) -> Type:
        return self.expression.type


class Mixed(NamedTuple):
    """The paths at which a plan has met numbers of another kind than it expected."""

    longs: frozenset[tuple[str, ...]] = frozenset()  # read as ints and longs, unless they are known as doubles
    doubles: frozenset[tuple[str, ...]] = frozenset()  # that has failed too: read as ints and doubles

    def after(self, path: tuple[str, ...]) -> Mixed | None:
        """What to try after another mismatch at the path; None: nothing is left."""
        if path not in self.longs:
            return self._replace(longs=self.longs | {path})
        return None if path in self.doubles else self._replace(doubles=self.doubles | {path})


class StoredObject(Struct, frozen=True):
    """The object at `path` in the documents of a scan; (): the whole document."""

    key: plan.Column
    fields: plan.Column
    inferred: KnownFields
    mixed: Mixed = Mixed()
    path: tuple[str, ...] = ()

    def value(self) -> Value:
        inferred = self.inferred.find(*self.path)
        if inferred is None or inferred.type not in TYPES or any(name.isdigit() for name in self.path[1:]):
            raise NotPlanned
        fields, path, is_whole = self.fields, self.path, inferred.type == BIGINT
        if path == (ID,):
            if not is_whole:
                return Value(Builder.exact_field(self.key, (), inferred.type), Absence.EITHER)
            is_long = Builder.integer_field(fields, path)[1]  # an _id that is a long is among the fields, too
            return Value(Builder.integer_field(self.key, ())[0], Absence.EITHER, None, is_long)
        if path not in self.mixed.longs:
            return Value(Builder.exact_field(fields, path, inferred.type), Absence.EITHER)
        if inferred.type not in NUMBERS:
            raise NotPlanned
        if is_whole and path not in self.mixed.doubles:
            number, is_long = Builder.integer_field(fields, path)
            return Value(number, Absence.EITHER, None, is_long)
        number, is_int = Builder.number_field(fields, path)
        return Value(number, Absence.EITHER, is_int)


class LookupMatches(Struct, frozen=True):
    """The array of matches of a $lookup, which only $unwind can use."""

    table: Table
    inferred: KnownFields
    local: Value
    path: tuple[str, ...]


class ObjectShape(Struct, frozen=True):
    """An object with these `members`; others come from `rest`, if there is one."""

    members: Mapping[str, Binding | None] = field(default_factory=dict)  # None: a plan does not have the value
    rest: StoredObject | None = None

    def with_members(self, members: Mapping[str, Binding | None]) -> ObjectShape:
        return replace(self, members={**self.members, **members})


Binding = Value | StoredObject | LookupMatches | ObjectShape


def find(binding: Binding | None, steps: Sequence[str]) -> Binding:
    """What a path is bound to. Raises NotPlanned if a plan does not have it."""
    for name in steps:
        if isinstance(binding, ObjectShape) and name in binding.members:
            binding = binding.members[name]
            continue
        if isinstance(binding, ObjectShape):
            binding = binding.rest
        if not isinstance(binding, StoredObject):
            raise NotPlanned
        binding = replace(binding, path=(*binding.path, name))
    if binding is None:
        raise NotPlanned
    return binding


def value_at(binding: Binding, path: str) -> Value:
    target = find(binding, path.split("."))
    if isinstance(target, StoredObject):
        return target.value()
    if not isinstance(target, Value):
        raise NotPlanned
    return target


def constant(value: object) -> Value:
    """A constant of a pipeline."""
    match value:
        case bool():
            return Value(plan.Literal(BOOL, value), None)
        case int() if abs(value) < MAX_EXACT_INT:
            return Value(plan.Literal(BIGINT, int(value)), None, None, plan.TRUE if is_long(value) else None)
        case float() if math.isfinite(value):
            return Value(plan.Literal(DOUBLE, value), None)
        case str() if type(value) is str:
            return Value(plan.Literal(TEXT, value), None)
        case ObjectId():
            return Value(plan.Literal(OBJECT_ID, cast(Any, value)), None)
        case datetime.datetime() if value.microsecond % 1000 == 0:
            return Value(plan.Literal(TIMESTAMPTZ, value if value.tzinfo else value.replace(tzinfo=datetime.UTC)), None)
    raise NotPlanned


class ValueSemantics:
    """Expressions of a plan that compare values as documents do. For documents NaN is the least number, in a plan the
    greatest; null comes before all other values, and a missing value before null."""

    def __init__(self, builder: Builder) -> None:
        self.builder = builder

    def call(self, name: str, *arguments: plan.Expression) -> plan.Expression:
        return self.builder.call(name, list(arguments))

    def there(self, value: Value) -> plan.Expression:
        """The value, never NULL: a row in which it is NULL ends the plan."""
        if value.absence is None:
            return value.expression
        return self.call("must be there", value.expression)

    def double(self, value: Value) -> Value:
        """A number as a double."""
        if value.type == DOUBLE:
            return value
        if isinstance(value.expression, plan.Literal):
            return Value(plan.Literal(DOUBLE, float(cast(int, value.expression.value))), None, plan.TRUE, value.is_long)
        return self.exact(Value(plan.Cast(DOUBLE, value.expression), value.absence, plan.TRUE, value.is_long))

    def exact(self, value: Value) -> Value:
        """Returns the value with a check that ends the plan at an int that a double cannot hold exactly."""
        if value.is_int is None:
            return value
        return replace(value, expression=self.call("exact int", value.expression, value.is_int))

    def row(self, table: Table, columns: Sequence[plan.Column]) -> ObjectShape:
        """The documents of a SQL table, as in tables.py."""
        members: dict[str, Binding | None] = {}
        for column, stored in zip(columns, table.columns, strict=True):
            is_there = not stored.is_nullable or stored.id in table.primary_key
            value = self._of_column(column)
            members[stored.name] = None if value is None else Value(value, None if is_there else Absence.NULL)
        keys = {column.name: members[column.name] for column in table.columns if column.id in table.primary_key}
        if ID not in members:
            members[ID] = next(iter(keys.values())) if len(keys) == 1 else ObjectShape(keys) if keys else None
        return ObjectShape(members)

    def _of_column(self, column: plan.Column) -> plan.Expression | None:
        """A column as a value of documents, where dates are timestamps in UTC. None: a plan has no such values."""
        match column.type.kind:
            case Kind.INT:
                return plan.Cast(BIGINT, column)
            case Kind.TEXT if column.type.is_canonical and not column.type.is_padded:
                return plan.Cast(TEXT, column)
            case Kind.DATE:
                return self.call("moment in utc", plan.Cast(TIMESTAMP, column))
            case Kind.TIMESTAMP:
                return self.call("moment in utc", column)
        return column if column.type in (BOOL, DOUBLE, TIMESTAMPTZ) else None

    def sort_keys(self, binding: Binding, is_descending: bool) -> list[plan.SortKey]:
        """Objects are sorted by their members, which have the same names in all rows."""
        if isinstance(binding, ObjectShape) and binding.rest is None:
            return [
                key for member in binding.members.values() for key in self.sort_keys(find(member, ()), is_descending)
            ]
        value = binding.value() if isinstance(binding, StoredObject) else binding
        if not isinstance(value, Value):
            raise NotPlanned
        if isinstance(value.expression, plan.Literal):
            return []
        keys = [value.expression]
        if value.type == DOUBLE:
            keys.insert(0, self.call("<>", keys[0], NAN))
        return [plan.SortKey(key, is_descending, not is_descending) for key in keys]

    def compare(self, name: str, a: Value, b: Value) -> plan.Expression:
        """One of = <> < <= > >=, in the order of all values. Raises NotPlanned if the values have two classes, or are
        numbers that only exact arithmetic can compare."""
        if a.type != b.type and not (
            a.type in NUMBERS
            and b.type in NUMBERS
            and (isinstance(a.expression, plan.Literal) or isinstance(b.expression, plan.Literal))
        ):
            raise NotPlanned
        left, right = a.expression, b.expression
        before, behind = name in ("<", "<=", "<>"), name in (">", ">=", "<>")
        nulls: list[tuple[plan.Expression, plan.Expression]] = []
        if a.absence is not None:
            result: plan.Expression = plan.Literal(BOOL, before)
            if b.absence is not None:  # two NULLs may be null and missing
                right = self.there(b)
                result = self.call("is not null" if before else "is null", right)
            nulls = [(self.call("is null", left), result)]
        elif b.absence is not None:
            nulls = [(self.call("is null", right), plan.Literal(BOOL, behind))]
        if name in ("=", "<>") or DOUBLE not in (a.type, b.type):
            test = self.test(name, left, right)
        else:
            test = self._less(left, right) if name in ("<", ">=") else self._less(right, left)
            test = Builder.negate(test) if name in ("<=", ">=") else test
        return self.builder.case(nulls, test) if nulls else test

    def test(self, name: str, left: plan.Expression, right: plan.Expression) -> plan.Expression:
        """SQL's comparison, except that a time in whole milliseconds stands for all of its millisecond."""
        exact = self.call(name, left, right)
        if left.type != TIMESTAMPTZ:
            return exact
        if isinstance(right, plan.Literal) and isinstance(right.value, datetime.datetime):  # always in milliseconds
            last = plan.Literal(TIMESTAMPTZ, as_kind(last_of(right.value), Kind.TIMESTAMPTZ))
            if name not in ("=", "<>"):
                return self.call(name, left, last) if name in (">", "<=") else exact
            within = Builder.all_of(self.call(">=", left, right), self.call("<=", left, last))
            return within if name == "=" else Builder.negate(within)
        clocks = [self.call("clock in utc", side) for side in (left, right)]
        cut = [self.call("date_trunc", plan.Literal(TEXT, "milliseconds"), clock) for clock in clocks]
        is_whole = Builder.either(*[self.call("=", *pair) for pair in zip(clocks, cut, strict=True)])
        return self.builder.case([(is_whole, self.call(name, *cut))], exact)

    def _less(self, left: plan.Expression, right: plan.Expression) -> plan.Expression:
        """Whether one number is less than another; neither is NULL."""
        branches = []
        if right.type == DOUBLE and not isinstance(right, plan.Literal):
            branches.append((self.call("=", right, NAN), plan.FALSE))
        if left.type == DOUBLE and not isinstance(left, plan.Literal):
            branches.append((self.call("=", left, NAN), plan.TRUE))
        test = self.call("<", left, right)
        return self.builder.case(branches, test) if branches else test

    def truth(self, value: Value) -> plan.Expression:
        """Whether a value counts as true, never NULL: all except false, null, missing and 0."""
        if value.type not in (BOOL, *NUMBERS):
            return self.call("is not null", value.expression)
        test = value.expression
        if value.type != BOOL:
            test = self.call("<>", test, plan.Literal(value.type, 0 if value.type == BIGINT else 0.0))
        return test if value.absence is None else self.call("is true", test)
