"""What policies cost in GraphQL: 1,000 users have 20 notes each, and the policy is `owner = claim`.

python -m asv_bench.graphql.policies [--parts filter,live,peer] [--runs 5] [--seconds 2]

filter     a user's list under the policy, against the same list with the filter written out, by processor time
live       every user has a WebSocket and a live list, and 100 notes change a second; the lists are a user's own
           notes, and in a second round also those that are shared with them. subscriptions.py describes the times
peer       the list over HTTP with 16 connections, each with the token of another user, beside PostGraphile on
           PostgreSQL under the same policy; over_http.py sets these up
"""

from __future__ import annotations

import asyncio
import base64
import gc
import json
import random
import statistics
import tempfile
import time
from collections.abc import Callable
from contextlib import AsyncExitStack, ExitStack
from pathlib import Path

import httpx
import jwt
from websockets.asyncio.client import ClientConnection, connect

import phantomdb
from asv_bench.graphql.over_http import CONNECTIONS, compare, peer_database, postgraphile, psql
from asv_bench.graphql.subscriptions import PATIENCE_S, Waiting
from asv_bench.support.clocks import processor_s
from asv_bench.support.options import Parser
from asv_bench.support.servers import next_url, running, serve_command

USERS, NOTES = 1000, 20
SECRET = "s" * 32
CLAIM = "current_setting('request.jwt.claims', true)::jsonb ->> 'sub'"
SETUP = f"""
CREATE TABLE note (id integer PRIMARY KEY, owner text NOT NULL, title text NOT NULL, body text, sent double precision);
INSERT INTO note SELECT n, 'user' || n % {USERS}, 'Note ' || n, repeat('text ', 20), 0
    FROM generate_series(0, {USERS * NOTES - 1}) n;
CREATE INDEX ON note (owner, id);
CREATE ROLE member;
GRANT SELECT, UPDATE ON note TO member;
ALTER TABLE note ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON note USING (owner = {{claim}});
ANALYZE note;"""
# The first note of each user is shared with the next user.
SHARING = f"""
CREATE TABLE share (reader text, note_id integer REFERENCES note, PRIMARY KEY (reader, note_id));
INSERT INTO share SELECT 'user' || (n + 1) % {USERS}, n FROM generate_series(0, {USERS - 1}) n;
GRANT SELECT ON share TO member;
CREATE POLICY shared ON note FOR SELECT USING (id IN (SELECT note_id FROM share WHERE reader = {CLAIM}));
ANALYZE share;"""
FIELDS = "{ id title body }"
LIST = f"{{ note(limit: 100) {FIELDS} }}"
CHANGE = "mutation ($id: Int!, $sent: Float!) { updateNoteById(id: $id, set: {sent: $sent}) { id } }"
PEER_LIST = f"{{ allNotes(first: 100, orderBy: ID_ASC) {{ nodes {FIELDS} }} }}"


def token(user: int) -> str:
    return jwt.encode(
        {"sub": f"user{user}", "role": "member", "aud": "postgraphile", "exp": int(time.time()) + 3600}, SECRET
    )


def served(stack: ExitStack, folder: Path, more: str = "") -> tuple[str, int]:
    """(URL, process). The limits of a user count, but are too high to refuse anything."""
    folder.mkdir()
    with phantomdb.open(folder / "db") as db:
        db.sql(SETUP.format(claim=CLAIM) + more)
    (folder / "jwk").write_text(json.dumps({"kty": "oct", "k": base64.urlsafe_b64encode(SECRET.encode()).decode()}))
    options = f"--jwt-keys={folder / 'jwk'}", "--jwt-audience=postgraphile", "--user-requests-per-minute=1000000"
    process = stack.enter_context(running(serve_command(folder / "db", *options)))
    return next_url(process) + "/graphql", process.pid


def against_filter(runs: int, seconds: float) -> None:
    written = f"query ($me: String) {{ note(where: {{owner: {{eq: $me}}}}, limit: 100) {FIELDS} }}"
    with phantomdb.open(":memory:") as db:
        db.sql(SETUP.format(claim=CLAIM))
        users = [db.session(role="member", claims={"sub": f"user{user}"}).frontend("graphql") for user in range(USERS)]
        admins = [db.session().frontend("graphql") for _ in range(USERS)]
        inline = [f'{{ note(where: {{owner: {{eq: "user{user}"}}}}, limit: 100) {FIELDS} }}' for user in range(USERS)]
        sides: dict[str, Callable[[int], bytes]] = {
            "under the policy": lambda user: users[user].execute(LIST).json,
            "filter by a variable": lambda user: admins[user].execute(written, {"me": f"user{user}"}).json,
            "filter in the text": lambda user: admins[user].execute(inline[user]).json,
        }
        [answer] = {ask(7) for ask in sides.values()}
        assert len(json.loads(answer)["data"]["note"]) == NOTES
        rates: dict[str, list[float]] = {side: [] for side in sides}
        for _ in range(runs + 1):
            for side, ask in sides.items():
                count, began_s = 0, time.process_time()
                while (used_s := time.process_time() - began_s) < seconds / len(sides):
                    count += len([ask(user) for user in range(USERS)])
                rates[side].append(count / used_s)
    for side, own in rates.items():  # the first run warms up
        ratio = statistics.median(a / b for a, b in zip(rates["under the policy"][1:], own[1:], strict=True))
        print(f"{side:21} {statistics.median(own[1:]):7.0f} lists/s   the policy has {ratio:.2f} of this rate")


