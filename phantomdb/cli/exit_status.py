"""How a command reports that it has failed."""
from __future__ import annotations

import sys

EXIT_FAILED = 1


def fail(message: str) -> int:
    """Says what went wrong in one line."""
    from phantomdb.cli.drawing import shown
    print("phantomdb: " + shown(" ".join(message.split())), file=sys.stderr)
    return EXIT_FAILED
