"""Keeps compiled patterns within one limit of bytes. A count would not do: a short pattern can compile to megabytes."""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import lru_cache, wraps
from typing import ParamSpec, TypeVar, cast

P = ParamSpec("P")
T = TypeVar("T")
BYTES_MAX = 64 << 20
_ENTRIES_MAX = 1024  # of each function

_clearings: list[Callable[[], None]] = []
_compiled_bytes = 0  # since the last clearing


def cached(compile_: Callable[P, T]) -> Callable[P, T]:
    """lru_cache for a function whose arguments are a pattern and its options."""

    @lru_cache(_ENTRIES_MAX)
    @wraps(compile_)
    def counted(*arguments: P.args, **options: P.kwargs) -> T:
        note_compiled(*arguments)
        return compile_(*arguments, **options)

    _clearings.append(counted.cache_clear)
    return cast("Callable[P, T]", counted)


def note_compiled(*parts: object) -> None:
    """Counts what a cache may keep. At the limit all caches start anew, which costs a hit nothing."""
    global _compiled_bytes  # noqa: PLW0603
    _compiled_bytes += sum(map(sys.getsizeof, parts))
    if _compiled_bytes > BYTES_MAX:
        import regex

        _compiled_bytes = 0
        regex.purge()  # it remembers the text of every pattern, also of those that it does not cache
        for clear in _clearings:
            clear()
