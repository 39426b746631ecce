"""The functions, queries, mutations and fields of an App: their types, their rights, and what is refused."""

from __future__ import annotations

import datetime
import enum
import math
from collections.abc import Iterator
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Annotated, Any, Literal
from uuid import UUID

import pytest
from bson import ObjectId
from graphql import GraphQLError, print_schema

import phantomdb
from phantomdb import App, Context, Limits, Row
from phantomdb.errors import InsufficientPrivilege, InvalidArgument, InvalidDefinition
from tests.support.graphql import codes_of, data_of

SCHEMA = """
CREATE TABLE person (id integer PRIMARY KEY, name text NOT NULL);
CREATE TABLE issue (id integer PRIMARY KEY, title text NOT NULL, state text NOT NULL DEFAULT 'open',
    author_id integer REFERENCES person, is_secret boolean NOT NULL DEFAULT false);
INSERT INTO person VALUES (1, 'Ada');
INSERT INTO issue VALUES (1, 'one', 'open', 1, false), (2, 'two', 'open', 1, true), (3, 'three', 'done', 1, false);
CREATE ROLE member; CREATE ROLE guest;
GRANT SELECT ON issue, person TO member;
ALTER TABLE issue ENABLE ROW LEVEL SECURITY;
CREATE POLICY shown ON issue TO member USING (NOT is_secret)"""
Issue = Annotated[Row, "issue"]


class State(enum.Enum):
    OPEN, DONE = "open", "done"


@dataclass
class Move:
    """What is to change."""

    issue_id: int
    state: State = State.DONE
    notes: list[str] = field(default_factory=list)
    then: Move | None = None

    def __post_init__(self) -> None:
        if self.issue_id < 0:
            raise GraphQLError("no such number", extensions={"code": "bad_number"})


@dataclass
class Moved:
    issue: Issue | None
    was: State
    notes: list[str]
    then: Moved | None = None


app = App()


@app.mutation(roles=["member", "guest"])
def move(context: Context, change: Move) -> Moved:
    with context.as_admin():
        was = context.sql("SELECT state FROM issue WHERE id = ?", [change.issue_id]).scalar()
        row = context.row("UPDATE issue SET state = ? WHERE id = ? RETURNING id", [change.state.value, change.issue_id])
    return Moved(row, was, change.notes, change.then and move(context, change.then))


@app.query(roles=["member"])
def issues(ids: list[int]) -> list[Issue]:
    return [{"id": one} for one in ids]


@app.query(roles=["member"])
def me(context: Context) -> str:
    return f"{context.role} {context.claims.get('sub')} {context.sql('SELECT count(*) FROM issue').scalar()}"


@app.query
def careless(context: Context) -> int:
    return context.sql("DELETE FROM issue").row_count


@app.field("issue")
def rank(context: Context, id: int, *, base: int = 0) -> int:  # noqa: A002
    return base + context.sql("SELECT count(*) FROM issue WHERE id <= ?", [id]).scalar()


@app.field("issue")
def successor(id: int) -> Issue | None:  # noqa: A002
    return {"id": id + 1}


@app.field("issue")
def shouted(title: str) -> str:
    return title.upper()


@app.function(volatility="immutable", roles=["member"])
def doubled(number: int) -> int:
    return 2 * number


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:", app=app) as database:
        database.sql(SCHEMA)
        yield database


def test_dataclasses_are_inputs_and_results_and_a_row_has_its_relations(db: phantomdb.Database) -> None:
    text = """mutation ($change: MoveInput!) { move(change: $change) {
        __typename was notes ...F then { was issue { state } then { was } } } }
        fragment F on Moved { it: issue { state author { name } } }"""
    change = {"issueId": 1, "notes": ["a"], "then": {"issueId": 3, "state": "OPEN", "notes": None}}
    assert data_of(db, text, {"change": change})["move"] == {
        "__typename": "Moved",
        "was": "OPEN",
        "notes": ["a"],
        "it": {"state": "done", "author": {"name": "Ada"}},
        "then": {"was": "DONE", "issue": {"state": "open"}, "then": None},
    }
    assert codes_of(db, "mutation { move(change: {issueId: -1}) { was } }") == ["bad_number"]
    schema = print_schema(db.frontend("graphql").schema.graphql.whole)
    assert '"""What is to change."""\ninput MoveInput {\n  issueId: Int!\n  state: State\n  notes: [String!]' in schema
    assert "type Moved {\n  issue: Issue\n  was: State!\n  notes: [String!]!" in schema


