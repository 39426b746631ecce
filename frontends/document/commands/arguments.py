"""Checks the arguments of commands, with MongoDB's errors."""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping
from typing import Any

from phantomdb.frontends.document.errors import BadValue, CommandNotSupported, TypeMismatch
from phantomdb.frontends.document.storage.names import check_name
from phantomdb.frontends.document.values import is_number, number_of

_WITHOUT_EFFECT = ("comment", "writeConcern")


def options_of(command: str, given: Mapping[str, object], supported: Collection[str]) -> dict[str, Any]:
    """The options that have a value, without the command's name. Raises CommandNotSupported if one is not
    `supported`."""
    options = {
        name: value for name, value in given.items() if value is not None and name not in (command, *_WITHOUT_EFFECT)
    }
    for name, value in options.items():
        if name not in supported:
            raise CommandNotSupported(f"{command}: the option {name}={value!r} is not supported")
    return options


def collection_name(value: object) -> str:
    if not isinstance(value, str):
        raise TypeMismatch(f"the name of a collection is expected, not {value!r}")
    check_name(value)
    return value


def integer(name: str, value: object, least: float = -math.inf, most: float = math.inf) -> int:
    """A number without its fraction, since shells send floats."""
    if not is_number(value) or not math.isfinite(number := number_of(value)):
        raise TypeMismatch(f"the field '{name}' must be a number, not {value!r}")
    if not least <= int(number) <= most:
        limit = f">= {least}" if int(number) < least else f"<= {most}"
        raise BadValue(f"the field '{name}' must be {limit}, not {value!r}")
    return int(number)


def flag(name: str, value: object) -> bool:
    if not (isinstance(value, bool) or is_number(value)):
        raise TypeMismatch(f"the field '{name}' must be a boolean, not {value!r}")
    return bool(value)


def one_of(name: str, value: object, choices: Collection[str]) -> str:
    if not isinstance(value, str) or value not in choices:
        raise BadValue(f"the field '{name}' is one of {', '.join(choices)}, not {value!r}")
    return value
