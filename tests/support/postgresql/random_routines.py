"""Random functions, procedures and triggers, and statements that run them.

Names repeat on purpose: inner blocks hide outer ones, and some variables are called like columns. No outcome depends on
the order in which a statement meets its rows: a trigger reads only its own row and `stock`, which no trigger changes,
and raises only one kind of error.
"""

from __future__ import annotations

import random
import re
from collections.abc import Callable
from dataclasses import dataclass, field, replace

TABLES = ("item", "stock", "log")
DEFINITIONS = """
    CREATE TABLE item (id int PRIMARY KEY, n int CHECK (n <> 13), s text, r real DEFAULT 0.1, j jsonb DEFAULT '"7"');
    CREATE TABLE stock (k int PRIMARY KEY, m int NOT NULL);
    CREATE TABLE log (what text);
    CREATE TYPE pair AS (x int, y text);
    INSERT INTO item (id, n, s) VALUES (1, 5, 'a'), (2, NULL, 'b c'), (3, 7, NULL), (4, 0, '');
    INSERT INTO stock VALUES (1, 10), (2, 20), (3, 30)"""
_TYPES = {
    "int": "int",
    "text": "text",
    "bool": "boolean",
    "real": "real",
    "json": "jsonb",
    "ints": "int[]",
    "pair": "pair",
    "item": "item%ROWTYPE",
}
_NAMES = ("a", "b", "c", "d", "e", "m", "n")
_CONSTANTS = {
    "int": ["0", "1", "2", "3", "13", "null::int"],
    "text": ["'x'::text", "'a \"b\"'::text", "''::text", "null::text"],
    "bool": ["true", "false", "null::bool"],
    "real": ["0.1::real", "2.5::real", "null::real"],
    "json": ["'\"12\"'::jsonb", "'{\"a\": 1}'::jsonb", "'null'::jsonb", "'5'::jsonb", "null::jsonb"],
    "ints": ["array[1, 2]", "'{3,null,1}'::int[]"],
    "pair": ["row(1, 'p')::pair", "'(,)'::pair", "null::pair"],
    "item": ["null::item", "row(9, 1, 'nine', 1.5, '1')::item"],
}
_TEMPLATES = {
    "int": [
        "({int} + {int}) % 7",
        "abs({int} - 2)",
        "coalesce({int}, 4)",
        "length({text}) % 5",
        "({ints})[{int}]",
        "({pair}).x",
        "({item}).n",
        "CASE WHEN {bool} THEN {int} ELSE {int} END",
        "(SELECT t.m % 9 FROM stock t WHERE t.k = {int})",
        "(SELECT count(*)::int FROM stock WHERE k > {int})",
    ],
    "text": [
        "left({text} || {text}, 12)",
        "({int})::text",
        "({real})::text",
        "({json})::text",
        "jsonb_typeof({json})",
        "left(({pair})::text, 12)",
        "({pair}).y",
        "({item}).s",
        "coalesce({text}, '-')",
        "({ints})::text",
    ],
    "bool": [
        "{int} < {int}",
        "{text} = {text}",
        "({bool}) AND ({bool})",
        "NOT ({bool})",
        "({pair}) IS NULL",
        "({item}) IS DISTINCT FROM ({item})",
        "({pair}) <> ({pair})",
        "{int} = ANY ({ints})",
        "EXISTS (SELECT FROM stock t WHERE t.k = {int})",
    ],
    "real": ["({item}).r", "coalesce({real}, 0.3::real)"],
    "json": ["to_jsonb({text})", "to_jsonb({pair})", "({item}).j", "({json}) -> 'a'", "to_jsonb({int})"],
    "ints": ["array[{int}, {int}]"],
    "pair": ["row({int}, {text})::pair", "coalesce({pair}, {pair})"],
    "item": ["coalesce({item}, {item})"],
}


@dataclass(frozen=True)
class Place:
    """Where a statement stands. `variables`: their kinds by name; `targets`: those that may be assigned."""

    variables: dict[str, str]
    targets: frozenset[str]
    leave: Callable[[Place], str]
    is_trigger: bool = False
    loops: tuple[str, ...] = ()
    depth: int = 0


