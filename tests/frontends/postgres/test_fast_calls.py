"""Known statements are answered without a thread, and all that holds for other statements holds for them."""

from __future__ import annotations

import gc
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from functools import partial
from types import SimpleNamespace
from typing import Any

import psycopg
import pytest

import phantomdb
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.filesystems import FaultyFileSystem, MemoryFileSystem
from phantomdb.query.prepared.statements import Prepared
from phantomdb.server.admission.admission import Admission
from phantomdb.server.node import brief_waits
from tests.support.postgresql.wire import (
    FLUSH,
    SYNC,
    Message,
    Wire,
    bind,
    describe,
    execute,
    letters,
    message,
    parse,
    query,
    served,
)
from tests.support.waiting import PATIENCE_S, until

pytestmark = [pytest.mark.slow, pytest.mark.variants("workers")]

Connect = Callable[..., psycopg.Connection[Any]]
SETUP = "CREATE TABLE t (id integer PRIMARY KEY, n integer CHECK (n < 1000)); INSERT INTO t VALUES (1, 0), (2, 0)"
READ, ADD = "SELECT n FROM t WHERE id = {}", "UPDATE t SET n = n + {} WHERE id = {}"
FLIP = "UPDATE t SET n = {} - n WHERE id = {}"
CANCEL = (80877102).to_bytes(4, "big")
each_way = pytest.mark.parametrize("way", ["simple", "unnamed", "prepared"])


def request(way: str, text: str, *values: int) -> bytes:
    """As pgbench sends it in that mode."""
    if way == "simple":
        return query(text.format(*values))
    given, name = [b"%d" % value for value in values], text if way == "prepared" else ""
    parsed = b"" if name else parse(text.format("$1", "$2"))
    return parsed + bind(*given, name=name) + describe("P") + execute() + SYNC


def ask(client: Wire, way: str, text: str, *values: int) -> list[object]:
    return values_in(client.ask(request(way, text, *values)))


def values_in(answers: Iterable[Message]) -> list[object]:
    """The values of the rows, or the SQLSTATE."""
    return [
        answer.fields["C"] if answer.letter == "E" else int(answer.values[0] or b"")
        for answer in answers
        if answer.letter in "DE"
    ]


@pytest.fixture
def port(db: phantomdb.Database, admission: Admission) -> Iterator[int]:
    db.sql(SETUP)
    with served(db, admission=admission) as number:
        yield number


@pytest.fixture
def client(wire: Wire, way: str) -> Wire:
    """It has run each statement a few times, without an effect."""
    for text in ("BEGIN", READ, ADD, "COMMIT", "ROLLBACK"):
        wire.ask(parse(text.format("$1", "$2"), text), SYNC)
    for _ in range(4):
        for text, values in (("BEGIN", ()), (READ, (1,)), (ADD, (0, 1)), ("COMMIT", ())):
            ask(wire, way, text, *values)
    return wire


@each_way
def test_known_statements_take_no_thread(db: phantomdb.Database, client: Wire, way: str, admission: Admission) -> None:
    def counts() -> dict[str, int]:
        for server in admission.ports:
            server.count()
        return {route: count for (_, route, _, _), count in admission.counters.read()[0].items()}

    def run_all() -> dict[str, int]:
        before = counts()
        assert [
            ask(client, way, *one)
            for one in [
                ("BEGIN",),
                (ADD, 0, 2),
                (READ, 2),
                ("COMMIT",),
                (ADD, 0, 2),
                ("BEGIN",),
                (ADD, 1, 2),
                ("ROLLBACK",),
                ("BEGIN",),
                (READ, 2),
                ("COMMIT",),
            ]
        ][2::7] == [[0], [0]]
        return {route: count - before.get(route, 0) for route, count in counts().items() if count != before.get(route)}

    if not db.stats()["shortcuts"]:
        pytest.skip("fast paths are off")
    until(lambda: run_all() == {"fast": 11})  # a request may come while the last thread still tidies up
    for definition in ("CREATE TABLE spare (a int)", "ALTER TABLE t ADD more int"):
        db.sql(definition)
        until(lambda: run_all() == {"fast": 11})


def threads_taken(admission: Admission, call: Callable[[], object]) -> int:
    def count() -> int:
        return sum(count for (_, route, _, _), count in admission.counters.read()[0].items() if route != "fast")

    before = count()
    call()
    return count() - before


@pytest.mark.heavy
@each_way
@pytest.mark.parametrize(
    ("text", "is_brief"),
    [
        ("SELECT a.n + b.id FROM t a JOIN t b ON b.id > a.id WHERE a.id < {} ORDER BY b.n DESC LIMIT 5", True),
        ("SELECT count(*) FROM t WHERE EXISTS (SELECT FROM t b WHERE b.id = t.id AND b.id < {})", True),
        ("SELECT id FROM t WHERE id::text LIKE '%_' AND id < {}", True),
        ("SELECT id FROM t WHERE id::text ILIKE '" + 40 * "%_" + "' AND id < {}", False),
        ("SELECT id FROM t WHERE id::text NOT LIKE '" + 40 * "%_" + "' AND id < {}", False),
        ("SELECT length(lpad(to_char(n, '9'), 3)) FROM t WHERE id::text ~ '^(1|2)+$' AND id < {}", True),
        ("SELECT e::int FROM t, jsonb_array_elements(to_jsonb(ARRAY[n] || id)) e WHERE e @> e AND id < {}", True),
        pytest.param(
            "SELECT count(*) FROM generate_series(1, 100 * {})",
            True,
            marks=pytest.mark.own_store("without a table it runs in its session, which is inline only at the owner"),
        ),
        ("SELECT count(*) FROM generate_series(1, 1000 * {})", False),
        ("SELECT length(normalize(n::text, NFC)) FROM t WHERE id < {}", False),
        ("SELECT sum(id) OVER (ROWS 1 PRECEDING) FROM t WHERE id < {}", False),
        ("SELECT length(repeat('x', n)) FROM t WHERE id < {}", False),
        ("SELECT count(*) FROM t a, t b, t c, t d, t e, t f, t g, t h WHERE a.id < {}", True),
        ("SELECT count(*) FROM t a, t b, t c, t d, t e, t f, t g, t h, t i, t j WHERE a.id < {}", False),
        pytest.param(
            f"SELECT coalesce({600 * 'h.n, '}0) FROM t a, t b, t c, t d, t e, t f, t g, t h WHERE a.id < {{}}",
            False,
            id="a long plan reads fewer rows",
        ),
    ],
)
def test_a_query_takes_a_thread_if_it_could_take_long(
    db: phantomdb.Database, wire: Wire, way: str, admission: Admission, text: str, is_brief: bool
) -> None:
    if not db.stats()["shortcuts"]:
        pytest.skip("fast paths are off")
    wire.ask(parse(text.format("$1"), text), SYNC)
    for limit in (1, 2, 3, 2, 3):
        assert ask(wire, way, text, limit) == [value for (value,) in db.sql(text.format(limit))]
    if is_brief:
        until(lambda: threads_taken(admission, lambda: ask(wire, way, text, 3)) == 0)
    else:
        assert all(threads_taken(admission, lambda: ask(wire, way, text, 3)) for _ in range(5))


