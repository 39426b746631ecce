"""PostgreSQL and PhantomDB give the same answers to random queries and changes.

A seed makes the tables (sample_tables.py), which both get, and the statements (random_statements.py). Where both
answer, names, types, rows and their order are equal; what may differ stands in differences.py.
"""

from __future__ import annotations

import random
from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.sql.frontend import SqlSession
from tests.support.postgresql.answers import Answer, Refusal, difference, judge_of, ours, theirs
from tests.support.postgresql.differences import ANSWERED, REFUSED, is_known
from tests.support.postgresql.random_statements import Queries
from tests.support.postgresql.sample_tables import TABLES, definitions
from tests.support.postgresql.server import PostgresServer

pytestmark = [pytest.mark.slow, pytest.mark.variants("sharded")]

QUERIES, CHANGES = 120, 40  # of a seed


class Both:
    """Both databases with the same tables."""

    def __init__(self, server: PostgresServer, session: SqlSession, seed: int) -> None:
        self.connection = judge_of(server.connect())
        self.connection.execute("SET statement_timeout = '20s'")
        self.session = session
        self.errors_of_values = 0  # here alone: few, see differences.py
        self.have_answered = False  # both, the last statement
        self.choose = random.Random(seed)
        self.run("DROP SCHEMA IF EXISTS public CASCADE; CREATE SCHEMA public")
        for statement in definitions(self.choose):
            self.run(statement)

    def run(self, statement: str) -> None:
        self.connection.execute(statement.encode())
        self.session.execute(statement)

    def complaint(self, sql: str, is_ordered: bool = False) -> str:
        """What is wrong with our answer; "": nothing."""
        expected, found = theirs(self.connection, sql), ours(self.session, sql)
        self.have_answered = isinstance(expected, Answer) and isinstance(found, Answer)
        wrong = ""
        if isinstance(expected, Answer) and isinstance(found, Answer):
            wrong = difference(expected, found, is_ordered)
        elif isinstance(found, Refusal) and isinstance(expected, Answer):
            is_of_values = found.sqlstate.startswith("22")
            self.errors_of_values += is_of_values
            wrong = "" if is_of_values or is_known(REFUSED, found.sqlstate, found.message) else "refused"
        elif isinstance(expected, Refusal) and isinstance(found, Answer):
            is_fine = expected.sqlstate[:2] in ("22", "57") or is_known(ANSWERED, expected.sqlstate, expected.message)
            wrong = "" if is_fine else "not refused"
        return f"{wrong}: {sql}\n  PostgreSQL: {_short(expected)}\n  PhantomDB:  {_short(found)}" if wrong else ""

    def close(self) -> None:
        self.connection.close()


def _short(answer: Answer | Refusal) -> str:
    return str(answer if isinstance(answer, Refusal) else (answer.names, answer.types, answer.rows[:20]))


@pytest.fixture
def session() -> Iterator[SqlSession]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db:
        made = SqlSession(db.session())
        yield made
        made.session.close()


def compare(server: PostgresServer, session: SqlSession, seed: int, queries: int, changes: int) -> None:
    both = Both(server, session, seed)
    maker = Queries(both.choose)
    try:
        wrong = [both.complaint(query.sql, query.is_ordered) for query in (maker.query() for _ in range(queries))]
        for _ in range(changes):
            change = maker.change().sql
            both.run("BEGIN")
            complaint = both.complaint(change)
            if not complaint and both.have_answered:
                complaint = next(filter(None, (both.complaint(f"TABLE {name}") for name in TABLES)), "")
            wrong.append(complaint and f"{change}\n{complaint}")
            both.run("ROLLBACK")
    finally:
        both.close()
    found = [complaint for complaint in wrong if complaint]
    assert both.errors_of_values < 0.03 * len(wrong) + 3
    assert not found, "\n".join([f"{len(found)} of {len(wrong)} with seed {seed}", *found[:10]])


@pytest.mark.heavy
@pytest.mark.parametrize("seed", range(4))
def test_random_statements_give_postgresqls_answers(postgresql: PostgresServer, session: SqlSession, seed: int) -> None:
    compare(postgresql, session, seed, QUERIES, CHANGES)


@pytest.mark.long
@pytest.mark.seeds(2, first=1000)
def test_many_random_statements_give_postgresqls_answers(
    postgresql: PostgresServer, session: SqlSession, seed: int
) -> None:
    compare(postgresql, session, seed, 10 * QUERIES, 10 * CHANGES)
