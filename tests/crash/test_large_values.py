"""Writers at all isolation levels change rows with large values beside their readers, until the process is killed."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

import phantomdb
from phantomdb.query.tables.agreement import check_tables
from tests.support.storage.killing import kill_after
from tests.support.tables.large_values import stored_values

pytestmark = [pytest.mark.slow, pytest.mark.heavy]

BROKEN = "SELECT count(*) FROM t WHERE body <> repeat(md5(version::text), 300)"
CHILD = """
import os, random, sys, threading, traceback
import phantomdb
from phantomdb.errors import RetryableConflict

db = phantomdb.open(sys.argv[1], memtable_bytes=1 << 20, retention_s=0, value_threshold_bytes=int(sys.argv[2]))
threading.excepthook = lambda failure: (traceback.print_exception(failure.exc_value), os._exit(1))
CHANGES = [
    "UPDATE t SET n = n + 1 WHERE id = $1",
    "UPDATE t SET n = n + 1, version = n, body = repeat(md5(n::text), 300) WHERE id = $1",
    "UPDATE t SET n = n + 1, place = -place WHERE id = $1",
]

def work(level):
    with db.session() as session:
        while True:
            key = random.randrange(1, 5)
            try:
                session.sql(f"BEGIN ISOLATION LEVEL {level}" if level else "SELECT")
                text = "SELECT version, body = repeat(md5(version::text), 300) FROM t WHERE id = $1"
                assert session.sql(text + random.choice(["", " FOR UPDATE"]), [key]).fetchone()[1]
                n = session.sql(random.choice(CHANGES) + " RETURNING n", [key]).scalar()
                assert session.sql(sys.argv[3]).scalar() == 0
                session.sql("COMMIT" if level else "SELECT")
                os.write(1, b"%d %d\\n" % (key, n))
            except RetryableConflict:
                session.sql("ROLLBACK")

for level in ("", "READ COMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"):
    threading.Thread(target=work, args=(level,)).start()
"""


@pytest.mark.parametrize("threshold_bytes", [4096, 32768], ids=["in value files", "in tables"])
def test_rows_and_their_values_agree_after_kill_9(tmp_path: Path, threshold_bytes: int) -> None:
    with phantomdb.open(tmp_path) as db:
        db.sql("""CREATE TABLE t (place int PRIMARY KEY, id int, n int, version int, body text);
            INSERT INTO t SELECT i, i, 0, 0, repeat(md5('0'), 300) FROM generate_series(1, 4) i""")
    for seconds in (0.1, 1.0):
        command = [sys.executable, "-c", CHILD, str(tmp_path), str(threshold_bytes), BROKEN]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as child:
            try:
                said = kill_after(child, seconds)
            finally:
                child.kill()
        with phantomdb.open(tmp_path) as db:
            stored = dict(db.sql("SELECT id, n FROM t").fetchall())
            assert all(stored[int(key)] >= int(n) for key, n in map(bytes.split, said.split(b"\n")[:-1]))
            assert (db.sql(BROKEN).scalar(), stored_values(db).total()) == (0, 4)
            db.session().run_statement(check_tables)
