"""The App of `phantomdb serve --app shop:app`, as far as a server knows it. Each process imports it itself: code never
travels over a connection."""

from __future__ import annotations

import os
import sys
from contextlib import AbstractContextManager
from importlib import import_module
from typing import TYPE_CHECKING, Protocol, runtime_checkable

from phantomdb.core.errors import InvalidArgument
from phantomdb.core.query.engine import Application

if TYPE_CHECKING:
    from phantomdb.core.database import Database
    from phantomdb.server.users.identity import LoginHook


@runtime_checkable
class ServedApp(Application, Protocol):
    """A phantomdb.App."""

    login: LoginHook | None

    def running(self, database: Database) -> AbstractContextManager[None]: ...


def login_hook_of(database: Database) -> LoginHook | None:
    app = database.queries.app
    return app.login if isinstance(app, ServedApp) else None


def load_app(name: str) -> ServedApp:
    """Imports MODULE:NAME, with the current folder first on the path, as uvicorn does. Raises InvalidArgument if there
    is no such App; an error in the module itself keeps its traceback."""
    module_name, _, attribute = name.partition(":")
    if not (attribute.isidentifier() and all(part.isidentifier() for part in module_name.split("."))):
        raise InvalidArgument(f"--app takes MODULE:NAME, such as shop:app for `app` in shop.py, not {name!r}")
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
