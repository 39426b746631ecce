"""JSON as batches of rows: an object a line, a list of objects, or one object after another over several lines.

msgspec parses it rather than pyarrow, because numbers must keep all their digits. A missing field is NULL.
"""

from __future__ import annotations

import codecs
import json
import mmap
import re
from collections.abc import Callable, Iterator, Sequence
from decimal import Decimal
from typing import IO, TYPE_CHECKING, Any, NamedTuple, cast

from phantomdb.core.errors import LimitExceeded
from phantomdb.files.files import Report, opened
from phantomdb.files.formats import json_spellings
from phantomdb.query._ext.rows.spilling import size_of
from phantomdb.query.errors import BadFileFormat, CharacterNotInRepertoire, UndefinedColumn
from phantomdb.query.loading.exact_casts import decimal128
from phantomdb.query.loading.values import Batch

if TYPE_CHECKING:
    import msgspec

BATCH_ROWS, BATCH_BYTES = 8_192, 8 << 20
DOUBLE_DIGITS = 15  # that a double always keeps
_EXTENDED = re.compile(
    rb'\{\s*"\$(oid|date|numberLong|numberInt|numberDouble|numberDecimal|binary|uuid|timestamp|regex'
    rb'|minKey|maxKey)"\s*:'
)
_DATE = re.compile(rb'("\$date"\s*:\s*"\d{4}-\d\d-\d\d) ')  # as people write it; Extended JSON has a T there


class Item(NamedTuple):
    """The text of a value, or a decoded object, with its location in the file."""

    data: Any
    location: str
    is_in_list: bool = False


Arrange = Callable[[Iterator[Item]], Iterator[Item]]


def items(path: str, report: Report | None = None) -> Iterator[Item]:
    """Raises BadFileFormat where the file is no JSON."""
    with opened(path, report=report) as file:
        start = file.read(4096).removeprefix(codecs.BOM_UTF8).lstrip()
        file.seek(0)
        if start.startswith(b"["):
            yield from _of_list(file)
            return
        first = next((line for line in file if line.strip()), b"")
        file.seek(0)
        if _is_whole(first.removeprefix(codecs.BOM_UTF8)):
            for number, line in enumerate(file, 1):
                if number == 1:
                    line = line.removeprefix(codecs.BOM_UTF8)
                if line.strip():
                    yield Item(line, f"line {number}")
        else:
            yield from _one_by_one(file.read().removeprefix(codecs.BOM_UTF8))


def _is_whole(line: bytes) -> bool:
    """Whether the line has exactly one complete object."""
    import msgspec

    for data in (line, _strict(line)):
        try:
            msgspec.json.decode(data, type=dict[str, msgspec.Raw])
            return True
        except (msgspec.DecodeError, UnicodeDecodeError):
            pass
    return False


def _strict(data: bytes) -> bytes:
    return json_spellings.strict(_text(data)).encode()


def _text(data: bytes) -> str:
    try:
        return data.decode()
    except UnicodeDecodeError as error:
        before = data[max(0, error.start - 20) : error.start].decode(errors="ignore")
        raise CharacterNotInRepertoire(f"invalid byte sequence for encoding UTF8 after {before!r}") from None


def _of_list(file: IO[bytes]) -> Iterator[Item]:
    """The items point into the mapped file, so the operating system decides how much of it stays in memory."""
    import msgspec

    data = memoryview(mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ))
    if bytes(data[:3]) == codecs.BOM_UTF8:
        data = data[3:]
    try:
        elements = msgspec.json.decode(data, type=list[msgspec.Raw])
    except msgspec.DecodeError:
        yield from _one_by_one(bytes(data))
        return
    for number, item in enumerate(elements, 1):
        yield Item(item, f"item {number}", is_in_list=True)


def _refuse(name: str) -> None:
    raise ValueError(f"{name} is not a JSON value")


