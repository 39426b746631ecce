"""Classes of rows, unions and omitted inputs in the fields of an App, and a Context that a test makes."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Annotated, Any, ClassVar, Literal

import pytest
from graphql import print_schema, validate_schema
from pydantic import BaseModel, Field, PositiveInt

import phantomdb
from phantomdb import UNSET, App, Context, Row, TableRow, Unset, errors
from tests.support.graphql import codes_of, data_of, unchecked_schema

pytestmark = pytest.mark.variants("lowest", "newest", "sharded")
SCHEMA = """
CREATE TABLE person (id integer PRIMARY KEY, name text NOT NULL);
CREATE TABLE issue ("the id" integer PRIMARY KEY, title text NOT NULL, author_id integer REFERENCES person);
INSERT INTO person VALUES (1, 'Ada');
INSERT INTO issue VALUES (1, 'one', 1), (2, 'secret', NULL);
CREATE ROLE member; CREATE ROLE guest;
GRANT ALL ON issue, person TO member; GRANT SELECT ON person TO guest;
ALTER TABLE issue ENABLE ROW LEVEL SECURITY;
CREATE POLICY shown ON issue TO member USING (title <> 'secret')"""
BY_ID = 'SELECT * FROM issue WHERE "the id" = ?'


@dataclass(frozen=True, slots=True)
class Issue(TableRow):
    __table__ = "issue"
    __columns__: ClassVar = {"the_id": "the id"}

    the_id: int
    title: str
    author_id: int | None


@dataclass
class Missing:
    number: int


@dataclass
class Deleted(Missing):
    by: str


class Refused(BaseModel):
    reason: str


class Report(BaseModel):
    first: Issue
    outcome: Missing | Refused | Issue | None


class Reports(BaseModel):
    all: list[Report]


class Inner(BaseModel):
    size: PositiveInt


class ModelPatch(BaseModel):
    title: str | Unset | None = Field(UNSET, min_length=2)
    points: PositiveInt | Unset = UNSET
    inner: list[Inner] | Unset | None = UNSET
    state: Literal["open", "done"] | Unset = UNSET


@dataclass
class PlainPatch:
    title: Annotated[str, Field(min_length=2)] | Unset | None = UNSET
    points: PositiveInt | Unset = UNSET
    inner: list[Inner] | Unset | None = UNSET
    state: Literal["open", "done"] | Unset = UNSET


app = App()


@app.query(roles=["public"])
def find(context: Context, number: int) -> Issue | Missing | Deleted | Refused | None:
    special: dict[int, Any] = {0: None, -1: Refused(reason="negative"), -2: Deleted(2, "Bob"), -3: "text"}
    with context.as_admin():
        return special.get(number, context.one_or_none(Issue, BY_ID, [number]) or Missing(number))


@app.query(roles=["public"])
def several(context: Context) -> list[Issue | Missing]:
    with context.as_admin():
        return [*context.all(Issue, "SELECT * FROM issue ORDER BY 1"), Missing(3)]


@app.query
def reports(context: Context) -> Reports:
    first = context.one(Issue, BY_ID, [1])
    return Reports(all=[Report(first=first, outcome=one) for one in (Missing(3), Refused(reason="no"), first, None)])


@app.field("issue")
def writer(author_id: int | None) -> Annotated[Row, "person"] | Refused:
    return Refused(reason="nobody") if author_id is None else {"id": author_id}


@app.mutation(roles=["member"])
def add(context: Context, title: str) -> Issue | Refused:
    with context.as_admin():
        issue = context.one(Issue, "INSERT INTO issue VALUES (3, ?) RETURNING *", [title])
    return issue if title else Refused(reason="empty")


@app.query
def by_model(patch: ModelPatch) -> str:
    return repr([patch.title, patch.points, patch.inner, patch.state])


@app.query
def by_dataclass(patch: PlainPatch) -> str:
    return repr([patch.title, patch.points, patch.inner, patch.state])


@app.query
def by_arguments(
    title: str | Unset | None = Field(UNSET, min_length=2),  # noqa: B008
    points: PositiveInt | Unset = UNSET,
    inner: list[Inner] | Unset | None = UNSET,
    state: Literal["open", "done"] | Unset = UNSET,
) -> str:
    return repr([title, points, inner, state])


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:", app=app) as database:
        database.sql(SCHEMA)
        yield database


def test_a_context_gives_one_row_or_none_or_all(db: phantomdb.Database) -> None:
    with app.context(db) as context:
        assert context.one(Issue, BY_ID, [1]) == context.one_or_none(Issue, BY_ID, [1]) == Issue(1, "one", 1)
        assert context.one_or_none(Issue, BY_ID, [9]) is None
        assert context.all(Missing, "SELECT generate_series(1, 2) AS number") == [Missing(1), Missing(2)]
        with pytest.raises(errors.NoDataFound, match="no such Issue"):
            context.one(Issue, BY_ID, [9])
        for method in (context.one, context.one_or_none):
            with pytest.raises(errors.TooManyRows, match="2 rows"):
                method(Issue, "SELECT * FROM issue")


def test_a_row_class_skips_new_columns_and_names_missing_ones(db: phantomdb.Database) -> None:
    db.sql("ALTER TABLE issue ADD colour text")
    assert db.sql('SELECT colour, author_id, title, "the id" FROM issue WHERE "the id" = 1').into(Issue) == [
        Issue(1, "one", 1)
    ]
    with pytest.raises(errors.UndefinedColumn, match='lacks "the id", "author_id" for Issue'):
        db.sql("SELECT title FROM issue WHERE false").into(Issue)
    with pytest.raises(errors.DuplicateColumn):
        db.sql("SELECT * FROM issue a, issue b").into(Issue)


def test_a_union_is_in_the_schema_under_the_name_of_its_place(db: phantomdb.Database) -> None:
    schema = unchecked_schema(db)
    assert validate_schema(schema) == []
    for line in (
        "find(number: Int!): FindResult\n",
        "union FindResult = Issue | Missing | Deleted | Refused\n",
        "several: [SeveralResult!]!\n",
        "union ReportOutcome = Missing | Refused | Issue\n",
        "union IssueWriterResult = Person | Refused\n",
        "  points: Int\n  inner: [InnerInput!]\n",
    ):
        assert line in print_schema(schema)
    assert data_of(db, '{ __type(name: "AddResult") { kind possibleTypes { name } } }') == {
        "__type": {"kind": "UNION", "possibleTypes": [{"name": "Issue"}, {"name": "Refused"}]}
    }


def test_the_class_of_a_result_chooses_the_member(db: phantomdb.Database) -> None:
    query = """query ($n: Int!) { find(number: $n) { ...Any } }
    fragment Any on FindResult { __typename ...OfIssue ... on Missing { number } ... on Deleted { by }
        ... on FindResult { ... on Refused { reason } } }
    fragment OfIssue on Issue { title author { name } }"""
    assert [data_of(db, query, {"n": number})["find"] for number in (1, 7, 0, -1, -2)] == [
        {"__typename": "Issue", "title": "one", "author": {"name": "Ada"}},
        {"__typename": "Missing", "number": 7},
        None,
        {"__typename": "Refused", "reason": "negative"},
        {"__typename": "Deleted", "by": "Bob"},
    ]
    assert codes_of(db, query, {"n": -3}) == ["other_type"]
    assert data_of(db, "{ find(number: 7) { ... on Issue { title } } }") == {"find": {}}
    assert data_of(db, "{ find(number: 1) { ... on Node { __typename } } }") == {"find": {"__typename": "Issue"}}
    for wrong in ("title", "... on Person { name }"):
        assert codes_of(db, f"{{ find(number: 1) {{ {wrong} }} }}") == ["GRAPHQL_VALIDATION_FAILED"]


def test_unions_and_rows_stand_in_models_and_in_fields_of_rows(db: phantomdb.Database) -> None:
    found = data_of(
        db, "{ reports { all { first { author { name } } outcome { __typename ... on Issue { title } } } } }"
    )
    assert [report["first"] for report in found["reports"]["all"]] == [{"author": {"name": "Ada"}}] * 4
    assert [report["outcome"] for report in found["reports"]["all"]] == [
        {"__typename": "Missing"},
        {"__typename": "Refused"},
        {"__typename": "Issue", "title": "one"},
        None,
    ]
    query = "{ issue(orderBy: {title: ASC}) { writer { ... on Person { name } ... on Refused { reason } } } }"
    assert data_of(db, query) == {"issue": [{"writer": {"name": "Ada"}}, {"writer": {"reason": "nobody"}}]}


def test_a_returned_row_shows_no_more_than_a_query(db: phantomdb.Database) -> None:
    fields = "{ ... on Issue { title } ... on Missing { number } }"
    with db.session(role="member") as member, db.session(role="guest") as guest:
        assert data_of(member, f"{{ find(number: 2) {fields} several {fields} }}") == {
            "find": None,
            "several": [{"title": "one"}, {"number": 3}],
        }
        assert codes_of(guest, "{ find(number: 7) { __typename } }") == ["GRAPHQL_VALIDATION_FAILED"]
        assert "secret" not in str(member.graphql('mutation { add(title: "secret") { ... on Issue { title } } }').json)


def test_a_returned_failure_commits(db: phantomdb.Database) -> None:
    assert data_of(db, 'mutation { add(title: "") { __typename } }') == {"add": {"__typename": "Refused"}}
    assert db.sql("SELECT count(*) FROM issue").scalar() == 3


@pytest.mark.parametrize("form", ["byModel(patch: {%s})", "byDataclass(patch: {%s})", "byArguments(%s)"])
def test_an_input_tells_omitted_from_null(db: phantomdb.Database, form: str) -> None:
    def query(given: str, variables: str = "") -> str:
        return f"query {variables} {{ got: {(form % given).removesuffix('()')} }}"

    for given, expected in {
        "": "[UNSET, UNSET, UNSET, UNSET]",
        "title: null, points: null, inner: null, state: null": "[None, UNSET, None, UNSET]",
        'title: "UNSET", points: 1, inner: [{size: 2}], state: done': "['UNSET', 1, [Inner(size=2)], 'done']",
    }.items():
        assert data_of(db, query(given)) == {"got": expected}
    for variables, first in [({"t": "ab"}, "'ab'"), ({}, "UNSET"), ({"t": None}, "None"), ({}, "UNSET")]:
        assert data_of(db, query("title: $t", "($t: String)"), variables) == {"got": f"[{first}, UNSET, UNSET, UNSET]"}
    [error] = db.graphql(query('title: "a", points: 0, inner: [{size: 1}, {size: 0}]')).errors
    prefix = "patch." * ("patch" in form)
    assert error["extensions"]["fields"] == [f"{prefix}title", f"{prefix}points", f"{prefix}inner.1.size"]
    assert len(error["extensions"]["problems"]) == 3 and "Unset" not in error["message"]


def test_unset_is_never_stored(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE note (body text, extra jsonb)")
    for column, value in [("body", UNSET), ("extra", UNSET), ("extra", {"a": UNSET})]:
        with pytest.raises(phantomdb.PhantomError, match="Omitted|Unset"):
            db.sql(f"INSERT INTO note ({column}) VALUES (?)", [value])
    with pytest.raises(Exception, match="Omitted|Unset"):
        db["notes"].insert_one({"a": UNSET})


def function_of(argument: object, result: object, *default: object) -> Callable[..., object]:
    def function(value: object) -> None:
        pass

    function.__annotations__, function.__defaults__ = {"value": argument, "return": result}, default
    return function


@pytest.mark.parametrize(
    ("function", "message"),
    [
        (function_of(Missing | Refused, int), "no unions in inputs"),
        (function_of(Issue, int), "a row can only be returned"),
        (function_of(int, int | Missing), "not <class 'int'>"),
        (function_of(int, list[Issue] | Missing), "holds rows, models and dataclasses"),
        (function_of(int, Annotated[Row, "issue"] | Annotated[Row, "person"]), "a class and a table of its own"),
        (function_of(int, Annotated[Row, "public.issue"] | Issue), "a class and a table of its own"),
        (function_of(int | Unset, int), "= UNSET"),
        (function_of(int | Unset | None, int, None), "= UNSET"),
        (function_of(int | None, int, UNSET), "= UNSET"),
        (function_of(Unset | None, int, UNSET), "needs an annotation"),
        (function_of(list[int | Unset], int), "= UNSET"),
        (function_of(int, int | Unset), "= UNSET"),
        (function_of(int, PlainPatch), "= UNSET"),
    ],
)
def test_what_graphql_cannot_say_is_refused(function: Callable[..., object], message: str) -> None:
    with pytest.raises(errors.InvalidDefinition, match=message):
        App().query(function)


def test_the_context_of_a_test_is_that_of_a_mutation(db: phantomdb.Database) -> None:
    calls: list[str] = []
    with app.context(db, role="member", claims={"sub": "ada"}) as context:
        assert (context.role, context.claims) == ("member", {"sub": "ada"})
        assert context.one_or_none(Issue, BY_ID, [2]) is None
        assert add(context, "three") == Issue(3, "three", None)
        with pytest.raises(errors.UniqueViolation):
            add(context, "again")
        with pytest.raises(ZeroDivisionError), context.savepoint():
            context.sql("DELETE FROM issue")
            context.after_commit(calls.append, "undone")
            _ = 1 / 0
        with pytest.raises(errors.InvalidTransactionState):
            context.sql("COMMIT")
        context.after_commit(calls.append, "done")
        assert calls == [] and db.sql("SELECT count(*) FROM issue").scalar() == 2
    assert calls == ["done"] and db.sql("SELECT count(*) FROM issue").scalar() == 3
    with pytest.raises(errors.TransactionClosed):
        context.sql("SELECT 1")


def test_the_context_of_a_test_rolls_back_after_an_error(db: phantomdb.Database) -> None:
    with pytest.raises(ZeroDivisionError), app.context(db) as context:
        add(context, "three")
        context.after_commit(db.sql, "DELETE FROM issue")
        _ = 1 / 0
    with pytest.raises(errors.GraphqlFailed), app.context(db) as context:
        add(context, "three")
        context.graphql('mutation { add(title: "again") { __typename } }')
    with pytest.raises(errors.RetryableConflict), app.context(db) as context:
        context.sql("INSERT INTO issue SELECT 3, name FROM person")
        db.sql("UPDATE person SET name = 'Eve'")
    assert db.sql("SELECT count(*) FROM issue").scalar() == 2


def test_a_context_gives_the_app_to_a_database_without_one() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(SCHEMA)
        with app.context(db) as context:
            assert data_of(context, "{ find(number: 0) { __typename } }") == {"find": None}
        with pytest.raises(errors.InvalidArgument, match="another App"):
            App().context(db)
