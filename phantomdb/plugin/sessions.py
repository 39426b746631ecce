"""Sessions and their transactions, results, notices and notifications, and the context of a statement."""

from phantomdb.plugin._names import publish

__all__, __getattr__ = publish(
    globals(),
    {
        "phantomdb.core.support.clock": "STARTED",
        "phantomdb.core.query.sessions.session": "RETRY_TIMEOUT_S, Session, StalePlan",
        "phantomdb.core.query.engine": "QueryEngine",
        "phantomdb.core.transactions": "Transaction",
        "phantomdb.core.storage.locks": "LOCK_TIMEOUT_S",
        "phantomdb.core.storage.transactions": "Isolation, Tries",
        "phantomdb.core.storage.term": "Term",
        "phantomdb.core.query.result": "Result, Row, RowStream, result_of",
        "phantomdb.core.query.result.stored": "StoredRows",
        "phantomdb.core.query.workspace": "SpillPartitions, Workspace",
        "phantomdb.core.query.notices": "SEVERITIES, Notice, warning",
        "phantomdb.core.notifications.sessions": "listen, notify, unlisten",
        "phantomdb.core.notifications.hub": "Listener",
        "phantomdb.core": "context",
        "phantomdb.core.context": "Configuration",
        "phantomdb.core.support.cancellation": "Cancellation",
        "phantomdb.core.support.budgets": "charged_to, explained",
        "phantomdb.core.activity.history": "TEXT_MAX, Statement as ObservedStatement",
        "phantomdb.core.activity.texts": "normalized",
    },
)
