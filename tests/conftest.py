"""Settings all tests share."""
from __future__ import annotations

import os
import signal
import sys
from collections.abc import Iterator
from typing import TYPE_CHECKING

# Compiled modules are kept, whatever the surroundings say: tests start hundreds of processes, and each would compile
# everything anew.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
sys.dont_write_bytecode = False

import pytest  # noqa: E402
from hypothesis import HealthCheck, settings  # noqa: E402

if TYPE_CHECKING:
    from released import Release

# Timings never decide a test: a slow machine is not a bug. `make test` draws the same examples every time; other runs
# draw new ones and keep what failed in .hypothesis.
_relaxed = [HealthCheck.too_slow, HealthCheck.function_scoped_fixture]
settings.register_profile("default", deadline=None, suppress_health_check=_relaxed)
settings.register_profile("ci", deadline=None, suppress_health_check=_relaxed, derandomize=True, database=None)
settings.register_profile("long", deadline=None, suppress_health_check=_relaxed, max_examples=2000,
                          stateful_step_count=200)
settings.load_profile(os.environ.get("HYPOTHESIS_PROFILE", "default"))


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--spread", action="store_true", help="spread every table over groups in this process")


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("--spread"):
        from spread_everything import spread_everything
        spread_everything(pytest.MonkeyPatch())


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.getoption("--spread"):
        from spread_everything import skip_what_needs_the_root
        skip_what_needs_the_root(items)


@pytest.fixture(scope="session")
def released() -> Release:
    """The newest released commit, built. For long tests."""
    from released import built
    return built()


@pytest.fixture
def ctrl_c() -> Iterator[None]:
    """SIGINT is KeyboardInterrupt, as in a program; whoever runs tests side by side ignores it."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, before)
