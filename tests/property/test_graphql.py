"""Every generated operation gives what the SQL says that it stands for: a SELECT for each list of rows, asked again for
each row around it. By the row executor, by the vector executor, and by whichever fits.
"""

from __future__ import annotations

import json
import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import pytest
from hypothesis import given, reject, settings
from hypothesis import strategies as st

import phantomdb
from phantomdb.core.errors.statements import QueryError
from phantomdb.core.filesystems import MemoryFileSystem

pytestmark = pytest.mark.slow

TABLES = """
CREATE TABLE a (id integer PRIMARY KEY, n integer, s text);
CREATE TABLE b (id integer PRIMARY KEY, a_id integer REFERENCES a, n integer, s text);
CREATE TABLE c (id integer PRIMARY KEY, b_id integer NOT NULL REFERENCES b, n integer, s text);
CREATE INDEX b_a ON b (a_id);
"""
NUMBERS, TEXTS = [None, 0, 1, 2, 3], [None, "", "x", "xy", "Y%"]


@dataclass(frozen=True)
class Relation:
    """The rows of `target` whose column `other` equals the column `own`."""

    target: str
    own: str
    other: str
    is_list: bool


RELATIONS = {
    "a": {"b": Relation("b", "id", "a_id", True)},
    "b": {"a": Relation("a", "a_id", "id", False), "c": Relation("c", "id", "b_id", True)},
    "c": {"b": Relation("b", "b_id", "id", False)},
}


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    choose = random.Random(5).choice
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as made:
        made.sql(TABLES)
        for table, parent, count in (("a", None, 6), ("b", "a", 14), ("c", "b", 30)):
            for number in range(count):
                keys = [] if parent is None else [choose(range(6 if parent == "a" else 14))]
                if parent == "a" and number % 5 == 0:
                    keys = [None]
                row = (number, *keys, choose(NUMBERS), choose(TEXTS))
                made.sql(f"INSERT INTO {table} VALUES ({', '.join('?' * len(row))})", row)
        yield made


