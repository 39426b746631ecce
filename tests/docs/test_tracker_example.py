"""The issue tracker in docs/examples/tracker runs unchanged: embedded, served, and on three nodes that lose their
leader."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from importlib import import_module
from pathlib import Path
from typing import Any

import httpx
import pytest
from typer.testing import CliRunner

import phantomdb
from phantomdb.cli.app import app as command_line
from tests.support.cluster.servers import Server, are_equal, eventually, status
from tests.support.paths import ROOT
from tests.support.server.served import web_server
from tests.support.waiting import PATIENCE_S, until

pytestmark = [pytest.mark.slow, pytest.mark.heavy]
FOLDER = ROOT / "docs" / "examples" / "tracker"
APP = "--app", "tracker:app"
CLOSE = """mutation ($id: Int!) { closeIssue(closing: {issueId: $id}) {
    stillOpen issue { state comment { body } } } }"""
COUNT = 24


@pytest.fixture
def start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[..., Server]]:
    monkeypatch.chdir(FOLDER)
    monkeypatch.setenv("PYTHONDONTWRITEBYTECODE", "1")
    with ExitStack() as stack:

        def started(name: str, *arguments: str) -> Server:
            server = Server(tmp_path / name, *arguments)
            stack.callback(lambda: server.process.returncode is None and server.kill())
            return server

        yield started


def ask(url: str, query: str, cookie: str = "session=ada-secret", **variables: object) -> Any:
    """The response's data, or the code of its error."""
    request = {"query": query, "variables": variables}
    answer = httpx.post(f"{url}/graphql", json=request, headers={"cookie": cookie}, timeout=PATIENCE_S, verify=False)
    body = answer.json()
    if "error" in body:
        return body["error"]["code"]
    return body["errors"][0]["extensions"]["code"] if "errors" in body else body["data"]


def close(url: str, number: int, cookie: str = "session=ada-secret") -> Any:
    answer = ask(url, CLOSE, cookie, id=number)
    return answer if isinstance(answer, str) else answer["closeIssue"]


def use_the_tracker(db: Any, url: str, halfway: Callable[[], object] | None = None) -> None:
    """Ada closes her issues, four at a time. `halfway` is a fault, after which a request may have to be sent again."""
    assert [close(url, 1, "session=wrong"), close(url, 2)] == ["unauthorized", "not_yours"]
    assert close(url, 1) == {"stillOpen": 0, "issue": {"state": "closed", "comment": [{"body": "Closed: fixed"}]}}
    assert close(url, 1) == "closed"
    insert = "INSERT INTO issue (title, assignee) SELECT 'more', 'ada' FROM generate_series(1, ?) RETURNING id"
    numbers = [number for (number,) in db.sql(insert, [COUNT])]

    def close_for_sure(number: int) -> int | None:
        if halfway is not None and number == numbers[COUNT // 2]:
            halfway()
        answer = close(url, number)
        if halfway is not None and answer in ("commit_unknown", "not_leader"):
            answer = until(lambda: (again := close(url, number)) not in ("commit_unknown", "not_leader") and again)
            if answer == "closed":
                return None
        assert isinstance(answer, dict), answer
        return int(answer["stillOpen"])

    with ThreadPoolExecutor(4) as pool:
        left = [count for count in pool.map(close_for_sure, numbers) if count is not None]
    assert len(set(left)) == len(left) >= COUNT - 4  # as if they had run one after the other
    closed = [(number,) for number in (1, *numbers)]
    assert db.sql("SELECT id FROM issue WHERE state = 'closed' ORDER BY 1").fetchall() == closed
    assert db.sql("SELECT issue_id FROM comment ORDER BY 1").fetchall() == closed
    notices = "{ notice { comment { issueId } } }"
    until(lambda: db.sql("SELECT count(*) FROM notice").scalar() == len(closed))
    assert sorted((row["comment"]["issueId"],) for row in ask(url, notices)["notice"]) == closed
    assert not db.sql("SELECT * FROM on_change.failure").fetchall()


def test_the_tracker_runs_in_a_program(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(FOLDER)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    app = import_module("tracker").app
    try:
        with phantomdb.open(tmp_path, app=app) as db, web_server(app.asgi(db)) as client:
            use_the_tracker(db, str(client.base_url))
    finally:
        del sys.modules["tracker"]


def test_the_tracker_runs_in_a_server_with_workers(start: Callable[..., Server]) -> None:
    server = start("data", *APP, "--workers", "2")
    with phantomdb.connect(server.url) as db:
        use_the_tracker(db, server.http)
    assert server.stop() == 0


def test_the_tracker_runs_on_three_nodes_whose_leader_is_killed(start: Callable[..., Server]) -> None:
    first = start("1", *APP)
    nodes = [first, *(start(name, *APP, "--join", first.address) for name in "23")]
    eventually(lambda: are_equal(first, 3))
    cluster = status(first)
    [address] = [node["address"] for node in cluster["nodes"] if node["role"] == "leader"]
    leader, follower, _ = sorted(nodes, key=lambda node: node.address != address)
    with phantomdb.connect(follower.url) as db:
        use_the_tracker(db, follower.http, leader.kill)
    assert status(follower)["leader"] != cluster["leader"]
    assert "different Apps" not in printed_status(follower)
    leader.start("--join", follower.address)  # without the App
    eventually(lambda: f"node {cluster['leader']} none" in printed_status(follower))


def printed_status(server: Server) -> str:
    return CliRunner().invoke(command_line, ["cluster", "status", server.url]).output
