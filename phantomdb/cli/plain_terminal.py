"""The keyboard side of the shell without prompt_toolkit: a prompt, and what Python's readline gives."""

from __future__ import annotations

import contextlib
from typing import TYPE_CHECKING

from phantomdb.cli.statements import StatementScanner

if TYPE_CHECKING:
    from phantomdb.cli.shell_state import ShellState

HINT = "pip install 'phantomdb[cli]' brings completion, colours and a history that lasts."
WORDS = {"help": "\\?", "quit": "\\q", "exit": "\\q"}  # only at the start of a statement


class PlainTerminal:
    """Like Terminal, but line by line."""

    def __init__(self) -> None:
        with contextlib.suppress(ImportError):
            import readline  # noqa: F401 - input() edits with it

    def read(self, shell: ShellState) -> str | None:
        """The next input; None at its end (Ctrl-D). Raises KeyboardInterrupt."""
        lines: list[str] = []
        prompt = f"{shell.sql.session.name}{shell.state}> "
        try:
            while True:
                lines.append(input("> ".rjust(len(prompt), ".") if lines else prompt))
                if is_complete(text := "\n".join(lines)):
                    return text
        except EOFError:
            return None


def is_complete(text: str) -> bool:
    """Whether Return submits this input."""
    if not text.strip() or text.lstrip().startswith("\\") or text.strip().lower() in WORDS:
        return True
    scanner = StatementScanner()
    scanner.feed(text + "\n")
    return scanner.is_blank
