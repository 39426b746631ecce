# Made by docs/make_plugin.py.
# ruff: noqa: I001
"""The types of values, the casts between them, and values as texts."""
from phantomdb.core.values import (
    ANY, BIGINT, BIT, BOOL, BYTES, CIDR, DATE, DOUBLE, INET, INT, INTERVAL, JSON, JSON_NULL, MACADDR,
    MAX_DECIMAL_PRECISION, MAX_TEXT_LENGTH, NAME, NULL, NUMERIC, OBJECT_NAMES, OID, REAL, REGCLASS, SMALLINT, TEXT,
    TIME, TIMESTAMP, TIMESTAMPTZ, TIMETZ, TYPES_BY_CLASS, UUID_TYPE, VARBIT, VECTORS, VOID, Composite, Enumeration,
    Interval, Kind, Type, Value, array, char, composed, decimal, enumerated, record, row, uuid_class, varchar)
from phantomdb.core.values.casts import caster, fields_of, output_text, record_of, to_text, writer as text_writer
from phantomdb.core.values.coercion import (
    Context as CastContext, can_cast, category, common_type, is_preferred, same_shape, without_parameters)
from phantomdb.core.values.dynamic_types import type_of
from phantomdb.core.values.parameters import bound_value, is_wide, own_value, own_values
from phantomdb.core.values.intervals import read_interval
from phantomdb.core.values.numbers import read_numeric
from phantomdb.core.values.json import write_json
from phantomdb.core.values.ordering import interval_key
from phantomdb.core.values.time_zones import canonical_name as canonical_zone, name_of_offset, zone_named
from phantomdb.core.functions.moments.zones import zone_of_interval

__all__ = [
    "ANY", "BIGINT", "BIT", "BOOL", "BYTES", "CIDR", "DATE", "DOUBLE", "INET", "INT", "INTERVAL", "JSON", "JSON_NULL",
    "MACADDR", "MAX_DECIMAL_PRECISION", "MAX_TEXT_LENGTH", "NAME", "NULL", "NUMERIC", "OBJECT_NAMES", "OID", "REAL",
    "REGCLASS", "SMALLINT", "TEXT", "TIME", "TIMESTAMP", "TIMESTAMPTZ", "TIMETZ", "TYPES_BY_CLASS", "UUID_TYPE",
    "VARBIT", "VECTORS", "VOID", "CastContext", "Composite", "Enumeration", "Interval", "Kind", "Type", "Value",
    "array", "bound_value", "can_cast", "canonical_zone", "caster", "category", "char", "common_type", "composed",
    "decimal", "enumerated", "fields_of", "interval_key", "is_preferred", "is_wide", "name_of_offset", "output_text",
    "own_value", "own_values", "read_interval", "read_numeric", "record", "record_of", "row", "same_shape",
    "text_writer", "to_text", "type_of", "uuid_class", "varchar", "without_parameters", "write_json", "zone_named",
    "zone_of_interval"]
