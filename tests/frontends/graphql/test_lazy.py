"""Types of GraphQL are made when a request names them, and are the same for who goes over all of them."""

from __future__ import annotations

import pathlib
from collections.abc import Iterator

import pytest
from graphql import GraphQLObjectType, GraphQLSchema, print_schema, validate_schema

import phantomdb
from phantomdb import Database

pytestmark = pytest.mark.variants("lowest", "newest")

COUNT = 12


@pytest.fixture
def database(tmp_path: pathlib.Path) -> Iterator[Database]:
    with phantomdb.open(tmp_path / "db", durability="none") as database:
        for number in range(COUNT):
            database.collection(f"list{number}").insert_one({"_id": 1, "size": f"{number} m"})
        yield database


def schema_of(database: Database) -> GraphQLSchema:
    schema: GraphQLSchema = database.frontend("graphql").schema.graphql
    return schema


def made(schema: GraphQLSchema) -> set[str]:
    """The collections whose types there are; a look that makes none."""
    return {
        name
        for name, type_ in dict.items(schema.type_map)
        if isinstance(type_, GraphQLObjectType) and name.removeprefix("List").isdecimal()
    }


def test_a_request_makes_the_types_that_it_names(database: Database) -> None:
    assert database.graphql("{ list3 { size } }").data == {"list3": [{"size": "3 m"}]}
    assert made(schema_of(database)) == {"List3"}
    found = database.graphql(
        "query ($where: List5Where) { list5(where: $where) { _id } }", {"where": {"size": {"eq": "5 m"}}}
    )
    assert found.data == {"list5": [{"_id": "1"}]}
    assert made(schema_of(database)) == {"List3", "List5"}


def test_a_new_field_makes_the_types_of_its_collection_alone(database: Database) -> None:
    for number in range(COUNT):
        database.graphql(f"{{ list{number} {{ size }} }}")
    before, entities = schema_of(database), database.frontend("graphql").schema.entities
    assert len(made(before)) == COUNT
    database.collection("list3").insert_one({"_id": 2, "remark": "new"})
    found = database.graphql('{ list3(where: {remark: {eq: "new"}}) { remark } }')
    assert found.data == {"list3": [{"remark": "new"}]}
    assert schema_of(database) is not before and made(schema_of(database)) == {"List3"}
    after = database.frontend("graphql").schema.entities
    assert [entity.base_type for number, entity in after.items() if entity is not entities[number]] == ["List3"]


def test_introspection_makes_all_types(database: Database) -> None:
    database.sql("CREATE TABLE airline (id integer PRIMARY KEY, name text)")
    database.sql("CREATE TABLE flight (id integer PRIMARY KEY, airline_id integer REFERENCES airline)")
    schema = schema_of(database)
    database.graphql("{ flight { airline { name } } }")
    assert schema_of(database) is schema and validate_schema(schema.whole) == []
    assert len(made(schema.whole)) == COUNT and "type Airline implements Node {" in print_schema(schema)
    found = database.graphql('{ __schema { types { name } } __type(name: "List7") { fields { name } } }').data
    assert {f"List{number}" for number in range(COUNT)} | {"Flight", "IntWhere"} <= {
        type_["name"] for type_ in found["__schema"]["types"]
    }
    assert {"name": "size"} in found["__type"]["fields"]


def test_types_of_no_table_are_found_by_name(database: Database) -> None:
    """Before anything else that a request names has made them."""
    text = "fragment page on PageInfo { hasNextPage } { list3Connection { pageInfo { ...page } } }"
    assert database.graphql(text).data == {"list3Connection": {"pageInfo": {"hasNextPage": False}}}


def test_a_misspelled_name_gets_a_hint(database: Database) -> None:
    [error] = database.graphql("{ lst3 { size } }").errors
    assert "list3" in error["message"]
    [error] = database.graphql("query ($where: List5Wher) { list5(where: $where) { _id } }").errors
    assert "List5Where" in error["message"]


def test_node_resolves_an_id_to_the_type_of_its_table(database: Database) -> None:
    [row] = database.graphql("{ list3 { _nodeId } }").data["list3"]
    found = database.graphql(
        "query ($id: ID!) { node(id: $id) { ... on List3 { size } ... on List4 { size } } }", {"id": row["_nodeId"]}
    )
    assert found.data == {"node": {"size": "3 m"}}
