"""The operator classes of pg_trgm: the terms of a text are its trigrams (query/library/functions/trigrams.py).

    LIKE '%ower of%'     needs  "owe", "wer", "er ", "  o", " of"      a word ends only where the pattern says so
    text % 'tower'       needs  2 of its 6 trigrams                    at a threshold of 0.3

A match without case may take more letters for equal than lower case does, such as the two forms of sigma. So a text
also has the trigrams of its case-folded form, and patterns search for those.
"""

from __future__ import annotations

import math
from collections.abc import Sequence

from phantomdb.query.indexes.inverted import Query, TermClass, all_of
from phantomdb.query.indexes.operator_classes import register_operator_class
from phantomdb.query.library.functions import trigrams as pg_trgm
from phantomdb.query.values import Kind, Type

_THRESHOLDS = {"%": pg_trgm.SIMILARITY, "%>": pg_trgm.WORD_SIMILARITY, "%>>": pg_trgm.STRICT_WORD_SIMILARITY}
_DOTTED_AND_DOTLESS = str.maketrans("İı", "ii")
_ROUNDING = 1e-6  # a similarity is a real, which may be rounded up to the threshold
# Beside a piece of a pattern, a letter that says that the word may go on. A folded text has no such letter.
_MORE = "ß"


class Trigrams(TermClass):
    is_default = False
    extension = "pg_trgm"
    operators = frozenset({"like", "~~", "ilike", "~~*", "=", *_THRESHOLDS})

    def __init__(self, name: str) -> None:
        self.name = name

    def takes(self, type_: Type) -> bool:
        return type_.kind is Kind.TEXT

    def takes_argument(self, operator: str, argument: Type, type_: Type) -> bool:
        """Under a collation, texts with other trigrams may be equal."""
        return operator != "=" or not (argument.has_key or type_.has_key)

    def terms(self, value: str, type_: Type) -> list[bytes]:
        found = pg_trgm.trigrams(value)
        if not value.isascii():
            found |= pg_trgm.trigrams(_folded(value))
        return list(map(str.encode, found))

    def query(self, operator: str, values: Sequence[str], type_: Type) -> Query | None:
        if operator not in _THRESHOLDS:
            pieces = [_folded(values[0])] if operator == "=" else _pieces(*values)
            found = [trigram.encode() for trigram in pg_trgm.in_order(" ".join(pieces)) if _MORE not in trigram]
            # A search begins with the first terms, and trigrams that share letters are mostly in the same rows.
            return all_of(found[::3] + found[::-1])
        # Every measure divides the number of shared trigrams by at least the number of those that are searched for.
        threshold = pg_trgm.threshold(_THRESHOLDS[operator]) - _ROUNDING
        terms = [trigram.encode() for trigram in pg_trgm.trigrams(values[0])]
        return Query(terms, max(1, math.ceil(threshold * len(terms)))) if threshold > 0 else None


def _folded(text: str) -> str:
    return text.translate(_DOTTED_AND_DOTLESS).casefold()


def _pieces(pattern: str, escape: str = "\\") -> list[str]:
    """The folded texts between the wildcards of a LIKE pattern, with _MORE in place of a wildcard."""
    if escape and escape in pattern:
        texts, letters = [""], iter(pattern)
        for letter in letters:
            if letter != escape and letter in "%_":
                texts.append("")
            else:
                texts[-1] += next(letters, "") if letter == escape else letter
    else:
        texts = pattern.replace("_", "%").split("%")
    last = len(texts) - 1
    return [_MORE * (at > 0) + _folded(text) + _MORE * (at < last) for at, text in enumerate(texts) if text]


register_operator_class(Trigrams("gin_trgm_ops"))
register_operator_class(Trigrams("gist_trgm_ops"))
