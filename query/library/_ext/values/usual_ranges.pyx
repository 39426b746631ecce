"""Ranges of integers, dates and timestamps, as programs write them and as they are stored (query/types/ranges/).

    [1,5]      [2024-03-01,)      ["2024-03-01 12:00:00+01","2024-03-01 13:00:00.5+01")

Such a text means the same in every session. All other texts, and all errors, are left to the readers in Python, which
know every spelling and take many times as long.
"""
cimport cython
from cpython.datetime cimport date, date_new, datetime, datetime_new, get_utc, import_datetime
from cpython.unicode cimport PyUnicode_AsUTF8AndSize, PyUnicode_DecodeASCII
from libc.stdint cimport int64_t

import_datetime()

cdef extern from "Python.h":
    bint PyUnicode_IS_ASCII(object text)

cdef enum:
    OF_INTEGERS, OF_DATES, OF_TIMESTAMPS, OF_MOMENTS

cdef enum:
    BEFORE = -1                      # as in algebra.py
    AT = 0
    AFTER = 1
    FINITE = 0
    SAFE_DIGITS = 18                 # cannot overflow
    STORED_BYTES = 80
    SECOND_US = 1_000_000
    DAY_S = 86_400
    DAYS_OF_400_YEARS = 146_097
    FIRST_YEAR = 2                   # an offset or the next day must not leave the years that Python has
    LAST_YEAR = 9998

INTEGERS, DATES, TIMESTAMPS, MOMENTS = OF_INTEGERS, OF_DATES, OF_TIMESTAMPS, OF_MOMENTS


cdef struct Bound:
    bint is_finite
    int side
    int64_t number                   # the integer; else days or microseconds since the first of March of the year 0


cdef struct Clock:
    int year, month, day, hour, minute, second, microsecond


