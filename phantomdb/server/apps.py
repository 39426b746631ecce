"""The App of `phantomdb serve --app shop:app`, as far as a server knows it. Each process imports it itself: code never
travels over a connection."""

from __future__ import annotations

import logging
import os
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING, Protocol, runtime_checkable

from phantomdb.core.errors import CommitUnknown, GroupUnavailable, InvalidArgument, NotLeader, RetryableConflict
from phantomdb.query.engine import Application

if TYPE_CHECKING:
    from starlette.types import ASGIApp

    from phantomdb.embedded.database import Database
    from phantomdb.server.cluster.database_host import DatabaseHost
    from phantomdb.server.users.identity import LoginHook

FAILOVER_ERRORS = NotLeader, CommitUnknown, GroupUnavailable, RetryableConflict
NOT_STARTED = "the lifespan of the App's routes has failed to start; the log says where"
RETRY_S = 0.05  # between two attempts to prepare the App, while the cluster has no leader
CatchUp = Callable[[], object]  # returns once a node can run a statement, and has all earlier commits
log = logging.getLogger("phantomdb.app")


@runtime_checkable
class ServedApp(Application, Protocol):
    """A phantomdb.App."""

    login: LoginHook | None
    routes: ASGIApp | None

    def prepare(self, database: Database) -> None: ...
    def running(self, database: Database, catch_up: CatchUp | None = None) -> AbstractContextManager[None]: ...


@contextmanager
def started_app(app: ServedApp, host: DatabaseHost, database: Database) -> Iterator[None]:
    """Prepares the App before any client's statement, and runs it for the time of the block.

    A node needs a leader for that, and an election may need the node's ports. So there a thread prepares, while the
    host holds its clients back. A migration that fails ends the server either way."""
    if (member := host.member) is None:
        app.prepare(database)
        with app.running(database):
            yield
        return
    is_stopped, is_prepared = threading.Event(), threading.Event()

    def prepare() -> None:
        while not is_stopped.is_set():
            try:
                member.require()
                app.prepare(database)
            except FAILOVER_ERRORS as error:
                log.debug("the App waits for the cluster: %s", error)
                is_stopped.wait(RETRY_S)
            else:
                is_prepared.set()
                return

    def run() -> None:
        try:
            prepare()
            if not is_stopped.is_set():
                with app.running(database, partial(member.require, is_taken=True)):
                    is_stopped.wait()
        except BaseException as error:  # noqa: BLE001 - else the node would hold its clients back for ever
            if not is_stopped.is_set():
                host.fail(error)

    host.app_is_prepared = is_prepared
    thread = threading.Thread(target=run, name="phantomdb-app", daemon=True)
    thread.start()
    try:
        yield
    finally:
        is_stopped.set()
        if is_prepared.is_set():  # else the database's end interrupts the migration
            thread.join()


def login_hook_of(database: Database) -> LoginHook | None:
    app = database.queries.app
    return app.login if isinstance(app, ServedApp) else None


def routes_of(database: Database) -> ASGIApp | None:
    app = database.queries.app
    return app.routes if isinstance(app, ServedApp) else None


def parts_of_name(name: str) -> tuple[str, str]:
    """Raises InvalidArgument."""
    module_name, _, attribute = name.partition(":")
    if not (attribute.isidentifier() and all(part.isidentifier() for part in module_name.split("."))):
        raise InvalidArgument(f"--app takes MODULE:NAME, such as shop:app for `app` in shop.py, not {name!r}")
    return module_name, attribute


def load_app(name: str) -> ServedApp:
    """Imports MODULE:NAME, with the current folder first on the path, as uvicorn does. Raises InvalidArgument if there
    is no such App; an error in the module itself keeps its traceback."""
    module_name, attribute = parts_of_name(name)
    if os.getcwd() not in sys.path:
        sys.path.insert(0, os.getcwd())
    try:
        module = import_module(module_name)
    except ModuleNotFoundError as error:
        if not f"{module_name}.".startswith(f"{error.name}."):
            raise
        raise InvalidArgument(
            f"--app: there is no module {module_name}; start the server in its folder, or set PYTHONPATH"
        ) from None
    app = getattr(module, attribute, None)
    if isinstance(app, type) or not isinstance(app, ServedApp):
        raise InvalidArgument(f"--app: the module {module_name} has no phantomdb.App that is called {attribute}")
    return app
