"""Pages of results, bounded in rows and, roughly, in bytes."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TypeVar

from phantomdb.query._ext.rows.spilling import size_of
from phantomdb.query.memory.portions import STEP_ROWS, portion

T = TypeVar("T")
PAGE_BYTES = 8 << 20  # of a part of a portion whose items have suddenly got wider


def paged(take: Callable[[int], list[T]], count: int) -> tuple[list[T], Iterator[list[T]] | None]:
    """The first page, and the others if there may be any. `take` gives so many of the next items, or the rest. Only one
    portion is in memory at a time; the others stay with their result, which draws on the account and can spill."""
    items, has_more = portion(take, count)
    if not has_more and _is_one_page(items):
        return items, None
    pages = _pages(items, take, count)
    return next(pages), pages


def _pages(items: list[T], take: Callable[[int], list[T]], count: int) -> Iterator[list[T]]:
    while items:
        yield from [items] if _is_one_page(items) else _cut(items)
        items, _ = portion(take, count)


def _is_one_page(items: list[T]) -> bool:
    return size_of(items) + (size_of(items[-STEP_ROWS:]) if len(items) > STEP_ROWS else 0) <= PAGE_BYTES


def _cut(items: list[T]) -> Iterator[list[T]]:
    start = size = 0
    for at, item_bytes in enumerate(map(size_of, items)):
        if size and size + item_bytes > PAGE_BYTES:
            yield items[start:at]
            start, size = at, 0
        size += item_bytes
    yield items[start:]
