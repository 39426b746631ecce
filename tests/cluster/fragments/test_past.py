"""A query AS OF a moment runs in the groups, and gives what a database without groups gives."""

from __future__ import annotations

import random
import re
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from msgspec import msgpack

from phantomdb.cluster.fragments import answering, changes
from phantomdb.cluster.fragments.answering import FragmentRuns
from phantomdb.cluster.fragments.group import GroupQueries
from phantomdb.cluster.fragments.messages import Build, Change, Next, Sample, Stage, Start, Stop
from phantomdb.core._ext.storage.sharding import keep_versions
from phantomdb.core.errors import PhantomError, SnapshotTooOld
from phantomdb.core.storage.sharding.messages import Read
from phantomdb.core.storage.timestamps import moment_of
from phantomdb.query.errors import InsufficientPrivilege
from phantomdb.query.executors.copies import manager
from phantomdb.query.executors.rows import executor
from tests.support.cluster.fragments import SHOP, TenantQueries, Twins, twins_of
from tests.support.waiting import until

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("eager")]
SALES = """CREATE TABLE sale (id int PRIMARY KEY, amount int, shop int, made timestamptz) PARTITION BY HASH (id);
    CREATE INDEX by_shop ON sale (shop); CREATE TABLE shop (id int PRIMARY KEY, region int);
    INSERT INTO shop SELECT n, n % 3 FROM generate_series(0, 49) n;
    INSERT INTO sale SELECT n, n, n % 50, '2024-01-01 23:30Z' FROM generate_series(1, 400) n; ANALYZE"""
CHANGE = "UPDATE sale SET amount = 1, shop = 3 WHERE id % 4 = 0; DELETE FROM sale WHERE id > 390"
TOTAL = "SELECT count(*), sum(amount) FROM sale {} WHERE amount % 2 = 1"
THEN = [(200, 40_000)]
Moment = tuple[int, int]  # the timestamps of the twins


@pytest.fixture
def sales() -> Iterator[Twins]:
    with twins_of(SALES) as twins:
        yield twins


