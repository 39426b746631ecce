"""The same messages get the same answers as from PostgreSQL."""

from __future__ import annotations

import re
import struct
from contextlib import closing
from typing import Any

import pytest

from tests.support.postgresql.wire import (
    COPY_DONE,
    FLUSH,
    SYNC,
    Wire,
    bind,
    close,
    describe,
    execute,
    letters,
    message,
    parse,
    query,
    startup,
    texts,
)

pytestmark = pytest.mark.variants("workers")

SETUP = """CREATE TABLE t (id integer PRIMARY KEY, name text, price numeric(6, 2));
           INSERT INTO t VALUES (1, 'one', 1.5), (2, 'two', NULL), (3, 'drei ü', 3)"""
ALL, COUNT, BEGIN = "SELECT id FROM t ORDER BY id", query("SELECT count(*) FROM t"), query("BEGIN")
BY_ID, ADD = "SELECT name, price FROM t WHERE id = $1", "INSERT INTO t (id) VALUES ($1)"
ROW = b"PGCOPY\n\xff\r\n\0" + bytes(8) + b"\0\1\0\0\0\4\0\0\0\x09"


def run(text: str, *values: bytes | None, **more: Any) -> bytes:
    return parse(text) + bind(*values, **more) + describe("P") + execute()


def data(content: bytes) -> bytes:
    return message(b"d", content)


def thrice(*requests: bytes) -> list[bytes]:
    """So that the later runs find what the first has learned."""
    return [*requests] * 3


