"""A process whose account of memory has nothing to give."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from phantomdb.query import memory_account as account
from phantomdb.query._ext.rows.spilling import set_free_bytes


@contextmanager
def little_memory(free_bytes: int) -> Iterator[list[str]]:
    """Grants nothing beyond the free bytes of each collection. Gives the purposes of those that open files."""
    spilled, open_file = list[str](), account.Claim.open_file
    before = set_free_bytes(free_bytes)
    try:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(account.Claim, "grow", lambda claim, _size: claim.memory_bytes)
            patch.setattr(account.Claim, "open_file", lambda claim: spilled.append(claim.purpose) or open_file(claim))
            yield spilled
    finally:
        set_free_bytes(before)