async def listen(connection: ClientConnection, user: int, waiting: Waiting) -> None:
    async for message in connection:
        if (event := json.loads(message))["id"] != "1":  # the answer to a change
            continue
        notes = event["payload"]["data"]["note"]
        assert all(note["id"] % USERS == user or note["id"] == (user - 1) % USERS for note in notes)
        waiting.arrived(max(note["sent"] for note in notes))


async def live_lists(url: str, process: int, is_shared: bool, seconds: float, rate: float = 100) -> str:
    times_s: list[float] = []
    waiting, tokens = [Waiting(times_s) for _ in range(USERS)], [token(user) for user in range(USERS)]
    async with AsyncExitStack() as stack:
        tasks, connections = [], []
        for user in range(USERS):
            connection = await stack.enter_async_context(
                connect(url.replace("http", "ws"), subprotocols=["graphql-transport-ws"], compression=None)
            )
            for message in (
                {"type": "connection_init", "payload": {"Authorization": f"Bearer {tokens[user]}"}},
                {
                    "type": "subscribe",
                    "id": "1",
                    "payload": {"query": "subscription { note(limit: 100) { id title sent } }"},
                },
            ):
                await connection.send(json.dumps(message))
                await connection.recv()
            connections.append(connection)
            tasks.append(asyncio.create_task(listen(connection, user, waiting[user])))

        async def change(number: int, note: int, now_s: float) -> None:
            """By the socket of the note's owner."""
            await connections[note % USERS].send(
                json.dumps(
                    {
                        "type": "subscribe",
                        "id": f"change {number}",
                        "payload": {"query": CHANGE, "variables": {"id": note, "sent": now_s}},
                    }
                )
            )

        waiting[0].sent.append(now_s := time.monotonic())  # what is loaded once
        await change(-1, USERS, now_s)
        while not times_s:
            await asyncio.sleep(0.05)
        times_s.clear()
        gc.disable()
        changes, expected, began_s, used_s = 0, 0, time.monotonic(), processor_s(process)
        while (now_s := time.monotonic()) < began_s + seconds:
            note = random.randrange(USERS * NOTES)
            for user in [note % USERS, *([(note + 1) % USERS] if is_shared and note < USERS else [])]:
                waiting[user].sent.append(now_s)
                expected += 1
            await change(changes, note, now_s)
            changes += 1
            await asyncio.sleep(max(0.0, began_s + changes / rate - time.monotonic()))
        deadline_s = time.monotonic() + PATIENCE_S
        while any(one.sent for one in waiting) and time.monotonic() < deadline_s:
            await asyncio.sleep(0.05)
        used_s = processor_s(process) - used_s
        gc.enable()
        for task in tasks:
            if not task.cancel():
                task.result()
    times_ms = sorted(1000 * time_s for time_s in times_s)
    return (
        f"{'own and shared' if is_shared else 'own':14} {len(times_ms)} of {expected} delivered   median "
        f"{statistics.median(times_ms):.1f} ms   p99 {times_ms[int(len(times_ms) * 0.99)]:.1f} ms   "
        f"{1000 * used_s / changes:.2f} ms of the server's processor time a change"
    )


def beside_peer(stack: ExitStack, folder: Path, runs: int, seconds: float) -> None:
    database_url = peer_database(stack, folder)
    psql(database_url, SETUP.format(claim="current_setting('jwt.claims.sub', true)"))  # PostGraphile's setting
    sides = {
        "PhantomDB": (served(stack, folder / "peer")[0], LIST),
        "PostGraphile": (postgraphile(stack, folder, database_url, "--jwt-secret", SECRET), PEER_LIST),
    }
    ours, theirs = (
        httpx.post(url, json={"query": query}, headers={"Authorization": f"Bearer {token(7)}"}, timeout=60).json()[
            "data"
        ]
        for url, query in sides.values()
    )
    assert ours["note"] == theirs["allNotes"]["nodes"] and len(ours["note"]) == NOTES
    compare(sides, runs, seconds, [f"Authorization: Bearer {token(user)}\r\n" for user in range(CONNECTIONS)])


def main() -> None:
    parser = Parser(__doc__, tiny="--runs 1 --seconds 0.2")
    parser.add_argument("--parts", default="filter,live,peer")
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=2, help="of a run; live lists take all runs in one")
    parser.add_argument("--folder", default="/dev/shm", help="for the databases: by default no disk is waited for")
    options = parser.parse_args()
    parts = options.parts.split(",")
    if "filter" in parts:
        against_filter(options.runs, options.seconds)
    for is_shared in (False, True) if "live" in parts else ():
        with tempfile.TemporaryDirectory(dir=options.folder) as name, ExitStack() as stack:
            url, process = served(stack, Path(name, "live"), SHARING if is_shared else "")
            print(asyncio.run(live_lists(url, process, is_shared, options.runs * options.seconds)), flush=True)
    if "peer" in parts:
        with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
            beside_peer(stack, Path(name), options.runs, options.seconds)


if __name__ == "__main__":
    main()
