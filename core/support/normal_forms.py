"""Unicode's normal forms, in a time that grows about as the text does.

unicodedata orders a run of combining marks by insertion sort and holds the GIL meanwhile: 100,000 marks take seconds.
So it gets a long text only once the marks are in order.
"""

from __future__ import annotations

import unicodedata
from itertools import groupby
from typing import Literal

Form = Literal["NFC", "NFD", "NFKC", "NFKD"]
_PIECE = 256  # characters


def normalize(form: Form, text: str) -> str:
    """Returns the same as unicodedata.normalize()."""
    if len(text) > _PIECE and not text.isascii():
        decomposed: Form = "NFKD" if "K" in form else "NFD"
        pieces = [text[at : at + _PIECE] for at in range(0, len(text), _PIECE)]
        if any(_has_only_marks(unicodedata.normalize(decomposed, piece)) for piece in pieces):
            runs = groupby("".join([unicodedata.normalize(decomposed, piece) for piece in pieces]), _has_only_marks)
            text = "".join(["".join(sorted(run, key=unicodedata.combining)) for _, run in runs])
    return unicodedata.normalize(form, text)


def _has_only_marks(text: str) -> bool:
    return all(map(unicodedata.combining, text))
