"""The commands: each parses its arguments, makes one call and prints the result."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Annotated

import typer

import phantomdb
from phantomdb.cli.cluster import nodes
from phantomdb.cli.declared import AllHelp, BriefCommand, with_options
from phantomdb.cli.dev import dev
from phantomdb.cli.graphql import commands as graphql_commands
from phantomdb.cli.migrate import migrate
from phantomdb.cli.new import new
from phantomdb.cli.row_types import types
from phantomdb.core.storage.options import Options
from phantomdb.server.options import ServerOptions

EVERYDAY = (
    "new",
    "dev",
    "shell",
    "run",
    "serve",
    "migrate",
    "import",
    "export",
    "copy",
    "backup",
    "restore",
    "keys",
    "cluster",
)


class EverydayFirst(typer.core.TyperGroup):
    """Lists the everyday commands first."""

    def list_commands(self, context: typer.Context) -> list[str]:  # type: ignore[override]
        return sorted(self.commands, key=lambda name: EVERYDAY.index(name) if name in EVERYDAY else len(EVERYDAY))


app = typer.Typer(
    name="phantomdb",
    cls=EverydayFirst,
    help="Use a PhantomDB database, look into it, check it, repair it.",
    no_args_is_help=True,
    add_completion=False,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["--help", "-h"]},
)

Directory = Annotated[
    Path, typer.Argument(metavar="DIR", help="The folder of a database.", exists=True, file_okay=False)
]
AsJson = Annotated[bool, typer.Option("--json", help="For programs: one JSON document.")]


def _show_version(is_wanted: bool) -> None:
    if is_wanted:
        version()
        raise typer.Exit


@app.callback()
def _everywhere(
    _version: Annotated[
        bool, typer.Option("--version", is_eager=True, callback=_show_version, help="Print PhantomDB's version.")
    ] = False,
) -> None:
    pass


@app.command()
def inspect(
    path: Annotated[
        Path, typer.Argument(metavar="PATH", help="The folder of a database, or one of its files.", exists=True)
    ],
    limit: Annotated[int, typer.Option(help="Rows to show of a file's entries or of the list of tables.", min=0)] = 20,
    tables: Annotated[bool, typer.Option("--tables", help="For a folder: each table, not only each level.")] = False,
    as_json: AsJson = False,
) -> None:
    """Show the LSM tree by level with sizes; or a log, table, value file or manifest in readable form.

    Reads only, takes no lock: the database may be open elsewhere.
    """
    from phantomdb.cli import inspection

    if path.is_dir():
        inspection.show_database(path, limit=limit, tables=tables, as_json=as_json)
    else:
        inspection.show_file(path, limit=limit, as_json=as_json)


@app.command()
def stats(directory: Directory, as_json: AsJson = False) -> None:
    """Open the database and print its statistics."""
    from phantomdb.cli import maintenance

    maintenance.stats(directory, as_json=as_json)


@app.command()
def verify(directory: Directory, as_json: AsJson = False) -> None:
    """Read every byte of a database that is not open, and check it. Damage found is exit status 1."""
    from phantomdb.cli import maintenance

    maintenance.verify(directory, as_json=as_json)


@app.command()
def repair(
    directory: Directory,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Do not ask (a script is never asked).")] = False,
    as_json: AsJson = False,
) -> None:
    """Salvage what can be salvaged of a damaged database, in place, and say what is lost. Work on a copy."""
    from phantomdb.cli import maintenance

    if not yes and sys.stdin.isatty():
        typer.confirm(f"Rewrite {directory}? Do you have a copy?", abort=True)
    maintenance.repair(directory, as_json=as_json)


@app.command()
def compact(directory: Directory) -> None:
    """Merge everything down to the last level: smallest files, fastest reads."""
    from phantomdb.cli import maintenance

    maintenance.compact(directory)


HistoryId = Annotated[
    str | None,
    typer.Option("--history", metavar="ID", help="Use this timeline, not the destination's owner.", show_default=False),
]


@app.command()
def restore(
    backup: Annotated[str, typer.Argument(metavar="BACKUP", help="The folder of a backup, or what --backup-to names.")],
    target: Annotated[
        str,
        typer.Argument(
            metavar="DIR|URL",
            help="A new folder for the database; or a node of a new cluster, which reads BACKUP on its own machine.",
        ),
    ],
    as_of: Annotated[
        str | None,
        typer.Option(
            "--at", metavar="TIME", help="Restore as of this time: 2026-12-24T18:30:00 (UTC).", show_default=False
        ),
    ] = None,
    history: HistoryId = None,
) -> None:
    """Create a database from a backup, which stays unchanged. DIR is never overwritten.

    A restore that was stopped leaves nothing that opens, and can be run again.
    """
    from phantomdb.cli import backups, maintenance

    if backups.is_archive(backup):
        backups.restore(backup, target, None if as_of is None else maintenance.time_of(as_of), history)
    elif history is not None:
        raise typer.BadParameter("only scheduled backups have several timelines", param_hint="--history")
    elif "://" in target:
        maintenance.restore_into_cluster(Path(backup), target, as_of)
    else:
        maintenance.restore(Path(backup), Path(target), as_of)


@app.command("backups")
def scheduled_backups(
    words: Annotated[
        list[str],
        typer.Argument(
            metavar="[verify|assign] DESTINATION [TIMELINE|DIR]", help="DESTINATION is what `serve --backup-to` names."
        ),
    ],
    history: HistoryId = None,
    scratch: Annotated[
        Path | None,
        typer.Option(help="For verify: a folder with room for the database.", exists=True, file_okay=False),
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Show the scheduled backups in a folder or bucket, and the times that they can restore.

    `verify DESTINATION` reads every file and restores the newest state; a problem is exit status 1.

    `assign DESTINATION TIMELINE|DIR` gives the destination to a restored database, whose server may then write there.
    """
    from phantomdb.cli import backups

    is_plain = history is None and scratch is None
    match words:
        case ["verify", place]:
            backups.verify(place, history, scratch, as_json=as_json)
        case ["assign", place, to] if is_plain and not as_json:
            backups.assign(place, to)
        case [place] if is_plain:
            backups.show(place, as_json=as_json)
        case _:
            raise typer.BadParameter(
                "write DESTINATION [--json], verify DESTINATION [--history ID] [--scratch DIR] [--json], "
                "or assign DESTINATION TIMELINE|DIR"
            )


