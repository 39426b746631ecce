"""Parameters without declared types get PostgreSQL's, by which drivers such as pgx and sqlx encode their values."""

from __future__ import annotations

import re

import psycopg
import pytest

from tests.support.postgresql.both_servers import Both, Server

pytestmark = pytest.mark.slow

TABLE = "CREATE TABLE job (id bigint PRIMARY KEY, name varchar(20), tags text[], at timestamptz, data jsonb);"
STATEMENTS = [
    "SELECT 1 FROM job WHERE $1::bigint[] IS NULL OR cardinality($1) = 0 OR id IN (SELECT unnest($1))",
    "SELECT $1::timestamptz, $1 - $2::interval, $3::jsonb, $3 -> $4::int",
]


def described(server: Server, database: str, statement: str) -> tuple[object, list[int]]:
    """The types of the parameters and of the columns."""
    with server.connect(database) as connection:
        nulls = [None] * len(set(re.findall(r"\$\d", statement)))
        columns = psycopg.RawCursor(connection).execute(statement, nulls, prepare=True).description or ()
        parameters = connection.execute("SELECT parameter_types::text FROM pg_prepared_statements").fetchall()
        return parameters, [column.type_code for column in columns]


def test_statements_are_described_as_by_postgresql(both: Both) -> None:
    database = both.database(TABLE)
    theirs, ours = ({text: described(server, database, text) for text in STATEMENTS} for server in both)
    assert ours == theirs
