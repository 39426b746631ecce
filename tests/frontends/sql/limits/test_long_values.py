"""A cell of VALUES that is made from the one above it is what binding it would give."""

from __future__ import annotations

import random
from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.frontends.sql import descriptions
from phantomdb.frontends.sql.binding.binders import ValuesColumn
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.frontends.sql.parameters import parameter_types
from phantomdb.frontends.sql.statements import Statements
from phantomdb.frontends.sql.syntax.parse import Statement
from phantomdb.query.errors import QueryError

TABLES = """CREATE TYPE mood AS ENUM ('1', '2'); CREATE DOMAIN small AS int CHECK (VALUE < 9);
    CREATE TABLE t (i int DEFAULT 7, s varchar(3), m mood, d small, j jsonb); CREATE COLLECTION c"""
LEAVES = ("?", "?", "?", "?", "$1", "1", "2", "'1'", "'2'", "NULL", "DEFAULT", "1.5")
CASTS = ("", "", "", "::int", "::text", "::varchar(1)", "::varchar(2)", "::small", "::mood", "::text::int")
FORMS = (
    "INSERT INTO t (i, s) VALUES {}",
    "INSERT INTO t (m, d) VALUES {}",
    "INSERT INTO t (j, s) VALUES {}",
    "INSERT INTO c (a, b) VALUES {}",
    "INSERT INTO t (i, s) SELECT a::int, b FROM (VALUES {}) v (a, b)",
    "VALUES {}",
)
OIDS = (0, 0, 0, 23, 20, 25, 1043)


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(TABLES)
        yield database


def statement_of(chance: random.Random) -> Statement:
    row, rows = [(chance.choice(LEAVES), chance.choice(CASTS)) for _ in range(2)], []
    for _ in range(4):
        row = [
            (chance.choice([leaf] * 4 + [chance.choice(LEAVES)]), chance.choice([cast] * 4 + [chance.choice(CASTS)]))
            for leaf, cast in row
        ]
        rows.append("({})".format(", ".join(leaf + cast * (leaf != "DEFAULT") for leaf, cast in row)))
    text, *rest = chance.choice(FORMS).format(", ".join(rows)).split("?")
    return Statement(text + "".join(f"${number}{part}" for number, part in enumerate(rest, 1)))


def outcome(db: phantomdb.Database, statement: Statement, oids: list[int]) -> str:
    """The types that its parameters are asked for, and its plan with those."""
    session = db.session()
    sql, declared = SqlSession(session), list(map(Statements(session).type_of, oids))
    try:
        types = descriptions.parameters_of(sql, statement, declared[: len(statement.parameters)])
        binder = sql.binder(statement, parameter_types(statement.parameters, types, ()))
        with sql.binding(binder.names):
            return repr((types, binder.statement(statement.node)))
    except QueryError as error:
        return f"{error.code} at {error.position}"


@pytest.mark.slow
def test_types_plans_and_errors_are_those_of_binding_each_cell(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    chance = random.Random(1)
    cases = [(statement_of(chance), chance.choices(OIDS[: chance.choice([1, 7])], k=8)) for _ in range(500)]
    found = [outcome(db, *case) for case in cases]
    assert sum("Parameter" in one for one in found) > 100
    monkeypatch.setattr(ValuesColumn, "_from_above", lambda *_: None)
    for case, one in zip(cases, found, strict=True):
        assert one == outcome(db, *case), case


def test_a_parameter_takes_no_type_from_another_use_of_the_one_above(db: phantomdb.Database) -> None:
    statement = Statement("VALUES ($1, $1::int), ($2, 1)")
    assert list(map(str, descriptions.parameters_of(SqlSession(db.session()), statement, ()))) == ["integer", "text"]
