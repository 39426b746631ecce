"""The measured plan of a query as plain data, for a frontend that adds it to its response.

{"node": "Nested Loop (left)", "rows": 100, "timeMs": 0.3, "inputs": [...]}
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from phantomdb.query.executors.rows.parts import NodeSummary
    from phantomdb.query.plans import plan
    from phantomdb.query.sessions.session import Session


def measured_plan(session: Session, query: plan.Query, parameters: Sequence[object]) -> dict[str, object]:
    """For a query that has run while the session's executor kept profiles. One that the vector executor has run is run
    again, to measure it."""
    executor = session.executor
    assert executor.profiles is not None
    profile = next((profile for profile in executor.profiles if profile.query is query), None)
    if profile is None:
        session.run_statement(lambda rows: executor.profiled(query, rows, parameters), writes=False)
        profile = executor.profiles[-1]
    return _of_duckdb(profile.vector) if profile.summary is None else _of_rows(profile.summary)


def _of_rows(shown: NodeSummary) -> dict[str, object]:
    node: dict[str, object] = {"node": shown.name, "estimatedRows": round(shown.estimated_rows)}
    node |= {name.lower(): detail for name, detail in shown.details.items() if isinstance(detail, str)}
    if (operator := shown.operator) is not None:
        node |= {"rows": operator.rows, "loops": operator.loops, "timeMs": round(operator.seconds * 1000, 3)}
    return node | {"inputs": [_of_rows(part) for part in shown.inputs]}


def _of_duckdb(profile: Any) -> dict[str, object]:
    """Names and row counts only, without the texts of DuckDB's own plan."""
    parts = [_of_duckdb(part) for key in ("operator", "children") for part in _objects_in((profile or {}).get(key))]
    name = str((profile or {}).get("type") or (profile or {}).get("operator_type") or "DuckDB")
    node: dict[str, object] = {"node": name}
    for key, shown in (("cardinality", "rows"), ("operator_cardinality", "rows")):
        if isinstance(value := (profile or {}).get(key), int):
            node[shown] = value
    return node | {"inputs": parts}


def _objects_in(value: object) -> list[object]:
    return [part for part in value if isinstance(part, dict)] if isinstance(value, list) else []