@pytest.mark.usefixtures("shortcuts")
@each_way
@pytest.mark.parametrize("text", ["SELECT n FROM t WHERE id = {}", "SELECT n FROM t WHERE id <= {} ORDER BY n"])
@pytest.mark.parametrize(
    ("value", "is_brief"), [("current_setting('app.id')", True), ("repeat(current_setting('app.id'), 1)", False)]
)
def test_a_query_under_a_policy_takes_a_thread_if_the_policy_could_take_long(
    wire: Wire, way: str, admission: Admission, text: str, value: str, is_brief: bool
) -> None:
    wire.ask(
        query(f"""UPDATE t SET n = 10 * id; CREATE ROLE tenant; GRANT SELECT ON t TO tenant;
            ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON t USING (n = {value}::int);
            SET ROLE tenant; SET app.id = '20'""")
    )
    wire.ask(parse(text.format("$1"), text), SYNC)
    assert [ask(wire, way, text, 2) for _ in range(4)] == [[20]] * 4
    if is_brief:
        until(lambda: threads_taken(admission, lambda: ask(wire, way, text, 2)) == 0)
    else:
        assert all(threads_taken(admission, lambda: ask(wire, way, text, 2)) for _ in range(5))
    wire.ask(query("SET app.id = '30'"))
    assert not any(ask(wire, way, text, 2))


def nested(build: str, depth: int) -> str:
    text = "SELECT to_json(n) AS j FROM t WHERE id < 3"
    for _ in range(depth):
        text = f"SELECT {build} AS j FROM ({text} OFFSET 0) inside"
    return text


@pytest.mark.parametrize(
    ("text", "is_brief"),
    [
        (nested("json_agg(json_build_object('a', j, 'b', j))", 2), True),
        (nested("json_agg(j)", 3), False),
        (nested("json_build_array(j, j, j, j)", 9), False),
        (nested("json_build_array(json_build_array(j) ->> 0)", 12), False),
        (nested("j::text || j::text", 3), True),
        (nested("j::text || j::text", 12), False),
        (nested("(SELECT concat(j, j) UNION ALL SELECT '' LIMIT 1)", 12), False),
        (nested("(WITH w (v) AS MATERIALIZED (VALUES (concat(j, j))) SELECT v FROM w)", 12), False),
        (nested("(SELECT v FROM unnest(ARRAY[concat(j, j)]) v)", 12), False),
        (nested("json_agg(j) OVER ()", 1), False),
    ],
    ids=["page", "aggregates", "repeated", "escaped", "joined", "doubled", "union", "with", "unnest", "window"],
)
@pytest.mark.usefixtures("shortcuts")
def test_a_value_takes_a_thread_if_it_could_grow_long(
    wire: Wire, admission: Admission, text: str, is_brief: bool
) -> None:
    first = wire.ask(query(text))
    assert letters(first).startswith("TD") and wire.ask(query(text)) == first
    assert (threads_taken(admission, lambda: wire.ask(query(text))) == 0) == is_brief


@pytest.mark.parametrize(
    ("value", "lengthen"),
    [
        ("initcap(v)", "SELECT set_config('app.v', repeat('1', 200000), false)"),
        ("concat(id, '', v)", "SELECT set_config('app.v', repeat('1', 200000), false)"),
        ("lpad('x', d::int)", "UPDATE t SET d = 200000"),
        ("replace(v, '1', v)", "SELECT set_config('app.v', repeat('1', 1000), false)"),
        ("format('%*s', d::int, v)", "UPDATE t SET d = 200000"),
        ("to_char(d, v)", "SELECT set_config('app.v', repeat('9', 1000), false)"),
        ("to_date(v, replace(v, '1', 'Y'))", "SELECT set_config('app.v', '1' || repeat(' ', 1000), false)"),
        ("d % 97", "UPDATE t SET d = 1e2000"),
        ("string_agg(v, ',')", "SELECT set_config('app.v', repeat('1', 60000), false)"),
        ("array_agg(v)", "SELECT set_config('app.v', repeat('1', 60000), false)"),
        ("sum(d) OVER ()", "UPDATE t SET d = 1e2000"),
    ],
)
@pytest.mark.usefixtures("shortcuts")
def test_a_query_moves_to_a_thread_once_its_values_are_long(
    wire: Wire, admission: Admission, value: str, lengthen: str
) -> None:
    wire.ask(query("ALTER TABLE t ADD d numeric DEFAULT 1; SET app.v = '1'"))
    text = f"SELECT count(x) > 0 FROM (SELECT {value} AS x FROM (SELECT *, current_setting('app.v') v FROM t) a) b"
    first = wire.ask(query(text))
    until(lambda: threads_taken(admission, lambda: wire.ask(query(text))) == 0)
    wire.ask(query(lengthen))
    assert all(threads_taken(admission, lambda: wire.ask(query(text))) for _ in range(5))
    assert letters(first) == "TDCZ" and wire.ask(query(text)) == first


