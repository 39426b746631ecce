"""The beginning and the end of a KeyTransaction (core/storage/transactions.py), which every transaction passes."""


cdef class KeyTransactionFields:
    """The stub says what the fields mean."""

    def __cinit__(self):
        self._draft_key = b""

    def __init__(self, store, isolation, HolderFields holder not None, age, as_of):
        cdef bint is_serializable = isolation == "serializable"
        self.renews = not is_serializable and isolation == "read committed"
        self.core = TransactionCore.__new__(TransactionCore, store.engine, is_serializable, as_of,
                                            store.transaction_bytes)
        self.isolation, self.term = isolation, store.term
        holder.age = self.core.snapshot_ts if age is None else age
        holder.core, holder.table = self.core, self.term.locks
        self.holder = holder
        if self.renews:
            self.make_pessimistic()

    def _make_pessimistic(self):
        self.make_pessimistic()

    cdef int make_pessimistic(self) except -1:
        self.is_pessimistic = True
        self.core.make_pessimistic(self.holder.entered())
        return 0

    def begin_waiting(self):
        if self.isolation != "serializable":
            self.holder.locks_tables = True
            if not self.is_pessimistic:
                self.make_pessimistic()

    def commit(self):
        """Applies all writes at once; returns the commit timestamp. RetryableConflict: nothing was applied."""
        try:
            return self.holder.commit_core()
        except BaseException:
            self.core.rollback()
            raise
        finally:
            self.holder.table.release_all(self.holder)

    def rollback(self):
        """Ends the transaction without effect."""
        self.holder.roll_back_core()
        self.holder.table.release_all(self.holder)

    def __del__(self):
        if self.holder is not None and self.core.state == TRANSACTION_OPEN:
            self.core.rollback()
            self.holder.table.abandon(self.holder)
