"""`serve --backup-to`: a thread that keeps an archive up to date. In a cluster only the leader's does."""

from __future__ import annotations

import logging
import math
import threading
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, cast

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from phantomdb.backups.contents import Contents
from phantomdb.backups.places import PATIENCE_S, GivenPlaces, place_at
from phantomdb.backups.writer import NoRoomForBase, Writer
from phantomdb.core.errors import (
    CorruptionError,
    DiskFull,
    FeedLost,
    FileAlreadyExists,
    PhantomError,
    SnapshotTooOld,
    StorageError,
)
from phantomdb.core.storage.history import note_home
from phantomdb.core.storage.timestamps import moment_of
from phantomdb.core.support import clock
from phantomdb.query.errors import FeatureNotSupported, OutOfQueryMemory

if TYPE_CHECKING:
    from phantomdb.core.storage.history import History
    from phantomdb.core.storage.store import Store
    from phantomdb.query.engine import QueryEngine
    from phantomdb.server.cluster.member import Member
    from phantomdb.server.cluster.view import Host
    from phantomdb.server.options import ServerOptions

LOOK_S = 1.0  # between checks whether this node leads
RETRY_S = 5.0
REFUSED_S = 30.0  # at most, between listings of a place that is another's
CHECK_EVERY = 30  # intervals of uploads between two listings, which are slow in a large bucket
END_S = 10.0  # for the last changes when the server stops
log = logging.getLogger("phantomdb.server")


class _Interrupted(Exception):
    """The server stops, or this node no longer leads."""


