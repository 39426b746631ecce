# Made by docs/make_plugin.py.
"""Rows without a plan, their changes, and subscriptions."""

from phantomdb.core.support.clock import utc_now
from phantomdb.core.tables.rows import DEFAULT, HIDDEN, RowTransaction
from phantomdb.core.tables.statement import RowStatement
from phantomdb.core.tables.writer import TableWriter
from phantomdb.core.tables.capped import CappedLog
from phantomdb.core.tables.agreement import check_table
from phantomdb.core.tables.rules import rules_of
from phantomdb.core._ext.rows.row_changes import require_unchanged
from phantomdb.core._ext.storage.transactions.transaction import TransactionCore
from phantomdb.core.tables.layout import TableLayout
from phantomdb.core.indexes.keys import Row
from phantomdb.core.tables.row_triggers import fire_for_truncate
from phantomdb.core.query.sessions.table_locks import lock_table
from phantomdb.core.query.changes.stable_calls import stable_defaults
from phantomdb.core.query.planning.statistics import analyze
from phantomdb.core.query.planning.counts import FEW_ROWS, counted, row_count
from phantomdb.core.tables.changes import RowBatch, RowChange
from phantomdb.core.tables.subscription import Subscription
from phantomdb.core.query.live.hub import ChangeStream
from phantomdb.core.query.live.queries import BoundQuery, LiveQuery, LiveUpdate
from phantomdb.core.query.past import past_timestamp
from phantomdb.core.storage.timestamps import LOGICAL_BITS, moment_of

__all__ = [
    "DEFAULT",
    "FEW_ROWS",
    "HIDDEN",
    "LOGICAL_BITS",
    "BoundQuery",
    "CappedLog",
    "ChangeStream",
    "LiveQuery",
    "LiveUpdate",
    "Row",
    "RowBatch",
    "RowChange",
    "RowStatement",
    "RowTransaction",
    "Subscription",
    "TableLayout",
    "TableWriter",
    "TransactionCore",
    "analyze",
    "check_table",
    "counted",
    "fire_for_truncate",
    "lock_table",
    "moment_of",
    "past_timestamp",
    "require_unchanged",
    "row_count",
    "rules_of",
    "stable_defaults",
    "utc_now",
]
