"""The states of a connection, and of its session at the server. Nothing here sends or waits.

                 "begin"            the connection is lost              rollback; commit, which fails
NONE ----------> BEGUN ---------------------------------> LOST --------------------------------------> NONE
     ----------> BLOCK <--> FAILED_BLOCK ---------------> LOST_BLOCK
        BEGIN           an error; ROLLBACK TO
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum
from typing import Any

from phantomdb.client.texts import Effect, effects_of
from phantomdb.protocol.answers import STATES, State


class ConnectionState(Enum):
    IDLE = "idle"  # with a socket, or about to get one with the next call
    CALLING = "calling"
    CLOSED = "closed"
    FORKED = "forked"  # it belongs to the parent process


class TransactionState(Enum):
    NONE = "none"
    BEGUN = "begun"  # by the call "begin"
    BLOCK = "block"  # by the statement BEGIN
    FAILED_BLOCK = "failed block"
    LOST = "lost"  # the server has rolled it back, and the program has yet to end it
    LOST_BLOCK = "lost block"


NONE, BEGUN, BLOCK, FAILED_BLOCK, LOST, LOST_BLOCK = TransactionState  # a global is quicker than a member
_CHANGED_LOCKS = State.CHANGED_LOCKS.value
_OF_CALLS = {"commit": Effect.COMMITS, "rollback": Effect.ROLLS_BACK}


class SessionState:
    """What a client knows of its session."""

    def __init__(self) -> None:
        self.transaction = NONE
        self.ended_count = 0  # of its transactions
        self.is_lost = False  # the transaction, or what the session held
        self.holds_state = False  # temporary tables or the like, which no rollback removes
        self.commit_leaves_state = False  # the open transaction has made such, or has made a SET
        self.has_changed_locks = False  # its last transaction, by State.CHANGED_LOCKS
        self.reported = 0  # the number of the State in the last answer
        self.settings: dict[str, str] = {}  # made by SET outside transactions
        self.transaction_settings: dict[str, str] | None = None  # all that hold in the open one, once it has set any
        self.has_run_set = False  # for settings.py, which clears it
        self.isolation: str | None = None  # for transactions that BEGIN starts
        # By sequence, the values that its statements have taken in borrowed sessions, and that it has yet to be told.
        self.taken_values: dict[int, int] | None = None
        self.has_stale_values = False  # those at the server were taken by another thread or task

    @property
    def holds_nothing(self) -> bool:
        """Whether a new session with the same settings would do as well."""
        return self.transaction is NONE and not (self.holds_state or self.is_lost)

    @property
    def is_plain(self) -> bool:
        """Whether any new session would do as well."""
        return self.transaction is NONE and not (self.holds_state or self.is_lost or self.settings or self.isolation)

    def report(self, number: int) -> None:
        """Takes the state from an answer."""
        self.reported, state = number, STATES[number % len(STATES)]
        if self.transaction is BEGUN:
            self.commit_leaves_state = State.HOLDS_AFTER_COMMIT in state or State.HOLDS_STATE in state
            return
        was_open = self.transaction is not NONE
        self.transaction = FAILED_BLOCK if State.FAILED in state else BLOCK if State.IN_TRANSACTION in state else NONE
        if self.transaction is NONE:
            self.holds_state, self.ended_count = State.HOLDS_STATE in state, self.ended_count + was_open
            self.transaction_settings = None
        else:
            self.holds_state |= State.HOLDS_AFTER_END in state
            self.has_changed_locks = bool(number & _CHANGED_LOCKS)
        self.commit_leaves_state = State.HOLDS_AFTER_COMMIT in state

    def lose(self) -> None:
        """The connection is gone, and the server's session with it."""
        self.reported = -1
        if self.transaction is not NONE:
            self.transaction = LOST if self.transaction in (BEGUN, LOST) else LOST_BLOCK
        self.is_lost = self.transaction is not NONE or self.holds_state

    def forget_values(self) -> None:
        """Before another thread or task gets the session, or currval() would give it this one's numbers."""
        self.has_stale_values, self.taken_values = True, None

    def end_transaction(self) -> None:
        self.is_lost = self.is_lost and self.holds_state
        self.transaction, self.commit_leaves_state, self.transaction_settings = NONE, False, None
        self.ended_count += 1

    def effects(self, name: str, arguments: Sequence[Any]) -> list[Effect]:
        """What a call does to the transaction, statement by statement."""
        if name in ("sql", "script") and self.transaction not in (BEGUN, LOST):
            return effects_of(arguments[0])
        return [_OF_CALLS.get(name, Effect.OTHER)]
