"""Opens a server's database, standalone or as a node. The first --join turns a standalone database into a node."""

from __future__ import annotations

import logging
import os
import socket
import threading
import time
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import msgspec

from phantomdb.attached.sharing import SharingDatabase
from phantomdb.cluster.control.condition import Condition
from phantomdb.core.errors import InvalidArgument, NotLeader
from phantomdb.core.storage.file_names import CURRENT, NODE
from phantomdb.core.support import system
from phantomdb.embedded.database import Database
from phantomdb.server.callers import is_loopback
from phantomdb.server.cluster import outdated
from phantomdb.server.cluster.served import ServedDatabase, advice_for_damage
from phantomdb.server.cluster.view import Host
from phantomdb.server.keys import FILE_NAME, Key
from phantomdb.server.keys import read as read_keys
from phantomdb.server.keys import replace as replace_keys
from phantomdb.server.listening import listen

if TYPE_CHECKING:
    from phantomdb.cluster.identity import Identity
    from phantomdb.core.storage.options import Options
    from phantomdb.core.storage.term import Term
    from phantomdb.protocol.servers import Target
    from phantomdb.query.engine import Application
    from phantomdb.server.cluster.member import Member

JOIN_TIMEOUT_S = 60.0  # for a leader to accept a new node
APP_WAIT_S = 2.0  # how long a client waits for a node's App before it is sent to the others
ZONE_MAX = 63
log = logging.getLogger("phantomdb.server")


class Addresses(NamedTuple):
    """How others reach this server: host:port twice, and a URL. `client` is empty if there is no node port."""

    peer: str
    client: str
    http: str
    zone: str | None = None  # None: the one that it had before
    flight: str = ""  # the URL of Flight SQL, if it is offered


def is_near(address: str) -> bool:
    """Whether host:port is a loopback address."""
    return is_loopback(address.rpartition(":")[0])


def require_peer(address: str, listened: str = "") -> None:
    """Raises InvalidArgument if other nodes could not reach this one at the address, when it listens at `listened`."""
    if (host := address.rpartition(":")[0].strip("[]")) in ("0.0.0.0", "::", ""):
        raise InvalidArgument(
            f"{host} is not an address that other nodes can reach: give this node's with --advertise or --host"
        )
    host, _, port = (listened or address).rpartition(":")
    try:
        listen(host.strip("[]"), int(port)).close()
    except OSError as error:
        raise InvalidArgument(
            f"other nodes must reach this one at {address}, but that is not free "
            f"({error.strerror}): choose another --peer-port"
        ) from None


def require_same(is_near: bool, keys: object) -> None:
    """Raises InvalidArgument unless all nodes use loopback addresses, or none does: nothing may cross a network
    unencrypted, and another machine's loopback address is unreachable."""
    if not is_near and keys is None:
        raise InvalidArgument(
            "this cluster was started on 127.0.0.1, so its nodes do not encrypt their traffic: "
            "start a new one with --host and the address of the first machine"
        )
    if is_near and keys is not None:
        raise InvalidArgument("nodes on other machines cannot reach this one on 127.0.0.1: use --host with its address")


