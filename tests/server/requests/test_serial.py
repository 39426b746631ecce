"""Short requests run in turn, see the commits that wait for the disk, and show nothing before it is durable."""

from __future__ import annotations

import socket
import threading
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing, contextmanager
from functools import partial
from types import SimpleNamespace

import pytest

import phantomdb
from phantomdb import App, Context
from phantomdb.errors import NotLeader
from phantomdb.server.node.loop import NodeServer
from phantomdb.server.requests import serial
from phantomdb.server.requests.jobs import Job
from tests.support.server.gated import GatedDisk
from tests.support.server.served import client_of
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.slow
SCHEMA = """
CREATE TABLE stock (id integer PRIMARY KEY, n integer CHECK (n >= 0)); INSERT INTO stock VALUES (1, 100);
CREATE TABLE post (id integer PRIMARY KEY, kind integer, body text);
INSERT INTO post SELECT n, n, 'old text' FROM generate_series(1, 5000) n;
CREATE INDEX ON post USING gin (to_tsvector('english', body));
CREATE FUNCTION left_over() RETURNS integer STABLE LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT n FROM stock); END';
ANALYZE"""
TAKE, RUN = "mutation { take }", "mutation ($text: String!) { run(text: $text) }"
CROWD, GLANCE_S = 20, 0.2


class ByConnect:
    """What the tests use of an HTTP client, with a connection for each call."""

    def __init__(self, server, url):
        self.service, self._url = SimpleNamespace(limits=server.admission.programs), url

    def graphql(self, text, /, **variables):
        with phantomdb.connect(self._url) as db:
            try:
                response = db.graphql(text, variables)
            except phantomdb.errors.PhantomError as error:
                return error.code
        return response.errors[0]["extensions"]["code"] if response.errors else response.data.popitem()[1]


@contextmanager
def by_connect(db):
    with socket.create_server(("127.0.0.1", 0)) as listener, closing(NodeServer(db, [listener])) as server:
        server.start()
        yield ByConnect(server, f"phantomdb://127.0.0.1:{listener.getsockname()[1]}/main")


@pytest.fixture(params=[client_of, by_connect])
def shop(request, monkeypatch):
    monkeypatch.setattr(serial, "STALL_S", PATIENCE_S)  # however slow the machine is
    app, disk, seen, announced, may_go_on = App(), GatedDisk(), [], [], threading.Event()

    @app.mutation
    def take(context: Context, announce: bool = False) -> int:
        left = context.sql("SELECT n FROM stock WHERE id = 1").scalar() - 1
        context.sql("UPDATE stock SET n = ? WHERE id = 1", [left])
        if announce:
            context.after_commit(announced.append, left)
        seen.append(left)
        return left

    @app.mutation
    def run(context: Context, text: str, announce: bool = False) -> int | None:
        result = context.sql(text)
        seen.append(value := result.scalar() if result.names else None)
        if announce:
            context.after_commit(announced.append, value)
        return value

    @app.mutation
    def linger(computes: bool) -> bool:
        seen.append("lingers")
        while not may_go_on.wait(0 if computes else PATIENCE_S):
            pass
        return True

    with (
        phantomdb.open("/db", file_system=disk, app=app) as db,
        request.param(db) as client,
        ThreadPoolExecutor(40) as pool,
    ):
        db.sql(SCHEMA)
        assert client.graphql(TAKE) == 99
        seen.clear()

        def send(text, /, **variables):
            """Returns when the request's function has run."""
            count = len(seen)
            answer = pool.submit(client.graphql, text, **variables)
            until(lambda: len(seen) > count or answer.done())
            return answer

        yield SimpleNamespace(
            db=db, disk=disk, client=client, pool=pool, seen=seen, announced=announced, go_on=may_go_on.set, send=send
        )
        may_go_on.set()


def logged(shop, answer_of, **variables):
    """Sends a change, and returns when its commit is logged."""
    commits = shop.db.stats()["commits"]
    answer = shop.pool.submit(shop.client.graphql, answer_of, **variables)
    until(lambda: shop.db.stats()["commits"] > commits)
    return answer


@pytest.mark.parametrize("text", [TAKE, "mutation { updateStockById(id: 1, inc: {n: -1}) { n } }"])
def test_a_crowd_on_one_row_runs_once_each_and_shares_its_syncs(shop, text):
    commits, syncs = shop.db.stats()["commits"], shop.disk.syncs
    with shop.disk.holding_syncs():
        answers = [shop.pool.submit(shop.client.graphql, text) for _ in range(CROWD)]
        until(lambda: shop.db.stats()["commits"] == commits + CROWD)
    left = sorted(value if text == TAKE else value["n"] for value in (answer.result() for answer in answers))
    assert left == list(range(99 - CROWD, 99))
    assert len(shop.seen) == CROWD * (text == TAKE)
    assert shop.disk.syncs <= syncs + 2


