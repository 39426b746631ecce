"""pgloader, postgres_exporter and pg_activity, from Debian's packages. With PostgreSQL, a test shows that it expects
what the tool does there."""

from __future__ import annotations

import os
import pty
import re
import select
import sqlite3
import subprocess
import termios
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import httpx
import psycopg
import pytest

from phantomdb.server.listening import reserve
from tests.support.postgresql.server import PostgresServer, needed_programs
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.slow


@pytest.fixture(params=["phantomdb", pytest.param("postgresql", marks=pytest.mark.long)])
def target(request: pytest.FixtureRequest) -> Iterator[str]:
    if request.param == "phantomdb":
        yield request.getfixturevalue("url")
        return
    server = PostgresServer(needed_programs(), has_port=True, superuser="postgres")
    yield f"postgresql://postgres@127.0.0.1:{server.port}/postgres"
    server.stop()


def pgloader(folder: Path, *arguments: str) -> str:
    command = ["pgloader", "--root-dir", str(folder), *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False, cwd=folder)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.needs("pgloader")
def test_pgloader_sets_the_bad_rows_aside(target: str, tmp_path: Path) -> None:
    bad = {300: "300,x", 500: "y,1", 700: "1,1", 900: "900,-1"}
    (tmp_path / "rows.csv").write_text("".join([f"{bad.get(n, f'{n},{n}')}\n" for n in range(1000)]))
    with psycopg.connect(target, autocommit=True) as client:
        client.execute("CREATE TABLE reading (id int PRIMARY KEY, n int CHECK (n >= 0))")
        options = ["--type", "csv", "--field", "id,n", "--with", "fields terminated by ','"]
        output = pgloader(tmp_path, *options, "rows.csv", f"{target}?tablename=reading")
        loaded = {number for (number,) in client.execute("SELECT id FROM reading")}
    assert set(range(1000)) - loaded == bad.keys(), output


@pytest.mark.needs("pgloader")
def test_pgloader_moves_a_sqlite_database(target: str, tmp_path: Path) -> None:
    with closing(sqlite3.connect(tmp_path / "old.db")) as old:
        old.executescript("""
            CREATE TABLE author (id integer PRIMARY KEY AUTOINCREMENT, name text NOT NULL UNIQUE);
            CREATE TABLE book (id integer PRIMARY KEY, author integer REFERENCES author (id), price real);
            CREATE INDEX by_price ON book (price);
            INSERT INTO author VALUES (4, 'Ada'); INSERT INTO book VALUES (1, 4, 9.5), (2, 4, NULL)""")
    output = pgloader(tmp_path, f"sqlite://{tmp_path}/old.db", target)
    assert "ERROR" not in output
    with psycopg.connect(target, autocommit=True) as client:
        assert client.execute("SELECT count(*), sum(price) FROM book").fetchall() == [(2, 9.5)]
        assert client.execute("INSERT INTO author (name) VALUES ('Bo') RETURNING id").fetchall() == [(5,)]
        with pytest.raises(psycopg.errors.ForeignKeyViolation):
            client.execute("INSERT INTO book VALUES (3, 9)")


@pytest.mark.needs("postgres-exporter")
def test_postgres_exporter_scrapes_without_errors(target: str, tmp_path: Path) -> None:
    with psycopg.connect(target, autocommit=True) as client:
        client.execute("CREATE TABLE item AS SELECT generate_series(1, 1000) AS id")
        database = f'datname="{client.info.dbname}"'
    with ExitStack() as stack:
        address = f"127.0.0.1:{stack.enter_context(reserve('127.0.0.1')).getsockname()[1]}"
        exporter = subprocess.Popen(
            ["prometheus-postgres-exporter", f"--web.listen-address={address}"],
            env={**os.environ, "DATA_SOURCE_NAME": f"{target}?sslmode=disable"},
            stderr=stack.enter_context((tmp_path / "log").open("w")),
        )
        stack.enter_context(exporter)
        stack.callback(exporter.kill)

        def scraped(name: str, label: str = "") -> float:
            try:
                page = httpx.get(f"http://{address}/metrics", timeout=PATIENCE_S, trust_env=False).text
            except httpx.ConnectError:
                return -1
            return float(match[1]) if (match := re.search(rf"(?m)^{name}\b.*{label}.* (\S+)$", page)) else -1

        until(lambda: scraped("pg_stat_database_tup_inserted", database) >= 1000)
        assert scraped("pg_stat_database_xact_commit", database) > 0 < scraped("pg_stat_database_numbackends", database)
        assert scraped("pg_settings_work_mem_bytes") == 4 << 20
        assert (scraped("pg_up"), scraped("pg_exporter_last_scrape_error")) == (1, 0)
    assert "level=error" not in (tmp_path / "log").read_text()


@pytest.mark.needs("pg-activity")
def test_pg_activity_shows_who_runs_waits_and_blocks(target: str) -> None:
    with ExitStack() as stack:
        holder, waiter = [stack.enter_context(closing(psycopg.connect(target, autocommit=True))) for _ in range(2)]
        holder.execute("CREATE TABLE item (id int)")
        holder.execute("BEGIN; LOCK item /* holding */")
        waiter.pgconn.send_query(b"SET lock_timeout = 0; BEGIN; LOCK item /* queued */")
        ours, theirs = pty.openpty()
        for descriptor in (ours, theirs):
            stack.callback(os.close, descriptor)
        termios.tcsetwinsize(theirs, (40, 250))
        info, terminal = holder.info, {"TERM": "xterm"}
        command = ["pg_activity", "-h", info.host, "-p", str(info.port), "-U", info.user, "-d", info.dbname]
        tool = subprocess.Popen(command, stdin=theirs, stdout=theirs, stderr=theirs, env=os.environ | terminal)
        stack.enter_context(tool)
        stack.callback(tool.kill)
        for key, page in ((b"", "RUNNING.*queued"), (b"2", "WAITING.*queued"), (b"3", "BLOCKING.*holding")):
            os.write(ours, key)
            shown, deadline = "", time.monotonic() + PATIENCE_S
            while not re.search(page, shown, re.DOTALL):
                assert tool.poll() is None and time.monotonic() < deadline, shown[-2000:]
                if select.select([ours], [], [], 0.1)[0]:
                    shown += os.read(ours, 1 << 16).decode(errors="replace")