class Generator:
    """Of one operation: `draw` chooses. Each part comes as GraphQL and as what gives the same by SQL."""

    def __init__(self, draw: Callable[[Any], Any], db: phantomdb.Database) -> None:
        self.draw, self.db, self.aliases = draw, db, 0

    def choose(self, items: Any) -> Any:
        return self.draw(st.sampled_from(list(items)))

    def alias(self) -> str:
        self.aliases += 1
        return f"t{self.aliases}"

    def condition(self, table: str, alias: str, depth: int) -> tuple[str, str]:
        """(where, the same in SQL)"""
        kind = self.choose(["value", "value", "value", "and", "or", "not", "relation"] if depth else ["value"])
        if kind in ("and", "or"):
            parts = [self.condition(table, alias, depth - 1) for _ in range(2)]
            return (
                f"{{{kind}: [{', '.join(text for text, _ in parts)}]}}",
                f"({f' {kind} '.join(sql for _, sql in parts)})",
            )
        if kind == "not":
            text, sql = self.condition(table, alias, depth - 1)
            return f"{{not: {text}}}", f"NOT {sql}"
        if kind == "relation":
            name, relation = self.choose(RELATIONS[table].items())
            other = self.alias()
            text, sql = self.condition(relation.target, other, depth - 1)
            join = f"{other}.{relation.other} = {alias}.{relation.own}"
            return f"{{{name}: {text}}}", f"EXISTS (SELECT 1 FROM {relation.target} {other} WHERE {join} AND {sql})"
        column = self.choose(["id", "n", "s"])
        name, sign = self.choose([("eq", "="), ("ne", "<>"), ("lt", "<"), ("gte", ">="), ("in", "IN"), ("null", "")])
        value = self.choose([item for item in (TEXTS if column == "s" else NUMBERS) if item is not None])
        if name == "null":
            is_null = self.draw(st.booleans())
            return (
                f"{{{column}: {{isNull: {json.dumps(is_null)}}}}}",
                f"({alias}.{column} IS {'' if is_null else 'NOT '}NULL)",
            )
        literal = f"'{value}'" if column == "s" else str(value)
        if name == "in":
            return f"{{{column}: {{in: [{json.dumps(value)}]}}}}", f"({alias}.{column} IN ({literal}))"
        return f"{{{column}: {{{name}: {json.dumps(value)}}}}}", f"({alias}.{column} {sign} {literal})"

    def rows(
        self, table: str, relation: Relation | None, depth: int
    ) -> tuple[str, Callable[[dict[str, Any]], list[Any]]]:
        """(arguments and selection of a list, row around -> its rows)"""
        alias = self.alias()
        arguments, where, order = [], "TRUE" if relation is None else f"{alias}.{relation.other} = ?", "id"
        if self.draw(st.booleans()):
            text, sql = self.condition(table, alias, 2)
            arguments.append(f"where: {text}")
            where += f" AND {sql}"
        if self.draw(st.booleans()):
            column, direction = self.choose(["n", "s"]), self.choose(["ASC", "DESC"])
            arguments.append(f"orderBy: [{{{column}: {direction}}}]")
            nulls = "NULLS FIRST" if direction == "DESC" else "NULLS LAST"
            order = f"{column} {direction} {nulls}, id {direction}"
        limit = ""
        if self.draw(st.booleans()):
            count, skipped = self.draw(st.integers(0, 4)), self.draw(st.integers(0, 2))
            arguments.append(f"limit: {count}, offset: {skipped}")
            limit = f" LIMIT {count} OFFSET {skipped}"
        selection, write = self.fields(table, depth)
        given = f"({', '.join(arguments)})" if arguments else ""
        sql = f"SELECT * FROM {table} {alias} WHERE {where} ORDER BY {order}{limit}"

        def read(around: dict[str, Any]) -> list[Any]:
            keys = () if relation is None else (around[relation.own],)
            return [write(row) for row in self.db.sql(sql, keys).dicts()]

        return f"{given} {{ {selection} }}", read

    def fields(self, table: str, depth: int) -> tuple[str, Callable[[dict[str, Any]], dict[str, Any]]]:
        """(selection, row -> what it gives)"""
        parts: list[tuple[str, str, Callable[[dict[str, Any]], Any]]] = []
        for column in self.draw(st.lists(st.sampled_from(["id", "n", "s"]), min_size=1, unique=True)):
            parts.append((column, column, lambda row, column=column: row[column]))
        for name, relation in RELATIONS[table].items() if depth else ():
            if not self.draw(st.booleans()):
                continue
            if relation.is_list:
                text, read = self.rows(relation.target, relation, depth - 1)
                parts.append((name, name + text, read))
            else:
                text, write = self.fields(relation.target, depth - 1)

                def one(row: dict[str, Any], relation: Relation = relation, write: Any = write) -> Any:
                    found = self.db.sql(f"SELECT * FROM {relation.target} WHERE id = ?", (row[relation.own],)).dicts()
                    return write(found[0]) if found else None

                parts.append((name, f"{name} {{ {text} }}", one))
        return " ".join(text for _, text, _ in parts), lambda row: {name: read(row) for name, _, read in parts}

    def having(self, depth: int) -> tuple[str, str]:
        """(having, the same in SQL)"""
        kind = self.choose(["value", "value", "and", "or", "not"] if depth else ["value"])
        if kind in ("and", "or"):
            parts = [self.having(depth - 1) for _ in range(2)]
            return (
                f"{{{kind}: [{', '.join(text for text, _ in parts)}]}}",
                f"({f' {kind} '.join(sql for _, sql in parts)})",
            )
        if kind == "not":
            text, sql = self.having(depth - 1)
            return f"{{not: {text}}}", f"NOT {sql}"
        name, sign = self.choose([("eq", "="), ("lt", "<"), ("gte", ">=")])
        value = self.choose([0, 1, 2, 5])
        function = self.choose(["count", "countDistinct", "sum", "avg", "min", "max"])
        if function == "count":
            return f"{{count: {{{name}: {value}}}}}", f"(count(*) {sign} {value})"
        called = "count(DISTINCT n)" if function == "countDistinct" else f"{function}(n)"
        return f"{{{function}: {{n: {{{name}: {value}}}}}}}", f"({called} {sign} {value})"

    def changes(self, table: str, depth: int) -> tuple[str, Callable[[Any, list[int]], None]]:
        """(set, what does the same by SQL to rows with these ids)"""
        number = self.choose(NUMBERS)
        parts, steps = [f"n: {json.dumps(number)}"], []
        for name, relation in RELATIONS[table].items() if depth else ():
            if not self.draw(st.booleans()):
                continue
            write = self.some if relation.is_list else self.one
            text, referred, step = write(relation, depth)
            parts.append(f"{name}: {text}")
            steps.append((relation, referred, step))

        def run(txn: Any, ids: list[int]) -> None:
            columns, values = ["n = ?"], [number]
            before = {
                own: {
                    relation.own: txn.sql(f"SELECT {relation.own} FROM {table} WHERE id = ?", (own,)).scalar()
                    for relation, _, _ in steps
                }
                for own in ids
            }
            for relation, referred, _ in steps:
                if referred is not None:
                    columns.append(f"{relation.own} = ?")
                    values.append(referred(txn))
            for own in ids:
                txn.sql(f"UPDATE {table} SET {', '.join(columns)} WHERE id = ?", (*values, own))
            for own in ids:
                for relation, _, step in steps:
                    step(txn, before[own][relation.own], own)

        return f"{{{', '.join(parts)}}}", run

    def one(self, relation: Relation, depth: int) -> tuple[str, Any, Callable[[Any, Any, int], None]]:
        """Of the row that a row refers to: (what is to be done, txn -> the new reference, what follows)."""
        table, key = relation.target, self.choose(range(3))
        source = next(name for name, known in RELATIONS.items() if relation in known.values())
        match self.choose(["insert", "connect", "update", "delete"]):
            case "insert":

                def insert(txn: Any) -> int:
                    txn.sql(f"INSERT INTO {table} (id, n) VALUES (?, 7)", (90 + key,))
                    return 90 + key

                return f"{{insert: {{id: {90 + key}, n: 7}}}}", insert, lambda txn, old, own: None
            case "connect":
                return f"{{connect: {{id: {{eq: {key}}}}}}}", lambda txn: key, lambda txn, old, own: None
            case "delete":
                return (
                    "{delete: true}",
                    lambda txn: None,
                    lambda txn, old, own: txn.sql(f"DELETE FROM {table} WHERE id = ?", (old,)),
                )
        text, run = self.changes(table, depth - 1)
        return (
            f"{{update: {text}}}",
            None,
            lambda txn, old, own: run(
                txn,
                [
                    key
                    for (key,) in txn.sql(
                        f"SELECT {relation.own} FROM {source} WHERE id = ? AND {relation.own} IS NOT NULL", (own,)
                    )
                ],
            ),
        )

    def some(self, relation: Relation, depth: int) -> tuple[str, None, Callable[[Any, Any, int], None]]:
        """Of rows that refer to a row: as one()."""
        table, column, alias, key = relation.target, relation.other, self.alias(), self.choose(range(3))
        test, sql = self.condition(table, alias, 1)
        text, run = self.changes(table, depth - 1)
        its = f"SELECT id FROM {table} {alias} WHERE {column} = ? AND {sql} ORDER BY id"
        verbs = self.draw(st.sets(st.sampled_from(["delete", "update", "connect", "insert"])))
        texts = {
            "delete": test,
            "update": f"{{where: {test}, set: {text}}}",
            "connect": f"{{id: {{eq: {key}}}}}",
            "insert": f"{{id: {90 + key}, n: 7}}",
        }

        def follow(txn: Any, old: Any, own: int) -> None:
            if "delete" in verbs:
                for (found,) in txn.sql(its, (own,)).fetchall():
                    txn.sql(f"DELETE FROM {table} WHERE id = ?", (found,))
            if "update" in verbs:
                run(txn, [found for (found,) in txn.sql(its, (own,))])
            if (
                "connect" in verbs
                and not txn.sql(f"UPDATE {table} SET {column} = ? WHERE id = ?", (own, key)).row_count
            ):
                raise QueryError  # the row has just been deleted
            if "insert" in verbs:
                txn.sql(f"INSERT INTO {table} (id, {column}, n) VALUES (?, ?, 7)", (90 + key, own))

        return f"{{{', '.join(f'{verb}: {texts[verb]}' for verb in sorted(verbs))}}}", None, follow


