"""Processor time, of this process and of others. It needs Linux."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path


def work_s(work: Callable[[], object]) -> float:
    """The processor time of a call, in all threads of this process."""
    began = time.process_time()
    work()
    return time.process_time() - began


def own_s(process: int) -> float:
    """The processor time of a process without its children, to the nanosecond."""
    return time.clock_gettime(~process << 3 | 2)  # the clock that clock_getcpuclockid() gives


def children_of(process: int) -> list[int]:
    children: list[int] = []
    with suppress(OSError):  # the process has ended
        for thread in Path(f"/proc/{process}/task").iterdir():
            with suppress(OSError):  # the thread has ended
                children += map(int, (thread / "children").read_text().split())
    return children


def processor_s(process: int) -> float:
    """The processor time of a process and all its children. Those that have ended count in ticks of 10 ms."""
    try:
        ticks = sum(map(int, Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()[13:15]))
        return own_s(process) + ticks / os.sysconf("SC_CLK_TCK") + sum(map(processor_s, children_of(process)))
    except OSError:  # the process has ended
        return 0.0
