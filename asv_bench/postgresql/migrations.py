"""What Django, Rails and Alembic write in migrations, on large tables, beside the installed PostgreSQL.

    python -m asv_bench.postgresql.migrations [--rows 150000] [--only TEXT]

Each line has the server's processor time for a step with its commit. The steps run once, in order.
"""

from __future__ import annotations

import psycopg

from asv_bench.support.clocks import processor_s
from asv_bench.support.options import Parser
from asv_bench.support.postgresql import Server, side_by_side

TABLES = """
SET TIME ZONE 'UTC';
CREATE TYPE state AS ENUM ('draft', 'public', 'hidden');
CREATE TABLE author (id int PRIMARY KEY, name text);
CREATE TABLE post (id int PRIMARY KEY, author int, title varchar(100), state state, created timestamp, views int,
    price numeric(8, 2), slug text CHECK (slug IS NOT NULL));
CREATE TABLE event (id int, day int, body text, PRIMARY KEY (id, day)) PARTITION BY RANGE (day);
CREATE TABLE event_0 PARTITION OF event FOR VALUES FROM (0) TO (1);
CREATE TABLE event_1 PARTITION OF event FOR VALUES FROM (1) TO (2);
CREATE TABLE event_2 PARTITION OF event FOR VALUES FROM (2) TO (3);
CREATE TABLE event_rest PARTITION OF event DEFAULT;
INSERT INTO author SELECT n, 'author ' || n FROM generate_series(1, {rows} / 10) n;
INSERT INTO post SELECT n, 1 + n * 7 % ({rows} / 10), 'post ' || n,
    CASE WHEN n % 10 = 0 THEN 'draft' ELSE 'public' END::state, to_timestamp(n * 60), n % 1000, n % 100, 'post-' || n
    FROM generate_series(1, {rows}) n;
INSERT INTO event SELECT n, n * 30 / {rows}, 'event ' || n FROM generate_series(1, {rows}) n;
CREATE INDEX ON post (author); CREATE INDEX ON post (created); CREATE INDEX ON post (title)
"""
STEPS = (
    "ALTER TABLE post ADD editor int REFERENCES author",
    "ALTER TABLE post ADD likes int DEFAULT 0 NOT NULL CHECK (likes >= 0)",
    "ALTER TABLE post ALTER views SET NOT NULL",
    "ALTER TABLE post ALTER slug SET NOT NULL",
    "ALTER TABLE post ADD CHECK (views >= 0)",
    "ALTER TABLE post ADD FOREIGN KEY (author) REFERENCES author",
    "CREATE TABLE event_40 PARTITION OF event FOR VALUES FROM (40) TO (41)",
    "TRUNCATE event_0",
    "DROP TABLE event_1",
    "ALTER TABLE event DETACH PARTITION event_2",
    "ALTER TYPE state RENAME VALUE 'draft' TO 'new'",
    "ALTER TABLE post ALTER created TYPE timestamptz",
    "ALTER TABLE post ALTER id TYPE bigint USING id::bigint",
    "ALTER TABLE post ALTER title TYPE varchar(50)",
    "ALTER TABLE post ALTER price TYPE double precision",
    "ALTER TABLE post ADD token uuid DEFAULT gen_random_uuid()",
    "ALTER TABLE post DROP CONSTRAINT post_pkey, ADD PRIMARY KEY (id, author)",
    "ALTER TABLE post ADD UNIQUE (slug)",
    "CREATE INDEX ON post (state)",
    "CREATE INDEX ON post (views) WHERE views < 10",
    "CREATE UNIQUE INDEX ON post (lower(slug))",
)


def turn(server: Server, connection: psycopg.Connection, step: str) -> float:
    """The server's processor time for a step."""
    before = processor_s(server.process)
    connection.execute(step)
    return processor_s(server.process) - before


def main() -> None:
    parser = Parser(__doc__, tiny="--rows 600")
    parser.add_argument("--rows", type=int, default=150_000)
    parser.add_argument("--only", default="", help="the lines that have this text")
    options = parser.parse_args()
    with side_by_side(TABLES.format(rows=options.rows), "VACUUM ANALYZE") as (servers, connections):
        print("| processor, ms | PhantomDB | PostgreSQL |\n|---|---|---|")
        for step in STEPS:
            if options.only in step:
                ours, theirs = (turn(*peer, step) * 1e3 for peer in zip(servers, connections, strict=True))
                print(f"| `{step}` | {ours:.0f} | {theirs:.0f} |", flush=True)


if __name__ == "__main__":
    main()
