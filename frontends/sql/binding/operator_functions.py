"""The functions that PostgreSQL has behind its operators: int4pl(a, b) is a + b, and texteq(a, b) is a = b."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache

from phantomdb.query.errors import UndefinedFunction
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder, is_untyped
from phantomdb.query.values import (
    BIGINT,
    BOOL,
    BYTES,
    DATE,
    DOUBLE,
    INT,
    INTERVAL,
    JSON,
    NUMERIC,
    REAL,
    SMALLINT,
    TEXT,
    TIME,
    TIMESTAMP,
    TIMESTAMPTZ,
    Kind,
    Type,
)
from phantomdb.query.values.coercion import common_type, without_parameters

NUMBERS = {"int2": SMALLINT, "int4": INT, "int8": BIGINT, "float4": REAL, "float8": DOUBLE}
_COMPARED = {
    "bool": BOOL,
    "bytea": BYTES,
    "date_": DATE,
    "interval_": INTERVAL,
    "jsonb_": JSON,
    "numeric_": NUMERIC,
    "text_": TEXT,
    "time_": TIME,
    "timestamp_": TIMESTAMP,
    "timestamptz_": TIMESTAMPTZ,
    "uuid_": Type(Kind.UUID),
}
_COMPARISONS = {"eq": "=", "ne": "<>", "lt": "<", "le": "<=", "gt": ">", "ge": ">="}
_ARITHMETIC = {"pl": "+", "mi": "-", "mul": "*", "div": "/"}
_OF_INTEGERS = {"mod": "%", "and": "&", "or": "|", "xor": "#"}
_OF_NUMERICS = {"add": "+", "sub": "-", "mul": "*", "div": "/", "mod": "%"}


@cache
def operator_functions() -> dict[str, tuple[str, Type]]:
    """Returns, by the name of each function, its operator and the type of both operands."""
    found = {
        "interval_pl": ("+", INTERVAL),
        "interval_mi": ("-", INTERVAL),
        "textcat": ("||", TEXT),
        "byteacat": ("||", BYTES),
        "jsonb_concat": ("||", JSON),
    }
    for prefix, type_ in (NUMBERS | _COMPARED).items():
        words = _COMPARISONS | (_ARITHMETIC if prefix in NUMBERS else _OF_NUMERICS if type_ == NUMERIC else {})
        words |= _OF_INTEGERS if type_ in (SMALLINT, INT, BIGINT) else {}
        found |= {prefix + word: (operator, type_) for word, operator in words.items()}
    found["texteq"], found["textne"] = found.pop("text_eq"), found.pop("text_ne")
    return found


def bind_operator_function(
    builder: Builder, name: str, arguments: Sequence[plan.Expression], position: int | None
) -> plan.Expression:
    """Raises UndefinedFunction unless there are two arguments that convert to the function's type unasked."""
    operator, type_ = operator_functions()[name]
    types = [without_parameters(argument.type) for argument in arguments if not is_untyped(argument)]
    if len(arguments) != 2 or common_type([type_, *types]) != type_:
        listed = ", ".join(str(argument.type) for argument in arguments)
        raise UndefinedFunction(f"function {name}({listed}) does not exist", position=position)
    return builder.call(operator, [builder.cast(value, type_, is_explicit=False) for value in arguments], position)
