"""The settings DateStyle, IntervalStyle, bytea_output and extra_float_digits. styled_texts.py writes as they ask.

Stored values, definitions and documents always have the default forms, so no setting changes what is stored. A session
with the defaults has no Styles at all.
"""

from __future__ import annotations

from typing import NamedTuple

from phantomdb.query.errors import InvalidParameterValue


class Styles(NamedTuple):
    """The values of the settings, as SHOW gives them."""

    date: str = "ISO"  # or SQL, Postgres, German
    order: str = "MDY"  # or DMY, YMD: how a date such as 01/02/03 is read, and written
    interval: str = "postgres"  # or postgres_verbose, iso_8601
    bytea: str = "hex"  # or escape
    float_digits: str = ""  # "0" or less; empty for the shortest exact text, which any larger number means


DEFAULT_STYLES = Styles()

# -------------------------------------------------------------------- the setting DateStyle

_DATE_STYLES = {"iso": "ISO", "sql": "SQL", "postgres": "Postgres", "postgresql": "Postgres", "german": "German"}
_ORDERS = {
    "ymd": "YMD",
    **dict.fromkeys(("dmy", "euro", "european"), "DMY"),
    **dict.fromkeys(("mdy", "us", "noneuro", "noneuropean"), "MDY"),
}


def read_date_style(text: str, before: str = "ISO, MDY") -> str:
    """Returns the value of DateStyle after `text` is set, which may name only the style or only the order. Raises
    InvalidParameterValue."""
    words = [word.strip().lower() for word in text.split(",") if word.strip()]
    styles = {_DATE_STYLES[word] for word in words if word in _DATE_STYLES}
    orders = {_ORDERS[word] for word in words if word in _ORDERS}
    if len(styles) > 1 or len(orders) > 1 or not set(words) <= {*_DATE_STYLES, *_ORDERS, "default"}:
        raise InvalidParameterValue(
            f'invalid value for parameter "DateStyle": "{text}"; it takes one of ISO, SQL, Postgres and German, and '
            "one of MDY, DMY and YMD"
        )
    style, order = DEFAULT_STYLES[:2] if "default" in words else before.split(", ")
    if "German" in styles:
        order = "DMY"
    return f"{next(iter(styles), style)}, {next(iter(orders), order)}"
