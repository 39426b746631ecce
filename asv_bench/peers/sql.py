"""Single statements by DB-API beside SQLite: `python -m asv_bench.peers.sql [--runs 3] [--scale 0.25]`.

One table of 200,000 rows has a primary key and an index, and a small one is joined to it. Each engine and run is a
fresh process with a fresh folder, runs are interleaved, and a cell is their median.
"""

import os
import random
import time

from asv_bench.peers.harness import disk_bytes, in_slices, main, options, register

ROWS = 200_000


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
        self.db = sqlite3.connect(
            os.path.join(path, "sql.db"), isolation_level=None, cached_statements=256, check_same_thread=False
        )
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


def oltp(p):
    e, n = p.engine, p.n(ROWS, least=2000)
    r = random.Random(5).random
    groups = n // 10
    rows = [item(i, groups, r) for i in range(n)]
    random.Random(6).shuffle(rows)
    lines = [(i, int(r() * n), int(r() * 9) + 1) for i in range(n)]
    budget, count = p.args.budget, p.n(50_000, least=500)
    some = [(int(r() * n),) for _ in range(count)]
    p.start()
    e.open(p.path)
    e.run("CREATE TABLE item (id INTEGER PRIMARY KEY, grp INTEGER, name TEXT, price DOUBLE, note TEXT)")
    e.run("CREATE INDEX item_grp ON item (grp)")
    e.run("CREATE TABLE line (id INTEGER PRIMARY KEY, item_id INTEGER, qty INTEGER)")

    def measure(name, items, body, per=1):
        done, seconds = in_slices(items, body, budget, parts=50)
        p.record(name, done * per, seconds)

    sql = "INSERT INTO item VALUES (?,?,?,?,?)"
    chunks = [rows[i : i + 1000] for i in range(0, n // 2, 1000)]

    def insert_chunks(part):
        for c in part:
            e.insert_many(sql, c)

    measure("insert_executemany_rows", chunks, insert_chunks, 1000)
    done = e.query("SELECT count(*) FROM item")[0][0]
    rest = rows[done:]
    t = time.perf_counter()
    e.load_rows("item", rest)
    p.record("insert_bulk_rows", len(rest), time.perf_counter() - t)
    e.load_rows("line", lines)
    assert e.query("SELECT count(*) FROM item")[0][0] == n
    e.analyze()

    def select(name, sql_text, params, expect=1):
        query = e.query
        assert len(query(sql_text, params[0])) == expect, name

        def body(part):
            for one in part:
                query(sql_text, one)

        measure(name, params, body)

    by_pk = "SELECT id, grp, name, price FROM item WHERE id = ?"
    select("select_pk", by_pk, some)
    e.begin()
    select("select_pk_in_txn", by_pk, some)
    e.commit()
    select(
        "select_secondary_10rows",
        "SELECT id, name, price FROM item WHERE grp = ?",
        [(one[0] % groups,) for one in some],
        10,
    )
    select(
        "join_by_pk", "SELECT line.qty, item.name FROM line JOIN item ON item.id = line.item_id WHERE line.id = ?", some
    )
    select(
        "range_100rows",
        "SELECT id, name, price FROM item WHERE id >= ? ORDER BY id LIMIT 100",
        [(one[0] % (n - 100),) for one in some[: count // 5]],
        100,
    )

    def aggregate(part):
        for _ in part:
            assert len(e.query("SELECT grp % 50, count(*), avg(price) FROM item GROUP BY 1")) == 50

    measure("group_by_scan_rows", list(range(10)), aggregate, n)

    def writes(sql_text):
        run = e.run

        def body(part):
            for one in part:
                run(sql_text, one)

        return body

    measure(
        "update_pk_txn",
        [(i * 1.5, one[0]) for i, one in enumerate(some)],
        writes("UPDATE item SET price = ? WHERE id = ?"),
    )
    measure("insert_txn", [item(n + i, groups, r) for i in range(count)], writes(sql))
    measure(
        "delete_pk_txn",
        [(i,) for i in random.Random(8).sample(range(n), count)],
        writes("DELETE FROM item WHERE id = ?"),
    )

    def batch_update(part):
        e.begin()
        for one in part:
            e.run("UPDATE item SET price = ? WHERE id = ?", one)
        e.commit()

    measure("update_pk_in_txn_1000", [(i * 2.5, one[0]) for i, one in enumerate(some)], batch_update)
    p.stop()
    e.close()
    p.info["disk_mb"] = disk_bytes(p.path) / 2**20


PHASES = {"oltp": oltp}

if __name__ == "__main__":
    main(options(__doc__, PHASES, budget=8), PHASES)