Target = Annotated[
    str,
    typer.Argument(
        metavar="DIR|URL",
        help="The folder of a database, created if there is none; or a server's URL, phantomdb://[KEY@]host:port/name.",
    ),
]
ExistingTarget = Annotated[
    str,
    typer.Argument(
        metavar="DIR|URL", help="The folder of a database; or a server's URL, phantomdb://[KEY@]host:port/name."
    ),
]


@app.command()
def backup(
    target: ExistingTarget,
    folder: Annotated[Path, typer.Argument(metavar="BACKUP", help="A new folder; for a URL, on the server.")],
    since: Annotated[
        Path | None,
        typer.Option(
            metavar="EARLIER",
            help="An earlier backup: unchanged files are shared with it.",
            show_default=False,
        ),
    ] = None,
) -> None:
    """Copy a database as it is now, while others use it, and check every byte of the copy. In a cluster a follower
    makes it. `phantomdb copy` makes hard links instead."""
    from phantomdb.cli import maintenance

    maintenance.copy(target, folder, since)


@app.command()
def copy(
    target: ExistingTarget,
    folder: Annotated[Path, typer.Argument(metavar="COPY", help="A new folder; for a URL, on the server.")],
    as_of: Annotated[
        str | None,
        typer.Option(
            "--at",
            metavar="TIME",
            help="As of this time within retention_s: 2026-12-24T18:30:00 (UTC).",
            show_default=False,
        ),
    ] = None,
) -> None:
    """Make an independent database to try things on, while others use the original. On one file system the two share
    their files, so this is quick at any size, but no backup."""
    from phantomdb.cli import maintenance

    maintenance.copy(target, folder, as_of=None if as_of is None else maintenance.time_of(as_of), link=True)


@app.command()
def run(
    directory: Annotated[
        str, typer.Argument(metavar="DIR", help="The folder of a database, created if there is none.")
    ],
    command: Annotated[list[str], typer.Argument(metavar="-- COMMAND...", help="A program in any language.")],
    name: Annotated[str, typer.Option(help="The database in the folder, one of CREATE DATABASE.")] = "main",
) -> None:
    """Run a program that expects PostgreSQL or MongoDB: phantomdb run data -- npm start

    It finds the folder's server in DATABASE_URL, JDBC_DATABASE_URL, MONGODB_URI, and PGHOST and its like.
    """
    from phantomdb.cli import running

    running.run(directory, command, name)


