"""Reports over all tenants, whose tables are joined by their foreign keys alone."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Iterator

import pytest

from phantomdb.cluster.fragments import group
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.sharding.messages import Read
from tests.support.cluster.fragments import TenantQueries, Twins, twins_of

pytestmark = pytest.mark.slow
TABLES = """CREATE TABLE org (id bigint PRIMARY KEY, tenant bigint, name text) PARTITION BY HASH (tenant);
    CREATE TABLE item (id int PRIMARY KEY, tenant int, org int REFERENCES org DEFERRABLE INITIALLY DEFERRED, kind int)
        PARTITION BY HASH (tenant);
    CREATE TABLE note (tenant int, org bigint NOT NULL REFERENCES org, id int, item int, body text)
        PARTITION BY HASH (tenant);
    CREATE TABLE kind (id int PRIMARY KEY); CREATE INDEX ON item (org)"""
ROWS = """INSERT INTO org SELECT n, nullif(n % 20, 3), 'o' || n FROM generate_series(1, {}) n;
    INSERT INTO item SELECT id * 3 + n, tenant, CASE WHEN id % 7 > n THEN id END, id % 11
        FROM org, generate_series(0, 2) n;
    INSERT INTO note SELECT tenant, org, id, id, 'b' || id % 9 FROM item WHERE org % 9 > 0;
    INSERT INTO kind SELECT generate_series(0, 7); ANALYZE"""
JOIN = "SELECT kind, count(name) FROM item i JOIN org o ON o.id = i.org GROUP BY 1"
CHILDLESS = "SELECT count(*) FROM org o WHERE NOT EXISTS (SELECT FROM item WHERE org = o.id)"
STRANGERS = "INSERT INTO item SELECT -n, n, {}, 1 FROM generate_series(1, 20) n"


@pytest.fixture(scope="module")
def large() -> Iterator[Twins]:
    with twins_of(TABLES, ROWS.format(3000)) as twins:
        yield twins


@pytest.fixture
def small(eager: None) -> Iterator[Twins]:
    with twins_of(TABLES, ROWS.format(45)) as twins:
        yield twins


@pytest.mark.parametrize(
    "text",
    [
        JOIN,
        CHILDLESS,
        CHILDLESS.replace("o.id", "o.id AND tenant = o.tenant"),
        "SELECT * FROM item i JOIN org o ON o.id = i.org ORDER BY name, i.id LIMIT 5",
        "SELECT o.id, count(i.id) n FROM org o LEFT JOIN item i ON o.id = i.org GROUP BY 1 ORDER BY n, 1 LIMIT 5",
        "SELECT count(*) FROM org WHERE id IN (SELECT org FROM note)",
        "SELECT count(*) FROM item JOIN note USING (org)",
        "SELECT org, sum(id) n FROM note GROUP BY org ORDER BY n LIMIT 5",
        "SELECT body, count(DISTINCT org), count(DISTINCT tenant), sum(id) FROM note GROUP BY 1",
        "SELECT DISTINCT body, item / 2 FROM note ORDER BY 2, 1 LIMIT 5 OFFSET 2",
        "SELECT tenant FROM note EXCEPT SELECT kind FROM item",
    ],
)
def test_only_the_results_travel(large: Twins, text: str) -> None:
    assert large.compare(text)
    assert (large.kinds, large.declined) == ({Read.FRAGMENT}, 0)
    assert large.answered_bytes < 8000


@pytest.mark.parametrize(
    "text",
    [
        "SELECT org, count(*) FROM item GROUP BY 1",
        "SELECT count(DISTINCT org), count(DISTINCT body) FROM note",
        "SELECT body, count(DISTINCT org) FROM note GROUP BY ROLLUP (1)",
        "SELECT count(*) FROM item JOIN org USING (id)",
    ],
)
def test_rows_that_may_lie_apart_are_combined(small: Twins, text: str) -> None:
    assert small.compare(text)


def test_a_case_with_a_branch_for_each_row_is_not_sent(large: Twins) -> None:
    ids = tuple(range(4, 8000, 10))
    branches = " ".join(f"WHEN id = {one} THEN 1" for one in ids)
    lines = large.sharded.sql(f"EXPLAIN UPDATE item SET kind = CASE {branches} END WHERE id IN {ids}").fetchall()
    assert "CASE" not in str(lines).partition("Gather")[2]


@pytest.mark.heavy
@pytest.mark.parametrize(
    "history",
    [
        STRANGERS.format(7),
        f"{STRANGERS.format(99)}; INSERT INTO org VALUES (99, 1, '')",
        f"SET LOCAL session_replication_role = replica; {STRANGERS.format(99)}",
        "UPDATE org SET tenant = 1",
        "UPDATE item SET tenant = NULL",
        "DELETE FROM note; DELETE FROM org; INSERT INTO org SELECT generate_series(1, 45), 1, ''",
        f"""ALTER TABLE item DROP CONSTRAINT item_org_fkey; {STRANGERS.format(7)};
            ALTER TABLE item ADD FOREIGN KEY (org) REFERENCES org NOT VALID""",
    ],
)
def test_children_in_other_tenants_are_found(small: Twins, history: str) -> None:
    texts = JOIN, CHILDLESS, "SELECT count(*) FROM item a JOIN item b USING (org)"
    with small.sharded.session() as sharded, small.whole.session() as whole:
        for change in ("BEGIN", *history.split(";"), "COMMIT"):
            for text in (change, *texts):
                assert Counter(sharded.sql(text).fetchall()) == Counter(whole.sql(text).fetchall()), (change, text)
        assert "Join" not in str(sharded.sql(f"EXPLAIN {JOIN}").fetchall()).partition("Gather")[2]


@pytest.mark.parametrize("tenant", [7, 8, 9])
def test_a_serializable_report_conflicts_with_a_new_child(
    small: Twins, tenant: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(group, "FEW_READS", 0)
    with pytest.raises(RetryableConflict), small.sharded.transaction(isolation="serializable") as transaction:
        transaction.sql(f"{CHILDLESS}; INSERT INTO kind VALUES (99)")
        small.sharded.session().sql("INSERT INTO item VALUES (-1, ?, 7)", [tenant])


@pytest.mark.heavy
@pytest.mark.seeds(1)
def test_random_queries_answer_as_on_tables_that_are_not_sharded(small: Twins, seed: int) -> None:
    queries = TenantQueries(random.Random(seed))
    for _ in range(400 if seed else 60):
        small.compare(text := queries.query())
        assert not small.declined, text
