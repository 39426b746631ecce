# Made by docs/make_plugin.py.
"""Search without a plan: analyzers, the lists of a text index with their scores, and the nearest vectors."""

from phantomdb.core._ext.search.bm25 import ScoredTerm
from phantomdb.core._ext.search.vector_values import MAX_DIMENSIONS
from phantomdb.core._ext.storage.transactions.transaction import TransactionKeySpace
from phantomdb.core.catalog.keys import ROWS_PREFIX
from phantomdb.core.indexes.registry import method_of
from phantomdb.core.indexes.spread.asking import InGroups
from phantomdb.core.indexes.text.analyzers import (
    LUCENE_ANALYZERS,
    TEXT_LANGUAGES,
    analyzer,
    lower_case,
    text_analyzer,
    without_diacritics,
)
from phantomdb.core.indexes.text.documents import OTHER_PATHS, TextField, TextMapping, key_word
from phantomdb.core.indexes.text.paths import TextLists
from phantomdb.core.indexes.text.selections import AllOf, AnyOf, Selection, Word
from phantomdb.core.types.vectors.data_types import Halfvec, Vector
from phantomdb.core.types.vectors.documents import vector_at, vector_of

__all__ = [
    "LUCENE_ANALYZERS",
    "MAX_DIMENSIONS",
    "OTHER_PATHS",
    "ROWS_PREFIX",
    "TEXT_LANGUAGES",
    "AllOf",
    "AnyOf",
    "Halfvec",
    "InGroups",
    "ScoredTerm",
    "Selection",
    "TextField",
    "TextLists",
    "TextMapping",
    "TransactionKeySpace",
    "Vector",
    "Word",
    "analyzer",
    "key_word",
    "lower_case",
    "method_of",
    "text_analyzer",
    "vector_at",
    "vector_of",
    "without_diacritics",
]
