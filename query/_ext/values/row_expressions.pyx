"""Expressions over a row as trees of small objects: `expression(row)`; other extensions call `expression.value(row)`.

    a > 5 AND f(b) IS NULL   ->   Connective( Comparison(">", ColumnValue(0), Constant(5)),
                                              NullTest(FunctionValue(f, ColumnValue(1))) )

rows/evaluate.py builds the trees and knows SQL's rules; this module does the work for each row, without any lookups.
NULL is None. AND, OR and the tests use three-valued logic, and evaluate only what they must, from left to right.
"""
cimport cython
from cpython.list cimport PyList_GET_ITEM, PyList_GET_SIZE
from cpython.long cimport PyLong_AsLongLongAndOverflow
from cpython.object cimport (PyObject, Py_EQ, Py_GE, Py_GT, Py_LE, Py_LT, Py_NE, PyObject_RichCompare,
                             PyObject_RichCompareBool)
from cpython.ref cimport Py_INCREF
from cpython.tuple cimport PyTuple_GET_ITEM, PyTuple_GET_SIZE, PyTuple_New, PyTuple_SET_ITEM
from libc.math cimport isfinite
from libc.stdlib cimport calloc, free

from phantomdb.query._ext.support cimport after_call
from phantomdb.core._ext.support cimport admitted

from decimal import Decimal
from functools import partial

cdef extern from *:
    bint add_overflows "__builtin_add_overflow"(long long a, long long b, long long *result) noexcept
    bint subtract_overflows "__builtin_sub_overflow"(long long a, long long b, long long *result) noexcept
    bint multiply_overflows "__builtin_mul_overflow"(long long a, long long b, long long *result) noexcept

cdef enum:                           # arithmetic, by its characters
    REMAINDER = 37
    TIMES = 42
    PLUS = 43
    MINUS = 45
    DIVIDED = 47

cdef enum:
    USUAL_DIGITS = 1000              # before or after the point

cdef object _Decimal = Decimal
cdef dict OPERATORS = {"=": Py_EQ, "<>": Py_NE, "<": Py_LT, "<=": Py_LE, ">": Py_GT, ">=": Py_GE}


cdef class RowExpression:
    """An expression that yields a value for each row."""

    def __call__(self, row):
        return self.value(row)

    cdef object value(self, object row):
        raise NotImplementedError


cdef tuple expressions(evaluators):
    """RowExpressions from a mix of RowExpressions and functions of a row."""
    return tuple([expression_of(item) for item in evaluators])


cdef RowExpression expression_of(object evaluator):
    return evaluator if isinstance(evaluator, RowExpression) else RowFunction(evaluator)


@cython.final
cdef class RowFunction(RowExpression):
    """Any function of a row."""

    cdef object function

    def __init__(self, function):
        self.function = function

    cdef object value(self, object row):
        return self.function(row)


cdef tuple computed(tuple expressions, object row):
    cdef tuple values = PyTuple_New(PyTuple_GET_SIZE(expressions))
    cdef Py_ssize_t i
    for i in range(PyTuple_GET_SIZE(expressions)):
        value = (<RowExpression> PyTuple_GET_ITEM(expressions, i)).value(row)
        Py_INCREF(value)
        PyTuple_SET_ITEM(values, i, value)
    return values


def computed_rows(rows, tuple expressions not None):
    """A list with a tuple of the expressions' values for each row; a row that already is that tuple is not
    copied."""
    cdef Py_ssize_t count = PyTuple_GET_SIZE(expressions)
    cdef bint is_identity = are_columns_in_order(expressions)
    return [row if is_identity and type(row) is tuple and PyTuple_GET_SIZE(row) == count else computed(expressions, row)
            for row in rows]


cdef bint are_columns_in_order(tuple expressions) noexcept:
    """Whether the expressions are the columns 0, 1, 2 and so on."""
    cdef Py_ssize_t i
    for i in range(PyTuple_GET_SIZE(expressions)):
        value = <object> PyTuple_GET_ITEM(expressions, i)
        if type(value) is not ColumnValue or (<ColumnValue> value).position != i:
            return False
    return True


cdef bint none_is_false(tuple tests, object row) except -1:
    cdef Py_ssize_t i
    for i in range(PyTuple_GET_SIZE(tests)):
        if (<RowExpression> PyTuple_GET_ITEM(tests, i)).value(row) is False:
            return False
    return True


# -------------------------------------------------------------------- leaves

