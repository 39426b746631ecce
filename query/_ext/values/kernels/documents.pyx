"""The operators of jsonb that read or change documents, and the functions that make json and jsonb of SQL values.

Arguments and results are whole values, whose JSON null is JSON_NULL; `inner` and `outer` convert between that and the
None that stands for null inside a document.
"""
cimport cython

from phantomdb.query._ext.support cimport after_call
from phantomdb.core._ext.support cimport admitted

from contextvars import ContextVar
from decimal import Decimal
from json import loads
from json.encoder import encode_basestring

from phantomdb.query.errors import InvalidParameterValue, InvalidTextRepresentation, NullValueNotAllowed
from phantomdb.query.values import JSON_NULL, NUMERIC as _NUMERIC, JsonNull
from phantomdb.query.values.json import write_json
from phantomdb.query.values.order_bytes import json_bytes

from phantomdb.query._ext.values import cast_to_text, scale_of

cdef extern from "Python.h":
    int Py_EnterRecursiveCall(const char *where) except *        # which number says that it has raised is not defined
    void Py_LeaveRecursiveCall() noexcept

cdef enum:
    FEW_ELEMENTS = 8
    INT_DIGITS_MAX = 4300            # Python takes long to make a longer int, and refuses to write it

cdef object NULL_DOCUMENT = JSON_NULL, keeps_quotes = ContextVar("keeps_quotes", default=False)
cdef object write_numeric = cast_to_text(_NUMERIC)


cpdef object inner(object value):
    return None if type(value) is JsonNull else value


cpdef object outer(object value):
    return NULL_DOCUMENT if value is None else value


cdef inline bint is_container(object value) noexcept:
    return isinstance(value, (dict, list))


cpdef object text_of(object value):
    if isinstance(value, str) or (value := inner(value)) is None:
        return value
    if type(value) is int:
        return str(value)
    if type(value) is bool:
        return "true" if value else "false"
    if type(value) is _Decimal and value.is_finite():
        return write_numeric(value)
    text = write_json(value)
    return loads(text) if text.startswith('"') and not keeps_quotes.get() else text


def with_quotes(compute, *row):
    token = keeps_quotes.set(True)
    try:
        return compute(row)
    finally:
        keeps_quotes.reset(token)


def kind_of(value):
    if isinstance(value, bool):
        return "boolean"
    if isinstance(value, (int, float, Decimal)):
        return "number"
    return ("object" if type(value) is dict else "array" if type(value) is list
            else "null" if inner(value) is None else "string")


# -------------------------------------------------------------------- parts

cpdef object index_of(object step):
    number = step.lstrip(" \t\n\r\f\v")
    digits = number[1:] if number.startswith(("+", "-")) else number
    if len(step) > 20 or not (digits.isascii() and digits.isdigit()):
        return None
    index = int(number)
    return index if -0x80000000LL <= index <= 0x7FFFFFFFLL else None


cpdef object field(object document, object key):
    return outer(document[key]) if isinstance(document, dict) and key in document else None


cpdef object element(object document, long long index):
    if not isinstance(document, list):                       # as in PostgreSQL, a scalar is its own element 0
        return outer(inner(document)) if -1 <= index <= 0 and not isinstance(document, dict) else None
    index += len(document) if index < 0 else 0
    return outer(document[index]) if 0 <= index < len(document) else None


def at_path(document, path):
    for step in path:
        if step is None or document is None:
            return None
        if not isinstance(document, list):
            document = field(document, step)
        else:
            document = None if (index := index_of(step)) is None else element(document, index)
    return document


def as_text(part_of, document, *steps):
    return text_of(part_of(document, *steps))


def has_key(document, key):
    return key in document if is_container(document) else document == key


def elements(document):
    if not isinstance(document, list):
        what = "an object" if isinstance(document, dict) else "a scalar"
        raise InvalidParameterValue(f"cannot extract elements from {what}")
    return [outer(item) for item in document]


def element_texts(document):
    return [text_of(item) for item in elements(document)]


# -------------------------------------------------------------------- containment

def contains(document, part):
    if isinstance(document, list) and not is_container(part):
        return has_element(document, inner(part))
    return contains_part(inner(document), inner(part))


cdef bint is_equal(object document, object scalar) except -1:
    if type(document) is type(scalar) and (type(scalar) is str or type(scalar) is int or type(scalar) is bool):
        return document == scalar
    return not is_container(document) and json_bytes(document) == json_bytes(scalar)


cdef bint has_element(object items, object wanted) except -1:
    after_call(admitted(None))       # two arrays take as long as the product of their lengths
    for item in items:
        if (is_container(item) and contains_part(item, wanted)) if is_container(wanted) else is_equal(item, wanted):
            return True
    return False


cdef bint contains_part(object document, object part) except -1:
    if not is_container(part):
        return is_equal(document, part)
    if not (isinstance(document, dict) if isinstance(part, dict) else isinstance(document, list)):
        return False
    Py_EnterRecursiveCall(" in a document")
    try:
        if isinstance(part, dict):
            for key, wanted in part.items():
                if key not in document or not contains_part(document[key], wanted):
                    return False
            return True
        if len(part) > FEW_ELEMENTS:                         # only those without an equal need a search
            there = {json_bytes(item) for item in document}
            part = [wanted for wanted in part if json_bytes(wanted) not in there]
        for wanted in part:
            if not has_element(document, wanted):
                return False
        return True
    finally:
        Py_LeaveRecursiveCall()


# -------------------------------------------------------------------- changes