# Each request is answered up to ReadyForQuery; one in a tuple, up to the letters that follow it.
SCRIPTS: dict[str, list[bytes | tuple[bytes, str]]] = {
    "the name of a portal that has failed": [
        query("BEGIN; SAVEPOINT s"),
        parse(ADD) + bind(b"1", portal="p") + execute(portal="p") + SYNC,
        query("ROLLBACK TO s"),
        parse(ALL) + bind(portal="p") + execute(portal="p") + SYNC,
    ],
    "a portal that has failed is executed again": [
        query("BEGIN; SAVEPOINT s"),
        parse("SELECT 1 / n FROM generate_series(0, 0) n") + bind(portal="p") + execute(portal="p") + SYNC,
        execute(portal="p") + SYNC,
        query("ROLLBACK TO s"),
        execute(portal="p") + SYNC,
        query("ROLLBACK TO s"),
        parse(ADD) + bind(b"1", portal="q") + execute(portal="q") + SYNC,
        execute(portal="q") + SYNC,
    ],
    "empty": [query(""), query(" ; -- nothing"), run("") + SYNC, parse("", "e") + describe("S", "e") + SYNC],
    "tags": [
        query(text)
        for text in (
            "START TRANSACTION",
            "UPDATE t SET name = 'x' WHERE id < 3",
            "DELETE FROM t WHERE id = 9",
            "SAVEPOINT a",
            "ROLLBACK TO a",
            "RELEASE a",
            "CREATE TABLE u AS SELECT * FROM t",
            "SELECT 1 INTO v",
            "TRUNCATE u",
            "END",
            "SELECT",
            "DROP TABLE IF EXISTS nothing",
            "COMMIT",
            "BEGIN; BEGIN; ABORT",
            "SET LOCAL lock_timeout = 5",
        )
    ],
    "a cast lifts the limit of a column": [
        query("CREATE TABLE u (id integer PRIMARY KEY, v varchar(3)); INSERT INTO u VALUES (1, 'a')"),
        *thrice(
            run("SELECT v::text, v::varchar, v::varchar(3), v FROM u WHERE id = $1", b"1") + SYNC,
            run("UPDATE u SET v = 'b' WHERE id = $1 RETURNING v::text", b"1") + SYNC,
            query("SELECT v::text FROM u"),
        ),
    ],
    "an array of arrays follows flat ones": [
        send(f"SELECT * FROM unnest('{array}'::integer[])")
        for send in (query, lambda text: run(text) + SYNC)
        for array in ("{1}", "{2}", "{3}", "{4}", "{5}", "{{6},{7}}", "{8}")
    ],
    "a result for each statement": [query("SELECT 1 AS a; INSERT INTO t VALUES (4) RETURNING id; SHOW TimeZone")],
    "a query is a transaction": [
        query("INSERT INTO t VALUES (4); SELECT 1 / 0; SELECT 2"),
        COUNT,
        query("INSERT INTO t VALUES (4); COMMIT; INSERT INTO t VALUES (5); SELECT 1 / 0"),
        COUNT,
        query("INSERT INTO t VALUES (6); BEGIN; INSERT INTO t VALUES (7)"),
        query("ROLLBACK"),
        COUNT,
        query("INSERT INTO t VALUES (8); SELEC"),
        COUNT,
        query("SELECT 1; SAVEPOINT a"),
        query("SELECT 1; VACUUM"),
    ],
    "a deferred constraint": [
        query("CREATE TABLE u (id integer REFERENCES t DEFERRABLE INITIALLY DEFERRED)"),
        query("SELECT 1; INSERT INTO u VALUES (9)"),
        run("INSERT INTO u VALUES (9)") + FLUSH + SYNC,
        *thrice(BEGIN, query("INSERT INTO u VALUES (9)"), query("COMMIT"), BEGIN, query("COMMIT")),
    ],
    "a failed transaction": thrice(
        BEGIN,
        run(BY_ID, b"1") + SYNC,
        query("SELEC"),
        run(BY_ID, b"1") + SYNC,
        query("SELECT 1"),
        BEGIN,
        run("COMMIT") + SYNC,
    ),
    "up to Sync is a transaction": [
        run(ADD, b"4") + run(ADD, b"1") + run(ADD, b"5") + SYNC,
        COUNT,
        run(ADD, b"4") + run(ADD, b"5") + SYNC,
        COUNT,
        (run(ADD, b"6") + FLUSH, "C"),
        run("ROLLBACK") + SYNC,
        COUNT,
        run(ADD, b"6") + run("BEGIN") + SYNC,
        query("ROLLBACK"),
        COUNT,
    ],
    "types of parameters": [
        parse(text, types=types) + describe("S") + SYNC
        for text, types in [
            (BY_ID, []),
            (BY_ID, [20]),
            (BY_ID, [705]),
            ("SELECT $1", []),
            ("SELECT $2::int", []),
            ("SELECT $2", [16]),
            ("SELECT 1", [23]),
            ("INSERT INTO t VALUES ($1, $2, $3) RETURNING price", []),
            ("INSERT INTO t SELECT $1, $2", []),
            ("UPDATE t SET price = price * $2 WHERE id IN ($1, $3)", []),
            ("SELECT id FROM t WHERE id = ANY($1) AND name LIKE $2 LIMIT $3 OFFSET $4", []),
            ("SELECT now() + $1, $2::date, coalesce($3, 1.5) > 0, NOT $4", []),
            ("SELECT $1 + $2", [21, 701]),
            ("SELECT $1::bigint + 1, $1 AS again", []),
            ("EXPLAIN DELETE FROM t WHERE id = $1", []),
            ("DECLARE c CURSOR FOR SELECT id FROM t WHERE id > $1", []),
            ("SHOW ALL", []),
            ("SELECT ?", []),
            ("SELECT :name", []),
            ("SELECT 1; SELECT 2", []),
            ("SELECT nothing FROM t", []),
            ("WITH gone AS (DELETE FROM t WHERE id = $1 RETURNING name) SELECT * FROM gone", []),
        ]
    ],
    "any character in a text": [query("SELECT '\x01\x02' AS a"), query("INSERT INTO t VALUES (4, '\x01') RETURNING *")],
    "void is no argument": thrice(
        *[
            parse(text, types=types) + describe("S") + bind(None, b"-2") + execute() + SYNC
            for text, types in [
                ("SELECT * FROM abs($1, $2) AS result", [2278, 23]),
                ("SELECT abs($1::void, $2::int)", []),
            ]
        ]
    ),
    "names of array types": [run("SELECT $1::pg_catalog._int4 AS a", b"{{1},{2}}") + SYNC],
    "no other parameters": [query("SELECT ?"), query("SELECT $1"), query("""SELECT '{"a": 1}'::jsonb ? 'a' AS b""")],
    "values": thrice(
        *[
            run(BY_ID, value, **more) + SYNC
            for value, more in [
                (b"3", {}),
                (None, {}),
                (b" +2 ", {}),
                (b"-1", {}),
                (b"x", {}),
                (b"", {}),
                (b"3000000000", {}),
                (b"\xff", {}),
                (b"\0\0\0\1", {"formats": [1], "results": [1]}),
                (b"\0\0\0\1\0", {"formats": [1]}),
                (b"1", {"results": [0, 1]}),
                (b"1", {"results": [0, 1, 0]}),
                (b"1", {"formats": [2]}),
            ]
        ],
        run(BY_ID) + SYNC,
        run("SELECT $1::text AS a", b"a\0b") + SYNC,
    ),
    "parameters in another order": [
        parse("UPDATE t SET name = $2 WHERE id = $1", "u") + SYNC,
        *thrice(
            bind(b"1", b"2", name="u") + execute() + SYNC,
            BEGIN,
            bind(b"2", b"3", name="u") + execute() + SYNC,
            query("COMMIT"),
        ),
        query("SELECT name FROM t ORDER BY id"),
    ],
    "constants": [
        query(f"SELECT name, {other} AS n FROM t WHERE id = {key}")
        for key, other in [
            (1, 1),
            (2, 1),
            (3, 1),
            (1, 1),
            (1, 2),
            (-1, 1),
            (1.5, 1),
            ("'2'", 1),
            ("'x'", 1),
            (10**10, 1),
            (1, "'a'"),
        ]
    ]
    + [query(f"SELECT name FROM t WHERE id = {key}") for key in (1, 2, 3, 1, 9, 2.0, 2.5, "'3'", 10**30, 2)],
    "named statements": [
        parse(BY_ID, "a") + SYNC,
        parse(BY_ID, "a") + SYNC,
        query("EXECUTE a(1)"),
        *thrice(bind(b"1", name="a") + execute() + SYNC),
        query("DEALLOCATE a"),
        bind(b"1", name="a") + execute() + SYNC,
        close("S", "a") + close("P", "a") + SYNC,
        query(f"PREPARE b AS {BY_ID}"),
        describe("S", "b") + bind(b"2", name="b") + execute() + SYNC,
        run("EXECUTE b(3)") + SYNC,
        close("S", "b") + describe("S", "b") + SYNC,
    ],
    "the unnamed statement": [
        parse(BY_ID) + SYNC,
        *thrice(bind(b"1") + execute() + SYNC),
        query("SELECT 1"),
        bind(b"1") + SYNC,
        execute() + SYNC,
        *thrice(run(BY_ID, b"1") + SYNC, run(ALL) + SYNC, bind() + execute() + SYNC),
    ],
    "row limits": [
        parse(ALL) + bind() + execute(limit=2) + execute(limit=2) + execute(limit=2) + SYNC,
        *thrice(parse(ALL) + bind() + execute(limit=3) + SYNC),
        execute() + SYNC,
        BEGIN,
        parse(ALL) + bind() + execute(limit=1) + SYNC,
        execute(limit=1) + SYNC,
        execute() + SYNC,
        parse("DELETE FROM t WHERE id > 1 RETURNING 5 AS n") + bind() + execute(limit=1) + SYNC,
        COUNT,
    ],
    "portals are cursors": [
        BEGIN,
        parse(ALL, "s") + bind(name="s", portal="p") + bind(name="s", portal="q", results=[1]) + SYNC,
        query("DELETE FROM t"),
        execute("p", 1) + execute("q", 2) + SYNC,
        query("MOVE 1 IN p"),
        query("FETCH ALL p"),
        parse("SELECT 1 / count(*) FROM t") + bind(portal="never") + close("P", "never") + SYNC,
        query("DECLARE c CURSOR FOR SELECT 7 AS n"),
        describe("P", "c") + execute("c") + SYNC,
        query("DECLARE b BINARY CURSOR FOR SELECT 7 AS n; FETCH b"),
        query("CLOSE p"),
        query("SAVEPOINT a"),
        execute("p") + SYNC,
        query("ROLLBACK TO a"),
        bind(name="s", portal="q") + SYNC,
        query("ROLLBACK"),
        execute("q") + SYNC,
    ],
    "changed definitions": [
        parse("SELECT * FROM t WHERE id = $1", "all") + parse(BY_ID, "some") + SYNC,
        *thrice(
            bind(b"1", name="all") + execute() + SYNC,
            bind(b"1", name="some") + execute() + SYNC,
            run("SELECT * FROM t WHERE id = $1", b"1") + SYNC,
            query("SELECT * FROM t WHERE id = 1"),
        ),
        query("ALTER TABLE t ADD more integer DEFAULT 5"),
        bind(b"1", name="all") + execute() + SYNC,
        bind(b"1", name="some") + execute() + SYNC,
        run("SELECT * FROM t WHERE id = $1", b"1") + SYNC,
        query("SELECT * FROM t WHERE id = 1"),
    ],
    "names that come to mean another table": [
        query("CREATE TEMP TABLE first (n integer)"),
        *thrice(run(BY_ID, b"1") + SYNC, COUNT),
        query("CREATE TEMP TABLE t (id integer PRIMARY KEY, name text, price numeric(6, 2))"),
        *thrice(run(BY_ID, b"1") + SYNC, COUNT),
        query("DROP TABLE t"),
        run(BY_ID, b"1") + SYNC,
        query("SET search_path = nowhere"),
        run(BY_ID, b"1") + SYNC,
    ],
    "a known statement with a limit": [
        BEGIN,
        *[
            request
            for _ in range(3)
            for request in (
                *[
                    request
                    for text in (BY_ID, "SELECT id FROM t WHERE id BETWEEN $1 AND 3 ORDER BY id")
                    for request in (
                        parse(text) + bind(b"1") + execute(limit=1) + SYNC,
                        execute(limit=1) + SYNC,
                        execute(limit=5) + SYNC,
                    )
                ],
                query("COMMIT"),
                execute() + SYNC,
                BEGIN,
            )
        ],
    ],
    "reported settings": [
        query("SET application_name = 'a'"),
        BEGIN,
        query("SET TimeZone = 'Asia/Tokyo'"),
        *thrice(run("SELECT $1::timestamptz AS t", b"2020-01-01 00:00") + SYNC),
        query("ROLLBACK"),
        run("SELECT $1::timestamptz AS t", b"2020-01-01 00:00") + SYNC,
        query("RESET ALL"),
        query("SHOW transaction_isolation"),
    ],
    "another encoding": [
        *thrice(query("SELECT name FROM t WHERE id = 3")),
        query("SET client_encoding = latin1"),
        *thrice(query("SELECT name FROM t WHERE id = 3")),
        run("SELECT length($1), $1 AS a", b"\xe4") + SYNC,
        query("SELECT chr(8364) AS a"),
        query("COPY t TO STDOUT"),
    ],
    "notices": [
        query(
            "DO $$ BEGIN RAISE WARNING 'a'; RAISE INFO 'b'; RAISE NOTICE 'c' USING errcode = '22012'; "
            "RAISE DEBUG 'd'; END $$"
        ),
        query("SET client_min_messages = error"),
        query("DO $$ BEGIN RAISE WARNING 'a'; RAISE INFO 'b'; RAISE 'c'; END $$"),
    ],
    "notices under a setting that ends before they are sent": [
        query(text)
        for text in """
        DO $$ BEGIN SET LOCAL client_min_messages = error; RAISE WARNING 'a'; END $$
        DO $$ BEGIN SET LOCAL client_min_messages = log; RAISE LOG 'a'; RAISE DEBUG 'b'; END $$
        CREATE FUNCTION f() RETURNS void SET client_min_messages = warning LANGUAGE sql AS 'DROP TABLE IF EXISTS x'
        DO $$ BEGIN RAISE NOTICE 'a'; PERFORM f(); RAISE WARNING 'b'; END $$
        DROP FUNCTION f
        DO $$ BEGIN SET client_min_messages = error; RAISE NOTICE 'a'; RAISE 'b'; END $$
        DO $$ BEGIN RAISE NOTICE 'a'; SET client_min_messages = error; RAISE WARNING 'b'; END $$
        """.strip().splitlines()
    ],
    "a parameter without a type in expressions that must be equal": [
        parse(text) + describe("S") + bind(*[b"2"] * len(set(re.findall(r"\$\d", text)))) + execute() + SYNC
        for text in """
        SELECT id / $1 AS a, count(*) FROM t GROUP BY id / $1 ORDER BY id / $1
        SELECT name || $1::varchar AS a FROM t WHERE id < $2 GROUP BY name || $1::varchar
        SELECT count(*) FROM t GROUP BY ROLLUP (id / $1) HAVING id / $1 > 0 AND grouping(id / $1) = 0
        SELECT id / $1 AS a FROM t GROUP BY id / $1 UNION SELECT id % $2 FROM t GROUP BY id % $2 ORDER BY 1
        SELECT DISTINCT id / $1 AS a FROM t ORDER BY id / $1
        SELECT DISTINCT ON (id / $1) id + 0 AS a FROM t ORDER BY id / $1, id
        SELECT array_agg(DISTINCT id / $1 ORDER BY id / $1) FROM t
        SELECT id / $1 AS a FROM t GROUP BY id / $2
        """.strip().splitlines()
    ],
    "notices for debugging": [
        query("SET client_min_messages = debug1"),
        query("CREATE TEMP TABLE a (id serial)"),
        query("RESET client_min_messages"),
        query("CREATE TEMP TABLE b (id serial)"),
    ],
    "columns of composite types": [
        query(text)
        for text in """
        CREATE TYPE e AS ENUM ('x', 'y'); CREATE TYPE i AS (e e, n numeric(5, 2)); CREATE TYPE o AS (a int, b text, i i)
        CREATE TABLE x (id int PRIMARY KEY, c o, m o[], k i DEFAULT ROW('x', 1) CHECK ((k).n > 0))
        INSERT INTO x (id, c, m) VALUES (1, (10, 'a b', ('y', 1.5)), ARRAY[(1, 'q', NULL)::o]), (2, '(9,"",)', '{NULL}')
        INSERT INTO x (id, c) VALUES (3, NULL), (4, (NULL, NULL, NULL))
        INSERT INTO x (id, c.a, c.i.n, m[1].b) VALUES (5, 7, 2, 'w')
        INSERT INTO x (id, c) VALUES (6, '(a,b,)')
        INSERT INTO x (id, c) VALUES (6, '(1,b)')
        INSERT INTO x (id, k) VALUES (6, '(z,1)')
        INSERT INTO x (id, k) VALUES (6, '(x,-1)')
        COPY (SELECT *, (c).a, ((c).i).n, (m[1]).b, c IS NULL, c IS NOT NULL, to_jsonb(c) FROM x ORDER BY c) TO STDOUT
        UPDATE x SET c.b = 'new', c.a = (c).a + 1, m[1].a = 5 WHERE id <= 3
        UPDATE x SET c.nothing = 1
        SELECT id FROM x WHERE c = (10, 'new', NULL)::o OR c < '(8,z,)'::o ORDER BY id
        ALTER TYPE o ADD ATTRIBUTE z int, DROP ATTRIBUTE b; ALTER TYPE o ADD ATTRIBUTE b int
        ALTER TYPE o DROP ATTRIBUTE IF EXISTS nothing
        ALTER TYPE o DROP ATTRIBUTE nothing
        ALTER TYPE o ADD ATTRIBUTE z text
        ALTER TYPE o ADD ATTRIBUTE itself o
        ALTER TYPE o RENAME ATTRIBUTE a TO first; ALTER TYPE o RENAME TO p; CREATE TABLE y AS SELECT id, c FROM x
        COPY (SELECT x.*, (y.c).first, pg_typeof(y.c) FROM x JOIN y USING (id) ORDER BY id) TO STDOUT
        DROP TYPE p
        SET client_min_messages = warning; CREATE SCHEMA s; ALTER TYPE p SET SCHEMA s; DROP SCHEMA s CASCADE
        COPY (SELECT * FROM x, y WHERE x.id = 1 ORDER BY y.id) TO STDOUT
        DROP TABLE x, y; DROP TYPE i, e""".strip().splitlines()
    ],
    "temporary functions": [
        query(text)
        for text in """
        CREATE FUNCTION pg_temp.f(a int) RETURNS int LANGUAGE sql AS 'SELECT a * a'
        SELECT pg_temp.f(3), pg_temp.f(a => 4)
        SELECT f(3)
        CREATE TEMP TABLE own (a int DEFAULT pg_temp.f(5), b int)
        CREATE FUNCTION pg_temp.g() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN new.b = 7; RETURN new; END'
        CREATE TRIGGER g BEFORE INSERT ON own FOR EACH ROW EXECUTE FUNCTION pg_temp.g()
        BEGIN; CREATE OR REPLACE FUNCTION pg_temp.f(a int) RETURNS int RETURN a; SELECT pg_temp.f(3); ROLLBACK
        INSERT INTO own DEFAULT VALUES RETURNING *
        ALTER FUNCTION pg_temp.f SET SCHEMA public
        DISCARD TEMP
        SELECT count(*) FROM pg_proc WHERE proname IN ('f', 'g')""".strip().splitlines()
    ],
    "ANY of several dimensions": [
        query(
            "SELECT 1 = ANY (ARRAY[ARRAY[]]::int[]), 3 = ANY ('{{1,2},{4,3}}'::int[]), "
            "9 > ALL (ARRAY[[1, 2], [3, NULL]]), "
            "'3' = ANY (ARRAY[[1], [3]]), 'a' LIKE ANY (ARRAY[['b'], ['a%']]), 1 = ANY (NULL::int[][])"
        )
    ],
    "notifications": [
        query("LISTEN a; NOTIFY a, 'x'; NOTIFY b; NOTIFY a, 'y'; NOTIFY a, 'x'"),
        BEGIN,
        query("NOTIFY a, 'kept'"),
        query("SAVEPOINT s; NOTIFY a, 'undone'; LISTEN b; UNLISTEN a; ROLLBACK TO s; NOTIFY b"),
        query("COMMIT"),
        query("BEGIN; NOTIFY a; LISTEN c; ROLLBACK; NOTIFY c"),
        query("SELECT * FROM pg_listening_channels()"),
        *thrice(run("SELECT pg_notify($1, $2)", b"a", None) + SYNC),
        run("SELECT pg_notify($1, 'x')", b"") + SYNC,
        query(f"NOTIFY a, '{'x' * 8000}'"),
        query("UNLISTEN *; NOTIFY a"),
        query("LISTEN a"),
        query("DISCARD ALL"),
        query("NOTIFY a"),
    ],
    "COPY out": [
        query(f"COPY {what}")
        for what in (
            "t TO STDOUT",
            "t (name) TO STDOUT (FORMAT csv, HEADER, FORCE_QUOTE *)",
            "t TO STDOUT (FORMAT binary)",
            "(SELECT 1 WHERE false) TO STDOUT BINARY",
            "(SELECT E'a\\nb', 2) TO STDOUT CSV",
            "nothing TO STDOUT",
            "(DELETE FROM t WHERE id = 1 RETURNING id) TO STDOUT",
            "(DELETE FROM t) TO STDOUT",
        )
    ]
    + [run("COPY t TO STDOUT") + SYNC],
    "COPY in": [
        (query("SELECT 1; COPY t (id) FROM STDIN WHERE id <> 5; SELECT 2"), "G"),
        data(b"4\n5") + FLUSH + data(b"\n6\n") + COPY_DONE,
        (query("COPY t (id) FROM STDIN BINARY"), "G"),
        data(ROW[:7]) + data(ROW[7:]) + data(b"\xff\xff") + COPY_DONE,
        (run("COPY t (id) FROM STDIN") + SYNC, "G"),
        data(b"10\n\\.\n") + COPY_DONE + SYNC,
        query(ALL),
    ],
    "COPY fires a trigger once": [
        query(
            "CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE 'a'; RETURN NULL; END $$;"
            "CREATE TRIGGER f AFTER INSERT ON t FOR EACH STATEMENT EXECUTE FUNCTION f()"
        ),
        (query("COPY t (id) FROM STDIN"), "G"),
        data(b"4\n") + COPY_DONE,
    ],
    "COPY that fails": [
        query("COPY t (nothing) FROM STDIN"),
        (query("DELETE FROM t; COPY t (id) FROM STDIN; SELECT 1"), "G"),
        data(b"4\n") + message(b"f", texts("no more")),
        data(b"late\n") + COPY_DONE + COUNT,
        *[
            request
            for content in (b"4\n1\n", b"x\n", b"4\t5\n")
            for request in ((query("COPY t (id) FROM STDIN"), "G"), data(content) + COPY_DONE)
        ],
        *[
            request
            for content in (b"text", ROW[:-1], ROW[:19] + b"\0\2", ROW + b"\xff\xffx")
            for request in ((query("COPY t (id) FROM STDIN BINARY"), "G"), data(content) + COPY_DONE)
        ],
        COUNT,
    ],
    "malformed bodies": [
        message(b"Q", b"no end"),
        message(b"Q", b"SELECT 1\0more\0"),
        message(b"Q", b"SELECT '\xff'\0"),
        message(b"P", b"\0SELECT 1\0\0\5") + SYNC,
        message(b"D", b"X\0") + SYNC,
        message(b"E", b"\0") + SYNC,
        parse(BY_ID) + message(b"B", b"\0\0\0\0\0\1" + struct.pack(">i", 99) + b"1\0\0") + SYNC,
        COUNT,
    ],
}


