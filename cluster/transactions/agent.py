"""One node's part in the protocol, without a clock, a thread or a socket: its host provides these."""
from __future__ import annotations

from phantomdb.cluster.transactions.host import Host
from phantomdb.cluster.transactions.leaders import Leaders
from phantomdb.cluster.transactions.leadership import Leaderships
from phantomdb.cluster.transactions.requests import Requests
from phantomdb.cluster.transactions.tasks import Tasks
from phantomdb.cluster.transactions.ticks import Clock, Ticks


class Agent:
    """In each pass the host hands frames to `requests`, calls `tasks.run()`, turns the replicas that are due, and calls
    turn(). `seed` is a random number below 2**56, drawn at each start."""

    def __init__(self, host: Host, seed: int) -> None:
        self.host = host
        self.tasks = tasks = Tasks(host.now)
        self.requests = requests = Requests(host.number, tasks, host.send, seed)
        self.leaders = Leaders(host, tasks, requests)
        self.leaderships = Leaderships(host)
        self.clock = Clock(requests, self.leaderships)
        self.ticks = Ticks(host, tasks, self.leaders)

    def tick(self, there: set[int]) -> None:
        self.requests.tick(there)

    def turn(self) -> None:
        """Afterwards replicas may be due again."""
        self.leaderships.turn()
        self.ticks.turn()
        self.tasks.run()
        while self.requests.flush():
            self.tasks.run()
