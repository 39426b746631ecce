"""The work that each run of a prepared query repeats around its RowProgram, without Python's interpreter."""
from libc.math cimport INFINITY

from phantomdb.core._ext.support cimport is_inline

from phantomdb.core._ext.support import GiveUp as _GiveUp, WouldBlock as _WouldBlock

cdef enum:
    MOST_PASSED = 63                 # inline runs that are not tried after one has given up


def _give_up():
    raise TooManyRows


cdef class PlanRun:
    """The runs of a RowPlan (query/executors/rows/executor.py)."""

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


cdef inline bint may_run(PlanRun plan, rows, double most_cost) noexcept:
    """The cost of a plan that `needs_rows` leaves out the queries that it delegates, so it cannot be held to one."""
    return plan is not None and plan.cost <= most_cost and not (
        plan.needs_rows and (rows is None or most_cost < INFINITY))


cdef class PreparedRun:
    """The runs of a PreparedQuery (query/execution/plan_cache.py)."""

    cdef public PlanRun _plan
    cdef public ChangeCounts _changed
    cdef public object _confined
    cdef public tuple _limits, _deciding
    cdef public Py_ssize_t _passed, _to_pass, inline_rows
    cdef int inline_passed, inline_to_pass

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

    def few_rows(self, core, parameters, double most_cost, consume=None, rows=None):
        return self.result(core, parameters, rows, None, None, consume, most_cost)

    cdef object result(self, core, parameters, rows, version, check, consume, double most_cost):
        cdef PlanRun plan = self._plan
        if self._confined is not None:
            if core is None and (core := self._present(version)) is None:
                return STALE
            if (confined := self.for_run(core, parameters)) is not self:
                return (<PreparedRun?> confined).result(core, parameters, rows, version, check, consume, most_cost)
        if is_inline():
            if not self.inline_rows:
                self.inline_rows = self._brief_rows()
            return self.result_inline(core, parameters, rows, version, consume, most_cost, self.inline_rows)
        if plan is None or self.is_stale():
            plan = self.row_plan(core)
        if self._deciding and (variant := self._variant(parameters)) is not self:
            return (<PreparedRun?> variant).result(core, parameters, rows, version, check, consume, most_cost)
        if not may_run(plan, rows, most_cost):
            return None
        if self._to_pass > 0:
            self._to_pass -= 1
            return None
        try:
            result = plan.run_within(plan.read_limit, core, parameters, rows, version, check, False, consume)
        except TooManyRows:
            self._give_up()
            return None
        self._passed = 0
        return result

    cdef object result_inline(self, core, parameters, rows, version, consume, double most_cost, rows_max):
        """Each time that a run gives up, twice as many of the next are not tried."""
        cdef PlanRun plan = self._plan
        if self._deciding and (variant := self._variant(parameters, False)) is not self:
            if variant is None:
                raise _WouldBlock
            return (<PreparedRun?> variant).result_inline(core, parameters, rows, version, consume, most_cost, rows_max)
        if not may_run(plan, rows, most_cost) or (self.is_stale() and not self._is_extended()):
            raise _WouldBlock
        if self.inline_to_pass:
            self.inline_to_pass -= 1
            raise _WouldBlock
        try:
            found = plan.run_within(rows_max, core, parameters, rows, version, _give_up, False, consume)
        except (TooManyRows, _GiveUp):
            self.inline_to_pass = self.inline_passed = min(2 * self.inline_passed + 1, <int> MOST_PASSED)
            raise _WouldBlock from None
        self.inline_passed = 0
        return found
