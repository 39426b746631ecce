"""Cursors and PL/pgSQL, beside the installed PostgreSQL.

    python -m asv_bench.postgresql.routines [--rows 100000] [--only TEXT]

Each line has the server's processor time for one run. After a first run, it is repeated for at least a second.
"""

from __future__ import annotations

import time

import psycopg

from asv_bench.support.clocks import processor_s
from asv_bench.support.options import Parser
from asv_bench.support.postgresql import Server, side_by_side

TABLES = """
CREATE TABLE customer (id int PRIMARY KEY, name text);
CREATE TABLE sale (id int PRIMARY KEY, customer int, total numeric(10, 2), note text);
INSERT INTO customer SELECT n, 'customer ' || n FROM generate_series(1, 10000) n;
INSERT INTO sale SELECT n, 1 + n % 10000, n % 1000 / 7.0, 'sale ' || n FROM generate_series(1, {rows}) n;
CREATE INDEX ON sale (customer);
CREATE FUNCTION bonus(n int) RETURNS int LANGUAGE plpgsql AS $$ DECLARE twice int := n * 2; BEGIN
    IF twice > 10 THEN twice := twice - 1; END IF; RETURN twice; END $$;
CREATE FUNCTION name_of(wanted int) RETURNS text STABLE LANGUAGE plpgsql AS $$ DECLARE result text; BEGIN
    SELECT name INTO STRICT result FROM customer WHERE id = wanted; RETURN result; END $$;
CREATE FUNCTION as_number(t text) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
    RETURN t::int; EXCEPTION WHEN invalid_text_representation THEN RETURN NULL; END $$;
CREATE FUNCTION report(wanted int) RETURNS text LANGUAGE plpgsql AS $$ BEGIN
    CREATE TEMP TABLE chosen ON COMMIT DROP AS SELECT * FROM sale WHERE customer = wanted;
    RETURN name_of(wanted) || bonus((SELECT count(*)::int FROM chosen)); END $$
"""


def cursor(query: str, fetch: str) -> str:
    return f"BEGIN; DECLARE listing CURSOR FOR {query}; {fetch} FROM listing; COMMIT"


def block(variables: str, body: str) -> str:
    return f"DO $$ DECLARE {variables} BEGIN {body} END $$"


LINES = {
    "a cursor's first 20 rows": cursor("SELECT * FROM sale ORDER BY id", "FETCH 20"),
    "a cursor's first 20 rows of a join": cursor(
        "SELECT * FROM sale JOIN customer c ON c.id = customer ORDER BY sale.id", "FETCH 20"
    ),
    "all rows of a cursor": cursor("SELECT * FROM sale", "FETCH ALL"),
    "a loop that is left after 10 rows": block(
        "r record;", "FOR r IN SELECT * FROM sale ORDER BY id LOOP EXIT WHEN r.id = 10; END LOOP;"
    ),
    "a loop over all rows": block(
        "r record; s numeric := 0;", "FOR r IN SELECT * FROM sale LOOP s := s + r.total; END LOOP;"
    ),
    "100,000 turns of arithmetic": block("s bigint := 0;", "FOR i IN 1..100000 LOOP s := s + i % 7; END LOOP;"),
    "1,000 times `EXECUTE format(...)`": block(
        "n text;",
        "FOR i IN 1..1000 LOOP EXECUTE format('SELECT name FROM customer WHERE id = %L', i) INTO n; END LOOP;",
    ),
    "10,000 calls of a function that catches an error in every other": """
        SELECT count(as_number(CASE WHEN id % 2 = 0 THEN name ELSE id::text END)) FROM customer""",
    "1,000 caught errors": block(
        "",
        "FOR i IN 1..1000 LOOP BEGIN INSERT INTO customer VALUES (i); "
        "EXCEPTION WHEN unique_violation THEN NULL; END; END LOOP;",
    ),
    "10,000 calls of a function": "SELECT sum(bonus(id)) FROM customer",
    "10,000 calls of a function with a query": "SELECT max(name_of(id)) FROM customer",
    "a function with a temporary table": "SELECT report(7)",
}


def turn(server: Server, connection: psycopg.Connection, text: str, seconds: float) -> float:
    """The server's processor time for one run of a text."""
    connection.execute(text)
    runs, before, end = 0, processor_s(server.process), time.monotonic() + seconds
    while not runs or time.monotonic() < end:
        connection.execute(text, prepare=False)
        runs += 1
    return (processor_s(server.process) - before) / runs


def main() -> None:
    parser = Parser(__doc__, tiny="--rows 500 --seconds 0")
    parser.add_argument("--seconds", type=float, default=1.0, help="for which a line is repeated")
    parser.add_argument("--rows", type=int, default=100_000)
    parser.add_argument("--only", default="", help="the lines that have this text")
    options = parser.parse_args()
    with side_by_side(TABLES.format(rows=options.rows), "VACUUM ANALYZE") as (servers, connections):
        print("| processor, ms | PhantomDB | PostgreSQL |\n|---|---|---|")
        for title, text in LINES.items():
            if options.only in title:
                ours, theirs = (
                    turn(*peer, text, options.seconds) * 1e3 for peer in zip(servers, connections, strict=True)
                )
                print(f"| {title} | {ours:,.1f} | {theirs:,.1f} |", flush=True)


if __name__ == "__main__":
    main()
