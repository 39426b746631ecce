"""A fragment sees what its statement would see, and its reads count as the statement's."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from phantomdb.cluster.fragments.answering import FragmentRuns
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.sharding import pushdown
from phantomdb.core.storage.sharding.messages import Read
from phantomdb.query.executors.copies import manager
from phantomdb.query.executors.rows import executor
from tests.support.cluster.fragments import Twins, twins_of

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("eager")]
TOTAL = "SELECT count(*), sum(amount) FROM sale WHERE amount % 2 = 1"
LEVELS = ["serializable", "snapshot", "read committed"]


@pytest.fixture
def sales() -> Iterator[Twins]:
    with twins_of(
        """CREATE TABLE sale (id int PRIMARY KEY, amount int, shop int, made timestamptz) PARTITION BY HASH (id);
           CREATE INDEX ON sale (shop); CREATE TABLE log (id int PRIMARY KEY);
           INSERT INTO sale SELECT n, n, n % 50, '2024-01-01 23:30Z' FROM generate_series(1, 400) n"""
    ) as twins:
        yield twins


@pytest.mark.parametrize("isolation", LEVELS)
def test_a_transaction_sees_its_own_writes(sales: Twins, isolation: str, monkeypatch: pytest.MonkeyPatch) -> None:
    with (
        sales.sharded.transaction(isolation=isolation) as sharded,
        sales.whole.transaction(isolation=isolation) as whole,
    ):

        def runs_in_groups(change: str) -> bool:
            for text in (TOTAL, "SELECT sum(amount) FROM sale WHERE shop = 3"):
                for transaction in (sharded, whole):
                    transaction.sql(change if text is TOTAL else "SELECT 1")
                sales.clear()
                assert sharded.sql(text).fetchall() == whole.sql(text).fetchall()
            return Read.FRAGMENT in sales.kinds and not sales.declined

        assert runs_in_groups("INSERT INTO sale VALUES (1001, 7, 3), (1002, 9, 3)")
        assert runs_in_groups("SAVEPOINT s; UPDATE sale SET shop = 3, amount = 1 WHERE amount % 20 = 0")
        assert runs_in_groups("DELETE FROM sale WHERE amount % 3 = 0")
        assert runs_in_groups("ROLLBACK TO s")
        assert runs_in_groups("ALTER TABLE sale ADD more int DEFAULT 4")
        with monkeypatch.context() as patch:
            patch.setattr(pushdown, "OWN_BYTES", 1000)
            assert not runs_in_groups("UPDATE sale SET amount = amount + more")
        assert not runs_in_groups("TRUNCATE sale; INSERT INTO sale VALUES (1, 1, 3)")
    sales.compare(TOTAL)


@pytest.mark.parametrize("isolation", LEVELS)
def test_it_reads_at_the_statements_snapshot_and_a_serializable_commit_validates_that(
    sales: Twins, isolation: str
) -> None:
    transaction = sales.sharded.transaction(isolation=isolation)
    assert transaction.sql(TOTAL).fetchone() == (200, 40_000)
    sales.sharded.sql("INSERT INTO sale VALUES (2001, 1)")
    sales.clear()
    assert transaction.sql(TOTAL).fetchone() == ((201, 40_001) if isolation == "read committed" else (200, 40_000))
    assert sales.kinds == {Read.FRAGMENT}
    transaction.sql("INSERT INTO log VALUES (1)")
    if isolation == "serializable":
        with pytest.raises(RetryableConflict):
            transaction.commit()
    else:
        transaction.commit()


@pytest.mark.parametrize(
    ("change", "conflicts"),
    [
        ("UPDATE sale SET amount = 0 WHERE id = 53", True),
        ("INSERT INTO sale VALUES (2001, 1, 3)", True),
        ("UPDATE sale SET amount = 0 WHERE id = 54", False),
    ],
)
def test_only_what_the_groups_have_read_is_validated(sales: Twins, change: str, conflicts: bool) -> None:
    transaction = sales.sharded.transaction()
    transaction.sql("SELECT sum(amount) FROM sale WHERE shop = 3; INSERT INTO log VALUES (1)")
    assert Read.FRAGMENT in sales.kinds
    sales.sharded.sql(change)
    if conflicts:
        with pytest.raises(RetryableConflict):
            transaction.commit()
    else:
        transaction.commit()


def test_policies_rights_and_settings_hold(sales: Twins) -> None:
    sales.sql(
        """CREATE ROLE clerk; GRANT SELECT ON sale TO clerk; ALTER TABLE sale ENABLE ROW LEVEL SECURITY;
           CREATE POLICY own ON sale USING (shop % 5 = current_setting('app.region')::int AND current_user = 'clerk');
           SET ROLE clerk"""
    )
    # The division fails only for a row that the policy hides.
    text = "SELECT made::date, made::text, count(*) FROM sale WHERE 100 / (amount - 5) < 200 GROUP BY 1, 2"
    for region, zone, day in ((1, "UTC", 1), (2, "Asia/Tokyo", 2)):
        sales.sql(f"SET app.region = {region}; SET TIME ZONE '{zone}'")
        ((date, _, count),) = sales.compare(text)
        assert (date.day, count, sales.kinds, sales.declined) == (day, 80, {Read.FRAGMENT}, 0)


def test_the_copies_of_the_groups_follow_all_changes(sales: Twins, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(executor, "MOST_COST", 0.0)
    monkeypatch.setattr(manager, "FEWEST_ROWS", 1)

    def copies_made() -> list[int]:
        groups = sales.sharded.queries.shared(FragmentRuns, sales.sharded.queries)._groups.values()
        return [group.copies.made_count for group in groups if group.copies.all() and not group.copies.last_error]

    sales.compare(TOTAL)
    assert copies_made() == [1] * 4
    earlier = sales.sharded.transaction()
    before = earlier.sql(TOTAL).fetchall()
    for change in (
        "UPDATE sale SET amount = 1 WHERE id = 2",
        "UPDATE sale SET amount = amount + 1 WHERE id <= 40",  # in all groups, so most versions are written late
        "DELETE FROM sale WHERE id > 390",
        "INSERT INTO sale SELECT n, n FROM generate_series(1000, 1020) n",
    ):
        sales.sql(change)
        sales.compare(TOTAL)
        assert earlier.sql(TOTAL).fetchall() == before
    earlier.sql("UPDATE sale SET amount = 5 WHERE id = 100")
    assert earlier.sql(TOTAL).fetchall() == [(201, 40_005)]
    earlier.rollback()
    assert copies_made() == [1] * 4
    assert not sales.sharded.stats()["column_copies"]
    for change in ("ALTER TABLE sale ALTER amount TYPE bigint USING amount * 3", "TRUNCATE sale"):
        sales.sql(change)
        sales.compare(TOTAL)
