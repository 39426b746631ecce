"""phantomdb migrate: applies an App's pending migrations ahead of its start, or only checks them."""

from __future__ import annotations

from typing import Annotated

import typer

import phantomdb
from phantomdb.cli.exit_status import fail


def migrate(
    target: Annotated[str, typer.Argument(metavar="DIR|URL", help="The folder of a database, or a server's URL.")],
    app_name: Annotated[
        str, typer.Option("--app", metavar="MODULE:NAME", help="The phantomdb.App.", show_default=False)
    ],
    check: Annotated[bool, typer.Option("--check", help="Apply nothing, and fail if anything is pending.")] = False,
    mark_applied: Annotated[
        int | None,
        typer.Option(
            metavar="NUMBER", help="Record the files up to this one without running them.", show_default=False
        ),
    ] = None,
) -> None:
    """Apply the pending migrations of an App."""
    from phantomdb.app import migrations
    from phantomdb.cli.targets import opened
    from phantomdb.core.errors import InvalidArgument
    from phantomdb.server.apps import load_app

    if check and mark_applied is not None:
        raise typer.BadParameter("--check changes nothing, so it does not go with --mark-applied")
    if not isinstance(app := load_app(app_name), phantomdb.App) or not (files := app._migrations):
        raise InvalidArgument(f'{app_name} has no migrations; App(migrations="migrations/") names their folder')
    with opened(target, create=not check and mark_applied is None) as database:
        if isinstance(database, phantomdb.Database):
            app.install(database.queries)  # a definition may use its functions
        if mark_applied is not None:
            for migration in migrations.mark_applied(database, files, mark_applied):
                typer.echo(f"marked {migration.name}")
        elif not check:
            for migration in app._migrate(database, files):
                typer.echo(f"applied {migration.name}")
        left = migrations.pending(database, files)
    for migration in left:
        typer.echo(f"pending {migration.name}")
    if not left:
        typer.echo("Nothing is pending.")
    elif check:
        raise typer.Exit(fail("the database lacks migrations; this command applies them without --check"))
