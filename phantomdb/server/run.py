"""A process that serves one database until it is told to end, or fails.

SIGTERM, SIGINT, SIGHUP --> no new connections --> what runs is answered --> transactions rolled back --> the end
"""

from __future__ import annotations

import os
import re
import socket
from collections.abc import Callable, Mapping
from contextlib import ExitStack, closing, suppress
from functools import partial
from ipaddress import ip_address
from pathlib import Path

from phantomdb.core.errors import FileAlreadyExists, InvalidArgument, PhantomError, StorageError
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.store import Store
from phantomdb.core.support import machine
from phantomdb.embedded.database import Database
from phantomdb.protocol.sockets import SOCKET_NAME
from phantomdb.query.plugins import frontend
from phantomdb.server import keys, logs
from phantomdb.server.admission.admission import Admission
from phantomdb.server.admission.local import can_identify_users
from phantomdb.server.apps import load_app, started_app
from phantomdb.server.callers import is_loopback, tokens_of
from phantomdb.server.certificates import renewing, tls_context
from phantomdb.server.cluster.database_host import Addresses, DatabaseHost
from phantomdb.server.connections import http_config
from phantomdb.server.ending import GRACE_S, Ending, Server
from phantomdb.server.interpreter import tune_for_budget, tune_for_serving
from phantomdb.server.listening import listen, reserve, take_all_files
from phantomdb.server.options import ServerOptions
from phantomdb.server.parts import application
from phantomdb.server.warming import start_duckdb, warm_up
from phantomdb.server.wires import scheme_of, wire_frontend

# uvloop accepts one connection for each listener in a round, and a round of a busy server takes milliseconds.
ACCEPTS = 16


