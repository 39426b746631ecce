"""Unicode's normal forms, in a time that grows about as the text does.

unicodedata orders a run of combining marks by insertion sort and holds the GIL meanwhile: 100,000 marks take seconds.
So it gets a long text only once the marks are in order.
"""

from __future__ import annotations

import unicodedata
from collections.abc import Iterator
from itertools import groupby
from typing import Literal

Form = Literal["NFC", "NFD", "NFKC", "NFKD"]
_PIECE = 256  # characters


def normalize(form: Form, text: str) -> str:
    """Returns the same as unicodedata.normalize()."""
    decomposed: Form = "NFKD" if "K" in form else "NFD"
    if len(text) > _PIECE and long_runs_of_marks(text, decomposed):
        runs = groupby("".join(_pieces(text, decomposed)), _has_only_marks)
        text = "".join(["".join(sorted(run, key=unicodedata.combining)) for _, run in runs])
    return unicodedata.normalize(form, text)


def long_runs_of_marks(text: str, decomposed: Form = "NFD") -> list[int]:
    """The rough lengths of the runs that have hundreds of combining marks."""
    if text.isascii():
        return []
    return [sum(map(len, run)) for are_marks, run in groupby(_pieces(text, decomposed), _has_only_marks) if are_marks]


def _pieces(text: str, decomposed: Form) -> Iterator[str]:
    return (unicodedata.normalize(decomposed, text[at : at + _PIECE]) for at in range(0, len(text), _PIECE))


def _has_only_marks(text: str) -> bool:
    return all(map(unicodedata.combining, text))
