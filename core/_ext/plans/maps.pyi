"""The immutable map of the catalog: a changed copy shares all but a small part with the original."""

from collections.abc import Hashable, ItemsView, Iterable, Iterator, KeysView, Mapping
from typing import TypeVar, final, overload

_K = TypeVar("_K", bound=Hashable)
_V = TypeVar("_V")
_D = TypeVar("_D")

BUCKET_COUNT: int

@final
class PersistentMap(Mapping[_K, _V]):
    """Reads like any mapping; the order is arbitrary."""

    _buckets: list[dict[_K, _V]]
    def __init__(self, items: Iterable[tuple[_K, _V]] = ()) -> None: ...
    def __getitem__(self, key: _K, /) -> _V: ...
    def __iter__(self) -> Iterator[_K]: ...
    def __len__(self) -> int: ...
    @overload
    def get(self, key: _K, /) -> _V | None: ...
    @overload
    def get(self, key: _K, default: _D, /) -> _V | _D: ...
    def keys(self) -> KeysView[_K]: ...
    def items(self) -> ItemsView[_K, _V]: ...
    def values(self) -> list[_V]: ...  # type: ignore[override]
    def changed(self, removed: Iterable[_K], added: Iterable[tuple[_K, _V]]) -> PersistentMap[_K, _V]:
        """A copy without the keys of `removed` (they must be there) and then with the pairs of `added`."""

    def distance(self, other: PersistentMap[_K, _V]) -> int:
        """A measure of how much two maps differ: 0 for a map and itself, BUCKET_COUNT if they share nothing."""

    def differences(self, before: PersistentMap[_K, _V]) -> list[_K]:
        """The keys under which the two maps do not hold the same object."""
