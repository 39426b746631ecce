"""`pytest --spread`: every database that this process opens has two groups, and all its tables are spread over them.

The catalog stays as it is. A table without PARTITION BY HASH is spread by the first column of its primary key.
"""

from __future__ import annotations

from typing import Any

import pytest

from phantomdb.core.catalog.objects import Table
from phantomdb.core.instance import Instance
from phantomdb.core.storage.store import LocalStore
from phantomdb.core.tables import sharding, sharding_rules
from phantomdb.core.tables.rows import TableStore
from phantomdb.testing.local_groups import LocalGroups

GROUPS = 2
_FILES = "looks at the root's files or entries"
_PLAN = "expects the plan for a table of the root"
_INGEST = "expects a load to be installed as tables"
# The beginnings of names of tests that cannot pass here.
SKIPPED = {
    "test_a_power_cut": "LocalGroups is not made to outlive a power cut",
    "test_compaction_drops_what_nobody_can_read": _FILES,
    "test_retention_keeps_versions": _FILES,
    "test_a_large_load": _INGEST,
    "test_a_load_whose_sort": _INGEST,
    "test_a_moment_parts_what_came_before": "without a network a commit ends before the time that it bears",
    "test_an_index_is_used": _PLAN,
    "test_reads_do_not_grow_with_the_rows_around": _PLAN,
    "test_a_change_stream_goes_on_behind_its_token": "expects the changes of one commit in the order of their writes",
}


def skip_what_needs_the_root(items: list[pytest.Item]) -> None:
    for item in items:
        if reason := next((reason for name, reason in SKIPPED.items() if item.name.startswith(name)), None):
            item.add_marker(pytest.mark.skip(reason=reason))


def shard_everything(patch: pytest.MonkeyPatch) -> None:
    declared, start, release = sharding_rules.shard_columns, Instance.__init__, LocalStore._release

    def shard_columns(table: Table) -> tuple[int, ...]:
        return declared(table) or table.primary_key[:1]

    def start_with_groups(instance: Instance, *arguments: Any) -> None:
        start(instance, *arguments)
        store = instance.store
        if type(store) is LocalStore and store.replica is None:
            vars(store)["groups"] = LocalGroups(store, GROUPS, led={0})
            sharding.shard_tables(TableStore(store))

    def release_with_groups(store: LocalStore, log_is_empty: bool) -> None:
        if groups := vars(store).pop("groups", None):
            groups.close()
        release(store, log_is_empty)

    patch.setattr(sharding_rules, "shard_columns", shard_columns)
    patch.setattr(sharding, "shard_columns", shard_columns)
    patch.setattr(Instance, "__init__", start_with_groups)
    patch.setattr(LocalStore, "_release", release_with_groups)
