"""The keys that the row writer will look up in groups, fetched for many rows at once."""

from collections.abc import Iterable
from typing import TypeVar

from phantomdb.query.tables.serials import SerialsAhead

from .row_writer import RowWriter
from .write_rules import Operation

BATCH_ROWS: int  # for a list of no more rows, with_keys_ahead() has done its work when it returns
_R = TypeVar("_R", bound=tuple[object, ...])

def with_keys_ahead(
    writer: RowWriter, operation: Operation, source: Iterable[_R], upserts: bool = False
) -> Iterable[_R]:
    """The same source rows of a change; what they need of groups is fetched before they are given. `upserts`: an insert
    will update the rows that have its unique keys."""

def serials_ahead(writer: RowWriter) -> SerialsAhead:
    """Where the writer looks for values of sequences first."""
