"""The shell's backslash commands: a table of them, and what each does."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple, NoReturn

from phantomdb.cli import catalog
from phantomdb.cli.drawing import BOXED, FORMATS, PLAIN, Rows, shown, table
from phantomdb.cli.shell_state import CommandError, Leave, ShellState
from phantomdb.cli.words import HELP

if TYPE_CHECKING:
    from phantomdb.cli.catalog import Description, Query

_COPY = re.compile(
    r"(?P<what>.*?)(?<!\s)\s+(?P<direction>from|to)\s+(?P<path>'(?:[^']|'')*'|[^\s']\S*)(?P<rest>.*)",
    re.IGNORECASE | re.DOTALL,
)


_OF_DUMPS = ("\\restrict", "\\unrestrict")  # pg_dump writes these to disable psql's commands


class Command(NamedTuple):
    """`run` gets the text after the command's name."""

    argument: str
    help: str
    run: Callable[[ShellState, str], None]


def run_command(shell: ShellState, line: str) -> None:
    """Raises the command's errors, and CommandError for an unknown command."""
    name, _, rest = line.partition(" ")
    if name in _OF_DUMPS:
        return
    command = COMMANDS.get("\\c" if name == "\\connect" else name)  # as pg_dump --create writes it
    if command is None:
        raise CommandError(f"there is no command {name}; \\? lists them")
    argument = rest.strip()
    if name != "\\explain":  # tolerate a trailing semicolon
        argument = argument.removesuffix(";").rstrip()
    if argument and not command.argument:
        raise CommandError(f"{name} takes no argument")
    command.run(shell, argument)


# -------------------------------------------------------------------- the catalog


def _describe(shell: ShellState, pattern: str) -> None:
    if not pattern:
        shell.show(catalog.relations(shell.query, "rvS", ""))
        return
    for description in catalog.describe(shell.query, pattern):
        _show(shell, description)


def _show(shell: ShellState, description: Description) -> None:
    if shell.format_name != "table":
        shell.show(description.columns)
        return
    drawn = table(description.columns, BOXED if shell.is_on_terminal else PLAIN, is_counted=False)
    parts = ["\n    ".join([f"{heading}:", *lines]) for heading, lines in description.parts]
    shell.write("\n".join([shown(description.title), drawn, *map(shown, parts)]))


def _connect(shell: ShellState, name: str) -> None:
    if name:
        shell.connect(name[1:-1].replace('""', '"') if name[0] == name[-1] == '"' else _unquoted(name))
    if shell.is_interactive or not name:
        shell.write(f'The database is "{shown(shell.sql.session.name)}".')


def _listing(rows: Callable[[Query, str], Rows]) -> Callable[[ShellState, str], None]:
    return lambda shell, pattern: shell.show(rows(shell.query, pattern))


# -------------------------------------------------------------------- switches


def _switch(name: str, label: str) -> Callable[[ShellState, str], None]:
    def run(shell: ShellState, argument: str) -> None:
        if argument.lower() not in ("", "on", "off"):
            raise CommandError(f"{label}: give on or off, or nothing to toggle it")
        value = not getattr(shell, name) if not argument else argument.lower() == "on"
        setattr(shell, name, value)
        shell.write(f"{label} is {'on' if value else 'off'}.")

    return run


def _format(shell: ShellState, argument: str) -> None:
    if argument and argument not in FORMATS:
        raise CommandError(f"there is no format {argument}: use one of {', '.join(FORMATS)}")
    shell.format_name = argument or shell.format_name
    if not argument:
        shell.write(f"The format is {shell.format_name}.")


# -------------------------------------------------------------------- statements and files


def _explain(shell: ShellState, argument: str) -> None:
    """Explains the argument, or else the unfinished statement, or else the last one."""
    word, _, rest = argument.partition(" ")
    is_measured = word.lower() == "analyze"
    text = rest.strip() if is_measured else argument
    if not text:
        text = shell.last if shell.scanner.is_blank else shell.scanner.take()
        shell.scanner.clear()
    if not text:
        raise CommandError("\\explain: there was no statement yet")
    last = text
    shell.execute(f"EXPLAIN {'ANALYZE ' if is_measured else ''}{text}")
    shell.last = last


def _include(shell: ShellState, argument: str) -> None:
    if not argument:
        raise CommandError("\\i takes the path of a file")
    shell.include(_unquoted(argument))


