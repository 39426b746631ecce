"""A small database of flights, and scripts of operations on it, for tests of the GraphQL frontend.

query ($id: Int!) { flightById(id: $id) { number } }        an operation; a blank line ends each example
$ {"id": 2}                                                 its variables, if there are any
-> {"flightById": {"number": "AA7"}}                        the data, members in this order
! BAD_USER_INPUT ["flightById"]                             ... or instead, or as well, codes and paths of errors
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

import msgspec
from graphql import GraphQLSchema, build_schema, print_schema

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem

TRACKER = """
CREATE TABLE person (id integer PRIMARY KEY, name text NOT NULL UNIQUE, country text);
CREATE TABLE issue (id integer PRIMARY KEY, title varchar(20) NOT NULL, state text, points integer CHECK (points > 0),
    author_id integer REFERENCES person, created_at timestamptz, due date, extra jsonb, notes json, tags text[]);
CREATE TABLE labels (id serial PRIMARY KEY, name text NOT NULL UNIQUE, color text);
CREATE TABLE issue_labels (issue_id integer REFERENCES issue ON DELETE CASCADE, label_id integer REFERENCES labels,
    PRIMARY KEY (issue_id, label_id));
COMMENT ON CONSTRAINT issue_labels_label_id_fkey ON issue_labels IS '@manyName labels';
COMMENT ON CONSTRAINT issue_labels_issue_id_fkey ON issue_labels IS '@manyName issue';
CREATE TABLE follows (fan_id integer REFERENCES person, idol_id integer REFERENCES person, UNIQUE (fan_id, idol_id));
CREATE FUNCTION issue_is_big(i issue, least_points integer DEFAULT 4) RETURNS boolean STABLE LANGUAGE sql
    AS 'SELECT i.points >= least_points';
CREATE FUNCTION person_load(p person) RETURNS integer STABLE LANGUAGE plpgsql
    AS 'BEGIN RETURN (SELECT sum(points) FROM issue WHERE author_id = p.id); END';
CREATE FUNCTION person_open(p person) RETURNS SETOF issue STABLE LANGUAGE sql
    AS $$SELECT * FROM issue WHERE author_id = p.id AND state = 'open'$$;
INSERT INTO person VALUES (1, 'Ada', 'UK'), (2, 'Bob', 'UK'), (3, 'Cy', NULL);
INSERT INTO issue VALUES
    (1, '100% a_b', 'open', 3, 1, '2020-01-31 23:30+00', '2020-01-05', '{"a": 1}', '{"z": 1}', '{x}'),
    (2, '1000 axb', 'done', 5, 1, '2020-02-01 10:00+00', '2020-01-06', '[1]', NULL, NULL),
    (3, 'back\\slash', 'open', 9, 2, '2021-02-01 10:00+00', NULL, NULL, NULL, NULL),
    (4, 'nobody', 'done', 1, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO labels (name) VALUES ('bug'), ('ui'), ('unused');
INSERT INTO issue_labels VALUES (1, 1), (1, 2), (2, 1);
INSERT INTO follows VALUES (1, 2), (3, 2);
"""

FLIGHTS = """
CREATE TABLE airline (code text PRIMARY KEY, name text NOT NULL);
CREATE TABLE airport (code text PRIMARY KEY, name text NOT NULL, height_ft integer);
CREATE TABLE flight (
    id integer PRIMARY KEY, number text UNIQUE, airline_code text NOT NULL REFERENCES airline,
    origin text NOT NULL REFERENCES airport, target text REFERENCES airport, miles integer, price numeric(8, 2));
CREATE TABLE booking (
    id bigint PRIMARY KEY, flight_id integer REFERENCES flight, passenger text NOT NULL, booked_at timestamptz);
INSERT INTO airline VALUES ('AA', 'American'), ('UA', 'United'), ('XX', 'Grounded');
INSERT INTO airport VALUES ('JFK', 'Kennedy', 13), ('LAX', 'Los Angeles', 126), ('DEN', 'Denver', NULL);
INSERT INTO flight VALUES
    (1, 'UA1', 'UA', 'JFK', 'LAX', 2475, 199.90), (2, 'AA7', 'AA', 'LAX', 'JFK', 2475, 250),
    (3, 'UA2', 'UA', 'JFK', 'DEN', 1626, NULL), (4, NULL, 'UA', 'DEN', NULL, NULL, 75.5);
INSERT INTO booking VALUES
    (9007199254740993, 1, 'Ada', '2013-01-01 05:15:00+00'), (2, 1, 'Bob', NULL),
    (3, 3, 'Cleo', '2013-02-01 00:00:00+01');
"""


@contextmanager
def graphql_database(setup: str = FLIGHTS) -> Iterator[phantomdb.Database]:
    """A database in memory after the statements of `setup`."""
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db:
        if setup:
            db.sql(setup)
        yield db


def data_of(db: Any, text: str, variables: Mapping[str, Any] | None = None) -> Any:
    """The data of an operation that must succeed. `db`: a database or a transaction."""
    response = db.graphql(text, variables)
    assert response.errors is None, response.errors
    assert msgspec.json.decode(response.json) == {"data": response.data}
    return response.data


def codes_of(db: Any, text: str, variables: Mapping[str, Any] | None = None) -> list[str]:
    """The codes of the errors of an operation."""
    return [error["extensions"]["code"] for error in db.graphql(text, variables).errors or ()]


def unchecked_schema(db: Any) -> GraphQLSchema:
    """The schema as a client reads it from its text. The frontend's own is assumed to be valid."""
    return build_schema(print_schema(db.frontend("graphql").schema.graphql))


@dataclass(frozen=True)
class Example:
    text: str
    variables: dict[str, Any]
    data: str | None
    errors: list[str] = field(default_factory=list)  # "code path"

    def check(self, db: Any) -> None:
        """`db`: a database or a transaction."""
        response = db.graphql(self.text, self.variables)
        errors = [
            f"{error['extensions']['code']} {json.dumps(error.get('path', []))}" for error in response.errors or ()
        ]
        assert errors == self.errors, response.errors
        whole = json.loads(response.json, object_pairs_hook=list)
        assert dict(whole).get("data") == (None if self.data is None else json.loads(self.data, object_pairs_hook=list))

    def check_without_effect(self, db: phantomdb.Database) -> None:
        """A mutation is rolled back. A query runs three times, since a text that comes again gets other plans, and
        then by the vector executor."""
        if self.text.startswith("mutation"):
            with db.transaction() as txn:
                self.check(txn)
                txn.rollback()
            return
        for _ in range(3):
            self.check(db)
        with db.session() as session:
            session.sql("SET phantomdb.executor = vector")
            self.check(session)

    def __str__(self) -> str:
        return " ".join(self.text.split())[:60]


def examples(script: str) -> list[Example]:
    found = []
    for block in script.strip().split("\n\n"):
        parts: dict[str, list[str]] = {"": [], "$ ": [], "->": [], "! ": []}
        mark = ""
        for line in block.splitlines():
            if line.startswith("#"):
                continue
            if line[:2] in parts:
                mark, line = line[:2], line[2:]
            parts[mark].append(line)
        if parts[""]:
            found.append(
                Example(
                    "\n".join(parts[""]),
                    json.loads("".join(parts["$ "]) or "{}"),
                    "\n".join(parts["->"]) or None,
                    [line.strip() for line in parts["! "]],
                )
            )
    return found
