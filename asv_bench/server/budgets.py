"""Whether one user can take a server from the others. Linux only: it reads the server's memory from /proc.

    python -m asv_bench.server.budgets [memory] [turns]

memory   greedy requests of one user, each to a new server with the default limits: how far its peak memory rises, how
         long the answer takes, and the longest wait of /health meanwhile
turns    how long a user's live update takes beside another's 40 subscriptions that each run for 2 s
"""

from __future__ import annotations

import base64
import json
import re
import shutil
import statistics
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
import jwt
from websockets.sync.client import ClientConnection, connect
from websockets.typing import Subprotocol

import phantomdb
from asv_bench.support.options import Parser
from asv_bench.support.servers import next_url, running, serve_command

SECRET = b"s" * 32
SLOW_SUBSCRIPTIONS, UPDATES = 40, 10
SCHEMA = """
CREATE TABLE author (id integer PRIMARY KEY, bio text);
INSERT INTO author SELECT i, repeat('b', CASE i WHEN 1 THEN 4000000 ELSE 10 END) FROM generate_series(1, 1000) i;
CREATE TABLE post (id integer PRIMARY KEY, author_id integer REFERENCES author, rank integer, title text);
INSERT INTO post SELECT i, 1 + i % 1000, i % 1000, md5(i::text) FROM generate_series(1, 50000) i;
CREATE TABLE note (id integer PRIMARY KEY, body text);
INSERT INTO note SELECT i, repeat('x', 10000) FROM generate_series(1, 200) i;
CREATE TABLE tick (id integer PRIMARY KEY, n integer);
INSERT INTO tick VALUES (1, 0);
CREATE FUNCTION report(k integer) RETURNS integer LANGUAGE plpgsql STABLE AS $$
    DECLARE m integer := (SELECT n FROM tick); BEGIN IF m > 0 THEN PERFORM pg_sleep(2); END IF; RETURN m; END $$;
CREATE FUNCTION repeated(n integer) RETURNS bigint LANGUAGE sql STABLE AS $$
    SELECT sum(length(md5(repeat(title, n)))) FROM post $$;
CREATE FUNCTION gathered() RETURNS integer LANGUAGE sql STABLE AS $$
    SELECT length(string_agg(a.body, b.body)) FROM note a, note b $$;
CREATE FUNCTION sorted() RETURNS bigint LANGUAGE sql STABLE AS $$
    SELECT count(DISTINCT (a.id::bigint * 50000 + b.id)) FROM post a, post b $$;
CREATE FUNCTION doubled() RETURNS integer LANGUAGE sql STABLE AS $$
    WITH RECURSIVE r(t) AS (SELECT 'x' UNION ALL SELECT t || t FROM r) SELECT max(length(t)) FROM r $$;
CREATE FUNCTION looped() RETURNS integer LANGUAGE plpgsql STABLE AS $$
    DECLARE a text[] := '{}'; BEGIN LOOP a := a || repeat('x', 100000 + cardinality(a)); END LOOP; END $$;
CREATE ROLE member;
GRANT ALL ON author, post, note, tick TO member;
GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO member"""


def aliases(count: int, field: str) -> str:
    return " ".join(f"a{number}: {field}" for number in range(count))


def graphql(text: str) -> tuple[str, Any]:
    return "/graphql", {"query": text}


def pipeline(*stages: dict[str, Any]) -> tuple[str, Any]:
    return "/collections/note/aggregate", {"pipeline": stages}


def greedy_requests() -> dict[str, tuple[str, Any]]:
    """(path, body) by name."""
    doubling = {"$set": {"body": {"$concat": ["$body", "$body"]}}}
    return {
        "200 aliases of a text": graphql(f"{{ note {{ {aliases(200, 'body')} }} }}"),
        "a long text behind a join": graphql("{ post(limit: 50, orderBy: {rank: ASC}) { author { bio } } }"),
        "lists inside lists": graphql("{ post(limit: 1000) { author { post { author { post { title } } } } } }"),
        "a batch of 100": ("/graphql", [{"query": f"{{ note {{ {aliases(3, 'body')} }} }}"}] * 100),
        "introspection under aliases": graphql(
            f"{{ {aliases(20, '__schema { ...F }')} }} "
            f"fragment F on __Schema {{ types {{ fields {{ args {{ {aliases(40, 'description')} }} }} }} }}"
        ),
        "repeat()": graphql("{ repeated(n: 30000000) }"),
        "string_agg()": graphql("{ gathered }"),
        "a join with DISTINCT": graphql("{ sorted }"),
        "recursion": graphql("{ doubled }"),
        "a loop of PL/pgSQL": graphql("{ looped }"),
        "$range": pipeline({"$set": {f"a{number}": {"$range": [0, 3_000_000]} for number in range(6)}}),
        "$concat": pipeline(*[doubling] * 10, {"$group": {"_id": None, "all": {"$push": "$body"}}}),
        "an update that grows": (
            "/collections/post/update_many",
            {"filter": {}, "update": {"$set": {"title": "x" * 3000}}},
        ),
        "a body of 15 MB, documents": ("/collections/note/find", {"filter": {"a": [[]] * 3_800_000}}),
        "a body of 15 MB, GraphQL": ("/graphql", {"query": "{ __typename }", "variables": {"a": [[]] * 3_800_000}}),
    }


