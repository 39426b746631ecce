"""Expressions of the plan as SQL text for DuckDB.

query/executors/vector/functions.py prints functions and casts. An expression that depends on no row is computed here,
once, by the row evaluator, and printed as a literal: so now() is the same throughout the statement. If that raises an
error, the expression is printed as it is, and raises only if execution reaches it.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Protocol, cast

from msgspec import Struct, field
from msgspec.structs import replace

from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.errors import FeatureNotSupported, QueryError, StatementTooComplex
from phantomdb.query.executors.vector.functions import SHARING, asks_context, scale_variant
from phantomdb.query.executors.vector.lowering.literals import literal, parameter_type_name, parameter_value
from phantomdb.query.executors.vector.lowering.scales import (
    common_scale,
    may_round,
    native_product,
    of_constant,
    rescaled,
    scale_of,
    written_with,
)
from phantomdb.query.functions import registry
from phantomdb.query.functions.duckdb_casts import DECIMAL_DIGITS_MAX, FREE_SCALE, has_any_blanks, without_blanks
from phantomdb.query.functions.duckdb_sql import once
from phantomdb.query.functions.frames import require_offset
from phantomdb.query.functions.properties import COMPARISONS, Operation
from phantomdb.query.functions.registry import Resolved, Volatility
from phantomdb.query.planning.digits import is_constant, rounded_digits, shows_digits
from phantomdb.query.planning.row_scales import ScaleOf, WithScale
from phantomdb.query.plans.evaluate import MAX_CHAIN, compile_expression
from phantomdb.query.plans.facts import SUBQUERY, VOLATILE, facts
from phantomdb.query.plans.plan import (
    AggregateCall,
    BoundKind,
    Call,
    Case,
    Cast,
    Column,
    Expression,
    Field,
    Frame,
    Limit,
    Literal,
    Node,
    Parameter,
    SortKey,
    Subquery,
    SubqueryKind,
    VirtualTable,
    WindowCall,
)
from phantomdb.query.plans.rewrite import along, chain, walk
from phantomdb.query.values import ANY, BOOL, DOUBLE, JSON, TEXT, Kind, Type, Value
from phantomdb.query.values.order_bytes import order_bytes

MAX_NESTING = 200  # levels of an expression
MANY_ITEMS = 50  # an array this long becomes a table, in which DuckDB looks values up
_CHAINED = ("and", "or")  # with all their terms at once
_COMPARING = COMPARISONS | {Operation.DISTINCT, Operation.NOT_DISTINCT}
_MEMBERSHIP = {Operation.EQUAL_ANY: "IN", Operation.NOT_EQUAL_ALL: "NOT IN"}
_SUMS_AND_PRODUCTS = (Operation.ADD, Operation.SUBTRACT, Operation.MULTIPLY)
_LOOKED_UP = frozenset(
    {
        Kind.INT,
        Kind.FLOAT,
        Kind.TEXT,
        Kind.BYTES,
        Kind.DATE,
        Kind.TIME,
        Kind.TIMESTAMP,
        Kind.TIMESTAMPTZ,
        Kind.UUID,
        Kind.JSON,
        Kind.ANY,
    }
)

Items = list[Any]


class Functions(Protocol):
    """The functions of one statement: query/executors/vector/functions.py, StatementFunctions."""

    asks_context: bool  # true if a printed function needs it

    def cast(self, sql: str, source: Type, target: Type, is_explicit: bool = False) -> str: ...
    def sort_key(self, sql: str, type_: Type) -> str: ...
    def call(self, resolved: Resolved, arguments: Sequence[str], lists: Mapping[int, list[object]] = ...) -> str: ...
    def scale_of_cast(self, sql: str, source: Type, is_explicit: bool) -> str: ...
    def float_arithmetic(self, steps: str, operands: Sequence[str]) -> str: ...
    def is_in_utc(self) -> bool: ...
    def aggregate(
        self,
        resolved: Resolved,
        arguments: Sequence[str],
        *,
        is_distinct: bool = False,
        order_by: str = "",
        tail: str = "",
        ignore_nulls: bool = False,
    ) -> str: ...


class Environment(Struct):
    """What the printer of a statement needs from outside."""

    functions: Functions
    parameters: Sequence[Value]
    is_statement_bound: bool = False  # a folded value is valid for this statement only

    @property
    def asks_context(self) -> bool:
        """Whether the printed text is valid for this statement only: it contains now(), or the session's time zone."""
        return self.is_statement_bound or self.functions.asks_context

    def evaluate(self, expression: Expression) -> Value:
        """The value of an expression that depends on no row."""
        self.is_statement_bound = self.is_statement_bound or any(_asks_context(part) for part in walk(expression))
        return cast(Value, compile_expression(expression, {}, EvaluationContext(self.parameters))(()))

    def scale_of_constant(self, expression: Expression) -> int | None:
        try:
            return of_constant(self.evaluate(expression))
        except (QueryError, MemoryError):  # it is raised if execution reaches it
            return 0


