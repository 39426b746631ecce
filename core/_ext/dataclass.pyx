"""Dataclasses like those of the standard library, but many times faster to define.

    @dataclass(frozen=True, slots=True)
    class Column:                            its bases         _Frozen, _Hashable, _Comparable, _Record
        id: int                              its __fields__    id, name: where they are in an instance, and the
        name: str = ""                                         defaults

The standard library generates and compiles the methods of each class. For the two hundred classes of plans and catalog,
that would be most of a process's time before its first statement. Here all classes share the same methods, which are
driven by `__fields__`. Programs see no difference: dataclasses.fields(), replace() and asdict(), patterns, copies and
type checkers accept both kinds. Rarely needed things (standard `Field` objects, the signature, messages for wrong
arguments) come from a standard dataclass with the same fields, created on demand.

Fields are always slots; without `slots=True` an instance has a `__dict__` besides. Bases are other such classes, or
plain ones with empty `__slots__`.
"""
import cython
from operator import is_
from sys import intern

from cpython.object cimport PyObject
from cpython.ref cimport Py_INCREF
from cpython.tuple cimport PyTuple_GET_SIZE, PyTuple_New, PyTuple_SET_ITEM
from libc.stdlib cimport free, malloc

cdef extern from *:
    """
    #include <structmember.h>
    #define type_attribute(type, name) _PyType_Lookup((PyTypeObject *) (type), name)
    #define new_instance(type) PyType_GenericAlloc((PyTypeObject *) (type), 0)
    #define set_call(type, function) (((PyTypeObject *) (type))->tp_vectorcall = (vectorcallfunc) (function))
    #define member_of(descriptor) (((PyMemberDescrObject *) (descriptor))->d_member)

    /* PyMember_SetOne() of a slot */
    static inline void set_member(char *instance, const PyMemberDef *member, PyObject *value) {
        PyObject **slot = (PyObject **) (instance + member->offset), *before = *slot;
        Py_INCREF(value);
        *slot = value;
        Py_XDECREF(before);
    }
    #define enter_call(where) (Py_EnterRecursiveCall(where) ? -1 : 0)
    """
    ctypedef struct PyMemberDef:
        pass
    object PyMember_GetOne(const char *instance, PyMemberDef *member)
    void set_member(char *instance, const PyMemberDef *member, PyObject *value) noexcept
    PyObject **PySequence_Fast_ITEMS(tuple values) noexcept
    Py_ssize_t PyVectorcall_NARGS(size_t count) noexcept
    void Py_LeaveRecursiveCall() noexcept
    PyObject *Py_TYPE(object instance) noexcept

    PyObject *type_attribute(PyObject *type, str name) noexcept          # no new reference
    object new_instance(PyObject *type)
    void set_call(object type, void *function) noexcept
    PyMemberDef *member_of(object descriptor) noexcept
    int enter_call(const char *where) except -1                          # RecursionError

MISSING = object()                   # in place of a default
cdef str FIELDS = "__fields__"


cdef class Field:
    """What field() gives and fields() lists."""

    cdef readonly str name
    cdef readonly object type, default, default_factory, metadata
    cdef readonly bint init, compare, kw_only


def field(*, default=MISSING, default_factory=MISSING, init=True, compare=True, metadata=None):
    return new_field(default, default_factory, init, compare, {} if metadata is None else metadata)


cdef Field new_field(object default, object default_factory, bint init, bint compare, object metadata):
    cdef Field item = Field.__new__(Field)
    item.default, item.default_factory, item.metadata = default, default_factory, metadata
    item.init, item.compare = init, compare
    return item


cdef class _Fields:
    """The fields of a class. `parameters` are those that a call takes, in order."""

    cdef tuple all, parameters, compared
    cdef Py_ssize_t positional_count
    cdef bint is_frozen, has_post_init
    cdef PyMemberDef **members               # of `parameters`, then of `compared`
    cdef PyObject **defaults                 # of `parameters`, borrowed from their Fields; NULL: no default
    cdef str class_name
    cdef object standard                     # the standard library's class; None: not needed yet

    def __dealloc__(self):
        free(self.members)
        free(self.defaults)


cdef inline _Fields fields_of(object instance):
    return <_Fields> type_attribute(Py_TYPE(instance), FIELDS)


cdef inline object value_of(object instance, PyMemberDef *member):
    return PyMember_GetOne(<const char *> <PyObject *> instance, member)


# -------------------------------------------------------------------- calls

cdef object construct(PyObject *cls, PyObject *const *arguments, size_t count, PyObject *names):
    """What `cls(...)` runs (PEP 590): no tuple, no dictionary."""
    instance = new_instance(cls)
    fill(instance, arguments, PyVectorcall_NARGS(count), <tuple> names if names != NULL else ())
    return instance


