"""Aggregation pipelines: each stage is a function from documents to documents, and a pipeline is their composition.

    compile_pipeline([{"$match": {...}}, {"$group": {...}}], Context(...))(documents)  ->  an iterator

Most stages hold one document at a time. $sort holds all (with a $limit after it, only so many), $group a state for each
group, $bucketAuto, $facet, $setWindowFields, $densify and $fill all, $sample its size. Stages reach other collections
through the functions of the context. STAGES lists the supported stages, UNSUPPORTED the others of MongoDB."""

from __future__ import annotations

from phantomdb.frontends.document.stages import documents, gaps, groups, joins, windows
from phantomdb.frontends.document.stages.base import (
    SEARCHES,
    STAGES,
    STATISTICS,
    UNSUPPORTED,
    Context,
    Pipeline,
    Stage,
    compile_pipeline,
    compile_stages,
    first_of_order,
    leading_filter,
    run_stages,
)

__all__ = [
    "FAMILIES",
    "SEARCHES",
    "STAGES",
    "STATISTICS",
    "UNSUPPORTED",
    "Context",
    "Pipeline",
    "Stage",
    "compile_pipeline",
    "compile_stages",
    "first_of_order",
    "leading_filter",
    "run_stages",
]

FAMILIES = (documents, groups, joins, windows, gaps)