@app.command()
def shell(
    target: Target,
    command: Annotated[
        list[str] | None,
        typer.Option("--command", "-c", help="Run this and exit; may be repeated.", show_default=False),
    ] = None,
    format_name: Annotated[
        str, typer.Option("--format", help="How results are written: table, csv, jsonl, markdown.")
    ] = "table",
    read_only: Annotated[bool, typer.Option("--read-only", help="Refuse statements that change something.")] = False,
    database: Annotated[
        str | None, typer.Option("--database", "-d", help="One of CREATE DATABASE; default: the URL's, or main.")
    ] = None,
) -> None:
    """Run SQL: from the keyboard, from a pipe, or from --command. \\? lists its commands."""
    from phantomdb.cli.shell import checked_format, run_shell

    raise typer.Exit(
        run_shell(
            target,
            commands=command or (),
            format_name=checked_format(format_name),
            read_only=read_only,
            database=database,
        )
    )


FileFormatName = Annotated[
    str | None,
    typer.Option(
        "--format", help="csv, jsonl, parquet, arrow, excel or text; default: by file extension.", show_default=False
    ),
]
Delimiter = Annotated[str | None, typer.Option(help="Between fields: , in csv, a tab in text.", show_default=False)]
Null = Annotated[
    str | None, typer.Option(help="What stands for NULL: nothing in csv, \\N in text.", show_default=False)
]
Quote = Annotated[str, typer.Option(help="Around fields of csv.")]
Header = Annotated[
    bool | None,
    typer.Option("--header/--no-header", help="Names in the first line; the default for csv.", show_default=False),
]
Encoding = Annotated[str, typer.Option(help="The encoding of csv and text.")]


@app.command("import")
def import_(
    target: Target,
    file: Annotated[str, typer.Argument(metavar="FILE", help="What to read; - is standard input.")],
    table: Annotated[
        str | None,
        typer.Option(help="The table, optionally with its schema; default: the file's name.", show_default=False),
    ] = None,
    format_name: Annotated[
        str | None,
        typer.Option("--format", help="csv, jsonl, parquet, arrow, excel, or text as COPY has it.", show_default=False),
    ] = None,
    create: Annotated[
        bool, typer.Option("--create", help="Create the table; columns and types are detected from the file.")
    ] = False,
    append: Annotated[bool, typer.Option("--append", help="Add to the table.")] = False,
    replace: Annotated[bool, typer.Option("--replace", help="Replace the table's rows.")] = False,
    columns: Annotated[
        str | None, typer.Option(help="a,b,c: the table's columns in the order of the file.", show_default=False)
    ] = None,
    type_: Annotated[
        list[str] | None,
        typer.Option("--type", help="NAME=TYPE of a column of a new table; may be repeated.", show_default=False),
    ] = None,
    primary_key: Annotated[str | None, typer.Option(help="a,b: the key of a new table.", show_default=False)] = None,
    batch: Annotated[
        int | None,
        typer.Option(
            min=1,
            help="Commit after this many rows and skip refused ones; default: all or nothing.",
            show_default=False,
        ),
    ] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Change nothing; show types and first rows.")] = False,
    delimiter: Annotated[str | None, typer.Option(help="Between cells of csv.", show_default=False)] = None,
    null: Annotated[str | None, typer.Option(help="The only text that means NULL.", show_default=False)] = None,
    quote: Annotated[str | None, typer.Option(help="Around cells of csv.", show_default=False)] = None,
    header: Annotated[
        bool | None, typer.Option("--header/--no-header", help="Whether the first row has names.", show_default=False)
    ] = None,
    encoding: Annotated[str | None, typer.Option(help="Of a text that is not UTF-8.", show_default=False)] = None,
    decimal: Annotated[str | None, typer.Option(help=". or , in numbers.", show_default=False)] = None,
    dates: Annotated[
        str | None,
        typer.Option(
            help="dmy or mdy, for 01/02/2024; dmy-1930 makes 01/02/65 one of 1930 to 2029.", show_default=False
        ),
    ] = None,
    skip: Annotated[
        int | None,
        typer.Option(
            help="Lines to skip above the table; 0 reads all as rows, even empty ones.", min=0, show_default=False
        ),
    ] = None,
    sheet: Annotated[str | None, typer.Option(help="The sheet of a workbook.", show_default=False)] = None,
    data_only: Annotated[
        bool, typer.Option("--data-only", help="Fill existing tables from a SQLite database, in one transaction.")
    ] = False,
    skip_unsupported: Annotated[
        bool,
        typer.Option("--skip-unsupported", help="Leave out the rules, triggers and owners that cannot be kept."),
    ] = False,
) -> None:
    """Load a file into a table. Without --create, --append or --replace the table must not exist yet.

    The format is detected; each guess is reported, with the option that overrides it.
    """
    from phantomdb.cli import transfer
    from phantomdb.core.errors import InvalidArgument
    from phantomdb.files.importing import Import
    from phantomdb.query.loading.formats import Dialect
    from phantomdb.query.loading.names import Name

    modes = [name for name, chosen in (("create", create), ("append", append), ("replace", replace)) if chosen]
    if len(modes) > 1:
        raise InvalidArgument("give only one of --create, --append and --replace")
    if data_only:
        if create or append or table or columns or type_ or primary_key or batch or format_name:
            raise InvalidArgument("--data-only goes with --replace, --sheet and --dry-run, and with no other option")
        modes = ["refill" if replace else "fill"]
    elif table is None and file == "-":
        raise InvalidArgument("standard input has no name: use --table")
    dialect = Dialect(
        format_name,
        transfer.mark_of(delimiter),
        transfer.mark_of(quote),
        null,
        header,
        encoding,
        skip,
        decimal,
        dates,
        sheet,
        skip_unsupported or None,
    )
    transfer.import_file(
        target,
        Import(
            file,
            dialect,
            Name.parse(table) if table else Name("", transfer.table_name(file)),
            modes[0] if modes else None,
            _names(columns),
            type_ or (),
            _names(primary_key),
            batch,
            Path(file).name,
            dry_run,
        ),
        is_named=table is not None or data_only,
    )


