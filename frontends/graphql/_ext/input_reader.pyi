"""Input coercion of GraphQL, following shapes that are built once."""

from collections.abc import Callable, Hashable, Iterable, Mapping
from typing import TypeVar

_T = TypeVar("_T")
_V = TypeVar("_V")

class Refused(Exception):
    """The input is not of the usual form."""

class InputShape:
    """How a variable, or a part of one, is read."""

class LeafInput(InputShape):
    def __init__(self, coerce: Callable[[object], object], plain: type | None, is_required: bool) -> None: ...

class ListInput(InputShape):
    def __init__(self, item: InputShape, is_required: bool) -> None: ...

class ObjectInput(InputShape):
    def __init__(
        self,
        names: Iterable[str],
        needed: Iterable[str],
        shape_of: Callable[[str], InputShape],
        is_one_of: bool,
        is_required: bool,
    ) -> None: ...

class VariablesReader:
    def __init__(self, variables: Iterable[tuple[str, InputShape, Callable[[], object] | None]]) -> None: ...
    def read(self, inputs: Mapping[str, object]) -> dict[str, object]: ...

def structure_of(
    coerced: dict[str, object],
    uses: dict[str, bool | Callable[[object, list[object]], Hashable]],
    parameters: list[object],
    first: Hashable,
) -> Hashable: ...

class Literal:
    """A value in the text of an operation, which may contain variables."""

class ConstantLiteral(Literal):
    def __init__(self, value: object) -> None: ...

class VariableLiteral(Literal):
    def __init__(self, name: str, default: object = ...) -> None: ...

class ComputedLiteral(Literal):
    def __init__(self, function: Callable[[_V], object]) -> None: ...

class ListLiteral(Literal):
    def __init__(self, items: Iterable[Literal], are_required: bool) -> None: ...

class ObjectLiteral(Literal):
    def __init__(self, members: Iterable[tuple[str, Literal, bool]]) -> None: ...

def evaluate(literal: Literal, otherwise: Callable[[_V], _T], variables: _V) -> _T: ...
