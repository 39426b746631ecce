"""A policy's subqueries and functions run once for the rows of a statement that have the same values."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import pytest

import phantomdb
from phantomdb.query.changes.policies import RowCondition
from phantomdb.query.errors import InsufficientPrivilege
from phantomdb.query.tables.rows import RowTransaction

TENANTS = """
CREATE ROLE member;
CREATE TABLE membership (tenant integer PRIMARY KEY);
CREATE TABLE item (id integer PRIMARY KEY, tenant integer, size integer);
INSERT INTO membership VALUES (0), (1);
INSERT INTO item SELECT i, i % 3, 0 FROM generate_series(1, 90) i;
CREATE FUNCTION is_member(which integer) RETURNS boolean LANGUAGE plpgsql STABLE
    AS $$ BEGIN RETURN EXISTS (SELECT FROM membership WHERE tenant = which); END $$;
CREATE FUNCTION how_many() RETURNS bigint LANGUAGE plpgsql STABLE SECURITY DEFINER
    AS $$ BEGIN RETURN (SELECT count(*) FROM item); END $$;
GRANT ALL ON item, membership TO member;
GRANT EXECUTE ON FUNCTION how_many TO member;
ALTER TABLE item ENABLE ROW LEVEL SECURITY"""
POLICIES = ["tenant IN (SELECT tenant FROM membership)", "is_member(tenant)"]
NEW = [{"id": 100 + number, "tenant": number % 2} for number in range(60)]
INSERT = "mutation ($rows: [ItemInsert!]!) { it: insertItem(rows: $rows) { id } }"
UPSERT = "mutation ($rows: [ItemSet!]!) { it: upsertItem(rows: $rows) { id } }"
OLD = [{"id": number, "size": 1} for number in range(1, 91) if number % 3 != 2]
WAYS: dict[str, Callable[[Any], int]] = {
    "UPDATE": lambda user: len(user.sql("UPDATE item SET size = 1 RETURNING id").fetchall()),
    "find": lambda user: len(list(user.collection("item").find({}))),
    "find a range": lambda user: len(list(user.collection("item").find({"id": {"$gt": 0}}))),
    "update_many": lambda user: user.collection("item").update_many({}, {"$inc": {"size": 1}}).modified_count,
    "delete_many": lambda user: user.collection("item").delete_many({}).deleted_count,
    "insertItem": lambda user: len(user.graphql(INSERT, {"rows": NEW}).data["it"]),
    "upsertItem": lambda user: len(user.graphql(UPSERT, {"rows": OLD}).data["it"]),
    "updateItem": lambda user: len(
        user.graphql("mutation { it: updateItem(where: {}, inc: {size: 1}) { id } }").data["it"]
    ),
}


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(TENANTS)
        yield database


@pytest.fixture
def tested(monkeypatch: pytest.MonkeyPatch) -> list[object]:
    """The rows for which a condition was computed."""
    rows: list[object] = []
    computed = RowCondition._computed

    def counted(condition: RowCondition, row: Any, *others: Any) -> bool:
        rows.append(row)
        return computed(condition, row, *others)

    monkeypatch.setattr(RowCondition, "_computed", counted)
    return rows


@pytest.mark.slow
@pytest.mark.parametrize("policy", POLICIES)
@pytest.mark.parametrize("way", WAYS)
def test_a_policy_runs_once_for_each_tenant(
    db: phantomdb.Database, tested: list[object], policy: str, way: str
) -> None:
    db.sql(f"CREATE POLICY own ON item USING ({policy})")
    with db.session(role="member") as user:
        assert WAYS[way](user) == 60
    assert len(tested) < 20
    assert db.sql("SELECT count(*), sum(size) FROM item WHERE tenant = 2").fetchall() == [(30, 0)]


def test_a_scan_does_not_test_again_what_the_planner_has(db: phantomdb.Database, tested: list[object]) -> None:
    db.sql("CREATE POLICY own ON item USING (is_member(id % 3))")
    with db.session(role="member") as user:
        assert WAYS["find"](user) == 60
    assert not tested


@pytest.mark.parametrize("policy", POLICIES)
def test_the_next_statement_tests_anew(db: phantomdb.Database, policy: str) -> None:
    db.sql(f"CREATE POLICY own ON item USING ({policy})")
    with db.session(role="member") as user:
        result = user.graphql("""mutation {
            first: insertItem(rows: {id: 100, tenant: 1}) { __typename }
            deleteMembershipByTenant(tenant: 1) { tenant }
            second: insertItem(rows: {id: 101, tenant: 1}) { __typename } }""")
        assert [error["path"] for error in result.errors] == [["second"]]
        with pytest.raises(InsufficientPrivilege):
            user.sql("INSERT INTO item VALUES (100, 1), (101, 1), (102, 2)")


def test_a_later_part_of_a_nested_insert_tests_anew(db: phantomdb.Database) -> None:
    db.sql("""
        CREATE TABLE seal (id integer PRIMARY KEY, item_id integer REFERENCES item);
        ALTER TABLE item ADD after_id integer REFERENCES seal;
        GRANT ALL ON seal TO member;
        CREATE POLICY seen ON item FOR SELECT USING (true);
        CREATE POLICY unsealed ON item FOR INSERT WITH CHECK (NOT EXISTS (SELECT FROM seal))""")
    with db.session(role="member") as user:
        result = user.graphql("mutation { insertItem(rows: {id: 101, after: {id: 1, item: {id: 100}}}) { id } }")
    assert [error["extensions"]["code"] for error in result.errors] == ["insufficient_privilege"]


def test_a_change_in_a_table_without_policies_reads_its_row_once(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    db.sql("ALTER TABLE item DISABLE ROW LEVEL SECURITY")
    reads, get = list[object](), RowTransaction.get
    monkeypatch.setattr(RowTransaction, "get", lambda *given: (reads.append(given[-1]), get(*given))[1])
    with db.session(role="member") as user:
        assert user.graphql("mutation { it: updateItemById(id: 2, inc: {size: 1}) { size } }").data["it"] == {"size": 1}
    assert len(reads) == 1


def test_a_policy_that_reads_its_own_table_sees_each_row(db: phantomdb.Database) -> None:
    db.sql("CREATE POLICY quota ON item USING (true) WITH CHECK (how_many() < 100)")
    with db.session(role="member") as user:
        result = user.graphql(INSERT, {"rows": NEW})
    assert [error["extensions"]["code"] for error in result.errors] == ["insufficient_privilege"]


def test_verdicts_end_with_their_snapshot(db: phantomdb.Database) -> None:
    db.sql("CREATE POLICY own ON item USING (is_member(tenant))")
    with db.session(role="member") as user:
        user.sql("BEGIN ISOLATION LEVEL READ COMMITTED; SELECT FROM item")
        rows = user.rows.for_statement()
        table = next(item for item in rows.catalog.objects.values() if item.name == "item")
        assert rows.failed(table, "select", (1, 1, 0)) is None
        db.sql("DELETE FROM membership")
        user.sql("SELECT FROM item")
        assert rows.failed(table, "select", (1, 1, 0)) is not None
