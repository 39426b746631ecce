"""The arguments, columns and results of an App's functions pass pydantic."""

import enum
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import InitVar, dataclass, field
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from typing import Annotated, Any, Literal, NamedTuple, NotRequired, TypedDict

import msgspec
import pyarrow as pa
import pydantic
import pytest
from graphql import get_introspection_query, print_schema
from pydantic import AfterValidator, BaseModel, Field, PositiveInt, SecretStr, StringConstraints

import phantomdb
from phantomdb import App, Context, Row
from phantomdb.errors import DatatypeMismatch, InvalidArgument, InvalidDefinition, InvalidParameterValue
from phantomdb.query.values import Interval
from tests.support.graphql import codes_of, data_of

pytestmark = pytest.mark.variants("lowest", "newest")
MISSING = object()


class Priority(enum.Enum):
    LOW, HIGH = "low", "high"


class Guest(BaseModel):
    full_name: Annotated[str, StringConstraints(min_length=1, strip_whitespace=True)]
    age: int = Field(30, ge=0, description="In years.")
    home: str = Field("here", alias="from")


class Booking(BaseModel):
    guest_list: list[Guest] = Field(min_length=1)
    method: Literal["card", "cash"] = "card"
    stay: timedelta | None = None


@dataclass
class Span:
    first: int
    last: Annotated[int, Field(le=99)]
    unit: InitVar[int] = 1

    def __post_init__(self, unit: int) -> None:
        if self.last < self.first:
            raise ValueError("it ends before it begins")
        self.last *= unit


@pydantic.dataclasses.dataclass
class Party:
    size: int = Field(gt=0)


def taking(annotation: object, seen: list[object], default: object = MISSING) -> Any:
    def take(value):
        seen.append(value)
        return True

    take.__annotations__ = {"value": annotation, "return": bool}
    take.__defaults__ = None if default is MISSING else (default,)
    return take


def giving(annotation: object, value: object) -> App:
    def give(context):
        context.sql("INSERT INTO done VALUES (1)")
        return value

    give.__annotations__ = {"context": Context, "return": annotation}
    app = App()
    app.mutation(give)
    return app


def schema_of(db: phantomdb.Database) -> str:
    return print_schema(db.frontend("graphql").schema.graphql.whole)


@pytest.mark.parametrize(
    ("annotation", "good", "expected", "bad", "fields"),
    [
        (Annotated[Decimal, Field(gt=0)], '"50"', Decimal(50), '"-50"', ["value"]),
        (Decimal, "1.5", Decimal("1.5"), '"NaN"', ["value"]),
        (PositiveInt | None, "null", None, "0", ["value"]),
        (list[PositiveInt], "[1]", [1], "[1, 0, -1]", ["value.1", "value.2"]),
        (set[PositiveInt], "[1, 1]", {1}, "[0]", ["value.0"]),
        (Annotated[str, AfterValidator(lambda text: str(int(text)))], '"07"', "7", '"x"', ["value"]),
        (Literal[1, 2], "2", 2, "3", ["value"]),
        (Literal["a b", "c"], '"a b"', "a b", '"d"', ["value"]),
        (dict[str, int], "{a: 1}", {"a": 1}, '{a: "x"}', ["value.a"]),
        (pydantic.PastDate, '"2001-02-03"', date(2001, 2, 3), '"2999-01-01"', ["value"]),
        (pydantic.HttpUrl, '"http://localhost/"', pydantic.HttpUrl("http://localhost/"), '"x"', ["value"]),
        (Party, "{size: 2}", Party(2), "{size: 0}", ["value.size"]),
        (Span, "{first: 1, last: 2, unit: 3}", Span(1, 6), "{first: 2, last: 1}", ["value"]),
        (Span, "{first: 1, last: 2}", Span(1, 2), "{first: 1, last: 100}", ["value.last"]),
        (
            Booking,
            '{guestList: [{fullName: " Ada ", from: "there", age: null}], method: cash, stay: "P2D"}',
            Booking(guest_list=[{"full_name": "Ada", "from": "there"}], method="cash", stay=timedelta(2)),
            '{guestList: [{fullName: "Ada"}, {fullName: " ", age: -1}], method: "cash"}',
            ["value.guestList.1.fullName", "value.guestList.1.age"],
        ),
    ],
)
def test_an_argument_is_converted_or_refused_with_its_fields(annotation, good, expected, bad, fields) -> None:
    app, seen = App(), []
    app.mutation(taking(annotation, seen))
    with phantomdb.open(":memory:", app=app) as db:
        for _ in range(3):  # later, the constants are variables
            data_of(db, f"mutation {{ take(value: {good}) }}")
            [error] = db.graphql(f"mutation {{ take(value: {bad}) }}").errors
            assert (error["extensions"]["code"], error["extensions"]["fields"]) == ("BAD_USER_INPUT", fields)
            assert error["message"].startswith(fields[0])
    assert seen == [expected] * 3


