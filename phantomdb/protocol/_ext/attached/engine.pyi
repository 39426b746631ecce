"""The attached engine: it reads the owner's memtables and files in place, and has the owner change them."""

from collections.abc import Callable

from phantomdb.core._ext.storage.engine import Engine
from phantomdb.core._ext.storage.transactions import TransactionCore

class AttachedEngine(Engine):
    """An engine without a log. It is usable after attach(). Once the owner is gone, each call raises DatabaseClosed,
    and a commit that was under way CommitUnknown."""

    def attach(
        self, page: int, fence: int, run_folder: str, open_channel: Callable[[], int], keep: Callable[[int], None]
    ) -> None:
        """`page` and `fence` are descriptors, which stay the caller's. Transactions spill into `run_folder`.
        open_channel() returns the descriptor of a new channel, and keep(timestamp) raises unless the owner keeps that
        snapshot."""

    def end_process_with_link(self, does: bool) -> None: ...
    def detach(self) -> None:
        """Ends all channels, and the requests on them."""
    @property
    def is_attached(self) -> bool: ...
    @property
    def visible_timestamp(self) -> int: ...
    def needs(self) -> tuple[int, list[int], int, list[int]]:
        """(a timestamp, the open snapshots before it, the serial of the newest view, those of all views in use): what
        the owner must keep for this engine. One thread at a time may call it, and must tell the owner."""

    def forget_value_file(self, number: int) -> None:
        """Closes a value file that the owner has removed, so that its space is freed."""

    def read_counters(self) -> dict[str, int]:
        """The statistics of this process's cache and reads, by the names that EngineControl gives them."""

    def enter_term(self, term: int) -> None:
        """Makes it behave as its owner's replica does in this term, which is 0 unless that leads."""

    def strict_ts(self) -> int:
        """As Replica.strict_ts(). It is 0 unless the owner's lease is of the term that this engine has entered."""

    def now(self) -> int:
        """The owner's replica is complete up to this timestamp."""

    def holder(self, key: bytes, other_than: int = 0) -> int: ...
    def lock_key(self, core: TransactionCore, number: int, key: bytes, row_mode: int) -> int:
        """As row_locks.lock_key()."""

    def watch(self, number: int) -> bool | None:
        """Asks for a notice when a transaction's intents end. True: it will come. None: they have ended. False: the
        caller must wait in the lock table."""

    def call(
        self,
        body: bytes,
        check: Callable[[], None] | None = None,
        on_stop: Callable[[BaseException], None] | None = None,
    ) -> bytes:
        """Returns what the owner's Python code answers. check() is called now and then while that takes long, and
        on_stop() gets what it raises. If that raises, the answer is dropped."""

def intents_state(core: TransactionCore, number: int = 0) -> tuple[int, int, bool, bool]:
    """(handle, number, locks_reads, only_locks) of the intents that the owner has for the transaction, or all 0. With a
    `number`, the owner is about to have some."""

def reads_state(core: TransactionCore) -> tuple[bool, int]:
    """(whether the transaction validates its reads and not its writes, the flags of reads that have become ranges)"""
