"""Calls of SQL functions in a plan: as a value, and as a source of rows."""

from __future__ import annotations

from collections.abc import Sequence

from graphql import GraphQLError

from phantomdb.plugin import BIGINT, BOOL, Table, Type, array, plan

from ..schema.model import Entity, Relation
from ..schema.routines import Routine
from .compiler import Arguments, Compiler, RowSource
from .records import planned_value

Origin = Relation | Routine | None  # of the rows of a field: a relation, a function, or the whole table


def result_of(outer: RowSource, entity: Entity, routine: Routine, arguments: Arguments) -> ResultSource:
    """The rows of a function that returns a set."""
    return ResultSource(
        outer.compiler,
        entity,
        rows_call(outer, routine, arguments),
        is_ordered=bool(arguments.get("orderBy")),
        is_correlated=routine.owner is not None,
    )


def value_call(outer: RowSource, routine: Routine, arguments: Arguments) -> plan.Call:
    return plan.Call(
        routine.result, _call_name(routine, "call routine"), _arguments(outer, routine, arguments, routine.result)
    )


def rows_call(outer: RowSource, routine: Routine, arguments: Arguments) -> plan.TableFunction:
    """Returns the call of a function as a source of rows, with a column for each field of a composite result, or else a
    single one."""
    result = routine.result
    fields = (
        [("value", result)]
        if result.composite is None
        else zip(result.composite.names, result.composite.types, strict=True)
    )
    columns = tuple([outer.builder.column(type_, name) for name, type_ in fields])
    whole = outer.builder.row_type(columns)
    return plan.TableFunction(
        _call_name(routine, "routine rows"), _arguments(outer, routine, arguments, whole), columns
    )


def _call_name(routine: Routine, of_stored: str) -> str:
    return routine.function.text if routine.is_python else of_stored


def _arguments(outer: RowSource, routine: Routine, arguments: Arguments, result: Type) -> tuple[plan.Expression, ...]:
    compiler, builder = outer.compiler, outer.builder
    if compiler.as_of is not None and routine.function.volatility != "immutable":
        raise GraphQLError(f"{routine.name} cannot be selected with asOf: its function would read today's rows")
    compiler.calls_routines = True
    values = [] if routine.owner is None else [_whole_row(outer)]
    for name, parameter in routine.arguments.items():
        if name not in arguments and parameter.default is not None:
            values.append(parameter.default.bound)
        else:
            values.append(planned_value(builder, parameter.type, routine.records.get(name), arguments.get(name)))
    return tuple(values) if routine.is_python else (*routine.function.leading_arguments(result), *values)


def _whole_row(source: RowSource) -> plan.Expression:
    """The row as a value of its composite type. Columns that the role may not read are NULL in it."""
    entity = source.entity
    composite = source.compiler.schema.catalog.composite(entity.relation.id)
    assert composite is not None
    by_column = {item.column: item for item in entity.attributes.values()}
    return source.builder.row(
        composite.type,
        [
            source.value(by_column[number]) if number in by_column else plan.Literal(type_, None)
            for number, type_ in zip(_numbers(entity), composite.types, strict=True)
        ],
    )


def _numbers(entity: Entity) -> Sequence[int]:
    """Attribute.column of each column of a row."""
    relation = entity.relation
    return (
        [column.id for column in relation.columns] if isinstance(relation, Table) else range(len(relation.column_names))
    )


class ResultSource(RowSource):
    """The rows that a function returns, in its order. `rows` has a column for each of the entity's. `is_ordered`: the
    request has an order of its own."""

    def __init__(
        self,
        compiler: Compiler,
        entity: Entity,
        rows: plan.TableFunction,
        *,
        is_ordered: bool = False,
        is_correlated: bool = True,
    ) -> None:
        super().__init__(compiler, entity)
        self._rows, self._is_ordered, self._is_correlated = rows, is_ordered, is_correlated
        self._outputs = dict(zip(_numbers(entity), rows.columns, strict=True))
        self._position: plan.Column | None = None

    def column(self, number: int) -> plan.Column:
        return self._outputs[number]

    def row_key(self) -> list[plan.Expression]:
        key = self.entity.primary_key
        if self._is_ordered and key is not None:
            return [self.value(item) for item in key.attributes]
        self._position = self._position or self.builder.column(BIGINT, "position")
        return [self._position]

    def is_present(self) -> plan.Expression:
        """A function that returns one row gives a row of NULLs for none."""
        return self.builder.either(*[plan.Call(BOOL, "is not null", (column,)) for column in self._outputs.values()])

    def node(self) -> plan.Node:
        rows = self._rows
        if self._position is None:
            return rows
        if self._is_correlated:
            return plan.TableFunction(rows.name, rows.arguments, rows.columns, self._position)
        # A call with ordinality is never inlined, and a subscription would then depend on whole tables.
        return self.builder.number_rows(rows, self._position)


class ReturnedSource(ResultSource):
    """The rows that a function has returned to an earlier query, which are now an array among the parameters."""

    def __init__(self, compiler: Compiler, entity: Entity, type_: Type) -> None:
        assert type_.composite is not None
        builder = compiler.builder
        self._value = builder.column(type_, "row")
        self._unnest = plan.TableFunction(
            "unnest",
            (plan.Parameter(array(type_), compiler.parameter_count),),
            (self._value,),
            builder.column(BIGINT, "position"),
        )
        columns = tuple(map(builder.column, type_.composite.types, type_.composite.names))
        super().__init__(compiler, entity, plan.TableFunction("", (), columns))
        self._position = self._unnest.ordinality

    def node(self) -> plan.Node:
        assert self._position is not None
        return self.builder.project(
            self._unnest,
            (
                plan.Item(self._position, self._position),
                *map(plan.Item, self._rows.columns, self.builder.parts(self._value).fields),
            ),
        )
