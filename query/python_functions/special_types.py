"""The classes of pydantic that are validated scalars, such as EmailStr. This module loads pydantic."""

from __future__ import annotations

import datetime
from typing import Annotated, Any
from uuid import UUID

from pydantic import PydanticUserError, TypeAdapter

_BY_FORMAT: dict[str, object] = {  # JSON Schema's formats, and then its types
    "date": datetime.date,
    "time": datetime.time,
    "date-time": Annotated[datetime.datetime, "timestamptz"],
    "duration": datetime.timedelta,
    "uuid": UUID,
    "string": str,
    "integer": int,
    "number": float,
    "boolean": bool,
}


def plain_annotation(annotation: Any) -> object | None:
    """The ordinary class that stands for one of pydantic's in a schema: str for EmailStr, date for PastDate."""
    if not hasattr(annotation, "__get_pydantic_core_schema__"):
        return None
    try:
        schema = TypeAdapter(annotation).json_schema()
    except PydanticUserError:
        return None
    if getattr(annotation, "__name__", "") == "NaiveDatetime":  # JSON Schema has one format for both kinds
        return Annotated[datetime.datetime, "timestamp"]
    return _BY_FORMAT.get(schema.get("format", "")) or _BY_FORMAT.get(str(schema.get("type")))
