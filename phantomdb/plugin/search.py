"""Search without a plan: analyzers, the lists of a text index with their scores, and the nearest vectors."""

from phantomdb.plugin._names import publish

__all__, __getattr__ = publish(
    globals(),
    {
        "phantomdb.core._ext.search.bm25": "ScoredTerm",
        "phantomdb.core._ext.search.vector_values": "MAX_DIMENSIONS",
        "phantomdb.core._ext.storage.transactions.transaction": "TransactionKeySpace",
        "phantomdb.core.catalog.keys": "ROWS_PREFIX",
        "phantomdb.core.indexes.registry": "method_of",
        "phantomdb.core.indexes.spread.asking": "InGroups",
        "phantomdb.core.indexes.text.analyzers": """
        LUCENE_ANALYZERS, TEXT_LANGUAGES, analyzer, lower_case, text_analyzer, without_diacritics""",
        "phantomdb.core.indexes.text.documents": "OTHER_PATHS, TextField, TextMapping, key_word",
        "phantomdb.core.indexes.text.paths": "TextLists",
        "phantomdb.core.indexes.text.selections": "AllOf, AnyOf, Selection, Word",
        "phantomdb.core.types.vectors.data_types": "Halfvec, Vector",
        "phantomdb.core.types.vectors.documents": "vector_at, vector_of",
    },
)