def serve(
    directory: Path,
    host: str,
    port: int,
    options: ServerOptions,
    database_options: Options | None = None,
    *,
    log_level: str | None = "info",
    certificate: Path | None = None,
    certificate_key: Path | None = None,
    protocols: Mapping[str, int | None] | None = None,
    node_port: int | None = None,
    peer_port: int | None = None,
    join: str | None = None,
    advertise: str | None = None,
    flight_port: int | None = None,
    workers: int = 0,
    app_name: str | None = None,
    started: Callable[[str], None] | None = None,
    listener: socket.socket | None = None,
    prepared: Callable[[Database], None] | None = None,
) -> None:
    """Opens the database in `directory` and serves it until a signal comes. `port` 0 picks a free one. With a
    `certificate` and its key, both PEM files, it speaks TLS. `protocols` names the frontends whose protocols are
    offered too, with their ports (None: the default). `node_port` is for phantomdb.connect(), `peer_port` for the other
    nodes of a cluster (None: the one after `node_port`). `join` lists node ports of a cluster to join. `advertise` is
    the name or address by which others reach this server, if that is not `host`. `flight_port` is for Arrow Flight SQL.
    So many `workers` serve the clients, each in a process of its own; 0: this process does. `app_name` is the
    MODULE:NAME of an App. `started` is called with each URL, and `prepared` with the database before its first request.
    A `listener` replaces `port`. Without a `log_level` the caller sees to the log. Raises InvalidArgument,
    FeatureNotSupported, OSError and the errors of open()."""
    keys_file = Path(options.keys_folder or directory, keys.FILE_NAME)
    if join is None:  # a joining node gets the cluster's keys
        require_keys(host, keys_file)
    require_usable(options)
    url_host = _bracketed(host) if advertise is None else _advertised(advertise, host)
    own_app = None if app_name is None else load_app(app_name)
    tls = tls_context(certificate, certificate_key)
    tune_for_serving()
    tune_for_budget((database_options or Options()).memory_bytes or machine.memory_bytes())
    ending = Ending(options.shutdown_timeout_s + GRACE_S)
    take_all_files()
    if log_level is not None:
        logs.begin(log_level)
    with ending.watching(), ExitStack() as stack:
        if tls is not None and certificate is not None:
            stack.enter_context(renewing(tls, certificate, certificate_key))
        listener = stack.enter_context(listener or listen(host, port))
        others = {
            name: stack.enter_context(listen(host, wire_frontend(name).port if chosen is None else chosen))
            for name, chosen in (protocols or {}).items()
        }
        node_listener = None if node_port is None else stack.enter_context(listen(host, node_port))
        urls = {
            name: f"{scheme_of(name, has_tls=tls is not None)}://{url_host}:{one.getsockname()[1]}"
            for name, one in {"http": listener, **others}.items()
        }
        flight, flight_url = None, ""
        if flight_port is not None:
            from phantomdb.server.rpc import RpcServer

            flight = RpcServer(frontend("flight"), host, flight_port, certificate, certificate_key)
            stack.callback(flight.close)
            flight_url = f"{flight.scheme}://{url_host}:{flight.port}"
        addresses, number = Addresses("", "", urls["http"]), 0
        if node_listener is not None:
            number = node_listener.getsockname()[1]
            if peer_port is None:
                peer_port = number + 1 if node_port else stack.enter_context(reserve(host)).getsockname()[1]
            addresses = Addresses(
                f"{url_host}:{peer_port}",
                f"{url_host}:{number}",
                urls["http"],
                options.zone,
                flight_url,
            )
        if options.warm_up:  # before the database opens, when no cluster waits for this node's answers
            warm_up()
        database_host = stack.enter_context(
            DatabaseHost(
                directory,
                database_options or Options(),
                addresses,
                keys_file.parent,
                join,
                certificate,
                lease_reads=options.lease_reads,
                app=own_app,
                election_timeout_s=options.election_timeout_s,
                listened_peer=f"{_bracketed(host)}:{peer_port}",
                listener=node_listener,
                has_workers=workers > 0,
            )
        )
        require_keys(host, keys_file)
        secret = b""
        if node_listener is not None or flight is not None or not can_identify_users():
            from phantomdb.server.node import gate

            secret = gate.secret_of(keys_file.with_name(gate.SECRET_FILE))
        if node_listener is not None:
            urls["phantomdb"] = (
                f"phantomdb://{url_host}:{number}"
                if is_loopback(host)
                else f"phantomdb://KEY@{url_host}:{number}?server={gate.public_of(secret)}"
            )
        if flight is not None:
            urls["flight"] = flight_url
        supervise = None
        if workers:
            from phantomdb.server.workers import settings
            from phantomdb.server.workers.supervisor import Supervisor

            ports = {settings.HTTP: listener, **others, **({settings.NODE: node_listener} if node_listener else {})}
            node_listener, others = None, {}
            supervise = partial(
                Supervisor,
                database_host,
                workers,
                ports,
                options,
                log_level=log_level or "info",
                certificate=certificate,
                certificate_key=certificate_key,
                secret=secret,
                keys_file=keys_file,
                app=None if app_name is None or own_app is None else (app_name, own_app.version),
            )
        database_host.watch_failure(ending.fail)
        moves = -1
        while moves != database_host.moves:  # serve again after the database was reopened
            moves = database_host.moves
            with database_host.serving() as database, ExitStack() as life:
                from phantomdb.server.node.loop import NodeServer
                from phantomdb.server.node.shared import listening, removed_at_end

                # The workers read one opening of the database, so they end with it.
                supervisor = None if supervise is None else life.enter_context(closing(supervise()))
                if join is None and not moves:
                    require_own_place(database.store, options)
                if own_app is not None:
                    life.enter_context(started_app(own_app, database_host, database))
                ending.is_serving = True
                if options.warm_up:
                    start_duckdb(database)
                socket_path = os.path.join(directory, SOCKET_NAME)
                listeners = [] if node_listener is None else [node_listener]
                with suppress(StorageError):  # there are file systems without sockets
                    listeners.append(life.enter_context(listening(socket_path)))
                admission = Admission.of_folder(directory, options)
                life.callback(admission.close)
                if node_port and not database_host.moves:
                    database_host.hold()
                if listeners:
                    node = NodeServer(database, listeners, None, secret, database_host, tls, admission=admission)
                    node.start()
                    life.callback(node.close)
                if listeners and listeners[-1] is not node_listener:
                    life.enter_context(removed_at_end(socket_path))
                if flight is not None:
                    life.enter_context(flight.serving(database, admission, secret, database_host))
                # Duplicates, because the application closes its sockets at the end.
                copies = {name: life.enter_context(one.dup()) for name, one in others.items()}
                app = application(database, None, copies, tls, database_host, admission)
                life.callback(app.state.lifetime.close)  # also if the server never starts
                if supervisor is None:
                    server = Server(http_config(app, admission, tls), ending, database_host.leave)
                else:
                    dispatch = partial(supervisor.dispatch, app.state.service)
                    server = Server(
                        http_config(app, admission), ending, supervisor.leave, database_host.siblings, dispatch
                    )
                database_host.stop_with(server.stop, moves)
                if prepared is not None:
                    prepared(database)
                if started is not None:  # only now that nothing is left to load
                    for url in urls.values():
                        started(_with_secret(url, admission.keys.local_secret))
                    started = None
                try:
                    server.run([life.enter_context(listener.dup()) for _ in range(0 if supervisor else ACCEPTS)])
                except KeyboardInterrupt:
                    return


