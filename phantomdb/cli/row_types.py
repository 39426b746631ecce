"""phantomdb types: writes the module with a class for each table, or checks that it is up to date."""

from __future__ import annotations

import ast
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

import phantomdb
from phantomdb.cli.exit_status import fail

if TYPE_CHECKING:
    from phantomdb.interface import AnyDatabase


def types(
    target: Annotated[
        str | None,
        typer.Argument(metavar="DIR|URL", help="The folder of a database, or a server's URL.", show_default=False),
    ] = None,
    migrations: Annotated[
        Path | None,
        typer.Option(metavar="DIR", help="Take the tables that these migrations make.", show_default=False),
    ] = None,
    app_name: Annotated[
        str | None,
        typer.Option(
            "--app", metavar="MODULE:NAME", help="The same for an App's, if they use its functions.", show_default=False
        ),
    ] = None,
    output: Annotated[Path, typer.Option(metavar="FILE", dir_okay=False, help="The module.")] = Path("rows.py"),
    schema: Annotated[
        list[str] | None,
        typer.Option(metavar="NAME", help="A schema to read; may be repeated. Default: public.", show_default=False),
    ] = None,
    check: Annotated[bool, typer.Option("--check", help="Write nothing, and fail if the module is outdated.")] = False,
) -> None:
    """Write Python classes for the rows of the tables."""
    from difflib import unified_diff

    from phantomdb.app.row_classes import HEADER, module_text
    from phantomdb.core.errors import FileAlreadyExists

    if [target, migrations, app_name].count(None) != 2:
        raise typer.BadParameter("name one source of the tables: a database, --migrations or --app")
    old = output.read_text("utf-8-sig", "replace") if output.exists() else ""
    if old.strip() and HEADER not in old:
        raise FileAlreadyExists(f"{output} was not written by this command; move it, or choose another --output")
    with _source(target, migrations, app_name) as database:
        new = module_text(database, schema or ["public"])
    if _meaning(old) == _meaning(new):
        typer.echo(f"{output} is up to date.")
    elif check:
        typer.echo("\n".join(unified_diff(old.splitlines(), new.splitlines(), str(output), "the tables", lineterm="")))
        raise typer.Exit(fail(f"{output} does not match the tables; this command writes it without --check"))
    else:
        output.write_text(new, "utf-8")
        typer.echo(f"wrote {output}")


def _source(target: str | None, folder: Path | None, app_name: str | None) -> AnyDatabase:
    """The App's module imports the classes, and so may fail without the new ones. --migrations does not import it."""
    from phantomdb.cli.targets import opened
    from phantomdb.core.errors import InvalidArgument
    from phantomdb.server.apps import load_app

    if target is not None:
        return opened(target, create=False)
    app = load_app(app_name or "") if folder is None else phantomdb.App(migrations=folder.absolute())
    if not isinstance(app, phantomdb.App) or not app._migrations:
        raise InvalidArgument(f"{folder or app_name} has no migrations; name a database instead")
    database = phantomdb.open(":memory:")
    try:
        app.prepare(database)
    except BaseException:
        database.close()
        raise
    return database


def _meaning(text: str) -> object:
    """The module without its layout and the order of its imports, which a project's formatter may have changed."""
    try:
        body = ast.parse(text).body
    except (SyntaxError, ValueError):  # such as the marks of a merge
        return None
    imports = {(node.module, ast.dump(one)) for node in body if isinstance(node, ast.ImportFrom) for one in node.names}
    return imports, [ast.dump(node) for node in body if not isinstance(node, ast.ImportFrom)]
