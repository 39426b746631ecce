"""Compiles expressions of a plan to functions of a row, for the row executor, constraints and indexes.

    c2 > 5 AND lower(c3) = 'a'   ->   row -> True, False or None

An expression becomes a tree of objects (_ext/rows/row_expressions) once; only these run for each row. Compiling does
all work that does not depend on the row: it chooses functions, looks up positions and computes constant
sub-expressions. Expressions over parameters alone are computed once per run. A constant that raises (1/0) raises only
when it is reached, so a CASE protects its branches.

NULL is None. Strict functions return it if an argument is NULL; "and", "or", "in" and comparisons with subqueries use
three-valued logic. CASE, COALESCE, "and" and "or" evaluate their arguments from left to right, and only as needed.
"""

from __future__ import annotations

import operator
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from functools import partial
from typing import Any

from phantomdb.core._ext.support import require_thread
from phantomdb.query._ext.rows import DecodedMembers, DecodedValue, UndecodedPart, UuidBytes
from phantomdb.query._ext.values import (
    Arithmetic,
    BetweenTest,
    CaseValue,
    Coalesce,
    ColumnValue,
    Comparison,
    Connective,
    Constant,
    DistinctTest,
    EvaluationContext,
    FunctionValue,
    Membership,
    Negation,
    NullTest,
    NumberComparison,
    NumericCall,
    NumericComparison,
    NumericKernel,
    NumericSource,
    ParameterResult,
    ParameterValue,
    RowExpression,
    RowFunction,
    SetMembership,
    Staged,
    StagedCall,
    Strict,
    SubqueryValue,
    float_key,
    number_comparison,
    unboxed,
)
from phantomdb.query.context import running
from phantomdb.query.errors import CardinalityViolation, FeatureNotSupported, QueryError, StatementTooComplex
from phantomdb.query.functions import registry
from phantomdb.query.functions.properties import ARITHMETIC, COMPARISONS, Operation, Source
from phantomdb.query.functions.registry import Volatility
from phantomdb.query.plans.facts import DATETIME_KINDS, is_dynamic_comparison, is_immutable_cast, may_warn
from phantomdb.query.plans.plan import (
    TRUE,
    Call,
    Case,
    Cast,
    Column,
    Expression,
    Field,
    Literal,
    Parameter,
    Subquery,
    SubqueryKind,
)
from phantomdb.query.plans.rewrite import chain, columns_of
from phantomdb.query.values import BIGINT, INT, Kind, Type, Value, coercion
from phantomdb.query.values.ordering import is_plain, sort_key

MAX_NESTING = 200  # levels of an expression; a level takes three Python frames while it is compiled
MAX_CHAIN = 10_000  # operators in a chain; each uses some of the C stack while it runs
FEW_ITEMS = 4  # parameters after IN are compared one by one; for more, each run makes a set

_PARTS = (Operation.FIELD, Operation.FIELD_AS_TEXT, Operation.PATH)

Row = Sequence[Value]
Evaluator = Callable[[Row], Any]


def compile_expression(
    expression: Expression,
    columns: Mapping[int, int],
    context: EvaluationContext,
    *,
    has_runs: bool = False,
    only_reads: bool = False,
    has_effects: bool = False,
    undecoded: Container[int] = (),
) -> RowExpression:
    """A function that computes `expression` for a row. `columns`: the position of each column in the row, by id.
    `has_runs`: `context.end_run()` follows each statement, so now() and what follows from it can be kept till then.
    `only_reads`: nothing in such a run changes a row or a setting, so the results of STABLE functions can be kept too.
    `has_effects`: it may change a setting, so even a STABLE function without arguments is called for each row.
    `undecoded`: the positions at which a row may hold the bytes of a value (_ext/rows/undecoded.pyx).

    Errors: StatementTooComplex beyond MAX_NESTING levels; FeatureNotSupported for a subquery without a hook. The
    function raises what the expression's functions raise, and CardinalityViolation for a scalar subquery of many rows.
    """
    try:
        return _Compiler(columns, context, has_runs, only_reads, has_effects, undecoded).compile(expression, 0)
    except RecursionError:  # the caller was deeply nested already
        raise StatementTooComplex from None


