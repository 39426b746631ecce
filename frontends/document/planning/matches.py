"""Index dive: counts the index entries of a pipeline's leading $match, to choose between the stages and a plan.

A plan costs as much as running the stages over some hundred documents, and each new value needs a new plan. There are
no statistics of the values at a path, and counting a hundred entries costs little beside either way.

A plan that is kept runs faster than the stages over some dozen documents. Whether a pipeline will come again is the ski
rental problem: the stages run until its runs together have read as many documents as a plan costs.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from phantomdb.frontends.document.filters.compiler import TRUE, Filter
from phantomdb.frontends.document.planning import plans
from phantomdb.frontends.document.storage.documents import Documents, PlainDocuments

if TYPE_CHECKING:
    from phantomdb.frontends.document.stages.base import Pipeline
    from phantomdb.plugin import AccessPath

# The cost of a document in the stages, in rows of plans.LEAST_ROWS.
GROUPED_COST = 4  # the scan itself groups it
DECODED_COST = 20
SLOW_COST = 50  # it is converted from a row, or unwound or joined
KEPT_PLAN_RUNS = 5  # runs of a kept plan that take as long as its first


class TooManyDocuments(Exception):
    """The stages have made many documents of few, so that a plan is faster after all."""


def too_many(documents: Documents, cost: int = DECODED_COST) -> int:
    """The number of documents from which a plan is faster than the stages."""
    return plans.LEAST_ROWS // (cost if isinstance(documents, PlainDocuments) else SLOW_COST)


def path_to_few(
    documents: Documents, access: AccessPath, filter_: Filter, limit: int, bound: int, *, in_key_order: bool
) -> tuple[AccessPath | None, int]:
    """Returns an access path that reads fewer than `bound` documents, if `access` does, and the entries that were
    counted; None: a plan is better. `limit`: the first so many matches are enough; 0: all are needed. `in_key_order`:
    the order of the documents decides ties, which a plan decides by the row key."""
    is_narrow = bool(access.parts) or (access.planned is not None and not access.planned.is_everything)
    if 0 < limit < bound and (is_narrow or filter_.tree == TRUE):
        return access, 0
    # On a sharded table each document costs a round trip, which a plan saves.
    if not is_narrow or len(access.ranges) >= bound or documents.table.table.spread_by:
        return None, 0
    if (entries := access.few_entries(documents.core, bound)) is None:
        return None, 0
    if in_key_order and not _is_in_key_order(access):
        access = documents.at_keys(sorted(access.row_keys(documents.table.layout, entries)))
    return access, sum(map(len, entries))


def _is_in_key_order(access: AccessPath) -> bool:
    if access.planned is None or access.is_reverse:
        return False
    return access.index is None or (
        len(access.ranges) == 1 and len(access.planned.equal) == len(access.index.index.columns)
    )


def has_ties(pipeline: Pipeline) -> bool:
    """Whether a valid pipeline sorts, or takes the first or last document of a group."""
    for stage in pipeline:
        if "$sort" in stage:
            return True
        for field in stage.get("$group", {}).values():
            if isinstance(field, (dict, Mapping)) and ("$first" in field or "$last" in field):
                return True
    return False
