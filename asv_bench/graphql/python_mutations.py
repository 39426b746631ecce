"""A mutation in Python that changes one row, beside the generated one: processor time, in turns. Then eight at once,
and a query and a field of rows in Python that do nothing but take and give values.

python -m asv_bench.graphql.python_mutations [--runs 15]
"""

from __future__ import annotations

import statistics
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from typing import Annotated

import phantomdb
from asv_bench.support.clocks import work_s
from asv_bench.support.options import Parser
from phantomdb import Context, Row

SCHEMA = """
CREATE TABLE person (id integer PRIMARY KEY, name text NOT NULL);
CREATE TABLE issue (id integer PRIMARY KEY, votes integer NOT NULL, author_id integer REFERENCES person);
INSERT INTO person VALUES (1, 'Ada');
INSERT INTO issue SELECT n, 0, 1 FROM generate_series(0, 999) AS n;
CREATE ROLE member;
GRANT SELECT, UPDATE ON issue, person TO member"""
FIELDS = {"generated": "updateIssueById(id: $id, inc: {votes: 1})", "Python": "vote(issueId: $id)"}
TEXTS = {name: f"mutation ($id: Int!) {{ {field} {{ votes author {{ name }} }} }}" for name, field in FIELDS.items()}
PLAIN = {
    "a query with a dataclass in and out": "query ($id: Int!) { moved(point: {x: $id, y: 2}) { x y } }",
    "a field of 100 rows": "query ($id: Int!) { issue(where: {id: {gte: $id}}, limit: 100) { doubled } }",
}
REQUESTS, THREADS = 200, 8

app = phantomdb.App()


@app.mutation(roles=["member"])
def vote(context: Context, issue_id: int) -> Annotated[Row, "issue"] | None:
    return context.row("UPDATE issue SET votes = votes + 1 WHERE id = ? RETURNING id", [issue_id])


@dataclass
class Point:
    x: int
    y: int


@app.query
def moved(point: Point, step: int = 1) -> Point:
    return Point(point.x + step, point.y)


@app.field("issue")
def doubled(votes: int) -> int:
    return 2 * votes


def failures(db: phantomdb.Database, role: str, text: str, rows: int) -> int:
    with db.session(role=role) as session:
        return sum(session.graphql(text, {"id": number % rows}).errors is not None for number in range(REQUESTS))


def main() -> None:
    arguments = Parser(__doc__, tiny="--runs 1")
    arguments.add_argument("--runs", type=int, default=15)
    runs = arguments.parse_args().runs
    with phantomdb.open(":memory:", app=app) as db:
        db.sql(SCHEMA)
        for role in ("admin", "member"):
            assert not any(failures(db, role, text, REQUESTS) for text in TEXTS.values())
            times = [
                [work_s(partial(failures, db, role, text, REQUESTS)) for text in TEXTS.values()] for _ in range(runs)
            ]
            generated, python = (statistics.median(each) / REQUESTS * 1e6 for each in zip(*times, strict=True))
            print(f"{role}: generated {generated:.0f} µs, Python {python:.0f} µs: {python / generated:.2f} times")
        for name, text in PLAIN.items():
            assert not failures(db, "admin", text, REQUESTS)
            seconds = statistics.median(work_s(partial(failures, db, "admin", text, REQUESTS)) for _ in range(runs))
            print(f"{name}: {seconds / REQUESTS * 1e6:.0f} µs")
        with ThreadPoolExecutor(THREADS) as pool:
            failed = sum(pool.map(lambda _: failures(db, "member", TEXTS["Python"], 1), range(THREADS)))
        print(f"{THREADS} threads on one row: {failed} of {THREADS * REQUESTS} fail")


if __name__ == "__main__":
    main()
