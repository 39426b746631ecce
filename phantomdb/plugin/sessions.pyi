# Made by docs/make_plugin.py.
"""Sessions and their transactions, results, notices and notifications, and the context of a statement."""

from phantomdb.core.support.clock import STARTED
from phantomdb.core.query.sessions.session import RETRY_TIMEOUT_S, Session, StalePlan
from phantomdb.core.query.engine import QueryEngine
from phantomdb.core.transactions import Transaction
from phantomdb.core.storage.locks import LOCK_TIMEOUT_S
from phantomdb.core.storage.transactions import Isolation, Tries
from phantomdb.core.storage.term import Term
from phantomdb.core.query.result import Result, Row, RowStream, result_of
from phantomdb.core.query.result.stored import StoredRows
from phantomdb.core.query.workspace import SpillPartitions, Workspace
from phantomdb.core.query.notices import SEVERITIES, Notice, warning
from phantomdb.core.notifications.sessions import listen, notify, unlisten
from phantomdb.core.notifications.hub import Listener
from phantomdb.core import context
from phantomdb.core.context import Configuration
from phantomdb.core.support.cancellation import Cancellation
from phantomdb.core.support.budgets import charged_to, explained
from phantomdb.core.activity.history import TEXT_MAX, Statement as ObservedStatement
from phantomdb.core.activity.texts import normalized

__all__ = [
    "LOCK_TIMEOUT_S",
    "RETRY_TIMEOUT_S",
    "SEVERITIES",
    "STARTED",
    "TEXT_MAX",
    "Cancellation",
    "Configuration",
    "Isolation",
    "Listener",
    "Notice",
    "ObservedStatement",
    "QueryEngine",
    "Result",
    "Row",
    "RowStream",
    "Session",
    "SpillPartitions",
    "StalePlan",
    "StoredRows",
    "Term",
    "Transaction",
    "Tries",
    "Workspace",
    "charged_to",
    "context",
    "explained",
    "listen",
    "normalized",
    "notify",
    "result_of",
    "unlisten",
    "warning",
]
