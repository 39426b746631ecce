"""Foreign keys that leave out the tenant, between tables that are sharded by it.

    task    (id PRIMARY KEY, tenant)             stored by (tenant, id); an index leads from id to the row
    remark  (tenant, task REFERENCES task)       sharded by tenant

Nearly every child has the tenant of its parent, but none has to. So a child looks for its parent under its own tenant
first, which needs no other group. If the parent is not there, the child *marks* the parent's primary key:

    t | marks | primary key   ->   (empty)       it lies with the entry of that key in the primary index

A parent without a mark has children in its own tenant only, and its delete looks nowhere else. The commit validates
that the mark is still absent. A parent that leaves its place while it may keep children is marked too, since a row of
another tenant may get its key. A needless mark costs only a wider search, so marks stay until the table is emptied.

Queries ask coarser marks, which are written here too: shared.py.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.query._ext.rows.spilling import KeyCounts, Spool, spooled
from phantomdb.query._ext.rows.writing import ReferenceRule, refer_to
from phantomdb.query.catalog.keys import ID_BYTES, ROWS_PREFIX, id_prefix
from phantomdb.query.catalog.objects import Action, ForeignKey, Table
from phantomdb.query.indexes.keys import OrderedKeys, after, picker
from phantomdb.query.tables.constraints import Departure, Reference, by_parent_key, same_keys
from phantomdb.query.tables.rows import RowTransaction, get_validated
from phantomdb.query.tables.tenants.shared import SharedTenants
from phantomdb.query.tables.unique_keys import beginning_with
from phantomdb.query.values import Kind, Value

if TYPE_CHECKING:
    from phantomdb.query.indexes.layout import IndexLayout
    from phantomdb.query.tables.layout import TableLayout

FETCHED_PARENTS = 2048  # whose marks and children are asked for at once
_ROWS = bytes([ROWS_PREFIX])


def tenant_columns(child: Table, key: ForeignKey, parent: Table) -> list[tuple[int, int]]:
    """(column of the child, column of the parent) for each of the parent's shard prefix, if the foreign key refers to
    the primary key, and the child is sharded by columns of the same types. Otherwise none."""
    if (
        parent.primary_index is None
        or sorted(key.target_columns) != sorted(parent.primary_key)
        or len(child.spread_by) != len(parent.spread_by)
        or key.condition is not None
        or any(table.is_flexible or table.skips_foreign_keys for table in (child, parent))
    ):
        return []
    tenant = [pair for pair in zip(child.spread_by, parent.spread_by, strict=True) if pair[1] not in parent.primary_key]
    types = [
        (child.column_by_id(own).type, parent.column_by_id(other).type)
        for own, other in (*tenant, *zip(key.columns, key.target_columns, strict=True))
    ]
    is_on_bytes = all(same_keys(own, other) and own.kind is not Kind.INTERVAL for own, other in types)
    return tenant if is_on_bytes and {own for own, _ in tenant}.isdisjoint(key.columns) else []


class TenantReference(Reference):
    """A foreign key that has tenant_columns(). Its parent_key() is the row that the parent would be in the child's
    tenant; a Departure has the key of the parent's entry, like that of any other foreign key to an index."""

    def __init__(self, child: TableLayout, key: ForeignKey, parent: TableLayout) -> None:
        super().__init__(child, key, parent)
        assert parent.table.shard_prefix is not None
        self._anywhere = Reference(child, key, parent)
        self._marks = id_prefix(parent.table.shard_prefix.marks)
        self._shared = SharedTenants(parent)
        self._pick_row_key = picker([parent.positions[number] for number in parent.table.key_columns])
        self._tenant_width = len(parent.table.shard_prefix.places)
        of_child, of_parent = zip(*tenant_columns(child.table, key, parent.table), strict=True)
        columns = dict(zip((*of_parent, *key.target_columns), (*of_child, *key.columns), strict=True))
        self._pick_place = picker([child.positions[columns[number]] for number in parent.table.key_columns])
        self._pick_tenant = picker([parent.positions[number] for number in of_parent])
        formats = {columns[number]: parent.keys.formats[at] for at, number in enumerate(parent.table.key_columns)}
        self._in_tenant = _tenant_access(child, of_child, key.columns, formats)
        ReferenceRule.__init__(  # again: the writer also watches the tenants, and leaves both sides to this class
            self,
            child,
            sorted({child.positions[number] for number in columns.values()}),
            parent.row_key_positions,
            None,
            None,
            None,
            on_delete="",
            is_deferrable=key.is_deferrable,
            asks_python=True,
        )

    def _entry_of(self, place: bytes) -> bytes:
        """The key in the primary index for the whole key of a row."""
        return self._parent_keys.prefix + self.parent.without_shard_prefix(place)[ID_BYTES:]

    def _mark_of(self, entry: bytes) -> bytes:
        return self._marks + entry[ID_BYTES:]

    def _mark(self, core: TransactionCore, entry: bytes) -> None:
        space, mark = TransactionKeySpace(core, ROWS_PREFIX), self._mark_of(entry)
        if space.get(mark) is None:  # two writers of one key would conflict
            space.put(mark, b"")

    def _mark_vacant(self, core: TransactionCore, entry: bytes) -> None:
        """Marks a key that may have children and no row. SharedTenants.may_lag() needs the write, also if the mark is
        there."""
        space, mark = TransactionKeySpace(core, ROWS_PREFIX), self._mark_of(entry)
        if space.get(mark) is None or not self._shared.has_all(core):
            space.put(mark, b"")

    def note_unchecked(self, core: TransactionCore, key: bytes) -> None:
        self._shared.add_all(core, key)

    # ---------------------------------------------------------------- the side of the child

    def parent_key(self, row: Sequence[Value]) -> bytes | None:
        if None in self._pick_child(row):
            return super().parent_key(row)
        return self.parent.keys.prefix + self.parent.keys.encode(self._pick_place(row))

    def parent_exists(self, core: TransactionCore, rows: RowTransaction | None, key: bytes) -> bool:
        if key.startswith(self.parent.keys.prefix):
            if refer_to(core, _ROWS + key):
                return self.parent.expiry is None or super().parent_exists(core, rows, self._entry_of(key))
            key = self._entry_of(key)
        # Validated by its value, since another transaction may give the key to a row of another tenant.
        if (row_key := get_validated(TransactionKeySpace(core, ROWS_PREFIX), key)) is None:
            self._mark_vacant(core, key)
        else:
            self._mark(core, key)
            self._shared.add(core, self.parent.key_of(row_key))
        return super().parent_exists(core, rows, key)

    def fetch_further(self, core: TransactionCore, keys: Iterable[bytes]) -> None:
        start = _ROWS + self.parent.keys.prefix
        places = list({key[len(_ROWS) :] for key in keys if key.startswith(start)})
        if len(places) > 1:
            with KeySpace(core.engine, ROWS_PREFIX).snapshot_at(core.snapshot_timestamp) as stored:  # not a read
                entries = [self._entry_of(place) for place in places if stored.get(place) is None]
            _prefetch(core, [*entries, *map(self._mark_of, entries)])

    # ---------------------------------------------------------------- the side of the parent

    def departure(self, old: Sequence[Value], new: Sequence[Value] | None) -> Departure | None:
        departure = super().departure(old, new)
        return departure and replace(departure, tenant=self._pick_tenant(old))

    def note_abandoned(self, core: TransactionCore, old: Sequence[Value], new: Sequence[Value] | None) -> None:
        entry = self._key_of(self._pick_parent(old))
        self._mark_vacant(core, entry)
        if new is not None and self._key_of(self._pick_parent(new)) == entry:  # it changes its tenant
            self._shared.add(core, self.parent.keys.prefix_of(self._pick_row_key(new)))

    def note_actions(self, core: TransactionCore, rows: RowTransaction | None, gone: Sequence[Departure]) -> None:
        """A trigger may have kept a child from its action."""
        spared = spooled(filter(self._may_spare, gone), "constraints")
        for departure in self._with_children(core, rows, spared) if spared else ():
            if not self.parent_exists(core, rows, departure.parent_key):
                self.note_unchecked(core, departure.parent_key)

    def _may_spare(self, departure: Departure) -> bool:
        action = self.key.on_delete if departure.became is None else self.key.on_update
        is_delete = action is Action.CASCADE and departure.became is None
        return action not in (Action.NO_ACTION, Action.RESTRICT) and any(
            trigger.on_delete if is_delete else trigger.on_update
            for trigger in self.child.table.triggers
            if not (trigger.is_after or trigger.for_statement)
        )

    def check_departures(self, core: TransactionCore, rows: RowTransaction | None, gone: Sequence[Departure]) -> None:
        """Those without children need no check: a later child looks for its parent itself."""
        referenced = self._with_children(core, rows, gone)
        for departure in referenced:
            self._mark_vacant(core, departure.parent_key)
        super().check_departures(core, rows, referenced)

    def _with_children(
        self, core: TransactionCore, rows: RowTransaction | None, gone: Sequence[Departure]
    ) -> Sequence[Departure]:
        referenced: KeyCounts[bytes] = KeyCounts("constraints")
        found = self.children(core, rows, gone)
        return spooled((departure for departure, _ in found if not referenced.add(departure.parent_key)), "constraints")

    def children(
        self, core: TransactionCore, rows: RowTransaction | None, gone: Sequence[Departure]
    ) -> Iterator[tuple[Departure, bytes]]:
        if self._in_tenant is None or not self.key.is_valid or self.child.expiry is not None:
            yield from self._anywhere.children(core, rows, gone)
            return
        space, (index, keys, order), rest = TransactionKeySpace(core, ROWS_PREFIX), self._in_tenant, iter(gone)
        marked: Spool[Departure] = Spool("cascade")
        unindexed: Spool[tuple[Departure, bytes]] = Spool("cascade")
        while batch := list(islice(rest, FETCHED_PARENTS)):
            wanted = {one: tuple([(*one.tenant, *one.values)[at] for at in order]) for one in batch if one.tenant}
            if len(batch) > 1:
                _prefetch(core, [self._mark_of(one.parent_key) for one in wanted], map(keys.prefix_of, wanted.values()))
            for one in batch:
                if one not in wanted or get_validated(space, self._mark_of(one.parent_key)) is not None:
                    marked.append(one)
                elif len(order) == self._tenant_width:
                    unindexed.append((one, keys.prefix_of(wanted[one])))
                else:
                    for key, value in beginning_with(space, keys, wanted[one]):
                        yield one, key[ID_BYTES:] if index is None else index.row_key(key, value)
        if marked:
            yield from self._anywhere.children(core, rows, marked.contents())
        yield from self._among_rows_of_tenants(core, unindexed.contents())

    def _among_rows_of_tenants(
        self, core: TransactionCore, gone: Sequence[tuple[Departure, bytes]]
    ) -> Iterator[tuple[Departure, bytes]]:
        """The children where no index finds them. Each departure comes with the start of their keys."""
        parents = by_parent_key(departure for departure, _ in gone)
        searched: KeyCounts[bytes] = KeyCounts("cascade")
        for _, start in gone:
            if not searched.add(start):
                TransactionKeySpace(core, ROWS_PREFIX).cover(start, after(start), True)
                for parent_key, row_key in self._anywhere.scan_children(core, start, after(start), parents):
                    yield from ((departure, row_key) for departure in parents[parent_key])


