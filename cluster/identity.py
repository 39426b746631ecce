"""A node's identity and the addresses of the others: the file NODE in its folder.

The folder identifies a node. Its addresses may change, and the node then tells the others. When two nodes disagree
about a third, the newer version wins.
"""

from __future__ import annotations

import hmac
import os
from collections.abc import Iterable

import msgspec
import zmq
from msgspec import Struct, field

from phantomdb.cluster import members
from phantomdb.cluster.keys import Keys, KeySet
from phantomdb.core.errors import CorruptionError, InvalidArgument
from phantomdb.core.storage.file_names import CURRENT, NODE
from phantomdb.core.storage.manifest import Manifest
from phantomdb.core.storage.store_files import as_file_system
from phantomdb.core.support import system

UPGRADE_ADVICE = (
    "a rolling upgrade to this release must start from 0.4.0. Upgrade all nodes to 0.4.0 first, or stop them all and "
    "start them with this release"
)


class Location(Struct, frozen=True):
    """The addresses of a replica. Only its owner changes them, and increments `version`."""

    replica: int
    owner: str  # random, to tell apart two nodes that drew the same number
    peer: str  # host:port, for consensus
    client: str  # host:port, for phantomdb.connect()
    http: str  # a URL
    version: int = 1
    format: int = 1  # the newest format that it reads: members.py
    zone: str = ""  # nodes of one zone may fail together
    flight: str = ""  # the URL of Flight SQL, if it is offered

    @property
    def is_too_old(self) -> bool:
        """Whether the node runs a release that this one cannot work with."""
        return self.format < members.OLDEST_PEER_FORMAT


class Identity(Struct):
    """The content of the file NODE."""

    cluster: str  # 16 bytes as hex, known only to its nodes
    replica: int
    owner: str
    locations: dict[int, Location] = field(default_factory=dict, name="places")
    keys: tuple[str, str] | None = None  # public and secret key between nodes; None: all on one machine
    renewed: KeySet | None = None  # all key pairs, once a renewal has begun; `keys` is then the pair in use
    differs: bool = False  # its data is not the others', and must be replaced before it serves again

    @property
    def key_set(self) -> KeySet | None:
        if self.renewed or self.keys is None:
            return self.renewed
        return KeySet(Keys(*(key.encode() for key in self.keys)))

    @property
    def passwords(self) -> tuple[str, ...]:
        """The passwords by which nodes recognize each other at the node port; this node sends the first.

        The password is the cluster's name until the keys are renewed, and changes with the keys from then on."""
        keys = self.renewed
        return (
            (self.cluster,)
            if keys is None
            else tuple(
                self.cluster
                if keys.generation == 1 and pair == keys.previous
                else hmac.new(pair.secret, self.cluster.encode(), "sha256").hexdigest()
                for pair in keys.all
            )
        )

    def zones(self) -> dict[int, str]:
        return {location.replica: location.zone for location in list(self.locations.values()) if location.zone}

    def accepts(self, password: object) -> bool:
        return any(hmac.compare_digest(str(password).encode(), stored.encode()) for stored in self.passwords)

    def with_keys(self, keys: KeySet) -> Identity:
        public, secret = keys.all[0]
        return msgspec.structs.replace(self, keys=(public.decode(), secret.decode()), renewed=keys)

    def learn(self, data: bytes) -> bool:
        """Merge the locations that another node has packed; return whether anything changed."""
        before = dict(self.locations)
        for location in msgspec.msgpack.decode(data, type=list[Location]):
            stored = self.locations.get(location.replica)
            if (stored is None or stored.version < location.version) and location.replica != self.replica:
                self.locations[location.replica] = location
        return self.locations != before

    def move(self, peer: str, client: str, http: str, zone: str | None = None, flight: str = "") -> Location:
        """Set this node's own addresses, and return its location. With `zone` None, the zone stays as it was."""
        stored = self.locations.get(self.replica)
        version = 1 if stored is None else stored.version
        if zone is None:
            zone = "" if stored is None else stored.zone
        own = Location(self.replica, self.owner, peer, client, http, version, members.FORMAT, zone, flight)
        if stored not in (None, own):
            own = msgspec.structs.replace(own, version=version + 1)
        self.locations[self.replica] = own
        return own

    def write(self, directory: str) -> None:
        """Write and sync the file. Only its owner may read it, because it holds secrets."""
        path = os.path.join(directory, NODE)
        with open(os.open(path + ".tmp", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as file:
            file.write(msgspec.json.encode(self))
            file.flush()
            system.sync(file.fileno())
        os.replace(path + ".tmp", path)
        as_file_system(None).sync_dir(directory)


def new_keys() -> tuple[str, str]:
    public, secret = zmq.curve_keypair()
    return public.decode(), secret.decode()


def packed(locations: Iterable[Location]) -> bytes:
    return msgspec.msgpack.encode(list(locations))


def read(directory: str) -> Identity | None:
    """Return the identity in a folder, or None if the folder is not a node's.

    Raises CorruptionError if the file is damaged, and InvalidArgument if the database was opened without its
    cluster."""
    path = os.path.join(directory, NODE)
    try:
        with open(path, "rb") as file:
            identity = msgspec.json.decode(file.read(), type=Identity)
    except FileNotFoundError:
        return None
    except msgspec.DecodeError as error:
        raise CorruptionError(f"the node's identity cannot be read: {error}", path=path) from None
    if os.path.exists(os.path.join(directory, CURRENT)):
        tree = Manifest.read(as_file_system(None), directory).tree
        if tree.log_start is None and tree.last_ts:
            raise InvalidArgument(
                f"{directory} was opened without its cluster, and may have data that the other nodes lack. Remove its "
                f"file {NODE} to use it alone; a new, empty folder can join the cluster"
            )
    return identity
