"""Values of jsonb as bytes that sort, and are equal, as the values do."""

from typing import final

from phantomdb.core._ext.codec import KeyCodec

@final
class JsonOrder:
    """`null_class`: its objects are null, as None is. `others`: encodes the values that JSON lacks."""

    def __init__(self, null_class: type, others: KeyCodec) -> None: ...
    def key(self, value: object) -> bytes:
        """The bytes of a value. Raises RecursionError if it is nested too deeply."""
