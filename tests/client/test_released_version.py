"""Clients and servers of this version and of the last release work with each other, as during a rolling upgrade.

Those of earlier releases are refused with advice; tests/protocol/test_calls.py has the quick twins of that test.
"""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from phantomdb.server.node.gate import SECRET_FILE, public_of, secret_of
from tests.support.released import BEFORE_GROUPS, NEWEST, WITH_TYPES, built

pytestmark = pytest.mark.long

PROGRAM = """
import asyncio, datetime, decimal, pathlib, sys
import phantomdb, phantomdb.aio, phantomdb.dbapi, pyarrow

url = sys.argv[1]
db = phantomdb.connect(url)
db.sql("CREATE TABLE item (id integer PRIMARY KEY, price numeric(6, 2), day date)")
changes, live, keys = db.changes(["item"]), db.live("SELECT count(*) FROM item"), db.watch()
assert changes.next(0.3) is None and keys.next(0) is None and live.next(60).rows == [(0,)]
row = (0, decimal.Decimal("1.50"), datetime.date(2024, 1, 2))
db.sql("INSERT INTO item VALUES (?, ?, ?)", row)
assert [db.sql("SELECT * FROM item WHERE id = ?", [0]).fetchall() for _ in range(3)] == [[row]] * 3
assert changes.next(60).changes[0].new == row and live.next(60).size == 1
changes.close(), live.close()
try:
    db.sql("INSERT INTO item VALUES (0)")
except phantomdb.PhantomError as error:
    print(type(error).__name__, error.sqlstate, error.constraint)

db.sql("CREATE TABLE hook (id integer PRIMARY KEY, body json)")
db.sql("INSERT INTO hook VALUES (1, ?)", [{"price": 0.1}])
assert [db.sql("SELECT body FROM hook WHERE id = ?", [1]).scalar() for _ in range(3)] == [{"price": 0.1}] * 3
db.sql("DROP TABLE hook")

assert db.load("item", pyarrow.table({"id": range(1, 25_000)})) == 24_999
for query in ("SELECT id FROM item ORDER BY id", "SELECT id FROM item GROUP BY id ORDER BY id"):
    assert list(db.sql(query)) == [(n,) for n in range(25_000)] and db.sql(query).arrow().num_rows == 25_000
assert len(db.sql("SELECT repeat('x', 100000) FROM item WHERE id < 200").fetchall()) == 200
pathlib.Path("in.csv").write_text("-1,2,2024-01-03\\n")
db.sql("COPY item FROM 'in.csv' (FORMAT csv)")
db.sql("COPY (SELECT id FROM item WHERE id < 1 ORDER BY id) TO 'out.csv'")
print(pathlib.Path("out.csv").read_text().split())

with db.transaction() as txn:
    try:
        with txn.savepoint():
            txn.sql("DELETE FROM item WHERE id = 0")
            raise ZeroDivisionError
    except ZeroDivisionError:
        txn.kv.put(b"a", b"1")
assert keys.next(60).changes[0].key == b"a" and db.run(lambda txn: txn.kv.get(b"a")) == b"1"
notes = db.collection("note")
notes.insert_many([{"_id": n} for n in range(2500)])
with notes.watch() as events:
    notes.update_one({"_id": 1}, {"$set": {"n": 2}})
    print(len(list(notes.find())), events.next()["operationType"], db.graphql("{ itemById(id: 0) { id } }").data)

connection = phantomdb.dbapi.connect(url)
connection.executemany("UPDATE item SET price = 9 WHERE id = ?", [(1,), (2,)])
connection.commit()
connection.close()

async def awaited():
    async with phantomdb.aio.connect(url) as db:
        try:
            await asyncio.wait_for(db.sql("SELECT pg_sleep(600)"), 1.5)
        except TimeoutError:
            print((await db.sql("SELECT count(*) FROM item WHERE price = 9")).scalar())

asyncio.run(awaited())
db.sql("CREATE ROLE member")
with db.session(role="member", claims={"sub": "ada"}) as ada:
    assert ada.sql("SELECT current_user").scalar() == "member"
db.checkpoint("copy")
db.close()
"""
OUTPUT = "UniqueViolation 23505 item_pkey\n['-1', '0']\n2500 update {'itemById': {'id': 0}}\n2\n"


def run_program(
    commit: str, old: str, tmp_path: Path, *, is_encrypted: bool = False
) -> subprocess.CompletedProcess[str]:
    """Runs PROGRAM against a server. `old`: which of the two is of that release."""
    client, server = (built(commit).python if side == old else [sys.executable] for side in ("client", "server"))
    command = [*server, "-m", "phantomdb.cli", "serve", "data", "--port", "0", "--node-port", "0", "--log-level=error"]
    with subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            url = [process.stdout.readline() for _ in range(2)][1].split()[-1]
            if is_encrypted:
                url += "?server=" + public_of(secret_of(tmp_path / "data" / SECRET_FILE))
            (tmp_path / "program").mkdir()
            return subprocess.run(
                [*client, "-c", PROGRAM, url],
                cwd=tmp_path / "program",
                capture_output=True,
                text=True,
                timeout=600,
                check=False,
            )
        finally:
            process.terminate()


@pytest.mark.parametrize("is_encrypted", [False, True], ids=["plain", "encrypted"])
@pytest.mark.parametrize("old", ["client", "server"])
def test_released_and_present_clients_and_servers_work_together(tmp_path: Path, old: str, is_encrypted: bool) -> None:
    done = run_program(NEWEST, old, tmp_path, is_encrypted=is_encrypted)
    assert (done.returncode, done.stdout) == (0, OUTPUT), done.stderr


@pytest.mark.parametrize("commit", [BEFORE_GROUPS, WITH_TYPES])
@pytest.mark.parametrize("old", ["client", "server"])
def test_a_peer_of_an_earlier_release_is_refused_with_advice(tmp_path: Path, commit: str, old: str) -> None:
    done = run_program(commit, old, tmp_path)
    assert done.returncode and not done.stdout and f"upgrade the {old}" in done.stderr, done.stderr
