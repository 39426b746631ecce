"""Opens a database in the given folder, and forks a child for each thing that a child may do with what it inherits.

The child finds each of our Python locks taken, as if by a thread of the parent; mutexes.c does the like for those of C.
The program fails at the first child that waits, or is not refused.
"""

import faulthandler
import gc
import os
import sys
import threading
from _thread import LockType, RLock

import phantomdb
from phantomdb import dbapi
from phantomdb.core.errors import ForkedProcess

PATIENCE_S = 30
OPENING = """
db = phantomdb.open(folder + "/db", value_threshold_bytes=64)
db.sql("CREATE TABLE t (id serial PRIMARY KEY, n int); INSERT INTO t (n) SELECT generate_series(1, 100)")
db.kv.write([(b"%04d" % number, b"v" * (number % 100)) for number in range(2000)])
db.load("t", [{"n": 1}]), db.flush()
people, session, connection = db["people"], db.session(), dbapi.connect(folder + "/db")
for _ in range(5):  # for the fast paths
    db.sql("SELECT n FROM t WHERE id = ?", [1]), db.sql("UPDATE t SET n = n + 1 WHERE id = ?", [1])
    db.sql("INSERT INTO t (n) VALUES (?)", [1]), people.insert_one({}), people.find_one({"_id": 1})
snapshot, scan, feed = db.kv.snapshot(), db.kv.scan(), db.watch(timeout_s=0)
txn, holding = db.transaction(), db.transaction(isolation="read committed")
txn.kv.put(b"t", b"1"), next(scan), db.compact()
holding.sql("UPDATE t SET n = 0 WHERE id = 2; SELECT pg_advisory_xact_lock(1)")
connection.execute("UPDATE t SET n = 0 WHERE id = 3"), session.sql("CREATE TEMP TABLE own (a int); BEGIN; TABLE t")
changes, listener, live = db.changes(timeout_s=0), db.listen("a", timeout_s=0), db.live("TABLE t")

def stay_in_transaction():  # fork() itself drops the sessions of other threads
    db.sql("BEGIN ISOLATION LEVEL READ COMMITTED; UPDATE t SET n = 0 WHERE id = 5; SELECT pg_advisory_lock(2)")
    begun.set(), threading.Event().wait()

begun = threading.Event()
threading.Thread(target=stay_in_transaction, daemon=True).start(), begun.wait()
"""
REFUSED = """
db.kv.get(b"a")
db.kv.put(b"a", b"1")
db.kv.put(b"a", b"1" * 1000)
db.kv.delete(b"a")
db.kv.write([(b"a", b"1")])
db.kv.multi_get([b"a"])
db.kv.delete_range()
db.kv.snapshot()
db.kv.compact()
list(db.kv.scan())
db.transaction()
db.run(lambda txn: None)
db.timestamp
db.stats()
db.sync()
db.flush()
db.compact()
db.verify()
db.checkpoint(folder + "/copy")
db.copy()
db.ingest([(b"a", b"1")])
next(db.watch())
db.session()
db.sql("SELECT n FROM t WHERE id = ?", [1])
db.sql("UPDATE t SET n = n + 1 WHERE id = ?", [1])
db.sql("INSERT INTO t (n) VALUES (?)", [1])
db.sql("SELECT sum(n) FROM t")
db.sql("CREATE TABLE u (a int)")
db.executemany("INSERT INTO t (n) VALUES (?)", [[1]])
db.load("t", [{"n": 1}])
db.graphql("{ t { id } }")
db.changes()
db.listen("a")
db.live("TABLE t")
people.insert_one({})
people.find_one({"_id": 1})
snapshot.get(b"a")
list(snapshot.scan())
list(scan)
next(feed)
next(changes)
next(listener)
next(live)
txn.kv.get(b"a")
txn.kv.put(b"a", b"1")
txn.sql("TABLE t")
txn.commit()
holding.sql("UPDATE t SET n = 0 WHERE id = 4")
holding.commit()
session.sql("COMMIT")
connection.execute("TABLE t")
connection.commit()
"""
HARMLESS = """
raise SystemExit
globals().clear(), __import__("gc").collect()
db.close()
snapshot.close()
scan.close()
txn.rollback()
holding.rollback()
session.close()
connection.close()
changes.close()
listener.close()
live.close()
"""


def our_locks() -> set[LockType | RLock]:
    owners = [owner for owner in gc.get_objects() if str(type(owner).__module__).startswith("phantomdb.")]
    parts = gc.get_referents(*owners)
    for _ in range(3):  # through an object's dictionary, a condition, and the dictionary of that
        parts += gc.get_referents(*(part for part in parts if isinstance(part, dict | threading.Condition)))
    return {part for part in parts if isinstance(part, LockType | RLock)}


def run_child(line: str, names: dict[str, object], locks: set[LockType | RLock]) -> None:
    """Exits with 0 if the line does what its list says."""
    faulthandler.enable()
    faulthandler.dump_traceback_later(PATIENCE_S, exit=True)
    taker = threading.Thread(target=lambda: [lock.acquire(blocking=False) for lock in locks])
    taker.start()
    taker.join()
    try:
        exec(line, names)
    except (ForkedProcess, dbapi.OperationalError) as error:
        is_right = str(ForkedProcess()) in str(error) and line in REFUSED.splitlines()
    else:
        is_right = line in HARMLESS.splitlines()
    os._exit(not is_right)


def main() -> None:
    names: dict[str, object] = {"phantomdb": phantomdb, "dbapi": dbapi, "threading": threading, "folder": sys.argv[1]}
    exec(OPENING, names)
    locks = our_locks()
    for line in filter(None, (REFUSED + HARMLESS).splitlines()):
        if not (child := os.fork()):
            run_child(line, names, locks)
        if os.waitpid(child, 0)[1]:
            sys.exit(f"in the child: {line}")
    exec("list(scan), txn.commit(), holding.commit(), session.sql('TABLE own'), db.verify()", names)


if __name__ == "__main__":
    main()
