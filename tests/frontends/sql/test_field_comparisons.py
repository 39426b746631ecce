"""Fields of several types in SQL: each form of comparison converts, and none goes by the order of types."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, date, datetime
from typing import Any

import pytest
from bson import ObjectId

import phantomdb
from phantomdb.query.errors import DatatypeMismatch, InsufficientPrivilege, UndefinedColumn, UndefinedFunction
from tests.support.cluster.fragments import Twins, twins_of

KEY = ObjectId("65a000000000000000000001")
VALUES = [*[datetime(2024, 1, day) for day in (10, 15, 20)], "2024-01-21", 7, True, None, KEY, [1, 2]]
LATER, OTHERS = [1, 2, 3, 9], [0, 2, 3, 4, 5, 7, 8]
QUESTIONS: list[tuple[str, list[Any], list[int]]] = [
    ("v >= '2024-01-15'", [], LATER),
    ("? <= v", ["2024-01-15"], LATER),
    ("NOT v < '2024-01-15'", [], LATER),
    ("v >= ?", [datetime(2024, 1, 15)], [1, 2, 9]),
    ("v < date '2024-01-15'", [], [0]),
    ("v > 5", [], [4]),
    ("NOT v > 5", [], []),
    ("_doc -> 'v' > '5'", [], [4]),
    ("_doc #> '{v}' >= '\"2024\"'", [], [3]),
    ("ARRAY[v] < ARRAY[timestamp '2024-01-15']", [], [0]),
    ("v BETWEEN '2024-01-12' AND '2024-01-16'", [], [1, 9]),
    ("v NOT BETWEEN SYMMETRIC '2024-01-16' AND '2024-01-12'", [], [0, 2, 3]),
    ("v = '2024-01-15'", [], [1, 9]),
    ("v = ?", [date(2024, 1, 15)], [1, 9]),
    ("v = ?", [str(KEY)], [7]),
    ("v = ?", ["7"], [4]),
    ("v = ?", ["[1, 2]"], [8]),
    ("v = ?::text", ["7"], []),
    ("v = '7'::text", [], []),
    ("v <> '2024-01-15'", [], OTHERS),
    ("v IN ('2024-01-15', 7, 'true')", [], [1, 4, 5, 9]),
    ("v NOT IN ('2024-01-15', 'x')", [], OTHERS),
    ("v NOT IN ('2024-01-15', NULL)", [], []),
    ("v IN (?)", [["2024-01-15", "7"]], [1, 4, 9]),
    ("'2024-01-15' IN (v, nothing)", [], [1, 9]),
    ("v = ANY ('{2024-01-15}')", [], [1, 9]),
    ("v <> ALL (?)", [["2024-01-15"]], OTHERS),
    ("v >= ALL ('{2024-01-01,2024-01-15}')", [], LATER),
    ("v > ANY (ARRAY[5, 9])", [], [4]),
    ("v IS NOT DISTINCT FROM '2024-01-15'", [], [1, 9]),
    ("nullif(v, '2024-01-15') IS NOT NULL", [], OTHERS),
    ("CASE v WHEN '2024-01-15' THEN true END", [], [1, 9]),
    ("CASE WHEN _id < 3 THEN greatest(v, '2024-01-15') = v END", [], [1, 2]),
    ("(v, _id) > ('2024-01-15', 1)", [], [2, 3, 9]),
    ("(v, _id) IN (('2024-01-15', 1), ('7', 4))", [], [1, 4]),
    ("v IN (SELECT day FROM days)", [], [1, 9]),
    ("v NOT IN (SELECT day FROM days)", [], OTHERS),
    ("v > ALL (SELECT day FROM days)", [], [2]),
    ("v > ANY (SELECT v FROM plain)", [], [1, 2, 9]),
    ("(v, 1) > ANY (SELECT day, 0 FROM days)", [], [1, 2, 9]),
    ("v = (SELECT day FROM days)", [], [1, 9]),
    ("v = ANY (ARRAY(SELECT day FROM days))", [], [1, 9]),
    ("_id = 0 AND '2024-01-10' IN (SELECT v FROM plain)", [], [0]),
    ("EXISTS (SELECT FROM days WHERE day = v)", [], [1, 9]),
    ("EXISTS (SELECT FROM days WHERE day < v)", [], [2]),
    ("_id IN (SELECT a._id FROM plain a JOIN indexed b USING (v) WHERE b._id = 9)", [], [1, 9]),
]


@pytest.fixture(scope="module")
def twins() -> Iterator[Twins]:
    with twins_of("CREATE TABLE days AS SELECT date '2024-01-15' AS day") as both:
        for database in (both.whole, both.sharded):
            for name in ("plain", "indexed"):
                documents = database.create_collection(name, shard_key={"_id": "hashed"})
                documents.insert_many([{"_id": key, "v": value} for key, value in enumerate(VALUES)])
                database.sql(f"INSERT INTO {name} (_id, v) VALUES (9, date '2024-01-15')")
            documents.insert_many([{"_id": key} for key in range(100, 500)])
            documents.create_index("v")
        yield both


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        yield database


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(("condition", "parameters", "expected"), QUESTIONS)
@pytest.mark.parametrize("executor", ["auto", pytest.param("vector", marks=pytest.mark.slow)])
def test_each_form_compares_a_value_in_its_own_type(
    twins: Twins, executor: str, condition: str, parameters: list[Any], expected: list[int]
) -> None:
    twins.sql(f"SET phantomdb.executor = {executor}")
    for database, name in ((twins.whole, "plain"), (twins.whole, "indexed"), (twins.sharded, "plain")):
        rows = database.sql(f"SELECT _id FROM {name} WHERE {condition}", parameters)
        assert sorted(key for (key,) in rows) == expected, name
    if not parameters and executor == "auto":
        twins.whole.sql(f"CREATE OR REPLACE VIEW asked AS SELECT _id FROM plain WHERE {condition}")
        for _ in range(2):  # as it was written, and as a dump restores it
            assert sorted(key for (key,) in twins.whole.sql("SELECT _id FROM asked")) == expected
            text = twins.whole.sql("SELECT pg_get_viewdef('asked')").scalar()
            twins.whole.sql(f"CREATE OR REPLACE VIEW asked AS {text}")


@pytest.mark.own_store("it has groups")
def test_an_index_finds_each_reading_of_a_text(twins: Twins) -> None:
    twins.sql("SET phantomdb.executor = auto")
    assert "1 equal" in str(twins.whole.sql("EXPLAIN SELECT _id FROM indexed WHERE v = ?", ["7"]).fetchall())


def test_a_deletion_spares_the_earlier_documents_beside_an_odd_value(db: phantomdb.Database) -> None:
    events = db.collection("events")
    events.insert_many([{"_id": key, "v": value} for key, value in enumerate(VALUES)])
    assert db.sql("DELETE FROM events WHERE v >= '2024-01-15' RETURNING _id").fetchall() == [(1,), (2,), (3,)]
    db.collection("lists").insert_one({"v": [1]})
    assert db.sql("DELETE FROM lists WHERE v > '5'").row_count == 0


def test_a_quoted_time_is_read_in_the_zone_of_each_run(db: phantomdb.Database) -> None:
    db.collection("events").insert_many([{"v": datetime(2024, 1, 14, 20, tzinfo=UTC)}, {"v": 1}])
    for zone, count in (("UTC", 0), ("Asia/Tokyo", 1), ("UTC", 0)):
        db.sql(f"SET TIME ZONE '{zone}'")
        assert db.sql("SELECT count(*) FROM events WHERE v >= '2024-01-15'").scalar() == count


def test_a_policy_admits_no_value_of_another_type(db: phantomdb.Database) -> None:
    db.collection("events").insert_many([{"_id": key, "v": value} for key, value in enumerate(VALUES)])
    db.sql("""CREATE ROLE guest; GRANT ALL ON events TO guest; ALTER TABLE events ENABLE ROW LEVEL SECURITY;
              CREATE POLICY recent ON events USING (v >= '2024-01-15'); SET ROLE guest""")
    assert db.sql("SELECT _id FROM events ORDER BY 1").fetchall() == [(1,), (2,), (3,)]
    assert [one["_id"] for one in db.collection("events").find()] == [1, 2, 3]
    db.sql("RESET ROLE; ALTER POLICY recent ON events USING (v >= '2024-01-15 03:00'); SET ROLE guest")
    assert db.sql("SET TIME ZONE 'Asia/Tokyo'; SELECT _id FROM events ORDER BY 1").fetchall() == [(2,), (3,)]
    with pytest.raises(InsufficientPrivilege):
        db.sql("INSERT INTO events (v) VALUES (true)")


def test_values_without_an_order_are_refused_where_null_would_pass(db: phantomdb.Database) -> None:
    db.collection("c").insert_many([{"n": 1, "v": 1}, {"v": "x"}])
    db.sql("ALTER TABLE c ADD CHECK (n < 10)")
    for text in (
        "INSERT INTO c (n) VALUES (true)",
        "ALTER TABLE c ADD CHECK (v > 0)",
        "UPDATE c SET v = least(v, 5)",
    ):
        with pytest.raises(DatatypeMismatch, match="cannot be compared"):
            db.sql(text)
    with pytest.raises(UndefinedFunction, match="CAST"):
        db.sql("SELECT 1 FROM c WHERE v > inet '10.0.0.1'")


@pytest.mark.parametrize(
    "text",
    [
        "DELETE FROM notes WHERE ownerId IS NULL",
        "DELETE FROM notes n WHERE n.ownerid IS NULL",
        "DELETE FROM notes WHERE meta.ownerId IS NULL",
        "DELETE FROM notes WHERE (meta).ownerId IS NULL",
        "UPDATE notes SET ownerId = 2",
        "INSERT INTO notes (ownerId) VALUES (2)",
        "CREATE VIEW free AS SELECT _id FROM notes WHERE ownerId IS NULL",
        "CREATE POLICY free ON notes USING (ownerId IS NULL)",
        "CREATE UNIQUE INDEX ON notes (ownerId)",
        "ALTER TABLE notes ADD CHECK (ownerId > 0)",
    ],
)
def test_a_known_field_with_capitals_needs_its_quotes(db: phantomdb.Database, text: str) -> None:
    db.collection("notes").insert_one({"ownerId": 1, "meta": {"ownerId": 1}})
    with pytest.raises(UndefinedColumn, match='did you mean "ownerId"'):
        db.sql(text)


def test_an_unknown_field_is_read_under_both_spellings(db: phantomdb.Database) -> None:
    db.sql("CREATE COLLECTION notes; CREATE VIEW free AS SELECT _id FROM notes WHERE ownerId IS NULL")
    assert db.sql("UPDATE notes SET viewCount = viewCount + 1").row_count == 0
    db.collection("notes").insert_many([{"_id": 1, "ownerId": 1}, {"_id": 2}])
    assert db.sql("SELECT _id FROM free").fetchall() == [(2,)]
    assert db.sql('UPDATE notes SET ownerid = "ownerId" WHERE ownerid IS NULL').row_count == 2


def test_an_index_does_not_hide_a_time_of_another_type(db: phantomdb.Database) -> None:
    events = db.collection("events")
    events.insert_many([{"_id": key, "v": datetime(2000 + key, 1, 1)} for key in range(500)])
    events.create_index("v")
    text = "SELECT count(*) FROM events WHERE v BETWEEN '2010-01-01' AND '2010-06-01'"
    assert db.sql(text).scalar() == 1
    db.sql("INSERT INTO events (_id, v) VALUES (500, ?)", [datetime(2010, 2, 1)])
    assert db.sql(text).scalar() == 2


@pytest.mark.slow
@pytest.mark.parametrize("index", [[("v", 1)], [("v", -1)], [("kind", 1), ("v", 1)]])
@pytest.mark.parametrize(
    ("usual", "stray", "text"),
    [
        (int, "07", "07"),
        (str, 7, "7"),
        (lambda n: datetime(2000 + n, 1, 1), "2007-01-01", "2007-01-01"),
        (lambda n: f"{2000 + n}-01-01", datetime(2007, 1, 1), "2007-01-01"),
    ],
)
def test_an_index_finds_a_stray_value_that_a_quoted_text_means(
    db: phantomdb.Database, index: Any, usual: Any, stray: object, text: str
) -> None:
    events = db.collection("events")
    events.insert_many([{"_id": key, "kind": 1, "v": usual(key)} for key in range(300)])
    events.create_index(index)
    query = "SELECT _id FROM events WHERE kind IN (1, 2) AND {} ORDER BY _id + 0"
    assert "index" in str(db.sql("EXPLAIN " + query.format(f"v = '{text}'")).fetchall())
    events.insert_one({"_id": 300, "kind": 2, "v": stray})  # too few changes for a new sample
    for condition in ("v = $1", "v IN ($1, $1)", "v BETWEEN $1 AND $1", "v <= $1 AND _id % 293 = 7"):
        assert db.sql(query.format(condition), [text]).fetchall() == [(7,), (300,)]
        assert db.sql(query.format(condition.replace("$1", f"'{text}'"))).fetchall() == [(7,), (300,)]


@pytest.mark.parametrize("executor", ["auto", pytest.param("vector", marks=pytest.mark.slow)])
def test_each_run_warns_of_values_without_an_order(db: phantomdb.Database, executor: str) -> None:
    db.collection("c").insert_many([{"v": 1}, {"v": "x"}])
    with db.session() as session:
        session.sql(f"SET phantomdb.executor = {executor}")
        for _ in range(4):
            assert session.sql("SELECT count(*) FROM c WHERE v < 5").scalar() == 1
            assert ["unlike types" in notice for notice in session.notices] == [True]


def test_graphql_selects_no_unlike_value_at_a_path_by_not(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE h (id int PRIMARY KEY, j jsonb)")
    db.executemany("INSERT INTO h VALUES (?, ?)", [[key, {"a": a}] for key, a in enumerate([1, 5, True, "x"])])
    assert db.graphql('{ h(where: {not: {j: {at: [{path: ["a"], gt: 3}]}}}) { id } }').data == {"h": [{"id": 0}]}


def test_a_range_of_an_index_has_the_integers_next_to_a_large_float(db: phantomdb.Database) -> None:
    numbers = db.collection("numbers")
    numbers.insert_many([{"_id": key, "v": v} for key, v in enumerate([2**61 - 1, float(2**61), 2**61 + 1])])
    numbers.create_index("v")
    assert [one["_id"] for one in numbers.find({"v": {"$gt": float(2**61)}})] == [2]
    assert numbers.count_documents({"v": {"$lte": 2**61}}) == 2


def test_an_update_keeps_the_ints_of_a_field_that_also_has_floats(db: phantomdb.Database) -> None:
    db.collection("c").insert_many([{"_id": 1, "n": 1}, {"_id": 2, "n": 2.0}])
    db.sql("UPDATE c SET n = n * 2 + 1, old = n, half = n * 0.5")
    assert repr([list(one.values())[1:] for one in db.collection("c").find()]) == "[[3, 1, 0.5], [5.0, 2.0, 1.0]]"


def test_an_index_tells_a_large_integer_from_its_float(db: phantomdb.Database) -> None:
    numbers = db.collection("numbers")
    numbers.insert_many([{"_id": key, "v": v} for key, v in enumerate([2**53, 2**53 + 1, 1.5, float(2**61)])])
    numbers.create_index("v")
    assert db.sql("SELECT _id FROM numbers WHERE v = ?", [2**53 + 1]).fetchall() == [(1,)]
    for test in ("= ? + 0", "IN (0, ?)", ">= ? AND v < 1e17", "= (?)"):
        text = f"SELECT _id FROM numbers WHERE v {test}"
        db.sql(text, [7])  # the plan of a small value
        assert db.sql(text, [2**53 + 1]).fetchall() == [(1,)], test
    db.sql("SELECT _id FROM numbers WHERE v = ANY (?)", [[7]])
    assert db.sql("SELECT _id FROM numbers WHERE v = ANY (?)", [[2**53 + 1]]).fetchall() == [(1,)]
    assert db.sql(f"SELECT _id FROM numbers WHERE v IN (0, {2**53 + 1})").fetchall() == [(1,)]
    assert [one["_id"] for one in numbers.find({"v": 2**61})] == [3]


@pytest.mark.parametrize("bound", ["'2024-01-15 03:00'", "ANY ('{2024-01-15 03:00}')"])
def test_no_reader_moves_the_time_of_a_view(db: phantomdb.Database, bound: str) -> None:
    db.collection("mail").insert_many([{"_id": hour, "at": datetime(2024, 1, 15, hour)} for hour in (0, 5)])
    db.sql(f"""
        CREATE VIEW late AS SELECT _id FROM mail WHERE at >= {bound}; CREATE VIEW above AS TABLE late;
        CREATE ROLE guest; GRANT ALL ON late, above TO guest""")
    with db.session() as session:
        session.sql("SET TimeZone = 'Asia/Tokyo'")
        with pytest.raises(phantomdb.errors.FeatureNotSupported, match="in UTC"):
            session.sql(f"CREATE VIEW other AS SELECT _id FROM mail WHERE at >= {bound}")
        for role in ("NONE", "guest"):
            session.sql(f"SET ROLE {role}")
            assert session.sql("TABLE late UNION ALL TABLE above").fetchall() == [(5,), (5,)]
        assert session.sql("DELETE FROM late RETURNING _id").fetchall() == [(5,)]


@pytest.mark.slow
@pytest.mark.own_store("it has groups")
@pytest.mark.parametrize("key", ["_id", "k"])
@pytest.mark.parametrize(
    ("usual", "stray", "asked"),
    [
        (int, "'7'::text", "7"),
        (str, "7", "7"),
        (lambda n: datetime(2000 + n, 1, 1), "'2007-01-01'::text", "2007-01-01"),
        (lambda n: datetime(2000 + n, 1, 1), "date '2007-01-01'", datetime(2007, 1, 1)),
    ],
)
def test_a_shard_key_is_found_in_each_type_that_equals_a_value(key: str, usual: Any, stray: str, asked: object) -> None:
    with twins_of() as twins:
        db, query = twins.sharded, f"SELECT n FROM c WHERE {key} = ?"
        db.create_collection("c", shard_key={key: "hashed"}).insert_many([{key: usual(n), "n": n} for n in range(300)])
        assert db.sql(query, [asked]).fetchall() == [(7,)]
        db.sql(f"INSERT INTO c ({key}, n) VALUES ({stray}, -1)")  # too few changes for a new sample
        assert sorted(db.sql(query, [asked])) == [(-1,), (7,)]
