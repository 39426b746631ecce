"""A group whose every step a test decides: time stands still, and messages arrive when they are let through."""

from __future__ import annotations

from collections.abc import Iterable

from phantomdb.cluster.log import State
from phantomdb.cluster.members import Members
from phantomdb.cluster.messages import AnyMessage, VoteReply, decode, encode
from phantomdb.cluster.raft import Raft, RoleChange, Turn
from phantomdb.cluster.raft_state import Settings
from tests.simulator.memory_log import MARK, MemoryLog


class Group:
    def __init__(self, count: int = 3, **settings: object) -> None:
        self.settings = Settings(**settings)
        self.now = 0.0
        self.logs: dict[int, MemoryLog] = {}
        self.rafts: dict[int, Raft] = {}
        self.hanging: set[int] = set()  # their disks sync nothing
        self.cut: set[tuple[int, int]] = set()  # links that lose everything
        self.reads: list[tuple[int, int, int | None]] = []  # replica, number, index
        self.behind: dict[int, int] = {}
        self.role_changes: dict[int, list[RoleChange]] = {}
        self.passed: list[AnyMessage] = []  # all messages that have arrived
        everybody = tuple(range(1, count + 1))
        for replica in everybody:
            self.add(replica, Members(everybody, newest_id=count))
        self.wait()

    def add(self, replica: int, members: Members | None = None) -> Raft:
        self.logs[replica] = MemoryLog(members)
        return self.restart(replica)

    def restart(self, replica: int) -> Raft:
        self.rafts[replica] = Raft(replica, self.logs[replica], self.now, self.settings)
        return self.rafts[replica]

    def __getitem__(self, replica: int) -> Raft:
        return self.rafts[replica]

    def wait(self, seconds: float | None = None) -> None:
        """Time passes and nobody looks at the clock; by default so long that no leader lease is left."""
        self.now += self.settings.election_max_s * 1.01 if seconds is None else seconds

    def turn(self, replica: int) -> Turn:
        log = self.logs[replica]
        if replica not in self.hanging:
            log.end_sync(log.begin_sync())
        turn = self.rafts[replica].turn(self.now)
        self.reads += [(replica, number, index) for number, index in turn.reads]
        self.role_changes.setdefault(replica, []).extend(turn.role_changes)
        if turn.behind:
            self.behind[replica] = turn.behind
        return turn

    def exchange(self, replicas: Iterable[int] = ()) -> None:
        """Let messages through, also those that answer them, until nobody has anything to say."""
        among = set(replicas) or set(self.rafts)
        for _ in range(1000):
            messages = [message for replica in sorted(among) for message in self.turn(replica).messages]
            busy = [
                log
                for replica, log in self.logs.items()
                if replica in among - self.hanging and log.written > log.synced
            ]
            if not messages and not busy:
                return
            for message in messages:
                if message.to in among and (message.sender, message.to) not in self.cut:
                    self.passed.append(message)
                    self.rafts[message.to].step(decode(encode(message)), self.now)
        raise AssertionError("they talk without end")

    def campaign(self, replica: int, replicas: Iterable[int] = ()) -> bool:
        """Whoever led has heard nothing and stops; this one is the first to miss it. Whether it leads afterwards."""
        self.wait()
        for raft in self.rafts.values():
            if raft.leading:
                self.wait(raft.leading._patience_s - self.settings.election_max_s)  # it may have backed off
                raft.tick(self.now)
        self.wait()
        self.now = max(self.now, self.rafts[replica]._deadline)
        self.rafts[replica].tick(self.now)
        self.exchange(replicas)
        return self.rafts[replica].leading is not None

    def win(self, replica: int) -> Raft:
        """Have it elected without a word to the others, who do not know it."""
        self.wait()
        raft = self.rafts[replica]
        raft.tick(self.now)
        for is_pre_vote in (True, False):
            for voter in raft.members.voting:
                if voter != replica:
                    raft.step(VoteReply(voter, replica, raft.term + is_pre_vote, True, is_pre_vote), self.now)
            self.turn(replica)
        assert raft.leading
        return raft

    def fill(self, replica: int, *terms: tuple[int, int]) -> None:
        """Start with a log that has (term, number of entries) behind each other; entries are named after their term."""
        log = self.logs[replica]
        for term, count in terms:
            log.lead(term, self.rafts[replica].members)
            self.commit(replica, *(b"%d" % term for _ in range(count)))
            log.save(State(term))
        log.end_sync(log.begin_sync())
        self.restart(replica)

    def beat(self, seconds: float | None = None) -> None:
        """The time of a heartbeat passes, and it is sent and answered."""
        self.wait(self.settings.heartbeat_s if seconds is None else seconds)
        for raft in self.rafts.values():
            if raft.leading:
                raft.tick(self.now)
        self.exchange()

    def commit(self, replica: int, *data: bytes) -> int:
        index = 0
        for one in data:
            index = self.logs[replica].commit(one) or 0
            assert index
        return index

    def isolate(self, *replicas: int) -> None:
        self.cut = {(a, b) for a in self.rafts for b in self.rafts if (a in replicas) != (b in replicas)}

    def data(self, replica: int, committed: bool = False) -> list[bytes]:
        """The entries of a log, without marks."""
        log = self.logs[replica]
        until = self.rafts[replica].committed if committed else log.last
        return [data for _, data in log.entries(log.start, until) if data != MARK]

    def leaders(self) -> list[int]:
        return [replica for replica, raft in self.rafts.items() if raft.leading]
