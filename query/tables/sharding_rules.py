"""Sharded tables: the rules of their rows and indexes (core/storage/sharding/rules.py).

    index                      hashed                                  so the entry lies
    has the sharded columns    these                                   with its row
    other, not unique          those in the row key at its end         with its row; a lookup asks all groups
    other, unique              its values                              anywhere; equal values meet in one key
    ... an entry with a NULL   those in the row key at its end         with its row, since it is equal to no other

An index of intervals has the values in front wrapped. If these are the sharded columns, its rule hashes them there, so
that a range of its entries has one hash slot. The entries lie with their rows either way.

The index of a primary key that lacks the sharded columns is a unique one, too. A database without groups has no rules:
it only records the clause, until shard_tables() runs (sharding.py).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, cast

from phantomdb.core._ext.storage.sharding import rule_bytes, with_rule_for_nulls
from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.core.storage.limits import FORMAT_OF_DEFINITIONS, FORMAT_OF_ROLES, FORMAT_OF_TYPES
from phantomdb.core.storage.sharding import moves, rules
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.keys import LARGE_VALUES, id_prefix
from phantomdb.query.catalog.objects import Index, Place, Table
from phantomdb.query.catalog.sharding import is_sharded_by_row_number, shard_places
from phantomdb.query.indexes.intervals.classes import STRUCTURE
from phantomdb.query.indexes.layout import IndexLayout
from phantomdb.query.indexes.registry import method_of
from phantomdb.query.plans import plan
from phantomdb.query.tables.layout import TableLayout
from phantomdb.query.tables.layout_cache import LayoutCache
from phantomdb.query.values import Kind, Type

if TYPE_CHECKING:
    from phantomdb.query.indexes.intervals.method import Parts

_WRAPPED_KINDS = Kind.INT, Kind.TEXT, Kind.BYTES, Kind.UUID


def shard_columns(table: Table) -> tuple[int, ...]:
    """The columns of the table's key that are hashed; none if it is not declared as sharded."""
    return table.primary_key if is_sharded_by_row_number(table) else table.spread_by


def _hashed_places(table: Table) -> tuple[Place, ...]:
    return shard_places(table) if table.spread_paths else tuple(map(Place, shard_columns(table)))


def rules_of(layout: TableLayout, allowed_format: int) -> dict[int, bytes]:
    """The rules of a table and its indexes, by id, for nodes that read this format."""
    table, hashed = layout.table, _hashed_places(layout.table)
    if not hashed:
        return {}
    row_key = [
        (*column, hashed.index(place) + 1 if place in hashed else 0)
        for column, place in zip(layout.keys.codec.columns, table.key_places, strict=True)
    ]
    found = {table.id: rule_bytes(row_key)}
    found |= {index.index.id: _index_rule(table, index, row_key, allowed_format) for index in layout.indexes}
    if (prefix := table.shard_prefix) is not None and prefix.marks:  # a row's mark lies with its primary key's entry
        found[prefix.marks] = found[prefix.index]
    if table.large_values_id is not None:  # their keys begin with the row key
        found[table.large_values_id] = found[table.id]
    return found


def has_rule_for_large_values(core: TransactionCore, table: Table) -> bool:
    """Whether they would lie with their rows. In a table that an earlier release has sharded, that is so only from the
    next change of its definition on. The table's fence keeps the answer true until the commit."""
    keys, tracks_reads = TransactionKeySpace(core, rules.PREFIX), core.track_reads(False)
    try:
        return len({keys.get(id_prefix(number)) or b"" for number in (table.id, table.id + LARGE_VALUES)}) == 1
    finally:
        core.track_reads(tracks_reads)


def hashed_positions(table: Table, index: Index | None, *, with_row: bool = False) -> tuple[int, ...]:
    """Where the hashed columns are in the key of a row or in an index, in the order of hashing. None are if it hashes
    the row key at its end; and `with_row`, if its entries do not lie with their rows."""
    hashed = _hashed_places(table)
    plain: Sequence[Place | None] = table.key_places
    if index is not None:
        # a field that is hashed has no array, so a multi-key index has its value as it is
        has_values = index.is_ordered and (not index.is_multi_key or bool(table.spread_paths))
        plain = [Place(part.column, part.path) if has_values and part.column else None for part in index.columns]
    if set(hashed) <= set(plain):
        return tuple([plain.index(place) for place in hashed])
    return tuple(range(len(plain))) if index is not None and index.is_unique and not with_row else ()


