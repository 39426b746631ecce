"""The rows of pg_settings. Monitors choose the settings that they can plot by `vartype`."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from functools import partial

from phantomdb.frontends.sql.settings.checks import Setting, one_of
from phantomdb.frontends.sql.system.pg.units import UNITS, in_unit

# The type of any other setting follows from its default and its check.
_REAL = re.compile(
    r".*(_cost|_factor|_fraction|_rate|_multiplier|_bias|_seed|_target|similarity_threshold|vacuum_cost_delay)"
)
_TYPES = {
    **dict.fromkeys(("default_statistics_target",), "integer"),
    **dict.fromkeys(
        """archive_mode default_transaction_isolation huge_pages intervalstyle plpgsql.variable_conflict
        session_replication_role synchronous_commit transaction_isolation wal_level""".split(),
        "enum",
    ),
    **dict.fromkeys(
        """default_table_access_method default_tablespace lc_messages lc_monetary lc_numeric lc_time
        timezone_abbreviations""".split(),
        "string",
    ),
    "standard_conforming_strings": "bool",
}


def _choices(setting: Setting) -> list[str] | None:
    return list(setting.check.args[1]) if isinstance(setting.check, partial) and setting.check.func is one_of else None


def _type(name: str, setting: Setting) -> str:
    if name in _TYPES:
        return _TYPES[name]
    if re.fullmatch(r"-?[\d.]+[A-Za-z]*", setting.default):
        return "real" if _REAL.fullmatch(name) else "integer"
    return "enum" if _choices(setting) else "bool" if setting.default in ("on", "off") else "string"


def rows(
    values: list[tuple[str, str, str]], declared: Mapping[str, Setting], defaults: Mapping[str, str]
) -> Iterator[dict[str, object]]:
    """`values`: as SHOW ALL gives them. `defaults`: those that the session has begun with."""
    for shown_name, value, meaning in sorted(values):
        name = shown_name.lower()
        setting, unit = declared.get(name), UNITS.get(name)
        built_in = value if setting is None or setting.is_fixed else setting.default
        vartype = "string" if setting is None else _type(name, setting)
        texts = {"setting": value, "boot_val": built_in, "reset_val": defaults.get(name, built_in)}
        yield {
            "name": shown_name,
            "unit": unit,
            "short_desc": meaning,
            "vartype": vartype,
            "enumvals": _choices(setting) if setting is not None and vartype == "enum" else None,
            "context": "internal" if setting is not None and setting.is_fixed else "user",
            **{column: text if unit is None else in_unit(text, unit) for column, text in texts.items()},
        }