def save_secret(file: Path, data: bytes) -> None:
    """Create the file, readable only by its owner, unless it exists."""
    with suppress(FileExistsError), open(os.open(file, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as target:
        target.write(data)
        target.flush()
        system.sync(target.fileno())


class DatabaseHost(ServedDatabase, Host):
    """Opens the database in `directory`: as a node if the folder is a node's or `join` names a cluster. Raises
    InvalidArgument and the errors of open()."""

    member: Member | None

    def __init__(
        self,
        directory: Path,
        options: Options,
        addresses: Addresses,
        secrets: Path,
        join: str | None = None,
        certificate: Path | None = None,
        *,
        lease_reads: bool = False,
        app: Application | None = None,
        election_timeout_s: float = 0,
        listened_peer: str = "",
        listener: socket.socket | None = None,
        has_workers: bool = False,
    ) -> None:
        """`certificate` is the one for HTTPS. An `election_timeout_s` below the default stands for that.
        `listened_peer`: where it listens for other nodes, if not at `addresses.peer`. With the `listener` of its node
        port it may be among those that `join` lists (founding.py)."""
        super().__init__(directory, options, secrets, app)
        self._node_class = SharingDatabase if has_workers else Database
        if addresses.zone and not (len(addresses.zone) <= ZONE_MAX and addresses.zone.isprintable()):
            raise InvalidArgument(f"the name of a zone has at most {ZONE_MAX} printable characters")
        self.certificate, self._addresses, self._lease_reads = certificate, addresses, lease_reads
        self._election_timeout_s, self._listened_peer = election_timeout_s, listened_peer or addresses.peer
        self.member = None
        self._others: Target | None = None  # the nodes that --join names
        self._held_until = 0.0  # see hold()
        outdated.require_unmarked(self.directory, joins=join is not None)
        identity = self._identity(join, listener)
        if identity is None:
            self._take(SharingDatabase(directory, options))
        else:
            self._open_as_node()
            try:
                self._begin(identity)
            except BaseException:
                self.database.close()
                raise

    def _identity(self, join: str | None, listener: socket.socket | None) -> Identity | None:
        """Return the node's identity, after joining the cluster if the folder is new. Return None for a standalone
        database."""
        if not Path(self.directory, NODE).exists() and join is None:
            return None  # without importing the cluster's modules
        from phantomdb.cluster import identity

        with advice_for_damage():
            saved = identity.read(self.directory)
        if not self._addresses.client:
            raise InvalidArgument(f"{self.directory} is a node's folder, so the server needs --node-port")
        require_peer(self._addresses.peer, self._listened_peer)
        if saved is not None:
            require_same(is_near(self._addresses.peer), saved.keys)
        if join is None:
            return saved
        from phantomdb.protocol.questions import nodes_at
        from phantomdb.server.cluster.founding import Founding

        founding = Founding(nodes_at(join), self._addresses.client)
        self._others = founding.others
        if saved is not None:
            return saved
        has_database = Path(self.directory, CURRENT).exists()
        with ExitStack() as stack:
            if listener is not None and founding.is_listed and (founding.is_first or not has_database):
                stack.enter_context(founding.answering(listener))
                self._others = founding.wait()
            if self._others is None:
                return None
            if has_database:
                raise InvalidArgument(
                    f"{self.directory} has a database of its own: join with a new folder, which gets "
                    "a copy of the cluster's data"
                )
            return self._joined(self._others)

    def _joined(self, others: Target) -> Identity:
        """Ask the cluster to accept this node."""
        from phantomdb.cluster.identity import Identity, packed
        from phantomdb.cluster.keys import KeySet
        from phantomdb.core.storage.permissions import restrict
        from phantomdb.protocol.errors import NumberTaken
        from phantomdb.protocol.questions import ask

        while True:
            invitation = ask(others, "invite", timeout_s=JOIN_TIMEOUT_S)
            require_same(is_near(self._addresses.peer), invitation["keys"])
            # Store the number before announcing it: a node must not vote under a number that it could forget.
            identity = Identity(
                invitation["cluster"],
                invitation["newest"] + 1,
                os.urandom(8).hex(),
                {},
                invitation["keys"] and tuple(invitation["keys"]),
                msgspec.json.decode(invitation.get("renewed", b"null"), type=KeySet | None),
            )
            own = identity.move(*self._addresses)
            Path(self.directory).mkdir(parents=True, exist_ok=True)
            restrict(self.directory)
            for name, data in invitation["secrets"].items():  # every node accepts the same keys
                if name == FILE_NAME:  # 0.4.0 sends no time; the earliest one never wins
                    replace_keys(self.secrets, data, invitation.get("keys_changed_ns", 1))
                else:
                    save_secret(self.secrets / name, data)
            identity.write(self.directory)
            with suppress(NumberTaken):
                identity.learn(ask(others, "join", identity.passwords[0], packed([own]), timeout_s=JOIN_TIMEOUT_S))
                return identity

    def _begin(self, identity: Identity) -> None:
        from phantomdb.cluster.node import settings_of
        from phantomdb.server.cluster.member import Member

        identity.move(*self._addresses)
        identity.write(self.directory)
        settings = settings_of(self._election_timeout_s, lease_reads=self._lease_reads)
        self.member = Member(self, identity, self._others, settings, self._listened_peer)
        self.member.start()

    def leave(self, deadline: float) -> None:
        """Called before a planned stop, while clients are still served; see Health.leave()."""
        if self.member is not None and self.failure is None:
            self.member.leave(deadline)

    def close(self) -> None:
        if self.member is not None:
            self.member.close()
        self.database.close()

    def __enter__(self) -> DatabaseHost:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    # ---------------------------------------------------------------- for clients and other nodes

    def hold(self) -> None:
        """Make the first clients wait briefly if this server needs nobody's vote, so that a cluster can say that the
        folder is outdated. Called when the server first listens at an address that it may have had before."""
        if self.member is None or self.member.needs_no_vote:
            self._held_until = time.monotonic() + outdated.HOLD_S

    def _require_sound(self) -> None:
        if self._held_until:
            time.sleep(max(0.0, self._held_until - time.monotonic()))
            self._held_until = 0.0
        if not (self.app_is_prepared.is_set() or self.app_is_prepared.wait(APP_WAIT_S)):
            raise NotLeader("this node's App has not started yet: it waits for a leader, or for its migrations")
        if self.failure is not None:
            raise NotLeader("this server is ending; its log says why")

    def require(
        self,
        *,
        reads_anywhere: bool = False,
        max_staleness_s: float = 0,
        needs_leader: bool = False,
        in_transaction: bool = False,
        defers_grant: bool = False,
        is_taken: bool = False,
    ) -> Term | None:
        self._require_sound()
        if self.member is None:
            return None
        return self.member.require(
            reads_anywhere=reads_anywhere,
            max_staleness_s=max_staleness_s,
            needs_leader=needs_leader,
            in_transaction=in_transaction,
            defers_grant=defers_grant,
            is_taken=is_taken,
        )

    @property
    def is_holding_back(self) -> bool:
        return bool(self._held_until) or not self.app_is_prepared.is_set() or self.failure is not None

    def is_node(self, what: str, arguments: tuple[Any, ...]) -> bool:
        """A server that stands alone knows no cluster, and believes a node that has one of its keys."""
        if self.member is not None:
            return self.member.is_node(what, arguments)
        try:
            theirs = msgspec.msgpack.decode(arguments[3], type=Condition).keys if what == "places" else b""
            return bool({*msgspec.json.decode(theirs, type=list[Key])} & {*read_keys(self.secrets / FILE_NAME)})
        except (IndexError, TypeError, ValueError):
            return False

    def asked(self, what: str, arguments: list[Any]) -> object:
        if self.member is not None:
            return self.member.asked(what, arguments)
        if what == "places":
            self._asked_by_node(*arguments[1:3])
        if what != "invite":
            raise InvalidArgument("this server stands alone; phantomdb serve DIR --join makes another one its follower")
        if not self._addresses.client:
            raise InvalidArgument("this server has no --node-port, so no other node can join it")
        self._require_sound()
        self._begin_becoming_first()
        raise NotLeader("this server is becoming the first node of its cluster; try again")

    def _begin_becoming_first(self) -> None:
        """Only one of several invitations tests the port, which the others would find taken by this very node."""
        with self._changed:
            if self._is_moving or self.member is not None:
                return
            require_peer(self._addresses.peer, self._listened_peer)
            self._is_moving = True
        threading.Thread(target=self.move, args=(self._become_first,), name="phantomdb-move", daemon=True).start()

    def _asked_by_node(self, asker: int, data: bytes) -> None:
        """End this standalone server if the asker's cluster has a node at both of its addresses."""
        from phantomdb.cluster.identity import Location

        locations = {location.replica: location for location in msgspec.msgpack.decode(data, type=list[Location])}
        own = [
            replica
            for replica, location in locations.items()
            if replica != asker and (location.peer, location.client) == (self._addresses.peer, self._addresses.client)
        ]
        if own and asker in locations and self.failure is None:
            self.fail(
                outdated.mark(self.directory, max(own), locations[asker].client, outdated.has_data(self.database))
            )

    def _become_first(self) -> None:
        from phantomdb.cluster.identity import Identity, new_keys
        from phantomdb.cluster.node import begin_group
        from phantomdb.cluster.store_log import StoreLog
        from phantomdb.core.storage.history import share_history

        self.database.store.share_options({})
        share_history(self.database.store)
        self.reopen(lambda: None)
        begin_group(StoreLog(self.database.store), 1)
        keys = None if is_near(self._addresses.peer) else new_keys()
        self._begin(Identity(os.urandom(16).hex(), 1, os.urandom(8).hex(), {}, keys))
        log.info("cluster", extra={"facts": {"node": 1, "is": "the first node of a cluster"}})
