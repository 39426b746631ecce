"""SQL, documents and GraphQL give the same answer to the same question about the same rows."""

from __future__ import annotations

import operator
import random
from collections.abc import Callable, Iterator
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from typing import Any
from uuid import UUID

import pytest
from bson import ObjectId

import phantomdb
from phantomdb.query.types import registry
from tests.support.type_samples import SAMPLES, SETUP

pytestmark = pytest.mark.slow

# By the name in GraphQL, which documents write with a dollar sign.
OPERATORS: dict[str, tuple[str, Callable[[Any, Any], bool]]] = {
    "eq": ("=", operator.eq),
    "ne": ("<>", operator.ne),
    "lt": ("<", operator.lt),
    "lte": ("<=", operator.le),
    "gt": (">", operator.gt),
    "gte": (">=", operator.ge),
}
NOON = datetime(2024, 1, 15, 12, tzinfo=UTC)
# The values that a field can hold, by category and in ascending order.
CATEGORIES: dict[str, list[Any]] = {
    "number": [-1.5, 2, Decimal("2.5"), 10, 1 << 40],
    "text": ["", "10", "2", "2024-01-15", "true"],
    "boolean": [False, True],
    "datetime": [
        NOON - timedelta(days=9),
        date(2024, 1, 15),
        NOON + timedelta(microseconds=123_456),
        NOON + timedelta(microseconds=123_789),
        datetime(2024, 2, 1, 8),
    ],
    "time": [time(1), time(13, 30)],
    "interval": [timedelta(hours=2), timedelta(days=3)],
    "bytes": [b"a", b"b"],
    "uuid": [UUID(int=1), UUID(int=1 << 100)],
    "key": [ObjectId("0" * 23 + "a"), ObjectId("f" * 24)],
}


def graphql(db: phantomdb.Database, text: str, **variables: object) -> Any:
    response = db.graphql(text, variables)
    assert response.data is not None, response.errors
    return next(iter(response.data.values()))


def graphql_operators(db: phantomdb.Database, table: str) -> set[str]:
    where = graphql(db, f'{{ __type(name: "{table.title()}Where") {{ inputFields {{ name type {{ name }} }} }} }}')
    name = next(field["type"]["name"] for field in where["inputFields"] if field["name"] == "v")
    tests = graphql(db, f'{{ __type(name: "{name}") {{ inputFields {{ name }} }} }}')
    return {field["name"] for field in tests["inputFields"]}


def by_graphql(db: phantomdb.Database, table: str, name: str, value: object) -> set[int]:
    text = f"query($w: {table.title()}Where) {{ {table}(where: $w) {{ n }} }}"
    return {int(row["n"]) for row in graphql(db, text, w={"v": {name: value}})}


def by_documents(db: phantomdb.Database, table: str, name: str, value: object) -> set[int]:
    documents, condition = db.collection(table), {"v": {f"${name}": value}}
    found = sorted(one["n"] for one in documents.find(condition))
    assert found == sorted(one["n"] for one in documents.aggregate([{"$limit": 999}, {"$match": condition}]))
    return set(found)


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        for extension in sorted({definition.extension for definition in registry.all_types()} - {""}):
            database.sql(f'CREATE EXTENSION "{extension}"')
        database.sql(SETUP)
        yield database


@pytest.mark.heavy
@pytest.mark.parametrize("type_name", SAMPLES)  # test_types.py requires samples of every registered type
def test_a_column_of_each_type_is_asked_with_the_values_that_it_gave(db: phantomdb.Database, type_name: str) -> None:
    texts = [group if isinstance(group, str) else group[0] for group in SAMPLES[type_name]]
    db.sql(f"DROP TABLE IF EXISTS typed; CREATE TABLE typed (n int PRIMARY KEY, v {type_name})")
    for rank, text in enumerate(texts):
        db.sql(f"INSERT INTO typed VALUES (?, ?::text::{type_name})", [rank, text])
    documents = [one["v"] for one in db.collection("typed").find()]
    shown = [row["v"] for row in graphql(db, "{ typed(orderBy: {n: ASC}) { v } }")]
    offered, ranks, choose = graphql_operators(db, "typed"), range(len(texts)), random.Random(type_name)
    for _ in ("without an index", "with one"):
        for name, (symbol, holds) in OPERATORS.items():
            rank = choose.choice(ranks)
            expected, asked = {other for other in ranks if holds(other, rank)}, (name, texts[rank])
            rows = db.sql(f"SELECT n FROM typed WHERE v {symbol} ?::text::{type_name}", [texts[rank]])
            assert {n for (n,) in rows} == expected, asked
            if name in offered and shown[rank] is not None:
                assert by_graphql(db, "typed", name, shown[rank]) == expected, asked
            found = by_documents(db, "typed", name, documents[rank])
            if any(isinstance(value, list | dict) for value in documents):  # a filter also tests their elements
                assert (rank in found) == (rank in expected), asked
            elif isinstance(documents[rank], str | bytes) or name in ("eq", "ne"):  # also the types that MongoDB lacks
                assert found == expected, asked
            elif texts[rank] != "NaN":  # which has no order in MongoDB
                assert found == {other for other in expected if texts[other] != "NaN"}, asked
        db.sql("CREATE INDEX ON typed (v)")


@pytest.mark.heavy
@pytest.mark.parametrize("category", CATEGORIES)
def test_a_field_of_several_types_is_compared_within_one_category(db: phantomdb.Database, category: str) -> None:
    choose, own = random.Random(category), CATEGORIES[category]
    rows = [(category, 0)] * 20 + [(name, rank) for name, values in CATEGORIES.items() for rank in range(len(values))]
    db.sql("DROP TABLE IF EXISTS mixed CASCADE; CREATE COLLECTION mixed; CREATE VIEW seen AS SELECT n, v FROM mixed")
    for n, (name, rank) in enumerate(rows):
        if n == 20:  # GraphQL keeps the type that the field has by now
            offered = graphql_operators(db, "mixed")
        if name == "key":
            db.collection("mixed").insert_one({"n": n, "v": CATEGORIES[name][rank]})
        else:
            db.sql("INSERT INTO mixed (n, v) VALUES (?, ?)", [n, CATEGORIES[name][rank]])
    for _ in ("without an index", "with one"):
        for name, (symbol, holds) in OPERATORS.items():
            rank = choose.randrange(len(own))
            n, asked = rows.index((category, rank)), (name, own[rank])
            expected = {
                at for at, row in enumerate(rows) if (holds(row[1], rank) if row[0] == category else name == "ne")
            }
            db.sql(f"SET phantomdb.executor = {choose.choice(['row', 'vector'])}")
            source = choose.choice(["mixed", "seen"])
            joined = db.sql(f"SELECT a.n FROM {source} a JOIN mixed b ON a.v {symbol} b.v WHERE b.n = ?", [n])
            assert {at for (at,) in joined} == expected, asked
            if category != "key":
                text = f"SELECT n FROM {source} WHERE v {symbol} ?{'::text' * (category == 'text')}"
                assert {at for (at,) in db.sql(text, [own[rank]])} == expected, asked
            db.sql("RESET phantomdb.executor")
            assert by_documents(db, "mixed", name, db.collection("mixed").find_one({"n": n})["v"]) == expected, asked
            shown = graphql(db, f"{{ mixed(where: {{n: {{eq: {n}}}}}) {{ v }} }}")[0]["v"]
            if name in offered and shown is not None:
                assert by_graphql(db, "mixed", name, shown) == expected, asked
        db.collection("mixed").create_index("v")
