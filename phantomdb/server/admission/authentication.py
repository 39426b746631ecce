"""Who calls, and with which role.

With keys (keys.py), a caller must present one. A server that has never had keys trusts its own user (local.py).
"""

from __future__ import annotations

import hmac
import logging
import threading
from collections import Counter, defaultdict
from collections.abc import Callable
from datetime import UTC, datetime
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core.errors import PhantomError
from phantomdb.protocol.errors import Overloaded, Unauthorized
from phantomdb.query.roles import AnyRole, Role, role_named
from phantomdb.server.admission import local

if TYPE_CHECKING:
    from phantomdb.server.keys import Key, KeyRing
    from phantomdb.server.scram import Exchange
    from phantomdb.server.users.user import User

CHECKS_MAX = 100  # different secrets for one key's id that wait for their check
NO_KEYS_LEFT = (
    "all keys of this server have been removed: add one by phantomdb keys add, or delete keys.json and "
    "restart the server to admit its own user without a key"
)
NO_KEYS = "this server has no keys, so it cannot check one: send none, or add one by phantomdb keys add"
log = logging.getLogger("phantomdb.server")


class Caller(NamedTuple):
    """`name` is what current_user returns and the log shows. `key` is None for the server's user, and for the `user`
    of an application, who has come by a token or anonymously. `claims`: of an admin who runs as another role.
    `has_password`: it has proved that of its role, and has no key. `is_impersonated`: an admin runs as the role."""

    name: str
    role: AnyRole
    key: Key | None = None
    user: User | None = None
    claims: str | None = None
    has_password: bool = False
    is_impersonated: bool = False

    @property
    def is_reader(self) -> bool:
        return not isinstance(self.role, Role) or self.role < Role.WRITER


LOCAL = Caller("local", Role.ADMIN)


