"""The settings of a session, and how the end of a transaction undoes changes to them.

A frontend declares the settings and checks their values (frontends/sql/settings/). The core keeps their texts, and the
few that it acts on also in their parsed form.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import lru_cache
from typing import TYPE_CHECKING, Literal, Self

from msgspec import Struct

from phantomdb.core._ext.support import require_thread
from phantomdb.core.storage.transactions import Isolation
from phantomdb.query._ext.state import SettingsFields
from phantomdb.query.catalog.objects import DEFAULT_SCHEMA

if TYPE_CHECKING:
    from phantomdb.core.storage.locks import Owner
    from phantomdb.query.roles import AnyRole
    from phantomdb.query.types.styles import Styles

ExecutorName = Literal["row", "vector"]

_DEFAULT_STYLES = {
    "datestyle": "ISO, MDY",
    "intervalstyle": "postgres",
    "bytea_output": "hex",
    "extra_float_digits": "",
}
_NO_CHANNELS: frozenset[str] = frozenset()
IN_MIGRATION = "phantomdb.in_migration"  # see SessionState.defines_exclusively
EXTRA_CHECKS = frozenset(("shadowed_variables", "strict_multi_assignment", "too_many_rows"))


class PlpgsqlOptions(Struct, frozen=True, cache_hash=True):
    """The settings `plpgsql.*`. `checks`: those of EXTRA_CHECKS that are on; `errors`: those that do not only warn."""

    tests_asserts: bool
    prints_parameters: bool
    variable_conflict: str
    checks: frozenset[str]
    errors: frozenset[str]


def checks_in(text: str) -> frozenset[str]:
    """Returns the words of `plpgsql.extra_errors` or `extra_warnings`."""
    if text.lower() in ("all", "none", ""):
        return EXTRA_CHECKS if text.lower() == "all" else frozenset()
    return frozenset([word.strip().lower() for word in text.split(",")])


@lru_cache(maxsize=64)
def _plpgsql_options(asserts: str, prints: str, conflict: str, errors: str, warnings: str) -> PlpgsqlOptions:
    raised = checks_in(errors)
    return PlpgsqlOptions(asserts == "on", prints == "on", conflict, raised | checks_in(warnings), raised)


def plpgsql_options(values: dict[str, str]) -> PlpgsqlOptions:
    return _plpgsql_options(
        values.get("plpgsql.check_asserts", "on"),
        values.get("plpgsql.print_strict_params", "off"),
        values.get("plpgsql.variable_conflict", "error"),
        values.get("plpgsql.extra_errors", "none"),
        values.get("plpgsql.extra_warnings", "none"),
    )


class Scope(Struct, frozen=True):
    """Everything in a session, beside the catalog, on which the plan of a text depends. Plan caches use it as a key.
    A session gets a new object with each change, so the fast paths compare scopes by identity."""

    search_path: tuple[str, ...]
    timezone: str
    role: AnyRole
    applies_policies: bool  # False: a statement that a policy concerns is refused (row_security = off)
    styles: Styles | None  # None: the default formats of dates, intervals and bytes
    role_id: int  # of a role of CREATE ROLE; else 0
    functions_generation: int  # of the Python functions
    plpgsql: PlpgsqlOptions = plpgsql_options({})

    def guard_key(self) -> tuple[AnyRole, bool, Styles | None, int, int]:
        """Returns the fields that still matter once a statement is bound, when query/access adds policies to it."""
        return self.role, self.applies_policies, self.styles, self.role_id, self.functions_generation


class SettingsSnapshot(Struct, frozen=True):
    """A copy of the settings, for Settings.restore()."""

    values: dict[str, str]
    search_path: tuple[str, ...]
    statement_timeout_s: float | None
    default_isolation: Isolation
    lock_timeout_s: float
    only_executor: ExecutorName | None
    channels: frozenset[str]


# The settings at a savepoint, and those that a commit would have left then; None: as when the transaction began.
SettingsMark = tuple[SettingsSnapshot, SettingsSnapshot | None] | None


class Settings(SettingsFields):
    """What SET and LISTEN change in a session. `lock_owner` holds the session's advisory locks and its lock timeout.
    `after_restore` is called when earlier settings are back, since the role and the scope follow from them."""

    __slots__ = ("_after_commit", "_after_restore", "_lock_owner", "after_rollback", "channels", "search_path")

    def __init__(self, lock_owner: Owner, after_restore: Callable[[], None]) -> None:
        self._lock_owner, self._after_restore = lock_owner, after_restore
        self.values = {}  # the texts of the settings that have been set, by name
        self.default_isolation = "serializable"
        self.only_executor = None  # None: whichever fits
        self.statement_timeout_s = None
        self.after_rollback: SettingsSnapshot | None = None  # None: the open transaction has changed no setting
        self.search_path: tuple[str, ...] = (DEFAULT_SCHEMA,)  # set it through Session.search_path
        self.channels = _NO_CHANNELS  # of LISTEN
        self._after_commit: SettingsSnapshot | None = None  # None: there was no SET LOCAL

    def set_values(self, values: dict[str, str]) -> None:
        """Replaces `values` by a copy of these."""
        self.values = dict(values)

    @property
    def lock_timeout_s(self) -> float:
        """How long a statement waits for one lock; it may be infinite."""
        return self._lock_owner.timeout_s

    @lock_timeout_s.setter
    def lock_timeout_s(self, timeout_s: float) -> None:
        self._lock_owner.timeout_s = timeout_s

    def styles(self) -> Styles | None:
        """Returns the formats of dates, intervals, bytes and floats, or None if they are the defaults."""
        values = self.values
        if values.keys().isdisjoint(_DEFAULT_STYLES):
            return None
        chosen = [values.get(name, default) for name, default in _DEFAULT_STYLES.items()]
        if chosen[-1] and int(chosen[-1]) > 0:
            chosen[-1] = ""
        if chosen == list(_DEFAULT_STYLES.values()):
            return None
        from phantomdb.query.types.styles import Styles

        return Styles(*chosen[0].split(", "), *chosen[1:])

    def snapshot(self) -> SettingsSnapshot:
        return SettingsSnapshot(
            dict(self.values),
            self.search_path,
            self.statement_timeout_s,
            self.default_isolation,
            self.lock_timeout_s,
            self.only_executor,
            self.channels,
        )

    def restore(self, snapshot: SettingsSnapshot) -> None:
        self.set_values(snapshot.values)
        self.search_path, self.statement_timeout_s = snapshot.search_path, snapshot.statement_timeout_s
        self.default_isolation, self.only_executor = snapshot.default_isolation, snapshot.only_executor
        self.lock_timeout_s, self.channels = snapshot.lock_timeout_s, snapshot.channels
        self._after_restore()

    # ---------------------------------------------------------------- in a transaction

    def change_in_transaction(self, change: Callable[[], None], *, is_local: bool) -> None:
        """Calls `change`, and remembers how a rollback undoes it. A commit undoes it, too, if it `is_local`."""
        if is_local and self._after_commit is not None:  # the transaction's end undoes it already
            change()
            return
        before = self.snapshot()
        change()
        self.after_rollback = self.after_rollback or before
        if is_local:
            self._after_commit = before
        elif self._after_commit is not None:
            now = self.snapshot()
            self.restore(self._after_commit)
            change()
            self._after_commit = self.snapshot()
            self.restore(now)

    @property
    def has_changes_to_commit(self) -> bool:
        """Whether a commit would leave other values than the transaction began with."""
        before, after = self.after_rollback, self._after_commit
        return before is not None and before.values != (self.values if after is None else after.values)

    def mark(self) -> SettingsMark:
        """Returns what return_to() needs, for a savepoint."""
        return None if self.after_rollback is None else (self.snapshot(), self._after_commit)

    def return_to(self, mark: SettingsMark) -> None:
        """Undoes the changes since mark()."""
        if self.after_rollback is not None:
            now, self._after_commit = mark or (self.after_rollback, None)
            self.restore(now)

    def end_transaction(self, is_committed: bool) -> None:
        """Undoes the changes that do not outlast the transaction."""
        snapshot = self._after_commit if is_committed else self.after_rollback
        if snapshot is not None:
            self.restore(snapshot)
        self.after_rollback = self._after_commit = None


class Notices(list[str]):
    """The notices of a session. Each is held against client_min_messages as it is added: by the time it is sent, the
    function or the transaction for which that was set may have ended."""

    __slots__ = ("_settings",)

    def __init__(self, settings: Settings) -> None:
        self._settings = settings

    def append(self, notice: str) -> None:
        from phantomdb.query.state.notices import SEVERITIES, Muted, Notice

        require_thread()  # the loop sends none
        least = self._settings.values.get("client_min_messages", "notice").upper().rstrip("12345")
        whole = notice if isinstance(notice, Notice) else Notice(notice)
        if SEVERITIES.index(whole.severity) < SEVERITIES.index(least):
            notice = Muted(whole, whole.severity, whole.sqlstate, whole.detail, whole.hint)
        super().append(notice)

    def extend(self, notices: Iterable[str]) -> None:
        for notice in notices:
            self.append(notice)

    def __iadd__(self, notices: Iterable[str]) -> Self:  # type: ignore[override, misc]
        self.extend(notices)
        return self
