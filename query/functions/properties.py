"""What an overload may declare about itself, so that planning and the executors need not go by its name.

A name says little: `*` multiplies numbers but intersects ranges, and `like` ignores case for citext. So a consumer asks
`call.operation` or `call.overload`. An overload that declares nothing is only ever called.
"""

from __future__ import annotations

from enum import StrEnum, auto


class Operation(StrEnum):
    """The operations that planning reasons about, or that an executor computes by code of its own. The value of an
    operator is its symbol, which kernels and DuckDB take."""

    OTHER = ""

    # of any type, by the order and equality of the type
    EQUAL = "="
    NOT_EQUAL = "<>"
    LESS = "<"
    LESS_OR_EQUAL = "<="
    GREATER = ">"
    GREATER_OR_EQUAL = ">="
    DISTINCT = "is distinct from"
    NOT_DISTINCT = "is not distinct from"
    IN = auto()
    BETWEEN = auto()
    EXTREME = auto()  # greatest() and least()
    EQUAL_ANY = auto()
    NOT_EQUAL_ALL = auto()
    QUANTIFIED = auto()  # of a value, an array, the name of an operator, and whether it is ANY
    IS_NULL = auto()
    IS_NOT_NULL = auto()
    NULL_IF = auto()
    FIRST_EQUAL = auto()  # the place of the first further argument that equals the first
    IS_TRUE = auto()
    IS_FALSE = auto()
    CHECKED_VALUE = auto()  # its first argument, or an error

    # These evaluate only the arguments that they need.
    AND = auto()
    OR = auto()
    NOT = auto()
    COALESCE = auto()
    CHOICE = auto()

    # of a date, time or timestamp, and then a length of time
    LATER = auto()
    EARLIER = auto()

    # of numbers
    ADD = "+"
    SUBTRACT = "-"
    MULTIPLY = "*"
    DIVIDE = "/"
    REMAINDER = "%"
    NEGATE = auto()  # of a float
    ROUND = auto()  # or truncate
    SCALE = auto()
    EXTRACT = auto()  # a field of a timestamp or interval, as a numeric
    TO_CHAR = auto()

    # of texts, arrays, ranges, rows and documents
    LIKE = auto()
    STARTS_WITH = auto()
    MATCH = auto()  # of a regular expression
    CONCATENATE = auto()
    ARRAY = auto()
    APPEND = auto()  # an element, or those of another array
    SUBSCRIPT = auto()  # an element or a slice of an array
    SET_ELEMENT = auto()
    CONTAINS = auto()
    CONTAINED = auto()
    OVERLAPS = auto()
    CONSTRUCT_RANGE = auto()  # of a user's range type
    ROW_FIELD = auto()
    FIELD = auto()
    FIELD_AS_TEXT = auto()
    WITH_QUOTES = auto()  # its argument as 0.3.0 computed it: query/indexes/quoted_texts.py
    PATH = auto()  # the part of a document at an array of steps, or at its further arguments; also as text
    KIND_OF = auto()  # of jsonb, as are the next four
    ELEMENT_COUNT = auto()
    EACH_ELEMENT = auto()  # also as text
    EACH_KEY = auto()
    EACH_FIELD = auto()  # its key and its value; also as text
    HAS_KEY = auto()
    HAS_ALL_ELEMENTS = auto()
    HAS_ANY_ELEMENT = auto()
    MATCHES_FILTER = auto()
    READINGS = auto()  # the values of any type that equal one of its arguments
    QUANTIFIED_READINGS = auto()  # ANY or ALL beside a field, which reads each text of its array so
    PROMOTE = auto()  # a value of any type, in the type in which it is compared
    WRITE_JSON = auto()  # it writes each argument once, into a json text; also as an aggregate

    # of the session and the catalog
    TRANSACTION_TIME = auto()
    SETTING = auto()
    CHANGE_SETTING = auto()
    ROUTINE = auto()  # a user's function; the first argument is its id
    SEQUENCE_STATE = auto()  # likewise
    WITHIN_DOMAINS = auto()  # likewise
    BY_OPERATOR = auto()  # likewise
    DYNAMIC_QUERY = auto()  # it runs a query that it gets as a text, and so may read any table
    TRANSITION_ROWS = auto()  # of the running trigger
    NEXT_VALUE = auto()
    TYPE_OF = auto()
    DISTANCE = auto()  # of two vectors
    DOCUMENT = auto()  # of a collection, with its _id
    PARSE_DATE = auto()  # by a template
    LEXIZE = auto()  # a word, by a dictionary
    TEXT_MATCH = auto()  # `@@` of text search
    TEXT_RANK = auto()  # ts_rank() and ts_rank_cd()
    SCORE = auto()  # `<@>`, whose value depends on an index
    CHECK_ROW_ADDRESS = auto()  # refuses a ctid of PostgreSQL's

    # aggregates, window functions and table functions
    COUNT = auto()
    SUM = auto()
    AVERAGE = auto()
    MINIMUM = auto()
    MAXIMUM = auto()
    ANY_VALUE = auto()
    FIRST_VALUE = auto()  # of a group
    ARRAY_AGGREGATE = auto()
    INTERPOLATED_PERCENTILE = auto()
    NEIGHBOUR = auto()  # lag() and lead()
    FRAME_VALUE = auto()  # first_value(), last_value() and nth_value()
    ROW_NUMBER = auto()
    RANK = auto()  # rank() and dense_rank()
    NTILE = auto()
    SERIES = auto()


# The comparisons that a range of keys in an ordered index answers, and then all six.
RANGE_COMPARISONS = frozenset(
    {Operation.EQUAL, Operation.LESS, Operation.LESS_OR_EQUAL, Operation.GREATER, Operation.GREATER_OR_EQUAL}
)
COMPARISONS = RANGE_COMPARISONS | {Operation.NOT_EQUAL}
# The window functions whose value no later row changes.
RANKINGS = frozenset({Operation.ROW_NUMBER, Operation.RANK})
ARITHMETIC = frozenset({Operation.ADD, Operation.SUBTRACT, Operation.MULTIPLY, Operation.DIVIDE, Operation.REMAINDER})


class Source(StrEnum):
    """What the value of a function comes from, besides its arguments."""

    CLOCK = auto()  # now(), current_date
    TIME_ZONE = auto()  # the session's: date_trunc() of a timestamptz
    LANGUAGE = auto()  # the session's default_text_search_config
    USER = auto()  # current_user
    CATALOG = auto()  # the oid of a name


class Digits(StrEnum):
    """How many digits after the point the numerics in a result have. The vector executor must know that in advance."""

    UNKNOWN = auto()
    OF_FIRST = auto()  # as many as those in the first argument: abs(), min(), a slice of an array
    ROUNDED = auto()  # as many as numbers/scales.py gives: a quotient, a root
    NONE = auto()  # a whole number: floor(), div()


EQUATING = frozenset(
    {
        Operation.EQUAL,
        Operation.NOT_EQUAL,
        Operation.DISTINCT,
        Operation.NOT_DISTINCT,
        Operation.IN,
        Operation.EQUAL_ANY,
        Operation.NOT_EQUAL_ALL,
    }
)
# All that need the equality or the order of the type of their first argument.
COMPARING = EQUATING | COMPARISONS | {Operation.BETWEEN, Operation.MINIMUM, Operation.MAXIMUM, Operation.EXTREME}