cdef int fill(object instance, PyObject *const *arguments, Py_ssize_t count, tuple names) except -1:
    """`arguments`: those given by position, then those by name."""
    cdef _Fields fields = fields_of(instance)
    cdef char *address = <char *> <PyObject *> instance
    cdef PyObject **name = PySequence_Fast_ITEMS(names)
    cdef Py_ssize_t i, index, named = PyTuple_GET_SIZE(names), used = 0
    cdef Field item
    if count > fields.positional_count:
        refuse(fields, arguments, count, names)
    for i in range(count):
        set_member(address, fields.members[i], arguments[i])
    for i in range(count, PyTuple_GET_SIZE(fields.parameters)):
        if used < named:
            item = <Field> fields.parameters[i]
            index = 0
            while index < named and name[index] != <PyObject *> item.name:       # names are interned, as a rule
                index += 1
            if index < named:
                set_member(address, fields.members[i], arguments[count + index])
                used += 1
                continue
        if fields.defaults[i] != NULL:
            set_member(address, fields.members[i], fields.defaults[i])
            continue
        item = <Field> fields.parameters[i]
        if item.default_factory is MISSING:
            return fill_interned(instance, arguments, count, names)
        value = item.default_factory()
        set_member(address, fields.members[i], <PyObject *> value)
    if used < named:
        return fill_interned(instance, arguments, count, names)
    if fields.has_post_init:
        instance.__post_init__()
    return 0


cdef int fill_interned(object instance, PyObject *const *arguments, Py_ssize_t count, tuple names) except -1:
    """Retries with interned names: a keyword may have been built at run time, by json for example."""
    interned = tuple(map(intern, names))
    if all(map(is_, interned, names)):
        refuse(fields_of(instance), arguments, count, names)
    return fill(instance, arguments, count, interned)


cdef object refuse(_Fields fields, PyObject *const *arguments, Py_ssize_t count, tuple names):
    """Raises the TypeError that the standard library would."""
    values = [<object> arguments[i] for i in range(count + len(names))]
    standard(fields)(*values[:count], **dict(zip(names, values[count:])))
    raise AssertionError("these arguments are right")


# -------------------------------------------------------------------- the methods that all share

cdef class _Standard:
    """An attribute that is delegated to the standard library's class."""

    cdef str name

    def __init__(self, name):
        self.name = name

    def __get__(self, instance, owner):
        fields = getattr(owner, FIELDS, None)
        if fields is None:
            raise AttributeError(self.name)
        if self.name == "__signature__":
            import inspect
            return inspect.signature(standard(fields))
        return getattr(standard(fields), self.name)


@cython.auto_pickle(False)
cdef class _Record:
    """The base of all these dataclasses. It compares by identity."""

    __dataclass_fields__ = _Standard("__dataclass_fields__")
    __dataclass_params__ = _Standard("__dataclass_params__")
    __signature__ = _Standard("__signature__")

    def __init__(self, *arguments, **named):
        """For plain subclasses of a dataclass."""
        cdef tuple values = (*arguments, *named.values())
        fill(self, PySequence_Fast_ITEMS(values), len(arguments), tuple(named))

    def __repr__(self):
        parts = [f"{item.name}={getattr(self, item.name)!r}" for item in fields_of(self).all]
        return f"{type(self).__qualname__}({', '.join(parts)})"

    def __getstate__(self):
        return [getattr(self, item.name) for item in fields_of(self).all]

    def __setstate__(self, state):
        for item, value in zip(fields_of(self).all, state, strict=True):
            object.__setattr__(self, item.name, value)

    def __replace__(self, **changes):
        return replace(self, **changes)


@cython.auto_pickle(False)
cdef class _Comparable(_Record):
    """Equal if the class is the same and all fields are equal. Not hashable."""

    def __eq__(self, other):
        if type(self) is not type(other):
            return NotImplemented
        cdef _Fields fields = fields_of(self)
        cdef PyMemberDef **members = fields.members + PyTuple_GET_SIZE(fields.parameters)
        cdef Py_ssize_t i
        for i in range(PyTuple_GET_SIZE(fields.compared)):
            a, b = value_of(self, members[i]), value_of(other, members[i])
            if a is not b and not a == b:
                return False
        return True


@cython.auto_pickle(False)
cdef class _Hashable(_Comparable):
    def __hash__(self):
        cdef _Fields fields = fields_of(self)
        cdef PyMemberDef **members = fields.members + PyTuple_GET_SIZE(fields.parameters)
        cdef Py_ssize_t i, count = PyTuple_GET_SIZE(fields.compared)
        cdef tuple values = PyTuple_New(count)
        for i in range(count):
            value = value_of(self, members[i])
            Py_INCREF(value)
            PyTuple_SET_ITEM(values, i, value)
        enter_call(" while a dataclass is hashed")
        try:
            return hash(values)
        finally:
            Py_LeaveRecursiveCall()


class _Frozen(_Hashable):
    """Not an extension type, because __post_init__ needs `object.__setattr__` to work."""

    __slots__ = ()

    def __setattr__(self, name, value):
        from dataclasses import FrozenInstanceError
        raise FrozenInstanceError(f"cannot assign to field {name!r}")

    def __delattr__(self, name):
        from dataclasses import FrozenInstanceError
        raise FrozenInstanceError(f"cannot delete field {name!r}")