def require_own_place(store: Store, options: ServerOptions) -> None:
    """Raises InvalidArgument if the folder of a single server's backups belongs to another history, which no retry
    mends. In a cluster only the leader can tell, and a bucket may be slow to answer: there /ready says so."""
    if options.backup_to is None or store.replica is not None:
        return
    from phantomdb.backups.archive import Archive
    from phantomdb.backups.continuation import admit
    from phantomdb.backups.places import Folder, place_at

    if isinstance(place := place_at(options.backup_to), Folder):
        try:
            admit(store, Archive(place))
        except FileAlreadyExists as error:
            raise InvalidArgument(f"--backup-to: {error}") from None
        except PhantomError:  # the schedule tries again, and reports it
            return


def require_usable(options: ServerOptions) -> None:
    """Raises InvalidArgument if the files that options name cannot be used, before the server says that it serves."""
    tokens_of(options)
    if options.backup_to is not None:
        from phantomdb.backups.places import Folder, place_at

        if isinstance(place := place_at(options.backup_to), Folder):  # a bucket may be away for a while: see /ready
            try:
                place.require_writable()
            except StorageError as error:
                raise InvalidArgument(f"--backup-to: {error}") from None
    if options.graphql_operations is not None:
        from phantomdb.server.graphql.stored import watched_operations

        watched_operations(Path(options.graphql_operations))


def _with_secret(url: str, secret: str | None) -> str:
    """The URL for the server's user. A browser keeps the fragment to itself, so the console's secret is in no log."""
    if secret is None:
        return url
    return f"{url}/#key={secret}" if url.startswith("http") else url.replace("://", f"://{secret}@")


def _bracketed(host: str) -> str:
    return f"[{host}]" if ":" in host else host


def _advertised(name: str, host: str) -> str:
    """Returns the name as URLs have it. Raises InvalidArgument."""
    bare = name.removeprefix("[").removesuffix("]")
    try:
        is_valid = not ip_address(bare).is_unspecified
    except ValueError:
        is_valid = re.fullmatch(r"[\w.-]+", name, re.ASCII) is not None
    if not is_valid:
        raise InvalidArgument(f"--advertise takes the name or address of this machine, without a port; not {name!r}")
    if is_loopback(bare) != is_loopback(host):  # the one decides on encryption, and the other who can connect
        raise InvalidArgument("--advertise and --host must both be loopback addresses, or neither")
    return _bracketed(bare)


def require_keys(host: str, file: Path) -> None:
    """Raises InvalidArgument if other machines could use the database without a key."""
    if not is_loopback(host) and not keys.read(file):
        raise InvalidArgument(
            f"{host} can be reached from other machines, and there are no keys; add one first: "
            f"phantomdb keys add {file.parent} NAME --role reader|writer|admin"
        )
