"""ICU's sort keys for a column of texts."""

from collections.abc import Callable, Iterable
from typing import final

@final
class JoinedKeys:
    def __new__(cls, key: Callable[[str], bytes], contractions: Iterable[str]) -> JoinedKeys: ...
    def joined(self, text: str) -> bytes | None:
        """The key of a text; None if it is left to ICU."""

    def of_column(
        self, offsets: memoryview, data: memoryview, is_padded: bool, appends_text: bool
    ) -> tuple[bytearray, bytearray]:
        """The keys of all texts. Both are Arrow's buffers: offsets of 32 bits, and bytes. `is_padded`: trailing blanks
        do not count. `appends_text`: each key is followed by its text."""
