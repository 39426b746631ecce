"""Checks the objects of search stages and definitions. An option is either known or refused by its name."""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping

from phantomdb.frontends.document.errors import BadValue, CommandNotSupported, TypeMismatch, check_text
from phantomdb.frontends.document.values import Document, is_number, number_of


def object_of(what: str, value: object) -> Document:
    if not isinstance(value, Mapping):
        raise TypeMismatch(f"{what} must be an object, not {value!r:.60}")
    return dict(value)


def members(what: str, value: object, required: Collection[str], optional: Collection[str] = ()) -> Document:
    """The members of an object that are not null. One that is not supported may be false, which asks for nothing."""
    given = {name: member for name, member in object_of(what, value).items() if member is not None}
    supported = (*required, *optional)
    for name, member in given.items():
        if name not in supported and member is not False:
            raise CommandNotSupported(f"{what}: {name} is not supported; there are {', '.join(supported)}")
    for name in required:
        if name not in given:
            raise BadValue(f"{what}: {name} is required")
    return {name: member for name, member in given.items() if name in supported}


def text_of(what: str, value: object) -> str:
    if not isinstance(value, str) or not value or "\0" in value:
        raise TypeMismatch(f"{what} must be a string that is not empty, not {value!r:.60}")
    check_text(value)
    return value


def one_or_more(value: object) -> list[object]:
    return list(value) if isinstance(value, list | tuple) else [value]


def factor(what: str, value: object) -> float:
    if not is_number(value) or not 0 <= (number := float(number_of(value))) < math.inf:
        raise BadValue(f"{what} must be a number that is not negative, not {value!r:.60}")
    return number
