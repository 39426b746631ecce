"""Rows without a plan, their changes, and subscriptions."""

from phantomdb.plugin._names import publish

__all__, __getattr__ = publish(
    globals(),
    {
        "phantomdb.core.support.clock": "utc_now",
        "phantomdb.core.tables.rows": "DEFAULT, HIDDEN, RowTransaction",
        "phantomdb.core.tables.statement": "RowStatement",
        "phantomdb.core.tables.writer": "TableWriter",
        "phantomdb.core.tables.capped": "CappedLog",
        "phantomdb.core.tables.agreement": "check_table",
        "phantomdb.core.tables.rules": "rules_of",
        "phantomdb.core._ext.rows.row_changes": "require_unchanged",
        "phantomdb.core._ext.storage.transactions.transaction": "TransactionCore",
        "phantomdb.core.tables.layout": "TableLayout",
        "phantomdb.core.indexes.keys": "Row",
        "phantomdb.core.tables.row_triggers": "fire_for_truncate",
        "phantomdb.core.query.sessions.table_locks": "lock_table",
        "phantomdb.core.query.changes.stable_calls": "stable_defaults",
        "phantomdb.core.query.planning.statistics": "analyze",
        "phantomdb.core.query.planning.counts": "FEW_ROWS, counted, row_count",
        "phantomdb.core.tables.changes": "RowBatch, RowChange",
        "phantomdb.core.tables.subscription": "Subscription",
        "phantomdb.core.query.live.hub": "ChangeStream",
        "phantomdb.core.query.live.queries": "BoundQuery, LiveQuery, LiveUpdate",
        "phantomdb.core.query.past": "past_timestamp",
        "phantomdb.core.storage.timestamps": "LOGICAL_BITS, moment_of",
    },
)
