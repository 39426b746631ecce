"""The options that describe a file, as load() takes them, and which kinds of source they concern. An option is obeyed
or refused, never ignored. detection/source.py has their meanings."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TypedDict

from phantomdb.core.errors import InvalidArgument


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
# These values hold for every source that has no use for the option.
_ALWAYS_TRUE: Mapping[str, tuple[object, ...]] = {"header": (True,), "skip": (0,), "encoding": ("utf-8", "utf8")}


def require_obeyed(kind: str, options: Mapping[str, object], spell: Callable[[str, str], str]) -> None:
    """Raises InvalidArgument for an option that this kind of source would ignore. `spell` writes an option as the
    caller does."""
    source, obeyed = _OBEYED[kind]
    for name, value in options.items():
        is_true_anyway = (value.lower() if isinstance(value, str) else value) in _ALWAYS_TRUE.get(name, ())
        if value is not None and name not in obeyed and not is_true_anyway:
            text = ("yes" if value else "no") if name == "header" else str(value)
            raise InvalidArgument(f"{spell(name, text)} does not apply to {source}")


def option_of_load(name: str, value: str) -> str:
    """An argument of load()."""
    if name == "header":
        return f"header={value == 'yes'}"
    if name == "type":  # load() has no such option
        return f"a table with the column {value.replace('=', ' ')}"
    return f"skip={value}" if name == "skip" else f"{name}={value!r}"


def check_load(columns: object, options: Mapping[str, object], *, is_file: bool) -> None:
    """Raises InvalidArgument for arguments of load() that no source, or no frame, would obey."""
    accepted = DialectArguments.__annotations__
    if unknown := options.keys() - accepted.keys():
        has = ", ".join(["columns", "schema", "create", *(accepted if is_file else ())])
        raise InvalidArgument(f"load() has no option {min(unknown)}; it has {has}")
    if isinstance(columns, str):
        raise InvalidArgument(f"columns is a list of names: [{columns!r}]")
    if not is_file:
        require_obeyed("frame", options, option_of_load)
