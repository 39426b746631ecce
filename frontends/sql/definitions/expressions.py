"""Expressions in definitions: bound over the columns of one table, checked against the rules of their clause, stored.

DEFAULT                 no column                   evaluated for each row that is written
CHECK                   no subquery
GENERATED ... STORED    no subquery, immutable      stored, so that it must always be the same for the same row
index, partial index    no subquery, immutable
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import cached_property, partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.binders import BaseQueryBinder
from phantomdb.frontends.sql.binding.clauses import Clause
from phantomdb.frontends.sql.binding.expressions import ExpressionBinder
from phantomdb.frontends.sql.binding.scope import Relation, Scope
from phantomdb.frontends.sql.routines.inlining import inlined, versioned
from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.catalog.dependencies import columns_of
from phantomdb.query.catalog.objects import FLEXIBLE_FIELDS, OLD, OPERATION, Column, Function, StoredExpression, Table
from phantomdb.query.errors import FeatureNotSupported, InvalidObjectDefinition
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import Volatility
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import is_untyped
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.facts import ROUTINE, facts, is_immutable_cast
from phantomdb.query.plans.rewrite import transform, walk
from phantomdb.query.values import ANY, NUMERIC, TEXT, Kind, Type, Value
from phantomdb.query.values.coercion import without_parameters

if TYPE_CHECKING:
    from phantomdb.frontends.sql.definitions.nodes import Written

DEFAULT = Clause("DEFAULT expressions", subqueries=False, shows_modifiers=True)
CHECK = Clause("check constraints", subqueries=False, shows_modifiers=True)
GENERATED = Clause("column generation expressions", subqueries=False)
INDEX = Clause("index expressions", subqueries=False)
USING = Clause("USING of ALTER COLUMN TYPE", subqueries=False)
PREDICATE = Clause("index predicates", subqueries=False)
WHEN = Clause("trigger WHEN conditions", subqueries=False)
_IMMUTABLE = {
    GENERATED: "generation expression is not immutable",
    INDEX: "functions in index expression must be marked IMMUTABLE",
    PREDICATE: "functions in index predicate must be marked IMMUTABLE",
}
# PostgreSQL takes the texts of these kinds for STABLE, since settings decide there. Here they are always the same, so a
# generated column may have them; an index over them is refused, as its schema would be there.
_WRITTEN_BY_SETTINGS = frozenset({Kind.DATE, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.INTERVAL, Kind.ARRAY})


class Columns:
    """The names that an expression in a definition may use: the stored columns of its table, numbered by their ids."""

    def __init__(self, name: str, columns: Iterable[plan.Column], is_flexible: bool = False) -> None:
        self._name, self._columns, self._is_flexible = name, columns, is_flexible
        self.table: Table | None = None  # if it exists already

    @cached_property
    def scope(self) -> Scope:
        """Made when an expression needs it, since most definitions of columns have none."""
        listed = list(self._columns)
        relation = Relation(
            self._name,
            [(column.name, column) for column in listed],
            sources={column.id: column.id for column in listed},
        )
        document = next((one for one in listed if one.name == FLEXIBLE_FIELDS), None) if self._is_flexible else None
        if document is not None:
            relation.document, relation.field = document, partial(plan.Field, ANY, document)
        return Scope([relation])

    @classmethod
    def of(cls, table: Table) -> Columns:
        columns = cls(table.name, map(plan_column, table.columns), table.is_flexible)
        columns.table = table
        return columns

    @classmethod
    def of_trigger(cls, table: Table) -> Columns:
        """Returns the names in WHEN: the new and the old row."""
        rows = [
            Relation(
                name,
                [(one.name, plan.Column(one.type, first + one.id, one.name)) for one in table.columns],
                table=table.id,
            )
            for name, first in (("new", 0), ("old", OLD))
        ]
        columns = cls(table.name, ())
        columns.scope = Scope([*rows, Relation("", [("tg_op", plan.Column(TEXT, OPERATION, "tg_op"))])])
        return columns


def plan_column(column: Column) -> plan.Column:
    return plan.Column(column.type, column.id, column.name)


def default(queries: BaseQueryBinder, written: Written, type_: Type, name: str, columns: Columns) -> StoredExpression:
    """Binds DEFAULT of column `name`. Raises FeatureNotSupported, DatatypeMismatch, and all that binding raises."""

    def assigned(bound: plan.Expression) -> plan.Expression:
        if columns_of(StoredExpression("", bound)):
            raise FeatureNotSupported(
                "cannot use column reference in DEFAULT expression", position=written.position, column=name
            )
        if is_untyped(bound) and bound.type.is_text and (type_.family == NUMERIC.family or type_.is_datetime):
            # The column rounds it for each row, so that '0' is not shown as 0.00.
            bound = queries.builder.cast(bound, without_parameters(type_), position=written.position)
        return queries.builder.assign(bound, type_, name, written.position)

    return _stored(queries, written, columns, DEFAULT, assigned)


def generated(queries: BaseQueryBinder, written: Written, type_: Type, name: str, columns: Columns) -> StoredExpression:
    """Binds GENERATED ALWAYS AS (...) STORED. Raises FeatureNotSupported, InvalidDefinition or DatatypeMismatch."""
    assigned = partial(queries.builder.assign, target=type_, name=name, position=written.position)
    return _stored(queries, written, columns, GENERATED, assigned)


def condition(queries: BaseQueryBinder, written: Written, columns: Columns, clause: Clause) -> StoredExpression:
    """Binds CHECK (...), or WHERE of an index. May raise FeatureNotSupported, InvalidDefinition or DatatypeMismatch."""
    word = "CHECK" if clause is CHECK else "WHEN" if clause is WHEN else "WHERE"
    tested = partial(queries.builder.condition, where=word, position=written.position)
    return _stored(queries, written, columns, clause, tested)


def indexed(queries: BaseQueryBinder, written: Written, columns: Columns) -> StoredExpression:
    """Binds an expression of an index. May raise FeatureNotSupported or InvalidDefinition."""
    return _stored(queries, written, columns, INDEX, queries.builder.resolve_type)


def converted(queries: BaseQueryBinder, written: Written, columns: Columns) -> StoredExpression:
    """Binds USING of ALTER COLUMN TYPE. Raises FeatureNotSupported, and all that binding raises."""
    return _stored(queries, written, columns, USING, queries.builder.resolve_type)


def constant(expression: StoredExpression) -> tuple[Value, bool]:
    """Returns (value of a default, True), or (None, False) if each row gets its own. Raises the errors of its
    evaluation."""
    if volatility(expression.bound) is Volatility.VOLATILE:
        return None, False
    return evaluated(expression), True


def evaluated(expression: StoredExpression) -> Value:
    """Returns the value of an expression without columns."""
    value: Value = compile_expression(expression.bound, {}, EvaluationContext())(())
    return value


def volatility(expression: plan.Expression) -> Volatility:
    """Returns the highest volatility of all functions and conversions in it."""
    volatilities = {_volatility(part) for part in walk(expression)}
    return next(
        item
        for item in (Volatility.VOLATILE, Volatility.STABLE, Volatility.IMMUTABLE)
        if item in volatilities or item is Volatility.IMMUTABLE
    )


def _volatility(part: object) -> Volatility:
    if isinstance(part, plan.Cast):
        same_always = is_immutable_cast(part.argument.type, part.type)
        return Volatility.IMMUTABLE if same_always else Volatility.STABLE
    if not isinstance(part, plan.Call):
        return Volatility.IMMUTABLE
    if plan.called_routine(part) is not None:
        return Volatility.VOLATILE if part.arguments[1] == plan.TRUE else Volatility.STABLE
    return part.overload.volatility


def _is_stable_there(part: object) -> bool:
    if isinstance(part, plan.Cast):
        return part.type.kind is Kind.TEXT and part.argument.type.kind in _WRITTEN_BY_SETTINGS
    if not isinstance(part, plan.Call):
        return False
    return part.overload.is_stable_in_postgresql or (
        part.operation is Operation.CONCATENATE
        and part.type.kind is Kind.TEXT
        and any(argument.type.kind in _WRITTEN_BY_SETTINGS for argument in part.arguments)
    )


def _bound(queries: BaseQueryBinder, written: Written, columns: Columns, clause: Clause) -> plan.Expression:
    bound = ExpressionBinder(queries, columns.scope, clause).bind(written.node)
    if columns.table is not None and columns.table.is_flexible:
        for part in walk(bound):
            if isinstance(part, plan.Field):
                queries.names.fields.spelled(columns.table, part.path)  # may refuse it
    return bound


def _stored(
    queries: BaseQueryBinder,
    written: Written,
    columns: Columns,
    clause: Clause,
    convert: Callable[[plan.Expression], plan.Expression],
) -> StoredExpression:
    """Binds and resolves an expression. `convert` gives it the type that its place needs."""
    from phantomdb.frontends.sql.resolving.resolver import stored_expression  # only definitions load it

    with queries.noting() as meanings:
        bound = _bound(queries, written, columns, clause)
        if any(isinstance(item, plan.Subquery) for item in walk(bound)):
            raise FeatureNotSupported(f"cannot use subquery in {clause.name}", position=written.position)
        bound = convert(bound)
    stored = stored_expression(queries.names, meanings, written, columns.scope.relations, bound)
    if facts(bound).traits & ROUTINE:
        running = inlined(queries, bound, is_default=clause is DEFAULT)
        stored = replace(
            stored, bound=versioned(running) if clause in (INDEX, PREDICATE) else running, with_calls=bound
        )
    if clause in _IMMUTABLE and not _is_immutable(queries, bound, clause):
        raise InvalidObjectDefinition(_IMMUTABLE[clause], position=written.position)
    return stored


def _is_immutable_python(call: plan.Call) -> bool:
    from phantomdb.query.functions.python_declarations import declaration_named

    declaration = declaration_named(call.name)
    return declaration is not None and declaration.volatility is Volatility.IMMUTABLE


def _is_immutable(queries: BaseQueryBinder, bound: plan.Expression, clause: Clause) -> bool:
    """Returns whether an expression always gives the same value for the same row. A function that says IMMUTABLE is
    taken at its word. Any other must be inlined, and its body counts."""

    def trusted(part: object) -> object:
        function = queries.names.catalog.get(plan.called_routine(part) or 0)
        if isinstance(part, plan.Call) and isinstance(function, Function) and function.volatility == "immutable":
            others.extend(part.arguments[3:])
            return plan.Column(part.type, 0)
        if isinstance(part, plan.Call) and plan.calls_python(part) and _is_immutable_python(part):
            others.extend(part.arguments)
            return plan.Column(part.type, 0)
        return part

    others: list[plan.Expression] = []
    parts = list(walk(bound))
    if any(plan.called_routine(part) is not None or plan.calls_python(part) for part in parts):
        whole = transform(bound, trusted)
        parts = list(walk(transform(inlined(queries, (whole, *others)), trusted)))
    if clause is GENERATED:  # stored columns have this call
        parts = [part for part in parts if not (isinstance(part, plan.Call) and part.operation is Operation.TYPE_OF)]
    return all(_volatility(part) is Volatility.IMMUTABLE for part in parts) and (
        clause is GENERATED or not any(map(_is_stable_there, parts))
    )