def test_a_refusal_lists_the_problems_of_all_arguments_and_undoes_the_request() -> None:
    app = App()

    @app.mutation
    def pay(amount_due: PositiveInt, span: Span, tip: int = Field(5, ge=0)) -> int:
        return tip

    with phantomdb.open(":memory:", app=app) as db:
        db.sql("CREATE TABLE done (id integer PRIMARY KEY)")
        text = "mutation { insertDone(rows: {id: 1}) { id } pay(amountDue: 0, span: {first: 2, last: 1}, tip: -1) }"
        assert db.graphql(text).errors[0]["extensions"]["problems"] == [
            {"path": ["amountDue"], "message": "Input should be greater than 0", "type": "greater_than"},
            {"path": ["span"], "message": "it ends before it begins", "type": "value_error"},
            {"path": ["tip"], "message": "Input should be greater than or equal to 0", "type": "greater_than_equal"},
        ]
        assert db.sql("TABLE done").fetchall() == []
        for tip in ("", ", tip: null"):
            assert data_of(db, f"mutation {{ pay(amountDue: 1, span: {{first: 1, last: 1}}{tip}) }}") == {"pay": 5}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("annotation", "default", "shown"),
    [
        (bool, 0, "Boolean"),
        (int, 1.5, "Int"),
        (str, 5, "String"),
        (date, "soon", "Date"),
        (PositiveInt, 0, "Int"),
        (Annotated[int, AfterValidator(lambda number: number + 1)], 1, "Int"),
        (Priority, "x", "Priority"),
        (Priority, Priority.LOW, "Priority = LOW"),
        (Literal["a", "b"], "b", "TakeValue = b"),
        (float, 2, "Float = 2"),
    ],
)
def test_the_schema_shows_a_default_only_if_it_is_a_value_of_its_type(annotation, default, shown) -> None:
    app, seen = App(), []
    app.query(taking(annotation, seen, default))
    with phantomdb.open(":memory:", app=app) as db:
        data_of(db, get_introspection_query())
        assert f"take(value: {shown})" in schema_of(db)
        assert data_of(db, "{ take }") and seen == [default]


@dataclass
class Total:
    amount: PositiveInt
    label: str = ""
    shouted: str = field(init=False)

    def __post_init__(self) -> None:
        self.label += "!"
        self.shouted = self.label.upper()


@pytest.mark.parametrize(
    ("annotation", "value", "selection"),
    [
        (PositiveInt, 0, ""),
        (int, 3_000_000_000, ""),
        (list[int], [-3_000_000_000], ""),
        (Annotated[int, "bigint"], 1 << 63, ""),
        (Annotated[list[int], "smallint[]"], [40_000], ""),
        (datetime, datetime(2026, 1, 31, 10), ""),
        (Annotated[datetime, "timestamp"], datetime(2026, 1, 31, tzinfo=UTC), ""),
        (date, datetime(2026, 1, 31, 10), ""),
        (time, time(10, tzinfo=UTC), ""),
        (Literal["a"], "b", ""),
        (Priority, "none", ""),
        (dict[str, int], {"a": "x"}, ""),
        (Total, Total(0), "{ label }"),
        (list[Total], [Total(1), Total(-1)], "{ amount }"),
        (Party, {"size": 0}, "{ size }"),
        (Guest, Total(1), "{ age }"),
    ],
)
def test_a_result_that_does_not_fit_rolls_back(annotation, value, selection) -> None:
    with phantomdb.open(":memory:", app=giving(annotation, value)) as db:
        db.sql("CREATE TABLE done (id integer)")
        assert codes_of(db, f"mutation {{ give {selection} }}") == ["other_type"]
        assert db.sql("TABLE done").fetchall() == []


