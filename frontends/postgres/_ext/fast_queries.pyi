"""Cached statements, from the client's bytes to those of the answer."""

from collections.abc import Callable, Sequence
from typing import Any, TypeAlias

from phantomdb.frontends.postgres.portals import Portal
from phantomdb.frontends.sql._ext import Shape
from phantomdb.frontends.sql.statements import Statements
from phantomdb.query._ext.wire import RowWriter, ValueReader
from phantomdb.query.result import Result
from phantomdb.query.sessions.session import Session

_Run: TypeAlias = Callable[[Session, Sequence[object]], Result | None]

def lift_savepoint(text: str) -> tuple[str, list[str], None] | None:
    """Like sql_text.lift(), with the name of a savepoint as the constant: Django and SQLAlchemy give each a new number.
    None: the text is no such SAVEPOINT or RELEASE."""

class Known:
    """A Shortcut (its first four arguments) with what its answer needs. `writer` None: it gives no rows. An empty
    `tag`: its answer is always `head`."""

    source: object
    """The description that it was learned from, if it has had a Parse."""
    shape: Shape | None
    """If it is found by the shape of its text."""
    unnamed_of: Callable[[str], object]
    """The unnamed statement for another text of that shape."""
    text: str
    reader: ValueReader | None
    reader_needs_context: bool
    finished: Portal
    """Its portal after the last row."""
    def __init__(
        self,
        run: _Run,
        run_at_once: _Run | None,
        is_change: bool,
        places: tuple[int, ...],
        writer: RowWriter | None,
        head: bytes,
        tag: bytes,
        needs_context: bool,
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
    """`sql` has instances of `prepared_class`, whose dict `known` is by the formats of Bind. `convert` calls a
    function with the session's settings. `commit_after` runs a change outside of a transaction. `send_part`
    empties the answer so far, if run_waiting() makes a long one. After one of `refusals` the general path answers.
    Its subclass is FastCalls, whose public methods it calls."""

    is_ready: bool
    """Whether the session waits for a new request, and has not failed."""
    has_new_settings: bool
    """A run without a thread may have changed settings. Its answer then has the messages of `follow_settings()`."""
    scope_key: bytes
    """In the keys of `known`, it stands between the formats of the parameters and those of the result."""
    unnamed: object
    parsed: dict[bytes, Any]
    texts: dict[str, Known]
    shapes: dict[str | tuple[str, bytes, bytes], Known]
    """Of a Query by its shape; of a Parse also by its declared types and the formats of Bind."""
    def __init__(
        self,
        sql: Statements,
        portals: dict[str, Any],
        prepared_class: type,
        lift: Callable[[str], object],
        convert: Callable[..., object],
        commit_after: Callable[[Callable[[], Result | None]], Result | None],
        send_part: Callable[[bytearray], None],
        refusals: tuple[type[Exception], ...],
    ) -> None: ...
    def is_brief(self, data: bytes) -> bool:
        """Whether these bytes are one statement that answer_at_once() would try."""
    def request(self, data: bytes) -> Request | None:
        """None: these bytes are not exactly one cached request."""
    def run_waiting(self, request: Request) -> bool:
        """Completes its answer, but for ReadyForQuery. False: it needs the general path, and nothing has happened.
        Raises the errors of the statement."""

def read_bind(body: bytes) -> tuple[bytes, bytes, bytes, list[bytes | None], bytes] | None:
    """(portal, statement, formats of the parameters, their bytes, formats of the columns). None: it is malformed."""
