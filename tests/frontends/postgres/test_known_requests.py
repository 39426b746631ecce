"""What drivers and applications send again and again takes no thread, and gets PostgreSQL's answers in any order."""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Callable, Iterator
from typing import Any

import psycopg
import pytest

import phantomdb
from phantomdb.frontends.sql.known_statements import SCOPES_MAX
from phantomdb.query.arrow.results import ArrowRows
from phantomdb.server.admission.admission import Admission
from tests.support.postgresql.wire import FLUSH, SYNC, Wire, bind, close, describe, execute, parse, query, served
from tests.support.spies import calls_of
from tests.support.waiting import until

pytestmark = pytest.mark.slow

SETUP = """
    DROP SCHEMA IF EXISTS other CASCADE; DROP ROLE IF EXISTS lodger; CREATE ROLE lodger; CREATE SCHEMA other;
    CREATE TABLE t (id int PRIMARY KEY, n int CHECK (n >= 0), name text);
    CREATE TABLE other.t (LIKE t INCLUDING ALL);
    INSERT INTO t SELECT g, 0, 'Name ' || g FROM generate_series(1, 5) g;
    INSERT INTO other.t SELECT id, 100, 'other' FROM t;
    CREATE TABLE touched (id int PRIMARY KEY, n int, times int); INSERT INTO touched SELECT id, 0, 0 FROM t;
    CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.times = OLD.times + 1; RETURN NEW; END';
    CREATE TRIGGER touch BEFORE UPDATE ON touched FOR EACH ROW EXECUTE FUNCTION touch();
    GRANT USAGE ON SCHEMA public, other TO lodger; GRANT ALL ON t TO lodger;
    ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON t USING (id = current_setting('app.id')::int);
    SET app.id = 1; SET TimeZone = UTC; SET application_name = first"""
READ, ADD = "SELECT n FROM t WHERE id = $1", "UPDATE t SET n = n + 1 WHERE id = $1 RETURNING n"
NEXT = "SELECT id FROM t ORDER BY n, id LIMIT 1 FOR UPDATE SKIP LOCKED"
STATE = query("SELECT current_user = 'lodger', current_setting('app.id'), sum(n) FROM t")
BEGIN, COMMIT, ROLLBACK = map(query, ["BEGIN", "COMMIT", "ROLLBACK"])
PUT, SOME = "UPDATE t SET n = $1 WHERE id = 1", "SELECT id FROM t WHERE id <= $1 ORDER BY id"
IN_THREAD = "SELECT n FROM t WHERE name ~ 'e' AND id = $1"
SAVE = query("SAVEPOINT auto")
OWN_LOCKS = pytest.mark.one_worker("a server's loop runs FOR UPDATE only with the locks of its own process")
SET_LEVEL = query("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")


def run(text: str, *values: int, end: bytes = SYNC, limit: int = 0) -> bytes:
    return parse(text) + bind(*[b"%d" % value for value in values]) + describe("P") + execute(limit=limit) + end


def of_name(name: str, value: int) -> bytes:
    return bind(b"%d" % value, name=name) + execute() + SYNC


def in_portal(text: str, value: int, limit: int) -> bytes:
    return parse(text) + bind(b"%d" % value, portal="c") + describe("P", "c") + execute("c", limit) + SYNC


def step(text: str, *values: int) -> bytes:
    return run(text, *values, end=b"")


