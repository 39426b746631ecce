"""Sockets and a server, with the calls that only Linux has and without them."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from phantomdb.core.support import events, system
from phantomdb.protocol import sockets
from tests.support.paths import environment


@pytest.fixture(params=[False, True], ids=["as it is", "twins"])
def _both_ways(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (events, sockets, system) if request.param else ():
        monkeypatch.setattr(module, "IS_PORTABLE", True)


@pytest.mark.usefixtures("_both_ways")
def test_a_socket_with_a_long_path_is_reached_and_names_its_peer(tmp_path: Path) -> None:
    path = tmp_path / ("long" * 40) / "node.sock"
    path.parent.mkdir()
    with socket.socket(socket.AF_UNIX) as listener, socket.socket(socket.AF_UNIX) as client:
        with sockets.short(str(path)) as name:
            listener.bind(name)
        listener.listen()
        with sockets.short(str(path)) as name:
            client.connect(name)
        assert sockets.peer_user(client) == os.geteuid()
    assert path.is_socket() and not os.path.exists(name)


PROGRAM = """
import os, select, sys
for name in "eventfd", "sched_getaffinity", "O_PATH", "fdatasync", "posix_fallocate":
    delattr(os, name)
del select.epoll
import phantomdb
from phantomdb.server.node import loop
with phantomdb.open(sys.argv[1]) as db:
    db.sql("CREATE TABLE item (id integer PRIMARY KEY); INSERT INTO item VALUES (1)")
    assert sys.argv[1] not in open("/proc/self/maps").read(), "the log is mapped"
with phantomdb.connect(sys.argv[1]) as db:
    assert db.sql("SELECT id FROM item").fetchall() == [(1,)]
"""


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="elsewhere the twins are always on")
def test_portable_mode_needs_no_linux_only_calls_and_maps_no_log(tmp_path: Path) -> None:
    subprocess.run(
        [sys.executable, "-c", PROGRAM, tmp_path / ("long" * 40)],
        check=True,
        env=environment() | {"PHANTOMDB_PORTABLE": "1"},
    )
