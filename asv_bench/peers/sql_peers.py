"""Single statements by DB-API beside SQLite: `python asv_bench/peers/sql_peers.py [--runs 3] [--scale 0.25]`.

One table of 200,000 rows has a primary key and an index, and a small one is joined to it. Each engine and run is a
fresh process with a fresh folder, runs are interleaved, and a cell is their median.
"""
import argparse
import gc
import json
import os
import random
import shutil
import subprocess
import sys
import tempfile
import time

from harness import busy_seconds, compare, disk_bytes, in_slices, own_seconds, reset_peak_rss, status_kb

ROWS = 200_000
ENGINES = {}


def register(name):
    def wrap(cls):
        ENGINES[name] = cls
        return cls
    return wrap


class SqlEngine:
    settings = ""

    def open(self, path):
        """Sets self.db (a DB-API connection in autocommit mode)."""
        raise NotImplementedError

    def query(self, sql, params=()):
        return self.db.execute(sql, params).fetchall()

    def run(self, sql, params=()):
        self.db.execute(sql, params)

    def begin(self):
        self.db.execute("BEGIN")

    def commit(self):
        self.db.execute("COMMIT")

    def insert_many(self, sql, rows):
        self.begin()
        self.db.executemany(sql, rows)
        self.commit()

    def load_rows(self, table, rows):
        """Fastest way in for a list of Python tuples."""
        self.insert_many(f"INSERT INTO {table} VALUES ({','.join('?' * len(rows[0]))})", rows)

    def create(self, table, columns):
        self.run(f"CREATE TABLE {table} ({columns})")

    def analyze(self):
        pass

    def version(self):
        return ""

    def close(self):
        self.db.close()


@register("sqlite3")
class Sqlite(SqlEngine):
    settings = "file; WAL; synchronous=NORMAL (no fsync per commit); cache 512 MiB"

    def open(self, path):
        import sqlite3
        os.makedirs(path, exist_ok=True)
        self.db = sqlite3.connect(os.path.join(path, "sql.db"),
                                  isolation_level=None, cached_statements=256,
                                  check_same_thread=False)
        self.db.execute("PRAGMA journal_mode=WAL").fetchall()
        self.db.execute("PRAGMA synchronous=NORMAL")
        self.db.execute("PRAGMA cache_size=-524288")
        self.run = self.db.execute

    def create(self, table, columns):
        rowid = " WITHOUT ROWID" if "primary key (" in columns else ""
        self.run(f"CREATE TABLE {table} ({columns.replace('decimal(15,2)', 'real')}){rowid}")

    def analyze(self):
        self.run("ANALYZE")

    def version(self):
        import sqlite3
        return "SQLite " + sqlite3.sqlite_version


@register("phantomdb")
class PhantomDB(SqlEngine):
    settings = "durability none; plans cached"

    def open(self, path):
        import phantomdb.dbapi
        self.db = phantomdb.dbapi.connect(path, durability="none", autocommit=True)

    def version(self):
        import phantomdb
        return "phantomdb " + phantomdb.__version__


def item(i, groups, r):
    return (i, i * 7919 % groups, f"item number {i}", round(r() * 1000, 2), "x" * 60)


