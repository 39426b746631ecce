"""What the nodes of an earlier release would misread is refused until the upgrade is finalized."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb
from phantomdb.query.errors import FeatureNotSupported

KIND = "CREATE FUNCTION kind({0}) RETURNS text LANGUAGE sql AS 'SELECT ''{0}'''"


@pytest.fixture
def db(tmp_path: Path) -> Iterator[phantomdb.Database]:
    with phantomdb.open(tmp_path, durability="none") as database:
        database.store.allowed_format = lambda: 3
        database.sql("CREATE TYPE mood AS ENUM ('sad', 'happy'); CREATE TABLE day (m mood, ip inet, at interval)")
        database.sql(KIND.format("json"))
        yield database


@pytest.mark.slow
@pytest.mark.parametrize(
    "statement",
    [
        "ALTER TABLE day ADD price money",
        "ALTER TABLE day ADD path jsonpath[]",
        "ALTER TABLE day ALTER at TYPE interval day to hour",
        "ALTER TABLE day ADD length interval day to hour",
        "ALTER TABLE day ADD CHECK (m > 'sad')",
        "CREATE VIEW v AS SELECT ip FROM day ORDER BY ip",
        "CREATE VIEW v AS SELECT max(m) FROM day",
        "CREATE VIEW v AS SELECT least(m, 'sad') FROM day",
        "CREATE ROLE boss CREATEROLE",
        "CREATE ROLE boss; GRANT SELECT ON day TO boss WITH GRANT OPTION",
        "CREATE ROLE boss; CREATE ROLE team ADMIN boss",
        "CREATE FUNCTION f(int) RETURNS int RETURN 1; CREATE OPERATOR ## (FUNCTION = f, RIGHTARG = int)",
        KIND.format("jsonb"),
        f"{KIND.format('text')}; {KIND.format('name')}",
    ],
)
def test_it_waits_for_the_upgrade(db: phantomdb.Database, statement: str) -> None:
    with pytest.raises(FeatureNotSupported, match="cluster finalize"):
        db.sql(statement)
    del db.store.allowed_format
    db.sql(statement)
    assert db.store.format == 5


@pytest.mark.slow
@pytest.mark.parametrize(
    "statement",
    [
        "ALTER TABLE day ADD place point",
        "ALTER TABLE day ADD id uuid DEFAULT uuidv7()",
        "CREATE EXTENSION cube",
        "CREATE TEXT SEARCH CONFIGURATION plain (COPY = simple)",
        "CREATE ROLE app CONNECTION LIMIT 1",
        "ALTER DATABASE main CONNECTION LIMIT 1",
    ],
)
def test_it_waits_for_format_6(db: phantomdb.Database, statement: str) -> None:
    db.store.allowed_format = lambda: 5
    with pytest.raises(FeatureNotSupported, match="cluster finalize"):
        db.sql(statement)
    del db.store.allowed_format
    db.sql(statement)
    assert db.store.format == 6


def test_what_older_nodes_understand_is_allowed(db: phantomdb.Database) -> None:
    db.sql("ALTER TYPE mood ADD VALUE 'ok' BEFORE 'happy'; ALTER TABLE day ADD CHECK (m <> 'sad')")
    db.sql("CREATE VIEW v AS SELECT ip FROM day WHERE m IN ('ok', 'happy') ORDER BY at")
    db.sql("""CREATE TABLE p (a int PRIMARY KEY WITH (fillfactor = 70)) PARTITION BY LIST (a);
        CREATE TABLE rest PARTITION OF p DEFAULT WITH (fillfactor = 70); CREATE INDEX ON p (a) WITH (fillfactor = 70);
        ALTER INDEX rest_a_idx SET (fillfactor = 71); COMMENT ON INDEX rest_a_idx IS 'own';
        ALTER TABLE day SET (fillfactor = 70)""")
    db.sql("""CREATE FUNCTION one() RETURNS SETOF int COST 5 ROWS 1 LANGUAGE sql AS 'SELECT 1';
        CREATE PROCEDURE two(OUT n int) LANGUAGE plpgsql AS 'BEGIN n := 2; END'""")
    assert db.sql("CALL two(NULL)").scalar() == 2
    assert db.store.format <= 3


def test_a_label_that_is_added_between_others_leaves_the_keys_of_an_index_right(db: phantomdb.Database) -> None:
    del db.store.allowed_format
    db.sql(
        "CREATE TABLE t (m mood PRIMARY KEY, n mood UNIQUE); INSERT INTO t VALUES ('sad', 'sad'), ('happy', 'happy')"
    )
    for label, place in (("ok", "BEFORE 'happy'"), ("meh", "AFTER 'sad'"), ("low", "BEFORE 'sad'"), ("top", "")):
        db.sql(f"ALTER TYPE mood ADD VALUE '{label}' {place}")
        db.sql("INSERT INTO t VALUES (?, ?)", [label, label])
    db.sql("ALTER TYPE mood RENAME VALUE 'meh' TO 'so-so'")
    for column in ("m", "n"):
        found = db.sql(f"SELECT {column} FROM t WHERE {column} > 'low' ORDER BY {column}").fetchall()
        assert found == [("sad",), ("so-so",), ("ok",), ("happy",), ("top",)]
    db.verify()