class Authenticator:
    """Thread-safe. `keys` None: the server has none, and cannot get any. While the file of keys cannot be read, nobody
    is admitted, and methods raise the reason as CorruptionError or StorageError."""

    def __init__(self, keys: KeyRing | None) -> None:
        self._keys = keys
        self._mutex = threading.Lock()  # guards the keys and what follows
        self.generation = 0  # increases when look() finds changed keys
        self._failure: str | None = None  # why they cannot be read, as last logged
        self._attempts: defaultdict[str, Counter[str]] = defaultdict(Counter)  # by the key's id, and by text
        self._queues: defaultdict[str, threading.Lock] = defaultdict(threading.Lock)
        self._checking = threading.Lock()  # one check at a time limits what guessing costs us

    @property
    def can_change(self) -> bool:
        return self._keys is not None

    @property
    def requires_key(self) -> bool:
        if self._keys is None:
            return False
        with self._mutex:
            return self._keys.are_required

    @property
    def has_no_keys_left(self) -> bool:
        with self._mutex:
            return self._keys is not None and self._keys.are_required and self._keys.is_empty

    @property
    def local_secret(self) -> str | None:
        """What stands in for a key while there are none, on a system that cannot identify the server's user."""
        return None if self._keys is None or self.requires_key else local.secret_in(self._keys.folder)

    def local_or_by_key(self, text: str, *, is_own_user: bool) -> Caller:
        """The caller of a connection. A key is never ignored: its holder expects a role that may be less than the
        admin's. May block; raises as by_key()."""
        if text or self.requires_key:
            return self.by_key(text)
        if not is_own_user:
            raise Unauthorized(local.refusal_of_stranger())
        return LOCAL

    def at_once(self, text: str) -> Caller | None:
        """by_key(), if that needs no check."""
        found = self._find(text)
        return found if isinstance(found, Caller) else None

    def by_key(self, text: str) -> Caller:
        """The first use of a key takes a twentieth of a second. Raises Unauthorized or Overloaded."""
        key = self._find(text)
        if isinstance(key, Caller):
            return key
        with self._mutex:
            attempts = self._attempts[key.id]
            if text not in attempts and len(attempts) >= CHECKS_MAX:
                raise Overloaded("too many new keys are waiting to be checked: connect again")
            attempts[text] += 1
            queue = self._queues[key.id]
        try:
            with queue:  # so guesses at one key delay another by one check at most
                return self.at_once(text) or self._checked(text, key)
        finally:
            with self._mutex:
                attempts[text] -= 1
                if not attempts[text]:
                    del attempts[text]

    def all(self) -> list[Key]:
        with self._mutex:
            return [] if self._keys is None else self._keys.all()

    def names(self) -> list[str]:
        return [key.name for key in self.all()]

    def offers_scram(self, user: str) -> bool:
        """Whether whoever gives this name can log in by SCRAM: it names a key with a verifier, or all keys have one."""
        keys = self.all()
        return self.requires_key and all(key.scram for key in [key for key in keys if key.name == user] or keys)

    def by_proof(self, exchange: Exchange) -> Caller:
        """Raises Unauthorized."""
        keys = self.all()
        for key in keys:
            if key.scram and exchange.proves(key.scram):
                return _caller(key)
        raise Unauthorized(NO_KEYS_LEFT if self.has_no_keys_left else "the key is not valid, or was removed")

    def by_password(self, exchange: Exchange, *, is_remote: bool) -> Caller:
        """The role whose password the exchange is about. Raises Unauthorized."""
        role = exchange.role
        assert role is not None
        if is_remote and not self.requires_key:
            raise Unauthorized("a server without keys only serves programs on its own machine")
        if not exchange.proves_password() or (role.valid_until is not None and role.valid_until <= datetime.now(UTC)):
            raise Unauthorized(f'password authentication failed for user "{role.name}"')
        if not role.can_log_in:
            raise Unauthorized(f'role "{role.name}" is not permitted to log in')
        return Caller(role.name, role.name, has_password=True)

    def _find(self, text: str) -> Caller | Key:
        """The caller, or the key that `text` must be checked against. Raises Unauthorized."""
        if self._keys is not None:
            with self._mutex:
                if (key := self._keys.remembered(text)) is not None:
                    return _caller(key)
                if (key := self._keys.candidate(text)) is not None:
                    return key
        if self.requires_key:
            raise Unauthorized(NO_KEYS_LEFT) if self.has_no_keys_left else _refusal(text)
        if (secret := self.local_secret) is None:
            raise Unauthorized(NO_KEYS)
        if not hmac.compare_digest(text.encode(errors="replace"), secret.encode()):
            raise Unauthorized(local.refusal_of_stranger())
        return LOCAL

    def _checked(self, text: str, key: Key) -> Caller:
        assert self._keys is not None
        with self._checking:
            is_right = self._keys.check(text, key)
        with self._mutex:
            if not (is_right and self._keys.has(key)):
                raise _refusal(text)
            self._keys.remember(text, key)
        return _caller(key)

    def knows(self, caller: Caller) -> bool:
        """Whether a caller who was admitted would still be."""
        if caller.user is not None:
            return caller.user.refusal is None
        if self._keys is None or caller.has_password:
            return True
        try:
            with self._mutex:
                return not self._keys.are_required if caller.key is None else self._keys.has(caller.key)
        except PhantomError:
            return False

    def require(self, caller: Caller) -> None:
        """Raises Unauthorized if the caller is no longer admitted."""
        if not self.knows(caller):
            raise Unauthorized(
                caller.user.refusal
                if caller.user
                else "the key was removed"
                if caller.key
                else "the server has keys now: send one"
            )

    def watch(self) -> Callable[[], bool]:
        """A function for one thread, which tells whether look() may find something new."""
        return bool if self._keys is None else self._keys.watch()

    def look(self) -> None:
        """Brings `generation` up to date. It raises nothing."""
        if self._keys is None:
            return
        with self._mutex:
            try:
                self.generation += self._keys.have_changed()
                self._failure = None
            except PhantomError as error:
                self.generation += 1
                if self._failure != str(error):
                    self._failure = str(error)
                    log.error("keys", extra={"facts": {"error": self._failure}})


def _caller(key: Key) -> Caller:
    return Caller(key.name, role_named(key.role), key)


def _refusal(text: str) -> Unauthorized:
    return Unauthorized("the key is not valid, or was removed" if text else None)