class Schedule:
    """Runs from start() to close(). Any thread may read its public attributes; it is a collector of Prometheus."""

    def __init__(self, store: Store, options: ServerOptions, host: Host | None) -> None:
        self._store, self.options, self._host = store, options, host
        self.place = place_at(options.backup_to or "")
        self.error: str | None = None  # of the last attempt
        self.loss: str | None = None  # outlasts the base that makes up for it, or nobody would see it
        self.is_base_wanted = self.is_base_running = False
        self._failures = 0
        self._writer: Writer | None = None
        self._last: Writer | None = None  # stays after an error: it knows what the archive has
        self._complete_at: float | None = (
            None  # the archive has all that was committed before this time, which is monotonic
        )
        self._failing_since_s = 0.0  # while there is an error
        self._changes_due_s = self._check_due_s = self._base_due_s = 0.0
        self._base_error: str | None = None  # the last base found no room, or damage; changes may go on
        self._has_ended_well = self._has_followed = False
        self._woken, self._ending = threading.Event(), threading.Event()
        self._thread = threading.Thread(target=self._run, name="phantomdb-backups", daemon=True)

    def start(self) -> None:
        if self._store.is_attached:
            advice = "give backup_to to the process that owns the folder: phantomdb serve DIR --backup-to DESTINATION"
            self._note(FeatureNotSupported(f"an attached process makes no backups; {advice}"))
        else:
            self._thread.start()

    def close(self) -> None:
        if self._store.is_attached:
            return
        self._ending.set()
        self._woken.set()
        self._thread.join(END_S)
        if not self._has_ended_well:
            self._log("the server stops before the backups have all commits", age_s=self.age_s)

    def want_base(self) -> None:
        self.is_base_wanted = True
        self._woken.set()

    @property
    def is_in_charge(self) -> bool:
        member = None if self._host is None else self._host.member
        return member is None or (member.term.leads and member.is_sound)

    @property
    def has_failed_for_good(self) -> bool:
        """Whether the error is more than a passing one: the backups are not known to be whole, or have been failing
        for CHECK_EVERY intervals."""
        patience_s = CHECK_EVERY * self.options.backup_changes_s
        is_lasting = self._complete_at is None or time.monotonic() > self._failing_since_s + patience_s
        return self.error is not None and is_lasting

    def contents(self) -> Contents:
        return Contents({}) if self._last is None else self._last.contents()

    @property
    def history(self) -> History | None:
        """Whose backups this server writes. None: it does not own the place."""
        return None if self._last is None else self._last.history

    @property
    def age_s(self) -> float | None:
        """How much a restore would lack now. None: no backup is known."""
        if self._complete_at is not None:
            return time.monotonic() - self._complete_at
        return _age_s(spans[-1].last) if (spans := self.contents().spans()) else None

    def collect(self) -> Iterable[Metric]:
        yield CounterMetricFamily("phantomdb_backup_failures", "Attempts at a backup that failed", self._failures)
        if self.is_in_charge:
            age_s, bases = self.age_s, self.contents().whole_bases
            yield GaugeMetricFamily(
                "phantomdb_backup_age_seconds",
                "Since the backups last had every commit",
                math.inf if age_s is None else age_s,
            )
            yield GaugeMetricFamily(
                "phantomdb_backup_base_age_seconds",
                "Of the newest base backup",
                _age_s(bases[-1].end) if bases else math.inf,
            )

    # ---------------------------------------------------------------- in the thread

    def _run(self) -> None:
        while True:
            is_last, pause_s = self._ending.is_set(), min(LOOK_S, self.options.backup_changes_s)
            self._woken.clear()
            try:
                if not self.is_in_charge:
                    self._drop_writer()
                    self._last = self._complete_at = self.error = self.loss = self._base_error = None
                    self._has_ended_well = is_last
                    self._note_home()
                elif not is_last:
                    self._turn()
                elif self._writer is not None and self._writer.base is not None:
                    self._writer.add_changes()
                    self._has_ended_well = True
                    self._writer.seal()
            except _Interrupted:
                continue
            except Exception as error:  # noqa: BLE001 - backups must go on, whatever has failed
                self._note(error)
                self._drop_writer()
                if isinstance(error, FileAlreadyExists):  # the backups there are not this server's
                    self._last = self._complete_at = None
                    pause_s = max(RETRY_S, min(REFUSED_S, self.options.backup_changes_s * 3))
                elif not isinstance(error, FeedLost | SnapshotTooOld):
                    pause_s = RETRY_S
            if is_last:
                self._drop_writer()
                return
            self._woken.wait(pause_s)

    def _note_home(self) -> None:
        member = None if self._host is None else self._host.member
        if not self._has_followed and member is not None and member.elsewhere().leader:
            note_home(self._store)
            self._has_followed = True

    def _turn(self) -> None:
        writer = self._writer or self._new_writer()
        try:
            if self._is_base_due(writer):
                self._add_base(writer)
            self._keep_up()
            self._check(writer)
        except (FeedLost, SnapshotTooOld, OutOfQueryMemory):  # the next writer would meet the same commit
            self._drop_writer()
            self._new_writer(continues=False)
            log.warning("backup", extra={"facts": {"is": "beginning anew: a commit is too large, or is gone"}})
            self._woken.set()

    def _new_writer(self, *, continues: bool = True) -> Writer:
        if self._host is not None:
            self._host.require()  # a new leader may not have applied all commits yet
        keep_s = self.options.backup_keep_s
        writer = Writer(self._store, self.place, continues=continues, keep_s=keep_s, again=self._again)
        self._writer = self._last = writer
        return writer

    def _is_base_due(self, writer: Writer) -> bool:
        if self.is_base_wanted:
            return True
        if time.monotonic() < self._base_due_s:
            return False
        return writer.base is None or writer.needs_base or writer.ages.of(writer.base) >= self.options.backup_every_s

    def _add_base(self, writer: Writer) -> None:
        began = time.monotonic()
        if writer.base is not None:
            self.loss = None
        self.is_base_running, self.is_base_wanted = True, False
        member = None if self._host is None else self._host.member
        try:
            writer.add_base(self._keep_up, None if member is None else cast("Member", member).group_backups.ask)
        except NoRoomForBase as error:
            self._note(DiskFull(f"{error}; make room there, or shorten --backup-keep-s"))
            self._put_base_off()
            return
        except CorruptionError as error:  # of the database: the uploads of commits must not hide it
            self._note(error)
            self._put_base_off()
            self._drop_writer()
            raise _Interrupted from None
        finally:
            self.is_base_running = False
        self._complete_at, self.error, self._base_error = max(began, self._complete_at or 0), None, None
        log.info("backup", extra={"facts": {"to": self.place.name, "seconds": round(time.monotonic() - began, 3)}})
        try:
            writer.remove_outdated(self._keep_up)
        except FileAlreadyExists:
            raise
        except StorageError as error:  # the next base tries again
            self._note(error)
            writer.add_changes()

    def _put_base_off(self) -> None:
        options, self._base_error = self.options, self.error
        self._base_due_s = time.monotonic() + min(options.backup_every_s, CHECK_EVERY * options.backup_changes_s)

    def _keep_up(self) -> None:
        if self._ending.is_set() or not self.is_in_charge:
            raise _Interrupted
        if self._writer is not None and time.monotonic() >= self._changes_due_s:
            began = time.monotonic()
            self._changes_due_s = began + self.options.backup_changes_s
            self._writer.add_changes()
            if self._writer.base is None:
                return
            if self._writer.needs_check():
                self._check_due_s = 0.0
            else:
                self._complete_at, self.error = began, self._base_error

    def _check(self, writer: Writer) -> None:
        """Uploads go on succeeding after somebody has emptied the place."""
        if time.monotonic() < self._check_due_s:
            return
        self._check_due_s = time.monotonic() + CHECK_EVERY * self.options.backup_changes_s
        try:
            fault = writer.check()
        except FileAlreadyExists:
            raise
        except StorageError as error:  # the writer keeps its place in the log
            self._note(error)
            return
        if fault is not None:
            self._complete_at, self.loss = None, fault
            self._note(StorageError(fault))

    def _drop_writer(self) -> None:
        writer, self._writer = self._writer, None
        if writer is not None:
            writer.close()

    def _again(self, error: StorageError, so_far_s: float) -> bool:
        """Whether to repeat an upload. Meanwhile the database keeps its log and versions for us."""
        if so_far_s >= PATIENCE_S or not self.is_in_charge:
            return False
        self._note(error)
        return not self._ending.wait(min(RETRY_S, self.options.backup_changes_s))

    def _note(self, error: Exception) -> None:
        is_ours = isinstance(error, PhantomError)
        message = str(error) if is_ours else "internal error; the server's log has the traceback"
        self._failures += 1
        if self.error is None:
            self._failing_since_s = time.monotonic()
        if message != self.error:
            self._log(message, exc_info=not is_ours)
        self.error = message

    def _log(self, error: str, *, exc_info: bool = False, **more: object) -> None:
        """Our log takes the first line as the event. The second is for that of a program, which shows no facts."""
        facts = {"to": self.place.name, **more, "error": error}
        log.error("backup\nto %s: %s", self.place.name, error, extra={"facts": facts}, exc_info=exc_info)


