"""The leaves that a document needs for a path of SQL/JSON to find something in it, or to be true of it.

    $.a[*] ? (@.b == 1 && @.c > 2)        a.b = 1
    $.a == "x" || $.b == "y"              a = "x", or b = "y"

Only an equality with a constant names a leaf, and only if no wildcard or method lies on the way to it.
query/indexes/inverted/json.py says what a leaf is.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator

from phantomdb.query.indexes.inverted import Query, all_of, any_of
from phantomdb.query.library.functions.json_path_parser import Node, parse

Names = tuple[str, ...]
_STEPS = ("member", "members", "below", "element", "elements", "filter", "method")


def needed_leaves(operator: str, path: str, leaf: Callable[[Names, object], bytes]) -> Query | None:
    """For `document @? path` or `document @@ path`. None: any document may do."""
    node, needed = parse(path).node, NeededLeaves(leaf)
    return needed.to_find(node) if operator == "@?" else needed.to_hold(node)


class NeededLeaves:
    """`leaf` gives the term of a scalar below some names. In the methods, `item` has the names that lead to @, if they
    are known, and a result of None means that any document may do."""

    def __init__(self, leaf: Callable[[Names, object], bytes]) -> None:
        self._leaf = leaf

    def to_find(self, path: Node, item: Names | None = None) -> Query | None:
        return _both(self._follow(path, item)[1])

    def to_hold(self, predicate: Node, item: Names | None = None) -> Query | None:
        match predicate:
            case ("and" | "or" as kind, _, _):
                queries = [self.to_hold(operand, item) for operand in _operands(predicate)]
                return _both(queries) if kind == "and" else _either(queries)
            case ("exists", path):
                return self.to_find(path, item)
            case ("compare", "=", path, ("constant", value)) | ("compare", "=", ("constant", value), path):
                names, queries = self._follow(path, item)
                return _both(queries if names is None else [*queries, all_of([self._leaf(names, value)])])
        return None

    def _follow(self, path: Node, item: Names | None) -> tuple[Names | None, list[Query | None]]:
        """(the names that lead to the path's items, what each filter on the way needs)"""
        steps, queries = list[Node](), list[Query | None]()
        while path[0] in _STEPS:
            steps.append(path)
            path = path[1]
        names: Names | None = () if path[0] == "root" else item if path[0] == "item" else None
        for step in reversed(steps):
            if step[0] == "filter":
                queries.append(self.to_hold(step[2], names))
            elif step[0] == "member" and names is not None:
                names = (*names, step[2])
            elif step[0] not in ("element", "elements"):
                names = None
        return names, queries


def _operands(chain: Node) -> Iterator[Node]:
    kind = chain[0]
    while chain[0] == kind:
        yield chain[2]
        chain = chain[1]
    yield chain


def _both(queries: Iterable[Query | None]) -> Query | None:
    known = list(filter(None, queries))
    certain = all_of(term for query in known if query.at_least == len(query.terms) for term in query.terms)
    return certain or next(iter(known), None)


def _either(queries: list[Query | None]) -> Query | None:
    return None if None in queries else any_of(term for query in filter(None, queries) for term in query.terms)
