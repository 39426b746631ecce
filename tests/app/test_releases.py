"""Releases of an App with migrations: in a server, with workers, and rolled out to three nodes, sharded or not."""

from __future__ import annotations

import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import httpx
import pytest

import phantomdb
from tests.support.cluster.servers import Server, are_equal, eventually, groups_are_whole, spread, status
from tests.support.waiting import PATIENCE_S

pytestmark = [pytest.mark.slow, pytest.mark.heavy]
ROWS = 300
OLD = """
import phantomdb
app = phantomdb.App(migrations=__name__ + "_steps")

@app.on_change("booking")
def confirm(context, change):
    context.sql("INSERT INTO mail VALUES (?, ?) ON CONFLICT DO NOTHING", [change.new["id"], change.old is None])
"""
NEW = f"""{OLD}
@app.mutation
def refund_booking(context: phantomdb.Context, id: int) -> None:
    context.sql("INSERT INTO refund VALUES (?) ON CONFLICT DO NOTHING", [id])

@app.on_change("refund")
def pay_back(context, change):
    context.sql("INSERT INTO paid VALUES (?) ON CONFLICT DO NOTHING", change.key)
"""
TABLES = f"""CREATE TABLE booking (id bigserial PRIMARY KEY, price int DEFAULT 1) PARTITION BY HASH (id);
CREATE TABLE other (id int PRIMARY KEY) PARTITION BY HASH (id);
CREATE TABLE mail (id bigint, is_new boolean, PRIMARY KEY (id, is_new));
INSERT INTO booking (price) SELECT 1 FROM generate_series(1, {ROWS})"""
# It adds to each price, so a second run would show. While the file `hold` exists, it stays in its transaction.
REFUNDS = """
import os, pathlib

def migrate(db):
    db.sql("ALTER TABLE booking ADD code text; UPDATE booking SET code = 'old', price = price + 1")
    pathlib.Path("reached").write_text(str(os.getpid()))
    while pathlib.Path("hold").exists():
        db.sql("SELECT pg_sleep(0.05)")
    db.sql("ALTER TABLE booking ALTER code SET NOT NULL, ALTER code SET DEFAULT 'new'")
    db.sql("CREATE UNIQUE INDEX ON booking (code, id)")
    db.sql("CREATE TABLE refund (id int PRIMARY KEY) PARTITION BY HASH (id); CREATE TABLE paid (id int PRIMARY KEY)")
"""
Start = Callable[..., Server]


@pytest.fixture
def start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Start]:
    monkeypatch.chdir(tmp_path)
    files = {"old.py": OLD, "old_steps/1.sql": TABLES, "new.py": NEW, "new_steps/1.sql": TABLES}
    for name, text in {**files, "new_steps/2.py": REFUNDS}.items():
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_text(text)
    with ExitStack() as stack:

        def started(name: str, *arguments: str) -> Server:
            server = Server(tmp_path / name, *arguments)
            stack.callback(lambda: server.process.stdout.closed or server.kill())
            return server

        yield started


def command(*arguments: str) -> subprocess.CompletedProcess[str]:
    line = [sys.executable, "-m", "phantomdb.cli", *arguments]
    return subprocess.run(line, capture_output=True, text=True, timeout=PATIENCE_S, check=False)


def refund(server: Server, number: int) -> Any:
    request = {"query": f"mutation {{ refundBooking(id: {number}) }}"}
    return httpx.post(f"{server.http}/graphql", json=request, timeout=PATIENCE_S).json()


def is_written(server: Server, number: int) -> bool:
    request = {"sql": "INSERT INTO other VALUES ($1) ON CONFLICT DO NOTHING", "parameters": [number]}
    return httpx.post(f"{server.http}/sql", json=request, timeout=PATIENCE_S).is_success


def column(db: Any, query: str) -> list[Any]:
    return [value for (value,) in db.sql(query)]


@contextmanager
def booking_steadily(url: str) -> Iterator[list[int]]:
    """Yields the ids of the bookings. A migration that a test holds may outlast a writer's patience."""
    ids: list[int] = []
    done = threading.Event()

    def book() -> None:
        with phantomdb.connect(url) as db:
            while not done.wait(0.05):
                ids.append(eventually(lambda: db.sql("INSERT INTO booking DEFAULT VALUES RETURNING id").scalar()))

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(book)
        try:
            eventually(lambda: ids)
            yield ids
        finally:
            done.set()
            Path("hold").unlink(missing_ok=True)
        writer.result()


def require_released(db: Any, booked: list[int], refunds: list[int]) -> None:
    """The migration has run once and on all rows before it, and the handlers have got exactly what users did."""
    assert column(db, "SELECT name FROM migration.applied ORDER BY number") == ["1.sql", "2.py"]
    assert set(db.sql("SELECT code, price FROM booking").fetchall()) <= {("old", 2), ("new", 1)}
    booked = [*booked, db.sql("INSERT INTO booking DEFAULT VALUES RETURNING id").scalar()]
    eventually(lambda: booked[-1] in column(db, "SELECT id FROM mail"))
    ids = column(db, f"SELECT id FROM booking WHERE id > {ROWS} ORDER BY id")
    assert db.sql("TABLE mail ORDER BY id").fetchall() == [(id_, True) for id_ in ids] and set(booked) <= set(ids)
    eventually(lambda: column(db, "TABLE paid ORDER BY id") == refunds)
    assert not db.sql("TABLE on_change.failure").fetchall()


