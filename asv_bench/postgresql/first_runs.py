"""Statements that a server has never seen, and a dump of the schema, beside the installed PostgreSQL.

    python -m asv_bench.postgresql.first_runs [--tables 1100]

Each line has the server's processor time for one statement. They run in order, so the schema grows: by one such
statement for each table, or for every fourth.
"""

from __future__ import annotations

import subprocess
from collections.abc import Callable
from functools import partial

import psycopg

from asv_bench.support.clocks import processor_s
from asv_bench.support.options import Parser
from asv_bench.support.postgresql import Server, side_by_side

FIRST = "CREATE TABLE t0 (id int PRIMARY KEY, name text)"
COLUMNS = """id serial PRIMARY KEY, parent int REFERENCES t{parent}, name varchar(100) NOT NULL, code text UNIQUE,
    price numeric(10, 2) CHECK (price > 0), is_open bool NOT NULL DEFAULT true, created timestamptz DEFAULT now(),
    details jsonb, tags text[], amount int"""
JOIN = "t{n} t LEFT JOIN t{parent} p ON p.id = t.parent"
LINES = {  # the text, and for every how many tables it runs
    "CREATE TABLE": (f"CREATE TABLE t{{n}} ({COLUMNS})", 1),
    "CREATE INDEX": ("CREATE INDEX ON t{n} (parent, created)", 1),
    "COMMENT": ("COMMENT ON TABLE t{n} IS 'Table {n}'", 4),
    "CREATE FUNCTION": (
        "CREATE FUNCTION f{n}(int) RETURNS text LANGUAGE sql AS 'SELECT name FROM t{n} WHERE id = $1'",
        1,
    ),
    "ADD COLUMN": ("ALTER TABLE t{n} ADD remark text", 1),
    "RENAME COLUMN": ("ALTER TABLE t{n} RENAME amount TO quantity", 4),
    "DROP COLUMN": ("ALTER TABLE t{n} DROP tags", 4),
    "CREATE VIEW": (f"CREATE VIEW v{{n}} AS SELECT t.*, p.name AS above FROM {JOIN} WHERE t.is_open", 4),
    "an INSERT": ("INSERT INTO t{n} (name, price) VALUES ('cup', 2.5) RETURNING id", 1),
    "a join": (f"SELECT t.*, p.name FROM {JOIN} WHERE t.id = 1 ORDER BY p.name LIMIT 5", 1),
    "a temporary table": ("CREATE TEMP TABLE chosen (id int); DROP TABLE chosen", 4),
}


def cost_s(server: Server, work: Callable[[], object]) -> float:
    before = processor_s(server.process)
    work()
    return processor_s(server.process) - before


def run(connection: psycopg.Connection, texts: list[str]) -> None:
    for text in texts:
        connection.execute(text, prepare=False)


def dump(server: Server) -> None:
    subprocess.run(["pg_dump", "--schema-only", server.target], check=True, stdout=subprocess.DEVNULL)


def main() -> None:
    parser = Parser(__doc__, tiny="--tables 4")
    parser.add_argument("--tables", type=int, default=1100)
    options = parser.parse_args()
    with side_by_side(FIRST) as (servers, connections):
        print("| processor, ms | PhantomDB | PostgreSQL |\n|---|---|---|")
        for title, (text, step) in LINES.items():
            texts = [text.format(n=n, parent=n // 10) for n in range(1, options.tables + 1, step)]
            works = [partial(run, connection, texts) for connection in connections]
            ours, theirs = (cost_s(*peer) / len(texts) * 1e3 for peer in zip(servers, works, strict=True))
            print(f"| {title} | {ours:.2f} | {theirs:.2f} |", flush=True)
        for title in ("`pg_dump --schema-only`", "the same again"):
            ours, theirs = (cost_s(server, partial(dump, server)) * 1e3 for server in servers)
            print(f"| {title} | {ours:,.0f} | {theirs:,.0f} |", flush=True)


if __name__ == "__main__":
    main()
