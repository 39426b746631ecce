"""Pages of 20 rows as applications ask for them, beside the installed PostgreSQL: both as servers, through psycopg.

    python -m asv_bench.postgresql.pages [--rows 50000] [--only TEXT] [--unprepared]

Each line has the server's processor time for a query. Both servers must give the same rows, and they take turns, so
that other work on the machine meets both alike.
"""

from __future__ import annotations

import statistics
import time

import psycopg

from asv_bench.support.clocks import processor_s
from asv_bench.support.options import Parser
from asv_bench.support.postgresql import Server, side_by_side

TURNS = 4
WARMING = 12

TABLES = """
CREATE TABLE author (id int PRIMARY KEY, name text, is_active boolean);
CREATE TABLE topic (id int PRIMARY KEY, name text);
CREATE TABLE post (id int PRIMARY KEY, author int REFERENCES author, topic int REFERENCES topic, title text,
    created timestamptz, day date, is_public boolean);
CREATE TABLE comment (id int PRIMARY KEY, post int REFERENCES post, body text);
CREATE TABLE job (id int PRIMARY KEY, rank int, state text, lock text, seen timestamptz);
INSERT INTO author SELECT n, 'author ' || n, n % 10 > 0 FROM generate_series(1, {rows} / 5) n;
INSERT INTO topic SELECT n, 'topic ' || n FROM generate_series(1, 20) n;
INSERT INTO post SELECT n, 1 + n * 7 % ({rows} / 5), 1 + n % 20, 'post ' || n, to_timestamp(n * 7919 % {rows} * 60),
    date '2020-01-01' + n / 30, n % 7 > 0 FROM generate_series(1, {rows}) n;
INSERT INTO comment SELECT n, 1 + n / 3 * 11 % {rows}, 'comment ' || n FROM generate_series(1, 2 * {rows}) n;
INSERT INTO job SELECT n, n % 3, 'todo', CASE WHEN n % 4 = 0 THEN 'lock ' || n / 8 END
    FROM generate_series(1, {rows}) n;
CREATE TABLE event AS SELECT id, id / 500 AS tenant, created, tags, (
        SELECT jsonb_object_agg('key ' || n, jsonb_build_object('text', title, 'numbers', ARRAY[n, id]))
        FROM generate_series(1, 20) n) || jsonb_build_object('kind', topic) AS data
    FROM post, string_to_array(title, ' ') tags WHERE id <= {rows} / 5;
ALTER TABLE event ADD PRIMARY KEY (id); CREATE INDEX ON event (tenant);
CREATE INDEX ON post (author); CREATE INDEX ON post (topic); CREATE INDEX ON post (created); CREATE INDEX ON post (day);
CREATE INDEX ON comment (post);
CREATE INDEX ON job (rank DESC, id) WHERE state = 'todo'; CREATE INDEX ON job (lock);
CREATE FUNCTION may_see(int) RETURNS boolean LANGUAGE sql STABLE SECURITY DEFINER SET search_path = '' AS $$
    SELECT EXISTS (SELECT FROM public.post WHERE id = $1 AND topic <= current_setting('app.topics')::int) $$;
SET app.topics = 2
"""
NEWEST = "ORDER BY p.created DESC LIMIT 20"
FIRST_JOB = "SELECT id FROM job WHERE state = 'todo' ORDER BY rank DESC, id LIMIT 1 FOR UPDATE SKIP LOCKED"
QUERIES = {
    "posts with their author": f"SELECT p.id, p.title, a.name FROM post p JOIN author a ON a.id = p.author {NEWEST}",
    "... by a left join": f"SELECT p.id, p.title, a.name FROM post p LEFT JOIN author a ON a.id = p.author {NEWEST}",
    "... with their topic, and conditions": f"""SELECT p.id, a.name, t.name FROM topic t JOIN post p ON t.id = p.topic
        JOIN author a ON a.id = p.author WHERE p.is_public AND a.is_active {NEWEST}""",
    "... the tenth page": f"SELECT p.id, a.name FROM post p JOIN author a ON a.id = p.author {NEWEST} OFFSET 180",
    "... after the last one seen": f"""SELECT p.id, a.name FROM post p JOIN author a ON a.id = p.author
        WHERE p.created < '1970-01-20' {NEWEST}""",
    "... after the last one seen, by two columns": """SELECT p.id, a.name FROM post p JOIN author a ON a.id = p.author
        WHERE (p.day, p.id) > ('2022-01-01', 0) ORDER BY p.day, p.id LIMIT 20""",
    "... by an order that the index begins": """SELECT p.id, a.name FROM post p JOIN author a ON a.id = p.author
        ORDER BY p.day DESC, a.name, p.id LIMIT 20""",
    "... with DISTINCT": f"""SELECT DISTINCT p.id, p.created FROM post p JOIN author a ON a.id = p.author
        LEFT JOIN comment c ON c.post = p.id {NEWEST}""",
    "posts with the count of their comments": f"""SELECT p.id, (SELECT count(*) FROM comment c WHERE c.post = p.id)
        FROM post p {NEWEST}""",
    "... by GROUP BY": """SELECT p.id, p.title, count(c.id) FROM post p LEFT JOIN comment c ON c.post = p.id
        GROUP BY p.id ORDER BY p.id DESC LIMIT 20""",
    "posts that have comments": f"""SELECT p.id FROM post p WHERE EXISTS (SELECT FROM comment c WHERE c.post = p.id)
        {NEWEST}""",
    "posts of active authors, by IN": f"""SELECT p.id FROM post p
        WHERE p.author IN (SELECT id FROM author WHERE is_active) {NEWEST}""",
    "the comments of a page, by IN": f"""SELECT id, body FROM comment WHERE post IN (SELECT p.id FROM post p {NEWEST})
        ORDER BY id""",
    "... by a join with the page": f"""SELECT p.id, c.body FROM (SELECT * FROM post p {NEWEST}) p
        LEFT JOIN comment c ON c.post = p.id ORDER BY p.created DESC, c.id""",
    "authors with three posts each": """SELECT a.id, p.posts FROM author a LEFT JOIN LATERAL (
        SELECT json_agg(id) AS posts FROM (SELECT id FROM post WHERE author = a.id ORDER BY id LIMIT 3) three
        ) p ON true ORDER BY a.id LIMIT 20""",
    "posts and comments, by UNION ALL": """SELECT id, title FROM post UNION ALL SELECT id, body FROM comment
        ORDER BY id DESC LIMIT 20""",
    "posts that a function lets through, one of ten": f"SELECT p.id FROM post p WHERE may_see(p.id) {NEWEST}",
    "events of a kilobyte, sorted out of 500": f"SELECT * FROM event p WHERE tenant = 3 {NEWEST}",
    "... by a member of their jsonb": f"SELECT * FROM event p WHERE tenant = 3 AND data ->> 'kind' = '7' {NEWEST}",
    "... the last of one kind": "SELECT * FROM event WHERE data @> '{\"kind\": 7}' ORDER BY id DESC LIMIT 20",
    "the next job": """SELECT id FROM job j WHERE state = 'todo' AND NOT EXISTS (SELECT FROM job o
        WHERE j.lock IS NOT NULL AND o.lock = j.lock AND (o.state = 'doing' OR o.state = 'todo' AND o.id < j.id))
        ORDER BY rank DESC, id LIMIT 1 FOR UPDATE SKIP LOCKED""",
    "... the job taken by UPDATE": f"UPDATE job SET seen = now() WHERE id = ({FIRST_JOB}) RETURNING id, rank",
    "... the job taken by WITH": f"""WITH next AS ({FIRST_JOB})
        UPDATE job SET seen = now() FROM next WHERE job.id = next.id RETURNING job.id, rank""",
}


