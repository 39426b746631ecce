"""phantomdb dev: a development server with hot reload (docs/guides/dev.md).

reloading.py    holds the port, watches the files, and replaces the server's process
serving.py      that process: imports the App, serves it, and writes its schema
databases.py    a database for each list of migrations
display.py      what the terminal shows
"""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from phantomdb.cli.declared import AllHelp, with_options
from phantomdb.cli.dev.project import Project
from phantomdb.server.options import ServerOptions


@with_options(("allow_origin", "anonymous_role"), limits=ServerOptions)
def dev(
    app_name: Annotated[str, typer.Argument(metavar="MODULE:NAME", help="The phantomdb.App, such as shop:app.")],
    port: Annotated[int, typer.Option(metavar="PORT", help="On 127.0.0.1; 0 picks one.", min=0, max=65535)] = 8642,
    schema: Annotated[
        Path, typer.Option(metavar="FILE", help="Where to write the GraphQL schema.", dir_okay=False)
    ] = Path("schema.graphql"),
    role: Annotated[
        str | None, typer.Option(metavar="NAME", help="Whose schema; default: the admin's.", show_default=False)
    ] = None,
    watch: Annotated[
        list[Path] | None,
        typer.Option(metavar="PATH", help="Reload for this file or folder, too.", exists=True, show_default=False),
    ] = None,
    help_all: AllHelp = False,
    *,
    limits: ServerOptions,
) -> None:
    """Develop an App: migrate, serve, reload on a change, and show each request."""
    from phantomdb.cli.dev.reloading import reload_until_stopped

    reload_until_stopped(Project(app_name, schema, role, limits), port, watch or ())
