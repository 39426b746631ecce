"""An exclusion constraint holds by every way into a table. tests/concurrency/ has those of concurrent writers, and
tests/postgresql/scripts/exclusion_constraints.sql compares the statements with PostgreSQL."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pyarrow as pa
import pytest

import phantomdb
from phantomdb.query.errors import (
    DependentObjects,
    ExclusionViolation,
    FeatureNotSupported,
    UndefinedFunction,
)

ROWS = [(1, 1, "[10,20)"), (2, 2, "[10,20)")]
ALL = "SELECT id, room, during::text FROM booking ORDER BY id"


@pytest.fixture
def db(db: phantomdb.Database) -> phantomdb.Database:
    db.sql("""
        CREATE TABLE room (id int PRIMARY KEY); INSERT INTO room VALUES (1), (2), (3);
        CREATE TABLE booking (
            id int PRIMARY KEY, room int DEFAULT 1 REFERENCES room ON DELETE SET DEFAULT, during int4range,
            CONSTRAINT once EXCLUDE USING gist (room WITH =, during WITH &&));
        CREATE VIEW bookings AS SELECT * FROM booking;
        CREATE TABLE wish (hour int);
        CREATE FUNCTION book() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            INSERT INTO booking VALUES (NEW.hour, 1, int4range(NEW.hour, NEW.hour + 1)); RETURN NEW; END $$;
        CREATE TRIGGER book AFTER INSERT ON wish FOR EACH ROW EXECUTE FUNCTION book()""")
    for row in ROWS:
        db.sql("INSERT INTO booking VALUES (?, ?, ?)", row)
    return db


def test_the_error_has_the_fields_of_postgresql(db: phantomdb.Database) -> None:
    with pytest.raises(
        ExclusionViolation, match='conflicting key value violates exclusion constraint "once"'
    ) as raised:
        db.sql("INSERT INTO booking VALUES (?, ?, ?)", [3, 1, phantomdb.Range(19, 30)])
    error = raised.value
    assert (error.sqlstate, error.table, error.constraint) == ("23P01", "booking", "once")
    assert error.detail == "Key (room, during)=(1, [19,30)) conflicts with existing key (room, during)=(1, [10,20))."


@pytest.mark.slow
@pytest.mark.parametrize(
    "statement",
    [
        "INSERT INTO bookings SELECT 3, 1, '[0,99)'",
        "INSERT INTO booking VALUES (3, 3, '[1,3)'), (4, 3, '[2,4)')",
        "INSERT INTO booking VALUES (2, 3, 'empty') ON CONFLICT (id) DO UPDATE SET room = 1",
        "UPDATE booking SET room = 1 WHERE id = 2",
        "UPDATE booking SET id = 3 - id, room = 1",
        "MERGE INTO booking b USING room r ON b.id = r.id WHEN NOT MATCHED THEN INSERT VALUES (r.id, 1, '[15,16)')",
        "WITH moved AS (UPDATE booking SET room = 3 WHERE id = 1) INSERT INTO booking VALUES (3, 3, '[15,16)')",
        "INSERT INTO wish VALUES (15)",
        "DELETE FROM room WHERE id = 2",
        "DROP VIEW bookings; ALTER TABLE booking ALTER room TYPE int USING 1",
        "ALTER TABLE booking ADD kind int DEFAULT 0, ADD EXCLUDE USING gist (kind WITH =, during WITH &&)",
    ],
)
def test_a_statement_cannot_book_twice(db: phantomdb.Database, statement: str) -> None:
    for _ in range(2):  # the second time it may be a fast statement
        with pytest.raises(ExclusionViolation):
            db.sql(statement)
    assert db.sql(ALL).fetchall() == ROWS and db.verify()


def test_rows_may_exchange_their_rooms_and_keys_in_one_statement(db: phantomdb.Database) -> None:
    db.sql("UPDATE booking SET room = 3 - room; UPDATE booking SET id = 3 - id")
    assert db.sql(ALL).fetchall() == ROWS


def test_documents_and_graphql_cannot_book_twice(db: phantomdb.Database) -> None:
    bookings = db.collection("booking")
    with pytest.raises(phantomdb.PhantomError, match="exclusion constraint"):
        bookings.insert_one({"id": 3, "room": 1, "during": "[15,16)"})
    with pytest.raises(phantomdb.PhantomError, match="exclusion constraint"):
        bookings.update_many({}, {"$set": {"room": 3}})
    result = db.graphql('mutation { insertBooking(rows: {id: 3, during: "[15,16)"}) { id } }')
    assert "exclusion constraint" in str(result.errors)
    assert db.sql(ALL).fetchall() == ROWS


def from_arrow(db: phantomdb.Database, _path: Path) -> None:
    db.load("booking", pa.table({"id": [3, 4], "room": [3, 3], "during": ["[1,3)", "[2,4)"]}))


def from_file(db: phantomdb.Database, path: Path) -> None:
    db.load("booking", path)


def by_copy(db: phantomdb.Database, path: Path) -> None:
    db.sql(f"COPY booking FROM '{path}' (FORMAT csv, HEADER)")


@pytest.mark.parametrize("load", [from_arrow, from_file, by_copy])
def test_a_load_into_an_empty_table_cannot_book_twice(
    db: phantomdb.Database, tmp_path: Path, load: Callable[[phantomdb.Database, Path], None]
) -> None:
    db.sql("TRUNCATE booking")
    (path := tmp_path / "bookings.csv").write_text('id,room,during\n3,3,"[1,3)"\n4,3,"[2,4)"\n')
    with pytest.raises(ExclusionViolation):
        load(db, path)
    assert db.sql(ALL).fetchall() == []


@pytest.mark.parametrize("timing", ["", "DEFERRABLE INITIALLY DEFERRED"])
def test_a_hidden_row_conflicts_but_is_not_shown(db: phantomdb.Database, timing: str) -> None:
    db.sql(f"""
        ALTER TABLE booking DROP CONSTRAINT once, ADD EXCLUDE USING gist (room WITH =, during WITH &&) {timing};
        CREATE ROLE guest; GRANT ALL ON booking TO guest;
        ALTER TABLE booking ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON booking USING (id > 2)""")
    session = db.session()
    session.sql("SET ROLE guest; INSERT INTO booking VALUES (3, 3, '[15,16)')")
    assert session.sql("SELECT id FROM booking WHERE during && '[0,99)'").fetchall() == [(3,)]
    for statement in ["INSERT INTO booking VALUES (4, 1, '[15,16)')", "UPDATE booking SET room = 1 WHERE id = 3"] * 2:
        with pytest.raises(ExclusionViolation) as raised:
            session.sql(statement)
        assert raised.value.detail is None and "10" not in str(raised.value)
    assert session.sql("INSERT INTO booking VALUES (4, 1, '[15,16)') ON CONFLICT DO NOTHING").row_count == 0


def test_an_expired_row_gives_way_for_good(db: phantomdb.Database) -> None:
    db.sql(
        "ALTER TABLE booking ADD made timestamptz; CREATE INDEX made ON booking (made) WITH (expire_after = '1 day')"
    )
    db.sql("UPDATE booking SET made = '2000-01-01' WHERE id = 1")
    db.sql("INSERT INTO booking VALUES (3, 1, '[15,16)'); ALTER INDEX made RESET (expire_after)")
    assert db.sql("SELECT id FROM booking ORDER BY id").fetchall() == [(2,), (3,)] and db.verify()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("columns", "parts", "fitting", "conflicting"),
    [
        ("cage int, animal text", "animal WITH <>, cage WITH =", "(1, 'lion'), (1, 'lion'), (2, 'gnu')", "(1, 'gnu')"),
        ("a numrange", "a WITH -|-", "('[1,2)'), ('(2,3)'), ('[1,1.5]'), ('empty')", "('[3.0,4)')"),
        ("a numrange", "a WITH =", "('[1,2)'), ('[1,2]')", "('[1.0,2.0)')"),
        ("a int4multirange", "a WITH &&", "('{[1,2),[5,6)}'), ('{[2,5)}'), ('{}'), ('{}')", "('{[0,1),[5,9)}')"),
        ("a cidr", "a inet_ops WITH &&", "('10.1.0.0/16'), ('10.2.0.0/16'), ('::/0')", "('10.0.0.0/8')"),
        ("a int4range, b int4range", "a WITH &&, b WITH &&", "('(,)', '(,5)'), ('(,)', '[5,)')", "('[4,)', '(,)')"),
        ("a date, b date", "daterange(a, b, '[]') WITH &&", "('2030-01-01', '2030-01-02')", "('2030-01-02', NULL)"),
        ("a text", "a WITH =", "(repeat('x', 9000)), (repeat('x', 9001))", "(repeat('x', 9000))"),
    ],
)  # fmt: skip
def test_each_operator_excludes_what_it_is_true_for(
    db: phantomdb.Database, columns: str, parts: str, fitting: str, conflicting: str
) -> None:
    db.sql(f"CREATE TABLE t ({columns}, EXCLUDE USING gist ({parts})); INSERT INTO t VALUES {fitting}")
    with pytest.raises(ExclusionViolation):
        db.sql(f"INSERT INTO t VALUES {conflicting}")


def test_what_could_not_be_enforced_is_refused(db: phantomdb.Database) -> None:
    with pytest.raises(UndefinedFunction):
        db.sql("DROP VIEW bookings; ALTER TABLE booking ALTER during TYPE text")
    with pytest.raises(FeatureNotSupported, match="documents"):
        db.sql("CREATE COLLECTION notes; ALTER TABLE notes ADD EXCLUDE (title WITH =)")


@pytest.mark.parametrize("parts", ["(a WITH &&) WHERE (n > 0)", "(int4range(lower(a), n) WITH &&)"])
def test_a_column_that_it_computes_from_is_dropped_only_by_cascade(db: phantomdb.Database, parts: str) -> None:
    db.sql(f"CREATE TABLE t (a int4range, n int, CONSTRAINT apart EXCLUDE USING gist {parts})")
    with pytest.raises(DependentObjects, match="constraint apart on table t"):
        db.sql("ALTER TABLE t DROP n")
    db.sql("ALTER TABLE t DROP n CASCADE; INSERT INTO t VALUES ('[1,2)'), ('[1,2)')")
    assert db.sql("SELECT count(*) FROM t").scalar() == 2


@pytest.mark.parametrize("parts", ["(a WITH &&, n WITH =) WHERE (n > 0)", "(a WITH &&) INCLUDE (n)"])
def test_it_goes_with_a_column_that_it_lists(db: phantomdb.Database, parts: str) -> None:
    db.sql(f"CREATE TABLE t (a int4range, n int, EXCLUDE USING gist {parts})")
    db.sql("ALTER TABLE t DROP n; INSERT INTO t VALUES ('[1,2)'), ('[1,2)')")
    assert db.sql("SELECT count(*) FROM t").scalar() == 2
