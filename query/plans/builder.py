"""The builder with which frontends make plans: typed expressions, the conversions they need, numbered columns.

    builder = Builder(parameter_types=[BIGINT])
    price = builder.column(DOUBLE, "price")
    builder.call(">", [price, builder.literal(5)])         Call(">", (price, Cast(5 -> double precision))): boolean

A frontend handles its syntax and its names. Function lookup, common types and conversions are decided here, in the same
way for all frontends.
"""

from __future__ import annotations

import datetime
from collections.abc import Callable, Iterable, Mapping, Sequence
from decimal import Decimal
from typing import TYPE_CHECKING, NamedTuple, NoReturn

from msgspec.structs import replace

from phantomdb.core._ext.codec import classes_of
from phantomdb.query import values as value_types
from phantomdb.query._ext.values import numeric_in_range
from phantomdb.query.errors import (
    CannotCoerce,
    DatatypeMismatch,
    FeatureNotSupported,
    UndefinedColumn,
    UndefinedFunction,
    UndefinedParameter,
)
from phantomdb.query.functions.properties import ARITHMETIC, COMPARING, Operation
from phantomdb.query.functions.registry import FunctionKind, Like, Resolved, overloads, resolve
from phantomdb.query.plans import members, plan
from phantomdb.query.plans.collations import (
    BY_CODE_POINT,
    Derivation,
    declared_with,
    is_collatable,
    under,
    with_collation,
    with_default,
)
from phantomdb.query.plans.facts import is_of_collection
from phantomdb.query.plans.nodes import NodeBuilder
from phantomdb.query.types import Collation
from phantomdb.query.types.index import NARROW, STORED_NAMES
from phantomdb.query.values import (
    ANY,
    BIGINT,
    BOOL,
    DOUBLE,
    INT,
    JSON,
    JSON_TEXT,
    MAX_DECIMAL_PRECISION,
    NULL,
    NUMERIC,
    OID,
    TEXT,
    VECTORS,
    Kind,
    Type,
    Value,
    array,
    coercion,
    decimal,
    dimensions_of,
    record,
    with_documents,
)
from phantomdb.query.values.coercion import Context
from phantomdb.query.values.parameters import foreign

if TYPE_CHECKING:
    from phantomdb.query.types.styles import Styles

COMPARISONS = {"=", "<>", "<", "<=", ">", ">="}
_COMBINING = {"UNION", "INTERSECT", "EXCEPT"}
_ORDERING = {"greatest", "least", "<", "<=", ">", ">="}
# The functions whose result depends on a deterministic collation.
_BY_COLLATION = {
    *[f"{operator}{quantifier}" for operator in _ORDERING for quantifier in ("", " any", " all")],
    *"between greatest least min max width_bucket lower upper initcap".split(),
}
MOST_DIMENSIONS = 6  # of an array, as in PostgreSQL
_NUMBERS = (BIGINT, DOUBLE, NUMERIC)  # the types that numeric fields are read as
_FIELD_KINDS = frozenset(
    {
        Kind.BOOL,
        Kind.INT,
        Kind.FLOAT,
        Kind.DECIMAL,
        Kind.TEXT,
        Kind.BYTES,
        Kind.DATE,
        Kind.TIME,
        Kind.TIMESTAMP,
        Kind.TIMESTAMPTZ,
        Kind.INTERVAL,
        Kind.UUID,
        Kind.JSON,
    }
)


def is_untyped(expression: plan.Expression) -> bool:
    """Whether the expression is a bare NULL, a quoted literal or a text parameter, which take their type from the
    context."""
    return getattr(expression, "is_untyped", False) or expression.type.kind is Kind.NULL


def _is_of_unknown_type(expression: plan.Expression) -> bool:
    """Whether the expression is a field that no sampled document has, or the result of a Python function without
    annotations."""
    if expression.type.kind is not Kind.ANY:
        return False
    if isinstance(expression, plan.Call) and expression.operation is Operation.COALESCE:
        return all(map(_is_of_unknown_type, expression.arguments))
    return isinstance(expression, plan.Field) or plan.calls_python(expression)


def _require_one_enumeration(operator: str, left: Type, right: Type, position: int | None) -> None:
    """Raises UndefinedFunction for labels of two enumerations, which have no common order."""
    if left.enumeration is not None and right.enumeration is not None and left.enumeration.id != right.enumeration.id:
        raise UndefinedFunction(f"operator does not exist: {left} {operator} {right}", position=position)


def _as_deep(target: Type, text: str) -> Type:
    """`target` with as many dimensions as the literal `text` has: '{{1,2},{3,4}}'::int[] has two."""
    depth, element = 0, target
    while element.element is not None:
        depth, element = depth + 1, element.element
    written = len(text) - len(text.lstrip("{ \t\n"))
    for _ in range(min(text[:written].count("{"), MOST_DIMENSIONS) - depth):
        target = array(target)
    return target