def _output(shell: ShellState, argument: str) -> None:
    shell.redirect(_unquoted(argument))


def _unquoted(path: str) -> str:
    return path[1:-1].replace("''", "'") if len(path) > 1 and path[0] == path[-1] == "'" else path


def _copy(shell: ShellState, argument: str) -> None:
    """COPY, with ~ in the path, which needs no quotes. stdin and stdout are what they are in COPY."""
    from pathlib import Path

    start = _end_of_query(argument) if argument.startswith("(") else 0
    match = _COPY.fullmatch(argument, start)
    if match is None:
        raise CommandError("\\copy: write \\copy TABLE from FILE (FORMAT csv, HEADER), or \\copy (QUERY) to FILE")
    path = match["path"]
    if path.lower() not in ("stdin", "stdout"):
        path = "'" + str(Path(_unquoted(path)).expanduser()).replace("'", "''") + "'"
    shell.begin(f"COPY {argument[:start]}{match['what']} {match['direction'].upper()} {path}{match['rest']}")


def _end_of_query(text: str) -> int:
    """The position after the parenthesis that closes the first one."""
    from phantomdb.frontends.sql import _ext as sql_text

    data, depth = text.encode(), 0
    for _, start, stop in sql_text.tokens(text):
        depth += {b"(": 1, b")": -1}.get(data[start:stop], 0)
        if depth == 0:
            return len(data[:stop].decode())
    raise CommandError("\\copy: a parenthesis is not closed")


# -------------------------------------------------------------------- help


def _help(shell: ShellState, _argument: str) -> None:
    width = max(len(f"{name} {command.argument}") for name, command in COMMANDS.items())
    shell.write(
        "\n".join(
            [
                "SQL ends with a semicolon. Commands:",
                *(f"  {f'{name} {command.argument}':{width}}  {command.help}" for name, command in COMMANDS.items()),
            ]
        )
    )


def _statement_help(shell: ShellState, argument: str) -> None:
    topic = " ".join(argument.upper().split())
    texts = [text for name, text in HELP.items() if topic and name.startswith(topic)]
    if texts:
        shell.write("\n\n".join(texts))
    elif topic:
        raise CommandError(f"there is no help on {topic}; \\h lists what there is")
    else:
        shell.write("\\h NAME shows how to write one of these:\n  " + "\n  ".join(HELP))


def _leave(_shell: ShellState, _argument: str) -> NoReturn:
    raise Leave


COMMANDS = {
    "\\d": Command("[NAME]", "tables, views and sequences; or one with columns, indexes, constraints", _describe),
    "\\dt": Command(
        "[PATTERN]",
        "tables (* stands for any characters, ? for one)",
        _listing(lambda query, pattern: catalog.relations(query, "r", pattern)),
    ),
    "\\di": Command("[PATTERN]", "indexes", _listing(catalog.indexes)),
    "\\dv": Command("[PATTERN]", "views", _listing(lambda query, pattern: catalog.relations(query, "v", pattern))),
    "\\ds": Command("[PATTERN]", "sequences", _listing(catalog.sequences)),
    "\\df": Command("[PATTERN]", "functions", _listing(catalog.functions)),
    "\\dn": Command("[PATTERN]", "schemas", _listing(catalog.schemas)),
    "\\l": Command("[PATTERN]", "databases in this folder", _listing(catalog.databases)),
    "\\c": Command("[NAME]", "go on in another database; without a name, show which this is", _connect),
    "\\explain": Command("[analyze] [STATEMENT]", "how a statement, or the last one, is run", _explain),
    "\\timing": Command("[on|off]", "show how long each statement takes", _switch("is_timed", "Timing")),
    "\\x": Command("[on|off]", "one column below the other", _switch("is_expanded", "Expanded display")),
    "\\format": Command(f"[{'|'.join(FORMATS)}]", "how results are written", _format),
    "\\i": Command("FILE", "run the lines of a file", _include),
    "\\o": Command("[FILE]", "write results to a file; without one, to the screen again", _output),
    "\\copy": Command("TABLE from FILE | (QUERY) to FILE", "COPY, with ~ in the path and the options of COPY", _copy),
    "\\h": Command("[NAME]", "how to write a statement", _statement_help),
    "\\?": Command("", "this list", _help),
    "\\q": Command("", "leave (so does Ctrl-D)", _leave),
}
