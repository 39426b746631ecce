"""Ordinary operations through the SDK and GraphQL: processor time of client and server, divided by the natural peer's.

    python -m asv_bench.server.doors [--operations FILE] [--only PATTERN]

    open      phantomdb.open(), beside sqlite3 with a write-ahead log. Neither syncs.
    connect   phantomdb.connect() to `phantomdb serve`, beside PostgreSQL with psycopg, over Unix sockets. Both sync.
    graphql   HTTP with a user's token and row security. The peer is PostgreSQL with psycopg alone: it sets the role and
              the claims, and runs SQL for the same data. It pays for no HTTP, token or GraphQL, so 1 is very good.

A figure is the median of three rounds in turns, after a warm-up; below 1, PhantomDB needs less. An operation that
fails, or gives another number of rows than the peer's, counts as infinitely slow. doors.toml explains FILE.
"""

import base64
import hmac
import itertools
import json
import math
import os
import random
import re
import socket
import sqlite3
import statistics
import sys
import tempfile
import time
import tomllib
from contextlib import ExitStack, nullcontext
from pathlib import Path

import psycopg
from psycopg.types.json import JsonbDumper

import phantomdb
from asv_bench.support.clocks import processor_s
from asv_bench.support.options import Parser
from asv_bench.support.postgresql import postgres
from asv_bench.support.servers import next_url, running, serve_command

TUNING = "jit=off", "max_parallel_workers_per_gather=0", "random_page_cost=1.1", "autovacuum=off"
SECRET, SERIAL = os.urandom(32), itertools.count(1_000_000)
AS_USER = "SELECT set_config('role', 'member', true), set_config('request.jwt.claims', %s, true)"


