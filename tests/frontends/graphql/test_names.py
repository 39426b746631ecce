"""Names in GraphQL: each thing has its own, whatever others are called, and keeps it when others come."""

from __future__ import annotations

import random
import tarfile
from pathlib import Path
from typing import Any

import pytest
from graphql import validate_schema

import phantomdb
from phantomdb.frontends.graphql.schema.names import field_name, spelled, type_name
from tests.support.graphql import data_of, graphql_database
from tests.support.paths import TESTS

pytestmark = pytest.mark.variants("lowest", "newest")


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("order_items", "orderItems"),
        ("unit price", "unitPrice"),
        ("_id", "_id"),
        ("__x", "_x"),
        ("2nd", "_2nd"),
        ("Größe cm", "GroECm"),
        ("été", "ete"),
        ("ціна", "tsina"),
        ("Ціна", "Tsina"),
        ("вага нетто", "vagaNetto"),
        ("商品名", "shangPinMing"),
        ("ціна usd", "usd"),
        ("%", "_"),
    ],
)
def test_sql_names_become_camel_case(name: str, expected: str) -> None:
    assert field_name(name) == expected


def test_foreign_letters_are_transliterated() -> None:
    assert (spelled("ціна usd"), spelled("a_b"), type_name("ціна"), type_name("%")) == ("tsinaUsd", "aB", "Tsina", "T")


@pytest.mark.parametrize(
    ("older", "newer", "expected"),
    [
        ("member", "member_groups", "memberGroups2"),
        ("member_groups", "member", "member"),
        ("line_items", "lineItems", "lineItems2"),
        ("item", "item_by_id", "itemById2"),
        ("a", "a_delta", "aDelta"),
    ],
)
def test_a_new_table_with_a_clashing_name_renames_nothing_older(older: str, newer: str, expected: str) -> None:
    with graphql_database("") as db:
        db.sql(f'CREATE TABLE "{older}" (id integer PRIMARY KEY); INSERT INTO "{older}" VALUES (1)')
        before = meanings(db)
        db.sql(f'CREATE TABLE "{newer}" (id integer PRIMARY KEY); INSERT INTO "{newer}" VALUES (2)')
        assert before.items() <= meanings(db).items()
        assert data_of(db, f"{{ {expected} {{ id }} }}") == {expected: [{"id": 2}]}


def test_a_field_in_python_wins_a_name_clash_with_a_table_but_not_with_a_column() -> None:
    with graphql_database("CREATE TABLE item (id integer PRIMARY KEY, price integer)") as db:
        db.sql("INSERT INTO item VALUES (1, 5)")
        app = phantomdb.App()

        @app.query
        def greeting() -> str:
            return "hello"

        @app.field("item")
        def price(price: int) -> str:
            return f"{price} coins"

        app.start(db)
        db.sql("CREATE TABLE greeting (id integer PRIMARY KEY)")
        assert data_of(db, "{ greeting greeting2 { id } item { price } }") == {
            "greeting": "hello",
            "greeting2": [],
            "item": [{"price": 5}],
        }


# Such as meet when names of fields and types are made of them.
WORDS = [
    "a",
    "a_b",
    "aB",
    "a b",
    "a_groups",
    "a_group",
    "a_delta",
    "a_deltas",
    "a_by_id",
    "a_connection",
    "a_where",
    "a_set",
    "a_group_where",
    "a_edge",
    "a2",
    "a_2",
    "aB2",
    "node",
    "node_",
    "query",
    "int",
    "int_list",
    "string",
    "date",
    "change",
    "_changes",
    "__a",
    "and",
    "or",
    "not",
    "_node_id",
    "_doc",
    "_id",
    "x_id",
    "set",
    "count",
    "товар",
    "товари",
    "ціна a",
    "вага a",
    "商品",
    "%",
    "&",
    "2",
    "_2",
    "Ä",
    "page_info",
    "a_aggregate",
    "update a",
    "key",
]