def _asks_context(part: object) -> bool:
    match part:
        case Call():
            return part.overload.volatility is not Volatility.IMMUTABLE
        case Cast():
            return asks_context(part.argument.type, part.type)
    return False


Texts = list[str]  # ExpressionPrinter has a method `list`
SelectPrinter = Callable[[Node, Sequence[tuple[int, str]]], str]  # (plan, (column id, alias) ...) -> SELECT ...
RowPrinter = Callable[[Node, Sequence[Expression]], str]  # (plan, values) -> SELECT one struct of them
ItemPrinter = Callable[[Type, Sequence[Value]], str]  # (type, values) -> SELECT them as a column


def overload_of(call: Call | AggregateCall) -> Resolved:
    """The overload a call means; its arguments have been converted already."""
    resolved = registry.resolve(call.name, tuple([argument.type for argument in call.arguments]))
    if any(isinstance(argument, WithScale) for argument in call.arguments):  # a text, which only the definition reads
        return Resolved(replace(resolved.overload, duckdb=None), resolved.arguments, resolved.result)
    return resolved


class ExpressionPrinter(Struct):
    environment: Environment
    select: SelectPrinter
    select_row: RowPrinter
    select_items: ItemPrinter
    new_name: Callable[[], str]
    used_parameters: dict[int, int] = field(default_factory=dict)  # index in the plan -> number in the text
    values: list[object] = field(default_factory=list)  # of those numbers, for DuckDB
    definitions: dict[int, Expression] = field(default_factory=dict)  # of computed columns, by id
    _depth: int = 0
    _texts: dict[int, str] = field(default_factory=dict)  # of first operands, by id: see print()

    def print(self, expression: Expression) -> str:
        """SQL text, in parentheses where it would need them as an operand."""
        text = self._texts.pop(id(expression), None)
        if text is not None:
            return text
        # a + b + c + ... counts as one level: first operands are printed ahead, without recursion
        chain = [expression]
        while (
            isinstance(last := chain[-1], Call)
            and last.arguments
            and not _is_printed_whole(last)
            and (isinstance(last.arguments[0], Call) and not self.is_constant(last.arguments[0]))
        ):
            chain.append(last.arguments[0])
        if len(chain) > MAX_CHAIN:
            raise StatementTooComplex(f"an expression has more than {MAX_CHAIN} operators in a row")
        self._depth += 1
        if self._depth > MAX_NESTING:
            raise StatementTooComplex(f"an expression is nested more than {MAX_NESTING} levels deep")
        try:
            while len(chain) > 1:
                part = chain.pop()
                self._texts[id(part)] = self._print(part)
            return self._print(expression)
        finally:
            self._depth -= 1

    def _print(self, expression: Expression) -> str:
        match expression:
            case Column():
                return f"c{expression.id}"
            case Literal():
                return self.literal(expression.value, expression.type)
            case Parameter():
                return self.parameter(expression)
        if self.is_constant(expression):
            try:
                return self.literal(self.environment.evaluate(expression), expression.type)
            except (QueryError, MemoryError):
                pass  # the text below raises it, if it is reached
        match expression:
            case Call():
                return self.call(expression)
            case Cast(argument=WithScale(value=value, scale=scale)) if expression.type == TEXT:
                return written_with(self.print(value), self.print(scale))
            case Cast(argument=argument):
                return self.environment.functions.cast(
                    self.print(argument), argument.type, expression.type, expression.is_explicit
                )
            case WithScale():  # for read_numeric(). DuckDB takes milliseconds to plan written_with()
                return f"(CAST({self.print(expression.value)} AS VARCHAR) || ' ' || {self.print(expression.scale)})"
            case ScaleOf(value=Cast(argument=argument, is_explicit=is_explicit)):
                return self.environment.functions.scale_of_cast(self.print(argument), argument.type, is_explicit)
            case ScaleOf(value=Call() as call):
                return self.environment.functions.call(scale_variant(overload_of(call)), self.arguments(call))
            case Case():
                *values, default = self.united([*(value for _, value in expression.branches), expression.default])
                branches = " ".join(
                    f"WHEN {self.print(condition)} THEN {value}"
                    for (condition, _), value in zip(expression.branches, values, strict=True)
                )
                return f"(CASE {branches} ELSE {default} END)"
            case Field():  # a field that no scan reads; see planning/optimizer/fields.py
                return self.print(_steps(expression))
            case Subquery():
                return self.subquery(expression)
        raise FeatureNotSupported(f"{type(expression).__name__} cannot stand here")

    def condition(self, expression: Expression) -> str:
        """print() for WHERE and ON, where FALSE may stand for NULL."""
        if isinstance(expression, Subquery) and expression.kind is SubqueryKind.ANY:
            return self.quantified(expression, is_condition=True)
        if isinstance(expression, Call) and expression.name in _CHAINED and facts(expression).traits & SUBQUERY:
            return "(" + f" {expression.name.upper()} ".join(map(self.condition, chain(expression))) + ")"
        return self.print(expression)

    def list(self, expressions: Iterable[Expression]) -> str:
        return ", ".join(self.print(expression) for expression in expressions)

    def literal(self, value: Value, type_: Type) -> str:
        return literal(value, type_)

    def parameter(self, parameter: Parameter) -> str:
        value = self.environment.parameters[parameter.index]
        if parameter.type.kind is Kind.ARRAY:
            return self.literal(value, parameter.type)
        number = self.used_parameters.get(parameter.index)
        if number is None:
            self.values.append(parameter_value(value, parameter.type))
            number = self.used_parameters[parameter.index] = len(self.values)
        if parameter.type.kind is Kind.NULL:
            return f"${number}"
        return f"CAST(${number} AS {parameter_type_name(value, parameter.type)})"

    is_constant = staticmethod(is_constant)

    @staticmethod
    def is_volatile(expression: Expression) -> bool:
        """Whether it may have another value each time it is evaluated."""
        return bool(facts(expression).traits & VOLATILE)

    # ---- functions

    def call(self, call: Call) -> str:
        if call.name in _CHAINED:
            return "(" + f" {call.name.upper()} ".join(self.print(term) for term in chain(call)) + ")"
        if (
            call.operation is Operation.MULTIPLY
            and native_product(call, self.definitions, self.environment.parameters) is not None
        ):
            return f"({self.print(call.arguments[0])} * {self.print(call.arguments[1])})"
        if _is_floats(call):
            return self.float_arithmetic(call)
        if call.operation in _COMPARING and any(
            _is_compared_by_key(call.operation, side.type) for side in call.arguments
        ):
            return self.compare_keys(call.operation.upper(), *call.arguments)
        if call.operation in _MEMBERSHIP and (text := self.membership(call)) is not None:
            return text
        if call.operation is Operation.IN and call.arguments[1:] and call.arguments[0].type.for_equality.has_key:
            return self.among_keys(call)
        if call.operation in SHARING and (text := self.array_overlap(call)) is not None:
            return text
        if call.operation not in _MEMBERSHIP and (text := self.for_each_item(call)) is not None:
            return text
        arguments = self.arguments(call)
        return self.rounded(call, self.environment.functions.call(overload_of(call), arguments, self.long_lists(call)))

    def rounded(self, value: Expression, text: str) -> str:
        """Gives round(x, 2) and its sums that scale, and as many digits before the point as other numerics have."""
        digits = rounded_digits(value, self.definitions)
        return (
            text
            if digits is None
            else (f"CAST({text} AS DECIMAL({DECIMAL_DIGITS_MAX - FREE_SCALE + digits},{digits}))")
        )

    def long_lists(self, call: Call) -> dict[int, Items]:
        """The arguments that are long constant arrays, by position."""
        lists: dict[int, Items] = {}
        for position, argument in enumerate(call.arguments):
            if argument.type.element is not None and (items := self.many_items(argument)) is not None:
                lists[position] = items
        return lists

    def united(self, parts: Sequence[Expression], texts: Sequence[str] | None = None) -> Texts:
        """The texts of values that DuckDB converts to a common type. `texts`: theirs, if they are printed already."""
        texts = [self.print(part) for part in parts] if texts is None else texts
        return self.at_one_scale(parts, texts) if may_round([part.type for part in parts]) else list(texts)

    def at_one_scale(self, parts: Sequence[Expression], texts: Sequence[str]) -> Texts:
        scale = common_scale(parts, self.definitions, self.environment.parameters)
        return [self.rescaled(part, text, scale) for part, text in zip(parts, texts, strict=True)]

    def rescaled(self, value: Expression, text: str, scale: int) -> str:
        return rescaled(text, scale, scale_of(value, self.definitions, self.environment.parameters), value.type)

    def arguments(self, call: Call) -> Texts:
        """The texts of a call's arguments. Numerics that it compares or mixes, in arrays too, get one scale."""
        if call.overload.unites_arguments or call.operation is Operation.IN:
            return self.united(call.arguments)
        texts = [
            self.literal(self.environment.parameters[part.index], part.type)
            if call.overload.searches_text and isinstance(part, Parameter)  # only a known pattern can go to RE2
            else self.print(part)
            for part in call.arguments
        ]
        numerics = {at: part for at, part in enumerate(call.arguments) if part.type.innermost.kind is Kind.DECIMAL}
        if call.overload.duckdb and any(part.type.element for part in numerics.values()) and not shows_digits(call):
            for at, text in zip(
                numerics, self.united([*numerics.values()], [texts[at] for at in numerics]), strict=True
            ):
                texts[at] = text
        return texts

    def key_beside(self, sql: str, value: Expression, other: Expression) -> str:
        """The key by which a value, or an element of an array, is looked up for `other` or for one of its elements."""
        type_ = value.type.element or value.type
        if may_round([value.type, other.type]):
            known = self.definitions, self.environment.parameters
            return rescaled(sql, common_scale([value, other], *known), scale_of(value, *known))
        return self.environment.functions.sort_key(sql, type_.for_equality)

    def membership(self, call: Call) -> str | None:
        """Membership in a long constant array, or in one from a subquery; None for any other array."""
        value, items = call.arguments
        if items.type.element is None or value.type.kind is not items.type.element.kind:
            return None
        keys = self.many_keys(items, value) or self.collected_keys(items, value)
        if keys is None:
            return None
        return f"({self.key_beside(self.print(value), value, items)} {_MEMBERSHIP[call.operation]} ({keys}))"

    def for_each_item(self, call: Call) -> str | None:
        """`x LIKE ANY (array)` and its kin as one test for each element of a short constant array; else None."""
        operator = call.overload.any_of or call.overload.all_of
        if not operator or facts(call).traits & (VOLATILE | SUBQUERY):
            return None
        value, items = call.arguments
        element, values = items.type.element, self.constant_items(items)
        if element is None or element.element is not None or not values or len(values) >= MANY_ITEMS:
            return None
        if call.overload.is_strict and None in values:  # ?| and ?& pass over NULL
            return None
        tests = [self.print(Call(BOOL, operator, (value, Literal(element, item)))) for item in values]
        return f"({(' OR ' if call.overload.any_of else ' AND ').join(tests)})"

    def array_overlap(self, call: Call) -> str | None:
        """Overlap with a long constant array, or containment in it; None for any other array."""
        value, items = call.arguments
        if call.operation is Operation.CONTAINS or (call.operation is Operation.OVERLAPS and self.is_constant(value)):
            value, items = items, value
        element = value.type.element
        if (
            element is None
            or items.type.element is None
            or element.kind is not items.type.element.kind
            or (element.is_padded or self.is_constant(value))
            or (keys := self.many_keys(items, value)) is None
        ):
            return None
        is_member = f"{self.key_beside('x', value, items)} IN ({keys})"
        text = self.print(value)
        test = (
            f"EXISTS (SELECT 1 FROM unnest({text}) u(x) WHERE {is_member})"
            if call.operation is Operation.OVERLAPS
            else (f"NOT EXISTS (SELECT 1 FROM unnest({text}) u(x) WHERE ({is_member}) IS NOT TRUE)")
        )
        return f"(CASE WHEN {text} IS NOT NULL THEN {test} END)"

    def many_keys(self, items: Expression, value: Expression) -> str | None:
        """A SELECT of the keys of a long constant array's elements, for `value`; None for any other array."""
        element = items.type.element
        if (
            element is None
            or element.kind not in _LOOKED_UP
            or element.is_padded
            or (values := self.many_items(items)) is None
        ):
            return None
        item = self.key_beside("x", items, value)
        return f"SELECT {item} FROM ({self.select_items(element, values)}) t(x)"

    def collected_keys(self, items: Expression, value: Expression) -> str | None:
        """many_keys() for an array that a subquery gives for all rows. NULL in its place has the effect of {NULL}."""
        element, about = items.type.element, facts(items)
        if element is None or element.kind not in _LOOKED_UP or element.is_padded:
            return None
        if about.columns or about.traits & (SUBQUERY | VOLATILE) != SUBQUERY:
            return None
        item = self.key_beside("x", items, value)
        return f"SELECT {item} FROM (SELECT unnest(coalesce({self.print(items)}, [NULL]))) t(x)"

    def many_items(self, items: Expression) -> Items | None:
        """The elements of a long constant array; else None."""
        values = self.constant_items(items)
        return None if values is None or len(values) < MANY_ITEMS else values

    def constant_items(self, items: Expression) -> Items | None:
        if not self.is_constant(items):
            return None
        try:
            return cast(Items | None, self.environment.evaluate(items))
        except QueryError:  # raises when it is reached
            return None

    def float_arithmetic(self, call: Call) -> str:
        """Sums, differences and products of several floats, checked once at the end, since an intermediate infinity
        leaves the result non-finite. The Python definitions then decide whether that is an error."""
        operands: list[str] = []
        steps: list[str] = []  # operand numbers and operators, in postfix order
        tests: list[str] = []

        def operand(expression: Expression) -> str:
            if isinstance(expression, Call) and _is_float_arithmetic(expression):
                return along(expression, step, _is_float_arithmetic)
            operands.append(self.print(expression))
            steps.append(str(len(operands) - 1))
            return f"\0{len(operands) - 1}\0"

        def step(part: Call, first: str | None) -> str:
            left = operand(part.arguments[0]) if first is None else first
            right = operand(part.arguments[1])
            steps.append(part.name)
            if part.operation is Operation.MULTIPLY:  # underflow is an error, too
                tests.append(f"({left} * {right} <> 0 OR {left} = 0 OR {right} = 0)")
            return f"({left} {part.name} {right})"

        value = operand(call)

        def body(names: Sequence[str]) -> str:
            text, test = (
                re.sub("\0(\\d+)\0", lambda mark: names[int(mark[1])], part)
                for part in (value, " AND ".join([f"isfinite({value})", *tests]))
            )
            defined = self.environment.functions.float_arithmetic(" ".join(steps), names)
            return f"CASE WHEN ({test}) IS NOT FALSE THEN {text} ELSE {defined} END"

        return once(operands, body)

    def sort_key(self, expression: Expression) -> str:
        """Returns the text of the key by which DuckDB orders the expression."""
        sql, type_ = self.print(expression), expression.type
        if type_.innermost.is_padded and not type_.has_key:  # a blank would come after a tab
            return without_blanks(sql, type_)
        return self.environment.functions.sort_key(sql, type_)

    def equality_key(self, expression: Expression) -> str:
        """Returns the text of the key by which DuckDB groups the expression."""
        return self.environment.functions.sort_key(self.print(expression), expression.type.for_equality)

    def among_keys(self, call: Call) -> str:
        """IN of a type that has keys. Left to itself, DuckDB would make the key of the value once for each item."""
        value, *keys = map(self.equality_key, call.arguments)

        def among(names: Sequence[str]) -> str:
            return f"({names[0]} IN ({', '.join(keys)}))"

        has_subquery = any(isinstance(part, Subquery) for part in walk(call.arguments[1:]))  # no lambda may have one
        return among([value]) if has_subquery else once([value], among)

    def compare_keys(self, symbol: str, left: Expression, right: Expression) -> str:
        """Documents and the types that have keys are compared by bytes, by which DuckDB can also join them."""
        return f"({self.sort_key(left)} {symbol} {self.sort_key(right)})"

    # ---- subqueries

    def subquery(self, subquery: Subquery) -> str:
        if subquery.kind is SubqueryKind.ROWS:
            return f"ARRAY({self.select_row(subquery.plan, subquery.outputs)})"
        ids = [column.id for column in subquery.outputs]
        match subquery.kind:
            case SubqueryKind.SCALAR:
                return f"({self.select(subquery.plan, [(ids[0], f'c{ids[0]}')])})"
            case SubqueryKind.EXISTS:
                return f"EXISTS ({self.select(subquery.plan, [])})"
            case SubqueryKind.ARRAY:
                return f"ARRAY({self.select(subquery.plan, [(ids[0], f'c{ids[0]}')])})"
        return self.quantified(subquery)

    def quantified(self, subquery: Subquery, *, is_condition: bool = False) -> str:
        """ANY and ALL: DuckDB's own where it compares as the plan does; else an aggregate over the comparisons."""
        outputs = [(column.id, f"c{column.id}") for column in subquery.outputs]
        name, is_any = subquery.operator, subquery.kind is SubqueryKind.ANY
        pairs = list(zip(subquery.left, subquery.outputs, strict=True))
        equality = name if is_any else registry.overloads(name)[0].negator  # x <> ALL (...) is NOT x = ANY (...)
        operands = [self._plain_operands(name, *pair) for pair in pairs]
        if None not in operands and (len(pairs) == 1 or equality == "="):
            left, right = map(", ".join, zip(*operands, strict=True))
            if len(pairs) > 1:
                test = self._row_among(subquery, left, right, is_condition=is_condition)
                return test if is_any else f"(NOT {test})"
            plan = f"SELECT {right} FROM ({self.select(subquery.plan, outputs)})"
            if equality == "=":
                return f"({left} {'IN' if is_any else 'NOT IN'} ({plan}))"
            return f"({left} {name} {'ANY' if is_any else 'ALL'} ({plan}))"
        test = self.compare_rows(name, pairs)
        decisive, other = ("TRUE", "FALSE") if is_any else ("FALSE", "TRUE")
        decided = "bool_or(x)" if is_any else "NOT bool_and(x)"
        return (
            f"(SELECT CASE WHEN {decided} THEN {decisive} WHEN count(*) > count(x) THEN NULL ELSE {other} END "
            f"FROM (SELECT {test} AS x FROM ({self.select(subquery.plan, outputs)})))"
        )

    def _row_among(self, subquery: Subquery, left: str, right: str, *, is_condition: bool) -> str:
        """The text of (a, b) IN (subquery). One NULL in the subquery makes DuckDB compare all pairs of rows. So rows
        with NULLs, which can only make the answer unknown, are left out or tested apart."""
        outputs = {column.id: f"c{column.id}" for column in subquery.outputs}
        has_null = " OR ".join(f"{name} IS NULL" for name in outputs.values())

        def among(select: str, where: str) -> str:
            rows = self.select(subquery.plan, [*outputs.items()])
            return f"(({left}) IN ({select} {right} FROM ({rows}) WHERE {where}))"

        if not is_condition and not _may_run_twice(subquery):
            return among("SELECT", "TRUE")
        found = among("SELECT", f"NOT ({has_null})")
        return found if is_condition else f"({found} OR {among('SELECT DISTINCT', has_null)})"

    def _plain_operands(self, name: str, left: Expression, right: Expression) -> tuple[str, str] | None:
        """The values or their keys, if DuckDB's operator of that name compares them rightly."""
        if name in _COMPARING and (
            _is_compared_by_key(name, left.type) or (left.type.is_padded and right.type.is_padded)
        ):
            return self.sort_key(left), self.sort_key(right)
        test = self.environment.functions.call(registry.resolve(name, (left.type, right.type)), ["l", "r"])
        if test.strip("()") != f"l {name} r":
            return None
        one, other = self.united((left, right))
        return one, other

    def compare(self, name: str, left: Expression, right: Expression) -> str:
        if name in _COMPARING and _is_compared_by_key(name, left.type):
            return self.compare_keys(name, left, right)
        return self.environment.functions.call(
            registry.resolve(name, (left.type, right.type)), [self.print(left), self.print(right)]
        )

    def compare_rows(self, name: str, pairs: Sequence[tuple[Expression, Expression]]) -> str:
        """Rows are equal when all values are; one is less by the first value that is not equal."""
        if name in ("=", "<>"):
            joined = " AND " if name == "=" else " OR "
            return "(" + joined.join(self.compare(name, left, right) for left, right in pairs) + ")"
        *others, last = pairs
        branches = []
        for left, right in others:
            equal = self.compare("=", left, right)
            branches.append(
                f"WHEN {equal} IS NULL THEN NULL WHEN NOT {equal} THEN {self.compare(name[0], left, right)}"
            )
        test = self.compare(name, *last)
        return f"(CASE {' '.join(branches)} ELSE {test} END)" if branches else test

    # ---- order, aggregates, windows

    def order(self, keys: Sequence[SortKey]) -> str:
        return ", ".join(
            f"{self.sort_key(key.expression)} {'DESC' if key.is_descending else 'ASC'} "
            f"NULLS {'FIRST' if key.nulls_first else 'LAST'}"
            for key in keys
        )

    def folded(self, value: Expression, volatile: Texts) -> str:
        """Returns the text of an item of Aggregate or Window. For `volatile` see aggregate()."""
        gives_scale = isinstance(value, ScaleOf)
        value = value.value if isinstance(value, ScaleOf) else value
        if isinstance(value, WindowCall):
            return self.aggregate(value.call, volatile, self.over(value), value.ignore_nulls, gives_scale)
        assert isinstance(value, AggregateCall)
        return self.aggregate(value, volatile, "", False, gives_scale)

    def aggregate(self, call: AggregateCall, volatile: Texts, over: str, ignore_nulls: bool, gives_scale: bool) -> str:
        """Returns the text of an aggregate. Volatile arguments are appended to `volatile`, and the caller adds them to
        the input, since DuckDB's SQL for a function may name an argument several times. `over` is the text of OVER
        (...), where there is one."""
        if call.operation is Operation.ROUTINE:
            raise FeatureNotSupported("an aggregate of CREATE AGGREGATE in a query that needs the vector executor")

        def once(expression: Expression) -> str:
            if not self.is_volatile(expression) or (call.is_distinct and call.order_by):  # both need the same text
                return self.print(expression)
            name = self.new_name()
            volatile.append(f"{self.print(expression)} AS {name}")
            return name

        tail = [f"FILTER (WHERE {once(call.condition)})"] if call.condition is not None else []
        arguments = [once(argument) for argument in call.arguments]
        if call.operation is Operation.NEIGHBOUR and len(arguments) == 3 and call.type.innermost.kind is Kind.DECIMAL:
            # DuckDB would give the default the digits of the value.
            arguments[::2] = self.at_one_scale(call.arguments[::2], arguments[::2])
        if call.operation is Operation.NTILE and not self.is_constant(
            call.arguments[0]
        ):  # DuckDB takes each row's, not the first's
            raise FeatureNotSupported("ntile() of a number that depends on the row")
        if call.operation in (Operation.MINIMUM, Operation.MAXIMUM) and call.arguments[0].type.has_key:
            key = self.environment.functions.sort_key(arguments[0], call.arguments[0].type)
            return " ".join([f"arg_{call.name}({arguments[0]}, {key})", *tail, over])
        if call.is_distinct and any(has_sort_key(argument.type.for_equality) for argument in call.arguments):
            if call.operation is not Operation.COUNT:
                raise FeatureNotSupported(f"{call.name}(DISTINCT ...) of type {call.arguments[0].type}")
            arguments = [self.equality_key(argument) for argument in call.arguments]
        ordered_types = [key.expression.type for key in call.order_by]
        if call.is_distinct and any(type_.has_key or type_.innermost.is_padded for type_ in ordered_types):
            return self._distinct_in_order(call, arguments, " ".join(tail))
        keys = call.order_by
        if call.operation is Operation.INTERPOLATED_PERCENTILE:  # DuckDB sorts a list faster by its own values
            keys = tuple(
                [
                    SortKey(value, key.is_descending, key.nulls_first)
                    for key, value in zip(keys, call.arguments[1:], strict=True)
                ]
            )
        return self.rounded(
            call,
            self.environment.functions.aggregate(
                scale_variant(overload_of(call)) if gives_scale else overload_of(call),
                arguments,
                is_distinct=call.is_distinct,
                order_by=f"ORDER BY {self.order(keys)}" if keys else "",
                tail=" ".join([*tail, over] if over else tail),
                ignore_nulls=ignore_nulls,
            ),
        )

    def _distinct_in_order(self, call: AggregateCall, arguments: Texts, tail: str) -> str:
        """Returns the text of array_agg(DISTINCT ... ORDER BY ...). With DISTINCT, DuckDB sorts only by the values
        themselves, so the array is sorted afterwards."""
        if call.operation is not Operation.ARRAY_AGGREGATE:
            raise FeatureNotSupported(f"{call.name}(DISTINCT ... ORDER BY ...) of type {call.arguments[0].type}")
        functions, key = self.environment.functions, call.order_by[0]
        items = functions.aggregate(overload_of(call), arguments, is_distinct=True, tail=tail)
        flags = [str(flag).upper() for flag in (key.is_descending, key.nulls_first)]
        return functions.call(registry.resolve("sorted by rank", (call.type, BOOL, BOOL)), [items, *flags])

    def over(self, call: WindowCall) -> str:
        parts = []
        if call.partition_by:
            parts.append(f"PARTITION BY {', '.join(map(self.equality_key, call.partition_by))}")
        if call.order_by:
            parts.append(f"ORDER BY {self.order(call.order_by)}")
        if call.frame is not None:
            parts.append(self.frame(call.frame, call.order_by))
        return f"OVER ({' '.join(parts)})"

    def frame(self, frame: Frame, keys: Sequence[SortKey]) -> str:
        start = self._bound(frame.start, frame.start_offset, keys)
        stop = self._bound(frame.stop, frame.stop_offset, keys)
        exclude = f" EXCLUDE {frame.exclude.upper()}" if frame.exclude else ""
        return f"{frame.unit.upper()} BETWEEN {start} AND {stop}{exclude}"

    def _bound(self, kind: BoundKind, offset: Expression | None, keys: Sequence[SortKey]) -> str:
        if offset is None:
            return kind.upper()
        if self.is_constant(offset):
            value = require_offset(self.environment.evaluate(offset))
            if value == float("inf"):
                raise FeatureNotSupported("an infinite offset of a frame is for the row executor")
        if (
            offset.type.kind is Kind.INTERVAL
            and keys[0].expression.type.kind is Kind.TIMESTAMPTZ
            and not self.environment.functions.is_in_utc()
        ):
            offset = _elapsed(
                keys[0].expression, offset, is_back=(kind is BoundKind.PRECEDING) != keys[0].is_descending
            )
        return f"{self.print(offset)} {kind.upper()}"


