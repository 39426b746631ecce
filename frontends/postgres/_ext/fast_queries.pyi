"""Cached statements, from the client's bytes to those of the answer."""

from collections.abc import Callable

from phantomdb.frontends.postgres.bookkeeping import Bookkeeping
from phantomdb.frontends.postgres.portals import Portal, Prepared
from phantomdb.frontends.sql._ext import KnownStatement
from phantomdb.frontends.sql.known_statements import KnownStatements
from phantomdb.frontends.sql.statements import PreparedStatement, Shortcut, Statements
from phantomdb.query._ext.wire import RowWriter, ValueReader
from phantomdb.query.result import Result

class Known(KnownStatement):
    """A statement with what its answer needs. `writer` None: it gives no rows. An empty `tag`: its answer is always
    `head`."""

    source: object
    """The description that it was learned from, if it has had a Parse."""
    unnamed_of: Callable[[str], object]
    """The unnamed statement for another text of its shape."""
    text: str
    reader: ValueReader | None
    reader_needs_context: bool
    finished: Portal
    """Its portal after the last row."""
    def __init__(
        self, shortcut: Shortcut, tag: str, writer: RowWriter | None, head: bytes, needs_context: bool
    ) -> None: ...

class Request:
    """A cached statement with its values."""

    @property
    def text(self) -> str:
        """The statement as the client has sent it."""
    @property
    def is_control(self) -> bool:
        """Whether it is BEGIN, COMMIT or the like, and so is about no rows."""
    def parameter(self, index: int | str) -> object:
        """The value of a parameter. Raises LookupError if reading it needs the session's settings."""

class FastQueries:
    """`sql` has instances of `prepared_class`, whose dict `known` is by the formats of Bind, with the cache's
    `scope_key` between those of the parameters and those of the result. `commit_after` runs a change outside of a
    transaction. `send_part` empties the answer so far, if run_waiting() makes a long one. `report_settings` returns the
    messages for settings that have changed inline. After one of `refusals` the general path answers."""

    is_ready: bool
    """Whether the session waits for a new request, and has not failed."""
    unnamed: PreparedStatement | None
    bookkeeping: Bookkeeping
    def __init__(
        self,
        sql: Statements,
        cache: KnownStatements,
        portals: dict[str, Portal],
        prepared_class: type,
        commit_after: Callable[[Callable[[], Result | None]], Result | None],
        send_part: Callable[[bytearray], None],
        report_settings: Callable[[], bytes],
        refusals: tuple[type[Exception], ...],
    ) -> None: ...
    @property
    def parsed(self) -> dict[bytes, Prepared]:
        """The statements that the unnamed one has been in the present scope, by the body of Parse."""
    def close(self, is_portal: bool, name: str) -> None:
        """Does what the message Close asks for."""
    def is_brief(self, data: bytes) -> bool:
        """Whether these bytes are one statement that answer_at_once() would try."""
    def request(self, data: bytes) -> Request | None:
        """None: these bytes are not exactly one cached request."""
    def run_waiting(self, request: Request) -> bool:
        """Completes its answer, but for ReadyForQuery. False: it needs the general path, and nothing has happened.
        Raises the errors of the statement."""

def read_bind(body: bytes) -> tuple[bytes, bytes, bytes, list[bytes | None], bytes] | None:
    """(portal, statement, formats of the parameters, their bytes, formats of the columns). None: it is malformed."""
