"""Versioned migrations as a folder has them: numbered .sql and .py files (docs/guides/migrations.md).

A file that is skipped in silence leaves a wrong schema. So only what is clearly no migration is ignored, such as an
editor's backup or a README, and each doubtful name is refused.
"""

from __future__ import annotations

import codecs
import re
from hashlib import sha256
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

from phantomdb.core.errors import MigrationFailed

SUFFIXES = ".sql", ".py"
_NUMBER = re.compile(r"[0-9]{1,18}(?![0-9])")  # fits a bigint, and may be a date with a time
_IGNORED = re.compile(r"[._#~].*|.*(~|\.(bak|backup|old|orig|rej|save|sw.|tmp|pyc|md)|:Zone\.Identifier)", re.I | re.S)


class Migration(NamedTuple):
    """One file. `text` has the same line ends on every system, so that the digest survives a checkout."""

    number: int
    path: Path
    text: str

    @property
    def name(self) -> str:
        return self.path.name

    @property
    def digest(self) -> str:
        return sha256(self.text.rstrip().encode()).hexdigest()


def read_folder(folder: Path) -> list[Migration]:
    """The migrations in the order of their numbers. Raises MigrationFailed."""
    try:
        migrations = sorted(
            Migration(number, path, _text_of(path))
            for path in sorted(folder.iterdir())
            if (number := _number_of(path)) is not None
        )
    except OSError as error:
        raise MigrationFailed(f"the migrations cannot be read: {error.filename}: {error.strerror}") from None
    for one, other in pairwise(migrations):
        if one.number == other.number:
            raise MigrationFailed(f"{one.name} and {other.name} have the same number; renumber or remove one of them")
    return migrations


def _number_of(path: Path) -> int | None:
    """None for a file that is no migration."""
    name, number, is_code = path.name, _NUMBER.match(path.name), path.suffix.lower() in SUFFIXES
    if _IGNORED.fullmatch(name) or not (is_code or number):
        return None
    if not is_code or path.is_dir():
        raise MigrationFailed(f"{name} has the number of a migration, but is no .sql or .py file; rename or move it")
    if number is None or not name.isprintable():
        raise MigrationFailed(f"{name!r} needs a name like 0001_tables{path.suffix}, with a number of up to 18 digits")
    if path.stem.lower().endswith(".down"):
        raise MigrationFailed(f"{name} would run like any other file: migrations only go forward, so remove it")
    return int(number[0])


def _text_of(path: Path) -> str:
    data = path.read_bytes()
    is_utf16 = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))  # as PowerShell writes
    try:
        text = data.decode("utf-16" if is_utf16 else "utf-8-sig")
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise MigrationFailed(f"{path.name}, line {line}: this is not UTF-8; save the file in that encoding") from None
    if "\0" in text:
        raise MigrationFailed(f"{path.name} has zero bytes, so it is not UTF-8 text; save the file in that encoding")
    return text.replace("\r\n", "\n").replace("\r", "\n")
