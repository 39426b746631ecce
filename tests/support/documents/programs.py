"""MongoDB's own programs for the long tests: those on PATH, or conda-forge's, which micromamba installs once."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pymongo

from phantomdb.server.listening import reserve
from tests.support.installing import program

SERVER = "mongodb=8.0"  # documents have the semantics of this version


@contextmanager
def mongodb(folder: Path) -> Iterator[str]:
    """The URL of a MongoDB of its own."""
    mongod = program("mongod", SERVER, "v8.0.")
    command = [mongod, "--dbpath", folder, "--bind_ip", "127.0.0.1", "--nounixsocket"]
    with reserve("127.0.0.1") as reserved:
        port = str(reserved.getsockname()[1])
        url = f"mongodb://127.0.0.1:{port}"
        command += ["--port", port, "--wiredTigerCacheSizeGB", "0.25"]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
            try:
                with pymongo.MongoClient(url, serverSelectionTimeoutMS=120_000) as client:
                    client.admin.command("ping")
                yield url
            finally:
                process.kill()
