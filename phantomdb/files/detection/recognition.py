"""Detects a file's compression and format, and provides it uncompressed, with text in UTF-8.

    trips.csv.gz  -->  trips.csv in Windows-1252  -->  the same in UTF-8

Magic numbers are trusted, and decoding.py reads the text. Each step that changes a file writes a temporary one, since
most formats are read twice.
"""

from __future__ import annotations

import lzma
import re
import shutil
import zipfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import PurePath
from typing import IO, TYPE_CHECKING, Any, NamedTuple

from phantomdb.core.support import system
from phantomdb.files.decoding import HEAD_BYTES, Option, advice, in_utf8
from phantomdb.files.detection.drawn_tables import as_cells
from phantomdb.files.files import BLOCK_BYTES, count_lines, nesting_checked, opened
from phantomdb.query.errors import BadFileFormat

if TYPE_CHECKING:
    from collections.abc import Mapping

COMPRESSED = (".gz", ".bz2", ".xz", ".zst", ".lz4", ".zip")
SUFFIXES = {
    ".csv": "csv",
    ".tsv": "csv",
    ".tab": "csv",
    ".txt": "csv",
    ".jsonl": "jsonl",
    ".ndjson": "jsonl",
    ".json": "jsonl",
    ".geojson": "jsonl",
    ".js": "jsonl",
    ".parquet": "parquet",
    ".arrow": "arrow",
    ".feather": "arrow",
    ".ipc": "arrow",
    ".xlsx": "excel",
    ".xlsm": "excel",
    ".xlsb": "excel",
    ".xls": "excel",
    ".ods": "excel",
    ".sql": "sql",
}
TEXTS = ("csv", "jsonl", "sql", "text")
_PACKED: Mapping[bytes, str] = {
    b"\x1f\x8b": "gzip",
    b"BZh": "bz2",
    b"\xfd7zXZ\0": "xz",
    b"\x28\xb5\x2f\xfd": "zstd",
    b"\x04\x22\x4d\x18": "lz4",
}
_KINDS: Mapping[bytes, str] = {
    b"PAR1": "parquet",
    b"ARROW1": "arrow",
    b"SQLite format 3\0": "sqlite",
    b"\xff\xff\xff\xff": "arrow",
    b"\xd0\xcf\x11\xe0": "excel",
}
_OTHERS: Mapping[bytes, str] = {
    b"PGDMP": "an archive of pg_dump: make a script of it first (pg_restore -f shop.sql FILE)",
    b"%PDF": "a PDF document, in which nothing says where a table is",
    b"Rar!": "a RAR archive: unpack it first",
    b"7z\xbc\xaf": "a 7z archive: unpack it first",
}
_CONTROLS = re.compile(rb"[\0-\x08\x0e-\x1a\x1c-\x1f]")
_DAMAGED = (OSError, EOFError, ValueError, zlib.error, lzma.LZMAError, zipfile.BadZipFile)
_ESCAPED = re.compile(rb'[^\\]\\"[^,;\t|\r\n"]')
_CLIENT_ENCODING = re.compile(rb"^SET client_encoding = '(LATIN\d+|WIN\d+)';", re.MULTILINE)  # of pg_dump
NewFile = Callable[[], tuple[IO[bytes], str]]


class Recognized(NamedTuple):
    """A file whose format has been detected. `path`: of the file to read. `name`: without the suffix of its
    compression."""

    path: str
    kind: str
    name: str
    has_escapes: bool  # quotes inside cells are escaped with a backslash
    folder: str | None  # for temporary files


@contextmanager
def recognized(
    path: str,
    name: str,
    kind: str | None,
    encoding: str | None,
    option: Option,
    folder: str | None = None,
) -> Iterator[Recognized]:
    """Unpacks a file if need be, and detects its format. `folder`: for temporary files. May raise
    BadFileFormat, CharacterNotInRepertoire or FileMissing."""
    with ExitStack() as stack:
        new_file = partial(_temporary, stack, folder)
        path, name = _unpacked(path, name, new_file)
        with opened(path) as file:
            head = file.read(HEAD_BYTES)
        is_stated, kind = kind is not None, kind or _kind(head, name)
        if kind == "sql" and encoding is None and (declared := _CLIENT_ENCODING.search(head)):
            encoding = declared[1].decode()
        if kind in TEXTS:
            if not is_stated and encoding is None:
                _refuse_binary(head, option)
            path = stack.enter_context(in_utf8(path, encoding, option, folder))
            path = path if kind == "text" else _without_end(path, new_file)
        if kind == "csv":
            path = _without_lines(path, new_file)
        with nesting_checked():
            yield Recognized(path, kind, name, kind == "csv" and _has_escapes(path), folder)


def kind_of(path: str, name: str) -> str:
    """What a file is, by its first bytes and its name. May raise BadFileFormat or FileMissing."""
    with opened(path) as file:
        head = file.read(4096)
    packed = _packed(head)
    if packed is not None:
        with _opened_packed(path, packed) as source:
            try:
                head = source.read(4096)
            except _DAMAGED:
                pass  # reading the whole file will report it
    return _kind(head, _plain_name(name))


def _packed(head: bytes) -> str | None:
    return next((packed for magic, packed in _PACKED.items() if head.startswith(magic)), None)


def _plain_name(name: str) -> str:
    return str(PurePath(name).with_suffix("")) if PurePath(name).suffix.lower() in COMPRESSED else name


# -------------------------------------------------------------------- compression


def _temporary(stack: ExitStack, folder: str | None) -> tuple[IO[bytes], str]:
    file = stack.enter_context(system.temporary_file(folder))
    return file, system.path_of(file)


