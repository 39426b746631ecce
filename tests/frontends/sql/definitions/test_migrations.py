"""Definitions on tables that have rows: each row counts, whoever has written it, and the indexes stay in step."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.query import errors as e
from tests.support.blocks import outside

if TYPE_CHECKING:
    from phantomdb.core.storage.transactions import Isolation

LEVELS = ["serializable", "snapshot", "read committed"]
TABLES = """CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE TABLE parent (id int PRIMARY KEY);
    CREATE TABLE t (id int PRIMARY KEY, a int, b int, m mood); CREATE INDEX ON t (b);
    INSERT INTO parent VALUES (1); INSERT INTO t VALUES (1, 1, 1, 'ok'), (2, 1, 2, 'sad')"""
BREAKING = [
    ("ALTER a SET NOT NULL", "INSERT INTO t VALUES (3)"),
    ("ADD CHECK (a = 1)", "UPDATE t SET a = 2 WHERE id = 2"),
    ("ADD FOREIGN KEY (a) REFERENCES parent", "INSERT INTO t VALUES (3, 3)"),
    ("ADD FOREIGN KEY (a) REFERENCES parent", "DELETE FROM parent"),
    ("ADD c int DEFAULT 1 REFERENCES parent", "DELETE FROM parent"),
    ("ADD c int GENERATED ALWAYS AS (a) STORED REFERENCES parent", "UPDATE t SET a = 2"),
]


@pytest.mark.slow
@pytest.mark.parametrize("is_own", [False, True])
@pytest.mark.parametrize("isolation", LEVELS)
@pytest.mark.parametrize(("action", "write"), BREAKING)
def test_a_write_since_the_snapshot_stops_the_constraint_that_it_breaks(
    db: phantomdb.Database, action: str, write: str, isolation: Isolation, is_own: bool
) -> None:
    db.sql(TABLES)
    with pytest.raises((e.IntegrityViolation, RetryableConflict)), db.transaction(isolation=isolation) as transaction:
        transaction.sql("SELECT * FROM t WHERE id = 0")
        outside((transaction if is_own else db).sql, write)
        transaction.sql(f"ALTER TABLE t {action}")


@pytest.mark.slow
@pytest.mark.parametrize("isolation", LEVELS)
@pytest.mark.parametrize(
    "statement",
    [
        "ALTER TYPE mood RENAME VALUE 'ok' TO 'fine'",
        "ALTER TABLE t ALTER a TYPE text",
        "ALTER TABLE t DROP CONSTRAINT t_pkey",
    ],
)
def test_a_rewrite_misses_no_row_that_has_come_since_the_snapshot(
    db: phantomdb.Database, statement: str, isolation: Isolation
) -> None:
    db.sql(TABLES)
    with suppress(RetryableConflict), db.transaction(isolation=isolation) as transaction:
        transaction.sql("SELECT * FROM parent")
        outside(db.sql, "INSERT INTO t VALUES (3, 3, 3, 'ok')")
        transaction.sql(statement)
    assert db.sql("SELECT a::int FROM t WHERE m = enum_last(m) ORDER BY 1").fetchall() == [(1,), (3,)]
    db.verify()


@pytest.mark.slow
@pytest.mark.parametrize(("action", "write"), BREAKING)
def test_no_policy_hides_a_row_from_a_new_constraint(db: phantomdb.Database, action: str, write: str) -> None:
    db.sql(f"""{TABLES}; {write}; CREATE ROLE app; ALTER TABLE parent OWNER TO app;
        ALTER TABLE t ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY, OWNER TO app""")
    with pytest.raises(e.IntegrityViolation), db.transaction() as transaction:
        transaction.sql("SET LOCAL ROLE app")
        assert transaction.sql("TABLE t").fetchall() == []
        transaction.sql(f"ALTER TABLE t {action}")


@pytest.mark.parametrize(
    "check", ["(a IS NOT NULL) NOT VALID", "(a > 0)", "(id IS NOT NULL)", "(a IS NOT NULL OR id = 3)"]
)
def test_a_check_that_lets_null_pass_does_not_stand_for_not_null(db: phantomdb.Database, check: str) -> None:
    db.sql(f"{TABLES}; INSERT INTO t VALUES (3); ALTER TABLE t ADD CHECK {check}")
    with pytest.raises(e.NotNullViolation):
        db.sql("ALTER TABLE t ALTER a SET NOT NULL")


def test_a_composite_of_nulls_is_a_value_for_not_null(db: phantomdb.Database) -> None:
    db.sql("CREATE TYPE pair AS (a int, b int); CREATE TABLE t (p pair); INSERT INTO t VALUES ('(,)')")
    db.sql("ALTER TABLE t ALTER p SET NOT NULL")


@pytest.mark.parametrize("type_", ["int", "bigint"])
def test_using_may_name_another_column(db: phantomdb.Database, type_: str) -> None:
    db.sql(f"{TABLES}; ALTER TABLE t ALTER a TYPE {type_} USING b")
    assert db.sql("SELECT a FROM t ORDER BY id").fetchall() == [(1,), (2,)]


@pytest.mark.parametrize("key", ["PRIMARY KEY (id)", "PRIMARY KEY (a)", "UNIQUE (id)"])
def test_indexes_agree_with_converted_rows(db: phantomdb.Database, key: str) -> None:
    db.sql(f"""CREATE TABLE t (id int, a int, b int UNIQUE, c int REFERENCES t (b), {key});
        CREATE INDEX ON t (c); CREATE INDEX ON t (c) WHERE a > 5; INSERT INTO t VALUES (1, 1, 1, 2), (2, 2, 2, 1)""")
    db.sql("ALTER TABLE t ALTER a TYPE numeric USING a * 3")
    assert db.sql("SELECT a FROM t WHERE c = 1").fetchall() == [(6,)]
    db.verify()


@pytest.mark.slow
@pytest.mark.parametrize(("zone", "hour"), [("UTC", 12), ("Europe/London", 11), ("Etc/GMT+2", 14)])
@pytest.mark.parametrize("key", ["id", "id, at"])
def test_timestamps_get_the_zone_of_the_session(db: phantomdb.Database, zone: str, hour: int, key: str) -> None:
    db.sql(f"""CREATE TABLE t (id int); INSERT INTO t VALUES (0); ALTER TABLE t ADD PRIMARY KEY (id);
        ALTER TABLE t ADD at timestamp UNIQUE DEFAULT '2020-07-01 12:00';
        {"" if key == "id" else f"ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY ({key})"};
        INSERT INTO t VALUES (1, '2020-07-02 12:00'), (2, 'infinity');
        CREATE INDEX ON t (at DESC); CREATE INDEX ON t (id) WHERE at > '2020-07-02'""")
    db.sql("ANALYZE t")
    query = "SELECT id FROM t WHERE at IN ('2020-07-01 {0}:00Z', '2020-07-02 {0}:00Z') AND at < '2021-01-01' ORDER BY 1"
    for type_, expected in (("timestamp", 12), ("timestamptz", hour), ("timestamp", 12)):
        with db.transaction() as transaction:
            transaction.sql(f"SET LOCAL TIME ZONE '{zone}'; ALTER TABLE t ALTER at TYPE {type_}")
        assert db.sql(query.format(expected)).fetchall() == [(0,), (1,)]
        assert db.sql("SELECT max(at)::text FROM t").fetchall() == [("infinity",)]
        db.verify()


def test_timestamps_of_another_type_are_checked_and_rounded(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE t (at timestamp CHECK (at::text NOT LIKE '%+%')); INSERT INTO t VALUES ('2020-01-01 0:0:0.7')")
    with pytest.raises(e.CheckViolation):
        db.sql("ALTER TABLE t ALTER at TYPE timestamptz")
    db.sql("ALTER TABLE t ALTER at TYPE timestamp USING at::timestamptz(0)")
    assert db.sql("SELECT at::text FROM t").fetchall() == [("2020-01-01 00:00:01",)]


@pytest.mark.slow
@pytest.mark.parametrize(
    "definition",
    [
        "CREATE UNIQUE INDEX ON t (m)",
        "CREATE UNIQUE INDEX ON t (a) WHERE m <> 'ok'",
        "CREATE INDEX ON t ((m::text))",
        "CREATE INDEX ON t (many); CREATE INDEX ON t USING gin (many)",
        "ALTER TABLE t ADD CHECK (m IN ('ok', 'sad'))",
        "ALTER TABLE t ADD g boolean GENERATED ALWAYS AS (m = 'ok') STORED UNIQUE",
        "ALTER TABLE t ADD UNIQUE (m); CREATE TABLE u (m mood REFERENCES t (m)); INSERT INTO u VALUES ('ok')",
    ],
)
def test_a_renamed_label_reaches_rows_and_entries(db: phantomdb.Database, definition: str) -> None:
    db.sql(f"""{TABLES}; ALTER TABLE t ADD many mood[], ADD later mood DEFAULT 'ok';
        UPDATE t SET many = '{{sad,NULL,ok}}', later = NULL WHERE id = 2; {definition}""")
    db.sql("ALTER TYPE mood RENAME VALUE 'ok' TO 'fine'; ALTER TYPE mood RENAME VALUE 'sad' TO 'ok'")
    found = db.sql("SELECT m, many, later FROM t ORDER BY m").fetchall()
    assert found == [("ok", ["ok", None, "fine"], None), ("fine", None, "fine")]
    db.verify()


@pytest.mark.parametrize("price", ["price", "pr.price", "(to_jsonb(pr) ->> 'price')::numeric"])
def test_using_reads_the_old_values_of_other_changed_columns(price: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE pr (price numeric(8, 2), cents int); INSERT INTO pr VALUES (1.75, NULL)")
        db.sql(f"ALTER TABLE pr ALTER price TYPE int, ALTER cents TYPE bigint USING {price} * 100")
        with pytest.raises(phantomdb.errors.FeatureNotSupported, match="read each other"):
            db.sql(f"ALTER TABLE pr ALTER price TYPE int USING cents, ALTER cents TYPE int USING {price}")
        assert db.sql("TABLE pr").fetchall() == [(2, 175)]
