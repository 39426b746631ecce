"""Fields with values and rows: how columns, relations, lists and keys of the schema are compiled.

    miles                        AttributeField      a column
    _score                       ScoreField          of a row that a search has found
    airline { ... }              RowField            LEFT JOIN
    booking(where: ...) { ... }  RowsField           a subquery whose rows are one value; as a root field, the query
    flightById(id: 1) { ... }    KeyField            the query with a condition on a key

Aggregates over a relation can filter and order rows:

    flight(where: {bookingAggregate: {count: {gt: 5}, where: {paid: {eq: true}}}})         EXISTS, over an aggregate
    flight(orderBy: [{bookingAggregate: {sum: {price: DESC}}}])                            a join of the groups
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from functools import partial

from graphql import FieldNode, GraphQLError
from msgspec import Struct

from phantomdb.plugin import BIGINT, DOUBLE, INT, JSON_TEXT, Builder, Kind, plan

from .._ext import ConstantShape, ConvertedShape, JsonShape
from ..planning.calls import Origin, ResultSource, result_of, rows_call, value_call
from ..planning.compiler import (
    WHOLE_ROW,
    Arguments,
    CompiledField,
    Compiler,
    Member,
    RowSource,
    SchemaField,
    Selection,
    join_condition,
)
from ..planning.conditions import (
    AT,
    Slot,
    at_path,
    combine_conditions,
    condition,
    has_key,
    value_of,
)
from ..planning.groups import GroupedSource, Groups
from ..planning.records import ElementsSource, FieldsSource, planned_value
from ..planning.searches import ScoredSource, criteria_of, searched_rows
from ..schema.base import SchemaBase
from ..schema.inputs import DISTINCT_ON, takes_distinct
from ..schema.model import AGGREGATE, CONNECTIVES, Attribute, Entity, Key, Relation
from ..schema.records import HAS, operators_of_record
from ..schema.routines import Routine
from ..schema.scalars import identity_shape_of, loose_shape_of, scalar_of, shape_of


class AttributeField(SchemaField, Struct, frozen=True):
    attribute: Attribute

    def member(
        self, selection: Selection, source: RowSource, nodes: Sequence[FieldNode], arguments: Arguments
    ) -> Member:
        item, value, path = self.attribute, source.value(self.attribute), arguments.get("path")
        shape = shape_of(item.type)
        if source.entity.is_collection:
            shape = (
                identity_shape_of(item.type)
                if not item.path
                else shape
                if value.type.kind is not Kind.ANY
                else loose_shape_of(item.type)
            )
        if path is not None:  # into a JSON value
            value = at_path(source.builder, value, path)
            shape = shape_of(value.type) if item.type == JSON_TEXT else shape
        return Member(selection.output_index(value), WHOLE_ROW, shape, item.is_nullable or path is not None)


class ScoreField(SchemaField):
    def member(
        self, selection: Selection, source: RowSource, nodes: Sequence[FieldNode], arguments: Arguments
    ) -> Member:
        if not isinstance(source, ScoredSource):
            return Member(WHOLE_ROW, WHOLE_ROW, ConstantShape("null"), True)
        shape = ConvertedShape(_score, shape_of(DOUBLE), True)
        return Member(selection.output_index(source.distance), WHOLE_ROW, shape, True)


def _score(distance: float) -> float | None:
    """A vector of zeros has no cosine, and so no score."""
    return 0.0 - distance if math.isfinite(distance) else None


class RowField(SchemaField, Struct, frozen=True):
    """The single row of a relation."""

    relation: Relation

    def member(
        self, selection: Selection, source: RowSource, nodes: Sequence[FieldNode], arguments: Arguments
    ) -> Member:
        relation, compiler = self.relation, selection.compiler
        target = selection.join(source, relation)
        presence = selection.output_index(target.value(relation.target_attributes[0]))
        shape = compiler.object(selection, target, compiler.schema.object_type(target.entity), nodes)
        return Member(WHOLE_ROW, presence, shape, relation.is_nullable)


class RowsField(SchemaField, Struct, frozen=True):
    """All rows of `entity`, those that a relation gives the outer row, or those of a function."""

    entity: Entity
    origin: Origin = None

    def member(
        self, selection: Selection, source: RowSource, nodes: Sequence[FieldNode], arguments: Arguments
    ) -> Member:
        target, test = rows_of(source, self.entity, self.origin, arguments, is_list=True)
        rows, node, shape = select_rows(Selection(target), self.origin, nodes, arguments, test)
        index = selection.output_index(selection.computed(rows.rows(node), self.entity.name))
        return Member(index, WHOLE_ROW, shape, False)

    def root(self, compiler: Compiler, name: str, nodes: Sequence[FieldNode], arguments: Arguments) -> CompiledField:
        source, test = rows_of(RowSource(compiler, None), self.entity, self.origin, arguments, is_list=True)
        rows, node, shape = select_rows(Selection(source), self.origin, nodes, arguments, test)
        return CompiledField(
            name, nodes, rows.query(node), shape, False, lambda fetched: fetched, frozenset(compiler.tables)
        )


class KeyField(SchemaField, Struct, frozen=True):
    """The row with these values of a key."""

    entity: Entity
    key: Key

    def root(self, compiler: Compiler, name: str, nodes: Sequence[FieldNode], arguments: Arguments) -> CompiledField:
        return row_field(compiler, name, nodes, self.entity, lambda source: key_test(source, self.key, arguments))


def row_field(
    compiler: Compiler,
    name: str,
    nodes: Sequence[FieldNode],
    entity: Entity,
    test: Callable[[RowSource], plan.Expression | None],
) -> CompiledField:
    """A root field with the single row that passes the test."""
    rows = Selection(RowSource(compiler, entity))
    shape = compiler.object(rows, rows.source, compiler.schema.object_type(entity), nodes)
    node = rows.node(test(rows.source), (), None, None)
    return CompiledField(
        name,
        nodes,
        rows.query(node),
        shape,
        True,
        lambda fetched: fetched[0] if fetched else None,
        frozenset(compiler.tables),
    )


def key_test(source: RowSource, key: Key, arguments: Arguments) -> plan.Expression:
    """Whether a row has the key in the arguments."""
    builder = source.builder
    test = builder.both(
        *(
            has_key(builder, source.value(item), arguments[item.name], scalar_of(item.type).type)
            for item in key.attributes
        )
    )
    assert test is not None
    return test


def rows_of(
    outer: RowSource, entity: Entity, origin: Origin, arguments: Arguments, *, is_list: bool = False
) -> tuple[RowSource, plan.Expression | None]:
    """The source of a field's rows, and the test that they have yet to pass: `where`, and the link to the outer row.
    `is_list`: `limit` and `offset` count these rows."""
    compiler = outer.compiler

    def conditions(source: RowSource) -> plan.Expression | None:
        link = join_condition(outer, source, origin) if isinstance(origin, Relation) else None
        return compiler.builder.both(link, where(source, arguments.get("where")))

    if isinstance(origin, Routine):
        source: RowSource = result_of(outer, entity, origin, arguments)
    elif criteria_of(entity, arguments):
        count = _rows_read(compiler, arguments) if is_list and not arguments.get(DISTINCT_ON) else None
        return searched_rows(compiler, entity, arguments, conditions, count), None
    else:
        source = RowSource(compiler, entity)
    return source, conditions(source)


def select_rows(
    rows: Selection, origin: Origin, nodes: Sequence[FieldNode], arguments: Arguments, test: plan.Expression | None
) -> tuple[Selection, plan.Node, JsonShape]:
    """Compiles a list field from its arguments and the `test` of rows_of(). Returns the rows, their plan and the shape
    of the list."""
    source, compiler = rows.source, rows.compiler
    compiler.meter.add_list(arguments.get("limit"))
    shape = compiler.object(rows, source, compiler.schema.object_type(source.entity), nodes)
    before = Selection(source)
    order = order_of(before, arguments.get("orderBy") or ())
    names = arguments.get(DISTINCT_ON) or () if takes_distinct(origin) else ()
    distinct = [source.value(source.entity.attributes[name]) for name in dict.fromkeys(names)]
    node = rows.node(test, order, row_count(compiler, arguments), rows_skipped(compiler, arguments), before, distinct)
    return rows, node, compiler.list_shape(shape)


def _count(builder: Builder, count: object) -> plan.Expression | None:
    return None if count is None else value_of(builder, count, INT)


def rows_skipped(compiler: Compiler, arguments: Arguments) -> plan.Expression | None:
    return _count(compiler.builder, arguments.get("offset"))


def row_count(compiler: Compiler, arguments: Arguments) -> plan.Expression | None:
    """How many rows to read: at most one more than the limits allow, which is enough to see that there are too many."""
    builder, most, limit = compiler.builder, compiler.meter.limits.page_rows, arguments.get("limit")
    if most is None or isinstance(limit, int):
        return _count(builder, limit)
    enough = builder.literal(most + 1)
    return builder.call("least", [value_of(builder, limit, INT), enough]) if isinstance(limit, Slot) else enough


def _rows_read(compiler: Compiler, arguments: Arguments) -> plan.Expression | None:
    """row_count() and rows_skipped() together."""
    builder, count, skipped = compiler.builder, row_count(compiler, arguments), rows_skipped(compiler, arguments)
    return count if count is None or skipped is None else builder.call("+", [builder.cast(count, BIGINT), skipped])


# -------------------------------------------------------------------- where


def where(source: RowSource, conditions: Arguments | None) -> plan.Expression | None:
    """All conditions of a where; None: there are none."""
    builder = source.builder
    terms: list[plan.Expression | None] = []
    for name, tests in (conditions or {}).items():
        if tests is None:
            continue
        if name in CONNECTIVES:
            terms.append(combine_conditions(builder, name, tests, partial(where, source)))
        elif (attribute := source.entity.attributes.get(name)) is not None:
            terms.append(_attribute_condition(source, attribute, tests))
        elif (relation := source.entity.relations.get(name)) is not None:
            terms.append(has_related(source, relation, tests))
        elif (routine := source.compiler.schema.inputs.computed(source.entity).get(name)) is not None:
            terms.append(_computed_condition(source, routine, tests))
        elif isinstance(source, FieldsSource):
            terms.append(_operator_condition(source, name, tests))
        else:
            relation = source.entity.relations[name.removesuffix(AGGREGATE)]
            terms.append(_aggregate_test(source, relation, tests))
    return builder.both(*terms)


def _attribute_condition(source: RowSource, attribute: Attribute, tests: Arguments | None) -> plan.Expression | None:
    if tests is not None and (record := attribute.record) is not None:
        if attribute.is_list:
            return _exists(ElementsSource(source.compiler, record, source.value(attribute)), None, tests)
        return where(FieldsSource(source.compiler, record, source.value(attribute)), tests)
    if tests is None or not attribute.members:
        return None if tests is None else condition(source.builder, source.value(attribute), attribute, dict(tests))
    return source.builder.both(
        *(_attribute_condition(source, member, tests.get(member.name)) for member in attribute.members)
    )


def _operator_condition(source: FieldsSource, name: str, operand: object) -> plan.Expression:
    """A condition that the type of an object declares for the whole value."""
    builder, entity = source.builder, source.entity
    type_, record = (entity.attributes["lower"].type, None) if name == HAS else (source.whole.type, entity)
    return builder.call(
        operators_of_record(entity)[name], [source.whole, planned_value(builder, type_, record, operand)]
    )


def _computed_condition(source: RowSource, routine: Routine, tests: Arguments) -> plan.Expression | None:
    if routine.entity is None:
        value = value_call(source, routine, {})
        return condition(source.builder, value, Attribute(routine.name, routine.result, True, 0), dict(tests))
    target = ResultSource(source.compiler, routine.entity, rows_call(source, routine, {}))
    return _exists(target, None if routine.function.is_set else target.is_present(), tests)


def has_related(source: RowSource, relation: Relation, tests: Arguments) -> plan.Expression | None:
    """_exists() for the rows of a relation."""
    target = RowSource(source.compiler, source.compiler.schema.entities[relation.target])
    return _exists(target, join_condition(source, target, relation), tests)


def _exists(target: RowSource, link: plan.Expression | None, tests: Arguments) -> plan.Expression | None:
    """Whether one of the linked rows passes; with {}, whether there is one. None: all tests are left out."""
    if (passes := where(target, tests)) is None and tests:
        return None
    test = target.builder.both(link, passes) or plan.TRUE
    return target.builder.exists(target.builder.filter(target.node(), test))


def _aggregate_test(source: RowSource, relation: Relation, conditions: Arguments) -> plan.Expression | None:
    """Whether the rows of a relation, taken together, pass the conditions."""
    target = RowSource(source.compiler, source.compiler.schema.entities[relation.target])
    groups = Groups(target)
    having = groups.having({name: tests for name, tests in conditions.items() if name != "where"})
    if having is None:
        return None
    rows = source.builder.both(join_condition(source, target, relation), where(target, conditions.get("where")))
    assert rows is not None
    node = source.builder.group(source.builder.filter(target.node(), rows), (), groups.aggregates.values())
    return source.builder.exists(source.builder.filter(node, having))


def require_conditions(entity: Entity, conditions: Arguments, schema: SchemaBase) -> None:
    """Raises GraphQLError if the where of a mutation names something without testing it, as when a program has no value
    for it: without that test more rows would pass. {} stands for all rows, and for any row of a relation."""
    for name, tests in conditions.items():
        if name in CONNECTIVES:
            parts = tests if isinstance(tests, list) else [tests]
            if not all(parts) or (name == "and" and not parts):
                raise _missing_condition(name)
            for part in parts:
                require_conditions(entity, part, schema)
        elif (attribute := entity.attributes.get(name)) is not None:
            if attribute.record is None or not tests:
                _require_tests(name, attribute, tests)
            else:
                require_conditions(attribute.record, tests, schema)
        elif tests is None:
            raise _missing_condition(name)
        elif name in entity.relations:
            require_conditions(schema.entities[entity.relations[name].target], tests, schema)
        elif (routine := schema.inputs.computed(entity).get(name)) is not None:
            if routine.entity is None:
                _require_tests(name, Attribute(name, routine.result, True, 0), tests)
            else:
                require_conditions(routine.entity, tests, schema)
        elif name not in operators_of_record(entity):
            require_aggregates(name, tests)
            relation = entity.relations[name.removesuffix(AGGREGATE)]
            require_conditions(schema.entities[relation.target], tests.get("where") or {}, schema)


def _require_tests(path: str, attribute: Attribute, tests: Arguments | None) -> None:
    if not tests:
        raise _missing_condition(path)
    members = {item.name: item for item in attribute.members}
    for name, inner in tests.items():
        if name in members:
            _require_tests(f"{path}.{name}", members[name], inner)
        elif name == AT and (not inner or any(len(item) == 1 for item in inner)):  # a path alone
            raise _missing_condition(f"{path}.{name}")


def require_aggregates(name: str, conditions: Arguments) -> None:
    """Raises GraphQLError if an aggregate in the where of a mutation has no test."""
    tests = [
        inner
        for function, item in conditions.items()
        if function != "where"
        for inner in ([item] if function == "count" else (item or {"": None}).values())
    ]
    if not tests or not all(tests):
        raise _missing_condition(name)


def _missing_condition(name: str) -> GraphQLError:
    return GraphQLError(f"where: {name} has no condition, so more rows would be changed; give it one or leave it out")


# -------------------------------------------------------------------- orderBy


def order_of(rows: Selection, order: Sequence[Arguments]) -> list[plan.SortKey]:
    """The keys of orderBy, or else the score of a search; then the primary key, so that the order of rows is always the
    same. Joins the other tables that orderBy names to `rows`."""
    keys: dict[plan.Expression, plan.SortKey] = {}
    if not order and isinstance(rows.source, ScoredSource):
        keys[rows.source.distance] = plan.SortKey(rows.source.distance)
    for item in order:
        source = rows.source
        [(name, value)] = item.items()
        while name in source.entity.relations:
            source = rows.join(source, source.entity.relations[name])
            [(name, value)] = value.items()
        if name == source.entity.score_name:
            if isinstance(source, ScoredSource):  # otherwise all scores are null
                keys.setdefault(source.distance, plan.SortKey(source.distance, is_descending=not value[0]))
            continue
        attribute = source.entity.attributes.get(name)
        while attribute is not None and attribute.record is not None:
            source = FieldsSource(source.compiler, attribute.record, source.value(attribute))
            [(name, value)] = value.items()
            attribute = source.entity.attributes[name]
        while attribute is not None and attribute.members:
            [(name, value)] = value.items()
            attribute = next(item for item in attribute.members if item.name == name)
        expression: plan.Expression
        if (routine := rows.compiler.schema.inputs.computed(source.entity).get(name)) is not None and not attribute:
            expression = value_call(source, routine, {})
        elif attribute is None:
            relation = source.entity.relations[name.removesuffix(AGGREGATE)]
            expression, value = _aggregate_key(rows, source, relation, value)
        else:
            expression = source.value(attribute)
        keys.setdefault(expression, plan.SortKey(expression, *value))
    is_descending = bool(keys) and next(reversed(keys.values())).is_descending
    for expression in rows.source.row_key():
        keys.setdefault(expression, plan.SortKey(expression, is_descending, is_descending))
    return list(keys.values())


def _aggregate_key(
    rows: Selection, source: RowSource, relation: Relation, order: Arguments
) -> tuple[plan.Expression, object]:
    """Returns the expression and the order for rows that are ordered by an aggregate over a relation."""
    [(function, value)] = order.items()
    name = ""
    if isinstance(value, dict):
        [(name, value)] = value.items()
    return rows.join_as(GroupedSource, source, relation).aggregate(function, name), value
