"""phantomdb dev."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest
from typer.testing import CliRunner

import phantomdb
from phantomdb.cli.app import app as command_line
from phantomdb.cli.dev import databases
from phantomdb.errors import MigrationFailed
from tests.support.cluster.servers import eventually
from tests.support.paths import environment
from tests.support.waiting import PATIENCE_S

BUY = "mutation { buy(productId: 1) { id } }"
LOGIN = """
@app.authenticate
def nobody(request): ...
"""


class Dev:
    """The command in a new project. Each of its processes has the pipe of its output, so that ends with the last."""

    def __init__(self, folder: Path, more_code: str = "") -> None:
        CliRunner().invoke(command_line, ["new", str(folder)])
        self.folder, self.code = folder, (folder / "shop.py").read_text() + more_code
        self.save("shop.py", self.code)
        line = [sys.executable, "-m", "phantomdb", "dev", "shop:app", "--port", "0"]
        self.process = subprocess.Popen(
            line, cwd=folder, env=environment(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )

    def save(self, name: str, text: str) -> None:
        (new := self.folder / "new.tmp").write_text(text)
        new.replace(self.folder / name)

    def shown(self, pattern: str) -> re.Match[str]:
        """Reads on until a line has the pattern."""
        return next(found for line in self.process.stdout if (found := re.search(pattern, line)))

    def served(self) -> None:
        self.url, self.key = self.shown(r"served at (http://127\.0\.0\.1:\d+)(?:/#key=(\S+))?").groups()

    def post(self, text: str, **headers: str) -> Any:
        return httpx.post(f"{self.url}/graphql", json={"query": text}, headers=headers, timeout=PATIENCE_S).json()


@pytest.fixture
def dev(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Dev]:
    dev = Dev(tmp_path / "shop", getattr(request, "param", ""))
    try:
        dev.served()
        yield dev
    finally:
        dev.process.kill()
        dev.process.communicate(timeout=PATIENCE_S)


@pytest.mark.slow
@pytest.mark.heavy
def test_each_save_is_served_and_a_wrong_one_is_shown(dev: Dev) -> None:
    dev.post('mutation { insertProduct(rows: {name: "tea", stock: 9}) { id } }')
    assert dev.post(BUY) == {"data": {"buy": {"id": 1}}}
    dev.shown(r"ms +shop\.py:16  UPDATE product SET .*\(1 row\)")
    for name, text, shown in [
        ("shop.py", dev.code + "def (", "SyntaxError"),
        ("shop.py", dev.code + "import os; os._exit(3)", "ended with status 3"),
        ("migrations/0002.sql", "ALTER TABLE product ADD price intt", "0002.sql, line 1"),
    ]:
        dev.save(name, text)
        dev.shown(shown)
        assert dev.post(BUY)["errors"][0]["extensions"]["code"] == "not_started"
        dev.save(name, dev.code if name == "shop.py" else "ALTER TABLE product ADD price int")
        dev.served()
    dev.save("migrations/0002.sql", "ALTER TABLE product ADD cost int")
    dev.served()
    assert dev.post("{ product { stock cost } }") == {"data": {"product": [{"stock": 8, "cost": None}]}}
    schema = dev.folder / "schema.graphql"  # written after a server is ready, and the earlier ones may have ended first
    eventually(lambda: schema.exists() and "cost: Int" in schema.read_text())
    dev.process.send_signal(signal.SIGTERM)
    assert "Traceback" not in dev.process.communicate(timeout=PATIENCE_S)[0] and dev.process.returncode == 0


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    "dev", [f"{LOGIN}import subprocess; subprocess.Popen(['sleep', '600'])"], indirect=True, ids=["login"]
)
def test_with_a_login_it_prints_a_key_and_nothing_outlives_a_kill(dev: Dev) -> None:
    assert "unauthorized" in str(dev.post("{ product { id } }"))
    assert dev.post("{ product { id } }", Authorization=f"Bearer {dev.key}") == {"data": {"product": []}}
    dev.save("shop.py", dev.code + "\n")
    key = dev.key
    dev.served()
    assert dev.key == key
    os.kill(dev.process.pid, signal.SIGKILL)
    dev.process.communicate(timeout=PATIENCE_S)
    with pytest.raises(httpx.ConnectError):
        dev.post(BUY)


def test_each_list_of_migrations_keeps_its_rows(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (steps := tmp_path / "steps").mkdir()

    def rows(second: str, change: str) -> list[tuple[object, ...]]:
        (steps / "1.sql").write_text("CREATE TABLE item (id int PRIMARY KEY)")
        if second:
            (steps / "2.sql").write_text(f"ALTER TABLE item ADD {second}")
        databases.migrated(tmp_path / "top", phantomdb.App(migrations=steps))
        with phantomdb.open(tmp_path / "top/data") as db:
            return db.sql(f"{change}; SELECT * FROM item ORDER BY 1").fetchall()

    monkeypatch.setattr(databases, "OTHERS_MAX", 1)
    assert rows("", "INSERT INTO item VALUES (1)") == [(1,)]
    assert rows("a int DEFAULT 5", "INSERT INTO item VALUES (2)") == [(1, 5), (2, 5)]
    with pytest.raises(MigrationFailed):
        rows("a intt", "")
    assert rows("a text DEFAULT 'x'", "") == [(1, "x")]
    assert rows("a int DEFAULT 5", "") == [(1, 5), (2, 5)]
    assert rows("b bool", "") == [(1, None)]
    assert len(list((tmp_path / "top/databases").iterdir())) == 4  # none, 1, 1 and 2, and the one served before
    assert rows("a int DEFAULT 5", "") == [(1, 5), (2, 5)]
