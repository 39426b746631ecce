"""The parser never ends the process: not by a deep statement, and not by the number of threads that call it."""

from __future__ import annotations

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

import phantomdb
from phantomdb.frontends.sql._ext import call_on_stack

pytestmark = pytest.mark.variants("sharded")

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


def output_of(program: str) -> str:
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.slow
@pytest.mark.heavy
def test_long_chains_get_an_answer_or_an_error() -> None:
    assert output_of(PROGRAM) == "alive\n"


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    "statement",
    ["thread = threading.Thread(target=ask, args=(n, '')); thread.start(); thread.join()", "ask(n, 'x' * (5000 + n))"],
    ids=["a thread for each", "long texts"],
)
def test_many_new_statements_leave_keys_for_thread_local_data(statement: str) -> None:
    assert (
        output_of(f"""
import ctypes, threading, phantomdb
answers = []
def ask(n, comment):
    answers.append(db.sql(f"SELECT {{n}} AS n{{n}} /* {{comment}} */ WHERE true").scalar())
with phantomdb.open(":memory:") as db:
    for n in range(1100):
        {statement}
create, key = ctypes.CDLL(None).pthread_key_create, ctypes.c_ulong()
print(answers == list(range(1100)), all(create(ctypes.byref(key), None) == 0 for _ in range(200)))
""")
        == "True True\n"
    )


def test_a_forked_child_and_an_ending_process_do_not_wait_for_the_worker() -> None:
    assert (
        output_of("""
import os
from phantomdb.frontends.sql._ext import call_on_stack
class Last:
    def __del__(self, call=call_on_stack, write=os.write):
        try:
            call(1 << 20, int, "3")
        except MemoryError:
            write(1, b"refused")
assert call_on_stack(1 << 20, int, "1") == 1
if (child := os.fork()) == 0:
    os._exit(call_on_stack(1 << 20, int, "2"))
print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), flush=True)
last = Last()
""")
        == "2\nrefused"
    )


def test_a_long_statement_that_is_flat_runs() -> None:
    with phantomdb.open(":memory:") as db:
        assert db.sql("SELECT 1 WHERE " + " OR ".join(f"7 = {n}" for n in range(2000))).fetchall() == [(1,)]


def test_a_call_on_its_own_stack_returns_and_raises() -> None:
    assert call_on_stack(1 << 20, int, "12") == 12
    with pytest.raises(ValueError, match="invalid literal"):
        call_on_stack(1 << 20, int, "twelve")
    with pytest.raises(MemoryError):
        call_on_stack(1 << 62, int, "12")
    with pytest.raises(MemoryError):
        call_on_stack(1 << 20, lambda text: call_on_stack(1 << 20, int, text), "12")


def test_calls_of_many_threads_get_their_own_results_while_the_stack_grows() -> None:
    with ThreadPoolExecutor(8) as pool:
        assert list(pool.map(lambda n: call_on_stack(n << 18, str, n), range(1000))) == list(map(str, range(1000)))