def _is_list(expression: plan.Expression, target: Type) -> bool:
    """Whether the expression is a list parameter that stands for the target. A Python list can be an array or JSON, and
    one of texts can be a multirange, or an array of any type that a single text can be."""
    element = expression.type.element
    if not isinstance(expression, plan.Parameter) or element is None:
        return False
    has_texts, inner = element.is_text or element.kind is Kind.NULL, target.innermost
    is_read = inner.data_type.typtype in ("r", "m") or (
        element.is_text and not inner.is_json and not coercion.can_cast(expression.type, target, Context.ASSIGNMENT)
    )
    return target.is_json or (has_texts and is_read and coercion.can_cast(expression.type, target, Context.EXPLICIT))


class RowParts(NamedTuple):
    """The fields of a value of a composite type, and the condition that it is NULL as a whole."""

    fields: Sequence[plan.Expression]
    is_null: plan.Expression


class Builder(NodeBuilder):
    """Builds the plan of one statement, and numbers its columns."""

    def __init__(self, parameter_types: Sequence[Type] = ()) -> None:
        self.parameter_types = list(parameter_types)
        self.same_parameters: Mapping[int, int] = {}  # parameters that stand for another one
        self.mismatches: Mapping[tuple[str, ...], int] = {}  # how often a field had a value of another type, by path
        self.asked_types: dict[int, Type] = {}  # to which each untyped parameter was first converted
        self.infers_parameters = False  # a parameter without a type has the asked one from then on
        self.styles: Styles | None = None  # by which a statement writes values as texts; None: the defaults
        self.are_types_declared = False  # of the parameters; else the classes of their values have told them
        self.is_kept = False  # the plan is cached for later statements
        self.extensions: frozenset[str] | None = None  # whose functions and operators may be called; None: all
        self.on_typed: Callable[[plan.Literal, plan.Literal], None] | None = None  # told what a quoted literal becomes
        self.find_configuration: Callable[[str], str | None] | None = None  # the regconfig of a user's name
        self._passed: set[int] = set()  # the indexes given to parameter(); the variables of routines are not among them
        self._collations = Derivation()
        self._rows: dict[plan.Expression, RowParts] = {}  # what row() has made them of

    # ---------------------------------------------------------------- leaves

    def literal(self, value: Value, type_: Type | None = None) -> plan.Literal:
        """A constant. Without `type_` its Python class decides the type, and a str is untyped."""
        if type_ is not None:
            return plan.Literal(type_, value)
        match value:
            case None:
                return plan.Literal(NULL, None, is_untyped=True)
            case bool():
                return plan.Literal(BOOL, value)
            case int():
                return plan.Literal(integer_type(value), value if -1 << 63 <= value < 1 << 63 else Decimal(value))
            case float():
                return plan.Literal(DOUBLE, value)
            case Decimal():
                return plan.Literal(decimal_type(value), value)
            case str():
                return plan.Literal(TEXT, value, is_untyped=True)
        raise FeatureNotSupported(f"a constant of type {type(value).__name__}")

    def parameter(self, index: int, position: int | None = None) -> plan.Parameter:
        """Parameter `index`, from 0."""
        index = self.same_parameters.get(index, index)
        if index >= len(self.parameter_types):
            raise UndefinedParameter(
                f"there is no parameter ${index + 1}: {len(self.parameter_types)} were given", position=position
            )
        type_ = self.parameter_types[index]
        if self.infers_parameters and type_.kind is Kind.NULL and index in self.asked_types:
            type_ = parameter_type(self.asked_types[index])
        self._passed.add(index)
        return plan.Parameter(type_, index, is_untyped=type_.is_text or type_.kind is Kind.NULL)

    def with_other_parameter(self, model: plan.Expression, index: int, asked: Type | None) -> plan.Expression | None:
        """`model` is a parameter, with or without casts, which have `asked` a type of it. Returns the same for
        parameter `index`, as parameter() and cast() would make it; None if that one has another type."""
        if isinstance(model, plan.Cast):
            argument = self.with_other_parameter(model.argument, index, asked)
            return None if argument is None else plan.Cast(model.type, argument, model.is_explicit)
        if not (isinstance(model, plan.Parameter) and 0 <= index < len(self.parameter_types)):
            return None
        type_, model_type = self.parameter_types[index], self.parameter_types[model.index]
        if type_ is not model_type and (type_ != model_type or type_.full_name != model_type.full_name):
            return None
        self._passed.add(index)
        if asked is not None:
            self.asked_types.setdefault(index, asked)
        return plan.Parameter(model.type, index, model.is_untyped)

    # ---------------------------------------------------------------- conversions

    def cast(
        self, expression: plan.Expression, target: Type, *, is_explicit: bool = True, position: int | None = None
    ) -> plan.Expression:
        """Converts `expression` to `target`. Raises CannotCoerce if there is no such conversion."""
        source = expression.type
        if target.name in STORED_NAMES and (source.is_text or is_untyped(expression)):
            return replace(self.cast(self.cast(expression, members.shown_type(target)), OID), type=target)
        if source.name in STORED_NAMES and target.is_text:
            return self.cast(members.shown(expression), target, is_explicit=is_explicit)
        may_narrow = target.name in NARROW and (is_explicit or is_untyped(expression))
        if may_narrow and (narrowed := self._narrowed(expression, target)) is not None:
            return narrowed
        if (source.names_object or target.names_object) and (converted := members.by_oid(expression, target)):
            if self.on_typed is not None and isinstance(expression, plan.Literal) and expression.is_untyped:
                self.on_typed(expression, plan.Literal(target, expression.value))
            return converted if converted.type == target else self.cast(converted, target, is_explicit=is_explicit)
        if target.name in VECTORS and source.is_text:
            return self.cast(self._numbers_in(expression), target, position=position)
        if isinstance(expression, plan.Literal) and is_untyped(expression):
            if self.on_typed is not None and (names := members.names_in(expression, target)) is not None:
                self.on_typed(expression, plan.Literal(target, [*names]))
                items = [self.cast(plan.Literal(TEXT, name), target.innermost) for name in names]
                return plan.Call(target, "array", tuple(items))
            constant = self._typed(expression, target, is_explicit, position)
            if self.on_typed is not None and isinstance(constant, plan.Literal) and constant.value is not None:
                self.on_typed(expression, constant)
            return constant
        if isinstance(expression, plan.Parameter) and is_untyped(expression):
            if target.kind is not Kind.NULL:
                self.asked_types.setdefault(expression.index, target)
            # beside a field of documents, each value decides how it is read: see dynamic_comparisons.py
            typed = plan.Parameter(source, expression.index, is_untyped=target.kind is Kind.ANY and source.is_text)
            return typed if source == target else plan.Cast(target, typed, is_explicit)
        if target.element == ANY and source.element == TEXT and self.is_programs_document(expression):
            return plan.Cast(target, replace(expression, is_untyped=True), is_explicit)  # likewise
        if target == JSON_TEXT and self.is_programs_document(expression):
            return self.call("json of parameter", [self.cast(expression, JSON)])
        if source.innermost == JSON_TEXT and target.kind is Kind.ANY:
            return self.cast(self.cast(expression, with_documents(source)), target)
        if source == JSON_TEXT and target == JSON:
            return plan.Cast(target, expression, True)  # the same if it is implied, so that an index over it is found
        if _is_list(expression, target):
            return plan.Cast(target, expression, is_explicit)
        if is_explicit and target.element is not None:  # ARRAY[ARRAY[1]]::int[] keeps its dimensions
            target = _as_deep(target, "{" * dimensions_of(source))
        if source == target or (coercion.same_shape(source, target) and coercion.without_parameters(target) == target):
            collation = target.innermost.collation if is_explicit else None  # of a domain, or of a row's field
            return expression if collation is None else under(expression, collation)
        context = Context.EXPLICIT if is_explicit else Context.ASSIGNMENT
        if not coercion.can_cast(source, target, context):
            raise CannotCoerce(f"cannot cast type {source} to {target}", position=position)
        if source.kind is Kind.DECIMAL and target.kind is Kind.TEXT:
            return members.numeric_as_text(expression, target, is_explicit)
        if not (is_explicit and is_collatable(source)):
            return plan.Cast(target, expression, is_explicit)
        collation = target.innermost.collation or source.innermost.collation
        converted = plan.Cast(with_collation(target, collation) if collation else target, expression, is_explicit)
        self._collations.derived(converted, [expression], position)
        return converted

    def _narrowed(self, expression: plan.Expression, target: Type) -> plan.Expression | None:
        if isinstance(expression, plan.Parameter) and is_untyped(expression):
            self.asked_types.setdefault(expression.index, target)
            expression = plan.Parameter(expression.type, expression.index)
        return members.narrowed(expression, target)

    def _numbers_in(self, text: plan.Expression) -> plan.Expression:
        """The parts of "1 2 3", the text of a vector of the catalog. That of an array is taken, too."""
        marks, blank, everywhere = (plan.Literal(TEXT, one) for one in (r"[\s{},]+", " ", "g"))
        spaced = self.call("regexp_replace", [self.cast(text, TEXT), marks, blank, everywhere])
        return self.call("string_to_array", [self.call("btrim", [spaced]), blank])

    def _beside_vector(self, expressions: Sequence[plan.Expression]) -> Sequence[plan.Expression]:
        """Reads quoted literals as the vector among the expressions, whose common type is an ordinary array."""
        for vector in expressions:
            if vector.type.name in VECTORS:
                return [
                    self.cast(one, vector.type) if is_untyped(one) and one.type.is_text else one for one in expressions
                ]
        return expressions

    def is_sized_by_value(self, expression: plan.Expression) -> bool:
        """Whether the expression is a parameter that is an integer only because its present value is small."""
        is_passed = isinstance(expression, plan.Parameter) and expression.index in self._passed
        return is_passed and expression.type == INT and not self.are_types_declared

    def is_programs_document(self, expression: plan.Expression) -> bool:
        """Whether the expression is a dict or a list that a program passes, whose keys have an order, unlike those of
        jsonb."""
        is_passed = isinstance(expression, plan.Parameter) and expression.index in self._passed
        return is_passed and expression.type.kind in (Kind.JSON, Kind.ARRAY)

    def set_default_collation(self, collation: Collation | None) -> None:
        """Sets the order of texts that have no collation, which is that of the statement's database."""
        self._collations.default = collation

    def _with_default(self, key: plan.SortKey) -> plan.SortKey:
        collations = self._collations
        return replace(key, expression=collations.defaulted([key.expression])[0]) if collations.default else key

    def collate(
        self, expression: plan.Expression, collation: Collation, position: int | None = None
    ) -> plan.Expression:
        """`expression COLLATE collation`. Raises DatatypeMismatch if it is no text."""
        if collation.id or collation.locale or collation.overrides_default:
            expression = self.resolve_type(expression)
        declared_with(expression.type, collation, position)
        return self._collations.named(expression, collation)

    def _typed(self, literal: plan.Literal, target: Type, is_explicit: bool, position: int | None) -> plan.Expression:
        """A quoted literal as `target`. It is parsed now, so that an error has a position in the statement."""
        if literal.value is None:
            return plan.Literal(target, None)
        if target.name == "regconfig" and (find := self.find_configuration) and (own := find(str(literal.value))):
            return plan.Literal(target, own)
        from phantomdb.query.errors import QueryError
        from phantomdb.query.values import casts
        from phantomdb.query.values.datetimes import is_relative

        if is_explicit and target.kind is Kind.ARRAY and isinstance(literal.value, str):
            target = _as_deep(target, literal.value)
        try:
            value = casts.cast(literal.value, TEXT, target, is_explicit)
            if self.is_kept and is_relative(str(literal.value), target):
                return plan.Cast(target, plan.Literal(TEXT, literal.value), is_explicit)
            return plan.Literal(target, value)
        except QueryError as error:
            error.position = error.position or position
            raise

    def resolve_type(self, expression: plan.Expression) -> plan.Expression:
        """Types an expression whose context asks for no type: a quoted literal becomes text."""
        if isinstance(expression, plan.Parameter) and expression.index not in self.asked_types:
            typed = self.cast(expression, TEXT) if is_untyped(expression) else expression
            self.asked_types.pop(expression.index, None)  # INSERT ... SELECT $1 asks for its type later
            return typed
        return self.cast(expression, TEXT) if is_untyped(expression) else expression

    def assign(
        self, expression: plan.Expression, target: Type, name: str, position: int | None = None
    ) -> plan.Expression:
        """Converts `expression` to the new value of column `name`."""
        if not (
            is_untyped(expression)
            or _is_list(expression, target)
            or (target.name in STORED_NAMES and expression.type.is_text)
            or coercion.can_cast(expression.type, target, Context.ASSIGNMENT)
        ):
            raise DatatypeMismatch(
                f'column "{name}" is of type {target} but expression is of type {expression.type}',
                position=position,
                column=name,
            )
        if expression.type.name == coercion.FROM_ZERO and target.element is not None:
            raise FeatureNotSupported(coercion.LOST_BOUND, position=position)
        expression = self.styled_for(expression, target)
        if target.name in NARROW and (narrowed := self._narrowed(expression, target)) is not None:
            return narrowed
        return self.cast(expression, target, is_explicit=target.name in NARROW and target.is_text, position=position)

    def condition(self, expression: plan.Expression, where: str, position: int | None = None) -> plan.Expression:
        """Converts `expression` to a condition of WHERE, ON, HAVING, ..."""
        if is_untyped(expression):
            return self.cast(expression, BOOL, position=position)
        if expression.type.kind is not Kind.BOOL:
            raise DatatypeMismatch(
                f"argument of {where} must be type boolean, not type {expression.type}", position=position
            )
        return expression

    def unify(
        self, expressions: Sequence[plan.Expression], what: str, position: int | None = None
    ) -> list[plan.Expression]:
        """The expressions, converted to their common type."""
        expressions = self._with_declared_texts(self._beside_vector(expressions))
        typed = [expression.type for expression in expressions if not is_untyped(expression)]
        if what.upper() in _COMBINING and coercion.are_other_enumerations(*typed):
            raise CannotCoerce(f"{what} cannot combine two enumerations; cast them to text", position=position)
        meet = coercion.compared_type if what.upper() == "IN" else coercion.common_type
        target = meet(typed) if typed else TEXT
        if target is None:
            self._do_not_match(what, typed, position)
        if any(is_untyped(expression) and expression.type.kind is not Kind.NULL for expression in expressions):
            target = coercion.without_parameters(target)  # 'abcd' is not a varchar(3), but may be beside one
        unified = [
            self.cast(expression, target, is_explicit=False, position=position)
            if is_untyped(expression) or expression.type != target
            else expression
            for expression in expressions
        ]
        if is_collatable(target) and (collation := self._collations.common(expressions, position)) is not None:
            return [under(expression, collation) for expression in unified]
        return _as_quoted(expressions, unified) if what == "IN" else unified

    @staticmethod
    def _do_not_match(what: str, types: Sequence[Type], position: int | None) -> NoReturn:
        first = types[0]
        other = next(type_ for count, type_ in enumerate(types, 1) if coercion.common_type(types[:count]) is None)
        raise DatatypeMismatch(f"{what} types {first} and {other} cannot be matched", position=position)

    # ---------------------------------------------------------------- calls

    def call(self, name: str, arguments: Sequence[plan.Expression], position: int | None = None) -> plan.Call:
        """A scalar function or operator."""
        if name in _ORDERING and len(arguments) == 2:
            _require_one_enumeration(name, arguments[0].type, arguments[1].type, position)
        if name in COMPARISONS:
            arguments = self._beside_vector(arguments)
            if JSON_TEXT in [argument.type for argument in arguments]:
                arguments = list(map(self._constant_as_json, arguments))
        operands, resolved = self._resolved(name, arguments, position)
        if resolved.declared.writes_arguments and any(members.has_stored_names(item.type) for item in operands):
            operands, resolved = self._resolved(name, [members.shown_in_rows(self, one) for one in operands], position)
        if self.styles is not None and resolved.declared.writes_arguments:
            takes_arrays = Like.ARRAY in resolved.declared.arguments
            styled = [self.styled(item, by_element=takes_arrays) for item in operands]
            operands, resolved = self._resolved(name, styled, position)
        elif resolved.result.is_json:
            operands, resolved = self._for_json(name, operands, resolved)
        elif name in COMPARISONS or name == "= any":
            operands = _as_quoted(arguments, operands)
            if name in _ORDERING and not any(map(is_of_collection, operands)):
                operands = list(map(self._collations.in_order, operands))
        call = plan.Call(resolved.result, name, tuple(operands)).meaning(resolved.declared)
        if resolved.overload.operation in COMPARING or name == "nullif":
            self.require_comparable(operands[:1], position)
        if self._collations.explicit:
            self._collations.derived(call, arguments, position)
        return call

    @staticmethod
    def require_comparable(expressions: Iterable[plan.Expression], position: int | None = None) -> None:
        """Raises UndefinedFunction if values that are to be compared, sorted or grouped have no order."""
        for expression in expressions:
            if expression.type.has_key and not expression.type.data_type.is_comparable:
                raise UndefinedFunction(
                    f"could not identify an equality or ordering operator for type {expression.type}", position=position
                )

    def styled(self, value: plan.Expression, *, by_element: bool = False) -> plan.Expression:
        """Prepares a value that a statement writes as a text. Returns that text if `styles` concern its type, else the
        value. `by_element`: an array becomes an array of texts."""
        if self.styles is None or is_untyped(value) or value.type.data_type.styled_format(self.styles) is None:
            return value
        name = "styled elements" if by_element and value.type.element is not None else "styled text"
        return self.call(name, [value, self.literal(" ".join(self.styles).rstrip())])

    def _for_json(
        self, name: str, operands: list[plan.Expression], resolved: Resolved
    ) -> tuple[list[plan.Expression], Resolved]:
        from phantomdb.query.plans.json_arguments import prepared, writes_json

        shown = [prepared(self, item) for item in operands] if writes_json(resolved) else operands
        return (operands, resolved) if shown == operands else self._resolved(name, shown, None)

    def styled_for(self, value: plan.Expression, target: Type) -> plan.Expression:
        """styled(), if a cast to `target` writes the value as a text."""
        if not target.innermost.is_text:
            return value
        return self.styled(members.shown_in_rows(self, value), by_element=target.element is not None)

    def _constant_as_json(self, operand: plan.Expression) -> plan.Expression:
        """A constant that is compared with json becomes json, so that an index of the other side serves."""
        is_constant = isinstance(operand, plan.Parameter | plan.Literal)
        return self.cast(operand, JSON_TEXT) if is_constant and operand.type.kind is Kind.JSON else operand

    def operands(
        self, name: str, arguments: Sequence[plan.Expression], position: int | None = None
    ) -> list[plan.Expression]:
        """The arguments, converted to the types that the function takes."""
        return self._resolved(name, arguments, position)[0]

    def ordered(self, keys: Sequence[plan.SortKey]) -> tuple[plan.SortKey, ...]:
        """The keys of ORDER BY, with the fields of each row that row() has made, so that it need not be written."""
        self.require_comparable([key.expression for key in keys])
        ordered: list[plan.SortKey] = []
        for key in keys:
            value, is_descending = key.expression, key.is_descending
            if value.type.composite is None or value not in self._rows:
                compared = value if is_of_collection(value) else self._collations.in_order(value)
                ordered.append(self._with_default(key) if compared is value else replace(key, expression=compared))
                continue
            fields, is_null = self.parts(value)
            ordered += self.ordered(
                [
                    plan.SortKey(is_null, key.nulls_first, key.nulls_first),
                    *[plan.SortKey(self.resolve_type(field), is_descending, is_descending) for field in fields],
                ]
            )
        return tuple(ordered)

    def sort(self, node: plan.Node, keys: Sequence[plan.SortKey]) -> plan.Node:
        """ORDER BY; the node itself if there are no keys."""
        return plan.Sort(node, self.ordered(keys)) if keys else node

    def row(
        self, type_: Type, fields: Sequence[plan.Expression], is_null: plan.Expression = plan.FALSE
    ) -> plan.Expression:
        """The value of a composite type that has these fields."""
        if (default := self._collations.default) and type_.composite is not None and not type_.composite.id:
            type_ = record(type_.composite.names, [with_default(one, default) for one in type_.composite.types])
        texts = []
        for field in map(self.resolve_type, fields):
            if field.type.name == "inet":  # a cast would add the mask
                field = self.call("abbrev", [field])
            elif field.type.name in STORED_NAMES:  # the field is read back as a number
                field = replace(field, type=OID)
            text = field if field.type.is_padded else self.cast(field, TEXT)  # a cast would remove the blanks
            texts.append(self.call("left", [text, self.literal(1)]) if field.type == BOOL else text)
        value: plan.Expression = plan.Call(type_, "record", (plan.Call(array(TEXT), "array", tuple(texts)),))
        if is_null != plan.FALSE:
            value = plan.Case(type_, ((is_null, plan.Literal(type_, None)),), value)
        self._rows[value] = RowParts(fields, is_null)
        return value

    def field(self, value: plan.Expression, name: str) -> plan.Expression:
        """A field of a value of a composite type. May raise UndefinedColumn."""
        row = value.type.composite
        assert row is not None
        if name not in row.names:
            raise UndefinedColumn(f'column "{name}" not found in data type {row.name}', column=name)
        return self.resolve_type(self.parts(value).fields[row.names.index(name)])

    def parts(self, value: plan.Expression) -> RowParts:
        """The inverse of row(). Only a value that comes from elsewhere is taken apart when the plan runs."""
        cached = self._rows.get(value)
        if cached is not None:
            return cached
        assert value.type.composite is not None
        return RowParts(
            [
                self.cast(plan.Call(TEXT, "record field", (value, plan.Literal(INT, position))), type_)
                for position, type_ in enumerate(value.type.composite.types)
            ],
            plan.Call(BOOL, "is null", (value,)),
        )

    def _resolved(
        self, name: str, arguments: Sequence[plan.Expression], position: int | None
    ) -> tuple[list[plan.Expression], Resolved]:
        arguments = self._with_declared_texts(arguments)
        types, untyped = tuple([argument.type for argument in arguments]), tuple(map(is_untyped, arguments))
        try:
            resolved = resolve(name, types, untyped=untyped, position=position, extensions=self.extensions)
        except UndefinedFunction:
            if (typed := self._with_typed_lists(arguments)) is not None:
                return self._resolved(name, typed, position)
            arguments = self._with_typed_fields(
                name,
                [self.cast(argument, TEXT) if argument.type.names_object else argument for argument in arguments],
            )
            types, untyped = tuple([argument.type for argument in arguments]), tuple(map(is_untyped, arguments))
            resolved = resolve(name, types, untyped=untyped, position=position, extensions=self.extensions)
        patterns = resolved.overload.arguments
        takes_arrays = Like.ARRAY in patterns or (
            resolved.overload.operation in COMPARING and bool(arguments) and arguments[0].type.element is not None
        )
        takes_arrays |= resolved.overload.operation is Operation.COALESCE and any(type_.element for type_ in types)
        if takes_arrays and (typed := self._with_typed_lists(arguments)) is not None:
            return self._resolved(name, typed, position)
        operands = list(arguments)
        for index, type_ in enumerate(resolved.arguments):
            if untyped[index] or (types[index] is not type_ and types[index] != type_):
                operands[index] = self.cast(operands[index], type_, is_explicit=False, position=position)
        if self._collations.default and name in _BY_COLLATION and not self._collations.common(arguments, position):
            arguments = operands = self._collations.defaulted(operands)
            resolved = replace(resolved, is_collated=True)
        if resolved.is_collated or self._collations.explicit:
            return self._collated(arguments, operands, resolved, position)
        return operands, resolved

    def keeps_text_beside(self, other: Type) -> bool:
        """Whether a text parameter stays one beside that type. It does if it is declared so and the other converts to
        text unasked, as citext does; beside any other type PostgreSQL would refuse it."""
        return (
            self.are_types_declared
            and bool(other.innermost.data_type.extension)
            and coercion.can_cast(other.innermost, TEXT, Context.IMPLICIT)
        )

    def _with_declared_texts(self, operands: Sequence[plan.Expression]) -> Sequence[plan.Expression]:
        if not self.are_types_declared or not any(self.keeps_text_beside(item.type) for item in operands):
            return operands
        return [
            replace(item, is_untyped=False) if isinstance(item, plan.Parameter) and item.type.is_text else item
            for item in operands
        ]

    def _with_typed_lists(self, arguments: Sequence[plan.Expression]) -> list[plan.Expression] | None:
        """A parameter that is a list of str takes the type of another argument, as one str does, where it would
        otherwise turn that argument into text: `mail = ANY (?)` of a citext. None: there is no such list."""
        is_list = [isinstance(item, plan.Parameter) and item.type.element == TEXT for item in arguments]
        inner = [item.type.innermost for item in arguments]
        own = next((type_ for type_ in inner if not type_.is_primitive and type_.enumeration is None), None)
        if own is None and any(is_list):  # beside an array of labels or dates
            texts, arrays = arguments[is_list.index(True)], [item.type for item in arguments if item.type.element]
            own = next((type_.innermost for type_ in arrays if _is_list(texts, type_)), None)
        if own is None or not any(is_list) or self.keeps_text_beside(own):
            return None
        return [self.cast(item, array(own)) if is_it else item for item, is_it in zip(arguments, is_list, strict=True)]

    def _collated(
        self,
        arguments: Sequence[plan.Expression],
        operands: list[plan.Expression],
        resolved: Resolved,
        position: int | None,
    ) -> tuple[list[plan.Expression], Resolved]:
        """Gives a call's result the collation of its arguments, and the operands too where the function goes by it."""
        overload = resolved.overload
        is_of_one_type = Like.ELEMENT in overload.arguments or Like.ARRAY in overload.arguments
        collation = self._collations.common(arguments, position, is_compared=is_of_one_type and resolved.result == BOOL)
        if collation is None:
            return operands, resolved
        if overload.searches_text and not collation.is_deterministic:
            raise FeatureNotSupported(
                f'nondeterministic collations are not supported for {overload.name}; add COLLATE "C"', position=position
            )
        if is_of_one_type or overload.searches_text:
            operands = [under(operand, collation) for operand in operands]
        return operands, replace(resolved, result=with_collation(resolved.result, collation))

    def _with_typed_fields(self, name: str, arguments: Sequence[plan.Expression]) -> list[plan.Expression]:
        """Gives arguments of unknown type the types that the function `name` expects."""
        free = [is_untyped(argument) or _is_of_unknown_type(argument) for argument in arguments]
        resolved = resolve(name, [argument.type for argument in arguments], untyped=free, extensions=self.extensions)

        def typed(argument: plan.Expression, type_: Type) -> plan.Expression:
            if not _is_of_unknown_type(argument):
                return argument
            if isinstance(argument, plan.Field):
                return plan.Field(self.field_type(argument.path, type_), argument.document, argument.path)
            if isinstance(argument, plan.Call) and argument.operation is Operation.COALESCE:
                return self.call("coalesce", [typed(item, type_) for item in argument.arguments])
            # f(x) + 1 may have a fraction
            is_arithmetic = type_.kind is Kind.INT and resolved.overload.operation in ARITHMETIC
            return self.cast(argument, NUMERIC if is_arithmetic else type_, is_explicit=False)

        return list(map(typed, arguments, resolved.arguments))

    def field_type(self, path: tuple[str, ...], known: Type) -> Type:
        """The type in which to read a field whose values seemed to have the type `known`. Each mismatch widens it:
        first to another kind of number, then to `any`."""
        number = {Kind.INT: BIGINT, Kind.FLOAT: DOUBLE, Kind.DECIMAL: NUMERIC}.get(known.kind, known)
        count = self.mismatches.get(path, 0)
        if count == 0 and known.kind in _FIELD_KINDS:
            # Texts keep the order that calls on documents give them.
            return with_collation(number, BY_CODE_POINT) if self._collations.default else number
        wider = [*_NUMBERS[_NUMBERS.index(number) + 1 :], ANY] if number in _NUMBERS else [ANY]
        return wider[min(count, len(wider)) - 1]

    def kind_of(self, name: str, count: int) -> FunctionKind | None:
        """The kind of the function `name`; None if there is no such function."""
        if not (candidates := overloads(name)):
            return None
        return next((overload for overload in candidates if overload.accepts_count(count)), candidates[0]).kind

    def aggregate(
        self,
        name: str,
        arguments: Sequence[plan.Expression],
        *,
        is_distinct: bool = False,
        order_by: Sequence[plan.SortKey] = (),
        condition: plan.Expression | None = None,
        position: int | None = None,
    ) -> plan.AggregateCall:
        """A call of an aggregate function, or of a window function that will be part of a WindowCall."""
        if self._collations.default and order_by:  # with DISTINCT or WITHIN GROUP, keys must stay among the arguments
            order_by = list(map(self._with_default, order_by))
            keys = [key.expression for key in order_by]
            arguments = [key if (key := self._collations.defaulted([item])[0]) in keys else item for item in arguments]
        arguments, resolved = self._resolved(name, arguments, position)
        if resolved.result.is_json and not is_distinct:
            arguments, resolved = self._for_json(name, arguments, resolved)
        if is_distinct or resolved.overload.operation in COMPARING:
            self.require_comparable(arguments, position)
        self.require_comparable([key.expression for key in order_by], position)
        call = plan.AggregateCall(resolved.result, name, tuple(arguments), is_distinct, tuple(order_by), condition)
        return call.meaning(resolved.declared)

    def compare(
        self, operator: str, left: plan.Expression, right: plan.Expression, position: int | None = None
    ) -> plan.Call:
        """`left operator right`, for one of COMPARISONS, with both sides converted to a common type."""
        return self.call(operator, [left, right], position)

    def compare_json(self, symbol: str, value: plan.Expression, other: plan.Expression) -> plan.Expression:
        """<, <=, > or >= for JSON values of one type; NULL for those of two."""
        from phantomdb.query.plans.json_comparisons import compare_json

        return compare_json(self, symbol, value, other)

    @staticmethod
    def among_readings(
        value: plan.Expression, operands: Sequence[plan.Expression], *, is_negated: bool = False
    ) -> plan.Expression | None:
        """Whether a document's value equals a JSON operand, whose string may stand for a time. None: use = or IN."""
        from phantomdb.query.plans.json_comparisons import among_readings

        return among_readings(value, operands, is_negated=is_negated)

    @staticmethod
    def have_common_type(*types: Type) -> bool:
        return coercion.common_type(types) is not None

    def case(
        self,
        branches: Sequence[tuple[plan.Expression, plan.Expression]],
        default: plan.Expression | None,
        position: int | None = None,
    ) -> plan.Case:
        # The default comes first, as in PostgreSQL: among types that convert to each other, its type wins.
        last, *values = self.unify(
            [default if default is not None else self.literal(None), *[value for _, value in branches]],
            "CASE",
            position,
        )
        return plan.Case(
            type_of_all([*values, last]),
            tuple((condition, value) for (condition, _), value in zip(branches, values, strict=True)),
            last,
        )

    def array(self, items: Sequence[plan.Expression], position: int | None = None) -> plan.Call:
        """ARRAY[...]."""
        unified = self.unify(items, "ARRAY", position) if items else []
        element = unified[0].type if unified else TEXT
        if any(item.type != items[0].type for item in items):
            element = coercion.without_parameters(element)
        return plan.Call(array(coercion.without_length(element)), "array", tuple(unified))

    def as_documents(self, expression: plan.Expression) -> plan.Expression:
        """An expression with documents in place of the texts of json, also in arrays, so that it can be compared."""
        return self.cast(expression, with_documents(expression.type), is_explicit=False)


