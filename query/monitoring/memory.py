"""The rows of pg_stat_memory: who holds what of the memory of this process."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core.support import machine
from phantomdb.core.support.system import resident_bytes
from phantomdb.query import memory_account as account

if TYPE_CHECKING:
    from phantomdb.query.engine import QueryEngine


class Holder(NamedTuple):
    holder: str
    bytes: int
    limit_bytes: int | None = None
    temporary_bytes: int = 0
    pid: int | None = None


def shares(engine: QueryEngine) -> Iterator[Holder]:
    """The whole process, and then each share of the budget."""
    options, stats, claims = engine.store.options, engine.store.stats(), account.claims()
    file_bytes = sum([claim.file_bytes for claim in claims])
    vector_bytes, vector_file_bytes = engine.vector.used_bytes() if engine.has_vector else (0, 0)
    budget = options.memory_bytes or machine.memory_bytes()
    yield Holder("process", resident_bytes(), budget, file_bytes + vector_file_bytes)
    yield Holder("memtables", stats["memtable_bytes"], options.memtable_bytes)
    yield Holder("block cache", stats["cache_bytes"], stats["cache_budget_bytes"])
    yield Holder("plans", engine.plan_bytes, options.plan_bytes)
    yield Holder("samples", engine.statistics.samples.used_bytes, options.sample_bytes)
    yield Holder("vector executor", vector_bytes, options.query_memory_bytes, vector_file_bytes)
    yield Holder("rows", sum([claim.memory_bytes for claim in claims]), options.row_bytes, file_bytes)


def collections() -> Iterator[Holder]:
    """The sorts, joins and so on of which the share "rows" consists."""
    for claim in account.claims():
        if claim.memory_bytes or claim.file_bytes:
            yield Holder(claim.purpose, claim.memory_bytes, None, claim.file_bytes, claim.process_id or None)
