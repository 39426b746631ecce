"""A whole backend: transfers between accounts, decided in Python, beside the stacks that a team would pick instead.

    python -m asv_bench.graphql.backend [--seconds 5] [--clients 64] [--only phantomdb,fastapi] [--nodes 3]

A transfer reads two balances, refuses an overdraft, changes both, and writes a line of a journal. Commits are synced.
    phantomdb   a mutation of phantomdb.App, by GraphQL over HTTP
    fastapi     the same statements in FastAPI, by asyncpg, in PostgreSQL; the rows are locked in the order of keys
    procedure   the fastest that PostgreSQL offers: one call of a PL/pgSQL function behind bare Starlette
Accounts are drawn evenly from 100,000, or by Zipf's law with the exponent 1.5, where most transfers meet.
Processor time is that of all servers' processes, without the client. The money and the journal are checked afterwards.

Then one client reads by key, while four others call a function of the App that sleeps for 50 ms, or one calls a
function that computes so long.
"""

from __future__ import annotations

import asyncio
import itertools
import json
import os
import random
import socket
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import psycopg
import uvloop

from asv_bench.support import postgresql
from asv_bench.support.clocks import processor_s
from asv_bench.support.options import Parser
from asv_bench.support.servers import free_port, next_url, running, serve_command

ACCOUNTS = 100_000
SCHEMA = f"""CREATE TABLE account (id integer PRIMARY KEY, balance bigint NOT NULL);
CREATE TABLE journal (id bigserial PRIMARY KEY, source int NOT NULL, target int NOT NULL, amount int NOT NULL);
INSERT INTO account SELECT n, 1000000 FROM generate_series(1, {ACCOUNTS}) n"""
FUNCTION = """CREATE FUNCTION transfer(a integer, b integer, amount integer) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
PERFORM 1 FROM account WHERE id IN (a, b) ORDER BY id FOR UPDATE;
IF (SELECT balance FROM account WHERE id = a) < amount THEN RETURN false; END IF;
UPDATE account SET balance = balance - amount WHERE id = a;
UPDATE account SET balance = balance + amount WHERE id = b;
INSERT INTO journal (source, target, amount) VALUES (a, b, amount); RETURN true; END $$"""
OURS = """
import time, phantomdb
app = phantomdb.App()

@app.mutation
def transfer(context: phantomdb.Context, source: int, target: int, amount: int) -> bool:
    balances = dict(context.sql("SELECT id, balance FROM account WHERE id IN (?, ?)", [source, target]).fetchall())
    if balances[source] < amount:
        return False
    context.sql("UPDATE account SET balance = ? WHERE id = ?", [balances[source] - amount, source])
    context.sql("UPDATE account SET balance = ? WHERE id = ?", [balances[target] + amount, target])
    context.sql("INSERT INTO journal (source, target, amount) VALUES (?, ?, ?)", [source, target, amount])
    return True

@app.mutation
def linger(computes: bool) -> bool:
    end = time.monotonic() + 0.05
    while time.monotonic() < end:
        computes or time.sleep(0.05)
    return True
"""
THEIRS = """
import contextlib, os, asyncpg, fastapi, pydantic
from starlette.applications import Starlette
from starlette.responses import JSONResponse
from starlette.routing import Route

async def keep(connection): pass    # asyncpg's reset of a connection is one more round trip

@contextlib.asynccontextmanager
async def lifespan(_):
    global pool
    async with asyncpg.create_pool(os.environ["URL"], min_size=16, max_size=16, reset=keep) as pool:
        yield

class Transfer(pydantic.BaseModel):
    source: int
    target: int
    amount: int

usual = fastapi.FastAPI(lifespan=lifespan)

@usual.post("/")
async def transfer(one: Transfer) -> bool:
    async with pool.acquire() as db, db.transaction():
        source, target, amount = one.source, one.target, one.amount
        locking = "SELECT id, balance FROM account WHERE id IN ($1, $2) ORDER BY id FOR UPDATE"
        balances = dict(await db.fetch(locking, source, target))
        if balances[source] < amount:
            return False
        await db.execute("UPDATE account SET balance = $1 WHERE id = $2", balances[source] - amount, source)
        await db.execute("UPDATE account SET balance = $1 WHERE id = $2", balances[target] + amount, target)
        await db.execute("INSERT INTO journal (source, target, amount) VALUES ($1, $2, $3)", source, target, amount)
        return True

async def call(request):
    one = await request.json()
    return JSONResponse(await pool.fetchval("SELECT transfer($1, $2, $3)", one["source"], one["target"], one["amount"]))

bare = Starlette(routes=[Route("/", call, methods=["POST"])], lifespan=lifespan)
"""
MUTATION = """mutation ($source: Int!, $target: Int!, $amount: Int!) {
    transfer(source: $source, target: $target, amount: $amount) }"""
LINGER = "mutation ($computes: Boolean!) { linger(computes: $computes) }"
READ = "query ($id: Int!) { accountById(id: $id) { balance } }"
DONE = b"true", b'{"data":{"transfer":true}}'


def ours(stack: ExitStack, top: Path, nodes: int) -> tuple[list[int], int, str]:
    """Returns the processes, the first one's HTTP port, and the address of its database."""
    (top / "ours.py").write_text(OURS)
    processes, urls = [], []
    for number in range(nodes):
        joining = [f"--join={urls[1]}"] if number else []
        command = serve_command(top / f"db{number}", "--app=ours:app", "--node-port=0", *joining)
        processes.append(stack.enter_context(running(command, cwd=top)))
        urls += [next_url(processes[-1]), next_url(processes[-1])]
    http, node = (int(url.rpartition(":")[2]) for url in urls[:2])
    target = f"postgresql://postgres@127.0.0.1:{node}/main"
    with psycopg.connect(target, autocommit=True) as db:
        db.execute(SCHEMA)
    return [process.pid for process in processes], http, target


