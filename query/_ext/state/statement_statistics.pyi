"""The statistics of pg_stat_statements, and what a fast statement needs to add to them without Python's interpreter."""

from collections.abc import Callable

from phantomdb.query.activity.history import History, Origin, Source, Statement, Watched

class StatementStatistics:
    """Of the runs of one statement. The times are those of the runs that succeeded."""

    calls: int
    errors: int
    rows: int
    total_s: float
    squares: float
    min_s: float
    max_s: float
    def note(self, duration_s: float, rows: int) -> None:
        """Counts a run that has succeeded."""
    def add(self, other: StatementStatistics) -> None: ...

class TransactionCounts:
    """The transactions of one database that have ended. A statement outside of one counts as one."""

    commits: int
    rollbacks: int

class HistoryFields:
    """The base of History."""

    transactions: dict[int, TransactionCounts]  # by the id of the database
    trace: Callable[[Statement, Watched, Origin], None] | None
    slow_s: float
    _fast: dict[Source, dict[str, StatementStatistics]]  # backends add to these by text, without the mutex
    def source(self, session: Watched, backend: Origin, language: str) -> Source: ...

class BackendFields:
    """The base of Backend."""

    history: History
    statement: Statement | None  # that runs; a fast one is never shown so
    number: int
    sent: str  # the last text as the client has written it, with comments and other statements, if its protocol tells
    query_text: str  # what current_query() gives
    transaction_started_s: float
    is_terminated: bool  # and the session has not been told yet
    fast_language: str
    fast_text: str | None  # of the last statement, if that was a fast one
    fast_ended_s: float
    count: int  # of the statements that have ended
    def __init__(self, history: History) -> None: ...
    def count_transaction(self, session: Watched, is_committed: bool) -> int:
        """Counts the end of a transaction. A statement that is running then no longer counts as one itself."""
