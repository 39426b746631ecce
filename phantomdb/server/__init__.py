"""PhantomDB over HTTP: all languages of a database, for remote programs and browsers.

    phantomdb serve DIR                                    from the command line
    app = phantomdb.server.application(db)                 as an ASGI application, to mount or to test

    uvicorn --> guard.py ------> Starlette's router --> a handler             event loop: reads, checks, answers
                who, from where,                          |
                limits, log                               v
                                                  service.py: run(caller, work)        the only way to the data
                                                          |
                                                          v
                                                  a job with an admission slot, and a session (requests/)

app_routes.py mounts an App's own routes. rpc.py hosts Flight SQL, and node/ the other protocols; all pass one
admission/, which has the keys, limits and counters. docs/reference/http.md has the routes; /openapi.json describes them
for programs.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.server.options import ServerOptions

if TYPE_CHECKING:
    from phantomdb.server.parts import application

__all__ = ["ServerOptions", "application"]


def __getattr__(name: str) -> object:
    """Imports lazily, so that the command line can read the options without loading a web server."""
    if name != "application":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from phantomdb.server.parts import application

    return application
