"""Random functions and triggers (random_routines.py) give the same results, errors, notices and rows as in PostgreSQL,
at each isolation level."""

from __future__ import annotations

import random

import pytest

import phantomdb
from phantomdb.frontends.sql.frontend import SqlSession
from tests.support.postgresql.answers import Answer, complaint, judge_of, ours, theirs
from tests.support.postgresql.random_routines import DEFINITIONS, TABLES, Routines
from tests.support.postgresql.server import PostgresServer

pytestmark = pytest.mark.slow

LEVELS = ("read committed", "repeatable read", "serializable")
FUNCTIONS, TRIGGERS, STATEMENTS = 6, 2, 25  # of a seed


def compare(server: PostgresServer, seed: int, level: str) -> None:
    maker, notices, history = Routines(random.Random(seed)), list[str](), list[str]()
    with judge_of(server.connect()) as judge, phantomdb.open(":memory:") as db:
        judge.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public; SET statement_timeout = '20s'")
        judge.add_notice_handler(lambda notice: notices.append(notice.message_primary or ""))
        session = SqlSession(db.session())

        def both(statement: str) -> bool:
            notices.clear()
            expected, found = theirs(judge, statement), ours(session, statement)
            history.extend([statement] if statement.startswith("CREATE") else [])
            wrong = complaint(expected, found, "ORDER BY g" in statement)
            if isinstance(expected, Answer) and not wrong and sorted(notices) != sorted(session.notices):
                wrong = f"notices {notices} and {session.notices}"
            assert not wrong, "\n".join(
                [*history, f"{wrong}: {statement}", f"  PostgreSQL: {expected}", f"  PhantomDB:  {found}"]
            )
            return isinstance(expected, Answer)

        made = [
            DEFINITIONS,
            f"SET default_transaction_isolation = '{level}'",
            *[maker.function() for _ in range(FUNCTIONS)],
            *[statement for number in range(TRIGGERS) for statement in maker.trigger(number)],
        ]
        assert all(map(both, made))
        answered = 0
        for _ in range(STATEMENTS):
            statement, is_alone = maker.statement(), maker.choose.random() < 0.4
            history.append(statement)
            answered += both(statement) if is_alone else both("BEGIN") and both(statement)
            if not is_alone:
                both(maker.choose.choice(["COMMIT", "COMMIT", "ROLLBACK"]))
            assert all(both(f"TABLE {table}") for table in TABLES)
        assert answered >= 3  # else the errors would hide all other differences


@pytest.mark.heavy
@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("seed", range(3))
def test_random_routines_behave_as_in_postgresql(postgresql: PostgresServer, seed: int, level: str) -> None:
    compare(postgresql, 3 * seed + LEVELS.index(level), level)


@pytest.mark.long
@pytest.mark.seeds(30, first=1000)
def test_many_random_routines_behave_as_in_postgresql(postgresql: PostgresServer, seed: int) -> None:
    compare(postgresql, seed, LEVELS[seed % 3])
