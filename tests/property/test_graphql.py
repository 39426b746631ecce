"""Every generated operation gives what the SQL says that it stands for: a SELECT for each list of rows, asked again for
each row around it. By the row executor, by the vector executor, and by whichever fits. SQL runs as the same
role, of which one has policies.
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
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.query.errors import QueryError

pytestmark = pytest.mark.slow

TABLES = """
CREATE TABLE a (id integer PRIMARY KEY, n integer, s text);
CREATE TABLE b (id integer PRIMARY KEY, a_id integer REFERENCES a, n integer, s text);
CREATE TABLE c (id integer PRIMARY KEY, b_id integer NOT NULL REFERENCES b, n integer, s text);
CREATE INDEX b_a ON b (a_id);
CREATE TABLE a_c (a_id integer REFERENCES a, c_id integer REFERENCES c ON DELETE CASCADE, PRIMARY KEY (a_id, c_id));
COMMENT ON CONSTRAINT a_c_a_id_fkey ON a_c IS '@manyName a';
COMMENT ON CONSTRAINT a_c_c_id_fkey ON a_c IS '@manyName c';
CREATE VIEW some_c AS SELECT * FROM c WHERE n < 3;
CREATE FUNCTION a_size(r a) RETURNS integer STABLE LANGUAGE sql AS 'SELECT count(*)::integer FROM b WHERE a_id = r.id';
CREATE FUNCTION b_size(r b) RETURNS integer IMMUTABLE LANGUAGE sql AS 'SELECT r.n + length(r.s)';
CREATE FUNCTION c_size(r c) RETURNS integer STABLE LANGUAGE plpgsql AS 'BEGIN RETURN r.b_id % 4; END';
CREATE ROLE member;
GRANT ALL ON a, b, c, a_c, some_c TO member;
GRANT EXECUTE ON FUNCTION a_size, b_size, c_size TO member;
ALTER TABLE b ENABLE ROW LEVEL SECURITY;
ALTER TABLE c ENABLE ROW LEVEL SECURITY;
ALTER TABLE a_c ENABLE ROW LEVEL SECURITY;
CREATE POLICY shown ON b USING (id % 4 > 0);
CREATE POLICY shown ON c USING (id % 5 > 0 AND n IS DISTINCT FROM 3);
CREATE POLICY shown ON a_c USING ((a_id + c_id) % 3 > 0);
"""
ROLES = st.sampled_from(["admin", "writer", "member", "member"])
NUMBERS, TEXTS = [None, 0, 1, 2, 3], [None, "", "x", "xy", "Y%"]
PARTS = {
    "contains": "(strpos({}, {}) > 0)",
    "startsWith": "starts_with({}, {})",
    "endsWith": "(right({0}, length({1})) = {1})",
}


@dataclass(frozen=True)
class Relation:
    """The rows of `target` whose column `other` equals the column `own`, or with `is_many` is linked to it by a_c."""

    target: str
    own: str
    other: str
    is_list: bool
    is_many: bool = False

    def joins(self, alias: str, own: str) -> str:
        if not self.is_many:
            return f"{alias}.{self.other} = {own}"
        return f"{alias}.id IN (SELECT {self.target}_id FROM a_c WHERE {self.other} = {own})"


RELATIONS = {
    "a": {"b": Relation("b", "id", "a_id", True), "c": Relation("c", "id", "a_id", True, True)},
    "b": {"a": Relation("a", "a_id", "id", False), "c": Relation("c", "id", "b_id", True)},
    "c": {"b": Relation("b", "b_id", "id", False), "a": Relation("a", "id", "c_id", True, True)},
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
        made.sql("INSERT INTO a_c SELECT a.id, c.id FROM a, c WHERE (a.id * 7 + c.id * c.id) % 5 < 2")
        yield made


class Generator:
    """Of one operation: `draw` chooses. Each part comes as GraphQL and as what gives the same by SQL. `omits`:
    conditions may have the variable $none, which gets no value; their SQL is "" then."""

    def __init__(self, draw: Callable[[Any], Any], db: Any, *, omits: bool = False) -> None:
        self.draw, self.db, self.aliases, self.omits = draw, db, 0, omits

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
            sql = f" {kind} ".join(sql for _, sql in parts if sql)
            return f"{{{kind}: [{', '.join(text for text, _ in parts)}]}}", sql and f"({sql})"
        if kind == "not":
            text, sql = self.condition(table, alias, depth - 1)
            return f"{{not: {text}}}", sql and f"NOT {sql}"
        if kind == "relation":
            name, relation = self.choose(RELATIONS[table].items())
            other = self.alias()
            text, sql = self.condition(relation.target, other, depth - 1)
            join = relation.joins(other, f"{alias}.{relation.own}")
            return (
                f"{{{name}: {text}}}",
                sql and f"EXISTS (SELECT FROM {relation.target} {other} WHERE {join} AND {sql})",
            )
        column = self.choose(["id", "n", "s", "size", "part", *["omitted"] * self.omits])
        if column == "omitted":
            return "{n: {lt: $none}}", ""
        if column == "size":
            return f"{{size: {{gt: {(least := self.choose(range(3)))}}}}}", f"({table}_size({alias}) > {least})"
        if column == "part":
            part = self.choose(["", "x", "y", "%", "_"])
            name, sql = self.choose(PARTS.items())
            return f'{{s: {{{name}: "{part}"}}}}', sql.format(f"{alias}.s", f"'{part}'")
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
        arguments, where, order = [], "TRUE" if relation is None else relation.joins(alias, "?"), "id"
        if self.draw(st.booleans()):
            text, sql = self.condition(table, alias, 2)
            arguments.append(f"where: {text}")
            where += sql and f" AND {sql}"
        if self.draw(st.booleans()):
            column, direction = self.choose(["n", "s", "size"]), self.choose(["ASC", "DESC"])
            arguments.append(f"orderBy: [{{{column}: {direction}}}]")
            nulls = "NULLS FIRST" if direction == "DESC" else "NULLS LAST"
            column = f"{table}_size({alias})" if column == "size" else column
            order = f"{column} {direction} {nulls}, id {direction}"
        limit, is_first = "", "TRUE"
        if distinct := self.choose(["", "", "n", "s"]):
            arguments.append(f"distinctOn: {distinct.upper()}")
            firsts = f"SELECT DISTINCT ON ({distinct}) id FROM {table} {alias} WHERE {where}"
            is_first = f"id IN ({firsts} ORDER BY {distinct}, {order})"
        if self.draw(st.booleans()):
            count, skipped = self.draw(st.integers(0, 4)), self.draw(st.integers(0, 2))
            arguments.append(f"limit: {count}, offset: {skipped}")
            limit = f" LIMIT {count} OFFSET {skipped}"
        selection, write = self.fields(table, depth)
        given = f"({', '.join(arguments)})" if arguments else ""
        sql = f"SELECT * FROM {table} {alias} WHERE {where} AND {is_first} ORDER BY {order}{limit}"

        def read(around: dict[str, Any]) -> list[Any]:
            keys = () if relation is None else (around[relation.own],) * sql.count("?")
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
            if relation.is_many or not self.draw(st.booleans()):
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
                if referred is not None and ids:  # without a row to update, no parent is inserted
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


def query(field: str) -> str:
    return f"query {'($none: Int)' * ('$none' in field)} {{ {field} }}"


@settings(max_examples=40, deadline=None)
@given(ROLES, st.data())
def test_operations_are_the_sql_they_stand_for(db: phantomdb.Database, role: str, data: st.DataObject) -> None:
    with db.session(role=role) as session:
        generator = Generator(data.draw, session, omits=True)
        table = generator.choose(["a", "b", "c"])
        text, read = generator.rows(table, None, 2)
        operation, expected = query(table + text), json.dumps({"data": {table: read({})}})
        for executor in ("auto", "row", "vector"):
            if executor != "auto":
                session.sql(f"SET phantomdb.executor = {executor}")
            found = json.loads(session.graphql(operation).json, object_pairs_hook=list)
            assert found == json.loads(expected, object_pairs_hook=list), (executor, operation)


@settings(max_examples=60, deadline=None)
@given(ROLES, st.data())
def test_groups_are_the_sql_they_stand_for(db: phantomdb.Database, role: str, data: st.DataObject) -> None:
    generator = Generator(data.draw, db, omits=True)
    table = generator.choose(["a", "b", "c"])
    keys = data.draw(st.lists(st.sampled_from(["n", "s"]), min_size=1, unique=True))
    where, where_sql = generator.condition(table, "t", 1)
    having, having_sql = generator.having(2)
    listed, selected = ", ".join(keys), " ".join(keys)
    parent = generator.choose(["", *(name for name, one in RELATIONS[table].items() if not one.is_list)])
    if parent:
        listed += f", (SELECT ARRAY[p.n] FROM {parent} p WHERE p.id = t.{parent}_id)"
        selected += f" {parent} {{ n }}"
    operation = query(f"{table}Groups(where: {where}, having: {having}) {{ key {{ {selected} }} count }}")
    numbers = ", ".join(str(number + 1) for number in range(len(keys) + bool(parent)))
    with db.session(role=role) as session:
        rows = session.sql(f"""SELECT {listed}, count(*) FROM {table} t WHERE {where_sql or "TRUE"} GROUP BY {numbers}
                               HAVING {having_sql} ORDER BY {numbers}""").fetchall()
        found = session.graphql(operation).data
    related = [{parent: row[-2] and {"n": row[-2][0]}} if parent else {} for row in rows]
    assert found == {
        f"{table}Groups": [
            {"key": dict(zip(keys, row, strict=False)) | more, "count": row[-1]}
            for row, more in zip(rows, related, strict=True)
        ]
    }, operation


def _flat_change(generator: Generator) -> tuple[str, list[str]]:
    """A field of Mutation that gives a count, and statements, of which the last one has that count."""
    kind, number = generator.choose(["update", "delete", "view", "links", "upsert"]), generator.choose(range(4))
    where, sql = generator.condition("c", "t", 2)
    if kind == "update":
        return f"updateCMany(where: {where}, inc: {{n: {number}}})", [f"UPDATE c t SET n = n + {number} WHERE {sql}"]
    if kind == "delete":
        return f"deleteCMany(where: {where})", [f"DELETE FROM c t WHERE {sql}"]
    if kind == "view":
        return (
            f"updateSomeCMany(where: {{b: {{n: {{ne: {number}}}}}}}, set: {{n: {number}}})",
            [f"UPDATE some_c t SET n = {number} WHERE EXISTS (SELECT FROM b WHERE b.id = t.b_id AND b.n <> {number})"],
        )
    own = generator.choose(range(6))
    link = f"INSERT INTO a_c SELECT {own}, {{0}} WHERE NOT EXISTS (SELECT FROM a_c WHERE a_id = {own} AND c_id = {{0}})"
    if kind == "links":
        actions = f"disconnect: {where}, connect: {{id: {{eq: {number}}}}}"
        steps = [
            f"DELETE FROM a_c WHERE a_id = {own} AND c_id IN (SELECT id FROM c t WHERE {sql})",
            f"SELECT 1 / count(*) FROM c WHERE id = {number}",
            link.format(number),
        ]
    else:
        key = generator.choose([1, 2, 5, 91])
        actions = f"insert: {{id: {key}, bId: 1, n: {number}, _upsertBy: ID}}"
        steps = [
            f"INSERT INTO c VALUES ({key}, 1, {number}) ON CONFLICT (id) DO UPDATE SET b_id = 1, n = {number}",
            link.format(key),
        ]
    field = f"updateAMany(where: {{id: {{eq: {own}}}}}, set: {{c: {{{actions}}}}})"
    return field, [*steps, f"UPDATE a SET n = n WHERE id = {own}"]


@settings(max_examples=60, deadline=None)
@given(ROLES, st.data())
def test_counted_changes_are_the_sql_they_stand_for(db: phantomdb.Database, role: str, data: st.DataObject) -> None:
    field, statements = _flat_change(Generator(data.draw, db))

    def outcome(change: Callable[[Any], int | None]) -> Any:
        """The count and all rows, also the hidden ones; None: it was refused."""
        with db.session() as session:
            session.sql(f"BEGIN; SET ROLE {role}" if role == "member" else "BEGIN")
            try:
                count = change(session)
            except QueryError:
                return None
            else:
                tables = [f"RESET ROLE; SELECT * FROM {name} ORDER BY 1, 2" for name in ("c", "a_c")]
                return None if count is None else (count, [session.sql(text).fetchall() for text in tables])
            finally:
                session.sql("ROLLBACK")

    def by_graphql(session: Any) -> int | None:
        response = session.graphql(f"mutation {{ changed: {field} {{ count }} }}")
        assert response.errors is None or response.errors[0]["extensions"]["code"] != "internal"
        return response.data and response.data["changed"]["count"]

    assert outcome(by_graphql) == outcome(lambda session: [session.sql(one).row_count for one in statements][-1]), field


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
