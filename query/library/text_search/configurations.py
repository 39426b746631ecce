"""Configurations and dictionaries by name: `simple`, and one for each language that PostgreSQL 15 has a stemmer for.

All use the one parser. A configuration gives words to the dictionary of its language, which drops stop words and stems
the others with Snowball's algorithm; any other token is only put into lower case.

A user's configuration says for each kind of token which dictionaries it goes through. It is known here by a value that
has those after its name: see own_value().
"""

from __future__ import annotations

import threading
from collections.abc import Iterable
from functools import cache, cached_property, lru_cache
from pathlib import Path

from phantomdb.query.catalog.search_configurations import (
    BEFORE_MAPPINGS,
    LANGUAGES,
    NAMES,
    SIMPLE,
    UNACCENT,
    Mappings,
    bare_name,
)
from phantomdb.query.errors import ProgramLimitExceeded, UndefinedObject
from phantomdb.query.library._ext.text_search import Analyzer, lower
from phantomdb.query.library.text_search import tokens
from phantomdb.query.library.text_search.accents import unaccent
from phantomdb.query.library.text_search.stemmers import SNOWBALL, stemmer

_WITH_ENGLISH = frozenset({"hindi", "russian"})  # their words in ASCII are taken for English
_STOP_WORDS = Path(__file__).with_name("stop_words")  # importlib.resources would import tempfile, zipfile and more
_STEMMED_BYTES_MAX = 1000
_KIND_TEXTS = frozenset(map(str, tokens.KINDS))
_REMEMBERED_TOKENS = 4096
_ANALYSIS_VERSION = 1  # of the parser and the stop words


class Dictionary:
    """The stop words and the stemmer of a language, or neither for `simple`."""

    def __init__(self, language: str) -> None:
        self.language = language
        self.name = SIMPLE if language == SIMPLE else f"{language}_stem"
        self._of_thread = threading.local()  # a stemmer has a state

    @cached_property
    def stop_words(self) -> frozenset[str]:
        listing = _STOP_WORDS / f"{self.language}.txt"
        return frozenset(listing.read_text("utf-8").split() if listing.is_file() else ())

    def stem(self, word: str) -> str:
        """Returns the lexeme of a word in lower case, or "" for a stop word."""
        if self.language == SIMPLE or len(word.encode()) > _STEMMED_BYTES_MAX:
            return word
        if word in self.stop_words:
            return ""
        if not hasattr(self._of_thread, "stemmer"):
            self._of_thread.stemmer = stemmer(self.language)
        stemmed: str = self._of_thread.stemmer(word)
        return stemmed or word


class Configuration:
    """Turns texts into lexemes. Threads may share it."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.dictionary = _dictionary(name)
        self.ascii_dictionary = _dictionary("english" if name in _WITH_ENGLISH else name)
        self._analyzer = Analyzer(self._stem)
        self.lexeme = self._analyzer.lexeme
        self.lexemes = self._analyzer.lexemes

    def _stem(self, word: str) -> str:
        return (self.ascii_dictionary if word.isascii() else self.dictionary).stem(word)

    @cached_property
    def mappings(self) -> Mappings:
        """Tokens of the kinds that it lacks are skipped."""
        names = dict.fromkeys(tokens.ASCII_WORDS, self.ascii_dictionary.name)
        names |= dict.fromkeys(tokens.OTHER_WORDS, self.dictionary.name)
        return tuple([(kind, (names.get(kind, SIMPLE),)) for kind in tokens.KINDS if kind not in tokens.SKIPPED])

    def tsvector(self, text: str) -> bytes:
        return self.tsvector_of_all((text,))

    def tsvector_of_all(self, texts: Iterable[str], gap: int = 1) -> bytes:
        """Returns one tsvector for several texts. `gap` positions stay free between two, so no phrase spans them."""
        try:
            return self._analyzer.tsvector(texts, gap)
        except OverflowError as error:
            raise ProgramLimitExceeded(str(error)) from None


class OwnConfiguration(Configuration):
    """One of CREATE TEXT SEARCH CONFIGURATION. Its `name` is the whole value of own_value()."""

    def __init__(self, value: str) -> None:
        written = [part.partition("=") for part in value.rpartition(BEFORE_MAPPINGS)[2].split()]
        self._chains = {int(kind): tuple(chain.split(",")) for kind, _, chain in written if kind in _KIND_TEXTS}
        self.name, self.mappings = value, tuple(self._chains.items())
        self._analyzer = Analyzer(lru_cache(_REMEMBERED_TOKENS)(self._lexeme), True)
        self.lexeme, self.lexemes = self._analyzer.lexeme, self._analyzer.lexemes

    def _lexeme(self, kind: int, token: str) -> str | None:
        """`unaccent` passes the token on, and any other dictionary knows all tokens."""
        for name in self._chains.get(kind, ()):
            if name != UNACCENT:
                return dictionary(name).stem(lower(token))
            token = unaccent(token)
        return None


_own_configuration = lru_cache(64)(OwnConfiguration)
_dictionary = cache(Dictionary)
_CONFIGURATIONS: dict[str, Configuration] = {}


def configuration(name: str) -> Configuration:
    """Returns the configuration of a name. Raises UndefinedObject if there is none."""
    if (found := _CONFIGURATIONS.get(name)) is not None:
        return found
    if BEFORE_MAPPINGS in name:
        return _own_configuration(name)
    bare = bare_name(name)
    if bare not in NAMES:
        raise UndefinedObject(f'text search configuration "{bare}" does not exist; pg_ts_config lists those that do')
    return _CONFIGURATIONS.get(bare) or _CONFIGURATIONS.setdefault(bare, Configuration(bare))


def dictionary(name: str) -> Dictionary:
    """Returns the dictionary of a name. Raises UndefinedObject if there is none."""
    bare = bare_name(name)
    language = bare.removesuffix("_stem")
    if bare != SIMPLE and (language == bare or language not in LANGUAGES):
        raise UndefinedObject(f'text search dictionary "{bare}" does not exist; pg_ts_dict lists those that do')
    return _dictionary(language)


def version() -> str:
    """Changes whenever a text may get other lexemes. Indexes and tables record it: query/indexes/stems.py."""
    return f"{_ANALYSIS_VERSION}, stems {SNOWBALL}"
