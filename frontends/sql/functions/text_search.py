"""The functions of text search that take the text of a query: ts_stat(), and ts_rewrite() with a table of rules.

The query runs like EXECUTE in a DO block: in the caller's transaction, and with the caller's rights.
"""

from __future__ import annotations

from collections.abc import Callable
from threading import get_ident
from typing import TYPE_CHECKING, cast
from weakref import ref

from phantomdb.query import context
from phantomdb.query.catalog.objects import Function, FunctionParameter
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import FunctionKind, Overload, Volatility, register, scalar
from phantomdb.query.state.routines import SessionRoutines
from phantomdb.query.support.library_contents import service
from phantomdb.query.types.registry import named
from phantomdb.query.values import INT, TEXT, Type, record

if TYPE_CHECKING:
    from phantomdb.query.result import Row


def _block(name: str, row: Type) -> Function:
    body = "BEGIN RETURN QUERY EXECUTE query; END"
    return Function(
        0, 0, name, (FunctionParameter("query", TEXT),), row, body, is_set=True, language="plpgsql", modes="i"
    )


def _rows(block: Function, query: str) -> list[Row]:
    """Runs a query, and returns those of its rows that have no NULL."""
    if (caller := context.caller()) is None or context.current().thread != get_ident():
        raise FeatureNotSupported(f"{block.name}() cannot run its query here; put its result into a table first")
    session, rows = caller
    assert block.result.composite is not None
    found = SessionRoutines(ref(session), ref(rows.unguarded)).call(block, [query], False, block.result.composite.types)
    return [row for row in found if None not in row]


def _register(tsvector: Type, tsquery: Type) -> None:
    vectors = _block("ts_stat", record(("vector",), (tsvector,)))
    rules = _block("ts_rewrite", record(("target", "substitute"), (tsquery, tsquery)))
    statistics = cast("Callable[[list[Row], str, Callable[[], None]], list[Row]]", service("ts_stat"))
    rewritten = cast("Callable[..., bytes]", service("ts_rewrite"))
    register(
        Overload(
            "ts_stat",
            FunctionKind.TABLE,
            (TEXT, TEXT),
            TEXT,
            lambda query, letters="": statistics(_rows(vectors, query), letters, context.current().check),
            optional=1,
            volatility=Volatility.VOLATILE,
            summary="a row for each lexeme in the vectors of a query: in how many it is, and how often",
            columns=(("word", TEXT), ("ndoc", INT), ("nentry", INT)),
            operation=Operation.DYNAMIC_QUERY,
        )
    )
    scalar(
        "ts_rewrite",
        (tsquery, TEXT),
        tsquery,
        lambda query, text: rewritten(query, _rows(rules, text), sorts_result=True),
        None,
        "the query with the targets and substitutes that a SELECT gives",
        volatility=Volatility.VOLATILE,
        operation=Operation.DYNAMIC_QUERY,
    )


if (_vector := named("tsvector")) and (_query := named("tsquery")):  # the library has these types
    _register(_vector.declare(), _query.declare())
