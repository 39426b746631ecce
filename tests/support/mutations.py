"""Mistakes in the Python source, each with the test that must notice it. tests/test_mutations.py makes them."""

from __future__ import annotations

from typing import NamedTuple


class Mutation(NamedTuple):
    file: str  # in the package
    right: str  # stands in the file once
    wrong: str
    test: str


_CUT = "tests/server/test_cut_connections.py::test_a_write_happens_once_or_its_error_says_unknown"
_ELECTIONS = "tests/cluster/locks/test_simulated_elections.py"
_SWEEP = "tests/core/crash/test_crash_sweep.py::test_sampled_crashes_lose_nothing"

MUTATIONS = {
    # exclusion constraints
    "a booking does not rely on the absence of others": Mutation(
        "query/tables/exclusions.py",
        "            cover_validated(space, start, stop)",
        "            pass",
        "tests/concurrency/test_exclusions.py::test_a_booking_that_the_snapshot_lacks_is_not_overbooked",
    ),
    "an update that keeps its entries is not seen by other writers": Mutation(
        "query/tables/exclusions.py",
        "space.write(self.index.entries(row, row_key))",
        "pass",
        "tests/concurrency/test_exclusions.py::test_a_change_that_keeps_the_entries_still_meets_a_new_row",
    ),
    # forwarded and repeated requests
    "a write is sent again although it may have run": Mutation(
        "server/delivery.py",
        "if self is Delivery.UNKNOWN and not is_idempotent:",
        "if False:",
        f"{_CUT}[shards-http insert-inner-after]",
    ),
    "a query that calls a function passes for a read": Mutation(
        "query/access/effects.py",
        "may_write=bool((traits | _traits(policies, policies, catalog)) & (EFFECTS | MODIFIES)),",
        "may_write=False,",
        f"{_CUT}[shards-connect select-client-after]",
    ),
    # backups
    "a copied folder passes for its original": Mutation(
        "core/storage/history.py",
        "return original is not None and original.id == history.id",
        "return False",
        "tests/backups/test_ownership.py::test_a_copy_is_the_same_database_with_a_history_of_its_own",
    ),
    "a chain of changes passes over a missing file": Mutation(
        "backups/contents.py",
        "return self._following[base]",
        "return [file for file in self.changes[base.series] if file.end > base.start]",
        "tests/property/test_archives.py::test_a_restore_is_exact_or_fails[0]",
    ),
    "a folder that a restore has left unfinished opens": Mutation(
        "core/storage/store_files.py",
        "if not self.is_being_built:",
        "if False:",
        "tests/backups/test_stopped.py::test_what_a_killed_restore_of_an_archive_leaves_is_refused_and_replaced",
    ),
    # locks across groups
    "a statement locks its reads whoever is writing there": Mutation(
        "core/storage/sharding/participant.py",
        "return self._leading.validate_and_lock(checks, checks, fresh)",
        'outcome = self._leading.validate_and_lock(checks, Checks(0, b"", part.writes, False), fresh)\n'
        '        return outcome or self._leading.hold(held.holding, Checks(0, part.reads, b"", False), 0) or 0',
        "tests/cluster/transactions/test_simulation.py::test_constraints_hold_across_groups[30]",
    ),
    "a strong lock does not ask the followers": Mutation(
        "cluster/leading_table.py",
        "yield self.collect is None or ",
        "yield True or ",
        "tests/cluster/locks/test_across_nodes.py::test_each_node_shows_all_locks_and_who_waits_for_whom[followers]",
    ),
    "a transaction that has only locked does not ask whether its locks have lasted": Mutation(
        "core/storage/sharding/remote_intents.py",
        "if must_have_lasted and not have_lasted:",
        "if False:",
        "tests/cluster/locks/test_across_nodes.py::test_a_transaction_fails_if_a_new_leader_has_forgotten_its_lock",
    ),
    # the lock service, checkpoints and log truncation
    "a new leader grants advisory locks before the nodes have claimed theirs": Mutation(
        "cluster/locks/sessions.py",
        "node.log.expects_claims = True",
        "pass",
        f"{_ELECTIONS}::test_a_lock_outlasts_an_election_that_its_node_has_missed",
    ),
    "a claim counts after its token has ended": Mutation(
        "cluster/locks/sessions.py",
        "self.claims.tokens.get(self.node) == claim.token",
        "True",
        f"{_ELECTIONS}::test_a_node_that_returns_too_late_has_lost_its_lock",
    ),
    "a checkpoint names entries that its tables lack": Mutation(
        "core/storage/replication.py",
        "index = tree.newest_in_tables",
        "index = store.replica.last",
        "tests/cluster/store/test_replacement.py::test_a_checkpoint_ends_before_the_entries_that_no_majority_has",
    ),
    "a log is truncated past a mark that no majority has": Mutation(
        "core/storage/store_files.py",
        "if index > max(newest, self.replica.start) and not self.is_resting:",
        "if False:",
        "tests/cluster/store/test_replacement.py::test_a_log_keeps_a_mark_that_no_majority_has",
    ),
    # formats and pages
    "a record's size is left out of the manifest's checksum": Mutation(
        "core/storage/manifest.py",
        "crc32c_of(payload, crc32c_of(size))) + payload",
        "crc32c_of(payload)) + payload",
        "tests/docs/test_formats.py::test_tables_hold_what_was_flushed",
    ),
    "an option's default is not that of the manual": Mutation(
        "core/storage/options/__init__.py",
        "4 * _KIB,\n            limits.MIN_BLOCK_BYTES",
        "8 * _KIB,\n            limits.MIN_BLOCK_BYTES",
        "tests/docs/test_docs.py::test_made_page_is_up_to_date",
    ),
    "a feed yields plain tuples": Mutation(
        "core/storage/feed.py",
        "yield Batch(timestamp, changes_of",
        "yield (timestamp, changes_of",
        "tests/docs/test_docs.py::test_the_python_of_each_page_runs",
    ),
    "importing the package loads json": Mutation(
        "__init__.py",
        "TYPE_CHECKING = False",
        "import json\nTYPE_CHECKING = False",
        "tests/test_packaging.py::test_import_is_light",
    ),
    # ingest
    "an ingest does not flush earlier commits": Mutation(
        "core/storage/ingest.py",
        "installing = False",
        "installing, background.flush = False, lambda: None",
        "tests/core/storage/test_ingest.py::test_an_ingest_is_ordered_between_the_commits_around_it",
    ),
    "ingested pairs get no timestamp": Mutation(
        "core/storage/ingest.py",
        "base_ts=timestamp",
        "base_ts=0",
        "tests/core/storage/test_ingest.py::test_history_tells_one_moment",
    ),
    "a refused ingest leaves its files": Mutation(
        "core/storage/ingest.py",
        "writer.discard()\n                raise\n            if writer.tables",
        "raise\n            if writer.tables",
        "tests/core/storage/test_ingest.py::test_out_of_order_is_named_and_nothing_is_added",
    ),
    "tables are removed though the manifest may name them": Mutation(
        "core/storage/ingest.py",
        "if not installing:",
        "if True:",
        "tests/core/storage/test_ingest.py::test_an_edit_that_cannot_be_synced_or_withdrawn_says_commit_unknown",
    ),
    "an ingest goes below tables that it overlaps": Mutation(
        "core/storage/ingest.py",
        "if depth and overlapping(",
        "if False and overlapping(",
        "tests/core/storage/test_ingest.py::test_tables_go_as_deep_as_nothing_is_in_the_way",
    ),
    "feeds are not told of an ingest": Mutation(
        "core/storage/ingest.py",
        "publish_ingest(timestamp, first, last)",
        "publish_ingest(timestamp, None, last)",
        "tests/core/storage/test_ingest.py::test_an_open_feed_sees_ingests_in_commit_order",
    ),
    # checkpoints, verify and repair
    "a checkpoint leaves out the memtables": Mutation(
        "core/storage/checkpoint.py",
        "pinned(flushed=True)",
        "pinned()",
        "tests/embedded/test_maintenance.py::test_a_checkpoint_holds_what_was_committed",
    ),
    "a checkpoint only links its files": Mutation(
        "core/storage/checkpoint.py",
        "if error.errno not in NO_LINK:",
        "if True:",
        "tests/embedded/test_maintenance.py::test_a_checkpoint_on_another_device_copies",
    ),
    "a folder without CURRENT opens as a new database": Mutation(
        "core/storage/store_files.py",
        "self._require_no_files()",
        "pass",
        "tests/core/storage/test_repair.py::test_the_manifest_is_rebuilt",
    ),
    "verify does not read a table's blocks": Mutation(
        "core/storage/verification.py",
        "file.verify()",
        "pass",
        "tests/embedded/test_maintenance.py::test_no_flipped_bit_in_tables_goes_unnoticed",
    ),
    "verify does not read the log": Mutation(
        "core/storage/verification.py",
        "replay_log(self.files, self.directory, tree.first_log_segment, is_lost)",
        "pass",
        "tests/embedded/test_maintenance.py::test_damage_in_each_kind_of_file_is_named",
    ),
    "verify does not compare a table with the manifest": Mutation(
        "core/storage/verification.py",
        "properties = file.properties\n",
        "return\n",
        "tests/embedded/test_maintenance.py::test_a_table_of_the_same_size_is_not_the_same_table",
    ),
    "verify takes any value for that of a key": Mutation(
        "core/storage/verification.py",
        "self.marks[index] == _mark(key, value_bytes)",
        "True",
        "tests/embedded/test_maintenance.py::test_a_pointer_must_lead_to_the_value_of_its_key",
    ),
    "repair does not save damaged files": Mutation(
        "core/storage/repair.py",
        "link_or_copy(self.files, self.path(name), os.path.join(folder, target))",
        "pass",
        "tests/core/storage/test_repair.py::test_repair_keeps_all_but_what_is_damaged",
    ),
    "repair uses tables that were replaced": Mutation(
        "core/storage/repair.py",
        "if number in salvaged.removed:",
        "if False:",
        "tests/core/storage/test_repair.py::test_what_whole_records_of_the_manifest_say_is_not_forgotten",
    ),
    "repair takes a table's index for data": Mutation(
        "core/storage/salvage.py",
        "entries[0][0] <= last_key and all(",
        "False and all(",
        "tests/core/storage/test_repair.py::test_blocks_are_found_without_footer_or_lengths",
    ),
    # crashes and failing disks
    "an edit of the manifest is not synced": Mutation("core/storage/manifest.py", "self._file.sync()", "pass", _SWEEP),
    "a new manifest is not synced": Mutation(
        "core/storage/manifest.py", "file.pwrite(data, 0)\n            file.sync()", "file.pwrite(data, 0)", _SWEEP
    ),
    "a new folder's name is not synced": Mutation(
        "core/storage/store_files.py", "self.file_system.sync_dir(os.path.dirname(self.directory))", "pass", _SWEEP
    ),
    "one partition is flushed before the log is synced": Mutation(
        "core/storage/background.py",
        "self.store.manifest.partitions > 1 or self.store.replica",
        "self.store.replica",
        _SWEEP,
    ),
    "pointers are flushed before their values are synced": Mutation(
        "core/storage/background.py", "self.control.sync_values()\n        synced_s", "pass\n        synced_s", _SWEEP
    ),
    "writers are not told that the disk is full": Mutation(
        "core/storage/background.py",
        "set_background_failure(0 if error is None else _status_of(error))",
        "set_background_failure(0)",
        "tests/core/crash/test_faults.py::test_a_full_disk_refuses_writes_until_there_is_space",
    ),
    "writers are not told that there is space again": Mutation(
        "core/storage/background.py",
        "self._errors.pop(kind, None) is not None",
        "False",
        "tests/core/crash/test_faults.py::test_a_full_disk_refuses_writes_until_there_is_space",
    ),
    "closing does not seal the manifest": Mutation(
        "core/storage/store.py",
        "self.manifest.seal()  ",
        "pass  ",
        "tests/core/crash/test_bit_flips.py::test_damage_to_the_last_flush_is_not_taken_for_a_torn_write",
    ),
    "open databases are forgotten at exit": Mutation(
        "embedded/instance.py",
        "atexit.register(_abandon_all)",
        "",
        "tests/crash/test_short_programs.py::test_a_normal_end_skips_no_numbers",
    ),
    "open stores are forgotten at exit": Mutation(
        "core/storage/store.py",
        "        store.abandon()",
        "        pass",
        "tests/core/storage/test_store.py::test_a_program_that_ends_without_close_is_silent_and_keeps_its_data",
    ),
    # transactions and compaction
    "get_for_update keeps its snapshot after waiting": Mutation(
        "core/storage/transactions.py",
        "if self._core.refresh() and self._after_refresh",
        "if False and self._after_refresh",
        "tests/concurrency/test_invariants.py::test_counters_by_get_for_update_meet_no_conflict",
    ),
    "nobody looks for deadlocks": Mutation(
        "core/storage/locks/table.py",
        "self._break_deadlocks(request)",
        "pass",
        "tests/concurrency/test_invariants.py::test_a_deadlock_ends_with_one_starting_again",
    ),
    "flushed memtables are forgotten under a scan": Mutation(
        "core/storage/store_files.py",
        "self._flushed += flushed",
        "pass",
        "tests/concurrency/test_readers.py::test_scan_keeps_what_it_began_with",
    ),
    "timestamps are dropped that a range delete needs": Mutation(
        "core/storage/background.py",
        "forget_ts=not elsewhere",
        "forget_ts=True",
        "tests/core/storage/test_partitions.py::test_a_range_delete_hides_only_what_is_older_in_every_partition",
    ),
    "a feed misses that the log was shortened while it began": Mutation(
        "core/storage/feed.py",
        "store.log_complete_from_ts == complete_from_ts",
        "True",
        "tests/core/storage/test_history.py::test_a_feed_notices_that_the_log_was_shortened_while_it_began",
    ),
    "a compaction leaves the cache cold": Mutation(
        "core/storage/background.py",
        "hand_over(replaced, handles)",
        "pass",
        "tests/core/storage/test_memory.py::test_a_compaction_leaves_the_cache_as_warm_as_it_was",
    ),
    # tables
    "opening does not resume index builds": Mutation(
        "query/tables/maintenance.py",
        "unfinished_builds(tables.catalogs.as_of(0)), left_ids",
        "[], left_ids",
        "tests/query/tables/test_maintenance.py::test_opening_goes_on_with_a_build",
    ),
    "an index build that a crash interrupted stays unfinished": Mutation(
        "query/tables/maintenance.py",
        "unfinished_builds(tables.catalogs.as_of(0)), left_ids",
        "[], left_ids",
        "tests/crash/test_definitions_sweep.py::test_sampled_crashes_leave_whole_definitions",
    ),
    "an index build that fails is forgotten": Mutation(
        "query/tables/maintenance.py",
        "self._waiting.append(item)\n                self._condition.notify_all()\n            raise",
        "pass\n            raise",
        "tests/query/tables/test_maintenance.py::test_create_index_is_shown_and_handed_over",
    ),
    "the sweeper keeps a delete that a foreign key refused": Mutation(
        "query/tables/sweep.py",
        "rows.transaction.core.rollback_to(mark)",
        "pass",
        "tests/query/tables/test_maintenance.py::test_the_sweeper_obeys_foreign_keys",
    ),
    "the sweeper leaves deferred checks deferred": Mutation(
        "query/tables/sweep.py",
        "rows.pending.set_mode(None, False)",
        "pass",
        "tests/query/tables/test_maintenance.py::test_the_sweeper_obeys_foreign_keys",
    ),
    "the sweeper removes rows that have not expired": Mutation(
        "query/tables/reader.py",
        "not expiry.is_alive(row, now)",
        "True",
        "tests/query/tables/test_maintenance.py::test_a_row_that_is_alive_is_never_removed",
    ),
    "changes are decoded by the first catalog": Mutation(
        "query/tables/changes.py",
        "self._catalog_keys.get(VERSION_KEY) != self._version",
        "False",
        "tests/query/tables/test_change_feed.py::test_changes_are_decoded_by_the_definitions_of_their_moment",
    ),
    "a change has no old row": Mutation(
        "query/tables/changes.py",
        "before.get(key) if old_rows is None",
        "None if old_rows is None",
        "tests/query/tables/test_change_feed.py::test_a_change_has_its_old_and_new_row",
    ),
    # queries
    "a dropped attempt keeps its rows": Mutation(
        "query/state/repetition.py",
        "self._dropped_locks.update(dict.fromkeys(self._locks))",
        "pass",
        "tests/frontends/sql/transactions/test_locked_rows.py"
        "::test_a_dropped_attempt_gives_back_its_rows_and_advisory_locks",
    ),
    "scans see the changes in WITH": Mutation(
        "query/executors/rows/changes.py",
        "EarlierRows(make_scan(assembly), assembly.changes.earlier)",
        "make_scan(assembly)",
        "tests/frontends/sql/changes/test_changes_in_with.py"
        "::test_scans_do_not_see_a_change_among_writes_that_have_spilled",
    ),
    "a lock does not stop writers": Mutation(
        "core/storage/locks/holder.py",
        "while number := self._try_row(key, mode, in_all_groups):",
        "while number := 0:",
        "tests/concurrency/test_locks.py::test_a_child_that_has_waited_finds_its_parent_gone",
    ),
    "a new index is not saved as built": Mutation(
        "query/sessions/definitions.py",
        "if after is not change.catalog:",
        "if False:",
        "tests/frontends/sql/changes/test_changes.py::test_an_index_made_over_rows_is_used",
    ),
    "a column copy ignores the transaction's own writes": Mutation(
        "query/executors/copies/reading.py",
        "changed.union(own) - expired",
        "changed - expired",
        "tests/query/executors/copies/test_copy_histories.py::test_any_history_gives_the_answers_of_the_row_executor",
    ),
    "a column copy ignores range deletes": Mutation(
        "query/executors/copies/changes.py",
        "self._delete_range(key, stop, timestamp)",
        "pass",
        "tests/query/executors/copies/test_copy_histories.py::test_any_history_gives_the_answers_of_the_row_executor",
    ),
    "DuckDB always sorts NULL last": Mutation(
        "query/executors/vector/lowering/expressions.py",
        "'FIRST' if key.nulls_first else 'LAST'",
        "'LAST'",
        "tests/query/executors/vector/test_lower.py::test_sort_and_limit_give_the_first_rows",
    ),
    "an error repeats the whole statement": Mutation(
        "query/errors.py",
        "len(message) > MESSAGE_CHARACTERS_MAX",
        "False",
        "tests/frontends/sql/syntax/test_bad_input.py::test_what_is_too_large_is_refused",
    ),
    # access
    "a grant to any role counts for all": Mutation(
        "query/catalog/rights.py",
        "grant.role in self.names and ",
        "",
        "tests/query/access/test_reach.py::test_the_report_says_where_rights_come_from_and_what_passes_them",
    ),
    "a policy is no barrier to the user's conditions": Mutation(
        "query/enforcement/guard.py",
        "        return barrier(\n            plan.Filter(\n",
        "        return (\n            plan.Filter(\n",
        "tests/query/access/test_traps.py::test_conditions_that_fail_never_meet_a_hidden_row",
    ),
    "a feed judges an old row by the memberships after its commit": Mutation(
        "query/enforcement/changes.py",
        "as_of=timestamp)",
        "as_of=timestamp + 1)",
        "tests/query/access/test_feeds.py::test_a_commit_that_shows_and_changes_a_row_tells_nothing_of_its_hidden_past",
    ),
    "a feed takes no notice of what the functions of policies read": Mutation(
        "query/enforcement/visible_rows.py",
        "watchers or change.table.id in of_functions",
        "watchers",
        "tests/query/access/test_feeds.py::test_a_copy_is_what_a_fresh_query_gives",
    ),
    "the keys of a provider that is down stay for ever": Mutation(
        "server/users/key_set.py",
        "self._keys if now_s < self._expired_s else None",
        "self._keys",
        "tests/server/test_providers.py::test_the_keys_of_a_provider_that_is_down_stay_for_a_limited_time",
    ),
    "a short RSA key verifies tokens": Mutation(
        "server/users/key_set.py",
        "key.key_size < RSA_BITS_MIN",
        "False",
        "tests/server/test_providers.py::test_weak_keys_and_keys_for_other_work_verify_nothing",
    ),
    "a subscription has the schemas that the server hides": Mutation(
        "query/state/identity.py",
        "self.exposed_schemas = other.exposed_schemas",
        "pass",
        "tests/server/test_exposure.py::test_subscriptions_have_nothing_of_a_hidden_schema",
    ),
    "a relayed request gets what the leader offers": Mutation(
        "server/guard.py",
        "if EXPOSED in headers:",
        "if False:",
        "tests/cluster/servers/test_users.py::test_what_a_follower_closes_stays_closed_at_a_leader_that_offers_it",
    ),
    "a nested insert does not wait for its parent's triggers": Mutation(
        "frontends/graphql/fields/writing.py",
        "if entity.table.triggers:",
        "if False:",
        "tests/frontends/graphql/test_nested_statements.py::test_rows_and_triggers_are_those_of_the_statements",
    ),
    # the server's limits
    "a body is read before its request is admitted": Mutation(
        "server/routes/operations.py",
        "if operation.traits.admits_users or method in readers:",
        "if False:",
        "tests/server/test_budgets.py::test_a_refused_caller_is_answered_before_the_body_comes",
    ),
    "each operation of a batch gets a new time limit": Mutation(
        "server/users/tickets.py",
        "self.worked_s += worked_s",
        "pass",
        "tests/server/test_budgets.py::test_the_operations_of_a_batch_share_one_time_limit",
    ),
    "a subscription runs again without a budget": Mutation(
        "server/graphql/reruns.py",
        "run_budgeted(self._watchdog, budget,",
        "run_budgeted(self._watchdog, None,",
        "tests/server/test_budgets.py::test_a_greedy_subscription_ends_with_the_code",
    ),
    "waiting users are served in the order of arrival": Mutation(
        "server/admission/slots.py",
        "if slot.user in self._running_of:",
        "if False:",
        "tests/server/test_budgets.py::test_the_user_with_the_fewest_running_requests_goes_first",
    ),
}
