"""What each statement of the general path asks about its parameters. parameters.py has the rest."""

from collections.abc import Sequence

from phantomdb.frontends.sql.parameters import FastKey, Parameters, PassedTypes
from phantomdb.query.values import Type

class TypedValues(list[object]):
    """Parameters whose types are declared, not told by their classes. Each value has its type, or is None."""

    types: tuple[Type, ...]
    def __init__(self, values: Sequence[object], types: tuple[Type, ...]) -> None: ...

def are_simple(parameters: object) -> bool:
    """Whether they are a tuple or list of None, bools, floats, texts and integers of 64 bits, which need no check."""

def fast_key(text: str, parameters: Parameters) -> FastKey | None:
    """Returns the text and the classes of the parameters, or None if no fast statement takes them."""

def passed_types(parameters: Parameters) -> PassedTypes:
    """Returns (types, names); without names the parameters are positional."""

def are_in_order(keys: Sequence[int | str], types: Sequence[Type], names: Sequence[str]) -> bool:
    """Whether the parameters with these types and names are exactly $1, $2, ... of a statement with these keys."""

def parameter_values(keys: Sequence[int | str], parameters: Parameters) -> list[object]:
    """Returns the values of $1, $2, ..., each in the form of the type that it was bound with."""
