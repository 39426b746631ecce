# Made by docs/make_plugin.py.
"""Indexes, for a frontend that reads them without a plan: the planner's choice and costs, and ranges of keys."""

from phantomdb.core.query.planning.access import ENTRY_COST, START_COST, Access, Figures, candidates_for_terms
from phantomdb.core.query.planning.access_terms import Choice, Term
from phantomdb.core.query.planning.selectivity import fraction_of
from phantomdb.core.query.rows.parts import ROW_COST, SORT_COST
from phantomdb.core.tables.index_layout import ByteRange, IndexLayout, OrderedKeys
from phantomdb.core.tables.class_ranges import class_range, denied_ranges

__all__ = [
    "ENTRY_COST",
    "ROW_COST",
    "SORT_COST",
    "START_COST",
    "Access",
    "ByteRange",
    "Choice",
    "Figures",
    "IndexLayout",
    "OrderedKeys",
    "Term",
    "candidates_for_terms",
    "class_range",
    "denied_ranges",
    "fraction_of",
]
