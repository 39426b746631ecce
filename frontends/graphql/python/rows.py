"""A row that a field in Python returns: an instance of a class of `phantomdb types`, or `Annotated[Row, "issue"]`.

Only its primary key counts. The selected fields are read by that key as soon as the function has returned, with the
caller's rights. So the row has its relations, and shows no more than a query would.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from graphql import FieldNode, GraphQLNullableType

from phantomdb.plugin import DEFAULT_SCHEMA, Catalog, TableRow, Type, caster, own_value

from ..fields.basic import key_test
from ..planning.compiler import Compiler, RowSource, Run, Selection
from ..planning.conditions import Slot
from ..planning.slots import type_of
from ..schema.base import SchemaBase
from ..schema.model import Entity
from ..schema.scalars import scalar_of
from .types import Output, PythonType, mismatch


def qualified(name: str) -> str:
    return name if "." in name else f"{DEFAULT_SCHEMA}.{name}"


def entity_named(catalog: Catalog, entities: Mapping[int, Entity], name: str) -> Entity | None:
    """The entity of "table" or "schema.table"."""
    full = qualified(name)
    for number, entity in entities.items():
        schema = full.removesuffix(f".{entity.relation.name}")
        if schema != full and catalog.schema_by_id(catalog.relation(number).schema).name == schema:
            return entity
    return None


class RowOf(PythonType):
    """`class_`: that of its values; None: they are mappings."""

    may_be_hidden = True

    def __init__(self, table: str, class_: type[TableRow] | None = None) -> None:
        self.table, self.class_, self.needs_instance = table, class_, class_ is not None

    def _entity(self, schema: SchemaBase) -> Entity:
        entity = entity_named(schema.catalog, schema.entities, self.table)
        assert entity is not None  # or the schema would not have the field
        return entity

    def nullable_type(self, schema: SchemaBase) -> GraphQLNullableType:
        return schema.object_type(self._entity(schema))

    def output(self, compiler: Compiler, nodes: Sequence[FieldNode]) -> Output:
        entity = self._entity(compiler.schema)
        key = entity.primary_key
        assert key is not None
        rows = Selection(RowSource(compiler, entity))
        shape = compiler.object(rows, rows.source, compiler.schema.object_type(entity), nodes)
        slots = {item.name: Slot(index) for index, item in enumerate(key.attributes, compiler.parameter_count)}
        query = rows.query(rows.node(key_test(rows.source, key, slots), (), None, None))
        types = {entity.table.column_by_id(item.column).name: scalar_of(item.type).type for item in key.attributes}
        renamed = {} if self.class_ is None else {column: name for name, column in self.class_.__columns__.items()}
        attributes = {column: renamed.get(column, column) for column in types}

        def prepare(value: object, run: Run | None) -> object:
            if value is None:
                return None
            if isinstance(value, TableRow):
                value = {column: getattr(value, name) for column, name in attributes.items() if hasattr(value, name)}
            if not isinstance(value, Mapping) or not types.keys() <= value.keys():
                raise mismatch(value, f"a row of {self.table} with its {', '.join(types)}")
            assert run is not None
            session = run.session
            parameters = [*run.parameters, *(_as_type(value[name], type_) for name, type_ in types.items())]
            return session.run_statement(
                lambda rows: session.executor.execute(query, rows, parameters, "").fetchone(), writes=False
            )

        return Output(prepare, shape)


def _as_type(value: object, type_: Type) -> object:
    """Raises the errors of a cast."""
    value = own_value(value)
    return None if value is None else caster(type_of(value), type_, True)(value)
