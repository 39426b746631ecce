"""An entry of a unique index that has a NULL lies with its row, or one group would get those of all tenants."""

from __future__ import annotations

import pytest

import phantomdb
from phantomdb.core._ext.storage.sharding import Rule, rule_bytes, with_rule_for_nulls
from phantomdb.core.errors import CorruptionError
from phantomdb.core.storage.limits import FORMAT_OF_ROLES
from phantomdb.query.errors import UniqueViolation
from phantomdb.query.tables.agreement import check_tables
from tests.simulator.local_groups import LocalGroups
from tests.support.old_formats import keys_of_format
from tests.support.tables.placement import counts, groups_asked, is_sharded

pytestmark = pytest.mark.slow

TABLE = """CREATE TABLE person (tenant int, id int, email text, kind int DEFAULT 1, PRIMARY KEY (tenant, id))
    PARTITION BY HASH (tenant)"""
FILL = "INSERT INTO person SELECT n % 20, n FROM generate_series(1, 200) n"
INDEXES = [
    "CREATE UNIQUE INDEX one ON person (email)",
    "CREATE UNIQUE INDEX one ON person (email DESC NULLS LAST)",
    "CREATE UNIQUE INDEX one ON person (lower(email) NULLS FIRST)",
    "CREATE UNIQUE INDEX one ON person (kind, email)",
    "CREATE UNIQUE INDEX one ON person (email, kind) WHERE id > 0",
    "ALTER TABLE person ADD CONSTRAINT one UNIQUE (email) DEFERRABLE INITIALLY DEFERRED",
]


def change_and_verify(db: phantomdb.Database) -> None:
    """Entries come and go in both places."""
    db.sql("UPDATE person SET email = 'e' || id WHERE id > 10")
    with pytest.raises(UniqueViolation):
        db.sql("UPDATE person SET email = 'e11' WHERE id = 1")
    db.sql("UPDATE person SET email = NULL WHERE id = 12; DELETE FROM person WHERE id <= 5")
    db.sql("UPDATE person SET tenant = tenant + 1 WHERE id < 9; ANALYZE")
    found = db.sql("SELECT id FROM person WHERE kind = 1 AND email IS NULL ORDER BY id").fetchall()
    assert found == [(6,), (7,), (8,), (9,), (10,), (12,)]
    db.session().run_statement(check_tables)


@pytest.mark.parametrize("index", INDEXES)
def test_a_row_without_a_value_is_written_in_its_tenants_group(
    db: phantomdb.Database, groups: LocalGroups, index: str
) -> None:
    for text in (TABLE, index, FILL):
        db.sql(text)
    assert counts(db, groups, "person", "one") == counts(db, groups, "person")
    for tenant in range(8):
        with groups_asked(groups) as asked:
            db.sql("INSERT INTO person VALUES (?, ?)", [tenant, 1000 + tenant])
        assert len(asked) == 1
    change_and_verify(db)


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
def test_a_trigger_and_a_savepoint_leave_the_nulls_with_their_rows(
    db: phantomdb.Database, groups: LocalGroups, level: str
) -> None:
    db.sql(f"""{TABLE}; {INDEXES[0]};
        CREATE FUNCTION forget() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.email := NULL; RETURN NEW; END';
        CREATE TRIGGER forget BEFORE INSERT ON person FOR EACH ROW EXECUTE FUNCTION forget()""")
    db.sql(f"""BEGIN ISOLATION LEVEL {level};
        INSERT INTO person SELECT n % 20, n, 'the same' FROM generate_series(1, 200) n;
        SAVEPOINT filled; UPDATE person SET email = id; ROLLBACK TO filled; COMMIT""")
    assert counts(db, groups, "person", "one") == counts(db, groups, "person")
    change_and_verify(db)


def test_a_search_for_null_reads_the_entries_of_all_groups(db: phantomdb.Database) -> None:
    db.sql(f"{TABLE}; {INDEXES[0]}")
    db.sql("INSERT INTO person SELECT n, n, CASE WHEN n > 20 THEN n END FROM generate_series(1, 5000) n; ANALYZE")
    query = "SELECT id FROM person WHERE email IS NULL"
    assert "index one of person: null" in str(db.sql(f"EXPLAIN {query}").fetchall())
    assert sorted(db.sql(query).fetchall()) == [(n,) for n in range(1, 21)]


def test_nulls_that_are_not_distinct_meet_across_tenants(db: phantomdb.Database) -> None:
    db.sql(f"{TABLE}; {INDEXES[0]} NULLS NOT DISTINCT; INSERT INTO person VALUES (0, 0)")
    for tenant in range(1, 8):
        with pytest.raises(UniqueViolation):
            db.sql("INSERT INTO person VALUES (?, 1)", [tenant])


@pytest.mark.parametrize(
    "change",
    [
        "PARTITION BY HASH (id)",
        "PARTITION BY HASH (kind)",
        "REMOVE PARTITIONING",
        "ALTER tenant TYPE numeric",
        "DROP CONSTRAINT person_pkey, ADD PRIMARY KEY (id)",
    ],
)
def test_the_entries_follow_their_rows(db: phantomdb.Database, groups: LocalGroups, change: str) -> None:
    for text in (TABLE, INDEXES[0], FILL, f"ALTER TABLE person {change}"):
        db.sql(text)
    assert counts(db, groups, "person", "one") == counts(db, groups, "person")
    change_and_verify(db)


def test_an_index_from_before_the_upgrade_keeps_its_rule(db: phantomdb.Database, groups: LocalGroups) -> None:
    with keys_of_format(FORMAT_OF_ROLES):
        for text in (TABLE, INDEXES[0], FILL):
            db.sql(text)
    db.sql("CREATE UNIQUE INDEX two ON person (email)")
    assert len(counts(db, groups, "person", "one")) == 1 and is_sharded(counts(db, groups, "person", "two"), 200)
    change_and_verify(db)


def test_a_second_rule_is_marked_by_a_flag_and_a_third_is_damage() -> None:
    rule = rule_bytes([(2, False, False, 1)])
    Rule(two := with_rule_for_nulls(rule, rule))
    assert two == bytes((2, 0, 1, 2, 4, 1))
    with pytest.raises(CorruptionError):
        Rule(with_rule_for_nulls(two, rule))
