"""The issue tracker in docs/examples/tracker runs unchanged: embedded, served, in a browser, and on three nodes that
lose their leader."""

from __future__ import annotations

import shutil
import subprocess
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
from tests.support.server.console import BAD, Browser
from tests.support.server.served import web_server
from tests.support.waiting import PATIENCE_S, until

pytestmark = [pytest.mark.slow, pytest.mark.heavy]
FOLDER = ROOT / "docs" / "examples" / "tracker"
APP = "--app", "tracker:app"
CLOSE = """mutation ($id: Int!) { closeIssue(closing: {issueId: $id}) {
    ... on Closed { stillOpen issue { state comment { body } } } ... on AlreadyClosed { __typename } } }"""
ALREADY = {"__typename": "AlreadyClosed"}
COUNT = 24


@pytest.fixture
def project(tmp_path: Path) -> Path:
    return shutil.copytree(FOLDER, tmp_path / "project")


@pytest.fixture
def start(tmp_path: Path, project: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[..., Server]]:
    monkeypatch.chdir(project)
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
    assert close(url, 1) == ALREADY
    insert = "INSERT INTO issue (title, assignee) SELECT 'more', 'ada' FROM generate_series(1, ?) RETURNING id"
    numbers = [number for (number,) in db.sql(insert, [COUNT])]

    def close_for_sure(number: int) -> int | None:
        if halfway is not None and number == numbers[COUNT // 2]:
            halfway()
        answer = close(url, number)
        if halfway is not None and answer in ("commit_unknown", "not_leader"):
            answer = until(lambda: (again := close(url, number)) not in ("commit_unknown", "not_leader") and again)
            if answer == ALREADY:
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
    until(lambda: db.sql("SELECT count(mailed_at) FROM notice").scalar() == len(closed))
    assert sorted((row["comment"]["issueId"],) for row in ask(url, notices)["notice"]) == closed
    assert not db.sql("SELECT * FROM job.queue WHERE failed_at IS NOT NULL").fetchall()
    edit = "mutation { editIssue(issueId: 1, %s) { title assignee } }"
    assert ask(url, edit % 'title: "Old"') == {"editIssue": {"title": "Old", "assignee": "ada"}}
    assert ask(url, edit % "assignee: null") == {"editIssue": {"title": "Old", "assignee": None}}


def test_the_tracker_runs_in_a_program(tmp_path: Path, project: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(project)
    app = import_module("tracker").app
    try:
        with phantomdb.open(tmp_path / "data", app=app) as db, web_server(app.asgi(db)) as client:
            use_the_tracker(db, str(client.base_url))
    finally:
        del sys.modules["tracker"], sys.modules["rows"]
    check = "types", str(tmp_path / "data"), "--output", str(project / "rows.py"), "--check"
    assert CliRunner().invoke(command_line, check).output.endswith("is up to date.\n")


def test_the_tracker_runs_in_a_server_with_workers(start: Callable[..., Server]) -> None:
    server = start("data", *APP, "--workers", "2")
    with phantomdb.connect(server.url) as db:
        use_the_tracker(db, server.http)
    assert server.stop() == 0


def three_nodes(start: Callable[..., Server]) -> list[Server]:
    """The leader comes first."""
    first = start("1", *APP)
    nodes = [first, *(start(name, *APP, "--join", first.address) for name in "23")]
    eventually(lambda: are_equal(first, 3))
    [address] = [node["address"] for node in status(first)["nodes"] if node["role"] == "leader"]
    return sorted(nodes, key=lambda node: node.address != address)


def test_the_tracker_runs_on_three_nodes_whose_leader_is_killed(start: Callable[..., Server]) -> None:
    leader, follower, _ = three_nodes(start)
    cluster = status(follower)
    with phantomdb.connect(follower.url) as db:
        use_the_tracker(db, follower.http, leader.kill)
    assert status(follower)["leader"] != cluster["leader"]
    assert "different Apps" not in printed_status(follower)
    leader.start("--join", follower.address)  # without the App
    eventually(lambda: f"node {cluster['leader']} none" in printed_status(follower))


@pytest.mark.needs("node", "chromium")
def test_the_page_logs_in_follows_and_closes(start: Callable[..., Server], tmp_path: Path) -> None:
    subprocess.run(["npx", "--yes", "--package", "typescript@7", "tsc", "--project", "page"], check=True, timeout=300)
    server = start("data", *APP)
    browser = Browser(server.http, tmp_path / "chromium")
    try:
        browser.driver.get(f"{server.http}/tracker/")
        browser.shows("Token")
        field = browser.driver.find_element("css selector", "input")
        field.send_keys("a guess\n")
        browser.shows("This token is wrong.")
        field.clear()
        field.send_keys("ada-secret\n")
        browser.shows("Login fails")
        with phantomdb.connect(server.url) as db:
            db.sql("INSERT INTO issue (title, assignee) VALUES (?, 'ada')", [BAD])
        browser.shows(BAD)
        browser.driver.find_element("css selector", "li button").click()
        browser.shows("1 to go.")
        browser.wait("a shorter list", lambda: "Login fails" not in browser.text())
        assert "Dark mode" not in browser.text() and browser.driver.title == "My issues"
    finally:
        browser.driver.quit()


WAITING = """
import pathlib, time

def wait(name):
    pathlib.Path(name).touch()
    while not pathlib.Path("go on").exists():
        time.sleep(0.02)
"""
SLOW_JOB = """
from waiting import wait

@app.job
def slow(db):
    wait("in the job")
    db.sql("INSERT INTO person VALUES ('from the job') ON CONFLICT DO NOTHING")
"""
SLOW_MIGRATION = """
from waiting import wait

def migrate(db):
    db.sql("CREATE TABLE label (name text); UPDATE issue SET title = title || '!'")
    wait("in the migration")
"""


def test_the_leader_is_killed_during_a_migration_a_job_and_a_subscription(
    start: Callable[..., Server], project: Path
) -> None:
    (project / "waiting.py").write_text(WAITING)
    (project / "tracker.py").write_text((project / "tracker.py").read_text() + SLOW_JOB)
    leader, follower, other = three_nodes(start)
    with (
        phantomdb.connect(follower.url) as db,
        db.session(role="member", claims={"sub": "ada"}) as ada,
        ada.subscribe("subscription { myIssues { title } }") as titles,
    ):
        assert next(titles).data == {"myIssues": [{"title": "Login fails"}]}
        db.sql("INSERT INTO job.queue (name) VALUES ('slow')")
        until((project / "in the job").exists)
        (project / "migrations" / "0004_labels.py").write_text(SLOW_MIGRATION)
        assert other.stop() == 0
        other.launch()  # the first node of a rolling release
        until((project / "in the migration").exists)
        leader.kill()
        (project / "go on").touch()
        until(lambda: next(titles).data == {"myIssues": [{"title": "Login fails!"}]})
        until(lambda: not db.sql("SELECT 1 FROM job.queue WHERE name = 'slow'").fetchall())
        assert db.sql("SELECT name FROM person ORDER BY 1").fetchall() == [("ada",), ("bob",), ("from the job",)]
        assert db.sql("SELECT title FROM issue ORDER BY id").fetchall() == [("Login fails!",), ("Dark mode!",)]
        assert db.sql("SELECT max(number), (SELECT count(*) FROM label) FROM migration.applied").fetchall() == [(4, 0)]


def printed_status(server: Server) -> str:
    return CliRunner().invoke(command_line, ["cluster", "status", server.url]).output
