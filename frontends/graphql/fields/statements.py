"""Mutations that run as one statement which SQL binds: those of views, and counted changes of a table's own columns.

    updateDraft(where: {...}, inc: {likes: 1}) { id }    UPDATE draft SET likes = likes + $1 WHERE ... RETURNING id, ...

So a view's conditions, check options, defaults, triggers and rights mean what they mean in SQL, and a change of any
number of rows holds no list of them. The selected fields are read from the returned rows by a second query, as for a
function that changes rows.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from graphql import FieldNode
from msgspec import Struct

from phantomdb.plugin import (
    Builder,
    Composite,
    NumericValueOutOfRange,
    Result,
    Table,
    View,
    plan,
    quote_ident,
    record_of,
    service,
)

from .._ext import JsonShape
from ..coercion import ArgumentsReader
from ..library import VariableValues
from ..limits import WRITE_FEWER, Meter
from ..planning.calls import ReturnedSource
from ..planning.compiler import Arguments, Compiler, RowSource, Run, Selection
from ..planning.records import stored_value
from ..planning.slots import with_slots
from ..schema.base import SchemaBase
from ..schema.model import Attribute, Entity
from .basic import where
from .columns import columns_of, name_column
from .combinations import changes_of, combinations_of
from .writing import require_room

_ASSIGNED = {"inc": "{0} + {1}", "merge": "coalesce({0}::jsonb || {1}::jsonb, {1}::jsonb)", "append": "{0} || {1}"}


def view_mutation(
    compiler: Compiler,
    name: str,
    nodes: Sequence[FieldNode],
    entity: Entity,
    verb: str,
    count: JsonShape | None,
    arguments: ArgumentsReader,
) -> CompiledViewMutation:
    """`count`: the shape of a field that only counts its rows."""
    schema, composite = compiler.schema, compiler.schema.catalog.composite(entity.relation.id)
    assert composite is not None
    if count is not None:
        return CompiledViewMutation(
            name, nodes, count, arguments, Statements(schema, entity, verb, False), composite, None
        )
    rows = Selection(ReturnedSource(compiler, entity, composite.type))
    shape = compiler.list_shape(
        compiler.object(rows, rows.source, schema.object_type(entity), nodes), advice=WRITE_FEWER
    )
    returned = rows.query(rows.node(None, list(map(plan.SortKey, rows.source.row_key())), None, None))
    return CompiledViewMutation(
        name, nodes, shape, arguments, Statements(schema, entity, verb, True), composite, returned
    )


class CompiledViewMutation(Struct, frozen=True):
    """`returned` takes the list of the changed rows as its last parameter; None: they are only counted."""

    name: str
    nodes: Sequence[FieldNode]
    shape: JsonShape
    arguments: ArgumentsReader
    statements: Statements
    composite: Composite
    returned: plan.Query | None
    is_nullable: bool = False

    def run(self, run: Run) -> object:
        results = self.statements.run(run, self.arguments(run.variables))
        if self.returned is None:
            return (sum(result.row_count for result in results),)
        rows = [record_of(row, self.composite) for result in results for row in result.fetchall()]
        return run.session.executor.by_keys(self.returned, run.rows, [*run.parameters, rows])


class _ChangedSource(RowSource):
    """A row in the statement that changes it. `values`: by Attribute.column."""

    def __init__(self, compiler: Compiler, entity: Entity, values: Mapping[int, plan.Expression]) -> None:
        super().__init__(compiler, entity)
        self._values = values

    def value(self, attribute: Attribute) -> plan.Expression:
        return self._values[attribute.column]


class Statements:
    """The statements of one field, for a view or for a table that is no collection. `returns`: they give their rows."""

    def __init__(self, schema: SchemaBase, entity: Entity, verb: str, returns: bool) -> None:
        self.schema, self.entity, self._verb, self._returns = schema, entity, verb, returns
        relation = entity.relation
        assert isinstance(relation, Table | View)
        self._target = f"{quote_ident(schema.catalog.schema_by_id(relation.schema).name)}.{quote_ident(relation.name)}"
        self._columns = (  # names and types by Attribute.column
            dict(enumerate(zip(relation.column_names, relation.column_types, strict=True)))
            if isinstance(relation, View)
            else {column.id: (column.name, column.type) for column in relation.columns}
        )

    def run(self, run: Run, arguments: Arguments) -> list[Result]:
        if self._verb == "insert":
            require_room(run, self.schema, len(arguments["rows"]))
            return [self._insert(run, row) for row in arguments["rows"]]
        if self._verb == "update":
            return [self._update(run, arguments)]
        return [self._execute(run, f"DELETE FROM {self._target}", {}, arguments["where"])]

    def _column(self, number: int) -> str:
        return quote_ident(self._columns[number][0])

    def _insert(self, run: Run, row: Arguments) -> Result:
        values = {column: value for (column, _), value in columns_of(self.entity).values_of(row).items()}
        marks = ", ".join(f"${number + 1}" for number in range(len(values)))
        source = f"({', '.join(map(self._column, values))}) VALUES ({marks})" if values else "DEFAULT VALUES"
        return self._execute(run, f"INSERT INTO {self._target} {source}", values, None)

    def _update(self, run: Run, arguments: Arguments) -> Result:
        changes = changes_of(arguments)
        given = columns_of(self.entity).values_of(changes["set"])
        values = {column: value for (column, _), value in given.items()}
        forms = dict.fromkeys(values, "{1}")
        steps = combinations_of(self.entity, changes, given)
        for kind, item, operand in steps:
            values[item.column], forms[item.column] = stored_value(item.type, item.record, operand), _ASSIGNED[kind]
        if not values:  # the rows are written as they are
            column = self._column(next(iter(self.entity.updated.values())).column)
            return self._execute(run, f"UPDATE {self._target} SET {column} = {column}", {}, arguments["where"])
        assignments = [
            f"{self._column(column)} = {forms[column].format(self._column(column), f'${number}')}"
            for number, column in enumerate(values, 1)
        ]
        try:
            return self._execute(run, f"UPDATE {self._target} SET {', '.join(assignments)}", values, arguments["where"])
        except NumericValueOutOfRange as error:  # SQL does not say which sum it was, or whether it was a trigger's
            sums = [item for kind, item, _ in steps if kind == "inc"]
            if len(sums) == 1 and not self.entity.is_view and not self.entity.table.triggers:
                name_column(error, self.entity, sums[0])
            raise

    def _execute(self, run: Run, text: str, values: Mapping[int, object], conditions: Arguments | None) -> Result:
        """`values`: the parameters of the text, by their columns."""
        schema, entity, parameters = self.schema, self.entity, list(values.values())
        test, structure = with_slots(conditions, schema.inputs.where(entity), parameters)
        if self._returns:
            readable = {item.column for item in entity.attributes.values()}
            text += " RETURNING " + ", ".join(self._column(one) if one in readable else "NULL" for one in self._columns)

        def condition(builder: Builder, columns: Sequence[plan.Expression]) -> plan.Expression | None:
            compiler = Compiler(schema, {}, VariableValues({}, {}), Meter(schema.limits), len(parameters))
            compiler.builder = builder
            return where(_ChangedSource(compiler, entity, dict(zip(self._columns, columns, strict=True))), test)

        if (bound := schema.changes.get((text, structure))) is None:
            types = [self._columns[number][1] for number in values]
            bound = schema.changes.put((text, structure), service("change binder")(run.session, text, types, condition))
        run.rows.use_tables(bound.used)
        result = run.session.executor.execute(bound.change, run.rows, parameters, "")
        run.rows.fence_all(bound.used, writes=True)
        return result
