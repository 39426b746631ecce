"""What the product's blocking code gets in a simulation, in place of the machine's threads, clock and randomness.

A node's loop has these from its Host. The lock service and the transfer of checkpoints also run in threads, and take
them from the standard library. So their modules' names for them are rebound, as gevent does it for a whole program.
Code that no simulated process runs still gets the originals.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from types import ModuleType, SimpleNamespace
from unittest import mock

from phantomdb.cluster import _ext, copying, leading_table, store_checkpoints
from phantomdb.cluster.locks import link, remote, remote_table, sessions
from phantomdb.cluster.transactions import service
from phantomdb.core._ext.storage.transactions import Owner
from phantomdb.core.storage import background, manifest, store
from phantomdb.core.storage.locks import table
from tests.simulator import threads
from tests.simulator.transactions.background import SimulatedBackground


def _urandom(size: int) -> bytes:
    return threads.current_process().world.random.randbytes(size)


def _id(owner: Owner) -> int:
    """Messages name an owner of locks by its address, which differs from run to run."""
    return owner.pid


SUBSTITUTES: dict[str, Callable[..., object]] = {
    "Thread": threads.Thread,
    "Event": threads.Event,
    "Lock": threads.Lock,
    "SimpleQueue": threads.SimpleQueue,
    "monotonic": threads.monotonic,
    "sleep": threads.sleep,
    "urandom": _urandom,
    "id": _id,
    "Background": SimulatedBackground,
}
NAMES: dict[ModuleType, tuple[str, ...]] = {  # of substitutes, or of modules that have some
    copying: ("threading", "SimpleQueue", "monotonic", "sleep"),
    store_checkpoints: ("threading", "time", "os"),
    store: ("Background",),
    background: ("time",),
    manifest: ("os",),
    service: ("threading", "time"),
    table: ("threading", "time"),
    leading_table: ("threading", "time"),
    link: ("threading", "time"),
    sessions: ("threading",),
    remote: ("os", "id"),
    remote_table: ("id",),
    _ext: ("monotonic",),  # for LockLease
}


def _substitute(name: str, original: Callable[..., object] | ModuleType) -> object:
    if isinstance(original, ModuleType):
        own = vars(original)
        return SimpleNamespace(**own | {name: _substitute(name, own[name]) for name in SUBSTITUTES.keys() & own})

    def call(*arguments: object, **keywords: object) -> object:
        return (SUBSTITUTES[name] if threads.running.process else original)(*arguments, **keywords)

    return call


@contextmanager
def substituted() -> Iterator[None]:
    with ExitStack() as patches:
        for module, names in NAMES.items():
            for name in names:
                original = id if name == "id" else getattr(module, name)
                patches.enter_context(mock.patch.object(module, name, _substitute(name, original)))
        yield
