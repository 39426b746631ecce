"""A schema that clients can rely on: through migrations, through releases, and as comments shape it."""

from __future__ import annotations

import lzma
import random
import subprocess
from collections.abc import Iterator
from itertools import count, islice
from pathlib import Path

import pytest
from graphql import build_schema, find_breaking_changes, validate_schema

import phantomdb
from phantomdb.frontends.graphql.schema.compatibility import breaking_changes
from tests.support.graphql import TRACKER, Example, data_of, examples, graphql_database, unchecked_schema
from tests.support.paths import ROOT
from tests.support.released import NEWEST, built

pytestmark = [pytest.mark.slow, pytest.mark.variants("lowest", "newest")]

SAMPLES = ROOT / "tests" / "samples"


@pytest.mark.heavy
def test_migrations_that_add_break_nothing() -> None:
    with graphql_database("""CREATE TABLE person (id integer PRIMARY KEY); INSERT INTO person VALUES (1), (2);
        CREATE TABLE issue (id integer PRIMARY KEY, author_id integer REFERENCES person);
        INSERT INTO issue VALUES (5, 1);
        CREATE TABLE watcher (issue_id integer REFERENCES issue, person_id integer REFERENCES person,
            PRIMARY KEY (issue_id, person_id));
        CREATE VIEW recent AS SELECT id, author_id FROM issue""") as db:
        for migration in (
            "ALTER TABLE issue ADD assignee_id integer DEFAULT 2 REFERENCES person",
            "ALTER TABLE issue ADD span int4range, ADD tags text[], ADD person_id integer REFERENCES person",
            "CREATE OR REPLACE VIEW recent AS SELECT id, author_id, assignee_id FROM issue",
            "ALTER TABLE watcher ADD added_by integer REFERENCES person",
            "CREATE TABLE issue_field (id integer); CREATE TABLE date_part (id integer)",
        ):
            old = db.frontend("graphql").schema.graphql.whole
            db.sql(migration)
            assert breaking_changes(old, db.frontend("graphql").schema.graphql) == [], migration
        text = "query ($by: IssueGroupKeyOrder!) { issueGroups(orderBy: {sum: $by}) { count } }"  # as at the start
        assert data_of(db, text, {"by": {"id": "ASC"}}) == {"issueGroups": [{"count": 1}]}
        assert data_of(db, "{ person { issue { id } recent { id } } }") == {
            "person": [{"issue": [{"id": 5}], "recent": [{"id": 5}]}, {"issue": [], "recent": []}]
        }


def _additions(chance: random.Random) -> Iterator[str]:
    """Migrations that only add, with the names that people give, among them those of other tables. Keys lead only to
    older tables, and no new column or function has the very name of a field: see the limits in the manual."""
    tables, unused = ["person", "issue"], ["label", "team", "project"]
    yield """CREATE TYPE mood AS ENUM ('low'); CREATE TABLE person (id integer PRIMARY KEY, mood mood);
        CREATE TABLE issue (id integer PRIMARY KEY)"""
    made = set[str]()
    for number in count():
        old, new = (tables[index] for index in sorted(chance.sample(range(len(tables)), 2)))
        type_ = chance.choice(["integer", "text", "jsonb", "date", "int4range", "text[]", "mood"])
        junction = chance.choice([f"{old}_{new}", f"{new}_{old}", f"link{number}"])
        column = chance.choice([f"{old}_id", f"main{number}_id", f"owner{number}"])
        text = chance.choice(
            [
                f"CREATE TABLE {unused[0]} (id integer PRIMARY KEY)" if unused else "",
                *[f"ALTER TABLE {new} ADD {column} integer REFERENCES {old}"] * 3,
                *[f"CREATE TABLE {junction} (a integer REFERENCES {old}, b integer REFERENCES {new}, UNIQUE (a, b))"]
                * 2,
                f"ALTER TABLE {new} ADD c{number} {type_}",
                f"ALTER TABLE {old} ADD code{number} text UNIQUE",
                f"CREATE VIEW {new}_view{number} AS SELECT * FROM {new}",
                f"CREATE FUNCTION {old}_f{number}({old}) RETURNS SETOF {new} STABLE LANGUAGE sql AS 'TABLE {new}'",
                f"CREATE SCHEMA IF NOT EXISTS {old}; CREATE TABLE {old}.{new} (id integer PRIMARY KEY, a jsonb)",
                f"ALTER TYPE mood ADD VALUE 'mood{number}'",
            ]
        )
        if text and (name := text.partition(" (")[0]) not in made:
            made.add(name)
            if unused and name == f"CREATE TABLE {unused[0]}":
                tables.append(unused.pop(0))
            yield text


