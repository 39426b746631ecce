"""Replaces parts of a tsquery, for ts_rewrite().

A target is found however its ANDs and ORs are ordered and grouped, and also among further operands: `a & b` is in
`b & c & a`. So chains of one operator become one node with sorted operands. The order is PostgreSQL's, and shows in the
result.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from operator import attrgetter
from typing import NamedTuple

from phantomdb.query.errors import StatementTooComplex
from phantomdb.query.library.text_search import queries
from phantomdb.query.library.text_search.queries import AND, NOT, OR, Item, Operand, Operator


class _Node(NamedTuple):
    item: Item
    operands: Sequence[_Node]
    key: bytes


def _leaf(term: Operand) -> _Node:
    return _Node(term, (), queries.term_key(term))


def _node(operator: Operator, operands: Sequence[_Node]) -> _Node:
    return _Node(operator, operands, queries.operator_key(operator, [operand.key for operand in operands]))


def _sorted(operands: Sequence[_Node]) -> list[_Node]:
    return sorted(operands, key=attrgetter("key"), reverse=True)


def _is_chain(item: Item) -> bool:
    return isinstance(item, Operator) and item.kind in (AND, OR)


def _flattened(tree: _Node) -> _Node:
    if isinstance(tree.item, Operand):
        return tree
    if not _is_chain(tree.item):
        return _node(tree.item, [_flattened(operand) for operand in tree.operands])
    operands, waiting = [], [tree]
    while waiting:
        node = waiting.pop()
        if node.item == tree.item:
            waiting += reversed(node.operands)
        else:
            operands.append(_flattened(node))
    return _node(tree.item, _sorted(operands))


def _tree(query: bytes) -> _Node | None:
    """Returns a stored query as a tree whose operators have no keys yet, or None if the query is empty."""
    listed = queries.items(query)
    return queries.folded(listed, _leaf, lambda operator, operands: _Node(operator, operands, b"")) if listed else None


def _keyed(tree: _Node, *, sorts: bool = False) -> _Node:
    if isinstance(tree.item, Operand):
        return tree
    operands = [_keyed(operand, sorts=sorts) for operand in tree.operands]
    return _node(tree.item, _sorted(operands) if sorts and _is_chain(tree.item) else operands)


def _others(operands: Sequence[_Node], wanted: Sequence[_Node]) -> list[_Node] | None:
    """The operands besides the wanted ones; None if some of those are missing."""
    missing, others = Counter(operand.key for operand in wanted), []
    for operand in reversed(operands):
        if missing[operand.key]:
            missing[operand.key] -= 1
        else:
            others.append(operand)
    return None if missing.total() else others[::-1]


def _replaced(tree: _Node, target: _Node, substitute: _Node | None) -> _Node | None:
    if tree.key == target.key:
        return substitute
    if isinstance(tree.item, Operand):
        return tree
    operands, added = tree.operands, None
    if _is_chain(tree.item) and tree.item == target.item and (others := _others(operands, target.operands)):
        added = substitute and _keyed(substitute, sorts=True)
        operands = others if added is None else _sorted([added, *others])
    replaced = [operand if operand is added else _replaced(operand, target, substitute) for operand in operands]
    kept = [operand for operand in replaced if operand is not None]
    if len(kept) > 1 or (kept and tree.item.kind == NOT):
        return _node(tree.item, kept)
    return kept[0] if kept else None


def _items(tree: _Node) -> Iterator[Item]:
    """A chain is grouped from the right, with its last two operands innermost and the others in reverse."""
    for operand in (*reversed(tree.operands[:-2]), *tree.operands[-2:]):
        yield from _items(operand)
    yield from [tree.item] * max(len(tree.operands) - 1, 1)


def rewritten(query: bytes, rules: Iterable[tuple[bytes, bytes]], *, sorts_result: bool = False) -> bytes:
    """Applies rules, each a target and its substitute, one after the other. An empty substitute removes the target."""
    try:
        tree = _tree(query)
        for target, substitute in rules:
            if tree is not None and (wanted := _tree(target)) is not None:
                given = _tree(substitute)
                tree = _replaced(_flattened(tree), _flattened(wanted), given and _keyed(given))
        if tree is not None and sorts_result:
            tree = _flattened(tree)
        return queries.stored([] if tree is None else list(_items(tree)))
    except RecursionError:
        raise StatementTooComplex("the tsquery is nested too deeply to be rewritten") from None
