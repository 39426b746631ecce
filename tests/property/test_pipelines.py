"""Pipelines as plans give what their stages give document by document, whatever the documents hold."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from pymongo.errors import OperationFailure

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.document import pipelines
from phantomdb.frontends.document.filters.compiler import compile_filter
from phantomdb.frontends.document.planning import plans
from phantomdb.frontends.document.stages.compiler import Context, compile_pipeline
from tests.support.documents import pipelines as document_pipelines
from tests.support.documents.pipelines import IDS, NOW

pytestmark = pytest.mark.slow

PLAIN = {
    "a": st.integers(-3, 3),
    "b": st.floats(-9, 9, width=16) | st.just(math.nan),
    "c": st.sampled_from("xyz"),
    "d": st.sampled_from([NOW, NOW.replace(year=1969, month=12, day=29)]),
    "e": st.booleans(),
    "l": st.lists(st.integers(0, 2), max_size=2),
    "u": st.sampled_from(IDS),
    "m": st.integers(-2, 2) | st.sampled_from([1.0, 0.5, -2.5]) | st.just(math.nan),
    "o": st.fixed_dictionaries({"f": st.integers(0, 2)}),
}
ODD = st.none() | st.integers(-1, 1) | st.floats(0, 1) | st.sampled_from(["x", [1], [{"f": 1}], {"f": 2}, 1 << 62])
DOCUMENTS = st.lists(st.fixed_dictionaries({}, optional=PLAIN), min_size=1, max_size=12)
FULL = st.lists(st.fixed_dictionaries(PLAIN), min_size=1, max_size=9)  # a plan may end where a field is missing
OTHERS = st.lists(
    st.fixed_dictionaries(
        {"k": st.integers(-1, 2), "name": st.sampled_from(["p", "q"])},
        optional={"z": st.integers(0, 1), "v": st.sampled_from(IDS)},
    ),
    max_size=4,
)
VALUES = st.sampled_from([0, 1, 1.5, "y", NOW, True, None, -2])
TESTS = st.dictionaries(
    st.sampled_from("abcde") | st.just("o.f"),
    VALUES
    | st.dictionaries(st.sampled_from(["$eq", "$gt", "$gte", "$lt", "$lte"]), VALUES, min_size=1, max_size=2)
    | st.fixed_dictionaries({"$in": st.lists(VALUES, min_size=1, max_size=2)}),
    max_size=2,
)
# What find() and count() do for a pipeline, beside the stages themselves.
SERVED = st.tuples(
    TESTS,
    st.sampled_from(
        [
            [{"$count": "n"}],
            [{"$sort": {"a": -1, "_id": 1}}, {"$limit": 3}],
            [{"$skip": 1}, {"$limit": 2}],
            [{"$sort": {"c": 1, "_id": -1}}, {"$skip": 2}, {"$limit": 2}, {"$count": "n"}],
        ]
    ),
)


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as database:
        database.documents.create_collection("c")
        database.documents.create_collection("t")
        yield database


def comparable(value: Any) -> Any:
    """Equal for equal values of equal types; floats are rounded, because they may be added up in another order."""
    if isinstance(value, dict):
        return tuple((name, comparable(item)) for name, item in value.items())
    if isinstance(value, float):
        return "float", f"{value or 0.0:.9g}"
    return type(value).__name__, value


@settings(
    suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow, HealthCheck.data_too_large],
    max_examples=100,
    deadline=None,
)
@given(
    DOCUMENTS | FULL,
    OTHERS,
    st.lists(st.tuples(st.sampled_from("abcel"), ODD), max_size=1),
    document_pipelines.pipelines(),
)
def test_plans_equal_stages(
    db: phantomdb.Database,
    documents: list[dict[str, Any]],
    others: list[dict[str, Any]],
    odd: list[tuple[str, Any]],
    pipeline: list[dict[str, Any]],
) -> None:
    for name, value in odd:
        documents[-1][name] = value
    with db.transaction() as txn:
        txn.collection("c").insert_many([{"_id": number, **document} for number, document in enumerate(documents)])
        if others:
            txn.collection("t").insert_many([{"_id": number, **document} for number, document in enumerate(others)])
        check_both_ways(txn.collection("c"), pipeline)
        txn.rollback()


def check_both_ways(collection: Any, pipeline: list[dict[str, Any]]) -> None:
    results = []
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(pipelines, "plain_group", lambda _: None)
        for least in (1 << 60, 0):
            patch.setattr(plans, "LEAST_ROWS", least)
            try:
                results.append(list(map(repr, map(comparable, collection.aggregate(pipeline)))))
            except OperationFailure:  # a field that nobody asks for is not computed in a plan
                if not results:
                    return
                raise
    expected, found = results if document_pipelines.has_order(pipeline) else map(sorted, results)
    assert found == expected


COLUMNS = {"int": ["a", "_id"], "float": ["b"], "text": ["c"], "date": ["d", "f"], "bool": ["e"], "id": []}


@settings(
    suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow], max_examples=40, deadline=None
)
@given(
    st.lists(st.tuples(PLAIN["a"], PLAIN["b"], PLAIN["c"], PLAIN["d"], PLAIN["e"] | st.none()), max_size=9),
    OTHERS,
    document_pipelines.pipelines(COLUMNS, ("match", "change", "lookup", "drop"), "o"),
)
def test_plans_over_tables_equal_stages(
    db: phantomdb.Database, rows: list[tuple[Any, ...]], others: list[dict[str, Any]], pipeline: list[dict[str, Any]]
) -> None:
    with db.transaction() as txn:
        txn.sql(
            "CREATE TABLE s (a int, b double precision, c varchar(5), d timestamp, e boolean, f date, "
            "n bigint PRIMARY KEY)"
        )
        for number, row in enumerate(rows):
            moment = row[3].replace(microsecond=123_456)  # a table keeps what a collection does not
            txn.sql("INSERT INTO s VALUES (?, ?, ?, ?, ?, ?, ?)", [*row[:3], moment, row[4], moment.date(), number])
        txn.sql("CREATE TABLE o (_id int PRIMARY KEY, k bigint NOT NULL, name text NOT NULL, z int)")
        for number, other in enumerate(others):
            txn.sql("INSERT INTO o VALUES (?, ?, ?, ?)", [number, other["k"], other["name"], other.get("z")])
        check_both_ways(txn.collection("s"), pipeline)
        txn.rollback()


@settings(suppress_health_check=[HealthCheck.function_scoped_fixture], max_examples=30, deadline=None)
@given(DOCUMENTS, SERVED)
def test_what_a_collection_serves_equals_stages(
    db: phantomdb.Database, documents: list[dict[str, Any]], served: tuple[dict[str, Any], list[dict[str, Any]]]
) -> None:
    match, stages = served
    given_documents = [{"_id": number, **document} for number, document in enumerate(documents)]
    expected = list(compile_pipeline([{"$match": match}, *stages], Context())(given_documents))
    with db.transaction() as txn:
        db.collection("c").insert_many(given_documents, session=txn)
        found = list(db.collection("c").aggregate([{"$match": match}, *stages], session=txn))
        txn.rollback()
    assert repr(found) == repr(expected)


ODD_VALUES = (
    st.none() | st.integers(0, 3) | st.sampled_from([1.0, "x", [1, 2], [], [[1]], {"g": 1}, [{"g": 1}, {"g": [2]}]])
)


@settings(suppress_health_check=[HealthCheck.function_scoped_fixture], max_examples=40, deadline=None)
@given(st.lists(ODD_VALUES, min_size=6, max_size=8), st.lists(ODD_VALUES, max_size=8), st.sampled_from(["f", "f.g"]))
def test_lookups_by_hashing_equal_those_one_by_one(
    db: phantomdb.Database, left: list[Any], right: list[Any], path: str
) -> None:
    lookup = {"$lookup": {"from": "c", "localField": "f", "foreignField": path, "as": "found"}}
    others = [{"_id": number, "f": value} for number, value in enumerate(right)]
    given_documents = [{"_id": number, "f": value} for number, value in enumerate(left)]

    def find(_name: str, filter_: Any) -> Iterator[Any]:
        return (document for document in others if compile_filter(filter_).matches(document))

    results = [
        list(
            compile_pipeline([lookup], Context(find=find, lookup_worth=lambda _n, _p, worth=worth: worth))(
                given_documents
            )
        )
        for worth in (-1, 3)
    ]
    assert repr(results[0]) == repr(results[1])