def as_stored(expression: RowExpression) -> RowExpression:
    """The same for a reader that takes the value undecoded, or a Numeric for a Decimal."""
    if isinstance(expression, CaseValue | Coalesce):
        return expression.with_values(as_stored)
    return unboxed(expression.source if isinstance(expression, DecodedValue) else expression)


def _applied(function: Callable[..., object], arguments: Sequence[RowExpression], is_strict: bool) -> RowExpression:
    """A call, through which numerics pass without becoming Decimals."""
    if isinstance(function, NumericKernel):
        return NumericCall(function, *map(as_stored, arguments))
    if isinstance(function, NumericSource):
        return NumericCall(function.kernel, FunctionValue(function.function, arguments, is_strict))
    return FunctionValue(function, arguments, is_strict)


def _part(call: Call, document: RowExpression, step: RowExpression) -> RowExpression:
    """->, ->>, #> or #>> of jsonb that may still be bytes. Only that part is decoded, and only if no step follows."""
    from phantomdb.query._ext.values.kernels import text_of

    name = "#>" if call.operation is Operation.PATH else "->"
    function = registry.resolve(name, [argument.type for argument in call.arguments]).overload.python
    part = DecodedValue(UndecodedPart(document, step, function))
    return part if call.type.kind is Kind.JSON else FunctionValue(text_of, [part], True)


def _folded(expression: RowExpression) -> RowExpression:
    """The constant value of `expression`, which depends on nothing; if it raises, `expression` itself."""
    try:
        return Constant(expression(()))
    except (QueryError, MemoryError):
        return expression


def _set_of(*items: object) -> frozenset[object]:
    return frozenset(items)


def _is_constant(expression: RowExpression) -> bool:
    return isinstance(expression, Constant)


def _has_lasting_effect(overload: registry.Overload) -> bool:
    """Whether an inline run must not make such a call. That of a routine asks for itself, step by step."""
    is_undone = overload.is_traceless or overload.is_undoable or overload.operation is Operation.ROUTINE
    return overload.volatility is Volatility.VOLATILE and not is_undone


def _in_thread(function: Callable[..., object], *arguments: object) -> object:
    require_thread()
    return function(*arguments)


def _is_fixed(expression: RowExpression) -> bool:
    return isinstance(expression, (Constant, ParameterValue, ParameterResult))


_COMPARISONS: dict[str, Callable[[Any, Any], bool]] = {
    "=": operator.eq,
    "<>": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}
_EQUALITIES = ("=", "<>")


def comparison(name: str, left: Type, right: Type) -> Callable[[Any, Any], Any]:
    """The function behind a comparison operator for values that are not NULL."""
    compare = _COMPARISONS[name]
    if not _are_alike(left, right):
        return registry.resolve(name, (left, right)).overload.python
    left = left.for_equality if name in _EQUALITIES else left
    if is_plain(left):
        return compare
    key = sort_key(left)
    if key is float_key:
        return number_comparison(name)
    return lambda first, second: compare(key(first), key(second))


def _are_alike(left: Type, right: Type) -> bool:
    return left is right or coercion.same_shape(coercion.without_parameters(left), coercion.without_parameters(right))


