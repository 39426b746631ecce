"""EXPLAIN: the plan of a statement as text, JSON, XML or YAML, and with ANALYZE what running it took.

    EXPLAIN SELECT * FROM t WHERE id = 1

    Project
      Output: id, name
      ->  Scan on t  (estimated rows=1)
            Access: index t_pkey of t: 1 equal
    Fast Path: read
    Executor: rows

EXPLAIN shows what runs: the row executor's own tree, or the optimized plan that DuckDB gets. ANALYZE runs the statement
and adds rows, loops and time of each node; if the vector executor ran it, those of DuckDB's operators. For the whole it
shows rows, time, the trips to groups, and what all sessions read from the storage meanwhile. If the vector executor
finds the rows of a change, only the whole is measured.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.core.support import traffic
from phantomdb.frontends.sql._ext import fast_key, parameter_values
from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.parameters import Parameters
from phantomdb.frontends.sql.plan_cache import BoundStatement
from phantomdb.frontends.sql.settings import options_of
from phantomdb.frontends.sql.settings.checks import is_true
from phantomdb.frontends.sql.syntax.parse import Statement, location_of
from phantomdb.frontends.sql.utility.prepared import prepared_call
from phantomdb.query import context
from phantomdb.query.catalog.objects import Table
from phantomdb.query.errors import FeatureNotSupported, InvalidParameterValue
from phantomdb.query.execution.queries import Profile
from phantomdb.query.explain.trees import ExplainedNode, Operators, Tree, groups_of, of_rows
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import only_reads
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.result import Result, result_of
from phantomdb.query.values import JSON, TEXT

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_SWITCHES = ("analyze", "verbose", "costs", "settings", "buffers", "wal", "timing", "summary", "memory")
_EXECUTORS = {True: "rows", False: "vector (DuckDB over Arrow)"}


def run(sql: BaseSqlSession, statement: Statement, node: pg.ExplainStmt, parameters: Parameters) -> Result:
    """Runs EXPLAIN. Raises the errors of the explained statement, and FeatureNotSupported if that has no plan."""
    options = _options(node.get("options", []))
    statement = statement.inner(node["query"])
    if statement.kind == "ExecuteStmt":
        statement, parameters = prepared_call(sql, statement, node["query"]["ExecuteStmt"], parameters)
    elif statement.kind not in ("SelectStmt", "InsertStmt", "UpdateStmt", "DeleteStmt", "MergeStmt"):
        raise FeatureNotSupported("EXPLAIN of DDL or a cursor; explain its query", position=location_of(node["query"]))
    started = time.perf_counter()
    return sql.bound(statement, parameters, lambda bound: _explained(sql, bound, parameters, options, started))


def _explained(
    sql: BaseSqlSession, bound: BoundStatement, parameters: Parameters, options: dict[str, str], started: float
) -> Result:
    planning_ms = (time.perf_counter() - started) * 1000
    with sql.session.failing():
        bound, parameters = _as_it_runs(sql, bound, parameters)
    profiles: list[Profile] = []
    measured: dict[str, float] = {}
    if "analyze" in options:
        profiles, measured = _measured(sql, bound, parameters)
        measured = {"Planning Time": round(planning_ms, 3), **measured}
    values = parameter_values(bound.keys, parameters)
    with context.use(context.StatementContext(catalog=sql.session.catalog)):  # for the names of users' functions
        root, is_for_rows = _statement(sql, bound.statement, values, "verbose" in options, profiles)
    summary: dict[str, object] = {
        "Fast Path": _fast_path(sql, bound, parameters, is_for_rows and not root.has_fragments),
        "Executor": _EXECUTORS[is_for_rows],
        **measured,
    }
    if options["format"] == "json":
        return result_of(["QUERY PLAN"], [JSON], [([{"Plan": _as_json(root), **summary}],)], "EXPLAIN")
    if options["format"] != "text":
        from phantomdb.frontends.sql.explain.formats import as_xml, as_yaml

        spelled = (as_xml if options["format"] == "xml" else as_yaml)({"Plan": _as_json(root), **summary})
        return result_of(["QUERY PLAN"], [TEXT], [(spelled,)], "EXPLAIN")
    lines = [*_lines(root, 0), *(f"{name}: {_shown_metric(name, value)}" for name, value in summary.items())]
    return result_of(["QUERY PLAN"], [TEXT], [(line,) for line in lines], "EXPLAIN")


def _as_it_runs(
    sql: BaseSqlSession, bound: BoundStatement, parameters: Parameters
) -> tuple[BoundStatement, Parameters]:
    """Returns the statement with the views in it, for a role that rules concern. Raises InsufficientPrivilege if the
    rules hide something."""
    session, catalog = sql.session, sql.session.catalog
    guarded, rights = session.guarded(bound.statement, catalog), session.identity.limited_rights(catalog)
    if guarded is None or rights is None:
        return bound, parameters
    if not session.sees_plans:
        tables = [item for item in map(catalog.get, guarded.used) if isinstance(item, Table)]
        rights.require_statistics("EXPLAIN", tables)
    values = guarded.parameters(session, parameter_values(bound.keys, parameters))
    return replace(bound, statement=guarded.statement, keys=tuple(range(len(values)))), values


def _options(nodes: list[pg.Node]) -> dict[str, str]:
    """Returns the options by name, without those that are off."""
    options = options_of(nodes, {*_SWITCHES, "format"}, "EXPLAIN")
    output_format = options.pop("format", "text").lower()
    if output_format not in ("text", "json", "xml", "yaml"):
        raise InvalidParameterValue(
            f'unrecognized value for EXPLAIN option "format": "{output_format}"', position=location_of(nodes)
        )
    return {"format": output_format} | {name: value for name, value in options.items() if is_true(value, name)}


def _measured(
    sql: BaseSqlSession, bound: BoundStatement, parameters: Parameters
) -> tuple[list[Profile], dict[str, float]]:
    """Runs the statement. (profiles of its queries, summary of the whole)"""
    session = sql.session
    values = parameter_values(bound.keys, parameters)
    statement = bound.statement
    store = session.engine.store
    before, earlier = store.stats(), traffic.claim()
    started = time.perf_counter()
    profiles = session.executor.profiles = []
    try:
        if isinstance(statement, plan.Query) and only_reads(statement):
            count = session.run_statement(lambda rows: session.executor.profiled(statement, rows, values), writes=False)
        else:
            result = session.execute(statement, values)
            count = len(result) if result.has_rows else result.row_count
    finally:
        session.executor.profiles, own = None, traffic.claim()
        traffic.add(earlier)  # both stay in the totals of this statement
        traffic.add(own)
    elapsed_ms = (time.perf_counter() - started) * 1000
    after = store.stats()
    of_groups = {"Groups Asked": own.groups.bit_count(), "Trips": own.trips, "Bytes Transferred": own.size}
    return profiles, {
        "Execution Time": round(elapsed_ms, 3),
        "Actual Rows": count,
        "Blocks Read": after["block_reads"] - before["block_reads"],
        "Bytes Read": after["block_read_bytes"] - before["block_read_bytes"],
        **(of_groups if store.engine.has_rules else {}),
    }


# -------------------------------------------------------------------- plans


def _statement(
    sql: BaseSqlSession,
    statement: plan.Statement,
    values: Sequence[object],
    is_verbose: bool,
    profiles: Sequence[Profile],
) -> tuple[ExplainedNode, bool]:
    """Returns (what is shown, whether the row executor runs it)."""
    catalog, engine = sql.session.catalog, sql.session.engine
    tree = Tree(catalog, engine.statistics, is_verbose, engine.existing("copies"), partial(groups_of, engine))
    statement = sql.session.executor.as_it_runs(statement)
    if isinstance(statement, plan.Query):
        return _query(sql, statement, values, tree, profiles)
    if isinstance(statement, plan.Insert) and isinstance(statement.source, plan.Values):
        source, is_for_rows = tree.node(statement.source), True
    else:
        query = sql.session.executor.source_of(statement)
        source, is_for_rows = _query(sql, query, values, tree, profiles)
    changed = catalog.relation(statement.table)
    shown = ExplainedNode(f"{type(statement).__name__} on {changed.name}", {}, [source])
    if (
        isinstance(statement, plan.Insert)
        and isinstance(changed, Table)
        and (groups := tree.groups_of(changed)) is not None
    ):
        shown.details["Groups"] = f"that of each row, of {groups}"
    if isinstance(statement, plan.Insert) and statement.on_conflict is not None:
        shown.details["Conflict Resolution"] = "UPDATE" if statement.on_conflict.assignments else "NOTHING"
    return shown, is_for_rows


def _query(
    sql: BaseSqlSession,
    query: plan.Query,
    values: Sequence[object],
    tree: Tree,
    profiles: Sequence[Profile],
) -> tuple[ExplainedNode, bool]:
    measured = next((profile for profile in profiles if profile.query is query), None)
    rows = sql.session.transaction_state.rows
    core = None if rows is None else rows.transaction.core
    prepared = sql.session.executor.prepared.of(query, tree.catalog).for_run(core, values)
    only, distributed = sql.session.settings.only_executor, None
    if measured is not None:
        has_fragments = any(isinstance(part, plan.GivenRows) for part in walk(measured.ran))
        distributed = prepared.variant(values).distributed(core) if has_fragments else None
    elif prepared.may_have_fragments and only is None and (variant := prepared.variant(values)).is_for_vector:
        distributed = variant.distributed(core)
        prepared = variant.without_fragments() if distributed is None and variant.has_fragments else prepared
    if distributed is not None:
        prepared = distributed.rest()
    elif only is not None:
        prepared = prepared.without_fragments()
    if measured is not None and measured.vector is not None:
        shown, is_for_rows = Operators(measured.ran or query, tree.catalog, measured.ways).tree(measured.vector), False
    elif measured is not None and measured.summary is not None:
        shown, is_for_rows = of_rows(measured.summary, is_measured=True), True
    else:
        row_plan = None if only == "vector" or profiles else prepared.variant(values).row_plan(is_forced=only == "row")
        if row_plan is None and only is None and not profiles:
            row_plan = prepared.exact_plan()
        is_for_rows = row_plan is not None
        if row_plan is None or tree.is_verbose:
            shown = tree.node(prepared.query.plan)
        else:
            shown = of_rows(row_plan.summary, is_measured=False)
    if distributed is not None:
        from phantomdb.query.explain.fragments import add_fragments

        add_fragments(shown, distributed, tree)
    return shown, is_for_rows


# -------------------------------------------------------------------- formats


def _lines(shown: ExplainedNode, depth: int) -> list[str]:
    indent = "" if depth == 0 else " " * (6 * depth - 4)
    rows = "" if shown.estimated_rows is None else f"  (estimated rows={round(shown.estimated_rows)})"
    if shown.actual_rows is not None:
        rows += f"  (actual rows={shown.actual_rows} loops={shown.loops} time={shown.time_ms:.3f} ms)"
    lines = [f"{indent}{'->  ' if depth else ''}{shown.name}{rows}"]
    inside = " " * (6 * depth + 2)
    lines += [f"{inside}{name}: {text}" for name, text in shown.details.items()]
    for item in shown.inputs:
        lines += _lines(item, depth + 1)
    return lines


def _shown_metric(name: str, value: object) -> str:
    return f"{value:.3f} ms" if name.endswith("Time") else str(value)


def _as_json(shown: ExplainedNode) -> dict[str, object]:
    node: dict[str, object] = {"Node Type": shown.name, **shown.details}
    if shown.join_type is not None:
        node["Join Type"] = shown.join_type
    if shown.estimated_rows is not None:
        node["Plan Rows"] = round(shown.estimated_rows)
    if shown.actual_rows is not None:
        node |= {
            "Actual Rows": shown.actual_rows,
            "Actual Loops": shown.loops,
            "Actual Total Time": round(shown.time_ms, 3),
        }
    if shown.inputs:
        node["Plans"] = [_as_json(item) for item in shown.inputs]
    return node


def _fast_path(sql: BaseSqlSession, bound: BoundStatement, parameters: Parameters, is_for_rows: bool) -> str:
    """Returns the way that the statement takes when it is repeated. `is_for_rows`: the row executor runs its query."""
    if not sql.session.engine.shortcuts.are_on:
        return "none (switched_off)"
    if (prepared := bound.prepared) is None or fast_key("", parameters) is None or not sql.is_repeatable(bound):
        return "none (sql_indirect)"
    if (direct := prepared.direct) is None:
        return "none (sql_context)"
    return (
        "none (sql_many_rows)" if prepared.has_many_rows() or not is_for_rows else "change" if direct.apply else "query"
    )
