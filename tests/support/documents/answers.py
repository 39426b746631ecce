"""Short forms of what calls of documents answer."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

import pytest
from pymongo.errors import BulkWriteError, OperationFailure


def ids(documents: Iterable[Any]) -> list[Any]:
    return [document["_id"] for document in documents]


def code_of(call: Callable[..., object], *arguments: Any, **named: Any) -> int | None:
    """MongoDB's number of the error that the call must raise."""
    with pytest.raises(OperationFailure) as raised:
        call(*arguments, **named)
    error = raised.value
    return error.details["writeErrors"][0]["code"] if isinstance(error, BulkWriteError) else error.code
