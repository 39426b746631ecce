"""ClickBench's 43 queries beside DuckDB, over made-up rows.

    python -m asv_bench.analytics.clickbench FOLDER [--rows 500000]

FOLDER is a clone of ClickHouse's repository ClickBench, whose licence keeps its files out of this one. The table and
the queries are read from its folder postgresql, and both engines run the same texts. The rows are not ClickBench's:
they come from hashes of their number, with frequent and rare values, and with the constants that the queries ask for.

Both engines have a database on disk, in this process. A query runs in turns in each of them, and the least processor
time of all threads counts. PhantomDB has made its column copy by then. The answers must be DuckDB's.
"""

from __future__ import annotations

import re
import sys
import tempfile
import threading
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import duckdb

import phantomdb
from asv_bench.analytics.tpch import Rows, is_same
from asv_bench.support.clocks import work_s
from asv_bench.support.options import Parser

Run = Callable[[str], Rows]
MACROS = """
CREATE MACRO pick(n, salt, count) AS (hash(n || salt) % count)::BIGINT;
CREATE MACRO skewed(n, salt, count) AS floor(pow(count, pick(n, salt, 1000000) / 1e6))::BIGINT;
CREATE MACRO seldom(n, salt, percent) AS pick(n, salt, 100) < percent;
CREATE MACRO wide(n, salt) AS (hash(n || salt) >> 1)::BIGINT;
CREATE MACRO address(page) AS 'http://' || ['', 'www.'][1 + page % 2]
    || if(page % 499 = 7, 'google.example', 'site' || skewed(page, 'site', 3000) || '.example')
    || '/каталог/' || md5(page::VARCHAR) || '?page=' || page
"""
MOMENT = "TIMESTAMP '2013-07-01' + to_seconds(n * 31 * 86400 // {rows})"
# Of the row with the number n. The other columns, which only SELECT * reads, get a few values of their type.
VALUES = {
    "WatchID": "wide(n, 'watch')",
    "UserID": "if(n % 100000 = 5, 435090932899640449, wide(skewed(n, 'user', {rows} * 20), 'id'))",
    "ClientIP": "wide(skewed(n, 'user', {rows} * 20), 'ip') % 2000000000",
    "EventTime": MOMENT,
    "EventDate": MOMENT,
    "CounterID": "if(seldom(n, 'ours', 25), 62, skewed(n, 'counter', 5000))",
    "RegionID": "skewed(n, 'region', 4000)",
    "URL": "address(skewed(n, 'url', {rows} * 20))",
    "Referer": "if(seldom(n, 'direct', 20), '', address(skewed(n, 'referer', {rows} * 20)))",
    "Title": "if(seldom(n, 'named', 1), 'Google ', '') || 'Страница каталога ' || skewed(n, 'url', {rows} * 20)",
    "SearchPhrase": "if(seldom(n, 'search', 13), 'где купить ' || skewed(n, 'phrase', {rows} * 20), '')",
    "SearchEngineID": "if(seldom(n, 'search', 13), skewed(n, 'engine', 90), 0)",
    "AdvEngineID": "if(seldom(n, 'advert', 1), skewed(n, 'engine', 20), 0)",
    "MobilePhone": "if(seldom(n, 'mobile', 6), skewed(n, 'maker', 40), 0)",
    "MobilePhoneModel": "if(seldom(n, 'mobile', 6), 'model ' || skewed(n, 'model', 150), '')",
    "ResolutionWidth": "320 + 16 * pick(n, 'screen', 140)",
    "WindowClientWidth": "300 + skewed(n, 'width', 1600)",
    "WindowClientHeight": "300 + skewed(n, 'height', 900)",
    "TraficSourceID": "pick(n, 'source', 10) - 1",
    "RefererHash": "if(seldom(n, 'known', 10), 3594120000172545465, wide(n, 'referer'))",
    "URLHash": "if(seldom(n, 'start', 15), 2868770270353813622, wide(skewed(n, 'url', {rows} * 20), 'hash'))",
    "IsRefresh": "seldom(n, 'refresh', 7)",
    "IsLink": "seldom(n, 'link', 8)",
    "IsDownload": "seldom(n, 'download', 1)",
    "DontCountHits": "seldom(n, 'uncounted', 10)",
}


