"""Functions that the vector executor calls on encoded documents, to read one field without decoding the rest. Their
results equal those of core/functions/json/.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from phantomdb.core._ext.values.document import MISSING, encode, get
from phantomdb.core.functions.json.documents import text_of
from phantomdb.core.functions.properties import Operation
from phantomdb.core.functions.registry import Resolved
from phantomdb.core.values import JSON, TEXT


def _field(document: bytes, name: str) -> bytes | None:
    value = get(document, (name,))
    return None if value is MISSING else encode(value)


def _field_text(document: bytes, name: str) -> str | None:
    value = get(document, (name,))
    return None if value is MISSING else text_of(value)


def on_bytes(resolved: Resolved) -> Callable[..., Any] | None:
    """The same function on JSON as bytes; None if there is no such variant."""
    if resolved.arguments == (JSON, TEXT) and resolved.overload.operation in (Operation.FIELD, Operation.FIELD_AS_TEXT):
        return _field if resolved.overload.operation is Operation.FIELD else _field_text
    return None