def _names(text: str | None) -> list[str]:
    return [name.strip() for name in text.split(",")] if text else []


@app.command()
def export(
    target: ExistingTarget,
    what: Annotated[str, typer.Argument(metavar="TABLE|QUERY", help="A table, optionally with schema, or a query.")],
    file: Annotated[str, typer.Argument(metavar="FILE", help="Where to write; - is standard output.")],
    format_name: FileFormatName = None,
    delimiter: Delimiter = None,
    null: Null = None,
    quote: Quote = '"',
    header: Header = None,
    encoding: Encoding = "utf-8",
) -> None:
    """Write a table or the rows of a query to a file."""
    from phantomdb.cli import transfer

    file_format = transfer.format_of(
        file,
        format_name or ("csv" if file == "-" else None),
        delimiter=delimiter,
        null=null,
        quote=quote,
        header=header,
        encoding=encoding,
    )
    transfer.export(target, what, file, file_format)


@app.command(cls=BriefCommand)
@with_options(("allow_origin",), limits=ServerOptions, database=Options)
def serve(
    directory: Annotated[
        Path, typer.Argument(metavar="DIR", help="The folder of a database; created if there is none.", file_okay=False)
    ],
    host: Annotated[str, typer.Option(metavar="ADDRESS", help="Where to listen.")] = "127.0.0.1",
    port: Annotated[int, typer.Option(metavar="PORT", help="0 picks a free one.", min=0, max=65535)] = 8642,
    certificate: Annotated[
        Path | None, typer.Option(metavar="FILE", help="TLS: a PEM file.", show_default=False)
    ] = None,
    certificate_key: Annotated[
        Path | None, typer.Option(metavar="FILE", help="TLS: its key, a PEM file.", show_default=False)
    ] = None,
    listen: Annotated[
        list[str] | None,
        typer.Option(metavar="NAME[=PORT]", help="Also speak the protocol of this frontend.", show_default=False),
    ] = None,
    node_port: Annotated[
        int | None,
        typer.Option(
            metavar="PORT",
            help="Serve connect(), too; usually 8643.",
            min=0,
            max=65535,
            show_default=False,
        ),
    ] = None,
    postgres_port: Annotated[
        int | None,
        typer.Option(
            metavar="PORT",
            help="A port for PostgreSQL's clients alone; the node port answers them, too.",
            min=0,
            max=65535,
            show_default=False,
            hidden=True,
        ),
    ] = None,
    flight_port: Annotated[
        int | None,
        typer.Option(metavar="PORT", help="Flight SQL, for Spark and ADBC.", min=0, max=65535, show_default=False),
    ] = None,
    workers: Annotated[
        int, typer.Option(metavar="N", help="Serve from N processes, on N cores.", min=0, max=256, show_default=False)
    ] = 0,
    app_name: Annotated[
        str | None,
        typer.Option("--app", metavar="MODULE:NAME", help="Run this phantomdb.App.", show_default=False),
    ] = None,
    peer_port: Annotated[
        int | None,
        typer.Option(
            metavar="PORT",
            help="For the other nodes of its cluster; default: the one after --node-port.",
            min=1,
            max=65535,
            show_default=False,
            hidden=True,
        ),
    ] = None,
    join: Annotated[
        str | None,
        typer.Option(
            metavar="HOST:PORT",
            help="Become a node of a cluster: the --node-port of one, or of several with commas; or a URL.",
            envvar="PHANTOMDB_JOIN",  # other users can read a key in the arguments, but not in the environment
            show_envvar=False,
            show_default=False,
        ),
    ] = None,
    advertise: Annotated[
        str | None,
        typer.Option(
            metavar="HOST",
            help="The name or address by which other nodes and clients reach this server; default: --host.",
            show_default=False,
            hidden=True,
        ),
    ] = None,
    log_level: Annotated[str, typer.Option(metavar="LEVEL", help="debug, info, warning or error.")] = "info",
    help_all: AllHelp = False,
    *,
    limits: ServerOptions,
    database: Options,
) -> None:
    """Offer a database over HTTP, until Ctrl-C or SIGTERM."""
    from phantomdb.server.interpreter import tune_allocator

    tune_allocator()
    from phantomdb.server.ending import leave_if_told
    from phantomdb.server.run import serve as run

    protocols: dict[str, int | None] = {} if postgres_port is None else {"postgres": postgres_port}
    for text in listen or ():
        name, _, number = text.partition("=")
        if number and not (number.isdigit() and int(number) < 1 << 16):
            raise typer.BadParameter(f"{number} is not a port", param_hint="--listen")
        protocols[name] = int(number) if number else None
    try:
        run(
            directory,
            host,
            port,
            limits,
            database,
            protocols=protocols,
            log_level=log_level,
            certificate=certificate,
            certificate_key=certificate_key,
            node_port=node_port,
            peer_port=peer_port,
            join=join,
            advertise=advertise,
            flight_port=flight_port,
            workers=workers,
            app_name=app_name,
            started=lambda url: typer.echo(f"{directory} is served at {url}"),
        )
    except SystemExit as end:  # by SIGTERM
        if end.code:
            raise
    leave_if_told()


