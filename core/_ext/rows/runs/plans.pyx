"""The work that each run of a prepared query repeats around its RowProgram, without Python's interpreter."""
from libc.math cimport INFINITY

from .change_counts cimport ChangeCounts
from ..row_operators cimport RowProgram
from ..work_limit cimport limit_work

from ...values.giving_up import GiveUp as _GiveUp
from ..row_operators import TooManyRows as _TooManyRows
from ..row_reader import STALE as _STALE

cdef enum:
    BRIEF_ROWS = 250                 # that may be read while others wait
    MOST_PASSED = 63                 # brief runs that are not tried after one has given up


def _give_up():
    raise _TooManyRows


cdef class PlanRun:
    """The runs of a RowPlan (core/query/rows/executor.py)."""

    cdef public object read_limit
    cdef public bint needs_rows, has_overrun
    cdef public double cost, _expected
    cdef public list _idle
    cdef readonly unsigned long long run_count

    def run(self, core, parameters, rows=None, version=None, check=None, is_profiled=False, bint may_give_up=True,
            consume=None):
        return self.run_within(self.read_limit if may_give_up else None, core, parameters, rows, version, check,
                               is_profiled, consume)

    cdef object run_within(self, read_limit, core, parameters, rows, version, check, bint is_profiled, consume):
        cdef tuple idle = self._idle.pop() if self._idle else self._program()
        cdef RowProgram program = idle[0]
        self.run_count += 1
        program.context.rows = rows
        try:
            return program.run(core, parameters, version, read_limit, check, is_profiled, consume)
        finally:
            program.context.rows = None
            if <double> program.read_count > self._expected:
                self.has_overrun = True
            self._idle.append(idle)


cdef class PreparedRun:
    """The runs of a PreparedQuery (core/query/fast/prepared.py)."""

    cdef public PlanRun _plan
    cdef public ChangeCounts _changed
    cdef public object _confined
    cdef public tuple _limits, _deciding
    cdef public Py_ssize_t _passed, _to_pass

    def _is_stale(self):
        return self.is_stale()

    cdef bint is_stale(self) except -1:
        cdef bint is_proven = self._plan is not None and not self._plan.has_overrun
        for table, limit, proven_limit in self._limits if self._changed is not None else ():
            if self._changed.of(table).rows > <double> (proven_limit if is_proven else limit):
                return True
        return False

    def rows(self, core, parameters, rows=None, version=None, check=None, consume=None):
        return self.result(core, parameters, rows, version, check, consume, INFINITY)

    def few_rows(self, core, parameters, double most_cost, consume=None):
        return self.result(core, parameters, None, None, None, consume, most_cost)

    cdef object result(self, core, parameters, rows, version, check, consume, double most_cost):
        cdef PlanRun plan = self._plan
        if self._confined is not None:
            if core is None and (core := self._present(version)) is None:
                return _STALE
            if (confined := self.for_run(core, parameters)) is not self:
                return (<PreparedRun?> confined).result(core, parameters, rows, version, check, consume, most_cost)
        if plan is None or self.is_stale():
            plan = self.row_plan(core)
        if self._deciding and (variant := self._variant(parameters)) is not self:
            return (<PreparedRun?> variant).result(core, parameters, rows, version, check, consume, most_cost)
        if plan is None or plan.cost > most_cost or (plan.needs_rows and rows is None):
            return None
        if self._to_pass > 0:
            self._to_pass -= 1
            return None
        try:
            result = plan.run_within(plan.read_limit, core, parameters, rows, version, check, False, consume)
        except _TooManyRows:
            self._give_up()
            return None
        self._passed = 0
        return result


cdef class BriefRun:
    """The runs of a prepared query that end soon, or give up. Each time that one gives up, twice as many of the next
    are not tried."""

    cdef PreparedRun prepared
    cdef object rows_max
    cdef int passed, to_pass

    def __init__(self, PreparedRun prepared not None, Py_ssize_t rows_max=BRIEF_ROWS):
        self.prepared, self.rows_max = prepared, rows_max

    def rows(self, core, parameters, rows=None, version=None):
        cdef PreparedRun prepared = self.prepared
        cdef PlanRun plan
        while prepared._deciding and (variant := prepared._variant(parameters, False)) is not prepared:
            if variant is None:
                return None
            prepared = <PreparedRun?> variant
        plan = prepared._plan
        if plan is None or plan.needs_rows or prepared.is_stale():
            return None
        if self.to_pass:
            self.to_pass -= 1
            return None
        cdef bint was_limited = limit_work(True)
        try:
            found = plan.run_within(self.rows_max, core, parameters, rows, version, _give_up, False, None)
        except (_TooManyRows, _GiveUp):
            self.to_pass = self.passed = min(2 * self.passed + 1, <int> MOST_PASSED)
            return None
        finally:
            limit_work(was_limited)
        self.passed = 0
        return found
