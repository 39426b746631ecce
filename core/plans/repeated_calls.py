"""Calls a user's STABLE or IMMUTABLE function once for each distinct list of arguments in a run.

    WHERE is_member(org)        20,000 rows of 1,000 tenants: 1,000 calls

A call interprets a body and runs its queries, which costs a hundred times as much as looking its result up. The results
belong to one place in one run of a statement, so they never pass to another user, snapshot or statement. Casts
to and from regclass and its kin, which search the catalog, are treated in the same way.

PostgreSQL makes each call, so programs get away with declaring a function STABLE that draws random numbers or raises
notices. The result of a call that has done such a thing is not kept.
"""

from __future__ import annotations

import datetime
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any
from uuid import UUID

from phantomdb.core.context import current
from phantomdb.core.values import Value

if TYPE_CHECKING:
    from phantomdb.core._ext.rows.row_expressions import EvaluationContext

KEPT_BYTES = 8 << 20  # for one place in a statement; beyond it the results are dropped, and gathered anew
_ENTRY_BYTES = 200  # without the contents of texts
# No function can tell two equal values of one of these classes apart, as it can 1.0 and 1.00, or 0.0 and -0.0.
_EXACT = frozenset({int, str, bool, bytes, UUID, datetime.date, type(None)})
_CONTAINERS = (list, tuple, dict)  # whose size is not known at a glance, and which a caller may change
_TEXTS = (str, bytes)
_UNKNOWN = object()


def exact_key(values: Sequence[Value]) -> tuple[object, ...] | None:
    """A key that only these very values have, if there is one. It has their classes, since Python's True equals 1."""
    classes = tuple(map(type, values))
    return (*values, *classes) if _EXACT.issuperset(classes) else None


class _Results(dict[tuple[object, ...], Value]):
    """By the arguments that vary."""

    size_bytes = 0

    def add(self, key: tuple[object, ...], result: Value) -> None:
        size = _ENTRY_BYTES + sum([len(value) for value in (*key, result) if isinstance(value, _TEXTS)])
        if self.size_bytes + size > KEPT_BYTES:
            self.clear()
            self.size_bytes = 0
        self[key] = result
        self.size_bytes += size


def once_for_each(
    function: Callable[..., Value], varying: Sequence[int], context: EvaluationContext
) -> Callable[..., Any]:
    """Wraps `function` so that its results are kept until the run ends. `varying`: the positions of the arguments that
    depend on the row."""
    kept = context.kept

    def call(*arguments: Value) -> object:
        key = exact_key([arguments[position] for position in varying])
        if key is None:
            return function(*arguments)
        results: _Results | None = kept.get(call)
        if results is None:
            results = kept[call] = _Results()
        result: Any = results.get(key, _UNKNOWN)
        if result is _UNKNOWN:
            if (routines := current().routines) is None or (before := routines.volatile_steps) is None:
                return function(*arguments)
            result = function(*arguments)
            if before == routines.volatile_steps and not isinstance(result, _CONTAINERS):
                results.add(key, result)
        return result

    return call
