"""Transition tables, triggers on views, constraint triggers and switched-off foreign keys, with each way of writing.
tests/postgresql/scripts has what PostgreSQL says of them."""

from __future__ import annotations

import io
from collections.abc import Callable, Iterator
from contextlib import suppress

import pytest
from pymongo.errors import BulkWriteError

import phantomdb
from phantomdb.core.errors import PhantomError
from phantomdb.query.errors import (
    FeatureNotSupported,
    ForeignKeyViolation,
    InsufficientPrivilege,
    RaisedException,
    StatementTimeout,
)

SCHEMA = """CREATE TABLE parent (id int PRIMARY KEY); INSERT INTO parent VALUES (1);
    CREATE TABLE item (id int PRIMARY KEY, parent int REFERENCES parent); CREATE TABLE log (line text);
    CREATE VIEW shown AS SELECT id, parent FROM item;
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO log VALUES (concat(TG_WHEN, NEW.id)); RETURN NEW; END $$;
    CREATE FUNCTION list_added() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO log SELECT string_agg(id::text, ' ' ORDER BY id) FROM added; RETURN NULL; END $$"""
BEFORE = "CREATE TRIGGER b BEFORE INSERT ON item EXECUTE FUNCTION note()"
LISTING = "CREATE TRIGGER l AFTER INSERT ON item REFERENCING NEW TABLE AS added EXECUTE FUNCTION list_added()"
DEFERRED = "CREATE CONSTRAINT TRIGGER d AFTER INSERT ON item INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note()"
INSTEAD = "CREATE TRIGGER i INSTEAD OF INSERT OR UPDATE ON shown FOR EACH ROW EXECUTE FUNCTION note()"
Writer = Callable[[phantomdb.Database, int], object]


def test_a_constraint_trigger_has_the_tag_of_any_other() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(SCHEMA)
        assert db.sql(DEFERRED).tag == "CREATE TRIGGER"


def by_graphql(db: phantomdb.Database, parent: int) -> None:
    answer = db.graphql(f"mutation {{ insertItem(rows: [{{id: 1, parent: {parent}}}, {{id: 2}}]) {{ id }} }}")
    if answer.errors:
        assert "foreign key" in str(answer.errors)
        raise ForeignKeyViolation(str(answer.errors))


WRITERS: dict[str, Writer] = {  # each adds the items 1 and 2
    "sql": lambda db, parent: db.sql("INSERT INTO item VALUES (1, ?), (2, NULL)", [parent]),
    "copy": lambda db, parent: db.sql("COPY item FROM ?", [io.BytesIO(b"1\t%d\n2\t\\N\n" % parent)]),
    "documents": lambda db, parent: db.collection("item").insert_many([{"id": 1, "parent": parent}, {"id": 2}]),
    "graphql": by_graphql,
}
each_writer = pytest.mark.parametrize("write", WRITERS.values(), ids=list(WRITERS))


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(SCHEMA)
        yield database


def log(db: phantomdb.Database) -> list[str]:
    return [line for (line,) in db.sql("SELECT line FROM log ORDER BY 1").fetchall()]


@each_writer
def test_each_writer_fires_triggers_for_statements_and_deferred_ones(db: phantomdb.Database, write: Writer) -> None:
    db.sql(f"{BEFORE}; {LISTING}; {DEFERRED}")
    write(db, 1)
    statements = ["1", "2"] if write is WRITERS["documents"] else ["1 2"]  # each document is a statement
    assert log(db) == [*statements, "AFTER1", "AFTER2", *["BEFORE"] * len(statements)]


@pytest.mark.slow
@each_writer
@pytest.mark.parametrize(
    ("off", "on"),
    [
        ("ALTER TABLE item DISABLE TRIGGER ALL", "ALTER TABLE item ENABLE TRIGGER ALL"),
        ("SET session_replication_role = replica", "RESET session_replication_role"),
    ],
)
def test_each_writer_can_do_without_foreign_keys(db: phantomdb.Database, write: Writer, off: str, on: str) -> None:
    for _ in range(3):  # the later ones by a shorter way
        db.sql(off)
        write(db, 99)
        db.sql(f"DELETE FROM item; {on}")
        with pytest.raises((PhantomError, BulkWriteError), match="foreign key"):
            write(db, 99)
        db.sql("DELETE FROM item")


def test_a_replica_starts_no_cascade_on_the_shortest_way(db: phantomdb.Database) -> None:
    db.sql("""CREATE TABLE child (id int PRIMARY KEY REFERENCES parent ON DELETE CASCADE);
        INSERT INTO parent SELECT generate_series(2, 5); INSERT INTO child SELECT generate_series(2, 5)""")
    for number in (2, 3, 4, 5):
        db.sql(f"SET session_replication_role = {'replica' if number > 3 else 'origin'}")
        db.sql("DELETE FROM parent WHERE id = ?", [number])
    assert db.sql("SELECT id FROM child ORDER BY 1").fetchall() == [(4,), (5,)]


def test_a_large_copy_into_an_empty_table_can_do_without_foreign_keys(db: phantomdb.Database) -> None:
    db.sql("SET session_replication_role = replica")
    lines = b"".join(b"%d\t99\n" % number for number in range(30_000))
    assert db.sql("COPY item FROM ?", [io.BytesIO(lines)]).row_count == 30_000


