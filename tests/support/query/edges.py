"""Values at the edges of each type, as SQL writes them, and the calls of all registered functions that take them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from phantomdb.query.functions import registry
from phantomdb.query.functions.registry import Derived, FunctionKind, Like, Overload, Volatility

DEFINITIONS = """
    CREATE EXTENSION citext; CREATE EXTENSION hstore; CREATE EXTENSION ltree; CREATE EXTENSION pg_trgm;
    CREATE EXTENSION unaccent; CREATE EXTENSION vector; CREATE EXTENSION cube; CREATE EXTENSION earthdistance;
    CREATE TYPE urgency AS ENUM ('low', 'normal', 'high');
    CREATE TYPE pair AS (amount numeric, urgency urgency)"""


def _values(text: str) -> list[str]:
    return text.split("|")


_SMALL_INTEGERS = _values("0|1|-1|2|3|-3|7|31|64|100")
_AMOUNTS = _values("0|1|-1|0.5|-2.5|1.05|3|7|0.01|9999.99|10000|15000|99999999.99")
_MOMENTS = _values("2024-02-29 12:30:45.5|1969-12-31 23:59:59.999999|2024-03-31 02:30|2024-10-27 02:30|2000-01-01")
_LAST_MOMENTS = _values("0001-01-02|9999-12-30 23:59:59.999999|infinity|-infinity")
# By the name of a type: its values as texts. Each type also gets NULL.
EDGES = {
    "boolean": _values("true|false"),
    "smallint": [*_SMALL_INTEGERS, "32767", "-32768"],
    "integer": [*_SMALL_INTEGERS, "2147483647", "-2147483648"],
    "bigint": [*_SMALL_INTEGERS, "9223372036854775807", "-9223372036854775808", "9007199254740993"],
    "real": _values("0|-0|1|-1.5|2.5|0.1|3.4e38|1e-45|Infinity|-Infinity|NaN"),
    "double precision": _values("0|-0|1|-1|0.5|-1.5|2.5|0.1|1e19|1.7e308|5e-324|Infinity|-Infinity|NaN"),
    "numeric": [*_AMOUNTS, *_values("0.000000000123456789|1e-30|1e20|1e40|NaN|Infinity|-Infinity")],
    "numeric(10,2)": [*_AMOUNTS, "NaN"],
    "numeric(38,18)": [*_AMOUNTS, "0.000000000123456789", "99999999999999999999.999999999999999999"],
    "text": [*_values("| |a|A|ab |a,b|%|_|\\|'|1|-1.5|year|day|UTC|hex|é|ßİǆ|👨‍👩|{}|2024-02-29"), "a\nb"],
    "character(4)": _values("|a|ab|a b|A|é"),
    "character varying(4)": _values("|a|a |A|é"),
    "bytea": _values("|a|ab|\\x00|\\xff00"),
    "date": _values("2024-02-29|1969-12-31|2000-01-01|2021-01-03|0001-01-01|9999-12-31|infinity|-infinity"),
    "time without time zone": _values("00:00|12:30:45.5|23:59:59.999999"),
    "time with time zone": _values("00:00+00|12:30+02|10:30+00|23:59:59-11"),
    "timestamp without time zone": [*_MOMENTS, *_LAST_MOMENTS],
    "timestamp with time zone": [*_MOMENTS, *_LAST_MOMENTS],
    "interval": _values(
        "0|1 day|24 hours|1 mon|30 days|-1 mon 1 day -00:00:01.5|1 microsecond|100000 years|3000000 hours"
    ),
    "uuid": _values("00000000-0000-0000-0000-000000000000|ffffffff-ffff-ffff-ffff-ffffffffffff"),
    "jsonb": _values('null|true|1|1.0|"a"|""|[]|{}|[1, "a", null]|{"a": {"b": [1]}}|1e40'),
    "json": _values('null|true| 1|1.0|"a"|""|[ ]|{}|[1,"a", null]|{"b":1, "a": {"b": [1]}, "b":2}|1e40'),
    "inet": _values("192.0.2.9|192.0.2.10|192.0.2.0/24|0.0.0.0/0|::1|2001:db8::/32"),
    "cidr": _values("192.0.2.0/24|192.0.2.9/32|0.0.0.0/0|2001:db8::/32"),
    "macaddr": _values("00:00:00:00:00:00|08:00:2b:01:02:03"),
    "macaddr8": _values("00:00:00:00:00:00:00:00|08:00:2b:01:02:03:04:05|08:00:2b:ff:fe:01:02:03"),
    "bit(4)": _values("0000|0101|1111"),
    "bit varying": _values("|0|1|0101"),
    "money": _values("0|1|-1|0.01|-2.50|92233720368547758.07|-92233720368547758.08"),
    "citext": _values("|a|A|ab|aB |%|é|É|ß"),
    "hstore": _values('|a=>1|a=>NULL|a=>1, b=>2|""=>""|é=>"a b"'),
    "ltree": _values("|a|a.b|a.b.c|a_b|A.b"),
    "lquery": _values("a|*|a.*{1,2}|!a.b|a@.b*"),
    "urgency": _values("low|normal|high"),
    "pair": _values("(1.0,low)|(1.00,low)|(1,high)|(10,normal)|(9,)|(,)"),
}
_ELEMENTS = list(EDGES)
for _name in _ELEMENTS:
    _quoted = ['"' + value.replace("\\", "\\\\").replace('"', '\\"') + '"' for value in EDGES[_name]]
    _lists = [[], ["NULL"], _quoted[:1], [*_quoted[2::-1], "NULL", _quoted[0]], _quoted[-2:]]
    if _name != "jsonb":  # an array cannot hold JSON's null
        EDGES[f"{_name}[]"] = ["{" + ",".join(items) + "}" for items in _lists]
EDGES["jsonb[]"] = ["{}", "{NULL}", '{1,1.0,"[]"}']
# The range types by their prefix: the type of the bounds, and three of these in order.
_RANGES = {
    "int4": ("integer", "-2147483648|1|2147483646"),
    "int8": ("bigint", "-1|0|9007199254740993"),
    "num": ("numeric", "-Infinity|1.50|NaN"),
    "date": ("date", "-infinity|2024-02-29|9999-12-30"),
    "ts": ("timestamp without time zone", "0001-01-02|2024-02-29 12:30:45.5|infinity"),
    "tstz": ("timestamp with time zone", "-infinity|2024-03-31 02:30|2024-10-27 02:30"),
}
for _prefix, (_, _bounds) in _RANGES.items():
    _ranges = _values("empty|(,)|[{0},{1})|[{1},{2}]|({1},)|[{1},{1}]".format(*_values(_bounds)))
    EDGES[f"{_prefix}range"] = _ranges
    EDGES[f"{_prefix}multirange"] = ["{}", "{(,)}", f"{{{_ranges[3]}}}", f"{{{_ranges[2]},{_ranges[4]}}}"]
EDGES["point"] = ["(0,0)", "(-0,1)", "(180,-90)", "(1e308,-1e308)", "(NaN,Infinity)"]
EDGES["cube"] = ["(0)", "(1,2)", "(0,0),(2,3)", "(1e308,-1e308,0)", "(NaN,Infinity)"]
EDGES["pg_lsn"] = ["0/0", "0/1", "16/B374D848", "7FFFFFFF/FFFFFFFF"]
EDGES["ltxtquery"] = ["a", "a & !b", "a@ | b*"]
EDGES["regdictionary"] = ["unaccent", "english_stem"]
EDGES["regconfig"] = ["simple", "english"]
EDGES["vector"] = ["[0]", "[0,-0]", "[1,-2.5]", "[3e38,1e-45]"]
EDGES["halfvec"] = ["[0]", "[0,-0]", "[1,-2.5]", "[65504,6e-8]"]
EDGES["tsvector"] = ["", "a b", "a:1A,3 abc:2,16383"]
EDGES["tsquery"] = ["", "a", "!a:* <-> abc | b:A"]
EDGES["text[][]"] = ["{}", "{{a,b},{c,NULL}}"]

# What a declared type stands for, besides itself.
_VARIANTS = {
    "numeric": ("numeric", "numeric(10,2)", "numeric(38,18)"),
    "text": ("text", "character(4)", "character varying(4)"),
    "bit": ("bit(4)",),
    "any": ("jsonb",),  # of a field of a collection, which no column can declare
}
# The size of their results is an argument, so they get no large numbers. The same holds for functions that yield rows.
_GROWING = frozenset({"repeat", "lpad", "rpad", "array_fill", "factorial", "with element", "with slice"})
_OF_SETTINGS = "pg_show_all_settings"  # one of its rows names the executor
# Only the planner calls these. One gives a bound of an index, which is no value of SQL; the other must get names.
_OF_PLANS = frozenset({"bm25 score", "like end", "set fields"})


class Signature(NamedTuple):
    """A function with the names of its arguments' types."""

    name: str
    kind: FunctionKind
    types: tuple[str, ...]

    def __str__(self) -> str:
        return f"{self.name}({', '.join(self.types)})"

    def values(self, position: int) -> list[str | None]:
        """The values for an argument."""
        values = EDGES[self.types[position]]
        if self.name in _GROWING or self.kind is FunctionKind.TABLE:
            values = [value for value in values if len(value) <= 3 or not _is_counted(self.types[position])]
        if self.kind is FunctionKind.TABLE:  # a series would have billions of moments
            values = [value for value in values if value not in (*_LAST_MOMENTS, "1 microsecond")]
        return [*values, None]


