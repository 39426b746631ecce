"""Regular expressions that are compiled on first use, so that a process does not pay for those it never needs."""

from __future__ import annotations

import re
from typing import Any


class _Pattern:
    """A proxy for a re.Pattern. It caches each attribute of the pattern when that is first read."""

    def __init__(self, text: str, flags: int) -> None:
        self._text, self._flags = text, flags

    def __getattr__(self, name: str) -> Any:
        value = getattr(re.compile(self._text, self._flags), name)
        setattr(self, name, value)
        return value


def pattern(text: str, flags: int = 0) -> re.Pattern[str]:
    """Like re.compile(text, flags), but compiles on first use."""
    compiled: Any = _Pattern(text, flags)
    return compiled  # type: ignore[no-any-return]
