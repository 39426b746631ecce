"""Pipelines over many documents beside SQLite, which has them as JSON text.

    python -m asv_bench.documents.pipelines --count 200000 --runs 5

Processor time, engines in turns in one process, medians. "by stages" is PhantomDB without plans. The first run of a
plan, which reads the columns, is told apart.
"""

from __future__ import annotations

import json
import sqlite3
import statistics
import tempfile
from typing import Any

import phantomdb
from asv_bench.support.clocks import work_s
from asv_bench.support.options import Parser
from phantomdb.frontends.document.planning import plans

TAGS = ("red", "green", "blue", "white", "black")
JOIN = [{"$lookup": {"from": "town", "localField": "town", "foreignField": "_id", "as": "town"}}, {"$unwind": "$town"}]
PIPELINES: dict[str, tuple[list[dict[str, Any]], str]] = {
    "match, join, group, project, sort, limit": (
        [
            {"$match": {"amount": {"$gte": 20}}},
            *JOIN,
            {
                "$group": {
                    "_id": "$town.region",
                    "total": {"$sum": {"$multiply": ["$amount", "$price"]}},
                    "n": {"$sum": 1},
                }
            },
            {"$project": {"total": 1, "mean": {"$divide": ["$total", "$n"]}}},
            {"$sort": {"mean": -1}},
            {"$limit": 5},
        ],
        """SELECT t.d->>'region' AS r, sum((s.d->>'amount') * (s.d->>'price')) AS total, count(*),
           sum((s.d->>'amount') * (s.d->>'price')) / count(*) AS mean FROM sale s JOIN town t ON t.id = s.d->>'town'
           WHERE s.d->>'amount' >= 20 GROUP BY r ORDER BY mean DESC LIMIT 5""",
    ),
    "unwind, group, sort": (
        [
            {"$unwind": "$tags"},
            {"$group": {"_id": "$tags", "n": {"$sum": 1}, "mean": {"$avg": "$price"}}},
            {"$sort": {"n": -1}},
        ],
        """SELECT e.value, count(*) AS n, avg(s.d->>'price') FROM sale s, json_each(s.d->'tags') e GROUP BY e.value
           ORDER BY n DESC""",
    ),
    "sort, limit 10": (
        [{"$sort": {"price": -1, "amount": 1}}, {"$limit": 10}],
        "SELECT d FROM sale ORDER BY d->>'price' DESC, d->>'amount' LIMIT 10",
    ),
}


def sale(number: int) -> dict[str, Any]:
    return {
        "_id": number,
        "town": number * 31 % 1000,
        "amount": number * 7919 % 100,
        "price": number * 104729 % 9973 / 8,
        "tags": [TAGS[number % 5], TAGS[number // 5 % 5]],
        "note": f"sale number {number}",
    }


def main() -> None:
    parser = Parser(__doc__, tiny="--count 2000 --runs 1")
    parser.add_argument("--count", type=int, default=200_000)
    parser.add_argument("--runs", type=int, default=5)
    options = parser.parse_args()
    sales = [sale(number) for number in range(options.count)]
    towns = [{"_id": number, "name": f"town {number}", "region": f"region {number % 20}"} for number in range(1000)]
    with tempfile.TemporaryDirectory() as folder, phantomdb.open(f"{folder}/db", durability="none") as db:
        peer = sqlite3.connect(f"{folder}/sqlite")
        for name, documents in (("sale", sales), ("town", towns)):
            db.collection(name).insert_many(documents)
            peer.execute(f"CREATE TABLE {name} (id INTEGER PRIMARY KEY, d TEXT)")
            peer.executemany(
                f"INSERT INTO {name} VALUES (?, ?)", [(document["_id"], json.dumps(document)) for document in documents]
            )
        peer.commit()
        db.sql("SELECT price FROM sale LIMIT 1").fetchall()
        least = plans.LEAST_ROWS
        for title, (pipeline, sql) in PIPELINES.items():

            def by_plan(pipeline: list[dict[str, Any]] = pipeline) -> list[Any]:
                return list(db.collection("sale").aggregate(pipeline))

            first = work_s(by_plan)
            taken: dict[str, list[float]] = {"plan": [], "SQLite": [], "stages": []}
            for run in range(options.runs):
                taken["plan"].append(work_s(by_plan))
                taken["SQLite"].append(work_s(lambda sql=sql: peer.execute(sql).fetchall()))  # type: ignore[misc]
                if run < 2:
                    plans.LEAST_ROWS = 1 << 60
                    taken["stages"].append(work_s(by_plan))
                    plans.LEAST_ROWS = least
            plan, sqlite, stages = (statistics.median(taken[name]) * 1000 for name in ("plan", "SQLite", "stages"))
            print(
                f"{title}: {plan:.1f} ms, first {first * 1000:.0f} ms; by stages {stages:.0f} ms; "
                f"SQLite {sqlite:.0f} ms; {sqlite / plan:.1f} x SQLite, first {sqlite * 0.001 / first:.1f} x"
            )


if __name__ == "__main__":
    main()
