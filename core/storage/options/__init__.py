"""The options of phantomdb.open()."""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import dataclass, fields, replace
from typing import TYPE_CHECKING, Any, Literal, get_args

from phantomdb.core.errors import InvalidArgument
from phantomdb.core.storage import limits
from phantomdb.core.support import machine
from phantomdb.core.support.declarations import Declared, choice, flag, folder, number, thing, unnamed

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.disk import FileSystem
    from phantomdb.core.storage.filesystems import FileSystemLike

Durability = Literal["commit", "interval", "none"]
Compression = Literal["lz4", "none"]

StoredValue = int | float | str

_KIB, _MIB, _TIB = 1 << 10, 1 << 20, 1 << 40
_THREAD_BYTES = 32 * _MIB  # of query_memory_bytes, for each thread of DuckDB
_AS_STORED, _BY_MEMORY = "as stored", "a share of `memory_bytes`"


def _stored(declared: Any) -> Any:
    """An option that belongs to the data, and is kept with it (storage/stored_options.py)."""
    return unnamed(declared, _AS_STORED)


def _budget(declared: Any) -> Any:
    """A budget of memory, whose default shrinks with the memory that the process may use."""
    return unnamed(declared, _BY_MEMORY)


@dataclass(frozen=True, slots=True, kw_only=True)
class Options(Declared):
    """The options for opening a database. `partitions` is fixed at creation; those of STORED stay as they were last
    named."""

    create: bool = flag(True, "make a new database where there is none; otherwise that is an error")
    read_only: bool = flag(
        False,
        "refuse all writes; several programs may read so at a time. A folder that may not be written is opened"
        " so by itself",
    )
    durability: Durability = choice(
        "commit",
        get_args(Durability),
        "when a commit is on disk: before it returns, within `sync_interval_ms`, or when the system likes",
    )
    sync_interval_ms: int = number(100, 1, 60_000, "milliseconds", "time between syncs with durability `interval`")
    partitions: int | None = number(
        None,
        1,
        limits.MAX_PARTITIONS,
        "",
        "LSM trees that share the keys by hash; fixed at creation, by default 1",
    )
    memory_bytes: int | None = number(
        None,
        64 * _MIB,
        64 * _TIB,
        "bytes",
        "the budget that buffers, caches and statements share; by default the machine's or container's memory",
    )
    memtable_bytes: int = _budget(
        number(
            64 * _MIB,
            limits.MIN_MEMTABLE_BYTES,
            limits.MAX_MEMTABLE_BYTES,
            "bytes",
            "the write buffer of all partitions together",
        )
    )
    block_cache_bytes: int = _budget(
        number(
            256 * _MIB,
            0,
            64 * _TIB,
            "bytes",
            "the cache for blocks of table files; it also uses what memtables leave free",
        )
    )
    max_open_tables: int = number(
        1000,
        16,
        1_000_000,
        "files",
        "tables whose file and index are held open at most; never more than half of the files"
        " that the process may open",
    )
    block_bytes: int = _stored(
        number(
            4 * _KIB,
            limits.MIN_BLOCK_BYTES,
            limits.MAX_BLOCK_BYTES,
            "bytes",
            "size of a block before compression: small favours point reads, large favours scans and space",
        )
    )
    compression: Compression = _stored(choice("lz4", get_args(Compression), "how blocks are compressed"))
    value_threshold_bytes: int = _stored(
        number(
            4 * _KIB,
            64,
            limits.MAX_INLINE_VALUE_BYTES,
            "bytes",
            "larger values go to the value log, where compaction does not copy them",
        )
    )
    value_file_bytes: int = _stored(
        number(256 * _MIB, 64 * _KIB, 64 << 30, "bytes", "size at which a value file is ended")
    )
    log_segment_bytes: int = number(16 * _MIB, 64 * _KIB, 1 << 30, "bytes", "largest size of a log segment")
    replicated: bool = flag(
        False, "the database is one node's of a cluster, which commits by majority; servers set it themselves"
    )
    log_kept_bytes: int = number(
        256 * _MIB,
        0,
        64 * _TIB,
        "bytes",
        "log that a replicated database keeps for nodes that are behind; those further behind get its tables",
    )
    table_bytes: int = _stored(number(16 * _MIB, 64 * _KIB, 4 << 30, "bytes", "size compaction aims at for a table"))
    level_ratio: int = _stored(number(10, 2, 100, "", "how many times larger each level is than the one above"))
    level_count: int = _stored(
        number(7, limits.MIN_LEVELS, limits.MAX_LEVELS, "", "levels of a tree, level 0 (fresh tables) included")
    )
    level0_compaction_count: int = number(4, 1, 1000, "tables", "level-0 tables that start a compaction")
    level0_slowdown_count: int = number(12, 1, 10_000, "tables", "level-0 tables from which writers are slowed")
    level0_stop_count: int = number(24, 2, 10_000, "tables", "level-0 tables at which writers wait")
    compaction_threads: int = number(1, 1, 64, "threads", "compactions at a time; flushes have a thread of their own")
    compaction_bytes_per_second: int = number(
        0,
        0,
        64 << 30,
        "bytes/second",
        "what compactions may write, and a node sends of its tables to one that is far behind; 0 is no limit",
    )
    retention_s: float = _stored(
        number(60.0, 0.0, 3.2e9, "seconds", "how far back AS OF may read; older versions go at compaction")
    )
    consumer_lag_bytes: int = _stored(
        number(
            1024 * _MIB,
            0,
            64 * _TIB,
            "bytes",
            "the most disk space for old versions that are kept for a consumer of changes beyond `retention_s`",
        )
    )
    sweep_interval_s: float = _stored(
        number(
            60.0,
            0.0,
            3.2e9,
            "seconds",
            "time between removals of expired rows (they are invisible at once); 0 is never",
        )
    )
    column_cache_bytes: int = _budget(
        number(
            512 * _MIB,
            0,
            64 * _TIB,
            "bytes",
            "the most memory for column copies of small tables (those of large ones are files), within an eighth of"
            " `query_memory_bytes`; 0 forbids all copies",
        )
    )
    query_memory_bytes: int = _budget(
        number(
            1024 * _MIB,
            16 * _MIB,
            64 * _TIB,
            "bytes",
            "the vector executor's memory. Other statements' rows may take half as much again, and plans a quarter",
        )
    )
    query_temporary_bytes: int = number(16 << 30, 0, 64 * _TIB, "bytes", "what queries may use of temporary files")
    temporary_folder: str | None = folder(
        "where temporary files of queries go; by default the system's folder for them, or the database's if that may"
        " not be written"
    )
    file_system: FileSystem | FileSystemLike | None = thing(
        "object that does all file work, for tests and simulation; by default the disk"
    )

    def __post_init__(self) -> None:
        folder_given: object = self.temporary_folder
        if isinstance(folder_given, os.PathLike):
            object.__setattr__(self, "temporary_folder", os.fspath(folder_given))
        Declared.__post_init__(self)  # super() fails in a dataclass with slots
        if self.file_system is not None and not callable(getattr(self.file_system, "open", None)):
            raise InvalidArgument(
                f"file_system must be an object like phantomdb.core.storage.filesystems.MemoryFileSystem, "
                f"not {self.file_system!r}"
            )
        if not self.level0_compaction_count <= self.level0_slowdown_count < self.level0_stop_count:
            raise InvalidArgument(
                "level0_compaction_count <= level0_slowdown_count < level0_stop_count must hold, not "
                f"{self.level0_compaction_count}, {self.level0_slowdown_count}, {self.level0_stop_count}"
            )

    @classmethod
    def named(cls, values: Mapping[str, Any]) -> Options:
        """The options that a program has passed to open(). The TypeError for an unknown one suggests the nearest."""
        for name in values:
            if name not in cls.__dataclass_fields__:
                from difflib import get_close_matches

                near = get_close_matches(name, cls.__dataclass_fields__, 1)
                raise TypeError(
                    f"open() got an unexpected keyword argument {name!r}; "
                    + (f"did you mean {near[0]!r}?" if near else "docs/reference/options.md lists the options")
                )
        return cls(**values)

    def with_values(self, values: Mapping[str, Any]) -> Options:
        """A changed copy. Raises InvalidArgument."""
        return replace(self, **values) if values else self

    @property
    def to_store(self) -> dict[str, StoredValue]:
        """The options that belong to the data and were named."""
        return {name: getattr(self, name) for name in STORED if self.is_named(name)}

    def resolved(self, stored: Mapping[str, StoredValue], memory_bytes: int) -> Options:
        """With values for the options that were not named: those of `stored`, and budgets that together take at most
        half of the option `memory_bytes`, or else of the argument. The write buffer shrinks last, since it also bounds
        the transactions of a cluster."""
        memory_bytes = self.memory_bytes or memory_bytes
        values: dict[str, Any] = {
            item.name: item.metadata["kind"](item.default) for item in fields(self) if "source" in item.metadata
        }
        values.update(stored)
        values["memtable_bytes"] = min(values["memtable_bytes"], memory_bytes // 8)
        others = ("block_cache_bytes", "column_cache_bytes", "query_memory_bytes")
        share = (memory_bytes // 2 - values["memtable_bytes"]) / sum(values[name] for name in others)
        share = share if self.memory_bytes else min(1.0, share)
        for name in others:
            values[name] = max(int(values[name] * share), self.__dataclass_fields__[name].metadata["low"])
        return self.with_values({name: value for name, value in values.items() if not self.is_named(name)})

    @property
    def row_bytes(self) -> int:
        """What the rows of all statements may take outside of the vector executor before they spill."""
        return self.query_memory_bytes // 2

    @property
    def plan_bytes(self) -> int:
        """What cached plans may take."""
        return self.query_memory_bytes // 4

    @property
    def sample_bytes(self) -> int:
        """What the planner's samples may take."""
        return self.query_memory_bytes // 16

    @property
    def vector_threads(self) -> int:
        """As many as there are processors, and as DuckDB's memory carries: each thread has buffers of its own."""
        return min(machine.processor_count(), max(2, self.query_memory_bytes // _THREAD_BYTES))

    @property
    def unspilled_bytes(self) -> int:
        """What those rows may take if they cannot spill."""
        return max(self.query_memory_bytes, (self.memory_bytes or machine.memory_bytes()) // 4)

    @property
    def memtable_capacity_bytes(self) -> int:
        """The capacity of one memtable of one partition. `partitions` None counts as 1, so resolve it first."""
        share = self.memtable_bytes // limits.MAX_MEMTABLES // (self.partitions or 1)
        return max(share, limits.MIN_MEMTABLE_BYTES)

    @property
    def transaction_bytes(self) -> int:
        """The bytes of writes that one transaction may keep in memory: five eighths of each partition's memtables."""
        return self.memtable_capacity_bytes * limits.MAX_MEMTABLES * (self.partitions or 1) * 5 // 8


STORED = tuple(item.name for item in fields(Options) if item.metadata.get("source") == _AS_STORED)
