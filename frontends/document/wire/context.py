"""The session in which commands run, and its collections."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from phantomdb.frontends.document.calls.runner import without_receipt
from phantomdb.frontends.document.collection import Collection
from phantomdb.frontends.document.database import DocumentDatabase
from phantomdb.frontends.document.wire.cursors import FIRST_BATCH, Cursors, OpenCursor, batch_answer
from phantomdb.plugin import Bounded, Definitions, Role

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document
    from phantomdb.frontends.document.wire.command import Command
    from phantomdb.plugin import Session

COLLECTIONS_MAX = 1000  # that a context caches


class Context:
    """Serves one command at a time. `session` uses the database of the command."""

    def __init__(self, session: Session) -> None:
        self.session, self.cursors = session, session.engine.shared(Cursors)
        self.documents = DocumentDatabase(lambda: self.session)
        self._collections: Bounded[tuple[str, str], Collection] = Bounded(COLLECTIONS_MAX)

    def collection(self, command: Command) -> Collection:
        """The collection of a command. Raises InvalidName."""
        key = command.database, command.collection
        collection = self._collections.get(key)
        if collection is None:
            collection = self._collections.put(key, self.documents.collection(command.collection))
        return collection

    def make_database(self) -> None:
        """Creates the session's database if it does not exist, as the first write into it does in MongoDB."""
        name = self.session.name
        if self.session.catalog.database(name) is None:
            with without_receipt(self.session):
                self.session.run_statement(
                    lambda rows: (
                        None
                        if rows.catalog.database(name) is not None
                        else Definitions(self.session, rows, least=Role.WRITER).create_database(name)
                    )
                )

    def first_batch(
        self, command: Command, documents: Iterator[Document], count: int | None, *, is_single: bool = False
    ) -> Document:
        """The answer with the first documents; a cursor keeps the others."""
        close = getattr(documents, "close", lambda: None)
        cursor = OpenCursor(documents, f"{command.database}.{command.value}", self.session.identity.user, close)
        try:
            batch = cursor.batch(FIRST_BATCH if count is None else count)
        except BaseException:
            cursor.close()
            raise
        if is_single and not cursor.is_done:
            cursor.close()
        return self.keep(command, cursor, batch)

    def keep(self, command: Command, cursor: OpenCursor, batch: tuple[list[bytes], Document]) -> Document:
        number = 0
        if not cursor.is_done:
            cursor.session, cursor.client_session = self.session, command.session
            number = self.cursors.keep(cursor)
            if not self.session.in_transaction:
                # The cursor keeps this session, because it may read while the connection runs another command.
                self.session = self.session.another()
        return batch_answer(cursor, number, batch, "firstBatch")