class Account(BaseModel):
    card: str
    secret: SecretStr
    pin: int = Field(exclude=True)
    owners: list[Guest]
    row: Annotated[Row, "done"]
    priority: Priority

    @pydantic.field_serializer("card")
    def _masked(self, card: str) -> str:
        return card[-2:]

    @pydantic.computed_field
    @property
    def size(self) -> int:
        return len(self.owners)


ACCOUNT = {"card": "1234", "secret": "x", "pin": 1, "owners": [{"full_name": "A"}], "row": {"id": 1}, "priority": "low"}
SHOWN = {
    "card": "34",
    "secret": "*" * 10,
    "size": 1,
    "owners": [{"from": "here"}],
    "row": {"id": 1},
    "priority": "LOW",
}


@pytest.mark.parametrize(
    ("annotation", "value", "selection", "expected"),
    [
        (Account, Account(**ACCOUNT), "{ card secret size owners { from } row { id } priority }", SHOWN),
        (Account, ACCOUNT, "{ card secret size owners { from } row { id } priority }", SHOWN),
        (Total, Total(1, "a"), "{ label shouted }", {"label": "a!", "shouted": "A!"}),
        (list[Annotated[Row, "done"]], [None, {"id": 1}, {"id": 2}], "{ id }", [{"id": 1}]),
        (Annotated[str, pydantic.PlainSerializer(str.upper)], "a", "", "A"),
        (dict[str, Party], {"a": Party(1)}, "", {"a": {"size": 1}}),
        (date, datetime(2026, 1, 31), "", "2026-01-31"),
        (Literal["a", None], None, "", None),
    ],
)
def test_a_result_is_written_as_pydantic_serializes_it(annotation, value, selection, expected) -> None:
    with phantomdb.open(":memory:", app=giving(annotation, value)) as db:
        db.sql("CREATE TABLE done (id integer PRIMARY KEY)")
        assert data_of(db, f"mutation {{ give {selection} }}") == {"give": expected}
        assert codes_of(db, "mutation { give { pin } }") == ["GRAPHQL_VALIDATION_FAILED"]


@pytest.mark.parametrize(
    ("type_", "text", "annotation", "expected"),
    [
        ("priority", "high", Priority, Priority.HIGH),
        ("priority[]", "{low}", list[Priority], [Priority.LOW]),
        ("interval", "36 hours", timedelta, timedelta(hours=36)),
        ("interval[]", "{1 day}", list[timedelta] | None, [timedelta(1)]),
        ("interval", "1 mon", Interval, Interval(1, 0, 0)),
        ("json", '{"a": [1]}', dict, {"a": [1]}),
        ("jsonb", "null", dict | None, None),
        ("jsonb", '{"size": 2}', Party, Party(2)),
        ("numeric", "2.5", float, 2.5),
        ("tsvector", "a:1", str, "'a':1"),
        ("integer", None, int, MISSING),
        ("integer", "0", PositiveInt, MISSING),
        ("numeric", "2.5", int, MISSING),
    ],
)
def test_a_field_gets_its_columns_as_their_annotations_say(type_, text, annotation, expected) -> None:
    app, seen = App(), []
    app.field("thing")(taking(annotation, seen))
    with phantomdb.open(":memory:", app=app) as db:
        db.sql(f"CREATE TYPE priority AS ENUM ('low', 'high'); CREATE TABLE thing (value {type_})")
        db.sql(f"INSERT INTO thing VALUES (CAST(? AS {type_}))", [text])
        errors = db.graphql("{ thing { take } }").errors
    if expected is MISSING:
        assert not seen and errors[0]["message"].startswith("thing.take: value: the column does not fit")
    else:
        assert seen == [expected] and type(seen[0]) is type(expected)


@pytest.mark.parametrize("labels", ["'low', 'high'", "'low', 'high', 'urgent'", "'LOW', 'HIGH'"])
def test_an_enum_that_mirrors_one_of_sql_has_its_type(labels: str) -> None:
    app, high = App(), labels.split("'")[3]

    @app.query
    def same(priority: Priority = Priority.HIGH) -> Priority:
        return priority

    with phantomdb.open(":memory:", app=app) as db:
        db.sql(f"CREATE TYPE priority AS ENUM ({labels}); CREATE TABLE issue (priority priority)")
        db.sql("INSERT INTO issue VALUES (?)", [high])
        text = "query ($p: Priority) { a: same(priority: $p) b: same issue(where: {priority: {eq: $p}}) { priority } }"
        assert data_of(db, text, {"p": high}) == {"a": high, "b": high, "issue": [{"priority": high}]}
        if "urgent" in labels:
            assert codes_of(db, text, {"p": "urgent"}) == ["BAD_USER_INPUT"]


