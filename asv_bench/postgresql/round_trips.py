"""Short statements with ordinary features, and in the messages of several drivers, beside the installed PostgreSQL.

    python -m asv_bench.postgresql.round_trips [--only TEXT]

Each line has the server's processor time for one use, without syncs: the median of some turns. The client pauses after
each answer, as a program does that works with it. The drivers' messages are written out here; none of them runs.
"""

from __future__ import annotations

import statistics
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from pathlib import Path
from typing import NamedTuple

from psycopg.conninfo import conninfo_to_dict

from asv_bench.support.clocks import processor_s
from asv_bench.support.options import Parser
from asv_bench.support.postgresql import Server, phantomdb, postgres
from tests.support.postgresql.wire import SYNC, Wire, bind, close, describe, execute, letters, parse, query

USES, PAUSE_S = 40, 0.0001
TABLES = """
CREATE TABLE member (id int PRIMARY KEY, mail text, visits int, team int, profile jsonb, seen timestamptz);
INSERT INTO member SELECT n, 'mail ' || n, 0, 1, '{"plan": "free"}', now() FROM generate_series(1, 5000) n;
CREATE INDEX ON member (lower(mail));
CREATE TABLE note (id serial PRIMARY KEY, member int REFERENCES member, body text, changed timestamptz);
INSERT INTO note (member, body) SELECT id, 'note' FROM member, generate_series(1, 3); CREATE INDEX ON note (member);
CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.changed = now(); RETURN NEW; END';
CREATE TRIGGER touch BEFORE UPDATE ON note FOR EACH ROW EXECUTE FUNCTION touch();
CREATE FUNCTION mail_of(int) RETURNS text LANGUAGE plpgsql STABLE
    AS 'BEGIN RETURN (SELECT mail FROM member WHERE id = $1); END';
CREATE PROCEDURE visit(int) LANGUAGE plpgsql AS 'BEGIN UPDATE member SET visits = visits + 1 WHERE id = $1; END';
CREATE ROLE tenant; GRANT ALL ON member TO tenant; ALTER TABLE member ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON member USING (team = current_setting('app.team')::int);
ANALYZE"""
BY_KEY = "FROM member WHERE id = $1"
READ, WRITE = f"SELECT mail, visits {BY_KEY}", "UPDATE member SET visits = visits + 1 WHERE id = $1"
JOIN = "SELECT mail, body FROM member m JOIN note ON member = m.id WHERE m.id = $1"


class Use(NamedTuple):
    """`requests` gives the messages for a key. `first` are sent once for each connection."""

    requests: Callable[[bytes], list[bytes]]
    first: bytes = SYNC


def run(name: str, *values: bytes) -> bytes:
    return bind(*values, name=name) + execute()


def prepared(*texts: str, settings: str = "") -> Use:
    """Prepared statements, each in a request of its own."""
    named = {f"s{number}": text for number, text in enumerate(texts)}
    first = [parse(setting) + run("") for setting in settings.split(";")] + [parse(named[name], name) for name in named]
    return Use(
        lambda key: [run(name, *[key] * ("$1" in text)) + SYNC for name, text in named.items()], b"".join(first) + SYNC
    )


def written(*texts: str) -> Use:
    """Statements with the key in their text, as psycopg2 and Django send them."""
    return Use(lambda key: [query(text.replace("$1", key.decode())) for text in texts])


