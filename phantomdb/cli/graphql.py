"""phantomdb graphql schema: the schema of a role as text, and whether it still serves the clients of an older one."""

from __future__ import annotations

import inspect
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

import phantomdb
from phantomdb.cli.exit_status import fail

if TYPE_CHECKING:
    from graphql import GraphQLSchema

    from phantomdb.interface import AnySession

commands = typer.Typer(help="Print a GraphQL schema, or check it for breaking changes.", no_args_is_help=True)


@commands.command()
def schema(
    target: Annotated[str, typer.Argument(metavar="DIR|URL", help="The folder of a database, or a server's URL.")],
    role: Annotated[str | None, typer.Option(help="Whose schema. Default: your own.", show_default=False)] = None,
    check: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE",
            exists=True,
            dir_okay=False,
            help="An earlier output: list the changes that break its clients, and fail if there are any.",
            show_default=False,
        ),
    ] = None,
    app: Annotated[
        str | None,
        typer.Option(metavar="MODULE:NAME", help="For a folder: with the fields of this App.", show_default=False),
    ] = None,
) -> None:
    """Print the schema in GraphQL's schema language."""
    from graphql import print_schema

    from phantomdb.frontends.graphql.schema.compatibility import breaking_changes

    if check is None:
        typer.echo(print_schema(_introspected(target, role, app)))
        return
    changes = breaking_changes(_read(check), _introspected(target, role, app))
    for change in changes:
        typer.echo(change)
    if changes:
        raise typer.Exit(fail(f"these changes break the clients of {check}; a comment's @name keeps an old name"))


def _read(path: Path) -> GraphQLSchema:
    from graphql import GraphQLError, build_schema

    from phantomdb.core.errors import InvalidArgument

    try:
        return build_schema(path.read_text("utf-8-sig"))
    except (GraphQLError, TypeError, UnicodeDecodeError) as error:
        reason = str(error).partition("\n")[0]
        raise InvalidArgument(f"{path} is no GraphQL schema: {reason}") from None


def _introspected(target: str, role: str | None, app: str | None) -> GraphQLSchema:
    """Asks as a client does, so that a server's answer has the fields that its program has added."""
    from phantomdb.client.folder import is_served
    from phantomdb.core.errors import InvalidArgument

    is_remote = "://" in target or is_served(target)
    if is_remote and app is not None:
        raise InvalidArgument("a server answers with the App that it runs: leave out --app, or name a copy's folder")
    with phantomdb.connect(target) if is_remote else phantomdb.open(target, read_only=True) as database:
        if app is not None and isinstance(database, phantomdb.Database):
            from phantomdb.server.apps import load_app

            load_app(app).install(database.queries)
            database.frontend("graphql").limits = phantomdb.Limits()  # the App's may forbid introspection
        if role is None:
            return introspected(database)
        with database.session(role=role) as session:
            return introspected(session)


def introspected(session: AnySession) -> GraphQLSchema:
    """Raises InvalidArgument."""
    from graphql import build_client_schema, get_introspection_query

    from phantomdb.core.errors import InvalidArgument

    # graphql-core 3.2 and 3.3 name the option for @oneOf differently
    one_of = {name: True for name in inspect.signature(get_introspection_query).parameters if name.endswith("one_of")}
    response = session.graphql(get_introspection_query(specified_by_url=True, **one_of))
    if response.errors:
        raise InvalidArgument(f"the schema cannot be read: {response.errors[0]['message']}")
    return build_client_schema(response.data)
