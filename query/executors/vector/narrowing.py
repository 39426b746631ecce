"""A first attempt that assumes ordinary numbers: decimals within 64 bits, and finite sums of floats.

    CAST(price AS DECIMAL(19/*for 15*/,2)) * rate    ->    CAST(price AS DECIMAL(15,2)) * rate
    TRUE/*for FALSE*/ AND bool_or(isinf(price))      ->    FALSE AND bool_or(isinf(price))

A product of two numeric(15,2) may have 30 digits, so the lowering makes DuckDB compute in 128 bits. Real values seldom
need that, and over a column copy it takes half as long again. In 64 bits DuckDB is exact or raises an error; the
statement is then run as it was printed.

A second aggregate tells an infinite sum of floats from an overflow. DuckDB drops it from the attempt, in which any
infinite sum raises the error.
"""

from __future__ import annotations

import re
from functools import lru_cache

_WIDENED = re.compile(r"""'(?:[^']|'')*'|"(?:[^"]|"")*"|(?:(?<!\d)\d+|TRUE)/\*for (\w+)\*/""")


def narrowed(sql: str) -> str | None:
    """Returns the text for the first attempt, or None if the text has no arithmetic to narrow."""
    return _narrowed(sql) if "/*for " in sql else None


@lru_cache(maxsize=64)
def _narrowed(sql: str) -> str:
    return _WIDENED.sub(lambda match: match[1] or match[0], sql)
