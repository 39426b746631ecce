"""The rules by which the row writer (query/_ext/rows/writing/row_writer.pyx) changes one table.

    rules.updating(positions)    ->  Operation: the triggers, generated columns, checks, indexes and foreign keys that
                                     an update of these columns concerns; likewise inserting() and deleting()

The writer calls the other methods for what it cannot do on bytes, and for its errors.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from contextlib import suppress
from functools import cache, cached_property
from typing import TYPE_CHECKING, cast

from phantomdb.core._ext.storage.transactions import TransactionKeySpace
from phantomdb.core.errors import CorruptionError
from phantomdb.query._ext.rows.writing import IndexRule, Operation, RowRules, RowWriter, Unfinished, finish
from phantomdb.query.catalog.dependencies import parts
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.errors import (
    CardinalityViolation,
    NumericValueOutOfRange,
    QueryError,
    TriggeredDataChange,
)
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import CONTEXT, VOLATILE, facts
from phantomdb.query.plans.rewrite import columns_of
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.tables import violations
from phantomdb.query.tables.actions import plan_actions
from phantomdb.query.tables.reader import StoredRows
from phantomdb.query.tables.row_triggers import BlockTrigger, Event
from phantomdb.query.tables.rows import DEFAULT
from phantomdb.query.tables.serials import SerialsAhead, placed_position, placing
from phantomdb.query.tables.unique_keys import await_deleter, holder
from phantomdb.query.values import Kind, Type, Value, class_of

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.query._ext.values import RowExpression
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.objects import Check, ForeignKey, StoredExpression
    from phantomdb.query.catalog.partitions.routing import Router
    from phantomdb.query.catalog.sequences import SequenceStore
    from phantomdb.query.indexes.layout import IndexLayout
    from phantomdb.query.tables.constraints import Reference
    from phantomdb.query.tables.exclusions import Exclusion
    from phantomdb.query.tables.layout import TableLayout
    from phantomdb.query.tables.layout_cache import LayoutCache
    from phantomdb.query.tables.partition_writes import PartitionMove, PartitionOperations
    from phantomdb.query.tables.rows import RowTransaction

CACHED_OPERATIONS = 200  # of one table
ROUTED_PARTITIONS = 3  # if fewer have rules of their own, testing these costs less than finding a row's partition


def rules_of(layouts: LayoutCache, catalog: Catalog, table: int, *, fires_triggers: bool = True) -> TableRules:
    """The rules for changes of a table. They depend on other tables, too, so each catalog has its own. Raises
    UndefinedTable."""
    rules: TableRules | None = layouts.rules.get((table, fires_triggers))
    if rules is None or rules.catalog.version != catalog.version:
        if layouts.rules_version < catalog.stored_version:  # else each table would keep another old catalog alive
            layouts.rules_version = catalog.stored_version
            layouts.rules.clear()
        rules = layouts.rules[table, fires_triggers] = TableRules(layouts, catalog, table, fires_triggers)
    return rules


def new_reference(child: TableLayout, key: ForeignKey, parent: TableLayout) -> Reference:
    """A foreign key for the writers of both tables."""
    from phantomdb.query.tables.constraints import Reference

    kind = Reference
    if parent.primary_index is not None:
        from phantomdb.query.tables.tenants.references import TenantReference, tenant_columns

        if tenant_columns(child.table, key, parent.table):
            kind = TenantReference
    reference = kind(child, key, parent)
    reference.maker = new_reference
    return reference


class TableRules(RowRules):
    """The rules of one table in one catalog; all threads share them. Without `fires_triggers` they are for the
    database's own work on rows."""

    plan_actions = staticmethod(plan_actions)
    serials_ahead = SerialsAhead

    def __init__(
        self, layouts: LayoutCache, catalog: Catalog, table: int, fires_triggers: bool, *, is_of_partition: bool = False
    ) -> None:
        self._is_of_partition = is_of_partition
        self.layouts, self.catalog, self._fires_triggers = layouts, catalog, fires_triggers
        self.table = catalog.table(table)
        # whether changing a row may call a function on behalf of the role that owns the table
        self.runs_code_of_role = bool(self.table.owned_by) and (
            bool(self.table.triggers) or any(plan.called_routine(part) is not None for part in parts(self.table))
        )
        self.fences = (table, *[key.target for key in self.table.foreign_keys])  # the definitions that it relies on
        self.layout = layout = layouts.of(self.table)
        self.indexes = tuple([IndexRule(index, index.document_index()) for index in layout.indexes])
        self._operations: Bounded[tuple[Event, tuple[int, ...]], Operation] = Bounded(CACHED_OPERATIONS)
        columns = self.table.columns
        self.serials = [
            None if column.sequence is None or column.default is not None else catalog.sequence(column.sequence)
            for column in columns
        ]
        self._placed = placed_position(layout, self.serials)
        super().__init__(
            layout,
            [(*_taken_values(column.type), position not in layout.not_null) for position, column in enumerate(columns)],
            DEFAULT,
            self.serials,
            self._placed,
            layouts.counts_of(catalog, self.table),
        )
        if fires_triggers and catalog.is_followed(table):
            self.is_followed = cache(catalog.is_followed)

    @cached_property
    def shard_defaults(self) -> list[tuple[int, RowExpression]]:
        """The defaults of hashed columns that may be computed ahead, such as a setting, each after its position."""
        return [
            (position, default)
            for position, (column, default) in enumerate(zip(self.table.columns, self.layout.defaults, strict=True))
            if column.id in self.table.spread_by and column.default is not None and default is not None
            if not facts(column.default.bound).traits & VOLATILE
        ]

    @cached_property
    def parents(self) -> list[Reference]:
        """The table's foreign keys."""
        return [
            new_reference(self.layout, key, self.layouts.of(self.catalog.table(key.target)))
            for key in self.table.foreign_keys
        ]

    @cached_property
    def children(self) -> list[Reference]:
        """The foreign keys that reference the table."""
        own = [reference for reference in self.parents if reference.key.target == self.number]
        return own + [
            new_reference(self.layouts.of(child), key, self.layout)
            for child, key in self.catalog.referencing(self.number)
        ]

    @cached_property
    def exclusions(self) -> list[Exclusion]:
        """The table's exclusion constraints."""
        indexes = [index for index in self.layout.indexes if index.index.is_exclusion]
        if not indexes:
            return []
        from phantomdb.query.tables.exclusions import Exclusion

        return [Exclusion(self, index) for index in indexes]

    def exclusion(self, catalog: Catalog, index: int) -> Exclusion:
        """The exclusion constraint with this index, as this catalog or a later one defines it."""
        rules = self if catalog is self.catalog else rules_of(self.layouts, catalog, self.number)
        return next(exclusion for exclusion in rules.exclusions if exclusion.number == index)

    @cached_property
    def of_partition(self) -> TableRules:
        """The rules for a statement that names a partition: without the table's triggers FOR EACH STATEMENT."""
        return TableRules(self.layouts, self.catalog, self.number, self._fires_triggers, is_of_partition=True)

    def of_table(self, table: int) -> TableRules:
        """The rules of another table, or of this one, for the actions of foreign keys."""
        return self if table == self.number else rules_of(self.layouts, self.catalog, table)

    # ---------------------------------------------------------------- operations

    def inserting(self, positions: tuple[int, ...]) -> Operation:
        """An insert with values for these columns."""
        return self._operations.get(("INSERT", positions)) or self._operation("INSERT", positions)

    def updating(self, positions: tuple[int, ...]) -> Operation:
        return self._operations.get(("UPDATE", positions)) or self._operation("UPDATE", positions)

    def deleting(self) -> Operation:
        return self._operations.get(("DELETE", ())) or self._operation("DELETE", ())

    def _operation(self, event: Event, positions: tuple[int, ...]) -> Operation:
        return self._operations.put((event, positions), self._built(event, positions))

    def _built(self, event: Event, positions: tuple[int, ...], *, is_of_move: bool = False) -> Operation:
        """Builds the operation for an event. `is_of_move`: the delete or the insert by which a row moves to another
        partition."""
        layout, table = self.layout, self.table
        assigned = self._assigned(positions)
        triggers = self._triggers(event, assigned)
        for_rows = [trigger for trigger in triggers if not trigger.trigger.for_statement]
        before = [trigger for trigger in for_rows if not trigger.trigger.is_after]
        if before and event == "INSERT" and table.partitioning is not None:
            from phantomdb.query.tables.partition_writes import RoutingTrigger

            before = [RoutingTrigger(trigger, self.router) for trigger in before]
        move = self._move if event == "UPDATE" else None
        if move is not None and not before and move.router.inputs.isdisjoint(positions):
            move = None
        is_whole = event != "UPDATE" or bool(before or move) or layout.collection is not None
        writes = set(layout.positions.values() if is_whole else positions)
        reads: set[int] = set()

        def concerns(expression: StoredExpression | None, *, is_due: bool) -> bool:
            inputs = {layout.positions[number] for number in columns_of(expression and expression.bound)}
            is_concerned = event != "DELETE" and (is_whole or is_due or not writes.isdisjoint(inputs))
            reads.update(inputs if is_concerned else ())
            return is_concerned

        def changing(inputs: Iterable[int]) -> bool:
            return is_whole or not writes.isdisjoint(inputs)

        generated = [
            item for item in layout.generated if concerns(table.columns[item[0]].generated, is_due=item[0] in writes)
        ]
        writes.update(position for position, _ in generated)
        # Each update tests the checks that a stored row may break; the database's own work does not.
        tested = {check.name: check for check in table.checks if check.is_valid or self._fires_triggers}
        checks = [
            item
            for item in layout.checks
            if (check := tested.get(item[0]))
            and concerns(check.condition, is_due=self._fires_triggers and _may_be_broken(check))
        ]
        moves = changing(layout.row_key_positions)
        parents = [key for key in self.parents if changing(key.child_positions) or (moves and key.is_deferrable)]
        parents = [key for key in parents if key.key.is_valid or self._fires_triggers]
        has_children = event == "UPDATE" or (event == "INSERT") is is_of_move  # in a move, the insert sees to them
        if table.skips_foreign_keys:
            parents, has_children = [], False
        # those for each statement that have transition tables get each row; a move is an update for them
        of_statement = self._triggers("UPDATE", assigned) if is_of_move else triggers
        collecting = [trigger for trigger in of_statement if trigger.trigger.for_statement and trigger.keeps_rows]
        indexes = [index for index in self.indexes if moves or changing(index.layout.inputs)]
        exclusions = [exclusion for exclusion in self.exclusions if moves or changing(exclusion.inputs)]
        parents = [] if event == "DELETE" else parents
        after_row = [trigger for trigger in for_rows if trigger.trigger.is_after] + collecting

        def without(others: Container[int | None], in_partitions: PartitionOperations | None = None) -> Operation:
            """A trigger BEFORE the change may choose another partition, so all of these stay."""
            kept = {index.number: index for index in indexes if index.layout.index.partition not in others}
            return Operation(
                self,
                event,
                positions,
                writes=sorted(writes),
                reads=None if is_whole else sorted(reads),
                before=before,
                generated=generated,
                checks=[item for item in checks if tested[item[0]].partition not in others],
                indexes=kept.values(),
                exclusions=[exclusion for exclusion in exclusions if exclusion.number in kept],
                parents=[key for key in parents if key.key.partition not in others],
                children=[key for key in self.children if changing(key.parent_positions)] if has_children else [],
                after_row=[trigger for trigger in after_row if trigger.trigger.partition not in others],
                for_statement=[(item, event) for item in triggers if item.trigger.for_statement and not is_of_move],
                move=move,
                in_partitions=in_partitions,
            )

        owners = {
            *[tested[name].partition for name, _ in checks],
            *[index.layout.index.partition for index in indexes],
            *[key.key.partition for key in parents],
            *[trigger.trigger.partition for trigger in after_row],
        }
        if len(owners - {None, self.number}) < ROUTED_PARTITIONS:
            return without(())
        from phantomdb.query.tables.partition_writes import PartitionOperations

        reads.update(self.router.inputs)
        return without((), PartitionOperations(self.router, without))

    @cached_property
    def router(self) -> Router:
        from phantomdb.query.catalog.partitions.routing import Router

        return Router(self.catalog, self.number, self.layout.positions)

    def _triggers(self, event: Event, assigned: set[int]) -> list[BlockTrigger]:
        own = [trigger for trigger in self.layout.triggers if self._fires_triggers and trigger.is_for(event, assigned)]
        return [trigger for trigger in own if not (self._is_of_partition and trigger.trigger.for_statement)]

    @cached_property
    def _move(self) -> PartitionMove | None:
        """Returns how an update moves rows between partitions. None: no trigger could tell a move to another partition
        from any other update."""
        has_row_triggers = any(not item.trigger.for_statement for item in self.layout.triggers)
        if self.table.partitioning is None or not (
            has_row_triggers and self._fires_triggers and self.router.partitions
        ):
            return None
        from phantomdb.query.tables.partition_writes import PartitionMove

        leaving = self._built("DELETE", (), is_of_move=True)
        arriving = self._built("INSERT", tuple(range(len(self.table.columns))), is_of_move=True)
        return PartitionMove(leaving, arriving, self.router)

    def _assigned(self, positions: tuple[int, ...]) -> set[int]:
        """The columns that an update assigns, for UPDATE OF. As in PostgreSQL, these include the generated columns that
        depend on them, and all generated columns if a trigger BEFORE the update may change the row."""
        assigned = set(positions)
        may_change = any(
            item.trigger.on_update and item.is_before and not item.trigger.for_statement
            for item in self.layout.triggers
        )
        return assigned | {
            position
            for position, column in enumerate(self.table.columns)
            if column.generated
            and (
                may_change
                or any(self.layout.positions[number] in assigned for number in columns_of(column.generated.bound))
            )
        }

    # ---------------------------------------------------------------- large values

    @cached_property
    def compared_positions(self) -> frozenset[int]:
        """The columns of whose bytes the writer makes keys, so that it must read them even if they are large."""
        return frozenset(self.layout.row_key_positions).union(
            *[index.inputs for index in self.layout.indexes if index.columns is not None],
            *[key.child_positions for key in self.parents],
            *[key.parent_positions for key in self.children],
        )

    def separates_large_values(self, core: TransactionCore) -> bool:
        """Whether large values may get keys of their own; if so, the database has the format for them from now on.
        They stay in the record while a node could not read them, or if they would not lie in their row's group."""
        if core.engine.has_rules:
            from phantomdb.query.tables.sharding_rules import has_rule_for_large_values

            if not has_rule_for_large_values(core, self.table):
                return False
        return self.layouts.use_large_values()

    # ---------------------------------------------------------------- sequences

    def next_serial(self, core: TransactionCore, numbers: SequenceStore | SerialsAhead, row: Sequence[Value]) -> int:
        """The value for the placed column of a row (serials.py)."""
        sequence = self.serials[self._placed]
        assert sequence is not None
        return numbers.next(sequence, placing(core, self.layout, row))

    def take_ahead(
        self, core: TransactionCore, ahead: SerialsAhead, given: Sequence[int], sources: Sequence[Sequence[object]]
    ) -> list[list[object]]:
        """The rows that values for the columns at `given` make, with the values of sequences, which it adds to `ahead`,
        and with DEFAULT for other defaults but `shard_defaults`. A sequence that two columns use is left out."""
        rows: list[list[object]] = [[DEFAULT] * len(self.serials) for _ in sources]
        for row, source in zip(rows, sources, strict=True):
            for position, value in zip(given, source, strict=False):
                row[position] = value
        for position, default in self.shard_defaults:
            with suppress(QueryError):  # the writer raises it again
                for row in rows:
                    if row[position] is DEFAULT:
                        row[position] = default(())
        for position, sequence in enumerate(self.serials):
            if sequence is None or self.serials.count(sequence) > 1:
                continue
            lacking = [row for row in rows if row[position] is DEFAULT]
            if position != self._placed:
                values = ahead.sequences.next_values(sequence, len(lacking))
            elif any(row[at] is DEFAULT for row in lacking for at in self.layout.row_key_positions[:-1]):
                continue
            else:
                values = [self.next_serial(core, ahead.sequences, cast("list[Value]", row)) for row in lacking]
            ahead.add(sequence, values)
            for row, value in zip(lacking, values, strict=False):
                row[position] = value
        return rows

    # ---------------------------------------------------------------- unique keys

    def holder(self, core: TransactionCore, index: IndexLayout | None, key: bytes) -> bytes | None:
        """The row key of the row that has a key equal to this one; `index` None: the primary key."""
        keys = self.layout.keys if index is None else index.keys
        owner = holder(TransactionKeySpace(core, ROWS_PREFIX), keys, key)
        if owner is None:
            return None
        return owner[0][len(keys.prefix) :] if index is None else owner[1]

    def written_row(self, core: TransactionCore, row_key: bytes, record: bytes) -> Sequence[Value]:
        """The row with a record that the transaction has made."""
        layout = self.layout
        return StoredRows(TransactionKeySpace(core, ROWS_PREFIX)).decode(layout, layout.keys.prefix + row_key, record)

    def sweep(self, rows: RowTransaction | None, row_key: bytes, unfinished: Unfinished) -> bool:
        """Removes a row that holds a key if it has expired by the clock of `rows`; returns whether it had."""
        if rows is None or rows.get(self.layout, row_key) is not None:
            return False
        writer = self._sweeper(rows, unfinished)
        return writer.delete_one(writer.rules.deleting(), row_key)

    def remove_if_expired(self, rows: RowTransaction | None, row_key: bytes) -> bool:
        """sweep() as a statement of its own."""
        unfinished = Unfinished()
        if rows is None or self.layout.expiry is None or not self.sweep(rows.unguarded, row_key, unfinished):
            return False
        finish(self._sweeper(rows.unguarded, unfinished))
        return True

    def _sweeper(self, rows: RowTransaction, unfinished: Unfinished) -> RowWriter:
        rules = rules_of(self.layouts, self.catalog, self.number, fires_triggers=False)
        return RowWriter(rules, rows.transaction.core, rows, rows.sequences, unfinished)

    def await_conflicting(self, core: TransactionCore, key: bytes) -> None:
        await_deleter(core, self.number, key, is_error=False)

    def share_key(
        self, core: TransactionCore, rows: RowTransaction | None, index: IndexLayout, entry: bytes, row: Sequence[Value]
    ) -> None:
        """Lets a row share a unique key until a deferred check. Raises UniqueViolation if the constraint is not
        deferred."""
        from phantomdb.query.tables.constraints import SharedKey

        await_deleter(core, self.number, entry)
        if (
            rows is None
            or not index.index.is_deferrable
            or not rows.pending.defer(SharedKey(self.number, index.index.id, entry))
        ):
            keys = index.keys
            values = next((values for values in index.values(row) if keys.prefix + keys.encode(values) == entry), None)
            raise violations.duplicate_entry(self.table, index.index, keys.types, values or keys.decode(entry))

    # ---------------------------------------------------------------- errors

    def duplicate_row(self, core: TransactionCore, key: bytes, row: Sequence[Value]) -> Exception:
        await_deleter(core, self.number, key)
        return violations.duplicate_key(self.table, [row[position] for position in self.layout.key_positions])

    def null_value(self, position: int, row: Sequence[Value]) -> Exception:
        return violations.not_null(self.table, position, row)

    def failed_check(self, name: str, row: Sequence[Value]) -> Exception:
        if self.table.partitioning is not None:
            return violations.of_partitioned(self.catalog, self.table, name, row)
        return violations.check(self.catalog, self.table, name, row)

    def hidden_by_view(self, view: str, row: Sequence[Value]) -> Exception:
        if any(item.partition and item.name == view for item in self.catalog.dependents(self.number)):
            return violations.outside_partition(self.table, view, row)
        return violations.check_option(self.table, view, row)

    def out_of_range(self, position: int) -> Exception:
        return NumericValueOutOfRange(f"{Type(Kind.INT, self.table.columns[position].type.bits)} out of range")

    def changed_twice(self) -> Exception:
        return CardinalityViolation(
            "ON CONFLICT DO UPDATE command cannot affect row a second time", table=self.table.name
        )

    def changed_meanwhile(self) -> Exception:
        return TriggeredDataChange(
            "the row to be changed was already modified by an operation triggered by the current command; change "
            "other rows in a trigger AFTER the change, or call the function in a statement of its own",
            table=self.table.name,
        )

    def missing_row(self) -> Exception:
        return CorruptionError(f'an index of table "{self.table.name}" leads to a row that is not there')


def _may_be_broken(check: Check) -> bool:
    """Whether a stored row may fail the check: it is NOT VALID, or depends on the time, a setting or a user's function.
    That of a domain concerns only the values that are assigned."""
    condition = check.condition
    return not check.domain and (
        not check.is_valid or bool(facts(condition.with_calls or condition.bound).traits & CONTEXT)
    )


def _taken_values(type_: Type) -> tuple[type | None, int | None]:
    """(class, limit) of the values that a statement may store in a column of the type without conversion: see
    RowRules. The codecs refuse what the class cannot tell, such as a missing time zone."""
    if (
        type_.is_padded
        or type_.precision is not None
        or not type_.is_primitive
        or (type_.kind is Kind.FLOAT and type_.bits != 64)
    ):
        return None, None
    if type_.kind is Kind.INT:
        return int, None if type_.bits == 64 else (1 << (type_.bits - 1)) - 1
    return class_of(type_.kind), type_.length


def takes_values(type_: Type) -> bool:
    """Whether some values can be stored in a column of the type without conversion."""
    return _taken_values(type_)[0] is not None
