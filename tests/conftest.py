"""Settings and fixtures that all tests share."""

from __future__ import annotations

import gc
import os
import signal
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

# Compiled modules are kept, whatever the surroundings say: tests start hundreds of processes, and each would compile
# everything anew.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
sys.dont_write_bytecode = False
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")  # its threads spin in each process that imports NumPy

import pytest  # noqa: E402
from hypothesis import HealthCheck, settings  # noqa: E402

import phantomdb  # noqa: E402
from tests.support.needs import need  # noqa: E402

pytest_plugins = ["tests.soak.units", "tests.support.seeds", "tests.support.tiers"]
pytest.register_assert_rewrite("tests.support.lock_schedules")

# Timings never decide a test: a slow machine is not a bug. `make test` draws the same examples every time; other runs
# draw new ones and keep what failed in .hypothesis.
_relaxed = [HealthCheck.too_slow, HealthCheck.function_scoped_fixture]
settings.register_profile("default", deadline=None, suppress_health_check=_relaxed)
settings.register_profile("ci", deadline=None, suppress_health_check=_relaxed, derandomize=True, database=None)
settings.register_profile(
    "long", deadline=None, suppress_health_check=_relaxed, max_examples=2000, stateful_step_count=200
)
settings.load_profile(os.environ.get("HYPOTHESIS_PROFILE", "default"))

SMALL: dict[str, Any] = {
    "memtable_bytes": 256 << 10,
    "table_bytes": 64 << 10,
    "block_bytes": 512,
    "log_segment_bytes": 64 << 10,
    "value_file_bytes": 64 << 10,
    "level0_compaction_count": 2,
    "retention_s": 0,
    "block_cache_bytes": 1 << 20,
    "value_threshold_bytes": 64,
    "durability": "none",
}
Opener = Callable[..., "phantomdb.Database"]  # tests/core also runs where there is none


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--spread", action="store_true", help="spread every table over groups in this process")
    parser.addoption("--attached", type=int, metavar="N", help="open every database through an owner, with N workers")
    parser.addoption("--compacting", action="store_true", help="with --attached: the owner compacts all the time")
    parser.addoption("--jitter", action="store_true", help="delay the start of each thread at random")


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("--spread"):
        from tests.support.shard_everything import shard_everything

        shard_everything(pytest.MonkeyPatch())
    if count := config.getoption("--attached"):
        from tests.support.attached import AttachEverything

        config.pluginmanager.register(AttachEverything(count, compacts=config.getoption("--compacting")))
    if config.getoption("--jitter"):
        from tests.support.jitter import delay_thread_starts

        delay_thread_starts()


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.getoption("--spread"):
        from tests.support.shard_everything import skip_what_needs_the_root

        skip_what_needs_the_root(items)


def pytest_collection() -> None:
    gc.set_threshold(10_000, 5, 5)  # as in a server


def pytest_collection_finish() -> None:
    """Keeps the collected tests out of garbage collections. Looking at them all stops the process for so long that
    nodes of a cluster in it may lose their leader."""
    gc.collect()
    gc.freeze()


def pytest_runtest_setup(item: pytest.Item) -> None:
    for marker in item.iter_markers("needs"):
        need(*marker.args)


@pytest.fixture
def ctrl_c() -> Iterator[None]:
    """SIGINT is KeyboardInterrupt, as in a program; whoever runs tests side by side ignores it."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, before)


@pytest.fixture
def small() -> dict[str, Any]:
    """Options under which little data makes many tables."""
    return SMALL


@pytest.fixture
def opened(tmp_path: Path) -> Iterator[Opener]:
    """Opens the test's database with small options, and closes what is open at the end."""
    databases: list[phantomdb.Database] = []

    def make(**options: Any) -> phantomdb.Database:
        databases.append(phantomdb.open(tmp_path / "db", **{**SMALL, **options}))
        return databases[-1]

    yield make
    for database in databases:
        database.close()


@pytest.fixture
def db(opened: Opener) -> phantomdb.Database:
    return opened()
