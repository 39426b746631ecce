"""The inverted index, behind USING gin: a value is taken apart into terms, and each term lists the rows that have it.

    entry     index id | number of the part | term | row key

An operator class says which terms a value has, and which terms a row needs to meet a condition. The rows of a term are
in the order of their keys, so the lists of several terms are intersected without reading the longer ones in full. Two
writers of different rows share no key, and so never conflict in the index.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from hashlib import blake2b
from itertools import repeat
from typing import TYPE_CHECKING, Any

from msgspec import Struct

from phantomdb.query.errors import QueryError
from phantomdb.query.indexes.conditions import Condition
from phantomdb.query.indexes.keys import OrderedKeys
from phantomdb.query.indexes.method import IndexMethod, Part, Search
from phantomdb.query.indexes.operator_classes import OperatorClass
from phantomdb.query.indexes.registry import register_index_method
from phantomdb.query.plans import plan
from phantomdb.query.values import BYTES, INT, Type

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import EntryReader

TERM_BYTES = 48  # a longer term is stored as its hash
INTERSECTED_TERMS = 32  # of those that a row needs; the test of the row sees to the others


class Query(Struct, frozen=True):
    """A row can meet a condition only if it has `at_least` of the terms, which are distinct."""

    terms: Collection[bytes]
    at_least: int


def all_of(terms: Iterable[bytes]) -> Query | None:
    """The query for rows with every one of the terms; None if there are none, since any row may then match."""
    distinct = dict.fromkeys(terms)
    return Query(distinct, len(distinct)) if distinct else None


def any_of(terms: Iterable[bytes]) -> Query:
    """The query for rows with one of the terms."""
    return Query(dict.fromkeys(terms), 1)


class TermClass(OperatorClass):
    """An operator class of the inverted index."""

    structure = "inverted"

    def terms(self, value: Any, type_: Type) -> Iterable[bytes]:
        """The terms of a value that is not NULL. A term may come several times."""
        raise NotImplementedError

    def query(self, operator: str, values: Sequence[Any], type_: Type) -> Query | None:
        """The terms that a row needs for `indexed value OPERATOR values`; None: any row may meet that condition."""
        raise NotImplementedError

    def takes_argument(self, operator: str, argument: Type, type_: Type) -> bool:
        """Whether query() understands a first argument of this type."""
        return True


def shortened(term: bytes) -> bytes:
    """The term as an entry has it. Equal hashes only make a search read a row too many."""
    return term if len(term) <= TERM_BYTES else blake2b(term, digest_size=16).digest()


class Inverted(IndexMethod):
    name = "inverted"

    def key_types(self, parts: Sequence[Part]) -> list[Type]:
        return [INT, BYTES]

    def entries(self, parts: Sequence[Part], values: Sequence[object]) -> list[tuple[int, bytes]]:
        entries: list[tuple[int, bytes]] = []
        for number, (part, value) in enumerate(zip(parts, values, strict=True)):
            terms = () if value is None else list(part.operator_class.terms(value, part.type))
            are_short = max(map(len, terms), default=0) <= TERM_BYTES
            entries += zip(repeat(number), terms if are_short else map(shortened, terms))
        return entries

    def serves(self, part: Part, condition: Condition) -> bool:
        """Constants that give no terms, such as the pattern '%a%', leave the rows to a scan or another index."""
        operator, operator_class = condition.operator, part.operator_class
        if operator not in operator_class.operators:
            return False
        if not operator_class.takes_argument(operator, condition.arguments[0].type, part.type):
            return False
        values = [argument.value if isinstance(argument, plan.Literal) else None for argument in condition.arguments]
        try:
            return None in values or operator_class.query(operator, values, part.type) is not None
        except QueryError:  # the test of a row reports it
            return False

    def scan(
        self, reader: EntryReader, keys: OrderedKeys, parts: Sequence[Part], searches: Sequence[Search]
    ) -> Iterable[bytes] | None:
        needed: list[bytes] = []
        choices: list[set[bytes]] = []
        for condition, values in searches:
            part = parts[condition.part]
            query = part.operator_class.query(condition.operator, values, part.type)
            if query is None:
                continue
            prefixes = [
                keys.prefix + keys.encode((condition.part, term if len(term) <= TERM_BYTES else shortened(term)))
                for term in query.terms
            ]
            if query.at_least == len(prefixes):
                needed += prefixes[:: -(-len(prefixes) // INTERSECTED_TERMS)]
            else:
                choices.append(_with_some(reader, prefixes, query.at_least))
        if not choices:
            return reader.common_row_keys(needed) if needed else None
        chosen = set.intersection(*choices)
        return filter(chosen.__contains__, reader.common_row_keys(needed)) if needed and chosen else sorted(chosen)


def _with_some(reader: EntryReader, prefixes: Sequence[bytes], at_least: int) -> set[bytes]:
    """The row keys in at least so many of the lists."""
    lists: Iterator[Iterator[bytes]] = map(reader.row_keys, prefixes)
    if at_least == 1:
        return {row_key for row_keys in lists for row_key in row_keys}
    counts = Counter[bytes]()
    for row_keys in lists:
        counts.update(row_keys)
    return {row_key for row_key, count in counts.items() if count >= at_least}


register_index_method(Inverted())
