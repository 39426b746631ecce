"""One node's part in the protocol, without a clock, a thread or a socket: its host provides these."""

from __future__ import annotations

from itertools import count

from phantomdb.cluster.transactions.clock import Clock
from phantomdb.cluster.transactions.coordinator import Coordinator
from phantomdb.cluster.transactions.draining import Draining
from phantomdb.cluster.transactions.horizon import Horizons
from phantomdb.cluster.transactions.host import Host
from phantomdb.cluster.transactions.leaders import Leaders
from phantomdb.cluster.transactions.leadership import Leaderships
from phantomdb.cluster.transactions.recovery import Recovery
from phantomdb.cluster.transactions.requests import Requests
from phantomdb.cluster.transactions.serving import Serving
from phantomdb.cluster.transactions.splitting import Splitting
from phantomdb.cluster.transactions.sweeping import Sweeping
from phantomdb.cluster.transactions.tasks import Tasks
from phantomdb.cluster.transactions.ticks import Ticks
from phantomdb.cluster.transactions.watching import Watching


class Agent:
    """In each pass the host hands frames to `requests`, calls `tasks.run()`, turns the replicas that are due, and calls
    turn(). It also calls `clock.before_leading`. `seed` is a random number below 2**56, drawn at each start."""

    def __init__(self, host: Host, seed: int) -> None:
        self.host = host
        self.tasks = tasks = Tasks(host.now)
        self.requests = requests = Requests(host.number, tasks, host.send, seed)
        self.leaders = leaders = Leaders(host, tasks, requests)
        self.leaderships = leaderships = Leaderships(host, tasks)
        self.ticks = ticks = Ticks(host, tasks, leaders)
        self.clock = Clock(tasks, requests, leaderships, ticks)
        self.coordinator = Coordinator(tasks, requests, leaders, ticks, self.clock, count(seed))
        self.serving = serving = Serving(host, tasks, requests, leaderships, ticks, count(seed + 1))
        self.recovery = Recovery(tasks, requests, leaders, serving)
        self.horizons = Horizons(host, tasks, requests, leaders, leaderships, ticks)
        self.sweeping = Sweeping(host, tasks, leaders, serving, self.horizons)
        self.draining = Draining(host, tasks, leaderships)
        self.splitting = Splitting(leaderships, serving, self.draining)
        self.watching = Watching(host, tasks, requests, leaders, leaderships, ticks)

    def tick(self, there: set[int]) -> None:
        self.requests.tick(there)

    def turn(self) -> None:
        """Afterwards replicas may be due again."""
        self.leaderships.turn()
        self.ticks.turn()
        self.watching.turn()
        self.tasks.run()
        while self.requests.flush():
            self.tasks.run()
