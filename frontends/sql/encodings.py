"""The encodings in which a client of PostgreSQL's protocol may talk. Stored text is always UTF-8."""

from __future__ import annotations

from phantomdb.query.errors import InvalidParameterValue

# Python's codec for each of PostgreSQL's names. SQL_ASCII means that nothing is converted.
CODECS = {
    "UTF8": "utf-8",
    "SQL_ASCII": "utf-8",
    "BIG5": "big5",
    "EUC_CN": "gb2312",
    "EUC_JP": "euc_jp",
    "EUC_KR": "euc_kr",
    "GB18030": "gb18030",
    "GBK": "gbk",
    "JOHAB": "johab",
    "KOI8R": "koi8_r",
    "KOI8U": "koi8_u",
    "SJIS": "cp932",
    "UHC": "cp949",
    **{f"ISO_8859_{number}": f"iso8859_{number}" for number in (5, 6, 7, 8)},
    **{f"LATIN{number}": f"iso8859_{part}" for number, part in enumerate((1, 2, 3, 4, 9, 10, 13, 14, 15, 16), 1)},
    **{f"WIN{number}": f"cp{number}" for number in (866, 874, *range(1250, 1259))},
}
_NAMES = (
    {name.replace("_", ""): name for name in CODECS}
    | {codec.replace("_", "").upper(): name for name, codec in CODECS.items() if name.startswith("LATIN")}
    | {name.replace("WIN", "WINDOWS"): name for name in CODECS if name.startswith("WIN")}
    | {"UNICODE": "UTF8", "KOI8": "KOI8R", "SHIFTJIS": "SJIS"}
)


def encoding_name(text: str) -> str:
    """Returns PostgreSQL's own name of an encoding; only letters and digits count. May raise InvalidParameterValue."""
    name = _NAMES.get("".join(filter(str.isalnum, text)).upper())
    if name is None:
        raise InvalidParameterValue(f'invalid value for parameter "client_encoding": "{text}"')
    return name
