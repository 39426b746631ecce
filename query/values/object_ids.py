"""New object ids, as MongoDB makes them for documents without an _id."""

from __future__ import annotations

import os
from itertools import count
from typing import Any

from phantomdb.core._ext.codec import decode
from phantomdb.core.support import clock
from phantomdb.query.values import Kind

_RANDOM = os.urandom(5)
_numbers = count(int.from_bytes(os.urandom(3)))


def new_object_id() -> Any:
    """A bson.ObjectId: seconds, the process, a number. Raises TypeError if PyMongo is not installed."""
    payload = int(clock.unix_s()).to_bytes(4) + _RANDOM + (next(_numbers) & 0xFFFFFF).to_bytes(3)
    return decode(bytes((Kind.OBJECT_ID,)) + payload)
