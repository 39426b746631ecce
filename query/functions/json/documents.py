"""The rarer functions of jsonb. _ext/values/kernels/documents.pyx has those that read, merge and change at a path."""

from __future__ import annotations

from phantomdb.query._ext.text import keys_in_order
from phantomdb.query.errors import InvalidParameterValue
from phantomdb.query.values.json import write_json

_INDENT = "    "


def without_element(document: object, index: int) -> list[object]:
    if isinstance(document, dict):
        raise InvalidParameterValue("cannot delete from object using integer index")
    if not isinstance(document, list):
        raise InvalidParameterValue("cannot delete from scalar")
    return (
        document
        if not -len(document) <= index < len(document)
        else [item for position, item in enumerate(document) if position != index % len(document)]
    )


def pretty(document: object, indent: str = "") -> str:
    if not isinstance(document, dict | list):
        return write_json(document)
    deeper = indent + _INDENT
    if isinstance(document, dict):
        lines = [f"{deeper}{write_json(key)}: {pretty(document[key], deeper)}" for key in keys_in_order(document)]
    else:
        lines = [deeper + pretty(item, deeper) for item in document]
    opening, closing = ("{", "}") if isinstance(document, dict) else ("[", "]")
    return "\n".join([opening, ",\n".join(lines), indent + closing] if lines else [opening, indent + closing])