def test_each_field_of_a_mutation_shows_its_row_as_it_has_left_it(db: phantomdb.Database) -> None:
    text = """mutation { a: move(change: {issueId: %d}) { issue { state } }
        b: updateIssueById(id: %d, set: {state: "open"}) { state }
        c: move(change: {issueId: %d}) { was } }"""
    for number in (1, 2, 3):  # from the second on, the constants are variables
        assert data_of(db, text % (number, number, number)) == {
            "a": {"issue": {"state": "done"}},
            "b": {"state": "open"},
            "c": {"was": "OPEN"},
        }


def test_statements_and_returned_rows_have_the_rights_of_the_caller(db: phantomdb.Database) -> None:
    with db.session(role="member", claims={"sub": "ada"}) as ada:
        assert ada.graphql("{ me issues(ids: [3, 2, 9, 1]) { id } }").data == {
            "me": "member ada 2",
            "issues": [{"id": 3}, {"id": 1}],
        }
        assert ada.graphql("mutation { move(change: {issueId: 2}) { was issue { title } } }").data == {
            "move": {"was": "OPEN", "issue": None}
        }
        with pytest.raises(InsufficientPrivilege):  # as_admin() has ended
            ada.sql("UPDATE issue SET state = 'open'")
    assert db.sql("SELECT state FROM issue WHERE id = 2").scalar() == "done"


@pytest.mark.parametrize("role", ["guest", "reader", "writer"])
def test_a_root_field_is_only_for_its_roles_and_only_if_they_may_read_its_rows(
    db: phantomdb.Database, role: str
) -> None:
    with db.session(role=role) as session:
        for text in ("{ me }", "{ careless }", "mutation { move(change: {issueId: 1}) { was } }"):
            assert session.graphql(text).errors[0]["extensions"]["code"] == "GRAPHQL_VALIDATION_FAILED"


def test_a_query_cannot_write(db: phantomdb.Database) -> None:
    assert codes_of(db, "{ careless }") == ["read_only_transaction"]
    assert db.sql("SELECT count(*) FROM issue").scalar() == 3


def test_a_field_of_rows_may_run_statements_except_in_steps(db: phantomdb.Database) -> None:
    with db.session(role="member") as member:
        assert member.graphql("{ issue { rank(base: 10) successor { shouted } } }").data == {
            "issue": [{"rank": 11, "successor": None}, {"rank": 12, "successor": None}]
        }
    assert data_of(db, "mutation { updateIssueById(id: 2, set: {}) { rank successor { shouted } } }") == {
        "updateIssueById": {"rank": 2, "successor": {"shouted": "THREE"}}
    }
    explained = db.graphql("query @explain { issueById(id: 3) { rank } }")
    assert explained.data == {"issueById": {"rank": 3}} and "issueById" in explained.extensions["explain"]
    [error] = db.frontend("graphql").begin("subscription { issueDeltas { steps { row { rank } } } }").errors
    assert "steps cannot select the function rank" in error["message"]
    with db.frontend("graphql").begin("subscription { issueById(id: 1) { shouted } }") as results:
        assert next(results).data == {"issueById": {"shouted": "ONE"}}


def test_a_function_is_for_sql_alone(db: phantomdb.Database) -> None:
    with db.session(role="member") as member:
        assert member.sql("SELECT doubled(4)").scalar() == 8
    assert codes_of(db, "{ doubled(number: 4) }") == ["GRAPHQL_VALIDATION_FAILED"]


def test_a_copy_has_the_app(db: phantomdb.Database) -> None:
    with db.copy() as copy:
        assert data_of(copy, "{ me }") == {"me": "admin None 3"}
        assert copy.sql("SELECT doubled(1)").scalar() == 2