def test_nothing_shows_a_commit_before_it_is_durable(shop):
    with shop.db.changes(["stock"], timeout_s=GLANCE_S) as feed:
        with shop.disk.holding_syncs():
            answers = [
                logged(shop, TAKE),
                shop.send(RUN, text="SELECT n FROM stock"),
                shop.send('mutation { run(text: "SELECT n FROM stock", announce: true) }'),
                logged(shop, "mutation { take(announce: true) }"),
                shop.pool.submit(shop.client.graphql, RUN, text="SELECT 1 / (n - 97) FROM stock"),
            ]
            assert shop.seen == [98, 98, 98, 97]
            for _ in range(3):
                assert shop.client.graphql("{ stockById(id: 1) { n } }") == {"n": 99}
            assert shop.db.sql("SELECT n FROM stock").scalar() == 99
            assert next(feed, None) is None
            assert not wait(answers, GLANCE_S).done and not shop.announced
        assert [answer.result() for answer in answers] == [98, 98, 98, 97, "division_by_zero"]
        assert sorted(shop.announced) == [97, 98]


def test_what_after_commit_writes_is_durable_when_its_call_returns():
    app, disk, syncs = App(), GatedDisk(), []

    def note(notes):
        syncs.append(disk.syncs)
        notes.update_many({}, [{"$set": {"n": {"$add": ["$n", 1]}}}])
        syncs.append(disk.syncs)

    @app.mutation
    def add(context: Context) -> bool:
        context.after_commit(note, context.collection("note"))
        return True

    with phantomdb.open("/db", file_system=disk, app=app) as db, client_of(db) as client:
        db["note"].insert_one({"n": 1})
        assert client.graphql("mutation { add }") and syncs[1] > syncs[0]


def test_a_commit_that_is_too_large_for_a_group_holds_up_nobody(shop):
    with shop.disk.holding_syncs():
        large = logged(shop, RUN, text="INSERT INTO post SELECT n, n FROM generate_series(5001, 9000) n")
        small = logged(shop, TAKE)
    assert (large.result(), small.result()) == (None, 98)


def test_what_has_read_a_commit_fails_with_it(shop):
    with shop.disk.holding_syncs():
        answers = [
            logged(shop, TAKE),
            logged(shop, "mutation { take(announce: true) }"),
            shop.send(RUN, text="SELECT n FROM stock"),
            shop.send('mutation { run(text: "SELECT n FROM stock", announce: true) }'),
        ]
        shop.disk.fail("sync", "log", count=None)
    assert [answer.result() for answer in answers] == ["commit_unknown"] * 2 + ["writes_stopped"] * 2
    assert not shop.announced
    assert shop.client.graphql(RUN, text="SELECT n FROM stock") == 99


@pytest.mark.parametrize(
    ("query", "before", "after"),
    [
        ("SELECT count(*)::int FROM post WHERE to_tsvector('english', body) @@ to_tsquery('fresh')", 0, 1),
        ("SELECT id FROM post WHERE kind = -1", None, 7),
        ("SELECT min(kind) FROM post WHERE id + kind IS NOT NULL GROUP BY id > 0", 1, -1),
        ("SELECT id FROM post ORDER BY id OFFSET 4500 LIMIT 1", 4501, 4502),
        ("UPDATE stock SET n = n RETURNING left_over()", 99, 98),
    ],
)
def test_caches_and_other_executors_see_the_waiting_commits_too(shop, query, before, after):
    for _ in range(12):
        assert shop.client.graphql(RUN, text=query) == before
    change = "UPDATE post SET kind = -1, body = 'fresh' WHERE id = 7; DELETE FROM post WHERE id = 9"
    with shop.disk.holding_syncs():
        changes = [logged(shop, TAKE), logged(shop, RUN, text=change)]
        answer = shop.pool.submit(shop.client.graphql, RUN, text=query)
        assert not wait([answer], GLANCE_S).done
    assert [one.result() for one in (*changes, answer)] == [98, None, after]


def test_a_definition_that_waits_for_the_disk_is_not_read_early(shop):
    commits = shop.db.stats()["commits"]
    with shop.disk.holding_syncs():
        dropped = shop.pool.submit(shop.db.sql, "ALTER TABLE post DROP kind; UPDATE stock SET n = 0")
        until(lambda: shop.db.stats()["commits"] > commits)
        assert shop.client.graphql(RUN, text="SELECT n + kind FROM stock JOIN post USING (id)") == 100
    dropped.result()


def test_a_transaction_with_a_lock_keeps_it_until_its_commit_is_visible(shop):
    with shop.disk.holding_syncs():
        answer = logged(shop, RUN, text="SELECT pg_advisory_xact_lock(1); UPDATE stock SET n = 5")
        assert not wait([answer], GLANCE_S).done
        assert shop.db.sql("SELECT pg_try_advisory_xact_lock(1)").scalar() is False
    assert answer.result() is None