def _as_quoted(written: Sequence[plan.Expression], typed: list[plan.Expression]) -> list[plan.Expression]:
    """The operands of a comparison. Beside a field, a quoted literal keeps its text, as a parameter does, since an
    index must look for that, too: query/executors/rows/other_types.py."""
    if not any(
        isinstance(one, plan.Field) and one.type.kind not in (Kind.ANY, Kind.JSON, Kind.TEXT) for one in written
    ):
        return typed
    return [
        plan.Cast(new.type, plan.Literal(TEXT, old.value))
        if isinstance(old, plan.Literal) and old.is_untyped and old.value is not None
        else new
        for old, new in zip(written, typed, strict=True)
    ]


def type_of_all(unified: Sequence[plan.Expression]) -> Type:
    """The common type of the results of unify(): varchar(3) and varchar(8) keep their lengths there, and give a varchar
    without length here."""
    first = unified[0].type
    return first if all(each.type == first for each in unified) else coercion.without_parameters(first)


def parameter_type(asked: Type | None) -> Type:
    """The type of a parameter: without a length or a precision, which the statement applies where it has to."""
    if asked is None or asked.kind in (Kind.NULL, Kind.ANY):
        return TEXT
    if asked.element is not None and asked.name == asked.family:
        return array(parameter_type(asked.element))
    return coercion.without_parameters(asked)


