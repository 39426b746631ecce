"""The calls "sql" and "run", and the answer for any result."""

from phantomdb.frontends.sql.known_statements import KnownStatements
from phantomdb.protocol.answers import Rows
from phantomdb.query.result import Result

from .fast_answers import FastAnswers

NUMBERED_TEXTS_MAX: int

class StatementCalls:
    """The base of Calls, which sets its fields, and has the parts that need a thread: `_execute_any()`, `_form_of()`,
    `_report_session()` and `_page()`."""

    _fast: FastAnswers
    _known: KnownStatements
    _texts: list[str]
    """By their numbers."""
    _takes_json_text: bool
    _state: int | None
    """That of the session. None: it may have changed."""
    def __init__(self, fast: FastAnswers) -> None: ...
    def call_sql(self, text: str, parameters: object = ()) -> Rows: ...
    def call_run(self, number: int, parameters: object) -> Rows:
        """Runs an earlier statement again, by its number."""
    def _answered(self, result: Result) -> Rows: ...
