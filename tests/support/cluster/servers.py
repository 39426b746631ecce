"""Servers of a cluster as people start them: processes of `phantomdb serve` on free ports of this machine."""

from __future__ import annotations

import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from phantomdb.client.cluster import ask, nodes_at
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.options import Options
from phantomdb.server.cluster.database_host import Addresses, DatabaseHost
from phantomdb.server.keys import FILE_NAME, KeyRing
from phantomdb.server.listening import listen, reserve
from phantomdb.server.node.gate import SECRET_FILE, secret_of
from phantomdb.server.node.loop import NodeServer


class Server:
    def __init__(self, folder: Path, *more: str, python: Sequence[str] = (sys.executable,)) -> None:
        self.folder, self.more = folder, more
        self.start(python=python)

    def launch(self, *more: str, python: Sequence[str] = (sys.executable,)) -> None:
        """Does not wait for the URLs, which a server that cannot start never prints."""
        self.process = subprocess.Popen(
            [
                *python,
                "-m",
                "phantomdb.cli",
                "serve",
                *(["--no-warm-up"] if python == (sys.executable,) else []),  # releases lack it
                str(self.folder),
                "--port",
                "0",
                "--node-port",
                "0",
                "--log-level",
                "error",
                *(more or self.more),
            ],
            stdout=subprocess.PIPE,
            text=True,
        )

    def start(self, *more: str, python: Sequence[str] = (sys.executable,)) -> None:
        self.launch(*more, python=python)
        assert self.process.stdout
        lines = [self.process.stdout.readline() for _ in range(2)]
        self.http, self.url = (line.split()[-1] for line in lines)
        self.address = self.url.removeprefix("phantomdb://")

    @property
    def place(self) -> tuple[str, int]:
        host, _, port = self.address.partition(":")
        return host, int(port)

    def kill(self) -> None:
        self.process.kill()
        self.process.communicate()

    def stop(self) -> int:
        self.process.terminate()
        self.process.communicate(timeout=120)
        return self.process.returncode


class Nearby:
    """A node in this process."""

    def __init__(
        self,
        folder: Path,
        join: str | None = None,
        listener: socket.socket | None = None,
        *,
        lease_reads: bool = False,
        **options: Any,
    ) -> None:
        """`listener`: another one's, to be found where that was."""
        self._listener, self._peer = listener or listen("127.0.0.1", 0), reserve("127.0.0.1")
        self.address = f"127.0.0.1:{self._listener.getsockname()[1]}"
        try:
            addresses = Addresses(f"127.0.0.1:{self._peer.getsockname()[1]}", self.address, "http://none")
            self.host = DatabaseHost(
                folder, Options(**options), addresses, folder, join, listener=self._listener, lease_reads=lease_reads
            )
        except BaseException:
            self._close_sockets()
            raise
        self.secret = secret_of(folder / SECRET_FILE)
        self._folder, self._end = folder, threading.Event()
        self._thread = threading.Thread(target=self._serve)
        self._thread.start()

    def _serve(self) -> None:
        while not self._end.is_set() and self.host.failure is None:
            moves, stop = self.host.moves, threading.Event()
            with self.host.serving() as database:
                node = NodeServer(database, [self._listener], KeyRing(self._folder / FILE_NAME), self.secret, self.host)
                node.start()
                self.host.stop_with(stop.set, moves)
                while not (stop.wait(0.05) or self._end.is_set()):
                    pass
                node.close()

    def listener(self) -> socket.socket:
        return self._listener.dup()

    def close(self) -> None:
        if not self._end.is_set():
            self._end.set()
            self._thread.join()
            self.host.close()
            self._close_sockets()

    def _close_sockets(self) -> None:
        self._listener.close()
        self._peer.close()


def status(server: Server | Nearby) -> dict[str, Any]:
    answer: dict[str, Any] = ask(nodes_at(server.address), "status")
    return answer


def eventually(what: Callable[[], Any], seconds: float = 120) -> Any:
    deadline = time.monotonic() + seconds
    while True:
        try:
            if found := what():
                return found
        except PhantomError:
            if time.monotonic() > deadline:
                raise
        assert time.monotonic() < deadline
        time.sleep(0.05)


def spread(server: Server | Nearby, replicas: int | None = None) -> None:
    """`cluster shard`, to its end."""
    eventually(lambda: ask(nodes_at(server.address), "spread", replicas)["phase"] == "spread")
    eventually(lambda: groups_are_whole(server))


def groups_are_whole(server: Server | Nearby) -> bool:
    return is_whole(status(server)["spread"])


def is_whole(found: dict[str, Any] | None) -> bool:
    """Whether each group has a leader and all its replicas, and nothing is under way. A node that has just started may
    not know yet that its cluster is sharded."""
    return found is not None and all(
        group["leader"]
        and len(group["replicas"]) == found["copies"]
        and all(replica["role"] in ("leader", "follower") and not replica["problem"] for replica in group["replicas"])
        for group in found["groups"]
    )


def are_equal(server: Server | Nearby, count: int) -> bool:
    """Whether so many nodes vote and have all there is, and any minority of them may fail."""
    cluster = status(server)
    nodes = cluster["nodes"]
    return (
        [node["role"] for node in nodes].count("learner") == 0
        and len(nodes) == count
        and all(node["is_alive"] and node["lag_s"] == 0 for node in nodes)
        and cluster["survives"] == (count - 1) // 2
    )
