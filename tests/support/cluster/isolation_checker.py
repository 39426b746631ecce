"""Runs isolation_workload.py, and checks that its history keeps what each isolation level promises.

Every value is appended once, so a list's final contents give the order of its versions, and a read names the version
that it saw (the method of Elle, by Kingsbury and Alvaro). From that follows what must have happened before what:

    the commit of a version  -->  each read of it  -->  the commit of the next version
    an acknowledged commit   -->  whatever begins later

The levels differ only in which events are one moment. At SERIALIZABLE all reads and the commit are; at the level
`snapshot` all reads are, and the commit comes later; at READ COMMITTED each statement has its own. The history is right
if that order has no cycle.
"""

from __future__ import annotations

import subprocess
import sys
from bisect import bisect_left
from collections import Counter
from collections.abc import Hashable, Iterator, Sequence
from graphlib import CycleError, TopologicalSorter
from itertools import pairwise
from pathlib import Path
from typing import Literal

import msgspec

from tests.support.paths import environment
from tests.support.waiting import PATIENCE_S, until

LEVELS = ("serializable", "snapshot", "read committed", "statement")  # the last: one outside of a transaction


class Transaction(msgspec.Struct):
    number: int
    level: str
    began: float
    ended: float
    reads: list[tuple[int, list[int]]] = []  # (list, what it held), with the transaction's own values
    appends: list[tuple[int, int]] = []  # (list, value)
    claims: list[int] = []  # names
    outcome: Literal["committed", "aborted", "unknown"] = "committed"
    error: str = ""


class Contents(msgspec.Struct):
    lists: dict[int, list[int]] = {}
    claims: list[tuple[int, int]] = []  # (name, the transaction's number)


def problems(history: list[Transaction], final: Contents) -> list[str]:
    """What the history shows that must not happen."""
    stored = Counter(
        [("list", key, value) for key, values in final.lists.items() for value in values]
        + [("claim", name, owner) for name, owner in final.claims]
    )
    found = [
        f"twice: the unique name {name}"
        for name, times in Counter(name for name, _ in final.claims).items()
        if times > 1
    ]
    found += [f"twice: {write}" for write, times in stored.items() if times > 1]
    written = {write for one in history for write in _writes(one)}
    found += [f"from nowhere: {write}" for write in stored.keys() - written]
    effective = []
    for one in history:
        kept = [write in stored for write in _writes(one)]
        if one.error.startswith("unexpected"):
            found.append(f"{one.error} in {one}")
        if one.outcome == "committed" and not all(kept):
            found.append(f"acknowledged and lost: {one}")
        elif one.outcome == "aborted" and any(kept):
            found.append(f"aborted and kept: {one}")
        elif any(kept) and not all(kept):
            found.append(f"kept in part: {one}")
        elif one.outcome == "committed" or any(kept):
            effective.append(one)
        found += _wrong_reads(one, final)
    return found or _cycle(effective, final)


def _writes(one: Transaction) -> list[tuple[str, int, int]]:
    return [("list", *append) for append in one.appends] + [("claim", name, one.number) for name in one.claims]


def _of_others(one: Transaction, key: int, values: list[int]) -> list[int]:
    return [value for value in values if (key, value) not in one.appends]


def _wrong_reads(one: Transaction, final: Contents) -> Iterator[str]:
    """Even a transaction that fails sees only what is committed."""
    for key, values in one.reads:
        seen = _of_others(one, key, values)
        if seen != final.lists.get(key, [])[: len(seen)]:
            yield f"read what was never committed: {values} of {final.lists.get(key)} in {one}"
        elif one.outcome == "committed" and seen != values and values != final.lists.get(key, [])[: len(values)]:
            yield f"lost update: {values} of {final.lists.get(key)} in {one}"


def _commit(one: Transaction) -> Hashable:
    return one.number, "commit"


def _read(one: Transaction, position: int) -> Hashable:
    if one.level == "read committed":
        return one.number, f"statement {position}"
    return (one.number, "snapshot") if one.level == "snapshot" else _commit(one)


def _order(history: list[Transaction], final: Contents) -> Iterator[tuple[Hashable, Hashable]]:
    """(earlier, later)"""
    writers = {value: _commit(one) for one in history for _, value in one.appends}
    for values in final.lists.values():
        yield from pairwise(writers[value] for value in values)
    # A chain of moments stands for all pairs of transactions of which one ended before the other began.
    acknowledged = sorted((one for one in history if one.outcome == "committed"), key=lambda one: one.ended)
    ends = [one.ended for one in acknowledged]
    yield from pairwise(range(len(ends) + 1))
    yield from ((_commit(one), moment) for moment, one in enumerate(acknowledged, 1))
    for one in history:
        reads = [_read(one, position) for position in range(len(one.reads))]
        yield from pairwise([bisect_left(ends, one.began), *reads, _commit(one)])
        for read, (key, values) in zip(reads, one.reads, strict=True):
            versions, seen = final.lists.get(key, []), len(_of_others(one, key, values))
            if seen:
                yield writers[versions[seen - 1]], read
            if seen < len(versions):
                yield read, writers[versions[seen]]


def _cycle(history: list[Transaction], final: Contents) -> list[str]:
    order: TopologicalSorter[Hashable] = TopologicalSorter()
    for earlier, later in _order(history, final):
        if earlier != later:
            order.add(later, earlier)
    try:
        order.prepare()
    except CycleError as error:
        events = [event for event in error.args[1] if isinstance(event, tuple)]
        return [f"a cycle: {events} of {[one for one in history if one.number in dict(events)]}"]
    return []


class Workload:
    """Its clients run from now until check() or close(). `python` is the command of the version that they use.
    `program` is the module of the clients, in this folder."""

    def __init__(
        self,
        url: str,
        file: Path,
        levels: Sequence[str] = LEVELS,
        python: Sequence[str] = (sys.executable,),
        *,
        is_sharded: bool = False,
        program: str = "isolation_workload",
    ) -> None:
        self._file, self._levels = file, levels
        with file.open("wb") as output:
            self._process = subprocess.Popen(
                [*python, Path(__file__).with_name(f"{program}.py"), url, ",".join(levels), *["spread"] * is_sharded],
                stdin=subprocess.PIPE,
                stdout=output,
                env=environment(),
            )
        self.goes_on()

    def goes_on(self, commits: int = 10) -> None:
        """Wait until so many more are acknowledged."""

        def count() -> int:
            assert self._process.poll() is None, "the clients have ended"
            return self._file.read_bytes().count(b'"committed"')

        wanted = count() + commits
        until(lambda: count() >= wanted)

    def check(self) -> list[Transaction]:
        self._process.communicate(timeout=PATIENCE_S)
        assert self._process.returncode == 0
        *lines, last = self._file.read_bytes().splitlines()
        history = [msgspec.json.decode(line, type=Transaction) for line in lines]
        found = problems(history, msgspec.json.decode(last, type=Contents))
        assert not found, "\n".join(found[:10])
        print(Counter((one.level, one.outcome, one.error) for one in history))
        assert {one.level for one in history if one.outcome == "committed" and one.appends} == {*self._levels}
        return history

    def close(self) -> None:
        if self._process.poll() is None:
            self._process.kill()
            self._process.communicate()
