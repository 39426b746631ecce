"""Random queries and changes on the tables of sample_tables.py.

Queries(random.Random(5)).query()     ->  Query: its text, and how far the order of its rows is determined
"""

from __future__ import annotations

import random
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from tests.support.postgresql.random_expressions import NUMBER, SORTED, TEMPLATES, Expressions
from tests.support.postgresql.sample_tables import TABLES

_WITHOUT_LEAST = ("bool", "uuid", "bytes", "json", "ints", "texts")  # min() and max() do not take them all
Columns = Mapping[str, Sequence[str]]  # kinds of values -> columns that have it
_KINDS = [kind for kind in TEMPLATES for _ in range(3 if kind in ("int", "num", "text") else 1)]
_AGGREGATES = [
    ("big", "count(*)"),
    ("big", "count({any})"),
    ("big", "count(distinct {any})"),
    ("big", "sum({int})"),
    ("num", "sum({big})"),
    ("num", "sum({num})"),
    ("num", "avg({exact})"),
    ("float", "avg({float})"),
    ("num", "sum(distinct {dec})"),
    ("any", "min({any})"),
    ("any", "max({any})"),
    ("bool", "bool_and({bool})"),
    ("bool", "bool_or({bool})"),
    ("bool", "every({bool})"),
    ("text", "string_agg({text}, ',' order by {same})"),
    ("ints", "array_agg({int} order by {same} desc)"),
    ("texts", "array_agg(distinct {text})"),
    ("json", "jsonb_agg({int} order by {same})"),
    ("num", "stddev({int})"),
    ("num", "variance({dec})"),
    ("num", "var_pop({int})"),
    ("float", "corr({int}, {small})"),
    ("int", "mode() within group (order by {int})"),
    ("int", "percentile_disc(0.5) within group (order by {int})"),
    ("float", "percentile_cont(0.25) within group (order by {int})"),
    ("int", "bit_and({int})"),
    ("int", "bit_or({int})"),
    ("json", "jsonb_object_agg({int}::text, {same})"),
    ("num", "stddev_pop({dec})"),
    ("float", "regr_slope({int}, {small})"),
    ("real", "sum({real})"),
    ("float", "sum({float})"),
    ("span", "sum({span})"),
    ("span", "avg({span})"),
]
_WINDOWS = [
    ("big", "row_number()"),
    ("big", "rank()"),
    ("big", "dense_rank()"),
    ("float", "percent_rank()"),
    ("float", "cume_dist()"),
    ("int", "ntile(3)"),
    ("any", "lag({any})"),
    ("any", "lead({any}, 2)"),
    ("any", "first_value({any})"),
    ("any", "last_value({any})"),
    ("any", "nth_value({any}, 2)"),
    ("big", "count(*)"),
    ("big", "sum({int})"),
    ("num", "avg({int})"),
    ("any", "max({any})"),
    ("text", "string_agg({text}, '')"),
    ("int", "lag({int}, 1, 0)"),
    ("num", "sum({num})"),
    ("ints", "array_agg({int})"),
    ("big", "count({any}) filter (where {bool})"),
]
_FRAMES = [
    "",
    "",
    "",
    " rows between 1 preceding and current row",
    " rows between unbounded preceding and unbounded following",
    " rows between current row and 2 following",
    " groups between 1 preceding and 1 following",
    " range unbounded preceding",
    " rows between 1 preceding and 1 following exclude current row",
    " range between current row and unbounded following",
    " rows between 2 preceding and 1 preceding",
]
_FROM_FUNCTIONS = [
    ("int", "generate_series(1, 4)"),
    ("int", "unnest(array[3, null, 1])"),
    ("text", "regexp_split_to_table('a b c', ' ')"),
    ("text", "jsonb_array_elements_text('[1, \"x\", null]')"),
    ("json", "jsonb_array_elements('[1, {\"a\": 2}]')"),
    ("ts", "generate_series(timestamp '2024-01-30', timestamp '2024-04-01', interval '1 month')"),
    ("text", "string_to_table('x,y', ',')"),
    ("text", 'jsonb_object_keys(\'{"a": 1, "b": 2}\')'),
]


@dataclass(frozen=True)
class Query:
    sql: str
    is_ordered: bool = False  # by all its columns


