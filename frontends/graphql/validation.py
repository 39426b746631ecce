"""Validation of a document by graphql-core's rules, in one traversal that also finds how it uses its variables.

The rules about variables need all usages, for which graphql-core walks each definition once more. Here they run last,
and so their errors follow those of the other rules.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Any

from graphql import (
    ArgumentNode,
    DocumentNode,
    FieldNode,
    FragmentDefinitionNode,
    GraphQLError,
    GraphQLScalarType,
    NoUndefinedVariablesRule,
    NoUnusedVariablesRule,
    OperationDefinitionNode,
    TypeInfo,
    ValidationContext,
    VariableNode,
    VariablesInAllowedPositionRule,
    Visitor,
    get_named_type,
)
from graphql.validation.validation_context import VariableUsage, VariableUsageVisitor
from msgspec import Struct, field

from .errors import VALIDATION_FAILED, RequestError
from .fields.connections import PAGE_ARGUMENTS
from .fields.mutations import WRITTEN_ARGUMENTS, MutationField
from .fields.resolvers import ComputedField, ResolverField
from .introspection import ROOTS
from .library import RULES, NestingVisitor, without_suggestions
from .planning.compiler import SCHEMA_FIELD
from .schema.base import SchemaBase
from .schema.enums import lenient
from .schema.floats import FiniteFloatsRule
from .traversal import Traversal

# No schema has @defer or @stream, so the rules about them can only add to the error about an unknown directive.
ALL_RULES = (*[lenient(rule) for rule in RULES if "StreamDirective" not in rule.__name__], FiniteFloatsRule)
ERRORS_MAX = 100


class Uses(Struct):
    """The variables that some definitions use. A plan depends on the values of those in `by_value`: they are in
    directives, in literals of a scalar, or sizes of pages. It depends in some way on those in `planned`. The others are
    only read when a mutation or a function in Python runs."""

    used: set[str] = field(default_factory=set)
    planned: set[str] = field(default_factory=set)
    by_value: set[str] = field(default_factory=set)
    introspects: bool = False

    @property
    def written(self) -> set[str]:
        return self.used - self.planned


class Findings(Visitor):
    """What a traversal has found in each definition of a document. `usages`: the list that a VariableUsageVisitor
    fills meanwhile."""

    def __init__(self, info: TypeInfo, usages: list[VariableUsage]) -> None:
        super().__init__()
        self._info, self._found = info, usages
        self._uses: defaultdict[int, Uses] = defaultdict(Uses)  # by id() of the definition
        self._current, self._argument, self._start = Uses(), "", 0
        self.usages: dict[int, list[VariableUsage]] = {}  # likewise
        self.node_count = 0

    def uses(self, definitions: Iterable[object]) -> Uses:
        whole = Uses()
        for definition in definitions:
            own = self._uses[id(definition)]
            whole.used |= own.used
            whole.planned |= own.planned
            whole.by_value |= own.by_value
            whole.introspects |= own.introspects
        return whole

    def enter_operation_definition(self, node: object, *_: object) -> None:
        self._current, self._start = self._uses[id(node)], len(self._found)

    def leave_operation_definition(self, node: object, *_: object) -> None:
        self.usages[id(node)] = self._found[self._start :]

    enter_fragment_definition, leave_fragment_definition = enter_operation_definition, leave_operation_definition

    def enter_variable_definition(self, *_: object) -> object:
        return self.SKIP

    def enter_field(self, node: FieldNode, *_: object) -> None:
        if node.name.value in ROOTS:
            self._current.introspects = True

    def enter_argument(self, node: ArgumentNode, *_: object) -> None:
        self._argument = node.name.value

    def enter_variable(self, node: VariableNode, _key: object, parent: object, *_: object) -> None:
        info, uses, name = self._info, self._current, node.name.value
        definition, named = info.get_field_def(), get_named_type(info.get_input_type())
        meaning = None if definition is None else definition.extensions.get(SCHEMA_FIELD)
        is_in_directive = info.get_directive() is not None
        is_in_literal = not isinstance(parent, ArgumentNode) and (
            named is None or (isinstance(parent, tuple) and isinstance(named, GraphQLScalarType))
        )
        is_written = isinstance(meaning, ResolverField) or (
            isinstance(meaning, MutationField) and self._argument in WRITTEN_ARGUMENTS
        )
        uses.used.add(name)
        if is_in_directive or not is_written:
            uses.planned.add(name)
        if is_in_directive or is_in_literal or self._argument in PAGE_ARGUMENTS or isinstance(meaning, ComputedField):
            uses.by_value.add(name)


class _ByIdentity(dict[object, object]):
    """A memo for nodes, whose own hash reads their whole subtree each time."""

    def get(self, node: object, default: object = None) -> object:
        return super().get(id(node), default)

    def __setitem__(self, node: object, value: object) -> None:
        super().__setitem__(id(node), value)


class _Context(ValidationContext):
    findings: Findings
    _fragment_spreads: Any
    _recursive_variable_usages: Any

    def get_variable_usages(self, node: OperationDefinitionNode | FragmentDefinitionNode) -> list[VariableUsage]:
        usages = self.findings.usages.get(id(node))
        return super().get_variable_usages(node) if usages is None else usages


_FINDING = Traversal([Findings])
_VALIDATING = Traversal(
    [NestingVisitor, VariableUsageVisitor, Findings, *ALL_RULES],
    late=(NoUndefinedVariablesRule, NoUnusedVariablesRule, VariablesInAllowedPositionRule),
)


def findings_in(schema: SchemaBase, document: DocumentNode) -> Findings:
    """Examines a document that need not be valid."""
    info = TypeInfo(schema.graphql)
    findings = Findings(info, [])
    findings.node_count = _FINDING.run(document, info, [findings])
    return findings


def validated(schema: SchemaBase, document: DocumentNode) -> Findings:
    """Examines a document, and raises RequestError unless it is valid."""
    errors: list[GraphQLError] = []

    def report(error: GraphQLError) -> None:
        if len(errors) >= ERRORS_MAX:
            raise GraphQLError("Too many validation errors, error limit reached. Validation aborted.")
        errors.append(error)

    info = TypeInfo(schema.graphql)
    context, collector = _Context(schema.graphql, document, info, report), VariableUsageVisitor(info)
    context._fragment_spreads, context._recursive_variable_usages = _ByIdentity(), _ByIdentity()
    findings = context.findings = Findings(info, collector.usages)
    nesting = NestingVisitor(fragments) if (fragments := fragments_of(document.definitions)) else None
    visitors = [nesting, collector, findings, *[rule(context) for rule in ALL_RULES]]
    try:
        findings.node_count = _VALIDATING.run(document, info, visitors)
    except GraphQLError as error:  # a limit of errors, of nesting or of work
        errors.append(GraphQLError(error.message, error.nodes))
    except RecursionError:
        errors.append(GraphQLError("Validation aborted."))
    errors = errors or [
        GraphQLError(f"The {node.operation.value} operation is not supported by the schema.", node)
        for node in document.definitions  # graphql-core has this rule only from 3.3 on
        if isinstance(node, OperationDefinitionNode) and schema.graphql.get_root_type(node.operation) is None
    ]
    if errors:
        raise RequestError(errors if schema.limits.introspection else without_suggestions(errors), VALIDATION_FAILED)
    return findings


def fragments_of(definitions: Sequence[object]) -> dict[str, FragmentDefinitionNode]:
    return {node.name.value: node for node in definitions if isinstance(node, FragmentDefinitionNode)}