@contextmanager
def server_of(top: Path) -> Iterator[tuple[int, str]]:
    """(process id, address) of a server over a new copy of the database."""
    shutil.rmtree(top / "served", ignore_errors=True)
    shutil.copytree(top / "db", top / "served")
    with running(
        serve_command(top / "served", f"--jwt-keys={top / 'jwk'}", "--user-route=graphql,collections")
    ) as process:
        try:
            yield process.pid, next_url(process)
        finally:
            process.kill()


def headers_of(user: str) -> dict[str, str]:
    token = jwt.encode({"sub": user, "role": "member", "exp": 1 << 40}, SECRET, "HS256")
    return {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}


def peak_mb(pid: int) -> float:
    found = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())
    assert found is not None
    return int(found[1]) * 1024 / 1e6


def measure_memory(top: Path, only: str) -> None:
    print("| request | MB | s | /health, ms | answer |\n|---|---|---|---|---|")
    for name, (path, body) in greedy_requests().items():
        if only not in name:
            continue
        text = json.dumps(body)
        with (
            server_of(top) as (pid, address),
            httpx.Client(base_url=address, headers=headers_of("ada"), timeout=60) as client,
            ThreadPoolExecutor(1) as pool,
        ):
            # The first requests load the frontends and DuckDB, which all later ones share.
            client.post(
                "/graphql", json={"query": '{ post(where: {title: {ilike: "%xy%"}}) { id } }'}
            ).raise_for_status()
            client.post("/collections/tick/aggregate", json={"pipeline": []}).raise_for_status()
            Path(f"/proc/{pid}/clear_refs").write_text("5")
            before_mb, started_s, waits_s = peak_mb(pid), time.perf_counter(), [0.0]
            answered = pool.submit(client.post, path, content=text)
            while not answered.done():
                waits_s.append(client.get("/health").elapsed.total_seconds())
                time.sleep(0.01)
            duration_s, answer = time.perf_counter() - started_s, answered.result()
            code = re.search(r'"code":"(\w+)"', answer.text)
            print(
                f"| {name} | {peak_mb(pid) - before_mb:.0f} | {duration_s:.1f} | {max(waits_s) * 1000:.0f} "
                f"| {code[1] if code else f'{len(answer.content):,} bytes'} |",
                flush=True,
            )


def subscribe(socket: ClientConnection, user: str, fields: list[str]) -> None:
    socket.send(json.dumps({"type": "connection_init", "payload": headers_of(user)}))
    socket.recv()
    for field in fields:
        socket.send(json.dumps({"type": "subscribe", "id": field, "payload": {"query": f"subscription {{ {field} }}"}}))
        assert '"data"' in str(socket.recv())


def measure_turns(top: Path) -> None:
    with server_of(top) as (_, address), httpx.Client(base_url=address) as client:
        url, protocols = f"{address.replace('http', 'ws', 1)}/graphql", [Subprotocol("graphql-transport-ws")]

        def change(user: str, mutation: str) -> None:
            body = {"query": f"mutation {{ {mutation} {{ id }} }}"}
            assert "errors" not in client.post("/graphql", json=body, headers=headers_of(user)).json()

        with connect(url, subprotocols=protocols) as hers, connect(url, subprotocols=protocols) as his:
            subscribe(hers, "ada", ["noteById(id: 1) { body }"])
            subscribe(his, "bob", [f"report(k: {number})" for number in range(SLOW_SUBSCRIPTIONS)])
            change("bob", "updateTickById(id: 1, set: {n: 1})")
            delays_s = []
            for number in range(UPDATES):
                time.sleep(0.5)
                started_s = time.perf_counter()
                change("ada", f'updateNoteById(id: 1, set: {{body: "{number}"}})')
                hers.recv()
                delays_s.append(time.perf_counter() - started_s)
    print(
        f"from a mutation to its live update, beside {SLOW_SUBSCRIPTIONS} slow subscriptions: median "
        f"{statistics.median(delays_s) * 1000:.0f} ms, longest {max(delays_s) * 1000:.0f} ms"
    )


def main() -> None:
    parser = Parser(__doc__, tiny="--only recursion")
    parser.add_argument("parts", nargs="*", help="memory, turns; by default both")
    parser.add_argument("--only", default="", help="the greedy requests that have this text")
    options = parser.parse_args()
    parts = {"memory": lambda top: measure_memory(top, options.only), "turns": measure_turns}
    with tempfile.TemporaryDirectory() as folder:
        top = Path(folder)
        with phantomdb.open(top / "db") as db:
            db.sql(SCHEMA)
        (top / "jwk").write_text(json.dumps({"kty": "oct", "k": base64.urlsafe_b64encode(SECRET).decode().rstrip("=")}))
        for name in options.parts or parts:
            parts[name](top)


if __name__ == "__main__":
    main()
