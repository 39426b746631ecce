"""The keys between nodes are replaced while the cluster runs, whoever fails meanwhile."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from itertools import permutations
from pathlib import Path
from random import Random

import msgspec
import pytest
import zmq
from typer.testing import CliRunner, Result

import phantomdb
from phantomdb.cli.app import app
from phantomdb.cluster import identity as identities
from phantomdb.cluster.key_renewal import KeyRenewal
from phantomdb.cluster.keys import KeyMessage, Keys, KeySet, Stage
from phantomdb.cluster.runtime.transport import Transport
from phantomdb.protocol.errors import Unauthorized
from phantomdb.protocol.questions import ask, nodes_at
from phantomdb.query.roles import Role
from phantomdb.server.cluster import database_host
from phantomdb.server.keys import add
from phantomdb.server.node.gate import public_of
from tests.support.cluster.servers import Nearby, eventually
from tests.support.cluster.steps import Group

pytestmark = pytest.mark.slow

FIRST = KeySet(Keys(*zmq.curve_keypair()))


# ---- step by step --------------------------------------------------------------------------------


class Renewing(Group):
    def __init__(self) -> None:
        self.stored = dict.fromkeys((1, 2, 3), FIRST)
        self.full: set[int] = set()
        self.renewals: dict[int, KeyRenewal] = {}
        self.on_the_way: list[KeyMessage] = []
        super().__init__()

    def restart(self, replica: int) -> None:
        self.renewals[replica] = KeyRenewal(
            super().restart(replica), self.stored[replica], partial(self._store, replica), self.on_the_way.append
        )

    def _store(self, replica: int, keys: KeySet) -> None:
        if replica in self.full:
            raise OSError("the disk is full")
        self.stored[replica] = keys
        for one, other in permutations(self.stored.values(), 2):
            assert one.all[0] in other.all, "any two can talk"

    def run(self, rounds: int, without: int = 0) -> None:
        for _ in range(rounds):
            self.beat(0.3)
            for renewal in self.renewals.values():
                renewal.tick(self.now)
            while self.on_the_way:
                message = self.on_the_way.pop(0)
                if without not in (message.sender, message.to):
                    self.renewals[message.to].step(message)


def test_renewal_waits_for_a_node_that_is_down_or_cannot_store_keys() -> None:
    group = Renewing()
    group.campaign(1)
    assert group.renewals[1].renew(0) == (1, False, [2, 3])
    group.run(9, without=3)
    group.full.add(3)
    group.run(9)
    assert group.renewals[1].renew(0) == (1, False, [3]), "asked again, it begins no second one"
    assert [keys.all[0] for keys in group.stored.values()] == [FIRST.newest] * 3
    group.full.clear()
    group.run(9)
    assert group.renewals[1].renew(1) == (1, True, [])
    assert len({keys.all for keys in group.stored.values()}) == 1 and FIRST.newest not in group.stored[1].all


@pytest.mark.parametrize("seed", range(30))
def test_any_two_nodes_can_talk_whatever_fails(seed: int) -> None:
    """Leaders change and begin their own renewals, nodes restart, and messages are lost, late or repeated."""
    random, group = Random(seed), Renewing()
    for _ in range(300):
        replica, chance = random.randint(1, 3), random.random()
        if chance < 0.04:
            group.restart(replica)
        elif chance < 0.1 or not group.leaders():
            if group.campaign(replica) and random.random() < 0.7:
                group.renewals[replica].renew(0)
        elif chance < 0.4:
            group.beat(0.3)
            group.renewals[replica].tick(group.now)
        elif group.on_the_way:
            message = random.choice(group.on_the_way)
            if random.random() < 0.9:
                group.on_the_way.remove(message)
            if random.random() < 0.9:
                group.renewals[message.to].step(message)
    assert group.campaign(1)
    group.run(12)
    assert group.stored[1] == group.stored[2] == group.stored[3]
    assert group.stored[1].stage is Stage.DONE and group.stored[1].generation


@pytest.mark.parametrize(
    "change",
    [
        {"stage": 1},
        {"previous": FIRST.newest},
        {"newest": (b"a", b"b")},
        {"newest": (zmq.curve_keypair()[0], FIRST.newest.secret)},
        {"newest": (b"~" * 40, b"\xff" * 40)},
    ],
    ids=lambda change: next(iter(change)),
)
def test_an_invalid_key_set_is_refused_when_decoded(change: dict[str, object]) -> None:
    with pytest.raises(msgspec.ValidationError):
        msgspec.msgpack.decode(msgspec.msgpack.encode(msgspec.structs.asdict(FIRST) | change), type=KeySet)


# ---- servers -------------------------------------------------------------------------------------


class Encrypted:
    """Three nodes, as if 127.0.0.1 were an address of the network."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        (folder / "1").mkdir()
        self.key = add(folder / "1", "ops", Role.ADMIN)
        self.nodes = {1: Nearby(folder / "1")}
        self.stranger = f"phantomdb://{self.nodes[1].address}?server={public_of(self.nodes[1].secret)}"
        self.url = self.stranger.replace("://", f"://{self.key}@")

    def start(self, number: int) -> None:
        self.nodes[number] = Nearby(self.folder / str(number), self.url)

    def wait(self, count: int) -> None:
        """Until so many nodes have a new commit."""
        with phantomdb.connect(self.url) as db:
            db.kv.put(b"token", token := Random().randbytes(8))
        eventually(
            lambda: (
                sum(node["is_alive"] and node["lag_s"] == 0 for node in ask(nodes_at(self.url), "status")["nodes"])
                == count
            )
        )
        eventually(lambda: all(node.host.database.kv.get(b"token") == token for node in self.nodes.values()))

    def identity(self, number: int) -> identities.Identity:
        return identities.read(str(self.folder / str(number)))

    def renew(self, timeout_s: int = 100) -> Result:
        return CliRunner().invoke(app, ["cluster", "renew-keys", self.url, "--timeout-s", str(timeout_s)])


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Encrypted]:
    monkeypatch.setattr(database_host, "is_near", lambda _address: False)
    made = Encrypted(tmp_path)
    try:
        made.start(2)
        made.start(3)
        eventually(lambda: ask(nodes_at(made.url), "status")["survives"] == 1)
        yield made
    finally:
        for node in reversed(made.nodes.values()):
            node.close()