def theirs(stack: ExitStack, top: Path, application: str) -> tuple[list[int], int, str]:
    database, port = postgresql.postgres(stack, top / "pg", True, ["jit=off"]), free_port()
    with psycopg.connect(database.target, autocommit=True) as db:
        for statement in (SCHEMA, FUNCTION, "VACUUM ANALYZE"):
            db.execute(statement)
    (top / "theirs.py").write_text(THEIRS)
    command = [sys.executable, "-m", "uvicorn", f"theirs:{application}", f"--port={port}", "--log-level=error"]
    web = stack.enter_context(running(command, cwd=top, env={**os.environ, "URL": database.target}))
    while web.poll() is None:
        with suppress(OSError), socket.create_connection(("127.0.0.1", port)):
            break
        time.sleep(0.1)
    return [database.process, web.pid], port, database.target


async def client(port: int, path: str, next_body: Callable[[], object], end_s: float) -> list[tuple[float, bytes]]:
    """Sends one request after the other. Returns the latency and the answer of each."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    head, answers = f"POST {path} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nContent-Type: application/json\r\n".encode(), []
    with closing(writer):
        while (began_s := time.monotonic()) < end_s:
            body = json.dumps(next_body()).encode()
            writer.write(b"%bContent-Length: %d\r\n\r\n%b" % (head, len(body), body))
            length = (await reader.readuntil(b"\r\n\r\n")).lower().partition(b"content-length:")[2].split()[0]
            answer = await reader.readexactly(int(length))
            answers.append((time.monotonic() - began_s, answer))
    return answers


async def transfers(is_ours: bool, port: int, exponent: float, clients: int, seconds: float) -> tuple[list[float], int]:
    """The latencies of the transfers that were made, and the number of those that failed."""
    dice, accounts = random.Random(1), range(1, ACCOUNTS + 1)
    weights = list(itertools.accumulate(rank**-exponent for rank in accounts))

    def next_body() -> object:
        source = target = 0
        while source == target:
            source, target = dice.choices(accounts, cum_weights=weights, k=2)
        values = {"source": source, "target": target, "amount": 1}
        return {"query": MUTATION, "variables": values} if is_ours else values

    path, end_s = "/graphql" if is_ours else "/", time.monotonic() + seconds
    answers = list(
        itertools.chain(*await asyncio.gather(*(client(port, path, next_body, end_s) for _ in range(clients))))
    )
    waits = sorted(wait for wait, answer in answers if answer in DONE)
    return waits, len(answers) - len(waits)


async def reads(port: int, computes: bool, seconds: float) -> list[float]:
    """The latencies of reads by key beside a slow function."""
    dice, end_s, slow = (
        random.Random(1),
        time.monotonic() + seconds,
        {"query": LINGER, "variables": {"computes": computes}},
    )
    answers, *_ = await asyncio.gather(
        client(port, "/graphql", lambda: {"query": READ, "variables": {"id": dice.randint(1, ACCOUNTS)}}, end_s),
        *(client(port, "/graphql", lambda: slow, end_s) for _ in range(1 if computes else 4)),
    )
    return sorted(wait for wait, _ in answers)


def percentiles_ms(waits: list[float]) -> str:
    return " | ".join(f"{waits[int(len(waits) * part)] * 1e3:.1f}" for part in (0.5, 0.99))


def main() -> None:
    parser = Parser(__doc__, tiny="--seconds 0.3 --clients 4")
    parser.add_argument("--seconds", type=float, default=5)
    parser.add_argument("--clients", type=int, default=64)
    parser.add_argument("--only", default="phantomdb,fastapi,procedure")
    parser.add_argument("--nodes", type=int, default=1)
    given, beside = parser.parse_args(), {}
    print("| backend | accounts | transfers a second | processor, µs | p50, ms | p99, ms | failed |")
    print("|---|---|---|---|---|---|---|")
    for name in given.only.split(","):
        with ExitStack() as stack:
            top, is_ours = Path(stack.enter_context(tempfile.TemporaryDirectory())), name == "phantomdb"
            application = "usual" if name == "fastapi" else "bare"
            processes, port, target = ours(stack, top, given.nodes) if is_ours else theirs(stack, top, application)
            made = len(uvloop.run(transfers(is_ours, port, 0, given.clients, given.seconds))[0])  # the warm-up
            for accounts, exponent in (("even", 0), ("hot", 1.5)):
                spent_s = sum(map(processor_s, processes))
                waits, failed = uvloop.run(transfers(is_ours, port, exponent, given.clients, given.seconds))
                cost_us, made = (sum(map(processor_s, processes)) - spent_s) / len(waits) * 1e6, made + len(waits)
                rate = len(waits) / given.seconds
                print(f"| {name} | {accounts} | {rate:,.0f} | {cost_us:,.0f} | {percentiles_ms(waits)} | {failed} |")
            with psycopg.connect(target) as db:
                found = db.execute("SELECT sum(balance), (SELECT count(*) FROM journal) FROM account").fetchone()
            if found != (ACCOUNTS * 1_000_000, made):
                sys.exit(f"{name}: money and journal are {found}, after {made} transfers")
            if is_ours:
                beside = {
                    what: uvloop.run(reads(port, what == "computes", given.seconds)) for what in ("sleeps", "computes")
                }
    if beside:
        print("\n| a read by key beside a function that | p50, ms | p99, ms |\n|---|---|---|")
    for what, waits in beside.items():
        print(f"| {what} | {percentiles_ms(waits)} |")


if __name__ == "__main__":
    main()
