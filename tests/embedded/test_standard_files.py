"""Programs that run without standard input, output or error, as services and jobs do."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

import phantomdb

pytestmark = pytest.mark.slow

EMBEDDED = """
import os, sys, phantomdb
with phantomdb.open(sys.argv[1]) as db:
    db.kv.put(b"a", b"1")
    for number in range(3):
        os.write(number, b"a warning of some library")
    db.kv.put(b"b", b"2")
"""
SHARED = """
import sys, phantomdb
with phantomdb.connect(sys.argv[1]) as db:
    db.kv.put(b"a", b"1")
    try:
        phantomdb.open(sys.argv[1])
    except phantomdb.PhantomError as error:
        db.kv.put(b"b", error.code.encode())
"""


def run(program: str, folder: Path) -> None:
    subprocess.run(["sh", "-c", 'exec "$@" <&- >&- 2>&-', "", sys.executable, "-c", program, str(folder)], check=True)


def test_writes_to_closed_standard_descriptors_do_not_damage_the_database(tmp_path: Path) -> None:
    run(EMBEDDED, tmp_path)
    with phantomdb.open(tmp_path) as db:
        assert dict(db.kv.scan()) == {b"a": b"1", b"b": b"2"}


def test_a_folder_that_is_shared_stays_locked(tmp_path: Path) -> None:
    """Its server lets go of what it has got from the program that started it."""
    run(SHARED, tmp_path)
    with phantomdb.connect(tmp_path) as db:
        assert dict(db.kv.scan()) == {b"a": b"1", b"b": b"locked"}


@pytest.mark.heavy
@pytest.mark.parametrize(("closing", "closed"), [("2>&-", [2]), ("<&-", [0]), ("<&- >&- 2>&-", [0, 1, 2])])
def test_a_server_points_closed_standard_files_at_devnull(tmp_path: Path, closing: str, closed: list[int]) -> None:
    with subprocess.Popen(
        [
            "sh",
            "-c",
            f'exec "$@" {closing}',
            "",
            sys.executable,
            "-m",
            "phantomdb.cli",
            "serve",
            str(tmp_path / "db"),
            "--port",
            "0",
        ],
        stdout=subprocess.PIPE,
    ) as server:
        try:
            while not (tmp_path / "db" / "LOCK").exists():
                assert server.poll() is None
            assert {os.readlink(f"/proc/{server.pid}/fd/{number}") for number in closed} == {os.devnull}
        finally:
            server.kill()
