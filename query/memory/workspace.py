"""The limits within which a frontend holds rows, in the collections of query/_ext/rows/spilling/.

They are narrower than those of the account (query/memory_account.py), so that the rows spill before they use up the
budget of a request. They also hold for rows that are read after their statement has returned.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from typing import Any, TypeVar

from msgspec import Struct

from phantomdb.query._ext.rows.spilling import Sorter
from phantomdb.query.memory_account import Claim, claim_for

T = TypeVar("T")


class Workspace(Struct, frozen=True):
    """The budget of one sort or grouping. `folder` None: the system's folder for temporary files."""

    memory_bytes: int = 128 << 20
    file_bytes: int = 16 << 30
    folder: str | None = None

    def claim(self, purpose: str, *, takes_memory: bool = True) -> Claim:
        """Opens a claim for one collection. Without `takes_memory` that spills after its first megabyte."""
        claim = claim_for(purpose)
        claim.confine(self.memory_bytes if takes_memory else 0, self.file_bytes, self.folder)
        return claim

    def sort(
        self,
        items: Iterable[T],
        key: Callable[[T], Any],
        pack: Callable[[T], bytes],
        unpack: Callable[[bytes], T],
        limit: int = 0,
    ) -> Iterator[T]:
        """A stable sort of the items by `key`; with a `limit`, only the first ones. The results have been packed and
        unpacked. Raises OutOfQueryMemory if `file_bytes` is too small."""
        if not limit:
            return map(unpack, self._sorted(items, key, pack))
        sorter: Sorter[bytes] = Sorter([(False, False)], "sort")
        sorter.add_first(items, key, pack, limit, lambda: self.claim("sort"))
        return map(unpack, islice(sorter, limit))

    def _sorted(self, items: Iterable[T], key: Callable[[T], Any], pack: Callable[[T], bytes]) -> Iterator[bytes]:
        sorter: Sorter[bytes] = Sorter([(False, False)], "sort", self.claim("sort"))
        for item in items:
            sorter.add([key(item)], pack(item))
        yield from sorter
