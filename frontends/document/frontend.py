"""The document frontend: PyMongo's collections over the tables of a database."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from phantomdb.frontends.document.database import DocumentDatabase

if TYPE_CHECKING:
    from phantomdb.frontends.document.collection import Collection
    from phantomdb.plugin import Session


class DocumentFrontend:
    """The entry in the group phantomdb.frontends."""

    name = "document"

    def session(self, session: Session) -> DocumentDatabase:
        return DocumentDatabase(session.for_call)

    def for_threads(self, session: Callable[[], Session]) -> DocumentDatabase:
        """One database for all threads: each call asks for the session that it runs in."""
        return DocumentDatabase(session)


def collection_in(session: Session, name: str) -> Collection:
    """The service "collections"."""
    database: DocumentDatabase = session.frontend("document")
    return database.collection(name)
