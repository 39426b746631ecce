"""Many open subscriptions through real WebSockets: how long a change takes to each, what one costs in memory.

    python -m asv_bench.graphql.subscriptions [--subscriptions 1000] [--changes 100] [--seconds 20]

    this process     connections, one subscription each   <--- next ---   phantomdb serve DIR
                     POST /sql, `changes` times a second  --- UPDATE -->

Every change carries the moment at which it was sent; a time is from there to having read the event that shows it.
Memory is what the server has more of than before the connections, divided by them. On a busy machine times say little;
the processor time of the server for a change, statement included, tells what a free one can do.

    rows       each subscription has a row of its own: a change concerns one of them
    lists      each has a list of 10 rows of its own, as steps: the same
    together   all have the same list: every change concerns all. One a second, for it makes as many events as there
               are subscriptions
"""

from __future__ import annotations

import asyncio
import gc
import json
import random
import statistics
import tempfile
import time
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

import httpx
from websockets.asyncio.client import ClientConnection, connect

from asv_bench.support.clocks import processor_s
from asv_bench.support.options import Parser
from asv_bench.support.servers import next_url, running, serve_command

LIST_ROWS = 10
PATIENCE_S = 30  # for the last events
QUERIES = {
    "rows": "subscription ($n: Int!) { itemById(id: $n) { id sent } }",
    "lists": "subscription ($n: Int!) { itemDeltas(where: {part: {eq: $n}}, limit: 10) { isFirst steps { kind place was"
    " row { id sent } } } }",
    "together": "subscription { itemDeltas(where: {part: {lt: 1}}, limit: 10) { isFirst steps { kind place was"
    " row { id sent } } } }",
}


def memory_bytes(process: int) -> int:
    """Resident, of a process."""
    return int(Path(f"/proc/{process}/statm").read_text().split()[1]) * 4096


def sent_at(value: Any) -> float:
    """The moment in an event."""
    [field] = value["payload"]["data"].values()
    if "steps" in field:
        return max((step["row"]["sent"] for step in field["steps"] if step["row"]), default=0.0)
    return float(field["sent"])


class Waiting:
    """Changes on their way to one subscriber. An event has all up to the newest one that it shows."""

    def __init__(self, times_s: list[float]) -> None:
        self._times_s = times_s
        self.sent: list[float] = []

    def arrived(self, newest: float) -> None:
        now = time.monotonic()
        self._times_s += [now - sent for sent in self.sent if sent <= newest]
        self.sent = [sent for sent in self.sent if sent > newest]


async def subscriber(
    connection: ClientConnection, number: int, query: str, first: asyncio.Semaphore, waiting: Waiting
) -> None:
    await connection.send('{"type": "connection_init"}')
    await connection.recv()
    await connection.send(
        json.dumps({"id": "1", "type": "subscribe", "payload": {"query": query, "variables": {"n": number}}})
    )
    await connection.recv()
    first.release()
    async for message in connection:
        waiting.arrived(sent_at(json.loads(message)))


async def measure(url: str, process: int, kind: str, count: int, rate: float, seconds: float, parts: int) -> str:
    """A line of the table. `parts`: how many lists there are."""
    times_s: list[float] = []
    first = asyncio.Semaphore(0)
    async with AsyncExitStack() as stack, httpx.AsyncClient(base_url=url) as client:
        before = memory_bytes(process)
        tasks, all_waiting = [], [Waiting(times_s) for _ in range(count)]
        for number in range(count):
            connection = await stack.enter_async_context(
                connect(url.replace("http", "ws") + "/graphql", subprotocols=["graphql-transport-ws"], compression=None)
            )
            tasks.append(asyncio.create_task(subscriber(connection, number, QUERIES[kind], first, all_waiting[number])))
            await first.acquire()
        memory = (memory_bytes(process) - before) / count
        gc.disable()  # a full collection of a thousand clients takes 0.1 s
        sent, began, used_s = 0, time.monotonic(), processor_s(process)
        pending = set()
        while (now := time.monotonic()) < began + seconds:
            part = 0 if kind == "together" else random.randrange(count)
            change = {
                "sql": "UPDATE item SET sent = ? WHERE id = ?",
                "parameters": [now, part if kind == "rows" else part + parts * random.randrange(1, LIST_ROWS)],
            }
            for one in all_waiting if kind == "together" else [all_waiting[part]]:
                one.sent.append(now)
            pending.add(asyncio.create_task(client.post("/sql", json=change)))
            sent += 1
            await asyncio.sleep(max(0.0, began + sent / rate - time.monotonic()))
        for answer in await asyncio.gather(*pending):
            answer.raise_for_status()
        deadline = time.monotonic() + PATIENCE_S
        while any(one.sent for one in all_waiting) and time.monotonic() < deadline:
            await asyncio.sleep(0.1)
        used_s = processor_s(process) - used_s
        gc.enable()
        for task in tasks:
            task.cancel()
    expected = sent * (count if kind == "together" else 1)
    times_ms = sorted(time_s * 1000 for time_s in times_s)
    figures = [
        f"{len(times_ms)} of {expected}",
        *(
            f"{time_ms:.1f}"
            for time_ms in (
                statistics.median(times_ms),
                times_ms[int(len(times_ms) * 0.99)],
                times_ms[-1],
                memory / 1000,
                1000 * used_s / sent,
            )
        ),
    ]
    return f"| {kind} | {count} | {rate:g} | {' | '.join(figures)} |"


def main() -> None:
    parser = Parser(__doc__, tiny="--subscriptions 20 --seconds 0.2")
    parser.add_argument("--subscriptions", type=int, default=1000)
    parser.add_argument("--changes", type=float, default=100, help="a second")
    parser.add_argument("--seconds", type=float, default=20)
    parser.add_argument("--kinds", default="rows,lists,together")
    parser.add_argument("--folder", default="/dev/shm", help="for the database: by default no disk is waited for")
    options = parser.parse_args()
    count = options.subscriptions
    print("| | subscriptions | changes/s | delivered | median ms | p99 ms | longest ms | KB each | CPU ms a change |")
    print("|---" * 9 + "|")
    for kind in options.kinds.split(","):
        with tempfile.TemporaryDirectory(dir=options.folder) as folder:
            with running(serve_command(folder)) as server:
                url = next_url(server)
                httpx.post(
                    f"{url}/sql",
                    timeout=60,
                    json={
                        "sql": f"""
                    CREATE TABLE item (id int PRIMARY KEY, part int, sent double precision);
                    CREATE INDEX item_part ON item (part);
                    INSERT INTO item SELECT i, i % {count}, 0 FROM generate_series(0, {count * LIST_ROWS - 1}) g(i)
                    """
                    },
                ).raise_for_status()
                asyncio.run(measure(url, server.pid, kind, 20, 10, 1, count))  # what is loaded once
                rate = 1.0 if kind == "together" else options.changes
                print(asyncio.run(measure(url, server.pid, kind, count, rate, options.seconds, count)), flush=True)


if __name__ == "__main__":
    main()
