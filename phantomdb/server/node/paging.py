"""Pages of results, bounded in rows and, roughly, in bytes."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TypeVar

from phantomdb.core.query.result.portions import portion
from phantomdb.protocol.values import packed

T = TypeVar("T")
PAGE_BYTES = 8 << 20  # of a part of a portion whose items have suddenly got wider
SAMPLES = 8  # items of a page that are encoded to estimate its size


def paged(take: Callable[[int], list[T]], count: int) -> tuple[list[T], Iterator[list[T]] | None]:
    """The first page, and the others if there may be any. `take` gives so many of the next items, or the rest. Only one
    portion is in memory at a time; the others stay with their result, which draws on the account and can spill."""
    items, has_more = portion(take, count)
    if not has_more and _fitting(items) >= len(items):
        return items, None
    pages = _pages(items, take, count)
    return next(pages), pages


def _pages(items: list[T], take: Callable[[int], list[T]], count: int) -> Iterator[list[T]]:
    while items:
        size = _fitting(items)
        yield from (items[start : start + size] for start in range(0, len(items), size))
        items, _ = portion(take, count)


def _fitting(items: list[T]) -> int:
    """How many items like these a page takes."""
    if len(items) <= SAMPLES:
        return SAMPLES
    samples = items[:: len(items) // SAMPLES]
    try:
        return max(1, PAGE_BYTES * len(samples) // len(packed(samples)))
    except (TypeError, ValueError):  # encoding the answer reports it
        return len(items)