@pytest.mark.parametrize("computes", [False, True])
def test_a_function_that_lingers_holds_up_nobody(shop, computes, monkeypatch):
    monkeypatch.undo()
    slow = [
        shop.send("mutation ($computes: Boolean!) { linger(computes: $computes) }", computes=computes) for _ in "abcd"
    ]
    assert [shop.client.graphql(TAKE) for _ in range(3)] == [98, 97, 96]
    assert shop.client.service.limits.slots.running >= len(slow)
    shop.go_on()
    assert all(answer.result() for answer in slow)
    until(lambda: shop.client.service.limits.slots.running == 0)


def test_a_function_that_waits_for_a_lock_holds_up_nobody_and_takes_no_thread(shop):
    with shop.db.session() as holder:
        holder.sql("SELECT pg_advisory_lock(1)")
        waiting = shop.pool.submit(shop.client.graphql, RUN, text="SELECT 7 FROM pg_advisory_xact_lock(1)")
        until(lambda: shop.client.service.limits.slots.blocked == 1)
        assert shop.client.graphql(TAKE) == 98
    assert waiting.result() == 7


def test_a_deposed_leader_refuses_the_reads_that_no_commit_has_followed_and_no_write_that_it_has_committed(
    shop, monkeypatch
):
    run_slices, submit = serial.SerialExecutor._run_slices, serial.SerialExecutor.submit

    def when_all_have_come(executor):
        executor._call_soon(partial(run_slices if len(made) >= 3 else when_all_have_come, executor))

    def unconfirmed(executor, job):
        job._is_confirmed = len(made) >= 3
        submit(executor, job)
        made.append(job)

    monkeypatch.setattr(serial, "SLICE_S", PATIENCE_S)
    monkeypatch.setattr(serial.SerialExecutor, "_run_slices", when_all_have_come)
    monkeypatch.setattr(serial.SerialExecutor, "submit", unconfirmed)
    monkeypatch.setattr(Job, "_refusal", lambda _: NotLeader())
    made, answers, look = [], [], 'mutation { run(text: "SELECT n FROM stock") }'
    for text in (look, TAKE, look):
        answers.append(shop.pool.submit(shop.client.graphql, text))
        until(lambda: len(made) >= len(answers))
    is_repeated = isinstance(shop.client, ByConnect)  # connect() sends a refused call again
    assert [answer.result() for answer in answers] == [99, 98, 98 if is_repeated else "not_leader"]
    assert len(made) == 3 + is_repeated


def test_a_kind_that_stalls_the_loop_again_and_again_is_seldom_tried():
    slow, tried = serial.SlowKinds(), 0
    for _ in range(1000):
        if not slow.passes("sleepy"):
            tried += 1
            slow.note_stall("sleepy")
    assert tried < 1000 / serial.MOST_PASSED + 8
    assert not slow.passes("other")


def test_a_slow_function_is_known_whatever_the_text_that_calls_it(monkeypatch):
    app, stalls = App(), []
    monkeypatch.setattr(serial.SlowKinds, "passes", lambda _self, kind: kind is nap)
    monkeypatch.setattr(serial.SlowKinds, "note_stall", lambda _self, kind: stalls.append(kind))
    monkeypatch.setattr(serial, "STALL_S", PATIENCE_S)

    @app.mutation
    def nap(n: int) -> int:
        assert client.get("/health").status_code == 200  # the event loop goes on
        return n

    with phantomdb.open(":memory:", app=app) as db, client_of(db) as client:
        assert [client.graphql(f"mutation {{ nap(n: {n}) }}") for n in range(3)] == [0, 1, 2]
    assert not stalls


def test_a_full_queue_refuses_at_once_and_readers_leave_room_for_writers():
    executor = serial.SerialExecutor(None, None)
    executor.queue += [SimpleNamespace(is_reader=True)] * 3
    assert executor.refuses(3, is_reader=True) and not executor.refuses(3, is_reader=False)
    executor.queue += [SimpleNamespace(is_reader=False)] * 3
    assert executor.refuses(3, is_reader=False)


@pytest.mark.parametrize(("round_slices", "has_refused", "slices"), [(0, False, 1), (5, False, 5), (5, True, 40)])
def test_the_queue_gets_its_share_of_a_long_round(monkeypatch, round_slices, has_refused, slices):
    clock, due = [0], []
    monkeypatch.setattr(serial, "monotonic", lambda: clock[0])
    monkeypatch.setattr(serial, "SLICE_S", 10)

    def run_slice(executor):
        executor.queue.popleft()
        clock[0] += 10

    monkeypatch.setattr(serial.SerialExecutor, "_run_slice", run_slice)
    executor = serial.SerialExecutor(due.append, None)
    for _ in range(100):
        executor.submit(SimpleNamespace(is_reader=False, is_in_turn=True, is_pipelined=True))
    assert executor.refuses(100 if has_refused else 101, is_reader=False) == has_refused
    clock[0] += 10 * round_slices + 1
    due.pop()()
    assert len(executor.queue) == 100 - slices and len(due) == 1
