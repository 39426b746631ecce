"""Commit pipelining for a session: its transaction reads the commits that wait for the disk, and its own commit returns
once it is logged. So transactions that run one after the other never conflict, and share their syncs.

Whoever sets `Session.pipeline` must settle() it before anybody learns the result.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.transactions.speculation import Speculation, settle
from phantomdb.core.catalog.keys import CATALOG_PREFIX, VERSION_KEY

if TYPE_CHECKING:
    from phantomdb.core.storage.transactions import KeyTransaction

__all__ = ["Pipeline", "settle"]
_CATALOG_VERSION = bytes([CATALOG_PREFIX]) + VERSION_KEY


class Pipeline(Speculation):
    """For one request of one transaction, with its attempts. A server overrides the last three methods."""

    has_written = False  # a commit with writes has returned

    def begin(self, transaction: KeyTransaction) -> None:
        """Called before the first read. Sessions share catalogs and plans, so a definition is never read early."""
        if self.has_commit:
            self.wait()
        self.read_ahead(transaction.core, _CATALOG_VERSION)

    def commit(self, transaction: KeyTransaction, *, is_all: bool) -> None:
        """Commits as the transaction's own method does. `is_all`: no work follows that needs the commit to be durable.

        A transaction with locks keeps them until its commit is visible, so that their next holder sees the commit."""
        holder, has_writes = transaction.holder, transaction.core.write_count > 0
        if not has_writes:
            transaction.commit()
        elif holder.number or holder.held or transaction._changes_catalog:
            self.before_wait()
            transaction.commit()
        elif not self.log_commit(transaction):
            transaction.commit()
        self.has_written |= has_writes
        if not is_all:
            self.wait()

    def wait(self) -> None:
        """Returns when the result may be shown. Raises the error of settle()."""
        if not self.is_settled:
            self.before_wait()
            if (error := settle([self])[0]) is not None:
                raise error

    def note_routine(self, function: Callable[..., object]) -> None:
        """Called before the transaction of a program's function."""

    def before_wait(self) -> None:
        """Called before the thread waits for the disk."""
