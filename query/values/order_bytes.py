"""Documents as bytes that sort like them: DuckDB cannot compare documents, so it sorts, groups and joins by these.

order_bytes(JSON)(value)     compares as jsonb does: query/_ext/values/json_order.pyx
order_bytes(ANY)(value)      ... as ordering.any_key(value): the key of an index
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from phantomdb.core._ext.codec import KeyCodec
from phantomdb.query._ext.values import JsonOrder
from phantomdb.query.values import JsonNull, Kind, Type

_VALUES = KeyCodec([(int(Kind.ANY), False, True)])  # null comes first
json_bytes = JsonOrder(JsonNull, _VALUES).key


def any_bytes(value: Any) -> bytes:
    """The bytes of a field of a flexible table."""
    return _VALUES.encode((None if isinstance(value, JsonNull) else value,))


def order_bytes(type_: Type) -> Callable[[Any], Any] | None:
    """The function from a value that is not NULL to its bytes, from an array to a list of them; None: DuckDB orders the
    type itself."""
    if type_.element is None:
        return {Kind.JSON: json_bytes, Kind.ANY: any_bytes}.get(type_.kind)
    of_item = order_bytes(type_.element)
    return None if of_item is None else lambda items: [None if item is None else of_item(item) for item in items]
