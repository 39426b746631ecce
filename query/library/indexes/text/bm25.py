"""The index behind USING bm25: it analyses texts by a configuration of its own, and ranks rows by `text <@> query`.

    entry     index id | number of the column | lexeme | row key  ->  length of the text, positions
              index id | number of the column | ""     | row key  ->  length of the text

No entry has a count or a sum over rows, so writers share no key. The figures of BM25 are counted from the entries that
a statement sees, and are therefore those of an index that was built from its rows just now.

To the planner each column is two parts: the text, by which it ranks, and to_tsvector() of it, for `@@`.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, cast

from phantomdb.query.catalog.objects import Index, Table
from phantomdb.query.errors import InvalidParameterValue, UndefinedObject
from phantomdb.query.functions.properties import Operation
from phantomdb.query.indexes.conditions import Condition
from phantomdb.query.indexes.keys import OrderedKeys
from phantomdb.query.indexes.layout import IndexLayout, compiled
from phantomdb.query.indexes.method import SEARCH_COST, Part, Ranking, Search
from phantomdb.query.indexes.operator_classes import OperatorClass, register_operator_class
from phantomdb.query.indexes.registry import register_index_method
from phantomdb.query.indexes.scoring import SCORE, STRUCTURE
from phantomdb.query.indexes.terms import Sources, is_fixed, is_stored
from phantomdb.query.library._ext.search import add_vector, may_lack_positions
from phantomdb.query.library.indexes.text.method import VECTORS, LexemeMethod
from phantomdb.query.library.indexes.text.search import K1, B, Field, ranked, union
from phantomdb.query.library.text_search import configurations
from phantomdb.query.library.text_search.configurations import Configuration, configuration
from phantomdb.query.library.types.text_search.types import REGCONFIG
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.values import BIGINT, Type, Value

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import EntryReader
    from phantomdb.query.library._ext.search import Rows, ScoredTerm

LISTED_SHARE = 0.03  # of the rows, assumed to be in the lists of a search
POSTING_COST = 0.05  # of scoring one of them, in rows read in key order
_LARGEST = {"k1": 1000.0, "b": 1.0}


class Texts(OperatorClass):
    name, structure = "text_bm25_ops", STRUCTURE

    def takes(self, type_: Type) -> bool:
        return type_.is_text


class Parts(list[Part]):
    """The texts of one index, and then their tsvectors."""

    def __init__(self, index: Index, texts: Sequence[Part]) -> None:
        options = dict(index.options)
        self.configuration, self.text_count = configuration_of(index), len(texts)
        self.k1, self.b = float(options.get("k1", K1)), float(options.get("b", B))
        super().__init__(texts)
        if all(part.operator_class for part in texts):
            name = plan.Literal(REGCONFIG, self.configuration.name)
            self += [Part(Builder().call("to_tsvector", [name, part.expression]), VECTORS) for part in texts]

    def field(self, reader: EntryReader, keys: OrderedKeys, number: int, score: str = SCORE) -> Field:
        return Field(reader, keys.prefix_of((number,)), self.k1, self.b, uses_statistics=score == SCORE)

    def terms(self, field: Field, query: str) -> dict[bytes, ScoredTerm]:
        """By their lexemes. One that the query repeats counts once."""
        return {lexeme: field.term(lexeme) for lexeme, _ in self.configuration.lexemes(query)}

    def counts(self, text: str) -> dict[bytes, int]:
        """How often a text has each of its lexemes."""
        return Counter([lexeme for lexeme, _ in self.configuration.lexemes(text)])


class Bm25(LexemeMethod):
    name, option_names = STRUCTURE, frozenset({"text_config", "k1", "b"})
    ranks_exactly, value_cost = True, 40.0

    def check_options(self, options: Mapping[str, str]) -> None:
        if "text_config" not in options:
            raise InvalidParameterValue("an index USING bm25 needs a language: add WITH (text_config = 'english')")
        try:
            configuration(name := options["text_config"])
        except UndefinedObject:
            raise UndefinedObject(
                f'an index USING bm25 takes only a built-in text search configuration, such as "english"; "{name}" is '
                "not one"
            ) from None
        for name, largest in _LARGEST.items():
            try:
                value = float(options.get(name, 0))
            except ValueError:
                value = math.nan
            if not 0 <= value <= largest:
                raise InvalidParameterValue(f'option "{name}" must be a number from 0 to {largest:g}')

    def parts(self, index: Index, table: Table) -> Parts:
        return Parts(index, super().parts(index, table))

    def key_formats(self, index: Index, table: Table) -> tuple[str, ...] | None:
        texts = super().parts(index, table)
        if not all(part.operator_class for part in texts):
            return None
        return (f"{self.version} {configuration_of(index).name}; {configurations.version()}",) * len(texts)

    def keys(self, index: Index) -> OrderedKeys:
        """Returns the key codec that the index's layout has."""
        return OrderedKeys(index.id, self.key_types(()), [False] * 2, [False] * 2)

    def layout(self, index: Index, table: Table, positions: dict[int, int]) -> IndexLayout:
        layout, parts = super().layout(index, table, positions), self.parts(index, table)
        fields = [
            (layout.keys.prefix_of([number]), compiled(_text_of(part), positions))
            for number, part in enumerate(parts[parts.text_count :])
        ]

        def entries_of(row: Sequence[Value], row_key: bytes) -> dict[bytes, bytes]:
            entries: dict[bytes, bytes] = {}
            for field, evaluate in fields if layout.covers(row) else ():
                if (text := evaluate(row)) is not None:
                    vector = parts.configuration.tsvector(text)
                    counts = parts.counts(text) if may_lack_positions(vector) else None
                    add_vector(entries, field, vector, row_key, True, counts)
            return entries

        layout.entries = entries_of
        return layout

    def scan(
        self, reader: EntryReader, keys: OrderedKeys, parts: Sequence[Part], searches: Sequence[Search]
    ) -> Iterable[bytes] | None:
        return _matching(reader, keys, cast("Parts", parts), searches, {})

    def ordering(self, index: Index, table: Table, value: plan.Expression, sources: Sources) -> Condition | None:
        """Another index on the same text gives other scores."""
        if not isinstance(value, plan.Call) or value.operation is not Operation.SCORE:
            return None
        text, query, _, named, number = value.arguments[:5]
        if named != plan.Literal(BIGINT, index.id) or not (is_stored(text, sources) and is_fixed(query, sources)):
            return None
        return Condition(cast("int", cast("plan.Literal", number).value), value.name, (query,), value)

    def ranking_cost(self, row_count: float, conditions: Sequence[Condition]) -> float:
        return SEARCH_COST + row_count * LISTED_SHARE * POSTING_COST

    def count(self, reader: EntryReader, keys: OrderedKeys, parts: Sequence[Part], order: Search) -> None:
        own = cast("Parts", parts)
        own.terms(own.field(reader, keys, order.condition.part, order.condition.operator), order.values[0])

    def scored_part(self, index: Index, table: Table, text: plan.Expression) -> int | None:
        parts = self.parts(index, table)
        vectors = enumerate(parts[parts.text_count :])
        return next((at for at, vector in vectors if text in (_text_of(vector), parts[at].expression)), None)

    def ranked(
        self, reader: EntryReader, keys: OrderedKeys, parts: Sequence[Part], order: Search, searches: Sequence[Search]
    ) -> Ranking:
        own, number = cast("Parts", parts), order.condition.part
        field = own.field(reader, keys, number, order.condition.operator)
        terms = list(own.terms(field, order.values[0]).values())
        among = _matching(reader, keys, own, searches, {number: field})
        if among is None:
            return Ranking(ranked(terms), 0.0)
        if own.text_count == 1 or any(search.condition.part == own.text_count + number for search in searches):
            return Ranking(ranked(terms, among), None)
        # of the other rows that match, some have NULL as their text, and so as their score
        return Ranking(ranked(terms, among & union([term.rows for term in terms])), 0.0)


def configuration_of(index: Index) -> Configuration:
    """By which an index USING bm25 analyses its texts and the queries of `<@>`."""
    return configuration(dict(index.options)["text_config"])


def _text_of(vector: Part) -> plan.Expression:
    """The argument of to_tsvector(), which is the indexed value converted to text."""
    return cast("plan.Call", vector.expression).arguments[1]


def _matching(
    reader: EntryReader, keys: OrderedKeys, parts: Parts, searches: Sequence[Search], fields: dict[int, Field]
) -> Rows | None:
    """Returns the rows that match all searches. None: there are no searches. `fields`: those that the caller has read
    already, by their numbers."""
    found = None
    for condition, values in searches:
        number = condition.part - parts.text_count
        rows = (fields.get(number) or parts.field(reader, keys, number)).matching(values[0])
        found = rows if found is None else found & rows
    return found


METHOD = Bm25()
register_index_method(METHOD)
register_operator_class(Texts())
