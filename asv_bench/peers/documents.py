"""Documents beside JSON in SQLite: `python -m asv_bench.peers.documents [--runs 3] [--docs 100000]`.

Each engine and run is a fresh process with a fresh folder, runs are interleaved, and a cell is their median. A workload
stops after --budget seconds. find_scan, count and group_by count the documents that they scan.
"""

import json
import os
import random
import time

from asv_bench.peers.harness import disk_bytes, in_slices, main, options, register

CITIES = [f"city{i:02}" for i in range(50)]


class DocEngine:
    settings = ""
    indexed = True  # find_indexed really uses an index
    insert_one = insert_many = find_id = find_indexed = find_scan = count = None
    update_set = update_inc = group_by = delete_one = None

    def open(self, path):
        raise NotImplementedError

    def create_index(self):
        """An index on "email" (unique values)."""

    def version(self):
        return ""

    def close(self):
        pass


class MongoApi(DocEngine):
    """Anything with pymongo's collection methods in self.c."""

    def create_index(self):
        self.c.create_index("email")

    def insert_one(self, doc):
        self.c.insert_one(doc)

    def insert_many(self, docs):
        self.c.insert_many(docs)

    def find_id(self, i):
        return self.c.find_one({"_id": i})

    def find_indexed(self, email):
        return list(self.c.find({"email": email}))

    def find_scan(self):
        return list(self.c.find({"age": {"$gte": 90}, "score": {"$lt": 0.5}}))

    def count(self):
        return self.c.count_documents({"city": "city07"})

    def update_set(self, i, value):
        self.c.update_one({"_id": i}, {"$set": {"address.zip": value}})

    def update_inc(self, i):
        self.c.update_one({"_id": i}, {"$inc": {"visits": 1}})

    def group_by(self):
        return list(self.c.aggregate([{"$group": {"_id": "$city", "n": {"$sum": 1}, "age": {"$avg": "$age"}}}]))

    def delete_one(self, i):
        self.c.delete_one({"_id": i})


@register("sqlite_json")
class SqliteJson(DocEngine):
    settings = (
        "file; WAL; synchronous=NORMAL; JSON text by stdlib json; expression index on email; autocommit per update"
    )

    def open(self, path):
        import sqlite3

        os.makedirs(path, exist_ok=True)
        self.db = sqlite3.connect(os.path.join(path, "docs.db"), isolation_level=None)
        self.run = self.db.execute
        self.run("PRAGMA journal_mode=WAL").fetchall()
        self.run("PRAGMA synchronous=NORMAL")
        self.run("PRAGMA cache_size=-524288")
        self.run("CREATE TABLE docs (id INTEGER PRIMARY KEY, body TEXT)")

    def create_index(self):
        self.run("CREATE INDEX docs_email ON docs (json_extract(body, '$.email'))")

    def insert_one(self, doc):
        self.run("INSERT INTO docs VALUES (?,?)", (doc["_id"], json.dumps(doc)))

    def insert_many(self, docs):
        self.run("BEGIN")
        self.db.executemany("INSERT INTO docs VALUES (?,?)", [(d["_id"], json.dumps(d)) for d in docs])
        self.run("COMMIT")

    def find_id(self, i):
        return json.loads(self.run("SELECT body FROM docs WHERE id=?", (i,)).fetchone()[0])

    def find_indexed(self, email):
        return [
            json.loads(b) for (b,) in self.run("SELECT body FROM docs WHERE json_extract(body, '$.email')=?", (email,))
        ]

    def find_scan(self):
        return [
            json.loads(b)
            for (b,) in self.run(
                "SELECT body FROM docs WHERE json_extract(body, '$.age') >= 90 AND json_extract(body, '$.score') < 0.5"
            )
        ]

    def count(self):
        return self.run("SELECT count(*) FROM docs WHERE json_extract(body, '$.city')='city07'").fetchone()[0]

    def update_set(self, i, value):
        self.run("UPDATE docs SET body=json_set(body, '$.address.zip', ?) WHERE id=?", (value, i))

    def update_inc(self, i):
        self.run("UPDATE docs SET body=json_set(body, '$.visits', json_extract(body, '$.visits') + 1) WHERE id=?", (i,))

    def group_by(self):
        return self.run(
            "SELECT json_extract(body, '$.city'), count(*), avg(json_extract(body, '$.age')) FROM docs GROUP BY 1"
        ).fetchall()

    def delete_one(self, i):
        self.run("DELETE FROM docs WHERE id=?", (i,))

    def version(self):
        import sqlite3

        return "SQLite " + sqlite3.sqlite_version


