"""Decides whether a partial or sparse index has all documents that a filter matches."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any

from bson.json_util import loads

from phantomdb.frontends.document.filters.conjuncts import has_operators
from phantomdb.frontends.document.values import order_key
from phantomdb.plugin import Conjunct, Index

SPARSE = "sparse"  # the text of the predicate of a sparse index


def filter_of(text: str) -> object:
    """The filter of a partial index; a condition from SQL as its text."""
    try:
        return loads(text)
    except json.JSONDecodeError:
        return text


def has_all(index: Index, paths: list[str], conjuncts: Sequence[Conjunct]) -> bool:
    """Whether the index has every document for which the conjuncts hold."""
    if index.predicate is None:
        return True
    conjuncts = tuple(item for item in conjuncts if not item.denies)
    if index.predicate.text == SPARSE:
        return any(_is_there(conjuncts, path) for path in paths)
    wanted = filter_of(index.predicate.text)
    return isinstance(wanted, Mapping) and _implied(wanted, conjuncts)


def _is_there(conjuncts: Sequence[Conjunct], path: str) -> bool:
    """Whether the conjuncts need a field at the path. Equality with null does not: a missing field matches, too."""
    return any(
        item.path == path
        and (
            item.operator == "exists" or (item.value is not None and (item.operator != "in" or None not in item.value))
        )
        for item in conjuncts
    )


def _implied(wanted: Mapping[str, Any], conjuncts: Sequence[Conjunct]) -> bool:
    for path, condition in wanted.items():
        if path == "$and":
            if not all(_implied(item, conjuncts) for item in condition):
                return False
        elif path.startswith("$") or not all(
            _follows(path, operator, value, conjuncts)
            for operator, value in (condition.items() if has_operators(condition) else [("$eq", condition)])
        ):
            return False
    return True


_HOLDS = {
    "$eq": lambda order: order == 0,
    "$gt": lambda order: order > 0,
    "$gte": lambda order: order >= 0,
    "$lt": lambda order: order < 0,
    "$lte": lambda order: order <= 0,
}
_STRICTER = {"$gt": ("gt",), "$gte": ("gt", "gte"), "$lt": ("lt",), "$lte": ("lt", "lte")}


def _follows(path: str, operator: str, value: Any, conjuncts: Sequence[Conjunct]) -> bool:
    if operator == "$exists":
        return bool(value) and _is_there(conjuncts, path)
    if operator not in _HOLDS:
        return False
    bound = order_key(value)
    for item in conjuncts:
        if item.path != path or item.operator in ("exists", "missing"):
            continue
        values = item.value if item.operator == "in" else [item.value]
        keys = [order_key(one) for one in values]
        if any(key[0] != bound[0] for key in keys):
            continue
        if item.operator in ("eq", "in"):
            if all(_HOLDS[operator](_compared(key, bound)) for key in keys):
                return True
        elif item.operator in _STRICTER.get(operator, ()):
            order = _compared(keys[0], bound)
            if order == 0 or (order > 0) == (operator[1] == "g"):
                return True
        elif operator in ("$gt", "$lt") and item.operator == operator[1:] + "e":
            order = _compared(keys[0], bound)
            if order != 0 and (order > 0) == (operator == "$gt"):
                return True
    return False


def _compared(a: Any, b: Any) -> int:
    return 0 if a == b else 1 if a > b else -1