NAMED = parse(READ, "read") + parse(WRITE, "write") + parse("BEGIN", "begin") + parse("COMMIT", "commit") + SYNC
SAVE = query("SAVEPOINT PGJDBC_AUTOSAVE")
LINES = {
    "a read by key": prepared(READ),
    "a change in a transaction": prepared("BEGIN", WRITE, "COMMIT"),
    "a join under statement_timeout": prepared(JOIN, settings="SET statement_timeout = '30s'"),
    "lower() and concatenation": prepared("SELECT id FROM member WHERE lower(mail) = lower('Mail ' || $1)"),
    "now() minus an interval": prepared(f"SELECT id {BY_KEY} AND seen > now() - interval '1 day'"),
    "jsonb_agg()": prepared("SELECT jsonb_agg(jsonb_build_object('id', id)) FROM note WHERE member = $1"),
    "a window": prepared("SELECT id, count(*) OVER () FROM note WHERE member = $1"),
    "unnest()": prepared("SELECT mail FROM member JOIN unnest(ARRAY[$1::int, 7]) given ON id = given"),
    "a change with a trigger": prepared("UPDATE note SET body = 'new' WHERE id = $1"),
    "a change under a policy": prepared(WRITE, settings="SET ROLE tenant; SET app.team = 1"),
    "a role and a tenant for each transaction": prepared(
        "BEGIN", "SET LOCAL ROLE tenant", "SELECT set_config('app.team', '1', true)", READ, "COMMIT"
    ),
    "LIKE": prepared(f"SELECT id {BY_KEY} AND mail LIKE 'm%'"),
    "a function with a query": prepared("SELECT mail_of($1)"),
    "a change in WITH": prepared(f"WITH changed AS ({WRITE} RETURNING id) TABLE changed"),
    "an advisory lock": prepared("BEGIN", "SELECT pg_advisory_xact_lock($1::int)", "COMMIT"),
    "nextval()": prepared("SELECT nextval('note_id_seq')"),
    "NOTIFY": prepared("NOTIFY jobs"),
    "JDBC: BEGIN with the first statement": Use(
        lambda key: [run("begin") + run("write", key) + SYNC, run("commit") + SYNC], NAMED
    ),
    "JDBC: autosave=always": Use(
        lambda key: [run("begin") + SAVE + run("read", key) + SYNC, SAVE + run("write", key) + SYNC, query("COMMIT")],
        NAMED,
    ),
    "JDBC: defaultRowFetchSize": Use(
        lambda key: [
            run("begin") + bind(key, name="read", portal="C_1") + execute("C_1", 100) + SYNC,
            close("P", "C_1") + run("commit") + SYNC,
        ],
        NAMED,
    ),
    "lib/pq: Parse before each run": Use(lambda key: [parse(READ) + describe("S") + SYNC, run("", key) + SYNC]),
    "PDO: a name for each run": Use(
        lambda key: [parse(READ, name := f"s{int(key)}") + SYNC, run(name, key) + SYNC, query(f"DEALLOCATE {name}")]
    ),
    "sqlx: Close, and a lone Sync": Use(lambda key: [run("read", key) + close("P") + SYNC, SYNC], NAMED),
    "a pipeline of three reads": Use(lambda key: [3 * run("read", key) + SYNC], NAMED),
    "in the text: a list": written("SELECT mail FROM member WHERE id = ANY (ARRAY[$1, 1$1])"),
    "in the text: the next page": written(
        "SELECT id FROM note WHERE (member, id) > ($1, 1) ORDER BY member, id LIMIT 5"
    ),
    "in the text: CASE in SET": written("UPDATE member SET visits = CASE WHEN id = $1 THEN 1$1 END WHERE id IN ($1)"),
    "in the text: CALL": written("CALL visit($1)"),
    "Django: a numbered savepoint": written("BEGIN", 'SAVEPOINT "s$1"', READ, 'RELEASE SAVEPOINT "s$1"', "COMMIT"),
    "ten changes in one text": Use(
        lambda key: [query(";".join(WRITE.replace("$1", f"{int(key)}{digit}") for digit in range(10)))]
    ),
}


def connected(stack: ExitStack, server: Server, first: bytes) -> Wire:
    target = conninfo_to_dict(server.target)
    client = stack.enter_context(closing(Wire(int(target["port"]))))
    client.start(user=target["user"], database=target["dbname"])
    ask(client, first)
    return client


def ask(client: Wire, request: bytes) -> None:
    answers = client.ask(request)
    if SAVE in request:  # which has a ReadyForQuery of its own
        answers += client.ask()
    assert letters(answers).endswith("Z") and "E" not in letters(answers), answers
    time.sleep(PAUSE_S)


def turn(server: Server, client: Wire, use: Use, number: int) -> float:
    before = processor_s(server.process)
    for key in range(number * USES, (number + 1) * USES):
        for request in use.requests(b"%d" % (key + 1)):
            ask(client, request)
    return (processor_s(server.process) - before) / USES * 1e6


def main() -> None:
    parser = Parser(__doc__, tiny="--turns 1")
    parser.add_argument("--turns", type=int, default=11)
    parser.add_argument("--only", default="", help="the lines that have this text")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        servers = [start(stack, Path(folder, start.__name__), False) for start in (phantomdb, postgres)]
        for server in servers:
            connected(stack, server, query(TABLES))
        print("| processor, µs | PhantomDB | PostgreSQL | ratio |\n|---|---|---|---|")
        for name, use in LINES.items():
            if options.only in name:
                peers = [(server, connected(stack, server, use.first)) for server in servers]
                turns = [[turn(*peer, use, number) for peer in peers] for number in range(options.turns)]
                ours, theirs = map(statistics.median, zip(*turns, strict=True))
                print(f"| {name} | {ours:.0f} | {theirs:.0f} | {ours / theirs:.1f} |", flush=True)


if __name__ == "__main__":
    main()