@pytest.mark.parametrize(
    "seed",
    [
        *(pytest.param(seed, marks=pytest.mark.heavy) for seed in range(2)),
        *(pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 10)),
    ],
)
def test_random_migrations_that_add_break_nothing(seed: int) -> None:
    first, *migrations = islice(_additions(random.Random(seed)), 16)
    with graphql_database(first) as db:
        for done, migration in enumerate(migrations, 1):
            old = db.frontend("graphql").schema.graphql.whole
            db.sql(migration)
            assert breaking_changes(old, db.frontend("graphql").schema.graphql.whole) == [], migrations[:done]


@pytest.mark.heavy
def test_a_many_to_many_field_keeps_its_name_and_its_rows() -> None:
    with graphql_database(TRACKER) as db:
        old = db.frontend("graphql").schema.graphql.whole
        db.sql("""ALTER TABLE issue ADD labels_id integer REFERENCES labels;
            CREATE FUNCTION issue_labels(issue) RETURNS integer STABLE LANGUAGE sql AS 'SELECT 2';
            CREATE SCHEMA issue; CREATE TABLE issue.labels (id integer PRIMARY KEY)""")
        assert breaking_changes(old, db.frontend("graphql").schema.graphql.whole) == []
        assert data_of(db, "{ labelsById(id: 2) { issue { id } issueByLabelsId { id } } }") == {
            "labelsById": {"issue": [{"id": 1}], "issueByLabelsId": []}
        }


def test_a_field_that_keeps_its_type_and_follows_another_key_is_a_breaking_change() -> None:
    with graphql_database("""CREATE TABLE person (id integer PRIMARY KEY);
        CREATE TABLE issue (id integer PRIMARY KEY, a integer REFERENCES person, b integer REFERENCES person)""") as db:
        old = unchecked_schema(db)
        db.sql("ALTER TABLE issue DROP CONSTRAINT issue_a_fkey, ADD FOREIGN KEY (a) REFERENCES person")
        assert breaking_changes(old, unchecked_schema(db)) == ["Person.issue is no longer joined by id = a."]


def _made_by_release(commit: str, folder: Path) -> str:
    command = [*built(commit).python, str(SAMPLES / "make_graphql.py")]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=True).stdout


def _stored(commit: str) -> str:
    return lzma.decompress((SAMPLES / f"schema-{commit}.graphql.xz").read_bytes()).decode()


@pytest.mark.heavy
def test_the_schema_of_the_last_release_has_no_breaking_change() -> None:
    with graphql_database((SAMPLES / "graphql.sql").read_text("utf-8")) as db:
        assert find_breaking_changes(build_schema(_stored(NEWEST)), db.frontend("graphql").schema.graphql) == []
        assert data_of(db, "{ person { issue } hotel { addressObject } }") == {
            "person": [{"issue": 7}],
            "hotel": [{"addressObject": 8}],
        }


@pytest.mark.long
def test_the_stored_schema_is_that_of_the_release(tmp_path: Path) -> None:
    assert find_breaking_changes(build_schema(_made_by_release(NEWEST, tmp_path)), build_schema(_stored(NEWEST))) == []


