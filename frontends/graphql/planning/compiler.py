"""Compiles a root field and everything selected below it into one plan, and the shape in which its rows are written.

    flights(where: {month: {eq: 1}}, limit: 100) { number  airline { name }  legs { miles } }

    Project  number, name, legs = ROWS(Scan legs WHERE legs.flight = flights.id)         a list: rows inside of a row
      Join LEFT  airline.code = flights.carrier                                          one row: more columns
        Limit 100
          Filter  month = 1
            Scan flights

So one query fetches everything, and no row needs a query of its own: the row executor looks up the related rows of each
row by key, the vector executor joins whole tables.

    Compiler      one operation: fragments, variables, numbers of columns
      Selection   the rows of one table, and the columns that joins and expressions add to them
        RowSource   a table in it: the columns that some field needs

Each field of the schema has a SchemaField that compiles it: see the folder fields/.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import count
from string import digits
from typing import TYPE_CHECKING, Any, NamedTuple, TypeGuard, TypeVar, cast

from graphql import (
    FieldNode,
    FragmentDefinitionNode,
    FragmentSpreadNode,
    GraphQLError,
    GraphQLField,
    GraphQLIncludeDirective,
    GraphQLInputObjectType,
    GraphQLObjectType,
    GraphQLSkipDirective,
    GraphQLUnionType,
    InlineFragmentNode,
    ListValueNode,
    ObjectValueNode,
    SelectionSetNode,
    ValueNode,
    VariableNode,
    get_named_type,
)
from msgspec import Struct, field

from phantomdb.plugin import ANY, BYTES, FLEXIBLE_KEY, TIMESTAMPTZ, Builder, Kind, Table, View, plan, service, view_rows

from .._ext import ConstantShape, ConvertedShape, JsonShape, ListShape, ObjectShape
from ..library import VariableValues, get_argument_values, get_directive_values
from ..limits import READ_FEWER, Meter
from ..schema.base import SchemaBase
from ..schema.model import DOCUMENT, Attribute, Entity, Relation
from .conditions import value_of

if TYPE_CHECKING:
    from phantomdb.plugin import RowTransaction, Session, Type

SCHEMA_FIELD = "phantomdb"  # in the extensions of each field of the schema
WHOLE_ROW = -1  # in place of the index of a column: the row itself

Fields = dict[str, list[FieldNode]]  # by response key
Arguments = Mapping[str, Any]  # of a field, or the members of an input object, as graphql-core has coerced them


class Run(Struct):
    """One run of an operation. `variables`: with their values, where `parameters` has those of Slots."""

    session: Session
    rows: RowTransaction
    parameters: list[object]
    variables: VariableValues
    written_rows: int = 0  # by all its fields so far, for the limit of that name


class CompiledField(Struct, frozen=True):
    """A compiled root field. `value` turns the rows of `query` into the value that `shape` writes. `tables`: ids of all
    tables that it reads."""

    name: str  # response key
    nodes: Sequence[FieldNode]
    query: plan.Query
    shape: JsonShape
    is_nullable: bool
    value: Callable[[list[Any]], Any]
    tables: frozenset[int]

    def run(self, run: Run) -> object:
        result = run.session.executor.execute(self.query, run.rows, run.parameters, "")
        return self.value(result.fetchall())


class Member(NamedTuple):
    """A selected field: a member of an ObjectShape, without its name."""

    position: int
    presence: int
    shape: JsonShape
    is_nullable: bool


class SchemaField:
    """Compiles one field of the schema."""

    def member(
        self, selection: Selection, source: RowSource, nodes: Sequence[FieldNode], arguments: Arguments
    ) -> Member:
        """Adds the columns that the field needs to the selection, for a row of `source`."""
        raise NotImplementedError

    def root(self, compiler: Compiler, name: str, nodes: Sequence[FieldNode], arguments: Arguments) -> Any:
        """Compiles a root field into a CompiledField or an object with the same methods. Here: a member of the single
        row that a query without tables has."""
        source = RowSource(compiler, None)
        selection = Selection(source)
        member = self.member(selection, source, nodes, arguments)
        node = selection.node(None, (), None, None)
        index = member.position
        return CompiledField(
            name,
            nodes,
            selection.query(node),
            member.shape,
            member.is_nullable,
            lambda rows: rows[0] if index == WHOLE_ROW else rows[0][index],
            frozenset(compiler.tables),
        )


# -------------------------------------------------------------------- a table and its rows


class RowSource:
    """A table, view or collection in a plan that is being built. `entity` None: the single empty row of a query without
    tables. `keys`: only the rows with these ROW_KEYs."""

    def __init__(self, compiler: Compiler, entity: Entity | None, keys: plan.Expression | None = None) -> None:
        self.compiler, self.builder, self._entity, self._keys = compiler, compiler.builder, entity, keys
        self._columns: dict[int, plan.Column] = {}
        self._junction: tuple[RowSource, plan.Expression] | None = None  # that leads to these rows

    @property
    def entity(self) -> Entity:
        assert self._entity is not None
        return self._entity

    def column(self, number: int) -> plan.Column:
        """The column of the plan for a stored column, given its id or ROW_KEY; of a view, given its position."""
        if number not in self._columns:
            relation = self.entity.relation
            if number == plan.ROW_KEY:
                new = self.builder.column(BYTES, "row key")
            elif isinstance(relation, Table):
                stored = relation.column_by_id(number)
                new = self.builder.column(stored.type, stored.name)
            else:
                new = self.builder.column(relation.column_types[number], relation.column_names[number])
            self._columns[number] = new
        return self._columns[number]

    def value(self, attribute: Attribute) -> plan.Expression:
        """An attribute's value: a column, or a field of a document."""
        column, path = self.column(attribute.column), attribute.path
        if attribute.name == DOCUMENT and self.entity.is_collection:
            return self.builder.call("whole document", [self.column(self.entity.row_key[0]), column])
        if not self.entity.is_collection and not path:
            return column
        is_typed = self.compiler.reads_types and path not in self.compiler.schema.untyped
        type_ = read_type(attribute.type) if is_typed else ANY
        return plan.Field(self.builder.field_type(path, type_), column, path) if path or type_ != ANY else column

    def ends(self, relation: Relation) -> list[plan.Expression]:
        """The values that equal the attributes of a relation that leads to these rows. Joins its junction."""
        source = self
        if relation.junction is not None:
            source = RowSource(self.compiler, self.compiler.schema.entities[relation.junction.table])
            self._junction = source, join_condition(source, self, relation.junction.onward)
        return [source.value(item) for item in relation.target_attributes]

    def row_key(self) -> list[plan.Expression]:
        """The expressions that identify a row, which also order the rows."""
        if self.entity.is_collection and self.entity.row_key:
            return [self.value(self.entity.attributes[FLEXIBLE_KEY])]
        return [self.column(number) for number in self.entity.row_key]

    def node(self) -> plan.Node:
        """The scan. Call it last: it reads the columns that were asked for until now."""
        if self._junction is None:
            return self._scan()
        junction, test = self._junction
        return self.builder.join(junction.node(), self._scan(), test)

    def _scan(self) -> plan.Node:
        if self._entity is None:
            return self.builder.one_row()
        compiler, relation, as_of = self.compiler, self._entity.relation, self.compiler.as_of
        compiler.tables.add(relation.id)
        if isinstance(relation, Table):
            if self._keys is not None:
                return self.builder.look_up(relation.id, self._columns, self._keys)
            return self.builder.scan(relation.id, self._columns, as_of)
        assert isinstance(relation, View)
        compiler.tables.update(relation.depends_on)
        catalog, rights = compiler.schema.catalog, compiler.schema.rights
        if as_of is not None and rights.hides_rows:
            raise GraphQLError(f"{self.entity.name} is a view, which only an admin can read with asOf")
        return view_rows(self.builder, catalog, rights, relation, self._columns, as_of, compiler.common_tables.__next__)


