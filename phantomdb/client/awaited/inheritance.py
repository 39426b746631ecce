"""Inheritance of the role and settings from a task to the tasks that it starts, through a context variable.

A child gets a copy of its parent's context, and so the snapshot that was current at its start. A SET cannot store its
outcome in that context, because wait_for() and gather() run a call in another task. So each call puts an open snapshot
there beforehand, which follows the task's session until the next call freezes it.

A task that is started in a transaction inherits what that has set, SET LOCAL too, and keeps it after the transaction's
end: work that was begun under a role must not go on without it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextvars import ContextVar
from types import MappingProxyType
from weakref import ref

_SNAPSHOTS: ContextVar[Mapping[ref[object], SettingsSnapshot]] = ContextVar("settings", default=MappingProxyType({}))


class SettingsSnapshot:
    """What the tasks inherit that the running task starts from now on. `client` stands for one database object. If
    `read` gives None, they inherit what the `outer` snapshot has."""

    __slots__ = ("_client", "_read", "outer")

    def __init__(
        self, client: object, read: Callable[[], dict[str, str] | None], outer: SettingsSnapshot | None = None
    ) -> None:
        self._client, self._read, self.outer = ref(client), read, outer
        self.make_current()

    def make_current(self) -> None:
        snapshots = {key: snapshot for key, snapshot in _SNAPSHOTS.get().items() if key() is not None}
        snapshots[self._client] = self
        _SNAPSHOTS.set(snapshots)

    def settings(self) -> dict[str, str] | None:
        own = self._read()
        return self.outer.settings() if own is None and self.outer is not None else own

    def freeze(self) -> None:
        """Keeps later changes from the tasks that have been started by now."""
        settings = self._read()
        self._read = lambda: settings


def current_snapshot(client: object) -> SettingsSnapshot | None:
    """Returns the snapshot of the running task, or else that of its nearest ancestor that has used `client`."""
    return _SNAPSHOTS.get().get(ref(client))
