"""The targets of `make fuzz` on the ordinary build: their seeds, seeded damage to them, and what the fuzzer found."""

from __future__ import annotations

import random
import subprocess
import sys
from collections.abc import Iterator

import pytest

from tests.fuzz.targets import TARGETS, database
from tests.support.paths import ROOT


@pytest.fixture(scope="module", autouse=True)
def _closed_database() -> Iterator[None]:
    yield
    database().close()
    database.cache_clear()


@pytest.mark.slow
@pytest.mark.parametrize("name", TARGETS)
def test_damaged_input_is_read_or_refused_in_good_order(name: str) -> None:
    run, seeds = TARGETS[name]
    chance = random.Random(name)
    for seed in seeds:
        run(seed)
    for _ in range(200):
        data = bytearray(chance.choice(seeds))
        at = chance.randrange(len(data))
        data[at : at + chance.choice([0, 1, 1, len(data)])] = [chance.choice([*data, 0, 0x7F, 0x80, 0xFF])]
        run(bytes(data))


@pytest.mark.long
@pytest.mark.needs("clang", "installation")
def test_the_fuzzer_finds_nothing_in_half_a_minute_for_each_target() -> None:
    subprocess.run([sys.executable, "-m", "tests.fuzz", "30"], cwd=ROOT, check=True)
