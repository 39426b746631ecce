"""`phantomdb run DIR -- COMMAND`, and `phantomdb copy` of the folder that it serves."""

from __future__ import annotations

import os
import pty
import signal
import subprocess
import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import psycopg
import pytest

import phantomdb
from phantomdb.client.folder import is_served
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.slow

CLI = [sys.executable, "-m", "phantomdb.cli"]
JDBC_DRIVER = Path("/usr/share/java/postgresql.jar")


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    folder = tmp_path_factory.mktemp("run")
    with phantomdb.connect(folder) as db:
        db.sql("CREATE TABLE item (id integer PRIMARY KEY); INSERT INTO item VALUES (7)")
        yield folder


def run(folder: Path, *command: str, **variables: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [*CLI, "run", str(folder), "--", *command],
        capture_output=True,
        text=True,
        timeout=PATIENCE_S,
        env=os.environ | variables,
        check=False,
    )


@pytest.mark.needs("postgresql")
def test_psql_needs_no_arguments_whatever_was_set_for_other_servers(folder: Path) -> None:
    script = 'psql -XAtc "SELECT id FROM item" && psql -XAtc "SELECT id + 1 FROM item" "$DATABASE_URL"'
    done = run(folder, "sh", "-c", script, PGSERVICE="production", PGSSLMODE="require", PGDATABASE="shop")
    assert (done.stdout, done.stderr) == ("7\n8\n", "")


@pytest.mark.long
@pytest.mark.needs("java", "jdbc")
def test_jdbc_takes_its_variable(folder: Path, tmp_path: Path) -> None:
    (tmp_path / "Ask.java").write_text("""
        public class Ask { public static void main(String[] words) throws Exception {
            var link = java.sql.DriverManager.getConnection(System.getenv("JDBC_DATABASE_URL"));
            var rows = link.createStatement().executeQuery("SELECT id FROM item");
            rows.next();
            System.out.println(rows.getInt(1));
        } }""")
    assert run(folder, "java", "-cp", str(JDBC_DRIVER), str(tmp_path / "Ask.java")).stdout == "7\n"


@pytest.mark.parametrize(
    ("command", "status", "message"),
    [
        (["sh", "-c", "exit 42"], 42, ""),
        (["sh", "-c", "kill -PIPE $$"], -signal.SIGPIPE, ""),
        (["no-such-command", "--help"], 127, "there is no such command"),
        ([os.devnull], 126, "Permission denied"),
    ],
)
def test_the_exit_status_is_that_of_the_command(folder: Path, command: list[str], status: int, message: str) -> None:
    done = run(folder, *command)
    assert done.returncode == status and message in done.stderr


def test_the_command_is_the_process_that_was_started_and_has_its_terminal(folder: Path) -> None:
    ours, theirs = pty.openpty()
    command = [*CLI, "run", str(folder), "--", "sh", "-c", "test -t 0 && echo $$ && read line"]
    with subprocess.Popen(command, stdin=theirs, stdout=subprocess.PIPE) as program:
        assert int(program.stdout.readline()) == program.pid
        program.terminate()
    os.close(ours)
    os.close(theirs)
    assert program.returncode == -signal.SIGTERM


@pytest.mark.parametrize(
    "beginning", ["os.closerange(3, 1000)", "os.fork() and sys.exit()"], ids=["closes its files", "leaves a child"]
)
def test_the_server_stays_as_long_as_the_command_may_connect(tmp_path: Path, beginning: str) -> None:
    script = f"import os, sys; {beginning}; print(os.environ['DATABASE_URL'], flush=True); sys.stdin.read()"
    command = [*CLI, "run", str(tmp_path), "--", sys.executable, "-c", script]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as program:
        url = program.stdout.readline().strip()
        if "fork" in beginning:
            program.wait(PATIENCE_S)
        phantomdb.connect(tmp_path).close()  # returns when a server without other clients has ended
        psycopg.connect(url).close()
    until(lambda: not is_served(str(tmp_path)))


def test_a_served_folder_is_copied_as_of_now_or_of_a_time(folder: Path, tmp_path: Path) -> None:
    before = datetime.now(UTC).isoformat()
    with phantomdb.connect(folder) as db:
        db.sql("CREATE TABLE later (id integer)")
    for name, options, tables in [("now", [], ["item", "later"]), ("then", ["--at", before], ["item"])]:
        subprocess.run([*CLI, "copy", str(folder), str(tmp_path / name), *options], check=True, capture_output=True)
        with phantomdb.open(tmp_path / name) as copy:
            assert sorted(copy.list_collection_names()) == tables
