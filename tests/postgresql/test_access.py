"""The same tables, grants, policies, role and claims give the same rows and SQLSTATEs as in PostgreSQL."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable
from random import Random
from typing import Any

import psycopg
import pytest

import phantomdb
from phantomdb.query.errors import QueryError
from tests.support.postgresql import random_access
from tests.support.postgresql.server import PostgresServer

pytestmark = pytest.mark.slow

Run = Callable[[str], tuple[object, int]]
# Where no policy admits a row, PostgreSQL's planner drops the other side of a join, and with it the check of its
# rights. These policies admit no row either, but the planner cannot tell.
NEVER_PLAINLY_FALSE = [f"CREATE POLICY never ON {table} USING (current_user = '')" for table in random_access.TABLES]


def outcome(run: Run, text: str) -> object:
    try:
        rows, count = run(text)
    except (QueryError, psycopg.Error) as error:
        return error.sqlstate
    return (None if rows is None else sorted(map(repr, rows))), max(count, 0)  # type: ignore[call-overload]


def as_user(run: Run, role: str, claims: str, text: str, *settings: str) -> list[object]:
    """What the statement gives, and the tables after it. It is rolled back."""
    for before in ("BEGIN", *settings, f"SET LOCAL request.jwt.claims = '{claims}'", f"SET LOCAL ROLE {role}"):
        run(before)
    found = [outcome(run, text)]
    if not isinstance(found[0], str) and not text.startswith("SELECT"):
        run("RESET ROLE")
        found += [outcome(run, f"SELECT * FROM {table}") for table in random_access.TABLES]
    run("ROLLBACK")
    return found


@pytest.mark.heavy
@pytest.mark.seeds(4)
def test_random_rules_give_postgresqls_rows_and_errors(postgresql: PostgresServer, seed: int) -> None:
    random, seen = Random(seed), Counter[str]()
    with postgresql.connect() as connection, phantomdb.open(":memory:") as db:

        def theirs(text: str) -> tuple[Any, int]:
            cursor = connection.execute(text.encode())
            return cursor.fetchall() if cursor.description else None, cursor.rowcount

        def ours(text: str) -> tuple[Any, int]:
            result = db.sql(text)
            rows = result.fetchall() if result.has_rows else None
            return rows, result.row_count if rows is None else len(rows)

        def define(text: str) -> None:
            history.append(text)
            assert outcome(ours, text) == outcome(theirs, text), text

        history: list[str] = []
        theirs(
            "CREATE SCHEMA judged; ALTER SCHEMA public RENAME TO kept; ALTER SCHEMA judged RENAME TO public; "
            "GRANT USAGE ON SCHEMA public TO PUBLIC"
        )
        try:
            for text in random_access.schema(random):
                define(text)
            for _ in range(120):
                if random.random() < 0.1:
                    define(random_access.rule(random))
                claims = json.dumps({"sub": random.choice(random_access.USERS), "level": random.randint(0, 5)})
                asked = random.choice(random_access.ROLES), claims, random_access.statement(random)
                wanted = as_user(theirs, *asked)
                seen[wanted[0] if isinstance(wanted[0], str) else "rows"] += 1
                for settings in ((), (), ("SET LOCAL phantomdb.executor = vector",)):  # fresh, warm, DuckDB
                    got = as_user(ours, *asked, *settings)
                    if got[0] == "42501" and not isinstance(wanted[0], str):
                        wanted = as_user(theirs, *asked, *NEVER_PLAINLY_FALSE)
                    if got != wanted and not _is_either(got[0], wanted[0]):
                        print(*[text for text in history if not text.startswith("INSERT")], sep=";\n")
                        assert got == wanted, (*asked, *settings)
        finally:
            theirs("ROLLBACK")
            theirs(
                "DROP SCHEMA public CASCADE; ALTER SCHEMA kept RENAME TO public; "
                f"DROP ROLE IF EXISTS {', '.join(random_access.ROLES)}"
            )
    assert seen["rows"] > 5 and seen["42501"] > 0


def _is_either(got: object, wanted: object) -> bool:
    """A statement that lacks a privilege and meets a recursive policy has two faults; PostgreSQL finds the second
    first."""
    return (got, wanted) == ("42501", "42P17")
