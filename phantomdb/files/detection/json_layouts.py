"""Finds the rows in a JSON file that is not a list of objects.

    {"took": 5, "hits": {"hits": [{...}, {...}]}}        the answer of a web service: its only list of objects
    {"columns": ["id", "name"], "rows": [[1, "Ann"]]}    names and rows apart: pandas' "split", Datasette, ours
    {"id": {"0": 1, "1": 2}, "name": {...}}              column by column: pandas' to_json()
    {"ann": {"age": 36}, "bob": {"age": 41}}             each row under its key
    [["id", "name"], [1, "Ann"]]     [1, 2]              lists of values, maybe with names first

Each of these is a guess, so each produces a note.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from decimal import Decimal
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING, Any, NamedTuple

from phantomdb.files.detection import layouts
from phantomdb.files.formats.json import Arrange, Item
from phantomdb.query.errors import BadFileFormat
from phantomdb.query.loading.column_names import unique_names

if TYPE_CHECKING:
    from msgspec import Raw

DEPTH_MAX = 4  # how deep in nested objects a list is looked for
WHOLE = "."  # as `sheet`: the objects themselves are the rows
HEADINGS = ("columns", "fields", "header", "headers", "names")
Option = Callable[[str, str], str]


class Layout(NamedTuple):
    """How a JSON file holds its rows. `arrange` turns the file's items into rows."""

    arrange: Arrange
    note: str = ""


def find_layout(
    items: Callable[[], Iterator[Item]], has_names: bool | None, sheet: str | None, option: Option
) -> Layout:
    """Detects how a JSON file holds its rows. `has_names`: whether the first list is a header; None: detect it.
    `sheet`: the path of the list with the rows. May raise BadFileFormat."""
    import msgspec

    first = list(islice(items(), 2))
    try:
        if first and not bytes(first[0].data).lstrip().startswith(b"{"):
            if sheet is not None:
                raise BadFileFormat(f'the file has no list "{sheet}"; it has no objects')
            return _of_lists(items(), has_names, option)
        is_one_object = len(first) == 1 and not first[0].is_in_list
        if has_names is False and first:
            raise BadFileFormat(f"objects have names: {option('header', 'no')} is for lists of values")
        if not first or sheet == WHOLE or (sheet is None and not is_one_object):
            return Layout(iter)
        members = msgspec.json.decode(first[0].data, type=dict[str, msgspec.Raw])
    except msgspec.DecodeError:  # reading the rows will report it
        return Layout(iter)
    if sheet is not None:
        if all(_inner(_as(dict[str, msgspec.Raw], item.data) or {}, sheet.split(".")) is None for item in items()):
            raise BadFileFormat(f'the file has no list "{sheet}"; it has {", ".join(members)}')
        return Layout(partial(_members, sheet.split(".")))
    whole = _split(members) or _keyed(members)
    if whole is not None:
        return whole
    lists = _lists(members)
    if len(lists) == 1:
        note = f'the rows are the objects in "{".".join(lists[0])}"'
        if others := ", ".join(name for name in members if name != lists[0][0]):
            note += f"; not read: {others[:80]} ({option('sheet', WHOLE)} makes one row of the whole object)"
        return Layout(partial(_members, lists[0]), note)
    choices = " or ".join(option("sheet", ".".join(path)) for path in lists)
    note = f"the file is one object, and makes one row ({choices} takes the rows from there)"
    return Layout(iter, note if choices else "")


def _decode(data: Raw | bytes) -> Any:
    import msgspec

    return msgspec.json.Decoder(float_hook=Decimal).decode(data)


def _as(type_: Any, data: Raw | bytes) -> Any:
    """None if it has another type or is empty."""
    import msgspec

    try:
        return msgspec.json.decode(data, type=type_) or None
    except msgspec.DecodeError:
        return None


# -------------------------------------------------------------------- a list of objects somewhere in one object


def _lists(members: Mapping[str, Raw]) -> list[tuple[str, ...]]:
    """The paths of the shallowest lists of objects."""
    import msgspec

    level: list[tuple[tuple[str, ...], Mapping[str, Raw]]] = [((), members)]
    for _ in range(DEPTH_MAX):
        paths = [
            (*path, name)
            for path, inner in level
            for name, data in inner.items()
            if _as(list[dict[str, msgspec.Raw]], data)
        ]
        if paths:
            return paths
        level = [
            ((*path, name), below)
            for path, inner in level
            for name, data in inner.items()
            if (below := _as(dict[str, msgspec.Raw], data))
        ]
    return []


def _inner(members: Mapping[str, Raw], path: Sequence[str]) -> list[Raw] | None:
    import msgspec

    for name in path[:-1]:
        members = _as(dict[str, msgspec.Raw], members.get(name, b"0")) or {}
    elements: list[Raw] | None = _as(list[msgspec.Raw], members.get(path[-1], b"0"))
    return elements


