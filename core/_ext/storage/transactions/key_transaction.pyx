"""The beginning and the end of a KeyTransaction (core/storage/transactions.py), which every transaction passes."""
from cpython.object cimport PyObject, PyTypeObject

from .transaction cimport TRANSACTION_OPEN

cdef type KeyTransaction, LockHolder
cdef object unknown_isolation


def set_classes(type transaction not None, type holder not None, refusal):
    global KeyTransaction, LockHolder, unknown_isolation
    if not (issubclass(transaction, KeyTransactionFields) and issubclass(holder, HolderFields)):
        raise TypeError(f"{transaction} and {holder} are not the classes of a transaction and its locks")
    KeyTransaction, LockHolder, unknown_isolation = transaction, holder, refusal


cdef inline object blank(type kind):
    """kind.__new__(kind), without the lookup."""
    return (<PyTypeObject *> kind).tp_new(kind, <PyObject *> (), NULL)


cdef KeyTransactionFields new_transaction(object store, object isolation):
    cdef KeyTransactionFields transaction = <KeyTransactionFields> blank(KeyTransaction)
    transaction.open(store, isolation, None, 0)
    return transaction


cdef class KeyTransactionFields:
    """The stub says what the fields mean."""

    def __cinit__(self):
        self._draft_key = b""

    def __init__(self, store, isolation, age, as_of):
        self.open(store, isolation, age, as_of)

    cdef int open(self, object store, object isolation, object age, object as_of) except -1:
        cdef bint is_serializable = isolation == "serializable"
        cdef HolderFields holder
        self.renews = not is_serializable and isolation == "read committed"
        if not (is_serializable or self.renews or isolation == "snapshot"):
            raise unknown_isolation(isolation)
        self.core = TransactionCore.__new__(TransactionCore, store.engine, is_serializable, as_of,
                                            store.transaction_bytes)
        self.isolation, self.term = isolation, store.term
        holder = <HolderFields> blank(LockHolder)
        holder.age = self.core.snapshot_ts if age is None else age
        holder.core, holder.table = self.core, self.term.locks
        self.holder = holder
        return self.make_pessimistic() if self.renews else 0

    def _make_pessimistic(self):
        self.make_pessimistic()

    cdef int make_pessimistic(self) except -1:
        self.is_pessimistic = True
        self.core.make_pessimistic(self.holder.entered())
        return 0

    def begin_waiting(self):
        self.make_waiting()

    cdef int make_waiting(self) except -1:
        if self.isolation != "serializable":
            self.holder.locks_tables = True
            if not self.is_pessimistic:
                self.make_pessimistic()
        return 0

    def commit(self):
        """Applies all writes at once; returns the commit timestamp. RetryableConflict: nothing was applied."""
        return self.commit_and_release()

    cdef object commit_and_release(self):
        try:
            return self.holder.commit_core()
        except BaseException:
            self.core.rollback()
            raise
        finally:
            self.holder.table.release_all(self.holder)

    def rollback(self):
        """Ends the transaction without effect."""
        self.roll_back_and_release()

    cdef int roll_back_and_release(self) except -1:
        self.holder.roll_back_core()
        self.holder.table.release_all(self.holder)
        return 0

    def __del__(self):
        if self.holder is not None and self.core.state == TRANSACTION_OPEN:
            self.core.rollback()
            self.holder.table.abandon(self.holder)
