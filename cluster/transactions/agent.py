"""One node's part in the protocol, without a clock, a thread or a socket: its host provides these."""

from __future__ import annotations

from itertools import count

from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.tasks import Tasks
from phantomdb.cluster.transactions.coordinator import Coordinator
from phantomdb.cluster.transactions.draining import Drainer
from phantomdb.cluster.transactions.fencing import Fencing
from phantomdb.cluster.transactions.horizon import Horizons
from phantomdb.cluster.transactions.host import AgentHost
from phantomdb.cluster.transactions.leaders import Leaders
from phantomdb.cluster.transactions.leadership import Leaderships
from phantomdb.cluster.transactions.local_intents import LocalIntents
from phantomdb.cluster.transactions.recovery import Recovery
from phantomdb.cluster.transactions.requests import Requests
from phantomdb.cluster.transactions.serving import ParticipantServer
from phantomdb.cluster.transactions.splitting import Splitter
from phantomdb.cluster.transactions.sweeping import OutcomeSweeper
from phantomdb.cluster.transactions.timestamp_grants import TimestampGrants
from phantomdb.cluster.transactions.timestamp_oracle import TimestampOracle
from phantomdb.cluster.transactions.watching import CommitWatcher


class Agent:
    """All parts of the protocol on one node.

    In each pass the host hands frames to `requests`, calls `tasks.run()`, turns the replicas that are due, and calls
    turn(). The host also calls `oracle.before_leading`. `seed` is a random number below 2**56, drawn at each start."""

    def __init__(self, host: AgentHost, seed: int) -> None:
        self.host = host
        self.tasks = tasks = Tasks(host.now)
        self.requests = requests = Requests(host.number, tasks, host.send, seed)
        self.leaders = leaders = Leaders(host, tasks, requests)
        self.leaderships = leaderships = Leaderships(host, tasks)
        self.grants = grants = TimestampGrants(host, tasks, leaders)
        self.oracle = TimestampOracle(tasks, requests, leaderships, grants)
        self.coordinator = Coordinator(tasks, requests, leaders, grants, self.oracle, count(seed))
        tokens = count(seed + 1)
        fencing = Fencing(host.replicas[ROOT], tasks, requests, leaders, leaderships, grants, tokens)
        self.serving = serving = ParticipantServer(host, tasks, requests, leaderships, grants, fencing, tokens)
        self.local_intents = LocalIntents(host.number, leaderships, self.coordinator, tokens)
        self.recovery = Recovery(tasks, requests, leaders, serving)
        self.horizons = Horizons(host, tasks, requests, leaders, leaderships, grants)
        self.sweeping = OutcomeSweeper(host, tasks, leaders, serving, self.horizons)
        self.draining = Drainer(tasks, leaderships)
        self.splitting = Splitter(leaderships, serving, self.draining)
        self.watching = CommitWatcher(host, tasks, requests, leaders, leaderships, grants)

    def tick(self, connected: set[int]) -> None:
        self.requests.tick(connected)

    def turn(self) -> None:
        """React to what the replicas have committed, and send all requests. Replicas may be due again afterwards."""
        self.leaderships.turn()
        self.grants.turn()
        self.watching.turn()
        self.tasks.run()
        while self.requests.flush():
            self.tasks.run()