class _Compiler:
    def __init__(
        self,
        columns: Mapping[int, int],
        context: EvaluationContext,
        has_runs: bool,
        only_reads: bool,
        has_effects: bool,
        undecoded: Container[int],
    ) -> None:
        self.columns, self.context, self.has_runs, self.only_reads = columns, context, has_runs, only_reads
        self.has_effects, self.undecoded = has_effects, undecoded

    def compile(self, expression: Expression, depth: int) -> RowExpression:
        if depth > MAX_NESTING:
            raise StatementTooComplex(f"an expression is nested more than {MAX_NESTING} levels deep")
        if type(expression) is Column:
            column = ColumnValue(position := self.columns[expression.id])
            return DecodedValue(column) if position in self.undecoded else column
        if type(expression) is Literal:
            return Constant(expression.value)
        if type(expression) is Parameter:
            return ParameterValue(self.context, expression.index)
        if (type(expression) is Call or type(expression) is Subquery) and is_dynamic_comparison(expression):
            from phantomdb.query.plans.dynamic_comparisons import rewrite

            expression = rewrite(expression)
        if type(expression) is Call:
            special = _SPECIAL.get(expression.operation)
            return special(self, expression, depth + 1) if special else self.calls(expression, depth + 1)
        if type(expression) is Cast:
            return self.cast(expression, depth + 1)
        if type(expression) is Case:
            return self.case(expression, depth + 1)
        if type(expression) is Field:
            from phantomdb.query.values.field_values import field_reader

            read = field_reader(expression.path, expression.type, expression.reading)
            return FunctionValue(read, [self.compile(expression.document, depth + 1)], True)
        if type(expression) is Subquery:
            return self.subquery(expression, depth + 1)
        raise FeatureNotSupported(f"{type(expression).__name__} cannot be evaluated for a row")

    def all(self, expressions: Iterable[Expression], depth: int) -> list[RowExpression]:
        return [self.compile(expression, depth) for expression in expressions]

    # ---- functions

    def calls(self, call: Call, depth: int) -> RowExpression:
        """Compiles a chain like a + b + c + ..., where each call is the first argument of the next, as one level."""
        chain = [call]
        while (
            (arguments := chain[-1].arguments)
            and isinstance(first := arguments[0], Call)
            and (first.operation not in _SPECIAL)
            and not is_dynamic_comparison(first)
        ):
            chain.append(first)
        if len(chain) > MAX_CHAIN:
            raise StatementTooComplex(f"an expression has more than {MAX_CHAIN} operators in a row")
        last = chain.pop()
        compiled = self.call(last, self.all(last.arguments, depth))
        while chain:
            last = chain.pop()
            compiled = self.call(last, [compiled, *self.all(last.arguments[1:], depth)])
        return compiled

    def with_quotes(self, call: Call, depth: int) -> RowExpression:
        from phantomdb.query._ext.values.kernels import with_quotes

        inputs = {number: position for position, number in enumerate(columns_of(call))}
        compute = partial(with_quotes, compile_expression(call.arguments[0], inputs, self.context))
        return FunctionValue(compute, [ColumnValue(self.columns[number]) for number in inputs], False)

    def call(self, call: Call, arguments: list[RowExpression]) -> RowExpression:
        overload, result = call.overload, call.type
        if not overload.is_bound:
            overload = registry.resolve(call.name, [argument.type for argument in call.arguments]).overload
        if overload.members is not None:
            if overload.operation in _PARTS and not overload.is_variadic and isinstance(arguments[0], DecodedValue):
                return _part(call, arguments[0].source, arguments[1])
            arguments = [self.members(overload.members, *arguments), *arguments[1:]]
        python = partial(_in_thread, overload.python) if _has_lasting_effect(overload) else overload.python
        compiled = _applied(python, arguments, overload.is_strict)
        is_plain_number = result.kind is Kind.INT or (result.kind is Kind.FLOAT and result.bits == 64)
        if (
            overload.operation in ARITHMETIC
            and is_plain_number
            and ({part.type.kind for part in call.arguments} == {result.kind})
        ):
            left, right = arguments
            compiled = Arithmetic(overload.operation.value, overload.python, left, right, result.bits)
        elif isinstance(python, Staged) and not _is_fixed(arguments[0]) and all(map(_is_fixed, arguments[1:])):
            others = FunctionValue(python.read, arguments[1:], True)  # no plan keeps it: a pattern may take megabytes
            compiled = StagedCall(python, arguments[0], ParameterResult(self.context, others))
        elif overload.operation is Operation.TRANSACTION_TIME and not arguments:
            from phantomdb.query._ext.rows import TransactionTime

            compiled = TransactionTime(running, overload.python)
        elif self.has_runs and (for_runs := getattr(overload.python, "for_runs", None)) is not None:
            compiled = for_runs(arguments, self.context.kept)  # a Python function of the program
        if overload.volatility is Volatility.IMMUTABLE:
            return (self.once_per_run if may_warn(call) else self.computed_once)(compiled, arguments)
        is_stable_routine = call.operation is Operation.ROUTINE and call.arguments[1] != TRUE  # it may not write
        if is_stable_routine and self.only_reads and not all(map(_is_fixed, arguments)):
            from phantomdb.query.plans.repeated_calls import once_for_each

            varying = [position for position, argument in enumerate(arguments) if not _is_fixed(argument)]
            return once_for_each(overload.python, arguments, varying, self.context, is_strict=overload.is_strict)
        is_steady = overload.volatility is Volatility.STABLE and overload.depends_on in _STEADY
        is_steady = is_steady or (is_stable_routine and not self.has_effects)
        return self.once_per_run(compiled, arguments) if is_steady else compiled

    def members(
        self, names_of: Callable[..., Iterable[str] | None], document: RowExpression, *others: RowExpression
    ) -> RowExpression:
        """The first argument of a call that reads only some members of an object, so that no others are decoded."""
        if not isinstance(document, DecodedValue) or not all(map(_is_fixed, others)):
            return document

        def names(*values: object) -> tuple[str, ...] | None:
            return None if (found := names_of(*values)) is None else tuple(found)

        return DecodedMembers(document.source, self.computed_once(FunctionValue(names, others, True), others))

    def computed_once(self, expression: RowExpression, arguments: Sequence[RowExpression]) -> RowExpression:
        """`expression`, which is immutable, computed now if its arguments are constant, or once per run if they depend
        on parameters alone."""
        if all(map(_is_constant, arguments)):
            return _folded(expression)
        return ParameterResult(self.context, expression) if all(map(_is_fixed, arguments)) else expression

    def once_per_run(self, expression: RowExpression, arguments: Sequence[RowExpression]) -> RowExpression:
        """The same for one that also depends on the transaction's time, the session's zone or the catalog."""
        is_fixed = self.has_runs and all(map(_is_fixed, arguments))
        return ParameterResult(self.context, expression) if is_fixed else expression

    def compare(self, call: Call, depth: int) -> RowExpression:
        left, right = call.arguments
        arguments = self.all(call.arguments, depth)
        if any(isinstance(argument, Constant) and argument.constant is None for argument in arguments):
            return Constant(None)
        compiled: RowExpression
        is_same = _are_alike(left.type, right.type)
        if is_same and left.type.kind is Kind.UUID:
            keys = [self.computed_once(UuidBytes(as_stored(argument)), [argument]) for argument in arguments]
            compiled = Comparison(call.name, *keys)
        elif is_same and is_plain(left.type.for_equality if call.operation in _EQUALITIES else left.type):
            compiled = Comparison(call.name, *arguments)
        elif is_same and sort_key(left.type) is float_key and left.type.kind is Kind.DECIMAL:
            compiled = NumericComparison(call.name, *map(as_stored, arguments))
        elif is_same and sort_key(left.type) is float_key:
            compiled = NumberComparison(call.name, *arguments)
        elif is_same:
            type_ = left.type.for_equality if call.operation in _EQUALITIES else left.type
            compiled = Comparison(call.name, *[self.keyed(type_, argument) for argument in arguments])
        else:
            compiled = FunctionValue(comparison(call.name, left.type, right.type), arguments, True)
        return _folded(compiled) if all(map(_is_constant, arguments)) else compiled

    def keyed(self, type_: Type, argument: RowExpression) -> RowExpression:
        """The key of a value. That of a constant or a parameter is made once, not for each row."""
        return self.computed_once(FunctionValue(sort_key(type_), [argument], True), [argument])

    def cast(self, cast: Cast, depth: int) -> RowExpression:
        argument, source = self.compile(cast.argument, depth), cast.argument.type
        if cast.type is BIGINT and source is INT:  # as in each LIMIT
            return argument
        from phantomdb.query.values.casts import caster, keeps_values  # it loads the code of every type

        function = caster(cast.argument.type, cast.type, cast.is_explicit)
        if keeps_values(function):
            return argument
        compiled = _applied(function.function if isinstance(function, Strict) else function, [argument], True)
        if is_immutable_cast(cast.argument.type, cast.type):
            return self.computed_once(compiled, [argument])
        if self.only_reads and (cast.type.names_object or cast.argument.type.names_object):  # it searches the catalog
            from phantomdb.query.plans.repeated_calls import once_for_each

            return once_for_each(function, [argument], [0], self.context, is_strict=True)
        return self.once_per_run(compiled, [argument]) if cast.type.kind in DATETIME_KINDS else compiled

    # ---- expressions that evaluate only the arguments they need

    def case(self, case: Case, depth: int) -> RowExpression:
        return CaseValue(
            [(self.compile(condition, depth), self.compile(value, depth)) for condition, value in case.branches],
            self.compile(case.default, depth),
        )

    def coalesce(self, call: Call, depth: int) -> RowExpression:
        return Coalesce(self.all(call.arguments, depth))

    def choice(self, call: Call, depth: int) -> RowExpression:
        place, *values = self.all(call.arguments, depth)
        return RowFunction(lambda row: values[place(row)](row))

    def connective(self, call: Call, depth: int) -> RowExpression:
        """Compiles a chain of "and" or "or" as one level."""
        decisive = call.name == "or"
        arguments = self.all(chain(call), depth)
        first = arguments[0]
        return first if isinstance(first, Constant) and first.constant is decisive else Connective(arguments, decisive)

    def negation(self, call: Call, depth: int) -> RowExpression:
        return Negation(self.compile(call.arguments[0], depth))

    def null_test(self, call: Call, depth: int) -> RowExpression:
        return NullTest(as_stored(self.compile(call.arguments[0], depth)), call.operation is Operation.IS_NULL)

    def distinct(self, call: Call, depth: int) -> RowExpression:
        equal = comparison("=", *(argument.type for argument in call.arguments))
        left, right = self.all(call.arguments, depth)
        return DistinctTest(equal, left, right, call.operation is Operation.DISTINCT)

    def membership(self, call: Call, depth: int) -> RowExpression:
        first, *others = call.arguments
        argument, *items = self.all(call.arguments, depth)
        kinds = {
            other.type.kind
            for other, item in zip(others, items, strict=True)
            if not isinstance(item, Constant) or item.constant is not None
        }
        is_set = all(map(_is_fixed if len(items) > FEW_ITEMS else _is_constant, items))
        are_many_numbers = is_set and len(items) > FEW_ITEMS and sort_key(first.type) is float_key
        if (are_many_numbers and kinds <= {first.type.kind}) or (
            first.type.for_equality.has_key and all(coercion.same_shape(first.type, other.type) for other in others)
        ):
            argument, *items = [self.keyed(first.type, item) for item in (argument, *items)]
        elif not (kinds <= {first.type.kind} and is_plain(first.type.for_equality)):
            equals = [comparison("=", first.type, other.type) for other in others]
            return Membership(argument, list(zip(equals, items, strict=True)))
        if not is_set:
            return Membership(argument, [(operator.eq, item) for item in items])
        return SetMembership(argument, self.computed_once(FunctionValue(_set_of, items, False), items))

    def array_membership(self, call: Call, depth: int) -> RowExpression:
        """= ANY and <> ALL. The elements of an array that is the same for all rows are put into a set once."""
        value, items = call.arguments
        argument, array = self.all(call.arguments, depth)
        element, inner = items.type.element, items
        while isinstance(inner, Cast):
            inner = inner.argument
        if (
            not (_is_fixed(array) or isinstance(inner, Parameter | Literal))
            or element is None
            or value.type.kind is not element.kind
            or (element.kind is Kind.ARRAY)
        ):
            return self.call(call, [argument, array])
        from phantomdb.query.values.order_bytes import order_bytes

        element = element.for_equality
        key = (None if element.has_key else order_bytes(element)) or sort_key(element)
        if not is_plain(element):
            argument = FunctionValue(key, [argument], True)

        def keys(row: Row) -> frozenset[object] | None:
            elements = array(row)
            return None if elements is None else frozenset([None if item is None else key(item) for item in elements])

        members = (
            _folded(RowFunction(keys)) if _is_constant(array) else ParameterResult(self.context, RowFunction(keys))
        )
        compiled = SetMembership(argument, members)
        return compiled if call.operation is Operation.EQUAL_ANY else Negation(compiled)

    def between(self, call: Call, depth: int) -> RowExpression:
        argument, low, high = self.all(call.arguments, depth)
        types = [expression.type for expression in call.arguments]
        return BetweenTest(
            argument, low, high, comparison(">=", types[0], types[1]), comparison("<=", types[0], types[2])
        )

    # ---- subqueries

    def subquery(self, subquery: Subquery, depth: int) -> RowExpression:
        if self.context.subquery is None:
            raise FeatureNotSupported("a subquery is not allowed here")
        from phantomdb.query.plans.subquery_values import deciding_rows, derived, first_column

        rows = self.context.subquery(subquery, self.columns)
        match subquery.kind:
            case SubqueryKind.SCALAR | SubqueryKind.EXISTS:
                return SubqueryValue(rows, subquery.kind is SubqueryKind.EXISTS, CardinalityViolation)
            case SubqueryKind.ARRAY:
                return RowFunction(derived(first_column, rows, self.context))
            case SubqueryKind.ROWS:
                return RowFunction(lambda outer: list(rows(outer)))
        left = self.all(subquery.left, depth)
        compare = _row_comparison(subquery)
        decisive = subquery.kind is SubqueryKind.ANY
        if _can_hash(subquery):
            from phantomdb.query.plans.hashed_rows import membership

            is_among = RowFunction(membership([value.type for value in subquery.left], left, rows, self.context))
            return is_among if decisive else Negation(is_among)
        if _extreme_decides(subquery):
            rows = derived(deciding_rows(subquery), rows, self.context)

        def quantified(outer: Row) -> bool | None:
            left_values = [evaluate(outer) for evaluate in left]
            result: bool | None = not decisive
            for row in rows(outer):
                value = compare(left_values, row)
                if value is decisive:
                    return decisive
                if value is None:
                    result = None
            return result

        return RowFunction(quantified)