@pytest.mark.usefixtures("shortcuts")
@pytest.mark.own_store("a trigger runs inline only where the locks are")
def test_a_trigger_that_meets_a_long_value_changes_its_row_once_in_a_thread(wire: Wire, admission: Admission) -> None:
    wire.ask(
        query("""SET app.v = ''; CREATE FUNCTION add() RETURNS trigger LANGUAGE plpgsql
            AS $$ BEGIN NEW.n = OLD.n + least(length(current_setting('app.v')), 1); RETURN NEW; END $$;
            CREATE TRIGGER add BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION add()""")
    )
    change = query("UPDATE t SET n = 0 WHERE id = 1")
    until(lambda: threads_taken(admission, lambda: wire.ask(change)) == 0)
    wire.ask(query("SELECT set_config('app.v', repeat('1', 200000), false)"))
    assert all(threads_taken(admission, lambda: wire.ask(change)) for _ in range(5))
    assert ask(wire, "simple", "SELECT n FROM t WHERE id = 1") == [5]


def test_statements_that_take_no_time_are_admitted_with_the_one_before(wire: Wire, admission: Admission) -> None:
    script = query("SELECT pg_advisory_unlock_all(); CLOSE ALL; UNLISTEN *; RESET ALL; SELECT 1; SET app.id = 1")
    assert threads_taken(admission, lambda: wire.ask(script)) == 2
    failing = wire.ask(query("INSERT INTO t VALUES (3, 0); SET nothing = 1; SET app.id = 2"))
    assert letters(failing) == "CEZ"
    assert ask(wire, "simple", "SELECT count(*) FROM t UNION ALL SELECT current_setting('app.id')::int") == [2, 1]


def test_the_plan_for_a_rare_value_needs_no_thread(db: phantomdb.Database, wire: Wire, admission: Admission) -> None:
    if not db.stats()["shortcuts"]:
        pytest.skip("fast paths are off")
    db.sql("INSERT INTO t SELECT g, g / 3000 FROM generate_series(3, 3000) g; CREATE INDEX ON t (id) WHERE n = 1")
    text = "SELECT min(id) FROM t WHERE n = {}"
    until(lambda: threads_taken(admission, lambda: ask(wire, "unnamed", text, 1)) == 0)
    assert [ask(wire, "unnamed", text, n) for n in (1, 0, 1, 0)] == [[3000], [1]] * 2


@pytest.mark.parametrize(("text", "tag"), [("START TRANSACTION", b"START TRANSACTION\0"), ("begin work;", b"BEGIN\0")])
def test_a_repeated_beginning_keeps_its_tag(wire: Wire, text: str, tag: bytes) -> None:
    for _ in range(4):
        assert [answer.body for answer in wire.ask(query(text))] == [tag, b"T"]
        assert [answer.body for answer in wire.ask(query("END TRANSACTION"))] == [b"COMMIT\0", b"I"]


def test_a_repeated_beginning_keeps_its_modes(wire: Wire) -> None:
    for _ in range(4):
        wire.ask(query("BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY"))
        assert wire.ask(query("SHOW transaction_isolation"))[1].values == [b"serializable"]
        assert [ask(wire, "simple", *one) for one in [(ADD, 1, 1), ("ROLLBACK",)]] == [["25006"], []]


def test_a_repeated_empty_query_tells_the_state_of_the_transaction(wire: Wire) -> None:
    for text, state in (("", b"I"), ("BEGIN", b"T"), ("SELECT 1 / 0", b"E"), ("ROLLBACK", b"I")):
        wire.ask(query(text))
        for _ in range(3):
            assert [(answer.letter, answer.body) for answer in wire.ask(query(";"))] == [("I", b""), ("Z", state)]


@each_way
@pytest.mark.parametrize("statement", [READ, READ + " FOR UPDATE", "SELECT length(current_query()) + {}"])
def test_a_statement_is_listed_with_its_comments(db: phantomdb.Database, wire: Wire, way: str, statement: str) -> None:
    texts = [f"/* {who} */ {statement} /* why */;" for who in ("one", "another")]
    wire.ask(*(parse(text.format("$1"), text) for text in texts), SYNC)
    ids = set()
    for text in texts * 4:
        sent = text.format(1 if way == "simple" else "$1")
        assert ask(wire, way, text, 1) == [len(sent) + 1 if "length" in text else 0]
        [(listed, query_id)] = db.sql("SELECT query, query_id FROM pg_stat_activity WHERE protocol = 'postgres'")
        assert listed == sent
        ids.add(query_id)
    assert len(ids) == 1


def test_a_text_of_several_statements_is_listed_whole(db: phantomdb.Database, wire: Wire) -> None:
    wire.ask(query(text := "/* who */ SET my.user = 1; SELECT count(*) FROM t"))
    assert db.sql("SELECT query FROM pg_stat_activity WHERE protocol = 'postgres'").scalar() == text


@each_way
def test_a_repeated_statement_that_waits_is_listed_and_follows_its_table(
    db: phantomdb.Database, wire: Wire, way: str
) -> None:
    text = READ + " FOR UPDATE"
    wire.ask(parse(text.format("$1"), text), SYNC)
    assert [ask(wire, way, text, key) for key in (1, 2, 3, 1)] == [[0], [0], [], [0]]
    listed = "SELECT query FROM pg_stat_activity WHERE wait_event_type = 'Lock'"
    with ThreadPoolExecutor() as pool, db.transaction(isolation="read committed") as other:
        other.sql("UPDATE t SET n = 7 WHERE id = 2")
        waiting = pool.submit(ask, wire, way, text, 2)
        until(lambda: db.sql(listed).fetchall() == [(text.format(2 if way == "simple" else "$1"),)])
        other.commit()
        assert waiting.result(PATIENCE_S) == [7]
    db.sql("ALTER TABLE t RENAME TO old; CREATE TABLE t AS SELECT id, 9 AS n FROM old")
    assert ask(wire, way, text, 2) == [9]


