"""The memory and the processors that this process may use: the machine's, or less in a container.

A container's limits stand in the files of its control group, and of the groups above it (cgroups 1 and 2).
"""

from __future__ import annotations

import contextlib
import math
import os
from collections.abc import Iterator

from phantomdb.core.support.system import usable_processors

OWN_GROUPS, GROUPS = "/proc/self/cgroup", "/sys/fs/cgroup"


def memory_bytes() -> int:
    limits = [*_numbers("", "memory.max"), *_numbers("", "memory.high"), *_numbers("memory", "memory.limit_in_bytes")]
    physical = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    return min([physical, *(numbers[0] for numbers in limits), *_inherited_memory()])


def _inherited_memory() -> Iterator[int]:
    """In cgroups 1, the limit of groups that a container cannot see, as in a task of AWS ECS."""
    for folder in _folders("memory"):
        for line in _text(os.path.join(folder, "memory.stat")).splitlines():
            name, _, number = line.partition(" ")
            if name == "hierarchical_memory_limit" and number.isdecimal() and int(number):
                yield int(number)


def processor_count() -> int:
    """A quota of one and a half processors counts as two."""
    quotas = [*_numbers("", "cpu.max"), *_numbers("cpu", "cpu.cfs_quota_us", "cpu.cfs_period_us")]
    return min([usable_processors(), *(math.ceil(numbers[0] / numbers[-1]) for numbers in quotas)])


def _numbers(controller: str, *names: str) -> Iterator[list[int]]:
    """The numbers in these files, for each group that sets a limit by them; "max" and -1 stand for none."""
    for folder in _folders(controller):
        words = [word for name in names for word in _text(os.path.join(folder, name)).split()]
        if words and all(word.isdecimal() and int(word) for word in words):
            yield [int(word) for word in words]


def _folders(controller: str) -> Iterator[str]:
    """The process's group and those above it; `controller` is empty in cgroups 2. Inside a container the first ones may
    not exist, since its own group is mounted as the topmost."""
    for line in _text(OWN_GROUPS).splitlines():
        controllers, _, path = line.partition(":")[2].partition(":")
        if controller in controllers.split(","):
            parts = [part for part in path.split("/") if part]
            for depth in range(len(parts), -1, -1):
                yield os.path.join(GROUPS, controller, *parts[:depth])


def _text(path: str) -> str:
    with contextlib.suppress(OSError), open(path, "rb", buffering=0) as file:
        return os.fsdecode(file.read())
    return ""