@cython.final
cdef class UsualRanges:
    """The ranges of one type. `parse_other` and `spans_of_other` get the texts that are not usual."""

    cdef int kind
    cdef int64_t largest             # of the integers
    cdef bint is_discrete
    cdef object lowest, highest, parse_other, spans_of_other

    def __init__(self, int kind, int bits, bint is_discrete, lowest, highest, parse_other, spans_of_other):
        self.kind, self.is_discrete, self.lowest, self.highest = kind, is_discrete, lowest, highest
        self.largest = ((<int64_t> 1 << bits - 2) - 1) * 2 + 1 if kind == OF_INTEGERS and 1 < bits <= 64 else 0
        self.parse_other, self.spans_of_other = parse_other, spans_of_other

    def parse(self, text):
        cdef Bound lower, upper
        return self.write(&lower, &upper) if self.read(text, &lower, &upper) else self.parse_other(text)

    def between(self, first, last, brackets):
        cdef Bound lower, upper
        if not (self.take_bound(first, &lower) and self.take_bound(last, &upper)):
            return None
        if not self.set_sides(&lower, &upper, brackets[0] == "[", brackets[1] == "]"):
            return None
        return self.write(&lower, &upper)

    cdef str write(self, const Bound *lower, const Bound *upper):
        cdef char stored[STORED_BYTES]
        cdef char *at = stored
        at[0] = c'[' if lower.side == AT else c'('
        at = self.write_bound(at + 1, lower)
        at[0] = c','
        at = self.write_bound(at + 1, upper)
        at[0] = c']' if upper.side == AT else c')'
        return PyUnicode_DecodeASCII(stored, at + 1 - stored, NULL)

    def spans(self, value):
        cdef Bound lower, upper
        if not self.read(value, &lower, &upper):
            return self.spans_of_other(value)
        first = (<int> FINITE, self.value_of(&lower), lower.side) if lower.is_finite else self.lowest
        last = (<int> FINITE, self.value_of(&upper), upper.side) if upper.is_finite else self.highest
        return [(first, last)]

    def places(self, value):
        cdef Bound lower, upper
        cdef int64_t zero = 0
        if not (self.read(value, &lower, &upper) and lower.is_finite and upper.is_finite):
            return None
        if self.kind == OF_DATES:
            zero = days_of(1, 1, 1) - 1
        elif self.kind != OF_INTEGERS:
            zero = <int64_t> days_of(2000, 1, 1) * DAY_S * SECOND_US
        return 2 * (lower.number - zero) + lower.side, 2 * (upper.number - zero) + upper.side

    cdef bint read(self, text, Bound *lower, Bound *upper) except -1:
        """Finds the canonical bounds. False: the text is not usual, or the range has no values."""
        cdef Py_ssize_t size
        cdef const char *start
        cdef const char *at
        if type(text) is not str or not PyUnicode_IS_ASCII(text):
            return False
        start = PyUnicode_AsUTF8AndSize(text, &size)         # it ends with a zero, at which all reading stops
        if start[0] not in b"[(":
            return False
        at = self.read_bound(start + 1, lower)
        if at == NULL or at[0] != c',':
            return False
        at = self.read_bound(at + 1, upper)
        if at != start + size - 1 or at[0] not in b"])":
            return False
        return self.set_sides(lower, upper, start[0] == c'[', at[0] == c']')

    cdef bint set_sides(self, Bound *lower, Bound *upper, bint includes_lower, bint includes_upper) noexcept:
        """Makes the bounds canonical. False: the range has no values."""
        lower.side = AT if lower.is_finite and includes_lower else AFTER
        upper.side = AT if upper.is_finite and includes_upper else BEFORE
        if self.is_discrete and lower.is_finite and lower.side == AFTER:
            lower.number, lower.side = lower.number + 1, AT
        if self.is_discrete and upper.side == AT:
            upper.number, upper.side = upper.number + 1, BEFORE
        if not (lower.is_finite and upper.is_finite):
            return True
        return lower.number < upper.number or (lower.number == upper.number and lower.side == upper.side)

    cdef const char *read_bound(self, const char *at, Bound *bound) noexcept:
        """Returns where the bound ends; NULL: it is not usual."""
        cdef bint is_quoted = at[0] == c'"'
        bound.is_finite = at[0] not in b",])"
        if not bound.is_finite:
            return at
        at += is_quoted
        if self.kind == OF_INTEGERS:
            at = read_integer(at, self.largest, &bound.number)
        else:
            at = read_date(at, &bound.number)
        if at != NULL and self.kind in (OF_TIMESTAMPS, OF_MOMENTS):
            at = add_time(at, &bound.number)
        if at != NULL and self.kind == OF_MOMENTS:
            at = subtract_offset(at, &bound.number)
        if at == NULL or (is_quoted and at[0] != c'"'):
            return NULL
        return at + is_quoted

    cdef bint take_bound(self, value, Bound *bound) except -1:
        """The inverse of value_of(); None is no limit. False: the value is not usual."""
        cdef datetime moment
        bound.is_finite = value is not None
        if value is None:
            return True
        if self.kind == OF_INTEGERS:
            if type(value) is not int or not -self.largest < value < self.largest:
                return False
            bound.number = value
            return True
        if not (type(value) is date if self.kind == OF_DATES else type(value) is datetime):
            return False
        bound.number = days_of((<date> value).year, (<date> value).month, (<date> value).day)
        if self.kind != OF_DATES:
            moment = value
            if moment.tzinfo is not (get_utc() if self.kind == OF_MOMENTS else None):
                return False
            bound.number = bound.number * DAY_S + moment.hour * 3600 + moment.minute * 60 + moment.second
            bound.number = bound.number * SECOND_US + moment.microsecond
        return FIRST_YEAR <= (<date> value).year <= LAST_YEAR

    cdef object value_of(self, const Bound *bound):
        cdef Clock clock
        if self.kind == OF_INTEGERS:
            return bound.number
        clock = self.clock_of(bound)
        if self.kind == OF_DATES:
            return date_new(clock.year, clock.month, clock.day)
        return datetime_new(clock.year, clock.month, clock.day, clock.hour, clock.minute, clock.second,
                            clock.microsecond, get_utc() if self.kind == OF_MOMENTS else None)

    cdef char *write_bound(self, char *at, const Bound *bound) noexcept:
        cdef Clock clock
        if not bound.is_finite:
            return at
        if self.kind == OF_INTEGERS:
            return write_integer(at, bound.number)
        clock = self.clock_of(bound)
        if self.kind == OF_DATES:
            return write_date(at, &clock)
        at[0] = c'"'
        at = write_time(write_date(at + 1, &clock), &clock)
        if self.kind == OF_MOMENTS:
            at = write_field(at, c'+', 0, 2)
        at[0] = c'"'
        return at + 1

    cdef Clock clock_of(self, const Bound *bound) noexcept:
        cdef Clock clock
        cdef int64_t seconds = bound.number * DAY_S if self.kind == OF_DATES else bound.number // SECOND_US
        cdef int of_day = seconds % DAY_S
        set_date(&clock, seconds // DAY_S)
        clock.hour, clock.minute, clock.second = of_day // 3600, of_day // 60 % 60, of_day % 60
        clock.microsecond = 0 if self.kind == OF_DATES else bound.number % SECOND_US
        return clock


# -------------------------------------------------------------------- days
# Years begin in March here, so that a leap day is the last one. The method is Howard Hinnant's.

cdef inline int days_before(int year) noexcept:
    return 365 * year + year // 4 - year // 100 + year // 400


cdef int days_of(int year, int month, int day) noexcept:
    return days_before(year - (month <= 2)) + (153 * ((month + 9) % 12) + 2) // 5 + day - 1


cdef void set_date(Clock *clock, int days) noexcept:
    cdef int of_era = days % DAYS_OF_400_YEARS
    cdef int year = (of_era - of_era // 1460 + of_era // 36524 - of_era // (DAYS_OF_400_YEARS - 1)) // 365
    cdef int of_year = of_era - days_before(year), month = (5 * of_year + 2) // 153
    clock.day, clock.month = of_year - (153 * month + 2) // 5 + 1, (month + 2) % 12 + 1
    clock.year = days // DAYS_OF_400_YEARS * 400 + year + (clock.month <= 2)


# -------------------------------------------------------------------- reading; NULL: the text is not usual

cdef inline bint is_digit(char letter) noexcept:
    return c'0' <= letter <= c'9'


cdef inline int digits(const char *at, int count, int largest) noexcept:
    """The number that so many digits are; -1: they are no digits, or it is too large."""
    cdef int number = 0, i
    for i in range(count):
        if not is_digit(at[i]):
            return -1
        number = 10 * number + (at[i] - c'0')
    return number if number <= largest else -1


cdef inline int field(const char *at, char mark, int largest) noexcept:
    """The same for two digits after a mark."""
    return digits(at + 1, 2, largest) if at[0] == mark else -1


cdef const char *read_integer(const char *at, int64_t largest, int64_t *number) noexcept:
    """The largest integer is not usual, since it has no next one."""
    cdef bint is_negative = at[0] == c'-'
    cdef int64_t size = 0
    cdef int count = 0
    at += is_negative
    while count < SAFE_DIGITS and is_digit(at[count]):
        size = 10 * size + (at[count] - c'0')
        count += 1
    number[0] = -size if is_negative else size
    return at + count if count and size < largest else NULL


cdef const char *read_date(const char *at, int64_t *days) noexcept:
    cdef int year = digits(at, 4, LAST_YEAR), month, day
    if year < FIRST_YEAR or (month := field(at + 4, c'-', 12)) < 1 or (day := field(at + 7, c'-', 31)) < 1:
        return NULL
    days[0] = days_of(year, month, day)
    return at + 10 if days[0] < days_of(year + (month == 12), month % 12 + 1, 1) else NULL


cdef const char *add_time(const char *at, int64_t *number) noexcept:
    """Turns days into microseconds."""
    cdef int hour = field(at, c'T' if at[0] == c'T' else c' ', 23), minute, second, unit = SECOND_US
    if hour < 0 or (minute := field(at + 3, c':', 59)) < 0 or (second := field(at + 6, c':', 59)) < 0:
        return NULL
    number[0] = (number[0] * DAY_S + hour * 3600 + minute * 60 + second) * SECOND_US
    at += 9
    if at[0] == c'.' and is_digit(at[1]):
        at += 1
        while unit > 1 and is_digit(at[0]):
            unit //= 10
            number[0] += (at[0] - c'0') * unit
            at += 1
    return at


cdef const char *subtract_offset(const char *at, int64_t *microseconds) noexcept:
    cdef int sign = -1 if at[0] == c'-' else 1, hours = field(at, c'-' if sign < 0 else c'+', 14), minutes = 0
    if hours < 0 or (at[3] == c':' and (minutes := field(at + 3, c':', 59)) < 0):
        return NULL
    microseconds[0] -= <int64_t> sign * (hours * 3600 + minutes * 60) * SECOND_US
    return at + (6 if at[3] == c':' else 3)


# -------------------------------------------------------------------- writing

cdef inline char *write_digits(char *at, int64_t number, int count) noexcept:
    cdef int i
    for i in range(count):
        at[count - 1 - i] = c'0' + number % 10
        number //= 10
    return at + count


cdef inline char *write_field(char *at, char mark, int64_t number, int count) noexcept:
    at[0] = mark
    return write_digits(at + 1, number, count)


cdef char *write_integer(char *at, int64_t number) noexcept:
    cdef int64_t size = -number if number < 0 else number, rest = size
    cdef int count = 1
    while rest := rest // 10:
        count += 1
    return write_field(at, c'-', size, count) if number < 0 else write_digits(at, size, count)


cdef char *write_date(char *at, const Clock *clock) noexcept:
    at = write_digits(at, clock.year, 4)
    return write_field(write_field(at, c'-', clock.month, 2), c'-', clock.day, 2)


cdef char *write_time(char *at, const Clock *clock) noexcept:
    at = write_field(at, c' ', clock.hour, 2)
    at = write_field(write_field(at, c':', clock.minute, 2), c':', clock.second, 2)
    if clock.microsecond:
        at = write_field(at, c'.', clock.microsecond, 6)
        while (at - 1)[0] == c'0':
            at -= 1
    return at
