"""Runs the random calls of one seed on a database, and tells whether two answers are the same."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterator
from typing import Any

from bson import Decimal128
from pymongo.errors import OperationFailure

from tests.support.documents.random_calls import FIELDS, INDEXES, Calls

CALLS = 100  # of one seed
Call = Callable[[Any], Any]  # a database -> its answer


def load(client: Any, seed: int) -> Any:
    """A database with the documents of a seed; that of every other seed has indexes."""
    database = client["indexed" if seed % 2 else "plain"]
    for index in INDEXES if seed % 2 else ():
        database.item.create_index(index)
        database.changed.create_index(index)
    database.item.delete_many({})
    database.item.insert_many(Calls(seed).documents())
    return database


def calls(seed: int) -> Iterator[tuple[Any, Call]]:
    """(description, call) of each call of a seed."""
    for number in range(CALLS):
        draw = Calls(f"{seed} {number}")
        yield draw.choice([*[_find] * 3, _distinct, _find_and_modify, *[_update] * 3, *[_aggregate] * 6])(draw, seed)


def _find(draw: Calls, _seed: int) -> tuple[Any, Call]:
    arguments = {
        "filter": draw.filter(),
        "sort": draw.sort() if draw.often(0.3) else {"_id": 1},
        "projection": draw.projection() if draw.often(0.3) else None,
    }
    if draw.often(0.1):
        path = draw.choice(["ns", "os.n"])
        arguments |= {"filter": {path: {"$gte": draw.number()}}, "projection": {f"{path.partition('.')[0]}.$": 1}}
    return ("find", arguments), lambda database: list(database.item.find(**arguments))


def _distinct(draw: Calls, _seed: int) -> tuple[Any, Call]:
    path, filter_ = draw.choice(FIELDS), draw.filter()
    return ("distinct", path, filter_), lambda database: _unordered(
        [{"_id": value} for value in database.item.distinct(path, filter_)]
    )


def _update(draw: Calls, seed: int) -> tuple[Any, Call]:
    """Changes each document on its own, since MongoDB keeps what update_many did before an error."""
    update, array_filters = draw.update()
    filter_ = draw.filter() if draw.often(0.3) else {}
    if draw.often(0.1):
        filter_, update, array_filters = {"ns": draw.comparison()}, draw.modifier("ns.$"), None
    # MongoDB refuses an upsert with $expr, and forgets the fields of a filter that it knows to match nothing.
    may_insert = not re.search(r"\$expr|\$(all|in)': \[]", repr(filter_))
    is_counted_anyway = isinstance(update, dict) and re.search(r"\$(sort|slice)", repr(update))  # by MongoDB
    statements = [
        {
            "q": {**filter_, "_id": identity},
            "u": update,
            "upsert": identity == 8 and may_insert,
            **({"arrayFilters": array_filters} if array_filters else {}),
        }
        for identity in range(9)
    ]

    def call(database: Any) -> Any:
        _reset(database, seed)
        reply = database.command("update", "changed", updates=statements, ordered=False)
        documents = list(database.changed.find(sort={"_id": 1}))
        if filter_ and "upserted" in reply:  # it has the fields of the filter in any order
            documents.append(_sorted_fields(documents.pop()))
        errors = {error["index"]: error["code"] for error in reply.get("writeErrors", ())}
        is_single = isinstance(update, dict) and len(update) == 1  # of two errors, either may be the first
        return {
            "errors": errors if is_single else list(errors),
            "documents": _fields(update, documents),
            "n": reply["n"],
            "modified": None if is_counted_anyway else reply["nModified"],
        }

    return ("update", filter_, update, array_filters), call


def _find_and_modify(draw: Calls, seed: int) -> tuple[Any, Call]:
    change = draw.choice(
        [
            {"remove": True},
            {"update": draw.inner(), "new": draw.often(0.5)},
            {"update": draw.modifier(draw.choice(FIELDS)), "new": draw.often(0.5)},
        ]
    )
    arguments = {
        "query": draw.filter(),
        "sort": draw.sort(),
        **change,
        "fields": draw.projection() if draw.often(0.3) else {},
    }

    def call(database: Any) -> Any:
        _reset(database, seed)
        reply = database.command("findAndModify", "changed", **arguments)
        return [reply["lastErrorObject"], reply["value"], *database.changed.find(sort={"_id": 1})]

    return ("findAndModify", arguments), call


def _reset(database: Any, seed: int) -> None:
    database.changed.delete_many({})
    database.changed.insert_many(Calls(seed).documents())


def _aggregate(draw: Calls, _seed: int) -> tuple[Any, Call]:
    pipeline, is_ordered = draw.pipeline()
    return ("aggregate", pipeline), lambda database: (list if is_ordered else _unordered)(
        _fields(pipeline, list(database.item.aggregate(pipeline)))
    )


def _fields(pipeline: Any, value: Any) -> Any:
    """Sorts the fields if several steps have changed them: MongoDB may put one back where an earlier step had it."""
    steps = re.findall(r"\$(set|setField|project|unset|unwind|fill)'", repr(pipeline))
    return _sorted_fields(value) if isinstance(pipeline, list) and len(steps) > 1 else value


def _sorted_fields(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _sorted_fields(value[name]) for name in sorted(value)}
    return list(map(_sorted_fields, value)) if isinstance(value, list) else value


def _unordered(groups: Any) -> list[Any]:
    """Groups in one order. Which of several equal numbers names a group is open, so these become doubles."""

    def plain(value: Any) -> Any:
        if isinstance(value, dict):
            return {name: plain(item) for name, item in value.items()}
        if isinstance(value, list):
            return list(map(plain, value))
        return (
            float(str(value)) + 0.0
            if isinstance(value, int | float | Decimal128) and (not isinstance(value, bool))
            else value
        )

    return sorted(({**group, "_id": plain(group.get("_id"))} for group in groups), key=lambda group: repr(group["_id"]))


class Failure(str):
    """Two calls that fail are alike: which of several errors a query meets first depends on its plan."""

    __slots__ = ()


def outcome(call: Call, database: Any) -> Any:
    try:
        return call(database)
    except OperationFailure as error:
        return Failure(f"{error.code} {error!s:.250}")


def are_same(a: Any, b: Any) -> bool:
    """Equal in type, value and order of fields; doubles may differ in their last digits."""
    if type(a) is not type(b):
        return False
    if isinstance(a, dict):
        return list(a) == list(b) and all(map(are_same, a.values(), b.values()))
    if isinstance(a, list):
        return len(a) == len(b) and all(map(are_same, a, b))
    if isinstance(a, float):
        return math.isclose(a, b, rel_tol=1e-12, abs_tol=1e-12) or (a != a and b != b)
    return isinstance(a, Failure) or bool(a == b)
