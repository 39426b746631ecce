# Made by docs/make_plugin.py.
"""Statements that are ready to run, for a frontend that caches its plans. A frontend is correct without them."""

from phantomdb.core.query.fast.plans import prepare as prepare_fast
from phantomdb.core.query.fast.statements import FALLBACK_ERRORS, FastChange, FastRead, FastStatement
from phantomdb.core._ext.values.giving_up import GiveUp, WrongValue
from phantomdb.core.query.fast.brevity import AT_ONCE_ERRORS
from phantomdb.core.query.fast.queries import FastQuery, FastSearch
from phantomdb.core.query.fast.changes import SessionChange
from phantomdb.core.query.fast.control import TAGS as CONTROL_TAGS, Control
from phantomdb.core.query.fast.attempts import Attempt, NeedsSession, needs_session
from phantomdb.core._ext.rows.statement_runs import GuardedRun, KnownTexts, ParameterOrder, RunCounter
from phantomdb.core._ext.rows.row_reader import STALE
from phantomdb.core._ext.rows.row_reads import RangeQuery
from phantomdb.core._ext.rows.routine_values import IS_NULL, WHOLE, Arguments
from phantomdb.core._ext.rows.writes import begin as begin_fenced
from phantomdb.core.catalog.storage import version_row
from phantomdb.core.support.shortcuts import Reason

__all__ = [
    "AT_ONCE_ERRORS",
    "CONTROL_TAGS",
    "FALLBACK_ERRORS",
    "IS_NULL",
    "STALE",
    "WHOLE",
    "Arguments",
    "Attempt",
    "Control",
    "FastChange",
    "FastQuery",
    "FastRead",
    "FastSearch",
    "FastStatement",
    "GiveUp",
    "GuardedRun",
    "KnownTexts",
    "NeedsSession",
    "ParameterOrder",
    "RangeQuery",
    "Reason",
    "RunCounter",
    "SessionChange",
    "WrongValue",
    "begin_fenced",
    "needs_session",
    "prepare_fast",
    "version_row",
]
