"""The command line: use a database, look into it, check it, repair it.

    phantomdb shell DIR           SQL, from the keyboard or a pipe
    phantomdb run DIR -- COMMAND  a program that expects PostgreSQL or MongoDB
    phantomdb import DIR FILE     a file into a table
    phantomdb export DIR T FILE   a table or the rows of a query into a file

    phantomdb copy DIR COPY       an independent database that shares the files
    phantomdb backup DIR BACKUP   a consistent copy; restore BACKUP DIR brings it back
    phantomdb backups DEST        what `serve --backup-to DEST` has saved; backups verify DEST proves it

    phantomdb serve DIR           the database over HTTP
    phantomdb new DIR             a project with an App, its schema and a test
    phantomdb dev MODULE:NAME     an App's server that reloads on a change
    phantomdb migrate DIR|URL --app MODULE:NAME    an App's pending migrations
    phantomdb types DIR|URL       Python classes for the rows of the tables
    phantomdb keys add|list|remove DIR    who may use it over the network
    phantomdb cluster status|remove|transfer URL    the nodes of a cluster

    phantomdb inspect DIR|FILE    the tree by level, or one file in readable form
    phantomdb stats DIR           counters of an opened database
    phantomdb verify DIR          read every byte, check every checksum
    phantomdb repair DIR          salvage what can be, say what is lost
    phantomdb compact DIR         merge everything down
    phantomdb version

Exit status: 0 done, 1 an error (one line on stderr, with the error's code), 2 wrong usage.
"""

from __future__ import annotations

import contextlib
import os
import sys

from phantomdb.cli.exit_status import EXIT_FAILED, fail


def main() -> None:
    """Entry point of the `phantomdb` script."""
    # Here, not above: typer and rich take longer to load than everything else of the package.
    from phantomdb.cli.app import app
    from phantomdb.core.errors import PhantomError
    from phantomdb.core.support.standard_files import hold_standard_files

    hold_standard_files()
    for name in ("stdin", "stdout", "stderr"):
        if getattr(sys, name) is None:  # the parent process has closed it
            setattr(sys, name, open(os.devnull, "r+", encoding="utf-8"))  # noqa: SIM115 - for good
    with contextlib.suppress(AttributeError, OSError):  # escape characters that the terminal cannot show
        sys.stdout.reconfigure(errors="backslashreplace")  # type: ignore[union-attr]
    try:
        app()
    except PhantomError as error:
        sys.exit(fail(f"{error} [{error.code}]"))
    except BrokenPipeError:  # the reader of our output has left, as `head` does
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        sys.exit(EXIT_FAILED)
    except OSError as error:
        sys.exit(fail(str(error)))
