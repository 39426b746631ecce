"""The arithmetic of dates and timestamps, their fields, and to_char(), as PostgreSQL has them.

    Jan 31 + 1 month = Feb 29      months first, cut at the end of the month; then days; then the clock

The work is done on a *reading*: what a clock shows, in microseconds since 1970 began. Months and days are added to a
timestamp with time zone on the clock of the session's zone. The years are Python's, 1 to 9999; a result outside of them
raises DatetimeOutOfRange. An unknown unit raises InvalidParameterValue, a unit that the type lacks FeatureNotSupported.
"""
cimport cython
from cpython.datetime cimport (date, date_new, datetime, datetime_day, datetime_hour, datetime_microsecond,
                               datetime_minute, datetime_month, datetime_new, datetime_second, datetime_tzinfo,
                               datetime_year, get_utc, import_datetime, time, time_hour, time_microsecond, time_minute,
                               time_second, timedelta, timedelta_days, timedelta_microseconds, timedelta_seconds)
from cpython.unicode cimport PyUnicode_DecodeASCII
from libc.math cimport fabs, isinf, isnan, nearbyint, trunc
from libc.stdint cimport int64_t
from libc.stdlib cimport llabs

from phantomdb.core._ext.support cimport checked
from phantomdb.core._ext.codec cimport (DAY_MICROSECONDS, MAX_DAYS, MIN_DAYS, VALUE_INTERVAL, Buffer, Civil,
                                        buffer_init, civil_from_days, days_from_civil, int128, moment_text, narrow,
                                        scalar_append)
from phantomdb.query._ext.values cimport in_zone, is_infinite, with_zone

import decimal

from phantomdb.query.errors import (DatetimeOutOfRange, DivisionByZero, FeatureNotSupported, InvalidDatetime,
                                    InvalidParameterValue)
from phantomdb.query.values import DATE, INTERVAL, TIME, TIMESTAMP, TIMESTAMPTZ, Interval
from phantomdb.query.values.infinite import infinite
from phantomdb.query.support.time_zones import zone_named

from phantomdb.query._ext.support import statement as _statement
from phantomdb.query._ext.values import write_timestamp

import_datetime()

cdef extern from *:
    """
    static const int64_t phantomdb_second_us = 1000000, phantomdb_minute_us = 60000000, phantomdb_hour_us = 3600000000;
    """
    const int64_t SECOND_MICROSECONDS "phantomdb_second_us"
    const int64_t MINUTE_MICROSECONDS "phantomdb_minute_us"
    const int64_t HOUR_MICROSECONDS "phantomdb_hour_us"

cdef enum:
    JULIAN_DAY_OF_1970 = 2_440_588
    SECONDS_UNTIL_2000 = 946_684_800
    CYCLE_YEARS = 400                # after which the calendar repeats
    CYCLE_DAYS = 146_097
    NAME_COLUMNS = 9                 # of the longest name of a month or day, to which shorter ones are padded

cdef object _Decimal = decimal.Decimal, UTC = get_utc(), running = _statement.get, new_tuple = tuple.__new__


# -------------------------------------------------------------------- readings

cdef inline int64_t floor_of(int64_t number, int64_t divisor) noexcept:
    return number // divisor - (number % divisor < 0)


cdef inline int64_t rest_of(int64_t number, int64_t divisor) noexcept:
    return number - floor_of(number, divisor) * divisor


cdef inline int64_t day_of(object value) noexcept:
    return days_from_civil(datetime_year(value), datetime_month(value), datetime_day(value))


cdef int64_t reading_of(datetime value) noexcept:
    cdef int64_t seconds = (datetime_hour(value) * 60 + datetime_minute(value)) * 60 + datetime_second(value)
    return day_of(value) * DAY_MICROSECONDS + seconds * SECOND_MICROSECONDS + datetime_microsecond(value)


cdef int64_t length_of(timedelta span) noexcept:
    return (timedelta_days(span) * DAY_MICROSECONDS + timedelta_seconds(span) * SECOND_MICROSECONDS
            + timedelta_microseconds(span))


cdef int require(bint is_in_range) except -1:
    if not is_in_range:
        raise DatetimeOutOfRange("timestamp out of range")
    return 0


