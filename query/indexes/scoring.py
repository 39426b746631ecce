"""Which index has the statistics by which `text <@> query` scores a text."""

from __future__ import annotations

from phantomdb.query.catalog.objects import Index, Table
from phantomdb.query.indexes.implication import Premises
from phantomdb.query.indexes.registry import method_of
from phantomdb.query.plans import plan

STRUCTURE = "bm25"
SCORE = "bm25 score"  # `<@>` once its index is known: (text, query, table, index, number of the column[, as of])
ROW_SCORE = "bm25 row score"  # the same where rows are hidden: it uses no statistics, which would tell of them


def scoring_index(table: Table, text: plan.Expression, premises: Premises | None = None) -> tuple[Index, int] | None:
    """The index that scores a text, and the number of its column there. Columns in `text` have the ids of stored ones.
    Of several indexes the oldest counts, and a partial one only if there is no other: preferably one that has all
    rows which meet the `premises`, as that of a partition does."""

    def preference(index: Index) -> tuple[bool, bool, int]:
        return index.predicate is not None, premises is not None and premises.covered(index) is None, index.id

    for index in sorted(table.indexes, key=preference):
        may_score = index.structure == STRUCTURE and index.serves_reads
        if may_score and (number := method_of(index, table).scored_part(index, table, text)) is not None:
            return index, number
    return None