def turn(server: Server, connection: psycopg.Connection, query: str, seconds: float, *, is_prepared: bool) -> float:
    """The server's processor time for one query, over a short while."""
    before, end, count = processor_s(server.process), time.perf_counter() + seconds, 0
    while not count or time.perf_counter() < end:
        connection.execute(query, prepare=is_prepared).fetchall()
        count += 1
    return (processor_s(server.process) - before) / count


def main() -> None:
    parser = Parser(__doc__, tiny="--rows 25000 --seconds 0")
    parser.add_argument("--seconds", type=float, default=0.25, help="of a turn")
    parser.add_argument("--rows", type=int, default=50_000)
    parser.add_argument("--only", default="", help="the lines that have this text")
    parser.add_argument("--unprepared", action="store_true", help="send the text of each query")
    options = parser.parse_args()
    with side_by_side(TABLES.format(rows=options.rows), "VACUUM ANALYZE") as (servers, connections):
        print("| processor, µs | PhantomDB | PostgreSQL | ratio |\n|---|---|---|---|")
        for name, query in QUERIES.items():
            if options.only not in name:
                continue
            for _ in range(WARMING):
                answers = [connection.execute(query).fetchall() for connection in connections]
                assert answers[0] and answers[0] == answers[1], (name, answers)
            turns = [
                [
                    turn(*peer, query, options.seconds, is_prepared=not options.unprepared)
                    for peer in zip(servers, connections, strict=True)
                ]
                for _ in range(TURNS)
            ]
            ours, theirs = (statistics.mean(own) * 1e6 for own in zip(*turns, strict=True))
            print(f"| {name} | {ours:.0f} | {theirs:.0f} | {ours / theirs:.2f} |", flush=True)


if __name__ == "__main__":
    main()