def test_an_enum_of_other_members_keeps_a_type_of_its_own() -> None:
    app = App()
    app.query(taking(Priority, []))
    with phantomdb.open(":memory:", app=app) as db:
        db.sql("CREATE TYPE priority AS ENUM ('low', 'soon'); CREATE TABLE issue (priority priority)")
        assert "take(value: Priority2!)" in schema_of(db)


def test_a_member_of_an_enum_is_a_parameter_by_its_value() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TYPE priority AS ENUM ('low', 'high'); CREATE TABLE issue (one priority, many priority[])")
        for _ in range(3):
            db.sql("INSERT INTO issue VALUES (?, ?::priority[])", [Priority.HIGH, [Priority.LOW]])
        assert db.sql("SELECT many FROM issue WHERE one = :p", {"p": Priority.HIGH}).fetchall() == [(["low"],)] * 3


class Seat(NamedTuple):
    number: PositiveInt
    priority: Priority


def test_functions_for_sql_are_validated() -> None:
    app = App()

    @app.function
    def share(amount: Annotated[Decimal, Field(gt=0)], people: int = Field(2, gt=0)) -> PositiveInt:
        return int(amount / people)

    @app.function
    def raised(priority: Priority, how: Literal["up"] = "up") -> Priority:
        return Priority.HIGH if priority is Priority.LOW else priority

    @app.function
    def total(party: Party, extra: dict[str, int]) -> Total:
        return Total(party.size + sum(extra.values()))

    @app.function
    def priced(extra: dict) -> dict:
        return extra | {"price": Decimal("1.50")}

    @app.function
    def seats(first: int) -> Iterator[Seat]:
        yield first, Priority.LOW
        yield pa.table({"number": [first + 1], "priority": ["high"]})

    with phantomdb.open(":memory:", app=app) as db:
        db.sql("CREATE TYPE priority AS ENUM ('low', 'high')")
        assert db.sql("SELECT share(9), share(9, 3), share(NULL), raised('low')").fetchall() == [(4, 3, None, "high")]
        assert db.sql("SELECT raised('low'::priority::text)").scalar() == "high"
        assert db.sql("""SELECT total('{"size": 1}', '{"a": 2}') ->> 'amount'""").scalar() == "3"
        assert db.sql("SELECT priced('{}')::text").scalar() == '{"price": 1.50}'
        assert db.sql("SELECT * FROM seats(1)").fetchall() == [(1, "low"), (2, "high")]
        for call, named in (
            ("share(-50)", "amount"),
            ("share(1, people => 0)", "people"),
            ("raised('low', 'down')", "how"),
            ("""total('{"size": 0}', '{}')""", "party.size"),
            ("""total('{"size": 1}', '{"a": "x"}')""", "extra.a"),
        ):
            with pytest.raises(InvalidParameterValue, match=f"refuses {named}: "):
                db.sql(f"SELECT {call}").fetchall()
        for call in ("share(1)", """total('{"size": 1}', '{"a": -1}')""", "* FROM seats(0)"):
            with pytest.raises(DatatypeMismatch, match="greater than 0"):
                db.sql(f"SELECT {call}").fetchall()


def test_rows_of_a_struct_and_of_a_model_have_their_fields_as_columns() -> None:
    class Point(msgspec.Struct):
        x: int

    def points() -> Iterator[Point]:
        yield Point(1)

    def guests() -> Iterator[Guest]:
        yield from (Guest(full_name="A"), {"full_name": "B"}, ("C", 1, "there"))

    with phantomdb.open(":memory:") as db:
        db.create_function("points", points)
        db.create_function("guests", guests)
        found = db.sql("SELECT x, full_name, home FROM points(), guests()").fetchall()
        assert found == [(1, "A", "here"), (1, "B", "here"), (1, "C", "there")]


