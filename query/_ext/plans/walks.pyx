"""The generic passes over plans. query/plans/rewrite.py exports them.
The last two pass over any structs, for the definitions of the catalog."""
cimport cython
from cpython.object cimport PyObject_TypeCheck, PyTypeObject

from msgspec import Struct as _Struct
from msgspec.structs import astuple, replace

from phantomdb.query.plans.fields import PART_NAMES, reading_names
from phantomdb.query.plans.plan import Call, Column, Distinct, Expression, Literal, Node, Parameter, Part

cdef extern from "Python.h":
    int Py_EnterRecursiveCall(const char *where) except *        # which number says that it has raised is not defined
    void Py_LeaveRecursiveCall()

cdef object Struct = _Struct
cdef object _part_names = PART_NAMES, _reading_names = reading_names
cdef object _Part = Part, _Expression = Expression, _Node = Node, _Distinct = Distinct
cdef object _Call = Call, _Column = Column, _Literal = Literal, _Parameter = Parameter


cdef inline bint is_leaf(part) noexcept:
    return type(part) is _Column or type(part) is _Literal or type(part) is _Parameter


cdef inline bint is_a(part, cls) noexcept:
    """isinstance(), which would ask the metaclass of structs."""
    return PyObject_TypeCheck(part, <PyTypeObject *> cls)


@cython.final
cdef class _Walk:
    cdef list waiting

    def __iter__(self):
        return self

    def __next__(self):
        cdef list waiting = self.waiting
        cdef tuple names
        while waiting:
            part = waiting.pop()
            if is_leaf(part):
                return part
            if type(part) is tuple:
                for item in reversed(<tuple> part):
                    waiting.append(item)
                continue
            names = _part_names[type(part)]
            for name in reversed(names):
                if (item := getattr(part, name)) is not None:
                    waiting.append(item)
            if is_a(part, _Part):
                return part
        raise StopIteration


def walk(tree):
    cdef _Walk parts = _Walk.__new__(_Walk)
    parts.waiting = [tree]
    return parts


def parts_among(tree, classes):
    return [part for part in walk(tree) if type(part) in classes]


def outermost(tree, cls):
    cdef list found = [], waiting = [tree]
    if not isinstance(cls, type):
        raise TypeError("a class is expected")
    while waiting:
        part = waiting.pop()
        if is_a(part, cls):
            found.append(part)
        elif type(part) is tuple:
            waiting.extend(part)
        elif part is not None and not is_leaf(part):
            for name in <tuple?> _reading_names(type(part)):
                waiting.append(getattr(part, name))
    return found


def references(tree):
    cdef set columns = set()
    cdef list waiting = [tree]
    while waiting:
        part = waiting.pop()
        if type(part) is _Column:
            columns.add(part.id)
        elif type(part) is tuple:
            waiting.extend(part)
        elif part is not None and not is_leaf(part):
            for name in <tuple?> _reading_names(type(part)):
                if not (type(part) is _Distinct and name == "columns" and part.on is not None):
                    waiting.append(getattr(part, name))
    return columns


cdef class _Pass:
    """Gives each part its replacement. This class asks `function`."""

    cdef object function

    def __init__(self, function):
        self.function = function

    cdef object changed(self, part):
        return self.function(part)

    @cython.final
    cdef object of(self, part):
        """changed(), which raises RecursionError where a function in Python would."""
        Py_EnterRecursiveCall(" in a plan")
        try:
            return self.changed(part)
        finally:
            Py_LeaveRecursiveCall()

    @cython.final
    cdef tuple of_items(self, tuple items, first):
        """`first` is the replacement of the first item, unless it is None."""
        cdef list changed = None
        cdef Py_ssize_t i
        for i in range(len(items)):
            item = first if i == 0 and first is not None else self.of(items[i])
            if item is not items[i]:
                if changed is None:
                    changed = list(items)
                changed[i] = item
        return items if changed is None else tuple(changed)

    @cython.final
    cdef object with_operands(self, call, first):
        cdef tuple arguments = tuple(call.arguments), operands = self.of_items(arguments, first)
        return call if operands is arguments else _Call(call.type, call.name, operands)

    @cython.final
    cdef object with_parts(self, tree):
        cdef dict changes = None
        if type(tree) is tuple:
            return self.of_items(tree, None)
        for name in <tuple?> _part_names[type(tree)]:
            before = getattr(tree, name)
            if before is not None and (after := self.of(before)) is not before:
                if changes is None:
                    changes = {}
                changes[name] = after
        return tree if changes is None else replace(tree, **changes)


@cython.final
cdef class _Upwards(_Pass):
    cdef object facts
    cdef long traits                                         # of which a part must have one; 0: all parts are asked

    cdef object changed(self, part):
        cdef list chain
        if self.traits and is_a(part, _Part) and not self.traits & <long> self.facts(part).traits:
            return part
        if is_leaf(part):
            return self.function(part)
        if type(part) is not _Call:
            part = self.with_parts(part)
            return self.function(part) if is_a(part, _Part) else part
        chain = [part]                                       # a + b + c + ... nests in its first argument
        while (arguments := part.arguments) and is_a(part := arguments[0], _Call):
            chain.append(part)
        part = None
        for call in reversed(chain):
            part = self.function(self.with_operands(call, part))
        return part


@cython.final
cdef class _Downwards(_Pass):
    cdef bint is_inside

    cdef object changed(self, part):
        cdef list chain = []                                 # as above
        if not is_a(part, _Expression):
            return self.in_subquery().with_parts(part) if is_a(part, _Node) else self.with_parts(part)
        while (replacement := self.function(part, self.is_inside)) is None and type(part) is _Call and part.arguments:
            chain.append(part)
            part = part.arguments[0]
        if replacement is None:
            replacement = part if is_leaf(part) else self.with_parts(part)
        for call in reversed(chain):
            replacement = self.with_operands(call, replacement)
        return replacement

    cdef _Downwards in_subquery(self):
        cdef _Downwards inner = self if self.is_inside else _Downwards(self.function)
        inner.is_inside = True
        return inner


def with_parts(tree, function):
    return _Pass(function).with_parts(tree)


def transform(tree, function):
    return _Upwards(function).of(tree)


def transform_where(facts, long traits, tree, function):
    cdef _Upwards upwards = _Upwards(function)
    upwards.facts, upwards.traits = facts, traits
    return upwards.of(tree)


def substitute(tree, function):
    return _Downwards(function).of(tree)


def parts(value, is_entered=None):
    cdef list waiting = [value]
    while waiting:
        item = waiting.pop()
        if isinstance(item, tuple):
            waiting.extend(item)
        elif is_a(item, Struct):
            yield item
            if is_entered is None or is_entered(item):
                waiting.extend(astuple(item))


@cython.final
cdef class _Replacing(_Pass):
    cdef object changed(self, part):
        cdef tuple before, after
        cdef bint is_struct = is_a(part, Struct)
        if not (is_struct or isinstance(part, tuple)):
            return part
        if is_struct and (other := self.function(part)) is not None:
            return other
        before = astuple(part) if is_struct else tuple(part)
        after = self.of_items(before, None)
        if after is before:
            return part
        if not is_struct:
            return after
        fields = zip(part.__struct_fields__, before, after)
        return replace(part, **{name: new for name, old, new in fields if new is not old})


def with_parts_replaced(value, replacement):
    return _Replacing(replacement).of(value)
