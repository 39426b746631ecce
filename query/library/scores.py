"""`text <@> query`: minus the BM25 score of a text, by the statistics of its index as the statement sees them.

A ranked scan takes the scores from the index, and does not come here. Anywhere else the text is analysed for each row,
which gives the same number. planning/scores.py has put the index among the arguments.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, NoReturn
from weakref import WeakKeyDictionary

from phantomdb.query import context
from phantomdb.query._ext.rows import EntryReader
from phantomdb.query._ext.values import FunctionValue, RowExpression
from phantomdb.query.catalog.objects import Table
from phantomdb.query.errors import UndefinedObject
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import Like, Volatility, scalar
from phantomdb.query.indexes.conditions import Condition
from phantomdb.query.indexes.method import Search
from phantomdb.query.indexes.registry import method_of
from phantomdb.query.indexes.scoring import ROW_SCORE, SCORE
from phantomdb.query.library.indexes.text.bm25 import METHOD
from phantomdb.query.planning.scores import NO_INDEX
from phantomdb.query.plans import plan
from phantomdb.query.tables.as_of import begin_at, past_timestamp
from phantomdb.query.values import BIGINT, DOUBLE, TEXT

if TYPE_CHECKING:
    from phantomdb.query.execution.session_state import SessionState
    from phantomdb.query.indexes.groups import GroupSearch
    from phantomdb.query.library._ext.search import ScoredTerm
    from phantomdb.query.tables.rows import RowTransaction


class _Scorer:
    """Scores texts by one column of an index, as one statement sees it."""

    def __init__(self, name: str, table_id: int, index_id: int, number: int, as_of: object = None) -> None:
        session, rows = _caller()
        core, catalog = rows.transaction.core, rows.catalog
        if as_of is not None:
            engine = session.engine
            timestamp = past_timestamp(as_of, rows.now, engine.store)
            core, catalog = begin_at(engine.store, timestamp), engine.tables.catalogs.as_of(timestamp)
        table = catalog.get(table_id)
        index = next((one for one in table.indexes if one.id == index_id), None) if isinstance(table, Table) else None
        if not (isinstance(table, Table) and index and index.serves_reads and method_of(index, table) is METHOD):
            raise UndefinedObject("the index for <@> did not exist at that time")
        self._parts = METHOD.parts(index, table)
        self._reader, self._keys = EntryReader(core), METHOD.keys(index)
        self._field = self._parts.field(self._reader, self._keys, number, name)
        self._groups: GroupSearch | None = session.engine.placement.search(METHOD, index, table)
        self._order = Condition(number, name, (plan.Literal(TEXT, None),), plan.Literal(DOUBLE, None))
        self._counted: dict[bytes, ScoredTerm] = {}  # by the groups
        self._last: tuple[str | None, dict[bytes, ScoredTerm]] = None, {}  # a query, and its terms

    def __call__(self, text: str, query: str) -> float:
        cached, terms = self._last
        if query != cached:
            _, terms = self._last = query, self._terms(query)
        counts = self._parts.counts(text)
        length, score = sum(counts.values()), 0.0
        for lexeme, term in terms.items():  # in the order in which a ranked scan adds them
            if lexeme in counts:
                score += term.score(counts[lexeme], length)
        return 0.0 - score

    def _terms(self, query: str) -> dict[bytes, ScoredTerm]:
        if self._groups is None:
            return self._parts.terms(self._field, query)
        lexemes = self._parts.counts(query).keys()
        if not lexemes <= self._counted.keys():
            if (sums := self._groups.counts(self._reader, self._keys, Search(self._order, [query]))) is None:
                self._groups = None
                return self._terms(query)
            self._counted |= {lexeme: self._field.counted_term(sums, lexeme) for lexeme in lexemes}
        return {lexeme: self._counted[lexeme] for lexeme in lexemes}


_Scorers = dict[object, _Scorer]  # by the function's name, table, index and column


def _caller() -> tuple[SessionState, RowTransaction]:
    if (caller := context.caller()) is None:
        raise UndefinedObject(NO_INDEX)
    return caller


def _kept_score(name: str, kept: _Scorers, text: str, query: str, *place: Any) -> float:
    """Scores a text with the scorer in `kept`. That lasts for one run of a statement, so all its rows are scored by the
    same statistics."""
    if (scorer := kept.get((name, *place))) is None:
        scorer = kept[name, *place] = _Scorer(name, *place)
    return scorer(text, query)


class _Score:
    def __init__(self, name: str) -> None:
        self._name = name
        self._kept: WeakKeyDictionary[RowTransaction, tuple[tuple[int, int], _Scorers]] = WeakKeyDictionary()

    def for_runs(self, arguments: Sequence[RowExpression], kept: _Scorers) -> RowExpression:
        """Returns the expression by which the row executor scores, with one scorer for each run."""
        return FunctionValue(partial(_kept_score, self._name, kept), arguments, True)

    def __call__(self, text: str, query: str, *place: object) -> float:
        """Scores a text outside the row executor. The statistics are kept for as long as the transaction sees the same
        rows."""
        _, rows = _caller()
        core = rows.transaction.core
        state, cached = (core.snapshot_timestamp, core.mark()), self._kept.get(rows)
        if cached is None or cached[0] != state:
            cached = self._kept[rows] = state, {}
        return _kept_score(self._name, cached[1], text, query, *place)


def _without_index(text: str, query: str) -> NoReturn:
    raise UndefinedObject(NO_INDEX)


scalar(
    "<@>",
    (TEXT, TEXT),
    DOUBLE,
    _without_index,
    None,
    "minus the BM25 score of an indexed text for the words of a query",
    volatility=Volatility.STABLE,
    operation=Operation.SCORE,
)
for _name in (SCORE, ROW_SCORE):
    scalar(
        _name,
        (TEXT, TEXT, BIGINT, BIGINT, BIGINT, Like.ANY),
        DOUBLE,
        _Score(_name),
        None,
        "<@> by an index",
        optional=1,
        volatility=Volatility.STABLE,
        operation=Operation.SCORE,
        is_internal=True,
        shown_as="({0} <@> {1})",
    )
