# The ISO forms of finite dates and timestamps. Each function writes at `at`, and returns the end of its text.
from cpython.datetime cimport datetime

cdef enum:
    TIMESTAMP_BYTES = 36             # 1900-03-01 12:00:00.123456+00:19:32

cdef char *iso_date(char *at, value) noexcept
cdef char *iso_timestamp(char *at, value) noexcept
# Of the days since 1970, or `with_clock` of the microseconds.
cdef char *iso_moment(char *at, long long count, bint with_clock) noexcept
# In `zone`, with its offset. OverflowError: the local time is beyond the years.
cdef char *iso_with_zone(char *at, value, zone) except NULL

cpdef bint is_infinite(value) except -1
# The same numbers with another zone, or None.
cdef datetime with_zone(datetime value, zone, int fold)
# The same moment in another zone. OverflowError: the local time is beyond the years.
cdef datetime in_zone(datetime value, zone)
