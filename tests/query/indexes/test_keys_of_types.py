"""Indexes, primary keys and foreign keys go by a type's own order and equality."""

from __future__ import annotations

import pytest

import phantomdb
from phantomdb.errors import ForeignKeyViolation, UniqueViolation
from tests.support.indexes import by_index, column, plan_of


@pytest.fixture
def pairs(db: phantomdb.Database) -> phantomdb.Database:
    db.sql("CREATE TYPE pair AS (a int, b numeric)")
    return db


@pytest.mark.parametrize("key", ["PRIMARY KEY", "UNIQUE", "UNIQUE DEFERRABLE INITIALLY DEFERRED"])
def test_equal_values_are_one_key_and_keep_their_spelling(pairs: phantomdb.Database, key: str) -> None:
    pairs.sql(f"CREATE TABLE t (at pair {key}, n int); INSERT INTO t VALUES ('(1,1.0)', 1)")
    with pytest.raises(UniqueViolation) as caught:
        pairs.sql("INSERT INTO t VALUES ('(1,1.00)', 2)")
    assert "(at)=((1,1.0" in caught.value.detail
    assert column(pairs, "SELECT at::text FROM t WHERE at = '(1,1)'::pair") == ["(1,1.0)"]
    pairs.sql("UPDATE t SET at = '(1,1.000)' WHERE at = '(1,1)'::pair; UPDATE t SET n = 5")
    assert pairs.sql("SELECT at::text, n FROM t").fetchall() == [("(1,1.000)", 5)]
    pairs.verify()


@pytest.mark.parametrize("key", ["PRIMARY KEY", "UNIQUE"])
def test_conflicts_and_foreign_keys_find_the_equal_value(pairs: phantomdb.Database, key: str) -> None:
    pairs.sql(f"CREATE TABLE parent (at pair {key}, n int); INSERT INTO parent VALUES ('(1,1.0)', 1), ('(2,2)', 1)")
    pairs.sql("INSERT INTO parent VALUES ('(1,1.00)', 7) ON CONFLICT (at) DO UPDATE SET n = excluded.n")
    assert column(pairs, "SELECT n FROM parent ORDER BY at") == [7, 1]
    pairs.sql("CREATE TABLE child (at pair REFERENCES parent (at) ON DELETE CASCADE); CREATE INDEX ON child (at)")
    pairs.sql("CREATE TABLE bare (at pair REFERENCES parent (at))")
    pairs.sql("INSERT INTO child VALUES ('(1,1.000)'); INSERT INTO bare VALUES ('(2,2.0)')")
    for statement in ("INSERT INTO child VALUES ('(1,1.1)')", "DELETE FROM parent WHERE n = 1"):
        with pytest.raises(ForeignKeyViolation):
            pairs.sql(statement)
    pairs.sql("DELETE FROM parent WHERE n = 7")
    assert column(pairs, "SELECT count(*) FROM child") == [0]


@pytest.mark.slow
@pytest.mark.parametrize("executor", ["row", "vector"])
@pytest.mark.parametrize("key", ["PRIMARY KEY (ip)", "UNIQUE (ip)"])
def test_ranges_and_order_come_from_the_index(db: phantomdb.Database, key: str, executor: str) -> None:
    db.sql(f"CREATE TABLE t (ip inet NOT NULL, CONSTRAINT by_ip {key})")
    db.sql("INSERT INTO t SELECT ('10.0.0.' || n)::inet FROM generate_series(1, 250) n")
    between = "SELECT host(ip) FROM t WHERE ip BETWEEN ? AND ? ORDER BY ip DESC"
    assert by_index(db, "by_ip", between, ["10.0.0.9", "10.0.0.11"]) == ["10.0.0.11", "10.0.0.10", "10.0.0.9"]
    assert "Sort" not in plan_of(db, "SELECT ip FROM t ORDER BY ip LIMIT 5")
    db.sql(f"SET phantomdb.executor = {executor}")
    assert column(db, "SELECT count(*) FROM t WHERE ip > '10.0.0.99'") == [151]
    assert column(db, "SELECT count(*) FROM t WHERE ip IN ('10.0.0.9', '10.0.0.9/32', '10.0.1.1')") == [1]
    assert column(db, "SELECT host(max(ip)) FROM t") == ["10.0.0.250"]
    assert column(db, "SELECT count(*) FROM t WHERE ip::text > '10.0.0.98/32'") == [1]


def test_keys_follow_changes_of_the_type(db: phantomdb.Database) -> None:
    db.sql("CREATE TYPE mood AS ENUM ('sad', 'happy'); CREATE TABLE t (mood mood PRIMARY KEY, other mood UNIQUE)")
    db.sql("INSERT INTO t VALUES ('sad', 'happy'), ('happy', 'sad')")
    db.sql("ALTER TYPE mood ADD VALUE 'ok' BEFORE 'happy'")
    db.sql("INSERT INTO t VALUES ('ok', 'ok'); ALTER TYPE mood RENAME VALUE 'sad' TO 'upset'")
    assert by_index(db, "t_pkey", "SELECT mood FROM t WHERE mood < 'happy' ORDER BY mood") == ["upset", "ok"]
    assert column(db, "SELECT mood FROM t WHERE other = 'happy'") == ["upset"]
    db.verify()
    db.sql("ALTER TABLE t ALTER mood TYPE text; ALTER TABLE t ALTER other TYPE text")
    assert column(db, "SELECT mood FROM t ORDER BY mood") == ["happy", "ok", "upset"]
    db.sql("ALTER TABLE t DROP CONSTRAINT t_pkey; ALTER TABLE t ALTER other TYPE mood USING other::mood")
    db.sql("ALTER TABLE t ADD PRIMARY KEY (other); ALTER TABLE t ADD n int DEFAULT 1; ALTER TABLE t DROP mood")
    assert db.sql("SELECT * FROM t ORDER BY other").fetchall() == [("upset", 1), ("ok", 1), ("happy", 1)]
    db.verify()


