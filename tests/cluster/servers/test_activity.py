"""Sessions, locks and statements of one node are seen, and stopped, at another."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pymongo
import pytest

import phantomdb
from phantomdb.core.errors import PhantomError
from phantomdb.query.errors import SessionTerminated
from phantomdb.server.cluster.member import Member
from tests.support.cluster.servers import Nearby, are_equal, eventually, spread
from tests.support.query.activity import LOCK, SETUP, SLEEP, pid_of


@pytest.mark.slow
def test_sessions_are_seen_and_stopped_from_another_node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Member, "keeps", lambda *_: True)
    with ThreadPoolExecutor() as pool, ExitStack() as stack:
        nodes: list[Nearby] = []
        for number in (1, 2, 3):
            nodes.append(Nearby(tmp_path / str(number), nodes[0].address if nodes else None))
            stack.callback(nodes[-1].close)
        eventually(lambda: are_equal(nodes[0], 3))
        spread(nodes[0])
        one, two, three = [stack.enter_context(phantomdb.connect(f"phantomdb://{node.address}")) for node in nodes]
        one.sql(SETUP)

        running = pool.submit(three.sql, SLEEP)
        two.sql("SELECT pg_terminate_backend(?)", [pid_of(two, "node = 3 AND query LIKE '%report'")])
        assert isinstance(running.exception(60), SessionTerminated)

        def wait(isolation: Any, text: str) -> None:
            with three.transaction(isolation=isolation) as transaction:
                transaction.sql("SET LOCAL lock_timeout = '2min'")
                transaction.sql(text)

        for isolation, text in (
            ("snapshot", LOCK),
            ("read committed", "UPDATE item SET n = n + 1"),
            ("snapshot", "SELECT pg_advisory_xact_lock(5)"),
        ):
            holder = two.transaction(isolation=isolation)
            holder.sql(text)
            waiting = pool.submit(wait, isolation, text)
            pid, held = pid_of(one, "node = 3 AND wait_event_type = 'Lock'"), pid_of(one, "state LIKE 'idle in%'")
            assert one.sql("SELECT pg_blocking_pids(?)", [pid]).scalar() == [held]
            assert one.sql("SELECT pg_terminate_backend(?, 60000)", [held]).scalar() is True
            waiting.result(60)
            with pytest.raises(PhantomError):
                holder.sql("UPDATE item SET n = 100")
            holder.rollback()
        assert one.sql("SELECT n FROM item").scalar() == 1

        mongo = stack.enter_context(pymongo.MongoClient(f"mongodb://{nodes[0].address}/?directConnection=true"))
        mongo.main.item.distinct("n")
        text = "SELECT node, calls FROM pg_stat_statements WHERE query = 'item.distinct'"
        assert three.sql(text).fetchall() == [(1, 1)]
        two.sql("SELECT pg_stat_statements_reset()")
        assert three.sql(text).fetchall() == []
        inserted = "SELECT n_tup_ins FROM pg_stat_user_tables WHERE relname = 'item'"
        assert three.sql(inserted).scalar()
        two.sql("SELECT pg_stat_reset()")
        assert three.sql(inserted).scalar() == 0
