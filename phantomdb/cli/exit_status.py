"""How a command reports that it has failed."""

from __future__ import annotations

import sys

EXIT_FAILED = 1


def fail(message: str) -> int:
    """Says what went wrong in one line."""
    from phantomdb.cli.drawing import shown

    # One write, since a server's log may write between two.
    print(f"phantomdb: {shown(' '.join(message.split()))}\n", end="", file=sys.stderr)
    return EXIT_FAILED