def _unpacked(path: str, name: str, new_file: NewFile) -> tuple[str, str]:
    with opened(path) as file:
        head = file.read(8)
    packed, name = _packed(head), _plain_name(name)
    if packed is not None:
        target, unpacked = new_file()
        try:
            with _opened_packed(path, packed) as source:
                shutil.copyfileobj(source, target, BLOCK_BYTES)
        except _DAMAGED as error:
            raise BadFileFormat(f"the file is damaged: what {packed} wrote cannot be unpacked ({error})") from None
        target.flush()
        return _unpacked(unpacked, name, new_file)
    if head.startswith(b"PK\x03\x04") and (member := _only_member(path)) is not None:
        target, unpacked = new_file()
        try:
            with zipfile.ZipFile(path) as archive, archive.open(member) as inner:
                shutil.copyfileobj(inner, target, BLOCK_BYTES)
        except (*_DAMAGED, RuntimeError, NotImplementedError) as error:  # a password, or an unknown method
            raise BadFileFormat(f"the ZIP archive cannot be unpacked: {error}") from None
        target.flush()
        return _unpacked(unpacked, member.filename, new_file)
    return path, name


def _opened_packed(path: str, packed: str) -> Any:
    if packed in ("zstd", "lz4"):
        import pyarrow as pa

        return pa.input_stream(path, compression=packed)
    import bz2
    import gzip

    return {"gzip": gzip.GzipFile, "bz2": bz2.BZ2File, "xz": lzma.LZMAFile}[packed](path)


def _only_member(path: str) -> zipfile.ZipInfo | None:
    """The file in a ZIP archive; None: it is a workbook. Raises BadFileFormat if there are several."""
    try:
        with zipfile.ZipFile(path) as archive:
            members = [
                member
                for member in archive.infolist()
                if not member.is_dir()
                and not member.filename.startswith("__MACOSX/")
                and not PurePath(member.filename).name.startswith(".")
            ]
    except (zipfile.BadZipFile, OSError) as error:
        raise BadFileFormat(f"the ZIP archive is damaged: {error}") from None
    names = {member.filename for member in members}
    if names & {"[Content_Types].xml", "content.xml"}:
        return None
    if len(members) == 1:
        return members[0]
    raise BadFileFormat(
        f"the ZIP archive has {len(members)} files ({', '.join(sorted(names)[:5])}): unpack it, and "
        "import them one by one"
    )


# -------------------------------------------------------------------- kinds


def _kind(head: bytes, name: str) -> str:
    """Decides by the magic number, else by the name, else by what the text looks like."""
    for magic, what in _OTHERS.items():
        if head.startswith(magic):
            raise BadFileFormat(f"this is {what}")
    if head.startswith(b"PK\x03\x04"):
        return "excel"
    for magic, kind in _KINDS.items():
        if head.startswith(magic):
            return kind
    text = _start(head)
    if re.match(r"\s*<(!doctype html|html|table|\?xml)", text, re.IGNORECASE):
        raise BadFileFormat(
            "this is a web page or XML, whatever it is called: open it in a spreadsheet, and save it as CSV"
        )
    named = SUFFIXES.get(PurePath(name).suffix.lower())
    is_json = re.match(r'\s*(\{\s*"[^"]*"\s*:|\{\s*\}|\[\s*(\{\s*["}]|\]))', text) is not None
    if named in TEXTS:
        return "jsonl" if is_json and named == "csv" else named
    if re.match(r"\s*(--|/\*|(SET|CREATE|INSERT|BEGIN)\s)", text):
        return "sql"
    return "jsonl" if is_json else "csv"


def _refuse_binary(head: bytes, option: Option) -> None:
    controls = list(_CONTROLS.finditer(head, 0, _text_end(head)))
    if len(controls) > max(1, len(head) // 20):
        raise BadFileFormat(
            f"line {1 + count_lines(head[: controls[0].start()])}: this is neither text in UTF-8 nor another format "
            f"that can be read (Parquet, Arrow, workbooks, SQLite databases). If it is text, {advice(option)}"
        )


def _start(head: bytes) -> str:
    """The first characters, whatever their encoding."""
    return head.replace(b"\0", b"").decode("utf-8", "replace").lstrip("\ufeff\ufffd")


# -------------------------------------------------------------------- CSV


def _has_escapes(path: str) -> bool:
    """Whether quotes inside cells have a backslash before them."""
    with opened(path) as file:
        return any(b'\\"' in data and _ESCAPED.search(data) for data in iter(partial(file.read, BLOCK_BYTES), b""))


def _text_end(data: bytes) -> int:
    """The offset of the end-of-file characters of DOS (Ctrl-Z), which a line break may follow; else the length."""
    end = data.find(b"\x1a", len(data.rstrip(b"\x1a\r\n")))
    return len(data) if end < 0 else end


def _without_end(path: str, new_file: NewFile) -> str:
    """Strips the end-of-file characters of DOS."""
    with opened(path) as file:
        start = file.seek(max(0, file.seek(0, 2) - HEAD_BYTES))
        tail = file.read()
        if (end := _text_end(tail)) == len(tail):
            return path
        file.seek(0)
        target, plain = new_file()
        shutil.copyfileobj(file, target, BLOCK_BYTES)
        target.truncate(start + end)
    target.flush()
    return plain


def _without_lines(path: str, new_file: NewFile) -> str:
    """Converts a drawn table to CSV."""
    with opened(path) as file:
        if as_cells(file.read(4096).decode("utf-8", "replace")) is None:
            return path
        file.seek(0)
        text = as_cells(file.read().decode("utf-8", "replace")) or ""
    target, plain = new_file()
    target.write(text.encode())
    target.flush()
    return plain
