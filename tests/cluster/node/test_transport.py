"""Messages between nodes: what arrives, what is refused, and who is let in."""

from __future__ import annotations

import select
import socket
import threading
import time
from collections.abc import Callable, Iterator

import pytest
import zmq

from phantomdb.cluster import connection, names, pieces
from phantomdb.cluster.checkpoints import Piece
from phantomdb.cluster.keys import Keys
from phantomdb.cluster.messages import AnyMessage, Append, Heartbeat
from phantomdb.cluster.runtime.transport import Transport
from tests.support.cluster.servers import eventually
from tests.support.waiting import PATIENCE_S

CLUSTER = b"0123456789abcdef"
Make = Callable[..., Transport]


@pytest.fixture
def make() -> Iterator[Make]:
    made = []

    def new(cluster: bytes = CLUSTER, keys: Keys | None = None, address: str = "127.0.0.1:0") -> Transport:
        made.append(Transport(cluster, address, keys))
        return made[-1]

    yield new
    for transport in made:
        transport.close()


def connected(source: Transport, target: Transport, seconds: float, address: str = "") -> bool:
    """Whether both connections have come about in time."""
    source.connect(2, address or target.address)
    link, deadline = source._links[2], time.monotonic() + seconds
    while time.monotonic() < deadline:
        assert list(target.receive()) == []
        if 2 in source.connected() and link.bulk.is_up:
            return True
        time.sleep(0.002)
    return False


def passes(
    source: Transport, target: Transport, messages: list[AnyMessage], seconds: float, address: str = ""
) -> list[AnyMessage]:
    """Send them as soon as there is a connection; return what arrives in time."""
    arrived: list[AnyMessage] = []
    if connected(source, target, seconds, address):
        assert source.send(messages) == []
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline and len(arrived) < len(messages):
            source.connected()
            arrived += target.receive()
            time.sleep(0.002)
    return arrived