@settings(max_examples=40, deadline=None)
@given(st.data())
def test_operations_are_the_sql_they_stand_for(db: phantomdb.Database, data: st.DataObject) -> None:
    generator = Generator(data.draw, db)
    table = generator.choose(["a", "b", "c"])
    text, read = generator.rows(table, None, 2)
    operation = f"{{ {table}{text} }}"
    expected = {"data": {table: read({})}}
    for executor in ("row", "vector", "auto"):
        if executor != "auto":
            db.sql(f"SET phantomdb.executor = {executor}")
        try:
            response = db.graphql(operation)
        finally:
            db.sql("RESET phantomdb.executor")
        assert json.loads(response.json, object_pairs_hook=list) == json.loads(
            json.dumps(expected), object_pairs_hook=list
        ), (executor, operation)


@settings(max_examples=60, deadline=None)
@given(st.data())
def test_groups_are_the_sql_they_stand_for(db: phantomdb.Database, data: st.DataObject) -> None:
    generator = Generator(data.draw, db)
    table = generator.choose(["a", "b", "c"])
    keys = data.draw(st.lists(st.sampled_from(["n", "s"]), min_size=1, unique=True))
    where, where_sql = generator.condition(table, "t", 1)
    having, having_sql = generator.having(2)
    operation = f"{{ {table}Groups(where: {where}, having: {having}) {{ key {{ {' '.join(keys)} }} count }} }}"
    listed = ", ".join(keys)
    rows = db.sql(f"""SELECT {listed}, count(*) FROM {table} t WHERE {where_sql} GROUP BY {listed} HAVING {having_sql}
                      ORDER BY {listed}""").fetchall()
    assert db.graphql(operation).data == {
        f"{table}Groups": [{"key": dict(zip(keys, row, strict=False)), "count": row[-1]} for row in rows]
    }, operation


