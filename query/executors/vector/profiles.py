"""The parts of DuckDB's EXPLAIN (ANALYZE, FORMAT JSON) that EXPLAIN reads."""

from __future__ import annotations

from typing import Any, NotRequired, TypedDict


class OperatorProfile(TypedDict):
    """One operator. `timing`: in seconds, without its children."""

    type: str
    intermediate_rows: int
    timing: float
    extra_info: dict[str, Any]
    children: NotRequired[list[OperatorProfile]]


class VectorProfile(TypedDict):
    operator: list[OperatorProfile]
