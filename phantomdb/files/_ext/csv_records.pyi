"""Where the records of a CSV file end."""

from typing_extensions import Buffer

def records_end(data: Buffer, delimiter: int, quote: int, only_first: bool = False) -> tuple[int, int, bool]:
    """(the end of the last whole record of `data`, or of the first; the offset of a quote that is still open, or -1;
    whether that quote is certainly never closed)."""

def inner_quote(records: bytes, delimiter: int, quote: int) -> int:
    """The offset of the first quote that stands inside a cell and outside of quotes, or -1."""

class PlainCells:
    def __init__(
        self,
        delimiter: int,
        quote: int,
        has_escapes: bool,
        is_padded: bool,
        escape: int = ...,
        doubles_quotes: bool = ...,
    ) -> None: ...
    def read(self, data: bytes) -> bytes: ...