@settings(max_examples=60, deadline=None)
@given(st.data())
def test_updates_with_relations_are_the_sql_they_stand_for(db: phantomdb.Database, data: st.DataObject) -> None:
    generator = Generator(data.draw, db)
    table, key = generator.choose(["a", "b", "c"]), generator.choose(range(4))
    text, run = generator.changes(table, 2)
    operation = f"mutation {{ update{table.upper()}ById(id: {key}, set: {text}) {{ id }} }}"

    def outcome(change: Callable[[Any], Any]) -> Any:
        """All rows afterwards; None: it was refused."""
        with db.transaction() as txn:
            try:
                change(txn)
                return [txn.sql(f"SELECT * FROM {name} ORDER BY id").fetchall() for name in RELATIONS]
            except QueryError:
                return None
            finally:
                txn.rollback()

    def by_graphql(txn: Any) -> None:
        response = txn.graphql(operation)
        if response.errors:
            if "cannot be connected to" in response.errors[0]["message"]:  # SQL: the last one has it
                reject()
            assert response.errors[0]["message"].endswith("and 0 pass") or (
                response.errors[0]["extensions"].get("sqlstate", "")[:2] == "23"
            ), (operation, response.errors)
            raise QueryError

    assert outcome(by_graphql) == outcome(lambda txn: run(txn, [key])), operation
