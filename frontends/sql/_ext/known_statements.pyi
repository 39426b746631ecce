"""The lookup in the statement cache of a server's session."""

from collections.abc import Callable, Hashable, Sequence

from phantomdb.frontends.sql.statements import Shortcut
from phantomdb.query.result import Result
from phantomdb.query.sessions.session import Session

from .shapes import Shape

def lift_savepoint(text: str) -> tuple[str, list[str], None] | None:
    """Like lift(), with the name of a savepoint as the constant: Django and SQLAlchemy give each a new number. None:
    the text is no such SAVEPOINT or RELEASE."""

class KnownStatement:
    """The Shortcut of a statement that has run with this tag. A protocol's subclass adds what the answer needs."""

    run: Callable[[Session, Sequence[object]], Result | None]
    run_at_once: Callable[[Session, Sequence[object]], Result | None] | None
    is_change: bool
    places: tuple[int, ...]
    is_direct_change: bool
    is_control: bool
    """It is about no rows, and may change the session."""
    shape: Shape | None
    """If it is found by the shape of its text."""
    in_order: Callable[[object], list[object] | None] | None
    """Gives the values for parameters that are named, or used in another order. None: they do not fit."""
    def __init__(self, shortcut: Shortcut, tag: str) -> None: ...

class KnownFields:
    """The base of KnownStatements. Its tables are those of the session's present scope."""

    texts: dict[str, KnownStatement]
    shapes: dict[Hashable, KnownStatement]
    """By the shape of a text. A protocol may add keys of other types."""
    parsed: dict[bytes, object]
    """For the statements that a protocol prepares before it runs them."""
    scope_key: bytes
    """Stands for the scope in the keys of a protocol's own tables."""
    has_new_settings: bool
    """An inline run may have changed settings. The protocol resets this when it has told its client."""
    def find(self, text: str, parameters: object) -> tuple[KnownStatement, list[object]] | None:
        """Returns the statement of a text, and its values."""
