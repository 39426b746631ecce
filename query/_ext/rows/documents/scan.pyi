"""The documents of some ranges that match a filter, a few at a time."""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, Self

from phantomdb.core._ext.codec import KeyCodec
from phantomdb.core._ext.storage.transactions import TransactionCore

from .groups import Grouping
from .matcher import Matcher
from .rows import DocumentRows

class DocumentScan:
    """The matching documents of some ranges, a few at a time, as the transaction sees them when a range begins.
    `ranges`: of the collection's keys, or of an index with the codec `index`. `may_repeat`: an index may lead to a
    document more than once; it is returned once. `projection`: the names of the fields to decode, None for all.
    `check`: called now and then; what it raises ends the call."""

    def __new__(
        cls,
        table: DocumentRows,
        core: TransactionCore,
        matcher: Matcher | None,
        index: KeyCodec | None,
        ranges: Iterable[tuple[bytes, bytes]],
        is_reverse: bool = False,
        may_repeat: bool = False,
        projection: Sequence[str] | None = None,
        check: Callable[[], None] | None = None,
    ) -> Self: ...
    @property
    def examined_count(self) -> int:
        """Documents looked at so far."""
    def group(self, grouping: Grouping) -> None:
        """Adds all documents to the groups. ValueError: a value needs the general path."""
    def fetch(self, most: int, form: int = 1) -> Any:
        """Up to `most` documents; fewer if they are large, none at the end. DOCUMENTS: a list of them. ROWS: (row key,
        encoded fields, document, position of the element that matched or -1) of each. COUNT: their number."""
