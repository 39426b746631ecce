"""A stable sort of any number of rows: an external merge sort."""

from collections.abc import Callable, Iterable, Iterator
from typing import Generic, TypeVar, final

from phantomdb.query.memory_account import Claim

from .holding import Holding

_T = TypeVar("_T")
_Item = TypeVar("_Item")

@final
class Sorter(Holding, Generic[_T]):
    """Sorts rows by their keys. Those with equal keys keep their order. `directions`: (is_descending, nulls_first) of
    each key."""

    def __init__(self, directions: list[tuple[bool, bool]], purpose: str, claim: Claim | None = None) -> None: ...
    def add(self, keys: list[object], row: _T) -> int:
        """Raises OutOfQueryMemory if the temporary files have no room."""

    def add_first(
        self,
        items: Iterable[_Item],
        key: Callable[[_Item], object],
        pack: Callable[[_Item], _T],
        count: int,
        open_claim: Callable[[], Claim],
    ) -> None:
        """Adds pack(item) under the one ascending key(item), at least for the first `count` items in that order.
        The sorter must be empty. It calls `open_claim` only if the items outgrow its free bytes."""

    def __iter__(self) -> Iterator[_T]:
        """The rows in order, once."""
