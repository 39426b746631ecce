"""The same calls on our collections and on mongomock give the same results.

mongomock is a second opinion, not the judge: where it is not MongoDB, MongoDB's manual decides, and the calls here stay
clear of it. docs/reference/mongodb-differences.md lists what was found.
"""

from __future__ import annotations

import copy
from typing import Any

import mongomock
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from pymongo.errors import DuplicateKeyError, PyMongoError

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem

NUMBERS = st.integers(-3, 5)
TEXTS = st.sampled_from(["", "a", "b", "ab"])
SCALARS = NUMBERS | TEXTS
VALUES = SCALARS | st.lists(NUMBERS, min_size=1, max_size=3) | st.fixed_dictionaries({"d": SCALARS})
DOCUMENTS = st.fixed_dictionaries({"_id": st.integers(0, 6)}, optional={"a": VALUES, "b": VALUES, "n": NUMBERS})
CONDITIONS = SCALARS | st.one_of(
    *(st.fixed_dictionaries({operator: NUMBERS}) for operator in ("$gt", "$gte", "$lt", "$lte")),
    st.fixed_dictionaries({"$in": st.lists(SCALARS, max_size=3)}),
    st.fixed_dictionaries({"$exists": st.booleans()}),
)
FILTERS = st.dictionaries(st.sampled_from(["_id", "a", "b", "n", "a.d"]), CONDITIONS, max_size=2)
FIELDS = st.sampled_from(["a", "b", "n", "c"])
UPDATES = st.one_of(
    st.fixed_dictionaries({"$set": st.dictionaries(FIELDS, VALUES, min_size=1, max_size=2)}),
    st.fixed_dictionaries({"$unset": st.dictionaries(FIELDS, st.just(""), min_size=1, max_size=1)}),
    st.fixed_dictionaries({"$inc": st.fixed_dictionaries({"n": NUMBERS})}),
    st.fixed_dictionaries({"$push": st.fixed_dictionaries({"list": SCALARS})}),
)
SORTS = st.sampled_from([[("_id", 1)], [("_id", -1)], [("n", 1), ("_id", 1)]])
CALLS = st.one_of(
    st.tuples(st.just("insert_one"), st.tuples(DOCUMENTS), st.just({})),
    st.tuples(
        st.just("update_one"),
        st.tuples(st.fixed_dictionaries({"_id": NUMBERS}), UPDATES),
        st.fixed_dictionaries({"upsert": st.booleans()}),
    ),
    st.tuples(st.just("update_many"), st.tuples(FILTERS, UPDATES), st.just({})),
    st.tuples(
        st.just("replace_one"),
        st.tuples(st.fixed_dictionaries({"_id": NUMBERS}), st.fixed_dictionaries({"a": VALUES})),
        st.fixed_dictionaries({"upsert": st.booleans()}),
    ),
    st.tuples(st.just("delete_many"), st.tuples(FILTERS), st.just({})),
    st.tuples(st.just("count_documents"), st.tuples(FILTERS), st.just({})),
    st.tuples(
        st.just("find_one_and_update"),
        st.tuples(FILTERS, UPDATES),
        st.fixed_dictionaries({"sort": SORTS, "return_document": st.booleans()}),
    ),
    st.tuples(st.just("find_one_and_delete"), st.tuples(FILTERS), st.fixed_dictionaries({"sort": SORTS})),
    st.tuples(
        st.just("find"),
        st.tuples(FILTERS, st.sampled_from([None, {"a": 1}, {"b": 0}, ["n"]])),
        st.fixed_dictionaries({"sort": SORTS, "skip": st.integers(0, 2), "limit": st.integers(0, 3)}),
    ),
)


def outcome(collection: Any, name: str, arguments: tuple[Any, ...], named: dict[str, Any]) -> Any:
    """What a caller can see of a call."""
    try:
        result = getattr(collection, name)(*copy.deepcopy(arguments), **copy.deepcopy(named))
    except PyMongoError as error:
        return "duplicate" if isinstance(error, DuplicateKeyError | mongomock.DuplicateKeyError) else "error"
    if name == "find":
        return list(result)
    for shown in ("inserted_id", "deleted_count"):
        if hasattr(result, shown):
            return getattr(result, shown)
    if hasattr(result, "matched_count"):
        return result.matched_count, result.modified_count, result.upserted_id
    return result


@pytest.mark.slow
@settings(max_examples=30, deadline=None)
@given(st.lists(CALLS, max_size=12))
def test_random_calls_give_mongomocks_results(calls: list[tuple[str, tuple[Any, ...], dict[str, Any]]]) -> None:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db:
        ours, theirs = db.collection("c"), mongomock.MongoClient().db.c
        for name, arguments, named in calls:
            assert outcome(ours, name, arguments, named) == outcome(theirs, name, arguments, named), (name, arguments)
        assert list(ours.find(sort=[("_id", 1)])) == list(theirs.find(sort=[("_id", 1)]))
