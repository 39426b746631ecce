"""The calls "sql" and "run", inline or in a thread, and the answer for any result: a base of server/node/calls.py.

    a text, or its number --> in the loop: its shortcut (frontends/sql/known_statements.py) --+--> Result --> Rows
                          '-> in a thread: the SQL frontend ----------------------------------'

A client learns the number of a text, and the columns of its result, from the first answer.
"""
from phantomdb.core._ext.support cimport is_inline

from phantomdb.core._ext.support import WouldBlock
from phantomdb.core.errors import InvalidArgument
from phantomdb.protocol.answers import Rows

cdef object _Rows = Rows

NUMBERED_TEXTS_MAX = 1000            # of a connection
cdef enum:
    NUMBERED_LENGTH_MAX = 1 << 14    # longer statements contain their values, and are not repeated


cdef class StatementCalls:
    cdef readonly FastAnswers _fast
    cdef readonly list _texts
    cdef public object _known, _state, _forms
    cdef public bint _takes_json_text
    cdef dict numbers                # of the texts
    cdef dict columns                # by those numbers, as the client knows them

    def __init__(self, FastAnswers fast not None):
        self._fast, self._texts, self.numbers, self.columns = fast, [], {}, {}

    def call_sql(self, text, parameters=()):
        result, is_settled = self.execute(text, parameters)
        number = self.numbers.get(text)
        if number is None and len(text) <= NUMBERED_LENGTH_MAX and len(self._texts) < NUMBERED_TEXTS_MAX:
            number = self.numbers[text] = len(self._texts)
            self._texts.append(text)
        if number is not None:
            self.has_new_columns(number, result)
        return self.answered(result, number, True, is_settled)

    def call_run(self, number, parameters):
        if not 0 <= number < len(self._texts):
            raise InvalidArgument(f"this connection has no statement {number}")
        result, is_settled = self.execute(self._texts[number], parameters)
        return self.answered(result, None, self.has_new_columns(number, result), is_settled)

    def _answered(self, result):
        return self.answered(result, None, True, False)

    cdef tuple execute(self, text, parameters):
        """Returns the result, and whether there is nothing to tell of the session."""
        if not is_inline():
            return self._execute_any(text, parameters), False
        if (found := self._known.find(text, parameters)) is None:
            raise WouldBlock
        known, values = <tuple> found
        session = self._fast.session
        session.backend.query_text = text
        if (run := known.run_at_once) is None or (result := run(session, values)) is None:
            raise WouldBlock
        if known.is_control:
            if self._fast.awaits_commit:                     # its outcome decides what there is to tell
                return result, True
            self.after_call()
            return result, False
        if known.is_direct_change and not (self._fast.is_inside or self.has_written() or self.is_local):
            raise WouldBlock         # it has found nothing to write, but the leader of its rows may know better
        return result, True

    cdef bint has_written(self) except -1:
        """Whether the running call has writes outside a transaction, whose commit may yet fail."""
        return getattr((self._fast.session if is_inline() else self.session).commits, "has_written", False)

    cdef bint has_new_columns(self, number, result) except -1:
        """Whether they are not those of the statement's last answer. The caller then sends them."""
        columns = result.names, result.types
        if self.columns.setdefault(number, columns) == columns:
            return False
        self.columns[number] = None if self.has_written() else columns       # the client may not get this answer
        return True

    cdef object answered(self, result, number, bint has_columns, bint is_settled):
        if is_settled and self._state is None:
            self._state = self.state
        answer = _Rows(None, None, None, result.tag, result.row_count, None, (), self._state, number)
        if not is_inline():                                  # the loop's runs have none
            answer.notices = list(map(str, self._frontend("sql").notices))
        if not is_settled:
            self._report_session(answer)
        elif self._fast.session.sequence_values:
            answer.taken_values = self.take_values()
        if not result.names and ((is_inline() and result.tag != "SELECT") or not result.has_rows):
            return answer
        if has_columns or not self._takes_json_text:
            _, types, gives_documents = self._forms.get(id(result.types)) or self._form_of(result.types)
            if has_columns:
                answer.names, answer.types = list(result.names), types
            if gives_documents:
                result = result.with_documents()
        if is_inline():                                      # it has read few rows
            answer.rows = result.fetchall()
        else:
            self._page(answer, result)
        return answer
