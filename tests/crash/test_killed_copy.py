"""A server is killed during a large COPY: the next one has all of its rows or none, and none of its files."""

import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import psycopg
import pytest

import phantomdb
from tests.support.server.served import serving
from tests.support.waiting import until

pytestmark = pytest.mark.slow

ROWS = 60_000
# The server kills itself when a function is entered or left for the n-th time since the rows have arrived.
TRAP = """
import os, pkgutil, signal
from phantomdb.query.loading import load
from phantomdb.core.storage.options import Options
load.SORT_BYTES = Options.transaction_bytes = 1 << 19  # so that both ways spill
path, _, name = {function!r}.rpartition(".")
owner, steps, may_ingest = pkgutil.resolve_name("phantomdb." + path), iter(range({step} - 1)), load._may_ingest
original = getattr(owner, name)
def step():
    if next(steps, None) is None:
        os.kill(os.getpid(), signal.SIGKILL)
def trapped(*arguments, **named):
    step()
    result = original(*arguments, **named)
    step()
    return result
def armed(*arguments, **named):
    setattr(owner, name, trapped)
    return may_ingest(*arguments, **named)
load._may_ingest = armed
"""
NEW, OLD = "", f"INSERT INTO t VALUES ({ROWS}, 'old')"
DELETE, LOCK = "DELETE FROM t", "LOCK TABLE t"


def copy(folder):
    with psycopg.connect(phantomdb.url(folder), autocommit=True) as loader:
        with loader.cursor().copy("COPY t FROM STDIN") as rows:
            rows.write("".join(f"{number}\tnew\n" for number in range(1, ROWS + 1)))


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("setup", "blocker", "function", "step", "count"),
    [
        pytest.param(NEW, "", "query.loading.load._Ingest.pairs", 1, 0, id="sorted"),
        pytest.param(NEW, "", "query.loading.load._Ingest.check", 2, 0, id="tables written"),
        pytest.param(NEW, "", "query.loading.load._Ingest.run", 2, ROWS, id="tables installed"),
        pytest.param(NEW, LOCK, "core.storage.locks.holder.LockHolder.wait_for_end", 1, 0, id="waiting for the table"),
        pytest.param(OLD, DELETE, "core.storage.locks.holder.LockHolder.wait_for_end", 1, 0, id="waiting for a key"),
        pytest.param(OLD, DELETE, "query.loading.load._insert", 3, 0, id="repeated"),
        pytest.param(OLD, DELETE, "query.loading.load._commit", 2, ROWS, id="repeated and committed"),
    ],
)
def test_a_killed_copy_leaves_all_rows_or_none(tmp_path, monkeypatch, setup, blocker, function, step, count):
    folder, temporary = tmp_path / "db", tmp_path / "tmp"
    temporary.mkdir()
    monkeypatch.setenv("TMPDIR", str(temporary))
    with phantomdb.open(folder) as db:
        db.sql(f"CREATE TABLE t (id int PRIMARY KEY, note text); CREATE INDEX ON t (note); {setup}")
    with ThreadPoolExecutor() as pool, serving(folder, before=TRAP.format(function=function, step=step)) as (server, _):
        with suppress(psycopg.OperationalError), psycopg.connect(phantomdb.url(folder)) as other:
            other.execute(blocker)
            copying = pool.submit(copy, folder)
            until(lambda: copying.done() or other.execute("SELECT 1 FROM pg_locks WHERE NOT granted").fetchall())
        assert isinstance(copying.exception(), psycopg.OperationalError)
        assert server.wait(60) == -signal.SIGKILL
    with phantomdb.open(folder, temporary_folder=temporary) as db:
        for condition in ("note = 'new'", "note || '' = 'new'"):
            assert db.sql(f"SELECT count(*) FROM t WHERE {condition}").scalar() == count
    assert not list(temporary.iterdir()) and not list(folder.glob("*.run"))
    assert count or sum(path.stat().st_size for path in folder.glob("*.table")) < ROWS