def test_scalars_arrive_as_their_annotations_say() -> None:
    own, seen = App(), []

    @own.query
    def echo(
        span: datetime.timedelta,
        big: Annotated[int, "bigint"],
        extra: dict[str, Any],
        absent: UUID | None,
        price: Decimal = Decimal(2),
        word: str = "you",
        most: float = math.inf,
    ) -> list[datetime.timedelta]:
        seen.append((span, big, extra, absent, price, word))
        return [span] if most == math.inf else []

    @own.mutation
    def nothing() -> None:
        pass

    with phantomdb.open(":memory:", app=own) as db:
        text = '{ echo(span: "PT90S", big: "5000000000", extra: %s, word: null) }'
        assert data_of(db, text % "{a: 1}") == {"echo": ["PT1M30S"]}
        assert seen == [(datetime.timedelta(seconds=90), 5_000_000_000, {"a": 1}, None, Decimal(2), "you")]
        assert codes_of(db, text % "[1]") == ["BAD_USER_INPUT"]
        assert 'word: String = "you", most: Float)' in print_schema(db.frontend("graphql").schema.graphql.whole)
        assert data_of(db, "mutation { nothing }") == {"nothing": True}


@pytest.mark.parametrize("result", [None, 7, {"title": "one"}, {"id": 99}, {"id": "x"}])
def test_a_mutation_whose_result_does_not_fit_changes_nothing(result: Any) -> None:
    own = App()

    @own.mutation
    def wrong(context: Context) -> Issue:
        context.sql("DELETE FROM issue WHERE id = 3")
        return result

    with phantomdb.open(":memory:", app=own) as db:
        db.sql(SCHEMA)
        response = db.graphql("mutation { wrong { id } }")
        assert response.data is None and response.errors[0]["extensions"]["code"] != "internal"
        assert db.sql("SELECT count(*) FROM issue").scalar() == 3


def test_a_row_whose_columns_share_a_name_is_refused() -> None:
    own = App()

    @own.query
    def third(context: Context) -> Issue:
        return context.row("SELECT * FROM issue JOIN person ON person.id = author_id WHERE issue.id = 3")

    with phantomdb.open(":memory:", app=own) as db:
        db.sql(SCHEMA)
        assert codes_of(db, "{ third { id } }") == ["duplicate_column"]


def test_rows_of_other_schemas_composite_keys_and_collections_can_be_returned() -> None:
    own, key = App(), UUID(int=5)

    @own.query
    def line(context: Context) -> Annotated[Row, "shop.line"] | None:
        return context.row("SELECT * FROM shop.line")

    @own.mutation
    def note(context: Context) -> Annotated[Row, "notes"]:
        return {"_id": context.collection("notes").insert_one({"text": "new"}).inserted_id}

    with phantomdb.open(":memory:", app=own) as db:
        db.sql("CREATE SCHEMA shop; CREATE TABLE shop.line (sale uuid, host inet, n integer, PRIMARY KEY (sale, host))")
        db.sql("INSERT INTO shop.line VALUES (?, '10.0.0.1', 4)", [key])
        db["notes"].insert_one({"_id": ObjectId(), "text": "old"})
        assert data_of(db, "{ line { n } }") == {"line": {"n": 4}}
        assert data_of(db, "mutation { note { text } }") == {"note": {"text": "new"}}


def test_fields_wait_for_their_tables_and_the_log_says_so(caplog: pytest.LogCaptureFixture) -> None:
    own = App()

    @own.query
    def early() -> Annotated[Row, "late"]:
        return {"id": 1}

    @own.field("late")
    def twice(amount: int) -> int:
        return 2 * amount

    with phantomdb.open(":memory:", app=own) as db:
        assert codes_of(db, "{ early { id } }") == ["GRAPHQL_VALIDATION_FAILED"]
        assert 'early: it returns rows of "late", which is no table with a primary key' in caplog.text
        db.sql("CREATE TABLE late (id integer PRIMARY KEY); INSERT INTO late VALUES (1)")
        assert data_of(db, "{ early { id } }") == {"early": {"id": 1}}
        assert 'twice: "late" has no column amount' in caplog.text
        db.sql("ALTER TABLE late ADD amount integer DEFAULT 4; CREATE TABLE moved (id integer PRIMARY KEY)")
        assert data_of(db, "{ early { twice } }") == {"early": {"twice": 8}}


