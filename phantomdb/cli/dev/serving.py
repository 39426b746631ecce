"""One life of the development server: from the import of the App to the next change of a file."""

from __future__ import annotations

import multiprocessing
import os
import signal
import socket
import threading
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

import uvicorn
from graphql import print_schema
from starlette.responses import JSONResponse

from phantomdb.app.app import App
from phantomdb.cli.dev import databases, display
from phantomdb.cli.dev.project import FOLDER, HOST, Project
from phantomdb.cli.graphql import introspected
from phantomdb.core.errors import DatabaseClosed, PhantomError
from phantomdb.frontends.graphql.limits import Limits
from phantomdb.query.activity.backends import Backends
from phantomdb.query.roles import Role
from phantomdb.server import keys
from phantomdb.server.apps import load_app
from phantomdb.server.ending import Terminated
from phantomdb.server.run import serve

if TYPE_CHECKING:
    from phantomdb.embedded.database import Database

KEYS = FOLDER / "keys"
SCHEMA_DELAY_S = 0.3  # the requests that have waited for the reload come first
NOT_STARTED = "the App has not started; the terminal of `phantomdb dev` says why"


def serve_project(project: Project | None, listener: socket.socket) -> None:
    """Serves until SIGTERM. If the App cannot start, or there is no `project`, each request is told so."""
    threading.Thread(target=_end_with_parent, name="phantomdb-parent", daemon=True).start()
    display.show_log()
    try:
        if project is not None:
            _serve(project, listener)
    except Terminated:
        os._exit(0)  # the database is closed, and threads of the App's must not hold the next life up
    except (Exception, SystemExit) as error:  # noqa: BLE001 - whatever the program's code raises
        display.show_error(error)
        display.say("the App has not started; the next save tries again", "red")
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    answer = JSONResponse({"errors": [{"message": NOT_STARTED, "extensions": {"code": "not_started"}}]}, 503)
    config = uvicorn.Config(answer, lifespan="off", ws="none", interface="asgi3", log_config=None, access_log=False)
    uvicorn.Server(config).run([listener])


def _end_with_parent() -> None:
    """After a SIGKILL of the command, nobody else would."""
    parent = multiprocessing.parent_process()
    assert parent is not None
    parent.join()
    os.killpg(0, signal.SIGKILL)


def _serve(project: Project, listener: socket.socket) -> None:
    app = load_app(project.app_name)
    assert isinstance(app, App)
    folder = databases.migrated(FOLDER, app)
    options, fragment = replace(project.options, warm_up=False), ""
    has_users = app.login is not None or options.anonymous_role is not None or options.jwt_keys is not None
    if has_users and options.keys_folder is None:  # then this machine's user is no admin without a key
        options, fragment = replace(options, keys_folder=str(KEYS)), f"/#key={_admins_key()}"
    serve(
        folder,
        HOST,
        0,
        options,
        log_level=None,
        app_name=project.app_name,
        listener=listener.dup(),
        prepared=partial(_begin, project),
        started=lambda url: display.say(f"{project.app_name} is served at {url}{fragment}", "green"),
    )


def _admins_key() -> str:
    """The same in each life, so that an open console keeps working."""
    KEYS.mkdir(mode=0o700, exist_ok=True)
    if not (file := KEYS / "admin").exists():
        (KEYS / keys.FILE_NAME).unlink(missing_ok=True)
        file.write_text(keys.add(KEYS, "dev", Role.ADMIN))
    return file.read_text()


def _begin(project: Project, database: Database) -> None:
    history = database.queries.shared(Backends).history
    history.trace = display.Requests(history.trace)
    threading.Timer(SCHEMA_DELAY_S, _write_schema, (project, database)).start()


def _write_schema(project: Project, database: Database) -> None:
    """Only a change is written, and at once, since generators of code watch the file."""
    try:
        with database.session(role=project.role or Role.ADMIN) as session:
            session.frontend("graphql").limits = Limits()  # the App's may forbid introspection
            text = (print_schema(introspected(session)) + "\n").encode()
        if not project.schema.exists() or project.schema.read_bytes() != text:
            (new := project.schema.with_name(f".{project.schema.name}.new")).write_bytes(text)
            new.replace(project.schema)
            display.say(f"wrote {project.schema}")
    except DatabaseClosed:  # the next life writes it
        pass
    except (PhantomError, OSError) as error:
        display.say(f"{project.schema} is not written: {error}", "red")
