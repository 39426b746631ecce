"""Hot reload by restart: each change of a file gets a new process, so no module keeps its old state.

The process is forked from a fork server that has imported PhantomDB and nothing of the project. The port stays open
here, so a request during a reload waits for the new code.
"""

from __future__ import annotations

import multiprocessing
import os
import signal
import socket
import sys
import threading
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from multiprocessing import forkserver
from multiprocessing.process import BaseProcess
from pathlib import Path

import watchfiles

from phantomdb.cli.dev.display import say
from phantomdb.cli.dev.project import FOLDER, HOST, Project
from phantomdb.server.apps import parts_of_name
from phantomdb.server.listening import listen

SUFFIXES = ".py", ".sql", ".graphql", ".env"
PRELOADED = ["phantomdb.cli.dev.preloaded"]
QUIET_MS, GATHER_MS, LOOK_MS = (
    20,
    300,
    100,
)  # that end a group of changes; its longest time; between looks at the server
END_S = 0.5  # for the running requests; then the process is killed, which loses no commit


class _Sources(watchfiles.DefaultFilter):
    """The project's code, and all under the `named` paths; never what the command writes itself."""

    def __init__(self, named: Sequence[Path], schema: Path) -> None:
        super().__init__(ignore_dirs=[*self.ignore_dirs, FOLDER.name, "venv", "site-packages"])
        self._named, self._schema = named, schema

    def __call__(self, change: watchfiles.Change, path: str) -> bool:
        file = Path(path)
        if file == self._schema or not super().__call__(change, os.path.relpath(path)):
            return False
        return path.lower().endswith(SUFFIXES) or any(map(file.is_relative_to, self._named))


def reload_until_stopped(project: Project, port: int, also_watched: Sequence[Path]) -> None:
    """Returns after Ctrl-C, SIGTERM or SIGHUP. Raises InvalidArgument, and OSError if the port is taken."""
    parts_of_name(project.app_name)  # no save could mend it
    named = [path.resolve() for path in also_watched]
    with listen(HOST, port) as listener, _fork_server(), ExitStack() as running:
        stop = threading.Event()  # an exception could come between a fork and the note of its process
        for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
            signal.signal(number, lambda *_: stop.set())
        server: BaseProcess | None = None
        is_first = True
        # The first timeout starts the server, so that no save falls between its imports and the watch.
        for changes in watchfiles.watch(
            Path.cwd(),
            *[path if path.is_dir() else path.parent for path in named],  # editors replace a file by another
            watch_filter=_Sources(named, project.schema.resolve()),
            step=QUIET_MS,
            debounce=GATHER_MS,
            rust_timeout=LOOK_MS,
            yield_on_timeout=True,
            stop_event=stop,
            ignore_permission_denied=True,
        ):
            if changes:
                say(f"changed: {', '.join(sorted({os.path.relpath(path) for _, path in changes})[:5])}")
            if changes or is_first:
                running.close()
                server, is_first = running.enter_context(_started(project, listener)), False
            elif server is not None and server.exitcode is not None:
                say(f"the server has ended with status {server.exitcode}; the next save starts it again", "red")
                running.close()
                running.enter_context(_started(None, listener))
                server = None


@contextmanager
def _fork_server() -> Iterator[None]:
    """Left alone, it would outlive the command by the time of Python's shutdown."""
    forkserver.set_forkserver_preload(PRELOADED)
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # which it inherits, so that Ctrl-C cannot break its imports
    forkserver.ensure_running()
    try:
        yield
    finally:
        os.kill(forkserver._forkserver._forkserver_pid, signal.SIGKILL)  # type: ignore[attr-defined]


@contextmanager
def _started(project: Project | None, listener: socket.socket) -> Iterator[BaseProcess]:
    """A process that serves for the time of the block. Whatever the App has started ends with it."""
    process = multiprocessing.get_context("forkserver").Process(target=_serve, args=(project, listener))
    process.start()
    assert process.pid is not None
    try:
        yield process
    finally:
        try:
            process.terminate()
            process.join(END_S)
        finally:
            with suppress(ProcessLookupError, PermissionError):  # macOS gives the second for a group of zombies
                os.killpg(process.pid, signal.SIGKILL)
            process.kill()
            process.join()


def _serve(project: Project | None, listener: socket.socket) -> None:
    """In the new process, which gets a group of its own."""
    from phantomdb.cli.dev.serving import serve_project

    os.setsid()
    sys.dont_write_bytecode = True  # a cache counts as fresh if the file's size and second are the same
    serve_project(project, listener)