def _one_by_one(data: bytes) -> Iterator[Item]:
    """Reads objects that span lines, consecutive lists (as programs print the pages of a response), and lenient JSON,
    which is made strict when parsing fails."""
    import msgspec

    text, at, line, is_strict = _text(data), 0, 1, False
    decoder, between = json.JSONDecoder(parse_constant=_refuse), re.compile(r"[\s,;\x1e]*+")
    while True:
        end = cast("re.Match[str]", between.match(text, at)).end()
        line, at = line + text.count("\n", at, end), end
        if at == len(text):
            return
        try:
            _, end = decoder.raw_decode(text, at)
        except ValueError as error:
            if not is_strict:
                text, at, is_strict = json_spellings.strict(text[at:]), 0, True
                continue
            error_at = getattr(error, "pos", at)
            why = (
                "the file ends in the middle of a value: is it whole?"
                if not text[error_at:].strip() or str(error).startswith("Unterminated")
                else f"this is not JSON: {getattr(error, 'msg', error)}"
            )
            raise BadFileFormat(f"line {line + text.count(chr(10), at, error_at)}: {why}") from None
        value = text[at:end].encode()
        if value.startswith(b"["):
            for number, item in enumerate(msgspec.json.decode(value, type=list[msgspec.Raw]), 1):
                yield Item(item, f"item {number} of the list in line {line}", is_in_list=True)
        else:
            yield Item(value, f"line {line}")
        line, at = line + text.count("\n", at, end), end


def _decoded(decoder: msgspec.json.Decoder[dict[str, Any]], item: Item) -> dict[str, object]:
    import msgspec

    if item.data.__class__ is dict:
        return cast("dict[str, Any]", item.data)
    try:
        return decoder.decode(item.data)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        try:
            return decoder.decode(_strict(bytes(item.data)))
        except msgspec.DecodeError:
            raise BadFileFormat(f"{item.location}: {error}") from None
    except RecursionError:
        raise LimitExceeded(f"{item.location}: a value is nested too deeply") from None


def batches(path: str, names: Sequence[str], report: Report | None = None, arrange: Arrange = iter) -> Iterator[Batch]:
    """Names match exactly or in lower case. `arrange` turns the file's items into rows (json_layouts.py). May raise
    BadFileFormat. Raises UndefinedColumn if an object has an unknown field."""
    import msgspec

    decoder = msgspec.json.Decoder(dict[str, Any], float_hook=Decimal)
    expected = set(names)
    rows: list[dict[str, object]] = []
    locations, size = list[str](), 0
    for item in arrange(items(path, report)):
        row = _decoded(decoder, item)
        if not row.keys() <= expected:
            row = {name if name in expected else name.lower(): value for name, value in row.items()}
            if not row.keys() <= expected:
                name = next(name for name in row if name not in expected)
                raise UndefinedColumn(f'{item.location}: column "{name}" does not exist', column=name)
        rows.append(row)
        locations.append(item.location)
        size += size_of(row)
        if len(rows) == BATCH_ROWS or size >= BATCH_BYTES:
            yield _batch(names, rows, locations)
            rows, locations, size = [], [], 0
    if rows:
        yield _batch(names, rows, locations)


def _batch(names: Sequence[str], rows: Sequence[dict[str, object]], locations: Sequence[str]) -> Batch:
    return Batch(names, [[row.get(name) for row in rows] for name in names], len(rows), locations.__getitem__)


def names_of(path: str, arrange: Arrange = iter) -> list[str]:
    """The names of all fields, in the order in which they first come. May raise BadFileFormat."""
    import msgspec

    decoder = msgspec.json.Decoder(dict[str, msgspec.Raw])
    names: dict[str, None] = {}
    for item in arrange(items(path)):
        row = _decoded(decoder, item)
        if not row.keys() <= names.keys():
            names |= dict.fromkeys(row)
    return list(names)


def is_extended(path: str) -> bool:
    """Whether the file is Extended JSON, as mongoexport writes it: {"$oid": "..."} for an ObjectId."""
    with opened(path) as file:
        return _EXTENDED.search(file.read(1 << 16)) is not None


def _number(text: str) -> object:
    """A fraction of a document is a double, as in MongoDB, unless that would change its digits."""
    number = float(text)
    if len(text) <= DOUBLE_DIGITS and "e" not in text.lower():
        return number
    exact = Decimal(text)
    if exact in (Decimal(repr(number)), Decimal(f"{number:.{len(exact.as_tuple().digits)}g}")):
        return number
    return decimal128(exact)


def documents(path: str, report: Report | None = None) -> Iterator[dict[str, Any]]:
    """Reads a file's documents for a collection, with ObjectIds, dates and the like if the file is Extended JSON. May
    raise BadFileFormat."""
    from bson import json_util

    for item in items(path, report):
        text = bytes(item.data)
        try:
            document = json_util.loads(text, parse_float=_number)
        except (ValueError, TypeError) as error:
            try:
                document = json_util.loads(_DATE.sub(rb"\1T", _strict(text)), parse_float=_number)
            except (ValueError, TypeError):
                raise BadFileFormat(f"{item.location}: {error}") from None
        if not isinstance(document, dict):
            raise BadFileFormat(f"{item.location}: a document is an object, not {type(document).__name__}")
        yield document
