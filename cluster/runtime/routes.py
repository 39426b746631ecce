"""Routes around cut links, by link-state routing.

Each node tells its neighbours which links it has, and passes on what it hears of the others. A link counts if both of
its ends list it. Two nodes whose link has been cut for DETOUR_S say so, and then use the shortest path between them;
both compute the same one. It takes the word of both, since a node that is only held up lists no new link either.

A state is passed on only to neighbours that its node does not tell itself. All states go to a new neighbour, and while
a link is cut to one neighbour after the other, in case a message was lost.

A path takes the place of a connection. So a change of path counts as a lost connection, and a frame that comes by an
earlier path is dropped.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Iterable
from itertools import combinations, pairwise
from math import inf

from msgspec.structs import replace

from phantomdb.cluster.frames import LinkState, LinkStates

DETOUR_S = 1.2  # longer than the time by which nodes differ in noticing that another has gone or come
RESEND_S = 2.0
Path = tuple[int, ...]


def _recency(state: LinkState) -> tuple[int, list[tuple[int, int]], tuple[int, ...]]:
    """A node that restarts counts its versions anew, so two states may have the same."""
    return state.version, sorted(state.links.items()), state.missed


class Routes:
    """One node's view of all links. For its loop; any thread may read the fields."""

    def __init__(self, node: int) -> None:
        self.node, self.patience_s = node, DETOUR_S
        self.detours: dict[int, Path] = {}  # by target; a path begins with this node
        self.cut_links: list[tuple[int, int]] = []  # between nodes that reach each other by a detour
        self.is_due = False  # update() should be called at the next tick
        self._states = {node: LinkState(0, {})}
        self._direct: set[int] = set()
        self._heard: set[int] = set()  # the neighbours that have sent their states on the present connection
        self._owed: defaultdict[int, set[int]] = defaultdict(set)  # by neighbour: the nodes whose states it lacks
        self._reached = {node}
        self._cut_since: dict[tuple[int, int], float] = {}
        self._paths: dict[int, Path] = {}  # the detours, and those that are not in use yet
        self._stamps: dict[int, object] = {}  # of the detours: each differs after a break of any of its links
        self._is_changed = False
        self._resend_at = self._listed_at = -inf

    def hear(self, message: LinkStates) -> None:
        self._heard.add(message.sender)
        self.is_due = True
        for node, state in message.states.items():
            known = self._states.get(node)
            if known is None or _recency(state) > _recency(known):
                self._store(node, replace(known, version=state.version + 1) if known and node == self.node else state)
            elif state != known:
                self._owed[message.sender].add(node)
        if message.sender in self._states and self.node not in self._states[message.sender].links:
            self._owed[message.sender].add(self.node)

    def note_loss(self, neighbour: int) -> None:
        """Record that a frame of others could not be passed on, so that they take their path for broken."""
        self._heard.discard(neighbour)
        self.is_due = True

    def is_current(self, path: Path) -> bool:
        """Return whether a frame has come by the path that this node would answer on."""
        return self._paths.get(path[0]) == path[::-1]

    def update(self, direct: set[int], now: float) -> set[int]:
        """Take the nodes that have been connected since the last call, and return those that have been reachable."""
        if direct != self._direct:
            self._heard -= self._direct - direct
            new, self._direct = direct - self._direct, direct
            self._owe_all(new)
        own, linked = self._states[self.node], direct & self._heard
        if linked != own.links.keys():
            version = own.version + 1
            links = {node: own.links.get(node, version) for node in sorted(linked)}
            self._store(self.node, replace(own, version=version, links=links))
        if self._is_changed:
            self._find_paths(now)
        self._list_missed(now)
        if now >= self._resend_at:
            self._resend_at = now + RESEND_S
            self._owe_all(node for node in direct if not self._is_link(self.node, node))
            if self._cut_since and direct:
                self._owe_all([sorted(direct)[(self.node + int(now / RESEND_S)) % len(direct)]])
        self.is_due = False
        if not (self._cut_since or self.cut_links):
            return direct
        states = self._states
        self.cut_links = [(a, b) for a, b in self._cut_since if a in states[b].missed and b in states[a].missed]
        self.detours = {
            node: path
            for node, path in self._paths.items()
            if (min(node, self.node), max(node, self.node)) in self.cut_links
        }
        before, self._stamps = self._stamps, {node: self._stamp(path) for node, path in self.detours.items()}
        changed = {node for node in before | self._stamps if before.get(node) != self._stamps.get(node)}
        self.is_due = bool(changed) or len(self._paths) > len(states[self.node].missed)
        return (direct | self.detours.keys()) - changed

    def take_news(self) -> list[tuple[int, LinkStates]]:
        """Return the messages that are due, each with its neighbour."""
        news = [
            (neighbour, LinkStates(self.node, {node: self._states[node] for node in sorted(nodes)}))
            for neighbour, nodes in sorted(self._owed.items())
            if neighbour in self._direct
        ]
        self._owed.clear()
        return news

    def _owe_all(self, neighbours: Iterable[int]) -> None:
        for neighbour in neighbours:
            self._owed[neighbour] |= (self._reached | self._direct) & self._states.keys()

    def _store(self, node: int, state: LinkState) -> None:
        self._states[node], self._is_changed = state, True
        for neighbour in self._direct if node == self.node else self._direct - {node, *state.links}:
            self._owed[neighbour].add(node)

    def _list_missed(self, now: float) -> None:
        """Time in which this node was held up does not count: the others have had no answer from it."""
        own, pause, self._listed_at = self._states[self.node], now - self._listed_at, now
        if pause > self.patience_s / 2:
            self._cut_since = {link: min(since + pause, now) for link, since in self._cut_since.items()}
        overdue = (link for link, since in self._cut_since.items() if now >= since + self.patience_s)
        missed = tuple(high if low == self.node else low for low, high in overdue if self.node in (low, high))
        if missed != own.missed:
            self._store(self.node, replace(own, version=own.version + 1, missed=missed))

    def _is_link(self, one: int, other: int) -> bool:
        states = self._states
        return one in states and other in states and other in states[one].links and one in states[other].links

    def _stamp(self, path: Path) -> object:
        return path, [(self._states[a].links[b], self._states[b].links[a]) for a, b in pairwise(path)]

    def _find_paths(self, now: float) -> None:
        self._is_changed, self._reached = False, {*self._paths_from(self.node)}
        cut = [link for link in combinations(sorted(self._reached), 2) if not self._is_link(*link)]
        self._cut_since = {link: self._cut_since.get(link, now) for link in cut}
        self._paths = {}
        for low, high in cut:
            if self.node == low:
                self._paths[high] = self._paths_from(low, high)[high]
            elif self.node == high:
                self._paths[low] = self._paths_from(low, high)[high][::-1]

    def _paths_from(self, source: int, until: int = 0) -> dict[int, Path]:
        """Return the shortest paths to all nodes, or as many as it takes to find that to `until`."""
        paths: dict[int, Path] = {source: (source,)}
        queue = deque([source])
        while queue and until not in paths:
            node = queue.popleft()
            for other in sorted(self._states[node].links.keys() - paths.keys()):
                if self._is_link(node, other):
                    paths[other] = (*paths[node], other)
                    queue.append(other)
        return paths
