"""What a session takes along when it goes on at another node of its cluster.

A session can move if it has only settings, the last values of sequences, and a transaction that has neither read,
written nor locked anything. With temporary objects, cursors, locks or LISTEN it stays where it is.
"""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING

from msgspec import Struct

from phantomdb.core.storage.transactions import Isolation
from phantomdb.query.state.settings import SettingsMark, SettingsSnapshot

if TYPE_CHECKING:
    from phantomdb.query.sessions.session import Session


class SettingsImage(Struct, frozen=True):
    """The settings outside of a transaction, and the ids of the roles that the session has taken."""

    settings: SettingsSnapshot
    role_ids: dict[str, int]


class TransactionImage(Struct, frozen=True):
    """A transaction that has only begun. `settings`: what SET has changed in it."""

    isolation: Isolation
    is_read_only: bool
    started_s: float
    now: datetime
    settings: SettingsMark


def wants_to_move(session: Session) -> bool:
    return session.settings.values.get("phantomdb.routing") != "off"


def can_move(session: Session) -> bool:
    """Whether the session would lose nothing by a move now. No statement may be running."""
    if session.holds_state or session.settings.channels:
        return False
    state = session.transaction_state
    if (rows := state.rows) is None:
        return True
    holder, core = rows.transaction.holder, rows.transaction.core
    return (
        state.has_begun
        and not (state.is_failed or holder.held or holder.reads or holder.writes or holder.for_commit)
        and rows.constraint_modes is None
        and (rows.transaction.renews or rows.awaits_snapshot)
        and core.may_refresh
        and not (state.savepoints or core.write_count)
    )


def outlives_node(session: Session) -> bool:
    """Whether the session could go on at another node if this one were lost, which would end its transaction."""
    if not (session.holds_state or session.settings.channels):
        return True
    is_held = any(cursor.outlives(False) for cursor in session.cursors.values())
    return not (is_held or session.temporary.are_used or session.advisory_holder.holds_any or session.settings.channels)


def take_transaction(session: Session) -> TransactionImage | None:
    """Ends the transaction of a session that can move, and returns what begins it again; None if none is open."""
    state = session.transaction_state
    if (rows := state.rows) is None:
        return None
    image = TransactionImage(
        rows.transaction.isolation,
        state.is_read_only,
        session.backend.transaction_started_s,
        rows.now.astimezone(UTC),
        session.settings.mark(),
    )
    session.rollback(counts_as="nothing")
    return image


def begin_again(session: Session, image: TransactionImage) -> None:
    session.begin(image.isolation, read_only=image.is_read_only)
    session.transaction_state.current()[1].now = image.now
    session.backend.transaction_started_s = image.started_s
    if image.settings is not None:
        session.settings.after_rollback = session.settings.snapshot()
        session.settings.return_to(image.settings)


def settings_of(session: Session) -> SettingsImage:
    settings = session.settings
    return SettingsImage(settings.after_rollback or settings.snapshot(), dict(session.identity.role_ids))


def take_settings(session: Session, image: SettingsImage) -> None:
    """Gives the session these settings without checking them, since the node that they come from has."""
    session.identity.role_ids = dict(image.role_ids)
    session.settings.restore(image.settings)
