"""The statements of PL/pgSQL that run most often, as a tree of objects. routines/statements.py builds it.

    IF n > 0 THEN n := n - 1; END IF      ->      Branches([(n > 0, Sequence([Assignment(n, n - 1)]))], Sequence([]))

A step returns None, or the Jump with which it leaves the steps around it. Any function of a frame that does so may
stand for one.
"""
cimport cython

from phantomdb.query._ext.result cimport ResultFields

from itertools import repeat


@cython.final
cdef class Jump:
    cdef str label
    cdef bint is_exit

    def __init__(self, str label not None, bint is_exit):
        self.label, self.is_exit = label, is_exit


cdef Jump RETURN = Jump("", False)


cdef class Step:
    def __call__(self, FrameFields frame not None):
        return self.run(frame)

    cdef Jump run(self, FrameFields frame):
        raise NotImplementedError


@cython.final
cdef class _Function(Step):
    cdef object function

    cdef Jump run(self, FrameFields frame):
        return self.function(frame)


cdef Step step_of(run):
    if isinstance(run, Step):
        return run
    cdef _Function step = _Function.__new__(_Function)
    step.function = run
    return step


# -------------------------------------------------------------------- blocks and variables

@cython.final
cdef class Sequence(Step):
    cdef tuple places, steps

    def __init__(self, list steps not None):
        self.places, self.steps = tuple([place for place, _ in steps]), tuple([step_of(run) for _, run in steps])

    cdef Jump run(self, FrameFields frame):
        cdef str outer = frame.place
        cdef Jump jump = None
        cdef Py_ssize_t i
        for i in range(len(self.steps)):
            frame.place = self.places[i]
            if (jump := (<Step> self.steps[i]).run(frame)) is not None:
                break
        frame.place = outer                                  # not after an error, which is to tell its place
        return jump


@cython.final
cdef class Block(Step):
    cdef str label, place
    cdef tuple declarations
    cdef Step body

    def __init__(self, str label not None, str place not None, declarations, body):
        self.label, self.place, self.body = label, place, step_of(body)
        self.declarations = tuple([step_of(run) for run in declarations])

    cdef Jump run(self, FrameFields frame):
        frame.place = self.place
        for declaration in self.declarations:
            (<Step> declaration).run(frame)
        cdef Jump jump = self.body.run(frame)
        return None if jump is not None and jump.is_exit and self.label and jump.label == self.label else jump


@cython.final
cdef class Declare(Step):
    cdef Destination destination
    cdef ExpressionRuns default
    cdef object find_type
    cdef bint is_of_catalog
    cdef tuple cached                # (the catalog's version, the scope, the type) if assignments need no test

    def __init__(self, target, find_type, bint is_of_catalog, ExpressionRuns default):
        self.destination, self.find_type, self.is_of_catalog = Destination(target), find_type, is_of_catalog
        self.default, self.cached = default, (None, None, None)

    cdef Jump run(self, FrameFields frame):
        cdef Py_ssize_t slot = self.destination.slot
        (version, scope, type_), domain = self.cached, None
        if version == frame.catalog().version and (scope is frame.scope() or scope == frame.scope()):
            frame.values[slot], frame.types[slot] = None, type_
        else:
            type_, domain = self.find_type(frame)
            frame.values[slot], frame.types[slot] = None, type_
            frame.guard(slot, domain)
            if self.is_of_catalog and slot not in frame.domains:
                self.cached = frame.catalog().version, frame.scope(), type_
        if self.default is not None:
            value, source = self.default.compute(frame)
            self.destination.put(frame, value, source)
        elif domain is not None:
            self.destination.put(frame, None, type_)
        return None


@cython.final
cdef class Assignment(Step):
    cdef Destination destination
    cdef ExpressionRuns expression

    def __init__(self, target, ExpressionRuns expression not None):
        self.destination, self.expression = Destination(target), expression

    cdef Jump run(self, FrameFields frame):
        value, source = self.expression.compute(frame)
        self.destination.put(frame, value, source)
        return None


# -------------------------------------------------------------------- SQL

@cython.final
cdef class SqlStatement(Step):
    cdef StatementRuns statement
    cdef bint sets_found

    def __init__(self, StatementRuns statement not None, bint sets_found):
        self.statement, self.sets_found = statement, sets_found

    cdef Jump run(self, FrameFields frame):
        cdef ResultFields result = self.statement.run(frame)[0]
        cdef bint has_rows = result.names or result._source is not None
        frame.row_count = len(result) if has_rows else max(result.row_count, 0)
        if self.sets_found:
            frame.values[FOUND] = frame.row_count > 0
        if has_rows:
            frame.refuse_rows()
        return None


