"""Options that are declared once, as the fields of a dataclass: default, range, unit, meaning.

    @dataclass(frozen=True, slots=True, kw_only=True)
    class Options(Declared):
        threads: int = number(16, 1, 1000, "threads", "statements that run at a time")

The checks, the tables in the documentation and the command line's options (cli/declared.py) are all derived from the
fields, so they cannot disagree. dataclasses.replace makes a changed copy and checks it again.
"""

from __future__ import annotations

import math
from dataclasses import Field, field, fields
from typing import Any, ClassVar

from phantomdb.core.errors import InvalidArgument


def number(default: float | None, low: float, high: float, unit: str, meaning: str) -> Any:
    """A number in [low, high]: an integer unless `low` is a float. None is allowed if it is the default."""
    return field(
        default=default, metadata={"kind": type(low), "low": low, "high": high, "unit": unit, "meaning": meaning}
    )


def unnamed(declared: Any, source: str) -> Any:
    """An option whose default depends on `source`. The declared default gets a class of its own, so that is_named() can
    tell it from the same value that somebody has named."""
    default = type("Unnamed", (type(declared.default),), {})(declared.default)
    return field(default=default, metadata={**declared.metadata, "source": source})


def choice(default: str, choices: tuple[str, ...], meaning: str) -> Any:
    return field(default=default, metadata={"kind": str, "choices": choices, "unit": "", "meaning": meaning})


def flag(default: bool, meaning: str) -> bool:
    return field(default=default, metadata={"kind": bool, "unit": "", "meaning": meaning})


def folder(meaning: str) -> str | None:
    """The path of a folder; None by default."""
    return field(default=None, metadata={"kind": str, "unit": "path", "meaning": meaning})


def text(unit: str, meaning: str) -> str | None:
    """A string; None by default. `unit` stands for it in --help."""
    return field(default=None, metadata={"kind": str, "unit": unit, "meaning": meaning})


def texts(meaning: str) -> tuple[str, ...]:
    """Any number of strings, none by default; on the command line the option may be repeated."""
    return field(default=(), metadata={"kind": tuple, "unit": "text", "meaning": meaning})


def thing(meaning: str) -> Any:
    """An object, which only a program can pass; None by default."""
    return field(default=None, metadata={"kind": object, "unit": "", "meaning": meaning})


class Declared:
    """The base of such dataclasses."""

    __slots__ = ()
    __dataclass_fields__: ClassVar[dict[str, Field[Any]]]

    def __post_init__(self) -> None:
        """InvalidArgument names the option."""
        for name, item in self.__dataclass_fields__.items():
            if (value := getattr(self, name)) is not item.default:
                _check(item, value)

    def is_named(self, name: str) -> bool:
        """Whether an option that unnamed() declares was given."""
        return getattr(self, name) is not self.__dataclass_fields__[name].default

    @classmethod
    def table(cls) -> str:
        """All options as a Markdown table."""
        lines = ["| option | default | allowed | unit | meaning |", "|---|---|---|---|---|"]
        for item in fields(cls):
            default = f"{item.default:,}" if item.metadata["kind"] is int and item.default else str(item.default)
            if "source" in item.metadata:
                default += f", or {item.metadata['source']}"
            if item.metadata["kind"] is tuple:
                default = ""
            lines.append(
                f"| `{item.name}` | {default} | {_allowed(item)} | {item.metadata['unit']} "
                f"| {item.metadata['meaning']} |"
            )
        return "\n".join(lines) + "\n"


def _allowed(item: Field[object]) -> str:
    metadata = item.metadata
    if "choices" in metadata:
        return ", ".join(metadata["choices"])
    if "low" not in metadata:
        return ""
    return f"{metadata['low']:,} to {metadata['high']:,}" + (", or None" if item.default is None else "")


def _check(item: Field[object], value: Any) -> None:
    name, kind = item.name, item.metadata["kind"]
    if kind is object or (value is None and item.default is None):
        return
    if kind is tuple and not (isinstance(value, tuple) and all(isinstance(one, str) for one in value)):
        raise InvalidArgument(f"{name} must be a tuple of texts, not {value!r}")
    if kind is bool and not isinstance(value, bool):
        raise InvalidArgument(f"{name} must be True or False, not {value!r}")
    if kind is str and not isinstance(value, str):
        raise InvalidArgument(f"{name} must be text, not {value!r}")
    if "choices" in item.metadata and value not in item.metadata["choices"]:
        raise InvalidArgument(f"{name} must be one of {_allowed(item)}, not {value!r}")
    if kind in (int, float):
        if isinstance(value, bool) or not isinstance(value, int if kind is int else (int, float)):
            raise InvalidArgument(
                f"{name} must be a {'whole number' if kind is int else 'number'} of {_allowed(item)}, not {value!r}"
            )
        if math.isnan(value) or not item.metadata["low"] <= value <= item.metadata["high"]:
            raise InvalidArgument(f"{name} must be from {_allowed(item)}, not {value!r}")
