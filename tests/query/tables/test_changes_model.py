"""Random changes of tables with random features leave what a plain model leaves, whichever way they take."""

from __future__ import annotations

import random
from collections.abc import Callable
from copy import deepcopy
from dataclasses import dataclass, field
from typing import Any

import pytest

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import CardinalityViolation, IntegrityViolation
from phantomdb.query.tables.agreement import check_tables

pytestmark = pytest.mark.slow

Row = dict[str, Any]
Key = Callable[[Row], Any]  # None: the row needs no key of its own
COLUMNS = ("id", "up", "n", "name", "twice")
ACTIONS = ("NO ACTION", "RESTRICT", "CASCADE", "SET NULL", "SET DEFAULT")
DEFAULT_PARENT = 3
UNIQUE: dict[str, Key] = {
    "(n)": lambda row: row["n"],
    "(twice DESC)": lambda row: row["twice"],
    "(lower(name))": lambda row: row["name"] and row["name"].lower(),
    "(name) WHERE n < 5": lambda row: row["name"] if row["n"] is not None and row["n"] < 5 else None,
    "((name::char(3)), n)": lambda row: None if None in (row["name"], row["n"]) else (row["name"], row["n"]),
}
OTHER_INDEXES = ("(up)", "(up, n)", "(n, id)", "(upper(name))", "(id) WHERE up IS NULL")
TRIGGERS = """
CREATE FUNCTION cap() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN IF NEW.n = 7 THEN NEW.n := 8; END IF; RETURN NEW; END $$;
CREATE TABLE log (id integer);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN INSERT INTO log VALUES (OLD.id); RETURN OLD; END $$"""


class Refused(Exception):
    """The statement breaks a rule."""


@dataclass
class Table:
    """`up` refers to the table `parent`, if there is one."""

    name: str
    parent: str | None
    on_delete: str
    on_update: str
    unique: list[str]
    has_cap: bool
    has_log: bool
    rows: list[Row] = field(default_factory=list)

    def completed(self, row: Row) -> Row:
        n = 8 if self.has_cap and row["n"] == 7 else row["n"]
        if row["id"] is None or (n is not None and n >= 20):
            raise Refused
        return {**row, "n": n, "twice": None if n is None else 2 * n}

    def keys(self) -> list[Key]:
        return [lambda row: row["id"], *(UNIQUE[index] for index in self.unique)]

    def holder(self, row: Row, keys: list[Key]) -> Row | None:
        return next(
            (
                other
                for key in keys
                for other in self.rows
                if other is not row and key(row) is not None and key(other) == key(row)
            ),
            None,
        )


class Model:
    def __init__(self, tables: list[Table]) -> None:
        self.tables = {table.name: table for table in tables}
        self.log: list[int] = []

    def insert(self, table: Table, rows: list[Row], conflict: str) -> list[Row]:
        written: list[Row] = []
        for row in map(table.completed, rows):
            other = table.holder(row, table.keys() if conflict == "any" else table.keys()[:1]) if conflict else None
            if other is not None and conflict != "update":
                continue
            if other is None:
                table.rows.append(other := row)
            elif any(other is item for item in written):
                raise Refused
            else:
                other.update(table.completed({**other, "n": row["n"], "name": row["name"]}))
            if table.holder(other, table.keys()):
                raise Refused
            written.append(other)
        return deepcopy(written)

    def change(self, table: Table, changes: list[tuple[Row, Row | None]]) -> list[Row]:
        """Gives rows new values, or deletes them; then does the same to their children."""
        gone: dict[int, int | None] = {}
        returned = []
        for row, values in changes:
            if values is None:
                table.rows = [other for other in table.rows if other is not row]
                self.log += [row["id"]] * table.has_log
            new = None if values is None else table.completed({**row, **values})
            if new is None or new["id"] != row["id"]:
                gone[row["id"]] = new and new["id"]
            row.update(new or {})
            returned.append(dict(row))
        if any(table.holder(row, table.keys()) for row in table.rows):
            raise Refused
        following = [
            (child, [(row, self.action(child, gone[row["up"]])) for row in child.rows if row["up"] in gone])
            for child in self.tables.values()
            if child.parent == table.name
        ]
        for child, actions in following:
            if actions := [
                (row, values) for row, values in actions if values != {} and any(row is other for other in child.rows)
            ]:
                self.change(child, actions)
        return returned

    @staticmethod
    def action(child: Table, became: int | None) -> Row | None:
        match child.on_delete if became is None else child.on_update:
            case "RESTRICT":
                raise Refused
            case "CASCADE":
                return None if became is None else {"up": became}
            case "SET NULL":
                return {"up": None}
            case "SET DEFAULT":
                return {"up": DEFAULT_PARENT}
        return {}

    def require_parents(self) -> None:
        for table in self.tables.values():
            if table.parent and not {row["up"] for row in table.rows} <= {
                None,
                *(row["id"] for row in self.tables[table.parent].rows),
            }:
                raise Refused


