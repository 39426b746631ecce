"""The examples of docs/guides/postgresql.md run, in their order, against one server."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

import phantomdb
from tests.support.paths import ROOT

PAGE = ROOT / "docs" / "guides" / "postgresql.md"
BLOCK = re.compile(r"^```(sh|py|js)\n(.*?)^```", re.MULTILINE | re.DOTALL)
COMMANDS = {
    "sh": ["bash", "-eo", "pipefail", "-c"],
    "py": [sys.executable, "-c"],
    "js": ["node", "--input-type=module", "--eval"],
}


@pytest.mark.long
@pytest.mark.needs("node")
def test_the_example_of_each_client_runs(db: phantomdb.Database, port: int, programs: Path, tmp_path: Path) -> None:
    subprocess.run(
        ["npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", tmp_path, "pg@8"], check=True, timeout=600
    )
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PG")} | {
        "PATH": f"{programs}{os.pathsep}{os.environ['PATH']}",
        "PGUSER": "any",
    }
    clients = PAGE.read_text("utf-8").partition("\n## Clients\n")[2].partition("\n## ")[0]
    for language, text in BLOCK.findall(clients):
        done = subprocess.run(
            [*COMMANDS[language], text.replace("8643", str(port))],
            cwd=tmp_path,
            env=environment,
            capture_output=True,
            text=True,
            timeout=600,
            check=False,
        )
        assert done.returncode == 0, text + done.stdout + done.stderr
    assert db.sql("SELECT count(*) FROM item").scalar() == 5
    assert (
        len(
            {
                db.sql(f"SELECT sum({column}) FROM pgbench_{table}").scalar()
                for table, column in (
                    ("accounts", "abalance"),
                    ("tellers", "tbalance"),
                    ("branches", "bbalance"),
                    ("history", "delta"),
                )
            }
        )
        == 1
    )
    assert db.sql("SELECT count(*) FROM pgbench_history").scalar() == 100