def _tenant_access(
    child: TableLayout, tenant: Sequence[int], columns: Sequence[int], formats: dict[int, str]
) -> tuple[IndexLayout | None, OrderedKeys, list[int]] | None:
    """How to find the children of a parent within its tenant: an index (None: the table), its keys, and for each of
    their first parts its place among the tenant's columns followed by the foreign key's. If no index begins with the
    foreign key, these may be the tenant's alone. None: a search through all tenants reads less."""
    both, row_key = [*tenant, *columns], child.table.key_columns
    ways: list[tuple[IndexLayout | None, OrderedKeys, Sequence[int | None]]] = [(None, child.keys, row_key)]
    for index in child.plain_indexes:
        parts = [part.column for part in index.index.columns]
        ways.append(
            (index, index.keys, parts)
            if index.index.is_unique
            else (index, child.entry_keys(index), [*parts, *row_key])
        )
    has_index = any({*parts[: len(columns)]} == {*columns} for _, _, parts in ways)
    for wanted, among in ((both, ways), (tenant, [] if has_index else ways[:1])):
        for way, keys, all_parts in among:
            first = [number or 0 for number in all_parts[: len(wanted)]]
            if sorted(first) == sorted(wanted) and keys.formats[: len(first)] == tuple(map(formats.get, first)):
                return way, keys, [both.index(number) for number in first]
    return None


def _prefetch(core: TransactionCore, keys: Iterable[bytes], starts: Iterable[bytes] = ()) -> None:
    """Asks the groups at once for these keys, and for those that begin with one of `starts`."""
    if core.engine.has_rules and (routing := core.engine.routing) is not None:
        ranges = [(_ROWS + start, _ROWS + after(start), False) for start in starts]
        routing.prefetch([_ROWS + key for key in keys], core.snapshot_timestamp, ranges)
