"""Definitions store a user's operator with its schema.

    CREATE VIEW v AS SELECT a ~<< b ...     runs as     CREATE VIEW v AS SELECT a OPERATOR(public.~<<) b ...

Their texts are bound again and dumped under other search paths, and only the binder knows which of the operators in a
text are a user's. So it has the statement start again with the longer text.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator
from contextlib import suppress
from itertools import accumulate
from typing import TYPE_CHECKING

from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.objects import Operator
from phantomdb.core.catalog.system.lookup import operator_text
from phantomdb.core.errors.statements import FeatureNotSupported, SyntaxFailure
from phantomdb.frontends.sql.definitions.rewording import Reworded, stored_statement
from phantomdb.frontends.sql.syntax.parse import Statement, location_of, nodes_in, part

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_PLAIN = ("AEXPR_OP", "AEXPR_LIKE", "AEXPR_ILIKE")


def require_schema(catalog: Catalog, body: pg.A_Expr | pg.SubLink, operator: Operator) -> None:
    """Raises Reworded if `body` is in a definition and lacks the operator's schema. Raises FeatureNotSupported if no
    text with it has the same syntax tree, as for IN."""
    statement, path = stored_statement.get(), body.get("name") or body.get("operName") or []
    if statement is None or len(path) > 1 or not any(part(node)[1] is body for node in nodes_in(statement.node)):
        return
    spelled, meaning = operator_text(catalog, operator), _meaning(statement.node)
    for edits in _spellings(statement, body, operator.name, spelled) if path and body.get("kind") != "AEXPR_IN" else ():
        reworded = Statement(statement.with_replaced(edits), statement.start)
        with suppress(SyntaxFailure):
            if _meaning(reworded.node) == meaning:
                raise Reworded(statement, reworded)
    raise FeatureNotSupported(f"in a definition, write this use of a user's operator as a {spelled} b")


def _spellings(
    statement: Statement, body: pg.A_Expr | pg.SubLink, name: str, spelled: str
) -> Iterator[list[tuple[int, int, str]]]:
    """Yields the edits that may put `spelled` in the operator's place: first alone, then with parentheses, since
    OPERATOR() has a precedence of its own. A syntax tree does not tell where an operand ends, so each end is tried."""
    words, starts, stops = zip(*statement.tokens, strict=True)
    start = body["location"]
    own = bisect_left(starts, start)
    if (word := words[own].upper()) == "OPERATOR":
        stop = stops[words.index(")", own)]
    else:
        stop = stops[own + (word == "NOT")] if word.isalpha() else start + len(name)
    yield [(start, stop, f" {spelled} ")]
    places = [bisect_left(starts, place) for node in nodes_in(body) if (place := location_of(node) or 0) > 0]
    first = min([own, *places])
    first -= max(accumulate([(item == ")") - (item == "(") for item in words[first:own]], initial=0))
    opening, closing = ("(", "))") if body.get("kind") in _PLAIN else ("", ")")  # ANY has its own
    left = [(starts[first], starts[first], "((")] if first < own else []
    for end in stops[max([own, *places]) :]:
        yield [*left, (start, stop, f"{') ' if left else '('}{spelled} {opening}"), (end, end, closing)]


def _meaning(tree: object, field: str = "") -> object:
    """Returns a syntax tree without its locations and the spelling of its operators."""
    if isinstance(tree, dict):
        return {key: _meaning(value, key) for key, value in tree.items() if key != "location"}
    if isinstance(tree, list):
        return list(map(_meaning, tree[-1:] if field in ("name", "operName") else tree))
    return "AEXPR_OP" if field == "kind" and tree in _PLAIN else tree
