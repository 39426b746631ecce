"""Functions on text: joining, cutting, padding, case. Lengths count characters, positions begin at 1.

The common ones are defined in _ext/values/kernels/texts.pyx.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cache, partial
from typing import Any, AnyStr

from phantomdb.query._ext.values import Staged
from phantomdb.query._ext.values import kernels as texts
from phantomdb.query.errors import (
    InvalidParameterValue,
    ProgramLimitExceeded,
    SubstringError,
    SyntaxFailure,
)
from phantomdb.query.functions import duckdb_casts
from phantomdb.query.functions.duckdb_sql import ASCII, PYTHON, fast
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import DuckDBSql, Like, Volatility, scalar
from phantomdb.query.support.normal_forms import normalize
from phantomdb.query.values import BIGINT, BOOL, INT, TEXT, Type, casts
from phantomdb.query.values.lengths import limited

# -------------------------------------------------------------------- joining


def _joined(types: Sequence[Type]) -> Callable[[object, object], str]:
    left, right = [casts.caster(type_, TEXT, True) for type_ in types]
    return partial(texts.concatenate_values, left, right)


def _joined_sql(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
    written = [
        duckdb_casts.native_cast(argument, type_, TEXT, True) for argument, type_ in zip(arguments, types, strict=True)
    ]
    is_native = all(
        text is not None and PYTHON not in text for text in written
    )  # here the mark would not mean the cast
    return f"({written[0]} || {written[1]})" if is_native else None


scalar("||", (TEXT, TEXT), TEXT, texts.concatenate, "({0} || {1})", "the two joined", operation=Operation.CONCATENATE)
for _arguments in ((TEXT, Like.SINGLE), (Like.SINGLE, TEXT)):
    scalar(
        "||",
        _arguments,
        TEXT,
        _joined,
        _joined_sql,
        "the two joined as text",
        is_made_for_types=True,
        writes_arguments=True,
        operation=Operation.CONCATENATE,
    )


def _concat(types: Sequence[Type]) -> Callable[..., str | None]:
    return partial(_concat_ws([TEXT, *types]), "")


def _concat_ws(types: Sequence[Type]) -> Callable[..., str | None]:
    return partial(texts.concat_ws, tuple(map(casts.output_writer, types[1:])))


def _concat_sql(name: str) -> DuckDBSql:
    def to_sql(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
        if not all(type_ == TEXT for type_ in types) or len(arguments) < 2:
            return None
        return f"{name}({', '.join(arguments)})"

    return to_sql


scalar(
    "concat",
    (Like.ANY, Like.ANY),
    TEXT,
    _concat,
    _concat_sql("concat"),
    "the arguments joined as text, without NULLs",
    is_variadic=True,
    is_strict=False,
    is_made_for_types=True,
    is_stable_in_postgresql=True,
    writes_arguments=True,
    is_linear=True,
)
scalar(
    "concat_ws",
    (TEXT, Like.ANY),
    TEXT,
    _concat_ws,
    _concat_sql("concat_ws"),
    "the arguments joined by a separator, without NULLs",
    is_variadic=True,
    is_strict=False,
    is_made_for_types=True,
    is_stable_in_postgresql=True,
    writes_arguments=True,
    limits_itself=True,
)


# -------------------------------------------------------------------- case


def _has_dotless_i(type_: Type) -> bool:
    """Whether the text is Turkish or Azerbaijani. Only these change the case of ASCII in their own way."""
    return type_.collation is not None and type_.collation.locale.lower().startswith(("tr", "az"))


def _define_case(name: str, case: str, plain: Callable[[str], str], template: str, summary: str) -> None:
    """Adds a function that changes the case of a text: as the language does, if the text has a collation."""

    def for_types(types: Sequence[Type]) -> Callable[[str], str]:
        if (collation := types[0].collation) is None or not collation.locale:
            return plain
        if collation.is_of_libc and not _has_dotless_i(types[0]):
            return plain
        from phantomdb.query.values.collators import in_case  # ICU takes long to load

        return in_case(case, collation.locale)

    def duckdb(arguments: Sequence[str], types: Sequence[Type], result: Type) -> str | None:
        return fast(ASCII, template)(arguments, types, result) if not _has_dotless_i(types[0]) else None

    scalar(
        name,
        (TEXT,),
        TEXT,
        for_types,
        duckdb if template else None,
        summary,
        is_made_for_types=True,
        is_not_longer=True,
    )


_define_case("lower", "lower", texts.lower, "lower({0})", "the text in lower case")
_define_case("upper", "upper", texts.upper, "upper({0})", "the text in upper case")
_define_case("initcap", "title", texts.initcap, "", "the text with each word capitalized")


# -------------------------------------------------------------------- lengths

for _name in ("length", "char_length", "character_length"):
    scalar(_name, (TEXT,), INT, len, "CAST(length({0}) AS INTEGER)", "number of characters", is_linear=True)
scalar(
    "octet_length",
    (TEXT,),
    INT,
    lambda text: len(text.encode()),
    "CAST(strlen({0}) AS INTEGER)",
    "number of bytes",
    sees_padding=True,
    is_linear=True,
)
scalar(
    "bit_length",
    (TEXT,),
    INT,
    lambda text: 8 * len(text.encode()),
    "CAST(8 * strlen({0}) AS INTEGER)",
    "number of bits",
    is_linear=True,
)


# -------------------------------------------------------------------- parts


def overlay(text: AnyStr, new: AnyStr, start: int, count: int | None = None) -> AnyStr:
    if start <= 0:
        raise SubstringError
    removed = len(new) if count is None else count
    return text[: start - 1] + new + texts.substring(text, start + removed)


_PROPER = "{1} >= 1 AND {2} >= 0 AND {2} < 1000000000 AND {1} < 1000000000"
for _name in ("substring", "substr"):
    scalar(
        _name,
        (TEXT, INT),
        TEXT,
        texts.substring,
        fast("{1} >= 1", "substring({0}, {1})"),
        "the text from a position on",
        is_not_longer=True,
    )
    scalar(
        _name,
        (TEXT, INT, INT),
        TEXT,
        texts.substring,
        fast(_PROPER, "substring({0}, {1}, {2})"),
        "the n characters from a position on",
        is_not_longer=True,
    )
scalar(
    "overlay", (TEXT, TEXT, INT, INT), TEXT, overlay, None, "the text with a part replaced", optional=1, is_linear=True
)
scalar(
    "left",
    (TEXT, INT),
    TEXT,
    texts.left,
    fast("{1} >= 0", "left({0}, {1})"),
    "the first n characters; negative: all but the last n",
    is_not_longer=True,
)
scalar(
    "right",
    (TEXT, INT),
    TEXT,
    texts.right,
    fast("{1} >= 0", "right({0}, {1})"),
    "the last n characters; negative: all but the first n",
    is_not_longer=True,
)


scalar(
    "split_part",
    (TEXT, TEXT, INT),
    TEXT,
    texts.split_part,
    fast("{2} > 0 AND {1} <> '' AND {0} <> ''", "split_part({0}, {1}, {2})"),
    "the n-th part between delimiters; negative counts from the end",
    is_not_longer=True,
    searches_text=True,
    is_linear=True,
)
for _name in ("strpos", "position"):
    scalar(
        _name,
        (TEXT, TEXT),
        INT,
        texts.position,
        "CAST(strpos({0}, {1}) AS INTEGER)",
        "the position of the second in the first; 0 if absent",
        searches_text=True,
        is_linear=True,
    )
for _name in ("starts_with", "^@"):
    scalar(
        _name,
        (TEXT, TEXT),
        BOOL,
        str.startswith,
        "starts_with({0}, {1})",
        "whether the first begins with the second",
        operation=Operation.STARTS_WITH,
        searches_text=True,
        is_linear=True,
    )


# -------------------------------------------------------------------- padding, trimming, replacing


def _pad_sql(name: str) -> DuckDBSql:
    def to_sql(arguments: Sequence[str], types: Sequence[Type], result: Type) -> str:
        fill, is_filled = ("' '", "") if len(arguments) == 2 else ("{2}", " AND {2} <> ''")
        return fast("{1} >= 0 AND {1} < 1000000" + is_filled, f"{name}({{0}}, {{1}}, {fill})")(arguments, types, result)

    return to_sql


scalar(
    "lpad",
    (TEXT, INT, TEXT),
    TEXT,
    texts.lpad,
    _pad_sql("lpad"),
    "the text padded on the left, or cut, to a length",
    optional=1,
    limits_itself=True,
)
scalar(
    "rpad",
    (TEXT, INT, TEXT),
    TEXT,
    texts.rpad,
    _pad_sql("rpad"),
    "the text padded on the right, or cut, to a length",
    optional=1,
    limits_itself=True,
)


def _trim_sql(name: str) -> DuckDBSql:
    def to_sql(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str:
        return f"{name}({', '.join([*arguments, chr(39) + ' ' + chr(39)][:2])})"

    return to_sql


for _name, _trim, _where in (
    ("ltrim", partial(texts.trim, True, False), "the beginning"),
    ("rtrim", partial(texts.trim, False, True), "the end"),
    ("btrim", partial(texts.trim, True, True), "both ends"),
    ("trim", partial(texts.trim, True, True), "both ends"),
):
    scalar(
        _name,
        (TEXT, TEXT),
        TEXT,
        _trim,
        _trim_sql("trim" if _name == "btrim" else _name),
        f"the text without blanks, or the characters listed, at {_where}",
        optional=1,
        is_not_longer=True,
        is_linear=True,
    )


def _repeat(text: str, count: int) -> str:
    limited(len(text) * max(count, 0))
    return text * count


def _translation(before: str, after: str) -> dict[int, int | None]:
    table: dict[int, int | None] = {}
    for index, letter in enumerate(before):
        table.setdefault(ord(letter), ord(after[index]) if index < len(after) else None)
    return table


scalar(
    "repeat",
    (TEXT, INT),
    TEXT,
    _repeat,
    fast("{1} >= 0 AND {1} * strlen({0}) < 1000000", "repeat({0}, {1})"),
    "the text repeated n times",
)
scalar(
    "replace",
    (TEXT, TEXT, TEXT),
    TEXT,
    texts.replace,
    fast("strlen({0}) * strlen({2}) < 1000000000", "replace({0}, {1}, {2})"),
    "the text with each occurrence of the second replaced by the third",
    searches_text=True,
    limits_itself=True,
)
scalar(
    "translate",
    (TEXT, TEXT, TEXT),
    TEXT,
    Staged(str.translate, _translation),
    "translate({0}, {1}, {2})",
    "the text with each character of the second replaced by that of the third",
    is_linear=True,
)
scalar(
    "reverse",
    (TEXT,),
    TEXT,
    lambda text: text[::-1],
    fast(ASCII, "reverse({0})"),
    "the text in reverse order",
    is_linear=True,
)


# -------------------------------------------------------------------- characters, codes


@cache
def hasher(name: str) -> Callable[[bytes], Any]:
    """A hash of hashlib, which is imported on first use since it loads OpenSSL."""
    import hashlib

    return partial(getattr(hashlib, name), usedforsecurity=False)


def _chr(code: int) -> str:
    if code == 0:
        raise ProgramLimitExceeded("null character not permitted")
    if code < 0:
        raise InvalidParameterValue("character number must be positive")
    if code > 0x10FFFF or 0xD800 <= code <= 0xDFFF:
        raise ProgramLimitExceeded(f"requested character not valid for encoding: {code}")
    return chr(code)


scalar(
    "ascii",
    (TEXT,),
    INT,
    lambda text: ord(text[0]) if text else 0,
    fast("{0} <> ''", "unicode({0})"),
    "the code of the first character",
    is_linear=True,
)
scalar(
    "chr", (INT,), TEXT, _chr, fast("{0} > 0 AND {0} < 55296", "chr({0})"), "the character of a code", is_linear=True
)
scalar(
    "md5",
    (TEXT,),
    TEXT,
    lambda text: hasher("md5")(text.encode()).hexdigest(),
    "md5({0})",
    "MD5 in hexadecimal",
    is_not_longer=True,
)
scalar("to_hex", (INT,), TEXT, lambda n: f"{n & 0xFFFFFFFF:x}", None, "the number in hexadecimal", is_linear=True)
scalar(
    "to_hex",
    (BIGINT,),
    TEXT,
    lambda n: f"{n & 0xFFFFFFFFFFFFFFFF:x}",
    None,
    "the number in hexadecimal",
    is_linear=True,
)
scalar("pg_client_encoding", (), TEXT, lambda: "UTF8", "'UTF8'", "the encoding of texts", volatility=Volatility.STABLE)

_NORMAL_FORMS = ("NFC", "NFD", "NFKC", "NFKD")


def _normal_form(name: str) -> Any:
    if name.upper() not in _NORMAL_FORMS:
        raise InvalidParameterValue(f"invalid normalization form: {name}")
    return name.upper()


scalar(
    "normalize",
    (TEXT, TEXT),
    TEXT,
    lambda text, form="NFC": normalize(_normal_form(form), text),
    None,
    "the text in a Unicode normal form",
    optional=1,
)
scalar(
    "is_normalized",
    (TEXT, TEXT),
    BOOL,
    lambda text, form="NFC": normalize(_normal_form(form), text) == text,
    None,
    "whether the text is in a Unicode normal form",
    optional=1,
)


def _unistr(text: str) -> str:
    import re

    match_code = re.compile(r"\\(?:(\\)|u([0-9a-fA-F]{4})|U([0-9a-fA-F]{8})|\+([0-9a-fA-F]{6})|([0-9a-fA-F]{4}))?")

    def letter(match: re.Match[str]) -> str:
        if match.group() == "\\":
            raise SyntaxFailure("invalid Unicode escape")
        if match.group(1):
            return "\\"
        code = int(next(digits for digits in match.groups()[1:] if digits), 16)
        if code == 0 or code > 0x10FFFF:
            raise InvalidParameterValue(f"invalid Unicode code point: {code:04X}")
        return chr(code)

    decoded = match_code.sub(letter, text)
    try:
        return decoded.encode("utf-16", "surrogatepass").decode("utf-16")  # a surrogate pair becomes one character
    except UnicodeDecodeError:
        raise SyntaxFailure("invalid Unicode surrogate pair") from None


scalar("unistr", (TEXT,), TEXT, _unistr, None, "the text with Unicode escapes replaced by their characters")
