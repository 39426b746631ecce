"""EXPLAIN of an operation: `query @explain { ... }` runs it and adds its plans and times to the response's extensions.

    {"explain": {"flight": {"node": "Nested Loop (left)", "rows": 100, "timeMs": 0.3, "inputs": [...]}}}

Each root field has one plan: the tree of the row executor's operators with their counts, or DuckDB's tree. For the
admin, `statements` beside `explain` has the plans of the SQL that fields in Python have run.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from graphql import DirectiveLocation, GraphQLDirective

from phantomdb.query.execution.queries import Profile
from phantomdb.query.executors.rows.parts import NodeSummary
from phantomdb.query.plans import plan

if TYPE_CHECKING:
    from phantomdb.query.sessions.session import Session

EXPLAIN = GraphQLDirective("explain", [DirectiveLocation.QUERY], description="Adds the query plans to the response.")


def explain_queries(
    session: Session, queries: Mapping[str, plan.Query], parameters: list[object], profiles: Sequence[Profile]
) -> dict[str, object]:
    """The extension for the queries of root fields, by response key. Queries that the vector executor has run are run
    again, to measure them."""
    plans: dict[str, object] = {}
    for name, query in queries.items():
        profile = next((profile for profile in profiles if profile.query is query), None)
        if profile is None:
            session.run_statement(
                lambda rows, query=query: session.executor.profiled(  # type: ignore[misc]
                    query, rows, parameters
                ),
                writes=False,
            )
            profile = (session.executor.profiles or [])[-1]
        plans[name] = _of_duckdb(profile.vector) if profile.summary is None else _of_rows(profile.summary)
    return {"explain": plans}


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