def _elapsed(moment: Expression, offset: Expression, *, is_back: bool) -> Expression:
    """The time that an interval spans from this moment in the session's zone, where a day may have 23 or 25 hours.
    DuckDB itself counts days and months in UTC."""
    other = Call(moment.type, "-" if is_back else "+", (moment, offset))
    return Call(offset.type, "-", (moment, other) if is_back else (other, moment))


def _may_run_twice(subquery: Subquery) -> bool:
    """Whether a second run gives the same rows, at no more than the cost of the first. A data frame may be a stream,
    and nested tests of rows would double at each level."""
    if facts(subquery).traits & VOLATILE or facts(subquery.plan).columns:
        return False
    return not any(
        isinstance(part, VirtualTable)
        or (isinstance(part, Limit) and not part.is_barrier)
        or (isinstance(part, Subquery) and len(part.left) > 1)
        for part in walk(subquery.plan)
    )


def has_sort_key(type_: Type) -> bool:
    return type_.has_key or has_any_blanks(type_) or order_bytes(type_) is not None


def _is_compared_by_key(operator: str, type_: Type) -> bool:
    return has_sort_key(type_ if operator in ("<", "<=", ">", ">=") else type_.for_equality)


def _is_floats(call: Call) -> bool:
    """Whether it is float arithmetic on more than two operands."""
    return _is_float_arithmetic(call) and any(map(_is_float_arithmetic, call.arguments))


def _is_printed_whole(call: Call) -> bool:
    return call.name in _CHAINED or _is_floats(call)


def _is_float_arithmetic(expression: Expression) -> bool:
    """A sum or difference of doubles, or a product whose factors are not calls."""
    if not isinstance(expression, Call) or expression.type != DOUBLE or expression.operation not in _SUMS_AND_PRODUCTS:
        return False
    arguments = expression.arguments
    return all(argument.type == DOUBLE for argument in arguments) and (
        expression.operation is not Operation.MULTIPLY or not any(isinstance(argument, Call) for argument in arguments)
    )


def _steps(field: Field) -> Expression:
    """The field as a chain of jsonb operators."""
    value = field.document if field.document.type == JSON else Cast(JSON, field.document)
    for name in field.path:
        value = Call(JSON, "->", (value, Literal(TEXT, name)))
    untyped = Cast(ANY, value)
    return untyped if field.type == ANY else Cast(field.type, untyped)


def conjuncts_of(condition: Expression) -> list[Expression]:
    """The terms of a condition that all must be true."""
    return chain(condition) if isinstance(condition, Call) and condition.name == "and" else [condition]