@pytest.mark.parametrize("workers", ["0", "2"])
def test_a_server_migrates_before_its_first_request_also_after_a_kill(start: Start, workers: str) -> None:
    server = start("data", "--app", "old:app", "--workers", workers)
    assert server.stop() == 0
    Path("hold").touch()
    server.launch("--app", "new:app")
    eventually(Path("reached").exists)
    server.kill()
    Path("hold").unlink()
    server.start("--app", "new:app", "--workers", workers)
    assert refund(server, 1) == {"data": {"refundBooking": True}}
    with phantomdb.connect(server.url) as db:
        require_released(db, [], [1])


def test_the_command_migrates_a_server_in_use_and_a_failed_file_stops_the_start(start: Start) -> None:
    server = start("data", "--app", "old:app", "--workers", "2")
    assert command("migrate", server.url, "--app", "new:app", "--check").stdout == "pending 2.py\n"
    Path("new_steps/3.sql").write_text("DELETE FROM mail;\nSELECT nothing")
    with booking_steadily(server.url) as booked:
        failed = command("migrate", server.url, "--app", "new:app")
    cause = '3.sql, line 2: column "nothing" does not exist'
    assert (failed.returncode, failed.stdout) == (1, "applied 2.py\n") and cause in failed.stderr
    with phantomdb.connect(server.url) as db:
        require_released(db, booked, [])
    assert server.stop() == 0
    failed = command("serve", "data", "--port", "0", "--no-warm-up", "--app", "new:app")
    assert (failed.returncode, failed.stdout) == (1, "") and cause in failed.stderr and "Traceback" not in failed.stderr


def three_nodes(start: Start, *options: str) -> list[Server]:
    first = start("1", "--app", "old:app", *options)
    nodes = [first, *(start(name, "--app", "old:app", "--join", first.address, *options) for name in "23")]
    eventually(lambda: are_equal(first, 3))
    return nodes


def leader_first(nodes: list[Server]) -> list[Server]:
    (address,) = eventually(lambda: [one["address"] for one in status(nodes[0])["nodes"] if one["role"] == "leader"])
    return sorted(nodes, key=lambda node: node.address != address)


def url_of(nodes: list[Server]) -> str:
    return "phantomdb://" + ",".join(node.address for node in nodes)


@pytest.mark.parametrize(("is_sharded", "workers"), [(False, "0"), (True, "0"), (False, "1")])
def test_a_rolling_release_loses_its_leader_during_the_migration(start: Start, is_sharded: bool, workers: str) -> None:
    nodes = three_nodes(start, "--workers", workers)
    if is_sharded:
        spread(nodes[0])
    leader, first, last = leader_first(nodes)

    def renew(node: Server, other: Server) -> None:
        node.start("--app", "new:app", "--join", other.address, "--workers", workers)

    assert first.stop() == 0
    Path("hold").touch()
    with booking_steadily(url_of([leader, last])) as booked:
        renew(first, last)
        eventually(Path("reached").exists)
        assert httpx.get(f"{first.http}/health", timeout=PATIENCE_S).status_code == 200
        assert "its migrations" in httpx.get(f"{first.http}/ready", timeout=PATIENCE_S).text
        if is_sharded:
            eventually(lambda: groups_are_whole(last))
        for number, node in enumerate([first, last] * 4):  # whichever node leads the row's group
            eventually(partial(is_written, node, number))
        leader.kill()
        Path("hold").unlink()
        eventually(lambda: refund(first, 1) == {"data": {"refundBooking": True}})
        count = len(booked)
        eventually(lambda: len(booked) > count)
    renew(leader, last)
    eventually(lambda: are_equal(first, 3) and (not is_sharded or groups_are_whole(first)))
    assert last.stop() == 0
    renew(last, first)
    with phantomdb.connect(url_of(nodes)) as db:
        require_released(db, booked, [1])


def test_all_nodes_start_a_release_at_once_and_lose_the_one_that_migrates(start: Start) -> None:
    nodes = three_nodes(start)
    spread(nodes[0])
    for node in nodes:
        node.kill()
    Path("hold").touch()
    for before, node in zip([None, *nodes], nodes, strict=False):  # at new addresses, and at first without a majority
        node.start("--app", "new:app", *(("--join", before.address) if before else ()))
    eventually(lambda: Path("reached").exists() and Path("reached").read_text() and groups_are_whole(nodes[0]))
    (migrating,) = [node for node in nodes if str(node.process.pid) == Path("reached").read_text()]
    assert "not_leader" in str(refund(migrating, 1))
    migrating.kill()
    Path("hold").unlink()
    others = [node for node in nodes if node is not migrating]
    eventually(lambda: refund(others[0], 1) == {"data": {"refundBooking": True}})
    with phantomdb.connect(url_of(others)) as db:
        require_released(db, [], [1])


def test_a_node_ends_on_a_failed_migration_or_a_signal_and_the_others_go_on(
    start: Start, capfd: pytest.CaptureFixture[str]
) -> None:
    leader, node, _ = leader_first(three_nodes(start))
    assert node.stop() == 0
    Path("hold").touch()
    node.start("--app", "new:app", "--join", leader.address, "--shutdown-timeout-s", "3")
    eventually(Path("reached").exists)
    assert node.stop() == 0
    Path("hold").unlink()
    Path("new_steps/2.py").write_text(f"{REFUNDS}    1 / 0")
    node.launch("--app", "new:app", "--join", leader.address)
    node.process.communicate(timeout=PATIENCE_S)
    assert node.process.returncode == 1 and "2.py, line 12: ZeroDivisionError" in capfd.readouterr().err
    with phantomdb.connect(leader.url) as db:
        assert db.sql("UPDATE booking SET price = price RETURNING *").fetchone()[1:] == (1,)
        assert column(db, "SELECT name FROM pg_consumers") == ["confirm"]
