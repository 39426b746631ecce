"""Answers do not depend on what was asked before: a database that has seen thousands of statements, filters and
operations answers as one that was just opened.

Plans are shared among requests that differ in their values alone, in the cache of one database. So the requests are of
few shapes, with ever other values, classes and lengths of values.
"""

from __future__ import annotations

import datetime
import json
import random
import re
from decimal import Decimal
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.query.errors import InvalidDatetime, InvalidTextRepresentation

pytestmark = pytest.mark.slow

Request = tuple[str, Any, Any]  # language, text or filter, parameters or options
DAYS = [datetime.date(2024, 2, 29), datetime.date(1999, 12, 31), datetime.date(2000, 1, 1)]
TEXTS = ["", "a", "ab", "abc", "A", "a%", "it's", "ü", "7", "2024-02-29", "x" * 70, "null"]
NUMBERS = [0, 1, 2, 3, 7, -1, 30, 1 << 31, 1 << 40, 1 << 64]
QUOTED = re.compile(r"(?:E|date )?'(?:[^']|'')*'")
SHAPES = 40  # of a seed
SETUP = """
CREATE TABLE t (id integer PRIMARY KEY, a integer, b bigint, n numeric(10, 2), r double precision, s text, v varchar(5),
                day date, o boolean, j jsonb, list integer[]);
CREATE INDEX t_a ON t (a);
CREATE INDEX t_s ON t (s) WHERE o;
CREATE COLLECTION c;
"""


def prepared() -> MemoryFileSystem:
    """A closed database with rows and documents of all kinds."""
    files, choose = MemoryFileSystem(), random.Random(3)
    with phantomdb.open("/db", file_system=files, durability="none") as db:
        db.sql(SETUP)
        for key in range(40):
            row = [
                choose.choice(values)
                for values in (
                    [None, *NUMBERS[:7]],
                    NUMBERS[:9],
                    [None, Decimal("1.5"), 2],
                    [0.5, 1.0, -2.0],
                    [None, *TEXTS],
                    ["a", "ab", ""],
                    [None, *DAYS],
                    [None, True, False],
                    [{"k": 1}, {"k": "a"}, None],
                    [[1, 2], [], None],
                )
            ]
            db.sql(f"INSERT INTO t VALUES ({', '.join('?' * 11)})", [key, *row])
        db.collection("c").insert_many(
            [
                {
                    "_id": key,
                    **({} if key % 7 == 0 else {"a": document_value(choose)}),
                    "s": choose.choice(TEXTS),
                    "in": {"x": choose.choice([1, 2.0, "1", None])},
                    "list": choose.choice([[], [1, 2], ["a", {"y": 1}]]),
                }
                for key in range(60)
            ]
        )
    return files


def document_value(choose: random.Random) -> Any:
    return choose.choice(
        [
            None,
            True,
            0,
            1,
            2,
            1.0,
            2.5,
            "a",
            "1",
            [1, 2],
            [],
            {"x": 1},
            datetime.datetime(2024, 1, 1),
            choose.choice(TEXTS),
            choose.choice(NUMBERS[:9]),
        ]
    )


