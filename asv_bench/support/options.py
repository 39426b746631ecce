"""The command line that all scripts share."""

from __future__ import annotations

import argparse
import sys


class Parser(argparse.ArgumentParser):
    """Adds --tiny, which stands for the arguments in `tiny`. Tests start every script with it."""

    def __init__(self, description: str | None, *, tiny: str) -> None:
        super().__init__(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
        self.add_argument("--tiny", action="store_true", help="only show that it works: the figures mean nothing")
        self._tiny = tiny.split()

    def parse_args(self) -> argparse.Namespace:
        options = super().parse_args()
        return super().parse_args([*sys.argv[1:], *self._tiny]) if options.tiny else options


def this_script() -> list[str]:
    """The command that starts the running script once more, without arguments."""
    return [sys.executable, "-m", sys.modules["__main__"].__spec__.name]
