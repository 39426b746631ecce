"""AS OF SYSTEM TIME: which timestamp a value names, and a transaction that reads it."""

from __future__ import annotations

import datetime
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.core.storage.timestamps import moment_of, timestamp_of
from phantomdb.core.storage.transactions import Reader
from phantomdb.query.errors import InvalidParameterValue, QueryError
from phantomdb.query.plans import plan
from phantomdb.query.tables.rows import RowTransaction
from phantomdb.query.values import INTERVAL, TEXT, TIMESTAMPTZ, Interval, casts
from phantomdb.query.values.numbers import capped_int

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store
    from phantomdb.query.catalog.objects import Table
    from phantomdb.query.tables.rows import TableStore


def begin_at(store: Store, timestamp: int) -> TransactionCore:
    """A transaction for reading, which ends with its last reference."""
    return TransactionCore(store.engine, False, timestamp, 1 << 20)


def rows_as_of(tables: TableStore, value: object, now: datetime.datetime) -> RowTransaction:
    """Returns the rows and the catalog as of a value of AS OF, through a read-only transaction that ends with its last
    reader. `now` is the time of the statement."""
    timestamp = past_timestamp(value, now, tables.store)
    reader = Reader(begin_at(tables.store, timestamp))
    then = min(moment_of(timestamp), now)  # decides which rows had expired
    return RowTransaction(reader, tables.catalogs.as_of(timestamp), tables.layouts, tables.sequences, lambda: then)


def past_timestamp(value: object, now: datetime.datetime, store: Store) -> int:
    """Does timestamp_from() for a statement that is about to read. Raises ClockWasAhead if the time cannot be
    trusted."""
    timestamp = timestamp_from(value, now)
    if not isinstance(value, int) and not (isinstance(value, str) and value.strip().isdecimal()):
        store.check_timestamp(timestamp)
    return timestamp


def timestamp_from(value: object, now: datetime.datetime) -> int:
    """Returns the commit timestamp for a value of AS OF SYSTEM TIME: a commit timestamp, a date and time, or a time ago
    ('-10s', an interval)."""
    if isinstance(value, str):
        text = value.strip()
        if text.isdecimal():
            return timestamp_of(capped_int(text))
        for type_ in (TIMESTAMPTZ, INTERVAL):
            try:
                value = casts.cast(text.lstrip("-") if type_ is INTERVAL else text, TEXT, type_, True)
                break
            except QueryError:
                continue
    if isinstance(value, Interval):
        return timestamp_of(
            now
            - datetime.timedelta(days=abs(value.months) * 30 + abs(value.days), microseconds=abs(value.microseconds))
        )
    if isinstance(value, (int, datetime.datetime)) and not isinstance(value, bool):
        return timestamp_of(value)
    raise InvalidParameterValue("AS OF SYSTEM TIME takes a commit's timestamp, a time, or a time ago such as '-10s'")


def has_columns(table: Table, node: plan.Scan) -> bool:
    """Whether the table has the columns to which the scan was bound, with their types."""
    types = {column.id: column.type for column in table.columns}
    return all(
        item.source.stored in types
        if isinstance(item.source, plan.FieldSource)
        else item.source in (plan.ROW_KEY, plan.ROW_RANK) or types.get(item.source) == item.column.type
        for item in node.columns
    )
