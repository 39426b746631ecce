"""Which entries a document has in an index over paths."""

from collections.abc import Sequence
from typing import Self

from phantomdb.core._ext.codec import KeyCodec

from .matcher import Matcher

class DocumentIndex:
    """An index over paths; `paths`: the names of each, none for the _id. `predicate`: of a partial one."""

    def __new__(
        cls,
        prefix: bytes,
        codec: KeyCodec,
        paths: Sequence[Sequence[str]],
        is_unique: bool,
        nulls_distinct: bool,
        predicate: Matcher | None,
        is_multi_key: bool = True,
    ) -> Self: ...
