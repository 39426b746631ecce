"""The plain definitions of the lines of COPY, in text and CSV."""

from __future__ import annotations

import re
from collections.abc import Sequence

from phantomdb.files.files import right_width
from phantomdb.query.errors import BadFileFormat, CharacterNotInRepertoire
from phantomdb.query.loading.formats import FileFormat

_BYTES = {b"b": b"\b", b"f": b"\f", b"n": b"\n", b"r": b"\r", b"t": b"\t", b"v": b"\v"}
_ESCAPE = re.compile(rb"\\(?:x([0-9A-Fa-f]{1,2})|([0-7]{1,3})|(.))", re.DOTALL)
_LINE = re.compile(rb"((?:[^\\\n]|\\(?!\n\Z).|\\)*+)\n", re.DOTALL)
_ESCAPES = {"\\": "\\\\", "\0": "\\000", **{byte.decode(): "\\" + letter.decode() for letter, byte in _BYTES.items()}}
_FORMULA = re.compile(r"[=+@\t\r]|-(?!\d+(\.\d+)?(e[+-]?\d+)?$)", re.ASCII | re.IGNORECASE)


def line_of(texts: Sequence[str | None], form: FileFormat) -> str:
    write = _cell if form.kind == "csv" else _escaped
    return form.delimiter.join(form.null if text is None else write(text, form) for text in texts) + "\n"


def _escaped(text: str, form: FileFormat) -> str:
    return text.translate(str.maketrans({form.delimiter: "\\" + form.delimiter, **_ESCAPES}))


def _cell(text: str, form: FileFormat) -> str:
    quote, escape = form.quote, form.escape if form.has_escapes else form.quote
    if form.is_for_people and _FORMULA.match(text):
        text = "'" + text
    if form.force_quote or text in (form.null, "\\.", "\\N") or {form.delimiter, quote, "\n", "\r"} & set(text):
        return quote + text.translate(str.maketrans({quote: escape + quote, escape: escape + escape})) + quote
    return text


def text_rows(block: bytes, form: FileFormat, names: Sequence[str]) -> tuple[list[list[str | None]], bool]:
    """The rows, and whether a line has marked their end."""
    rows: list[list[str | None]] = []
    for number, data in enumerate(_LINE.findall(block.removesuffix(b"\n") + b"\n") if block else (), 1):
        data = data.removesuffix(b"\r")
        if data == b"\\.":
            return rows, True
        if (len(data) - len(data.rstrip(b"\\"))) % 2:
            raise BadFileFormat(f"line {number}: a backslash ends the row; write \\n or \\r for a line break there")
        if b"\r" in _ESCAPE.sub(b"", data) or data.endswith(b"\r"):
            raise BadFileFormat(f"line {number}: literal carriage return found in data")
        try:
            fields = right_width(_split(data.decode(), form.delimiter), names, number)
            rows.append([None if one == form.null else _ESCAPE.sub(_byte, one.encode()).decode() for one in fields])
        except UnicodeDecodeError:
            raise CharacterNotInRepertoire(f"line {number}: invalid byte sequence for encoding UTF8") from None
    return rows, False


def _split(line: str, delimiter: str) -> list[str]:
    mark = re.escape(delimiter)
    return re.findall(rf"((?:[^\\{mark}]|\\.)*){mark}", line + delimiter, re.DOTALL)


def _byte(match: re.Match[bytes]) -> bytes:
    if match[1] or match[2]:
        return bytes((int(match[1], 16) if match[1] else int(match[2], 8) & 255,))
    return _BYTES.get(match[3], match[3])