@app.command()
def access(
    target: Annotated[str, typer.Argument(metavar="DIR|URL", help="The folder of a database, or a server's URL.")],
    role: Annotated[
        str | None, typer.Argument(metavar="[ROLE]", help="Default: all of CREATE ROLE.", show_default=False)
    ] = None,
    user_schema: Annotated[
        list[str] | None, typer.Option(metavar="NAME", help="As if the server had this option.", show_default=False)
    ] = None,
    user_route: Annotated[
        list[str] | None, typer.Option(metavar="NAME", help="As if the server had this option.", show_default=False)
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Show all that a role can reach: its rights on tables, columns and functions, and what of that users get."""
    from phantomdb.cli.access import show

    show(target, role, user_schema or (), user_route or (), as_json=as_json)


app.command()(new)
app.command(cls=BriefCommand)(dev)
app.command()(migrate)
app.command()(types)
keys = typer.Typer(help="Who may use a database over the network.", no_args_is_help=True)
app.add_typer(keys, name="keys")
app.add_typer(nodes, name="cluster")
app.add_typer(graphql_commands, name="graphql")
KeyName = Annotated[str, typer.Argument(metavar="NAME", help="The program or person that uses the key.")]


@keys.command("add")
def add_key(
    directory: Directory,
    name: KeyName,
    role: Annotated[
        str, typer.Option(help="reader, writer (rows), admin (DDL and files too), or a role of CREATE ROLE.")
    ] = "reader",
) -> None:
    """Create a key and print it, once. A running server accepts it at once."""
    from phantomdb.query.roles import role_named
    from phantomdb.server.keys import add

    typer.echo(add(directory, name, chosen := role_named(role)))
    if isinstance(chosen, str):  # a running server has the catalog, so it is not asked
        typer.echo(
            f'note: "{role}" is none of reader, writer and admin; the key may do what is granted to the role of '
            "that name, and nothing while there is none",
            err=True,
        )


@keys.command("list")
def list_keys(directory: Directory) -> None:
    """Show names, roles and creation times. The keys themselves are not stored."""
    from phantomdb.cli.output import print_table
    from phantomdb.server.keys import FILE_NAME, read

    print_table(
        "",
        ["name", "role", "id", "made"],
        [[key.name, key.role, key.id, f"{key.created:%Y-%m-%d %H:%M}"] for key in read(directory / FILE_NAME)],
    )


@keys.command("remove")
def remove_key(directory: Directory, name: KeyName) -> None:
    """Remove a key, also from a running server. After the last one, nobody gets in over the network."""
    from phantomdb.server.keys import remove

    remove(directory, name)


@app.command()
def version() -> None:
    """Print PhantomDB's version."""
    typer.echo(f"phantomdb {phantomdb.__version__}")