def integer_type(value: int) -> Type:
    """The type of an integer literal: the first of integer, bigint and numeric that holds it."""
    if -1 << 31 <= value < 1 << 31:
        return INT
    return BIGINT if -1 << 63 <= value < 1 << 63 else NUMERIC


def decimal_type(value: Decimal) -> Type:
    """The type of a decimal literal. It has exactly the literal's digits, so that computed results have a known
    scale."""
    _, digits, exponent = value.as_tuple()
    if not isinstance(exponent, int):
        return NUMERIC
    scale = max(0, -exponent)
    precision = max(len(digits) + max(0, exponent), scale, 1)
    return decimal(precision, scale) if precision <= MAX_DECIMAL_PRECISION else NUMERIC


_TOLD_BY_CLASS: dict[type, Type] = {type(None): NULL, bool: BOOL, float: DOUBLE, str: TEXT}


def type_of_value(value: object) -> Type:
    """The type of a parameter by its Python class."""
    if (type_ := _TOLD_BY_CLASS.get(value.__class__)) is not None:
        return type_
    match value:
        case int():
            return INT if -1 << 31 <= value < 1 << 31 else BIGINT if -1 << 63 <= value < 1 << 63 else NUMERIC
        case float():
            return DOUBLE
        case str():
            return TEXT
        case bytes() | bytearray() | memoryview():
            return value_types.BYTES
        case Decimal():
            if value.is_nan() and str(value) != "NaN":
                raise FeatureNotSupported(f"{value} as a numeric; there is one NaN, without a sign or a payload")
            numeric_in_range(value)
            return NUMERIC
        case datetime.datetime():
            return value_types.TIMESTAMPTZ if value.tzinfo else value_types.TIMESTAMP
        case datetime.date():
            return value_types.DATE
        case datetime.time():
            return value_types.TIME
        case datetime.timedelta() | value_types.Interval():
            return value_types.INTERVAL
        case dict() | value_types.JsonNull():
            return _json_type(value)
        case list() | tuple():
            classes = classes_of(value)
            if classes == {int}:
                types = [type_of_value(min(value)), type_of_value(max(value))]
            else:  # one text or float tells the type of all
                types = [type_of_value(item) for item in (value[:1] if classes in ({str}, {float}) else value)]
            if all(type_ == NULL for type_ in types):
                return array(NULL)  # fits where an array or jsonb fits
            element = coercion.common_type(types)
            return _json_type(value) if element is None else array(element)
        case _ if value_types.is_uuid(value):
            return value_types.UUID_TYPE
    raise FeatureNotSupported(foreign(value))


def _json_type(value: object) -> Type:
    """The type JSON, after checking that `value` can be encoded. May raise FeatureNotSupported or LimitExceeded."""
    from phantomdb.core._ext import codec as document

    if value is not value_types.JSON_NULL:
        try:
            document.encode(value)
        except TypeError as error:
            raise FeatureNotSupported(str(error)) from None
    return value_types.JSON