def lets_in(identity: identities.Identity, keys: Keys, attempts: int) -> bool:
    """Whether the node takes a connection with these keys."""
    transport = Transport(bytes.fromhex(identity.cluster), "127.0.0.1:0", keys)
    try:
        transport.connect(1, identity.locations[identity.replica].peer)
        return any(transport.connected() or transport.sockets()[0].poll(10) for _ in range(attempts))
    finally:
        transport.close()


@pytest.mark.heavy
def test_old_keys_are_refused_after_renewal(cluster: Encrypted) -> None:
    old = cluster.identity(1)
    assert lets_in(old, old.key_set.newest, 6000)
    done = cluster.renew()
    assert done.exit_code == 0, done.output
    for number in (1, 2, 3):
        new = cluster.identity(number)
        assert new.keys != old.keys and old.keys[1] not in (cluster.folder / str(number) / "NODE").read_text()
        assert lets_in(new, new.key_set.newest, 6000) and not lets_in(new, old.key_set.newest, 30)
    with pytest.raises(Unauthorized):
        ask(nodes_at(cluster.stranger), "places", old.passwords[0], 2, b"", b"")
    cluster.start(4)
    cluster.wait(4)


def test_a_node_that_was_down_gets_them_though_the_command_has_ended(cluster: Encrypted) -> None:
    old = cluster.identity(3)
    cluster.nodes.pop(3).close()
    done = cluster.renew(timeout_s=1)
    assert done.exit_code == 1 and "3, and the old keys" in done.output
    cluster.wait(2)
    cluster.start(3)  # at another address, which it has to tell the others
    eventually(lambda: all(cluster.identity(number).key_set.stage is Stage.DONE for number in (1, 2, 3)))
    assert cluster.identity(1).keys == cluster.identity(2).keys == cluster.identity(3).keys != old.keys
    cluster.wait(3)


def test_renewal_is_refused_in_a_cluster_without_keys(nodes: list[Nearby]) -> None:
    with pytest.raises(phantomdb.PhantomError, match="no keys"):
        ask(nodes_at(nodes[0].address), "renew", 0)
