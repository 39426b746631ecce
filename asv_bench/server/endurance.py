"""Whether a server's memory stays level under a level, mixed load. Linux only: it reads /proc.

    python -m asv_bench.server.endurance [--minutes 60] [--rate 1] [--kinds WORD,WORD] [--list]

Each round does a little of every kind of work, by every way in, and leaves as much data as it has found. Memtables,
caches and the retention of old versions are small, so that they fill early and what grows after that is a leak.
A line gives the server's anonymous memory. The growth is the slope of a least-squares line through the second half.
"""

from __future__ import annotations

import re
import statistics
import tempfile
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import httpx
import psycopg
import pymongo

import phantomdb
from asv_bench.support.options import Parser
from asv_bench.support.servers import free_port, next_url, running, serve_command

ROWS, LINES = 2000, 30
SMALL_SHARES = [f"--memtable-bytes={1 << 20}", f"--block-cache-bytes={1 << 20}", f"--query-memory-bytes={32 << 20}"]
SCHEMA = f"""
CREATE TABLE item (id int PRIMARY KEY, kind int, n int, body text);
CREATE INDEX ON item (kind);
INSERT INTO item SELECT n, n % 50, 0, repeat(md5(n::text), 8) FROM generate_series(0, {ROWS - 1}) n;
CREATE TABLE queue (id int PRIMARY KEY, body text)"""


class Load:
    """Clients of one server. Each public method is one kind of work, and gets the number of the round."""

    def __init__(self, http: str, port: int) -> None:
        self._port, self._url = port, f"phantomdb://127.0.0.1:{port}"
        self._db = phantomdb.connect(self._url)
        self._db.sql(SCHEMA)
        self._http = httpx.Client(base_url=http, timeout=60)
        self._letters = pymongo.MongoClient[dict[str, object]]("127.0.0.1", port, directConnection=True).main.letters
        self._live = self._db.live("SELECT n FROM item WHERE id = 0")

    def statements(self, number: int) -> None:
        for key in range(number * 5, number * 5 + 5):
            self._db.sql("UPDATE item SET n = n + 1 WHERE id = ?", [key % ROWS])
            self._db.sql("SELECT * FROM item WHERE kind = ?", [key % 50]).fetchall()

    def new_texts(self, number: int) -> None:
        self._db.sql(f"SELECT kind, sum(n) AS total_{number} FROM item WHERE id < 100 GROUP BY kind").fetchall()

    def transactions(self, number: int) -> None:
        with self._db.transaction() as txn:
            txn.sql("INSERT INTO queue VALUES (?, ?)", [number, "x" * 2000])
            txn.sql("DELETE FROM queue WHERE id = ?", [number - 10])

    def errors(self, _: int) -> None:
        with suppress(phantomdb.errors.UniqueViolation):
            self._db.sql("INSERT INTO item (id) VALUES (1)")

    def dropped_tables(self, number: int) -> None:
        self._db.sql(f"CREATE TABLE part{number} AS SELECT * FROM item WHERE id < 100")
        self._db.sql(f"SELECT count(*) FROM part{number} p JOIN item USING (id) WHERE p.kind < 9").fetchall()
        self._db.sql(f"DROP TABLE part{number}")

    def postgresql(self, number: int) -> None:
        with psycopg.connect(f"host=127.0.0.1 port={self._port} user=postgres dbname=main") as connection:
            connection.execute("CREATE TEMP TABLE picked AS SELECT id, body FROM item WHERE id < 50")
            connection.execute("SELECT * FROM picked JOIN item USING (id) WHERE kind = %s", [number % 50]).fetchall()

    def subscribers(self, _: int) -> None:
        with phantomdb.connect(self._url) as db, db.live("SELECT n FROM item WHERE id = 0") as updates:
            updates.next(60)
            db.sql("UPDATE item SET n = n + 1 WHERE id = 0")
            updates.next(60)
        self._live.next(60)

    def http(self, number: int) -> None:
        self._http.post("/sql", json={"sql": f"SELECT * FROM item WHERE kind = {number % 50}"}).raise_for_status()

    def graphql(self, number: int) -> None:
        for text in (
            f"{{ item(where: {{kind: {{eq: {number % 50}}}}}) {{ id body }} }}",
            f"mutation {{ updateItemById(id: {1 + number % 99}, set: {{n: {number}}}) {{ id }} }}",
        ):
            assert "errors" not in self._http.post("/graphql", json={"query": text}).json()

    def documents(self, number: int) -> None:
        self._letters.replace_one({"_id": number % 50}, {"kind": number % 7, "body": "x" * 200}, upsert=True)
        list(self._letters.aggregate([{"$group": {"_id": "$kind", "count": {"$sum": 1}}}, {"$sort": {"count": 1}}]))

    def keys(self, number: int) -> None:
        self._db.kv.put(b"%d" % (number % 100), bytes(1000))


KINDS: dict[str, Callable[[Load, int], None]] = {name: work for name, work in vars(Load).items() if name[0] != "_"}


def memory_mb(pid: int) -> float:
    return sum(map(int, re.findall(r"RssAnon:\s*(\d+)", Path(f"/proc/{pid}/status").read_text()))) / 1024


def measure(load: Load, kinds: list[str], pid: int, minutes: float, rate: float) -> None:
    seen: list[tuple[float, float]] = []  # (minute, MB) after each round
    started_s, lines = time.monotonic(), 0
    while len(seen) < 4 or seen[-1][0] < minutes:
        for name in kinds:
            KINDS[name](load, len(seen))
        seen.append(((time.monotonic() - started_s) / 60, memory_mb(pid)))
        if seen[-1][0] >= minutes * lines / LINES:
            print(f"{seen[-1][0]:6.1f} min {len(seen):8,} rounds {seen[-1][1]:8.1f} MB", flush=True)
            lines += 1
        time.sleep(max(0.0, started_s + len(seen) / rate - time.monotonic()))
    at, sizes = zip(*seen[len(seen) // 2 :], strict=True)
    by_minute = statistics.linear_regression(at, sizes).slope
    by_round = statistics.linear_regression(range(len(sizes)), sizes).slope
    print(f"growth in the second half: {by_minute:.2f} MB a minute, {by_round * 1024:.2f} kB a round")


def main() -> None:
    parser = Parser(__doc__, tiny="--minutes 0 --rate 100")
    parser.add_argument("--minutes", type=float, default=60)
    parser.add_argument("--rate", type=float, default=1, help="rounds a second")
    parser.add_argument("--kinds", default=",".join(KINDS))
    parser.add_argument("--list", action="store_true")
    options = parser.parse_args()
    if options.list:
        print(*KINDS, sep="\n")
        return
    port = free_port()
    with (
        tempfile.TemporaryDirectory() as folder,
        running(serve_command(f"{folder}/db", f"--node-port={port}", "--retention-s=10", *SMALL_SHARES)) as server,
    ):
        measure(Load(next_url(server), port), options.kinds.split(","), server.pid, options.minutes, options.rate)


if __name__ == "__main__":
    main()
