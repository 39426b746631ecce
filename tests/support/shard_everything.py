"""`pytest --spread`: every database that this process opens has two groups, and all its tables are spread over them.

The catalog stays as it is. A table without PARTITION BY HASH is spread by the first column of its primary key.
"""

from __future__ import annotations

from typing import Any

import pytest

from phantomdb.core.storage.store import Store
from phantomdb.embedded.instance import Instance
from phantomdb.query.catalog.objects import Table
from phantomdb.query.tables import sharding, sharding_rules
from phantomdb.query.tables.rows import TableStore
from phantomdb.query.upgrade import upgraded
from tests.simulator.local_groups import LocalGroups

GROUPS = 2
_FILES = "looks at the root's files or entries"
_PLAN = "expects the plan for a table of the root"
_FRAGMENTS = "expects the executor or plan of a whole query, which runs as fragments here"
_TRIPS = "the cost of trips makes another plan the cheapest"
_INGEST = "expects a load to be installed as tables"
# The beginnings of names of tests that cannot pass here.
SKIPPED = {
    **dict.fromkeys(
        (
            "test_a_change_by_its_own_thread_fails_the_holder",
            "test_its_own_thread_may_add_a_child",
            "test_a_lock_that_is_lost_while_passing",
            "test_a_single_change_fails_the_serializable_holder",
        ),
        "locks in groups are not taken from their holder",
    ),
    "test_a_power_cut": "LocalGroups is not made to outlive a power cut",
    "test_compaction_drops_what_nobody_can_read": _FILES,
    "test_retention_keeps_versions": _FILES,
    "test_a_large_load": _INGEST,
    "test_a_load_whose_sort": _INGEST,
    "test_a_moment_parts_what_came_before": "without a network a commit ends before the time that it bears",
    "test_an_index_is_used": _PLAN,
    "test_reads_do_not_grow_with_the_rows_around": _PLAN,
    "test_a_change_stream_goes_on_behind_its_token": "expects the changes of one commit in the order of their writes",
    "test_a_quotient_equals_the_one_that_was_stored": _FRAGMENTS,
    "test_aggregates_of_numerics_stay_exact": _FRAGMENTS,
    "test_changes_that_store_declared_digits": _FRAGMENTS,
    "test_a_pattern_for_a_column_with_uneven_values": _FRAGMENTS,
    "test_a_large_join_takes_the_vector_executor": _FRAGMENTS,
    "test_the_row_executor_gives_up_a_run": _FRAGMENTS,
    "test_members_of_jsonb_keep_a_query": _FRAGMENTS,
    "test_a_plain_query_with_parameters_stays": _FRAGMENTS,
    "test_a_result_that_duckdb_would_ask_us_to_compute": _FRAGMENTS,
    "test_a_join_with_an_equality_is_left": _FRAGMENTS,
    "test_a_large_join_does_not_fail_for_rows": _FRAGMENTS,
    "test_a_condition_guards_the_next_one_in_a_large": _FRAGMENTS,
    "test_subqueries_leave_a_page_in_its_order": _FRAGMENTS,
    "test_a_row_plan_is_cached": _FRAGMENTS,
    "test_an_index_serves_the_rare_values": _FRAGMENTS,
    "test_rows_that_the_first_comparison_rejects": _FRAGMENTS,
    "test_a_separate_page_sees": _PLAN,
    "test_a_comparison_of_a_join_key_also_narrows": "counts the rows of scans, which run in the groups here",
    "test_planning_work_stays_bounded_in_deep_nesting[SELECT a.id FROM": "its bound is for a query without fragments",
    "test_a_page_reads_few_rows_and_gives_the_right_ones[query67]": _TRIPS,
    "test_an_index_is_kept_where_duckdb_would_compare_all_pairs[SELECT count((": _TRIPS,
    "test_an_index_of_local_times_serves": _TRIPS,
    "test_a_skip_scan_": "sharded tables have no skip scan, whose every skip would be a trip",
    "test_a_function_is_called_for_the_rows_of_the_page_alone": "a first statement runs again once it has its locks",
    "test_a_sample_counts_values_that_come_in_runs": "the estimate needs the clause, which the catalog lacks here",
    "test_a_committed_load_needs_no_second_look": "expects that no other node can write",
    "test_a_complex_query_shows_its_nodes": "expects no line for the groups",
    "test_blocks_that_are_read_are_counted": _FILES,
}


def skip_what_needs_the_root(items: list[pytest.Item]) -> None:
    for item in items:
        if reason := next((reason for name, reason in SKIPPED.items() if item.name.startswith(name)), None):
            item.add_marker(pytest.mark.skip(reason=reason))


def shard_everything(patch: pytest.MonkeyPatch) -> None:
    declared, start, release = sharding_rules.shard_columns, Instance.__init__, Store._release

    def shard_columns(table: Table) -> tuple[int, ...]:
        return declared(table) or table.primary_key[:1]

    def start_with_groups(instance: Instance, *arguments: Any) -> None:
        start(instance, *arguments)
        store = instance.store
        if type(store) is Store and store.replica is None:
            vars(store)["groups"] = LocalGroups(store, GROUPS, led={0})
            sharding.shard_tables(TableStore(store, upgraded))

    def release_with_groups(store: Store, log_is_empty: bool) -> None:
        if groups := vars(store).pop("groups", None):
            groups.close()
        release(store, log_is_empty)

    patch.setattr(sharding_rules, "shard_columns", shard_columns)
    patch.setattr(sharding, "shard_columns", shard_columns)
    patch.setattr(Instance, "__init__", start_with_groups)
    patch.setattr(Store, "_release", release_with_groups)
