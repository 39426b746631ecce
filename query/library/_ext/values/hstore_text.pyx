"""Reads and writes the text in which an hstore is stored (query/library/types/hstore.py): "a"=>"1", "bc"=>NULL."""
from cpython.unicode cimport PyUnicode_AsUTF8AndSize


def pairs_of(stored):
    cdef str text = stored if type(stored) is str else str.__str__(stored)
    cdef Py_ssize_t at = 0
    cdef dict pairs = {}
    while at < len(text):
        key = read_quoted(text, &at)
        at += len("=>")
        if at < len(text) and text[at] == '"':
            pairs[key] = read_quoted(text, &at)
        else:
            pairs[key] = None
            at += len("NULL")
        at += len(", ")
    return pairs


cdef str read_quoted(str text, Py_ssize_t *position):
    """Moves `position` from the opening quote to behind the closing one."""
    cdef Py_ssize_t start = position[0] + 1, at = start, end = len(text)
    cdef list pieces = None
    while at < end and text[at] != '"':
        if text[at] == "\\":
            if pieces is None:
                pieces = []
            pieces.append(text[start:at])
            start = at = at + 1
        at += 1
    position[0] = at + 1
    return text[start:at] if pieces is None else "".join(pieces) + text[start:at]


def write_pairs(pairs):
    cdef list entries = []
    cdef Py_ssize_t size
    for key, value in pairs.items():
        PyUnicode_AsUTF8AndSize(key, &size)
        written = f'"{escaped(key)}"=>NULL' if value is None else f'"{escaped(key)}"=>"{escaped(value)}"'
        entries.append((size, key, written))
    entries.sort()
    return ", ".join([entry[2] for entry in entries])


cdef str escaped(value):
    cdef str text = value if type(value) is str else str.__str__(value)
    cdef Py_UCS4 letter
    for letter in text:
        if letter in '"\\':
            return text.replace("\\", "\\\\").replace('"', '\\"')
    return text
