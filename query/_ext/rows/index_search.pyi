"""Searches of index methods: the reader of entries, and the operator that reads their rows."""

from collections.abc import Callable, Iterable, Iterator
from typing import final

from phantomdb.core._ext.storage.engine import Engine
from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.query._ext.values import RowExpression
from phantomdb.query.indexes.groups import Group

from .row_operators import Operator
from .row_reader import RowReader

@final
class EntryReader:
    """Reads ranges of keys for one search, as its statement sees them. Its iterators are valid until the search ends,
    and only what they have given counts as read."""

    def __init__(
        self, core: TransactionCore, check: Callable[[], None] | None = None, group: Group | None = None
    ) -> None:
        """For a search outside a plan, which must end with close(). `check` may raise to cancel a long search."""

    @property
    def engine(self) -> Engine: ...
    @property
    def core(self) -> TransactionCore | None:
        """None: the statement runs outside a transaction."""
    @property
    def snapshot(self) -> int: ...
    @property
    def check(self) -> Callable[[], None] | None: ...
    @property
    def group(self) -> Group | None:
        """None: it reads the whole index, not only the entries in one group of a cluster."""
    def close(self) -> int:
        """Ends the search, and adds what its iterators have given to the transaction's reads."""

    def suffixes(self, start: bytes, stop: bytes, skipped: int = 0) -> Iterator[bytes]:
        """The keys with start <= key < stop in their order, each without its first `skipped` bytes."""

    def row_keys(self, prefix: bytes) -> Iterator[bytes]:
        """The row keys of the entries with one tuple of values, in their order. `prefix`: keys.prefix_of(values)."""

    def common_row_keys(self, prefixes: Iterable[bytes]) -> Iterator[bytes]:
        """The row keys that row_keys() gives for every one of the prefixes, and perhaps a few that only some have. The
        time depends on the rarest."""

@final
class Searcher:
    """The `search` of a SearchRead. `scan`: that of an index method, which gets `keys`, `parts` and a `search_class`
    for each condition. `all_rows`: the arguments of suffixes() for all row keys of the table."""

    def __init__(
        self,
        scan: Callable[..., object],
        keys: object,
        parts: object,
        search_class: type[tuple[object, object]],
        arguments: Iterable[tuple[object, Iterable[RowExpression]]],
        all_rows: tuple[bytes, bytes, int],
    ) -> None: ...
    def __call__(self, reader: EntryReader, frame: list[object]) -> Iterable[bytes]: ...

@final
class SearchRead(Operator):
    """The rows of a table at the row keys that `search(entry reader, frame)` gives, if all `tests` are true."""

    def __init__(
        self,
        reader: RowReader,
        search: Callable[[EntryReader, list[object]], Iterable[bytes]],
        tests: Iterable[RowExpression],
        base: int,
    ) -> None: ...

@final
class RankedRead(Operator):
    """The rows of a table in the order of a Ranking, if all `tests` are true. `search` has the method's ranked() as its
    scan, and the order as its first condition. It ends at a bound above the value in the slot `worst`. With `is_exact`
    the slot `rank` gets the bound, else None. `unranked` finds the rows for the same conditions, if there are any."""

    def __init__(
        self,
        reader: RowReader,
        search: Searcher,
        unranked: Searcher | None,
        tests: Iterable[RowExpression],
        base: int,
        rank: int,
        worst: int,
        is_exact: bool,
    ) -> None: ...