@dataclass
class Routines:
    choose: random.Random
    functions: list[tuple[str, list[str], str]] = field(default_factory=list)  # name, kinds, kind of the result
    _labels: int = 0

    def value(self, kind: str, place: Place, depth: int = 2) -> str:
        names = [name for name, own in place.variables.items() if own == kind]
        if depth and self.choose.random() < 0.55:
            return (
                "("
                + re.sub(
                    r"\{(\w+)\}",
                    lambda part: self.value(part[1], place, depth - 1),
                    self.choose.choice(_TEMPLATES[kind]),
                )
                + ")"
            )
        return self.choose.choice(names if names and self.choose.random() < 0.75 else _CONSTANTS[kind])

    def _filled(self, template: str, place: Place) -> str:
        return re.sub(r"\{(\w+)\}", lambda part: self.value(part[1], place), template)

    def _call(self, place: Place, name: str = "") -> tuple[str, str]:
        """(a call, the kind of its result)"""
        name, kinds, result = self.choose.choice([item for item in self.functions if name in ("", item[0])])
        return f"{name}({', '.join(self.value(kind, place, 1) for kind in kinds)})", result

    # ---------------------------------------------------------------- PL/pgSQL

    def block(self, place: Place, last: Callable[[Place], str] | None = None) -> str:
        declarations, outer = [], place
        for name in self.choose.sample(_NAMES, self.choose.randrange(4)):
            kind = self.choose.choice(list(_TYPES))
            hidden = replace(place, variables={key: own for key, own in place.variables.items() if key != name})
            declarations.append(f"{name} {_TYPES[kind]}" + self.choose.choice(["", f" := {self.value(kind, hidden)}"]))
            place = replace(place, variables={**place.variables, name: kind}, targets=place.targets | {name})
        text = "".join(f"{item}; " for item in declarations)
        text = f"{'DECLARE ' * bool(text)}{text}BEGIN {self.statements(place)} {last(place) if last else ''}"
        if self.choose.random() < 0.4 and not outer.is_trigger:
            condition = self.choose.choice(["others", "integrity_constraint_violation", "raise_exception"])
            text += (
                f" EXCEPTION WHEN {condition} THEN INSERT INTO log VALUES (sqlstate); {self.statements(place)} "
                f"{last(place) if last else ''}"
            )
        return f"{text} END"

    def statements(self, place: Place) -> str:
        inner = replace(place, depth=place.depth + 1)
        return " ".join(f"{self._statement(inner)};" for _ in range(self.choose.randint(1, 3)))

    def _statement(self, place: Place) -> str:
        choose = self.choose
        if place.depth < 4 and choose.random() < 0.4:
            return self._nesting(place)
        targets = sorted(place.targets & place.variables.keys())
        if targets and choose.random() < 0.4:
            return self._assignment(choose.choice(targets), place)
        if place.loops and choose.random() < 0.3:
            return self._filled(
                f"{choose.choice(['EXIT', 'CONTINUE'])} {choose.choice(['', *place.loops])} WHEN {{bool}}", place
            )
        if choose.random() < 0.06:
            return f"IF {self.value('bool', place)} THEN {place.leave(place)} END IF"
        templates = [
            "INSERT INTO log VALUES (concat_ws('|', found, {text}, {pair}, {json}))",
            "RAISE NOTICE '% % %', {int}, {bool}, {item}",
            "PERFORM FROM stock t WHERE t.k < {int}",
            "IF {int} = 3 THEN RAISE EXCEPTION 'three'; END IF",
        ]
        if not place.is_trigger:
            templates += [
                "UPDATE stock AS t SET m = t.m + {int} WHERE t.k = {int}",
                "UPDATE item AS t SET s = {text}, j = {json} WHERE t.id > {int}",
                "INSERT INTO item VALUES ({int} + 3, {int}, {text}, {real}, {json})",
                "DELETE FROM item AS t WHERE t.id = {int}",
                "UPDATE stock SET m = m + 1 WHERE k = 1",
                "INSERT INTO stock AS t VALUES ({int}, 1) ON CONFLICT (k) DO UPDATE SET m = t.m + 1",
                "EXECUTE 'INSERT INTO log VALUES ($1::text || $2::text)' USING {json}, {pair}",
                "PERFORM set_config('app.mark', {text}, true)",
                "INSERT INTO log VALUES (coalesce(current_setting('app.mark', true), ''))",
            ]
        return self._filled(choose.choice(templates), place)

    def _assignment(self, name: str, place: Place) -> str:
        kind = place.variables[name]
        templates = [f"@ := {{{kind}}}", f"SELECT {{{kind}}} INTO @" if kind not in ("pair", "item") else "NULL"]
        templates += {
            "int": ["GET DIAGNOSTICS @ = ROW_COUNT", "SELECT t.m INTO @ FROM stock t WHERE t.k = {int}"],
            "text": ["@ := {int}", "@ := {json}"],
            "pair": ["@.x := {int}", "SELECT {int}, {text} INTO @"],
            "item": ["@.s := {text}", "@.r := {int}", "@.j := {json}"],
        }.get(kind, [])
        templates = [item for item in templates if "DIAGNOSTICS" not in item or place.depth == 1]
        if name == "new":
            templates = ["@.s := {text}", "@.j := {json}", "@.r := {real}"]
        elif not place.is_trigger:
            templates += ["SELECT t.* INTO @ FROM item t WHERE t.id = {int}"] * (kind == "item")
            if self.functions and (call := self._call(place))[1] == kind:
                return f"{name} := {call[0]}"
        return self._filled(self.choose.choice(templates), place).replace("@", name)

    def _nesting(self, place: Place) -> str:
        self._labels += 1
        label, name = f"l{self._labels}", self.choose.choice(_NAMES)
        loop = replace(place, loops=(*place.loops, label))
        counted = replace(loop, variables={**place.variables, name: "int"}, targets=place.targets - {name})
        way = self.choose.randrange(5)
        if way == 0:
            return self.block(place)
        if way == 1:
            return (
                f"IF {self.value('bool', place)} THEN {self.statements(place)} ELSIF {self.value('bool', place)} "
                f"THEN {self.statements(place)} ELSE {self.statements(place)} END IF"
            )
        if way == 2:
            return (
                f"CASE {self.value('int', place)} WHEN 0, 1 THEN {self.statements(place)} ELSE "
                f"{self.statements(place)} END CASE"
            )
        if way == 3:
            return (
                f"<<{label}>> FOR {name} IN 1 .. coalesce({self.value('int', place)}, 2) % 4 LOOP "
                f"{self.statements(counted)} END LOOP"
            )
        return (
            f"DECLARE {name} int; BEGIN <<{label}>> FOR {name} IN SELECT t.k FROM stock t ORDER BY t.k DESC "
            f"LIMIT 2 LOOP {self.statements(counted)} END LOOP; END"
        )

    # ---------------------------------------------------------------- definitions and statements

    def function(self, replaced: tuple[str, list[str], str] | None = None) -> str:
        """A new function, or another body for one. It calls only those that were made before it."""
        choose, kinds = self.choose, [kind for kind in _TYPES if kind != "item"]
        name, taken, result = replaced or (
            f"f{len(self.functions)}",
            choose.choices(kinds, k=choose.randrange(3)),
            choose.choice(kinds),
        )
        known, self.functions = self.functions, self.functions[: int(name[1:])]
        variables = dict(zip(("a", "m"), taken, strict=False))
        place = Place(variables, frozenset(variables), lambda place: f"RETURN {self.value(result, place)};")
        if choose.random() < 0.25:
            first = self._filled(
                choose.choice(["", "UPDATE stock SET m = m + 1 WHERE k = {int};"]),
                Place({f"${number}": kind for number, kind in enumerate(taken, 1)}, frozenset(), place.leave),
            )
            qualified = replace(place, variables={f"{name}.{key}": kind for key, kind in variables.items()})
            body = f"sql AS $$ {first} SELECT {self.value(result, qualified)} $$"
        else:
            body = f"plpgsql AS $$ {self.block(place, place.leave)} $$"
        self.functions = known if replaced else [*known, (name, taken, result)]
        parameters = ", ".join(f"{key} {_TYPES[kind]}" for key, kind in variables.items())
        return (
            f"CREATE OR REPLACE FUNCTION {name}({parameters}) RETURNS {_TYPES[result]} "
            f"{choose.choice(['', '', 'STRICT '])}LANGUAGE {body}"
        )

    def trigger(self, number: int) -> list[str]:
        def leave(place: Place) -> str:
            return f"RETURN {self.choose.choice(['coalesce(new, old)'] * 4 + ['new', 'old', 'null'])};"

        timing, events = self.choose.choice(["BEFORE", "AFTER"]), self.choose.sample(["INSERT", "UPDATE", "DELETE"], 2)
        place = Place({"new": "item", "old": "item", "tg_op": "text"}, frozenset({"new"}), leave, is_trigger=True)
        return [
            f"CREATE FUNCTION t{number}() RETURNS trigger LANGUAGE plpgsql AS $$ {self.block(place, leave)} $$",
            (
                f"CREATE TRIGGER t{number} {timing} {' OR '.join(events)} ON item FOR EACH ROW "
                f"EXECUTE FUNCTION t{number}()"
            ),
        ]

    def statement(self) -> str:
        place = Place({}, frozenset(), lambda _: "RETURN;")
        way = self.choose.random()
        if way < 0.4:
            return f"SELECT {self._call(place)[0]}"
        if way < 0.55:
            call, _ = self._call(replace(place, variables={"g": "int"}))
            return f"SELECT g, {call} FROM generate_series(1, 3) g ORDER BY g DESC LIMIT 2"
        if way < 0.65:
            return self.function(self.choose.choice(self.functions))
        if way < 0.85:
            return f"DO $$ {self.block(place)} $$"
        return self._filled(
            self.choose.choice(
                [
                    "INSERT INTO item (id, n, s) VALUES ({int} + 4, {int}, {text}) RETURNING *",
                    "UPDATE item SET n = {int} WHERE id <> {int} RETURNING *",
                    "DELETE FROM item WHERE id = {int} RETURNING *",
                ]
            ),
            place,
        )
