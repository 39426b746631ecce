"""The units of settings. SHOW gives '2s', and pg_settings the number 2000 beside the unit ms."""

from __future__ import annotations

import math

from phantomdb.query.support.pattern import pattern

_BYTES = {"B": 1, "kB": 1 << 10, "8kB": 8 << 10, "MB": 1 << 20, "GB": 1 << 30, "TB": 1 << 40}
_MILLISECONDS = {"us": 0.001, "ms": 1, "s": 1000, "min": 60_000, "h": 3_600_000, "d": 86_400_000}
_AMOUNT = pattern(r"\s*([+-]?(?:\d++\.?\d*+|\.\d+)(?:[eE][+-]?\d+)?)\s*([A-Za-z]+)\s*")
_NAMES = {
    "B": "log_parameter_max_length log_parameter_max_length_on_error wal_segment_size",
    "MB": "max_wal_size min_wal_size wal_keep_size",
    "kB": """gin_pending_list_limit log_temp_files logical_decoding_work_mem maintenance_work_mem max_stack_depth
        temp_file_limit wal_skip_threshold work_mem autovacuum_work_mem""",
    "8kB": """backend_flush_after effective_cache_size min_parallel_index_scan_size min_parallel_table_scan_size
        temp_buffers segment_size shared_buffers wal_buffers""",
    "ms": """client_connection_check_interval deadlock_timeout idle_in_transaction_session_timeout idle_session_timeout
        lock_timeout log_min_duration_sample log_min_duration_statement statement_timeout tcp_user_timeout
        transaction_timeout vacuum_cost_delay wal_sender_timeout autovacuum_vacuum_cost_delay""",
    "s": "archive_timeout autovacuum_naptime checkpoint_timeout tcp_keepalives_idle tcp_keepalives_interval",
}
UNITS = {name: unit for unit, names in _NAMES.items() for name in names.split()}


def in_unit(shown: str, unit: str) -> str:
    """Returns an amount as a whole number of the unit. A bare number stays as it is, and so does a text that is no
    such amount, which a setting without an effect may hold."""
    sizes, found = _BYTES if unit in _BYTES else _MILLISECONDS, _AMOUNT.fullmatch(shown)
    if found is None or found[2] not in sizes:
        return shown
    number = float(found[1]) * sizes[found[2]] / sizes[unit]
    return str(round(number)) if math.isfinite(number) else shown
