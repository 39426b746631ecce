"""Walks the trees of PostgreSQL's parser, which are dicts and lists. Binding does so for each value of a statement."""

cdef extern from "Python.h":
    int Py_EnterRecursiveCall(const char *where) except *        # which number says that it has raised is not defined
    void Py_LeaveRecursiveCall() noexcept

cdef enum:
    NOWHERE = -1


def names_of(nodes):
    return [node["String"].get("sval", "") if "String" in node else "*" for node in nodes]


def location_of(node):
    cdef Py_ssize_t location = beginning(node)
    return None if location == NOWHERE else location


cdef Py_ssize_t beginning(node) except -2:
    cdef Py_ssize_t first = NOWHERE, location
    if not isinstance(node, (dict, list)):
        return NOWHERE
    Py_EnterRecursiveCall(" in a statement")
    try:
        if isinstance(node, list):
            for item in <list> node:
                first = earlier(first, beginning(item))
                if first != NOWHERE and len(<list> node) != 2:       # AT TIME ZONE has its value second
                    break
        else:                        # a location of 0 is left out like all zeros, but only a statement begins there
            for name, value in (<dict> node).items():
                location = value if type(value) is int and name == "location" else beginning(value)
                first = earlier(first, location)
    finally:
        Py_LeaveRecursiveCall()
    return first


cdef inline Py_ssize_t earlier(Py_ssize_t one, Py_ssize_t other) noexcept:
    return one if other < 0 or 0 <= one <= other else other


cpdef bint are_alike(one, other) except -1:
    if type(one) is not type(other):
        return False
    if not isinstance(one, (dict, list)):
        return one == other
    if len(one) != len(other):
        return False
    Py_EnterRecursiveCall(" in a statement")
    try:
        if isinstance(one, list):
            for position in range(len(one)):
                if not are_alike(one[position], other[position]):
                    return False
        else:
            for name, value in (<dict> one).items():
                if not (name in other and (name == "location" or are_alike(value, other[name]))):
                    return False
    finally:
        Py_LeaveRecursiveCall()
    return True


def column_references(statement):
    cdef list found = [], waiting = [(statement, False)]
    cdef bint is_output
    while waiting:
        node, is_output = <tuple> waiting.pop()
        if isinstance(node, list):
            for item in <list> node:
                waiting.append((item, False))
        elif isinstance(node, dict) and "ColumnRef" in <dict> node:
            found.append((node["ColumnRef"]["fields"], is_output))
        elif isinstance(node, dict):
            for key, value in (<dict> node).items():
                if isinstance(value, (dict, list)):
                    waiting.append((value, key == "ResTarget" or (is_output and key == "val")))
    return found
