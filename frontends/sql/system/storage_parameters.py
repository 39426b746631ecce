"""The storage parameters that the system tables show: those that PostgreSQL takes for such an object.

Statements accept the others, too, as they always have. In a dump they would stop PostgreSQL.
"""

from __future__ import annotations

import re
from collections.abc import Callable

from phantomdb.query.catalog.objects import Index, StorageParameters, Table

_IsValid = Callable[[str], bool]


def _number(least: int, most: int = 2**31 - 1) -> _IsValid:
    return lambda text: (
        bool(re.fullmatch(r"-?([0-9]*\.)?[0-9]+([eE][-+]?[0-9]+)?", text)) and least <= float(text) <= most
    )


def _flag(*others: str) -> _IsValid:
    return lambda text: text.lower() in ("on", "off", "true", "false", "yes", "no", "1", "0", *others)


_FILLED = {"fillfactor": _number(10, 100)}
_OF_TABLES = _FILLED | {
    "autovacuum_analyze_scale_factor": _number(0, 100),
    "autovacuum_analyze_threshold": _number(0),
    "autovacuum_enabled": _flag("t", "f"),
    "autovacuum_freeze_max_age": _number(100_000, 2_000_000_000),
    "autovacuum_freeze_min_age": _number(0, 1_000_000_000),
    "autovacuum_freeze_table_age": _number(0, 2_000_000_000),
    "autovacuum_multixact_freeze_max_age": _number(10_000, 2_000_000_000),
    "autovacuum_multixact_freeze_min_age": _number(0, 1_000_000_000),
    "autovacuum_multixact_freeze_table_age": _number(0, 2_000_000_000),
    "autovacuum_vacuum_cost_delay": _number(0, 100),
    "autovacuum_vacuum_cost_limit": _number(1, 10_000),
    "autovacuum_vacuum_insert_scale_factor": _number(0, 100),
    "autovacuum_vacuum_insert_threshold": _number(-1),
    "autovacuum_vacuum_scale_factor": _number(0, 100),
    "autovacuum_vacuum_threshold": _number(0),
    "log_autovacuum_min_duration": _number(-1),
    "parallel_workers": _number(0, 1024),
    "toast_tuple_target": _number(128, 8160),
    "user_catalog_table": _flag("t", "f"),
    "vacuum_index_cleanup": _flag("auto"),
    "vacuum_truncate": _flag("t", "f"),
}
_OF_METHODS: dict[str, dict[str, _IsValid]] = {
    "brin": {"autosummarize": _flag("t", "f"), "pages_per_range": _number(1, 131_072)},
    "btree": _FILLED | {"deduplicate_items": _flag("t", "f")},
    "gin": {"fastupdate": _flag("t", "f"), "gin_pending_list_limit": _number(64)},
    "gist": _FILLED | {"buffering": lambda text: text.lower() in ("on", "off", "auto")},
    "hash": _FILLED,
    "spgist": _FILLED,
}


def shown_storage(item: Table | Index) -> StorageParameters:
    if isinstance(item, Index):
        known = _OF_METHODS.get(item.method, {})
    else:
        known = _OF_TABLES if item.partitioning is None else {}
    return tuple([(name, value) for name, value in item.storage if name in known and known[name](value)])
