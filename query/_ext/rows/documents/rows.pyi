"""Documents of a collection, written and read in one call: a dict becomes key, record and index entries, and back."""

from collections.abc import Iterable
from typing import Any, Final, Self

from phantomdb.core._ext.codec import KeyCodec
from phantomdb.core._ext.storage.engine import Engine
from phantomdb.core._ext.storage.transactions import TransactionCore

from .index import DocumentIndex

STALE: Final[object]
COUNT: Final[int]
DOCUMENTS: Final[int]
ROWS: Final[int]

class DocumentRows:
    """The documents of one definition of a collection; `prefix` and `keys` of its rows, and `id_prefix` of its
    primary index if it has one. A document is a dict with an _id. Errors of values as document.encode() with `is_bson`;
    LimitExceeded: a key is too long."""

    def __new__(
        cls,
        engine: Engine,
        prefix: bytes,
        keys: KeyCodec,
        indexes: Iterable[DocumentIndex | None],
        id_prefix: bytes | None,
    ) -> Self: ...
    def decode(self, row_key: bytes, fields: bytes) -> dict[str, Any]:
        """Decodes the row key and fields of a ROWS result."""
    def get(self, core: TransactionCore | None, identity: object, form: int = 1, version: bytes | None = None) -> Any:
        """The document with this _id, in the form of DocumentScan.fetch(); None: there is none. If `core` is None,
        reads the newest commit, and returns STALE if the catalog's version row differs from `version`."""
    def equal(self, index_number: int, value: object, most: int, is_enough: bool, form: int, version: bytes) -> Any:
        """The documents that have `value` in a single-part index, as of the newest commit; with the `form` COUNT
        their number. `is_enough`: only the first `most`. STALE: there are more than `most`, or the catalog's version
        row differs from `version`."""
    def add_entries(
        self, core: TransactionCore, index: DocumentIndex, start: bytes, stop: bytes, limit: int | None = None
    ) -> tuple[int, bytes] | None:
        """Adds the entries in `index` for up to `limit` documents of the range. Returns the number of documents and the
        key to resume from; None where insert() would refuse, and some entries may have been written."""
