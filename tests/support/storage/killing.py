"""Kills a process that reports what it has done."""

from __future__ import annotations

import os
import select
import signal
import subprocess
import time

START_S = 60.0


def kill_after(child: subprocess.Popen[bytes], seconds: float) -> bytes:
    """Kills the child so long after its first word; everything it said."""
    assert child.stdout is not None
    assert child.stderr is not None
    said = b""
    deadline = time.monotonic() + START_S
    while not said:
        ready, _, _ = select.select([child.stdout], [], [], deadline - time.monotonic())
        assert ready, "the child does not begin"
        said = os.read(child.stdout.fileno(), 1 << 16)
        assert said, child.stderr.read().decode()
    deadline = time.monotonic() + seconds
    while (left := deadline - time.monotonic()) > 0:
        if select.select([child.stdout], [], [], left)[0]:
            part = os.read(child.stdout.fileno(), 1 << 16)
            assert part, child.stderr.read().decode()
            said += part
    child.send_signal(signal.SIGKILL)
    said += child.stdout.read()
    assert child.wait() == -signal.SIGKILL
    assert child.stderr.read() == b""
    child.stdout.close()
    child.stderr.close()
    return said
