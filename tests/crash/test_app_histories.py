"""Histories through an App stay strictly serializable when disks, processes and leaders fail."""

from __future__ import annotations

import signal

import httpx
import pytest

import phantomdb
from phantomdb.core.storage.filesystems import FaultyFileSystem, MemoryFileSystem
from phantomdb.protocol.questions import ask, nodes_at
from tests.support.cluster.servers import Server, are_equal, eventually, status
from tests.support.paths import ROOT
from tests.support.server import journal
from tests.support.server.served import client_of
from tests.support.waiting import until

pytestmark = [pytest.mark.slow, pytest.mark.heavy]
APP, ROWS = "--app=tests.support.server.journal:app", "SELECT place, token FROM journal ORDER BY place"


def sql(server, text):
    return httpx.post(f"{server.http}/sql", json={"sql": text, "limit": 10_000}, timeout=60).json()["rows"]


def test_syncs_fail_and_the_power_is_cut():
    memory, urls = MemoryFileSystem(), ["http://127.0.0.1:0"]
    with phantomdb.open("/db", file_system=memory) as db:
        db.sql(journal.SCHEMA)
    with journal.Clients(lambda: urls) as clients:
        for seed in range(3):
            disk = FaultyFileSystem(memory)
            with phantomdb.open("/db", file_system=disk, app=journal.app) as db, client_of(db) as client:
                urls[0] = str(client.base_url)
                clients.go_on()
                clients.codes.clear()
                disk.fail("sync", "log", count=None)
                until(lambda: "writes_stopped" in clients.codes)
                memory, urls[0] = memory.crash_image("torn", seed), "http://127.0.0.1:0"
    with phantomdb.open("/db", file_system=memory) as db:
        clients.check(db.sql(ROWS).fetchall())


def test_the_server_is_killed(tmp_path, monkeypatch):
    monkeypatch.chdir(ROOT)
    server = Server(tmp_path / "db", APP)
    try:
        sql(server, journal.SCHEMA)
        with journal.Clients(lambda: [server.http]) as clients:
            for _ in range(3):
                clients.go_on()
                server.kill()
                server.start()
            clients.go_on()
        clients.check(sql(server, ROWS))
    finally:
        server.kill()


@pytest.mark.parametrize("how", ["transfer", "silence", "kill"])
def test_the_leader_changes(tmp_path, monkeypatch, how):
    monkeypatch.chdir(ROOT)
    servers = [Server(tmp_path / "1", APP)]
    try:
        sql(servers[0], journal.SCHEMA)
        servers += [Server(tmp_path / name, APP, "--join", servers[0].address) for name in "23"]
        eventually(lambda: are_equal(servers[0], 3))
        running = list(servers)
        nodes = "phantomdb://" + ",".join(one.address for one in servers)
        with journal.Clients(lambda: [one.http for one in [*running, *running[:1] * 3]], nodes) as clients:
            clients.go_on()
            if how == "transfer":
                for number in (2, 1):
                    ask(nodes_at(servers[0].address), "transfer", number)
                    clients.go_on()
            elif how == "silence":
                servers[0].process.send_signal(signal.SIGSTOP)
                eventually(lambda: status(servers[1])["leader"] in (2, 3))
                sql(servers[1], "INSERT INTO head VALUES (2, 0, '')")
                servers[0].process.send_signal(signal.SIGCONT)
            else:
                running.pop(0).process.kill()
            clients.go_on()
        clients.check(sql(servers[1], ROWS))
        if how == "transfer":
            assert "not_leader" not in clients.codes
    finally:
        for server in servers:
            server.kill()