def _is_counted(type_name: str) -> bool:
    return type_name.startswith(("smallint", "integer", "bigint", "numeric"))


def signatures() -> dict[str, list[Signature]]:
    """By name: all functions whose value follows from their arguments, with each choice of types that they take.
    KeyError: a function takes a type for which EDGES has no values."""
    found: dict[str, list[Signature]] = {}
    for overload in registry.all_overloads():
        if overload.volatility is not Volatility.VOLATILE and overload.name not in (*_OF_PLANS, _OF_SETTINGS):
            for types in _argument_types(overload):
                if {"cstring[]", "any[]"}.isdisjoint(types):  # which no column of a table can hold
                    found.setdefault(overload.name, []).append(Signature(overload.name, overload.kind, types))
    return {name: list(dict.fromkeys(choices)) for name, choices in found.items()}


def _argument_types(overload: Overload) -> Iterator[tuple[str, ...]]:
    most = len(overload.arguments)
    for count in range(most - overload.optional, most + 1 + overload.is_variadic):
        patterns = [overload.pattern(index) for index in range(count)]
        if any(isinstance(pattern, Derived) for pattern in patterns):
            for prefix, (bound, _) in _RANGES.items():
                types = {"anyrange": f"{prefix}range", "anymultirange": f"{prefix}multirange", "anyelement": bound}
                yield tuple(types.get(str(pattern), str(pattern)) for pattern in patterns)
            continue
        is_generic = any(isinstance(pattern, Like) for pattern in patterns)
        elements = _ELEMENTS if Like.ARRAY in patterns or Like.SINGLE in patterns else EDGES
        for element in elements if is_generic else ("",):
            names = [
                f"{element}[]" if pattern is Like.ARRAY else element if isinstance(pattern, Like) else str(pattern)
                for pattern in patterns
            ]
            choices = [(name,) if is_generic and name in EDGES else _VARIANTS.get(name, (name,)) for name in names]
            for variant in range(max(map(len, choices), default=1)):
                yield tuple(choice[variant % len(choice)] for choice in choices)