def test_a_constraint_is_checked_or_refused_wherever_it_stands() -> None:
    class Sum:
        def step(self, number: PositiveInt) -> None: ...
        def finalize(self) -> int: ...

    with pytest.raises(InvalidDefinition, match="Meta"):
        App().query(taking(Annotated[int, msgspec.Meta(gt=0)], []))
    with phantomdb.open(":memory:") as db:
        db.create_function("take", taking(PositiveInt, []))
        with pytest.raises(InvalidParameterValue):
            db.sql("SELECT take(0)").fetchall()
        with pytest.raises(InvalidArgument, match="not validated"):
            db.create_function("many", taking(PositiveInt, []), batches=True)
        with pytest.raises(InvalidArgument, match="not validated"):
            db.create_aggregate("total", Sum)


def test_the_version_follows_the_constraints_of_a_model() -> None:
    def version(least: int) -> str:
        app = App()
        app.query(taking(pydantic.create_model("Order", size=(int, Field(gt=least))), []))
        return app.version

    assert version(0) == version(0) != version(1)


@pytest.mark.slow
def test_a_program_without_an_app_does_not_load_pydantic() -> None:
    program = """import sys, phantomdb, phantomdb.server
def half(number: int, extra: dict[str, int] | None = None) -> float: return number / 2
with phantomdb.open(":memory:") as db:
    db.create_function("half", half, volatility="immutable")
    assert db.graphql("{ half(number: 1) }").data == {"half": 0.5}
assert "pydantic" not in sys.modules"""
    subprocess.run([sys.executable, "-c", program], check=True)


class Part(TypedDict):
    count: int
    parts: NotRequired[list["Part"] | None]


def test_a_typed_dict_is_checked_and_keeps_its_other_keys() -> None:
    app = App()

    @app.function
    def without(part: Part, key: str) -> Part:
        return {name: value for name, value in part.items() if name != key}

    whole = {"count": 1, "note": "kept", "parts": [{"count": 2, "colour": "red"}]}
    with phantomdb.open(":memory:", app=app) as db:
        assert db.sql("SELECT without(?, '')", [whole]).scalar() == whole
        with pytest.raises(InvalidParameterValue, match=r"parts.*count"):
            db.sql("SELECT without(?, '')", [{"count": 1, "parts": [{"count": "many"}]}])
        with pytest.raises(DatatypeMismatch, match="count"):
            db.sql("SELECT without(?, 'count')", [whole])


class Term(BaseModel):
    length: timedelta
    pauses: list[timedelta] = Field(alias="breaks")
    notes: dict


@dataclass
class Contract:
    terms: list[Term]
    notice: timedelta | None


class Exact(BaseModel):
    model_config = pydantic.ConfigDict(strict=True)
    steps: tuple[tuple[int, ...], ...]
    tags: frozenset[str] | None = None


def test_the_values_of_a_row_are_written_as_generated_fields_write_them() -> None:
    app, generated = App(), {"i": "P1M", "r": "[1,3)", "m": ["{[1,3)}"]}
    odd = "SELECT '1 mon'::interval i, '[1,3)'::int4range r, ARRAY['{[1,3)}'::int4multirange] m"

    @app.query
    def contract(context: Context) -> Contract:
        term = context.row("SELECT '36 hours'::interval length, ARRAY['1 min'::interval] breaks")
        return {"terms": [term | {"notes": context.row(odd)}], **context.row("SELECT '2 days'::interval notice")}

    @app.query
    def row(context: Context) -> dict:
        return context.row(odd)

    with phantomdb.open(":memory:", app=app) as db:
        data = data_of(db, "{ row contract { notice terms { length breaks notes } } }")
    term = {"length": "P1DT12H", "breaks": ["PT1M"], "notes": generated}
    assert data == {"row": generated, "contract": {"notice": "P2D", "terms": [term]}}


def test_a_list_of_graphql_fits_the_tuples_and_sets_of_a_strict_model() -> None:
    app = App()

    @app.query
    def shown(exact: Exact) -> str:
        return str(exact)

    with phantomdb.open(":memory:", app=app) as db:
        data = data_of(db, '{ shown(exact: {steps: [[1, 2], []], tags: ["a"]}) }')
    assert data == {"shown": "steps=((1, 2), ()) tags=frozenset({'a'})"}
