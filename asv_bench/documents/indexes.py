"""How long an index over documents takes to build, beside SQLite's over JSON: processor time, in turns.

python -m asv_bench.documents.indexes [--documents 110000] [--rounds 5]
"""

from __future__ import annotations

import json
import random
import sqlite3
import statistics
import tempfile
from pathlib import Path
from typing import Any

import phantomdb
from asv_bench.support.clocks import work_s
from asv_bench.support.options import Parser

# what is built: keys and options for PhantomDB, the same for SQLite
INDEXES: dict[str, tuple[list[tuple[str, int]], dict[str, Any], str]] = {
    "one field": ([("email", 1)], {}, "INDEX {} ON docs (json_extract(body, '$.email'))"),
    "unique": ([("email", 1)], {"unique": True}, "UNIQUE INDEX {} ON docs (json_extract(body, '$.email'))"),
    "two fields": (
        [("city", 1), ("age", 1)],
        {},
        "INDEX {} ON docs (json_extract(body, '$.city'), json_extract(body, '$.age'))",
    ),
}


def documents(count: int) -> list[dict[str, Any]]:
    rand = random.Random(9).random
    return [
        {
            "_id": number,
            "name": f"Person Number {number}",
            "email": f"user{number}@example.com",
            "age": int(rand() * 100),
            "city": f"city{int(rand() * 50):02}",
            "score": rand(),
            "tags": ["red", "green", f"t{number % 97}"],
            "address": {"street": f"{number % 1000} Long Street", "zip": f"{number % 99999:05}"},
        }
        for number in range(count)
    ]


def main() -> None:
    parser = Parser(__doc__, tiny="--documents 500 --rounds 1")
    parser.add_argument("--documents", type=int, default=110_000)
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    rows = documents(options.documents)
    with tempfile.TemporaryDirectory() as folder:
        lite = sqlite3.connect(Path(folder) / "lite.db", isolation_level=None)
        for text in (
            "PRAGMA journal_mode=WAL",
            "PRAGMA synchronous=NORMAL",
            "PRAGMA cache_size=-524288",
            "CREATE TABLE docs (id INTEGER PRIMARY KEY, body TEXT)",
            "BEGIN",
        ):
            lite.execute(text)
        lite.executemany("INSERT INTO docs VALUES (?, ?)", [(item["_id"], json.dumps(item)) for item in rows])
        lite.execute("COMMIT")
        with phantomdb.open(Path(folder) / "phantom", durability="none") as database:
            collection = database.collection("docs")
            for start in range(0, len(rows), 1000):
                collection.insert_many(rows[start : start + 1000])
            times: dict[str, list[tuple[float, float]]] = {name: [] for name in INDEXES}
            for _ in range(options.rounds):
                for name, (keys, more, text) in INDEXES.items():
                    theirs = work_s(lambda text=text: lite.execute(f"CREATE {text.format('made')}"))
                    ours = work_s(lambda keys=keys, more=more: collection.create_index(keys, name="made", **more))
                    lite.execute("DROP INDEX made")
                    collection.drop_index("made")
                    times[name].append((theirs, ours))
    print("| | SQLite | PhantomDB | ratio |\n|---|---|---|---|")
    for name, pairs in times.items():
        theirs, ours = (statistics.median(column) for column in zip(*pairs, strict=True))
        print(f"| {name} | {theirs:.2f} s | {ours:.2f} s | {theirs / ours:.1f} |")


if __name__ == "__main__":
    main()
