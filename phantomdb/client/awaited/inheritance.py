"""Inheritance of the role and settings from a task to the tasks that it starts, through a context variable.

A child gets a copy of its parent's context, and so the snapshot that was current at its start. A SET cannot store its
outcome in that context, because wait_for() and gather() run a call in another task. So each call puts an open snapshot
there beforehand, which follows the task's session until the next call freezes it.

A task that is started in a transaction inherits what that has set, SET LOCAL too, and keeps it after the transaction's
end: work that was begun under a role must not go on without it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from contextvars import ContextVar
from types import MappingProxyType
from weakref import ref

from phantomdb.client.states import SessionState

_SNAPSHOTS: ContextVar[Mapping[ref[object], SettingsSnapshot]] = ContextVar("settings", default=MappingProxyType({}))


class SettingsSnapshot:
    """What the tasks inherit that the running task starts from now on. `client` stands for one database object."""

    __slots__ = ("_client", "read")

    def __init__(self, client: object, read: Callable[[], dict[str, str] | None]) -> None:
        self._client, self.read = ref(client), read
        self.make_current()

    def make_current(self) -> None:
        snapshots = {key: snapshot for key, snapshot in _SNAPSHOTS.get().items() if key() is not None}
        snapshots[self._client] = self
        _SNAPSHOTS.set(snapshots)

    def freeze(self) -> None:
        """Keeps later changes from the tasks that have been started by now."""
        settings = self.read()
        self.read = lambda: settings


class BlockSnapshots:
    """The snapshots of the running task inside the block of a transaction, which has `session`."""

    def __init__(self, client: object, session: SessionState) -> None:
        self._client, self._task, self._outer = client, asyncio.current_task(), current_snapshot(client)
        at_begin = None if self._outer is None else self._outer.read()
        self._read = lambda: at_begin if session.transaction_settings is None else session.transaction_settings
        self._open = SettingsSnapshot(client, self._read)

    def renew(self) -> None:
        """Called when a call of the transaction is made. Those of other tasks, or in an inner block, change nothing."""
        if current_snapshot(self._client) is self._open and asyncio.current_task() is self._task:
            self._open.freeze()
            self._open = SettingsSnapshot(self._client, self._read)

    def freeze(self) -> None:
        """Called before the transaction ends."""
        self._open.freeze()

    def end(self) -> None:
        if self._outer is not None:
            self._outer.make_current()


def current_snapshot(client: object) -> SettingsSnapshot | None:
    """Returns the snapshot of the running task, or else that of its nearest ancestor that has used `client`."""
    return _SNAPSHOTS.get().get(ref(client))
