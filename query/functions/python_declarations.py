"""How a plan calls a Python function: the name of the call is the function's declaration.

    Call(text, 'python ["site","scalar","volatile",[["site","text"]]]', (address,))

The registry of functions makes an overload of such a name, so both executors treat the call like any other. A plan
holds no Python object: the catalog can store it, and a database opens without the function. The function is looked up
when it is called. Stored plans have these names, so their form must stay readable.
"""

from __future__ import annotations

from functools import lru_cache

import msgspec

from phantomdb.query import values as v
from phantomdb.query.functions.registry import PYTHON_PREFIX, FunctionKind, Volatility
from phantomdb.query.values import Type

_ELEMENTS = (
    *(v.BOOL, v.SMALLINT, v.INT, v.BIGINT, v.REAL, v.DOUBLE, v.NUMERIC, v.TEXT, v.BYTES),
    *(v.DATE, v.TIME, v.TIMESTAMP, v.TIMESTAMPTZ, v.INTERVAL, v.UUID_TYPE, v.JSON, v.ANY),
)
TYPES = {str(type_): type_ for element in _ELEMENTS for type_ in (element, v.array(element))}  # that functions can have


class Declaration(msgspec.Struct, frozen=True, array_like=True):
    """What a plan records of a Python function. `results`: (name, type) of each column of a table function, or of the
    single result. `version`: that which the function must have, because an index holds its values; empty: any."""

    name: str
    kind: FunctionKind
    volatility: Volatility
    results: tuple[tuple[str, str], ...]
    takes_batches: bool = False
    version: str = ""

    @property
    def call_name(self) -> str:
        return PYTHON_PREFIX + msgspec.json.encode(self).decode()

    @property
    def columns(self) -> tuple[tuple[str, Type], ...]:
        return tuple([(name, TYPES[type_]) for name, type_ in self.results])

    @property
    def result(self) -> Type:
        return TYPES[self.results[0][1]]

    @property
    def is_for_any_thread(self) -> bool:
        """Whether the function is for the vector executor and its threads. Single values are quicker row by row."""
        return self.kind is FunctionKind.SCALAR and self.takes_batches


@lru_cache(maxsize=1024)
def declaration_named(call_name: str) -> Declaration | None:
    """Returns the declaration that a call name encodes, or None if it encodes none."""
    if not call_name.startswith(PYTHON_PREFIX):
        return None
    try:
        declaration = msgspec.json.decode(call_name.removeprefix(PYTHON_PREFIX), type=Declaration)
    except msgspec.DecodeError:
        return None
    is_valid = bool(declaration.results) and all(type_ in TYPES for _, type_ in declaration.results)
    return declaration if is_valid else None
