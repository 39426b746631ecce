"""Statements that are ready to run, for a frontend that caches its plans. A frontend is correct without them."""

from phantomdb.plugin._names import publish

__all__, __getattr__ = publish(
    globals(),
    {
        "phantomdb.core.query.fast.plans": "prepare as prepare_fast",
        "phantomdb.core.query.fast.statements": "FALLBACK_ERRORS, FastChange, FastRead, FastStatement",
        "phantomdb.core._ext.values.giving_up": "GiveUp, WrongValue",
        "phantomdb.core.query.fast.brevity": "AT_ONCE_ERRORS",
        "phantomdb.core.query.fast.queries": "FastQuery, FastSearch",
        "phantomdb.core.query.fast.changes": "SessionChange",
        "phantomdb.core.query.fast.control": "TAGS as CONTROL_TAGS, Control",
        "phantomdb.core.query.fast.attempts": "Attempt, NeedsSession, needs_session",
        "phantomdb.core._ext.rows.statement_runs": "GuardedRun, KnownTexts, ParameterOrder, RunCounter",
        "phantomdb.core._ext.rows.row_reader": "STALE",
        "phantomdb.core._ext.rows.row_reads": "RangeQuery",
        "phantomdb.core._ext.rows.routine_values": "IS_NULL, WHOLE, Arguments",
        "phantomdb.core._ext.rows.writes": "begin as begin_fenced",
        "phantomdb.core.catalog.storage": "version_row",
        "phantomdb.core.support.shortcuts": "Reason",
    },
)
