"""Simulated clients that work on registers, retry when no answer comes, and record their history."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec import Struct

from tests.simulator.invariants import Violation
from tests.simulator.linearizability import Call, is_linearizable
from tests.simulator.machine import RegisterOperation

if TYPE_CHECKING:
    from tests.simulator.group import Group

ATTEMPTS = 10


class _Record(Struct):
    operation: RegisterOperation
    start: float
    end: float = 0.0  # 0: no answer
    result: int = 0


class Clients:
    def __init__(self, group: Group) -> None:
        self.group = group
        self.world = group.world
        random = self.world.random
        self.count = random.choice([2, 4, 8])
        self.keys = random.choice([1, 3])
        self.pause_s = random.choice([0.01, 0.05, 0.2])
        self.active = True
        self.answered = 0
        self.waiting: set[int] = set()  # clients that wait for an answer
        self.records: dict[tuple[int, int], _Record] = {}

    def begin(self) -> None:
        for client in range(self.count):
            self.world.after(self.world.random.random(), self._next, client, 1)

    def _next(self, client: int, number: int) -> None:
        if not self.active:
            return
        random = self.world.random
        kind = random.choice(["read", "read", "write", "swap"])
        operation = RegisterOperation(
            client,
            number,
            kind,
            random.randrange(self.keys),
            client * 1_000_000 + number,
            self._recent_value(random.randrange(4)),
        )
        self.records[client, number] = _Record(operation, self.world.now)
        self.waiting.add(client)
        self._ask(operation, ATTEMPTS, 0)

    def _recent_value(self, back: int) -> int:
        """Something that a register may hold."""
        recent = list(self.records.values())[-1 - back :]
        return recent[0].operation.value if recent else 0

    def _ask(self, operation: RegisterOperation, attempts: int, leader: int) -> None:
        record = self.records[operation.client, operation.number]
        if record.end:
            return
        random, group = self.world.random, self.group
        if not attempts:  # the outcome stays unknown to this client
            self._rest(operation)
            return
        # Reads go to any machine, so that some reach a deposed leader.
        machine = group.machines.get(leader) if operation.kind != "read" or random.random() < 0.3 else None
        machine = machine or random.choice(group.running)
        is_answered = False

        def answer(result: int | None, hint: int) -> None:
            if random.random() < self.group.network.loss:
                return
            self.world.after(group.network.delay_s * random.random(), take, result, hint)

        def take(result: int | None, hint: int) -> None:
            nonlocal is_answered
            if record.end or is_answered:
                return
            is_answered = True
            if result is None:
                self.world.after(group.tick_s * 4 * random.random(), self._ask, operation, attempts - 1, hint)
                return
            record.end, record.result = self.world.now, result
            self.answered += 1
            self._rest(operation)

        def give_up() -> None:
            nonlocal is_answered
            if not is_answered:
                is_answered = True
                self._ask(operation, attempts - 1, 0)

        self.world.after(group.network.delay_s * random.random(), machine.ask, operation, answer)
        self.world.after(group.settings.election_min_s * random.uniform(0.2, 2.0), give_up)

    def _rest(self, operation: RegisterOperation) -> None:
        self.waiting.discard(operation.client)
        self.world.after(
            self.world.random.expovariate(1 / self.pause_s), self._next, operation.client, operation.number + 1
        )

    def check(self) -> None:
        """Nothing acknowledged is lost, and each register is linearizable."""
        calls: dict[int, list[Call]] = {}
        # The search can take for ever after a long outage, when dozens of writes overlap. So it first tries each write
        # at the moment when it was applied; those of one turn lie a hair apart.
        pinned: dict[int, list[Call]] = {}
        moments = {
            name: applied - back * 1e-11
            for back, (name, (applied, _)) in enumerate(reversed(self.group.effects.items()))
        }
        for (client, number), record in self.records.items():
            operation, end, result = record.operation, record.end, record.result
            if operation.kind != "read":
                effect = self.group.effects.get((client, number))
                if effect is None:
                    if end:
                        raise Violation(f"operation {number} of client {client} was acknowledged but is lost")
                    continue
                if end and result != effect[1]:
                    raise Violation(f"client {client} was told {result} of operation {number}, and it was {effect[1]}")
                end, result = end or effect[0], effect[1]  # if unanswered, it ended when it was first applied
            if end:
                call = Call(record.start, end, operation.kind, operation.value, operation.expected, result)
                calls.setdefault(operation.key, []).append(call)
                if call.start <= (moment := moments.get((client, number), -1.0)) <= call.end:
                    call = call._replace(start=moment, end=moment)
                pinned.setdefault(operation.key, []).append(call)
        for key, history in calls.items():
            if not is_linearizable(pinned[key]) and not is_linearizable(history):
                raise Violation(f"register {key} is not linearizable")