def base64url(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def postgresql(stack, folder):
    server = postgres(stack, folder, True, TUNING)
    psycopg.adapters.register_dumper(dict, JsonbDumper)
    return stack.enter_context(psycopg.connect(server.target, host=str(folder), autocommit=True)), server.process


def served(stack, folder, app):
    (folder / "doors_app.py").write_text(app)
    (folder / "jwk.json").write_text(json.dumps({"kty": "oct", "k": base64url(SECRET)}))
    command = serve_command("served", "--jwt-keys=jwk.json", "--app=doors_app:app")
    server = stack.enter_context(running(command, cwd=folder))
    port = int(next_url(server).rpartition(":")[2])
    return stack.enter_context(phantomdb.connect(folder / "served")), port, server.pid


def filled(text, values, mark):
    """Returns a text without placeholders, and the values of its parameters."""
    names = "|".join(values)
    text = re.sub(rf"@({names})\b", lambda match: str(values[match[1]]), text)
    used = re.findall(rf"\$({names})\b", text)
    if mark is None:
        return text, {name: values[name] for name in used}
    text = text.replace("%", "%%") if mark == "%s" else text
    return re.sub(rf"\$({names})\b", mark, text), [values[name] for name in used]


def by_sql(texts, values, mark, transaction, execute, first=()):
    """Like the next two, it returns a function that runs the operation once, and counts the last statement's rows."""
    steps = [*first, *(filled(text, values, mark) for text in texts)]

    def run():
        with transaction() if len(steps) > 1 else nullcontext() as txn:
            for text, parameters in steps:
                rows = execute(txn, text, parameters)
        return len(rows)

    return run


def by_documents(db, call, values):
    name, method, *texts = call
    arguments = [json.loads(filled(text, values, None)[0]) for text in texts]

    def run():
        result = getattr(db.collection(name), method)(*arguments)
        return len(list(result)) if method in ("find", "aggregate") else int(isinstance(result, dict))

    return run


def by_graphql(stream, text, values, claims):
    query, variables = filled(text, values, None)
    signed = ".".join(base64url(json.dumps(part).encode()) for part in ({"alg": "HS256"}, claims))
    token = f"{signed}.{base64url(hmac.digest(SECRET, signed.encode(), 'sha256'))}"
    head = f"POST /graphql HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {token}\r\n"

    def run():
        body = json.dumps({"query": query, "variables": variables})
        stream.write(f"{head}Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        stream.flush()
        length = re.search(
            rb"(?i)content-length: *(\d+)", b"".join(iter(lambda: stream.readline().strip(b"\r\n"), b""))
        )
        if "data" not in (answer := json.loads(stream.read(int(length[1])))) or answer.get("errors"):
            raise RuntimeError(answer)
        *_, last = answer["data"].values()
        return len(last) if isinstance(last, list) else int(last is not None)

    return run


def main():
    parser = Parser(__doc__, tiny="--only key$")
    parser.add_argument("--operations", type=Path, default=Path(__file__).with_suffix(".toml"))
    parser.add_argument("--only", default="", help="a regular expression for 'door: name'")
    options, chance, ratios = parser.parse_args(), random.Random(1), []
    file, expiry = tomllib.loads(options.operations.read_text()), int(time.time()) + 86400
    with ExitStack() as stack:
        (folder := Path(stack.enter_context(tempfile.TemporaryDirectory()))).chmod(0o755)
        sqlite3.register_adapter(dict, json.dumps), sqlite3.register_converter("jsonb", json.loads)
        lite = sqlite3.connect(folder / "lite", detect_types=sqlite3.PARSE_DECLTYPES, isolation_level=None)
        lite.executescript(
            "PRAGMA journal_mode=wal; PRAGMA synchronous=off; PRAGMA foreign_keys=on;"
            + file["tables"]
            + file["peers"]
            + "ANALYZE"
        )
        (peer, peer_pid), (remote, port, pid) = postgresql(stack, folder / "pg"), served(stack, folder, file["app"])
        peer.execute(file["tables"] + file["peers"] + file["access"]), peer.execute("VACUUM ANALYZE")
        local = stack.enter_context(phantomdb.open(folder / "local", durability="none"))
        for db, (name, indexes) in itertools.product((local, remote), file["collections"].items()):
            db.collection(name).insert_many([{"_id": n, **doc} for n, doc in lite.execute(f"SELECT * FROM {name}")])
            for field in indexes:
                db.collection(name).create_index(field)
        local.sql(file["tables"] + "ANALYZE"), remote.sql(file["tables"] + file["access"] + "ANALYZE")

        def pair(operation, door, stream):
            values = {
                name: chance.randint(*among) if isinstance(among[0], int) else chance.choice(among)
                for name, among in file["values"].items()
            } | {"serial": next(SERIAL)}
            db, claims = (
                local if door == "open" else remote,
                {"sub": str(values["user"]), "role": "member", "exp": expiry},
            )
            if door == "open":
                theirs = by_sql(
                    operation.get("sqlite", operation["sql"]),
                    values,
                    "?",
                    lambda: lite.execute("BEGIN") and lite,
                    lambda _, text, given: lite.execute(text, given).fetchall(),
                )
            else:
                theirs = by_sql(
                    operation["sql"],
                    values,
                    "%s",
                    peer.transaction,
                    lambda _, text, given: c.fetchall() if (c := peer.execute(text, given)).description else (),
                    [(AS_USER, [json.dumps(claims)])] if door == "graphql" else (),
                )
            if door == "graphql":
                return by_graphql(stream, operation["graphql"], values, claims), theirs
            if "documents" in operation:
                return by_documents(db, operation["documents"], values), theirs
            return by_sql(
                operation["sql"],
                values,
                "?",
                db.transaction,
                lambda txn, text, given: (txn or db).sql(text, given).fetchall(),
            ), theirs

        print(f"{'microseconds':58} {'PhantomDB':>10} {'its client':>10} {'peer':>9} {'ratio':>6}")
        for door, operation in itertools.product(("open", "connect", "graphql"), file["operation"]):
            title, runs, rounds = f"{door}: {operation['name']}", operation.get("runs", 300), []
            if ("graphql" in operation) != (door == "graphql") or not re.search(options.only, title):
                continue
            try:
                for _ in range(4):
                    with socket.create_connection(("127.0.0.1", port)) as link, link.makefile("rwb") as stream:
                        sides, figures, counts = (
                            zip(*(pair(operation, door, stream) for _ in range(runs)), strict=True),
                            [],
                            [],
                        )
                        for side, server in zip(sides, (pid, peer_pid), strict=True):
                            there, here = processor_s(server), time.process_time()
                            counts.append([run() for run in side])
                            here = time.process_time() - here
                            figures += [here + (door != "open") * (processor_s(server) - there), here]
                    if counts[0] != counts[1]:
                        raise RuntimeError(f"rows: {counts[0][:5]}, but the peer has {counts[1][:5]}")
                    rounds.append([figure / runs * 1e6 for figure in figures])
                ours, client, theirs, _ = map(statistics.median, zip(*rounds[1:], strict=True))
                ratios.append(statistics.median(each[0] / each[2] for each in rounds[1:]))
                print(f"{title:58} {ours:10,.0f} {client:10,.0f} {theirs:9,.0f} {ratios[-1]:6.2f}", flush=True)
            except Exception as error:  # noqa: BLE001
                ratios.append(math.inf), print(f"{title:58} {error!r:.300}", flush=True)
    ratios.sort()
    ninetieth = ratios[math.ceil(0.9 * len(ratios)) - 1]
    print(f"median {statistics.median(ratios):.2f}; 90th {ninetieth:.2f}; worst {ratios[-1]:.2f}")
    return int(math.inf in ratios)


if __name__ == "__main__":
    sys.exit(main())