cdef inline object item_at(object values, Py_ssize_t position):
    if type(values) is list and position < PyList_GET_SIZE(values):
        return <object> PyList_GET_ITEM(values, position)
    if type(values) is tuple and position < PyTuple_GET_SIZE(values):
        return <object> PyTuple_GET_ITEM(values, position)
    return values[position]


@cython.final
cdef class ColumnValue(RowExpression):
    """The row's value at `position`."""

    def __init__(self, Py_ssize_t position):
        self.position = position

    cdef object value(self, object row):
        return item_at(row, self.position)


def only_item(Py_ssize_t position, values):
    return (item_at(values, position),)


@cython.final
cdef class Constant(RowExpression):
    """The same for every row."""

    def __init__(self, constant):
        self.constant = constant

    cdef object value(self, object row):
        return self.constant


@cython.final
cdef class EvaluationContext:
    """The surroundings of compiled expressions. `parameters` may change between runs; `kept` caches values that
    depend on them, until end_run(). `rows`: the RowTransaction in which the row executor runs.

    `subquery(node, positions of the outer columns)` is called once for each subquery, while the expression is compiled.
    It returns a function from the outer row to the subquery's rows."""

    def __init__(self, parameters=(), subquery=None, rows=None):
        self.parameters, self.subquery, self.rows, self.kept = parameters, subquery, rows, {}

    cpdef end_run(self):
        self.parameters = ()
        if self.kept:
            for key in self.kept:
                if type(key) is ParameterResult:
                    (<ParameterResult> key).is_known, (<ParameterResult> key).result = False, None
            self.kept.clear()


@cython.final
cdef class ParameterValue(RowExpression):
    """The current value of parameter number `index`."""

    cdef EvaluationContext context
    cdef Py_ssize_t index

    def __init__(self, EvaluationContext context not None, Py_ssize_t index):
        self.context, self.index = context, index

    cdef object value(self, object row):
        return item_at(self.context.parameters, self.index)


@cython.final
cdef class ParameterResult(RowExpression):
    """`expression`, which depends on parameters alone: computed when it is first asked for, and kept until
    the run ends."""

    cdef EvaluationContext context
    cdef RowExpression expression
    cdef bint is_known
    cdef object result

    def __init__(self, EvaluationContext context not None, RowExpression expression not None):
        self.context, self.expression = context, expression

    cdef object value(self, object row):
        if not self.is_known:
            self.result = self.expression.value(row)
            self.context.kept[self] = None                   # for end_run()
            self.is_known = True
        return self.result


cdef inline bint is_usual(number) except -1:
    """Whether a Decimal is finite, and far from the limits of a numeric."""
    return number.is_finite() and -USUAL_DIGITS < number.adjusted() < USUAL_DIGITS


@cython.final
cdef class ParameterTypes:
    """Tests whether parameters have the types that a statement was bound with. `rules` has a tuple for each: its class
    (None: any); whether it may be None or an integer of another width; the width otherwise required of an integer, 32
    or 64; whether a timestamp must have a time zone (None: not checked); a function for values of other classes and
    for unusual decimals, which returns the value to use, or None if it has another type."""

    def __cinit__(self, rules):
        cdef Py_ssize_t i
        self.value_classes, self.takers = [rule[0] for rule in rules], [rule[4] for rule in rules]
        self.count = len(self.value_classes)
        self.rules = <ParameterRule *> calloc(self.count + 1, sizeof(ParameterRule))
        if self.rules == NULL:
            raise MemoryError()
        for i, (value_class, is_free, bits, has_zone, _) in enumerate(rules):
            self.rules[i].value_class = NULL if value_class is None else <PyObject *> value_class
            self.rules[i].is_free, self.rules[i].bits = is_free, bits
            self.rules[i].zone = -1 if has_zone is None else has_zone

    def __dealloc__(self):
        free(self.rules)

    def __call__(self, parameters):
        return self.values(parameters)

    def __len__(self):
        return self.count

    def all(self, rows):
        cdef list taken = []
        for parameters in rows:
            if (values := self.values(parameters)) is None:
                return None
            taken.append(values)
        return taken

    cdef object values(self, object parameters):
        cdef const ParameterRule *rule
        cdef Py_ssize_t i
        cdef object value, values = parameters
        cdef int overflow = 0
        cdef long long number
        if self.is_trusting:
            return parameters
        if (type(parameters) is not tuple and type(parameters) is not list) or len(parameters) != self.count:
            return None
        for i in range(self.count):
            rule, value = &self.rules[i], item_at(parameters, i)
            if rule.value_class == NULL or (value is None and rule.is_free):
                continue
            if type(value) is not <object> rule.value_class or (type(value) is _Decimal and not is_usual(value)):
                if (take := self.takers[i]) is None or (value := take(value)) is None:
                    return None
                if values is parameters:
                    values = list(parameters)
                values[i] = value
            elif type(value) is int:
                number = PyLong_AsLongLongAndOverflow(value, &overflow)
                if overflow or (not rule.is_free and (-0x80000000LL <= number <= 0x7FFFFFFFLL) != (rule.bits == 32)):
                    return None
            elif rule.zone >= 0 and (value.tzinfo is not None) != rule.zone:
                return None
        return values


