"""Futures and tasks: what a coroutine gets from what it awaits, and when."""

from __future__ import annotations

import asyncio
import gc
import sys
from collections.abc import Awaitable, Callable
from math import inf

import pytest

from phantomdb.cluster.tasks import Future, Tasks


async def waiting(future: Future[object]) -> object:
    return await future


@pytest.mark.parametrize("value", [None, 0, (1, 2), (), StopIteration(3), KeyError()])
def test_each_waiter_gets_the_first_value_in_the_next_run(value: object) -> None:
    tasks, future = Tasks(lambda: 0.0), Future[object]()
    early = [tasks.start(waiting(future)) for _ in range(2)]
    tasks.run()
    future.set(value)
    future.fail(ValueError())
    assert not any(task.is_done for task in early)
    late = tasks.start(waiting(future))
    tasks.run()
    assert all(task.result() is value for task in (*early, late))


def test_an_error_passes_through_tasks() -> None:
    tasks, future, error = Tasks(lambda: 0.0), Future[object](), KeyError()
    outer = tasks.start(waiting(tasks.start(waiting(future))))
    tasks.run()
    with pytest.raises(RuntimeError, match="not done"):
        outer.result()
    future.fail(error)
    tasks.run()
    assert outer.error is error


def test_a_task_that_awaits_something_else_fails() -> None:
    tasks = Tasks(lambda: 0.0)
    task = tasks.start(asyncio.sleep(0))
    tasks.run()
    assert isinstance(task.error, TypeError)


def test_only_exact_sleeps_set_the_alarm() -> None:
    now = [0.0]
    tasks = Tasks(lambda: now[0])
    short, long = tasks.sleep(1), tasks.sleep(2, is_exact=True)
    assert (tasks.due(), tasks.alarm()) == (1, 2)
    now[0] = 1.5
    tasks.run()
    assert short.is_done and not long.is_done
    now[0] = 2
    tasks.run()
    assert long.is_done and tasks.due() == tasks.alarm() == inf


def test_a_waiting_task_is_closed_once_nothing_refers_to_it() -> None:
    ended = []

    async def work(future: Future[object]) -> None:
        try:
            await future
        finally:
            ended.append(True)

    tasks = Tasks(lambda: 0.0)
    tasks.start(work(Future()))
    tasks.run()
    gc.collect()
    assert ended == [True]


def test_the_collector_closes_each_coroutine_of_an_abandoned_task_once(monkeypatch: pytest.MonkeyPatch) -> None:
    ended, errors = [], []

    async def waiting(name: str, awaited: Callable[[], Awaitable[None]]) -> None:
        try:
            await awaited()
        finally:
            ended.append(name)

    gc.collect()
    monkeypatch.setattr(sys, "unraisablehook", errors.append)
    tasks = Tasks(lambda: 0.0)
    inner = [waiting("inner", Future)]  # older than its caller, so the collector closes it first
    tasks.start(waiting("outer", inner.pop))
    tasks.run()
    gc.collect()
    assert (ended, errors) == (["inner", "outer"], [])
