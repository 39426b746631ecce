"""What a thread has asked of the groups of a cluster. The statement that ends next in the thread claims it, for
pg_stat_sharded_statements; so a statement pays nothing until it makes a trip."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from threading import get_ident, local
from time import perf_counter
from typing import TypeVar

from msgspec import Struct

T = TypeVar("T")


class Traffic(Struct):
    """`size`: the bytes of requests and answers. `groups` has a bit for each group that was asked. `last_s` is
    the time.perf_counter() of the last trip."""

    trips: int = 0
    size: int = 0
    groups: int = 0
    last_s: float = 0.0


class _Thread(local):
    works_for = 0  # another thread, whose traffic this one's is


_thread = _Thread()
unclaimed: dict[int, Traffic] = {}  # by thread, since its last statement ended


def note(groups: Iterable[int], size: int, trips: int = 1) -> None:
    """Counts requests that were sent to these groups. The root is no group."""
    if bits := sum({1 << group for group in groups if group >= 0}):
        add(Traffic(trips, size, bits))


def add(more: Traffic) -> None:
    if more.trips:
        own = unclaimed.setdefault(_thread.works_for or get_ident(), Traffic())
        own.trips, own.size, own.groups = own.trips + more.trips, own.size + more.size, own.groups | more.groups
        own.last_s = perf_counter()


def claim() -> Traffic:
    """Returns this thread's traffic, and counts anew."""
    return unclaimed.pop(get_ident(), None) or Traffic()


def for_thread(thread: int, items: Iterator[T]) -> Iterator[T]:
    """Yields the items, and counts the trips that they take as those of `thread`, whichever thread asks for them."""
    while True:
        _thread.works_for = thread
        try:
            item = next(items)
        except StopIteration:
            return
        finally:
            _thread.works_for = 0
        yield item
