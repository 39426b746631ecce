"""information_schema: functions and procedures."""

from __future__ import annotations

from collections.abc import Iterator

from phantomdb.frontends.sql.system import routines
from phantomdb.frontends.sql.system.information.tables import named, type_names, yes
from phantomdb.frontends.sql.system.table import Row, VirtualContext, own, table
from phantomdb.query.catalog.objects import Function
from phantomdb.query.types.user_oids import oid

_SPECIFIC = "specific_catalog name, specific_schema name, specific_name name"
_SIZES = """character_maximum_length int, character_octet_length int, numeric_precision int, numeric_precision_radix
    int,
    numeric_scale int, datetime_precision int"""


def _specific(context: VirtualContext, function: Function) -> dict[str, object]:
    return named(context, "specific", function, f"{function.name}_{oid(function.id)}")


@table(
    "information_schema.routines",
    f"""{_SPECIFIC}, routine_catalog name, routine_schema name, routine_name name,
    routine_type text, data_type text, type_udt_name name, routine_body text, routine_definition text, external_language
    text, is_deterministic text, security_type text, type_udt_catalog name, type_udt_schema name, {_SIZES},
    external_name text, parameter_style text=GENERAL, sql_data_access text=MODIFIES, is_null_call text, created
    timestamptz, last_altered timestamptz""",
    keys=own("routine_name"),
)
def _routines(context: VirtualContext) -> Iterator[Row]:
    for _, item in context.selected.all(Function):
        language = routines.language_of(item).upper()
        row = (
            _specific(context, item)
            | named(context, "routine", item)
            | {
                "routine_type": "PROCEDURE" if item.is_procedure else None if item.aggregate else "FUNCTION",
                "external_language": language,
                "routine_body": "SQL" if language == "SQL" else "EXTERNAL",
                "routine_definition": item.block or item.text,
                "is_deterministic": yes(item.volatility == "immutable"),
                "security_type": "DEFINER" if item.is_definer else "INVOKER",
            }
        )
        yield (
            row
            if item.is_procedure
            else row
            | {"is_null_call": yes(item.is_strict)}
            | type_names(context, routines.result_oid(item), "type_udt")
        )


@table(
    "information_schema.parameters",
    f"""{_SPECIFIC}, ordinal_position int, parameter_mode text, is_result text=NO,
    as_locator text=NO, parameter_name name, data_type text, {_SIZES}, udt_catalog name, udt_schema name, udt_name name,
    dtd_identifier text, parameter_default text""",
)
def _parameters(context: VirtualContext) -> Iterator[Row]:
    for _, function in context.selected.all(Function):
        for position, item in enumerate(routines.parameters(function), 1):
            yield (
                _specific(context, function)
                | type_names(context, item.type)
                | {
                    "ordinal_position": position,
                    "parameter_mode": routines.MODES[item.mode.replace("v", "i")],
                    "parameter_name": item.name or None,
                    "dtd_identifier": str(position),
                    "parameter_default": routines.default_text(context.catalog, function, item),
                }
            )