_SPECIAL: dict[Operation, Callable[[_Compiler, Call, int], RowExpression]] = {
    **dict.fromkeys(COMPARISONS, _Compiler.compare),
    Operation.AND: _Compiler.connective,
    Operation.OR: _Compiler.connective,
    Operation.NOT: _Compiler.negation,
    Operation.IS_NULL: _Compiler.null_test,
    Operation.IS_NOT_NULL: _Compiler.null_test,
    Operation.DISTINCT: _Compiler.distinct,
    Operation.NOT_DISTINCT: _Compiler.distinct,
    **dict.fromkeys((Operation.EQUAL_ANY, Operation.NOT_EQUAL_ALL), _Compiler.array_membership),
    Operation.IN: _Compiler.membership,
    Operation.BETWEEN: _Compiler.between,
    Operation.COALESCE: _Compiler.coalesce,
    Operation.CHOICE: _Compiler.choice,
    Operation.WITH_QUOTES: _Compiler.with_quotes,
}


_STEADY = (Source.CLOCK, Source.TIME_ZONE, Source.LANGUAGE, Source.CATALOG)  # the same throughout a run


def _can_hash(subquery: Subquery) -> bool:
    """Whether the subquery is IN or NOT IN, of values of the same types."""
    pairs = zip(subquery.left, subquery.outputs, strict=True)
    is_membership = subquery.operator == ("=" if subquery.kind is SubqueryKind.ANY else "<>")
    return is_membership and all(_are_alike(one.type, other.type) for one, other in pairs)


