"""Guesses the encoding of text that has no byte order mark and is not UTF-8.

charset-normalizer tells scripts apart, such as Greek and Chinese, but is unreliable on a few Latin or Cyrillic words.
For those we choose the encoding that gives the most plausible words, preferring the Windows code pages.
"""

from __future__ import annotations

import codecs
import re

MARKS = (
    (codecs.BOM_UTF8, "utf-8"),
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
# Most common first: Western, Turkish, Central European twice, with a euro sign on Unix, old Macs, DOS.
LATIN = ("cp1252", "cp1254", "cp1250", "iso8859_2", "iso8859_15", "mac_roman", "cp850")
_OTHERS = [
    "cp1251",
    "koi8_r",
    "cp866",
    "cp1253",
    "cp1255",
    "cp1256",
    "cp932",
    "euc_jp",
    "gb18030",
    "big5",
    "cp949",
    "cp874",
]
_LETTERS = r"[^\W\d_]"
_FOREIGN = re.compile(r"[\x80-\U0010ffff]+")
_UNLIKELY = re.compile(
    "|".join(
        (
            rf"(?<={_LETTERS})[^\w\s\x21-\x7e\u2019\xad\xb7](?={_LETTERS})",  # a sign within a word, ...
            rf"[\xa1-\xa9\xac\xae\xaf\xb1-\xb4\xb6\xb8-\xbf\u2020-\u2030](?={_LETTERS})(?<![\xa1\xbf\xa3\xa7\xa9])",
            rf"(?<={_LETTERS})[\xa1-\xa8\xab\xac\xaf\xb1\xb4-\xb8\xbb-\xbf]",  # ... before or after one
            r"(?<=[a-z])[\xc0-\xde\u0152\u0160\u0178\u017d]",  # a capital within a word
            r"(?<=[A-Z])[\xc0-\xde\u0152\u0160\u0178\u017d](?=[a-z])",
            r"\xa4|[\x80-\x9f\u02d8-\u02dd]",
        )
    )
)  # signs that real text lacks
# Words of Cyrillic letters, with capitals at their beginnings or everywhere.
_RUSSIAN = re.compile(
    r"(?:[\x00-\x7f\xab\xbb\u2013\u2014\u2116]|(?<![\u0401-\u045f])"
    r"(?:[\u0401-\u042f]?[\u0430-\u045f]+|[\u0401-\u042f]+)(?![\u0401-\u045f]))*"
)
_ICELANDIC, _ITS_VOWELS = re.compile("[\xd0\xdd\xde\xf0\xfd\xfe]"), re.compile("[\xe1\xe6\xed\xf3\xfa]")


def wide_encoding(head: bytes) -> str | None:
    """UTF-16 or UTF-32, if a file begins with its mark. UTF-16 of mostly Latin text has a zero in every second byte."""
    if marked := next((name for mark, name in MARKS if head.startswith(mark)), None):
        return None if marked == "utf-8" else marked
    if b"\0" not in head or (head.count(0) == 1 and b"\n" in head and b"\n\0" not in head and b"\0\n" not in head):
        return None
    even, odd = head[::2].count(0), head[1::2].count(0)
    if max(even, odd) > 0.3 * len(head) / 2 and min(even, odd) < 0.05 * len(head):
        return "utf-16-le" if odd > even else "utf-16-be"
    return None


def guessed(sample: bytes) -> str:
    """Guesses the encoding of a file. `sample`: lines with something that is not ASCII."""
    text = sample.decode("cp1252", "replace")
    runs = [len(run) for run in _FOREIGN.findall(text)]
    if sum(size for size in runs if size > 2) > sum(runs) / 2:  # whole words
        for encoding in ("cp1251", "koi8_r", "cp866"):
            if _RUSSIAN.fullmatch(sample.decode(encoding, "replace")):
                return encoding
        import charset_normalizer

        best = charset_normalizer.from_bytes(sample, cp_isolation=_OTHERS).best()
        if best is not None:
            return str(best.encoding)
    return min(LATIN, key=lambda encoding: _faults(sample, encoding))


def _faults(sample: bytes, encoding: str) -> int:
    text = sample.decode(encoding, "replace")
    faults = len(_UNLIKELY.findall(text)) + 5 * text.count("\ufffd")
    is_icelandic = encoding not in ("cp1252", "iso8859_15") or _ITS_VOWELS.search(text)
    return faults + (0 if is_icelandic else len(_ICELANDIC.findall(text)))
