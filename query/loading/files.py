"""The interface of the service "files", by which a statement reads and writes files in all formats."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager
from typing import IO, TYPE_CHECKING, Protocol

from phantomdb.query.plugins.services import provided

if TYPE_CHECKING:
    from phantomdb.query.loading.formats import Dialect, FileFormat
    from phantomdb.query.loading.names import Name
    from phantomdb.query.loading.queried import Frame
    from phantomdb.query.loading.values import Batch
    from phantomdb.query.result import RowStream
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.values import Type


class Files(Protocol):
    """A `file` is a path or an open file. A `folder` is for temporary files."""

    def readable(
        self, file: str | IO[bytes], file_format: FileFormat, folder: str | None
    ) -> AbstractContextManager[str]:
        """A path at which the data can be read repeatedly, with a stated format of text in UTF-8."""

    def batches(
        self, path: str, file_format: FileFormat, names: Sequence[str], is_named: bool
    ) -> tuple[Sequence[str], Iterator[Batch]]:
        """(columns, rows) of a file of a stated format. `is_named`: the file must have all of `names`."""

    def binary_batches(self, path: str, names: Sequence[str], types: Sequence[Type], encoding: str) -> Iterator[Batch]:
        """The rows of a file in the binary format of COPY."""

    def append(
        self, sql: object, path: str, dialect: Dialect, table: Name, columns: Sequence[str]
    ) -> tuple[int, Sequence[str]]:
        """Imports a file whose format is detected, in a session of SQL. Returns (rows, what was guessed)."""

    def frame(self, file: str | IO[bytes], name: str, dialect: Dialect, folder: str | None) -> Frame:
        """A file whose format is detected, for a query."""

    def write(self, rows: RowStream, file: str | IO[bytes], file_format: FileFormat) -> int:
        """Returns the number of rows. The file of a path appears only when it is complete."""

    def write_documents(self, session: Session, collection: str, file: str | IO[bytes]) -> int:
        """write() for a collection, in Extended JSON."""


def files() -> Files:
    """Raises FeatureNotSupported if no installed package provides the service."""
    found: Files = provided("files")
    return found
