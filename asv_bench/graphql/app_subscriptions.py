"""From a commit to the subscriber of an App's query, when nothing else runs.

    python -m asv_bench.graphql.app_subscriptions [--changes 200] [--others 500] [--workers 0]

A time is from before the UPDATE is sent until the subscriber has the result that shows it, so it includes the commit
and its sync. The query runs two statements under a policy. `others` subscribe to rows that do not change.
"""

from __future__ import annotations

import json
import os
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from websockets.sync.client import connect

import phantomdb
from asv_bench.support.options import Parser
from asv_bench.support.servers import next_url, running, serve_command

PAUSE_S, PATIENCE_S = 0.02, 30
SCHEMA = """
CREATE TABLE cart (id integer PRIMARY KEY, owner text);
CREATE TABLE line (cart integer, place integer, amount integer, PRIMARY KEY (cart, place));
INSERT INTO cart SELECT n, 'ada' FROM generate_series(0, 9999) n;
INSERT INTO line SELECT n / 10, n % 10, 0 FROM generate_series(0, 99999) n;
CREATE ROLE member; GRANT SELECT ON cart, line TO member; ALTER TABLE cart ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON cart USING (owner = current_setting('request.jwt.claims')::jsonb ->> 'sub')"""
QUERY = "subscription ($cart: Int!) { total(cart: $cart) }"
Total = Callable[[], int]  # waits for the next result
app = phantomdb.App()


@app.query(roles=["member"])
def total(context: phantomdb.Context, cart: int) -> int | None:
    if context.row("SELECT id FROM cart WHERE id = ?", [cart]) is None:
        return None
    return context.sql("SELECT sum(amount) FROM line WHERE cart = ?", [cart]).scalar()


@contextmanager
def by_subscribe(db: phantomdb.AnyDatabase, others: int) -> Iterator[Total]:
    with db.session(role="member", claims={"sub": "ada"}) as ada, ExitStack() as stack:
        for cart in range(others, -1, -1):
            results = stack.enter_context(ada.subscribe(QUERY, {"cart": cart}))
            next(results)
        yield lambda: next(results).data["total"]


@contextmanager
def by_websocket(url: str, others: int) -> Iterator[Total]:
    with connect(f"ws{url[4:]}/graphql", subprotocols=["graphql-transport-ws"], proxy=None) as socket:
        role = {"PhantomDB-Role": "member", "PhantomDB-Claims": '{"sub": "ada"}'}
        socket.send(json.dumps({"type": "connection_init", "payload": role}))
        socket.recv(PATIENCE_S)
        for cart in range(others + 1):
            request = {"query": QUERY, "variables": {"cart": cart}}
            socket.send(json.dumps({"type": "subscribe", "id": str(cart), "payload": request}))
            socket.recv(PATIENCE_S)
        yield lambda: json.loads(socket.recv(PATIENCE_S))["payload"]["data"]["total"]


def report(way: str, db: phantomdb.AnyDatabase, next_total: Total, changes: int) -> None:
    commits_s, times_s = [], []
    for _ in range(changes):
        time.sleep(PAUSE_S)
        began = time.perf_counter()
        amount = db.sql("UPDATE line SET amount = amount + 1 WHERE cart = 0 AND place = 0 RETURNING amount").scalar()
        commits_s.append(time.perf_counter() - began)
        if next_total() != amount:
            raise SystemExit("the subscriber has got another total")
        times_s.append(time.perf_counter() - began)
    figures = statistics.median(times_s), statistics.quantiles(times_s, n=20)[-1], statistics.median(commits_s)
    print(f"| {way} | " + " | ".join(f"{one * 1000:.1f}" for one in figures) + " |", flush=True)


def main() -> None:
    parser = Parser(__doc__, tiny="--changes 3 --others 2")
    parser.add_argument("--changes", type=int, default=200)
    parser.add_argument("--others", type=int, default=500, help="at most 999; not by connect(), which has none")
    parser.add_argument("--workers", default="0")
    options = parser.parse_args()
    print("| ms | median | 95% | of which the commit |\n|---|---|---|---|")
    with tempfile.TemporaryDirectory() as folder:
        with phantomdb.open(folder, app=app) as db:
            db.sql(SCHEMA)
            with by_subscribe(db, options.others) as next_total:
                report("`open`", db, next_total, options.changes)
        command = serve_command(folder, "--node-port=0", f"--workers={options.workers}", f"--app={__spec__.name}:app")
        paths = os.pathsep.join(filter(None, [os.environ.get("PYTHONPATH"), str(Path(__file__).parents[2])]))
        with running(command, env=os.environ | {"PYTHONPATH": paths}) as server:
            http, url = next_url(server), next_url(server)
            with phantomdb.connect(url) as remote:
                with by_subscribe(remote, 0) as next_total:
                    report("`connect`", remote, next_total, options.changes)
                with by_websocket(http, options.others) as next_total:
                    report("WebSocket", remote, next_total, options.changes)


if __name__ == "__main__":
    main()
