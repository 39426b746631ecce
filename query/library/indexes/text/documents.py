"""The lists of bm25.py for the texts inside documents: behind MongoDB's text indexes and Atlas's search indexes.

    entry     index id | path | lexeme | row key    ->  length of the texts at the path, how often they have the lexeme
              index id | path | ""     | row key    ->  that length
              index id | ".path" | value | row key      for an ordinary key of a compound index

Entries have no positions: a phrase is tested on the documents that have its words, so it is found in a text of any
length. The option `mapping` of an index is its TextMapping as JSON. No plan searches the index: paths.py does.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property, lru_cache
from typing import TYPE_CHECKING, Annotated

from msgspec import DecodeError, Meta, Struct, json, msgpack

from phantomdb.core._ext.codec import KeyCodec
from phantomdb.query.catalog.objects import FLEXIBLE_KEY, Index, Table
from phantomdb.query.errors import InvalidParameterValue
from phantomdb.query.indexes.documents import LABELS, check_search_index
from phantomdb.query.indexes.keys import OrderedKeys
from phantomdb.query.indexes.layout import IndexLayout
from phantomdb.query.indexes.method import IndexMethod, Part, Ranking, Search
from phantomdb.query.indexes.registry import register_index_method
from phantomdb.query.indexes.scoring import SCORE
from phantomdb.query.library._ext.search import add_counts
from phantomdb.query.library.indexes.text.analyzers import ANALYZERS, TEXT_LANGUAGES, analyzer, shortened
from phantomdb.query.library.indexes.text.search import Field
from phantomdb.query.library.indexes.text.selections import Fields, Selection, Word, best_first, terms_of
from phantomdb.query.library.text_search import configurations
from phantomdb.query.values import BYTES, TEXT, Kind, Value

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import EntryReader
    from phantomdb.query.indexes.access import Request
    from phantomdb.query.indexes.terms import Sources
    from phantomdb.query.plans import plan

OTHER_PATHS = "$**"  # among the fields: one field for the texts at all paths that are not named
PATH_LENGTH_MAX = 1000  # of a path that only a dynamic mapping names
_read_order = msgpack.Decoder(tuple[list[Word], Selection]).decode
_VALUES = KeyCodec([(int(Kind.ANY), False, False)])


class TextField(Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """How the texts at a path are analysed, and how queries for them are."""

    analyzer: str
    search_analyzer: str
    weight: Annotated[int, Meta(gt=0)] = 1


class TextMapping(Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True, dict=True):
    """Which texts of a document are indexed."""

    default: TextField
    fields: dict[str, TextField]  # by their paths
    dynamic: dict[str, bool] = {}  # by the path of an object: whether other paths in it are indexed, by `default`
    language_field: str = ""  # in any object, the member that names the language of its texts
    keys: tuple[str, ...] = ()  # the paths whose values narrow a search down

    def field(self, path: str) -> TextField:
        return self.fields.get(path, self.default)

    def texts(self, document: Mapping[str, object]) -> Iterator[tuple[str, str, str]]:
        """(path, analyzer, text) for each indexed text. A path leads through arrays."""
        return self._texts(document, "", "", self.dynamic.get("", False))

    def _texts(self, value: object, path: str, override: str, is_dynamic: bool) -> Iterator[tuple[str, str, str]]:
        has_all = OTHER_PATHS in self.fields
        if type(value) is str:
            if path in self.fields or (is_dynamic and len(path) <= PATH_LENGTH_MAX):
                yield path, override or self.field(path).analyzer, value
            elif has_all:
                yield OTHER_PATHS, override or self.default.analyzer, value
        elif isinstance(value, list) and not {str, dict, list}.isdisjoint(map(type, value)):  # vectors are long
            for item in value:
                if isinstance(item, (str, dict)) or ((has_all or is_dynamic) and isinstance(item, list)):
                    yield from self._texts(item, path, override, is_dynamic)
        elif isinstance(value, dict):
            is_dynamic = self.dynamic.get(path, is_dynamic)
            language = value.get(self.language_field) if self.language_field else None
            if isinstance(language, str) and language.lower() in TEXT_LANGUAGES:
                override = f"mongodb.{TEXT_LANGUAGES[language.lower()]}"
            for name, member in value.items():
                inner = f"{path}.{name}" if path else name
                if is_dynamic or inner in self._named or (has_all and name != self.language_field):
                    yield from self._texts(member, inner, override, is_dynamic)

    @cached_property
    def _named(self) -> frozenset[str]:
        """The paths that it names, and those on the way to them."""
        paths = [path.split(".") for path in (*self.fields, *self.dynamic)]
        return frozenset([".".join(steps[: count + 1]) for steps in paths for count in range(len(steps))])


@lru_cache(maxsize=1000)
def _read_mapping(text: str) -> TextMapping:
    try:
        mapping = json.decode(text, type=TextMapping)
    except DecodeError as error:
        raise InvalidParameterValue(f'invalid value for option "mapping": {error}') from None
    for field in (mapping.default, *mapping.fields.values()):
        if unknown := {field.analyzer, field.search_analyzer} - ANALYZERS:
            raise InvalidParameterValue(f'analyzer "{min(unknown)}" does not exist')
    return mapping


def mapping_of(index: Index) -> TextMapping:
    return _read_mapping(dict(index.options).get("mapping", ""))


def key_word(path: str, value: object) -> Word:
    """What a document has for a single value at one of a mapping's keys: the same for equal numbers of any types."""
    return Word(f".{path}", shortened(_VALUES.encode((value,))))


