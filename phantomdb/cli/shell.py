"""`phantomdb shell`: lines in, results out, on a terminal or in a pipe.

    terminal    prompt, completion, history, pager (terminal.py); goes on after an error
    pipe, -c    plain output; the first error ends it with exit status 1, and what was not committed is undone

A line that begins with a backslash is a command (commands.py). Anything else is SQL up to a semicolon, or data of a
COPY FROM STDIN (copying.py). shell_state.py runs the statements and shows their results.
"""

from __future__ import annotations

import re
import sys
import traceback
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import phantomdb
from phantomdb.cli.exit_status import EXIT_FAILED
from phantomdb.cli.plain_terminal import WORDS
from phantomdb.cli.shell_state import CommandError, Leave, ShellState
from phantomdb.cli.statements import StatementScanner
from phantomdb.cli.targets import opened
from phantomdb.core.errors import InvalidArgument, PhantomError
from phantomdb.query.errors import BadFileFormat

if TYPE_CHECKING:
    from phantomdb.cli.plain_terminal import PlainTerminal
    from phantomdb.cli.terminal import Terminal

INCLUDES_MAX = 50  # depth of nested \i
# The lines around the output of pg_dump and pg_dumpall. Scripts that people write keep the title, but not the version.
_DUMP_EDGE = re.compile(
    r"-- (?:Dumped by pg_dump version .*|PostgreSQL database (?:cluster dump|(?:cluster )?dump( complete)))\s*"
)


class Shell(ShellState):
    """Splits the input into commands, statements and COPY data."""

    _open_dumps = 0  # of the current input, whose closing lines are still to come

    def feed(self, line: str) -> None:
        """Process one or more lines. Raises PhantomError, KeyboardInterrupt or Leave."""
        if self.collected is not None:
            if self.collected.add(line):
                self.end_data()
            return
        if line.lstrip().startswith("\\") and not self.scanner.is_quoted:
            from phantomdb.cli.commands import run_command

            self.end_grants()
            run_command(self, line.strip())
            return
        if (edge := _DUMP_EDGE.fullmatch(line)) and not self.scanner.is_quoted:
            self._open_dumps = max(0, self._open_dumps + (-1 if edge[1] else 1))
        try:
            for text in self.scanner.feed(line):
                self.begin(text)
        except BaseException:
            self.scanner.clear()
            raise

    def finish(self, *, is_file: bool = False) -> None:
        """Called at the end of the input. The last statement needs no semicolon, and only in a file COPY data needs its
        end marker. Raises BadFileFormat if the input is cut off, and does not run what may be incomplete."""
        if self._open_dumps:
            raise self._cut_off('the closing line "-- PostgreSQL database dump complete"')
        if not self.scanner.is_blank:
            self.begin(self.scanner.take())
        self.scanner.clear()
        if self.collected is not None:
            if is_file:
                raise self._cut_off("the line \\. that ends the rows of COPY")
            self.end_data()
        self.end_grants()

    def _cut_off(self, missing: str) -> BadFileFormat:
        self.forget_data()
        return BadFileFormat(f"the script is cut off: it lacks {missing}. Get a whole copy, or add that line")

    def include(self, path: str) -> None:
        """Run the lines of a file."""
        if self.include_depth >= INCLUDES_MAX:
            raise CommandError(f"\\i: more than {INCLUDES_MAX} nested files")
        from phantomdb.files.scripts import opened_script

        before = self.scanner, self.data, self.is_script, self._open_dumps
        self.scanner, self.data, self.is_script, self._open_dumps = StatementScanner(), None, True, 0
        self.include_depth += 1
        try:
            with opened_script(str(Path(path).expanduser())) as file:
                for line in file:
                    self.feed(line)
            self.finish(is_file=True)
        finally:
            self.include_depth -= 1
            self.scanner, self.data, self.is_script, self._open_dumps = before


# -------------------------------------------------------------------- running it


def run_shell(
    target: str, *, commands: Sequence[str], format_name: str, read_only: bool, database: str | None = None
) -> int:
    """The exit status."""
    with opened(target, database=database) as db:
        is_interactive = not commands and sys.stdin.isatty() and sys.stdout.isatty()
        terminal = keyboard() if is_interactive else None
        shell = Shell(
            db,
            sys.stdout,
            sys.stderr,
            format_name=format_name,
            is_interactive=is_interactive,
            data=sys.stdin.buffer if commands else None,
            is_read_only=read_only,
        )
        try:
            if terminal is not None:
                return converse(shell, terminal)
            return read_all(shell, [[text] for text in commands] or [piped_lines()])
        finally:
            shell.redirect("")
            shell.sql.session.close()


def piped_lines() -> Iterator[str]:
    """Standard input as it arrives, whatever the locale. Raises CharacterNotInRepertoire if it is not UTF-8."""
    from phantomdb.files.decoding import decoded
    from phantomdb.files.scripts import option_of_script

    return decoded(sys.stdin.buffer, "utf-8", option_of_script)


def keyboard() -> Terminal | PlainTerminal:
    try:
        from phantomdb.cli.terminal import Terminal

        return Terminal()
    except ImportError:
        from phantomdb.cli.plain_terminal import HINT, PlainTerminal

        print(HINT, file=sys.stderr)
        return PlainTerminal()


def read_all(shell: Shell, texts: Iterable[Iterable[str]], *, is_file: bool = False) -> int:
    """Run the lines of each text, up to the end or the first error. Return the exit status."""
    try:
        for text in texts:
            for number, line in enumerate(text):
                shell.feed(line if number else line.removeprefix("\ufeff"))  # a BOM from Windows
            shell.finish(is_file=is_file)
    except Leave:
        return 0
    except (PhantomError, OSError) as error:
        if isinstance(error, BrokenPipeError):
            raise
        complain_of(shell, error)
        return EXIT_FAILED
    except KeyboardInterrupt:
        shell.complain("interrupted")
        return EXIT_FAILED
    return 0


def converse(shell: Shell, terminal: Terminal | PlainTerminal) -> int:
    """The interactive loop, which continues after any error."""
    shell.write(f"PhantomDB {phantomdb.__version__}, {shell.db.path}. \\? lists the commands, \\q leaves.")
    while True:
        try:
            if shell.collected is not None:
                shell.feed(data_line())
                continue
            text = terminal.read(shell)
            if text is None:
                return 0
            text = WORDS.get(text.strip(" ;\n").lower(), text)
            for line in f"{text}\n".splitlines(keepends=True):
                shell.feed(line)
            shell.scanner.clear()
        except Leave:
            return 0
        except (PhantomError, OSError) as error:
            complain_of(shell, error)
        except KeyboardInterrupt:
            shell.scanner.clear()
            shell.forget_data()
        except Exception:  # noqa: BLE001 - a bug of ours must not end the user's session
            traceback.print_exc(file=shell.errors)


def data_line() -> str:
    """One line for COPY FROM STDIN; Ctrl-D is its end."""
    try:
        return input(">> ") + "\n"
    except EOFError:
        return "\\."


def complain_of(shell: Shell, error: Exception) -> None:
    """Show the error, unless execute() has done so."""
    if not getattr(error, "is_described", False):
        code = f"  [{error.code}]" if isinstance(error, PhantomError) else ""
        shell.complain(f"ERROR:  {error}{code}")


def checked_format(name: str) -> str:
    from phantomdb.cli.drawing import FORMATS

    if name not in FORMATS:
        raise InvalidArgument(f"there is no format {name}: use one of {', '.join(FORMATS)}")
    return name
