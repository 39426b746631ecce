"""The analyzers of documents' texts. A name says whose rules split a text into words, and in which language.

    mongodb.english      "pre-market, 3.14" has four words; case and diacritics do not count
    lucene.english       it has three; only case does not count
    lucene.standard      the same without stop words and stems; also lucene.simple, .whitespace and .keyword
    postgresql.english   the configuration of query/library/text_search, for an index USING bm25

All take their stop words and stems from query/library/text_search. The language "simple" has neither.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import cache, lru_cache, partial
from hashlib import blake2b

from phantomdb.query.catalog.search_configurations import LANGUAGES, NAMES, SIMPLE
from phantomdb.query.library.text_search.configurations import configuration
from phantomdb.query.support.normal_forms import normalize

Analyzer = Callable[[str], list[tuple[bytes, int]]]  # each lexeme of a text, with the number of its word

LEXEME_BYTES = 240
CACHED_WORDS = 1 << 15
# The languages of MongoDB's text indexes, by their names and codes.
TEXT_LANGUAGES = {"none": SIMPLE} | {
    name: pair[3:]
    for pair in """da:danish de:german en:english es:spanish fi:finnish fr:french hu:hungarian it:italian nb:norwegian
    nl:dutch pt:portuguese ro:romanian ru:russian sv:swedish tr:turkish""".split()
    for name in pair.split(":")
}

# Punctuation and symbols, but for the apostrophe. They are listed, since stored lexemes must not change with Unicode.
_BREAKS = (
    r"\s\0-&(-/:-@\[-^`{-\xa9\xab-\xb1\xb6\xbb\xbf\xd7\xf7\u060c\u061b\u061f\u0964\u0965\u2010-\u205e\u2190-\u2bff"
    r"\u2e00-\u2e7f\u3001-\u3003\u3008-\u3020\uff01\uff0c\uff0e\uff1a\uff1b\uff1f"
)
_SINGLES = r"\u3040-\u309f\u3400-\u9fff\U0001f000-\U0001faff"  # to Lucene each ideograph, hiragana or emoji is a word
_LETTER, _INNER = r"[^\W\d_]", f"[^{_BREAKS}'{_SINGLES}]"
_STANDARD = rf"{_INNER}+(?:(?:(?<={_LETTER})[.'\u2019](?={_LETTER})|(?<=\d)[.,](?=\d)){_INNER}+)*|[{_SINGLES}]"
_DIACRITICS = re.compile(r"[\u0300-\u036f]")
_ELIDING = ("catalan", "french", "irish", "italian")
_ELISION = re.compile(r"^\w{1,6}'")
_CONTRACTION = re.compile(r"(?:n't|'(?:d|ll|m|re|s|ve))$")
# Lucene's analyzers without a language: the pattern of a word, and whether its case counts.
_PLAIN = {
    "standard": (_STANDARD, False),
    "simple": (f"{_LETTER}+", False),
    "whitespace": (r"\S+", True),
    "keyword": (r"(?s).+", True),
}
LUCENE_ANALYZERS = tuple([f"lucene.{name}" for name in (*_PLAIN, *LANGUAGES)])
ANALYZERS = frozenset(LUCENE_ANALYZERS) | {f"{rules}.{name}" for rules in ("mongodb", "postgresql") for name in NAMES}


@cache
def analyzer(name: str) -> Analyzer:
    """The analyzer for one of ANALYZERS."""
    rules, _, language = name.partition(".")
    if rules == "postgresql":
        return configuration(language).lexemes
    if rules == "mongodb":
        return text_analyzer(language, keeps_case=False, keeps_diacritics=False)
    if language not in _PLAIN:
        return _analyzer(_STANDARD, partial(_lucene_stem, language))
    pattern, keeps_case = _PLAIN[language]
    return _analyzer(pattern, str if keeps_case else lower_case)


@cache
def text_analyzer(language: str, *, keeps_case: bool, keeps_diacritics: bool) -> Analyzer:
    """MongoDB's analyzer. An index keeps neither case nor diacritics, but a search may ask for them."""
    dictionary, is_english = configuration(language).dictionary, language == "english"

    def stem(word: str) -> str:
        lower = lower_case(word)
        if (_CONTRACTION.sub("", lower) if is_english else lower) in dictionary.stop_words:
            return ""
        stemmed = dictionary.stem(word if keeps_case else lower)
        return stemmed if keeps_diacritics else without_diacritics(stemmed)

    return _analyzer(f"[^{_BREAKS}]+" if is_english else f"[^{_BREAKS}']+", stem)


def lower_case(text: str) -> str:
    """str.lower() makes of the Turkish capital "İ" an "i" with a second dot, which nobody types."""
    return text.lower().replace("i\u0307", "i")


def without_diacritics(text: str) -> str:
    if text.isascii():
        return text
    return normalize("NFC", _DIACRITICS.sub("", normalize("NFD", text)))


def shortened(name: bytes) -> bytes:
    """A lexeme as keys have it: the end of a long one is replaced by a hash."""
    return name if len(name) <= LEXEME_BYTES else name[:LEXEME_BYTES] + blake2b(name, digest_size=8).digest()


def _lucene_stem(language: str, word: str) -> str:
    word = lower_case(word).replace("\u2019", "'")
    return configuration(language).dictionary.stem(_ELISION.sub("", word) if language in _ELIDING else word)


def _analyzer(pattern: str, stem: Callable[[str], str]) -> Analyzer:
    """Makes an analyzer that finds words by a pattern and stems them. `stem` gives "" for a stop word."""
    words = re.compile(pattern).findall

    def lexeme(word: str) -> bytes:
        return shortened(stem(word).encode())

    cached = lru_cache(CACHED_WORDS)(lexeme)
    return lambda text: [
        (found, number)
        for number, word in enumerate(words(text))
        if (found := cached(word) if len(word) < LEXEME_BYTES else lexeme(word))
    ]
