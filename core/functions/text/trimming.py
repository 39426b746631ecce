"""Keeps strip() linear, which searches all unwanted characters for each one that it removes, and holds the GIL."""

from __future__ import annotations

from itertools import takewhile
from typing import AnyStr

_FEW_CHARACTERS = 256


def trimmed(from_left: bool, from_right: bool, text: AnyStr, unwanted: AnyStr) -> AnyStr:
    """The text without the unwanted characters at its ends."""
    if len(unwanted) <= _FEW_CHARACTERS:
        text = text.lstrip(unwanted) if from_left else text
        return text.rstrip(unwanted) if from_right else text
    is_unwanted = set(unwanted).__contains__
    start = sum(1 for _ in takewhile(is_unwanted, text)) if from_left else 0
    removed = sum(1 for _ in takewhile(is_unwanted, reversed(text))) if from_right else 0
    return text[start : len(text) - removed]