def test_only_the_admin_becomes_a_replica(db: phantomdb.Database) -> None:
    db.sql("SET ROLE writer")
    for text in (
        "SET session_replication_role = replica",
        "SELECT set_config('session_replication_role', 'replica', false)",
    ):
        with pytest.raises(InsufficientPrivilege):
            db.sql(text)


def test_a_programs_transaction_runs_the_deferred_triggers_of_what_it_keeps(db: phantomdb.Database) -> None:
    db.sql(DEFERRED)
    with db.transaction() as transaction:
        transaction.sql("INSERT INTO item VALUES (1)")
        with suppress(KeyError), transaction.savepoint():
            transaction.collection("item").insert_one({"id": 2})
            raise KeyError
        with suppress(PhantomError):
            transaction.sql("WITH added AS (INSERT INTO item VALUES (3) RETURNING id) SELECT 1 / (id - 3) FROM added")
        transaction.collection("item").insert_one({"id": 4})
        assert transaction.sql("TABLE log").fetchall() == []
    assert log(db) == ["AFTER1", "AFTER4"]


def test_a_deferred_trigger_that_raises_undoes_a_programs_transaction(db: phantomdb.Database) -> None:
    db.sql(DEFERRED)
    db.sql("CREATE OR REPLACE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'no'; END $$")
    with pytest.raises(RaisedException), db.transaction() as transaction:
        transaction.sql("INSERT INTO item VALUES (1)")
    assert db.sql("TABLE item").fetchall() == []


def test_a_change_of_a_view_needs_the_rights_on_the_view(db: phantomdb.Database) -> None:
    db.sql(f"""INSERT INTO item VALUES (1, 1); {INSTEAD}; CREATE ROLE clerk; GRANT INSERT ON log TO clerk;
        GRANT INSERT (id), UPDATE (id), SELECT (id) ON shown TO clerk; SET ROLE clerk""")
    db.sql("INSERT INTO shown (id) VALUES (5) RETURNING id")
    db.sql("UPDATE shown SET id = 6 WHERE id = 1")
    for text in (
        "INSERT INTO shown VALUES (7, 1)",
        "INSERT INTO shown (id) VALUES (7) RETURNING parent",
        "UPDATE shown SET parent = 1",
        "UPDATE shown SET id = parent",
        "UPDATE shown SET id = 7 WHERE parent = 1",
    ):
        with pytest.raises(InsufficientPrivilege):
            db.sql(text)
    db.sql("RESET ROLE")
    assert log(db) == ["INSTEAD OF5", "INSTEAD OF6"]


def test_a_view_takes_many_rows_of_parameters_and_explains_its_change(db: phantomdb.Database) -> None:
    db.sql(INSTEAD)
    assert db.session().frontend("sql").execute_many("INSERT INTO shown VALUES (?, 1)", [[1], [2], [3]]) == 3
    assert (len(log(db)), db.sql("TABLE item").fetchall()) == (3, [])
    assert "Update on shown" in str(db.sql("EXPLAIN UPDATE shown SET id = 1").fetchall())


def test_a_change_does_not_go_past_the_trigger_of_a_view_below(db: phantomdb.Database) -> None:
    db.sql(f"{INSTEAD}; CREATE VIEW above AS SELECT id FROM shown")
    with pytest.raises(FeatureNotSupported, match='trigger of view "shown"'):
        db.sql("INSERT INTO above VALUES (1)")


@pytest.mark.parametrize("level", ["READ COMMITTED", "SERIALIZABLE"])
def test_the_timeout_ends_a_deferred_trigger(db: phantomdb.Database, level: str) -> None:
    db.sql(DEFERRED)
    db.sql("CREATE OR REPLACE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN LOOP END LOOP; END'")
    db.sql(f"BEGIN ISOLATION LEVEL {level}; INSERT INTO item VALUES (1); SET LOCAL statement_timeout = 50")
    with pytest.raises(StatementTimeout):
        db.sql("COMMIT")
    assert db.sql("TABLE item").fetchall() == []


def test_copy_into_a_view_is_one_statement_for_its_triggers(db: phantomdb.Database) -> None:
    db.sql(f"{INSTEAD}; CREATE TRIGGER b BEFORE INSERT ON shown EXECUTE FUNCTION note()")
    assert db.sql("COPY shown (parent, id) FROM ? WHERE id > 1", [io.BytesIO(b"9\t1\n9\t2\n9\t3\n")]).row_count == 2
    assert (log(db), db.sql("TABLE item").fetchall()) == (["BEFORE", "INSTEAD OF2", "INSTEAD OF3"], [])
    db.sql("CREATE ROLE clerk; GRANT INSERT ON log TO clerk; GRANT INSERT (id) ON shown TO clerk; SET ROLE clerk")
    db.sql("COPY shown (id) FROM ?", [io.BytesIO(b"4\n")])
    with pytest.raises(InsufficientPrivilege):
        db.sql("COPY shown FROM ?", [io.BytesIO(b"5\t1\n")])
