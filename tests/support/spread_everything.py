"""`pytest --spread`: every database that this process opens has two groups, and all its tables are spread over them.

The catalog stays as it is. A table without PARTITION BY HASH is spread by the first column of its primary key.
"""
from __future__ import annotations

from typing import Any

import pytest

from phantomdb.core.catalog.objects import Table
from phantomdb.core.instance import Instance
from phantomdb.core.storage.store import LocalStore
from phantomdb.core.tables import spread_rules, spreading
from phantomdb.core.tables.rows import TableStore
from phantomdb.testing.local_groups import LocalGroups

GROUPS = 2


def spread_everything(patch: pytest.MonkeyPatch) -> None:
    declared, start, release = spread_rules.spread_columns, Instance.__init__, LocalStore._release

    def spread_columns(table: Table) -> tuple[int, ...]:
        return declared(table) or table.primary_key[:1]

    def start_with_groups(instance: Instance, *arguments: Any) -> None:
        start(instance, *arguments)
        store = instance.store
        if type(store) is LocalStore and store.replica is None:
            vars(store)["groups"] = LocalGroups(store, GROUPS)
            spreading.spread_tables(TableStore(store))

    def release_with_groups(store: LocalStore, log_is_empty: bool) -> None:
        if groups := vars(store).pop("groups", None):
            groups.close()
        release(store, log_is_empty)

    patch.setattr(spread_rules, "spread_columns", spread_columns)
    patch.setattr(spreading, "spread_columns", spread_columns)
    patch.setattr(Instance, "__init__", start_with_groups)
    patch.setattr(LocalStore, "_release", release_with_groups)
