"""A process that serves hands the GIL on soon while a statement is slow, and the sooner, the fewer statements run. It
does not search its subscribers for garbage."""

from __future__ import annotations

import gc
import json
import platform
import subprocess
import sys
from collections.abc import Iterator

import pytest
from websockets.sync.client import connect

from phantomdb.core.support.system import IS_PORTABLE
from phantomdb.server import interpreter
from phantomdb.server.admission import slots
from phantomdb.server.admission.quotas import Capacity
from phantomdb.server.interpreter import SwitchInterval
from tests.support.server.served import served
from tests.support.waiting import until

counts_blocks = pytest.mark.skipif(not sys.getallocatedblocks(), reason="another allocator than Python's")


@pytest.fixture
def interval(monkeypatch: pytest.MonkeyPatch) -> Iterator[SwitchInterval]:
    before = sys.getswitchinterval()
    monkeypatch.setattr(slots, "switch_interval", SwitchInterval())
    yield slots.switch_interval
    sys.setswitchinterval(before)


def started(count: int) -> list[slots.AdmissionSlot]:
    all_slots = slots.AdmissionSlots(Capacity(None))
    made = [slots.AdmissionSlot(all_slots, is_reader=False) for _ in range(count)]
    assert all(slot.try_start() for slot in made)
    return made


def interval_ms() -> float:
    return round(sys.getswitchinterval() * 1000, 2)


def test_the_switch_interval_is_short_only_while_a_statement_is_slow(
    interval: SwitchInterval, monkeypatch: pytest.MonkeyPatch
) -> None:
    interval.is_managed, now_s = True, 100.0
    monkeypatch.setattr(interpreter, "monotonic", lambda: now_s)
    (slow,) = started(1)
    assert (interval_ms(), interval.is_long) == (2, True)
    now_s += 1
    interval.look()
    assert (interval_ms(), interval.is_long) == (0.1, False)
    (brief,) = started(1)
    assert interval_ms() == 0.2
    slow.end()
    assert interval_ms() == 2
    brief.end()
    assert (interval_ms(), interval.is_long) == (1, False)


def test_beside_consensus_it_follows_the_number_of_statements(interval: SwitchInterval) -> None:
    interval.is_managed = interval.has_consensus = True
    first, second, *others = started(100)
    assert interval_ms() == 5
    for slot in others:
        slot.end()
    assert interval_ms() == 0.2
    second.set_blocked(True)
    assert interval_ms() == 0.1
    first.end()
    second.end()
    assert interval_ms() == 1


@pytest.mark.usefixtures("interval")
def test_a_mounted_application_leaves_the_switch_interval_alone() -> None:
    before = sys.getswitchinterval()
    started(1)
    assert sys.getswitchinterval() == before


@pytest.mark.slow
def test_a_process_that_serves_maps_no_memory_for_each_deep_call() -> None:
    script = """
import resource
from phantomdb.server.interpreter import tune_for_serving
def deep(depth):
    return depth and deep(depth - 1)
tune_for_serving()
before = resource.getrusage(resource.RUSAGE_SELF).ru_minflt
for _ in range(1000):
    deep(500)
print(resource.getrusage(resource.RUSAGE_SELF).ru_minflt - before)"""
    page_faults = int(subprocess.run([sys.executable, "-c", script], capture_output=True, check=True).stdout)
    assert page_faults < 1000


@pytest.mark.slow
@pytest.mark.parametrize("first", ["pass", "Budget(1)"])
def test_a_budget_counts_the_arenas_of_a_process_that_serves_and_they_are_given_back(first: str) -> None:
    script = f"""
from phantomdb.query.support.budgets import Budget, charged_to
from phantomdb.core.support.system import IS_PORTABLE, resident_bytes
from phantomdb.server.interpreter import tune_for_serving
{first}
tune_for_serving()
before, chain = resident_bytes(), None
with charged_to(budget := Budget(1 << 30)):
    for _ in range(200_000):
        chain = chain, bytes(400)
assert budget.used_bytes > 80 << 20
del chain
assert budget.used_bytes < 8 << 20 and (IS_PORTABLE or resident_bytes() - before < 32 << 20)"""
    subprocess.run([sys.executable, "-c", script], check=True)


@pytest.mark.slow
@counts_blocks
@pytest.mark.skipif(IS_PORTABLE or platform.libc_ver()[0] != "glibc", reason="only glibc keeps such memory")
def test_a_process_that_serves_returns_the_free_memory_between_used_blocks() -> None:
    script = """
import time
from phantomdb.core.support.system import resident_bytes
from phantomdb.server import interpreter
blocks = [b"x" * 30_000 for _ in range(2000)]
full, blocks = resident_bytes(), blocks[::-100]
interpreter.TRIM_S = 0.01
interpreter.tune_for_serving()
while resident_bytes() > full - (40 << 20):
    time.sleep(0.01)"""
    subprocess.run([sys.executable, "-c", script], check=True, timeout=60)


@pytest.mark.slow
@counts_blocks
@pytest.mark.skipif(sys.version_info >= (3, 14), reason="its collector may be incremental")
def test_new_subscribers_cause_no_full_collection_but_those_who_left_are_collected() -> None:
    script = """
import gc, sys
from collections import deque
from phantomdb.server.interpreter import full_collections, tune_for_serving
tune_for_serving()
gc.collect()
def full():
    return gc.get_stats()[-1]["collections"]
subscribers, before, blocks = deque(maxlen=1000), full(), sys.getallocatedblocks()
def subscribe(count):
    for number in range(count):
        subscribers.append(state := [])
        state += [{0: state} for _ in range(350)]
        if number % 50 == 0:
            full_collections.look(len(subscribers))
subscribe(1000)
assert full() == before
taken = sys.getallocatedblocks() - blocks
subscribe(3000)
assert full() > before and sys.getallocatedblocks() - blocks < 3 * taken"""
    subprocess.run([sys.executable, "-c", script], check=True)


@pytest.mark.slow
@counts_blocks
def test_full_collections_wait_only_while_a_subscription_is_open(monkeypatch: pytest.MonkeyPatch) -> None:
    thresholds: list[tuple[int, ...]] = []
    monkeypatch.setattr(gc, "set_threshold", lambda *given: thresholds.append(given))
    monkeypatch.setattr(interpreter.full_collections, "is_managed", True)
    monkeypatch.setattr(interpreter, "HEAP_LOOK_S", 0.01)
    monkeypatch.setattr(interpreter, "SUBSCRIPTION_BLOCKS", 1 << 40)
    with served("CREATE TABLE item (id integer PRIMARY KEY)") as client:
        address = str(client.base_url.copy_with(scheme="ws", path="/graphql"))
        with connect(address, subprotocols=["graphql-transport-ws"]) as socket:
            socket.send('{"type": "connection_init"}')
            payload = {"query": "subscription { item { id } }"}
            socket.send(json.dumps({"id": "1", "type": "subscribe", "payload": payload}))
            until(lambda: thresholds[-1:] == [interpreter.SUBSCRIBED_THRESHOLDS])
        until(lambda: thresholds[-1] == interpreter.GARBAGE_THRESHOLDS)
