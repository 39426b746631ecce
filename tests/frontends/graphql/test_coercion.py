"""The readers of variables and arguments give what graphql-core gives, for inputs that fit and those that do not."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from graphql import (
    GraphQLEnumType,
    GraphQLError,
    GraphQLInputObjectType,
    GraphQLList,
    GraphQLNonNull,
    Undefined,
    parse,
)

from phantomdb import Database
from phantomdb.frontends.graphql.coercion import Variables, arguments_reader
from phantomdb.frontends.graphql.errors import RequestError
from phantomdb.frontends.graphql.library import get_argument_values, get_variable_values
from tests.support.graphql import FLIGHTS, codes_of, graphql_database

ODD = [None, Undefined, 1, 2.0, 1 << 40, True, "x", [], [None], (1,), {}, {"nothing": 1}, {1}, b"x"]
LEAVES = {"Int": 7, "String": "a", "Boolean": False, "Decimal": "1.5", "BigInt": "9", "JSON": {"a": [1]}}
TEXTS = [
    "query ($w: FlightWhere, $o: [FlightOrder!], $n: Int = 3) { flight(where: $w, orderBy: $o, limit: $n) { id } }",
    """query ($a: Int, $b: Int = 2, $c: [Int!] = 1, $d: SortOrder = DESC) {
        flight(where: {miles: {lt: $a, in: [$b, 3]}, or: {id: {in: $c}}}, orderBy: {id: $d}) { id } }""",
    "mutation ($rows: [FlightInsert!]!) { insertFlight(rows: $rows) { id } }",
    """mutation ($id: Int = 1, $a: String, $j: JSON) {
        insertNote(rows: [{id: $id, tags: [$a, "b"], body: {a: $a, all: [$j]}}, {body: $j, id: 2, tags: null}]) {
        id } }""",
]


@pytest.fixture(scope="module")
def db() -> Iterator[Database]:
    with graphql_database(FLIGHTS + "CREATE TABLE note (id integer PRIMARY KEY, tags text[], body jsonb)") as db:
        yield db


def value_of(dice: random.Random, type_: Any, depth: int = 0) -> object:
    if dice.random() < 0.06:
        return dice.choice(ODD)
    if isinstance(type_, GraphQLNonNull):
        type_ = type_.of_type
    if isinstance(type_, GraphQLList):
        items = [value_of(dice, type_.of_type, depth + 1) for _ in range(dice.randint(1, 2))]
        return items if dice.random() < 0.7 else items[0]
    if isinstance(type_, GraphQLInputObjectType):
        names = dice.sample(list(type_.fields), dice.randint(1, 2) if depth < 4 else 0)
        names += [name for name, field in type_.fields.items() if isinstance(field.type, GraphQLNonNull)]
        return {name: value_of(dice, type_.fields[name].type, depth + 1) for name in names}
    return dice.choice(list(type_.values)) if isinstance(type_, GraphQLEnumType) else LEAVES.get(type_.name)


def outcome(read: Callable[..., object], *arguments: object) -> str:
    """With the order of members, on which the keys of plans depend."""
    try:
        return repr(read(*arguments))
    except GraphQLError as error:
        return error.message


@pytest.mark.seeds(3)
@pytest.mark.parametrize("text", TEXTS, ids=range(len(TEXTS)))
def test_readers_agree_with_graphql_core(db: Database, text: str, seed: int) -> None:
    dice, schema, accepted = random.Random(seed), db.frontend("graphql").schema, 0
    operation: Any = parse(text).definitions[0]
    definitions, node = operation.variable_definitions, operation.selection_set.selections[0]
    declared = Variables(schema, definitions)
    field = schema.graphql.get_root_type(operation.operation).fields[node.name.value]
    read_variables, read_arguments = declared.read, arguments_reader(field, node)
    for _ in range(100):
        inputs = {name: value_of(dice, type_) for name, type_ in declared.types.items() if dice.random() < 0.8}
        expected = get_variable_values(schema.graphql, definitions, inputs, 10)
        if isinstance(expected, list):
            with pytest.raises(RequestError) as refusal:
                read_variables(inputs)
            assert [error["message"] for error in refusal.value.errors] == [error.message for error in expected]
            continue
        variables, accepted = read_variables(inputs), accepted + 1
        assert repr(variables.coerced) == repr(expected.coerced)
        assert outcome(read_arguments, variables) == outcome(get_argument_values, field, node, expected)
    assert 10 < accepted < 100


def test_a_variable_that_contains_itself_is_refused(db: Database) -> None:
    where: dict[str, object] = {}
    where["not"] = where
    assert codes_of(db, "query ($w: FlightWhere) { flight(where: $w) { id } }", {"w": where}) == ["BAD_USER_INPUT"]
