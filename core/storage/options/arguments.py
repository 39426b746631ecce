"""The options of phantomdb.open() as keyword arguments, for type checkers. options.py declares them."""

from __future__ import annotations

import os
from typing import TypedDict

from phantomdb.core._ext.storage.disk import FileSystem
from phantomdb.core.storage.filesystems import FileSystemLike
from phantomdb.core.storage.options import Compression, Durability


class OptionArguments(TypedDict, total=False):
    create: bool
    read_only: bool
    durability: Durability
    sync_interval_ms: int
    partitions: int | None
    memory_bytes: int | None
    memtable_bytes: int
    block_cache_bytes: int
    max_open_tables: int
    block_bytes: int
    compression: Compression
    value_threshold_bytes: int
    value_file_bytes: int
    log_segment_bytes: int
    replicated: bool
    log_kept_bytes: int
    table_bytes: int
    level_ratio: int
    level_count: int
    level0_compaction_count: int
    level0_slowdown_count: int
    level0_stop_count: int
    compaction_threads: int
    compaction_bytes_per_second: int
    retention_s: float
    consumer_lag_bytes: int
    sweep_interval_s: float
    column_cache_bytes: int
    query_memory_bytes: int
    query_temporary_bytes: int
    temporary_folder: str | os.PathLike[str] | None
    file_system: FileSystem | FileSystemLike | None
