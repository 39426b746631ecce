"""Each program of programs.toml migrates, and works a day with two workers."""

from __future__ import annotations

from pathlib import Path

import psycopg
import pytest

from tests.support.applications import LEAST_ROWS, Application, Program, installed, programs
from tests.support.paths import ROOT

# What tutorials have the admin do in the database "shop" of a new user, and the programs that are tried after it.
SETUPS = {
    "ALTER DATABASE shop OWNER TO app": ("graphile_worker", "procrastinate"),
    "ALTER DATABASE shop OWNER TO app; ALTER USER app CREATEDB": ("django",),  # its tests make databases
    "GRANT ALL PRIVILEGES ON DATABASE shop TO app; GRANT ALL ON SCHEMA public TO app": ("knex", "pg_boss"),
    "CREATE SCHEMA AUTHORIZATION app": ("sqlalchemy",),
}
SHARDED = ("celery", "graphile_worker", "knex", "pg_boss", "procrastinate", "sqlalchemy", "typeorm")
FIRST_KEY_COLUMNS = """
    SELECT c.oid::regclass::text, quote_ident(attname)
    FROM pg_constraint JOIN pg_class c ON c.oid = conrelid JOIN pg_attribute ON (attrelid, attnum) = (c.oid, conkey[1])
    WHERE contype = 'p' AND NOT relispartition AND relnamespace::regnamespace::text !~ '^(pg_|information_schema)'"""


@pytest.mark.long(split=True)
@pytest.mark.parametrize("server", ["url", "postgresql_url"], ids=["phantomdb", "postgresql"])
@pytest.mark.parametrize("program", programs(), ids=lambda program: program.name)
def test_two_workers_do_the_work_of_a_day(
    program: Program, server: str, request: pytest.FixtureRequest, tmp_path: Path
) -> None:
    """With PostgreSQL, it shows that a script expects what the program does there."""
    url = program.database_at(request.getfixturevalue(server))
    application = Application(installed(program.script, program.packages), url, tmp_path)
    application.migrate()
    program.fill(url, LEAST_ROWS)
    application.day()


@pytest.mark.long(split=True)
@pytest.mark.parametrize("server", ["url", "postgresql_url"], ids=["phantomdb", "postgresql"])
@pytest.mark.parametrize(
    ("program", "setup"),
    [pytest.param(one, setup, id=one.name) for one in programs() for setup in SETUPS if one.name in SETUPS[setup]],
)
def test_a_program_runs_as_an_ordinary_user(
    program: Program, setup: str, server: str, request: pytest.FixtureRequest, tmp_path: Path
) -> None:
    admins = request.getfixturevalue(server)
    with psycopg.connect(admins, autocommit=True) as admin:
        admin.execute("CREATE USER app WITH ENCRYPTED PASSWORD 'secret'")
        admin.execute("ALTER ROLE app SET client_encoding TO 'utf8'; ALTER ROLE app SET timezone TO 'UTC'")
        admin.execute("CREATE DATABASE shop")
    with psycopg.connect(admins, dbname="shop", autocommit=True) as admin:
        admin.execute(setup)
        url = f"postgresql://app:secret@{admin.info.host}:{admin.info.port}/shop"
        application = Application(installed(program.script, program.packages), url, tmp_path)
        application.migrate()
        program.fill(url, LEAST_ROWS)
        application.day()
        owners = "SELECT DISTINCT tableowner FROM pg_tables WHERE schemaname !~ '^(pg_|information_schema)'"
        assert admin.execute(owners).fetchall() == [("app",)]


@pytest.mark.long(split=True)
@pytest.mark.parametrize("program", [one for one in programs() if one.name in SHARDED], ids=lambda one: one.name)
def test_a_program_runs_with_all_its_tables_sharded(program: Program, cluster_url: str, tmp_path: Path) -> None:
    application = Application(installed(program.script, program.packages), cluster_url, tmp_path)
    application.run("migrate")
    with psycopg.connect(cluster_url, autocommit=True) as connection:
        keys = connection.execute(FIRST_KEY_COLUMNS).fetchall()
        assert keys
        for table, column in keys:
            connection.execute(f"ALTER TABLE {table} PARTITION BY HASH ({column})")
    application.run("migrate")
    program.fill(cluster_url, LEAST_ROWS)
    application.day()


def test_the_manual_lists_each_program_with_its_version() -> None:
    page = (ROOT / "docs" / "guides" / "applications.md").read_text()
    assert [program.name for program in programs() if f"| {program.title} | {program.version} |" not in page] == []