# -------------------------------------------------------------------- functions

@cython.final
cdef class Strict:
    """A function of one value that gives NULL for NULL."""

    cdef readonly object function

    def __init__(self, function):
        self.function = function

    def __call__(self, value):
        return None if value is None else self.function(value)


@cython.final
cdef class FunctionValue(RowExpression):
    """A function of the arguments' values. Strict: NULL when one of them is."""

    cdef object function
    cdef tuple arguments
    cdef bint is_strict
    cdef RowExpression first
    cdef RowExpression second

    def __init__(self, function, arguments, bint is_strict):
        self.function = (<Strict> function).function if is_strict and type(function) is Strict else function
        self.is_strict = is_strict
        self.arguments = expressions(arguments)
        if self.arguments:
            self.first = self.arguments[0]
        if len(self.arguments) > 1:
            self.second = self.arguments[1]

    cdef object value(self, object row):
        cdef Py_ssize_t count = PyTuple_GET_SIZE(self.arguments)
        cdef object first, second
        cdef tuple values
        if count == 1:
            first = admitted(self.first.value(row))
            return None if first is None and self.is_strict else after_call(self.function(first))
        if count == 2:
            first, second = admitted(self.first.value(row)), admitted(self.second.value(row))
            if self.is_strict and (first is None or second is None):
                return None
            return after_call(self.function(first, second))
        values = admitted(computed(self.arguments, row))
        if self.is_strict:
            for first in values:
                if first is None:
                    return None
        return after_call(self.function(*values))


@cython.final
cdef class Staged:
    """A strict function whose arguments after the first, such as a pattern and its flags, take long to read:
    `function(first, read(*others))`. If they are the same for all rows, a StagedCall reads them once."""

    cdef object function
    cdef readonly object read

    def __init__(self, function, read):
        self.function, self.read = function, read

    def __call__(self, first, *others):
        return self.function(first, self.read(*others))


@cython.final
cdef class StagedCall(RowExpression):
    """`others` gives what `staged.read` has made of them. It may raise, so it waits for a value that is not NULL."""

    cdef object function
    cdef RowExpression first, others

    def __init__(self, Staged staged not None, RowExpression first not None, RowExpression others not None):
        self.function, self.first, self.others = staged.function, first, others

    cdef object value(self, object row):
        if (first := admitted(self.first.value(row))) is None or (others := self.others.value(row)) is None:
            return None
        return after_call(self.function(first, others))


@cython.final
cdef class Arithmetic(RowExpression):
    """+, -, * or / of two floats, or these and % of two integers whose result fits `bits`. All other cases, such as
    an overflow, go to `function`."""

    cdef object function
    cdef int operator                # the character
    cdef int bits
    cdef RowExpression left
    cdef RowExpression right

    def __init__(self, str name, function, left, right, int bits):
        if name not in ("+", "-", "*", "/", "%") or not 0 < bits <= 64:
            raise ValueError(f"{name} of {bits} bits")
        self.function, self.operator, self.bits = function, ord(name), bits
        self.left, self.right = expression_of(left), expression_of(right)

    cdef object value(self, object row):
        cdef object left = self.left.value(row), right = self.right.value(row)
        cdef double real
        cdef long long first, second, integer
        cdef int overflow = 0, right_overflow = 0
        if left is None or right is None:
            return None
        if type(left) is float and type(right) is float:
            if self.operator == PLUS:
                real = <double> left + <double> right
            elif self.operator == MINUS:
                real = <double> left - <double> right
            elif self.operator == TIMES:
                real = <double> left * <double> right
            elif self.operator == DIVIDED and <double> right != 0:
                real = <double> left / <double> right
            else:
                real = 0
            # A product or quotient of 0 may be an underflow.
            if isfinite(real) and (real != 0 or self.operator == PLUS or self.operator == MINUS):
                return real
        elif type(left) is int and type(right) is int:
            first = PyLong_AsLongLongAndOverflow(left, &overflow)
            second = PyLong_AsLongLongAndOverflow(right, &right_overflow)
            if not overflow and not right_overflow:
                if self.operator == PLUS:
                    overflow = add_overflows(first, second, &integer)
                elif self.operator == MINUS:
                    overflow = subtract_overflows(first, second, &integer)
                elif self.operator == TIMES:
                    overflow = multiply_overflows(first, second, &integer)
                elif second == 0 or second == -1:
                    overflow = True
                else:                                        # towards zero, as C does it
                    integer = first // second if self.operator == DIVIDED else first % second
                if not overflow and integer >> (self.bits - 1) == (0 if integer >= 0 else -1):
                    return integer
        return self.function(left, right)


