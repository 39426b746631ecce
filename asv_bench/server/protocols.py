"""The same short statements by each way into one server: its processor time for one use, without syncs.

    python -m asv_bench.server.protocols [--only TEXT]

A figure is the median of some turns. The client pauses after each answer, as a program does that works with it.
PostgreSQL's protocol gets a text with values as a Query, and one with parameters as an unnamed statement.
"""

from __future__ import annotations

import itertools
import statistics
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import zmq
from msgspec import msgpack
from psycopg.conninfo import conninfo_to_dict

import phantomdb
from asv_bench.postgresql.round_trips import BY_KEY, JOIN, PAUSE_S, READ, TABLES, WRITE, ask, connected
from asv_bench.support import postgresql
from asv_bench.support.clocks import processor_s
from asv_bench.support.options import Parser
from tests.support.postgresql.wire import SYNC, bind, describe, execute, parse, query

USES = 100
Send = Callable[[str, list[int]], object]
LINES = {
    "a read by key": [READ],
    "a read of jsonb": [f"SELECT profile {BY_KEY}"],
    "a join": [JOIN],
    "a change": [WRITE],
    "a transaction": ["BEGIN", READ, WRITE, "COMMIT"],
}


def ways(stack: ExitStack, server: postgresql.Server) -> list[Send]:
    wire, port = connected(stack, server, query(TABLES)), conninfo_to_dict(server.target)["port"]
    db = stack.enter_context(phantomdb.connect(f"phantomdb://127.0.0.1:{port}"))
    dealer = stack.enter_context(stack.enter_context(zmq.Context()).socket(zmq.DEALER))
    dealer.connect(f"tcp://127.0.0.1:{port}")
    numbers = itertools.count(1)

    def by_postgresql(text: str, values: list[int]) -> None:
        unnamed = parse(text) + bind(*[b"%d" % value for value in values]) + describe("P") + execute() + SYNC
        ask(wire, unnamed if values else query(text))

    def call(*message: object) -> None:
        dealer.send(msgpack.encode([next(numbers), *message]))
        answer = msgpack.decode(dealer.recv())
        assert answer[1] != "error", answer
        time.sleep(PAUSE_S)

    def by_connect(text: str, values: list[int]) -> None:
        db.sql(text, values)
        time.sleep(PAUSE_S)

    call("hello", {"version": 3})
    return [by_postgresql, lambda text, values: call("sql", text, values), by_connect]


def turn(process: int, send: Send, texts: list[str], in_text: bool, number: int) -> float:
    before = processor_s(process)
    for key, text in itertools.product(range(number * USES + 1, (number + 1) * USES + 1), texts):
        send(*((text.replace("$1", str(key)), []) if in_text else (text, [key] * ("$1" in text))))
    return (processor_s(process) - before) / USES * 1e6


def main() -> None:
    parser = Parser(__doc__, tiny="--turns 1")
    parser.add_argument("--turns", type=int, default=15)
    parser.add_argument("--only", default="", help="the lines that have this text")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        server = postgresql.phantomdb(stack, Path(folder, "db"), False)
        sends = ways(stack, server)
        print("| processor, µs | PostgreSQL's protocol | pyzmq | connect() |\n|---|---|---|---|")
        for (name, texts), in_text in itertools.product(LINES.items(), (False, True)):
            if options.only in (title := f"{name}, with {'values in the text' if in_text else 'parameters'}"):
                turns = [
                    [turn(server.process, send, texts, in_text, n) for send in sends] for n in range(options.turns)
                ]
                figures = " | ".join(f"{statistics.median(each):.0f}" for each in zip(*turns, strict=True))
                print(f"| {title} | {figures} |", flush=True)


if __name__ == "__main__":
    main()
