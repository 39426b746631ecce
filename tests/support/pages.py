"""How tests find the examples in the pages of the manual, and run their commands."""

from __future__ import annotations

import os
import re
import select
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

from tests.support.paths import environment
from tests.support.waiting import PATIENCE_S

PYTHON_BLOCK = re.compile(r"^```python\n(.*?)^```", re.MULTILINE | re.DOTALL)
_END = b"-- end of a command --\n"


def python_of(page: Path) -> str:
    """All Python of a page as one program with the page's own line numbers."""
    text = page.read_text("utf-8")
    lines = [""] * (text.count("\n") + 1)
    for found in PYTHON_BLOCK.finditer(text):
        first = text.count("\n", 0, found.start(1))
        block = found[1].splitlines()
        lines[first : first + len(block)] = block
    return "\n".join(lines)


def blocks(page: str) -> list[tuple[str, str]]:
    """The language and the text of each block of code."""
    return re.findall(r"^```(\w*)\n(.*?)^```", page, re.MULTILINE | re.DOTALL)


def commands(block: str) -> list[tuple[str, str]]:
    """The commands of a `console` block, each with the output that is shown below it."""
    return re.findall(r"^\$ ((?:.*\\\n)*.*)\n((?:(?!\$ ).*\n)*)", block, re.MULTILINE)


def is_as_shown(printed: str, shown: str) -> bool:
    """Compares output, apart from its padding. Three dots stand for the part of a line that differs from run to run."""
    printed, shown = (re.sub(r"[ \t]+", " ", text).replace(" \n", "\n").strip() for text in (printed, shown))
    return bool(re.fullmatch(".*".join(map(re.escape, shown.split("..."))), printed))


class Terminal:
    """One Bash in a folder, with this environment's `python` and `phantomdb`. close() kills all that it has started."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
        self._bash = subprocess.Popen(
            ["bash"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            bufsize=0,
            cwd=folder,
            env=environment() | {"PATH": path, "PYTHONUNBUFFERED": "1", "no_proxy": "*"},
            start_new_session=True,
        )

    def save(self, block: str) -> None:
        """Saves a block of code under the name in its first line, which is a comment."""
        path = self.folder / block.split()[1]
        path.parent.mkdir(exist_ok=True)
        path.write_text(block, "utf-8")

    def run(self, command: str, lines_min: int = 0) -> str:
        """Returns what the command prints. For one that goes to the background, it waits for `lines_min` lines."""
        self._bash.stdin.write(f"{{ {command}\n}} < /dev/null; printf -- '{_END.decode()}'\n".encode())
        printed = b""
        while _END not in printed or printed.count(b"\n") <= lines_min:
            is_ready = select.select([self._bash.stdout], [], [], PATIENCE_S)[0]
            more = self._bash.stdout.read(1 << 16) if is_ready else b""
            assert more, f"$ {command}\n{printed.decode()}"
            printed += more
        return printed.replace(_END, b"").decode()

    def close(self) -> None:
        with self._bash, suppress(ProcessLookupError):
            os.killpg(self._bash.pid, signal.SIGKILL)
