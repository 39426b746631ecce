"""Sharded tables: the rules of their rows and indexes (core/storage/sharding/rules.py).

    index                      hashed                                  so the entry lies
    has the sharded columns     these                                   with its row
    other, not unique          those in the row key at its end         with its row; a lookup asks all groups
    other, unique              its values                              anywhere; equal values meet in one key

A table without a primary key is sharded by its hidden row number. A database without groups has no rules: it only
records the clause, until shard_tables() runs (sharding.py).
"""

from __future__ import annotations

from phantomdb.core._ext.sharding.placement import rule_bytes
from phantomdb.core._ext.storage.transactions.transaction import TransactionCore, TransactionKeySpace
from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.keys import id_prefix
from phantomdb.core.catalog.objects import Index, Table
from phantomdb.core.indexes.layout import IndexLayout
from phantomdb.core.storage.sharding import rules
from phantomdb.core.tables.layout import TableLayout
from phantomdb.core.tables.layout_cache import LayoutCache


def shard_columns(table: Table) -> tuple[int, ...]:
    """The columns of the table's key that are hashed; none if it is not declared as sharded."""
    return table.primary_key if table.spread_by and table.has_hidden_key else table.spread_by


def rules_of(layout: TableLayout) -> dict[int, bytes]:
    """The rules of a table and its indexes, by id."""
    table, hashed = layout.table, shard_columns(layout.table)
    if not hashed:
        return {}
    row_key = [
        (*column, hashed.index(number) + 1 if number in hashed else 0)
        for column, number in zip(layout.keys.codec.columns, table.primary_key, strict=True)
    ]
    return {
        table.id: rule_bytes(row_key),
        **{index.index.id: _index_rule(table, index, row_key) for index in layout.indexes},
    }


def hashed_positions(table: Table, index: Index | None, *, with_row: bool = False) -> tuple[int, ...]:
    """Where the hashed columns are in the primary key or an index, in the order of hashing. None are if it hashes the
    row key at its end; and `with_row`, if its entries do not lie with their rows."""
    hashed = shard_columns(table)
    plain = (
        table.primary_key
        if index is None
        else [
            None if part.path or index.is_multi_key or not index.is_ordered else part.column for part in index.columns
        ]
    )
    if set(hashed) <= set(plain):
        return tuple([plain.index(number) for number in hashed])
    return tuple(range(len(plain))) if index is not None and index.is_unique and not with_row else ()


def _index_rule(table: Table, layout: IndexLayout, row_key: list[tuple[int, bool, bool, int]]) -> bytes:
    places = {at: place for place, at in enumerate(hashed_positions(table, layout.index), 1)}
    columns = [(*column, places.get(at, 0)) for at, column in enumerate(layout.keys.codec.columns)]
    return rule_bytes(columns if places else columns + row_key)


def has_groups(keys: TransactionKeySpace) -> bool:
    """The row comes with a new version of the catalog, so no definition can miss it."""
    return keys.get(rules.HAS_GROUPS) is not None


def ids_of(table: object) -> list[int]:
    return [table.id, *(index.id for index in table.indexes)] if isinstance(table, Table) else []


def follow_catalog(layouts: LayoutCache, core: TransactionCore, before: Catalog, after: Catalog) -> None:
    """Writes the rules that a change of the catalog calls for. Each change of a rule comes with work that writes the
    rows anew. A declared table that still lies in the root stays there."""
    keys = TransactionKeySpace(core, rules.PREFIX)
    for number in after.objects.differences(before.objects):
        old, new = before.get(number), after.get(number)
        was, will_be = (shard_columns(table) if isinstance(table, Table) else () for table in (old, new))
        is_declared = isinstance(new, Table) and (not isinstance(old, Table) or old.spread_by != new.spread_by)
        if (was or will_be) and (keys.get(id_prefix(number)) or (is_declared and has_groups(keys))):
            wanted = rules_of(layouts.of(new)) if isinstance(new, Table) else {}
            write_rules(keys, dict.fromkeys(ids_of(old), b"") | wanted)


def write_rules(keys: TransactionKeySpace, wanted: dict[int, bytes]) -> None:
    for number, rule in wanted.items():
        if (keys.get(id_prefix(number)) or b"") != rule:
            keys.put(id_prefix(number), rule)