@each_way
def test_a_repeated_query_sends_all_of_a_long_answer(wire: Wire, way: str) -> None:
    text = "SELECT g FROM generate_series(1, 30000) g WHERE g <= {} AND pg_try_advisory_xact_lock(1) ORDER BY g"
    wire.ask(parse(text.format("$1"), text), SYNC)
    for count in (1, 2, 3, 500, 1000, 20_001):
        assert ask(wire, way, text, count) == list(range(1, count + 1))


@each_way
def test_begin_succeeds_when_it_must_read_the_disk(db: phantomdb.Database, client: Wire, way: str) -> None:
    """The loop may not, and leaves that BEGIN to a thread."""
    for number in range(1, 6):
        db.sql(f"CREATE TABLE other_{number} (id integer)")
        db.compact()
        assert [ask(client, way, *one) for one in [("BEGIN",), (ADD, 1, 2), (READ, 2), ("COMMIT",)] * 3][-4:] == [
            [],
            [],
            [3 * number],
            [],
        ]
        db.compact()
        assert [ask(client, way, one) for one in ("BEGIN", "COMMIT")] == [[], []]


@each_way
def test_known_statements_report_errors_and_wait_for_locks(db: phantomdb.Database, client: Wire, way: str) -> None:
    assert ask(client, way, ADD, 5000, 1) == ["23514"]
    assert [ask(client, way, *one) for one in [("BEGIN",), (ADD, 1, 1), (ADD, 5000, 1), (READ, 1), ("COMMIT",)]] == [
        [],
        [],
        ["23514"],
        ["25P02"],
        [],
    ]
    with ThreadPoolExecutor() as pool:
        with db.transaction(isolation="read committed") as other:
            other.sql("UPDATE t SET n = 10 WHERE id = 1")
            ask(client, way, "BEGIN")
            assert ask(client, way, READ, 1) == [0]
            waiting = pool.submit(ask, client, way, ADD, 1, 1)
        assert waiting.result(PATIENCE_S) == []
    assert ask(client, way, READ, 1) == [11]


@each_way
def test_known_statements_obey_rights_and_policies(db: phantomdb.Database, client: Wire, way: str) -> None:
    db.sql("""CREATE ROLE member; GRANT SELECT ON t TO member; ALTER TABLE t ENABLE ROW LEVEL SECURITY;
              CREATE POLICY own ON t USING (id = current_setting('app.id')::int)""")
    for _ in range(3):
        assert ask(client, way, READ, 2) == [0]
    client.ask(query("SET ROLE member; SET app.id = 1"))
    for _ in range(3):
        assert [ask(client, way, *one) for one in [(READ, 1), (READ, 2), (ADD, 1, 1)]] == [[0], [], ["42501"]]
    client.ask(query("SET app.id = 2"))
    assert [ask(client, way, READ, key) for key in (1, 2)] == [[], [0]]
    assert client.ask(query("COPY t FROM STDIN"))[0].fields["C"] in ("42501", "0A000")
    assert [answer.body for answer in client.ask(query("COPY t TO STDOUT")) if answer.letter == "d"] == [b"2\t0\n"]
    db.sql("REVOKE SELECT ON t FROM member")
    assert ask(client, way, READ, 2) == ["42501"]


def test_texts_with_parameters_that_differ_in_constants_share_a_plan(db: phantomdb.Database, connect: Connect) -> None:
    client, plans = connect(prepare_threshold=None), db.session().frontend("sql")._plans.bound
    client.execute("CREATE TABLE seen AS SELECT g AS id, date '2024-01-01' + g AS day FROM generate_series(1, 30) g")
    text = "SELECT id FROM seen WHERE id > %s AND id IN ({0}, 30) AND day < '2024-01-{1}' AND id < {0}.5"

    def found(number: int, day: object = 31) -> list[tuple[int]]:
        return client.execute(text.format(number, day), [1]).fetchall()

    assert [found(number, 20 + number) for number in (1, 2, 3)] == [[], [(2,)], [(3,)]]
    before = len(plans)
    assert [found(number, number + 2) for number in range(4, 29)] == [[(number,)] for number in range(4, 29)]
    assert len(plans) == before or not db.stats()["shortcuts"]
    assert [found(7, 8) + found(7) for _ in range(3)] == [[(7,)]] * 3
    with pytest.raises(psycopg.DataError) as caught:
        found(7, "x")
    with pytest.raises(PhantomError) as direct:
        db.sql(text.format(7, "x") % 11)
    assert caught.value.diag.statement_position == str(direct.value.position)


@pytest.mark.usefixtures("shortcuts")
@pytest.mark.parametrize("way", ["simple", "prepared"])
def test_the_first_request_after_a_change_of_keys_is_admitted_anew(
    client: Wire, way: str, admission: Admission
) -> None:
    read = partial(ask, client, way, READ, 1)
    assert threads_taken(admission, read) == 0
    admission.keys.generation += 1
    assert [threads_taken(admission, read) > 0 for _ in range(2)] == [True, False]


@pytest.mark.usefixtures("shortcuts")
def test_texts_with_parameters_that_differ_in_constants_take_no_thread(wire: Wire, admission: Admission) -> None:
    def found(low: object, high: bytes, column: str = "id") -> list[object]:
        text = f"SELECT {column} FROM t WHERE id >= {low} AND id <= $1 AND n = 0 ORDER BY id"
        return values_in(wire.ask(parse(text), bind(high), execute(), SYNC))

    wire.ask(query("INSERT INTO t SELECT i, 0 FROM generate_series(3, 9) i"))
    for low in range(1, 5):
        assert found(low, b"5") == list(range(low, 6))
    assert threads_taken(admission, lambda: found(5, b"7")) == 0
    assert found(6, b"7") == [6, 7]
    assert values_in(wire.ask(bind(b"8"), execute(), SYNC)) == [6, 7, 8]  # it is the unnamed statement now
    assert found(7, b"x") == ["22P02"]
    assert found(7, b"8", "id + 1") == [8, 9] and found(7, b"8", "id + 2") == [9, 10]
    assert found(6.5, b"8") == [7, 8]
    wire.ask(query("ALTER TABLE t DROP n"))
    assert found(8, b"9") == ["42703"]


