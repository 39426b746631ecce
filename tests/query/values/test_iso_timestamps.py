"""A moment in ISO form is read without the general parser, and to the same value or error."""

from __future__ import annotations

from collections.abc import Callable
from itertools import product

import pytest

from phantomdb.query import context
from phantomdb.query.errors import QueryError
from phantomdb.query.values import datetimes

DAYS = "1000-01-01", "2024-02-29", "2023-02-29", "2024-03-31", "2024-10-27", "2999-12-31"
CLOCKS = " 00:00:00", "T02:30:00.5", " 23:59:59.999999", " 23:59:60", "T24:00:00"
OFFSETS = "", "Z", "+00", "-00:30", "+14:59", "-03", " +00:00", " -03"


@pytest.mark.parametrize("read", [datetimes.read_timestamp, datetimes.read_timestamptz])
def test_both_ways_agree(read: Callable[[str], object], monkeypatch: pytest.MonkeyPatch) -> None:
    def outcome(text: str) -> str:
        try:
            return repr(read(text))
        except QueryError as error:
            return error.code

    texts = list(map("".join, product(DAYS, CLOCKS, OFFSETS)))
    with context.use(context.StatementContext(timezone="Europe/Berlin")):
        quick = list(map(outcome, texts))
        monkeypatch.setattr(datetimes, "_of_iso", lambda _text: None)
        assert quick == list(map(outcome, texts))
