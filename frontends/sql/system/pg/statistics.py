"""pg_catalog: the views of statistics. They have a row for each object, and NULL for numbers that are not collected."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import cache, partial

from phantomdb.core.support.clock import started
from phantomdb.frontends.sql.system.ownership import current_rights
from phantomdb.frontends.sql.system.table import Row, VirtualContext, empty, own, table
from phantomdb.query.catalog.objects import Sequence, Table
from phantomdb.query.context import caller, current
from phantomdb.query.types.user_oids import oid

_CHANGES = "inserted", "updated", "deleted"
_BUFFER_BYTES = 8192  # as the setting block_size says


def _counters(names: str) -> str:
    return ", ".join(f"{name} bigint" for name in names.split())


def _counts(context: VirtualContext) -> Iterable[Row]:
    from phantomdb.frontends.sql.system.activity import Viewer, rows_of

    return rows_of(Viewer.counts, context.catalog)


def _tables(context: VirtualContext) -> Iterator[Row]:
    for schema, item in context.selected.all(Table):
        yield {"relid": oid(item.id), "schemaname": schema.name, "relname": item.name}


def _tables_with_sizes(context: VirtualContext) -> Iterator[Row]:
    counts = cache(lambda: {row["table"]: row for row in _counts(context)})

    def written(item: Table, name: str) -> object:
        """The rows of a partition count for the table that holds them."""
        is_partition = not isinstance(context.catalog.get(item.id), Table)
        if is_partition or not counts() or current_rights(context.catalog).hides_statistics_of(item):
            return None
        return counts().get(item.id, {}).get(name, 0)

    for row, (_, item) in zip(_tables(context), context.selected.all(Table), strict=True):
        changes = {f"n_tup_{name[:3]}": partial(written, item, f"tup_{name}") for name in _CHANGES}
        yield {**row, **changes, "n_live_tup": partial(_estimated_rows, context, item)}


def _estimated_rows(context: VirtualContext, item: Table) -> int | None:
    """Returns None if the number would tell the role of rows that it may not see."""
    measure = current().measure
    if measure is None or current_rights(context.catalog).hides_statistics_of(item):
        return None
    return round(measure(item)[0])


def _sequences(context: VirtualContext) -> Iterator[Row]:
    for schema, item in context.selected.all(Sequence):
        yield {"relid": oid(item.id), "schemaname": schema.name, "relname": item.name}


def _indexes(context: VirtualContext) -> Iterator[Row]:
    for schema, item in context.selected.all(Table):
        for entry in context.directory.indexes_of(item):
            yield {
                "relid": oid(item.id),
                "indexrelid": entry.oid,
                "schemaname": schema.name,
                "relname": item.name,
                "indexrelname": entry.index.name,
            }


_RELATION = "relid oid, schemaname name, relname name"
_INDEX = "relid oid, indexrelid oid, schemaname name, relname name, indexrelname name"
_WORK = _counters("seq_scan seq_tup_read idx_scan idx_tup_fetch n_tup_ins n_tup_upd n_tup_del n_tup_hot_upd")
_MAINTENANCE = f"""{_counters("n_live_tup n_dead_tup n_mod_since_analyze n_ins_since_vacuum")}, last_vacuum timestamptz,
    last_autovacuum timestamptz, last_analyze timestamptz, last_autoanalyze timestamptz,
    {_counters("vacuum_count autovacuum_count analyze_count autoanalyze_count")}"""
_BLOCKS = ", ".join(_counters(f"{part}_blks_read {part}_blks_hit") for part in ("heap", "idx", "toast", "tidx"))

for _name, _make, _columns in (
    ("stat_{}_tables", _tables_with_sizes, f"{_RELATION}, {_WORK}, {_MAINTENANCE}"),
    ("stat_xact_{}_tables", _tables, f"{_RELATION}, {_WORK}"),
    ("statio_{}_tables", _tables, f"{_RELATION}, {_BLOCKS}"),
    ("stat_{}_indexes", _indexes, f"{_INDEX}, {_counters('idx_scan idx_tup_read idx_tup_fetch')}"),
    ("statio_{}_indexes", _indexes, f"{_INDEX}, {_counters('idx_blks_read idx_blks_hit')}"),
    ("statio_{}_sequences", _sequences, f"{_RELATION}, {_counters('blks_read blks_hit')}"),
):
    _keys = own("relid indexrelid relname indexrelname" if _make is _indexes else "relid relname")
    table(f"pg_catalog.pg_{_name.format('all')}", _columns, keys=_keys)(_make)
    table(f"pg_catalog.pg_{_name.format('user')}", _columns, keys=_keys)(_make)
    empty(f"pg_catalog.pg_{_name.format('sys')}", _columns)  # the system tables are not stored


def _databases(context: VirtualContext) -> Iterator[Row]:
    return ({"datid": oid(item.id), "datname": item.name} for item in context.catalog.databases())


def _databases_with_counts(context: VirtualContext) -> Iterator[Row]:
    counts = {row["database"]: row for row in _counts(context) if not row["table"]}
    names = "stats_reset", "numbackends", "xact_commit", "xact_rollback", *[f"tup_{name}" for name in _CHANGES]
    for row in _databases(context):
        if (found := counts.get(row["datname"])) is None:
            yield row
        else:
            yield {**row, **{name: found[name] for name in names}}


def _checkpoints(_context: VirtualContext) -> Iterator[Row]:
    """A checkpoint is a flush of memtables here, and each counts as requested. The background writer is compaction,
    which no limit of pages stops. Backends write what is too large for a memtable."""
    if (asking := caller()) is None:
        return
    stats = asking[0].engine.store.stats()
    yield {
        "checkpoints_timed": 0,
        "checkpoints_req": stats["flushes"],
        "checkpoint_write_time": float(round(stats["flush_write_seconds"] * 1000)),
        "checkpoint_sync_time": float(round(stats["flush_sync_seconds"] * 1000)),
        "buffers_checkpoint": stats["flushed_bytes"] // _BUFFER_BYTES,
        "buffers_clean": stats["compacted_bytes"] // _BUFFER_BYTES,
        "maxwritten_clean": 0,
        "buffers_backend": stats["ingested_bytes"] // _BUFFER_BYTES,
        "buffers_backend_fsync": stats["ingested_tables"],
        "buffers_alloc": stats["cache_inserts"],
        "stats_reset": started(),
    }


table(
    "pg_catalog.pg_stat_database",
    f"""datid oid, datname name, numbackends int, {_counters("xact_commit xact_rollback blks_read blks_hit")},
    {_counters("tup_returned tup_fetched tup_inserted tup_updated tup_deleted conflicts temp_files temp_bytes")},
    deadlocks bigint, checksum_failures bigint, checksum_last_failure timestamptz, blk_read_time double, blk_write_time
    double, session_time double, active_time double, idle_in_transaction_time double,
    {_counters("sessions sessions_abandoned sessions_fatal sessions_killed")}, stats_reset timestamptz""",
)(_databases_with_counts)
table(
    "pg_catalog.pg_stat_database_conflicts",
    f"""datid oid, datname name,
    {_counters("confl_tablespace confl_lock confl_snapshot confl_bufferpin confl_deadlock")}""",
)(_databases)

# PostgreSQL has one row in each of these.
for _name, _columns in {
    "archiver": """archived_count bigint, last_archived_wal text, last_archived_time timestamptz, failed_count bigint,
        last_failed_wal text, last_failed_time timestamptz""",
    "bgwriter": f"""checkpoints_timed bigint, checkpoints_req bigint, checkpoint_write_time double, checkpoint_sync_time
        double, {_counters("buffers_checkpoint buffers_clean maxwritten_clean buffers_backend buffers_backend_fsync")},
        buffers_alloc bigint""",
    "wal": f"""{_counters("wal_records wal_fpi wal_bytes wal_buffers_full wal_write wal_sync")}, wal_write_time double,
        wal_sync_time double""",
}.items():
    table(f"pg_catalog.pg_stat_{_name}", f"{_columns}, stats_reset timestamptz")(
        _checkpoints if _name == "bgwriter" else lambda _context: [{}]
    )

# ... and none in these, unless it tracks functions, has standbys, or is at such work.
_FUNCTIONS = "funcid oid, schemaname name, funcname name, calls bigint, total_time double, self_time double"
_PROGRESS = "pid int, datid oid, datname name, relid oid"
for _name, _columns in {
    "user_functions": _FUNCTIONS,
    "xact_user_functions": _FUNCTIONS,
    "replication": """pid int, usesysid oid, usename name, application_name text, client_addr inet, client_hostname
        text, client_port int, backend_start timestamptz, backend_xmin bigint, state text, sent_lsn pg_lsn, write_lsn
        pg_lsn, flush_lsn pg_lsn, replay_lsn pg_lsn, write_lag interval, flush_lag interval, replay_lag interval,
        sync_priority int, sync_state text, reply_time timestamptz""",
    "replication_slots": f"""slot_name text, {_counters("spill_txns spill_count spill_bytes stream_txns stream_count")},
        {_counters("stream_bytes total_txns total_bytes")}, stats_reset timestamptz""",
    "wal_receiver": """pid int, status text, receive_start_lsn pg_lsn, receive_start_tli int, written_lsn pg_lsn,
        flushed_lsn pg_lsn, received_tli int, last_msg_send_time timestamptz, last_msg_receipt_time timestamptz,
        latest_end_lsn pg_lsn, latest_end_time timestamptz, slot_name text, sender_host text, sender_port int, conninfo
        text""",
    "subscription": """subid oid, subname name, pid int, relid oid, received_lsn pg_lsn, last_msg_send_time timestamptz,
        last_msg_receipt_time timestamptz, latest_end_lsn pg_lsn, latest_end_time timestamptz""",
    "subscription_stats": """subid oid, subname name, apply_error_count bigint, sync_error_count bigint, stats_reset
        timestamptz""",
    "slru": """name text, blks_zeroed bigint, blks_hit bigint, blks_read bigint, blks_written bigint, blks_exists
        bigint, flushes bigint, truncates bigint, stats_reset timestamptz""",
    "progress_analyze": """pid int, datid oid, datname name, relid oid, phase text, sample_blks_total bigint,
        sample_blks_scanned bigint, ext_stats_total bigint, ext_stats_computed bigint, child_tables_total bigint,
        child_tables_done bigint, current_child_table_relid oid""",
    "progress_basebackup": """pid int, phase text, backup_total bigint, backup_streamed bigint, tablespaces_total
        bigint, tablespaces_streamed bigint""",
    "progress_cluster": """pid int, datid oid, datname name, relid oid, command text, phase text, cluster_index_relid
        oid, heap_tuples_scanned bigint, heap_tuples_written bigint, heap_blks_total bigint, heap_blks_scanned bigint,
        index_rebuild_count bigint""",
    "progress_copy": """pid int, datid oid, datname name, relid oid, command text, type text, bytes_processed bigint,
        bytes_total bigint, tuples_processed bigint, tuples_excluded bigint""",
    "progress_create_index": """pid int, datid oid, datname name, relid oid, index_relid oid, command text, phase text,
        lockers_total bigint, lockers_done bigint, current_locker_pid bigint, blocks_total bigint, blocks_done bigint,
        tuples_total bigint, tuples_done bigint, partitions_total bigint, partitions_done bigint""",
    "progress_vacuum": f"""{_PROGRESS}, phase text, {_counters("heap_blks_total heap_blks_scanned heap_blks_vacuumed")},
        {_counters("index_vacuum_count max_dead_tuples num_dead_tuples")}""",
}.items():
    empty(f"pg_catalog.pg_stat_{_name}", _columns)