POOL_RESET = "SELECT pg_advisory_unlock_all();\nCLOSE ALL;\nUNLISTEN *;\nRESET ALL;"


@pytest.mark.usefixtures("shortcuts")
def test_the_reset_of_a_pool_takes_no_thread_if_nothing_is_to_reset(wire: Wire, admission: Admission) -> None:
    wire.ask(query("SET application_name = 'first'"))
    first = [answer for answer in wire.ask(query(POOL_RESET)) if answer.letter != "S"]
    assert wire.ask(query(POOL_RESET)) == first
    assert threads_taken(admission, lambda: wire.ask(query(POOL_RESET))) == 0
    wire.ask(query("CREATE EXTENSION pg_stat_statements"))
    assert values_in(wire.ask(query("SELECT calls FROM pg_stat_statements WHERE query = 'CLOSE ALL'"))) == [3]


@pytest.mark.parametrize(
    ("change", "left"),
    [
        ("SELECT pg_advisory_lock(1)", "SELECT 1 FROM pg_locks WHERE locktype = 'advisory'"),
        ("DECLARE kept CURSOR WITH HOLD FOR SELECT 1", "SELECT 1 FROM pg_cursors"),
        ("LISTEN news", "SELECT 1 FROM pg_listening_channels()"),
        ("SET app.tenant = 7", "SELECT 1 WHERE current_setting('app.tenant', true) = '7'"),
    ],
)
def test_the_reset_of_a_pool_resets_when_it_is_known(wire: Wire, change: str, left: str) -> None:
    for text in (POOL_RESET, POOL_RESET, change):
        wire.ask(query(text))
    assert values_in(wire.ask(query(left))) == [1]
    wire.ask(query(POOL_RESET))
    assert values_in(wire.ask(query(left))) == []


def batch(way: str, *steps: tuple[Any, ...]) -> bytes:
    return b"".join([request(way, *step).removesuffix(SYNC) for step in steps]) + SYNC


@pytest.mark.parametrize("way", ["unnamed", "prepared"])
def test_a_batch_of_known_statements_is_one_transaction(
    db: phantomdb.Database, client: Wire, way: str, admission: Admission
) -> None:
    def answered(*steps: tuple[Any, ...]) -> str:
        return letters(client.ask(batch(way, *steps))).replace("1", "")

    assert answered((ADD, 1, 1), (READ, 1), (ADD, 1, 2)) == "2nC2TDC2nCZ"
    assert answered((ADD, 1, 1), (ADD, 5000, 2), (ADD, 1, 1), (READ, 1)) == "2nC2nEZ"
    assert answered((ADD, 1, 1), ("COMMIT",), (ADD, 1, 1), (ADD, 5000, 2)).endswith("C2nC2nEZ")
    assert db.sql("SELECT n FROM t ORDER BY id").fetchall() == [(2,), (1,)]
    taken = threads_taken(admission, lambda: answered(*[(ADD, 1, 1)] * 250))
    assert db.sql(READ.format(1)).scalar() == 252 and (taken < 20 or not db.stats()["shortcuts"])


@pytest.mark.parametrize("way", ["unnamed", "prepared"])
def test_a_batch_follows_a_change_of_the_role_or_the_table(db: phantomdb.Database, client: Wire, way: str) -> None:
    db.sql("CREATE ROLE member")
    for text in ("SET LOCAL ROLE member", "ALTER TABLE t ADD CHECK (n < 2)"):
        step = parse(text, "other") + bind(name="other") + execute() + message(b"C", b"Sother\0")
        answers = client.ask(batch(way, (ADD, 1, 1)).removesuffix(SYNC), step, batch(way, (ADD, 1, 1), (ADD, 0, 2)))
        assert [answer.fields["C"] for answer in answers if answer.letter == "E"] in (["42501"], ["23514"])
    assert db.sql(READ.format(1)).scalar() == 0


@each_way
@pytest.mark.parametrize("ending", ["", "COMMIT", "ROLLBACK"])
@pytest.mark.parametrize(
    ("lasting", "passing"),
    [
        ("SET ROLE member", "SET LOCAL ROLE NONE"),
        ("SET ROLE member", "SELECT set_config('role', 'none', true)"),
        ("SET search_path = other", "SET LOCAL search_path = public"),
    ],
)
def test_a_setting_that_ends_within_a_batch_leaves_no_known_statement(
    db: phantomdb.Database, wire: Wire, way: str, ending: str, lasting: str, passing: str
) -> None:
    def step(text: str) -> bytes:
        return parse(text) + bind() + execute()

    db.sql("""CREATE ROLE member; GRANT SELECT ON t TO member; ALTER TABLE t ENABLE ROW LEVEL SECURITY;
              CREATE SCHEMA other; CREATE TABLE other.t (LIKE t INCLUDING ALL)""")
    wire.ask(parse(READ.format("$1"), READ), SYNC)
    wire.ask(query(lasting))
    for _ in range(4):
        first, read = step("BEGIN") * bool(ending) + step(passing), request(way, READ, 1)
        answers = wire.ask(first, read.removesuffix(SYNC) + step(ending) + SYNC if ending else read)
        if ending and way == "simple":  # a Query has an end of its own
            wire.ask()
        assert [answer.values for answer in answers if answer.letter == "D"][-1] == [b"0"]
        assert ask(wire, way, READ, 1) == []


def test_a_portal_that_outlives_its_role_leaves_no_known_statement(db: phantomdb.Database, wire: Wire) -> None:
    db.sql("CREATE ROLE member; GRANT ALL ON t TO member; ALTER TABLE t ENABLE ROW LEVEL SECURITY")
    wire.ask(parse(ADD.format("$1", "$2"), ADD), SYNC)
    for _ in range(3):
        wire.ask(query("RESET ROLE; BEGIN"))
        wire.ask(bind(b"1", b"1", name=ADD, portal="early"), SYNC)
        wire.ask(query("SET ROLE member"))
        wire.ask(execute("early"), SYNC)
        wire.ask(query("COMMIT"))
        ask(wire, "prepared", ADD, 1, 1)
    assert db.sql(READ.format(1)).scalar() == 0


