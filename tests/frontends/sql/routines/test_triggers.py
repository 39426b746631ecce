"""Triggers that change the row before it is written. tests/postgresql/scripts has what PostgreSQL says of them."""

from __future__ import annotations

import io

import pytest

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.query.catalog.codec import decode, encode
from phantomdb.query.catalog.objects import StoredExpression, Trigger, TriggerStep
from phantomdb.query.errors import FeatureNotSupported, QueryError, RaisedException, UniqueViolation
from phantomdb.query.plans import plan
from phantomdb.query.values import BOOL, INT

pytestmark = pytest.mark.variants("no-shortcuts", "sharded", "compacting")

FUNCTION = "CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {} END $$"
TRIGGER = "CREATE TRIGGER x {} ON t FOR EACH ROW EXECUTE FUNCTION f()"
STORED = (
    "92a75472696767657285a46e616d65a178a866756e6374696f6e08a96f6e5f696e73657274c3a96f6e5f757064617465c2a5"
    "737465707393a17492ab547269676765725374657082a6636f6c756d6e01a576616c756592b053746f726564457870726573"
    "73696f6e82a474657874a131a5626f756e6492ac706c616e2e4c69746572616c82a47479706592a45479706582a46b696e64"
    "92a44b696e6402a46269747320a576616c75650192ab547269676765725374657083a6636f6c756d6ec0a576616c756592b0"
    "53746f72656445787072657373696f6e82a474657874a566616c7365a5626f756e6492ac706c616e2e4c69746572616c82a4"
    "7479706592a45479706581a46b696e6492a44b696e6401a576616c7565c2a96f746865727769736502"
)


def test_triggers_run_for_each_way_of_writing() -> None:
    files = MemoryFileSystem()
    with phantomdb.open("/x", file_system=files) as db:
        db.sql("CREATE TABLE t (id int PRIMARY KEY, a int, b text)")
        db.sql(FUNCTION.format("IF new.a < 0 THEN RAISE EXCEPTION 'a is %', new.a; END IF; new.b = tg_op; RETURN new;"))
        db.sql(TRIGGER.format("BEFORE INSERT OR UPDATE"))
    with phantomdb.open("/x", file_system=files) as db:
        for number in range(3):  # the last ones by a shorter way
            db.sql("INSERT INTO t VALUES (?, ?, ?)", [number, 1, "-"])
            with pytest.raises(RaisedException):
                db.sql("INSERT INTO t VALUES (?, ?, ?)", [10 + number, -1, "-"])
        for number in range(2):
            db.sql("UPDATE t SET a = ? WHERE id = ?", [5, number])
        db.sql("COPY t FROM ?", [io.BytesIO(b"20\t1\t-\n")])
        db.collection("t").insert_one({"id": 21, "a": 1})
        assert db.sql("SELECT id, b FROM t ORDER BY id").fetchall() == [
            (0, "UPDATE"),
            (1, "UPDATE"),
            (2, "INSERT"),
            (20, "INSERT"),
            (21, "INSERT"),
        ]


@pytest.mark.parametrize(
    ("body", "event", "state"),
    [
        ("new.a = 1; return new;", "AFTER TRUNCATE", "0A000"),
        ("return new;", "INSTEAD OF INSERT", "42809"),
        ("return new;", "BEFORE UPDATE OF b", "42703"),
    ],
)
def test_what_is_refused_leaves_the_table_as_it_is(body: str, event: str, state: str) -> None:
    with phantomdb.open("/x", file_system=MemoryFileSystem()) as db:
        db.sql("CREATE TABLE t (a int)")
        db.sql(FUNCTION.format(body))
        with pytest.raises(QueryError) as caught:
            db.sql(TRIGGER.format(event))
        assert caught.value.sqlstate == state
        db.sql("INSERT INTO t VALUES (5)")
        assert db.sql("SELECT a FROM t").scalar() == 5


