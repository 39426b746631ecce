"""Functions on bytes: parts, bits, hashes, and conversions to text."""

from __future__ import annotations

import base64
import binascii
import codecs
import re
from collections.abc import Callable, Sequence
from functools import partial
from typing import TypeVar

from phantomdb.query._ext.values import Staged
from phantomdb.query._ext.values.kernels import substring, trim
from phantomdb.query.errors import (
    ArraySubscriptError,
    CharacterNotInRepertoire,
    InvalidParameterValue,
    InvalidTextRepresentation,
)
from phantomdb.query.functions.registry import scalar
from phantomdb.query.functions.text.pattern_syntax import like_test
from phantomdb.query.functions.text.strings import hasher, overlay
from phantomdb.query.values import BIGINT, BOOL, BYTES, DOUBLE, INT, NUMERIC, REAL, SMALLINT, TEXT, UUID_TYPE, Type

T = TypeVar("T")
_LINE_BYTES = 57  # in a line of base64

scalar("||", (BYTES, BYTES), BYTES, lambda a, b: a + b, "({0} || {1})", "the two joined", is_linear=True)
for _name in ("length", "octet_length"):
    scalar(_name, (BYTES,), INT, len, "CAST(octet_length({0}) AS INTEGER)", "number of bytes", is_linear=True)
scalar(
    "bit_length", (BYTES,), INT, lambda data: 8 * len(data), "CAST(8 * octet_length({0}) AS INTEGER)", "number of bits"
)
scalar(
    "bit_count",
    (BYTES,),
    BIGINT,
    lambda data: int.from_bytes(data).bit_count(),
    None,
    "the number of bits that are set",
)
for _name in ("substring", "substr"):
    scalar(
        _name,
        (BYTES, INT, INT),
        BYTES,
        substring,
        None,
        "the n bytes from a position on",
        optional=1,
        is_not_longer=True,
    )
scalar("overlay", (BYTES, BYTES, INT, INT), BYTES, overlay, None, "a part replaced", optional=1)
for _name in ("position", "strpos"):
    scalar(
        _name,
        (BYTES, BYTES),
        INT,
        lambda data, sought: data.find(sought) + 1,
        None,
        "the position of the second in the first; 0 if absent",
    )


for _name, _sides, _where in (
    ("ltrim", (True, False), "the beginning"),
    ("rtrim", (False, True), "the end"),
    ("btrim", (True, True), "both ends"),
    ("trim", (True, True), "both ends"),
):
    scalar(
        _name,
        (BYTES, BYTES),
        BYTES,
        partial(trim, *_sides),
        None,
        f"the bytes without those listed, at {_where}",
        is_not_longer=True,
    )


def _check_index(index: int, count: int) -> int:
    if not 0 <= index < count:
        raise ArraySubscriptError(f"index {index} out of valid range, 0..{count - 1}")
    return index


