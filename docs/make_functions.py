"""Writes docs/reference/functions.md from the registry of query/functions: `python docs/make_functions.py`."""

from __future__ import annotations

import re
import textwrap
from collections import defaultdict
from collections.abc import Iterable, Iterator
from itertools import starmap
from pathlib import Path

from phantomdb.frontends.sql.binding.json.record_sets import POPULATING, TYPING
from phantomdb.query.functions import registry
from phantomdb.query.functions.registry import FunctionKind, Overload, Pattern

HEAD = """# Functions and operators

Made by `python docs/make_functions.py`. These are PostgreSQL 15's functions, so its manual says what each does. This
page lists what differs, and then all signatures. Arguments in brackets are optional, and a slash separates alternative
types.

## Differences

- A date or timestamp is of the years 1 to 9999, or infinite, and a time is before 24:00:00.
- The functions of `jsonb` also take `json`.
- Regular expressions take the longest match, or the shortest if their first quantifier is lazy. Where alternatives
  overlap, the groups and the end of a lazy match may differ from PostgreSQL's.
- In a regular expression, `\\s` is Unicode's white space, `\\w` includes combining marks, and a constraint such as `^`
  cannot be repeated. Without a `statement_timeout`, a match raises `statement_too_complex` after 10 seconds.
- Sizes such as `pg_relation_size` are estimates. `pg_*_is_visible` is always true for collations, conversions, operator
  classes and families, statistics and the objects of text search.
"""
# The functions whose summary is shown, since PostgreSQL 15 lacks them or gives them another meaning.
EXPLAINED = """
    age any_value gen_salt inet_client_addr inet_client_port inet_server_addr inet_server_port pg_acknowledge
    pg_create_consumer pg_current_xact_id pg_drop_consumer pg_get_replica_identity_index pg_identify_object
    pg_is_in_recovery pg_is_other_temp_schema txid_current uuid_extract_timestamp uuid_extract_version uuidv4 uuidv7
    """.split()
TITLES = {
    FunctionKind.SCALAR: "Scalar functions",
    FunctionKind.AGGREGATE: "Aggregates",
    FunctionKind.WINDOW: "Window functions",
    FunctionKind.TABLE: "Set-returning functions",
}
SHORT_NAMES = {
    "timestamp with time zone": "timestamptz",
    "timestamp without time zone": "timestamp",
    "time with time zone": "timetz",
    "time without time zone": "time",
    "double precision": "float8",
    "bit varying": "varbit",
}

# What the manual's chapters name, to say what is not there.
CHAPTERS: dict[str, str] = {
    "9.2 Comparison": "num_nonnulls num_nulls",
    "9.3 Mathematical": """
        abs cbrt ceil ceiling degrees div exp factorial floor gcd lcm ln log log10 min_scale mod pi power radians
        round scale sign sqrt trim_scale trunc width_bucket random setseed acos acosd asin asind atan atand atan2
        atan2d cos cosd cot cotd sin sind tan tand sinh cosh tanh asinh acosh atanh""",
    "9.4 String": """
        bit_length char_length character_length lower lpad ltrim normalize octet_length overlay position rpad rtrim
        substring trim upper ascii btrim chr concat concat_ws format initcap left length md5 parse_ident
        pg_client_encoding quote_ident quote_literal quote_nullable regexp_count regexp_instr regexp_like
        regexp_match regexp_matches regexp_replace regexp_split_to_array regexp_split_to_table regexp_substr repeat
        replace reverse right split_part starts_with string_to_array string_to_table strpos substr to_ascii to_hex
        translate unistr""",
    "9.5 Binary string": """
        bit_count get_bit get_byte set_bit set_byte sha224 sha256 sha384 sha512 convert convert_from convert_to
        encode decode""",
    "9.8 Formatting": "to_char to_date to_number to_timestamp",
    "9.9 Date and time": """
        age clock_timestamp current_date current_time current_timestamp date_bin date_part date_trunc extract
        isfinite justify_days justify_hours justify_interval localtime localtimestamp make_date make_interval
        make_time make_timestamp make_timestamptz now statement_timestamp timeofday transaction_timestamp pg_sleep
        pg_sleep_for pg_sleep_until overlaps timezone""",
    "9.10 Enumerated types": "enum_first enum_last enum_range",
    "9.14 UUID": "gen_random_uuid",
    "9.16 JSON": """
        to_json to_jsonb array_to_json row_to_json json_build_array jsonb_build_array json_build_object
        jsonb_build_object json_object jsonb_object json_array_elements jsonb_array_elements
        json_array_elements_text jsonb_array_elements_text json_array_length jsonb_array_length json_each jsonb_each
        json_each_text jsonb_each_text json_extract_path jsonb_extract_path json_extract_path_text
        jsonb_extract_path_text json_object_keys jsonb_object_keys json_populate_record jsonb_populate_record
        json_populate_recordset jsonb_populate_recordset json_to_record jsonb_to_record json_to_recordset
        jsonb_to_recordset jsonb_set jsonb_set_lax jsonb_insert json_strip_nulls jsonb_strip_nulls jsonb_path_exists
        jsonb_path_match jsonb_path_query jsonb_path_query_array jsonb_path_query_first jsonb_path_exists_tz
        jsonb_path_match_tz jsonb_path_query_tz jsonb_path_query_array_tz jsonb_path_query_first_tz jsonb_pretty
        json_typeof jsonb_typeof""",
    "9.17 Sequences": "nextval setval currval lastval",
    "9.18 Conditional": "coalesce nullif greatest least",
    "9.19 Array": """
        array_append array_cat array_dims array_fill array_length array_lower array_ndims array_position
        array_positions array_prepend array_remove array_replace array_to_string array_upper cardinality trim_array
        unnest""",
    "9.21 Aggregate": """
        any_value array_agg avg bit_and bit_or bit_xor bool_and bool_or count every json_agg jsonb_agg
        json_object_agg jsonb_object_agg max min range_agg range_intersect_agg string_agg sum xmlagg corr covar_pop
        covar_samp regr_avgx regr_avgy regr_count regr_intercept regr_r2 regr_slope regr_sxx regr_sxy regr_syy
        stddev stddev_pop stddev_samp variance var_pop var_samp mode percentile_cont percentile_disc""",
    "9.22 Window": """
        row_number rank dense_rank percent_rank cume_dist ntile lag lead first_value last_value nth_value""",
    "9.25 Set returning": "generate_series generate_subscripts",
    "9.26 System information": """
        current_catalog current_database current_query current_role current_schema current_schemas current_user
        inet_client_addr inet_client_port inet_server_addr inet_server_port pg_backend_pid pg_blocking_pids
        pg_conf_load_time pg_is_other_temp_schema pg_jit_available pg_listening_channels pg_my_temp_schema
        pg_notification_queue_usage pg_postmaster_start_time pg_trigger_depth session_user user version
        has_any_column_privilege has_column_privilege has_database_privilege has_function_privilege
        has_schema_privilege has_sequence_privilege has_table_privilege pg_has_role row_security_active format_type
        pg_get_constraintdef pg_get_expr pg_get_indexdef pg_get_serial_sequence pg_get_viewdef pg_typeof to_regclass
        to_regtype col_description obj_description shobj_description txid_current pg_current_xact_id""",
    "9.27 Administration": """
        current_setting set_config pg_cancel_backend pg_terminate_backend pg_reload_conf pg_advisory_lock
        pg_advisory_lock_shared pg_advisory_unlock pg_advisory_unlock_all pg_advisory_unlock_shared
        pg_advisory_xact_lock pg_advisory_xact_lock_shared pg_try_advisory_lock pg_try_advisory_lock_shared
        pg_try_advisory_xact_lock pg_try_advisory_xact_lock_shared""",
}
# The SQL frontend makes other functions of them: their results have the type of a row.
BOUND = POPULATING | TYPING


