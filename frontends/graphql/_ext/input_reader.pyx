"""Input coercion of GraphQL, following shapes that are built once: the counterpart of json_writer.pyx.

    {"id": 7}  --VariablesReader of InputShapes-->  {"id": 7, "name": "new"}  --Literal-->  {"rows": [{"id": 7, ...}]}

A shape knows only how to accept. For any other input it raises Refused, or what a scalar raises, and the caller asks a
complete implementation for the verdict and the message.
"""
from cpython.long cimport PyLong_AsLongAndOverflow
from libc.stdint cimport INT32_MAX, INT32_MIN

cdef enum:
    DEPTH_MAX = 50                   # of lists and objects in a variable

cdef object ABSENT = object()


class Refused(Exception):
    """The input is not of the usual form."""


# -------------------------------------------------------------------- variables

cdef class InputShape:
    """How a variable, or a part of one, is read."""

    cdef bint _is_required

    cdef object read(self, object value, int depth):
        if value is not None:
            return self.read_value(value, depth)
        if self._is_required:
            raise Refused
        return None

    cdef object read_value(self, object value, int depth):
        raise NotImplementedError


cdef class LeafInput(InputShape):
    """A scalar or an enum. Values of the class `plain` are taken as they are; if that is int, those of 32 bits."""

    cdef object _coerce
    cdef object _plain

    def __init__(self, coerce, plain, bint is_required):
        self._coerce, self._plain, self._is_required = coerce, plain, is_required

    cdef object read_value(self, object value, int depth):
        cdef int overflow = 0
        if type(value) is self._plain:
            if type(value) is not int:
                return value
            if INT32_MIN <= PyLong_AsLongAndOverflow(value, &overflow) <= INT32_MAX and not overflow:
                return value
        return self._coerce(value)


cdef class ListInput(InputShape):
    """A list. A single item stands for a list of one."""

    cdef InputShape _item

    def __init__(self, InputShape item not None, bint is_required):
        self._item, self._is_required = item, is_required

    cdef object read_value(self, object value, int depth):
        kind = type(value)
        if kind is list or kind is tuple:
            return [self._item.read(item, depth + 1) for item in value]
        if kind is dict or kind is str or kind is int or kind is float or kind is bool:
            return [self._item.read(value, depth + 1)]
        raise Refused                # some other classes count as lists


cdef class ObjectInput(InputShape):
    """An input object, whose members come out in the order of `names`. `needed`: those that cannot be left out.
    `shape_of` makes the shape of a member when it first comes: types refer to each other, and most members of a
    condition are never used."""

    cdef list _names
    cdef list _shapes
    cdef dict _positions
    cdef tuple _needed
    cdef object _shape_of
    cdef bint _is_one_of

    def __init__(self, names, needed, shape_of, bint is_one_of, bint is_required):
        self._names, self._needed, self._shape_of = list(names), tuple(needed), shape_of
        self._is_one_of, self._is_required = is_one_of, is_required
        self._shapes = [None] * len(self._names)
        self._positions = {name: position for position, name in enumerate(self._names)}

    cdef object read_value(self, object value, int depth):
        if type(value) is not dict or depth > DEPTH_MAX:
            raise Refused
        cdef dict given = <dict>value, coerced = {}
        cdef InputShape shape
        cdef Py_ssize_t position
        for name in self._needed:
            if name not in given:
                raise Refused
        cdef list positions = [self._positions[name] for name in given]
        if self._is_one_of and (len(positions) != 1 or given[self._names[positions[0]]] is None):
            raise Refused
        positions.sort()
        for position in positions:
            name, shape = self._names[position], self._shapes[position]
            if shape is None:
                shape = self._shapes[position] = self._shape_of(name)
            coerced[name] = shape.read(given[name], depth + 1)
        return coerced


cdef class VariablesReader:
    """The variables of an operation: (name, shape, the function that makes its default or None)."""

    cdef list _variables

    def __init__(self, variables):
        self._variables = [(name, <InputShape?>shape, default) for name, shape, default in variables]

    def read(self, inputs):
        cdef dict coerced = {}
        cdef InputShape shape
        cdef tuple variable
        cdef bint is_dict = type(inputs) is dict
        for variable in self._variables:
            name, shape, default = variable
            value = (<dict>inputs).get(name, ABSENT) if is_dict else inputs.get(name, ABSENT)
            if value is not ABSENT:
                coerced[name] = shape.read(value, 0)
            elif default is not None:
                coerced[name] = default()
            elif shape._is_required:
                raise Refused
        return coerced


def structure_of(dict coerced not None, dict uses not None, list parameters not None, first):
    """Returns the key of the plans for these variables, which begins with `first`, and appends their parameters. The
    use of a variable is False if no plan depends on it, True if it is one parameter, or else a function from its value
    and the parameters to its part of the key."""
    cdef list structure = [first]
    for name, value in coerced.items():
        use = uses[name]
        if use is False:
            structure.append(name)
        elif use is not True:
            structure.append((name, use(value, parameters)))
        elif value is None:
            structure.append((name, None))
        else:
            structure.append(name)
            parameters.append(value)
    return tuple(structure)


# -------------------------------------------------------------------- arguments

cdef class Literal:
    """A value in the text of an operation, which may contain variables. Each reading makes new lists and objects."""

    cdef object value(self, dict coerced, object variables):
        """ABSENT: a variable without a value."""
        raise NotImplementedError


cdef class ConstantLiteral(Literal):
    cdef object _value

    def __init__(self, value):
        self._value = value

    cdef object value(self, dict coerced, object variables):
        return self._value


cdef class VariableLiteral(Literal):
    """`default`: for a variable without a value."""

    cdef str _name
    cdef object _default

    def __init__(self, str name not None, default=ABSENT):
        self._name, self._default = name, default

    cdef object value(self, dict coerced, object variables):
        return coerced.get(self._name, self._default)


cdef class ComputedLiteral(Literal):
    """What a function makes of the variables."""

    cdef object _function

    def __init__(self, function):
        self._function = function

    cdef object value(self, dict coerced, object variables):
        return self._function(variables)


cdef class ListLiteral(Literal):
    """A variable without a value is null in it. `are_required`: its items cannot be null."""

    cdef list _items
    cdef bint _are_required

    def __init__(self, items, bint are_required):
        self._items, self._are_required = [<Literal?>item for item in items], are_required

    cdef object value(self, dict coerced, object variables):
        cdef list values = []
        for item in self._items:
            value = (<Literal>item).value(coerced, variables)
            if value is None or value is ABSENT:
                if self._are_required:
                    raise Refused
                value = None
            values.append(value)
        return values


cdef class ObjectLiteral(Literal):
    """An input object, or the arguments of a field: (name, literal, whether it is required). A variable without a value
    is left out."""

    cdef list _members

    def __init__(self, members):
        self._members = [(name, <Literal?>literal, bool(is_required)) for name, literal, is_required in members]

    cdef object value(self, dict coerced, object variables):
        cdef dict values = {}
        cdef tuple member
        for member in self._members:
            name, literal, is_required = member
            value = (<Literal>literal).value(coerced, variables)
            if is_required is True and (value is None or value is ABSENT):
                raise Refused
            if value is not ABSENT:
                values[name] = value
        return values


def evaluate(Literal literal not None, otherwise, variables):
    """The value of a literal, or otherwise(variables) if it is refused. `variables.coerced` has their values."""
    try:
        return literal.value(<dict?>variables.coerced, variables)
    except Refused:
        pass
    return otherwise(variables)
