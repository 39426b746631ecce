"""Documents by the values at a path: a $lookup into a collection without an index for it reads the collection once.

    path town    {"town": "a"}  {"town": ["a", "b"]}      "a" -> both    "b" -> the second

With arrays this may give too many documents, but never too few: the filter of the $lookup then tests them again.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from phantomdb.frontends.document import values
from phantomdb.frontends.document.column_order import Types, order_key_in
from phantomdb.frontends.document.filters.compiler import compile_filter
from phantomdb.frontends.document.filters.conjuncts import is_regex
from phantomdb.frontends.document.values import Document, OrderKey
from phantomdb.plugin import KeyedSpool, Spool

MOST_DOCUMENTS = 100_000


class DocumentsByField:
    """A hash table of documents by the value at a path. It may be used only if `is_whole` says that it has all
    documents."""

    def __init__(self, documents: Iterable[Document], path: str, types: Types) -> None:
        """`types`: of the value at the path, if different texts may be equal in it."""
        self._key = order_key_in(types)
        self._steps = tuple(path.split("."))
        self._documents: Spool[bytes] = Spool("hash join")
        self._by_key: KeyedSpool[OrderKey, int] = KeyedSpool("hash join")
        self._ambiguous: set[int] = set()  # documents with arrays or objects at the path
        self.is_whole = not any(step.isdigit() for step in self._steps)
        for number, document in enumerate(documents if self.is_whole else ()):
            if number == MOST_DOCUMENTS:
                self.is_whole = False
                return
            self._documents.append(values.pack(document))
            leaves = list(_leaves(document, self._steps))
            if len(leaves) != 1 or isinstance(leaves[0], list | dict):
                self._ambiguous.add(number)
            for key in set(map(self._key, leaves)):
                self._by_key.append(key, number)

    @staticmethod
    def serves(wanted: list[object]) -> bool:
        """Whether the table can find these values. It cannot find null, which also matches missing fields, nor a regex,
        which may be a pattern or a value."""
        return not any(value is None or is_regex(value) for value in wanted)

    def find(self, wanted: list[object], filter_: Mapping[str, object]) -> Iterator[Document]:
        """The documents that have one of the values, in their original order."""
        numbers = sorted({number for value in wanted for number in self._by_key[self._key(value)]})
        test = None if self._ambiguous.isdisjoint(numbers) else compile_filter(filter_).matches
        for number in numbers:
            document = values.decode(self._documents[number])
            if test is None or test(document):
                yield document


def _leaves(value: object, steps: tuple[str, ...]) -> Iterator[object]:
    """All values that a path leads to: arrays and their elements."""
    if isinstance(value, list):
        if not steps:
            yield value
        for item in value:
            yield from _leaves(item, steps)
    elif not steps:
        yield value
    elif isinstance(value, dict) and steps[0] in value:
        yield from _leaves(value[steps[0]], steps[1:])