@each_way
def test_known_savepoints_work_as_new_ones(db: phantomdb.Database, client: Wire, way: str) -> None:
    for text in ("SAVEPOINT s", "RELEASE s", "ROLLBACK TO s"):
        client.ask(parse(text, text), SYNC)
    steps = [("BEGIN",), ("SAVEPOINT s",), (ADD, 1, 1), ("SAVEPOINT s",), (ADD, 1, 1), ("RELEASE s",)]
    steps += [("ROLLBACK TO s",), (ADD, 1, 2), ("RELEASE s",), ("COMMIT",)]
    assert not any(ask(client, way, *step) for step in steps * 4)
    assert db.sql("SELECT n FROM t ORDER BY id").fetchall() == [(0,), (4,)]
    wrong = ["SAVEPOINT s", "BEGIN", "RELEASE s", "SAVEPOINT s"]
    assert [ask(client, way, text) for text in wrong] == [["25P01"], [], ["3B001"], ["25P02"]]


def test_a_new_connection_learns_the_present_types_of_parameters(db: phantomdb.Database, port: int) -> None:
    def described() -> bytes:
        with closing(Wire(port)) as client:
            client.start()
            return client.ask(parse("SELECT id FROM t WHERE n = $1"), describe("S"), SYNC)[1].body

    assert described() == described() == b"\0\1" + (23).to_bytes(4, "big")
    db.sql("ALTER TABLE t ALTER n TYPE bigint")
    assert described() == b"\0\1" + (20).to_bytes(4, "big")


@pytest.mark.parametrize("count", [1, 100])
@pytest.mark.parametrize("is_under_way", [False, True])
@pytest.mark.parametrize("runs", [0, 3])
def test_an_unnamed_change_follows_the_types_of_its_columns(
    db: phantomdb.Database, begun: Callable[[], Wire], wire: Wire, count: int, is_under_way: bool, runs: int
) -> None:
    db.sql("CREATE TABLE seen (at date)")
    rows = ", ".join(f"(${number})" for number in range(1, count + 1))
    insert = parse(f"INSERT INTO seen VALUES {rows}") + bind(*[b"2024-03-01 12:34"] * count) + execute() + SYNC
    for _ in range(runs):
        wire.ask(insert)
    assert letters(behind_definition(db, begun(), wire, insert, is_under_way=is_under_way)) == "12CZ"
    assert db.sql("SELECT count(*) FROM seen WHERE at::time = '12:34'").scalar() == count


@pytest.mark.parametrize("runs", [0, 3])
@pytest.mark.parametrize("before", ["SELECT", "BEGIN"])
def test_an_unnamed_query_has_the_columns_of_the_definition_that_it_waits_for(
    db: phantomdb.Database, begun: Callable[[], Wire], wire: Wire, runs: int, before: str
) -> None:
    db.sql("CREATE TABLE seen (at date); INSERT INTO seen VALUES ('2024-03-01')")
    select = parse("SELECT at FROM seen WHERE at > $1") + bind(b"2024-01-01") + execute() + SYNC
    for request_ in [select] * runs + [query(before)]:
        wire.ask(request_)
    assert behind_definition(db, begun(), wire, select)[2].values == [b"2024-03-01 00:00:00"]


