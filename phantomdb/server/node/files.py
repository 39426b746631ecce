"""A client's files: uploads for COPY and import, downloads for COPY and export.

    upload, upload, ... --> a temporary file --> copy, import          copy, export --> a temporary file --> download

Most formats are read more than once, or from their end, so work begins only when a file is complete.
"""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Callable, Iterator
from typing import IO, TYPE_CHECKING, Any, TypeVar

from phantomdb.core.errors import InvalidArgument, LimitExceeded
from phantomdb.core.support import system
from phantomdb.protocol.answers import Answer, Copied, Done, Imported, Rows, Written
from phantomdb.protocol.errors import FileLost
from phantomdb.server.node.script_files import ScriptFiles

if TYPE_CHECKING:
    from phantomdb.query.sessions.session import Session

T = TypeVar("T")
FILES_MAX = 10  # of one connection at a time
DOWNLOADED_BYTES_MAX = 256 << 20  # per call, like the limit of a client's message


class FileCalls:
    """The file calls of one connection."""

    def __init__(self) -> None:
        self._files: dict[int, IO[bytes]] = {}
        self._file_numbers = itertools.count(1)
        self._download: int | None = None  # the file that the running call has written
        self._script: Written | None = None  # the files of the last "script"

    @property
    def session(self) -> Session:
        raise NotImplementedError

    def _frontend(self, name: str) -> Any:
        raise NotImplementedError

    def call_sql(self, text: str, parameters: object = ()) -> Rows:
        raise NotImplementedError

    def close_files(self) -> None:
        for file in self._files.values():
            file.close()
        self._files.clear()

    def _new_file(self) -> tuple[int, IO[bytes]]:
        if len(self._files) >= FILES_MAX:
            raise LimitExceeded(f"a connection has at most {FILES_MAX} files")
        number = next(self._file_numbers)
        self._files[number] = file = self._temporary()
        return number, file

    def _temporary(self) -> IO[bytes]:
        return system.temporary_file(self.session.engine.store.options.temporary_folder)

    def _file(self, number: int) -> IO[bytes]:
        if number not in self._files:
            raise FileLost
        return self._files[number]

    @contextlib.contextmanager
    def _uploaded(self, number: int) -> Iterator[IO[bytes]]:
        """Yields an uploaded file from its beginning, and deletes it afterwards."""
        with self._file(number) as file:
            del self._files[number]
            file.seek(0)
            yield file

    @contextlib.contextmanager
    def _written(self) -> Iterator[tuple[int, IO[bytes]]]:
        """Yields a new file for a download; an error deletes it."""
        self._drop_download()  # of an attempt whose commit has met a conflict
        self._download, file = self._new_file()
        try:
            yield self._download, file
        except BaseException:
            self._drop_download()
            raise
        file.seek(0)

    def _drop_download(self) -> None:
        """Deletes the file of the running call, whose number the client will not learn."""
        number, self._download = self._download, None
        if number is not None and (file := self._files.pop(number, None)) is not None:
            file.close()

    # ---------------------------------------------------------------- calls

    def call_upload(self, number: int | None, data: bytes) -> Answer:
        """Append to a file; without a number, to a new one."""
        if number is None:
            self.session.identity.require_writing("send files")
            number, file = self._new_file()
        else:
            file = self._file(number)
        file.write(data)
        return Done(number)

    def call_download(self, number: int, size: int) -> Answer:
        """The next bytes; fewer than `size` means the end."""
        if not 0 < size <= DOWNLOADED_BYTES_MAX:
            raise InvalidArgument(f"a download has 1 to {DOWNLOADED_BYTES_MAX} bytes at a time")
        data = self._file(number).read(size)
        if len(data) < size:
            self._files.pop(number).close()
        return Done(data)

    def call_drop_file(self, number: int) -> Answer:
        """Deletes an upload or a download that is no longer needed."""
        if (file := self._files.pop(number, None)) is not None:
            file.close()
        return Done()

    def call_copy(self, text: str, parameters: object, key: int | str | None, number: int | None) -> Answer:
        """COPY FROM with a file that was uploaded, COPY TO without."""
        if number is not None:
            with self._uploaded(number) as file:
                return Copied(self._copied(text, parameters, key, file), None)
        with self._written() as (download, file):
            return Copied(self._copied(text, parameters, key, file), download)

    def _copied(self, text: str, parameters: Any, key: int | str | None, file: IO[bytes]) -> int:
        """`key` is the file's place among the parameters; None puts it last, as STDIN or STDOUT."""
        if isinstance(parameters, list) and key is not None and key not in range(len(parameters)):
            raise InvalidArgument(f"copy: there is no parameter {key!r}")
        if key is not None:
            parameters[key] = file
        elif isinstance(parameters, dict):
            parameters[""] = file
        else:
            parameters.append(file)
        count: int = self._frontend("sql").execute(text, parameters).row_count
        return count

    def call_script(
        self, text: str, parameters: object, number: int | None, sizes: list[tuple[str, int]], written: list[str]
    ) -> Answer:
        """Like "sql", for a text whose COPYs or read_file() name the client's files. The upload `number` has
        those that it reads, one after the other, as `sizes` says. The call "written" fetches those that it writes."""
        from phantomdb.frontends.sql.given_files import client_files

        self._script = None
        with contextlib.ExitStack() as ends:
            upload = None if number is None else ends.enter_context(self._uploaded(number))
            download, output = ends.enter_context(self._written()) if written else (0, None)
            files = ends.enter_context(contextlib.closing(ScriptFiles(upload, sizes, output, written, self._temporary)))
            ends.callback(client_files.reset, client_files.set(files.open))
            answer = self.call_sql(text, parameters)
        if written:
            self._script = Written(download, files.sizes)
        answer.statement = None  # "run" would use the server's files
        return answer

    def call_written(self) -> Answer:
        script, self._script = self._script, None
        if script is None:
            raise FileLost
        return script

    def call_load(
        self, table: str, data: bytes | int, columns: list[str] | None, schema: str, create: bool = False
    ) -> Answer:
        """Loads rows into a table. `data` is an Arrow stream, or the number of the uploaded file that has one."""
        import pyarrow as pa

        from phantomdb.query.loading.load import load

        execute = self._frontend("sql").execute if create else None
        with self._uploaded(data) if isinstance(data, int) else contextlib.nullcontext(data) as source:
            try:
                reader = pa.ipc.open_stream(source)
            except (pa.ArrowInvalid, OSError) as error:
                raise InvalidArgument(f"load: the data is no stream in Arrow's IPC format: {error}") from None
            return Done(load(self.session, table, reader, columns, schema=schema, execute=execute))

    def call_import(self, number: int, job: dict[str, Any]) -> Answer:
        """Like `phantomdb import`."""
        from phantomdb.files.importing import Import, Importer, Quiet
        from phantomdb.query.loading.formats import Dialect
        from phantomdb.query.loading.names import Name

        with self._uploaded(number) as file:
            path = system.path_of(file)
            parts = {"path": path, "form": _built(Dialect, job["form"], "form"), "name": Name(*job["name"])}
            task = _built(Import, job | parts, "job")
            done = Importer(self._frontend("sql"), task, Quiet).run()
        return Imported(
            done.rows, done.refused, done.created, [task.name.schema, task.name.name], list(done.notes), done.shown
        )

    def call_export(self, what: str, file_format: dict[str, Any]) -> Answer:
        """A table or a query, as `phantomdb export`."""
        from phantomdb.files.export import write_named
        from phantomdb.query.loading.formats import FileFormat

        sql = self._frontend("sql")
        with self._written() as (number, file):
            return Copied(write_named(sql, what, file, _built(FileFormat, file_format, "format")), number)


def _built(kind: Callable[..., T], fields: dict[str, Any], name: str) -> T:
    try:
        return kind(**fields)
    except TypeError as error:
        raise InvalidArgument(f"{name} has an unknown field: {error}") from None