# The requests of one use, for a number from 1 to 5.
USES: dict[str, Callable[[int], list[bytes]]] = {
    "functions": lambda n: [
        run("SELECT lower(name) || id::text, n * 2, length(name), date '2020-01-01' + id FROM t WHERE id = $1", n),
        run("SELECT array_agg(id ORDER BY id), jsonb_agg(name ORDER BY id), bool_or(n > 0) FROM t WHERE id <= $1", n),
        run("WITH w AS (SELECT id FROM t WHERE id <= $1) SELECT count(*) OVER () FROM w a JOIN w USING (id)", n),
        run("SELECT n FROM t JOIN unnest(ARRAY[$1::int]) given ON id = given", n),
    ],
    "constants": lambda n: [query(f"SELECT n FROM t WHERE id = {n}"), query(f"UPDATE t SET n = 0 WHERE id = {n}")],
    "time limit": lambda n: [
        query("SET statement_timeout = '1min'"),
        run("SELECT sum(n) FROM t WHERE id < $1", n),
        query("RESET statement_timeout"),
    ],
    "trigger": lambda n: [run("UPDATE touched SET n = n + 1 WHERE id = $1 RETURNING times", n)],
    "job": lambda _: [
        run(NEXT),
        run(f"UPDATE t SET n = n + 1 WHERE id = ({NEXT}) RETURNING id"),
        BEGIN,
        run(f"WITH next AS ({NEXT}) UPDATE t SET n = n + 1 FROM next WHERE t.id = next.id RETURNING t.id"),
        COMMIT,
    ],
    "local role": lambda n: [
        BEGIN,
        query("SET LOCAL ROLE lodger"),
        query(f"SET LOCAL app.id = '{n}'"),
        run(ADD, n),
        run(ADD, 1),
        STATE,
        COMMIT,
        run(ADD, n),
    ],
    "set_config": lambda n: [
        BEGIN,
        run("SELECT set_config('role', 'lodger', true), set_config('app.id', $1, true)", n),
        query(f"SELECT set_config('application_name', 'it''s {n}', true)"),
        STATE,
        ROLLBACK,
    ],
    "search path": lambda n: [
        query("SET search_path = 'other', 'public'"),
        run(READ, n),
        query("SET search_path = 'public', 'Other'"),
        run(READ, n),
        query("SHOW search_path"),
    ],
    "modes": lambda n: [
        BEGIN,
        SET_LEVEL,
        run("SHOW transaction_isolation"),
        run(ADD, n),
        COMMIT,
    ],
    "JDBC": lambda n: [run("BEGIN", end=b"") + run(ADD, n), COMMIT, BEGIN + run(ADD, n), ROLLBACK],
    "JDBC with autosave": lambda n: [BEGIN + SAVE + run(READ, n), SAVE + run(ADD, n), COMMIT],
    "JDBC with a fetch size": lambda n: [
        step("BEGIN") + in_portal(SOME, n, 10),
        close("P", "c") + in_portal(ADD, n, 10),
        close("P", "c") + run("COMMIT"),
    ],
    "pipelines": lambda n: [
        step(READ, n) + run(READ, 1),
        step(ADD, n) + step(READ, n) + run(ADD, 1),
        run(READ, n) + run(ADD, n),
        step("SELECT set_config('application_name', $1, true)", n) + run(ADD, n),
        step("BEGIN") + step("SET LOCAL ROLE lodger") + step(ADD, n) + run("COMMIT"),
    ],
    "lib/pq": lambda n: [parse(READ) + describe("S") + SYNC, of_name("", n)],
    "PDO": lambda n: [parse(ADD, f"pdo_{n}") + SYNC, of_name(f"pdo_{n}", n), query(f"DEALLOCATE pdo_{n}")],
    "tokio-postgres": lambda n: [
        parse(READ, f"s{n}") + describe("S", f"s{n}") + SYNC,
        of_name(f"s{n}", n),
        close("S", f"s{n}") + SYNC,
    ],
    "sqlx": lambda n: [run(READ, n, end=close("P") + SYNC, limit=1), SYNC, run(READ, n, end=FLUSH + SYNC)],
}
DISTURBANCES = [
    *map(query, ["SET ROLE 'lodger'", "SET ROLE 'nobody'", "RESET ROLE", "SET app.id = 2", "SET app.id = 'no number'"]),
    *map(query, ["SET TimeZone = 'Asia/Tokyo'", "SET TimeZone = 'nowhere'", "SET TimeZone = 'UTC'", "SELECT 1 / 0"]),
    *map(query, ["SAVEPOINT a", "ROLLBACK TO a", "COMMENT ON TABLE public.t IS 'changed'"]),
    query("SELECT set_config('app.id', '3', false), set_config('role', 'nobody', false)"),
    query("SELECT set_config('app.id', '4', false), set_config('role', 'none', false)"),
    query("SET app.id = 1; UPDATE t SET n = n + 1 WHERE id = 2; UPDATE t SET n = n + 1 WHERE id = 3"),
    BEGIN + run("UPDATE t SET n = $1 WHERE id = 1", 1),
    BEGIN + run("UPDATE t SET n = $1 WHERE id = 1", -1),
    *[step(ADD, 2) + step(PUT, value) + run(ADD, 3) for value in (1, -1)],
    *[step(ADD, 2) + run(text) for text in ("SAVEPOINT a", "BEGIN", "COMMIT", "ROLLBACK")],
    step(ADD, 2) + run(IN_THREAD, 2),
    step(ADD, 2) + run(ADD, 3) + run(PUT, -1) + run(ADD, 2),
    query("SELECT name FROM pg_prepared_statements ORDER BY 1"),
    *[STATE, BEGIN, COMMIT, ROLLBACK] * 3,
]


