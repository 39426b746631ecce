"""Random expressions of every kind of value, from a table of what people write.

    Expressions(choose).value("int", columns)     ->  "length(w.t || 'ab')"

A template names the kinds of its parts in braces: {int} any integer expression, {num} a numeric one, {=text} a plain
text literal; {number} is of any numeric type, and {any} of any kind, the same one wherever it stands in the template.
{same} is the first part again.
"""
from __future__ import annotations

import random
import re
from collections.abc import Mapping, Sequence

from tests.support.postgresql.sample_tables import TYPES, literal

WHOLE = ("small", "int", "big")
NUMBER = (*WHOLE, "num", "dec", "real", "float")
# Kinds whose values have an order that both databases share.
SORTED = (*NUMBER, "text", "vc", "bool", "date", "ts", "tz", "time", "span", "uuid", "bytes", "ints", "texts", "json",
          "clock", "bits")
_GROUPS = {
    "whole": WHOLE,
    "number": NUMBER,
    "any": SORTED,
    "exact": (*WHOLE, "num", "dec"),
    "moment": ("date", "ts", "tz"),
    "string": ("text", "text", "vc"),
}
_SAME = ("any", "number", "exact", "moment")                 # one kind for all of a template

TEMPLATES: dict[str, list[str]] = {
    "small": ["{small} + {small}", "abs({small})", "{int}::smallint", "- {small}"],
    "int": [
        "{int} + {int}", "{int} - {small}", "{int} * {small}", "{int} / nullif({int}, 0)", "{int} % nullif({int}, 0)",
        "- {int}", "abs({int})", "length({text})", "char_length({vc})", "octet_length({text})",
        "strpos({text}, {text})", "position({text} in {text})", "ascii({text})", "{text}::int", "{number}::int",
        "{bool}::int", "mod({int}, 7)", "cardinality({ints})", "array_length({ints}, 1)",
        "array_position({ints}, {int})", "({ints})[{=int}]", "jsonb_array_length({json})", "sign({int})::int",
        "{date} - {date}", "({json} ->> 'a')::int", "width_bucket({float}, 0, 10, 5)",
        "extract(year from {moment})::int", "{int} & {int}", "{int} | {int}", "{int} # {int}", "~ {int}",
        "{int} >> 2", "{int} << 1", "div({num}, 3)::int", "bit_length({text})", "gcd({int}, {int})",
        "array_upper({ints}, 1)", "array_ndims({ints})", "length({bytes})", "num_nulls({int}, {text})",
        "min_scale({num})", "(select max({int}))", "date_part('day', {span})::int", "length({char})",
        "array_lower({texts}, 1)",
        "regexp_count({text}, '[ab]')", "regexp_instr({text}, 'b')", "scale({num})",
        "num_nonnulls({any}, {int})", "extract(isodow from {moment})::int", "extract(doy from {date})::int",
        "length({bits})", "octet_length({bits})", "position(B'01' in {bits})", "extract(minute from {clock})::int",
        "array_length({texts}, 1)", "character_length({text})", "(select count(*) from few where few.k = {int})::int",
    ],
    "big": [
        "{big} + {int}", "{big} - {big}", "{big} / nullif({whole}, 0)", "{big} % nullif({whole}, 0)", "abs({big})",
        "{number}::bigint", "{int}::bigint * {int}", "factorial(5)::bigint", "{text}::bigint", "lcm({big}, {int})",
        "bit_count({bytes})", "bit_count({bits})", "extract(epoch from {date})::bigint",
    ],
    "num": [
        "{num} + {exact}", "{num} - {exact}", "{num} * {exact}", "{num} / nullif({exact}, 0)",
        "{num} % nullif({exact}, 0)", "round({num})", "round({num}, 2)", "round({num}, {=small})", "trunc({num}, 1)",
        "trunc({num})", "ceil({num})", "floor({num})", "abs({num})", "- {num}", "{number}::numeric",
        "{float}::numeric(20,3)", "{text}::numeric", "power({dec}, 2)", "mod({num}, {=dec})", "sqrt(abs({dec}))",
        "extract(epoch from {ts})", "extract(second from {ts})", "extract(day from {moment})",
        "extract(dow from {moment})", "extract(week from {moment})", "extract(quarter from {moment})", "sign({num})",
        "extract(epoch from {span})", "({json} -> 'n')::numeric", "to_number('12,345.6', '99G999D9')",
        "div({num}, {=num})", "ln(abs({dec}) + 1)", "trim_scale({num})", "{whole} * 1.5",
        "{whole} / 3.0", "extract(hour from {time})", "extract(month from {span})", "log(abs({dec}) + 1)",
        "date_trunc('day', {ts})::date - {date} + 0.5",
        "extract(epoch from {clock})", "pow({dec}, 2)",
        "round({dec} / 3, 4)", "extract(millisecond from {time})", "(select avg(x) from unnest({ints}) x)",
    ],
    "dec": ["{dec}::numeric(10,2)", "round({dec}, 2)::numeric(10,2)", "{exact}::numeric(10,2)"],
    "real": ["- {real}", "{number}::real", "abs({real})", "{real} + 1::real"],
    "float": [
        "{float} + {number}", "{float} - {number}", "{float} * 2", "{float} / nullif({float}, 0)", "- {float}",
        "abs({float})", "{number}::double precision", "{text}::float8", "sqrt(abs({float}))", "round({float})",
        "trunc({float})", "ceil({float})", "floor({float})", "sign({float})", "power({float}, 2)",
        "date_part('epoch', {moment})", "date_part('year', {moment})", "{real} + {float}", "cbrt({float})",
        "degrees({float})", "sin({=int})", "atan2({=int}, 2)", "radians({float})", "{whole}::float / 3",
        "exp({=int} / 1000000000.0::float8)",
        "cos({=int})", "tan({=small})", "atan({float})", "sinh({=dec} / 1e8)",
        "log10(abs({float}) + 1)", "asin(sin({=int}))", "date_part('second', {time})", "cosd(60)",
    ],
    "text": [
        "{string} || {string}", "{text} || {number}", "{number} || {text}", "upper({string})", "lower({string})",
        "initcap({text})", "substring({text}, 2)", "substring({text} from 1 for 2)", "substr({text}, {=small}, 3)",
        "left({text}, {=small})", "right({text}, 2)", "trim({text})", "ltrim({text}, 'a ')", "rtrim({text})",
        "btrim({text}, {=text})", "replace({text}, 'a', 'xy')", "reverse({text})", "repeat({text}, 2)",
        "lpad({text}, 5)", "rpad({text}, 5, 'xy')", "split_part({text}, ',', 2)", "md5({text})",
        "concat({any}, {text})", "concat({int}, {num}, {bool})", "concat_ws('-', {text}, {int}, {date})",
        "{any}::text", "{char}::text", "to_char({ts}, 'YYYY-MM-DD HH24:MI:SS')",
        "to_char({date}, 'Day, DD Mon YYYY')", "to_char({dec}, '999,999,990.99')", "to_char({int}, 'FM999999999990')",
        "to_char({tz}, 'HH12:MI:SS.MS AM')", "{json} ->> 'a'", "{json} ->> 0", "{json} #>> '{{a,b}}'",
        "quote_literal({text})", "quote_ident({text})", "translate({text}, 'abc', 'xy')",
        "regexp_replace({text}, '[a-c]+', '<\\&>', 'g')", "regexp_replace({text}, '(.)(.)', '\\2\\1')",
        "array_to_string({ints}, ',')", "array_to_string({texts}, ';', '?')", "({texts})[1]",
        "chr({=small} % 50 + 60)", "encode({bytes}, 'hex')", "jsonb_typeof({json})",
        "format('%s-%I-%L', {int}, {text}, {text})", "overlay({text} placing 'ZZ' from 2 for 1)",
        "starts_with({text}, 'a')::text", "to_hex({=int})", "pg_typeof({any})::text",
        "substring({text} from '[a-z]+')", "coalesce({text}, 'none')", "nullif({text}, '')", "quote_nullable({text})",
        "string_to_array({text}, ',')::text", "convert_from({bytes}, 'LATIN1')",
        "(regexp_match({text}, '([a-z])([a-z])'))[2]", "encode({bytes}, 'base64')", '{text} collate "C"',
        "to_char({span}, 'HH24:MI:SS')", "to_char({float}, '9.99EEEE')", "to_char({num}, 'S999.9')",
        "lpad({int}::text, 4, '0')",
        "to_char({ts}, 'FMMonth FMDDth, YYYY \"Q\"Q IW')", "to_char({date}, 'DDD J WW D Dy')", "array_dims({ints})",
        "to_char({dec}, 'FM999,990.099')", "trim(both 'a' from {text})", "normalize({text})", "{bits}::text",
        "jsonb_pretty({json})", "jsonb_extract_path_text({json}, 'b', '0')", "regexp_replace({text}, 'a', 'b', 1, 1)",
        "to_char({dec}, 'SG9999990D9')", "to_char({int}, '999PR')", "{clock}::text", "json_typeof({json}::json)",
        "regexp_substr({text}, '(a)(b)?', 1, 1, 'i', 1)", "to_char({span}, 'DD HH24:MI')", "unistr('\\0061')",
        "string_to_array({text}, ' ')::text", "left({text}, -1)", "right({text}, -2)", "substr({vc}, 2)",
        "(select string_agg(x, '+' order by x) from unnest({texts}) x)",
        "{char} || 'x'", "regexp_substr({text}, '[a-z]+')",
    ],
    "vc": ["{text}::varchar(8)", "{int}::varchar(3)", "{vc}::varchar"],
    "char": ["{text}::char(4)"],
    "bool": [
        "{any} = {any}", "{any} <> {any}", "{any} < {any}", "{any} >= {any}", "{number} = {number}",
        "{whole} < {num}", "{real} > {float}", "not {bool}", "{bool} and {bool}", "{bool} or {bool}", "{any} is null",
        "{any} is not null", "{bool} is true", "{bool} is not false", "{bool} is unknown",
        "{any} is distinct from {any}", "{any} is not distinct from {any}", "{any} between {any} and {any}",
        "{int} not between {int} and {int}", "{int} between symmetric {int} and {int}", "{any} in ({any}, {any})",
        "{any} not in ({any}, {any})", "{text} like 'a%'", "{text} not like '%b'", "{text} ilike '%A%'",
        "{text} like {text}", "{text} like 'a\\%b'", "{text} ~ '^[a-z]+$'", "{text} ~* 'A'", "{text} !~ 'b'",
        "{text} similar to '(a|b)%'", "{int} = any ({ints})", "{int} <> all ({ints})", "{text} = any ({texts})",
        "{ints} @> {ints}", "{ints} && {ints}", "{ints} <@ {ints}", "{json} @> {json}", "{json} ? 'a'",
        "{json} ?| array['a', 'n']", "{text}::bool", "{int}::bool", "({int}, {text}) = ({int}, {text})",
        "({int}, {text}) < ({int}, {text})", "starts_with({text}, {text})", "{date} < {ts}", "{ts} >= {date}",
        "{int} > any (array[1, 2])", "{date} between '2000-01-01' and '2024-12-31'",
        "({ts}, {ts}) overlaps ({ts}, {ts})", "({int}, {text}) is null", "{json} is null", "{bool} = {bool}",
        "isfinite({date})", "{texts} = {texts}", "{char} = {text}", "{char} = 'a'", "{vc} = {text}", "{date} = {ts}",
        "{text} > {vc}", "{text} ^@ 'a'", "{json} @? '$.a'", "not ({int} in (1, null))", "{dec} = {float}",
        "regexp_like({text}, 'A', 'i')", "jsonb_path_exists({json}, '$.b[*] ? (@ > 1)')", "{texts} @> {texts}",
        "{json} ?& array['a', 'b']", "{text} like any (array['a%', '%b'])", "{text} not like all (array['a%', '%b'])",
        "{text} is normalized", "{int} = any (select k from few)", "{texts} && {texts}", "({bool} or null) is null",
        "{any} is distinct from null", "{text} in ('a', 'b', null)", "({int}, {int}) in ((1, 2), (3, 1))",
        "{json} @> '{{\"a\": 1}}'", "{json} = {json}", "{text} !~* '^a'", "{clock} < {clock}", "{bits} < {bits}",
    ],
    "date": [
        "{date} + {=small}", "{date} - 7", "{ts}::date", "{tz}::date", "'2024-01-31'::date", "date '2020-02-28' + 2",
        "make_date(2024, 2, 28)", "to_date('15 03 2021', 'DD MM YYYY')", "date_trunc('month', {ts})::date",
        "greatest({date}, {date})",
        "({date} + interval '1 month')::date", "date_trunc('quarter', {date})::date",
        "coalesce({date}, current_date)", "to_date({ts}::text, 'YYYY-MM-DD')",
    ],
    "ts": [
        "{ts} + {span}", "{ts} - {span}", "{date} + {span}", "date_trunc('month', {ts})", "date_trunc('hour', {ts})",
        "date_trunc('week', {ts})", "{date}::timestamp", "{date} + {time}", "{tz} at time zone 'Europe/Berlin'",
        "make_timestamp(2024, 2, 28, 1, 2, 3.5)", "{ts} + interval '1 month'",
        "date_trunc('year', {date}::timestamp)", "date_bin('15 minutes', {ts}, timestamp '2001-01-01')",
        "{tz}::timestamp", "date_trunc('quarter', {ts})", "{ts} + 2 * interval '1 day'", "{ts}::timestamp(0)",
        "timezone('UTC', {tz})", "date_trunc('decade', {ts})", "{ts} - make_interval(hours => 3)",
        "to_timestamp({ts}::text, 'YYYY-MM-DD HH24:MI:SS')::timestamp",
    ],
    "tz": [
        "{ts}::timestamptz", "{tz} + interval '1 day'", "{ts} at time zone 'America/New_York'",
        "date_trunc('day', {tz})", "{date}::timestamptz", "to_timestamp({=int})",
        "date_trunc('week', {tz}, 'Europe/Berlin')", "make_timestamptz(2024, 2, 3, 4, 5, 6)", "{date} + {clock}",
        "timezone('Asia/Tokyo', {ts})", "{tz} - {span}",
    ],
    "time": ["{ts}::time", "{time} + interval '1 hour'", "{time} - interval '90 min'", "make_time(8, 15, 23.5)"],
    "span": [
        "{ts} - {ts}", "{span} + {span}", "{span} - {span}", "{span} * 2", "{span} / 2", "- {span}",
        "age({ts}, {ts})", "{time} - {time}", "justify_days({span})", "justify_hours({span})",
        "make_interval(days => 10)", "{span} * 1.5", "{tz} - {tz}", "justify_interval({span})",
        "interval '1 day' * {=small}", "{time}::interval",
    ],
    "json": [
        "{json} -> 'a'", "{json} -> 0", "{json} #> '{{b,2}}'", "{json} || {json}", "{json} - 'a'", "to_jsonb({any})",
        "jsonb_build_object('k', {any})", "jsonb_build_array({int}, {text}, {num})",
        "jsonb_set({json}, '{{a}}', '5')", "jsonb_strip_nulls({json})", "{json} -> -1",
        "jsonb_build_object('x', {float}, 'y', {date})", "to_jsonb({ints})", "'{{\"x\": 1.50}}'::jsonb",
        "{json} #- '{{b,0}}'", "jsonb_path_query_first({json}, '$.b[0]')",
        "jsonb_path_query_array({json}, '$.*')", "{json} - 0",
        "jsonb_extract_path({json}, 'b', '2')", "json_build_object('a', {any}, 'b', {json})::jsonb", "{json} - -1",
        "jsonb_insert({json}, '{{b,0}}', '7')", "to_json({any})::jsonb", "row_to_json(row({int}, {text}))::jsonb",
        "jsonb_object(array['a', 'b'], array[{int}::text, {text}])", "jsonb_path_query_array({json}, '$.b[*].c')",
        "(select jsonb_agg(x) from unnest({ints}) x)", "array_to_json({texts})::jsonb", "{json} - array['a', 't']",
    ],
    "ints": [
        "array[{int}, {int}]", "{ints} || {int}", "{int} || {ints}", "array_append({ints}, {int})",
        "array_cat({ints}, {ints})", "array_remove({ints}, {int})", "array_replace({ints}, 1, 9)",
        "array_prepend({int}, {ints})", "({ints})[1:2]", "{ints} || {ints}",
        "array(select {int} from generate_series(1, 2))", "array_positions({ints}, 1)", "({ints})[2:]",
        "trim_array({ints}, 0)",
        "(select array_agg(x order by x desc) from unnest({ints}) x)",
        "array_fill({int}, array[2])", "({ints})[2:3]", "array(select distinct unnest({ints}) order by 1)",
    ],
    "texts": [
        "array[{text}, {text}]", "string_to_array({text}, ',')", "{texts} || {texts}",
        "array_append({texts}, {text})", "regexp_split_to_array({text}, ' ')", "string_to_array({text}, null)",
        "{ints}::text[]", "regexp_match({text}, '(.)(b)')", "({texts})[1:1]", "string_to_array({text}, ',', '')",
    ],
    "uuid": ["{uuid}::text::uuid"],
    "clock": ["{time}::timetz", "{clock} + {span}", "{clock} at time zone 'UTC'", "{tz}::timetz"],
    "bits": [
        "{bits} || {bits}", "~ {bits}", "{bits} << 1", "substring({bits} from 2)", "{int}::bit(4)", "{bits}::bit(3)",
    ],
    "bytes": [
        "{bytes} || {bytes}", "decode('ff00', 'hex')", "convert_to({text}, 'UTF8')",
        "substring({bytes} from 1 for 1)", "sha256({bytes})", "{text}::bytea",
    ],
}
_PART = re.compile(r"\{\{|\}\}|\{(=?)(\w+)\}")


