"""Words and phrases, as a search box takes them: the documents that a text index finds, the best first.

The score is the sum of BM25 over the words and the indexed fields, each field times its weight. The index answers
words and their negations. Phrases, case and diacritics are tested on the documents, as in MongoDB, where a phrase is
any part of an indexed string.
"""

from __future__ import annotations

from collections.abc import Iterable

from phantomdb.query.collections.search import PhraseQuery
from phantomdb.query.library.indexes.text import analyzers
from phantomdb.query.library.indexes.text.analyzers import lower_case, text_analyzer, without_diacritics
from phantomdb.query.library.indexes.text.documents import key_word
from phantomdb.query.library.indexes.text.paths import TextLists
from phantomdb.query.library.indexes.text.selections import AllOf, AnyOf, Word


class PhraseSearch:
    """One search. `equal`: values of the plain keys of the index, by path, which narrow it."""

    def __init__(self, lists: TextLists, query: PhraseQuery, equal: Iterable[tuple[str, object]]) -> None:
        self._lists, self._query = lists, query
        self._mapping = mapping = self._lists.mapping
        rules, _, language = mapping.default.analyzer.partition(".")
        name = f"{rules}.{query.language or language}"
        self._is_sensitive = query.keeps_case or query.keeps_diacritics
        self._wanted, self._denied = self._as_written(name, query.words), self._as_written(name, query.denied_words)
        self._phrases, self._denied_phrases = (
            list(map(self._folded, phrases)) for phrases in (query.phrases, query.denied_phrases)
        )
        self._words = self._in_all_fields(name, query.words)
        keys = [key_word(path, value) for path, value in equal if path in mapping.keys]
        denied = [] if self._is_sensitive else self._in_all_fields(name, query.denied_words)
        self._selection = AllOf([AnyOf(self._words), *keys], denied)
        self.is_exact = not (self._is_sensitive or self._phrases or self._denied_phrases)  # all that may match do

    def _in_all_fields(self, analyzer: str, text: str) -> list[Word]:
        fields, lexemes = self._mapping.fields.items(), dict(analyzers.analyzer(analyzer)(text))
        return [Word(path, lexeme, float(field.weight)) for lexeme in lexemes for path, field in fields]

    def ranked(self) -> Iterable[tuple[float, bytes]]:
        """Yields (minus the score, row key) of the documents that may match."""
        return self._lists.ranked(self._words, self._selection)

    def count(self) -> int:
        """The number of these documents."""
        return self._lists.count(self._selection)

    def matches(self, document: dict[str, object]) -> bool:
        """Whether one of these documents does."""
        if self.is_exact:
            return True
        texts = list(self._mapping.texts(document))
        if self._is_sensitive:
            lexemes = {lexeme for _, name, text in texts for lexeme in self._as_written(name, text)}
            if lexemes.isdisjoint(self._wanted) or not lexemes.isdisjoint(self._denied):
                return False
        whole = '"'.join([self._folded(text) for _, _, text in texts])  # no phrase has a quote, so none spans two
        return all(map(whole.__contains__, self._phrases)) and not any(map(whole.__contains__, self._denied_phrases))

    def _as_written(self, name: str, text: str) -> set[bytes]:
        """The lexemes of a text in the language of an analyzer, with case and diacritics as the search wants them."""
        query, language = self._query, name.partition(".")[2]
        analyse = text_analyzer(language, keeps_case=query.keeps_case, keeps_diacritics=query.keeps_diacritics)
        return {lexeme for lexeme, _ in analyse(text)}

    def _folded(self, text: str) -> str:
        """A text as phrases are compared. To Unicode and MongoDB, ` and ^ are diacritics, too."""
        text = text if self._query.keeps_case else lower_case(text)
        return text if self._query.keeps_diacritics else without_diacritics(text).replace("`", "").replace("^", "")
