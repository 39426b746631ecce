"""What the host of a plug-in does for each request. phantomdb/server/node/hosting.py has everything else."""
cimport cython

from .admitting import Kind

AT_ONCE_WRITES_MAX = 1000
cdef dict KINDS = {one.value: one for one in Kind}


cdef class HostFields:
    cdef RowsFields rows(self):
        return None if self._session is None else self._session.transaction_state.rows

    cdef bint may_answer(self, bint has_grant) except -1:
        if self._generation != self._keys.generation or not self._has_term or self.ending is not None:
            return False
        if self._replica is None or self._replica.leased_ts():
            return True
        if self._session is None or self._has_leases is None:
            return False
        # A snapshot that lasts needs a grant, since later statements may read any group.
        if not has_grant and self._session.transaction_state.takes_lasting_snapshot:
            return False
        return self._has_leases(self._term, self.rows() is not None, has_grant)

    def may_answer_at_once(self, bint has_grant=False):
        return self.may_answer(has_grant)

    def run(self, route, work, kind="statement"):
        session = self._session
        cdef Py_ssize_t generation = self._keys.generation
        running = self._new_cancellation()

        def admitted():
            self._generation = generation
            self._require_node()
            running.check()
            self._working.add(self)
            try:
                result = work()
            finally:
                self._working.discard(self)
            try:
                self._client.count_transaction(session.in_transaction)
            except Exception:                                # there are too many
                session.rollback()
                raise
            return result

        session.within = self._running = running
        if self._client.is_closed or self.ending is not None or self._is_cancelled:      # interrupt() has come earlier
            running.cancel()
        try:
            is_known = generation == self._generation        # the loop has looked at the keys since the request came
            return self._client.admit(route, admitted, running, KINDS[kind], self._may_hold_locks, is_known)
        except Exception as error:
            self._note_failure(route, error)
            raise
        finally:
            session.within = self._running = None

    def note_request(self, bint has_request):
        self.set_request(has_request)

    cdef void set_request(self, bint has_request) noexcept:
        if not self._has_request:
            self._is_cancelled = False
        self._has_request = has_request

    def begin(self, start=None):
        self._client.count_transaction(True)
        try:
            (start or self._session.begin)()
        except BaseException:
            self.follow_transaction()
            raise

    def _ending_core(self):
        cdef RowsFields rows = self.rows()
        if rows is None or not self._session.ends_at_once:
            return None
        is_brief = rows.core.write_count <= AT_ONCE_WRITES_MAX and rows.transaction.holder.ends_without_request
        return rows.core if is_brief else None

    def rollback(self):
        if may_end := self._ending_core() is not None:
            self._end_transaction()
        return may_end

    def _end_transaction(self):
        self._session.rollback()
        self._client.count_transaction(False)

    def after_call(self):
        self.follow_transaction()

    cdef int follow_transaction(self) except -1:
        if self._session is not None and self._session.transaction_state.transaction is None:
            self._client.count_transaction(False)
        return 0


@cython.final
cdef class HostedConversation:
    cdef HostFields host
    cdef object own
    cdef readonly object refusal, interrupt, answer_at_once
    cdef public bint is_open

    def __init__(self, HostFields host not None, own):
        self.host, self.own, self.is_open = host, own, True
        self.refusal, self.interrupt = own.refusal, host.interrupt
        self.answer_at_once = own.answer_at_once             # the peer asks the host first

    @property
    def has_more(self):
        return self.own.has_more or (self.is_open and self.host.ending is not None)

    @property
    def pending_bytes(self):
        return self.own.pending_bytes

    def receive(self, data):
        cdef HostFields host = self.host
        host.set_request(True)
        answer = self.own.receive(data) if (has_run := host.ending is None) else b""
        self.is_open = self.own.is_open
        if has_run and self.is_open and host.ending is not None:
            host.outlive_term()
        host.set_request(self.own.pending_bytes)
        host.follow_transaction()
        if self.is_open and host.ending is not None:
            self.is_open = False
            return answer + self.refusal(host.ending)
        return answer

    def close(self):
        try:
            self.own.close()
        finally:
            self.host.close()
