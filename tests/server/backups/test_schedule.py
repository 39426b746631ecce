"""`serve --backup-to`, with its routes, metrics, commands and page."""

from __future__ import annotations

import json
import re
import socket
from collections.abc import Callable
from contextlib import ExitStack, suppress
from datetime import UTC, datetime
from pathlib import Path

import httpx
import pytest
from typer.testing import CliRunner, Result

import phantomdb
from phantomdb.backups.contents import Contents
from phantomdb.backups.places import Folder
from phantomdb.cli.app import app
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage import commits
from phantomdb.core.storage.timestamps import timestamp_of
from phantomdb.query.roles import role_named
from phantomdb.server import keys
from phantomdb.server.backups import schedule
from tests.support.server.console import Browser
from tests.support.server.served import served, serving
from tests.support.waiting import until

pytestmark = pytest.mark.slow

TABLE = "CREATE TABLE t (id int PRIMARY KEY)"


def command(*words: object) -> Result:
    return CliRunner().invoke(app, [str(word) for word in words])


def rows(archive: Path, folder: Path, *more: str, sql: str = "SELECT count(*) FROM t") -> tuple[object, ...]:
    assert (done := command("restore", archive, folder, *more)).exit_code == 0, done.exception
    with phantomdb.open(folder) as db:
        db.verify()
        return tuple(db.sql(sql).fetchone())


def metric(client: httpx.Client, name: str) -> float:
    return float(re.findall(rf"^phantomdb_backup_{name} (\S+)", client.get("/metrics").text, re.MULTILINE)[0])


def has(archive: Path, moment: datetime) -> bool:
    return any(span.last > timestamp_of(moment) for span in Contents(Folder(str(archive)).sizes()).spans())


@pytest.fixture
def errors(caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch) -> Callable[[], str]:
    """What the schedule has logged."""
    monkeypatch.setattr(schedule.log, "handlers", [caplog.handler])
    return lambda: str(
        [vars(record)["facts"].get("error") for record in caplog.records if str(record.msg).startswith("backup")]
    )


def test_a_dropped_table_comes_back_and_the_last_commits_are_saved_at_the_end(tmp_path: Path) -> None:
    with served(TABLE, backup_to=str(tmp_path / "b"), backup_changes_s=3600.0) as client:
        until(lambda: client.get("/backups").json()["bases"])
        client.sql("INSERT INTO t VALUES (1), (2)")
        moment = datetime.now(UTC)
        client.sql("DROP TABLE t")
        client.sql(TABLE)
        assert metric(client, "age_seconds") < 3600 > metric(client, "base_age_seconds")
    assert rows(tmp_path / "b", tmp_path / "then", "--at", moment.isoformat()) == (2,)
    [span] = json.loads(command("backups", tmp_path / "b", "--json").output)["spans"]
    assert rows(tmp_path / "b", tmp_path / "first", "--at", span["first"]) == (0,)
    assert rows(tmp_path / "b", tmp_path / "last", "--at", span["last"]) == (0,)
    assert "base backups" in command("backups", tmp_path / "b").output
    assert "no finished backup" in str(command("backups", tmp_path).exception)


def test_bases_follow_the_schedule_and_old_ones_go(tmp_path: Path) -> None:
    with served(TABLE, backup_to=str(tmp_path), backup_every_s=1.0, backup_keep_s=0.0, backup_changes_s=0.05):
        [first, *_] = until(lambda: [*tmp_path.glob("*-base-*[0-9]")])
        until(lambda: not first.exists())
    assert Contents(Folder(str(tmp_path)).sizes()).whole_bases


def test_a_failure_is_shown_and_nothing_is_lost_by_it(tmp_path: Path) -> None:
    archive = tmp_path / "disk" / "b"
    with served(TABLE, backup_to=str(archive), backup_changes_s=0.05) as client:
        assert "cannot write" in until(lambda: client.get("/backups").json()["error"])
        assert metric(client, "age_seconds") == float("inf") and metric(client, "failures_total") > 0
        moment = datetime.now(UTC)
        client.sql("INSERT INTO t VALUES (1)")
        archive.parent.mkdir()
        until(lambda: client.get("/backups").json()["error"] is None)
    assert rows(archive, tmp_path / "then", "--at", moment.isoformat()) == (0,)
    assert rows(archive, tmp_path / "now") == (1,)


