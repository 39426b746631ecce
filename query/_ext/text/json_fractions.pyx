"""Finds the numbers of a JSON text that a double may not hold, at the speed of a scan."""
from phantomdb.core._ext.codec cimport Buffer, buffer_append, buffer_free, buffer_init

cdef enum:
    DOUBLE_DIGITS = 15               # that a double always keeps
    DOUBLE_POWER = 290               # of ten; beyond it a double has fewer digits, or none
    POWER_MAX = 100_000_000


cdef inline bint _is_digit(char letter) noexcept nogil:
    return c'0' <= letter <= c'9'


cdef const char *_string_end(const char *at, const char *end) noexcept nogil:
    at += 1
    while at < end and at[0] != c'"':
        at += 2 if at[0] == c'\\' and at + 1 < end else 1
    return at + 1 if at < end else end


cdef int _power_append(Buffer *out, long long power) noexcept nogil:
    """Appends "e-2,". snprintf() would take longer than all the rest."""
    cdef char[32] text
    cdef int start = sizeof(text) - 1
    cdef unsigned long long rest = -power if power < 0 else power
    text[start] = c','
    while rest or text[start] == c',':
        start -= 1
        text[start], rest = <char> (c'0' + rest % 10), rest // 10
    if power < 0:
        start -= 1
        text[start] = c'-'
    start -= 1
    text[start] = c'e'
    return buffer_append(out, &text[start], sizeof(text) - start)


cdef const char *_fraction(const char *at, const char *end, Buffer *out) noexcept nogil:
    """Appends the number if it is a long fraction. Returns its end; NULL: out of memory."""
    cdef const char *first           # of the significant digits
    cdef const char *last
    cdef const char *point = NULL
    cdef long long power = 0
    cdef bint has_power = False, is_negative = False
    cdef const char *start = at
    while at < end and _is_digit(at[0]):
        at += 1
    if at < end and at[0] == c'.':
        point = at
        at += 1
        while at < end and _is_digit(at[0]):
            at += 1
    first, last = start, at - 1
    while first <= last and first[0] in b"0.":
        first += 1
    while first < last and last[0] in b"0.":
        last -= 1
    cdef bint has_point = point != NULL
    if not has_point:
        point = at
    if at < end and at[0] | 32 == c'e':
        has_power = True
        at += 1
        if at < end and at[0] in b"+-":
            is_negative = at[0] == c'-'
            at += 1
        while at < end and _is_digit(at[0]):
            power = min(power * 10 + at[0] - c'0', <long long> POWER_MAX)
            at += 1
    if first > last or not (has_point or has_power):
        return at
    cdef bint is_split = first < point < last
    power = (-power if is_negative else power) + (point - last) - (last < point)
    if last - first + 1 - is_split <= DOUBLE_DIGITS and -DOUBLE_POWER < power < DOUBLE_POWER:
        return at
    if is_split:
        if buffer_append(out, first, point - first) < 0:
            return NULL
        first = point + 1
    if buffer_append(out, first, last - first + 1) < 0:
        return NULL
    return at if _power_append(out, power) >= 0 else NULL


def long_fractions(const unsigned char[::1] text not None):
    """The numbers with a point or an exponent that have more than 15 significant digits, or lie at the ends of a
    double's range. Each is spelled in one way, without its sign, and followed by a comma: b"1234567890123456e-2,"."""
    if not text.shape[0]:
        return b""
    cdef const char *at = <const char *> &text[0]
    cdef const char *end = at + text.shape[0]
    cdef Buffer out
    buffer_init(&out, NULL, 0)
    try:
        while at < end:
            if at[0] == c'"':
                at = _string_end(at, end)
            elif not _is_digit(at[0]):
                at += 1
            else:
                at = _fraction(at, end, &out)
                if at == NULL:
                    raise MemoryError
        return (<char *> out.data)[:out.size] if out.size else b""
    finally:
        buffer_free(&out)
