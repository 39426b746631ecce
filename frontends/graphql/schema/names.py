"""Names of the catalog in GraphQL.

    order_items      field  orderItems       type  OrderItems
    unit price       field  unitPrice        type  UnitPrice
    _id              field  _id              (one underscore at the start stays; GraphQL reserves two)
    2nd              field  _2nd
    ціна             field  tsina            type  Tsina

GraphQL allows the letters A to Z only. Others lose their accent, or separate words like a blank; a name that consists
of others is transliterated into Latin letters. Names makes names unique."""

from __future__ import annotations

import itertools
import re
import unicodedata
from collections.abc import Iterable, Iterator
from functools import lru_cache

_REMEMBERED = 1 << 14  # names: each change of the catalog asks for all of them again
_WORDS = re.compile(r"[A-Za-z0-9]+")


@lru_cache(_REMEMBERED)
def field_name(name: str) -> str:
    """The name in camelCase. Two names may have the same."""
    plain = "".join(letter for letter in unicodedata.normalize("NFKD", name) if not unicodedata.combining(letter))
    words = _WORDS.findall(plain)
    return _camel_case(plain, words) if words else spelled(name)


@lru_cache(_REMEMBERED)
def spelled(name: str) -> str:
    """field_name() with all letters transliterated into Latin ones."""
    if name.isascii():
        return _camel_case(name, _WORDS.findall(name))
    from anyascii import anyascii

    latin = anyascii(name)
    if not name[0].isascii() and not name[0].isupper():  # a character without case may become "Shang"
        latin = latin[:1].lower() + latin[1:]
    return _camel_case(latin, _WORDS.findall(latin))


def _camel_case(name: str, words: list[str]) -> str:
    first, *others = words or ["_"]
    joined = first + "".join(word[0].upper() + word[1:] for word in others)
    return f"_{joined}" if name.startswith("_") or joined[0].isdigit() else joined


@lru_cache(_REMEMBERED)
def type_name(name: str) -> str:
    """The name in PascalCase."""
    bare = field_name(name).lstrip("_")
    return bare[:1].upper() + bare[1:] if bare[:1].isalpha() else f"T{bare}"


def constant_name(name: str) -> str:
    """The name of an enum's value: ID_AND_NAME for IdAndName."""
    return re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", name).upper()


class Names:
    """A set of unique names. `taken`: names in use."""

    def __init__(self, taken: Iterable[str] = ()) -> None:
        self._taken = set(taken)

    def is_free(self, name: str, endings: Iterable[str] = ("",)) -> bool:
        """Whether the name with each of the endings is free."""
        return all(name + ending not in self._taken for ending in endings)

    def take(self, wanted: str, endings: Iterable[str] = ("",), *, other: str = "") -> str:
        """The first free name of `wanted`, `other`, and `wanted` with a number."""
        if wanted not in self._taken and endings == ("",):  # nearly always
            self._taken.add(wanted)
            return wanted
        numbered: Iterator[str] = (f"{wanted}{number}" for number in itertools.count(2))
        for name in itertools.chain([wanted], [other] if other else (), numbered):
            if self.is_free(name, endings):
                break
        self._taken.update(name + ending for ending in endings)
        return name