@pytest.mark.parametrize("lost", ["*", "*-base-*", "*-part-*", "*-changes-*"])
def test_files_that_disappear_lead_to_a_new_base(tmp_path: Path, lost: str, errors: Callable[[], str]) -> None:
    archive = tmp_path / "b"
    with served(TABLE, backup_to=str(archive), backup_changes_s=0.05) as client:
        until(lambda: client.get("/backups").json()["bases"])
        moment = datetime.now(UTC)
        client.sql("INSERT INTO t VALUES (1)")
        # The server's word, not the folder's: a file that is lost before it was read back is only uploaded again.
        until(lambda: datetime.fromisoformat(client.get("/backups").json()["spans"][-1]["last"]) > moment)
        before = {*archive.glob("*-base-*")}
        for file in [*archive.glob(lost)]:
            file.unlink(missing_ok=True)
        until(lambda: {*archive.glob("*-base-*[0-9]")} - before)
        assert metric(client, "failures_total") > 0
    assert rows(archive, tmp_path / "now") == (1,)
    assert "have disappeared" in errors() and "stops before" not in errors()


def test_another_database_writes_nothing_until_it_is_assigned_the_place(
    tmp_path: Path, errors: Callable[[], str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(schedule, "RETRY_S", 0.05)
    archive = tmp_path / "b"
    with served(f"{TABLE}; INSERT INTO t VALUES (1)", backup_to=str(archive), backup_changes_s=0.05) as first:
        until(lambda: first.get("/backups").json()["bases"])
        owner, files = first.get("/backups").json()["history"], {*archive.iterdir()}
        with served(TABLE, backup_to=str(archive), backup_changes_s=0.05, backup_keep_s=0.0) as second:
            refusal = until(lambda: second.get("/backups").json()["error"])
            assert metric(second, "age_seconds") == float("inf") and {*archive.iterdir()} == files
            [history] = re.findall(r"backups assign DESTINATION (\w+)", refusal)
            assert command("backups", "assign", archive, history).exit_code == 0
            until(lambda: second.get("/backups").json()["bases"])
            first.sql("INSERT INTO t VALUES (2)")
            until(lambda: first.get("/backups").json()["error"])
    assert rows(archive, tmp_path / "second") == (0,)
    assert rows(archive, tmp_path / "first", "--history", owner) == (1,)
    listed = json.loads(command("backups", "--json", archive).output)["histories"]
    assert {one["history"]: one["role"] for one in listed} == {owner: "former owner", history: "owner"}
    assert "another database" in errors()


def test_verify_restores_the_archive_and_names_each_fault(tmp_path: Path) -> None:
    archive = tmp_path / "b"
    with served(TABLE, backup_to=str(archive), backup_changes_s=0.05) as client:
        until(lambda: client.get("/backups").json()["bases"])
        for number in range(3):
            moment = datetime.now(UTC)
            client.sql(f"INSERT INTO t VALUES ({number})")
            until(lambda moment=moment: has(archive, moment))
    done = command("backups", "verify", archive, "--json", "--scratch", tmp_path)
    assert done.exit_code == 0 and json.loads(done.output)["database"]["rows"] == 3
    assert [*tmp_path.iterdir()] == [archive]
    first, _, last = sorted(archive.glob("*-changes-*"))
    first.unlink()
    last.write_bytes(bytes(last.stat().st_size))
    done = command("backups", "verify", archive)
    assert done.exit_code == 1 and f": {first.name}" in done.stderr and f"{last.name} is damaged" in done.stderr
    assert "files are missing" in command("backups", archive).stderr
    assert command("backups", "check", archive).exit_code == 2


def test_a_server_that_stops_without_its_last_upload_says_so(tmp_path: Path, errors: Callable[[], str]) -> None:
    (tmp_path / "disk").mkdir()
    with served(TABLE, backup_to=str(tmp_path / "disk" / "b"), backup_changes_s=3600.0) as client:
        until(lambda: client.get("/backups").json()["bases"])
        (tmp_path / "disk").rename(tmp_path / "gone")
        client.sql("INSERT INTO t VALUES (1)")
    assert "stops before the backups have all commits" in errors()


def test_a_commit_that_is_too_large_leads_to_a_new_base(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(commits, "BATCH_BYTES_MAX", 10_000)
    with served(TABLE, backup_to=str(tmp_path / "b"), backup_changes_s=0.05) as client:
        until(lambda: client.get("/backups").json()["bases"])
        client.sql("INSERT INTO t VALUES (0)")
        client.sql("INSERT INTO t SELECT generate_series(1, 500)")
        until(lambda: len(client.get("/backups").json()["spans"]) == 2)
    assert rows(tmp_path / "b", tmp_path / "now") == (501,)


def test_backup_routes_need_an_admin_key(tmp_path: Path) -> None:
    writer, admin = (
        {"Authorization": f"Bearer {keys.add(tmp_path, role, role_named(role))}"} for role in ("writer", "admin")
    )
    with served(TABLE, keys_folder=str(tmp_path)) as client:
        assert {client.request(method, "/backups", headers=writer).status_code for method in ("GET", "POST")} == {403}
        assert client.get("/backups", headers=admin).json()["place"] is None
        assert "--backup-to" in client.post("/backups", headers=admin).text


@pytest.mark.long
def test_storage_that_is_silent_does_not_keep_a_server_alive(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_EC2_METADATA_DISABLED"):
        monkeypatch.setenv(name, "true")
    with (
        socket.create_server(("127.0.0.1", 0)) as silent,
        serving(
            tmp_path, "--backup-to", f"s3://b?endpoint=http://127.0.0.1:{silent.getsockname()[1]}&region=us-east-1"
        ) as (process, _),
        silent.accept()[0],
    ):
        process.terminate()
        assert process.wait(70) == 0


@pytest.mark.long
def test_the_console_shows_the_backups(tmp_path: Path) -> None:
    with served(TABLE, backup_to=str(tmp_path / "b")) as client:
        browser = Browser(str(client.base_url).rstrip("/"), tmp_path / "chromium")
        try:
            browser.open("/#/backups")
            browser.wait("the command", lambda: "NEW-FOLDER --at" in browser.text())
            browser.wait("a button", lambda: browser.run("return !document.querySelector('.backups button').disabled"))
            browser.run("document.querySelector('.backups button').click()")
            browser.wait("2 bases", lambda: browser.run("return document.querySelectorAll('.backups td').length") == 6)
            browser.driver.save_screenshot(tmp_path / "backups.png")
            assert not browser.problems()
        finally:
            browser.driver.quit()


@pytest.mark.long
def test_a_cluster_is_backed_up_by_its_leader_through_spreading_and_failover(tmp_path: Path) -> None:
    archive, moments = tmp_path / "b", []
    total = "SELECT count(*), sum(money), max(money), (SELECT count(*) FROM t) FROM account"

    def transfer(url: str) -> None:
        """One commit in the root and two groups."""
        number = len(moments) + 1

        def is_done() -> bool:
            with suppress(PhantomError), phantomdb.connect(url) as db:
                if db.sql("SELECT count(*) FROM t").fetchone()[0] < number:
                    with db.transaction() as transaction:
                        transaction.sql(
                            f"CREATE TABLE made{number} (); INSERT INTO t VALUES ({number}); "
                            "UPDATE account SET money = money + 1 WHERE id = 0; "
                            f"UPDATE account SET money = money - 1 WHERE id = {number}"
                        )
                return True
            return False

        until(is_done)
        moments.append(datetime.now(UTC))

    with ExitStack() as stack:
        nodes: list[tuple[object, str, str]] = []
        for number in range(3):
            process, http = stack.enter_context(
                serving(
                    tmp_path / str(number),
                    "--node-port",
                    "0",
                    "--backup-to",
                    archive,
                    "--backup-changes-s",
                    "0.3",
                    *(("--join", nodes[0][2]) if nodes else ()),
                )
            )
            nodes.append((process, http, process.stdout.readline().split()[-1]))
        until(lambda: httpx.get(f"{nodes[0][1]}/cluster", timeout=60).json().get("survives") == 1)
        with phantomdb.connect(nodes[0][2]) as db:
            db.sql(
                f"{TABLE}; CREATE TABLE account (id int PRIMARY KEY, money int) PARTITION BY HASH (id); "
                "INSERT INTO account SELECT generate_series(0, 99), 0"
            )
        until(lambda: httpx.get(f"{nodes[1][1]}/backups", timeout=60).json().get("age_s") is not None)
        transfer(nodes[0][2])
        assert (done := command("cluster", "shard", nodes[0][2])).exit_code == 0, done.output
        transfer(nodes[1][2])
        assert httpx.post(f"{nodes[2][1]}/backups", timeout=60).status_code == 202
        transfer(nodes[2][2])
        until(lambda: has(archive, moments[1]))
        [leader] = [node for node in nodes if "backup_age" in httpx.get(f"{node[1]}/metrics", timeout=60).text]
        transfer(leader[2])
        leader[0].kill()
        nodes.remove(leader)
        transfer(nodes[0][2])
        transfer(nodes[1][2])
        until(lambda: has(archive, moments[4]))
    assert len(json.loads(command("backups", archive, "--json").stdout)["histories"]) == 1
    for number, moment in enumerate(moments[:5], 1):
        assert rows(
            archive,
            tmp_path / f"at{number}",
            "--at",
            moment.isoformat(),
            sql=(f"SELECT *, (SELECT count(*) FROM made{number}) FROM ({total}) s"),
        ) == (100, 0, number, number, 0)
