"""Picks the passages of a text that show why it matches a query, and marks the hits in them: ts_headline().

A cover is a shortest stretch of tokens that matches the query. Without MaxFragments the headline is the best cover,
widened or cut to between MinWords and MaxWords. With it, covers are cut into fragments, and the best ones are widened
on both sides. The choices are those of PostgreSQL 15.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Callable, Iterator
from functools import lru_cache
from itertools import accumulate, groupby
from operator import itemgetter
from typing import Any, NamedTuple

from phantomdb.query.errors import InvalidParameterValue, SyntaxFailure
from phantomdb.query.library._ext.text_search import WindowMatcher
from phantomdb.query.library._ext.text_search import tokens as split
from phantomdb.query.library.text_search import queries, tokens
from phantomdb.query.library.text_search.configurations import Configuration
from phantomdb.query.library.text_search.queries import Operand
from phantomdb.query.library.text_search.vectors import POSITION_MAX
from phantomdb.query.values import INT, TEXT
from phantomdb.query.values.casts import cast

_TAGS = tokens.named("tag")
_NO_WORDS = tokens.named("blank tag") | tokens.WHOLES
_NO_ENDS = tokens.SKIPPED | tokens.WHOLES | tokens.NUMBERS
_OPTION = re.compile(
    r"""(?:"((?:[^"]|"")*+)"|([^\s=]++)) \s*+=\s*+
        (?:E?'((?:[^']|'')*+)'|"((?:[^"]|"")*+)"|(?!["'])(.[^\s,]*+)) [\s,]*+""",
    re.DOTALL | re.VERBOSE,
)
_TRUE = frozenset({"1", "on", "true", "t", "y", "yes"})
_MARK_BYTES_MAX = 32767


class Options(NamedTuple):
    """Their names in SQL have no underscores."""

    max_words: int = 35
    min_words: int = 15
    short_word: int = 3  # a passage does not end with a word of at most so many bytes
    max_fragments: int = 0
    highlight_all: bool = False
    start_sel: str = "<b>"
    stop_sel: str = "</b>"
    fragment_delimiter: str = " ... "


def _settings(text: str) -> Iterator[tuple[str, str]]:
    at = len(text) - len(text.lstrip(", \t\r\n"))
    while at < len(text):
        if (match := _OPTION.match(text, at)) is None:
            raise SyntaxFailure(f'invalid parameter list format: "{text}"; write Name=value, Name="a value"')
        quoted_name, name, in_single, in_double, bare = match.groups("")
        yield (
            quoted_name or name,
            in_single.replace("''", "'").replace("\\\\", "\\") + in_double.replace('""', '"') + bare,
        )
        at = match.end()


@lru_cache(maxsize=64)
def options_of(text: str) -> Options:
    """Reads `Name=value, ...`. Raises SyntaxFailure, InvalidParameterValue or InvalidTextRepresentation."""
    fields = {field.replace("_", ""): field for field in Options._fields}
    given: dict[str, Any] = {}
    for name, value in _settings(text):
        if (field := fields.get(name.lower())) is None:
            raise InvalidParameterValue(f'unrecognized headline parameter: "{name}"')
        if len(value.encode()) > _MARK_BYTES_MAX:
            raise InvalidParameterValue(f'value for "{name}" is too long')
        kind = type(Options._field_defaults[field])
        given[field] = value.lower() in _TRUE if kind is bool else cast(value, TEXT, INT) if kind is int else value
    options = Options(**given)
    for is_wrong, message in (
        (options.min_words >= options.max_words, "MinWords should be less than MaxWords"),
        (options.min_words <= 0, "MinWords should be positive"),
        (options.short_word < 0, "ShortWord should be >= 0"),
        (options.max_fragments < 0, "MaxFragments should be >= 0"),
    ):
        if is_wrong and not options.highlight_all:
            raise InvalidParameterValue(message)
    return options


class _Token(NamedTuple):
    kind: int
    text: str
    is_hit: bool = False
    is_repeat: bool = False  # a token comes again for each further term that it is a hit of, but is shown once


class _Span(NamedTuple):
    first: int
    last: int


class _Fragment(NamedTuple):
    span: _Span
    hits: int
    uncounted: int  # as in PostgreSQL, a word right behind the cut makes it count as one word shorter


class _Text:
    """The tokens of a text, and its hits."""

    def __init__(
        self, configuration: Configuration, text: str, query: bytes, options: Options, check: Callable[[], None]
    ) -> None:
        self._options, self._check = options, check
        self._matcher = WindowMatcher(query)
        self._tokens: list[_Token] = []
        self._occurrences: list[int] = []  # the hits and their repeats
        self._read(configuration, text, query)
        self._words_before = list(accumulate([token.kind not in _NO_WORDS for token in self._tokens], initial=0))
        self._hits_before = list(accumulate([token.is_hit for token in self._tokens], initial=0))
        self._is_shown = [False] * len(self._tokens)

    def _read(self, configuration: Configuration, text: str, query: bytes) -> None:
        terms = [(number, item) for number, item in enumerate(queries.items(query)) if isinstance(item, Operand)]
        terms_of: dict[bytes | None, list[int]] = {None: [], b"": []}  # by lexeme
        position = 0
        for kind, written in split(text):
            lexeme = configuration.lexeme(kind, written)
            position += lexeme is not None
            if lexeme and lexeme not in terms_of:
                self._check()
                terms_of[lexeme] = [
                    number
                    for number, term in reversed(terms)
                    if lexeme == term.lexeme or (term.is_prefix and lexeme.startswith(term.lexeme))
                ]
            if not terms_of[lexeme]:
                self._tokens.append(_Token(kind, written))
            for count, number in enumerate(terms_of[lexeme]):
                self._matcher.add_hit(number, len(self._tokens), min(position, POSITION_MAX))
                self._occurrences.append(len(self._tokens))
                self._tokens.append(_Token(kind, written, not count, bool(count)))

    def _words(self, first: int, last: int) -> int:
        return self._words_before[last + 1] - self._words_before[first]

    def _hits(self, first: int, last: int) -> int:
        return self._hits_before[last + 1] - self._hits_before[first]

    def _is_good_end(self, at: int) -> bool:
        token = self._tokens[at]
        return token.is_hit or (token.kind not in _NO_ENDS and len(token.text.encode()) > self._options.short_word)

    def _end_after(self, first: int, words: int, limit: int) -> int:
        """The token at which so many words from `first` on are complete, or `limit` if that comes before."""
        return min(bisect_left(self._words_before, self._words_before[first] + words, first + 1) - 1, limit)

    def _covers(self) -> Iterator[_Span]:
        """Yields for each occurrence the cover that begins there, if there is one that is not very long."""
        longest = max(10 * self._options.max_words, 100) * max(self._options.max_fragments, 1)
        for number, first in enumerate(self._occurrences):
            self._check()
            for last in self._occurrences[number : bisect_left(self._occurrences, first + longest)]:
                if self._matcher.holds(first, last):
                    yield _Span(first, last)
                    break

    def _beginning(self) -> _Span:
        if self._options.min_words <= 0:
            return _Span(0, -1)
        return _Span(0, self._end_after(0, self._options.min_words, len(self._tokens) - 1))

    # ---------------------------------------------------------------- one passage

    def _passage_around(self, cover: _Span) -> _Span:
        least, most = self._options.min_words, self._options.max_words
        first, last = cover.first, self._end_after(cover.first, most, cover.last)

        def is_complete(end: int) -> bool:
            words = self._words(first, last)
            return words >= most or (words >= least and self._is_good_end(end))

        if self._words(first, last) >= most:
            words, at = most, min(last + 1, cover.last)
            while words > least and not self._is_good_end(at):
                words -= self._words(at, at)
                last = at = at - 1
            return _Span(first, last)
        while not is_complete(last) and last + 1 < len(self._tokens):
            last += 1
        if self._words(first, last) < least:
            while first and (first == cover.first or not is_complete(first)):
                first -= 1
        return _Span(first, last)

    def _best_passage(self) -> _Span:
        """One that holds its whole cover is best, then the one with most hits, then one that ends well."""

        def merit(pair: tuple[_Span, _Span]) -> tuple[bool, int, bool]:
            cover, passage = pair
            return passage.last >= cover.last, self._hits(*passage), self._is_good_end(passage.last)

        best = max(((cover, self._passage_around(cover)) for cover in self._covers()), key=merit, default=None)
        return self._beginning() if best is None else best[1]

    # ---------------------------------------------------------------- fragments

    def _fragments(self, cover: _Span) -> Iterator[_Fragment]:
        """Cuts a cover into pieces of at most MaxWords that begin and end with hits."""
        first = cover.first
        while first <= cover.last:
            while first < cover.last and not self._tokens[first].is_hit:
                first += 1
            cut = self._end_after(first, self._options.max_words, cover.last)
            last = min(cut + 1, cover.last)
            uncounted = self._words(cut + 1, last)
            if last < cover.last:
                while last > first and not self._tokens[last].is_hit:
                    last -= 1
            yield _Fragment(_Span(first, last), self._hits(first, cut), uncounted)
            first = last + 1

    def _widened(self, fragment: _Span, most: int) -> _Span:
        """Adds words on both sides, up to `most` and up to what is shown already."""
        first, last = fragment
        to_the_left = (most - self._words(first, last)) // 2
        while first and self._words(first, fragment.first - 1) < to_the_left and not self._is_shown[first - 1]:
            first -= 1
        while first < fragment.first and not self._is_good_end(first):
            first += 1
        while last + 1 < len(self._tokens) and self._words(first, last) < most and not self._is_shown[last + 1]:
            last += 1
        while last > fragment.last and not self._is_good_end(last):
            last -= 1
        return _Span(first, last)

    def _show_fragments(self) -> None:
        """Chooses the fragments to show. Those with most hits in fewest words come first."""
        fragments = [fragment for cover in self._covers() for fragment in self._fragments(cover)]
        fragments.sort(key=lambda fragment: (-fragment.hits, self._words(*fragment.span) - fragment.uncounted))
        shown: list[_Span] = []
        for fragment, _, uncounted in fragments:
            if len(shown) >= self._options.max_fragments:
                break
            self._check()
            if all(fragment.last < other.first or other.last < fragment.first for other in shown):
                shown.append(self._widened(fragment, self._options.max_words + uncounted))
                self._show(shown[-1])
        if not shown:
            self._show(self._beginning())

    # ---------------------------------------------------------------- the headline

    def _show(self, span: _Span) -> None:
        for at in range(span.first, span.last + 1):
            self._is_shown[at] = not self._tokens[at].is_repeat

    def _written(self, token: _Token) -> str:
        if token.kind in tokens.WHOLES:
            return ""
        if token.kind in _TAGS and not self._options.highlight_all:
            return " "
        return f"{self._options.start_sel}{token.text}{self._options.stop_sel}" if token.is_hit else token.text

    def headline(self) -> str:
        if self._options.max_fragments:
            self._show_fragments()
        else:
            self._show(_Span(0, len(self._tokens) - 1) if self._options.highlight_all else self._best_passage())
        pairs = [pair for pair in zip(self._is_shown, self._tokens, strict=True) if not pair[1].is_repeat]
        return self._options.fragment_delimiter.join(
            "".join([self._written(token) for _, token in run])
            for is_shown, run in groupby(pairs, itemgetter(0))
            if is_shown
        )


def headline(configuration: Configuration, text: str, query: bytes, options: Options, check: Callable[[], None]) -> str:
    """Returns the text of ts_headline(). `check` is called now and then, and may end the work by raising."""
    return _Text(configuration, text, query, options, check).headline()
