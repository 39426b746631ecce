"""The examples of the pages on HTTP and the clients' protocol work against a server."""

from __future__ import annotations

import re
import subprocess
from urllib.parse import urlsplit

import pytest

from tests.support.pages import blocks
from tests.support.paths import ROOT
from tests.support.server.served import served, shared_database

PAGE = ROOT / "docs" / "reference" / "http.md"
END = "-- end of a command --"


@pytest.mark.slow
def test_commands_answer_as_shown() -> None:
    found = re.search(r"```console\n(.*?)```", PAGE.read_text("utf-8"), re.DOTALL)
    assert found is not None
    commands = [part.partition("\n") for part in re.split(r"^\$ ", found[1], flags=re.MULTILINE)[1:]]
    with served("") as client:
        script = "".join(f"{command}\necho '{END}'\n" for command, _, _ in commands)
        script = script.replace("http://127.0.0.1:8642", str(client.base_url).rstrip("/"))
        output = subprocess.run(["bash", "-c", script], capture_output=True, text=True, check=True, timeout=60).stdout
    for (command, _, shown), printed in zip(commands, output.split(END + "\n"), strict=False):
        assert _timeless(printed).strip() == _timeless(shown).strip(), command


def test_the_client_of_the_protocol_page_runs() -> None:
    _, program = blocks(PAGE.with_name("protocol.md").read_text("utf-8"))[0]
    assert "127.0.0.1:8643" in program
    with shared_database() as url:
        exec(program.replace("127.0.0.1:8643", urlsplit(url).netloc), {})


def _timeless(text: str) -> str:
    return re.sub(r'"time_ms":[\d.]+', '"time_ms":0', text).replace("\r", "")