@cython.final
cdef class Into(Step):
    cdef StatementRuns statement
    cdef RowDestination destination
    cdef bint is_strict, sets_found
    cdef object check_count

    def __init__(self, StatementRuns statement not None, bint sets_found, targets, bint is_strict, check_count):
        self.statement, self.sets_found, self.destination = statement, sets_found, RowDestination(targets)
        self.is_strict, self.check_count = is_strict, check_count

    cdef Jump run(self, FrameFields frame):
        cdef ResultFields result
        result, type_ = self.statement.run(frame)
        rows = result._rows if result.names and type(result._rows) is list else frame.first_rows(result)
        cdef Py_ssize_t count = len(rows)
        frame.row_count = min(count, 1)
        if self.sets_found:                                  # first, since a handler of the errors below may ask
            frame.values[FOUND] = count > 0
        if count > 1 or (count == 0 and self.is_strict):
            self.check_count(frame, min(count, 2))
        self.destination.assign(frame, rows[0] if count else None, type_)
        return None


@cython.final
cdef class Return(Step):
    cdef ExpressionRuns expression
    cdef bint is_next
    cdef tuple cached                # (the value's type, the result's, the conversion)

    def __init__(self, ExpressionRuns expression=None, bint is_next=False):
        self.expression, self.is_next, self.cached = expression, is_next, (None, None, None)

    cdef Jump run(self, FrameFields frame):
        if self.expression is None:
            return RETURN
        value, type_ = self.expression.compute(frame)
        if value is not None and type_ is not frame.result:
            source, result, convert = self.cached
            if source is not type_ or result is not frame.result:
                convert = frame.result_conversion(type_)
                self.cached = type_, frame.result, convert
            if convert is not None:
                value = convert(value)
        frame.returned.append(value)
        return None if self.is_next else RETURN


# -------------------------------------------------------------------- branches and loops

@cython.final
cdef class Branches(Step):
    cdef tuple branches
    cdef Step otherwise

    def __init__(self, branches, otherwise):
        self.branches = tuple([(<ExpressionRuns?> condition, step_of(body)) for condition, body in branches])
        self.otherwise = step_of(otherwise)

    cdef Jump run(self, FrameFields frame):
        for condition, body in self.branches:
            if (<ExpressionRuns> condition).is_true(frame):
                return (<Step> body).run(frame)
        return self.otherwise.run(frame)


@cython.final
cdef class Exit(Step):
    cdef Jump jump
    cdef ExpressionRuns condition

    def __init__(self, Jump jump not None, ExpressionRuns condition):
        self.jump, self.condition = jump, condition

    cdef Jump run(self, FrameFields frame):
        return self.jump if self.condition is None or self.condition.is_true(frame) else None


cdef class Loop(Step):
    cdef str label
    cdef Sequence body
    cdef bint sets_found

    def __init__(self, str label not None, Sequence body not None):
        self.label, self.body, self.sets_found = label, body, True

    cdef bint enter(self, FrameFields frame, item, type_) except -1:
        """Prepares the iteration for an item. False: the loop ends."""
        return True

    def over(self, FrameFields frame not None, items, type_=None):
        cdef Jump jump, leaving = None
        cdef bint is_found = False, is_own
        for item in items:
            if not self.enter(frame, item, type_):
                break
            is_found = True
            frame.turn()
            if (jump := self.body.run(frame)) is not None:
                is_own = jump is not RETURN and (not jump.label or jump.label == self.label)
                if not is_own or jump.is_exit:
                    leaving = None if is_own else jump
                    break
        if self.sets_found:
            frame.values[FOUND] = is_found
        return leaving


@cython.final
cdef class WhileLoop(Loop):
    cdef ExpressionRuns condition

    def __init__(self, str label not None, Sequence body not None, ExpressionRuns condition):
        self.label, self.body, self.condition = label, body, condition

    cdef bint enter(self, FrameFields frame, item, type_) except -1:
        return self.condition is None or self.condition.is_true(frame)

    cdef Jump run(self, FrameFields frame):
        return self.over(frame, repeat(None))


@cython.final
cdef class ValueLoop(Loop):
    cdef Destination destination

    def __init__(self, str label not None, Sequence body not None, target):
        Loop.__init__(self, label, body)
        self.destination = Destination(target)

    cdef bint enter(self, FrameFields frame, item, type_) except -1:
        self.destination.put(frame, item, type_)
        return True


@cython.final
cdef class RowLoop(Loop):
    cdef RowDestination destination

    def __init__(self, str label not None, Sequence body not None, RowDestination destination not None):
        Loop.__init__(self, label, body)
        self.destination = destination

    cdef bint enter(self, FrameFields frame, item, type_) except -1:
        self.destination.assign(frame, item, type_)
        return True
