"""The exceptions of PEP 249, and which one each of our errors becomes.

    Error
      InterfaceError         this module was used wrongly: a closed cursor, no result to fetch
      DatabaseError
        DataError            SQLSTATE 22       a value that does not fit
        IntegrityError       23                a constraint
        InternalError        24, 25, 3B, XX    the transaction is in another state; a damaged file
        NotSupportedError    0A
        ProgrammingError     21, 26, 3D, 3F, 42, 44, P0   the statement is wrong; RAISE
        OperationalError     all others        conflicts, timeouts, memory, disk

Our error stays as `__cause__`; `sqlstate` is PostgreSQL's code of five characters. Programs written for psycopg find
`diag.constraint_name` and the like, and `pgcode`.
"""

from __future__ import annotations

from phantomdb.core import errors as core
from phantomdb.query.sqlstates import sqlstate_of


class Warning(Exception):  # noqa: A001  (its name in PEP 249)
    """Never raised: Connection.notices has a statement's notices."""


class Diagnostics:
    """psycopg's `error.diag`; unknown fields are None."""

    severity = "ERROR"
    datatype_name = context = None

    def __init__(self, error: Error) -> None:
        of = error.__cause__
        self.sqlstate, self.message_primary = error.sqlstate, str(error)
        self.constraint_name: str | None = getattr(of, "constraint", None)
        self.table_name: str | None = getattr(of, "table", None)
        self.column_name: str | None = getattr(of, "column", None)
        self.message_detail: str | None = getattr(of, "detail", None)
        self.message_hint: str | None = getattr(of, "hint", None)
        self.schema_name: str | None = getattr(of, "schema", None)
        position: int | None = getattr(of, "position", None)
        self.statement_position = None if position is None else str(position)


class Error(Exception):
    """Base of all errors. `sqlstate`, which psycopg2 calls `pgcode`, is None if the error did not come from the
    database."""

    sqlstate: str | None = None

    @property
    def pgcode(self) -> str | None:
        return self.sqlstate

    @property
    def diag(self) -> Diagnostics:
        return Diagnostics(self)


class InterfaceError(Error):
    """This module was used wrongly."""


class DatabaseError(Error):
    """The database refused."""


class DataError(DatabaseError):
    """A value that does not fit."""


class OperationalError(DatabaseError):
    """Nothing is wrong with the statement; later, or elsewhere, it may succeed."""


class IntegrityError(DatabaseError):
    """A constraint does not hold."""


class InternalError(DatabaseError):
    """The current state does not allow this."""


class ProgrammingError(DatabaseError):
    """The statement is wrong."""


class NotSupportedError(DatabaseError):
    """The database does not support this."""


_BY_STATE: dict[str, type[DatabaseError]] = {
    "0A": NotSupportedError,
    "21": ProgrammingError,
    "22": DataError,
    "23": IntegrityError,
    "24": InternalError,
    "25": InternalError,
    "26": ProgrammingError,
    "2B": ProgrammingError,
    "3B": InternalError,
    "3D": ProgrammingError,
    "3F": ProgrammingError,
    "42": ProgrammingError,
    "44": ProgrammingError,
    "P0": ProgrammingError,
    "XX": InternalError,
}


def translated(error: BaseException) -> Error:
    """The PEP 249 exception for an error of ours, or for a value that Python could not convert."""
    if isinstance(error, core.PhantomError):
        state = sqlstate_of(error)
        exception: Error = _BY_STATE.get(state[:2], OperationalError)(str(error))
        exception.sqlstate = state
        return exception
    if isinstance(error, (UnicodeError, OverflowError)):
        exception = DataError(str(error))
        exception.sqlstate = "22021" if isinstance(error, UnicodeError) else "22003"
        return exception
    return ProgrammingError(str(error))


# The errors of a statement that are translated.
TRANSLATED = (core.PhantomError, UnicodeError, OverflowError, TypeError, KeyError)