def read_type(known: Type) -> Type:
    """The type in which a plan reads a field. Objects, arrays and values that only documents have are `any`."""
    return known if known.kind < Kind.JSON else ANY


S = TypeVar("S", bound=RowSource)


def join_condition(left: RowSource, right: RowSource, relation: Relation) -> plan.Expression:
    """The condition of a relation between two tables."""
    condition = left.builder.both(
        *(
            left.builder.compare("=", other, left.value(own))
            for own, other in zip(relation.attributes, right.ends(relation), strict=True)
        )
    )
    assert condition is not None
    return condition


class Selection(Struct):
    """Rows of `source`: the joins, the computed columns and the output columns."""

    source: RowSource
    joins: list[tuple[RowSource, plan.Expression]] = field(default_factory=list)
    items: list[plan.Item] = field(default_factory=list)
    outputs: dict[int, plan.Column] = field(default_factory=dict)  # by the column's number, in order
    _joined: dict[tuple[int, str], RowSource] = field(default_factory=dict)  # by id() of the left source, and relation

    @property
    def compiler(self) -> Compiler:
        return self.source.compiler

    def output_index(self, value: plan.Expression) -> int:
        """The index of the value in the output rows; adds it to them if need be."""
        if not isinstance(value, plan.Column):
            value = self.computed(value)
        self.outputs.setdefault(value.id, value)
        return list(self.outputs).index(value.id)

    def computed(self, value: plan.Expression, name: str = "") -> plan.Column:
        """A column with the value of an expression, computed once."""
        column = next((item.column for item in self.items if item.expression == value), None)
        if column is None:
            column = self.source.builder.column(value.type, name)
            self.items.append(plan.Item(column, value))
        return column

    def join(self, left: RowSource, relation: Relation) -> RowSource:
        """Joins the single row of a relation."""
        return self.join_as(RowSource, left, relation)

    def join_as(self, kind: type[S], left: RowSource, relation: Relation) -> S:
        """Joins a source of another class, which has at most one row for each row of `left`."""
        key = (id(left), relation.name)
        if key not in self._joined:
            right = self._joined[key] = kind(self.compiler, self.compiler.schema.entities[relation.target])
            self.joins.append((right, join_condition(left, right, relation)))
        return cast("S", self._joined[key])

    def with_joins(self, node: plan.Node) -> plan.Node:
        for source, test in self.joins:
            node = source.builder.join(node, source.node(), test, keeps_left=True)
        return node

    def node(
        self,
        test: plan.Expression | None,
        order: Sequence[plan.SortKey],
        limit: plan.Expression | None,
        offset: plan.Expression | None,
        before: Selection | None = None,
        distinct: Sequence[plan.Expression] = (),
    ) -> plan.Node:
        """The plan. `before`: the joins that `order` needs; they happen below the limit. Of the rows with equal
        values in `distinct`, only the first is kept."""
        if not self.outputs:
            self.output_index(plan.TRUE)
        builder, node = self.source.builder, self.source.node()
        if before is not None:
            node = before.with_joins(node)
        node = builder.filter(node, test)  # the optimizer moves it to its table
        if distinct:
            on = [key.expression for key in builder.ordered(list(map(plan.SortKey, distinct)))]
            node = builder.distinct_on(node, on, builder.ordered([*map(plan.SortKey, distinct), *order]))
        node = self.with_joins(builder.limit(builder.sort(node, order), limit, offset))
        if self.items:
            keys = [
                key.expression if isinstance(key.expression, plan.Column) else self.computed(key.expression)
                for key in order
            ]
            order = [
                plan.SortKey(column, key.is_descending, key.nulls_first)
                for column, key in zip(keys, order, strict=True)
            ]
            computed_ids = {item.column.id for item in self.items}
            kept = dict(self.outputs) | {column.id: column for column in keys}
            node = builder.project(
                node,
                (
                    *(plan.Item(column, column) for column in kept.values() if column.id not in computed_ids),
                    *self.items,
                ),
            )
        if order and (self.joins or self.items):  # a join need not keep it; if it does, this costs nothing
            node = builder.sort(node, order)
        return node

    def query(self, node: plan.Node) -> plan.Query:
        return plan.Query(
            self.compiler.inlined(node),
            tuple(column.name for column in self.outputs.values()),
            tuple(self.outputs.values()),
        )

    def rows(self, node: plan.Node) -> plan.Expression:
        """All rows as one value of the outer row."""
        return self.source.builder.nest(node, list(self.outputs.values()))