def make_rows(duck: duckdb.DuckDBPyConnection, rows: int) -> None:
    duck.execute(MACROS)
    values = [
        VALUES.get(name, MOMENT if type_ == "TIMESTAMP" else f"pick(n, '{name}', 4)").format(rows=rows)
        for name, type_, *_ in duck.execute("DESCRIBE hits").fetchall()
    ]
    duck.execute(f"INSERT INTO hits SELECT {', '.join(values)} FROM range({rows}) AS numbers (n); CHECKPOINT")


def without_ties(query: str, width: int) -> str:
    """The query, ordered by all its columns after its own order, so that it has only one right answer."""
    start, limit, end = query.partition(" LIMIT ")
    places = ", ".join(str(place + 1) for place in range(width))
    return f"{start}{',' if ' ORDER BY ' in start else ' ORDER BY'} {places}{limit}{end}"


def wait_for_copies() -> None:
    for thread in threading.enumerate():
        if "copy-making" in thread.name:
            thread.join()


def compare(ours: Run, theirs: Run, queries: dict[int, str], runs: int) -> list[int]:
    """Prints the times, and returns the numbers of the queries whose answers differ."""
    times: dict[int, tuple[float, ...]] = {}
    wrong = []
    print(f"{'query':<6}{'ours, ms':>10}{'DuckDB, ms':>12}{'ratio':>7}")
    for number, query in queries.items():
        for _ in range(3):
            ours(query)
            wait_for_copies()
        pairs = [(work_s(partial(ours, query)), work_s(partial(theirs, query))) for _ in range(runs)]
        our_s, their_s = times[number] = tuple(map(min, zip(*pairs, strict=True)))
        print(f"{number:<6}{our_s * 1e3:10.1f}{their_s * 1e3:12.1f}{our_s / their_s:7.2f}", flush=True)
        first: tuple[Any, ...] = next(iter(theirs(query)), (None,))
        exact = without_ties(query, len(first))
        if not is_same(ours(exact), theirs(exact), is_ordered=True):
            wrong.append(number)
    our_s, their_s = map(sum, zip(*times.values(), strict=True))
    worst = max(times, key=lambda number: times[number][0] / times[number][1])
    print(
        f"{our_s:.3f} s against DuckDB's {their_s:.3f} s: sum {our_s / their_s:.2f} x, "
        f"query {worst} {times[worst][0] / times[worst][1]:.2f} x"
    )
    return wrong


def main() -> int:
    parser = Parser(__doc__, tiny="--rows 2000 --runs 1")
    parser.add_argument("folder", type=Path, help="a clone of ClickBench")
    parser.add_argument("--rows", type=int, default=500_000)
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--query", type=int, action="append", help="only this one; they are counted from 0")
    arguments = parser.parse_args()
    table, texts = ((arguments.folder / "postgresql" / name).read_text() for name in ("create.sql", "queries.sql"))
    queries = dict(enumerate(re.findall(r"(.+);", texts)))
    with tempfile.TemporaryDirectory(prefix="clickbench-") as name:
        folder = Path(name)
        with duckdb.connect(folder / "theirs") as duck, phantomdb.open(folder / "ours") as db:
            duck.execute(table)
            make_rows(duck, arguments.rows)
            duck.table("hits").to_parquet(str(folder / "hits.parquet"))
            db.sql(table)
            db.load("hits", folder / "hits.parquet")
            wrong = compare(
                lambda query: db.sql(query).fetchall(),
                lambda query: duck.execute(query).fetchall(),
                {number: queries[number] for number in arguments.query or queries},
                arguments.runs,
            )
    print(f"answers that differ from DuckDB's: {wrong or 'none'}")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
