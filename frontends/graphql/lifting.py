"""Runs documents with values in the text as documents with variables, so that documents that differ only in their
values share one plan.

    { itemById(id: 4711) { name } }        ->        query ($0: Int!) { itemById(id: $0) { name } }        {"0": 4711}

_ext/graphql_text.pyx finds the constants. A constant stays in the text if its value may decide about the plan or
the cost. Which constants become variables, and of which types, is decided once for each shape of document.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Sequence
from decimal import Decimal
from itertools import accumulate
from typing import Any, NamedTuple

from graphql import (
    ArgumentNode,
    DocumentNode,
    FloatValueNode,
    GraphQLError,
    GraphQLFloat,
    GraphQLFormattedError,
    GraphQLInt,
    GraphQLScalarType,
    IntValueNode,
    Lexer,
    ListValueNode,
    NameNode,
    Node,
    ObjectFieldNode,
    OperationDefinitionNode,
    Source,
    StringValueNode,
    TypeInfo,
    TypeInfoVisitor,
    ValueNode,
    VariableDefinitionNode,
    VariableNode,
    Visitor,
    get_location,
    get_named_type,
    get_nullable_type,
    parse,
    parse_type,
    visit,
)

from phantomdb.plugin import BIGINT, NUMERIC, Bounded, Place, Table, read_fraction

from . import _ext as graphql_text
from .errors import RequestError
from .operations import NODE_BYTES, Operation, operations_of
from .schema.builder import Schema
from .schema.scalars import JSON_SCALAR, scalar_of
from .validation import findings_in

CACHED_SHAPES = 1000  # of one schema; also the limit for documents with variables
SHAPE_CHARACTERS = 100_000  # the syntax trees of longer documents are large

Constant = str | list[str]  # as graphql_text.lift() returns it
# Arguments, and members of a where, whose value decides about the plan or the cost.
_DECISIVE = frozenset({"limit", "path", "hasAll", "hasAny"})


class LiftedDocument(NamedTuple):
    """The operations of a text, with its constants as variables."""

    operations: dict[str, Operation]
    variables: dict[str, object]


class DocumentLifter:
    """Lifts texts for one schema."""

    def __init__(self, schema: Schema) -> None:
        self._schema = schema
        self._templates: Bounded[str, Template | None] = Bounded(CACHED_SHAPES)  # by shape; None: it came once
        # by shape and fixed constants
        self._operations: Bounded[Hashable, dict[str, Operation] | None] = Bounded(CACHED_SHAPES)
        self._decisive: frozenset[str] = frozenset()

    def lift(self, text: str, *, may_parse: bool = True) -> LiftedDocument | None:
        """Takes the constants out of a text, so that it shares the plans of similar texts. None if the text has to be
        parsed as it is, which also reports its errors; without `may_parse` also if no such text has been parsed."""
        limits = self._schema.limits
        if limits.text_bytes is not None and len(text) > limits.text_bytes:
            return None
        try:
            lifted = graphql_text.lift(text, _string)
            if lifted is None:
                return None
            shape, constants, count = lifted
            if not constants or (limits.tokens is not None and count > limits.tokens):
                return None
            template = self._templates.get(shape)
            if template is None and may_parse:
                template = self._template(shape)
            if template is None or not template.free:
                return None
            key = shape, template.fixed(constants)
            if key not in self._operations and may_parse:
                self._operations.put(key, template.operations(constants))
            operations = self._operations.get(key)
            if operations is None or (variables := template.variables(constants)) is None:
                return None
            return LiftedDocument(operations, variables)
        except GraphQLError:
            return None

    def _template(self, shape: str) -> Template | None:
        """Returns the template of a shape; None if the shape is new, since a template is not worth its cost for a
        document that comes once."""
        if len(shape) > SHAPE_CHARACTERS:
            return None
        if shape not in self._templates:
            self._templates.put(shape, None)
            return None
        if not self._decisive:
            self._decisive = _DECISIVE.union(_of_partial_indexes(self._schema))
        self._schema.cached_bytes += NODE_BYTES * len(shape) // 2
        return self._templates.put(shape, Template(self._schema, shape, self._decisive))


class Template:
    """The template of all documents with one shape. `free`: the constants that become variables, each with the name of
    its type and the function that reads a number. `decisive`: names of arguments that keep their constants."""

    def __init__(self, schema: Schema, shape: str, decisive: frozenset[str]) -> None:
        self._schema = schema
        lines = shape.splitlines(keepends=True)
        self._numbers = {
            start: number
            for number, start in enumerate(
                start
                for start, line in zip(accumulate(map(len, lines), initial=0), lines, strict=False)
                if line[0] in '0"' or (line[0] == "[" and len(line) > 2)
            )
        }
        self.free: dict[int, tuple[str, Callable[[str], object] | None]] = {}
        try:
            self._document = parse(shape)
        except GraphQLError:
            return
        self.free = self._chosen(decisive)

    def fixed(self, constants: Sequence[Constant]) -> Hashable:
        """The constants that stay in the text."""
        return tuple(
            [
                tuple(constant) if isinstance(constant, list) else constant
                for number, constant in enumerate(constants)
                if number not in self.free
            ]
        )

    def variables(self, constants: Sequence[Constant]) -> dict[str, object] | None:
        """The constants that become variables, by name. None: a number is too long."""
        by_name: dict[str, object] = {}
        for number, (_, read) in self.free.items():
            constant = constants[number]
            try:
                by_name[str(number)] = (
                    constant
                    if read is None
                    else read(constant)
                    if isinstance(constant, str)
                    else [read(item) for item in constant]
                )
            except ValueError:
                return None
        return by_name

    def operations(self, constants: Sequence[Constant]) -> dict[str, Operation] | None:
        """The operations with variables; None: parse the text as it is."""

        def value(number: int, node: ValueNode, _: Sequence[object]) -> ValueNode:
            constant = constants[number]
            if number in self.free:
                return _variable(number)
            if not isinstance(constant, list):
                return _literal(constant, node)
            assert isinstance(node, ListValueNode)
            return ListValueNode(values=tuple([_literal(item, node.values[0]) for item in constant]))

        document = self._with(value)
        variables = [
            VariableDefinitionNode(variable=_variable(number), type=parse_type(type_), directives=())
            for number, (type_, _) in self.free.items()
        ]
        definitions = tuple(
            [
                _with_variables(item, variables) if isinstance(item, OperationDefinitionNode) else item
                for item in document.definitions
            ]
        )
        try:
            lifted = operations_of(self._schema, DocumentNode(definitions=definitions))
        except RequestError:
            return None
        return (
            None
            if any(
                operation.is_subscription or operation.is_explained or operation.introspects
                for operation in lifted.values()
            )
            else lifted
        )

    def _chosen(self, decisive: frozenset[str]) -> dict[int, tuple[str, Callable[[str], object] | None]]:
        info = TypeInfo(self._schema.graphql)
        variables: dict[int, tuple[str, Callable[[str], object] | None]] = {}
        in_json: set[str] = set()

        def variable(number: int, node: ValueNode, around: Sequence[object]) -> ValueNode | None:
            is_list = isinstance(node, ListValueNode)
            type_ = info.get_parent_input_type() if is_list else info.get_input_type()
            scalar = get_named_type(type_)
            is_text = isinstance(node.values[0] if isinstance(node, ListValueNode) else node, StringValueNode)
            if (
                not isinstance(scalar, GraphQLScalarType)
                or not (is_text or scalar in _NUMBERS)
                or any(
                    isinstance(item, VariableDefinitionNode)
                    or (isinstance(item, ArgumentNode | ObjectFieldNode) and item.name.value in decisive)
                    for item in around
                )
            ):
                return None
            if scalar is JSON_SCALAR:
                in_json.add(str(number))
            variables[number] = f"{get_nullable_type(type_)}!", None if is_text else _NUMBERS[scalar]
            return _variable(number)

        document = self._with(variable, info)
        uses = findings_in(self._schema, document).uses(document.definitions)
        written, kept = uses.written, uses.by_value | in_json
        return {number: item for number, item in variables.items() if str(number) in written or str(number) not in kept}

    def _with(
        self, replaced: Callable[[int, Any, Sequence[object]], ValueNode | None], info: TypeInfo | None = None
    ) -> DocumentNode:
        """The document with its constants replaced: (number, node, nodes around it) -> new node, or None to keep it."""
        numbers = self._numbers

        class Replacer(Visitor):
            def enter(
                self, node: Node, _key: object, parent: object, _path: object, around: Sequence[object]
            ) -> object:
                if not isinstance(node, ValueNode) or node.loc is None or node.loc.start not in numbers:
                    return None
                return replaced(numbers[node.loc.start], node, [*around, parent]) or self.SKIP

        visitor = Replacer()
        document: DocumentNode = visit(self._document, visitor if info is None else TypeInfoVisitor(info, visitor))
        return document


def with_locations(errors: Sequence[GraphQLFormattedError], text: str) -> list[GraphQLFormattedError]:
    """Errors of a lifted document, with their locations in its original text."""
    starts, source = graphql_text.starts(text), Source(text)

    def location(line: int) -> Any:
        return get_location(source, starts[line - 1]).formatted

    return [
        {**error, "locations": [location(item["line"]) for item in error["locations"]]}
        if "locations" in error
        else error
        for error in errors
    ]


def _string(text: str) -> str:
    """The value of a string with escapes, or of a block string. Raises GraphQLError."""
    return Lexer(Source(text)).advance().value or ""


def _number(text: str) -> int | float | Decimal:
    """Raises ValueError for one that is out of range; validation then reports it."""
    return int(text) if text.lstrip("-").isdecimal() else read_fraction(text)


# How numbers of each scalar are read. BigInt and Decimal keep their digits.
_NUMBERS: dict[object, Callable[[str], object] | None] = {
    GraphQLInt: int,
    GraphQLFloat: float,
    JSON_SCALAR: _number,
    scalar_of(BIGINT).graphql: None,
    scalar_of(NUMERIC).graphql: None,
}


def _literal(constant: str, node: ValueNode) -> ValueNode:
    """Returns the literal for a constant, whose node in the shape is `node`."""
    if isinstance(node, StringValueNode):
        return StringValueNode(value=constant)
    return IntValueNode(value=constant) if constant.lstrip("-").isdecimal() else FloatValueNode(value=constant)


def _variable(number: int) -> VariableNode:
    """A variable whose name no text can use."""
    return VariableNode(name=NameNode(value=str(number)))


def _with_variables(
    node: OperationDefinitionNode, variables: Sequence[VariableDefinitionNode]
) -> OperationDefinitionNode:
    return OperationDefinitionNode(
        operation=node.operation,
        name=node.name,
        directives=node.directives,
        selection_set=node.selection_set,
        variable_definitions=(*(node.variable_definitions or ()), *variables),
        loc=node.loc,
    )


def _of_partial_indexes(schema: Schema) -> Iterator[str]:
    """Names of attributes that the condition of a partial index uses."""
    for entity in schema.entities.values():
        if not isinstance(entity.relation, Table):
            continue
        places = {
            place
            for index in entity.relation.indexes
            if index.predicate is not None
            for place in index.predicate.places()
        }
        yield from (name for name, item in entity.attributes.items() if Place(item.column, item.path) in places)
