"""From a stored tsquery to the rows that match it."""

from collections.abc import Callable

from .row_sets import Rows

def matching_rows(
    stored: bytes, rows_with: Callable[[bytes, int, bool], Rows], check: Callable[[], None] | None
) -> Rows:
    """Returns the rows that match a stored tsquery. `rows_with(lexeme, weights, is_prefix)` gives the list of a term,
    and for the empty lexeme all rows with a text. `check` is called now and then during a long search, which it may end
    by raising."""
