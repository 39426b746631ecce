"""Writes the commonest SQL values as json, for json_build_object() and its kin (core/functions/json/writing.py)."""
cimport cython
from cpython.datetime cimport datetime, datetime_microsecond, datetime_year, import_datetime

from decimal import Decimal
from json.encoder import encode_basestring

import_datetime()

cdef enum:
    AS_OTHER, AS_JSON, AS_TEXT, AS_INTEGER, AS_BOOLEAN, AS_NUMERIC, AS_TIMESTAMP

cdef enum:
    FRACTION_END = 26                # 2024-03-01T12:00:00.123456

OTHER, JSON, TEXT, INTEGER, BOOLEAN = AS_OTHER, AS_JSON, AS_TEXT, AS_INTEGER, AS_BOOLEAN
NUMERIC, TIMESTAMP = AS_NUMERIC, AS_TIMESTAMP


@cython.final
cdef class ValueWriter:
    cdef int form
    cdef object other, scale, zone_now

    def __init__(self, int form, other, scale=None, zone_now=None):
        self.form, self.other, self.scale, self.zone_now = form, other, scale, zone_now

    def __call__(self, value):
        cdef str text = None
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
        if self.form == AS_NUMERIC and type(value) is Decimal:
            text = self.numeric(str(value))
        elif self.form == AS_TIMESTAMP and type(value) is datetime and 1 < datetime_year(value) < 9999:
            text = timestamp(value if self.zone_now is None else value.astimezone(self.zone_now()))
        return self.other(value) if text is None else text

    cdef str numeric(self, str text):
        """None: it is not written as Python writes it."""
        cdef Py_ssize_t point = text.find(".")
        if "E" in text or not text[len(text) - 1].isdigit() or text.startswith("-0"):
            return None
        return text if self.scale is None or self.scale == (0 if point < 0 else len(text) - 1 - point) else None


cdef str timestamp(datetime value):
    cdef str text = value.isoformat()
    if datetime_microsecond(value):
        return f'"{text[:FRACTION_END].rstrip("0")}{text[FRACTION_END:]}"'
    return f'"{text}"'
