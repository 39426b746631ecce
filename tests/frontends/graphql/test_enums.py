"""Enumerated types as enums, which also take what release 799e944 took."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from graphql import print_schema

import phantomdb
from tests.support.graphql import Example, data_of, examples, graphql_database

pytestmark = pytest.mark.variants("sharded")

SETUP = """
CREATE TYPE priority AS ENUM ('low', 'medium', 'high');
CREATE TYPE state AS ENUM ('new', 'in progress');
CREATE TYPE "Task" AS ENUM ('x');
CREATE TABLE task (id integer PRIMARY KEY, priority priority UNIQUE, earlier priority[], state state, kind "Task");
INSERT INTO task VALUES (1, 'high', '{low}', 'in progress'), (2, 'low', NULL, 'new'), (3, 'medium', '{}', NULL);
"""

EXAMPLES = examples("""
{ task(where: {priority: {gt: low}}, orderBy: [{priority: ASC}]) { priority earlier state } }
-> {"task": [{"priority": "medium", "earlier": [], "state": null},
   {"priority": "high", "earlier": ["low"], "state": "in progress"}]}

query ($p: Priority!, $all: [Priority!]) { a: task(where: {priority: {lt: $p, in: $all}}) { id }
  b: task(where: {priority: {notIn: [$p, low]}}) { id }  taskByPriority(priority: $p) { id } }
$ {"p": "high", "all": ["medium", "high"]}
-> {"a": [{"id": 3}], "b": [{"id": 3}], "taskByPriority": {"id": 1}}

query ($p: Priority, $all: [Priority]) { a: task(where: {earlier: {has: $p, hasAny: $all}}) { id }
  b: task(where: {earlier: {hasAll: [low], eq: [low]}}) { id } }
$ {"p": "low", "all": ["low"]}
-> {"a": [{"id": 1}], "b": [{"id": 1}]}

{ taskAggregate { min { priority } }  taskGroups(having: {max: {priority: {gte: high}}}) { key { priority } } }
-> {"taskAggregate": {"min": {"priority": "low"}}, "taskGroups": [{"key": {"priority": "high"}}]}

mutation { updateTaskById(id: 2, set: {earlier: [high, "low"], state: "in progress"}) { earlier } }
-> {"updateTaskById": {"earlier": ["high", "low"]}}

# as released
query ($p: String!, $w: StringWhere, $all: [String!]) { a: task(where: {priority: {eq: "low"}}) { id }
  b: taskByPriority(priority: $p) { id }  c: task(where: {priority: $w, or: [{priority: {in: $all}}]}) { id } }
$ {"p": "high", "w": {"ne": "low"}, "all": ["medium", "low"]}
-> {"a": [{"id": 2}], "b": {"id": 1}, "c": [{"id": 3}]}

{ task(where: {priority: {eq: urgent}}) { id } }
! GRAPHQL_VALIDATION_FAILED []

query ($p: Priority) { task(where: {priority: {eq: $p}}) { id } }
$ {"p": "urgent"}
! BAD_USER_INPUT []

query ($p: String) { taskByPriority(priority: $p) { id } }
! GRAPHQL_VALIDATION_FAILED []

query ($p: Int) { task(where: {priority: {eq: $p}}) { id } }
! GRAPHQL_VALIDATION_FAILED []
""")


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with graphql_database(SETUP) as database:
        yield database


@pytest.mark.slow
@pytest.mark.parametrize("example", EXAMPLES, ids=str)
def test_examples_give_their_exact_json(db: phantomdb.Database, example: Example) -> None:
    for _ in range(3):  # parsed, then lifted, then cached
        example.check(db)


def test_the_types_follow_the_catalog(db: phantomdb.Database) -> None:
    db.sql("ALTER TYPE priority ADD VALUE 'none' BEFORE 'low'")
    text = print_schema(db.frontend("graphql").schema.graphql.whole)
    assert "enum Priority {\n  none\n  low\n  medium\n  high\n}" in text
    assert "priority: Priority\n  earlier: [Priority]\n  state: String\n  kind: Task2\n" in text
    assert data_of(db, "mutation { insertTask(rows: {id: 4, priority: none}) { priority } }") == {
        "insertTask": [{"priority": "none"}]
    }
