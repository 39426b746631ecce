"""What all protocols of one server share."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from phantomdb.server._ext import Counters
from phantomdb.server.admission.authentication import Authenticator
from phantomdb.server.admission.limits import limits_of
from phantomdb.server.admission.watchdog import Watchdog
from phantomdb.server.keys import FILE_NAME, KeyRing
from phantomdb.server.options import ServerOptions

if TYPE_CHECKING:
    from phantomdb.server.admission.quotas import Quota
    from phantomdb.server.admission.slots import AdmissionSlots


class Port(Protocol):
    """Listening sockets, and the thread that serves them."""

    @property
    def is_alive(self) -> bool: ...

    def count(self) -> None:
        """Adds the requests to the counters that are not in them yet. Any thread may call this."""


class Admission:
    """Thread-safe."""

    def __init__(self, options: ServerOptions | None = None, keys: KeyRing | None = None) -> None:
        self.options = options or ServerOptions()
        self.keys = Authenticator(keys)
        self.http, self.programs, self.plugins = limits_of(self.options)
        self.watchdog = Watchdog(self.keys)
        self.counters = Counters()
        self.ports: set[Port] = set()  # beside HTTP

    @classmethod
    def of_folder(cls, folder: str | Path, options: ServerOptions, *, requires_key: bool = False) -> Admission:
        """With the keys of the database in `folder`, unless the options name another. With `requires_key` it admits
        nobody while their file is missing; nor does it if the database has keys of its own, as a restored one may."""
        requires_key = requires_key or Path(folder, FILE_NAME).exists()
        return cls(options, KeyRing(Path(options.keys_folder or folder, FILE_NAME), has_existed=requires_key))

    @property
    def all_slots(self) -> set[AdmissionSlots]:
        return {self.http.slots, self.programs.slots}

    @property
    def all_transactions(self) -> set[Quota]:
        return {self.http.transactions, self.programs.transactions}

    def close(self) -> None:
        self.watchdog.close()