@cython.final
cdef class Comparison(RowExpression):
    """=, <>, <, <=, >, >= of two values that Python compares as SQL does."""

    cdef int operator
    cdef RowExpression left
    cdef RowExpression right

    def __init__(self, name, left, right):
        self.operator, self.left, self.right = OPERATORS[name], expression_of(left), expression_of(right)

    cdef object value(self, object row):
        cdef object left = self.left.value(row), right = self.right.value(row)
        return None if left is None or right is None else PyObject_RichCompare(left, right, self.operator)


cdef inline bint is_nan(object number) except -1:
    return <double> number != <double> number if type(number) is float else number != number


cpdef bint numbers_compare(int operator, object left, object right) except -1:
    if is_nan(left) or is_nan(right):                        # NaN compares as 1, any other value as 0
        left, right = is_nan(left), is_nan(right)
    return PyObject_RichCompareBool(left, right, operator)


@cython.final
cdef class _AfterNumbers:
    """The key of NaN, of which there is one."""

    def __richcmp__(self, other, int operator):
        return PyObject_RichCompare(True, other is self, operator)

    def __hash__(self):
        return 0


cdef _AfterNumbers NAN_KEY = _AfterNumbers()


def float_key(value):
    return NAN_KEY if is_nan(value) else value


def interval_key(value):
    cdef long long months = value[0], days = value[1]
    return <object> (months * 30 + days) * 86_400_000_000 + value[2]


def same(value):
    return value


def array_key(key, items):
    cdef bint is_plain = key is same
    return [(1,) if item is None else (0, item if is_plain else key(item)) for item in items]


def number_comparison(name):
    return partial(numbers_compare, OPERATORS[name])


@cython.final
cdef class NumberComparison(RowExpression):
    """=, <>, <, <=, >, >= of two floats or numerics: NaN equals itself and comes after all others."""

    cdef int operator
    cdef RowExpression left
    cdef RowExpression right

    def __init__(self, name, left, right):
        self.operator, self.left, self.right = OPERATORS[name], expression_of(left), expression_of(right)

    cdef object value(self, object row):
        cdef object left = self.left.value(row), right = self.right.value(row)
        return None if left is None or right is None else numbers_compare(self.operator, left, right)


# -------------------------------------------------------------------- three-valued logic

@cython.final
cdef class Connective(RowExpression):
    """AND of its arguments if `decisive` is False, OR if it is True."""

    cdef tuple arguments
    cdef bint decisive

    def __init__(self, arguments, bint decisive):
        self.arguments, self.decisive = expressions(arguments), decisive

    cdef object value(self, object row):
        cdef object decisive = self.decisive
        cdef object result = not self.decisive, value
        cdef Py_ssize_t i
        for i in range(PyTuple_GET_SIZE(self.arguments)):
            value = (<RowExpression> PyTuple_GET_ITEM(self.arguments, i)).value(row)
            if value is decisive:
                return decisive
            if value is None:
                result = None
        return result


@cython.final
cdef class Negation(RowExpression):
    """`not`."""

    cdef RowExpression argument

    def __init__(self, argument):
        self.argument = expression_of(argument)

    cdef object value(self, object row):
        cdef object value = self.argument.value(row)
        return None if value is None else not value


@cython.final
cdef class NullTest(RowExpression):
    """Whether the value is NULL; or with `is_null` False, whether it is not."""

    cdef RowExpression argument
    cdef bint is_null

    def __init__(self, argument, bint is_null):
        self.argument, self.is_null = expression_of(argument), is_null

    cdef object value(self, object row):
        return (self.argument.value(row) is None) == self.is_null


