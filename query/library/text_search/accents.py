"""Text without accents, and with ligatures and typographic signs in plain letters.

The rules are ICU's for turning Latin into ASCII, from which PostgreSQL's are made too.
"""

from __future__ import annotations

import unicodedata
from functools import cache
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import icu

_ACCENTS = [*range(0x300, 0x363), *range(0x20DD, 0x20E1), *range(0x20E2, 0x20E5)]
_BEYOND_LATIN = {"\N{CYRILLIC CAPITAL LETTER IO}", "\N{CYRILLIC SMALL LETTER IO}"}
_DEGREES = {"\N{DEGREE CELSIUS}", "\N{DEGREE FAHRENHEIT}"}


@cache
def _latin_to_ascii() -> icu.Transliterator:
    import icu

    return icu.Transliterator.createInstance("Latin-ASCII")


def _plain(character: str) -> str:
    base, *marks = list(unicodedata.normalize("NFD", character))
    is_greek_letter = base.isalpha() and unicodedata.name(base, "").startswith("GREEK")
    if marks and (is_greek_letter or character in _BEYOND_LATIN):
        return base
    if character in _DEGREES:
        return unicodedata.normalize("NFKC", character)
    plain: str = _latin_to_ascii().transliterate(character).strip()
    return plain if plain and plain.isascii() else character


class _Replacements(dict[int, str]):
    """The table for str.translate(), which is filled as characters are met."""

    def __missing__(self, code: int) -> str:
        self[code] = plain = _plain(chr(code))
        return plain


_REPLACEMENTS = _Replacements(dict.fromkeys(_ACCENTS, ""))


def unaccent(text: str) -> str:
    return text if text.isascii() else text.translate(_REPLACEMENTS)
