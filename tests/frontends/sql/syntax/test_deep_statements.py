"""No statement is so deep that the parser ends the process."""
from __future__ import annotations

import subprocess
import sys

import pytest

import phantomdb
from phantomdb.core._ext.text.deep_calls import call_on_stack

# A crash must not end the tests, so a child runs the statements: in a thread, whose small stack shows it sooner.
PROGRAM = """
import threading, phantomdb

def run():
    for link in ["+1", "*1", "||'a'", "::int", " ISNULL", ' COLLATE "C"', " UNION SELECT 1", " AT TIME ZONE 'UTC'",
                 " BETWEEN 1 AND 2 ISNULL", " CROSS JOIN t"]:
        chain = (" FROM t" if "JOIN" in link else "") + link * 12_000
        for text in (f"SELECT 1{chain}", f"DO $$ BEGIN PERFORM 1{chain}; END $$",
                     f"SELECT * FROM t AS OF SYSTEM TIME (1{chain})"):
            try:
                db.sql(text)
            except phantomdb.PhantomError as error:
                assert error.code != "internal_error"
    print("alive")

with phantomdb.open(":memory:") as db:
    db.sql("CREATE TABLE t (id integer PRIMARY KEY)")
    threading.stack_size(1 << 20)
    thread = threading.Thread(target=run)
    thread.start()
    thread.join()
"""


def test_long_chains_get_an_answer_or_an_error() -> None:
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, timeout=300, check=False)
    assert (done.returncode, done.stdout) == (0, "alive\n"), done.stderr


def test_a_long_statement_that_is_flat_runs() -> None:
    with phantomdb.open(":memory:") as db:
        assert db.sql("SELECT 1 WHERE " + " OR ".join(f"7 = {n}" for n in range(2000))).fetchall() == [(1,)]


def test_a_call_on_its_own_stack_returns_and_raises() -> None:
    assert call_on_stack(1 << 20, int, "12") == 12
    with pytest.raises(ValueError, match="invalid literal"):
        call_on_stack(1 << 20, int, "twelve")
    with pytest.raises(MemoryError):
        call_on_stack(1 << 62, int, "12")
