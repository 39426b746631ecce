"""One command: its name, its database and collection, and its options."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from phantomdb.frontends.document.cursor import refuse_others
from phantomdb.frontends.document.errors import CommandNotSupported, FailedToParse, InvalidOptions
from phantomdb.frontends.document.expressions.compiler import compile_expression

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document

# Options of sessions and of read and write concerns. Every read sees all acknowledged commits, whatever it asks for.
_OF_SERVERS = (
    "lsid",
    "txnNumber",
    "autocommit",
    "startTransaction",
    "readConcern",
    "writeConcern",
    "$readPreference",
    "$clusterTime",
    "apiVersion",
    "apiStrict",
    "apiDeprecationErrors",
    "recoveryToken",
    "bypassEmptyTsReplacement",
)  # an empty timestamp always stays empty
# By the name of a write: the keys that lead to its first document or filter.
_SUBJECTS: dict[str, tuple[str | int, ...]] = {
    "insert": ("documents", 0),
    "update": ("updates", 0, "q"),
    "delete": ("deletes", 0, "q"),
    "findAndModify": ("query",),
    "findandmodify": ("query",),
}


class Subject(NamedTuple):
    """What a write is about: its collection, and its first document or filter."""

    database: str
    collection: str
    document: Document


class Command:
    """A command of a client. `value` is the value under the command's name, mostly a collection. take() removes an
    option, so that done() finds the unknown ones."""

    def __init__(self, document: Document) -> None:
        if not document:
            raise FailedToParse("a command is a document whose first name is that of the command")
        self.name = next(iter(document))
        self.value = document.pop(self.name)
        self.database: str = document.pop("$db", "admin")
        self.session: bytes | None = session_of(document.get("lsid"))
        self.number = int(document["txnNumber"]) if "txnNumber" in document else None
        self.is_in_transaction = document.get("autocommit") is False
        self.ends_transaction = self.name in ("commitTransaction", "abortTransaction")
        if (self.is_in_transaction or self.ends_transaction or self.number is not None) and (
            self.number is None or self.session is None
        ):
            raise InvalidOptions("a transaction or a retryable write needs an lsid and a txnNumber")
        self.starts_transaction = bool(document.get("startTransaction"))
        self.max_time_ms: int | None = document.pop("maxTimeMS", None) or None
        if document.get("readConcern", {}).get("level") == "snapshot" and not self.is_in_transaction:
            raise CommandNotSupported("sessions with snapshot=True are not supported; a transaction reads one snapshot")
        concern = document.get("writeConcern", {})
        self.copies: int | str = concern.get("w", 1)  # nodes that must have the write, or "majority"
        self.needs_disk = bool(concern.get("j", self.copies == "majority") or concern.get("fsync"))
        self.takes_follower = document.get("$readPreference", {}).get("mode", "primary") != "primary"
        self.is_find_one = False  # find with a filter and no other option
        self._options = {name: value for name, value in document.items() if name not in _OF_SERVERS}

    @property
    def collection(self) -> str:
        """The name of the collection. Raises FailedToParse if the value is not a name."""
        if not isinstance(self.value, str) or not self.value:
            raise FailedToParse(f"{self.name}: the name of a collection is expected, not {self.value!r}")
        return self.value

    def take(self, name: str, default: object = None) -> Any:
        value = self._options.pop(name, None)
        return default if value is None else value

    def peek(self, name: str) -> Any:
        return self._options.get(name)

    def subject(self) -> Subject | None:
        """None if the command is no write of one collection, or is malformed."""
        found: Any = self._options
        try:
            for key in _SUBJECTS[self.name]:
                found = found[key]
        except (LookupError, TypeError):
            return None
        if not (isinstance(found, dict) and isinstance(self.value, str)):
            return None
        return Subject(str(self.database), self.value, dict(found))  # a copy, since an insert may add an _id

    def take_variables(self) -> Document | None:
        """The variables of `let`, which are constants or constant expressions."""
        variables = self.take("let")
        return variables and {
            name: compile_expression(value)({}) if isinstance(value, dict) else value
            for name, value in variables.items()
        }

    def all(self) -> Document:
        """Takes all remaining options."""
        options, self._options = self._options, {}
        return options

    def give(self, options: Document) -> None:
        """Puts back the options that all() has taken."""
        self._options = dict(options)

    def done(self) -> None:
        """Raises CommandNotSupported if an option with an effect was not taken."""
        refuse_others(self.name, self._options)


def session_of(lsid: object) -> bytes | None:
    identity = lsid.get("id") if isinstance(lsid, dict) else None
    return getattr(identity, "bytes", None) or (bytes(identity) if isinstance(identity, bytes) else None)
