"""Indexes, for a frontend that reads them without a plan: the planner's choice and costs, and ranges of keys."""

from phantomdb.plugin._names import publish

__all__, __getattr__ = publish(
    globals(),
    {
        "phantomdb.core.query.planning.access": "ENTRY_COST, START_COST, Access, Figures, candidates_for_terms",
        "phantomdb.core.query.planning.access_terms": "Choice, Term",
        "phantomdb.core.query.planning.selectivity": "fraction_of",
        "phantomdb.core.query.rows.parts": "ROW_COST, SORT_COST",
        "phantomdb.core.tables.index_layout": "ByteRange, IndexLayout, OrderedKeys",
        "phantomdb.core.tables.class_ranges": "class_range, denied_ranges",
    },
)
