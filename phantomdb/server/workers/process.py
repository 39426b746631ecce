"""A worker's process: the server of run.py over an attached database, with the connections that the owner passes on.

It ends in order after SIGTERM, and at once when it is no longer attached.
"""

from __future__ import annotations

import logging
import os
import socket
import sys
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path

import msgspec

from phantomdb.attached.database import AttachedDatabase
from phantomdb.core.errors import PhantomError
from phantomdb.core.support import clock
from phantomdb.frontends.postgres import login
from phantomdb.protocol.sockets import ATTACH_GREETING
from phantomdb.query.types.registry import load_installed
from phantomdb.server import logs
from phantomdb.server.admission.admission import Admission
from phantomdb.server.apps import ServedApp, load_app
from phantomdb.server.certificates import renewing, tls_context
from phantomdb.server.connections import http_config
from phantomdb.server.ending import GRACE_S, Ending, Server, leave_if_told
from phantomdb.server.interpreter import tune_for_serving
from phantomdb.server.node.loop import NodeServer
from phantomdb.server.options import ServerOptions
from phantomdb.server.parts import application
from phantomdb.server.requests.workers import Workers
from phantomdb.server.warming import start_duckdb, warm_up
from phantomdb.server.workers.allowances import SharedAllowances
from phantomdb.server.workers.metrics import METRICS, samples_of
from phantomdb.server.workers.node import WorkerHost
from phantomdb.server.workers.passed import PassedConnections
from phantomdb.server.workers.settings import CANCEL, HTTP, NODE, READY, Settings


def main() -> None:
    settings = msgspec.msgpack.decode(sys.stdin.buffer.read(), type=Settings)
    options = settings.options
    clock.adopt_start(settings.started)
    tune_for_serving()
    logs.begin(settings.log_level)
    ending = Ending(options.shutdown_timeout_s + GRACE_S, event="end of a worker")
    with suppress(SystemExit), ending.watching():
        _serve(settings, options, ending)
    leave_if_told()


def _serve(settings: Settings, options: ServerOptions, ending: Ending) -> None:
    certificate, key = (
        None if name is None else Path(name) for name in (settings.certificate, settings.certificate_key)
    )
    tls = tls_context(certificate, key)
    for descriptor in (settings.owner, *settings.ports.values()):
        os.set_inheritable(descriptor, False)
    ports: dict[str, socket.socket] = {port: PassedConnections(fileno=one) for port, one in settings.ports.items()}
    load_installed()
    own_app = None if settings.app is None else _app_of(*settings.app)
    if options.warm_up:
        warm_up()
    with ExitStack() as stack:
        if tls is not None and certificate is not None:
            stack.enter_context(renewing(tls, certificate, key))
        owner = socket.socket(fileno=settings.owner)
        owner.sendall(ATTACH_GREETING)
        database = AttachedDatabase(owner, settings.count)
        stack.callback(database.close)
        if own_app is not None:
            own_app.install(database.queries)
        store, link = database.attached_store, database.attached_store.link
        # Its clients learn of the loss as of any server's: by the end of their connections, never by an error.
        link.engine.end_process_with_link(True)
        stack.callback(link.engine.end_process_with_link, False)
        host = WorkerHost(database, Path(settings.secrets), certificate)
        admission = Admission.of_folder(database.path, options, requires_key=settings.requires_key)
        stack.callback(admission.close)
        _share_cancellations(database)
        if options.warm_up:
            start_duckdb(database)
        http = ports.pop(HTTP)
        if NODE in ports:
            node = NodeServer(database, [ports.pop(NODE)], None, settings.secret, host, tls, admission=admission)
            node.start()
            stack.callback(node.close)
            if host.member is not None:
                host.member.share_silence(node.soon)
        app = application(database, None, ports, tls, host, admission)
        service = app.state.service
        service.allowances, service.token_prefix = SharedAllowances(options, link), f"{store.worker_number}."
        link.handlers.serve(METRICS, lambda _: samples_of(service))
        config = http_config(app, admission, tls)
        config.loop = "asyncio"  # uvloop would not call the listener's accept()
        ending.is_serving = True
        Server(config, ending, siblings=host.siblings, ready=partial(link.call, READY, True)).run([http])


def _app_of(name: str, owners_version: str) -> ServedApp:
    """A worker that replaces another may find newer code than the server has started with."""
    app = load_app(name)
    if app.version != owners_version:
        facts = {"version": app.version, "server": owners_version, "is": "other code in a worker; restart the server"}
        logging.getLogger("phantomdb.server").warning("app", extra={"facts": facts})
    return app


def _share_cancellations(database: AttachedDatabase) -> None:
    """A client of PostgreSQL cancels a statement on a new connection, which may have come to another worker."""
    link, threads = database.attached_store.link, Workers("phantomdb-cancel")

    def pass_on(key: bytes) -> None:
        with suppress(PhantomError):
            link.call(CANCEL, key)

    login.on_unknown_key.append(partial(threads.submit, pass_on))
    link.handlers.serve(CANCEL, login.cancel)
