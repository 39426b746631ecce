"""Migration of a stored tsvector to today's stems, by sequence alignment with the texts from which it was made.

A vector does not record its texts or its configuration. But another version of a stemmer changes only the ends of a few
words. So if today's lexemes of some texts stand at the same distances as the vector's, and each is its partner or
nearly, then the vector was made of those texts.

    'garden':1A 'universiti':3B     +  "Gardens", "The university"   ->   'garden':1A 'univers':3B
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import NamedTuple

from phantomdb.query.catalog.search_configurations import NAMES, SIMPLE
from phantomdb.query.library.text_search import vectors
from phantomdb.query.library.text_search.configurations import Configuration, configuration

_UMLAUT = re.compile("(?<=[aou])e")  # which Snowball 3 drops in German
_ROMANIAN = str.maketrans("\u015f\u0219\u0163\u021b", "sstt")  # it has commas in place of cedillas
_BY_LIKELIHOOD = tuple(dict.fromkeys(("english", SIMPLE, *NAMES)))
Sample = Sequence[tuple[bytes, Sequence[str]]]  # vectors, each with the texts of its row


class Restemmed(NamedTuple):
    vector: bytes
    changes: int  # the positions that have another lexeme now


def restemmed(vector: bytes, texts: Sequence[str], language: Configuration) -> Restemmed | None:
    """The vector with today's stems, and with its own positions and weights. None if it is no concatenation of the
    vectors of some of the texts."""
    found = vectors.lexemes(vector)
    if not all(found.values()):  # it was stripped
        return None
    stored = sorted((at & vectors.POSITION_MAX, at, lexeme) for lexeme, positions in found.items() for at in positions)
    parts = sorted(filter(None, map(language.lexemes, texts)), key=len, reverse=True)
    todays: list[bytes] = []
    while len(todays) < len(stored):
        part = next((part for part in parts if _aligns(part, stored[len(todays) : len(todays) + len(part)])), None)
        if part is None:
            return None
        todays += [lexeme for lexeme, _ in part]
    changes = sum(new != old for new, (_, _, old) in zip(todays, stored, strict=True))
    if not changes:
        return Restemmed(vector, 0)
    renewed: dict[bytes, list[int]] = {}
    for lexeme, (_, weighted, _) in zip(todays, stored, strict=True):
        renewed.setdefault(lexeme, []).append(weighted)
    return Restemmed(vectors.stored({name: all_[: vectors.POSITIONS_MAX] for name, all_ in renewed.items()}), changes)


def likeliest_configuration(sample: Sample) -> Configuration | None:
    """The one that explains all vectors with the fewest changes; None if none does."""
    best, fewest = None, 0
    for language in map(configuration, _BY_LIKELIHOOD):
        changes = 0
        for vector, texts in sample:
            if (found := restemmed(vector, texts, language)) is None:
                break
            changes += found.changes
        else:
            if not changes:
                return language
            # Without a stemmer there are no other stems.
            if language.name != SIMPLE and (best is None or changes < fewest):
                best, fewest = language, changes
    return best


def _aligns(part: Sequence[tuple[bytes, int]], stored: Sequence[tuple[int, int, bytes]]) -> bool:
    if len(stored) < len(part):
        return False
    shift = stored[0][0] - part[0][1]
    return all(
        position - at == shift and (new == old or _are_akin(new.decode(), old.decode()))
        for (new, at), (position, _, old) in zip(part, stored, strict=True)
    )


def _are_akin(one: str, other: str) -> bool:
    """Whether two stemmers may have cut one word so. They leave numbers and addresses alone."""
    one, other = (_UMLAUT.sub("", stem).translate(_ROMANIAN) for stem in (one, other))
    is_word = (one + other).replace("-", "").isalpha()
    shared = max(1, min(len(one), len(other)) - 1)
    return is_word and one[:shared] == other[:shared]
