"""ICU's collators: the order of texts in a language, as sort keys.

A locale is a language tag, "de-u-co-phonebk-ks-level2", or one of ICU's older names, "de@collation=phonebook". Its
keywords say whether case and accents count, whether digits are numbers, and so on. This module is loaded, and ICU with
it, only when a collation is used.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cache, lru_cache
from typing import TYPE_CHECKING, Any

import icu

from phantomdb.query._ext.text import JoinedKeys
from phantomdb.query.errors import InvalidParameterValue, ProgramLimitExceeded
from phantomdb.query.support.normal_forms import long_runs_of_marks
from phantomdb.query.support.pattern import pattern

if TYPE_CHECKING:
    import pyarrow as pa

VERSION: str = icu.ICU_VERSION  # sort keys of different versions cannot be compared
# ICU does not list these: older names of listed locales, and languages for which it has no order of their own.
_OTHER_LOCALES = "pa_IN sr_BA sr_ME sr_RS zh_CN zh_HK zh_MO zh_SG zh_TW aa bal cu sgs ssy vo".split()
MARKS_MAX = 10_000  # in a row. ICU takes the square of their number in steps, and holds the GIL.
_LOCALE = pattern(r"[A-Za-z0-9_@=;-]{0,150}")


def _locale(name: str) -> icu.Locale:
    if not _LOCALE.fullmatch(name):
        raise InvalidParameterValue(f'"{name[:150]}" is not the name of a locale; one is "de-AT" or "und-u-ks-level2"')
    return icu.Locale.createFromName(name)


@lru_cache(maxsize=256)
def collation_key(locale: str) -> Callable[[str], bytes]:
    """Returns the function from a text to its key. Keys are equal if the locale takes the texts for equal, and each
    ends with its only zero byte. Raises InvalidParameterValue if the locale is malformed or of an unknown language."""
    parsed = _locale(locale)
    if parsed.getLanguage() not in _languages():
        raise InvalidParameterValue(f'ICU locale "{locale}" has unknown language "{parsed.getLanguage()}"')
    try:
        key: Callable[[str], bytes] = icu.Collator.createInstance(parsed).getSortKey
    except icu.ICUError:
        raise InvalidParameterValue(f'could not open collator for locale "{locale}": check its keywords') from None

    def bounded_key(text: str) -> bytes:
        if len(text) > MARKS_MAX and sum(run * run for run in long_runs_of_marks(text)) > MARKS_MAX**2:
            raise ProgramLimitExceeded(
                'the text has too many combining marks in a row for a collation of ICU; remove them, or use COLLATE "C"'
            )
        return key(text)

    return bounded_key


@lru_cache(maxsize=32)
def joined_keys(locale: str) -> JoinedKeys:
    """Returns the same keys for whole columns."""
    return JoinedKeys(collation_key(locale), [text for text in tailored(locale) if len(text) > 1])


def tailored(locale: str) -> list[str]:
    """Returns the characters and contractions that the locale orders otherwise than ICU's root order does."""
    read = icu.Collator.createInstance(_locale(locale)).getTailoredSet
    try:
        return list(read())
    except TypeError:  # PyICU 2.15 demands an argument, which it ignores
        return list(read(None))


class TextKey:
    """The function from a text to its key under a collation. Under a deterministic one the text follows ICU's key, so
    that only the same texts are equal. `is_padded`: trailing blanks do not count."""

    def __init__(self, locale: str, is_deterministic: bool, is_padded: bool) -> None:
        self._locale, self._is_deterministic, self._is_padded = locale, is_deterministic, is_padded
        self._of_locale = collation_key(locale)

    def __call__(self, text: str) -> bytes:
        if self._is_padded:
            text = text.rstrip(" ")
        return self._of_locale(text) + text.encode() if self._is_deterministic else self._of_locale(text)

    def of_columns(self, columns: Sequence[pa.ChunkedArray]) -> pa.Array:
        """The keys of a column of texts, for the vector executor."""
        import pyarrow as pa

        [column] = columns
        texts = column.chunk(0) if column.num_chunks == 1 else column.combine_chunks()
        if texts.type != pa.string():
            texts = texts.cast(pa.string())
        _, offsets, data = texts.buffers()
        own_offsets = memoryview(offsets).cast("i")[texts.offset : texts.offset + len(texts) + 1]
        buffers = joined_keys(self._locale).of_column(
            own_offsets, memoryview(data).cast("B"), self._is_padded, self._is_deterministic
        )
        is_valid = texts.is_valid().buffers()[1] if texts.null_count else None
        return pa.Array.from_buffers(pa.binary(), len(texts), [is_valid, *map(pa.py_buffer, buffers)])


@cache
def _languages() -> frozenset[str]:
    return frozenset({"", "und", "root", *[name.partition("_")[0] for name in _locales()]})


def is_known_locale(locale: str, variant: str = "") -> bool:
    """Whether ICU has data for exactly this locale, which has no keywords, and for a variant of its order."""
    if not _LOCALE.fullmatch(locale) or (locale != "und" and _locale(locale).getName() not in _locales()):
        return False
    return not variant or variant in icu.Collator.getKeywordValuesForLocale("collation", _locale(locale), False)


@cache
def _locales() -> frozenset[str]:
    return frozenset({*icu.Locale.getAvailableLocales(), *_OTHER_LOCALES})


def in_case(case: str, locale: str) -> Callable[[str], str]:
    """Returns the function that puts a text into "lower", "upper" or "title" case, as the language does."""
    parsed, unicode = _locale(locale), icu.UnicodeString
    convert = {"lower": unicode.toLower, "upper": unicode.toUpper, "title": unicode.toTitle}[case]
    return lambda text: str(convert(unicode(text), parsed))


def with_sort_keys(value: object, key: Callable[[str], bytes]) -> Any:
    """Returns a value of a document with each text in it replaced by a text that compares as its sort key does."""
    if value.__class__ is str:
        return key(value)[:-1].hex()
    if isinstance(value, dict):
        return {name: with_sort_keys(item, key) for name, item in value.items()}
    return [with_sort_keys(item, key) for item in value] if value.__class__ in (list, tuple) else value