def append(size: int) -> Append:
    return Append(1, 2, 3, 4, 3, 9, 4, None, bytes(range(251)) * (size // 251) + b"x" * (size % 251))


def new_keys() -> Keys:
    return Keys(*zmq.curve_keypair())


def test_entries_of_any_size_arrive_in_order(make: Make) -> None:
    messages = [append(size) for size in (10, 0, 100_000, 0, pieces.PIECE_BYTES - 14, pieces.PIECE_BYTES, 5)]
    assert passes(make(), make(), messages, PATIENCE_S) == messages


def test_checkpoint_pieces_arrive_beside_other_messages(make: Make) -> None:
    source, target = make(), make()
    assert passes(source, target, [Heartbeat(1, 2, 3, 4, 5)], PATIENCE_S)
    piece = Piece(1, 2, "key", 0, 0, b"x" * (1 << 20), 7)
    arrived: list[object] = []
    deadline = time.monotonic() + PATIENCE_S
    while not arrived and time.monotonic() < deadline:
        source.send_checkpoint_message(piece)
        arrived += target.receive()
    assert arrived[0] == piece


def test_an_unreachable_replica_is_named(make: Make) -> None:
    transport, gone = make(), make()
    gone.close()
    transport.connect(2, gone.address)
    assert sorted(transport.send([Append(1, 2, 3, 4, 3, 4, 4), Append(1, 9, 3, 4, 3, 4, 4)])) == [2, 9]


def test_messages_reach_a_replica_at_its_new_address(make: Make) -> None:
    transport, message = make(), Heartbeat(1, 2, 3, 4, 5)
    assert passes(transport, make(), [message], PATIENCE_S) == [message]
    assert passes(transport, make(), [message], PATIENCE_S) == [message]


def test_what_is_no_message_of_this_cluster_is_refused(make: Make) -> None:
    target = make()
    assert passes(make(b"another cluster!"), target, [Heartbeat(1, 2, 3, 4, 5)], 0.5) == []
    assert target.refused == 1
    with zmq.Context() as context, context.socket(zmq.DEALER) as stranger:
        stranger.connect(f"tcp://{target.address}")
        head = b"\x01" + CLUSTER
        for frame in (head + b"C", head, head + b"?\x90", head + b"c\x91\x01", b"\x02" + CLUSTER + b"c\x90"):
            stranger.send(frame)
        deadline = time.monotonic() + PATIENCE_S
        while target.refused < 6 and time.monotonic() < deadline:
            assert list(target.receive()) == []
    assert target.refused == 6
    message = Heartbeat(1, 2, 3, 4, 5)
    assert passes(make(), target, [message], PATIENCE_S) == [message], "others are served as before"


@pytest.mark.slow
def test_only_holders_of_the_clusters_keys_are_let_in(make: Make) -> None:
    keys, message = new_keys(), Heartbeat(1, 2, 3, 4, 5)
    target = make(keys=keys)
    assert passes(make(keys=keys), target, [message], PATIENCE_S) == [message]
    assert passes(make(), target, [message], 0.5) == [], "without keys"
    assert passes(make(keys=new_keys()), target, [message], 0.5) == [], "with others"
    half = Keys(*zmq.curve_keypair())
    knows_the_public_one = make(keys=half)
    knows_the_public_one._keys = (Keys(keys.public, half.secret),)
    assert passes(knows_the_public_one, target, [message], 0.5) == []


@pytest.mark.parametrize("address", ["0.0.0.0:1", "*:1", "192.0.2.1:1", "node.invalid:1", "[::]:1"])
def test_without_keys_other_machines_are_refused(make: Make, address: str) -> None:
    with pytest.raises(ValueError, match="keys"):
        Transport(CLUSTER, address)
    with pytest.raises(ValueError, match="keys"):
        make().connect(2, address)


def test_a_port_in_use_is_an_error(make: Make) -> None:
    with pytest.raises(zmq.ZMQError, match="in use"):
        Transport(CLUSTER, make().address)


def test_no_frame_waits_unnoticed_by_a_loop_that_polls_descriptors(make: Make, monkeypatch: pytest.MonkeyPatch) -> None:
    """ZeroMQ signals only the first of several frames."""
    source, target = make(), make()
    assert connected(source, target, PATIENCE_S)
    monkeypatch.setattr("phantomdb.cluster.runtime.transport.FRAMES_A_TURN", 2)
    sent = [Heartbeat(1, 2, 3, number, 5) for number in range(50)]
    for message in sent:
        source.send([message])
    arrived: list[object] = []
    while len(arrived) < len(sent):
        assert target.may_have_input or select.select(target.sockets(), [], [], PATIENCE_S)[0]
        arrived += target.receive()
    assert arrived == sent
    eventually(lambda: not list(target.receive()) and not target.may_have_input)


def test_a_closed_transport_receives_nothing(make: Make) -> None:
    transport = make()
    transport.close()
    with pytest.raises(zmq.ZMQError):
        list(transport.receive())


# ---- large frames --------------------------------------------------------------------------------


@pytest.mark.slow
def test_an_entry_above_the_largest_frame_arrives_and_holds_up_no_heartbeat(make: Make) -> None:
    large, small, heartbeat = append(65 << 20), append(1), Heartbeat(1, 2, 3, 4, 5)
    assert passes(make(), make(), [large, small, heartbeat], 60) == [heartbeat, large, small]


def test_the_sender_learns_how_much_has_arrived(make: Make, monkeypatch: pytest.MonkeyPatch) -> None:
    source, target = make(), make()
    assert connected(source, target, PATIENCE_S)
    source.send([append(3 * pieces.PIECE_BYTES)])
    monkeypatch.setattr("phantomdb.cluster.runtime.transport.FRAMES_A_TURN", 1)
    for expected in ({2: pieces.PIECE_BYTES}, {2: 2 * pieces.PIECE_BYTES}, {2: 3 * pieces.PIECE_BYTES}, {}):
        assert target.sockets()[0].poll(20_000)
        assert len(list(target.receive())) == (not expected)
        eventually(lambda expected=expected: source.connected() and source.arriving() == expected)


def test_pieces_that_do_not_fit_are_refused() -> None:
    whole = bytes(range(256)) * 600
    first, second, third = map(memoryview, pieces.split(b"", whole))
    assembly = pieces.Assembly()
    for wrong in (
        [second],
        [first, third],
        [first, second, second],
        [memoryview(b"")],
        [memoryview(b"\xff\xff\xff\xff\0\0\0\0x")],
        [memoryview(b"\1\0\0\0\0\0\0\0xx")],
    ):
        with pytest.raises(ValueError):
            for piece in wrong:
                assembly.add(b"a", piece, 0)
    for sender, piece in ((b"a", first), (b"a", first), (b"b", first), (b"a", second), (b"b", second)):
        assert not assembly.add(sender, piece, 0)[1]
    assert assembly.add(b"a", third, 0) == (whole, True)
    assembly.expire(pieces.KEPT_S)
    with pytest.raises(ValueError):
        assembly.add(b"b", third, pieces.KEPT_S)


# ---- names and addresses -------------------------------------------------------------------------


@pytest.fixture
def hosts(monkeypatch: pytest.MonkeyPatch) -> Iterator[dict[str, list[str]]]:
    """The name server; it does not answer for a name that it lacks."""
    known: dict[str, list[str]] = {}
    real, is_over = socket.getaddrinfo, threading.Event()

    def look_up(host: str, port: None, **options: int) -> list[object]:
        if not host.endswith(".test"):
            return real(host, port, **options)
        if host not in known:
            is_over.wait()
            raise socket.gaierror(socket.EAI_AGAIN, "no answer")
        return [found for ip in known[host] for found in real(ip, port, **options)]

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    monkeypatch.setattr(names, "REPEAT_S", 0.01)
    monkeypatch.setattr(names, "REFRESH_S", 0.01)
    monkeypatch.setattr(connection, "ATTEMPT_S", 0.5)
    yield known
    is_over.set()


def test_a_name_without_an_answer_holds_up_nobody(make: Make, hosts: dict[str, list[str]]) -> None:
    keys, message = new_keys(), Heartbeat(1, 2, 3, 4, 5)
    hosts["alive.test"] = ["127.0.0.1"]
    source, target = make(keys=keys), make(keys=keys, address="alive.test:0")
    source.connect(3, "dead.test:1")
    assert passes(source, target, [message], PATIENCE_S, target.address.replace("127.0.0.1", "alive.test")) == [message]


@pytest.mark.parametrize("ips", [["127.0.0.2"], ["127.0.0.3", "127.0.0.2"]])
def test_a_name_is_followed_to_its_new_address(make: Make, hosts: dict[str, list[str]], ips: list[str]) -> None:
    """Even though a node of the cluster still answers at the old one."""
    keys, message = new_keys(), Heartbeat(1, 2, 3, 4, 5)
    source, before = make(keys=keys), make(keys=keys)
    port = before.address.rpartition(":")[2]
    after = make(keys=keys, address=f"127.0.0.2:{port}")
    hosts["node.test"] = ["127.0.0.1"]
    assert passes(source, before, [message], PATIENCE_S, f"node.test:{port}") == [message]
    hosts["node.test"] = ips
    eventually(lambda: 2 not in source.connected())
    assert passes(source, after, [message], PATIENCE_S, f"node.test:{port}") == [message]


def test_messages_arrive_over_ipv6(make: Make) -> None:
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("this machine has no IPv6")
    target, messages = make(address="[::1]:0"), [append(100_000)]
    assert target.address.startswith("[::1]:")
    assert passes(make(), target, messages, PATIENCE_S) == messages


# ---- other keys ----------------------------------------------------------------------------------


def test_a_node_that_listens_with_new_keys_ends_connections_made_with_the_old(make: Make) -> None:
    old, new, message = new_keys(), new_keys(), Heartbeat(1, 2, 3, 4, 5)
    target, informed, left_out = make(keys=old), make(keys=old), make(keys=old)
    informed.use_keys((old, new))
    for source in (informed, left_out):
        assert passes(source, target, [message], PATIENCE_S) == [message]
    target.use_keys((new, old))
    for source in (informed, left_out):
        eventually(lambda source=source: not list(target.receive()) and 2 not in source.connected())
    assert passes(informed, target, [message], PATIENCE_S) == [message]
    assert passes(left_out, target, [message], 0.5) == []


# ---- one way -------------------------------------------------------------------------------------


def test_both_ends_know_of_a_link_that_works_one_way(make: Make) -> None:
    """Each knows the other as replica 2."""
    old, new = new_keys(), new_keys()
    one, other = make(keys=old), make(keys=old)
    assert connected(one, other, PATIENCE_S) and passes(other, one, [Heartbeat(2, 2, 3, 4, 5)], PATIENCE_S)
    other.use_keys((new, old))  # `one` is locked out, but `other` stays connected

    def is_there() -> list[bool]:
        assert not [*one.receive(), *other.receive()]
        return [2 in one.connected(), 2 in other.connected()]

    eventually(lambda: is_there() == [False, False])
    assert other._links[2].control.is_up
    one.use_keys((old, new))
    eventually(lambda: is_there() == [True, True])