def wrapped_positions(table: Table, index: Index) -> tuple[int, ...]:
    """Where the hashed columns are in front of an index of intervals, in the order of hashing. None are unless it has
    them all, with the keys that they have in rows."""
    if index.is_ordered or table.spread_paths or (method := method_of(index, table)).name != STRUCTURE:
        return ()
    parts = cast("Parts", method.parts(index, table))
    front = [parts[at].expression for at in parts.front]
    plain = [one.id if isinstance(one, plan.Column) and _has_plain_key(one.type) else None for one in front]
    return tuple(map(plain.index, table.spread_by)) if set(table.spread_by) <= set(plain) else ()


def _has_plain_key(type_: Type) -> bool:
    return type_.kind in _WRAPPED_KINDS and not (type_.has_key or type_.is_padded or type_.element)


def _index_rule(
    table: Table, layout: IndexLayout, row_key: list[tuple[int, bool, bool, int]], allowed_format: int
) -> bytes:
    index, columns = layout.index, layout.keys.codec.columns
    by_row_key = rule_bytes([(*column, 0) for column in columns] + row_key)
    if allowed_format >= FORMAT_OF_DEFINITIONS and (front := wrapped_positions(table, index)):
        kinds = {place: kind for kind, _, _, place in row_key}
        in_front = [(*column, 0) for column in columns]
        for place, at in enumerate(front, 1):
            in_front[at] = kinds[place], *columns[at][1:], place
        return with_rule_for_nulls(rule_bytes(in_front, is_wrapped=True), by_row_key)
    if not (places := {at: place for place, at in enumerate(hashed_positions(table, index), 1)}):
        return by_row_key
    by_values = rule_bytes([(*column, places.get(at, 0)) for at, column in enumerate(columns)])
    is_primary = table.shard_prefix is not None and index.id == table.shard_prefix.index
    has_nulls_apart = index.nulls_distinct and not is_primary and not hashed_positions(table, index, with_row=True)
    if has_nulls_apart and allowed_format >= FORMAT_OF_TYPES:
        return with_rule_for_nulls(by_values, by_row_key)
    return by_values


def has_groups(keys: TransactionKeySpace) -> bool:
    """The row comes with a new version of the catalog, so no definition can miss it."""
    return keys.get(rules.HAS_GROUPS) is not None


def ids_of(table: object) -> list[int]:
    return list(table.stored_ids) if isinstance(table, Table) else []


def follow_catalog(
    layouts: LayoutCache, core: TransactionCore, before: Catalog, after: Catalog, allowed_format: int
) -> None:
    """Writes the rules that a change of the catalog calls for. Each change of a rule comes with work that writes the
    rows anew. A declared table that still lies in the root stays there, and so does one whose move is put off."""
    keys = TransactionKeySpace(core, rules.PREFIX)
    for number in after.objects.differences(before.objects):
        old, new = before.get(number), after.get(number)
        was, will_be = (shard_columns(table) if isinstance(table, Table) else () for table in (old, new))
        is_declared = isinstance(new, Table) and (
            not isinstance(old, Table) or _hashed_places(old) != _hashed_places(new)
        )
        if (was or will_be) and (keys.get(id_prefix(number)) or (is_declared and _moves_at_once(core, keys, number))):
            wanted = _with_stored_rules(keys, layouts.of(new), allowed_format) if isinstance(new, Table) else {}
            write_rules(keys, dict.fromkeys(ids_of(old), b"") | wanted)


def _moves_at_once(core: TransactionCore, keys: TransactionKeySpace, table: int) -> bool:
    return has_groups(keys) and not moves.is_begun_by(core, table)


def _with_stored_rules(keys: TransactionKeySpace, layout: TableLayout, allowed_format: int) -> dict[int, bytes]:
    """Returns rules_of(), except that an index keeps a stored rule of another format: its entries lie by that."""
    known = [rules_of(layout, format_) for format_ in (FORMAT_OF_ROLES, FORMAT_OF_TYPES, FORMAT_OF_DEFINITIONS)]
    return {
        number: stored if (stored := keys.get(id_prefix(number)) or b"") in [one[number] for one in known] else rule
        for number, rule in rules_of(layout, allowed_format).items()
    }


def write_rules(keys: TransactionKeySpace, wanted: dict[int, bytes]) -> None:
    for number, rule in wanted.items():
        if (keys.get(id_prefix(number)) or b"") != rule:
            keys.put(id_prefix(number), rule)