@pytest.fixture
def port(db: phantomdb.Database, admission: Admission) -> Iterator[int]:
    with served(db, admission=admission) as number:
        yield number


def answers(client: Wire, request: bytes) -> list[tuple[Any, ...]]:
    client.socket.sendall(request)
    found = []
    while request:
        found += client.ask() if request[0] in b"QS" else []
        request = request[1 + int.from_bytes(request[1:5]) :]
    return [answer.essence() for answer in found if answer.letter != "T"]


def comparable(found: list[tuple[Any, ...]], reported: dict[bytes, bytes]) -> object:
    """The answers, with all settings that the client knows in place of the changed ones. PostgreSQL undoes a setting
    when its transaction fails, and we do at the ROLLBACK. It also raises at Bind some errors that we raise later."""
    reported.update(answer[1].split(b"\0")[:2] for answer in found if answer[0] == "S")
    left_out = "S2" if any(answer[0] == "E" for answer in found) else "S"
    return [answer for answer in found if answer[0] not in left_out], found[-1] == ("Z", b"E") or reported


def fast_count(admission: Admission) -> int:
    for server in admission.ports:
        server.count()
    return sum(count for (_, route, _, _), count in admission.counters.read()[0].items() if route == "fast")


@pytest.mark.usefixtures("shortcuts")
@pytest.mark.parametrize("name", [pytest.param(name, marks=OWN_LOCKS) if name == "job" else name for name in USES])
def test_a_repeated_use_takes_no_thread(wire: Wire, admission: Admission, name: str) -> None:
    wire.ask(query(SETUP))

    def threads_taken(number: int) -> int:
        before, requests = fast_count(admission), USES[name](number)
        assert not [answer for request in requests for answer in answers(wire, request) if answer[0] == "E"]
        return len(requests) - (fast_count(admission) - before)

    until(lambda: threads_taken(1) + threads_taken(2) == 0)
    wire.ask(query("CREATE TABLE spare (a int)"))
    until(lambda: threads_taken(1) + threads_taken(2) == 0)


@pytest.mark.usefixtures("shortcuts")
def test_a_change_takes_a_thread_for_a_call_that_may_take_long(wire: Wire, admission: Admission) -> None:
    wire.ask(query(SETUP + "; UPDATE t SET name = repeat('%_', 50) WHERE id = 2"))

    def is_fast(number: int) -> bool:
        before = fast_count(admission)
        assert "D" in [answer.letter for answer in wire.ask(run(ADD.replace("$1", "$1 AND '' !~~ name"), number))]
        return fast_count(admission) > before

    until(lambda: is_fast(1))
    assert not any(is_fast(2) for _ in range(5))


@pytest.mark.heavy
@pytest.mark.parametrize("seed", range(3))
def test_requests_in_any_order_get_the_answers_of_postgresql(wire: Wire, judge: Wire, seed: int) -> None:
    dice, history = random.Random(seed), deque[bytes](maxlen=12)
    ours = {b"is_superuser": b"on", b"application_name": b"first", b"TimeZone": b"UTC"}
    theirs = ours.copy()
    for client in (wire, judge):
        assert "E" not in [answer.letter for answer in client.ask(query(SETUP))]
    for _ in range(400):
        requests = dice.choice(list(USES.values()))(dice.randint(1, 5))
        if SET_LEVEL in requests:  # PostgreSQL refuses it after more kinds of queries than we do
            requests.insert(0, ROLLBACK)
        elif dice.random() < 0.5:
            requests.insert(dice.randint(0, len(requests)), dice.choice(DISTURBANCES))
        if dice.random() < 0.3:
            requests += [ROLLBACK, query("RESET ROLE; SET app.id = 1")]
        for request in requests:
            history.append(request)
            expected = comparable(answers(judge, request), theirs)
            assert comparable(answers(wire, request), ours) == expected, history


