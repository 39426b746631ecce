"""to_char() for timestamps and intervals, with PostgreSQL's patterns.

    to_char(2024-02-29 08:05, 'FMDay, FMDDth Month YYYY, HH12:MI AM')   ->   'Thursday, 29th February  2024, 08:05 AM'

Patterns that need a calendar day raise InvalidDatetime for an interval. _ext/values/kernels/dates.pyx writes the parts.
"""

from __future__ import annotations

from functools import lru_cache, partial

from phantomdb.query._ext.values.kernels import compile_template, to_char
from phantomdb.query.library.functions.templates.format_patterns import Part, parse

_UPPER = (
    "A.D. A.M. AD AM B.C. BC CC DAY DDD DD DY D FF1 FF2 FF3 FF4 FF5 FF6 FX HH24 HH12 HH IDDD ID IW IYYY IYY IY I "
    "J MI MM MONTH MON MS OF P.M. PM Q RM SSSSS SSSS SS TZH TZM TZ US WW W Y,YYY YYYY YYY YY Y"
).split()
PATTERNS = tuple(
    sorted([*_UPPER, *(pattern.lower() for pattern in _UPPER), "Day", "Dy", "Month", "Mon"], key=len, reverse=True)
)


@lru_cache(maxsize=512)
def parts_of(template: str) -> tuple[Part, ...]:
    return parse(template, PATTERNS, has_modifiers=True)


@lru_cache(maxsize=512)
def _compiled(template: str) -> tuple[object, ...]:
    return compile_template(parts_of(template))


formatted = partial(to_char, _compiled)  # of a timestamp, a time or an interval, and a template