def behind_definition(
    db: phantomdb.Database, defining: Wire, client: Wire, sent: bytes, *, is_under_way: bool = True
) -> list[Message]:
    defining.ask(query("ALTER TABLE seen ALTER at TYPE timestamp" + "; COMMIT" * (not is_under_way)))
    with ThreadPoolExecutor() as pool:
        answers = pool.submit(client.ask, sent)
        if is_under_way:
            until(lambda: db.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'").scalar())
            defining.ask(query("COMMIT"))
        return answers.result(PATIENCE_S)


def test_a_prepared_statement_takes_a_new_label_of_an_enum(db: phantomdb.Database, connect: Connect) -> None:
    db.sql("CREATE TYPE mood AS ENUM ('sad', 'ok')")
    client, text = connect(prepare_threshold=0), "SELECT %s::mood < 'ok', %s::mood[]::text"
    for _ in range(3):
        assert client.execute(text, ["sad", "{ok}"]).fetchall() == [(True, "{ok}")]
    db.sql("ALTER TYPE mood ADD VALUE 'meh' BEFORE 'ok'")
    for _ in range(3):
        assert client.execute(text, ["meh", "{meh}"]).fetchall() == [(True, "{meh}")]


def test_a_cached_query_sees_new_fields_and_types_of_a_collection(db: phantomdb.Database, connect: Connect) -> None:
    client = connect(prepare_threshold=None)
    db.collection("people").insert_one({"_id": 1, "age": 30})
    for _ in range(3):
        assert client.execute("SELECT age FROM people WHERE _id = %s", [1]).fetchall() == [(30,)]
    db.collection("people").insert_one({"_id": 2, "age": 30.5, "name": "Ada"})
    assert client.execute("SELECT age FROM people WHERE _id = %s", [2]).fetchall() == [(30.5,)]
    assert client.execute("SELECT name FROM people WHERE _id = %s", [2]).fetchall() == [("Ada",)]


# -------------------------------------------------------------------- waiting for rows


@pytest.fixture
def begun(port: int) -> Iterator[Callable[[], Wire]]:
    with ExitStack() as stack:
        yield lambda: in_transaction(stack.enter_context(closing(Wire(port))))


def in_transaction(client: Wire) -> Wire:
    """Logs in. The server knows its statements, and it has begun a transaction."""
    client.start()
    for key in range(3, 8):  # of no row
        for one in [("BEGIN",), (READ, key), (ADD, key, key), (FLIP, key, key), ("COMMIT",)]:
            ask(client, "simple", *one)
    ask(client, "simple", "BEGIN")
    return client


@pytest.fixture
def blocked(db: phantomdb.Database, admission: Admission, monkeypatch: pytest.MonkeyPatch) -> Callable[..., None]:
    """Sends a statement or messages, and returns when they wait without a thread, for as long as a test may take."""
    if not db.stats()["shortcuts"]:
        pytest.skip("fast paths are off")
    monkeypatch.setattr(brief_waits, "HOLDER_S", 10 * PATIENCE_S)
    monkeypatch.setattr(brief_waits, "WHOLE_S", 10 * PATIENCE_S)

    def send(client: Wire, text: str | bytes, *values: int) -> None:
        (server,) = admission.ports

        def count() -> int:
            return sum(len(queue.waiters) for queue in list(server.brief_waits.queues.values()))

        until(
            lambda: not any(peer.is_answering for peer in list(server._peers.values()) if not peer._dispatcher.waiting)
        )
        before = count()
        client.socket.sendall(text if isinstance(text, bytes) else request("simple", text, *values))
        until(lambda: count() == before + 1)

    return send


@pytest.mark.parametrize("ending, expected", [("COMMIT", 281), ("ROLLBACK", 280), ("ROLLBACK TO s", 280)])
@pytest.mark.one_worker("a server's loop hears of ended transactions only through its own store")
def test_waiting_changes_run_in_the_order_of_their_arrival(
    db: phantomdb.Database, begun: Callable[[], Wire], blocked: Callable[..., None], ending: str, expected: int
) -> None:
    first, second, third = begun(), begun(), begun()
    first.ask(query("SAVEPOINT s"))
    ask(first, "simple", FLIP, 1, 1)
    blocked(second, FLIP, 20, 1)
    blocked(third, FLIP, 300, 1)
    third.socket.sendall(query("COMMIT"))  # it comes after the statement that waits
    first.ask(query(ending))
    assert second.ask()[0].body == b"UPDATE 1\0"
    second.ask(query("COMMIT"))
    assert [third.ask()[0].body for _ in range(2)] == [b"UPDATE 1\0", b"COMMIT\0"]
    assert db.sql(READ.format(1)).scalar() == expected


@pytest.mark.one_worker("a server's loop hears of ended transactions only through its own store")
def test_a_waiting_update_checks_the_new_row(begun: Callable[[], Wire], blocked: Callable[..., None]) -> None:
    first, second, third = begun(), begun(), begun()
    ask(first, "simple", ADD, 600, 1)
    blocked(second, ADD, 600, 1)
    blocked(third, ADD, 1, 1)
    first.ask(query("COMMIT"))
    assert third.ask()[0].body == b"UPDATE 1\0"
    third.ask(query("COMMIT"))
    assert second.ask()[0].fields["C"] == "23514"


@pytest.mark.one_worker("a server's loop hears of ended transactions only through its own store")
def test_a_client_that_leaves_while_it_waits_frees_its_rows(
    db: phantomdb.Database, begun: Callable[[], Wire], blocked: Callable[..., None]
) -> None:
    first, second = begun(), begun()
    ask(first, "simple", ADD, 1, 1)
    ask(second, "simple", ADD, 1, 2)
    blocked(second, ADD, 1, 1)
    second.close()
    assert [ask(first, "simple", *one) for one in [(ADD, 5, 2), ("COMMIT",)]] == [[], []]
    assert db.sql("SELECT n FROM t ORDER BY id").fetchall() == [(1,), (5,)]


@pytest.mark.one_worker("a server's loop hears of ended transactions only through its own store")
def test_a_waiting_change_can_be_cancelled(port: int, begun: Callable[[], Wire], blocked: Callable[..., None]) -> None:
    first, second = begun(), begun()
    ask(first, "simple", ADD, 1, 1)
    blocked(second, ADD, 1, 1)
    with closing(Wire(port)) as other:
        assert other.ask(message(b"", CANCEL + second.key)) == []
    assert second.ask()[0].fields["C"] == "57014"
    assert [ask(second, "simple", *one) for one in [("ROLLBACK",), (ADD, 1, 2), (READ, 2)]] == [[], [], [1]]


@pytest.mark.one_worker("a server's loop hears of ended transactions only through its own store")
@pytest.mark.parametrize("way", ["prepared"])
@pytest.mark.parametrize("is_cancelled", [False, True])
def test_a_batch_goes_on_at_the_statement_that_has_waited(
    port: int, begun: Callable[[], Wire], client: Wire, way: str, blocked: Callable[..., None], is_cancelled: bool
) -> None:
    first = begun()
    ask(first, "simple", ADD, 10, 1)
    blocked(client, batch(way, (ADD, 1, 2), (READ, 2), (ADD, 1, 1), (READ, 1)))
    if is_cancelled:
        with closing(Wire(port)) as other:
            other.ask(message(b"", CANCEL + client.key))
    else:
        first.ask(query("COMMIT"))
    assert values_in(client.ask()) == [1, "57014" if is_cancelled else 11]
    assert ask(first, "simple", READ, 2) == [0 if is_cancelled else 1]


@pytest.mark.usefixtures("shortcuts")
@pytest.mark.parametrize("way", ["prepared"])
def test_a_long_batch_is_left_to_a_thread(client: Wire, way: str, admission: Admission) -> None:
    until(lambda: not threads_taken(admission, lambda: client.ask(batch(way, *[(READ, 1)] * 16))))
    assert threads_taken(admission, lambda: client.ask(batch(way, *[(READ, 1)] * 17)))


def test_a_batch_can_be_cancelled_between_its_statements(db: phantomdb.Database, port: int, wire: Wire) -> None:
    step = request("unnamed", ADD, 1, 1).removesuffix(SYNC)
    assert letters(wire.ask(step, FLUSH, step[:3], until="CE")) == "12nC"
    with closing(Wire(port)) as other:
        assert other.ask(message(b"", CANCEL + wire.key)) == []
    assert [answer.fields["C"] for answer in wire.ask(step[3:], SYNC) if answer.letter == "E"] == ["57014"]
    assert ask(wire, "simple", READ, 1) == [0]


def test_a_long_wait_is_listed_and_a_deadlock_is_found(db: phantomdb.Database, begun: Callable[[], Wire]) -> None:
    first, second = begun(), begun()
    ask(first, "simple", f"SET lock_timeout = '{PATIENCE_S}s'")
    ask(first, "simple", ADD, 1, 1)
    ask(second, "simple", ADD, 1, 2)
    first.socket.sendall(request("simple", ADD, 1, 2))
    until(lambda: db.sql("SELECT count(*) FROM pg_locks WHERE NOT granted").scalar() == 1)
    second.socket.sendall(request("simple", ADD, 1, 1))
    assert {client.ask()[0].fields.get("C") for client in (first, second)} == {None, "40P01"}


# -------------------------------------------------------------------- commits


@pytest.mark.parametrize("level", ["read committed", "repeatable read", "serializable"])
def test_no_update_is_lost(db: phantomdb.Database, begun: Callable[[], Wire], level: str) -> None:
    def add(client: Wire) -> int:
        client.ask(query(f"COMMIT; SET default_transaction_isolation = '{level}'; SET lock_timeout = '{PATIENCE_S}s'"))
        failures = 0
        for _ in range(20):
            assert ask(client, "simple", ADD, 1, 2) == []
            outcome = [ask(client, "simple", *one) for one in [("BEGIN",), (ADD, 1, 1), (ADD, 1, 2), ("COMMIT",)]]
            assert next(filter(None, outcome), ["40001"]) == ["40001"]
            failures += any(outcome)
        return failures

    with ThreadPoolExecutor(4) as pool:
        failures = sum(pool.map(add, [begun() for _ in range(4)]))
    assert db.sql("SELECT n FROM t ORDER BY id").fetchall() == [(80 - failures,), (160 - failures,)]
    assert failures == 0 or level != "read committed"


@pytest.mark.parametrize("last", [("COMMIT",), (ADD, 1, 2)])
@pytest.mark.own_store("needs a crash image of a disk in memory")
def test_a_commit_is_answered_when_the_disk_has_it(last: tuple[Any, ...]) -> None:
    disk = MemoryFileSystem()
    faulty = FaultyFileSystem(disk)
    with (
        suppress(PhantomError),
        phantomdb.open("/db", file_system=faulty) as db,
        served(db) as port,
        closing(Wire(port)) as client,
    ):
        db.sql(SETUP)
        in_transaction(client)
        outcomes = [ask(client, "simple", *one) for one in [(ADD, 1, 1), ("COMMIT",), (ADD, 1, 1)]]
        image = disk.crash_image("lost")
        if last == ("COMMIT",):
            outcomes += [ask(client, "simple", *one) for one in [("BEGIN",), (ADD, 1, 2)]]
        faulty.fail("sync")
        answers = client.ask(request("simple", *last))
    assert not any(outcomes) and letters(answers).rstrip("Z") == "E" and answers[0].fields["R"] == "commit_unknown"
    with phantomdb.open("/db", file_system=image) as db:
        assert db.sql(READ.format(1)).scalar() == 2


def test_commit_reports_reverted_settings_and_deferred_violations(begun: Callable[[], Wire]) -> None:
    client = begun()
    client.ask(query("SET LOCAL timezone = 'Asia/Tokyo'"))
    for one in [("COMMIT",), ("BEGIN",), (ADD, 1, 1), ("SET LOCAL application_name = 'brief'",)]:
        ask(client, "simple", *one)
    assert letters(client.ask(query("COMMIT"))) == "CSZ"
    client.ask(query("CREATE TABLE late (id integer REFERENCES t DEFERRABLE INITIALLY DEFERRED)"))
    assert [ask(client, "simple", *one) for one in [("BEGIN",), ("INSERT INTO late VALUES (9)",), ("COMMIT",)]] == [
        [],
        [],
        ["23503"],
    ]


@each_way
def test_a_fault_of_a_known_statement_is_not_hidden(
    db: phantomdb.Database, client: Wire, way: str, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    def fail(*_arguments: object) -> None:
        raise TypeError("planted")

    if not db.stats()["shortcuts"]:
        pytest.skip("fast paths are off")
    for direct in [item.direct for item in gc.get_objects() if type(item) is Prepared and item.direct]:
        monkeypatch.setattr(direct, "query", SimpleNamespace(rows=fail, is_brief=True))
    with suppress(Exception):  # the connection ends, or the client gets an internal error
        ask(client, way, READ, 1)
    until(lambda: "planted" in caplog.text)
    caplog.clear()


@pytest.mark.parametrize("prepare_threshold", [None, 0])
@pytest.mark.parametrize("end", ["ROLLBACK", "SELECT 1 / 0; ROLLBACK", "INSERT INTO late VALUES (1), (1); COMMIT"])
@pytest.mark.parametrize(
    ("before", "undone", "is_for_permanent"),
    [
        ("", "CREATE TEMP TABLE t (id integer, n integer)", True),
        ("CREATE TEMP TABLE other (id integer)", "CREATE TEMP TABLE t (id integer, n integer)", True),
        ("CREATE TEMP TABLE t (id integer, n integer)", "DROP TABLE t", False),
    ],
)
def test_no_statement_outlives_the_temporary_definitions_of_a_rollback(
    db: phantomdb.Database,
    connect: Connect,
    prepare_threshold: int | None,
    end: str,
    before: str,
    undone: str,
    is_for_permanent: bool,
) -> None:
    client = connect(prepare_threshold=prepare_threshold)
    insert, count = "INSERT INTO t VALUES (%s, 0)", "SELECT count(*) FROM t WHERE id >= 3"
    client.execute(
        f"CREATE TABLE late (id integer UNIQUE DEFERRABLE INITIALLY DEFERRED); {before}".encode(), prepare=False
    )
    client.execute(f"BEGIN; {undone}".encode(), prepare=False)
    for number in (3, 4, 5):
        client.execute(insert, [number])
        client.execute(count)
    for statement in end.split("; "):
        with suppress(psycopg.DataError, psycopg.IntegrityError):
            client.execute(statement.encode(), prepare=False)
    client.execute(insert, [6])
    assert client.execute(count).fetchall() == [(1,)]
    assert db.sql(count).fetchall() == [(int(is_for_permanent),)]