@register("phantomdb")
class PhantomDB(MongoApi):
    settings = "durability none"

    def open(self, path):
        import phantomdb

        self.db = phantomdb.open(path, durability="none")
        self.c = self.db.collection("docs")

    def version(self):
        import phantomdb

        return "phantomdb " + phantomdb.__version__

    def close(self):
        self.db.close()


def make_doc(i, r):
    return {
        "_id": i,
        "name": f"Person Number {i}",
        "email": f"user{i}@example.com",
        "age": int(r() * 100),
        "city": CITIES[int(r() * 50)],
        "score": r(),
        "tags": ["red", "green", f"t{i % 97}"],
        "visits": 0,
        "active": i % 3 == 0,
        "address": {"street": f"{i % 1000} Long Street", "zip": f"{i % 99999:05}"},
    }


def documents(p):
    e, n, budget = p.engine, p.n(p.args.docs), p.args.budget
    r = random.Random(9).random
    docs = [make_doc(i, r) for i in range(n)]
    wanted = sum(1 for d in docs if d["age"] >= 90 and d["score"] < 0.5)
    extra = [make_doc(n + i, r) for i in range(n // 10)]
    batches = [docs[i : i + 1000] for i in range(0, n, 1000)]
    ids = [int(r() * n) for _ in range(n // 5)]
    emails = [f"user{int(r() * n)}@example.com" for _ in range(n // 5)]
    p.start()
    e.open(p.path)

    def measure(name, items, call, per=1, limit=budget):
        def body(part):
            for x in part:
                call(x)

        t = time.perf_counter()
        call(items[0])
        first = time.perf_counter() - t  # slow: look at the clock after every call
        done, seconds = in_slices(items[1:], body, limit, len(items) if first > 0.002 else 100)
        p.record(name, (done + 1) * per, seconds + first)

    measure("insert_many", batches, e.insert_many, 1000, limit=240)  # all must be in
    measure("insert_one", extra, e.insert_one)
    assert e.find_id(ids[0])["email"] == f"user{ids[0]}@example.com"
    measure("find_id", ids, e.find_id)
    if e.find_indexed:
        if e.create_index:
            t = time.perf_counter()
            e.create_index()
            p.info["create_index_s"] = time.perf_counter() - t
        assert len(e.find_indexed(emails[0])) == 1
        measure("find_indexed" if e.indexed else "find_by_field_no_index", emails, e.find_indexed)
    total = len(docs) + len(extra)
    found = e.find_scan()
    assert len(found) >= wanted, (len(found), wanted)
    measure("find_scan", [()] * 5, lambda _: e.find_scan(), total)
    if e.count:
        assert e.count() >= n // 100
        measure("count", [()] * 5, lambda _: e.count(), total)
    if e.group_by:
        assert len(e.group_by()) == 50
        measure("group_by", [()] * 5, lambda _: e.group_by(), total)
    if e.update_set:
        measure("update_set", [(i, f"{i % 77777:05}") for i in ids], lambda a: e.update_set(*a))
        measure("update_inc", ids, e.update_inc)
    some = random.Random(3).sample(range(n), n // 10)
    measure("delete_one", some, e.delete_one)
    p.stop()
    e.close()
    p.info["disk_bytes_per_doc"] = disk_bytes(p.path) / total


PHASES = {"documents": documents}

if __name__ == "__main__":
    parser = options(__doc__, PHASES, budget=5, tiny="--docs 10000 --scale 1 --budget 0.01")
    parser.add_argument("--docs", type=int, default=100_000)
    main(parser, PHASES)
