"""EXPLAIN (FORMAT XML) and (FORMAT YAML): other spellings of what FORMAT JSON gives."""

from __future__ import annotations

import json
from collections.abc import Iterator
from xml.sax.saxutils import escape


def as_xml(plan: dict[str, object]) -> str:
    return "\n".join(
        ['<explain xmlns="http://www.postgresql.org/2009/explain">', *_element("Query", plan, "  "), "</explain>"]
    )


def _element(name: str, value: object, indent: str) -> Iterator[str]:
    tag = "".join(letter if letter.isalnum() else "-" for letter in name)
    if not isinstance(value, dict | list):
        yield f"{indent}<{tag}>{escape(value if isinstance(value, str) else json.dumps(value))}</{tag}>"
        return
    yield f"{indent}<{tag}>"
    for key, item in (
        value.items() if isinstance(value, dict) else [("Plan" if name == "Plans" else "Item", item) for item in value]
    ):
        yield from _element(key, item, indent + "  ")
    yield f"{indent}</{tag}>"


def as_yaml(plan: dict[str, object]) -> str:
    return "\n".join(_lines([plan]))


def _lines(value: object) -> list[str]:
    if isinstance(value, list) and value:
        return [("  " if number else "- ") + line for item in value for number, line in enumerate(_lines(item))]
    if isinstance(value, dict) and value:
        return [
            line
            for key, item in value.items()
            for line in (
                [f"{key}:", *(f"  {inner}" for inner in _lines(item))]
                if item and isinstance(item, dict | list)
                else [f"{key}: {json.dumps(item)}"]
            )
        ]
    return [json.dumps(value)]