class Requests:
    """`shape` chooses what a request looks like, again and again the same; `choose` the values in it."""

    def __init__(self, seed: int) -> None:
        self.seed, self.choose = seed, random.Random(seed)
        self.shape = self.choose

    def make(self) -> Request:
        self.shape = random.Random(SHAPES * self.seed + self.choose.randrange(SHAPES))
        return self.shape.choice([self.sql, self.sql, self.parameters, self.find, self.find, self.graphql])()

    # ---------------------------------------------------------------- SQL

    def literal(self) -> str:
        pick = self.choose.choice
        return pick(
            [
                str(pick(NUMBERS)),
                str(pick(NUMBERS)),
                "'" + pick(TEXTS).replace("'", "''") + "'",
                "null",
                "'{1,2}'",
                pick(["1.5", "2.0", "1e2", "0.50"]),
                pick(["true", "false"]),
                f"date '{pick(DAYS)}'",
                f"'{pick(DAYS)}'",
                f"{pick(NUMBERS)}::text",
                f"-{pick(NUMBERS)}",
                "E'a\\x62'",
                "'{\"k\": 1}'",
            ]
        )

    def literals(self) -> str:
        return ", ".join(self.literal() for _ in range(self.choose.choice([1, 1, 2, 3, 8, 40])))

    def sql(self) -> Request:
        """% is a literal, %% several, # a small number."""
        column = self.shape.choice(["id", "a", "b", "n", "r", "s", "v", "day", "o", "j", "list"])
        text = self.shape.choice(
            [
                f"SELECT id FROM t WHERE {column} = %",
                f"SELECT id FROM t WHERE {column} IN (%%)",
                f"SELECT id, {column} FROM t WHERE {column} > % ORDER BY #, 1",
                f"SELECT id FROM t WHERE {column} NOT IN (%%) AND a = %",
                f"SELECT id FROM t WHERE {column} BETWEEN % AND % ORDER BY id LIMIT #",
                "SELECT id FROM t WHERE s LIKE % AND o ORDER BY id OFFSET #",
                f"SELECT id, {column} + % FROM t WHERE id = #",
                f"SELECT {column}, id + # FROM t WHERE a = #",
                "SELECT %, %",
                "SELECT * FROM (VALUES (%), (%)) v(x) ORDER BY 1",
                "SELECT a / #, count(*) FROM t GROUP BY a / # ORDER BY #, 2, 1",
                f"SELECT count(*) FROM t WHERE a = % OR a = % AND NOT {column} = %",
                f"INSERT INTO t (id, {column}) VALUES (10#, %) RETURNING *",
                "INSERT INTO t (id, a, s) VALUES (100, %, %), (101, %, %) RETURNING *",
                f"UPDATE t SET {column} = % WHERE id = # RETURNING *",
                "UPDATE t SET a = a + % WHERE id < # RETURNING id, a",
                f"DELETE FROM t WHERE {column} = % RETURNING id",
                "SELECT id FROM t WHERE j -> 'k' = % OR j ->> 'k' = %",
                "SELECT _id FROM c WHERE s = % AND a = % ORDER BY _id",
            ]
        )
        made = {"%": self.literal, "%%": self.literals, "#": lambda: str(self.choose.choice([1, 2, 3]))}
        return "sql", re.sub("%%?|#", lambda match: made[match[0]](), text), []

    def parameters(self) -> Request:
        """One text, with values of other classes each time."""
        text = self.shape.choice(
            [
                "SELECT id FROM t WHERE a = ?",
                "SELECT id FROM t WHERE s = ? OR s = ?",
                "SELECT id FROM t WHERE b IN (?, ?, ?)",
                "SELECT id FROM t WHERE a = ANY (?)",
                "SELECT ?, ?",
                "UPDATE t SET s = ?, a = ? WHERE id = ? RETURNING *",
                "SELECT n + ? FROM t WHERE id = 2",
                "INSERT INTO t (id, day, j) VALUES (100, ?, ?) RETURNING *",
                "SELECT id FROM t ORDER BY id LIMIT ?",
                "SELECT a + ?, count(*) FROM t GROUP BY a + ? ORDER BY 1",
                "SELECT coalesce(?, a) FROM t ORDER BY id LIMIT 2",
            ]
        )
        return (
            "sql",
            text,
            [
                self.choose.choice(
                    [
                        self.choose.choice(NUMBERS),
                        self.choose.choice(TEXTS),
                        self.choose.choice(DAYS),
                        None,
                        1.5,
                        True,
                        Decimal("1.50"),
                        Decimal(2),
                        [1, 2],
                        [],
                        {"k": 1},
                        b"a",
                        datetime.datetime(2024, 2, 29, 1),
                    ]
                )
                for _ in range(text.count("?"))
            ],
        )

    # ---------------------------------------------------------------- documents, GraphQL

    def condition(self) -> Any:
        pick, value = self.choose.choice, lambda: document_value(self.choose)
        return self.shape.choice(
            [
                value,
                value,
                lambda: {"$gt": value()},
                lambda: {"$lte": value()},
                lambda: {"$ne": value()},
                lambda: {"$exists": pick([True, False])},
                lambda: {"$in": [value() for _ in range(pick([0, 1, 2, 5, 30]))]},
                lambda: {"$nin": [value() for _ in range(pick([0, 1, 2, 5]))]},
                lambda: {"$not": {"$gt": value()}},
                lambda: {"$gte": value(), "$lt": value()},
                lambda: {"$size": pick([0, 1, 2])},
                lambda: {"$elemMatch": {"$gt": value()}},
                lambda: {"$type": pick(["int", "string", "null", "array"])},
                lambda: {"$mod": [pick([2, 3]), pick([0, 1])]},
                lambda: {"$regex": pick(["^a", "b$", "A"]), "$options": pick(["", "i"])},
            ]
        )()

    def find(self) -> Request:
        pick = self.shape.choice
        names = ["a", "s", "_id", "in.x", "list", "list.0", "list.y", "in", "missing"]
        parts = [
            {name: self.condition() for name in self.shape.sample(names, pick([1, 1, 2]))}
            for _ in range(pick([1, 2, 3]))
        ]
        chosen = parts[0] if self.shape.random() < 0.7 else {pick(["$or", "$and", "$nor"]): parts}
        return (
            "find",
            chosen,
            {"limit": self.choose.choice([0, 0, 1, 5]), "sort": pick([[("_id", 1)], [("a", 1), ("_id", -1)]])},
        )

    def graphql(self) -> Request:
        pick = self.choose.choice
        column, values = self.shape.choice(
            [("a", NUMBERS), ("id", NUMBERS), ("r", [0.5, 1]), ("s", TEXTS), ("v", TEXTS)]
        )
        name = self.shape.choice(["eq", "ne", "lt", "gte", "in"])
        value = [pick(values) for _ in range(pick([0, 1, 3]))] if name == "in" else pick(values)
        selection = self.shape.choice(["{ id a s }", "{ id }"])
        rest = f"orderBy: [{{id: ASC}}], limit: {pick([1, 5, 50])}"
        if self.shape.choice([True, False]):
            return "graphql", f"{{ t(where: {{{column}: {{{name}: {json.dumps(value)}}}}}, {rest}) {selection} }}", {}
        return "graphql", f"query ($w: TWhere) {{ t(where: $w, {rest}) {selection} }}", {"w": {column: {name: value}}}