def oltp(e, path, args, out):
    n = max(2000, int(ROWS * args.scale))
    r = random.Random(5).random
    groups = n // 10
    rows = [item(i, groups, r) for i in range(n)]
    random.Random(6).shuffle(rows)
    lines = [(i, int(r() * n), int(r() * 9) + 1) for i in range(n)]
    budget, count = args.budget, max(500, int(50_000 * args.scale))
    some = [(int(r() * n),) for _ in range(count)]
    gc.collect()
    gc.freeze()
    reset_peak_rss()
    base = status_kb("VmRSS")[0]
    e.open(path)
    e.run("CREATE TABLE item (id INTEGER PRIMARY KEY, grp INTEGER, name TEXT, price DOUBLE, "
          "note TEXT)")
    e.run("CREATE INDEX item_grp ON item (grp)")
    e.run("CREATE TABLE line (id INTEGER PRIMARY KEY, item_id INTEGER, qty INTEGER)")
    results = out["results"]

    def measure(name, items, body, per=1):
        done, seconds = in_slices(items, body, budget, parts=50)
        results[name] = done * per / seconds

    sql = "INSERT INTO item VALUES (?,?,?,?,?)"
    chunks = [rows[i:i + 1000] for i in range(0, n // 2, 1000)]

    def insert_chunks(part):
        for c in part:
            e.insert_many(sql, c)
    measure("insert_executemany_rows", chunks, insert_chunks, 1000)
    done = e.query("SELECT count(*) FROM item")[0][0]
    rest = rows[done:]
    t = time.perf_counter()
    e.load_rows("item", rest)
    results["insert_bulk_rows"] = len(rest) / (time.perf_counter() - t)
    e.load_rows("line", lines)
    assert e.query("SELECT count(*) FROM item")[0][0] == n
    e.analyze()

    def select(name, sql_text, params, expect=1):
        query = e.query
        assert len(query(sql_text, params[0])) == expect, name

        def body(part):
            for p in part:
                query(sql_text, p)
        measure(name, params, body)
    by_pk = "SELECT id, grp, name, price FROM item WHERE id = ?"
    select("select_pk", by_pk, some)
    e.begin()
    select("select_pk_in_txn", by_pk, some)
    e.commit()
    select("select_secondary_10rows", "SELECT id, name, price FROM item WHERE grp = ?",
           [(p[0] % groups,) for p in some], 10)
    select("join_by_pk", "SELECT line.qty, item.name FROM line JOIN item "
           "ON item.id = line.item_id WHERE line.id = ?", some)
    select("range_100rows", "SELECT id, name, price FROM item WHERE id >= ? ORDER BY id LIMIT 100",
           [(p[0] % (n - 100),) for p in some[:count // 5]], 100)

    def aggregate(part):
        for _ in part:
            assert len(e.query("SELECT grp % 50, count(*), avg(price) FROM item GROUP BY 1")) == 50
    measure("group_by_scan_rows", list(range(10)), aggregate, n)

    def writes(sql_text):
        run = e.run

        def body(part):
            for p in part:
                run(sql_text, p)
        return body
    measure("update_pk_txn", [(i * 1.5, p[0]) for i, p in enumerate(some)],
            writes("UPDATE item SET price = ? WHERE id = ?"))
    measure("insert_txn", [item(n + i, groups, r) for i in range(count)], writes(sql))
    measure("delete_pk_txn", [(i,) for i in random.Random(8).sample(range(n), count)],
            writes("DELETE FROM item WHERE id = ?"))

    def batch_update(part):
        e.begin()
        for p in part:
            e.run("UPDATE item SET price = ? WHERE id = ?", p)
        e.commit()
    measure("update_pk_in_txn_1000", [(i * 2.5, p[0]) for i, p in enumerate(some)], batch_update)
    out["info"]["peak_rss_mb"] = (status_kb("VmHWM")[0] - base) / 1024
    e.close()
    out["info"]["disk_mb"] = disk_bytes(path) / 2**20


def child(args):
    e = ENGINES[args.engines]()
    out = {"results": {}, "info": {}, "errors": {}}
    t, busy, own = time.perf_counter(), busy_seconds(), own_seconds()
    oltp(e, args.path, args, out)
    foreign = (busy_seconds() - busy) - (own_seconds() - own)
    out["foreign"], out["version"] = foreign / (time.perf_counter() - t), e.version()
    print(json.dumps(out))


def run_one(args, engine):
    where = tempfile.mkdtemp(prefix="sqlpeers-")
    cmd = [sys.executable, os.path.abspath(__file__), "--child", "--engines", engine,
           "--path", os.path.join(where, "db"), "--scale", str(args.scale),
           "--budget", str(args.budget)]
    try:
        done = subprocess.run(cmd, check=False, capture_output=True, text=True, timeout=3000)
        if done.returncode or not done.stdout.strip():
            lines = [x for x in done.stderr.splitlines() if "Error" in x or "Exception" in x]
            return {"error": (lines or ["died"])[-1][:300]}
        return json.loads(done.stdout.strip().splitlines()[-1])
    finally:
        shutil.rmtree(where, ignore_errors=True)


def main():
    ap = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    ap.add_argument("--engines", default=",".join(ENGINES))
    ap.add_argument("--runs", type=int, default=3)
    ap.add_argument("--scale", type=float, default=1.0, help="factor on oltp's counts")
    ap.add_argument("--budget", type=float, default=8, help="seconds at most per oltp workload")
    ap.add_argument("--max-foreign", type=float, default=0.3)
    ap.add_argument("--json", help="write all single results here")
    ap.add_argument("--child", action="store_true", help=argparse.SUPPRESS)
    ap.add_argument("--path", help=argparse.SUPPRESS)
    args = ap.parse_args()
    if args.child:
        return child(args)
    return compare(args, ENGINES, run_one)


if __name__ == "__main__":
    main()