class Schedules:
    """The running schedules of one database. Applications that name the same place share one, since two writers would
    take it from each other; uvicorn.run("main:app"), for one, makes the application twice."""

    def __init__(self, engine: QueryEngine) -> None:
        self._mutex, self._given = threading.Lock(), engine.shared(GivenPlaces)
        self._by_place: dict[str, Schedule] = {}
        self._users: Counter[str] = Counter()

    @contextmanager
    def running(self, store: Store, options: ServerOptions, host: Host | None) -> Iterator[Schedule]:
        new = Schedule(store, options, host)
        name = new.place.name
        with self._mutex:
            if (schedule := self._by_place.setdefault(name, new)) is new:
                self._given[name] = new.place
                new.start()
            elif _times(schedule.options) != _times(options):
                log.warning("another application already makes backups to %s; its backup_..._s options hold", name)
            self._users[name] += 1
        try:
            yield schedule
        finally:
            with self._mutex:
                self._users[name] -= 1
                if not self._users[name]:
                    del self._given[name]
                    self._by_place.pop(name).close()


def _times(options: ServerOptions) -> tuple[float, float, float]:
    return options.backup_every_s, options.backup_changes_s, options.backup_keep_s


def _age_s(timestamp: int) -> float:
    return max(clock.unix_s() - moment_of(timestamp).timestamp(), 0.0)