def _extreme_decides(subquery: Subquery) -> bool:
    """Whether one value is compared by order with values of its type."""
    is_by_order = subquery.operator in ("<", "<=", ">", ">=")
    return is_by_order and len(subquery.left) == 1 and _are_alike(subquery.left[0].type, subquery.outputs[0].type)


def _row_comparison(subquery: Subquery) -> Callable[[Row, Row], bool | None]:
    """(left, right) -> the result of the subquery's operator. Rows of several values compare as in SQL: "=" by each
    value, "<" by the first that differs."""
    pairs = [(left.type, right.type) for left, right in zip(subquery.left, subquery.outputs, strict=True)]
    name = subquery.operator
    if len(pairs) == 1:
        compare = comparison(name, *pairs[0])

        def single(left: Row, right: Row) -> bool | None:
            return None if left[0] is None or right[0] is None else bool(compare(left[0], right[0]))

        return single
    equals = [comparison("=", *types) for types in pairs]
    if name in ("=", "<>"):
        is_wanted = name == "="

        def equality(left: Row, right: Row) -> bool | None:
            result: bool | None = is_wanted
            for equal, first, second in zip(equals, left, right, strict=True):
                if first is None or second is None:
                    result = None
                elif not equal(first, second):
                    return not is_wanted
            return result

        return equality
    before = [comparison(name[0], *types) for types in pairs]

    def order(left: Row, right: Row) -> bool | None:
        for equal, precedes, first, second in zip(equals, before, left, right, strict=True):
            if first is None or second is None:
                return None
            if not equal(first, second):
                return bool(precedes(first, second))
        return len(name) == 2

    return order