def _mark_omitted(node: ValueNode, type_: Any, value: Any, variables: VariableValues) -> None:
    """Sets the members of a where to null whose variables have no value. graphql-core drops them, and {state: $s} would
    then be {}, which all rows pass. An operand such as {tenant: $t} is dropped if it has nothing but such variables."""
    type_ = get_named_type(type_)
    if isinstance(node, ListValueNode) and isinstance(value, list):
        for inner, item in zip(node.values, value, strict=True):
            _mark_omitted(inner, type_, item, variables)
    elif isinstance(node, ObjectValueNode) and is_where(type_):
        members = value[0] if isinstance(value, list) else value  # one object may stand for a list
        for member in node.fields:
            name = member.name.value
            own = get_named_type(type_.fields[name].type)
            if not is_where(own) and all(is_omitted(leaf, variables) for leaf in leaves(member.value)):
                members.pop(name, None)
            if name in members:
                _mark_omitted(member.value, own, members[name], variables)
            elif isinstance(own, GraphQLInputObjectType):
                members[name] = None


def is_where(type_: Any) -> bool:
    """Whether a named type holds conditions. A name that was taken ends with a number."""
    return isinstance(type_, GraphQLInputObjectType) and type_.name.rstrip(digits).endswith("Where")


def leaves(node: ValueNode) -> list[ValueNode]:
    """The variables, constants and empty lists and objects that a value in the text consists of."""
    parts: Sequence[ValueNode] = ()
    if isinstance(node, ObjectValueNode):
        parts = [member.value for member in node.fields]
    elif isinstance(node, ListValueNode):
        parts = node.values
    return [leaf for part in parts for leaf in leaves(part)] or [node]