@pytest.fixture(params=["rows", "vectors"])
def each_executor(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    if request.param == "vectors":
        monkeypatch.setattr(executor, "MOST_COST", 0.0)


def moment(twins: Twins) -> Moment:
    return twins.sharded.timestamp, twins.whole.timestamp


def as_of(timestamp: int) -> str:
    return f"AS OF SYSTEM TIME {timestamp}"


def compare(twins: Twins, text: str, *moments: Moment) -> list[tuple[Any, ...]] | type[PhantomError]:
    """Returns the sorted rows or the class of the error, which must be the same in both. The text has a replacement
    field for each AS OF. The counts are those of a run that is already planned."""

    def outcome(side: int) -> list[tuple[Any, ...]] | type[PhantomError]:
        try:
            result = (twins.sharded, twins.whole)[side].sql(text.format(*[as_of(one[side]) for one in moments]))
            return sorted(result.fetchall(), key=repr)
        except PhantomError as error:
            return type(error)

    first = outcome(0)
    twins.clear()
    assert first == outcome(0) == outcome(1), text
    return first


def ran_in_groups(twins: Twins) -> bool:
    return (twins.kinds, twins.declined) == ({Read.FRAGMENT}, 0)


def executors_of_groups(twins: Twins) -> dict[tuple[int, bool], GroupQueries]:
    return dict(twins.sharded.queries.shared(FragmentRuns, twins.sharded.queries)._groups)


@pytest.mark.usefixtures("each_executor")
def test_a_report_of_the_past_sends_only_its_result(sales: Twins) -> None:
    sales.sql("CREATE VIEW odd AS SELECT * FROM sale WHERE amount % 2 = 1")
    then = moment(sales)
    sales.sql(CHANGE)
    for text in (
        TOTAL,
        "SELECT shop, avg(amount) FROM odd {} GROUP BY shop HAVING shop < 4",
        "SELECT id FROM sale {} ORDER BY amount DESC LIMIT 3",
        "SELECT sum(amount) FROM sale {} WHERE shop = 3",
        "SELECT count(*) FROM sale {0} a JOIN sale {0} b ON a.id = b.id AND a.amount = b.shop",
    ):
        assert compare(sales, text, then) != compare(sales, text.format(""))
        compare(sales, text, then)
        assert ran_in_groups(sales) and sales.answered_bytes < 8000, text
    shown = "\n".join(line for (line,) in sales.sharded.sql(f"EXPLAIN {TOTAL.format(as_of(then[0]))}"))
    assert "Gather 1" in shown and "As Of" in shown.partition("Gather 1")[2]


def test_one_plan_serves_each_moment(sales: Twins) -> None:
    text = "SELECT count(*) FROM sale AS OF SYSTEM TIME $2 WHERE amount > $1"
    moments = [sales.sharded.timestamp]
    for last in (390, 380):
        sales.sql(f"DELETE FROM sale WHERE id > {last}")
        moments.append(sales.sharded.timestamp)
    sales.sharded.sql(text, [0, moments[0]])
    for timestamp, count in zip([*moments, 1 << 62], [300, 290, 280, 280], strict=True):
        sales.clear()
        assert sales.sharded.sql(text, [100, timestamp]).scalar() == count
        assert ran_in_groups(sales)


def test_graphql_reads_the_past_in_the_groups(sales: Twins) -> None:
    written = moment_of(sales.sharded.timestamp) + timedelta(milliseconds=1)
    until(lambda: datetime.now(UTC) > written)  # without a network, a commit ends before the time that it bears
    then = datetime.now(UTC).isoformat()
    sales.sql(CHANGE)
    text = f'{{ sale(asOf: "{then}", orderBy: {{amount: DESC}}, limit: 1) {{ id }} }}'
    sales.sharded.graphql(text)
    sales.clear()
    assert sales.sharded.graphql(text).json == b'{"data":{"sale":[{"id":400}]}}'
    assert ran_in_groups(sales)


@pytest.mark.heavy
@pytest.mark.usefixtures("each_executor")
def test_tables_of_different_moments_are_joined_each_at_its_own(sales: Twins) -> None:
    first = moment(sales)
    sales.sql(f"{CHANGE}; UPDATE shop SET region = region + 1")
    second = moment(sales)
    sales.sql("UPDATE sale SET amount = -amount WHERE id < 50; DELETE FROM shop WHERE id < 9")
    for one in ("", "{0}", "{1}"):
        for other in ("", "{0}", "{1}"):
            for text in (
                f"SELECT region, sum(amount) FROM sale {one} JOIN shop {other} ON shop.id = shop GROUP BY 1",
                f"SELECT count(*) FROM sale {one} WHERE amount > (SELECT avg(amount) FROM sale {other})",
                f"""SELECT count(*), sum(a.amount - b.amount) FROM sale {one} a JOIN sale {other} b USING (id)
                    WHERE a.shop < 9 AND b.amount <> 7""",
            ):
                assert isinstance(compare(sales, text, first, second), list)
                assert Read.FRAGMENT in sales.kinds and not sales.declined, text


@pytest.mark.heavy
@pytest.mark.seeds(1)
def test_random_queries_over_several_moments(seed: int) -> None:
    choose, in_groups = random.Random(seed), 0
    with twins_of(SHOP) as shop:
        first = moment(shop)
        shop.sql("DELETE FROM note WHERE id % 3 = 0; UPDATE item SET kind = 3 WHERE id < 90; CREATE INDEX ON note (id)")
        second = moment(shop)
        shop.sql("UPDATE note SET org = 3 WHERE id < 30; DELETE FROM org WHERE id = 4; DELETE FROM kind WHERE id = 3")
        for _ in range(200 if seed else 30):
            fields = choose.choice([["{0}"], ["{1}"], ["", "{0}", "{1}"]])
            text = TenantQueries(choose).query()
            text = re.sub(r"FROM \w+", lambda table, fields=fields: f"{table[0]} {choose.choice(fields)}", text)
            assert isinstance(compare(shop, text, first, second), list) and not shop.declined, text
            in_groups += Read.FRAGMENT in shop.kinds
    assert in_groups > 20


@pytest.mark.parametrize("isolation", ["serializable", "snapshot", "read committed"])
def test_it_sees_no_own_writes_and_causes_no_conflict(sales: Twins, isolation: str) -> None:
    text = TOTAL.format(as_of(sales.sharded.timestamp))
    sales.sharded.sql(text)
    with sales.sharded.transaction(isolation=isolation) as transaction:
        transaction.sql("INSERT INTO sale VALUES (1001, 7, 3); DELETE FROM sale WHERE id = 1")
        with sales.sharded.session() as other:
            other.sql("UPDATE sale SET amount = 1 WHERE id = 2")
        sales.clear()
        assert transaction.sql(text).fetchall() == THEN
        assert ran_in_groups(sales)
        later = TOTAL.format(as_of(sales.sharded.timestamp))  # than the transaction's snapshot
        assert transaction.sql(later).fetchall() == [(201, 40_001)]


def test_a_change_takes_its_values_from_the_past(sales: Twins, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(changes, "LEAST_ROWS", 1)
    then = moment(sales)
    sales.sql(CHANGE)
    for database, timestamp in zip((sales.sharded, sales.whole), then, strict=True):
        past = f"sale {as_of(timestamp)} old"
        database.sql(f"UPDATE sale SET amount = (SELECT amount FROM {past} WHERE old.id = sale.id)")
        database.sql(f"INSERT INTO sale SELECT * FROM {past} WHERE amount > 390")
    assert compare(sales, TOTAL.format("")) == THEN


@pytest.mark.parametrize(
    ("definition", "is_in_groups"),
    [
        ("CREATE INDEX ON sale (amount)", True),
        ("DROP INDEX by_shop", True),
        ("ALTER TABLE sale ADD more int DEFAULT 4", True),
        ("ALTER TABLE sale DROP made", True),
        ("ALTER TABLE sale RENAME amount TO price; ALTER TABLE sale ADD amount int", True),
        ("CREATE INDEX ON sale (made) WITH (expire_after = '1 day')", True),
        ("TRUNCATE sale", True),
        ("ALTER TABLE sale ALTER amount TYPE text", False),
        ("ALTER TABLE sale DROP amount", False),
        ("DROP TABLE sale", False),
    ],
)
@pytest.mark.usefixtures("each_executor")
def test_the_definitions_are_those_of_the_moment(sales: Twins, definition: str, is_in_groups: bool) -> None:
    then = moment(sales)
    sales.sql(CHANGE)
    sales.sql(definition)
    assert compare(sales, "SELECT sum(amount) FROM sale {} WHERE amount IN (4, 8) OR shop = 3", then) == [(1436,)]
    assert compare(sales, TOTAL, then) == THEN
    assert ran_in_groups(sales) == is_in_groups


def test_rows_are_not_looked_for_by_a_later_shard_key() -> None:
    with twins_of(
        """CREATE TABLE t (a int, b int, PRIMARY KEY (a, b));
           INSERT INTO t SELECT n % 20, n / 20 FROM generate_series(0, 399) n"""
    ) as twins:
        moments = [moment(twins)]
        for clause in ("PARTITION BY HASH (a)", "REMOVE PARTITIONING", "PARTITION BY HASH (b)"):
            twins.sql(f"ALTER TABLE t {clause}")
            moments.append(moment(twins))
        for then in moments:
            assert compare(twins, "SELECT DISTINCT count(*) FROM t {} GROUP BY b", then) == [(20,)]
            assert compare(twins, "SELECT sum(a) FROM t {} WHERE b = 3", then) == [(190,)]


def test_the_past_is_read_beside_the_copies_of_the_present(sales: Twins, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(executor, "MOST_COST", 0.0)
    monkeypatch.setattr(manager, "FEWEST_ROWS", 1)
    before_the_index = moment(sales)
    sales.sql("CREATE INDEX ON sale (amount)")
    before_the_change = moment(sales)
    sales.sql(CHANGE)
    now = compare(sales, TOTAL.format(""))
    present = executors_of_groups(sales)
    for then in (before_the_index, before_the_change):
        assert compare(sales, TOTAL, then) == THEN and ran_in_groups(sales)
    assert compare(sales, TOTAL.format("")) == now != THEN
    assert executors_of_groups(sales).items() > present.items()
    assert sorted(group.copies.made_count for group in executors_of_groups(sales).values()) == [0] * 4 + [1] * 4


@pytest.mark.usefixtures("each_executor")
def test_rows_expire_by_the_moment_and_functions_see_the_present(sales: Twins) -> None:
    sales.sql("UPDATE sale SET made = now() WHERE id <= 100; CREATE INDEX ON sale (made) WITH (expire_after = '1 day')")
    then = moment(sales)
    for database in (sales.sharded, sales.whole):
        database.queries.tables.clock = lambda: datetime.now(UTC) + timedelta(days=9)
    assert compare(sales, "SELECT count(*) FROM sale") == [(0,)]
    assert compare(sales, "SELECT count(*) FROM sale {} WHERE age(made) > '5 days'", then) == [(100,)]
    assert ran_in_groups(sales)


def test_the_policies_and_rights_of_today_hold(sales: Twins) -> None:
    sales.sql("CREATE ROLE clerk REPLICATION; CREATE ROLE guest; GRANT SELECT (amount) ON sale TO clerk, guest")
    unguarded = moment(sales)
    sales.sql("ALTER TABLE sale ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON sale USING (shop = 3)")
    guarded = moment(sales)
    sales.sql(f"{CHANGE}; SET ROLE clerk")
    # The division fails only for a row that the policy hides.
    assert compare(sales, "SELECT count(*) FROM sale {} WHERE 100 / (amount - 5) < 200", unguarded) == [(8,)]
    assert ran_in_groups(sales)
    assert compare(sales, "SELECT sum(shop) FROM sale {}", unguarded) is InsufficientPrivilege
    sales.sql("SET ROLE guest")
    assert compare(sales, TOTAL, unguarded) is InsufficientPrivilege
    sales.sql("RESET ROLE; ALTER TABLE sale DISABLE ROW LEVEL SECURITY; SET ROLE reader")
    assert compare(sales, TOTAL, guarded) is InsufficientPrivilege
    assert compare(sales, TOTAL, unguarded) == THEN


@pytest.mark.parametrize("forgetting", ["groups", "root"])
def test_a_moment_beyond_the_window_is_too_old(forgetting: str) -> None:
    with twins_of(SALES, retention_s=0.0) as sales:
        with sales.sharded.kv.snapshot() as kept:
            text = "SELECT count(*), sum(amount) FROM sale AS OF SYSTEM TIME $1 WHERE amount % 2 = 1"
            sales.sql(CHANGE)
            assert sales.sharded.sql(text, [kept.timestamp]).fetchall() == THEN
            if forgetting == "root":
                kept.close()
            sales.sql(CHANGE)
            sales.clear()  # which gives the root something to compact
            for store in sales.groups.stores.values() if forgetting == "groups" else [sales.sharded.store]:
                keep_versions(store.engine, sales.sharded.timestamp)
                store.compact()
            with pytest.raises(SnapshotTooOld):
                sales.sharded.sql(text, [kept.timestamp]).fetchall()


def test_a_leader_of_the_last_release_refuses_the_past(sales: Twins, monkeypatch: pytest.MonkeyPatch) -> None:
    known = Start | Build | Change | Stage | Next | Stop | Sample
    monkeypatch.setattr(answering, "_decode_request", msgpack.Decoder(known).decode)
    then = moment(sales)
    sales.sql(CHANGE)
    before = sales.sharded.stats()["slow_paths"]["fragment_declined"]
    assert compare(sales, TOTAL, then) == THEN
    assert sales.sharded.stats()["slow_paths"]["fragment_declined"] == before + 2
