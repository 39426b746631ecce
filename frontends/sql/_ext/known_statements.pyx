"""The lookup in the statement cache of a server's session, which frontends/sql/known_statements.py fills.

    a text, with its parameters in a list or a map ----------------> its KnownStatement, and the values for that
    a text without parameters --> its shape and constants, by lift() --^
"""
import re

# A name with a digit is no keyword.
cdef object NUMBERED_SAVEPOINT = re.compile(r'((?:RELEASE )?SAVEPOINT )("?)(?=[a-z_]+[0-9])([a-z_0-9]{1,63})\2')


cpdef tuple lift_savepoint(str text):
    if not text.startswith(("SAVEPOINT ", "RELEASE ")) or (match := NUMBERED_SAVEPOINT.fullmatch(text)) is None:
        return None
    return match[1], [match[3]], None


cdef class KnownStatement:
    def __init__(self, shortcut, str tag not None):
        self.run, self.run_at_once, self.is_change, self.places, self.is_direct_change = shortcut
        self.is_control = tag not in ("SELECT", "INSERT", "UPDATE", "DELETE", "MERGE")


cdef class KnownFields:
    cpdef tuple find(self, str text, parameters):
        cdef KnownStatement known = self.texts.get(text)
        if type(parameters) is not list:
            if type(parameters) is not dict and type(parameters) is not tuple:
                return None
            parameters = parameters or []
        if known is not None:
            values = parameters if known.in_order is None else known.in_order(parameters)
            return (known, values) if type(values) is list and len(<list> values) == len(known.places) else None
        if parameters or not self.shapes or (lifted := lift_savepoint(text) or lift(text)) is None:
            return None
        shape, constants, rows = lifted
        known = self.shapes.get(shape)
        if known is None or rows is not None or (values := known.shape.values_of(constants)) is None:
            return None
        return known, values
