"""Commit pipelining for a session: its transaction reads the commits that wait for the disk, and its own commit returns
once it is logged. So transactions that run one after the other never conflict, and share their syncs.

Whoever sets `Session.pipeline` must settle() it before anybody learns the result.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.transactions import Speculation, settle
from phantomdb.core.storage.transactions import KeyTransaction
from phantomdb.core.support.stopping import step_aside
from phantomdb.query.catalog.keys import CATALOG_PREFIX, VERSION_KEY

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore

__all__ = ["Pipeline", "settle"]
_CATALOG_VERSION = bytes([CATALOG_PREFIX]) + VERSION_KEY


class Pipeline(Speculation):
    """For one request. Only its last commit may be left to settle(): a further transaction waits for the one before."""

    has_written = False  # a commit with writes has returned

    def begin(self, core: TransactionCore) -> None:
        """Called before the first read. Sessions share catalogs and plans, so a definition is never read early."""
        self.read_ahead(core, _CATALOG_VERSION)

    def commit(self, transaction: KeyTransaction | TransactionCore) -> None:
        """Commits as the transaction's own method does, but may return before the commit is durable.

        A transaction with locks keeps them until its commit is visible, so that their next holder sees the commit."""
        if isinstance(transaction, KeyTransaction):
            core, holder = transaction.core, transaction.holder
            must_wait = holder.number or holder.held or transaction._changes_catalog
        else:
            core, must_wait = transaction, False
        has_writes = core.write_count > 0
        if not has_writes:
            transaction.commit()
        elif must_wait or not self.log_commit(core):  # which leaves a commit that is large, or would have to wait
            step_aside()
            transaction.commit()
        self.has_written |= has_writes

    def wait(self) -> None:
        """Returns when the result may be shown. Raises the error of settle()."""
        if not self.is_settled:
            step_aside()
            if (error := settle([self])[0]) is not None:
                raise error

    def note_routine(self, function: Callable[..., object]) -> None:
        """Called before the transaction of a program's function."""
