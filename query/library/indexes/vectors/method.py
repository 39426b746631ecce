"""What planning and the catalog ask of the index method for vectors."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from phantomdb.query.errors import (
    DatatypeMismatch,
    FeatureNotSupported,
    InvalidParameterValue,
    ProgramLimitExceeded,
    UndefinedObject,
)
from phantomdb.query.indexes.method import SEARCH_COST, IndexMethod, Part, Ranking, Search
from phantomdb.query.indexes.operator_classes import classes_of, register_operator_class
from phantomdb.query.indexes.registry import register_index_method
from phantomdb.query.library._ext.search import MAX_DIMENSIONS
from phantomdb.query.library.indexes.vectors.centres import SETS
from phantomdb.query.library.indexes.vectors.classes import CLASSES, STRUCTURE
from phantomdb.query.library.indexes.vectors.entries import VectorLayout
from phantomdb.query.library.indexes.vectors.ranking import nearest

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import EntryReader
    from phantomdb.query.catalog.objects import Index, Table
    from phantomdb.query.indexes.conditions import Condition
    from phantomdb.query.indexes.keys import OrderedKeys

CODE_COST = 0.01  # of scanning one code, in rows read in key order
ALL_SCANNED = 200_000  # a search of so many rows may well scan all their codes
# pgvector's options, with their least and greatest values. They tune structures that this index does not have.
_OPTIONS = {"hnsw": {"m": (2, 100), "ef_construction": (4, 1000)}, "ivfflat": {"lists": (1, 32768)}}


class Vectors(IndexMethod):
    name, version = STRUCTURE, 2
    option_names = frozenset().union(*_OPTIONS.values())
    is_approximate = True
    extra_rows = 60.0
    value_cost = 3.0
    searches_in_groups, settings = True, ("hnsw.ef_search", "ivfflat.probes")

    def check(self, index: Index, table: Table) -> None:
        for option, text in index.options:
            _check_option(index.method, option, text)
        if len(index.columns) > 1:
            raise FeatureNotSupported(f'access method "{index.method}" does not support multicolumn indexes')
        (column,), (part,) = index.columns, self.parts(index, table)
        if column.is_descending or column.nulls_first:
            raise FeatureNotSupported(f'access method "{index.method}" does not support ASC/DESC and NULLS options')
        if (name := column.operator_class) and name not in classes_of(STRUCTURE):
            raise UndefinedObject(f'operator class "{name}" does not exist for access method "{index.method}"')
        if name and (part.operator_class is None or part.operator_class.name != name):
            raise DatatypeMismatch(f'operator class "{name}" does not accept data type {part.type}')
        if part.operator_class is None:
            raise UndefinedObject(
                f'data type {part.type} has no default operator class for access method "{index.method}"'
            )
        if part.type.length is None:
            raise InvalidParameterValue(
                f"column does not have dimensions; declare them, or index a cast to {part.type.name}(n)"
            )
        if part.type.length > MAX_DIMENSIONS:
            raise ProgramLimitExceeded(f"column cannot have more than {MAX_DIMENSIONS} dimensions for an index")

    def layout(self, index: Index, table: Table, positions: dict[int, int]) -> VectorLayout:
        return VectorLayout(index, table.id, self.parts(index, table)[0], positions)

    def common_prefix(self, keys: OrderedKeys) -> bytes:
        return keys.prefix_of([SETS])

    def ranking_cost(self, row_count: float, conditions: Sequence[Condition]) -> float:
        return SEARCH_COST + CODE_COST * min(row_count, ALL_SCANNED + row_count / 10)

    def ranked(
        self, reader: EntryReader, keys: OrderedKeys, parts: Sequence[Part], order: Search, searches: Sequence[Search]
    ) -> Ranking:
        (part,) = parts
        return Ranking(nearest(reader, keys, part.operator_class, part.type.length or 1, order.values[0]))


def _check_option(using: str, name: str, text: str) -> None:
    if name not in _OPTIONS[using]:
        raise InvalidParameterValue(f'unrecognized parameter "{name}"')
    least, most = _OPTIONS[using][name]
    if not (text.isascii() and text.isdecimal() and len(text) < 10 and least <= int(text) <= most):
        raise InvalidParameterValue(
            f'value {text} out of bounds for option "{name}"',
            detail=f'Valid values are between "{least}" and "{most}".',
        )


register_index_method(Vectors())
for _class in CLASSES:
    register_operator_class(_class)