class Expressions:
    """`columns`: kinds of values with the columns of a query that have it."""

    def __init__(self, choose: random.Random) -> None:
        self.choose = choose

    def literal(self, kind: str) -> str:
        if self.choose.random() < 0.07:
            return f"null::{TYPES[kind][0]}"
        text = self.choose.choice(TYPES[kind][1])
        if kind in ("int", "num", "dec") and text != "NaN" and self.choose.random() < 0.6:
            return text if text[0] != "-" else f"({text})"
        return literal(kind, text)

    def value(self, kind: str, columns: Mapping[str, Sequence[str]], depth: int = 2) -> str:
        chance = self.choose.random()
        if columns.get(kind) and chance < (0.45 if depth else 0.8):
            return self.choose.choice(columns[kind])
        if depth <= 0 or chance > 0.9 or not TEMPLATES[kind]:
            return self.literal(kind)
        if chance > 0.82:
            return self.conditional(kind, columns, depth - 1)
        return self.filled(self.choose.choice(TEMPLATES[kind]), columns, depth - 1)

    def filled(self, template: str, columns: Mapping[str, Sequence[str]], depth: int) -> str:
        same = {group: self.choose.choice(_GROUPS[group]) for group in _SAME}
        first = ""

        def part(match: re.Match[str]) -> str:
            nonlocal first
            kind = match[2]
            if kind is None:
                return match[0][0]                           # {{ is a brace
            if kind == "same":
                return first
            if kind in _GROUPS:
                kind = same[kind] if kind in same else self.choose.choice(_GROUPS[kind])
            value = self.literal(kind) if match[1] else self.value(kind, columns, depth)
            first = first or value
            return value

        return f"({_PART.sub(part, template)})"

    def conditional(self, kind: str, columns: Mapping[str, Sequence[str]], depth: int) -> str:
        one, other = self.value(kind, columns, depth), self.value(kind, columns, depth)
        choice = self.choose.randrange(6)
        if choice == 0:
            return f"coalesce({one}, {other})"
        if choice == 1:
            return f"nullif({one}, {other})" if kind in SORTED else one
        if choice == 2 and kind in SORTED and kind != "json":
            return f"{self.choose.choice(['greatest', 'least'])}({one}, {other})"
        if choice == 3:
            subject, first, second = (self.value("int", columns, 0) for _ in range(3))
            return f"(case {subject} when {first} then {one} when {second} then {other} end)"
        return f"(case when {self.value('bool', columns, depth)} then {one} else {other} end)"
