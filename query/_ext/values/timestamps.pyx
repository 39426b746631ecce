"""What kernels and the wire share of dates and timestamps: conversion between zones, sums, and the ISO text.

datetime's own replace(), astimezone() and timedelta() take microseconds to read their arguments.
"""
from cpython.datetime cimport (date, datetime, datetime_day, datetime_hour, datetime_microsecond, datetime_minute,
                               datetime_month, datetime_new, datetime_second, datetime_tzinfo, datetime_year, get_utc,
                               import_datetime, time, timedelta, timedelta_days, timedelta_microseconds, timedelta_new,
                               timedelta_seconds)
from cpython.unicode cimport PyUnicode_DecodeASCII

from phantomdb.core._ext.codec cimport DAY_MICROSECONDS, Civil, civil_from_days, days_from_civil

import_datetime()

cdef enum:
    DAY_SECONDS = 86400
    MILLION = 1000000
    DATE_BYTES = 10


cpdef bint is_infinite(value) except -1:
    return type(value) is not datetime and type(value) is not date and hasattr(value, "infinity")


def moved(date value not None, long long microseconds):
    cdef long long seconds = microseconds // MILLION
    return value + timedelta_new(seconds // DAY_SECONDS, seconds % DAY_SECONDS, microseconds % MILLION)


def microseconds_between(start, end):
    cdef timedelta span = end - start
    return seconds_of(span) * MILLION + timedelta_microseconds(span)


cdef long long seconds_of(timedelta span) noexcept:
    return 0 if span is None else <long long> DAY_SECONDS * timedelta_days(span) + timedelta_seconds(span)


# -------------------------------------------------------------------- zones

cdef datetime with_zone(datetime value, zone, int fold):
    return datetime_new(datetime_year(value), datetime_month(value), datetime_day(value), datetime_hour(value),
                        datetime_minute(value), datetime_second(value), datetime_microsecond(value), zone, fold)


cdef datetime in_zone(datetime value, zone):
    if datetime_tzinfo(value) is not get_utc():
        return value.astimezone(zone)
    return value if zone is get_utc() else zone.fromutc(with_zone(value, zone, 0))


def instant_key(value):
    if type(value) is not datetime and is_infinite(value):
        return value
    cdef datetime moment = <datetime?> value
    cdef long long seconds = (datetime_hour(moment) * 60 + datetime_minute(moment)) * 60 + datetime_second(moment)
    seconds += DAY_SECONDS * days_from_civil(datetime_year(moment), datetime_month(moment), datetime_day(moment))
    if datetime_tzinfo(moment) is not get_utc():
        seconds -= seconds_of(moment.utcoffset())
    return seconds * MILLION + datetime_microsecond(moment)


# -------------------------------------------------------------------- as text

cdef inline char *padded(char *at, char separator, int number, int size) noexcept:
    """Writes the separator, unless it is 0, and `size` digits. Returns their end."""
    cdef int i
    if separator:
        at[0] = separator
        at += 1
    for i in range(size):
        at[size - 1 - i] = c'0' + number % 10
        number //= 10
    return at + size


cdef char *iso_day(char *at, int year, int month, int day) noexcept:
    return padded(padded(padded(at, 0, year, 4), c'-', month, 2), c'-', day, 2)


cdef char *iso_clock(char *at, int seconds, int microseconds) noexcept:
    at = padded(padded(padded(at, c' ', seconds // 3600, 2), c':', seconds // 60 % 60, 2), c':', seconds % 60, 2)
    if microseconds:
        at = padded(at, c'.', microseconds, 6)
        while (at - 1)[0] == c'0':
            at -= 1
    return at


cdef char *iso_date(char *at, value) noexcept:
    return iso_day(at, datetime_year(value), datetime_month(value), datetime_day(value))


cdef char *iso_timestamp(char *at, value) noexcept:
    cdef int seconds = (datetime_hour(value) * 60 + datetime_minute(value)) * 60 + datetime_second(value)
    return iso_clock(iso_date(at, value), seconds, datetime_microsecond(value))


cdef char *iso_moment(char *at, long long count, bint with_clock) noexcept:
    cdef long long days = count // DAY_MICROSECONDS - (count % DAY_MICROSECONDS < 0) if with_clock else count
    cdef Civil civil
    civil_from_days(days, &civil)
    at = iso_day(at, civil.year, civil.month, civil.day)
    if not with_clock:
        return at
    count -= days * DAY_MICROSECONDS
    return iso_clock(at, <int> (count // MILLION), <int> (count % MILLION))


cdef char *iso_offset(char *at, int seconds) noexcept:
    at = padded(at, c'-' if seconds < 0 else c'+', abs(seconds) // 3600, 2)
    if seconds % 3600:
        at = padded(at, c':', abs(seconds) // 60 % 60, 2)
    return padded(at, c':', abs(seconds) % 60, 2) if seconds % 60 else at


cdef char *iso_with_zone(char *at, value, zone) except NULL:
    local = in_zone(value, zone)
    return iso_offset(iso_timestamp(at, local), 0 if zone is get_utc() else seconds_of(zone.utcoffset(local)))


def write_date(date value not None):
    cdef char text[TIMESTAMP_BYTES]
    return str(value) if is_infinite(value) else PyUnicode_DecodeASCII(text, iso_date(text, value) - text, NULL)


def write_time(time value not None):
    cdef char text[TIMESTAMP_BYTES]
    cdef char *end = iso_clock(text, (value.hour * 60 + value.minute) * 60 + value.second, value.microsecond)
    return PyUnicode_DecodeASCII(text + 1, end - text - 1, NULL)


def write_timestamp(datetime value not None, zone=None, bint is_for_json=False):
    cdef char text[TIMESTAMP_BYTES]
    cdef char *end
    if is_infinite(value):
        return str(value)
    end = iso_timestamp(text, value) if zone is None else iso_with_zone(text, value, zone)
    if is_for_json:
        text[<int> DATE_BYTES] = c'T'
        if zone is not None and (end - 3)[0] != c':':
            end = padded(end, c':', 0, 2)
    return PyUnicode_DecodeASCII(text, end - text, NULL)


def write_offset(int seconds):
    cdef char text[TIMESTAMP_BYTES]
    return PyUnicode_DecodeASCII(text, iso_offset(text, seconds) - text, NULL)