def spelled(pattern: Pattern) -> str:
    return re.sub("|".join(SHORT_NAMES), lambda found: SHORT_NAMES[found[0]], str(pattern))


def arguments_of(overload: Overload) -> tuple[str, ...]:
    first_optional = len(overload.arguments) - overload.optional
    parts = [
        spelled(pattern) if index < first_optional else f"[{spelled(pattern)}]"
        for index, pattern in enumerate(overload.arguments)
    ]
    return (*parts, "...") if overload.is_variadic else tuple(parts)


def result_of(overload: Overload) -> str:
    if overload.columns:
        return f"table({', '.join(f'{name} {spelled(type_)}' for name, type_ in overload.columns)})"
    return spelled(overload.result) if isinstance(overload.result, Pattern) else "varies"


def merged(lists: Iterable[tuple[str, ...]]) -> list[tuple[str, ...]]:
    """Joins the lists of arguments that differ in one position: (a, b) and (a, c) become (a, b/c)."""
    result = list(dict.fromkeys(lists))
    for index in range(max(map(len, result))):
        choices = defaultdict(list)
        for one in result:
            choices[one[:index], one[index + 1 :], len(one)] += one[index : index + 1]
        result = [(*before, *(["/".join(at)] if at else []), *after) for (before, after, _), at in choices.items()]
    return result


def entry(name: str, overloads: list[Overload]) -> str:
    """The signatures of one name, grouped by their results."""
    by_result = defaultdict(list)
    for overload in overloads:
        by_result[result_of(overload)].append(arguments_of(overload))
    signatures = "; ".join(
        ", ".join(f"({', '.join(arguments)})" for arguments in merged(lists)) + f": {result}"
        for result, lists in by_result.items()
    )
    return textwrap.fill(
        name + ("" if name.isidentifier() else " ") + signatures, 120, subsequent_indent="    ", break_on_hyphens=False
    )


def title_of(overload: Overload) -> str:
    if overload.extension:
        return f"Extension {overload.extension}"
    return TITLES[overload.kind] if overload.name.isidentifier() else "Operators"


def sections() -> Iterator[str]:
    titled = {title: defaultdict(list) for title in ("Operators", *TITLES.values())}
    for overload in sorted(registry.all_overloads(), key=lambda one: (one.extension, one.name)):
        if not overload.is_internal:
            titled.setdefault(title_of(overload), defaultdict(list))[overload.name].append(overload)
    for title, by_name in titled.items():
        yield "\n".join([f"## {title}\n\n```text", *starmap(entry, by_name.items()), "```\n"])


def explained() -> Iterator[str]:
    yield "| function | gives |\n|---|---|"
    for name in EXPLAINED:
        yield f"| `{name}` | {'; '.join(dict.fromkeys(one.summary for one in registry.overloads(name)))} |"


def missing() -> str:
    names = sorted(" ".join(CHAPTERS.values()).split())
    absent = ", ".join(f"`{name}`" for name in names if not registry.overloads(name) and name not in BOUND)
    return textwrap.fill(
        f"Missing are the functions of XML, most of those for geometry and administration, and {absent}.", 120
    )


def page() -> str:
    bound = textwrap.fill(f"There are also {', '.join(f'`{name}`' for name in sorted(BOUND))}.", 120)
    return "\n".join([HEAD, *explained(), "", missing(), "", *sections(), "## Functions of rows\n", bound, ""])


if __name__ == "__main__":
    (Path(__file__).parent / "reference" / "functions.md").write_text(page(), "utf-8")
