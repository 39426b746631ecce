"""pg_export_snapshot() and SET TRANSACTION SNAPSHOT, by which several sessions read the same state: pg_dump --jobs.

A snapshot is a timestamp, and its identifier is that and the number of the exporting session. The importer asks all
nodes whether that session still offers it. Otherwise any role could read the past by making an identifier up.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.transactions import TransactionKeySpace
from phantomdb.core.errors import SnapshotTooOld
from phantomdb.query.catalog.keys import CATALOG_PREFIX
from phantomdb.query.errors import ActiveTransaction, FeatureNotSupported, InvalidParameterValue
from phantomdb.query.monitoring.reports import of_all_nodes

if TYPE_CHECKING:
    from phantomdb.query.execution.session_state import SessionState
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.tables.rows import RowTransaction

_IDENTIFIER = re.compile(r"([0-9A-F]{8})-([0-9A-F]{16})")


def export_snapshot(session: SessionState, rows: RowTransaction) -> str:
    """Returns the identifier of the statement's snapshot, which is valid until the transaction ends."""
    transaction = rows.transaction
    if session.transaction_state.savepoints:
        raise ActiveTransaction("cannot export a snapshot from a subtransaction")
    TransactionKeySpace(transaction.core, CATALOG_PREFIX).get(b"")  # the snapshot could move until something is read
    transaction.exported = (*transaction.exported, transaction.snapshot_timestamp)
    return f"{session.backend.number:08X}-{transaction.snapshot_timestamp:016X}"


def import_snapshot(session: Session, identifier: str) -> None:
    """Gives the open transaction an exported snapshot. Raises InvalidParameterValue if no open transaction has exported
    it, and SnapshotTooOld if this node no longer has its rows."""
    if session.in_transaction and not session.is_before_first_query():
        raise ActiveTransaction("SET TRANSACTION SNAPSHOT must be called before any query")
    if not session.in_transaction or session.isolation == "read committed":
        raise FeatureNotSupported(
            "a snapshot-importing transaction must have isolation level SERIALIZABLE or REPEATABLE READ"
        )
    pid, timestamp = (
        [int(part, 16) for part in match.groups()] if (match := _IDENTIFIER.fullmatch(identifier)) else (0, 0)
    )
    sessions = of_all_nodes(session.engine).sessions
    exporter = next((one for one in sessions if one.pid == pid and timestamp in one.exported), None)
    if exporter is None:
        raise InvalidParameterValue(
            f'invalid snapshot identifier: "{identifier}"',
            detail="The transaction that exported it must still be open.",
        )
    if exporter.database != session.name:
        raise FeatureNotSupported("cannot import a snapshot from a different database")
    session.engine.store.term.catch_up()
    session.begin_anew(session.isolation, as_of=timestamp)
    if session.transaction_state.current()[0].snapshot_timestamp != timestamp:  # a store gives its newest instead
        raise SnapshotTooOld("this node has not reached the snapshot yet; run the transaction again")