# -------------------------------------------------------------------- definitions

def dataclass(cls=None, *, frozen=False, slots=False, kw_only=False, eq=True):
    if frozen and not eq:
        raise TypeError("a frozen dataclass that compares by identity: take the standard library's")

    def define(cls):
        return new_class(cls, _Frozen if frozen else _Comparable if eq else _Record, slots, kw_only)

    return define if cls is None else define(cls)


cdef object new_class(object cls, object base, bint only_slots, bint kw_only):
    """A copy of `cls` with slots, which cannot be added to an existing class."""
    cdef _Fields fields = _Fields.__new__(_Fields)
    cdef Field item
    cdef Py_ssize_t i
    body = dict(cls.__dict__)
    for name in ("__dict__", "__weakref__"):
        body.pop(name, None)
    inherited = getattr(cls, FIELDS, None)
    items = {} if inherited is None else {item.name: item for item in (<_Fields> inherited).all}
    own = [] if only_slots or inherited is not None else ["__dict__"]
    for name, annotation in cls.__annotations__.items():
        value = body.pop(name, MISSING)
        item = value if isinstance(value, Field) else new_field(value, MISSING, True, True, {})
        item.name, item.type, item.kw_only = name, annotation, kw_only
        if name not in items:
            own.append(name)
        items[name] = item
    fields.all = tuple(items.values())
    parameters = [item for item in fields.all if item.init]
    positional = [item for item in parameters if not item.kw_only]
    fields.parameters = (*positional, *[item for item in parameters if item.kw_only])
    fields.compared = tuple([item for item in fields.all if item.compare])
    fields.positional_count = len(positional)
    fields.is_frozen = base is _Frozen
    fields.class_name = cls.__qualname__
    fields.has_post_init = hasattr(cls, "__post_init__")
    body.update({FIELDS: fields, "__slots__": tuple(own), "__match_args__": tuple([item.name for item in positional]),
                 "__qualname__": cls.__qualname__})
    bases = cls.__bases__ if inherited is not None else (
        *[other for other in cls.__bases__ if other is not object], base)
    slotted = type(cls)(cls.__name__, bases, body)
    fields.members = <PyMemberDef **> malloc(
        (len(fields.parameters) + len(fields.compared)) * sizeof(PyMemberDef *) or 1)
    fields.defaults = <PyObject **> malloc(len(fields.parameters) * sizeof(PyObject *) or 1)
    if fields.members == NULL or fields.defaults == NULL:
        raise MemoryError
    for i, item in enumerate(fields.parameters):
        fields.defaults[i] = NULL if item.default is MISSING else <PyObject *> item.default
    for i, item in enumerate((*fields.parameters, *fields.compared)):
        fields.members[i] = member_of(getattr(slotted, item.name))
    if slotted.__init__ is _Record.__init__:
        set_call(slotted, <void *> construct)
    return slotted


cdef object standard(_Fields fields):
    """A dataclass of the standard library with these fields."""
    cdef Field item
    if fields.standard is None:
        import dataclasses
        body = {"__qualname__": fields.class_name, "__annotations__": {item.name: item.type for item in fields.all}}
        for item in fields.all:
            default = {"default": item.default} if item.default is not MISSING else (
                {"default_factory": item.default_factory} if item.default_factory is not MISSING else {})
            body[item.name] = dataclasses.field(init=item.init, compare=item.compare, metadata=item.metadata,
                                                kw_only=item.kw_only, **default)
        plain = type(fields.class_name.rpartition(".")[2], (), body)
        fields.standard = dataclasses.dataclass(plain, frozen=fields.is_frozen)
    return fields.standard


# -------------------------------------------------------------------- functions of both kinds of dataclasses

def is_dataclass(thing):
    cls = thing if isinstance(thing, type) else type(thing)
    return hasattr(cls, FIELDS) or hasattr(cls, "__dataclass_fields__")


def fields(thing):
    own = getattr(thing, FIELDS, None)
    if own is None:
        import dataclasses
        return dataclasses.fields(thing)
    return (<_Fields> own).all


def replace(instance, /, **changes):
    """A copy with other values for some fields."""
    if not isinstance(instance, _Record):
        import dataclasses
        return dataclasses.replace(instance, **changes)
    cdef _Fields fields = fields_of(instance)
    cdef Py_ssize_t i, used_count = 0
    cdef Field item
    cdef list values = []
    for i in range(PyTuple_GET_SIZE(fields.parameters)):
        item = <Field> fields.parameters[i]
        if item.name in changes:
            values.append(changes[item.name])
            used_count += 1
        else:
            values.append(value_of(instance, fields.members[i]))
    if used_count == len(changes) and fields.positional_count == len(values):       # positions are much the faster
        return type(instance)(*values)
    return type(instance)(**{item.name: value for item, value in zip(fields.parameters, values)} | changes)