def test_triggers_that_run_statements_do_so_for_all_who_write() -> None:
    files = MemoryFileSystem()
    with phantomdb.open("/x", file_system=files) as db:
        db.sql("CREATE TABLE t (id int PRIMARY KEY, a int); CREATE TABLE log (n serial PRIMARY KEY, op text, id int)")
        db.sql(
            FUNCTION.format(
                "IF tg_op = 'DELETE' THEN INSERT INTO log (op, id) VALUES (tg_op, old.id); ELSE "
                "INSERT INTO log (op, id) VALUES (tg_op, new.id); END IF; RETURN null;"
            )
        )
        db.sql(TRIGGER.format("AFTER INSERT OR UPDATE OR DELETE"))
    with phantomdb.open("/x", file_system=files) as db:
        for number in range(3):  # the last ones by a shorter way for other tables
            db.sql("INSERT INTO t VALUES (?, ?)", [number, 1])
            db.sql("UPDATE t SET a = ? WHERE id = ?", [5, number])
        db.sql("COPY t FROM ?", [io.BytesIO(b"20\t1\n")])
        documents = db.collection("t")
        documents.insert_one({"id": 21, "a": 1})
        documents.update_one({"id": 21}, {"$set": {"a": 2}})
        documents.delete_one({"id": 20})
        assert db.graphql("mutation { deleteTById(id: 21) { id } }").errors is None
        assert db.sql("SELECT op, id FROM log ORDER BY n").fetchall() == [
            ("INSERT", 0),
            ("UPDATE", 0),
            ("INSERT", 1),
            ("UPDATE", 1),
            ("INSERT", 2),
            ("UPDATE", 2),
            ("INSERT", 20),
            ("INSERT", 21),
            ("UPDATE", 21),
            ("DELETE", 20),
            ("DELETE", 21),
        ]


def test_an_error_in_a_trigger_undoes_the_statement() -> None:
    with phantomdb.open("/x", file_system=MemoryFileSystem()) as db:
        db.sql("CREATE TABLE t (a int); CREATE TABLE log (a int PRIMARY KEY)")
        db.sql(FUNCTION.format("INSERT INTO log VALUES (new.a); RETURN null;"))
        db.sql(TRIGGER.format("AFTER INSERT"))
        with pytest.raises(UniqueViolation):
            db.sql("INSERT INTO t VALUES (1), (2), (1)")
        assert db.sql("SELECT count(*) FROM t").scalar() == db.sql("SELECT count(*) FROM log").scalar() == 0


def test_the_stored_bytes_of_a_trigger_stay_the_same() -> None:
    step = TriggerStep(1, StoredExpression("1", plan.Literal(INT, 1)))
    trigger = Trigger(
        "x", 8, True, False, (step, TriggerStep(None, StoredExpression("false", plan.Literal(BOOL, False)), 2))
    )
    assert decode(bytes.fromhex(STORED), Trigger) == trigger and encode(trigger).hex() == STORED


@pytest.mark.parametrize(
    "text",
    [
        "ALTER TABLE one DISABLE TRIGGER x",
        "ALTER TABLE one DISABLE TRIGGER USER",
    ],
)
def test_missing_ways_to_switch_triggers_off_are_refused(text: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE t (a int) PARTITION BY LIST (a); CREATE TABLE one PARTITION OF t FOR VALUES IN (1)")
        db.sql(FUNCTION.format("RETURN null;"))
        db.sql(TRIGGER.format("BEFORE INSERT"))
        with pytest.raises(FeatureNotSupported):
            db.sql(text)
        db.sql("ALTER TABLE t DISABLE TRIGGER x")
        assert db.sql("INSERT INTO one VALUES (1)").row_count == 1


@pytest.mark.slow
@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
@pytest.mark.parametrize("writing", ["true", "new.id = 25"])
@pytest.mark.parametrize("ending", ["", "ON CONFLICT DO NOTHING"])
def test_a_trigger_may_write_between_new_rows_that_come_in_order(level: str, writing: str, ending: str) -> None:
    """The free keys of such rows are one range of the read set, which the trigger's statement validates and empties."""
    with phantomdb.open(":memory:") as db, db.session() as session:
        db.sql("CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE log (id int)")
        db.sql(FUNCTION.format(f"IF {writing} THEN INSERT INTO log VALUES (new.id); END IF; RETURN new;"))
        db.sql(TRIGGER.format("BEFORE INSERT"))
        session.sql(f"BEGIN ISOLATION LEVEL {level}")
        assert session.sql(f"INSERT INTO t SELECT generate_series(1, 40) {ending}").row_count == 40
        session.sql("COMMIT")
        assert db.sql("SELECT count(*) FROM log").fetchall() == [(40 if writing == "true" else 1,)]