def _scalars(value: object, steps: Sequence[str]) -> Iterator[object]:
    """The single values at a path."""
    if isinstance(value, list):
        for item in value:
            yield from _scalars(item, steps)
    elif isinstance(value, dict):
        yield from _scalars(value.get(steps[0]), steps[1:]) if steps else ()
    elif value is not None and not steps:
        yield value


class DocumentTexts(IndexMethod):
    name, option_names = "document_texts", LABELS | {"mapping"}
    version = 2
    searches_in_groups = has_counts = ranks_exactly = True

    def check(self, index: Index, table: Table) -> None:
        check_search_index(index, table)
        mapping_of(index)

    def key_formats(self, index: Index, table: Table) -> tuple[str, ...]:
        return (f"{self.version}; {configurations.version()}",)

    def layout(self, index: Index, table: Table, positions: dict[int, int]) -> IndexLayout:
        keys, mapping = OrderedKeys(index.id, [TEXT, BYTES], [False] * 2, [False] * 2), mapping_of(index)
        inputs = identity, fields = [positions[column.id] for column in table.columns[:2]]
        layout = IndexLayout(index, keys, positions, inputs, lambda _row: ())

        def entries_of(row: Sequence[Value], row_key: bytes) -> dict[bytes, bytes]:
            entries: dict[bytes, bytes] = {}
            if not (isinstance(members := row[fields], dict) and layout.covers(row)):
                return entries
            document = {FLEXIBLE_KEY: row[identity], **members}
            lexemes: defaultdict[str, list[bytes]] = defaultdict(list)
            for path, name, text in mapping.texts(document):
                lexemes[path] += [lexeme for lexeme, _ in analyzer(name)(text)]
            for path in mapping.keys if lexemes else ():
                for value in _scalars(document, path.split(".")):
                    word = key_word(path, value)
                    lexemes[word.path].append(word.lexeme)
            for path, found in lexemes.items():
                add_counts(entries, keys.prefix_of([path]), Counter(found), row_key)
            return entries

        layout.entries = entries_of
        return layout

    def match(self, index: Index, request: Request, covered: Sequence[plan.Expression]) -> None:
        return None

    def ordering(self, index: Index, table: Table, value: plan.Expression, sources: Sources) -> None:
        return None

    def count(self, reader: EntryReader, keys: OrderedKeys, parts: Sequence[Part], order: Search) -> None:
        terms_of(fields_of(reader, keys, order.condition.operator), _read_order(order.values[0])[0])

    def ranked(
        self, reader: EntryReader, keys: OrderedKeys, parts: Sequence[Part], order: Search, searches: Sequence[Search]
    ) -> Ranking:
        """The value of `order` has the words to score by, and a selection."""
        fields = fields_of(reader, keys, order.condition.operator)
        return Ranking(best_first(fields, *_read_order(order.values[0])), None)


def fields_of(reader: EntryReader, keys: OrderedKeys, score: str) -> Fields:
    """The lists of an index of this method. Each use is a chance to cancel a search for many words."""
    known: dict[str, Field] = {}

    def field(path: str) -> Field:
        if reader.check is not None:
            reader.check()
        if path not in known:
            known[path] = Field(reader, keys.prefix_of([path]), uses_statistics=score == SCORE)
        return known[path]

    return field


METHOD = DocumentTexts()
register_index_method(METHOD)