def test_the_portal_of_a_repeated_statement_lasts_as_in_postgresql(wire: Wire, judge: Wire) -> None:
    again, fetch = describe("P", "c") + execute("c") + SYNC, query("FETCH ALL c")
    listed = query("SELECT name, is_holdable, is_scrollable FROM pg_cursors WHERE name = 'c'")
    whole = in_portal(SOME, 2, 3)
    scripts = [
        [run("SET app.id = 2"), describe("P") + SYNC, execute() + SYNC],
        [run(READ, 1), execute() + SYNC, COMMIT, execute() + SYNC],
        [whole, again, listed, fetch, query("CLOSE c"), again],
        [whole, whole],
        [whole, query("FETCH PRIOR c")],
        [in_portal(SOME, 5, 3), listed, query("FETCH PRIOR c")],
        [whole, COMMIT, again],
        [SAVE, whole, query("ROLLBACK TO auto"), again],
        [in_portal(ADD, 1, 1), again],
        [in_portal(SOME, 5, 3), fetch],
    ]
    for client in (wire, judge):
        client.ask(query(SETUP))
    for script in scripts:
        for turn in range(4):
            for request in (BEGIN, *script, ROLLBACK):
                ours, theirs = answers(wire, request), answers(judge, request)
                assert ours == theirs, (turn, script, request)


def test_each_of_many_schemas_gives_its_own_rows(wire: Wire) -> None:
    numbers = range(SCOPES_MAX + 2)
    for n in numbers:
        wire.ask(query(f"CREATE SCHEMA s{n}; CREATE TABLE s{n}.t AS SELECT 1 AS id, {n} AS n; SET search_path = s{n}"))
    wire.ask(parse(READ, "read"), SYNC)
    for n in [*numbers[:3]] * 4 + [*numbers] * 3:
        wire.ask(query(f"SET search_path = 's{n}'"))
        for request in (of_name("read", 1), run(READ, 1), query("SELECT n FROM t")):
            assert [answer.values for answer in wire.ask(request) if answer.letter == "D"] == [[b"%d" % n]]


@pytest.mark.parametrize("name", ["", "s1"])
def test_a_repeated_parse_describes_the_table_as_it_is_now(db: phantomdb.Database, wire: Wire, name: str) -> None:
    db.sql("CREATE TABLE wide (id int PRIMARY KEY)")
    for width in (1, 2, 3):
        for _ in range(3):
            assert len(wire.ask(parse("TABLE wide", name), describe("S", name), SYNC)[2].columns) == width
            wire.ask(close("S", name), SYNC)
        db.sql(f"ALTER TABLE wide ADD c{width} int")


@pytest.mark.slow
def test_a_repeated_report_goes_from_arrow_to_the_wire_as_the_first_did(
    wire: Wire, monkeypatch: pytest.MonkeyPatch
) -> None:
    wire.ask(query("CREATE TABLE sale AS SELECT n, n * 0.25 AS x, now() AS at FROM generate_series(1, 20000) n"))
    wire.ask(parse("SELECT * FROM sale ORDER BY n", name="all"), SYNC)
    converted = calls_of(monkeypatch, ArrowRows, "_rows_of")
    unconverted = calls_of(monkeypatch, ArrowRows, "_columns")
    first, *others = [wire.ask(bind(name="all"), execute(), SYNC) for _ in range(4)]
    assert len(first) > 20000 and others == [first] * 3
    assert (len(converted), len(unconverted)) == (0, 4)


def test_a_known_statement_reads_parameters_as_a_new_one_does(connect: Callable[[], psycopg.Connection[Any]]) -> None:
    client = connect()
    client.execute("""
        CREATE TABLE seen (id int PRIMARY KEY, numbers int2[], during tstzrange);
        CREATE INDEX ON seen USING gin (numbers); CREATE INDEX ON seen USING gist (during);
        INSERT INTO seen VALUES (1, '{-1,2,32767}', '[2024-03-01 12:00+00,2024-03-01 13:00+00)')""")

    def finds(condition: str, value: str) -> bool:
        return bool(client.execute(f"SELECT id FROM seen WHERE {condition}", [value], prepare=True).fetchall())

    for numbers in ("{2}", "{2}", "{-1,32767}", "{ 2 }", "{}", "{02}"):
        assert finds("numbers @> %s::int2[]", numbers)
    for numbers in ("{1}", "{2,NULL}", "{2,-32768}"):
        assert not finds("numbers @> %s::int2[]", numbers)
    for numbers in ("{2,}", "{,2}", "{-}", "{32768}", "{2}}", "{2"):
        with pytest.raises(psycopg.DataError):
            finds("numbers @> %s::int2[]", numbers)
    for zone, overlaps in (("UTC", True), ("Asia/Tokyo", False), ("UTC", True)):
        client.execute(f"SET TIME ZONE '{zone}'")
        for _ in range(3):
            assert finds("during && %s::tstzrange", "[2024-03-01 12:10,2024-03-01 12:20)") == overlaps
