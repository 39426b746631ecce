"""Gathers the facts of a part of a plan from those of its parts, and keeps them with it. query/plans/facts.py has the
rules for what each class adds."""
cimport cython
from cpython.object cimport PyObject, PyObject_GenericSetAttr

cdef extern from "structmember.h":
    ctypedef struct PyMemberDef:
        Py_ssize_t offset

    ctypedef struct PyMemberDescrObject:
        PyMemberDef *d_member

cdef enum:
    SHARED_SETS = 4096
    SHARED_COLUMNS_MAX = 64

cdef object _facts_slot = vars(_Part)["facts"]
cdef Py_ssize_t _facts_offset = (<PyMemberDescrObject *> <PyObject *> _facts_slot).d_member.offset
cdef dict _shared = {}
cdef frozenset _NONE = frozenset()


cdef inline PyObject *kept(part) noexcept:
    """The slot `facts` of a Part; NULL while it is empty. getattr() would word an error for each new part."""
    return (<PyObject **> (<char *> <PyObject *> part + _facts_offset))[0]


cdef frozenset shared(frozenset columns):
    """One object for equal sets. Each statement numbers its columns from 1, so cached plans have the same few sets by
    the thousand, and each full collection of garbage visits them all."""
    if len(columns) > SHARED_COLUMNS_MAX:
        return columns
    if len(_shared) >= SHARED_SETS:
        _shared.clear()
    return _shared.setdefault(columns, columns)


@cython.final
@cython.no_gc
cdef class _Gathered:
    """What the fields of one part hold."""

    cdef Gatherer gatherer
    cdef long traits
    cdef set columns            # that they read; None: no column
    cdef frozenset below        # the columns that the nodes among them create
    cdef list own               # ... that they create themselves; None: no column

    cdef int read(self, item) except -1:
        if type(item) is _Column:
            if self.columns is None:
                self.columns = set()
            self.columns.add(item.id)
        elif type(item) is _Literal:
            self.traits |= self.gatherer.of_null if item.value is None else 0
        elif type(item) is tuple:
            for inner in <tuple> item:
                self.read(inner)
        elif is_a(item, _Part):
            self.add(self.gatherer.facts_of(item), is_a(item, _Node))
        elif item is not None:
            self.read_fields(item, self.gatherer.rule_of(item))
        return 0

    cdef int add(self, found, bint is_of_node) except -1:
        cdef frozenset columns = found.columns
        self.traits |= <long> found.traits
        if columns and self.columns is None:
            self.columns = set(columns)
        elif columns:
            self.columns |= columns
        if is_of_node:
            self.below = self.below | found.created if self.below else found.created
        return 0

    cdef int read_fields(self, item, tuple rule) except -1:
        for name in <tuple?> rule[0]:
            self.read(getattr(item, name))
        for name in <tuple?> rule[1]:
            self.create(getattr(item, name))
        return 0

    cdef int create(self, item) except -1:
        if type(item) is _Column:
            if self.own is None:
                self.own = []
            self.own.append(item.id)
        elif type(item) is tuple:
            for inner in <tuple> item:
                self.create(inner)
        return 0


@cython.final
cdef class Gatherer:
    cdef object make_rule, facts_class
    cdef long of_null
    cdef dict rules                  # by class

    def __init__(self, rule_of, facts_class, long of_null):
        self.make_rule, self.facts_class, self.of_null, self.rules = rule_of, facts_class, of_null, {}

    cdef tuple rule_of(self, part):
        rule = self.rules.get(type(part))
        if rule is None:
            rule = self.rules[type(part)] = tuple(self.make_rule(type(part)))
        return <tuple> rule

    cdef object gather(self, part):
        cdef tuple rule = self.rule_of(part)
        cdef _Gathered fields = _Gathered.__new__(_Gathered)
        cdef frozenset created = _NONE
        fields.gatherer, fields.traits, fields.below = self, rule[2], _NONE
        if type(part) is _Column or type(part) is _Literal:
            fields.read(part)
        else:
            fields.read_fields(part, rule)
        if is_a(part, _Node):
            created = shared(fields.below if fields.own is None else fields.below.union(fields.own))
            if fields.columns:
                fields.columns -= fields.below
        found = self.facts_class(shared(frozenset(fields.columns)) if fields.columns else _NONE, fields.traits, created)
        if rule[3] is not None:
            rule[3](part, found)
        return found

    cdef object gather_and_keep(self, part):
        Py_EnterRecursiveCall(" in a plan")
        try:
            found = self.gather(part)
        finally:
            Py_LeaveRecursiveCall()
        PyObject_GenericSetAttr(part, "facts", found)        # plans are frozen
        return found

    cdef object facts_of(self, part):
        cdef list chain
        if kept(part) != NULL:
            return <object> kept(part)
        if type(part) is not _Call:
            return self.gather_and_keep(part)
        chain = [part]                                       # a + b + c + ... nests in its first argument
        while (arguments := part.arguments) and type(part := arguments[0]) is _Call and kept(part) == NULL:
            chain.append(part)
        while len(chain) > 1:
            self.gather_and_keep(chain.pop())
        return self.gather_and_keep(chain.pop())

    def facts(self, part):
        if not is_a(part, _Part):
            raise TypeError(f"only expressions and nodes have facts, not {type(part).__name__}")
        return self.facts_of(part)

    def traits_of(self, tree):
        cdef _Gathered fields = _Gathered.__new__(_Gathered)
        fields.gatherer, fields.below = self, _NONE
        fields.read(tree)
        return fields.traits