def _get_bit(data: bytes, index: int) -> int:
    _check_index(index, 8 * len(data))
    return data[index // 8] >> index % 8 & 1


def _set_bit(data: bytes, index: int, value: int) -> bytes:
    _check_index(index, 8 * len(data))
    if value not in (0, 1):
        raise InvalidParameterValue("new bit must be 0 or 1")
    changed = bytearray(data)
    changed[index // 8] = changed[index // 8] & ~(1 << index % 8) | value << index % 8
    return bytes(changed)


def _set_byte(data: bytes, index: int, value: int) -> bytes:
    changed = bytearray(data)
    changed[_check_index(index, len(data))] = value & 255
    return bytes(changed)


scalar("get_bit", (BYTES, BIGINT), INT, _get_bit, None, "the n-th bit, from 0")
scalar(
    "get_byte",
    (BYTES, INT),
    INT,
    lambda data, index: data[_check_index(index, len(data))],
    None,
    "the n-th byte, from 0",
)
scalar("set_bit", (BYTES, BIGINT, INT), BYTES, _set_bit, None, "the bytes with the n-th bit set to 0 or 1")
scalar("set_byte", (BYTES, INT, INT), BYTES, _set_byte, None, "the bytes with the n-th one replaced")
scalar(
    "md5",
    (BYTES,),
    TEXT,
    lambda data: hasher("md5")(data).hexdigest(),
    "md5({0})",
    "MD5 in hexadecimal",
    is_not_longer=True,
)
for _bits in (224, 256, 384, 512):
    scalar(
        f"sha{_bits}",
        (BYTES,),
        BYTES,
        lambda data, name=f"sha{_bits}": hasher(name)(data).digest(),
        None,
        f"SHA-{_bits}",
        is_linear=True,
    )


# -------------------------------------------------------------------- as text


def _base64(data: bytes) -> str:
    """In lines of 76 characters."""
    return (base64.encodebytes(data) if len(data) > _LINE_BYTES else binascii.b2a_base64(data))[:-1].decode()


def _escaped(data: bytes) -> str:
    return "".join("\\\\" if byte == 0x5C else chr(byte) if byte and byte < 0x80 else f"\\{byte:03o}" for byte in data)


def _unhex(text: str) -> bytes:
    return bytes(BYTES.data_type.parse("\\x" + text))


def _unbase64(text: str) -> bytes:
    kept = re.sub(r"[ \t\n\r]", "", text)
    if wrong := re.search(r"[^A-Za-z0-9+/=]", kept):
        raise InvalidParameterValue(f'invalid symbol "{wrong.group()}" found while decoding base64 sequence')
    try:
        return base64.b64decode(kept, validate=True)
    except binascii.Error:
        raise InvalidParameterValue("invalid base64 end sequence") from None


def _unescape(text: str) -> bytes:
    if text.startswith("\\x"):  # PostgreSQL's decode() takes no hexadecimal here
        raise InvalidTextRepresentation("invalid input syntax for type bytea")
    return bytes(BYTES.data_type.parse(text))


_ENCODERS: dict[str, Callable[[bytes], str]] = {
    "hex": bytes.hex,
    "base64": _base64,
    "escape": _escaped,
}
_DECODERS: dict[str, Callable[[str], bytes]] = {"hex": _unhex, "base64": _unbase64, "escape": _unescape}


def _codec_named(table: dict[str, T], name: str) -> T:
    codec = table.get(name.lower())
    if codec is None:
        raise InvalidParameterValue(f'unrecognized encoding: "{name}"')
    return codec


def _codec(name: str) -> tuple[str, str]:
    """Python's name for one of PostgreSQL's encodings, and the given one."""
    plain = {"sql_ascii": "utf-8", "unicode": "utf-8", "mule_internal": ""}.get(name.lower(), name)
    plain = re.sub(r"^win(\d+)$", r"cp\1", plain, flags=re.IGNORECASE)
    plain = re.sub(r"^latin(\d+)$", r"latin_\1", plain, flags=re.IGNORECASE)
    try:
        "".encode(plain)  # refuses codecs such as hex, which are not for texts
        return codecs.lookup(plain).name, name
    except (LookupError, ValueError):
        raise InvalidParameterValue(f'invalid encoding name "{name}"') from None


def _convert_from(data: bytes, names: tuple[str, str]) -> str:
    codec, encoding = names
    try:
        text = data.decode(codec)
    except UnicodeDecodeError as error:
        raise CharacterNotInRepertoire(
            f'invalid byte sequence for encoding "{encoding}": 0x{data[error.start : error.start + 1].hex()}'
        ) from None
    if "\0" in text:
        raise CharacterNotInRepertoire(f'invalid byte sequence for encoding "{encoding}": 0x00')
    return text


def _convert_to(text: str, names: tuple[str, str]) -> bytes:
    codec, encoding = names
    try:
        return text.encode(codec)
    except UnicodeEncodeError as error:
        raise CharacterNotInRepertoire(
            f'character "{text[error.start]}" has no equivalent in encoding "{encoding}"'
        ) from None


scalar(
    "encode",
    (BYTES, TEXT),
    TEXT,
    lambda data, name: _codec_named(_ENCODERS, name)(data),
    None,
    "bytes as text in hex, base64 or escape format",
    is_linear=True,
)
scalar(
    "decode",
    (TEXT, TEXT),
    BYTES,
    lambda text, name: _codec_named(_DECODERS, name)(text),
    None,
    "bytes from text in hex, base64 or escape format",
    is_linear=True,
)
scalar("int2send", (SMALLINT,), BYTES, lambda number: number.to_bytes(2, signed=True), None, "its bytes, highest first")
scalar("int4send", (INT,), BYTES, lambda number: number.to_bytes(4, signed=True), None, "its bytes, highest first")
scalar("int8send", (BIGINT,), BYTES, lambda number: number.to_bytes(8, signed=True), None, "its bytes, highest first")
scalar("uuid_send", (UUID_TYPE,), BYTES, lambda value: value.bytes, None, "its bytes")
scalar(
    "convert_from",
    (BYTES, TEXT),
    TEXT,
    Staged(_convert_from, _codec),
    None,
    "the text that bytes in an encoding hold",
    is_stable_in_postgresql=True,
    is_linear=True,
)
scalar(
    "convert_to",
    (TEXT, TEXT),
    BYTES,
    Staged(_convert_to, _codec),
    None,
    "the bytes of a text in an encoding",
    is_stable_in_postgresql=True,
    is_linear=True,
)
scalar(
    "convert",
    (BYTES, TEXT, TEXT),
    BYTES,
    lambda data, source, target: _convert_to(_convert_from(data, _codec(source)), _codec(target)),
    None,
    "bytes converted from one encoding to another",
    is_stable_in_postgresql=True,
)


def _like(data: bytes, pattern: bytes, escape: bytes = b"\\") -> bool:
    return bool(like_test(pattern.decode("latin-1"), escape.decode("latin-1"), False)(data.decode("latin-1")))


for _name in ("like", "~~"):
    _arguments = (BYTES, BYTES) if _name == "~~" else (BYTES, BYTES, BYTES)
    scalar(_name, _arguments, BOOL, _like, None, "whether the bytes match", optional=len(_arguments) - 2)
scalar("!~~", (BYTES, BYTES), BOOL, lambda data, pattern: not _like(data, pattern), None, "the opposite of ~~")


def _sent(types: Sequence[Type], value: object) -> bytes:
    return types[0].data_type.send(value, "utf-8")


for _name, _type in {
    "boolsend": BOOL,
    "int2send": SMALLINT,
    "int4send": INT,
    "int8send": BIGINT,
    "float4send": REAL,
    "float8send": DOUBLE,
    "numeric_send": NUMERIC,
    "textsend": TEXT,
}.items():
    scalar(_name, (_type,), BYTES, _sent, None, "the value in the binary format", takes_types=True)