def transcript(client: Wire, name: str) -> list[list[tuple[Any, ...]]]:
    client.ask(query(SETUP))
    return [
        [
            answer.essence()
            for answer in (
                client.ask(request[0], until=request[1] + "Z") if isinstance(request, tuple) else client.ask(request)
            )
        ]
        for request in SCRIPTS[name]
    ]


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("name", SCRIPTS)
def test_messages_get_the_answers_of_postgresql(wire: Wire, judge: Wire, name: str) -> None:
    both = zip(SCRIPTS[name], transcript(wire, name), transcript(judge, name), strict=True)
    assert [(request, ours, theirs) for request, ours, theirs in both if ours != theirs] == []


def test_messages_may_come_byte_by_byte(port: int) -> None:
    with closing(Wire(port)) as client:
        client.socket.setsockopt(6, 1, 1)  # TCP_NODELAY
        for byte in startup() + run("SELECT $1::int + 1", b"41") + SYNC:
            client.socket.send(bytes((byte,)))
        assert letters(client.ask()).endswith("SKZ")
        answers = client.ask()
    assert letters(answers) == "12TDCZ" and answers[3].values == [b"42"]


@pytest.mark.parametrize(("unit", "oid"), [("ROWS", 20), ("GROUPS", 20), ("RANGE", 23)])
def test_the_offset_of_a_frame_is_described_as_a_number(wire: Wire, unit: str, oid: int) -> None:
    text = f"SELECT sum(n) OVER (ORDER BY n {unit} $1 PRECEDING) FROM generate_series(1, 3) n"
    answers = wire.ask(parse(text), describe("S"), bind(b"1"), execute(), SYNC)
    assert answers[1].body == b"\0\1" + oid.to_bytes(4)
    assert [answer.values for answer in answers if answer.letter == "D"] == [[b"1"], [b"3"], [b"5"]]


def test_a_parameter_before_at_time_zone_is_a_moment(wire: Wire) -> None:
    answers = wire.ask(parse("SELECT $1 AT TIME ZONE 'Asia/Tokyo'"), bind(b"2020-01-01 00:00Z"), execute(), SYNC)
    assert answers[2].values == [b"2020-01-01 09:00:00"]
