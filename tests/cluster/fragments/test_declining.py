"""What the groups cannot do, the statement's node does; and what a statement no longer needs, they stop."""

from __future__ import annotations

import threading
from collections.abc import Sequence

import pytest

from phantomdb.cluster.fragments import answering, asking
from phantomdb.cluster.fragments.group import GroupQueries
from phantomdb.core.errors import InvalidArgument
from phantomdb.core.storage.sharding.messages import Read
from phantomdb.core.storage.sharding.router import HashSlotsMoved
from phantomdb.query.errors import DivisionByZero, StatementTimeout
from tests.support.cluster.fragments import Twins
from tests.support.waiting import until

COUNT = "SELECT kind, count(*) FROM item GROUP BY kind"


@pytest.mark.parametrize("refusal", [InvalidArgument("malformed request for rows"), HashSlotsMoved()])
def test_an_older_leader_or_a_split_leaves_the_query_to_the_statements_node(
    shop: Twins, refusal: Exception, monkeypatch: pytest.MonkeyPatch
) -> None:
    read = shop.groups.read

    def refusing(requests: Sequence[tuple[int, bytes]]) -> list[bytes]:
        if requests[0][1][0] == Read.FRAGMENT:
            raise refusal
        return read(requests)

    monkeypatch.setattr(shop.groups, "read", refusing)
    before = shop.sharded.stats()["slow_paths"]["fragment_declined"]
    shop.compare(COUNT)
    assert shop.sharded.stats()["slow_paths"]["fragment_declined"] == before + 2


def test_a_result_that_is_too_large_is_streamed_instead_and_not_tried_each_time(
    shop: Twins, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(asking, "MOST_BYTES", 5000)
    assert len(shop.compare("SELECT id, sold FROM item WHERE id % 3 <> 0")) == 5334
    assert Read.FRAGMENT not in shop.kinds


def test_an_error_is_the_same_and_comes_only_where_the_query_reaches_it(shop: Twins) -> None:
    with pytest.raises(DivisionByZero):
        shop.sharded.sql("SELECT sum(1 / (id - 77)) FROM item").fetchall()
    assert shop.compare("SELECT CASE WHEN $1 THEN (SELECT sum(1 / (id - 77)) FROM item) END", [False]) == [(None,)]


@pytest.mark.slow
def test_calls_that_cannot_travel_stay_and_the_rest_goes(shop: Twins) -> None:
    def halved(number: int) -> int:
        return number // 2

    for database in (shop.sharded, shop.whole):
        database.create_function("halved", halved, volatility="immutable")
    shop.sql(
        """CREATE SEQUENCE calls; CREATE FUNCTION doubled(n bigint) RETURNS bigint STABLE LANGUAGE plpgsql
           AS 'BEGIN RETURN 2 * n; END'"""
    )
    for text in (
        "SELECT sum(halved(id)) FROM item WHERE id % 100 = 0",
        "SELECT id FROM item WHERE id % 100 = 0 AND halved(id) > 300 AND random() < 2",
        "SELECT doubled(count(*)) FROM item WHERE id > doubled(5)",
        "SELECT count(nextval('calls')) FROM item WHERE id % 100 = 0",
    ):
        shop.compare(text)
        assert (shop.kinds, shop.declined) == ({Read.FRAGMENT}, 0), text


def test_a_long_fragment_is_waited_for_and_ends_with_its_statement(
    shop: Twins, monkeypatch: pytest.MonkeyPatch
) -> None:
    may_go_on, cancellations, run = threading.Event(), [], GroupQueries.run

    def held(self, snapshot, request, cancellation, give):
        cancellations.append(cancellation)
        may_go_on.wait(60)
        return run(self, snapshot, request, cancellation, give)

    monkeypatch.setattr(GroupQueries, "run", held)
    monkeypatch.setattr(answering, "WAIT_S", 0.001)
    text = "SELECT max(kind) FROM item"
    shop.sharded.sql("SET statement_timeout = 300")
    try:
        with pytest.raises(StatementTimeout):
            shop.sharded.sql(text)
        assert all(cancellation.is_cancelled for cancellation in cancellations)
    finally:
        shop.sharded.sql("RESET statement_timeout")
    shop.clear()
    threading.Thread(target=lambda: (until(lambda: shop.asked.total() > 20), may_go_on.set())).start()
    assert shop.sharded.sql(text).scalar() == 9
    assert (shop.kinds, shop.declined) == ({Read.FRAGMENT}, 0)
