"""Listeners, and the one thread that reads the feed for them while there are any."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Collection, Iterator
from contextlib import closing
from typing import TYPE_CHECKING

from phantomdb.core.errors import FeedLost, PhantomError
from phantomdb.core.storage.feed import WAIT_MS, open_feed
from phantomdb.query.notifications import messages
from phantomdb.query.notifications.messages import Notification
from phantomdb.query.tables.subscription import Subscription

if TYPE_CHECKING:
    from phantomdb.core.storage.feed import Feed
    from phantomdb.core.storage.store import Store
    from phantomdb.query.engine import QueryEngine

QUEUED_BYTES_MAX = 256 << 20  # that a listener may leave untaken
_ENTRY_BYTES = 200  # of a notification in memory, beside its payload

Commit = list[tuple[str, Notification]]  # with the name of its database


def _commits(cursor: Feed) -> Iterator[Commit]:
    """Yields the commits that the feed has now."""
    while (batch := cursor.next_batch()) is not None:
        yield messages.read(batch[0], [key for key, _, _ in batch[1]])


class Hub:
    """Passes the notifications of one database to its listeners. All threads may call it."""

    def __init__(self, store: Store) -> None:
        self.store = store
        # Guards the fields below and those of the listeners. The garbage collector may close one at any point.
        self.mutex = threading.RLock()
        self._told = threading.Condition(self.mutex)
        self._told_ts = 0  # listeners have all commits up to this timestamp
        self._listeners: dict[tuple[str, str], set[Listener]] = {}  # by database and channel
        self._runner: threading.Thread | None = None

    def add(self, listener: Listener, channel: str) -> None:
        """Under the mutex. The listener gets at least what is committed from now on."""
        if self._runner is None:
            cursor = open_feed(self.store, messages.PREFIX, None)
            self._runner = threading.Thread(target=self._run, args=(cursor,), name="phantomdb-notify", daemon=True)
            self._runner.start()
        self._listeners.setdefault((listener.database, channel), set()).add(listener)

    def remove(self, listener: Listener, channel: str) -> None:
        """Under the mutex."""
        listeners = self._listeners.get((listener.database, channel), set())
        listeners.discard(listener)
        if not listeners:
            self._listeners.pop((listener.database, channel), None)

    def catch_up(self) -> None:
        """Waits until the listeners have all that is committed so far."""
        self.store.check_process()
        until_ts = self.store.engine.visible_timestamp
        with self._told:
            self._told.wait_for(lambda: self._told_ts >= until_ts or self._runner is None)

    def _run(self, cursor: Feed) -> None:
        try:
            with closing(cursor):
                while self._tell(cursor):
                    cursor.wait(WAIT_MS)
        except PhantomError as error:
            with self._told:
                listeners, self._listeners, self._runner = set[Listener]().union(*self._listeners.values()), {}, None
                self._told.notify_all()
            for listener in listeners:
                listener._fail(error)

    def _tell(self, cursor: Feed) -> bool:
        """Hands out what has been committed. False: nobody listens any more."""
        now_ts = self.store.engine.visible_timestamp
        for commit in _commits(cursor):
            told = set[Listener]()
            with self._told:
                for database, notification in commit:
                    for listener in tuple(self._listeners.get((database, notification.channel), ())):
                        listener._put(notification)
                        told.add(listener)
                self._told_ts = max(self._told_ts, commit[0][1].timestamp)
                self._told.notify_all()
            for listener in told:
                listener._wake()
        with self._told:
            self._told_ts = max(self._told_ts, now_ts)
            self._runner = self._runner if self._listeners else None
            self._told.notify_all()
            return self._runner is not None


class Listener(Subscription[Notification]):
    """The notifications of some channels, each once and in the order of their commits. `since`: the timestamp of a
    commit after which they begin; None: now. Raises FeedLost if that is too long ago, and so does next() if too many
    have been left untaken."""

    def __init__(
        self,
        engine: QueryEngine,
        database: str,
        channels: Collection[str] = (),
        since: int | None = None,
        timeout_s: float | None = None,
    ) -> None:
        self._hub = hub = engine.shared(Hub, engine.store)
        super().__init__(hub.catch_up, timeout_s)
        self.database = database
        self._after: dict[str, int] = {}  # by channel: only commits after this timestamp count
        self._queue: deque[Notification] = deque()
        self._queued_bytes = 0
        for channel in channels:
            messages.check_channel(channel)
        with hub.mutex:
            self.listen_to(channels)
            if since is not None:
                try:
                    self._read_missed(since)
                except BaseException:
                    self.close()
                    raise

    def _read_missed(self, since: int) -> None:
        """Queues what was committed after `since`, and before the channels were added."""
        with closing(open_feed(self._hub.store, messages.PREFIX, since)) as cursor:
            for commit in _commits(cursor):
                for database, one in commit:
                    if database == self.database and one.timestamp <= self._after.get(one.channel, 0):
                        self._append(one)

    @property
    def channels(self) -> frozenset[str]:
        return frozenset(self._after)

    def listen_to(self, channels: Collection[str]) -> None:
        """Replaces its channels. What has come on the others and was not taken yet is dropped."""
        with self._hub.mutex:
            for channel in (dropped := self._after.keys() - set(channels)):
                self._hub.remove(self, channel)
                del self._after[channel]
            for channel in (added := set(channels) - self._after.keys()):
                self._hub.add(self, channel)
            self._after |= dict.fromkeys(added, self._hub.store.engine.visible_timestamp) if added else {}
            if dropped:
                self._queue = deque(one for one in self._queue if one.channel not in dropped)
                self._queued_bytes = sum(map(_size, self._queue))

    def _put(self, notification: Notification) -> None:
        """Called by the hub, under its mutex."""
        if notification.timestamp > self._after[notification.channel]:
            self._append(notification)

    def _append(self, notification: Notification) -> None:
        if self._error is None:
            self._queue.append(notification)
            self._queued_bytes += _size(notification)
        if self._queued_bytes > QUEUED_BYTES_MAX:
            self._queue, self._queued_bytes = deque(), 0
            self._error = FeedLost("this listener has left too many notifications untaken, and they were dropped")

    @property
    def has_any(self) -> bool:
        """Whether take_all() has something to return or to raise."""
        return bool(self._queue) or (self._error is not None and not self.is_closed)

    def _take(self) -> Notification | None:
        self._check()
        with self._hub.mutex:
            if not self._queue:
                return None
            self._queued_bytes -= _size(notification := self._queue.popleft())
        if self._queue:
            self._wake()
        return notification

    def take_all(self, bytes_max: int) -> list[Notification]:
        """Takes the notifications that have come, without waiting: whole commits, until they have about that size."""
        self._check()
        taken: list[Notification] = []
        with self._hub.mutex:
            least = self._queued_bytes - bytes_max
            while self._queue and (
                not taken or self._queued_bytes > least or (self._queue[0].timestamp == taken[-1].timestamp)
            ):
                taken.append(self._queue.popleft())
                self._queued_bytes -= _size(taken[-1])
        return taken

    def catch_up(self) -> None:
        """Waits until it has all that is committed so far."""
        self._catch_up()

    def when_ready(self, call: Callable[[], object]) -> None:
        """Registers `call`, which another thread calls whenever there may be more to take. `call` must be quick, and
        not raise."""
        self._on_ready = call

    def close(self) -> None:
        if not self._hub.store.engine.in_child:
            self.listen_to(())
            super().close()


def _size(notification: Notification) -> int:
    return _ENTRY_BYTES + len(notification.payload)