def answer(db: phantomdb.Database, request: Request) -> str:
    """What comes of it, in a transaction that is undone."""
    language, text, more = request
    with db.transaction() as txn:
        try:
            if language == "sql":
                result = txn.sql(text, more)
                return repr((result.names, result.types, result.fetchall()))
            if language == "find":
                return repr(list(txn.collection("c").find(text, **more)))
            response = txn.graphql(text, more)
            return repr(response.data) if not response.errors else "refused"
        except (PhantomError, ValueError, TypeError):
            return "refused"  # of several reasons any may be the one that is told
        finally:
            txn.rollback()


def with_invalid_texts_as_parameters(db: phantomdb.Database, text: str) -> Request:
    """The statement with parameters in place of its quoted constants, if one of these is no value of its type.

    That is the one difference that the manual allows: such a constant fails a new statement at once, but a statement
    that has run with other constants treats it as a parameter, which fails only when a row is compared with it.
    """
    values: list[str] = []

    def as_parameter(quoted: re.Match[str]) -> str:
        if quoted[0].startswith("date"):
            return quoted[0]
        values.append(db.sql(f"SELECT {quoted[0]}").scalar())
        return f"${len(values)}"

    try:
        db.sql(f"EXPLAIN {text}")
    except (InvalidTextRepresentation, InvalidDatetime):
        text = QUOTED.sub(as_parameter, text)
    except PhantomError:
        pass
    return "sql", text, values


def compare(seed: int, count: int, each: int) -> None:
    """Asks `count` requests of one database, and one of `each` of another as well, which is opened for it."""
    requests = Requests(seed)
    with phantomdb.open("/db", file_system=prepared(), durability="none") as used:
        files = prepared()
        for number in range(count):
            request = requests.make()
            found = answer(used, request)
            if number % each == 0:
                with phantomdb.open("/db", file_system=files, durability="none") as fresh:
                    expected = answer(fresh, request)
                    if expected == "refused" != found and request[0] == "sql" and not request[2]:
                        expected = answer(fresh, with_invalid_texts_as_parameters(fresh, request[1]))
                assert found == expected, f"request {number} of seed {seed}: {request}"


@pytest.mark.parametrize(
    "text", ["SELECT ?", "SELECT n + ? FROM t WHERE id = 2", "SELECT x + 2147483647 FROM (SELECT ? AS x OFFSET 0) s"]
)
def test_a_column_has_the_type_that_the_present_parameter_gives_it(text: str) -> None:
    def last_answer(*values: object) -> str:
        with phantomdb.open("/db", file_system=files, durability="none") as db:
            return [answer(db, ("sql", text, [value])) for value in values][-1]

    files = prepared()
    for earlier, value in [(1 << 40, 7), (7, 1 << 40), (7, None)]:
        assert last_answer(earlier, earlier, value) == last_answer(value)


def test_an_invalid_constant_of_a_repeated_statement_is_treated_as_a_parameter() -> None:
    text = "SELECT id FROM t WHERE id = {} AND day NOT IN ({})"
    with phantomdb.open("/db", file_system=prepared(), durability="none") as db:
        assert answer(db, ("sql", text.format(99, "'x'"), [])) == "refused"
        assert with_invalid_texts_as_parameters(db, text.format(99, "'x'")) == ("sql", text.format(99, "$1"), ["x"])
        db.sql("UPDATE t SET day = '2000-01-01' WHERE id = 1")
        for day in DAYS:
            db.sql(text.format(day.day, f"'{day}'"))
        assert answer(db, ("sql", text.format(99, "'x'"), [])) == answer(db, ("sql", text.format(99, "$1"), ["x"]))
        assert answer(db, ("sql", text.format(1, "'x'"), [])) == "refused"


@pytest.mark.heavy
@pytest.mark.parametrize("seed", range(2))
def test_answers_do_not_depend_on_what_was_asked_before(seed: int) -> None:
    compare(seed, 1500, 10)


@pytest.mark.long
@pytest.mark.seeds(1, first=100)
def test_answers_do_not_depend_on_earlier_queries_in_long_runs(seed: int) -> None:
    compare(seed, 50_000, 20)
