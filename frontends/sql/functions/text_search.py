"""The functions of text search that take the text of a query: ts_stat(), and ts_rewrite() with a table of rules.

The query runs like EXECUTE in a DO block: in the caller's transaction, and with the caller's rights.
"""

from __future__ import annotations

from collections import Counter
from threading import get_ident
from typing import TYPE_CHECKING
from weakref import ref

from phantomdb.query import context
from phantomdb.query.catalog.objects import Function, FunctionParameter
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import FunctionKind, Overload, Volatility, register, scalar
from phantomdb.query.library.text_search import vectors
from phantomdb.query.library.text_search.rewriting import rewritten
from phantomdb.query.library.text_search.vectors import WEIGHT_SHIFT, WEIGHTS
from phantomdb.query.library.types.text_search.types import TSQUERY, TSVECTOR
from phantomdb.query.state.routines import SessionRoutines
from phantomdb.query.values import INT, TEXT, Type, record

if TYPE_CHECKING:
    from phantomdb.query.result import Row


def _block(name: str, row: Type) -> Function:
    body = "BEGIN RETURN QUERY EXECUTE query; END"
    return Function(
        0, 0, name, (FunctionParameter("query", TEXT),), row, body, is_set=True, language="plpgsql", modes="i"
    )


_VECTORS = _block("ts_stat", record(("vector",), (TSVECTOR,)))
_RULES = _block("ts_rewrite", record(("target", "substitute"), (TSQUERY, TSQUERY)))


def _rows(block: Function, query: str) -> list[Row]:
    """Runs a query, and returns those of its rows that have no NULL."""
    if (caller := context.caller()) is None or context.current().thread != get_ident():
        raise FeatureNotSupported(f"{block.name}() cannot run its query here; put its result into a table first")
    session, rows = caller
    assert block.result.composite is not None
    found = SessionRoutines(ref(session), ref(rows.unguarded)).call(block, [query], False, block.result.composite.types)
    return [row for row in found if None not in row]


def _statistics(query: str, letters: str = "") -> list[tuple[str, int, int]]:
    """ts_stat(). A lexeme without positions counts once, and has none of the weights."""
    weights = {weight for weight, letter in enumerate(WEIGHTS) if letter in letters.upper()}
    documents, entries, check = Counter[bytes](), Counter[bytes](), context.current().check
    for (vector,) in _rows(_VECTORS, query):
        check()
        for lexeme, positions in vectors.lexemes(vector).items():
            if count := sum(at >> WEIGHT_SHIFT in weights for at in positions) if weights else len(positions) or 1:
                documents[lexeme] += 1
                entries[lexeme] += count
    return [(lexeme.decode(), documents[lexeme], entries[lexeme]) for lexeme in sorted(documents, reverse=True)]


register(
    Overload(
        "ts_stat",
        FunctionKind.TABLE,
        (TEXT, TEXT),
        TEXT,
        _statistics,
        optional=1,
        volatility=Volatility.VOLATILE,
        summary="a row for each lexeme in the vectors of a query: in how many it is, and how often",
        columns=(("word", TEXT), ("ndoc", INT), ("nentry", INT)),
        operation=Operation.DYNAMIC_QUERY,
    )
)
scalar(
    "ts_rewrite",
    (TSQUERY, TEXT),
    TSQUERY,
    lambda query, rules: rewritten(query, _rows(_RULES, rules), sorts_result=True),
    None,
    "the query with the targets and substitutes that a SELECT gives",
    volatility=Volatility.VOLATILE,
    operation=Operation.DYNAMIC_QUERY,
)