def is_omitted(node: ValueNode, variables: VariableValues) -> TypeGuard[VariableNode]:
    return isinstance(node, VariableNode) and node.name.value not in variables.coerced


def _is_a(schema: SchemaBase, type_: GraphQLObjectType, name: str) -> bool:
    """Whether the type has this name, implements the interface with this name, or is a member of this union."""
    if type_.name == name or any(interface.name == name for interface in type_.interfaces):
        return True
    return isinstance(union := schema.graphql.get_type(name), GraphQLUnionType) and type_ in union.types


# -------------------------------------------------------------------- an operation


class Compiler:
    """Compiles one operation. `variables`: values as get_argument_values() takes them, or a Slot for each value that is
    a parameter of the plan."""

    def __init__(
        self,
        schema: SchemaBase,
        fragments: Mapping[str, FragmentDefinitionNode],
        variables: VariableValues,
        meter: Meter,
        parameter_count: int = 0,
    ) -> None:
        self.schema, self.fragments, self.variables, self.meter = schema, fragments, variables, meter
        self.parameter_count = parameter_count  # Slots in use
        self.builder = Builder()
        if (database := schema.catalog.database(schema.audience.database)) is not None:
            self.builder.set_default_collation(database.collation)
        self.common_tables = count(1 << 20)  # above the numbers of those in inlined functions
        self.calls_routines = self.calls_python = False
        self.routine: Callable[..., object] | None = None  # the first Python function that may run statements
        self.tables: set[int] = set()  # that the current root field reads
        self.as_of: plan.Expression | None = None  # ... as of this timestamp
        self.reads_types = False  # whether fields are read with their known types

    def collect_fields(self, type_: GraphQLObjectType, sets: Iterable[SelectionSetNode]) -> Fields:
        """The fields of selection sets by response key, with fragments resolved: CollectFields() of the
        specification."""
        fields: Fields = {}
        seen: set[str] = set()
        waiting = [selection for selection_set in sets for selection in selection_set.selections][::-1]
        while waiting:
            node = waiting.pop()
            if not self._is_included(node):
                continue
            if isinstance(node, FieldNode):
                fields.setdefault(node.alias.value if node.alias else node.name.value, []).append(node)
            elif isinstance(node, InlineFragmentNode):
                if node.type_condition is None or _is_a(self.schema, type_, node.type_condition.name.value):
                    waiting += node.selection_set.selections[::-1]
            elif isinstance(node, FragmentSpreadNode) and node.name.value not in seen:
                seen.add(node.name.value)
                fragment = self.fragments[node.name.value]
                if _is_a(self.schema, type_, fragment.type_condition.name.value):
                    waiting += fragment.selection_set.selections[::-1]
        for key, nodes in fields.items():
            if nodes[0].name.value == "__typename" != key:  # without an alias it is free: clients add it everywhere
                with self.meter.field({}):
                    pass
        return fields

    def _is_included(self, node: Any) -> bool:
        if not node.directives:
            return True
        skip = get_directive_values(GraphQLSkipDirective, node, self.variables)
        include = get_directive_values(GraphQLIncludeDirective, node, self.variables)
        return not (skip and skip["if"]) and not (include and not include["if"])

    def collect_subfields(self, type_: GraphQLObjectType, nodes: Sequence[FieldNode]) -> Fields:
        """The fields selected below a field with these nodes."""
        return self.collect_fields(type_, [node.selection_set for node in nodes if node.selection_set is not None])

    def arguments(self, definition: GraphQLField, node: FieldNode) -> Arguments:
        arguments = get_argument_values(definition, node, self.variables)
        for argument in node.arguments or ():
            if (name := argument.name.value) in ("where", "having") and name in arguments:
                _mark_omitted(argument.value, definition.args[name].type, arguments[name], self.variables)
        return arguments

    def root(self, name: str, nodes: Sequence[FieldNode], definition: GraphQLField) -> Any:
        """Compiles a root field into a CompiledField or an object with the same methods."""
        self.tables.clear()
        arguments = self.arguments(definition, nodes[0])
        timestamp = arguments.get("asOf")
        self.as_of = None if timestamp is None else value_of(self.builder, timestamp, TIMESTAMPTZ)
        schema_field: SchemaField = definition.extensions[SCHEMA_FIELD]
        with self.meter.field(arguments):
            return schema_field.root(self, name, nodes, arguments)

    def object(
        self, selection: Selection, source: RowSource, type_: GraphQLObjectType, nodes: Sequence[FieldNode]
    ) -> ObjectShape:
        """The fields selected of one row of `source`."""
        members: list[tuple[str, int, int, JsonShape, bool]] = []
        for name, fields in self.collect_subfields(type_, nodes).items():
            if fields[0].name.value == "__typename":
                members.append((name, WHOLE_ROW, WHOLE_ROW, ConstantShape(f'"{type_.name}"'), False))
                continue
            definition = type_.fields[fields[0].name.value]
            arguments = self.arguments(definition, fields[0]) if definition.args else {}
            schema_field: SchemaField = definition.extensions[SCHEMA_FIELD]
            with self.meter.field(arguments):
                members.append((name, *schema_field.member(selection, source, fields, arguments)))
        return ObjectShape(members)

    def inlined(self, node: plan.Node) -> plan.Node:
        """The plan with the bodies of SQL functions in place of their calls, where SQL would do that. Those that read
        collections stay calls, because their plans depend on the documents' fields."""
        if not self.calls_routines:
            return node
        catalog, audience = self.schema.catalog, self.schema.audience
        result, used = service("inliner")(
            node, self.builder, catalog, audience.database, audience.search_path, self.schema.rights
        )
        return node if any(getattr(catalog.get(number), "is_flexible", False) for number in used) else result

    def list_shape(self, element: JsonShape, *, has_nulls: bool = False, advice: str = READ_FEWER) -> JsonShape:
        """The shape of a list of rows, which raises an error for more rows than the limits allow."""
        shape = ListShape(element, has_nulls)
        check = self.meter.check_page(advice)
        return shape if check is None else ConvertedShape(check, shape, False)
