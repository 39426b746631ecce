"""Chooses the class of Documents for a call, by the table and by what the session's role may do in it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.frontends.document.storage.documents import Documents, PlainDocuments, RowDocuments
from phantomdb.frontends.document.storage.tables import document_table
from phantomdb.plugin import RowStore

if TYPE_CHECKING:
    from phantomdb.plugin import RowTransaction, Session, Table


def documents_of(session: Session, rows: RowTransaction, table: Table) -> Documents:
    """The documents of a table, to read them."""
    if (reads := session.call_stack.reads) is not None:
        reads.note_table(session, rows, table)
    rights = session.identity.limited_rights(rows.catalog)
    if rights is not None and not rights.sees_all(table):
        return _guarded(session, rows, table)
    documents = document_table(session.engine, table)
    if documents.plain is None or not session.engine.shortcuts.are_on:
        return RowDocuments(RowStore(rows.unguarded, documents.layout), session.engine, documents)
    return PlainDocuments(rows.transaction.core, session.engine, documents, rows)


def documents_to_change(session: Session, rows: RowTransaction, table: Table) -> RowDocuments:
    rights = session.identity.limited_rights(rows.catalog)
    if rights is not None and (isinstance(rights.role, str) or not rights.sees_all(table)):
        return _guarded(session, rows, table)
    documents = document_table(session.engine, table)
    return RowDocuments(RowStore(rows.unguarded, documents.layout), session.engine, documents)


def _guarded(session: Session, rows: RowTransaction, table: Table) -> RowDocuments:
    from phantomdb.frontends.document.storage.guarded import GuardedDocuments

    return GuardedDocuments(session, rows, document_table(session.engine, table))
