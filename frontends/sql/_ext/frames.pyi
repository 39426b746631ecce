"""One call of a routine, and assignments to its variables."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.routines.frame import Variable
from phantomdb.query._ext.rows.spilling import Spool
from phantomdb.query.catalog.objects import Function
from phantomdb.query.errors import QueryError
from phantomdb.query.sessions.session import Session
from phantomdb.query.tables.rows import RowTransaction
from phantomdb.query.values import Composite, Type

class FrameFields:
    """The base of Frame (routines/frame.py)."""

    sql: BaseSqlSession
    session: Session
    rows: RowTransaction
    function: Function | None  # None: DO
    values: list[Any]  # of the variables, by slot
    types: list[Type | None]  # likewise; None for a record without a row
    domains: dict[int, int | None]  # by the slots whose assignments are tested
    result: Type  # the type to return
    returned: list[Any] | Spool[Any]  # the values of RETURN and RETURN NEXT
    place: str  # the running statement of PL/pgSQL, as "line 3 at RAISE"
    tables: Mapping[str, tuple[bool, Composite]]  # of REFERENCING, as Variables.table() has them
    row_count: int  # of the last statement
    errors: list[QueryError]  # those that are being handled
    def __init__(
        self,
        sql: BaseSqlSession,
        values: list[Any],
        types: list[Type | None],
        result: Type,
    ) -> None: ...
    def outputs(self, variables: tuple[Variable, ...]) -> object:
        """Returns the result that OUT parameters make."""

class Destination:
    """Assigns to a Target (routines/frame.py), as Frame.assign() does."""

    def __init__(self, target: tuple[object, str | None]) -> None: ...

class RowDestination:
    """The targets of INTO: one variable for rows, or one for each column."""

    def __init__(self, targets: Iterable[tuple[object, str | None]]) -> None: ...
    def assign(self, frame: FrameFields, row: Sequence[object] | None, type_: Type) -> int:
        """Assigns a row of a query, or NULLs. Raises as Frame.assign() does."""
