"""What a statement says beside its result."""

from __future__ import annotations

from typing import Self

# PostgreSQL's levels, from the least to the most urgent. INFO is always sent.
SEVERITIES = ("DEBUG", "LOG", "NOTICE", "WARNING", "ERROR", "INFO")
RECENT_COUNT = 16  # notices among which a repeated one is looked for


class Notice(str):
    """An entry of Session.notices with more than its text. A plain str there is a NOTICE."""

    __slots__ = ("detail", "hint", "severity", "sqlstate")
    severity: str
    sqlstate: str
    detail: str | None
    hint: str | None

    def __new__(
        cls,
        text: str,
        severity: str = "NOTICE",
        sqlstate: str = "00000",
        detail: str | None = None,
        hint: str | None = None,
    ) -> Self:
        notice = super().__new__(cls, text)
        notice.severity, notice.sqlstate, notice.detail, notice.hint = severity, sqlstate, detail, hint
        return notice


def warning(text: str, sqlstate: str = "01000") -> Notice:
    return Notice(text, "WARNING", sqlstate)


def warn_once(notices: list[str], text: str) -> None:
    """Adds a warning to those of a statement, unless it has just been given, as for the row before."""
    if text not in notices[-RECENT_COUNT:]:
        notices.append(warning(text))


class Muted(Notice):
    """A notice that client_min_messages keeps from a client of PostgreSQL's protocol."""

    __slots__ = ()
