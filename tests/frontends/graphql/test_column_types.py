"""GraphQL compares, sorts, pages and writes a column in its type: a value that it has given finds and keeps its row."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import pytest

import phantomdb
from phantomdb.query.types import registry
from tests.support.type_samples import SAMPLES, SETUP

pytestmark = pytest.mark.slow

EXTENSIONS = "".join(f'CREATE EXTENSION "{name}";' for name in {each.extension for each in registry.all_types()} - {""})
# Float has no NaN and no infinity.
ORDERED = SAMPLES | {
    "float4": ["-3e38", "0", "0.1", "0.3", "4.7"],
    "float8": ["-1e300", "0.1", "10"],
    "real[]": ["{0.1}", "{0.1,0.3}", "{0.3}"],
    "citext[]": [("{a}", "{A}"), "{B}", "{c}"],
    "bpchar(3)[]": ["{a}", "{ab}"],
    "numeric[]": [("{1.0}", "{1}"), "{9}", "{10}"],
    "tsvector[]": ["{b}", "{a:1}"],
    "date[]": ["{2024-01-01}", "{infinity}"],
    "interval[]": [("{1 mon}", "{30 days}"), "{1 year}"],
    "int4[][]": ["{{1}}", "{{1,2}}", "{{9,1},{1,1}}"],
    "mood[][]": ["{{sad}}", "{{ok}}", "{{happy}}"],
    'text[] COLLATE "de-x-icu"': ["{a}", "{Ärger}", "{Z}"],
}
TESTS = {"eq": int.__eq__, "ne": int.__ne__, "lt": int.__lt__, "gte": int.__ge__}


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(EXTENSIONS + SETUP)
        yield database


def ask(db: phantomdb.Database, text: str, **variables: object) -> Any:
    answer = json.loads(db.graphql(text, variables).json)
    assert "errors" not in answer, (text, variables, answer["errors"])
    return next(iter(answer["data"].values()))


def fields_of(db: phantomdb.Database, name: str) -> dict[str, str]:
    """The types of the fields of an input type, by their names."""
    found = ask(db, f'{{ __type(name: "{name}") {{ inputFields {{ name type {{ name }} }} }} }}')
    return {field["name"]: field["type"]["name"] for field in found["inputFields"]}


@pytest.mark.parametrize("name", ORDERED)
def test_a_column_has_the_order_and_equality_of_its_type(db: phantomdb.Database, name: str) -> None:
    groups = [(group,) if isinstance(group, str) else group for group in ORDERED[name]]
    samples = [(rank, text) for rank, group in enumerate(groups) for text in group][::-1]
    ranks = sorted(rank for rank, _ in samples)
    db.sql(f"DROP TABLE IF EXISTS t; CREATE TABLE t (id serial PRIMARY KEY, rank int, v {name})")
    for rank, text in samples:
        db.sql(f"INSERT INTO t (rank, v) VALUES (?, ?::text::{name})", [rank, text])
    rows, stored = ask(db, "{ t { id rank v } }"), db.sql("SELECT v::text FROM t ORDER BY id").fetchall()
    offered = fields_of(db, fields_of(db, "TWhere")["v"])

    def found(where: dict[str, object]) -> list[int]:
        return sorted(row["rank"] for row in ask(db, "query($w: TWhere) { t(where: $w) { rank } }", w={"v": where}))

    for row in () if name.endswith("[][]") else rows:  # conditions take one dimension, and refuse a matrix
        for operator in TESTS.keys() & offered.keys():
            wanted = [rank for rank in ranks if TESTS[operator](rank, row["rank"])]
            assert found({operator: row["v"]}) == wanted
            if not name.startswith(("mood", "json")):  # whose literals are no JSON
                inline = f"{{ t(where: {{v: {{{operator}: {json.dumps(row['v'], ensure_ascii=False)}}}}}) {{ rank }} }}"
                assert sorted(one["rank"] for one in ask(db, inline)) == wanted
        equal = [row["rank"]] * len(groups[row["rank"]])
        assert "in" not in offered or found({"in": [row["v"]]}) == equal
        if "hasAll" in offered and row["v"] and None not in row["v"]:
            one = row["v"][0]
            assert all(row["rank"] in found(where) for where in ({"has": one}, {"hasAll": [one]}, {"hasAny": [one]}))

    if "v" in fields_of(db, "TOrder"):
        page = """query($c: Cursor) {
            tConnection(first: 1, after: $c, orderBy: {v: %s}) { edges { cursor node { rank } } } }"""
        for direction, wanted in (("ASC", ranks), ("DESC", ranks[::-1])):
            paged, cursor = [], None
            while len(paged) <= len(ranks) and (edges := ask(db, page % direction, c=cursor)["edges"]):
                paged.append(edges[0]["node"]["rank"])
                cursor = edges[0]["cursor"]
            assert paged == wanted

    db.sql("UPDATE t SET v = NULL")
    for row in rows:
        change = "mutation($id: Int!, $set: TSet) { updateTById(id: $id, set: $set) { v } }"
        assert ask(db, change, id=row["id"], set={"v": row["v"]}) == {"v": row["v"]}
    assert name == "json" or db.sql("SELECT v::text FROM t ORDER BY id").fetchall() == stored
