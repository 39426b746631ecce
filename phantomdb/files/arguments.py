"""The options that describe a file, as load() takes them, and which kinds of source they concern. An option that could
change the rows is obeyed or refused. detection/source.py has their meanings."""

from __future__ import annotations

import inspect
import warnings
from collections.abc import Callable, Iterable, Mapping
from typing import TypedDict

from phantomdb.core.errors import InvalidArgument


class FileGuess(UserWarning):
    """A guess about how to read a file, with the option that overrides it."""


class DialectArguments(TypedDict, total=False):
    kind: str | None
    delimiter: str | None
    quote: str | None
    null: str | None
    header: bool | None
    encoding: str | None
    skip: int | None
    decimal: str | None
    dates: str | None
    sheet: str | None
    skip_unsupported: bool | None


FLAGS = ("header", "skip_unsupported")  # messages give them the values yes and no
_OF_CELLS = ("null", "decimal", "dates")
# By kind of source: what messages call it, and the options that it obeys.
_OBEYED: Mapping[str, tuple[str, tuple[str, ...]]] = {
    "csv": ("a CSV file", ("kind", "encoding", "delimiter", "quote", "header", "skip", *_OF_CELLS)),
    "text": ("the text format of COPY", ("kind", "encoding", "delimiter", "header", *_OF_CELLS)),
    "jsonl": ("a JSON file", ("kind", "encoding", "header", "sheet", *_OF_CELLS)),
    "lines": ("a file of JSON lines", ("kind", "encoding", *_OF_CELLS)),
    "documents": ("JSON that goes into a collection", ("kind", "encoding")),
    "excel": ("a workbook", ("kind", "header", "skip", "sheet", *_OF_CELLS)),
    "sqlite": ("a SQLite database", ("kind", "sheet", "decimal", "dates")),
    "parquet": ("a Parquet file", ("kind",)),
    "arrow": ("an Arrow file", ("kind",)),
    "sql": ("a SQL script", ("encoding",)),
    "frame": ("a data frame or Arrow data", ()),
}
# A source that has no use for one of these has the same rows whatever it says.
_HARMLESS = ("kind", "delimiter", "quote", "encoding", "skip_unsupported")


def check_options(kind: str, options: Mapping[str, object], spell: Callable[[str, str], str]) -> None:
    """Raises InvalidArgument for an option that this kind of source cannot obey, since other rows than the user expects
    would be stored. `spell` writes an option as the caller does."""
    source, obeyed = _OBEYED[kind]
    for name, value in options.items():
        if value is None or name in (*obeyed, *_HARMLESS) or (name, value) in (("header", True), ("skip", 0)):
            continue
        text = ("yes" if value else "no") if name == "header" else str(value)
        raise InvalidArgument(f"{spell(name, text)} does not apply to {source}")


def warn_of(notes: Iterable[str]) -> None:
    """Makes each note a warning at the line that has called load()."""
    level, frame = 1, inspect.currentframe()
    while frame is not None and frame.f_globals.get("__name__", "").startswith("phantomdb."):
        level, frame = level + 1, frame.f_back
    for note in notes:
        warnings.warn(note, FileGuess, stacklevel=level)


def option_of_copy(name: str, value: str) -> str:
    """An option as COPY takes it."""
    return f"{name.upper()} '{value}'"


def option_of_load(name: str, value: str) -> str:
    """An argument of load()."""
    if name in FLAGS:
        return f"{name}={value == 'yes'}"
    if name == "type":  # load() has no such option
        return f"a table with the column {value.replace('=', ' ')}"
    return f"skip={value}" if name == "skip" else f"{name}={value!r}"


def check_load(columns: object, options: Mapping[str, object], *, is_file: bool) -> None:
    """Raises InvalidArgument for arguments of load() that no source would obey, and checks the options of a frame."""
    accepted = DialectArguments.__annotations__
    if unknown := options.keys() - accepted.keys():
        has = ", ".join(["columns", "schema", "create", *(accepted if is_file else ())])
        raise InvalidArgument(f"load() has no option {min(unknown)}; it has {has}")
    if isinstance(columns, str):
        raise InvalidArgument(f"columns is a list of names: [{columns!r}]")
    if not is_file:
        check_options("frame", options, option_of_load)
