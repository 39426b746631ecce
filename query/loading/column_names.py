"""Turns a file's field names into column names: non-empty, unique, and within the length limit."""

from __future__ import annotations

from collections.abc import Sequence

from phantomdb.query.catalog.names import MAX_NAME_BYTES
from phantomdb.query.support.normal_forms import normalize


def unique_names(names: Sequence[str]) -> list[str]:
    """id, id, id become id, id_1, id_2."""
    used, unique = set(names), []
    seen: set[str] = set()
    for name in names:
        if name in seen:
            number = next(number for number in range(1, len(names) + 1) if f"{name}_{number}" not in used)
            name = f"{name}_{number}"
            used.add(name)
        seen.add(name)
        unique.append(name)
    return unique


def names_of_columns(fields: Sequence[str]) -> list[str]:
    """Returns the column names of a new table for a file's fields: in lower case, as SQL reads names without quotes."""
    names = [
        normalize("NFC", " ".join(field.split())).lower() or f"column{position}"
        for position, field in enumerate(fields, 1)
    ]
    shorter = [_cut(name, MAX_NAME_BYTES) for name in names]
    unique = unique_names(shorter)
    return [
        name if len(name.encode()) <= MAX_NAME_BYTES else _cut(before, MAX_NAME_BYTES - 4) + name[len(before) :]
        for name, before in zip(unique, shorter, strict=True)
    ]


def _cut(name: str, size: int) -> str:
    return name.encode()[:size].decode(errors="ignore").rstrip()
