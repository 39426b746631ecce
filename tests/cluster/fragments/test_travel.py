"""Which groups a query asks, and how much travels."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator, Sequence

import pytest

from phantomdb.cluster.fragments import group
from phantomdb.core.errors import GroupUnavailable
from phantomdb.core.storage.sharding.messages import Read
from phantomdb.query.activity.history import History
from tests.support.cluster.fragments import Twins, twins_of

OF_ONE_TENANT = [
    "SELECT count(*) FROM item i JOIN org o ON o.id = i.org WHERE i.org = $1",
    "SELECT count(*) FROM item JOIN note USING (org) WHERE org = $1",
    "SELECT count(n.id) FROM org o LEFT JOIN item i ON i.org = o.id LEFT JOIN note n ON n.org = i.org WHERE o.id = $1",
    "SELECT id FROM item i WHERE org = $1 AND EXISTS (SELECT FROM note n WHERE n.org = i.org AND n.item > i.id)",
    "SELECT name, (SELECT max(id) FROM note WHERE org = o.id) FROM org o WHERE id = $1",
    "SELECT name FROM org WHERE id = $1 AND id IN (SELECT org FROM note)",
    "SELECT * FROM (SELECT org, sum(price) FROM item GROUP BY org) s JOIN org ON org.id = s.org WHERE org.id = $1",
    "SELECT * FROM org o, LATERAL (SELECT id FROM item WHERE org = o.id ORDER BY id DESC LIMIT 2) i WHERE o.id = $1",
    "SELECT label, count(*) FROM item JOIN kind ON kind.id = kind JOIN org ON org.id = org WHERE org = $1 GROUP BY 1",
    "WITH w AS MATERIALIZED (SELECT org, id FROM item WHERE org = $1) SELECT count(*) FROM w JOIN note USING (org)",
    (
        "WITH a AS (SELECT id FROM org WHERE id = $1), b AS (SELECT a.id FROM a, a AS other) "
        "SELECT count(*) FROM b, b AS other, note WHERE note.org = b.id"
    ),
    "SELECT id FROM item WHERE org = $1 AND price = 10.75",  # by an index without the tenant
]


@pytest.mark.slow
@pytest.mark.parametrize("text", OF_ONE_TENANT)
def test_a_tenants_query_goes_on_while_the_other_groups_are_down(
    shop: Twins, text: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert shop.compare(text.replace("$1", "3"))
    (own,), read = shop.asked_groups, shop.groups.read

    def only_own(requests: Sequence[tuple[int, bytes]]) -> list[bytes]:
        if any(number != own for number, _ in requests):
            raise GroupUnavailable("it is down")
        return read(requests)

    monkeypatch.setattr(shop.groups, "read", only_own)
    assert shop.compare(text, [3])
    assert not re.search(r"Groups: all", "".join(line for (line,) in shop.sharded.sql(f"EXPLAIN {text}", [3])))


@pytest.mark.parametrize(
    "text",
    [
        (
            "WITH w AS MATERIALIZED (SELECT id FROM org WHERE id = 3 UNION ALL SELECT 4) "
            "SELECT count(*) FROM w JOIN note ON org = w.id"
        ),
        (
            "WITH RECURSIVE w AS (SELECT id FROM org WHERE id = 3 UNION ALL SELECT id + 1 FROM w WHERE id < 5) "
            "SELECT count(*) FROM w JOIN note ON org = w.id"
        ),
        (
            "WITH w AS MATERIALIZED (SELECT id FROM org WHERE id = 3) "
            "SELECT count(*), count(w.id) FROM w RIGHT JOIN note ON org = w.id"
        ),
        (
            "SELECT sum((WITH w AS MATERIALIZED (SELECT id FROM org WHERE id = o.id) "
            "SELECT count(*) FROM w JOIN note ON org = w.id)) FROM org o WHERE id < 5"
        ),
    ],
)
def test_a_table_of_with_hides_no_rows_of_other_tenants(shop: Twins, text: str) -> None:
    assert shop.compare(text)[0][0] > 0


@pytest.mark.slow
def test_a_value_is_carried_to_tables_that_are_sharded_by_texts_and_by_two_columns() -> None:
    with twins_of(
        """CREATE TABLE a (x varchar(9), y int, z int, PRIMARY KEY (x, y, z)) PARTITION BY HASH (x, y);
           CREATE TABLE b (z int, y bigint, x text, PRIMARY KEY (z, y, x)) PARTITION BY HASH (x, y);
           CREATE TABLE c (y int, x text, PRIMARY KEY (y, x)) PARTITION BY HASH (y, x);
           INSERT INTO a SELECT 't' || n % 7, n % 5, n FROM generate_series(1, 3000) n;
           INSERT INTO b SELECT z, y, x FROM a; INSERT INTO c SELECT DISTINCT y, x FROM a"""
    ) as twins:
        assert twins.compare("SELECT count(*) FROM a JOIN b USING (x, y, z) WHERE a.x = 't1' AND b.y = 2") == [(86,)]
        assert len(twins.asked_groups) == 1
        assert twins.compare("SELECT count(*) FROM a JOIN b USING (x, y, z)") == [(3000,)]
        assert twins.answered_bytes < 4000
        assert twins.compare("SELECT count(*) FROM a JOIN c USING (x, y)") == [(3000,)], "these lie apart"


@pytest.mark.slow
@pytest.mark.parametrize(
    "text",
    [
        "SELECT kind, count(*), sum(price), round(avg(price), 4), sum(weight), max(sold) FROM item GROUP BY kind",
        "SELECT bool_or(is_new), bit_xor(id), count(DISTINCT kind), avg(weight) FROM item",
        "SELECT id FROM item WHERE id % 1000 = 7",
        "SELECT id, weight FROM item ORDER BY weight DESC, id LIMIT 5 OFFSET 3",
        "SELECT DISTINCT kind FROM item",
        "SELECT org, array_agg(id ORDER BY id) FROM item WHERE id % 500 = 0 GROUP BY org",
        "SELECT name, count(*) FROM item JOIN org ON org.id = org GROUP BY name",
        "SELECT label, count(*) FROM item JOIN kind ON kind.id = kind GROUP BY label",
        "SELECT count(*) FROM item i WHERE NOT EXISTS (SELECT FROM note n WHERE (n.org, n.item) = (i.org, i.id))",
        "SELECT count(*) FROM item WHERE sold < now() AND share::text LIKE '%.50'",
    ],
)
def test_only_the_result_travels_in_one_trip(shop: Twins, text: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("phantomdb.cluster.fragments.answering.WAIT_S", 60.0)
    shop.compare(text)
    assert shop.asked == {(number, Read.FRAGMENT): 1 for number in shop.groups.stores}
    assert shop.answered_bytes < 10_000


def test_a_list_of_tenants_asks_only_their_groups(shop: Twins) -> None:
    tenants = list(range(40))
    homes = {}
    for tenant in tenants:
        shop.compare("SELECT name FROM org WHERE id = $1", [tenant])
        (homes[tenant],) = shop.asked_groups
    some = [tenant for tenant in tenants if homes[tenant] in (0, 8)]
    shop.compare(f"SELECT count(*) FROM item WHERE weight > 1 AND org IN ({', '.join(map(str, some * 2))})")
    assert shop.asked_groups == {0, 8}


@pytest.mark.slow
def test_a_large_result_comes_in_pieces(shop: Twins, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(group, "PIECE_BYTES", 2000)
    for text in ("SELECT id, sold FROM item WHERE id % 2 = 0", "SELECT id, share::text FROM item WHERE id % 2 = 0"):
        assert len(shop.compare(text)) == 4000
        assert shop.kinds == {Read.FRAGMENT}
        assert shop.asked.total() > 8


def test_a_unique_index_whose_entries_lie_apart_is_read_as_before(shop: Twins, eager: None) -> None:
    assert shop.compare("SELECT id FROM org WHERE email IN ('e7', 'e8') AND name <> ''") != []
    assert Read.FRAGMENT not in shop.kinds


@pytest.mark.slow
def test_pipelines_and_graphql_run_in_the_groups_too() -> None:
    with twins_of(
        """CREATE COLLECTION events PARTITION BY HASH (_id);
           CREATE TABLE author (id int PRIMARY KEY, born int) PARTITION BY HASH (id);
           CREATE TABLE book (author_id int REFERENCES author, id int, PRIMARY KEY (author_id, id))
               PARTITION BY HASH (author_id);
           INSERT INTO author SELECT n, n * 37 % 5003 FROM generate_series(1, 5000) n;
           INSERT INTO book SELECT n % 5000 + 1, n FROM generate_series(1, 6000) n"""
    ) as twins:
        both = twins.sharded, twins.whole
        for database in both:
            _ = database.queries.vector
            database.collection("events").insert_many([{"_id": n, "k": n % 4, "v": n} for n in range(5000)])
        pipeline = [
            {"$match": {"v": {"$gt": 9}}},
            {"$group": {"_id": "$k", "n": {"$avg": "$v"}}},
            {"$sort": {"_id": 1}},
        ]
        query = "{ author(orderBy: {born: DESC}, limit: 3) { id book { id } } }"
        for ask in (
            lambda one: list(one.collection("events").aggregate(pipeline)),
            lambda one: one.graphql(query).data,
        ):
            ask(twins.sharded)
            twins.clear()
            found, expected = map(ask, both)
            assert found == expected
            assert found
            assert Read.FRAGMENT in twins.kinds
            assert twins.answered_bytes < 10_000
        for database in both:
            database.collection("events").insert_one({"_id": -1, "k": 1, "v": "of another type"})
        found, expected = (list(database.collection("events").aggregate(pipeline)) for database in both)
        assert found == expected


def test_a_collection_that_is_sharded_by_a_field_runs_in_the_groups(eager: None) -> None:
    with twins_of("CREATE COLLECTION visits PARTITION BY HASH (site)") as twins:
        for database in (twins.sharded, twins.whole):
            database.collection("visits").insert_many([{"_id": n, "site": n % 9, "v": n % 4} for n in range(300)])
        assert twins.compare("SELECT v, count(*), max(_id) FROM visits WHERE _id > 230 OR v = 1 GROUP BY v")
        assert (twins.kinds, twins.declined) == ({Read.FRAGMENT}, 0)
        for condition in ("_id > 240", "site = 3", "_id IN (4, 5, 77)"):
            assert twins.compare(f"SELECT site, count(*) FROM visits WHERE {condition} GROUP BY site")
        twins.compare("SELECT count(*) FROM visits a JOIN visits b ON a.v = b.site")


def test_explain_shows_the_fragment_and_what_has_travelled(shop: Twins) -> None:
    text = "SELECT kind, count(*) FROM item GROUP BY kind"
    plan = "\n".join(line for (line,) in shop.sharded.sql(f"EXPLAIN {text}"))
    assert re.search(r"Aggregate.*Gather 1.*Groups: all 4.*Aggregate.*count\(\*\).*Scan on item", plan, re.DOTALL)
    assert "Fast Path: none" in plan
    shop.compare(text)
    shop.clear()
    ((report,),) = shop.sharded.sql(f"EXPLAIN (ANALYZE, FORMAT JSON) {text}").fetchone()
    assert (report["Groups Asked"], report["Trips"]) == (4, max(shop.asked.values()))
    assert shop.answered_bytes < report["Bytes Transferred"] < 20_000
    assert "Trips" not in str(shop.whole.sql(f"EXPLAIN ANALYZE {text}").fetchall())


@pytest.mark.parametrize("pause_s", [0, 0.02], ids=["at once", "noted late"])
def test_the_view_shows_which_statements_cross_groups(
    shop: Twins, pause_s: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    note = History.note
    monkeypatch.setattr(History, "note", lambda *arguments: (time.sleep(pause_s), note(*arguments))[1])
    texts = [
        "SELECT name FROM org WHERE id = $1",
        "SELECT id FROM item WHERE price = $1",
        "SELECT label FROM kind WHERE id = $1",
        "UPDATE org SET name = name WHERE id = $1",
    ]
    for is_counted in (False, True):
        shop.sharded.sql("SELECT pg_stat_statements_reset()")
        for text in texts * (5 if is_counted else 2):
            shop.clear()
            shop.sharded.sql(text, [3])
    rows = shop.sharded.sql(
        "SELECT query, calls, cross_group_calls, max_groups, trips >= calls, bytes > 0 FROM pg_stat_sharded_statements"
    )
    assert set(rows) == {
        (texts[0], 5, 0, 1, True, True),
        (texts[1], 5, 5, 4, True, True),
        (texts[3], 5, 0, 1, True, True),
    }
    assert not shop.whole.sql("SELECT * FROM pg_stat_sharded_statements").fetchall()


@pytest.mark.slow
def test_tables_whose_tenant_is_outside_their_key_run_in_the_groups(eager: None) -> None:
    with twins_of(
        """CREATE TABLE post (id bigint PRIMARY KEY, tenant bigint NOT NULL, kind int) PARTITION BY HASH (tenant);
           CREATE TABLE reply (id bigint PRIMARY KEY, tenant bigint NOT NULL, post bigint REFERENCES post)
               PARTITION BY HASH (tenant);
           CREATE INDEX ON reply (post);
           INSERT INTO post SELECT n, n % 20, n % 3 FROM generate_series(1, 200) n;
           INSERT INTO reply SELECT n, n % 20, n % 200 + 1 - n % 2 FROM generate_series(1, 600) n"""
    ) as twins:
        together = "FROM post p JOIN reply r ON r.tenant = p.tenant AND r.post = p.id"
        assert twins.compare(f"SELECT kind, count(*) {together} GROUP BY kind")
        assert (twins.kinds, twins.declined) == ({Read.FRAGMENT}, 0)
        assert twins.compare(f"SELECT p.id, r.id {together} WHERE p.tenant = 3")
        assert len(twins.asked_groups) == 1
        for text in (
            "SELECT count(*) FROM post p JOIN reply r ON r.post = p.id",
            "SELECT sum(kind) FROM post WHERE id IN (4, 5, 6, 77)",
            # A group must not choose the index of the primary key: its entries lie apart from their rows.
            *[f"SELECT count(*), sum(kind) FROM post WHERE id > {least}" for least in (150, 160, 170, 180)],
            "SELECT id FROM post WHERE kind = 1 ORDER BY id LIMIT 3",
            f"SELECT count(*) {together} WHERE r.post = 21",
        ):
            twins.clear()
            assert twins.sharded.sql(text).fetchall() == twins.whole.sql(text).fetchall()
            assert not twins.declined, text


POSTS = """CREATE TABLE author (id int PRIMARY KEY, name text) PARTITION BY HASH (id);
    CREATE TABLE post (id int PRIMARY KEY, author int, title text, created int) PARTITION BY HASH (id);
    INSERT INTO author SELECT n, md5(n::text) FROM generate_series(1, 2000) n;
    INSERT INTO post SELECT n, 1 + n * 7 % 2000, md5(n::text), n * 7919 % 6007 FROM generate_series(1, 6000) n;
    CREATE INDEX by_time ON post (created); CREATE INDEX by_author ON post (author); ANALYZE"""


@pytest.fixture(scope="module")
def posts() -> Iterator[Twins]:
    with twins_of(POSTS) as twins:
        yield twins


@pytest.mark.parametrize(
    "rows",
    [
        "p.title FROM post p",
        "p.title, a.name FROM post p JOIN author a ON a.id = p.author",
        "p.title, a.name FROM post p LEFT JOIN author a ON a.id = p.author WHERE p.created < 5000",
        "p.title, (SELECT name FROM author WHERE id = p.author) FROM post p",
    ],
)
def test_a_page_in_the_order_of_an_index_fetches_little_more_than_its_rows(posts: Twins, rows: str) -> None:
    text = f"SELECT {rows} ORDER BY p.created DESC LIMIT 20"
    posts.compare(text)  # the planner samples the tables
    assert len(posts.compare(text)) == 20
    assert posts.kinds == {Read.PAGE_BACKWARDS, Read.KEYS} and posts.answered_bytes < 20_000


def test_explain_shows_the_index_that_a_fragment_is_expected_to_read(posts: Twins) -> None:
    text = "SELECT max(title) FROM post WHERE created < 400"
    plan = "\n".join(line for (line,) in posts.sharded.sql(f"EXPLAIN {text}"))
    assert re.search(r"Gather 1.*Access: .*index by_time", plan, re.DOTALL), plan


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("ending", ["", "GROUP BY ROLLUP (is_new) ORDER BY count(*), min(id)", "WHERE id + 0 = 7"])
def test_statistics_are_combined_from_the_sums_of_the_groups(shop: Twins, ending: str) -> None:
    for calls in (
        "stddev(kind), var_pop(price), variance(id::bigint), stddev_pop(share), stddev(price * 3)",
        "stddev(price) FILTER (WHERE org = 3), stddev(id) FILTER (WHERE id < 0), stddev(weight) FILTER (WHERE id < 0)",
        "var_samp(share)::text, stddev(price)::text, stddev(CASE id WHEN 7 THEN 'NaN' ELSE share END)::text",
        "stddev(weight)::real, var_pop(org + 1e8::float)::int, avg(sold - '2024-01-01'), regr_count(kind, price)",
        "corr(id, price)::real, regr_intercept(id, org)::real, covar_samp(kind, org)::real, regr_slope(id, 1)",
        "stddev_pop(CASE id WHEN 7 THEN 'Infinity' ELSE weight END)::real::text",
    ):
        shop.compare(f"SELECT {calls} FROM item {ending}")
        assert (shop.kinds, shop.declined) == ({Read.FRAGMENT}, 0) and shop.answered_bytes < 20_000, calls


@pytest.mark.slow
@pytest.mark.parametrize("isolation", ["read committed", "serializable"])
@pytest.mark.parametrize(
    "text",
    [
        "SELECT id FROM item WHERE id % 1000 = 7 FOR UPDATE",
        "SELECT id FROM item WHERE id % 1000 = 7 ORDER BY sold LIMIT 2 FOR UPDATE SKIP LOCKED",
        "SELECT i.id, name FROM item i JOIN org o ON o.id = org WHERE i.id % 1000 = 7 FOR SHARE",
        "WITH d AS (DELETE FROM item WHERE id % 1000 = 7 RETURNING id) TABLE d",
        """WITH u AS (UPDATE item SET kind = 77 WHERE id % 1000 = 7 RETURNING id, kind)
           TABLE u UNION ALL SELECT id, kind FROM item WHERE id % 500 = 7""",
    ],
)
def test_the_groups_filter_the_rows_that_a_query_locks_or_changes(shop: Twins, text: str, isolation: str) -> None:
    answers = []
    for db in (shop.whole, shop.sharded, shop.sharded):
        shop.clear()
        with db.session() as session:
            session.sql(f"BEGIN ISOLATION LEVEL {isolation}; INSERT INTO item VALUES (1, 9007)")
            answers.append(sorted(session.sql(text).fetchall(), key=repr))
            session.sql("ROLLBACK")
    assert answers[0] == answers[1] == answers[2]
    assert shop.answered_bytes < 10_000


def test_a_row_that_the_groups_have_found_is_locked(shop: Twins) -> None:
    text = "SELECT id FROM item WHERE id % 1000 = 7 ORDER BY sold LIMIT 2 FOR UPDATE SKIP LOCKED"
    with shop.sharded.session() as one, shop.sharded.session() as other:
        one.sql("BEGIN")
        assert one.sql(text).fetchall() == [(7,), (1007,)]
        assert [other.sql(text).fetchall() for _ in range(3)] == [[(2007,), (3007,)]] * 3


@pytest.mark.parametrize(
    "text", ["SELECT min(price) FROM item", "SELECT * FROM item ORDER BY org DESC, id DESC LIMIT 1"]
)
def test_few_rows_travel_for_the_first_in_an_order(shop: Twins, text: str) -> None:
    shop.compare(text)
    assert shop.answered_bytes < 5000 and max(shop.asked.values()) == 1


def test_a_commit_is_listed_once_it_has_crossed_groups(shop: Twins) -> None:
    shop.sharded.sql("SELECT pg_stat_statements_reset()")
    with shop.sharded.session() as session:
        for condition, listed in (("id = 3", []), ("id < 20", [(1,)])):
            for text in ("BEGIN", f"UPDATE org SET name = name WHERE {condition}", "COMMIT"):
                session.sql(text)
            commits = session.sql("SELECT cross_group_calls FROM pg_stat_sharded_statements WHERE query = 'COMMIT'")
            assert commits.fetchall() == listed


@pytest.mark.slow
def test_a_page_finds_its_partners_by_a_key_of_another_width() -> None:
    with twins_of(
        """CREATE TABLE author (id int PRIMARY KEY, name text) PARTITION BY HASH (id);
           CREATE TABLE post (id int PRIMARY KEY, author bigint) PARTITION BY HASH (id);
           INSERT INTO author SELECT n, md5(n::text) FROM generate_series(0, 1999) n;
           INSERT INTO post SELECT n, n % 2000 FROM generate_series(1, 12000) n; ANALYZE"""
    ) as twins:
        twins.compare("SELECT name FROM post p JOIN author a ON a.id = p.author ORDER BY p.id LIMIT 60")
        assert twins.answered_bytes < 40_000


@pytest.fixture(scope="module")
def votes() -> Iterator[Twins]:
    with twins_of(
        """CREATE TABLE author (id int PRIMARY KEY, age int) PARTITION BY HASH (id);
           CREATE TABLE vote (id int PRIMARY KEY, author int, day int) PARTITION BY HASH (id);
           CREATE INDEX ON vote (day); INSERT INTO author SELECT n, n FROM generate_series(1, 2000) n;
           INSERT INTO vote SELECT n, nullif(n % 1500, 0), n / 3 FROM generate_series(1, 15000) n; ANALYZE"""
    ) as twins:
        yield twins


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("kind", ["INNER", "LEFT", "RIGHT", "FULL"])
@pytest.mark.parametrize("condition", ["id = 7", "id < 9", "id IN (3, 1999)"])
def test_a_comparison_of_a_join_key_narrows_what_the_other_side_sends(votes: Twins, kind: str, condition: str) -> None:
    few = f"(SELECT * FROM author WHERE {condition}) a"
    for tables, outer in ((f"{few} {kind} JOIN vote v", "LEFT"), (f"vote v {kind} JOIN {few}", "RIGHT")):
        votes.compare(text := f"SELECT count(*), sum(v.id + day), sum(age) FROM {tables} ON v.author = a.id")
        plan = str(votes.sharded.sql(f"EXPLAIN {text}").fetchall())
        assert ("Gather 2" in plan) == (kind in ("INNER", outer)), plan


@pytest.mark.slow
def test_a_small_part_of_a_query_by_indexes_is_no_fragment(votes: Twins) -> None:
    votes.compare("SELECT id FROM vote WHERE day IN (SELECT age FROM author WHERE id < 30) ORDER BY id")
    assert Read.FRAGMENT not in votes.kinds