@cython.final
cdef class DistinctTest(RowExpression):
    """IS DISTINCT FROM, or NOT: `equal` compares two values that are not NULL."""

    cdef object equal
    cdef RowExpression left
    cdef RowExpression right
    cdef bint is_distinct

    def __init__(self, equal, left, right, bint is_distinct):
        self.equal, self.is_distinct = equal, is_distinct
        self.left, self.right = expression_of(left), expression_of(right)

    cdef object value(self, object row):
        cdef object left = self.left.value(row), right = self.right.value(row)
        if left is None or right is None:
            return (left is not right) == self.is_distinct
        return bool(self.equal(left, right)) != self.is_distinct


@cython.final
cdef class SetMembership(RowExpression):
    """IN of values that Python compares as SQL does. `members` gives them as a frozenset, or None for an array that is
    NULL."""

    cdef RowExpression argument
    cdef RowExpression members

    def __init__(self, argument, members):
        self.argument, self.members = expression_of(argument), expression_of(members)

    cdef object value(self, object row):
        cdef frozenset members = self.members.value(row)
        if not members:
            return None if members is None else False
        cdef object value = self.argument.value(row)
        if value is None:
            return None
        return True if value in members else None if None in members else False


@cython.final
cdef class Membership(RowExpression):
    """IN. `tests`: (equal, item) of each item; `equal` compares two values that are not NULL."""

    cdef RowExpression argument
    cdef list tests

    def __init__(self, argument, tests):
        self.argument = expression_of(argument)
        self.tests = [(equal, expression_of(item)) for equal, item in tests]

    cdef object value(self, object row):
        cdef object value = self.argument.value(row), other, result = False
        if value is None:
            return None if self.tests else False
        for equal, item in self.tests:
            other = (<RowExpression> item).value(row)
            if other is None:
                result = None
            elif equal(value, other):
                return True
        return result


@cython.final
cdef class BetweenTest(RowExpression):
    """`argument` BETWEEN `low` AND `high`; the functions are the two comparisons."""

    cdef RowExpression argument
    cdef RowExpression low
    cdef RowExpression high
    cdef object not_less
    cdef object not_more

    def __init__(self, argument, low, high, not_less, not_more):
        self.argument, self.low, self.high = expression_of(argument), expression_of(low), expression_of(high)
        self.not_less, self.not_more = not_less, not_more

    cdef object value(self, object row):
        cdef object argument = self.argument.value(row), low = self.low.value(row), high = self.high.value(row)
        cdef object above, below
        if argument is None:
            return None
        above = None if low is None else self.not_less(argument, low)
        if above is False:
            return False
        below = None if high is None else self.not_more(argument, high)
        return False if below is False else None if above is None or below is None else True


# -------------------------------------------------------------------- subqueries

@cython.final
cdef class SubqueryValue(RowExpression):
    """The value in the only row that `rows` gives for the outer row, or with `is_exists` whether it gives any."""

    cdef object rows, too_many
    cdef bint is_exists

    def __init__(self, rows, bint is_exists, too_many):
        self.rows, self.is_exists, self.too_many = rows, is_exists, too_many

    cdef object value(self, object row):
        cdef object only = None
        for found in self.rows(row):
            if self.is_exists:
                return True
            if only is not None:
                raise self.too_many("more than one row returned by a subquery used as an expression")
            only = found
        return False if self.is_exists else None if only is None else item_at(only, 0)


# -------------------------------------------------------------------- choices

@cython.final
cdef class CaseValue(RowExpression):
    """The value of the first branch whose condition is true, else the default."""

    cdef list branches
    cdef RowExpression default

    def __init__(self, branches, default):
        self.branches = [(expression_of(condition), expression_of(value)) for condition, value in branches]
        self.default = expression_of(default)

    def with_values(self, change):
        return CaseValue([(condition, change(value)) for condition, value in self.branches], change(self.default))

    cdef object value(self, object row):
        for condition, value in self.branches:
            if (<RowExpression> condition).value(row) is True:
                return (<RowExpression> value).value(row)
        return self.default.value(row)


@cython.final
cdef class Coalesce(RowExpression):
    """The first value that is not NULL."""

    cdef tuple arguments

    def __init__(self, arguments):
        self.arguments = expressions(arguments)

    def with_values(self, change):
        return Coalesce(map(change, self.arguments))

    cdef object value(self, object row):
        cdef RowExpression argument
        cdef object value
        for argument in self.arguments:
            value = argument.value(row)
            if value is not None:
                return value
        return None