def concatenate_documents(a, b):
    if isinstance(a, dict) and isinstance(b, dict):
        return a | b
    return [*(a if isinstance(a, list) else [inner(a)]), *(b if isinstance(b, list) else [inner(b)])]


def without_key(document, key):
    return without_keys(document, (key,))


cpdef object without_keys(object document, object keys):
    if not is_container(document):
        raise InvalidParameterValue("cannot delete from scalar")
    if isinstance(document, list):
        gone = set(keys)
        return [item for item in document if not (isinstance(item, str) and item in gone)]
    cdef dict kept = dict(document)
    for key in keys:
        kept.pop(key, None)
    return kept


def without_path(document, path):
    if not is_container(document):
        raise InvalidParameterValue("cannot delete path in scalar")
    return changed(document, path, 0, None, "delete") if path and document else document


def with_path(document, path, value, str change not None):
    if not is_container(document):
        raise InvalidParameterValue("cannot set path in scalar")
    return changed(document, path, 0, inner(value), change) if path and (document or change != "replace") else document


cdef object changed(object node, object path, Py_ssize_t level, object value, str change):
    cdef bint is_there
    if not is_container(node):
        return node
    if (step := path[level]) is None:
        raise NullValueNotAllowed(f"path element at position {level + 1} is null")
    if isinstance(node, dict):
        place, node, is_there = step, dict(node), step in node
    elif (place := index_of(step)) is None:
        raise InvalidTextRepresentation(f'path element at position {level + 1} is not an integer: "{step}"')
    else:
        place, node = place + len(node) if place < 0 else place, list(node)
        is_there = 0 <= place < len(node)
    if level < len(path) - 1:
        Py_EnterRecursiveCall(" in a document")
        try:
            if is_there:
                node[place] = changed(node[place], path, level + 1, value, change)
        finally:
            Py_LeaveRecursiveCall()
    elif is_there and change == "delete":
        del node[place]
    elif is_there and change in ("set", "replace"):
        node[place] = value
    elif change in ("delete", "replace"):
        pass
    elif isinstance(node, list):
        node.insert(max(place + (is_there and change == "after"), 0), value)
    elif is_there:
        raise InvalidParameterValue("cannot replace existing key")
    else:
        node[place] = value
    return node


cpdef object without_nulls(object document):
    if not is_container(document):
        return document
    Py_EnterRecursiveCall(" in a document")
    try:
        if isinstance(document, dict):
            return {key: without_nulls(value) for key, value in document.items() if value is not None}
        return [without_nulls(item) for item in document]
    finally:
        Py_LeaveRecursiveCall()


# -------------------------------------------------------------------- SQL values as jsonb

def number_of(write, value):
    text = write(value)
    number = Decimal(text)
    if (scale_of(number) if "e" in text else "." in text) or len(text) > INT_DIGITS_MAX:
        return number
    return int(number) if number.is_finite() else text


def to_jsonb(convert, value):
    return outer(convert(value))


cdef int require_enough(tuple functions, tuple values) except -1:
    if len(values) > len(functions):
        raise TypeError("a value has no function")
    return 0


def build_array(tuple converters not None, *values):
    require_enough(converters, values)
    return [converters[at](values[at]) for at in range(len(values))]


cdef int require_pairs(tuple values) except -1:
    if len(values) % 2:
        raise InvalidParameterValue("argument list must have even number of elements")
    return 0


def build_object(tuple converters not None, *values):
    cdef dict built = {}
    cdef Py_ssize_t at
    require_pairs(values)
    require_enough(converters, values)
    for at in range(0, len(values), 2):
        if values[at] is None:
            raise InvalidParameterValue(f"argument {at + 1}: key must not be null")
        value = converters[at + 1](values[at + 1])
        built[converters[at](values[at])] = value
    return built


# -------------------------------------------------------------------- SQL values as json

cdef enum:
    AS_OTHER, AS_JSON, AS_TEXT, AS_INTEGER, AS_BOOLEAN, AS_NUMERIC, AS_QUOTED

OTHER, JSON, TEXT, INTEGER, BOOLEAN = AS_OTHER, AS_JSON, AS_TEXT, AS_INTEGER, AS_BOOLEAN
NUMERIC, QUOTED = AS_NUMERIC, AS_QUOTED


@cython.final
cdef class ValueWriter:
    cdef int form
    cdef object other

    def __init__(self, int form, other):
        self.form, self.other = form, other

    def __call__(self, value):
        return self.write(value)

    cdef object write(self, object value):
        if value is None:
            return "null"
        if self.form == AS_JSON:
            return value
        if self.form == AS_TEXT:
            return encode_basestring(value)
        if self.form == AS_BOOLEAN:
            return "true" if value else "false"
        if self.form == AS_INTEGER and type(value) is int:
            return str(value)
        text = self.other(value)
        return f'"{text}"' if self.form == AS_QUOTED or (self.form == AS_NUMERIC and not value.is_finite()) else text


cdef tuple texts_of(tuple writers, tuple values):
    require_enough(writers, values)
    return tuple([(<ValueWriter> writers[at]).write(values[at]) if type(writers[at]) is ValueWriter
                  else writers[at](values[at]) for at in range(len(values))])


def write_fields(tuple writers not None, template, *fields):
    return template % texts_of(writers, fields)


def write_array(tuple writers not None, *values):
    return f"[{', '.join(texts_of(writers, values))}]"


def write_object(tuple writers not None, template, *values):
    cdef Py_ssize_t at
    require_pairs(values)
    for at in range(0, len(values), 2):
        if values[at] is None:
            raise InvalidParameterValue(f"argument {at + 1} cannot be null")
    return template % texts_of(writers, values)