class Queries:
    def __init__(self, choose: random.Random) -> None:
        self.choose = choose
        self.expressions = Expressions(choose)
        self._aliases = 0

    def chance(self, part: float) -> bool:
        return self.choose.random() < part

    def alias(self) -> str:
        self._aliases += 1
        return f"a{self._aliases}"

    # ---------------------------------------------------------------- FROM

    def table(self) -> tuple[str, dict[str, list[str]]]:
        """A part of FROM with its columns."""
        alias, choice = self.alias(), self.choose.random()
        if choice < 0.08:
            kind, call = self.choose.choice(_FROM_FUNCTIONS)
            return f"{call} as {alias}(e)", {kind: [f"{alias}.e"]}
        if choice < 0.2:
            sql, kinds = self.select(1, names=("p", "q"))
            return f"({sql}) as {alias}", _by_kind(zip(kinds, (f"{alias}.p", f"{alias}.q"), strict=True))
        if choice < 0.25:
            kinds = [self.choose.choice(("int", "text", "num")) for _ in range(2)]
            rows = ", ".join(f"({', '.join(self.expressions.literal(kind) for kind in kinds)})" for _ in range(3))
            return f"(values {rows}) as {alias}(p, q)", _by_kind(zip(kinds, (f"{alias}.p", f"{alias}.q"), strict=True))
        name = self.choose.choice(["wide", "wide", "other", "few"])
        return f"{name} as {alias}", _columns(name, alias)

    def source(self) -> tuple[str, dict[str, list[str]]]:
        if self.chance(0.06):
            return self.merged()
        text, columns = self.table()
        for _ in range(self.choose.choice([0, 0, 0, 1, 1, 2])):
            word = self.choose.choice(["join", "left join", "right join", "full join", "cross join", "join lateral"])
            if word == "join lateral":
                alias = self.alias()
                kind = self.choose.choice(["int", "text", "num"])
                value = self.expressions.value(kind, columns)
                text = f"{text} {self.choose.choice(['cross', 'left'])} join lateral (select {value} as p) as {alias}"
                text += " on true" if " left join lateral" in text[-len(value) - 60 :] else ""
                columns = _union(columns, {kind: [f"{alias}.p"]})
                continue
            other, more = self.table()
            if word == "cross join":
                text, columns = f"{text} cross join {other}", _union(columns, more)
                continue
            shared = [kind for kind in columns if kind in more and kind in SORTED]
            if not shared:
                condition = "true" if word != "full join" else "1 = 1"
            else:
                kind = self.choose.choice(["int"] if "int" in shared and self.chance(0.6) else shared)
                condition = f"{self.choose.choice(columns[kind])} = {self.choose.choice(more[kind])}"
                if self.chance(0.25) and word != "full join":
                    other_condition = self.expressions.value("bool", _union(columns, more), 1)
                    condition += f" {self.choose.choice(['and', 'or'])} {other_condition}"
            text, columns = f"{text} {word} {other} on {condition}", _union(columns, more)
        return text, columns

    def merged(self) -> tuple[str, dict[str, list[str]]]:
        """USING and NATURAL: names without a table."""
        word = self.choose.choice(["join", "left join", "right join", "full join"])
        if self.chance(0.5):
            shared = self.choose.choice(["k", "k, t"])
            return f"other {word} few using ({shared})", {"int": ["k", "i", "id"], "num": ["n"], "ts": ["at"]}
        return f"other natural {word} few", {
            "int": ["k", "i", "id"],
            "text": ["t"],
            "num": ["n"],
            "ts": ["at"],
            "dec": ["dd"],
        }

    # ---------------------------------------------------------------- SELECT

    def kinds(self, count: int) -> list[str]:
        return [self.choose.choice(_KINDS) for _ in range(count)]

    def subquery(self, columns: Columns) -> str:
        """A condition with a subquery that may look at the rows outside."""
        alias = self.alias()
        name = self.choose.choice(["other", "few"])
        inner = _columns(name, alias)
        kind = self.choose.choice(["int", "text"])
        value, found = self.expressions.value(kind, columns, 1), self.expressions.value(kind, inner, 1)
        where = f" where {self.expressions.value('bool', _union(columns, inner), 1)}" if self.chance(0.6) else ""
        start, selected = self.choose.choice(
            [
                (f"{value} in", found),
                (f"{value} not in", found),
                ("exists", "1"),
                ("not exists", ""),
                (f"{value} = any", found),
                (f"{value} > all", found),
                (f"{value} <=", f"max({found})"),
            ]
        )
        return f"{start} (select {selected} from {name} as {alias}{where})"

    def where(self, columns: Columns) -> str:
        if self.chance(0.45):
            return ""
        return " where " + (self.subquery(columns) if self.chance(0.25) else self.expressions.value("bool", columns))

    def select(self, depth: int = 2, names: Sequence[str] = (), kinds: Sequence[str] = ()) -> tuple[str, list[str]]:
        """One SELECT without ORDER BY; its columns are of the kinds given, or of any."""
        source, columns = self.source() if depth > 1 else self.plain_source()
        wanted = list(kinds) or self.kinds(len(names) or self.choose.choice([1, 2, 2, 3]))
        choice = self.choose.random()
        if not kinds and choice < 0.25:
            return self.grouped(source, columns, names)
        if not kinds and choice < 0.38:
            return self.windowed(source, columns, names)
        values = [self.expressions.value(kind, columns, depth) for kind in wanted]
        word = "distinct " if self.chance(0.12) and all(kind in SORTED for kind in wanted) else ""
        return f"select {word}{_named(values, names)} from {source}{self.where(columns)}", wanted

    def plain_source(self) -> tuple[str, dict[str, list[str]]]:
        alias, name = self.alias(), self.choose.choice(list(TABLES))
        return f"{name} as {alias}", _columns(name, alias)

    def call(self, choices: Sequence[tuple[str, str]], columns: Columns) -> tuple[str, str]:
        kind, template = self.choose.choice(choices)
        if kind == "any":
            kind = self.choose.choice([kind for kind in SORTED if kind not in _WITHOUT_LEAST])
            template = template.replace("{any}", f"{{{kind}}}")
        return kind, self.expressions.filled(template, columns, 1)[1:-1]

    def grouped(self, source: str, columns: Columns, names: Sequence[str]) -> tuple[str, list[str]]:
        there = [kind for kind in columns if kind in SORTED]
        keys = []
        for _ in range(self.choose.choice([0, 1, 1, 2]) if there else 0):
            kind = self.choose.choice(there)
            value = self.expressions.value(kind, columns, 1) if self.chance(0.3) else ""
            # a constant is a key of its own kind
            keys.append((kind, value if re.search(r"\ba\d+\.", value) else self.choose.choice(columns[kind])))
        keys = [key for place, key in enumerate(keys) if key[1] not in [other for _, other in keys[:place]]]
        made = keys[: max(len(names) - 1, 0) if names else None]
        while len(made) < (len(names) or len(keys) + self.choose.choice([1, 2])):
            kind, call = self.call(_AGGREGATES, columns)
            if self.chance(0.15):
                call += f" filter (where {self.expressions.value('bool', columns, 1)})"
            made.append((kind, call))
        group = ""
        if keys:
            listed = ", ".join(f"({key})" for _, key in keys)
            form = self.choose.choice(["{}"] * 5 + ["rollup ({})", "cube ({})", "grouping sets (({}), ())"])
            group = " group by " + form.format(listed)
            if form != "{}" and not names:
                made.append(("int", f"grouping({keys[0][1]})"))
        if self.chance(0.2):
            group += f" having {self.choose.choice(['count(*) > 1', 'max(1) = 1', 'not count(*) < 2'])}"
        text = f"select {_named([value for _, value in made], names)} from {source}{self.where(columns)}{group}"
        return text, [kind for kind, _ in made]

    def windowed(self, source: str, columns: Columns, names: Sequence[str]) -> tuple[str, list[str]]:
        """Every order is one of all columns, so that there is one answer."""
        there = [column for kind, found in columns.items() if kind in SORTED for column in found]
        self.choose.shuffle(there)
        order = ", ".join(f"{column}{self.choose.choice(['', '', ' desc', ' nulls first'])}" for column in there) or "1"
        kind = self.choose.choice([kind for kind in columns if kind in SORTED] or ["int"])
        partition = f"partition by {self.expressions.value(kind, columns, 1)} " if self.chance(0.5) else ""
        made = []
        for _ in range(len(names) or self.choose.choice([1, 2])):
            kind, call = self.call(_WINDOWS, columns)
            made.append((kind, f"{call} over ({partition}order by {order}{self.choose.choice(_FRAMES)})"))
        values = _named([value for _, value in made], names)
        return f"select {values} from {source}{self.where(columns)}", [kind for kind, _ in made]

    # ---------------------------------------------------------------- whole queries

    def query(self) -> Query:
        choice = self.choose.random()
        if choice < 0.12:
            sql, kinds = self.combined()
        elif choice < 0.17:
            return self.distinct_on()
        elif choice < 0.22:
            inner, _ = self.select(1, names=("p", "q"))
            materialized = self.choose.choice(["", "", "materialized ", "not materialized "])
            sql, kinds = (
                (f"with c(x, y) as {materialized}({inner}) select * from c one left join c two on one.x = two.x"),
                [""],
            )
            if self.chance(0.4):
                value = self.expressions.value("int", {"int": ["n"], "text": ["t"]})
                sql, kinds = (
                    (
                        "with recursive r(n, t) as (select 1, 'a' union all select n + 1, t || n::text from r "
                        f"where n < 5) select n, t, {value} from r"
                    ),
                    ["int", "text", "int"],
                )
        else:
            sql, kinds = self.select()
        if self.chance(0.5) and all(kind in SORTED for kind in kinds):
            keys = [
                f"{place}{self.choose.choice(['', '', ' desc', ' asc nulls first', ' desc nulls last'])}"
                for place in self.choose.sample(range(1, len(kinds) + 1), len(kinds))
            ]
            limit = self.choose.choice(["", "", " limit 3", " limit 4 offset 2", " offset 1", " fetch first row only"])
            return Query(f"{sql} order by {', '.join(keys)}{limit}", True)
        return Query(sql)

    def combined(self) -> tuple[str, list[str]]:
        kinds = self.kinds(self.choose.choice([1, 2]))
        kinds = [kind if kind in SORTED else "int" for kind in kinds]
        parts = [self.select(1, kinds=kinds)[0]]
        for _ in range(self.choose.choice([1, 1, 2])):
            word = self.choose.choice(["union", "union all", "intersect", "except", "except all", "intersect all"])
            mixed = [self.choose.choice(NUMBER) if kind in NUMBER and self.chance(0.3) else kind for kind in kinds]
            parts += [word, self.select(1, kinds=mixed)[0]]
        return " ".join(parts), kinds

    def distinct_on(self) -> Query:
        source, columns = self.plain_source()
        there = [(kind, column) for kind, found in columns.items() if kind in SORTED for column in found]
        on = self.choose.choice(there)
        rest = [column for _, column in there if column != on[1]]
        self.choose.shuffle(rest)
        keys = ", ".join([on[1], *(f"{column}{self.choose.choice(['', ' desc'])}" for column in rest)])
        return Query(
            f"select distinct on ({on[1]}) {on[1]}, {rest[0]}, {rest[-1]} from {source}{self.where(columns)} "
            f"order by {keys}",
            True,
        )

    # ---------------------------------------------------------------- changes

    def change(self) -> Query:
        name = self.choose.choice(list(TABLES))
        kinds = TABLES[name][1]
        key = next(iter(kinds))
        columns = _columns(name, name)
        named = self.choose.sample(list(kinds)[1:], min(3, len(kinds) - 1))
        told = self.expressions.value("text", columns)
        returning = self.choose.choice([" returning *", f" returning {key}, {told} as told"])
        choice = self.choose.randrange(6)
        if choice == 0:
            sets = ", ".join(f"{column} = {self.expressions.value(kinds[column], columns)}" for column in named)
            return Query(f"update {name} set {sets}{self.where(columns)}{returning}")
        if choice == 1:
            return Query(f"delete from {name}{self.where(columns)}{returning}")
        if choice == 2:
            inner = self.alias()
            given = _union(columns, _columns("few", inner))
            sets = f"{named[0]} = {self.expressions.value(kinds[named[0]], given)}"
            return Query(f"update {name} set {sets} from few as {inner} where {inner}.k = {name}.{key}{returning}")
        if choice == 3:
            return Query(f"with done as ({self.insert(name, named, kinds, key)}) select * from done")
        return Query(self.insert(name, named, kinds, key))

    def insert(self, name: str, named: Sequence[str], kinds: Mapping[str, str], key: str) -> str:
        """INSERT, of values or a query, with or without ON CONFLICT."""
        if self.chance(0.4):
            values = ", ".join(self.expressions.value(kinds[column], {"int": ["g"]}, 1) for column in named)
            body = f"select g, {values} from generate_series(3, 20, 4) as g"
        else:
            rows = [", ".join(self.expressions.value(kinds[column], {}, 1) for column in named) for _ in range(2)]
            body = f"values (2, {rows[0]}), (30, {rows[1]})"
        there = _by_kind([(kinds[column], f"{source}.{column}") for source in ("excluded", name) for column in named])
        first, value = named[0], self.expressions.value(kinds[named[0]], there, 1)
        conflict = self.choose.choice(
            [
                f"({key}) do nothing",
                "do nothing",
                f"({key}) do update set {first} = {value}",
                f"({key}) do update set {first} = excluded.{first} where {self.expressions.value('bool', there, 1)}",
            ]
        )
        return f"insert into {name} ({key}, {', '.join(named)}) {body} on conflict {conflict} returning *"


def _named(values: Sequence[str], names: Sequence[str]) -> str:
    return ", ".join(f"{value} as {names[place]}" if names else value for place, value in enumerate(values))


def _columns(table: str, alias: str) -> dict[str, list[str]]:
    return _by_kind((kind, f"{alias}.{column}") for column, kind in TABLES[table][1].items())


def _by_kind(columns: Iterable[tuple[str, str]]) -> dict[str, list[str]]:
    made: dict[str, list[str]] = {}
    for kind, column in columns:
        made.setdefault(kind, []).append(column)
    return made


def _union(one: Columns, other: Columns) -> dict[str, list[str]]:
    return {kind: [*one.get(kind, ()), *other.get(kind, ())] for kind in {**one, **other}}
