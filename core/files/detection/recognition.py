"""Detects a file's compression, format and encoding, and provides it uncompressed, with text in UTF-8.

    trips.csv.gz  -->  trips.csv in Windows-1252  -->  the same in UTF-8

Magic numbers and byte order marks are trusted. Text without a mark is UTF-8 if all of it is valid; otherwise the
encoding is guessed, with a note. Each step that changes a file writes a temporary one, since most formats are read
twice.
"""

from __future__ import annotations

import codecs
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

from phantomdb.core.errors.statements import BadFileFormat, CharacterNotInRepertoire
from phantomdb.core.files.detection.drawn_tables import as_cells
from phantomdb.core.files.detection.encodings import MARKS, guessed, wide_encoding
from phantomdb.core.files.files import BLOCK_BYTES, encoding_named, nesting_checked, opened
from phantomdb.core.support import system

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
GUESSED_FROM = 1 << 16  # bytes of lines that are not ASCII


class Recognized(NamedTuple):
    """A file whose format has been detected. `path`: of the file to read. `name`: without the suffix of its
    compression."""

    path: str
    kind: str
    name: str
    notes: list[str]
    has_escapes: bool  # quotes inside cells are escaped with a backslash
    folder: str | None  # for temporary files


@contextmanager
def recognized(
    path: str,
    name: str,
    kind: str | None,
    encoding: str | None,
    option: Callable[[str, str], str],
    folder: str | None = None,
) -> Iterator[Recognized]:
    """Unpacks a file if need be, and detects its format and encoding. `folder`: for temporary files. May raise
    BadFileFormat, CharacterNotInRepertoire or FileMissing."""
    notes: list[str] = []
    with ExitStack() as stack:
        new_file = partial(_temporary, stack, folder)
        path, name = _unpacked(path, name, new_file)
        with opened(path) as file:
            head = file.read(4096)
        kind = kind or _kind(head, name)
        has_escapes = False
        if kind == "sql" and encoding is None and (declared := _CLIENT_ENCODING.search(head)):
            encoding = declared[1].decode()
        if kind in TEXTS:
            path, has_escapes = _plain_text(path, head, encoding, new_file, notes, option)
        if kind == "csv":
            path = _without_lines(_without_end(path, new_file), new_file)
        with nesting_checked():
            yield Recognized(path, kind, name, notes, has_escapes, folder)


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
    if len(_CONTROLS.findall(head)) > len(head) // 20 and not _is_wide(head):
        raise BadFileFormat(
            "this is neither text nor another format that can be read: CSV, JSON, Parquet, Arrow, "
            "workbooks, SQLite databases"
        )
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


def _is_wide(head: bytes) -> bool:
    """UTF-16 and UTF-32."""
    return head.startswith(tuple(bom for bom, _ in MARKS)) or wide_encoding(head) is not None


def _start(head: bytes) -> str:
    """The first characters, whatever their encoding."""
    return head.replace(b"\0", b"").decode("utf-8", "replace").lstrip("\ufeff\ufffd")


# -------------------------------------------------------------------- encodings


def _plain_text(
    path: str, head: bytes, encoding: str | None, new_file: NewFile, notes: list[str], option: Callable[[str, str], str]
) -> tuple[str, bool]:
    """(the path of the text in UTF-8, whether quotes are escaped with backslashes)"""
    mark = next((name for bom, name in MARKS if head.startswith(bom)), None)
    actual = mark or (None if encoding is None else encoding_named(encoding, is_any=True)) or wide_encoding(head)
    if actual in (None, "utf-8"):
        survey = _Survey(path, is_declared=actual is not None)
        if survey.is_utf8:
            return path, survey.has_escapes
        actual = guessed(bytes(survey.foreign))
        notes.append(
            f"the file is not UTF-8, and is read as {_display_name(actual)} "
            f"({option('encoding', 'NAME')} says otherwise)"
        )
    target, plain = new_file()
    decoder = codecs.getincrementaldecoder(actual or "")()
    lines = 1
    with opened(path) as file:
        while True:
            data = file.read(BLOCK_BYTES)
            try:
                text = decoder.decode(data, final=not data)
            except UnicodeDecodeError as error:
                line = lines + data[: error.start].count(b"\n")
                raise CharacterNotInRepertoire(f"line {line}: the file is not in {actual}") from None
            lines += text.count("\n")
            target.write(text.encode("utf-8", "surrogatepass"))
            if not data:
                break
    target.flush()
    return plain, _Survey(plain, is_declared=True).has_escapes


def _without_end(path: str, new_file: NewFile) -> str:
    """Strips the end-of-file character of DOS, 26."""
    with opened(path) as file:
        size = file.seek(0, 2)
        file.seek(max(0, size - 1))
        if file.read() != b"\x1a":
            return path
        file.seek(0)
        target, plain = new_file()
        shutil.copyfileobj(file, target, BLOCK_BYTES)
        target.truncate(size - 1)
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


def _display_name(encoding: str) -> str:
    return encoding.replace("cp125", "Windows-125")


class _Survey:
    """One pass over the whole text: whether it is UTF-8, and whether it has escapes."""

    def __init__(self, path: str, *, is_declared: bool) -> None:
        self.is_utf8, self.has_escapes = True, False
        self.foreign = bytearray()  # lines that are not ASCII
        decoder = codecs.getincrementaldecoder("utf-8")()
        is_ascii, lines = True, 1
        with opened(path) as file:
            while data := file.read(BLOCK_BYTES):
                if not self.has_escapes and b'\\"' in data:
                    self.has_escapes = _ESCAPED.search(data) is not None
                if self.is_utf8 and not (is_ascii and data.isascii()):
                    try:
                        decoder.decode(data)
                    except UnicodeDecodeError as error:
                        if is_declared or not is_ascii or _has_utf8(data):
                            line = lines + data[: error.start].count(b"\n")
                            raise CharacterNotInRepertoire(
                                f"line {line}: invalid byte sequence for encoding UTF8, which the rest is in"
                            ) from None
                        self.is_utf8 = False
                    is_ascii = False
                if not self.is_utf8 and len(self.foreign) < GUESSED_FROM:
                    for text in data.splitlines(keepends=True):
                        if not text.isascii():
                            self.foreign += text[:1000]
                lines += data.count(b"\n")


def _has_utf8(data: bytes) -> bool:
    """Whether the data has more multi-byte UTF-8 sequences than chance would explain."""
    pairs = len(re.findall(rb"[\xc3-\xf4][\x80-\xbf]+", data))
    return pairs > 2 and pairs > 0.7 * len(re.findall(rb"[\x80-\xff]+", data))
