"""The layout of the fields that each direct run reads, and that each call of a routine exchanges. To look them up by
name costs a short statement a quarter of its time. The classes of core/query/sessions/ derive from these.
"""


cdef class SettingsFields:
    pass


cdef class TransactionFields:
    pass


cdef class CallStackFields:
    pass


cdef class SessionFields:
    def nested(self, RowsFields rows not None, function, bint is_enclosed, bint may_write=True, tuple arguments=()):
        cdef TransactionFields state = self.transaction_state
        cdef CallStackFields call_stack = self.call_stack
        cdef RowsFields outer_rows = state.rows
        cdef Py_ssize_t depth = call_stack.depth, writing_depth = call_stack.writing_depth
        cdef bint was_owned = state.is_owned, was_read_only = state.is_read_only, was_enclosed = call_stack.is_enclosed
        cdef bint is_declared
        outer, start = state.transaction, call_stack.statement_start
        if depth:
            call_stack.require_depth()
        if not was_read_only:
            is_declared = outer is None and self._settings.values.get("default_transaction_read_only") == "on"
            if is_declared or not may_write:
                state.is_read_only, call_stack.is_call_read_only = True, not is_declared
        state.transaction, state.rows, state.is_owned = rows.transaction, rows, False
        call_stack.depth, call_stack.writing_depth = depth + 1, writing_depth + may_write
        call_stack.is_enclosed, call_stack.statement_start = was_enclosed or is_enclosed, None
        try:
            return self._run_deeper(rows, function, arguments) if depth else function(*arguments)
        finally:
            call_stack.depth, call_stack.writing_depth, call_stack.statement_start = depth, writing_depth, start
            state.is_owned, call_stack.is_enclosed = was_owned, was_enclosed
            call_stack.is_call_read_only &= was_read_only
            if state.rows is rows or state.rows is None:     # else the caller goes on in the routine's new transaction
                state.transaction, state.rows, state.is_read_only = outer, outer_rows, was_read_only