def _members(path: Sequence[str], items: Iterator[Item]) -> Iterator[Item]:
    import msgspec

    for item in items:
        for number, inner in enumerate(
            _inner(msgspec.json.decode(item.data, type=dict[str, msgspec.Raw]), path) or (), 1
        ):
            yield Item(inner, f"item {number}")


# -------------------------------------------------------------------- names and rows apart


def _split(members: Mapping[str, Raw]) -> Layout | None:
    import msgspec

    rows = [name for name, data in members.items() if _as(list[list[msgspec.Raw]], data)]
    for heading in HEADINGS:
        names = [
            name["name"] if isinstance(name, dict) else name
            for name in _as(list[str] | None, members.get(heading, b"0"))
            or _as(list[dict[str, Any]], members.get(heading, b"0"))
            or ()
            if isinstance(name, str) or "name" in name
        ]
        if names and len(rows) == 1:
            return Layout(
                partial(_apart, names, rows[0]),
                f'the rows are the lists in "{rows[0]}", and their names are in "{heading}"',
            )
    return None


def _apart(names: Sequence[str], member: str, items: Iterator[Item]) -> Iterator[Item]:
    for item in items:
        whole = _decode(item.data)
        yield from _labelled(whole.get("index"), names, whole[member])


def _labelled(index: object, names: Sequence[str], rows: Sequence[Sequence[object]]) -> Iterator[Item]:
    """Yields the rows with their labels. `index`: the row labels of pandas. They become a column unless they just count
    from 0."""
    if isinstance(index, list) and len(index) == len(rows) and index != list(range(len(rows))):
        names, rows = ["index", *names], [[label, *row] for label, row in zip(index, rows, strict=True)]
    for number, row in enumerate(rows, 1):
        yield _row(names, row, f"item {number}")


# -------------------------------------------------------------------- objects in one object: columns, or rows


def _keyed(members: Mapping[str, Raw]) -> Layout | None:
    import msgspec

    inner = [_as(dict[str, msgspec.Raw], data) for data in members.values()]
    if not inner or None in inner:
        return None
    keys = [list(member) for member in inner if member]
    is_regular = all(names == keys[0] for names in keys)
    if is_regular and all(name.isdecimal() for name in keys[0]):
        return Layout(_columns, "each member of the object is a column")
    if len(keys) > 1 and (is_regular or all(name.isdecimal() for name in members)):
        return Layout(_rows, 'each member of the object is a row, with its name in "key"')
    return None


def _columns(items: Iterator[Item]) -> Iterator[Item]:
    for item in items:
        columns = _decode(item.data)
        index = [int(label) for label in next(iter(columns.values()))]
        yield from _labelled(
            index, list(columns), list(zip(*(column.values() for column in columns.values()), strict=True))
        )


def _rows(items: Iterator[Item]) -> Iterator[Item]:
    for item in items:
        rows = _decode(item.data)
        has_labels = list(rows) != [str(number) for number in range(len(rows))]
        label = unique_names([*{field for row in rows.values() for field in row}, "key"])[-1]
        for name, row in rows.items():
            yield Item({label: name, **row} if has_labels else row, f'"{name}"')


# -------------------------------------------------------------------- lists of values


def _of_lists(items: Iterator[Item], has_names: bool | None, option: Option) -> Layout:
    sample = [_decode(item.data) for item in islice(items, layouts.SAMPLE_ROWS)]
    if any(isinstance(row, dict) for row in sample):
        return Layout(iter)
    rows = [row if isinstance(row, list) else [row] for row in sample]
    notes = []
    if has_names is None and isinstance(sample[0], list):
        texts = [["" if cell is None else str(cell) for cell in row] for row in rows]
        has_names = all(isinstance(cell, str) for cell in rows[0]) and layouts.find_heading(texts).has_names
        notes = layouts.header_notes(texts, has_names, "item 1", option, has_title=False)
    width = max(map(len, rows))
    names = unique_names(rows[0]) if has_names else [f"column{position}" for position in range(1, width + 1)]
    return Layout(partial(_values, names, bool(has_names)), "".join(notes))


def _values(names: Sequence[str], has_names: bool, items: Iterator[Item]) -> Iterator[Item]:
    for item in islice(items, int(has_names), None):
        row = _decode(item.data)
        yield _row(names, row if isinstance(row, list) else [row], item.location)


def _row(names: Sequence[str], values: Sequence[object], location: str) -> Item:
    if len(values) > len(names):
        raise BadFileFormat(f"{location}: {len(values)} values for {len(names)} columns")
    return Item(dict(zip(names, values, strict=False)), location)
