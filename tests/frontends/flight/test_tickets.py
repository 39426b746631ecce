"""A query in partitions: together they are one snapshot, and a ticket gives nobody more than their own rights."""

from __future__ import annotations

from collections.abc import Callable
from random import Random

import pytest
from pyarrow import flight

from phantomdb.core.errors import SnapshotTooOld
from phantomdb.frontends.flight import messages
from phantomdb.server import keys
from phantomdb.server.admission.watchdog import Watchdog
from tests.support.server.flight import ACCOUNTS, TOTAL, transfer
from tests.support.server.protocols import Flight, Server, code_of
from tests.support.waiting import until

pytestmark = pytest.mark.slow


def divided(server: Server, role: str = "reader", key: str | None = None) -> Flight:
    client = server.client(Flight, role, key)
    client.headers[messages.PARTITIONS] = "4"
    return client


def test_all_partitions_of_a_query_read_one_snapshot(server: Server) -> None:
    client, random = divided(server), Random(1)
    before, rows = server.db.sql("TABLE account").fetchall(), []
    tickets = client.tickets("SELECT id, balance, now() FROM account")
    server.db.sql("ALTER TABLE account ADD note text")
    for ticket in tickets:
        for _ in range(20):
            transfer(server.db, random)
        rows.append(client.rows(ticket))
    assert [len(some) for some in rows] == [ACCOUNTS // 4] * 4
    assert sorted(row[:2] for some in rows for row in some) == sorted(before)
    assert len({row[2] for some in rows for row in some}) == 1


@pytest.mark.heavy
@pytest.mark.parametrize("executor", ["row", "vector"])
@pytest.mark.parametrize(
    "key",
    [
        "n",
        "-n::bigint",
        "md5(n::text)",
        "chr(n + 100) || 'x'",
        "md5(n::text)::uuid",
        "n / 8.0",
        "date '2020-01-01' + n",
        "decode(md5(n::text), 'hex')",
        "to_timestamp(n)",
        "n % 2 = 0",
        "n % 3",
    ],
)
def test_each_row_is_in_one_partition(server: Server, key: str, executor: str, monkeypatch: pytest.MonkeyPatch) -> None:
    server.db.sql(
        f"CREATE TABLE t AS SELECT {key} AS k, n FROM generate_series(1, 300) n; ALTER TABLE t ADD PRIMARY KEY (k, n)"
    )
    if executor == "vector":
        monkeypatch.setattr("phantomdb.query.execution.queries.QueryExecutor._by_rows", lambda *_, **__: None)
    client = divided(server)
    tickets = client.tickets("SELECT m FROM (SELECT n + 1 AS m FROM t) q WHERE m % 7 > 0")
    assert len(tickets) > 1 and sorted(client.rows(*tickets)) == [(m,) for m in range(2, 302) if m % 7]


@pytest.mark.heavy
@pytest.mark.parametrize(
    "text",
    [
        "SELECT sum(balance) FROM account",
        "SELECT id FROM account ORDER BY id DESC",
        "SELECT DISTINCT balance FROM account",
        "SELECT id FROM account ORDER BY id LIMIT 3",
        "SELECT row_number() OVER () FROM account",
        "TABLE keyless",
        "SELECT count(*) FROM account a JOIN account b USING (id)",
        "SELECT n FROM people",
    ],
)
def test_other_queries_have_one_partition(server: Server, text: str) -> None:
    server.db.sql("CREATE TABLE keyless AS SELECT id FROM account")
    server.db.collection("people").insert_many({"n": n} for n in range(10))
    client = divided(server)
    (ticket,) = client.tickets(text)
    assert client.rows(ticket) == server.db.sql(text).fetchall()


def test_batches_fit_a_message(server: Server) -> None:
    client = server.client(Flight)
    (ticket,) = client.tickets("SELECT repeat('x', CASE WHEN id < 10 THEN 1000000 ELSE 1 END) FROM account")
    with client.call() as options:
        sizes = [chunk.data.nbytes for chunk in client.connection.do_get(ticket, options)]
    assert sum(sizes) > 9_000_000 and max(sizes) < 4_000_000


def test_a_client_that_leaves_ends_its_statement(server: Server) -> None:
    client = server.client(Flight)
    (ticket,) = client.tickets("SELECT n FROM generate_series(1, 100000000000) n")
    with client.call() as options:
        stream = client.connection.do_get(ticket, options)
        stream.read_chunk()
        stream.cancel()
    until(lambda: server.figure("requests_total", protocol="flight", route="read"))


def test_reads_renew_the_lease_of_a_snapshot(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    timers: dict[object, Callable[[], object]] = {}

    def after(_self: Watchdog, _seconds: float, end: Callable[[], object]) -> Callable[[], object]:
        timers[end] = end
        return lambda: timers.pop(end, None)

    def is_kept() -> bool:
        transfer(server.db, Random(1))
        server.db.store.control.collectable(0, 0)  # as a compaction does, without a retention
        try:
            server.db.kv.snapshot(snapshot).close()
        except SnapshotTooOld:
            return False
        return True

    monkeypatch.setattr(Watchdog, "after", after)
    client, snapshot = divided(server), server.db.timestamp
    tickets = client.tickets("SELECT balance FROM account")
    for ticket in tickets:
        (earlier,) = timers
        assert is_kept() and client.rows(ticket) == [(TOTAL // ACCOUNTS,)] * (ACCOUNTS // 4)
        assert earlier not in timers
    timers.popitem()[1]()
    until(lambda: not is_kept())
    assert code_of(client.rows, tickets[0]) == SnapshotTooOld.code


def test_results_that_wait_are_limited_and_read_once(serve: Callable[..., Server]) -> None:
    server = serve(results_max=1)
    client, other = server.client(Flight), server.client(Flight, "admin")
    tickets = client.tickets("INSERT INTO item (name) VALUES ('a') RETURNING name")
    assert code_of(client.tickets, "INSERT INTO item (name) VALUES ('b') RETURNING name") == "overloaded"
    assert code_of(other.rows, *tickets) == "invalid_cursor_state"
    assert client.rows(*tickets) == [("a",)] and code_of(client.rows, *tickets) == "invalid_cursor_state"
    assert client.rows(*client.tickets("SELECT count(*) FROM item WHERE random() < 2")) == [(2,)]


def test_a_ticket_is_opaque_and_refused_if_altered_or_used_by_another_key(server: Server) -> None:
    admin = divided(server, "admin")
    ticket = admin.tickets("SELECT balance FROM account")[0]
    assert b"account" not in ticket.ticket
    assert code_of(divided(server).rows, ticket) == "insufficient_privilege"
    assert code_of(admin.rows, flight.Ticket(ticket.ticket[:-1] + bytes([ticket.ticket[-1] ^ 1]))) == "invalid_argument"
    keys.remove(server.folder, "admin")
    until(lambda: code_of(admin.rows, ticket) == "unauthorized")


def test_grants_and_policies_apply(server: Server) -> None:
    server.db.sql("CREATE ROLE clerk")
    clerk = divided(server, key=keys.add(server.folder, "ada", "clerk"))
    assert code_of(clerk.tickets, "SELECT id FROM account") == "insufficient_privilege"
    server.db.sql(
        "GRANT SELECT ON account TO clerk; ALTER TABLE account ENABLE ROW LEVEL SECURITY; "
        "CREATE POLICY few ON account USING (id < 3)"
    )
    (ticket,) = clerk.tickets("SELECT id FROM account")  # bounds would tell of the hidden rows
    assert sorted(clerk.rows(ticket)) == [(1,), (2,)]


@pytest.mark.heavy
@pytest.mark.parametrize(
    "change",
    [
        "REVOKE SELECT ON account FROM staff",
        "REVOKE staff FROM clerk",
        "REVOKE USAGE ON SCHEMA public FROM PUBLIC",
        "ALTER TABLE account ENABLE ROW LEVEL SECURITY",
    ],
)
def test_a_ticket_does_not_outlive_a_right(server: Server, change: str) -> None:
    server.db.sql("CREATE ROLE clerk; CREATE ROLE staff; GRANT staff TO clerk; GRANT SELECT ON account TO staff")
    clerk = divided(server, key=keys.add(server.folder, "ada", "clerk"))
    first, second, *_ = clerk.tickets("SELECT id FROM public.account")
    server.db.sql("CREATE TABLE unrelated (n integer)")
    assert len(clerk.rows(first)) == ACCOUNTS // 4
    server.db.sql(change)
    assert code_of(clerk.rows, second) == "insufficient_privilege"
