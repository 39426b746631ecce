"""Cuts the format strings of to_char() and its relatives into their parts.

    'FMDD "of" Month'   ->   [DD with FM, ' ', 'o', 'f', ' ', Month]

A part is a pattern with its modifiers, or one character of other text. A backslash escapes any character inside double
quotes, and only a double quote outside of them.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from phantomdb.query.values.lengths import admit_template


class Part(Struct, frozen=True):
    """A part of a template of to_char(). `text` is the pattern as written, or one character."""

    text: str
    is_pattern: bool
    fills: bool = False  # FM: without padding blanks and zeros
    translates: bool = False  # TM: names in the local language, which is always English here
    ordinal: str = ""  # th, TH: 1st, 2nd
    is_quoted: bool = False

    @property
    def is_space(self) -> bool:
        return not self.is_pattern and not self.is_quoted and self.text.isspace()

    @property
    def is_separator(self) -> bool:
        """Whether the part is an ASCII character other than a letter, digit or blank."""
        return not self.is_pattern and not self.is_quoted and "!" <= self.text <= "~" and not self.text.isalnum()


def parse(text: str, patterns: Sequence[str], *, has_modifiers: bool) -> tuple[Part, ...]:
    """In `patterns`, a longer pattern stands before a shorter one that begins it. `has_modifiers`: FM and TM before a
    pattern and TH after it belong to the pattern; otherwise they may be patterns of their own."""
    admit_template(len(text))
    parts, at = [], 0
    by_letter: dict[str, list[str]] = {}
    for known in patterns:
        by_letter.setdefault(known[0], []).append(known)
    while at < len(text):
        fills = translates = False
        if has_modifiers:
            modifier = text[at : at + 2]
            if modifier in ("FM", "fm", "TM", "tm"):
                fills, translates, at = modifier in ("FM", "fm"), modifier in ("TM", "tm"), at + 2
        pattern = next((one for one in by_letter.get(text[at : at + 1], ()) if text.startswith(one, at)), None)
        if pattern is not None:
            at += len(pattern)
            ordinal = ""
            if has_modifiers and text[at : at + 2] in ("TH", "th"):
                ordinal, at = text[at : at + 2], at + 2
            elif has_modifiers and text[at : at + 2] == "SP":  # spelled out: accepted, without effect
                at += 2
            parts.append(Part(pattern, True, fills, translates, ordinal))
        elif text.startswith('"', at):
            at += 1
            while at < len(text) and text[at] != '"':
                at += text[at] == "\\" and at + 1 < len(text)
                parts.append(Part(text[at], False, is_quoted=True))
                at += 1
            at += 1
        elif at < len(text):
            at += text.startswith('\\"', at)
            parts.append(Part(text[at], False))
            at += 1
    return tuple(parts)


def ordinal_suffix(number: str) -> str:
    """st, nd, rd or th, for a number written in digits."""
    if len(number) > 1 and number[-2] == "1":
        return "th"
    return {"1": "st", "2": "nd", "3": "rd"}.get(number[-1:], "th")
