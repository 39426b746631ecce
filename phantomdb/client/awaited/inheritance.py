"""Inheritance of the role and settings from a task to the tasks that it starts, through a context variable.

A child gets a copy of its parent's context, and so the snapshot that was current at its start. A SET cannot store its
outcome in that context, because wait_for() and gather() run a call in another task. So each call puts an open snapshot
there beforehand, which follows the task's session until the next call freezes it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextvars import ContextVar
from types import MappingProxyType
from weakref import ref

_SNAPSHOTS: ContextVar[Mapping[ref[object], SettingsSnapshot]] = ContextVar("settings", default=MappingProxyType({}))


class SettingsSnapshot:
    """What the tasks inherit that the running task starts from now on. `client` stands for one database object."""

    __slots__ = ("read",)

    def __init__(self, client: object, read: Callable[[], dict[str, str]]) -> None:
        self.read = read
        snapshots = {key: snapshot for key, snapshot in _SNAPSHOTS.get().items() if key() is not None}
        snapshots[ref(client)] = self
        _SNAPSHOTS.set(snapshots)

    def freeze(self) -> None:
        """Keeps later changes from the tasks that have been started by now."""
        settings = self.read()
        self.read = lambda: settings


def settings_of_parent(client: object) -> dict[str, str]:
    """Returns the settings of the nearest ancestor that has used `client`, as they were at its child's start."""
    snapshot = _SNAPSHOTS.get().get(ref(client))
    return {} if snapshot is None else snapshot.read()