COMMENTS = """
COMMENT ON TABLE labels IS '@name tag'; COMMENT ON CONSTRAINT issue_labels_label_id_fkey ON issue_labels IS NULL;
COMMENT ON TABLE follows IS '@omit insert, update';
COMMENT ON COLUMN issue.title IS 'One line.
@name headline @deprecated Use notes.';
COMMENT ON COLUMN issue.points IS '@omit';
COMMENT ON COLUMN issue.author_id IS '@omit';
COMMENT ON COLUMN issue.state IS '@omit update';
COMMENT ON COLUMN person.name IS 'Write to a@name.org @omit';
COMMENT ON CONSTRAINT issue_author_id_fkey ON issue IS '@name writer @reverseName authored';
COMMENT ON CONSTRAINT follows_idol_id_fkey ON follows IS '@manyName idols @omit';
COMMENT ON FUNCTION person_load IS '@name workload';
COMMENT ON FUNCTION person_open IS '@omit';
CREATE VIEW titles AS SELECT id, title FROM issue; CREATE VIEW secret AS SELECT id FROM issue;
COMMENT ON VIEW titles IS '@deprecated'; COMMENT ON COLUMN titles.title IS '@name text';
COMMENT ON VIEW secret IS '@omit';
CREATE TABLE audit (id integer REFERENCES issue); COMMENT ON TABLE audit IS '@omit';
"""

EXAMPLES = examples("""
{ issueById(id: 2) { headline isBig writer { name workload authored { id } idols { id } }
  tag: tagViaIssueLabels { name } } titles(limit: 1) { text } }
-> {"issueById": {"headline": "1000 axb", "isBig": true, "writer": {"name": "Ada", "workload": 8,
   "authored": [{"id": 1}, {"id": 2}], "idols": [{"id": 2}]}, "tag": [{"name": "bug"}]},
   "titles": [{"text": "100% a_b"}]}

mutation { insertIssue(rows: {id: 9, headline: "x", state: "new", writer: {id: 1, name: "Ada", _upsertBy: ID}})
  { state writer { id } } deleteFollowsMany(where: {}) { count } }
-> {"insertIssue": [{"state": "new", "writer": {"id": 1}}], "deleteFollowsMany": {"count": 2}}

mutation { updateIssueById(id: 1, set: {state: "x"}) { id } }
! GRAPHQL_VALIDATION_FAILED []
""")


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with graphql_database(TRACKER + COMMENTS) as database:
        yield database


@pytest.mark.parametrize("example", EXAMPLES, ids=str)
def test_comments_rename_fields(db: phantomdb.Database, example: Example) -> None:
    example.check_without_effect(db)


def test_comments_omit_and_deprecate_fields(db: phantomdb.Database) -> None:
    schema = unchecked_schema(db)
    assert validate_schema(schema) == []
    names = {
        name for type_ in schema.type_map.values() for name in getattr(type_, "fields", getattr(type_, "values", ()))
    }
    omitted = {"points", "POINTS", "authorId", "open", "secret", "audit", "insertFollows", "upsertFollows", "idol"}
    assert not names & omitted and {"deleteFollows", "fan"} <= names
    headline, name = schema.type_map["Issue"].fields["headline"], schema.type_map["Person"].fields["name"]
    assert (headline.description, headline.deprecation_reason) == ("One line.", "Use notes.")
    assert name.description == "Write to a@name.org @omit"
    assert (
        schema.query_type.fields["titles"].deprecation_reason
        and schema.mutation_type.fields["deleteTitles"].deprecation_reason
    )


def test_changes_leave_out_omitted_columns() -> None:
    with graphql_database("CREATE TABLE t (a integer, b integer); COMMENT ON COLUMN t.b IS '@omit'") as db:
        with db.frontend("graphql").begin("subscription { _changes { changes { new } } }") as results:
            db.sql("INSERT INTO t VALUES (1, 2)")
            assert results.next(30).data == {"_changes": {"changes": [{"new": {"a": 1}}]}}
