"""A budget counts what its thread allocates, until any thread frees it."""

from __future__ import annotations

import logging
import operator
import os
import random
import subprocess
import sys
import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from importlib import import_module
from importlib.machinery import SourceFileLoader
from itertools import chain
from pathlib import Path

import msgspec
import pytest

from phantomdb.core._ext import codec as document
from phantomdb.query.errors import MemoryBudgetExceeded
from phantomdb.query.support.budgets import Budget, charged_to, current_budget, require_room_to_encode, run_within
from phantomdb.query.support.cancellation import Cancellation
from tests.support.waiting import PATIENCE_S, until

MIB = 1 << 20


def tree(depth: int) -> list[object]:
    return [tree(depth - 1) for _ in range(10 if depth else 0)]


@pytest.mark.slow
@pytest.mark.parametrize(
    "work",
    [
        lambda: "x" * (100 * MIB),
        lambda: bytes(100 * MIB),
        lambda: [str(number) * 100 for number in range(500_000)],
        lambda: tree(7),
        lambda: document.encode({"a": ["x" * MIB] * 15}),
    ],
    ids=["one text", "zeros", "many texts", "only small objects", "a buffer in C"],
)
def test_work_past_the_budget_is_refused_and_its_memory_released(work: Callable[[], object]) -> None:
    budget = Budget(8 * MIB)
    with pytest.raises(MemoryBudgetExceeded, match="8 MiB"):
        run_within(budget, work)
    assert current_budget() is None
    assert budget.used_bytes < 8 * MIB


def test_a_large_block_of_our_own_code_is_never_allocated() -> None:
    budget, kept = Budget(8 * MIB), list[bytes]()
    with pytest.raises(MemoryBudgetExceeded):
        run_within(budget, lambda: kept.extend(map(bytes, [100 * MIB])))
    assert not kept


@pytest.mark.parametrize(
    ("make", "argument"),
    [(msgspec.json.encode, ["x" * MIB] * 30), (str.split, ("x" * 400 + " ") * 400)],
    ids=["a library", "small objects"],
)
def test_other_allocations_succeed_and_the_work_ends_after_their_call(
    make: Callable[..., object], argument: object
) -> None:
    kept = deque[object]()

    def work() -> None:
        for _ in range(5000):
            kept.extend(chain(["begun"], map(make, [argument])))  # without an instruction of Python in between

    with pytest.raises(MemoryBudgetExceeded):
        run_within(Budget(MIB), work)
    assert kept[-1] == make(argument)


def test_an_error_that_is_still_pending_does_not_reach_later_work() -> None:
    charged = charged_to(budget := Budget(MIB))
    steps = (
        charged.__enter__,
        partial(msgspec.json.encode, ["x" * MIB] * 30),
        partial(charged.__exit__, None, None, None),
    )
    assert len(list(map(operator.call, steps))[1]) > 30 * MIB and budget.is_spent


def test_a_value_of_shared_parts_is_refused_before_it_is_encoded() -> None:
    value: object = "x"
    for _ in range(60):
        value = {"a": value, "b": [value]}
    with pytest.raises(MemoryBudgetExceeded):
        run_within(Budget(MIB), lambda: require_room_to_encode(value))


def test_each_block_is_credited_when_another_thread_frees_it() -> None:
    budget, chance = Budget(100 * MIB), random.Random(1)
    sizes = [chance.randrange(600, 3000) for _ in range(5000)]
    blocks = run_within(budget, lambda: [bytearray(size) for size in sizes])
    before = budget.used_bytes
    chance.shuffle(blocks)
    with ThreadPoolExecutor(1) as other:
        other.submit(blocks.clear).result()
    assert before - budget.used_bytes >= sum(sizes) + 64 * len(sizes)


def test_memory_that_was_freed_can_be_used_again() -> None:
    assert run_within(Budget(8 * MIB), lambda: sum(len("x" * size) for size in [4 * MIB] * 20)) == 80 * MIB


def test_freeing_the_memory_of_others_earns_nothing() -> None:
    others = [bytes(50 * MIB)]
    with pytest.raises(MemoryBudgetExceeded):
        run_within(Budget(8 * MIB), lambda: others.clear() or bytes(20 * MIB))


def test_other_threads_and_uncharged_blocks_are_free() -> None:
    def work() -> int:
        with ThreadPoolExecutor(1) as other, charged_to(None):
            return len(bytes(50 * MIB)) + other.submit(lambda: len(bytes(50 * MIB))).result()

    assert run_within(Budget(8 * MIB), work) == 100 * MIB


def test_a_check_ends_work_that_is_just_past_its_budget() -> None:
    with pytest.raises(MemoryBudgetExceeded):
        run_within(Budget(8 * MIB), lambda: (bytes(9 * MIB), Cancellation().check()))


def test_a_thread_is_not_interrupted_while_it_is_charged_to_nobody() -> None:
    budget, thread_ids, has_paused, may_go_on = Budget(8 * MIB), list[int](), threading.Event(), threading.Event()

    def work() -> bool:
        thread_ids.append(threading.get_ident())
        with charged_to(None):
            has_paused.set()
            return may_go_on.wait(PATIENCE_S)

    with ThreadPoolExecutor(1) as other:
        done = other.submit(run_within, budget, work)
        assert has_paused.wait(PATIENCE_S)
        budget.interrupt(thread_ids[0], ZeroDivisionError)
        may_go_on.set()
        assert done.result()


def test_an_interrupt_does_not_leave_the_lock_of_a_log_taken() -> None:
    budget, handler = Budget(8 * MIB), logging.Handler()
    with ThreadPoolExecutor(1) as other:
        thread_id = other.submit(threading.get_ident).result()
        with handler.lock:
            done = other.submit(run_within, budget, lambda: handler.acquire() or handler.release())
            until(lambda: sys._current_frames()[thread_id].f_code is logging.Handler.acquire.__code__)
            budget.interrupt(thread_id, ZeroDivisionError)
        done.result()


def test_loading_a_module_is_neither_counted_nor_interrupted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    name = "loaded_within_a_budget"
    (tmp_path / f"{name}.py").write_text(
        "import sys, threading\n"
        "TABLE = 'x' * (16 << 20)\n"
        "sys.modules['the_budget'].interrupt(threading.get_ident(), TimeoutError)\n"
        "TOTAL = sum(number for number in range(1000))\n"
    )
    budget = Budget(4 * MIB)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setitem(sys.modules, "the_budget", budget)

    def work() -> None:
        module = import_module(name)
        del sys.modules[name]
        assert module.TOTAL == 499_500 and not budget.is_spent and current_budget() is budget
        assert isinstance(module.__loader__, SourceFileLoader) and module.__spec__.loader is module.__loader__

    run_within(budget, work)


@pytest.mark.slow
@pytest.mark.parametrize("allocator", ["pymalloc", "malloc", "malloc_debug"])
def test_objects_are_counted_whichever_allocator_python_was_started_with(allocator: str) -> None:
    program = """if True:
        from phantomdb.core._ext.support import Budget, charged_to
        with charged_to(budget := Budget(1 << 30)):
            held = [bytes(100) for _ in range(100_000)], bytes(10_000_000)
        assert 20_000_000 < budget.used_bytes < 40_000_000, budget.used_bytes"""
    subprocess.run([sys.executable, "-c", program], env={**os.environ, "PYTHONMALLOC": allocator}, check=True)