def meanings(db: phantomdb.Database) -> dict[str, Any]:
    """What each name stands for: fields, types and members, by the tables and columns behind them."""
    schema = db.frontend("graphql").schema
    assert validate_schema(schema.graphql) == []
    found: dict[str, Any] = {}
    for number, entity in schema.entities.items():
        found[f"type {entity.type_name}"] = number
        found |= {f"field {name}": (number, ending) for ending, name in entity.fields.items()}
        found |= {f"{number} {name}": (item.column, item.path) for name, item in entity.attributes.items()}
        assert entity.name in schema.graphql.query_type.fields
        assert entity.attributes.keys() <= schema.graphql.type_map[entity.type_name].fields.keys()
    return found


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("seed", range(6))
def test_random_names_stay_distinct_and_stable(seed: int) -> None:
    choose = random.Random(seed)
    with graphql_database("") as db:
        before: dict[str, Any] = {}
        tables: list[str] = []
        for table in choose.sample(WORDS, 14):
            columns = choose.sample(WORDS, 4)
            match choose.randrange(5) if tables else 4:
                case 0:
                    fields: dict[str, Any] = {word: {"bsonType": "int"} for word in columns}
                    fields["a"] = {"bsonType": "object", "properties": dict(fields)}
                    db.create_collection(table, validator={"$jsonSchema": {"properties": {**fields, "_id": {}}}})
                case 1:
                    db.sql(f'CREATE VIEW "{table}" AS SELECT id "{columns[0]}", 5 "{columns[1]}" FROM "{tables[0]}"')
                case 2:
                    db.sql(f'ALTER TABLE "{tables[-1]}" ADD COLUMN "{columns[0]} {len(before)}" integer UNIQUE')
                case _:
                    refers = f'REFERENCES "{choose.choice(tables)}"' if tables else ""
                    db.sql(
                        f'CREATE TABLE "{table}" (id integer PRIMARY KEY, "{columns[0]}" integer {refers}, '
                        f'"{columns[1]}" integer UNIQUE, "{columns[2]}" integer, UNIQUE ("{columns[0]}", id))'
                    )
                    tables.append(table)
            now = meanings(db)
            assert before.items() <= now.items()
            before = now
        for entity in db.frontend("graphql").schema.entities.values():
            if entity.relation.name in tables:  # each value comes from its own column
                names = [column.name for column in entity.table.columns]
                values = [None if number == 1 else number for number in range(len(names))]
                db.collection(entity.relation.name).insert_one(dict(zip(names, values, strict=True)))
                asked = f"{{ {entity.name} {{ {' '.join(entity.attributes)} }} }}"
                assert list(data_of(db, asked)[entity.name][0].values()) == values


LINKED = """CREATE TABLE person (id integer PRIMARY KEY); INSERT INTO person VALUES (1);
CREATE TABLE issue (id integer PRIMARY KEY, author_id integer REFERENCES person, open int4range, note text);
INSERT INTO issue VALUES (5, 1, '[1,3)');
CREATE VIEW recent AS SELECT id, author_id FROM issue;
CREATE FUNCTION issue_size(issue) RETURNS integer STABLE LANGUAGE sql AS 'SELECT 2'"""
KEPT = "{ issue { author { id issue { id } issueAggregate { count } recent { id } } size openObject { lower } } }"


@pytest.mark.parametrize(
    ("table", "change", "field"),
    [
        ("issue", "ADD author text", "author2"),
        ("issue", "RENAME note TO author", "author2"),
        ("issue", "ADD size integer", "size2"),
        ("issue", "ADD open_object text", "openObject2"),
        ("person", "ADD issue text", "issue2"),
        ("person", "ADD issue_aggregate text", "issueAggregate2"),
        ("person", "ADD recent text", "recent2"),
        ("issue", "ADD person text", "person"),
        ("issue", "DROP note, ADD note text", "note"),
    ],
)
def test_a_new_column_takes_no_name_from_a_field(table: str, change: str, field: str) -> None:
    with graphql_database(LINKED) as db:
        before = data_of(db, KEPT)
        db.sql(f"ALTER TABLE {table} {change}")
        assert data_of(db, KEPT) == before
        assert data_of(db, f"{{ {table} {{ {field} }} }}") == {table: [{field: None}]}


def test_a_column_that_has_come_second_keeps_its_number_until_it_is_named(tmp_path: Path) -> None:
    """The sample has LINKED, and then ALTER TABLE issue ADD author text."""
    with tarfile.open(TESTS / "samples" / "names-format-8.tar.xz") as sample:
        sample.extractall(tmp_path, filter="data")
    assert (tmp_path / "db" / "FORMAT").read_text().startswith("8")
    with phantomdb.open(tmp_path / "db") as db:
        assert data_of(db, "{ issue { author { id } author2 } }") == {"issue": [{"author": {"id": 1}, "author2": None}]}
        db.sql("COMMENT ON COLUMN issue.author IS '@name imported'")
        assert data_of(db, "{ issue { imported } }") == {"issue": [{"imported": None}]}
        db.sql("COMMENT ON COLUMN issue.author IS NULL; ALTER TABLE issue RENAME author TO writer")
        assert data_of(db, "{ issue { writer } }") == {"issue": [{"writer": None}]}


def test_the_log_says_what_a_junction_with_a_many_name_lacks(caplog: pytest.LogCaptureFixture) -> None:
    with graphql_database(f"""{LINKED};
        CREATE TABLE watcher (id serial PRIMARY KEY, a integer REFERENCES person, b integer REFERENCES issue);
        COMMENT ON CONSTRAINT watcher_b_fkey ON watcher IS '@manyName watched'""") as db:
        assert db.graphql("{ person { watched { id } } }").errors
        assert '"@manyName watched": "watcher" is no junction table, which needs a UNIQUE' in caplog.text
        db.sql("ALTER TABLE watcher ADD UNIQUE (a, b)")
        assert data_of(db, "{ person { watched { id } } }") == {"person": [{"watched": []}]}


def test_postgraphile_s_word_for_hiding_a_column_hides_it() -> None:
    with graphql_database(f"{LINKED}; COMMENT ON COLUMN issue.note IS '@omit read,update'") as db:
        assert db.graphql("{ issue { note } }").errors[0]["extensions"]["code"] == "GRAPHQL_VALIDATION_FAILED"
