"""The settings of PostgreSQL that programs set out of habit, and that have nothing to act on here.

One that tunes its planner, memory, vacuum or log changes no answer, so it takes any valid value, and SHOW gives that
back. One that would change an answer takes only the value that describes what PhantomDB does.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from phantomdb.frontends.sql.settings.checks import Setting, amount, anything, boolean, fixed, one_of, only

_MEANING = "no effect: it tunes PostgreSQL"
_LEVELS = "debug5 debug4 debug3 debug2 debug1 info notice warning error log fatal panic"

_ON = """
    debug_pretty_print enable_async_append enable_bitmapscan enable_gathermerge enable_hashagg enable_hashjoin
    enable_incremental_sort enable_indexonlyscan enable_indexscan enable_material enable_memoize enable_mergejoin
    enable_nestloop enable_parallel_append enable_parallel_hash enable_partition_pruning enable_seqscan enable_sort
    enable_tidscan escape_string_warning geqo jit_expressions jit_tuple_deforming parallel_leader_participation
    track_activities track_counts update_process_title wal_init_zero wal_recycle"""
_OFF = """
    debug_print_parse debug_print_plan debug_print_rewritten enable_partitionwise_aggregate enable_partitionwise_join
    jit_dump_bitcode log_duration log_executor_stats log_lock_waits log_parser_stats log_planner_stats
    log_replication_commands log_statement_stats trace_notify trace_sort track_io_timing track_wal_io_timing"""
_CHOICES = {  # the default comes first
    "backslash_quote": "safe_encoding on",
    "compute_query_id": "auto regress on off",
    "constraint_exclusion": "partition on off",
    "default_toast_compression": "pglz lz4",
    "force_parallel_mode": "off on regress",
    "hnsw.iterative_scan": "off relaxed_order strict_order",
    "ivfflat.iterative_scan": "off relaxed_order",
    "log_error_verbosity": "default terse verbose",
    "log_min_error_statement": f"error {_LEVELS}",
    "log_min_messages": f"warning {_LEVELS}",
    "log_statement": "none ddl mod all",
    "plan_cache_mode": "auto force_generic_plan force_custom_plan",
    "stats_fetch_consistency": "cache none snapshot",
    "track_functions": "none pl all",
    "wal_compression": "off on pglz lz4 zstd",
    "xmlbinary": "base64 hex",
}
_AMOUNTS = """
    backend_flush_after=0 client_connection_check_interval=0 commit_delay=0 commit_siblings=5 cpu_index_tuple_cost=0.005
    cpu_operator_cost=0.0025 cpu_tuple_cost=0.01 cursor_tuple_fraction=0.1 deadlock_timeout=1s
    default_statistics_target=100 effective_cache_size=4GB effective_io_concurrency=1 from_collapse_limit=8
    geqo_effort=5 geqo_generations=0 geqo_pool_size=0 geqo_seed=0 geqo_selection_bias=2 geqo_threshold=12
    gin_fuzzy_search_limit=0 gin_pending_list_limit=4MB hash_mem_multiplier=2 jit_above_cost=100000
    jit_inline_above_cost=500000 jit_optimize_above_cost=500000 join_collapse_limit=8 log_min_duration_sample=-1
    log_min_duration_statement=-1 log_parameter_max_length=-1 log_parameter_max_length_on_error=0
    log_statement_sample_rate=1 log_temp_files=-1 log_transaction_sample_rate=0 logical_decoding_work_mem=64MB
    maintenance_io_concurrency=10 maintenance_work_mem=64MB max_parallel_maintenance_workers=2 max_parallel_workers=8
    max_parallel_workers_per_gather=2 max_stack_depth=2MB min_parallel_index_scan_size=512kB
    min_parallel_table_scan_size=8MB parallel_setup_cost=1000 parallel_tuple_cost=0.1 random_page_cost=4
    recursive_worktable_factor=10 seq_page_cost=1 tcp_keepalives_count=0 tcp_keepalives_idle=0 tcp_keepalives_interval=0
    tcp_user_timeout=0 temp_buffers=8MB temp_file_limit=-1 vacuum_cost_delay=0 vacuum_cost_limit=200
    vacuum_cost_page_dirty=20 vacuum_cost_page_hit=1 vacuum_cost_page_miss=2 vacuum_failsafe_age=1600000000
    vacuum_freeze_min_age=50000000 vacuum_freeze_table_age=150000000 vacuum_multixact_failsafe_age=1600000000
    vacuum_multixact_freeze_min_age=5000000 vacuum_multixact_freeze_table_age=150000000 wal_sender_timeout=1min
    wal_skip_threshold=2MB
    hnsw.max_scan_tuples=20000 hnsw.scan_mem_multiplier=1 ivfflat.max_probes=32768"""
# Those of PostgreSQL's server that tools read. Each has the value that says "none of that here", or else its default.
_OF_THE_SERVER = """
    archive_command= archive_mode=off archive_timeout=0 autovacuum=on autovacuum_analyze_scale_factor=0.1
    autovacuum_analyze_threshold=50 autovacuum_freeze_max_age=200000000 autovacuum_max_workers=3
    autovacuum_multixact_freeze_max_age=400000000 autovacuum_vacuum_cost_delay=2ms autovacuum_vacuum_cost_limit=-1
    autovacuum_work_mem=-1 block_size=8192 checkpoint_completion_target=0.9 checkpoint_timeout=5min cluster_name=
    data_checksums=on debug_assertions=off hot_standby=off hot_standby_feedback=off huge_pages=off
    local_preload_libraries= log_destination=stderr log_timezone=UTC logging_collector=off max_function_args=100
    max_locks_per_transaction=64 max_logical_replication_workers=0 max_pred_locks_per_transaction=64
    max_replication_slots=0 max_wal_senders=0 max_wal_size=1GB max_worker_processes=8 min_wal_size=80MB segment_size=1GB
    session_preload_libraries= shared_preload_libraries= superuser_reserved_connections=0
    synchronous_standby_names= track_commit_timestamp=off wal_block_size=8192 wal_buffers=4MB wal_keep_size=0
    wal_level=minimal wal_segment_size=16MB"""
_LOCALES = ("C", "POSIX", "C.UTF-8", "C.utf8")


def _hint(name: str, default: str, check: Callable[[str, str], str]) -> Setting:
    return Setting(default, partial(check, name), _MEANING)


def _choice(name: str, choices: list[str]) -> Setting:
    return Setting(choices[0], partial(one_of, name, tuple(dict.fromkeys(choices))), _MEANING)


def _always(name: str, value: str, meaning: str) -> Setting:
    """Returns a switch that cannot be turned."""
    return Setting(value, lambda text: one_of(name, (value,), boolean(name, text)), meaning)


TUNING: dict[str, Setting] = {
    **{name: _hint(name, "on", boolean) for name in _ON.split()},
    **{name: _hint(name, "off", boolean) for name in _OFF.split()},
    **{name: _choice(name, choices.split()) for name, choices in _CHOICES.items()},
    **{name: _hint(name, value, amount) for name, value in (pair.split("=") for pair in _AMOUNTS.split())},
    **{name: fixed(value, _MEANING) for name, value in (pair.split("=") for pair in _OF_THE_SERVER.split())},
    "array_nulls": _always("array_nulls", "on", "NULL in the text of an array is a null"),
    "exit_on_error": _always("exit_on_error", "off", "an error leaves the session open"),
    "lc_monetary": Setting("C", partial(one_of, "lc_monetary", _LOCALES), "how money is shown"),
    "lc_numeric": Setting("C", partial(one_of, "lc_numeric", _LOCALES), "how to_char() shows numbers"),
    "lc_time": Setting("C", partial(one_of, "lc_time", _LOCALES), "how to_char() shows dates"),
    "quote_all_identifiers": _always("quote_all_identifiers", "off", "names are quoted only where they need it"),
    "temp_tablespaces": Setting("", anything, "no effect: there are no tablespaces"),
    "timezone_abbreviations": only("timezone_abbreviations", "Default", "the abbreviations of zones that are known"),
    "transform_null_equals": _always("transform_null_equals", "off", "x = NULL is never true"),
}