def test_a_label_that_is_added_between_others_leaves_the_keys_of_an_index_right(db: phantomdb.Database) -> None:
    db.sql("CREATE TYPE mood AS ENUM ('sad', 'happy')")
    db.sql(
        "CREATE TABLE t (m mood PRIMARY KEY, n mood UNIQUE); INSERT INTO t VALUES ('sad', 'sad'), ('happy', 'happy')"
    )
    for label, place in (("ok", "BEFORE 'happy'"), ("meh", "AFTER 'sad'"), ("low", "BEFORE 'sad'"), ("top", "")):
        db.sql(f"ALTER TYPE mood ADD VALUE '{label}' {place}")
        db.sql("INSERT INTO t VALUES (?, ?)", [label, label])
    db.sql("ALTER TYPE mood RENAME VALUE 'meh' TO 'so-so'")
    for name in ("m", "n"):
        found = column(db, f"SELECT {name} FROM t WHERE {name} > 'low' ORDER BY {name}")
        assert found == ["sad", "so-so", "ok", "happy", "top"]
    db.verify()


def test_partitions_templates_and_loads_keep_the_keys(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE t (n int, ip inet, PRIMARY KEY (n, ip)) PARTITION BY LIST (n)")
    db.sql("CREATE TABLE one PARTITION OF t FOR VALUES IN (1); CREATE TABLE two (LIKE t INCLUDING ALL)")
    db.sql("INSERT INTO t VALUES (1, '10.0.0.1'), (1, '9.0.0.1')")
    db.load("two", [{"n": 2, "ip": "10.0.0.2"}, {"n": 2, "ip": "9.0.0.2"}])
    db.sql("ALTER TABLE t ATTACH PARTITION two FOR VALUES IN (2); ALTER TABLE t DETACH PARTITION one")
    assert column(db, "SELECT host(ip) FROM one WHERE n = 1 ORDER BY ip") == ["9.0.0.1", "10.0.0.1"]
    assert column(db, "SELECT host(ip) FROM t WHERE n = 2 AND ip > '9.0.0.2'") == ["10.0.0.2"]
    db.sql("CREATE DATABASE copy TEMPLATE main")
    db.verify()


def test_documents_and_subscribers_see_the_values_of_a_key(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE t (ip inet PRIMARY KEY, n int); INSERT INTO t VALUES ('10.0.0.1', 1), ('9.0.0.1', 2)")
    documents = db.collection("t")
    assert documents.find_one({"_id": "9.0.0.1"})["n"] == 2
    assert [item["n"] for item in documents.find({"ip": {"$lt": "9.5.0.0"}})] == [2]
    assert [item["n"] for item in documents.find().sort("ip")] == [2, 1]
    with db.changes("t", timeout_s=30) as changes:
        db.sql("DELETE FROM t WHERE n = 2")
        assert "9.0.0.1" in repr(next(iter(changes)))


def test_citext_is_a_key_and_an_index_has_the_collation_of_its_part(db: phantomdb.Database) -> None:
    db.sql("CREATE EXTENSION citext; CREATE TABLE t (name citext PRIMARY KEY, word text)")
    db.sql("""CREATE INDEX by_word ON t (word COLLATE "de-x-icu")""")
    db.sql("INSERT INTO t SELECT 'Name' || n, 'Z' || n FROM generate_series(1, 300) n UNION VALUES ('Ada', 'ä')")
    with pytest.raises(UniqueViolation):
        db.sql("INSERT INTO t VALUES ('ADA')")
    assert by_index(db, "t_pkey", "SELECT name FROM t WHERE name = ?", ["ada"]) == ["Ada"]
    assert by_index(db, "by_word", """SELECT name FROM t WHERE word COLLATE "de-x-icu" < 'b'""") == ["Ada"]
    assert column(db, "SELECT count(*) FROM t WHERE word < 'b'") == [300]


@pytest.mark.parametrize(("type_", "written", "equal"), [("numeric", "10.50", "10.500"), ("float8", "-0", "0")])
def test_a_number_in_a_primary_key_stays_as_written(
    db: phantomdb.Database, type_: str, written: str, equal: str
) -> None:
    db.sql(f"CREATE TABLE t (k {type_} PRIMARY KEY, n int); INSERT INTO t VALUES ('{written}', 1); UPDATE t SET n = 2")
    with pytest.raises(UniqueViolation):
        db.sql(f"INSERT INTO t VALUES ('{equal}')")
    assert column(db, f"SELECT k::text FROM t WHERE k = '{equal}'") == [written]
    assert column(db, f"UPDATE t SET k = '{equal}' RETURNING k::text") == [equal]
    assert column(db, "SELECT k::text FROM t") == [equal]


def test_on_conflict_finds_an_index_under_a_collation_by_its_column(db: phantomdb.Database) -> None:
    db.sql("CREATE COLLATION blind (provider = icu, locale = 'und-u-ks-level2', deterministic = false)")
    db.sql("CREATE TABLE t (k text, n int); CREATE UNIQUE INDEX ON t (k COLLATE blind); INSERT INTO t VALUES ('a', 1)")
    db.sql("INSERT INTO t VALUES ('A', 2) ON CONFLICT (k) DO UPDATE SET n = excluded.n")
    assert db.sql("TABLE t").fetchall() == [("a", 2)]
