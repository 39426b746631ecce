"""The options of load() for a file as keyword arguments, for type checkers. detection/source.py declares them."""

from __future__ import annotations

from typing import TypedDict


class FormArguments(TypedDict, total=False):
    kind: str | None
    delimiter: str | None
    quote: str | None
    null: str | None
    header: bool | None
    encoding: str | None
    skip: int | None
    decimal: str | None
    dates: str | None
    sheet: str | None