def created(draw: random.Random, sql: SqlSession, name: str, parent: str | None) -> Table:
    table = Table(
        name,
        parent,
        draw.choice(ACTIONS),
        draw.choice(ACTIONS),
        draw.sample(sorted(UNIQUE), draw.randrange(2)),
        draw.random() < 0.3,
        draw.random() < 0.3,
    )
    reference = (
        ""
        if parent is None
        else (
            f"REFERENCES {parent} ON DELETE {table.on_delete} ON UPDATE {table.on_update} "
            + draw.choice(("", "DEFERRABLE"))
        )
    )
    sql.execute(f"""CREATE TABLE {name} (
        id {draw.choice(("integer", "bigint", "numeric(6)"))} PRIMARY KEY,
        up integer DEFAULT {DEFAULT_PARENT} {reference},
        n integer CHECK (n < 20), name text, twice integer GENERATED ALWAYS AS (2 * n) STORED
        {draw.choice(("", ", at timestamptz DEFAULT now()"))})""")
    for index in table.unique:
        sql.execute(f"CREATE UNIQUE INDEX ON {name} {index}")
    for index in draw.sample(OTHER_INDEXES, draw.randrange(3)):
        sql.execute(f"CREATE INDEX ON {name} {index}")
    if table.has_cap:
        sql.execute(f"CREATE TRIGGER cap BEFORE INSERT OR UPDATE ON {name} FOR EACH ROW EXECUTE FUNCTION cap()")
    if table.has_log:
        sql.execute(
            f"CREATE TRIGGER note {draw.choice(('BEFORE', 'AFTER'))} DELETE ON {name} FOR EACH ROW "
            "EXECUTE FUNCTION note()"
        )
    return table


def drawn(draw: random.Random, name: str) -> tuple[str, list[Any], Callable[[Model, Table], list[Row]]]:
    """A statement, its parameters, and what it does to the model."""

    def number() -> int | None:
        return draw.choice((None, *range(12), 25))

    def text() -> str | None:
        return draw.choice((None, *"abcdefABC"))

    if draw.random() < 0.5:
        rows = [
            {
                "id": draw.randrange(12),
                "up": draw.choice((None, None, draw.randrange(8))),
                "n": number(),
                "name": text(),
            }
            for _ in range(draw.choice((1, 1, 3)))
        ]
        conflict, clause = draw.choice(
            (
                ("", ""),
                ("any", "ON CONFLICT DO NOTHING"),
                ("key", "ON CONFLICT (id) DO NOTHING"),
                ("update", "ON CONFLICT (id) DO UPDATE SET n = excluded.n, name = excluded.name"),
            )
        )
        return (
            f"INSERT INTO {name} (id, up, n, name) VALUES {', '.join(['(?, ?, ?, ?)'] * len(rows))} {clause}",
            [value for row in rows for value in row.values()],
            lambda model, table: model.insert(table, rows, conflict),
        )
    bound, value, word, step = draw.randrange(12), number(), text(), draw.choice((-1, 1, 2))
    condition, holds = draw.choice(
        (
            ("id = ?", lambda row: row["id"] == bound),
            ("id > ?", lambda row: row["id"] > bound),
            ("n < ?", lambda row: row["n"] is not None and row["n"] < bound),
        )
    )
    head, parameters, values = draw.choice(
        (
            (f"DELETE FROM {name}", [], lambda row: None),
            (f"UPDATE {name} SET id = id + ?", [step], lambda row: {"id": row["id"] + step}),
            (f"UPDATE {name} SET n = n + ?", [step], lambda row: {"n": None if row["n"] is None else row["n"] + step}),
            (f"UPDATE {name} SET n = ?, name = ?", [value, word], lambda row: {"n": value, "name": word}),
            (f"UPDATE {name} SET up = ?", [value], lambda row: {"up": value}),
            (f"UPDATE {name} SET up = DEFAULT", [], lambda row: {"up": DEFAULT_PARENT}),
        )
    )
    return (
        f"{head} WHERE {condition}",
        [*parameters, bound],
        lambda model, table: model.change(table, [(row, values(row)) for row in table.rows if holds(row)]),
    )


def listed(rows: list[Row]) -> list[tuple[Any, ...]]:
    return sorted([tuple(row[name] for name in COLUMNS) for row in rows], key=lambda row: row[0])


@pytest.mark.heavy
@pytest.mark.seeds(12)
def test_changes_leave_what_the_model_leaves(seed: int) -> None:
    draw = random.Random(seed)
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db:
        sql = SqlSession(db.session())
        sql.execute(TRIGGERS)
        if seed % 12 == 11:
            sql.execute("SET phantomdb.executor = 'vector'")
        model = Model(
            [
                created(draw, sql, "a", draw.choice((None, "a"))),
                created(draw, sql, "b", "a"),
                created(draw, sql, "c", "b"),
            ]
        )
        for _ in range(30 if seed % 12 == 11 else 150):
            name = draw.choice("aabbc")
            text, parameters, change = drawn(draw, name)
            changed: Model | None = deepcopy(model)
            try:
                assert changed is not None
                expected = change(changed, changed.tables[name])
                changed.require_parents()
            except Refused:
                changed = None
            isolation, returns = draw.choice((None, None, "serializable", "read committed")), draw.random() < 0.5
            text += f" RETURNING {', '.join(COLUMNS)}" * returns
            if isolation:
                sql.execute(f"BEGIN ISOLATION LEVEL {isolation}")
            if changed is None:
                with pytest.raises((IntegrityViolation, CardinalityViolation)):
                    sql.execute(text, parameters)
            else:
                model, result = changed, sql.execute(text, parameters)
                assert result.row_count == len(expected), (text, parameters)
                assert not returns or sorted(result.fetchall(), key=lambda row: row[0]) == listed(expected), text
            if isolation:
                sql.execute("COMMIT")
            for table in model.tables.values():
                assert sql.execute(f"SELECT {', '.join(COLUMNS)} FROM {table.name} ORDER BY id").fetchall() == listed(
                    table.rows
                ), (text, parameters)
        assert [number for (number,) in sql.execute("SELECT id FROM log ORDER BY id")] == sorted(model.log)
        sql.session.run_statement(check_tables, writes=False)