def test_a_table_keeps_its_type_s_name_beside_a_dataclass(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE moved (id integer PRIMARY KEY)")
    assert data_of(db, "mutation { move(change: {issueId: 1}) { __typename } }") == {"move": {"__typename": "Moved2"}}


def test_limits_and_stored_operations_hold_for_every_session() -> None:
    own = App(limits=Limits(persisted_only=True, page_rows=2))

    @own.query(roles=["member"])
    def issues(context: Context, ids: list[int]) -> list[Issue]:
        shown = context.graphql("{ issue { id } }").data["issue"]  # which is not stored
        return [{"id": one} for one in ids if {"id": one} in shown]

    own.persist(text := "query ($ids: [Int!]!) { issues(ids: $ids) { id } }")
    with phantomdb.open(":memory:", app=own) as db:
        db.sql(SCHEMA)
        with db.session(role="member") as member:
            assert member.graphql(text, {"ids": [1]}).data == {"issues": [{"id": 1}]}
            assert member.graphql(text, {"ids": [1, 1, 1]}).errors[0]["extensions"]["code"] == "too_many_rows"
            assert member.graphql("{ issue { id } }").errors[0]["extensions"]["code"] == "PERSISTED_QUERY_NOT_FOUND"


@dataclass
class MoveInput:
    other: int


async def awaited() -> int: ...
def yielding() -> list[int]:
    yield 1


def unannotated(number) -> int: ...  # type: ignore[no-untyped-def]
def no_result(): ...  # type: ignore[no-untyped-def]
def starred(*numbers: int) -> int: ...
def positional(number: int, /) -> int: ...
def either(value: int | str) -> int: ...
def literal(value: Literal["a", 1]) -> int: ...
def pair() -> tuple[int, str]: ...
def bare_row() -> Row: ...
def row_argument(issue: Issue) -> int: ...
def unknown() -> Missing: ...  # type: ignore[name-defined]  # noqa: F821
def alike(a_b: int, aB: int) -> int: ...  # noqa: N803
def namesakes(first: Move, second: MoveInput) -> int: ...


@pytest.mark.parametrize(
    ("function", "advice"),
    [
        (awaited, "not async def"),
        (yielding, "return a list"),
        (unannotated, "number needs an annotation"),
        (no_result, "return needs an annotation"),
        (starred, r"may not take \*numbers"),
        (positional, "by its name"),
        (either, "value: GraphQL has no unions in inputs"),
        (literal, "one class"),
        (pair, "not tuple"),
        (bare_row, "names its table"),
        (row_argument, "can only be returned"),
        (unknown, "cannot be read"),
        (alike, "one name in GraphQL"),
        (namesakes, "two types would be called MoveInput"),
    ],
)
def test_registration_refuses_what_it_cannot_honour(function: Any, advice: str) -> None:
    with pytest.raises(InvalidDefinition, match=advice):
        App().mutation(function)


def test_an_app_refuses_a_second_function_of_a_name_and_any_once_it_is_in_use() -> None:
    own = App()
    own.query(me)
    with pytest.raises(InvalidDefinition, match="has me already"):
        own.query(me)
    for wrong in (lambda: own.field(me), lambda: own.query(roles=[3]), lambda: App(limits={"depth": 1})):
        with pytest.raises(InvalidArgument):
            wrong()
    with phantomdb.open(":memory:named", app=own):
        with pytest.raises(InvalidDefinition, match="in use"):
            own.function(doubled)
        with pytest.raises(InvalidArgument, match="another App"):
            phantomdb.open(":memory:named", app=App())


def test_the_version_follows_code_types_and_roles() -> None:
    def version(function: Any, roles: list[str]) -> str:
        own = App()
        own.query(roles=roles)(function)
        return own.version

    def variant(number: int, result: type) -> Any:
        def answer() -> int:
            return number

        answer.__annotations__["return"] = result
        return answer

    cases = [(1, int, []), (1, int, []), (2, int, []), (1, float, []), (1, int, ["member"])]
    versions = [version(variant(number, result), roles) for number, result, roles in cases]
    assert versions[0] == versions[1] and len(set(versions)) == 4
    assert App(version="2.1").version == "2.1"
