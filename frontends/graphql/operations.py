"""Operations: a text is parsed and validated once, and compiled once for each structure of its variables.

    query ($day: Date!, $where: FlightsWhere) { ... }

    {"day": "2013-01-01", "where": {"carrier": {"eq": "UA"}}}  ->  structure  day, where{carrier{eq}}  key of the plans
                                                                   parameters [date(2013, 1, 1), "UA"]

Sometimes the plan depends on the value of a variable, not only on its structure: in @skip and @include, as an enum,
inside a JSON literal. The structure then contains the value.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping
from typing import TYPE_CHECKING, Any

from graphql import (
    DocumentNode,
    FieldNode,
    FragmentDefinitionNode,
    GraphQLError,
    GraphQLObjectType,
    OperationDefinitionNode,
    OperationType,
    parse,
)
from msgspec import Struct

from phantomdb.plugin import Bounded, PhantomError, RunCounter

from ._ext import ConstantShape, JsonShape, ObjectShape, structure_of
from .brief import FIELDS_MAX
from .coercion import Variables, own_inputs, with_coerced
from .errors import (
    BAD_USER_INPUT,
    DOCUMENT_TOO_LARGE,
    INTROSPECTION_DISABLED,
    OPERATION_NOT_FOUND,
    PARSE_FAILED,
    RequestError,
)
from .explain import EXPLAIN
from .introspection import ROOTS, introspect
from .library import VariableValues
from .limits import Meter
from .planning.compiler import WHOLE_ROW, CompiledField, Compiler
from .planning.slots import is_one_slot, with_slots
from .schema.builder import Schema
from .validation import Uses, fragments_of, validated

if TYPE_CHECKING:
    from phantomdb.plugin import KnownFields, Router, Table

CACHED_STRUCTURES = 100  # of one operation
NODE_BYTES, FIELD_BYTES = 600, 4000  # about what a node of a syntax tree takes, and a compiled field


class CompiledOperation:
    """The root `fields` to run, and the `members` of the object `data`, which write a row with the value of each
    field. `is_simple`: it only reads tables, has few fields, and calls no function of Python. `routine`: as in
    Compiler."""

    __slots__ = ("collections", "fields", "is_admins", "is_simple", "members", "router", "routine", "shape", "tables")

    def __init__(
        self, fields: list[Any], members: list[tuple[str, int, int, JsonShape, bool]], is_simple: bool = False
    ) -> None:
        self.fields, self.members, self.shape, self.is_simple = fields, members, ObjectShape(members), is_simple
        # of each field that reads; the others lock what they run
        self.tables = [field.tables for field in fields if isinstance(field, CompiledField)]
        self.routine: Callable[..., object] | None = None
        self.is_admins = False  # then its errors are not masked
        self.collections: list[tuple[Table, KnownFields]] | None = None  # that it reads, as its last run saw them
        self.router: Router | None = None  # routes.py makes it


class Request(Struct):
    """A compiled operation, the parameters of its plans, and the variables of the request."""

    compiled: CompiledOperation
    parameters: list[object]
    variables: VariableValues


class Operation:
    """An operation of a document that is valid for `schema`."""

    def __init__(
        self,
        schema: Schema,
        definition: OperationDefinitionNode,
        fragments: dict[str, FragmentDefinitionNode],
        uses: Uses,
    ) -> None:
        self.schema, self.definition, self.fragments = schema, definition, fragments
        self.introspects = uses.introspects
        if self.introspects and not schema.limits.introspection:
            raise RequestError([GraphQLError("Introspection is switched off here.")], INTROSPECTION_DISABLED)
        self.is_explained = any(node.name.value == EXPLAIN.name for node in definition.directives or ())
        self.is_mutation = definition.operation is OperationType.MUTATION
        self.is_subscription = definition.operation is OperationType.SUBSCRIPTION
        self._variables = Variables(schema, definition.variable_definitions or ())
        written = uses.written
        self._by_value = (self._variables.types.keys() if self.introspects else uses.by_value) - written
        self._uses = {name: name not in written and self._use(name) for name in self._variables.types}
        self._compiled: Bounded[Hashable, CompiledOperation] = Bounded(CACHED_STRUCTURES)
        self.counter: RunCounter | None = None  # of its runs on the fast path

    @property
    def root_type(self) -> GraphQLObjectType:
        """Query, Mutation or Subscription."""
        object_type = self.schema.graphql.get_root_type(self.definition.operation)
        assert object_type is not None
        return object_type

    def compiler(self, variables: VariableValues, parameter_count: int = 0) -> Compiler:
        """A compiler for fields of this operation; `variables` as in Compiler."""
        new = Compiler(self.schema, self.fragments, variables, Meter(self.schema.limits), parameter_count)
        new.reads_types = self.definition.operation is OperationType.QUERY
        return new

    def request(self, inputs: Mapping[str, object]) -> Request:
        """The request for these variables. Raises RequestError if they do not match their definitions in the text."""
        variables = self._variables.read(inputs)
        parameters: list[object] = []
        structure = structure_of(variables.coerced, self._uses, parameters, len(self.schema.untyped))
        compiled = self._compiled.get(structure)
        if compiled is None:
            compiled = self._compiled.put(structure, self._compile(self._slotted(variables), len(parameters), inputs))
        return Request(compiled, parameters, variables)

    def compiled_request(self, inputs: Mapping[str, object]) -> Request | None:
        """request(), or None if that would have to compile."""
        variables = self._variables.read(inputs)
        parameters: list[object] = []
        compiled = self._compiled.get(structure_of(variables.coerced, self._uses, parameters, len(self.schema.untyped)))
        return None if compiled is None else Request(compiled, parameters, variables)

    def _use(self, name: str) -> bool | Callable[[object, list[object]], Hashable]:
        """How plans depend on a variable, for structure_of()."""
        type_ = self._variables.types[name]
        if name in self._by_value:
            return lambda value, _parameters: repr(value)
        return is_one_slot(type_) or (lambda value, parameters: with_slots(value, type_, parameters)[1])

    def _slotted(self, variables: VariableValues) -> VariableValues:
        """The variables with a Slot in place of each parameter."""
        slotted, parameters = dict(variables.coerced), list[object]()
        for name, value in slotted.items():
            if self._uses[name] and name not in self._by_value:
                slotted[name], _ = with_slots(value, self._variables.types[name], parameters)
        return with_coerced(variables, slotted)

    def _compile(
        self, slotted: VariableValues, parameter_count: int, inputs: Mapping[str, object]
    ) -> CompiledOperation:
        compiler, root_type = self.compiler(slotted, parameter_count), self.root_type
        fields: list[Any] = []
        members: list[tuple[str, int, int, JsonShape, bool]] = []
        for name, nodes in compiler.collect_fields(root_type, [self.definition.selection_set]).items():
            if nodes[0].name.value == "__typename":
                members.append((name, WHOLE_ROW, WHOLE_ROW, ConstantShape(f'"{root_type.name}"'), False))
            elif nodes[0].name.value in ROOTS:
                try:
                    text = introspect(compiler, self.definition, nodes, own_inputs(inputs))
                except GraphQLError as error:
                    raise RequestError([_with_location(error, nodes[0])], BAD_USER_INPUT) from None
                members.append((name, WHOLE_ROW, WHOLE_ROW, ConstantShape(text), True))
                self.schema.cached_bytes += len(text)
            else:
                try:
                    field = compiler.root(name, nodes, root_type.fields[nodes[0].name.value])
                except (GraphQLError, PhantomError) as error:
                    raise RequestError([_with_location(error, nodes[0])], BAD_USER_INPUT) from None
                members.append((name, len(fields), WHOLE_ROW, field.shape, field.is_nullable))
                fields.append(field)
        self.schema.cached_bytes += FIELD_BYTES * compiler.meter.field_count + NODE_BYTES * parameter_count
        is_simple = (
            0 < sum(isinstance(field, CompiledField) for field in fields) == len(fields)
            and compiler.meter.field_count <= FIELDS_MAX
            and not (compiler.calls_python or self.introspects)
        )
        compiled = CompiledOperation(fields, members, is_simple)
        compiled.routine, compiled.is_admins = compiler.routine, self.schema.rights.is_admin
        return compiled


def _with_location(error: GraphQLError | PhantomError, node: FieldNode) -> GraphQLError:
    """The error with a location in the text."""
    if isinstance(error, PhantomError):
        return GraphQLError(str(error), node, extensions={"code": error.code})
    return error if error.nodes else GraphQLError(error.message, node, extensions=error.extensions)


def read_operations(schema: Schema, text: str) -> dict[str, Operation]:
    """The operations of a document by name, "" for one without. May raise RequestError."""
    limits = schema.limits
    if limits.text_bytes is not None and len(text) > limits.text_bytes:
        raise RequestError([GraphQLError(f"A document may have {limits.text_bytes} bytes.")], DOCUMENT_TOO_LARGE)
    try:
        document = parse(text, max_tokens=limits.tokens)
    except GraphQLError as error:
        raise RequestError([error], PARSE_FAILED) from None
    return operations_of(schema, document)


def operations_of(schema: Schema, document: DocumentNode) -> dict[str, Operation]:
    """Validates a parsed document, and returns its operations as read_operations() does. May raise RequestError."""
    findings, fragments = validated(schema, document), fragments_of(document.definitions)
    schema.cached_bytes += NODE_BYTES * 2 * findings.node_count  # most have a name
    return {
        node.name.value if node.name else "": Operation(
            schema, node, fragments, findings.uses([node, *fragments.values()])
        )
        for node in document.definitions
        if isinstance(node, OperationDefinitionNode)
    }


def select_operation(operations: Mapping[str, Operation], name: str | None) -> Operation:
    """The operation that a request runs. May raise RequestError."""
    if name:
        if name not in operations:
            raise RequestError([GraphQLError(f"Unknown operation named '{name}'.")], OPERATION_NOT_FOUND)
        return operations[name]
    if len(operations) != 1:
        raise RequestError(
            [
                GraphQLError(
                    "Must provide operation name if query contains multiple operations."
                    if operations
                    else "Must provide an operation."
                )
            ],
            OPERATION_NOT_FOUND,
        )
    [operation] = operations.values()
    return operation
