"""The document frontend: PyMongo's collections over the tables of a database."""
from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.frontends.document.database import DocumentDatabase

if TYPE_CHECKING:
    from phantomdb.core.query.sessions.session import Session


class DocumentFrontend:
    """The entry in the group phantomdb.frontends."""

    name = "document"

    def session(self, session: Session) -> DocumentDatabase:
        return DocumentDatabase(lambda: session)