cdef datetime timestamp_at(int64_t reading, object zone):
    cdef Civil civil
    cdef int64_t days = floor_of(reading, DAY_MICROSECONDS), clock = reading - days * DAY_MICROSECONDS
    cdef int seconds = <int> (clock // SECOND_MICROSECONDS)
    require(MIN_DAYS <= days <= MAX_DAYS)
    civil_from_days(days, &civil)
    return datetime_new(civil.year, civil.month, civil.day, seconds // 3600, seconds // 60 % 60, seconds % 60,
                        <int> (clock % SECOND_MICROSECONDS), zone)


cdef inline int month_days(int64_t year, int64_t month) noexcept:
    return <int> (days_from_civil(year + month // 12, month % 12 + 1, 1) - days_from_civil(year, month, 1))


cdef inline int weekday_of(int64_t days) noexcept:
    """From 1, for Monday."""
    return <int> rest_of(days + 3, 7) + 1


cdef int iso_week_of(int64_t days, int64_t *year) noexcept:
    """A week belongs to the year of its Thursday."""
    cdef Civil civil
    days += 4 - weekday_of(days)
    civil_from_days(days, &civil)
    year[0] = civil.year
    return <int> ((days - days_from_civil(civil.year, 1, 1)) // 7) + 1


cdef (int64_t, int64_t, int64_t) parts_of(object span) except *:
    """Unpacking a named tuple would go through an iterator."""
    if not isinstance(span, tuple) or len(<tuple> span) != 3:
        raise TypeError("an interval has three parts")
    return (<tuple> span)[0], (<tuple> span)[1], (<tuple> span)[2]


cdef inline object interval_of(int64_t months, int64_t days, int64_t microseconds):
    return new_tuple(Interval, (months, days, microseconds))


# -------------------------------------------------------------------- zones

cpdef object session_zone():
    context = running()
    return UTC if context is None or (name := context.timezone) == "UTC" else zone_named(name)


cdef datetime shown_in(datetime timestamp, object zone):
    try:
        return in_zone(timestamp, zone)
    except OverflowError:
        require(False)


cdef int64_t utc_reading(int64_t local, object zone) except? -1:
    if zone is UTC:
        return local
    cdef datetime first = timestamp_at(local, zone)
    local -= min(length_of(zone.utcoffset(first)), length_of(zone.utcoffset(with_zone(first, zone, 1))))
    require(MIN_DAYS <= floor_of(local, DAY_MICROSECONDS) <= MAX_DAYS)
    return local


def to_local(datetime timestamp not None, zone=None):
    if is_infinite(timestamp):
        return timestamp.replace(tzinfo=None)
    return with_zone(shown_in(timestamp, session_zone() if zone is None else zone), None, 0)


def in_utc(datetime local not None, zone=None):
    if is_infinite(local):
        return local.replace(tzinfo=UTC)
    return timestamp_at(utc_reading(reading_of(local), session_zone() if zone is None else zone), UTC)


def at_time_zone(zone_of, datetime value not None, zone):
    return (in_utc if datetime_tzinfo(value) is None else to_local)(value, zone_of(zone))


def local_date(datetime timestamp not None):
    if is_infinite(timestamp):
        return timestamp.date()
    local = shown_in(timestamp, session_zone())
    return date_new(datetime_year(local), datetime_month(local), datetime_day(local))


def midnight(date day not None):
    if is_infinite(day):
        return day.replace(tzinfo=None) if isinstance(day, datetime) else day.at_midnight()
    return datetime_new(datetime_year(day), datetime_month(day), datetime_day(day), 0, 0, 0, 0, None)


def midnight_in_utc(day):
    return in_utc(midnight(day))


def write_timestamptz(value, bint is_for_json=False):
    try:
        return write_timestamp(value, session_zone(), is_for_json)
    except OverflowError:
        require(False)


def write_interval(span):
    cdef char stored[32]
    cdef char storage[160]
    cdef Buffer data, text
    buffer_init(&data, stored, sizeof(stored))
    buffer_init(&text, storage, sizeof(storage))
    try:
        scalar_append(VALUE_INTERVAL, span, &data)
    except OverflowError:            # the least interval can be shown, but not stored
        return str(span)
    checked(moment_text(VALUE_INTERVAL, data.data, data.size, &text))
    return PyUnicode_DecodeASCII(text.data, text.size, NULL)


# -------------------------------------------------------------------- arithmetic

def add_days(date day not None, int64_t days, int sign=1):
    cdef Civil civil
    if is_infinite(day):
        return day
    days = day_of(day) + sign * days
    if not MIN_DAYS <= days <= MAX_DAYS:
        raise DatetimeOutOfRange("date out of range")
    civil_from_days(days, &civil)
    return date_new(civil.year, civil.month, civil.day)


def subtract_days(day, days):
    return add_days(day, days, -1)


def days_between(a, b):
    return (a - b).days


cdef int64_t later_by_calendar(int64_t reading, int64_t months, int64_t days) except? -1:
    cdef Civil civil
    cdef int64_t day = floor_of(reading, DAY_MICROSECONDS), clock = reading - day * DAY_MICROSECONDS, year, month
    if months:
        civil_from_days(day, &civil)
        months += civil.year * 12 + civil.month - 1
        year, month = floor_of(months, 12), rest_of(months, 12) + 1
        require(1 <= year <= 9999)
        day = days_from_civil(year, month, min(civil.day, month_days(year, month)))
    require(MIN_DAYS <= day + days <= MAX_DAYS)
    return (day + days) * DAY_MICROSECONDS + clock


cdef object later(datetime value, object span, int sign):
    cdef int64_t months, days, microseconds, reading = reading_of(value)
    months, days, microseconds = parts_of(span)
    if sign < 0 and (months < -0x7FFFFFFF or days < -0x7FFFFFFF or microseconds < -0x7FFFFFFFFFFFFFFFLL):
        raise DatetimeOutOfRange("interval out of range")
    if is_infinite(value):
        return value
    own = datetime_tzinfo(value)
    if own is None:
        reading = later_by_calendar(reading, sign * months, sign * days)
    elif months or days:
        zone = session_zone()
        if months:                   # a step of its own, since the zone's offset may change with it
            reading = utc_reading(later_by_calendar(reading_of(shown_in(value, zone)), sign * months, 0), zone)
            value = timestamp_at(reading, UTC) if days else value
        if days:
            reading = utc_reading(later_by_calendar(reading_of(shown_in(value, zone)), 0, sign * days), zone)
        own = UTC
    require(microseconds >> 60 == 0 or microseconds >> 60 == -1)
    return timestamp_at(reading + sign * microseconds, own)


def add(date value not None, span not None):
    return later(value if isinstance(value, datetime) else midnight(value), span, 1)


def subtract(date value not None, span not None):
    return later(value if isinstance(value, datetime) else midnight(value), span, -1)


def difference(a, b):
    cdef int64_t microseconds = length_of(a - b)
    return interval_of(0, microseconds // DAY_MICROSECONDS, microseconds % DAY_MICROSECONDS)


def age(datetime a not None, datetime b not None):
    require(not (is_infinite(a) or is_infinite(b)))
    if datetime_tzinfo(a) is not None:
        zone = session_zone()
        a, b = shown_in(a, zone), shown_in(b, zone)
    cdef int sign = -1 if reading_of(a) < reading_of(b) else 1
    if sign < 0:
        a, b = b, a
    cdef int64_t months = (datetime_year(a) - datetime_year(b)) * 12 + datetime_month(a) - datetime_month(b)
    cdef int64_t days = datetime_day(a) - datetime_day(b)
    cdef int64_t clock = rest_of(reading_of(a), DAY_MICROSECONDS) - rest_of(reading_of(b), DAY_MICROSECONDS)
    if clock < 0:
        clock, days = clock + DAY_MICROSECONDS, days - 1
    while days < 0:
        days, months = days + month_days(datetime_year(b), datetime_month(b)), months - 1
    return interval_of(sign * months, sign * days, sign * clock)


def date_bin(stride, datetime timestamp not None, datetime origin not None):
    cdef int64_t months, days, microseconds
    months, days, microseconds = parts_of(stride)
    if months:
        raise FeatureNotSupported("timestamps cannot be binned into intervals containing months or years")
    cdef int128 step = <int128> days * DAY_MICROSECONDS + microseconds
    if step <= 0:
        raise DatetimeOutOfRange("stride must be greater than zero")
    if is_infinite(timestamp):
        return timestamp
    cdef int64_t distance = length_of(timestamp - origin)
    distance -= rest_of(distance, <int64_t> min(step, <int128> 1 << 62))         # that is longer than all years
    return timestamp_at(reading_of(origin) + distance, datetime_tzinfo(origin))


def from_epoch(double seconds):
    if isnan(seconds):
        raise DatetimeOutOfRange("timestamp cannot be NaN")
    if isinf(seconds):
        return infinite(True, True, 1 if seconds > 0 else -1)
    if not MIN_DAYS * 86400.0 <= seconds < (MAX_DAYS + 1) * 86400.0:
        raise DatetimeOutOfRange(f'timestamp out of range: "{seconds:g}"')
    # PostgreSQL counts from 2000, which decides how the last digit is rounded.
    cdef int64_t since_2000 = <int64_t> nearbyint((seconds - <int> SECONDS_UNTIL_2000) * 1e6)
    return timestamp_at(since_2000 + SECONDS_UNTIL_2000 * SECOND_MICROSECONDS, UTC)


# -------------------------------------------------------------------- intervals

cdef object checked_interval(int128 months, int128 days, int128 microseconds):
    if max(months, -months, days, -days) >> 31 or max(microseconds, -microseconds) >> 63:
        raise DatetimeOutOfRange("interval out of range")
    return interval_of(<int64_t> months, <int64_t> days, <int64_t> microseconds)


def interval(months, days, microseconds):
    try:
        return checked_interval(<int64_t> months, <int64_t> days, <int64_t> microseconds)
    except OverflowError:
        raise DatetimeOutOfRange("interval out of range") from None


def negate(span):
    cdef (int64_t, int64_t, int64_t) parts = parts_of(span)
    return checked_interval(-<int128> parts[0], -<int128> parts[1], -<int128> parts[2])


def sum_of(a, b):
    cdef (int64_t, int64_t, int64_t) one = parts_of(a), other = parts_of(b)
    return checked_interval(<int128> one[0] + other[0], <int128> one[1] + other[1], <int128> one[2] + other[2])


cdef object scaled(double months, double days, double microseconds):
    """A fraction of a month goes to the days, a fraction of a day to the clock; in floats, as in PostgreSQL."""
    cdef double rest_days = nearbyint((months - trunc(months)) * 30 * 1e6) / 1e6
    cdef double seconds = nearbyint((days - trunc(days) + rest_days - trunc(rest_days)) * 86400 * 1e6) / 1e6
    cdef double carried = trunc(seconds / 86400)
    days = trunc(days) + carried + trunc(rest_days)
    microseconds = nearbyint(microseconds + (seconds - carried * 86400) * 1e6)
    if not fabs(months) + fabs(days) + fabs(microseconds) < 1e20:        # or NaN
        raise DatetimeOutOfRange("interval out of range")
    return checked_interval(<int128> months, <int128> days, <int128> microseconds)


def multiply(span, double factor):
    cdef (int64_t, int64_t, int64_t) parts = parts_of(span)
    return scaled(parts[0] * factor, parts[1] * factor, parts[2] * factor)


def divide(span, double divisor):
    if divisor == 0:
        raise DivisionByZero
    cdef (int64_t, int64_t, int64_t) parts = parts_of(span)
    return scaled(parts[0] / divisor, parts[1] / divisor, parts[2] / divisor)


# -------------------------------------------------------------------- fields

cdef enum Unit:                      # in the order of SPELLINGS
    MICROSECOND, MILLISECOND, SECOND, MINUTE, HOUR, DAY, WEEK, MONTH, QUARTER, YEAR, DECADE, CENTURY, MILLENNIUM
    DOW, DOY, ISODOW, ISOYEAR, JULIAN, EPOCH, ZONE, ZONE_HOUR, ZONE_MINUTE, UNKNOWN

cdef list SPELLINGS = [words.split() for words in (
    "microsecond microseconds microsecon us usec usecs usecond useconds",
    "millisecond milliseconds millisecon ms msec msecs msecond mseconds",
    "second s sec secs seconds", "minute m min mins minutes", "hour h hr hrs hours", "day d days", "week w weeks",
    "month mon mons months", "quarter qtr", "year y yr yrs years", "decade dec decs decades",
    "century c cent centuries", "millennium mil mils millennia", "dow", "doy", "isodow", "isoyear", "julian j jd",
    "epoch", "timezone", "timezone_hour timezone_h", "timezone_minute timezone_m")]
cdef dict UNIT_NUMBERS = {word: number for number, words in enumerate(SPELLINGS) for word in words}
UNITS = {word: words[0] for words in SPELLINGS for word in words}


cdef Unit unit_of(object word) except? UNKNOWN:
    number = UNIT_NUMBERS.get(word)
    return <Unit> <int> (UNIT_NUMBERS.get(word.lower(), <int> UNKNOWN) if number is None else number)


def missing_unit(word, type_, *, bint is_span=False):
    cdef Unit unit = unit_of(word)
    if unit != UNKNOWN and not (is_span and DOW <= unit <= EPOCH):
        return FeatureNotSupported(f'unit "{word.lower()}" not supported for type {type_}')
    return InvalidParameterValue(f'unit "{word.lower()}" not recognized for type {type_}')


cdef object field_of_clock(Unit unit, int64_t clock):
    """For the units up to HOUR."""
    if unit >= MINUTE:
        return narrow(clock // HOUR_MICROSECONDS if unit == HOUR else clock // MINUTE_MICROSECONDS % 60, 0)
    return narrow(clock % MINUTE_MICROSECONDS, 3 * <int> unit)


cdef int64_t field_of_day(Unit unit, int64_t days) noexcept:
    """For the units from DAY to JULIAN."""
    cdef Civil civil
    cdef int64_t year
    cdef int week
    civil_from_days(days, &civil)
    if unit == WEEK or unit == ISOYEAR:
        week = iso_week_of(days, &year)
        return week if unit == WEEK else year
    if unit == DOW or unit == ISODOW:
        return weekday_of(days) % 7 if unit == DOW else weekday_of(days)
    if unit == DOY:
        return days - days_from_civil(civil.year, 1, 1) + 1
    if unit == JULIAN:
        return days + JULIAN_DAY_OF_1970
    if unit <= QUARTER:
        return civil.day if unit == DAY else civil.month if unit == MONTH else (civil.month + 2) // 3
    if unit <= DECADE:
        return civil.year if unit == YEAR else civil.year // 10
    return (civil.year + 99) // 100 if unit == CENTURY else (civil.year + 999) // 1000


def extract(field, date value not None):
    cdef Unit unit = unit_of(field)
    cdef bint has_clock = isinstance(value, datetime), has_zone = has_clock and datetime_tzinfo(value) is not None
    cdef int64_t reading, offset
    if is_infinite(value) and unit != UNKNOWN:               # fields that do not grow without end are NULL
        return _Decimal("Infinity") * value.infinity if YEAR <= unit <= MILLENNIUM or ISOYEAR <= unit <= EPOCH else None
    if unit == UNKNOWN or (unit >= ZONE and not has_zone) or (unit <= HOUR and not has_clock):
        raise missing_unit(field, TIMESTAMPTZ if has_zone else TIMESTAMP if has_clock else DATE)
    if not has_clock:
        return narrow(day_of(value) * 86400 if unit == EPOCH else field_of_day(unit, day_of(value)), 0)
    if unit == EPOCH:
        return narrow(reading_of(shown_in(<datetime> value, UTC) if has_zone else <datetime> value), 6)
    reading = reading_of(shown_in(<datetime> value, session_zone()) if has_zone else <datetime> value)
    if unit >= ZONE:
        offset = floor_of(reading - reading_of(<datetime> value), SECOND_MICROSECONDS)
        return narrow(offset if unit == ZONE else offset // 3600 if unit == ZONE_HOUR else offset // 60 % 60, 0)
    if unit <= HOUR:
        return field_of_clock(unit, rest_of(reading, DAY_MICROSECONDS))
    cdef int64_t number = field_of_day(unit, floor_of(reading, DAY_MICROSECONDS))
    if unit == JULIAN:
        return number + (_Decimal(rest_of(reading, DAY_MICROSECONDS)) / DAY_MICROSECONDS).quantize(_Decimal("1e-20"))
    return narrow(number, 0)


cdef inline int64_t clock_of(time value) noexcept:
    cdef int64_t seconds = (time_hour(value) * 60 + time_minute(value)) * 60 + time_second(value)
    return seconds * SECOND_MICROSECONDS + time_microsecond(value)


def extract_time(field, time clock not None):
    cdef Unit unit = unit_of(field)
    if unit > HOUR and unit != EPOCH:
        raise missing_unit(field, TIME)
    return narrow(clock_of(clock), 6) if unit == EPOCH else field_of_clock(unit, clock_of(clock))


def extract_interval(field, span not None):
    cdef Unit unit = unit_of(field)
    cdef int64_t months, days, microseconds, quarters_of_days
    months, days, microseconds = parts_of(span)
    if unit <= HOUR:
        return field_of_clock(unit, microseconds)
    if unit == EPOCH:                # a year has 365.25 days
        quarters_of_days = months // 12 * 1461 + (months % 12 * 30 + days) * 4
        return narrow(<int128> quarters_of_days * (DAY_MICROSECONDS // 4) + microseconds, 6)
    if unit == WEEK or unit > MILLENNIUM:
        raise missing_unit(field, INTERVAL)
    if unit <= QUARTER:
        return narrow(days if unit == DAY else months % 12 if unit == MONTH else months % 12 // 3 + 1, 0)
    return narrow(months // (12 if unit == YEAR else 120 if unit == DECADE else 1200 if unit == CENTURY else 12000), 0)


cdef int64_t[5] UNIT_MICROSECONDS = [1, 1000, SECOND_MICROSECONDS, MINUTE_MICROSECONDS, HOUR_MICROSECONDS]


def truncate(field, datetime value not None, zone=None):
    cdef Unit unit = unit_of(field)
    cdef Civil civil
    cdef int year
    own = datetime_tzinfo(value)
    zone = None if own is None else session_zone() if zone is None else zone
    if unit > MILLENNIUM:
        raise missing_unit(field, TIMESTAMP if own is None else TIMESTAMPTZ, is_span=True)
    if is_infinite(value):
        return value
    cdef int64_t local = reading_of(value if own is None else shown_in(value, zone))
    cdef int64_t days = floor_of(local, DAY_MICROSECONDS)
    if unit <= HOUR:                 # the offset is kept: of the two hours that show 01:30, each has its own start
        return timestamp_at(reading_of(value) - rest_of(local, UNIT_MICROSECONDS[<int> unit]), own)
    if unit == WEEK:
        days -= weekday_of(days) - 1
    elif unit > WEEK:
        civil_from_days(days, &civil)
        year = (civil.year if unit <= YEAR else civil.year // 10 * 10 if unit == DECADE
                else (civil.year - 1) // 100 * 100 + 1 if unit == CENTURY else (civil.year - 1) // 1000 * 1000 + 1)
        require(year >= 1)
        days = days_from_civil(
            year, civil.month if unit == MONTH else (civil.month - 1) // 3 * 3 + 1 if unit == QUARTER else 1, 1)
    local = days * DAY_MICROSECONDS
    return timestamp_at(local, None) if own is None else timestamp_at(utc_reading(local, zone), UTC)


# -------------------------------------------------------------------- to_char()

cdef struct Fields:
    int64_t year, month, day, hour, minute, second, microsecond
    bint is_interval

cdef enum Pattern:
    LITERAL
    # numbers
    P_YEAR, P_MONTH, P_DAY, P_HOUR, P_HOUR12, P_MINUTE, P_SECOND, P_SECONDS_OF_DAY, P_LOW_YEAR, P_CENTURY, P_DAY_OF_YEAR
    P_WEEK_OF_YEAR, P_WEEK_OF_MONTH, P_ISO_YEAR, P_LOW_ISO_YEAR, P_ISO_WEEK, P_ISO_DAY_OF_YEAR
    P_FRACTION, P_QUARTER, P_THOUSANDS
    # for which an interval lacks the day
    P_WEEKDAY, P_ISO_WEEKDAY, P_JULIAN
    # words, after which TH has no effect
    P_MONTH_NAME, P_DAY_NAME, P_ERA, P_ZONE, P_OFFSET, P_OFFSET_HOUR, P_OFFSET_MINUTE
    P_HALF_DAY, P_ROMAN_MONTH, P_NOTHING

# With the columns of a number. For a word: 3 if a name is short, 4 if there are dots.
cdef dict PATTERNS = {
    "YYYY": (P_YEAR, 4), "MM": (P_MONTH, 2), "DD": (P_DAY, 2), "HH24": (P_HOUR, 2), "HH": (P_HOUR12, 2),
    "HH12": (P_HOUR12, 2), "MI": (P_MINUTE, 2), "SS": (P_SECOND, 2), "SSSS": (P_SECONDS_OF_DAY, 0),
    "SSSSS": (P_SECONDS_OF_DAY, 0), "YYY": (P_LOW_YEAR, 3), "YY": (P_LOW_YEAR, 2), "Y": (P_LOW_YEAR, 1),
    "CC": (P_CENTURY, 2), "DDD": (P_DAY_OF_YEAR, 3), "WW": (P_WEEK_OF_YEAR, 2), "W": (P_WEEK_OF_MONTH, 0),
    "IYYY": (P_ISO_YEAR, 4), "IYY": (P_LOW_ISO_YEAR, 3), "IY": (P_LOW_ISO_YEAR, 2), "I": (P_LOW_ISO_YEAR, 1),
    "IW": (P_ISO_WEEK, 2), "IDDD": (P_ISO_DAY_OF_YEAR, 3), "MS": (P_FRACTION, 3), "US": (P_FRACTION, 6),
    "Q": (P_QUARTER, 0), "Y,YYY": (P_THOUSANDS, 0), "D": (P_WEEKDAY, 0), "ID": (P_ISO_WEEKDAY, 0), "J": (P_JULIAN, 0),
    "MONTH": (P_MONTH_NAME, 0), "MON": (P_MONTH_NAME, 3), "DAY": (P_DAY_NAME, 0), "DY": (P_DAY_NAME, 3),
    "AD": (P_ERA, 0), "BC": (P_ERA, 0), "A.D.": (P_ERA, 4), "B.C.": (P_ERA, 4), "TZ": (P_ZONE, 0), "OF": (P_OFFSET, 0),
    "TZH": (P_OFFSET_HOUR, 0), "TZM": (P_OFFSET_MINUTE, 0), "AM": (P_HALF_DAY, 0), "PM": (P_HALF_DAY, 0),
    "A.M.": (P_HALF_DAY, 4), "P.M.": (P_HALF_DAY, 4), "RM": (P_ROMAN_MONTH, 0), "FX": (P_NOTHING, 0),
    **{f"FF{digits}": (P_FRACTION, digits) for digits in range(1, 7)},
}
MONTHS = tuple("January February March April May June July August September October November December".split())
DAYS = ("Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday")
ROMAN_MONTHS = ("I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII")
cdef int64_t[7] POWERS = [1, 10, 100, 1000, 10_000, 100_000, 1_000_000]


cdef str zero_padded(int64_t number, int columns):
    """With leading zeros; a minus counts as a column."""
    cdef char text[24]
    cdef int at = sizeof(text)
    cdef int64_t rest = llabs(number)
    while rest or at == sizeof(text) or <int> sizeof(text) - at < columns - (number < 0):
        at -= 1
        text[at] = c'0' + rest % 10
        rest //= 10
    if number < 0:
        at -= 1
        text[at] = c'-'
    return PyUnicode_DecodeASCII(text + at, sizeof(text) - at, NULL)


cdef int64_t days_of(const Fields *fields, int64_t *skipped_years) noexcept:
    """A day with the same place in the calendar, and the years by which it is earlier. As in PostgreSQL, an interval
    counts as the day with the same numbers."""
    cdef int64_t year = fields.year + floor_of(fields.month - 1, 12)
    cdef int64_t days = days_from_civil(rest_of(year, CYCLE_YEARS) + 2000, rest_of(fields.month - 1, 12) + 1, 1)
    days += fields.day - 1
    skipped_years[0] = (floor_of(year, CYCLE_YEARS) + floor_of(days, CYCLE_DAYS)) * CYCLE_YEARS - 2000
    return rest_of(days, CYCLE_DAYS)


@cython.final
cdef class _Part:
    cdef Pattern pattern
    cdef int columns
    cdef bint fills                  # FM
    cdef str text, ordinal
    cdef tuple words                 # that the pattern may give

    def __init__(self, part):
        self.text, self.fills, self.ordinal = part.text, part.fills, part.ordinal
        if not part.is_pattern:
            return
        self.pattern, self.columns = PATTERNS[self.text.upper()]
        words, width = (), 0
        if self.pattern == P_MONTH_NAME or self.pattern == P_DAY_NAME:
            words = [name[:self.columns or None] for name in (MONTHS if self.pattern == P_MONTH_NAME else DAYS)]
            width = 0 if self.columns or part.translates else NAME_COLUMNS
        elif self.pattern == P_ROMAN_MONTH:
            words, width = ROMAN_MONTHS, 4
        elif self.pattern == P_ERA:
            words = ["A.D." if self.columns else "AD"]
        elif self.pattern == P_HALF_DAY:
            words = ["A.M.", "P.M."] if self.columns else ["AM", "PM"]
        case = str.upper if self.text.isupper() else str.lower if self.text.islower() else str
        self.words = tuple([case(word).ljust(0 if self.fills else width) for word in words])

    cdef str written(self, const Fields *fields, datetime in_own_zone):
        if fields.is_interval and P_WEEKDAY <= self.pattern <= P_OFFSET_MINUTE:
            raise InvalidDatetime("invalid format specification for an interval value")
        if self.pattern >= P_MONTH_NAME:
            return self.word(fields, in_own_zone)
        cdef str text = self.number(fields)
        if not self.ordinal:
            return text
        suffix = ("th" if text.endswith(("11", "12", "13")) else "st" if text.endswith("1")
                  else "nd" if text.endswith("2") else "rd" if text.endswith("3") else "th")
        return text + (suffix.upper() if self.ordinal == "TH" else suffix)

    cdef str number(self, const Fields *fields):
        cdef Pattern pattern = self.pattern
        cdef int64_t value, year = fields.year, days, skipped_years
        cdef int columns = self.columns, week
        if pattern == P_FRACTION:
            value = fields.microsecond // POWERS[6 - columns]
            return zero_padded(value, columns + (value < 0))
        if pattern == P_THOUSANDS:
            return f"{year // 1000},{zero_padded(year % 1000, 3)}"
        if pattern == P_QUARTER:
            return zero_padded((fields.month - 1) // 3 + 1, 0) if fields.month else ""
        if pattern == P_DAY:
            value = fields.day
        elif pattern == P_HOUR12:
            value, columns = fields.hour % 12 or 12, columns + (fields.hour < 0)
        elif pattern == P_SECONDS_OF_DAY:
            value = (fields.hour * 60 + fields.minute) * 60 + fields.second
        elif pattern == P_LOW_YEAR:
            value, columns = year % POWERS[columns], columns + (year < 0)
        elif pattern <= P_CENTURY:
            value = (year if pattern == P_YEAR else fields.month if pattern == P_MONTH
                     else fields.hour if pattern == P_HOUR else fields.minute if pattern == P_MINUTE
                     else fields.second if pattern == P_SECOND else (year + 99 * (not fields.is_interval)) // 100)
            columns += value < 0
        elif pattern <= P_WEEK_OF_YEAR:
            value = ((year * 12 + fields.month) * 30 + fields.day if fields.is_interval
                     else field_of_day(DOY, days_from_civil(year, fields.month, fields.day)))
            value = value if pattern == P_DAY_OF_YEAR else (value - 1) // 7 + 1
        elif pattern == P_WEEK_OF_MONTH:
            value = (fields.day - 1) // 7 + 1
        elif pattern == P_JULIAN:
            value = days_from_civil(year, fields.month, fields.day) + JULIAN_DAY_OF_1970
        else:
            days = days_of(fields, &skipped_years)
            week = iso_week_of(days, &year)
            if pattern <= P_LOW_ISO_YEAR:
                value = year + skipped_years if pattern == P_ISO_YEAR else (year + skipped_years) % POWERS[columns]
                columns += fields.year < 0
            elif pattern <= P_ISO_DAY_OF_YEAR:
                value = week if pattern == P_ISO_WEEK else (week - 1) * 7 + weekday_of(days)
            else:
                value = weekday_of(days) % 7 + 1 if pattern == P_WEEKDAY else weekday_of(days)
        return zero_padded(value, 0 if self.fills else columns)

    cdef str word(self, const Fields *fields, datetime in_own_zone):
        cdef Pattern pattern = self.pattern
        cdef int64_t offset, seconds
        if pattern == P_MONTH_NAME:
            return self.words[fields.month - 1]
        if pattern == P_DAY_NAME:
            return self.words[weekday_of(days_from_civil(fields.year, fields.month, fields.day)) % 7]
        if pattern == P_ERA or pattern == P_HALF_DAY:
            return self.words[<int> (pattern == P_HALF_DAY and fields.hour % 24 >= 12)]
        if pattern == P_ROMAN_MONTH and fields.month:
            return self.words[fields.month - 1 if fields.month > 0 else fields.month + 12]
        if pattern == P_ROMAN_MONTH and fields.year:
            return self.words[11 if fields.year > 0 else 0]
        if pattern >= P_ROMAN_MONTH:
            return ""
        if pattern == P_ZONE:
            name = (in_own_zone is not None and in_own_zone.tzname()) or ""
            return name if self.text == "TZ" else name.lower()
        offset = 0 if in_own_zone is None else length_of(in_own_zone.utcoffset()) // SECOND_MICROSECONDS
        seconds = llabs(offset)
        minutes = zero_padded(seconds % 3600 // 60, 2)
        hours = zero_padded(seconds // 3600, 0 if self.fills and pattern == P_OFFSET else 2)
        hours = ("-" if offset < 0 else "+") + hours
        if pattern == P_OFFSET and seconds % 3600:
            return f"{hours}:{minutes}"
        return minutes if pattern == P_OFFSET_MINUTE else hours


def compile_template(parts):
    return tuple([_Part(part) for part in parts])


def to_char(compiled, value not None, template):
    cdef Fields fields
    cdef int64_t clock, months
    cdef datetime in_own_zone = None
    cdef _Part part
    fields.is_interval = not isinstance(value, datetime)
    if isinstance(value, time):      # as the interval since midnight
        fields.year, fields.month, fields.day, clock = 0, 0, 0, clock_of(value)
    elif fields.is_interval:
        months, fields.day, clock = parts_of(value)
        fields.year, fields.month = months // 12, months % 12
    elif is_infinite(value):
        return None
    else:
        if datetime_tzinfo(value) is not None:
            value = in_own_zone = shown_in(value, session_zone())
        fields.year, fields.month, fields.day = datetime_year(value), datetime_month(value), datetime_day(value)
        clock = rest_of(reading_of(value), DAY_MICROSECONDS)
    if not template:
        return None
    fields.hour, fields.minute = clock // HOUR_MICROSECONDS, clock // MINUTE_MICROSECONDS % 60
    fields.second, fields.microsecond = clock // SECOND_MICROSECONDS % 60, clock % SECOND_MICROSECONDS
    return "".join([part.text if part.pattern == LITERAL else part.written(&fields, in_own_zone)
                    for part in <tuple?> compiled(template)])
