"""An exclusion check or a search that names its tenant asks only that tenant's group."""

from __future__ import annotations

from random import Random
from uuid import UUID

import pytest

import phantomdb
from phantomdb.core._ext.storage.sharding import Rule, rule_bytes
from phantomdb.core.errors import CorruptionError, RetryableConflict
from phantomdb.core.storage.limits import FORMAT_OF_TYPES
from phantomdb.core.storage.transactions import Isolation
from phantomdb.query.catalog.keys import id_prefix
from phantomdb.query.errors import ExclusionViolation
from phantomdb.query.tables.agreement import check_tables
from phantomdb.query.tables.sharding_rules import rules_of
from tests.simulator.local_groups import LocalGroups
from tests.support.old_formats import keys_of_format
from tests.support.searches import INDEXES
from tests.support.tables.placement import groups_asked, keys_by_place, table_of
from tests.support.texts import random_text

pytestmark = pytest.mark.slow

BOOKING = """CREATE EXTENSION btree_gist;
    CREATE TABLE booking (tenant {}, id int PRIMARY KEY, room int DEFAULT 1, during int4range,
                          CONSTRAINT once EXCLUDE USING gist ({}, during WITH &&)) PARTITION BY HASH (tenant)"""
BOOK = "INSERT INTO booking (tenant, id, during) VALUES (?, ?, int4range(?, ?))"
TENANTS: dict[str, list[object]] = {
    "int": [-300, 0, 1, 2, 255, 1 << 20],
    "text": ["", "a", "\1", "é", "x" * 40],
    "bytea": [b"", b"\0\1", b"\xff"],
    "uuid": [UUID(int=0), UUID(int=1 << 127), UUID(int=(1 << 128) - 1)],
}


def assert_entries_lie_with_rows(db: phantomdb.Database, groups: LocalGroups) -> None:
    """The rule of the earlier format hashes the row key at the end of an entry."""
    table = table_of(db, "booking")
    number = next(index.id for index in table.indexes if index.name == "once")
    by_row = Rule(rules_of(db.queries.tables.layouts.of(table), FORMAT_OF_TYPES)[number])
    owners = db.store.engine.routing.router.owners()
    for group, keys in keys_by_place(groups, number).items():
        assert {owners[by_row.hash_slot_of(b"t" + id_prefix(number) + key)] for key in keys} == {group}
    db.session().run_statement(check_tables)


@pytest.mark.parametrize("front", ["tenant WITH =", "room WITH =, tenant WITH ="])
@pytest.mark.parametrize("kind", TENANTS)
def test_a_booking_asks_its_tenants_group(db: phantomdb.Database, groups: LocalGroups, kind: str, front: str) -> None:
    db.sql(BOOKING.format(kind, front))
    for number, tenant in enumerate(TENANTS[kind]):
        db.sql(BOOK, [tenant, number, 10, 20])
    db.sql("ANALYZE")  # or a plan would sample all groups
    for number, tenant in enumerate(TENANTS[kind]):
        with groups_asked(groups) as asked:
            db.sql("UPDATE booking SET during = '[15,25)' WHERE tenant = ? AND id = ?", [tenant, number])
        assert len(asked) == 1
        with pytest.raises(ExclusionViolation):
            db.sql(BOOK, [tenant, -1, 24, 30])
    assert_entries_lie_with_rows(db, groups)


@pytest.mark.parametrize("isolation", ["serializable", "snapshot"])
def test_of_two_concurrent_bookings_that_overlap_one_commits(db: phantomdb.Database, isolation: Isolation) -> None:
    db.sql(BOOKING.format("int", "tenant WITH ="))
    for tenant in range(8):
        first, second = (db.transaction(isolation=isolation) for _ in range(2))
        first.sql(BOOK, [tenant, tenant, 10, 20])
        second.sql(BOOK, [tenant, 100 + tenant, 19, 30])
        first.commit()
        with pytest.raises(RetryableConflict):
            second.commit()


def test_tenants_that_an_entry_does_not_tell_are_checked_in_all_groups(
    db: phantomdb.Database, groups: LocalGroups
) -> None:
    db.sql(BOOKING.format("text", "tenant WITH ="))
    tenants = [letter * length for letter in "abcd" for length in (14, 15, 16, 63, 64, 200)]
    for number, tenant in enumerate([*tenants, None, None]):
        db.sql(BOOK, [tenant, number, 10, 20])
    for tenant in tenants:
        with pytest.raises(ExclusionViolation):
            db.sql(BOOK, [tenant, -1, 19, 30])
    assert_entries_lie_with_rows(db, groups)


def test_an_index_of_an_earlier_format_keeps_its_rule(db: phantomdb.Database, groups: LocalGroups) -> None:
    with keys_of_format(FORMAT_OF_TYPES):
        db.sql(BOOKING.format("int", "tenant WITH ="))
    db.sql(BOOK, [7, 1, 10, 20])
    db.sql("ALTER TABLE booking ADD note text")
    with groups_asked(groups) as asked, pytest.raises(ExclusionViolation):
        db.sql(BOOK, [7, 2, 19, 30])
    assert len(asked) == 4


def test_a_wrapped_column_is_marked_by_a_flag_and_needs_a_second_rule() -> None:
    rule = rule_bytes([(2, False, False, 0), (2, False, False, 1)], True)
    assert rule == bytes((2, 0, 0, 2, 8, 1))
    with pytest.raises(CorruptionError):
        Rule(rule)


@pytest.mark.heavy
def test_a_search_asks_its_tenants_group(db: phantomdb.Database, groups: LocalGroups) -> None:
    rng = Random(0)
    rows = [(n % 3, n, random_text(rng), str([rng.random() for _ in range(3)]), n, n + 5) for n in range(3000)]
    searches = {
        "AND words @@ 'rare' ORDER BY id": "1 of 4",
        "AND during && '[100,110)' ORDER BY id": "1 of 4",
        "ORDER BY v <-> '[0.5,0.5,0.5]' LIMIT 3": "1 of 4",
        "ORDER BY body <@> 'rare tea' LIMIT 1": "1 of 4, and all for the counts",
    }
    with phantomdb.open(":memory:") as whole:
        for one in (whole, db):
            one.sql("""CREATE EXTENSION vector; CREATE EXTENSION btree_gist;
                CREATE TABLE doc (tenant int, id int, body text, v vector(3), during int4range,
                    words tsvector GENERATED ALWAYS AS (to_tsvector('simple', body)) STORED, PRIMARY KEY (tenant, id))
                PARTITION BY HASH (tenant)""")
            with one.session() as session:
                session.frontend("sql").execute_many("INSERT INTO doc VALUES (?, ?, ?, ?, int4range(?, ?))", rows)
            one.sql("UPDATE doc SET body = 'rare tea' WHERE id < 3; CREATE INDEX ON doc USING gist (tenant, during)")
            one.sql(f"{';'.join(INDEXES)}; ANALYZE")
        for search, described in searches.items():
            text = f"SELECT id FROM doc WHERE tenant = ? {search}"
            assert f"Groups: {described}'" in str(db.sql(f"EXPLAIN {text}", [1]).fetchall())
            for tenant in (0, 1, 2, 9, None):
                assert db.sql(text, [tenant]).fetchall() == whole.sql(text, [tenant]).fetchall()
        for search in [*searches][:2]:
            db.sql("UPDATE doc SET id = id WHERE tenant = 1 AND id = 1")  # so that nothing is cached
            with groups_asked(groups) as asked:
                assert db.sql(f"SELECT id FROM doc WHERE tenant = ? {search}", [1]).fetchall()
            assert len(asked) == 1
