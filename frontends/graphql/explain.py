"""EXPLAIN of an operation: `query @explain { ... }` runs it and adds its plans and times to the response's extensions.

    {"explain": {"flight": {"node": "Nested Loop (left)", "rows": 100, "timeMs": 0.3, "inputs": [...]}}}

Each root field has one plan: the tree of the row executor's operators with their counts, or DuckDB's tree. For the
admin, `statements` beside `explain` has the plans of the SQL that fields in Python have run.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from graphql import DirectiveLocation, GraphQLDirective

from phantomdb.plugin import measured_plan, plan

if TYPE_CHECKING:
    from phantomdb.plugin import Session

EXPLAIN = GraphQLDirective("explain", [DirectiveLocation.QUERY], description="Adds the query plans to the response.")


def explain_queries(session: Session, queries: Mapping[str, plan.Query], parameters: list[object]) -> dict[str, object]:
    """The extension for the queries of root fields, by response key."""
    return {"explain": {name: measured_plan(session, query, parameters) for name, query in queries.items()}}
