"""What lasts longer than a request: pages, streams, transactions; and what becomes of it when nobody comes back."""

from __future__ import annotations

import contextlib
import json
import socket
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import httpx
import pyarrow as pa
import pytest

from phantomdb.server.connections import TimedHttpProtocol
from tests.support.server.served import Client, served
from tests.support.waiting import until

ROWS = 30_000
NUMBERS = f"""
CREATE TABLE number (n integer PRIMARY KEY, t text);
INSERT INTO number SELECT n, 'x' || n FROM generate_series(1, {ROWS}) AS s(n)
"""


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    with served(
        NUMBERS, transaction_lease_s=20, page_lease_s=20, results_max=4, threads=4, page_bytes_max=1 << 20
    ) as found:
        yield found


def is_idle(client: Client) -> bool:
    """Nothing runs, and no stream is open."""
    return client.service.running == 0 and len(client.service.flows) <= len(client.service.results)


def pages(client: Client, text: str, limit: int) -> Iterator[list[list[object]]]:
    answer = client.sql(text, limit=limit)
    yield answer["rows"]
    while answer["next"]:
        answer = client.get(answer["next"]).json()
        yield answer["rows"]


def test_pages_are_of_one_snapshot(client: Client) -> None:
    found = pages(client, "SELECT n FROM number ORDER BY n", 7000)
    first = next(found)
    client.sql("DELETE FROM number WHERE n = 20000")
    rest = list(found)
    client.sql("INSERT INTO number VALUES (20000, 'x20000')")
    assert [len(page) for page in (first, *rest)] == [7000, 7000, 7000, 7000, 2000]
    assert [row[0] for page in (first, *rest) for row in page] == list(range(1, ROWS + 1))


def test_the_latest_page_can_be_fetched_again(client: Client) -> None:
    address = client.sql("SELECT n FROM number", limit=10)["next"]
    once, again = client.get(address), client.get(address)
    assert once.status_code == 200 and once.content == again.content
    following = once.json()["next"]
    assert client.get(following).json()["rows"] != once.json()["rows"]
    assert client.get(address).status_code == 404


def test_pages_of_wide_rows_are_cut_by_size(client: Client) -> None:
    found = list(pages(client, "SELECT repeat('x', 100000) FROM number WHERE n <= 50", 1000))
    assert sum(map(len, found)) == 50 and 5 <= len(found) <= 10


def test_the_oldest_unread_results_are_evicted(client: Client) -> None:
    addresses = [client.sql("SELECT n FROM number", limit=5)["next"] for _ in range(10)]
    assert client.get(addresses[0]).status_code == 404 and client.get(addresses[-1]).status_code == 200
    assert len(client.service.flows) <= 4


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["application/x-ndjson", "text/csv", "application/vnd.apache.arrow.stream"])
def test_each_streamed_format_has_all_rows(client: Client, kind: str) -> None:
    answer = client.post("/sql", json={"sql": "SELECT n, t FROM number ORDER BY n"}, headers={"accept": kind})
    assert answer.headers["content-type"].startswith(kind)
    if kind.endswith("ndjson"):
        found = [tuple(json.loads(line).values()) for line in answer.text.splitlines()]
    elif kind == "text/csv":
        names, *lines = answer.text.splitlines()
        assert names == "n,t"
        found = [(int(line.split(",")[0]), line.split(",")[1]) for line in lines]
    else:
        found = [tuple(row.values()) for row in pa.ipc.open_stream(answer.content).read_all().to_pylist()]
    assert found == [(n, f"x{n}") for n in range(1, ROWS + 1)]


@pytest.mark.slow
def test_a_failing_stream_gets_an_error_status_or_is_cut_off(client: Client) -> None:
    headers = {"accept": "application/x-ndjson"}
    assert client.sql("SELECT 1 / 0", headers=headers, status=422)["code"] == "division_by_zero"
    failing = "SELECT 1 / (n - 250000), repeat('x', 100) FROM generate_series(1, 300000) AS s(n)"
    with pytest.raises(httpx.RemoteProtocolError):  # the end is missing: nobody takes it for the whole
        client.post("/sql", json={"sql": failing}, headers=headers)
    until(lambda: is_idle(client))


@pytest.mark.slow
def test_a_client_that_leaves_stops_its_statement(client: Client) -> None:
    """Whether it waits for an answer or reads a stream."""
    endless = "SELECT count(*) FROM generate_series(1, 100000000000)"
    with pytest.raises(httpx.ReadTimeout):
        client.post("/sql", json={"sql": endless}, timeout=0.5)
    until(lambda: is_idle(client))
    with client.stream(
        "POST",
        "/sql",
        json={"sql": "SELECT * FROM generate_series(1, 100000000000)"},
        headers={"accept": "application/x-ndjson"},
    ) as answer:
        assert next(answer.iter_lines()) == '{"generate_series":1}'
    until(lambda: is_idle(client))


# -------------------------------------------------------------------- transactions


def begin(client: Client, **options: object) -> dict[str, str]:
    answer = client.post("/transactions", json=options)
    assert answer.status_code == 201
    return {"phantom-transaction": answer.json()["transaction"]}


def end(client: Client, headers: dict[str, str], how: str) -> httpx.Response:
    return client.post(f"/transactions/{headers['phantom-transaction']}/{how}")


def test_a_transaction_spans_several_requests(client: Client) -> None:
    headers = begin(client)
    client.sql("INSERT INTO number VALUES (-1, 'new')", headers=headers)
    client.sql("PREPARE a AS SELECT count(*) FROM number WHERE n < $1", headers=headers)
    assert client.rows("EXECUTE a(0)", headers=headers) == [[1]]
    assert client.rows("SELECT count(*) FROM number WHERE n < 0") == [[0]]
    assert end(client, headers, "commit").json() == {"status": "committed"}
    assert client.rows("DELETE FROM number WHERE n < 0 RETURNING t") == [["new"]]
    assert client.sql("SELECT 1", headers=headers, status=404)["code"] == "not_found"


@pytest.mark.slow
def test_a_result_in_a_transaction_has_all_its_pages(client: Client) -> None:
    headers = begin(client)
    client.sql("INSERT INTO number VALUES (0, 'new')", headers=headers)
    rows = client.sql("SELECT n FROM number ORDER BY n", headers=headers)
    documents = client.post("/collections/number/find", json={"sort": {"_id": 1}}, headers=headers).json()
    client.sql("DELETE FROM number WHERE n < 20", headers=headers)  # the transaction goes on meanwhile
    assert end(client, headers, "rollback").status_code == 200
    for page, field, number_of in (
        (rows, "rows", lambda row: row[0]),
        (documents, "documents", lambda one: one["_id"]),
    ):
        items = list(page[field])
        while page["next"]:
            page = client.get(page["next"]).json()
            items += page[field]
        assert list(map(number_of, items)) == list(range(ROWS + 1))


def test_rows_without_columns_are_answered(client: Client) -> None:
    assert client.rows("SELECT FROM number WHERE n < 3") == [[], []]


def test_a_conflict_or_failure_undoes_the_transaction(client: Client) -> None:
    headers = begin(client)
    client.sql("UPDATE number SET t = 'a' WHERE n = 1", headers=headers)
    client.sql("UPDATE number SET t = 'b' WHERE n = 1")
    refused = end(client, headers, "commit")
    assert (refused.status_code, refused.json()["error"]["code"]) == (409, "conflict")
    headers = begin(client)
    client.sql("UPDATE number SET t = 'c' WHERE n = 1", headers=headers)
    client.sql("SELECT 1 / 0", headers=headers, status=422)
    assert client.sql("SELECT 1", headers=headers, status=400)["code"] == "transaction_aborted"
    assert end(client, headers, "commit").status_code == 400
    assert client.rows("SELECT t FROM number WHERE n = 1") == [["b"]]


def test_a_transaction_serves_one_request_at_a_time_and_ends_with_its_lease(client: Client) -> None:
    headers = begin(client, lease_s=0.5)
    client.sql("UPDATE number SET t = 'late' WHERE n = 2", headers=headers)
    slow = "SELECT count(*) FROM generate_series(1, 40000000)"
    statuses: list[int] = []
    thread = threading.Thread(
        target=lambda: statuses.append(client.post("/sql", json={"sql": slow}, headers=headers).status_code)
    )
    thread.start()
    until(lambda: client.service.running == 1)
    busy = client.post("/sql", json={"sql": "SELECT 1"}, headers=headers)
    thread.join()
    assert (busy.status_code, busy.json()["error"]["code"], statuses) == (409, "transaction_busy", [200])
    assert client.rows("SELECT 1", headers=headers) == [[1]]  # it does not run out while it is used
    until(lambda: not len(client.service.transactions.leases))
    assert end(client, headers, "commit").status_code == 404
    assert client.rows("SELECT t FROM number WHERE n = 2") == [["x2"]]


def test_a_commit_may_be_sent_again(client: Client) -> None:
    """For who has lost the answer; one that was not committed says so each time."""
    done, undone, idle = begin(client), begin(client), begin(client)
    client.sql("INSERT INTO number VALUES (-71)", headers=done)
    client.sql("INSERT INTO number VALUES (-72)", headers=undone)
    assert end(client, undone, "rollback").status_code == 200 and end(client, idle, "commit").status_code == 200
    for _ in range(3):
        assert end(client, done, "commit").json() == {"status": "committed"}
        assert end(client, undone, "commit").status_code == 404
        assert end(client, done, "rollback").status_code == 404
    assert client.rows("DELETE FROM number WHERE n < 0 RETURNING n") == [[-71]]


@pytest.mark.slow
def test_concurrent_begins_beyond_the_limit_get_503() -> None:
    """Also when many begin at once."""
    with served("", transactions_max=5, threads=8) as client, ThreadPoolExecutor(20) as pool:
        client.rows("SELECT 1")
        found = list(pool.map(lambda _: client.post("/transactions").status_code, range(60)))
        assert sorted(set(found)) == [201, 503] and found.count(201) == len(client.service.transactions.leases) == 5


# -------------------------------------------------------------------- connections


def connected(client: Client, text: bytes) -> socket.socket:
    made = socket.create_connection((client.base_url.host, client.base_url.port or 0), timeout=120)
    made.sendall(text)
    return made


def test_slow_cut_and_oversized_bodies_are_refused() -> None:
    head = b"POST /sql HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n"
    with served("", body_timeout_s=0.3) as client, connected(client, head + b"{") as slow:
        assert slow.recv(1000).startswith(b"HTTP/1.1 408")
    with served("", body_bytes_max=1000) as client:
        connected(client, head + b"{").close()
        assert client.post("/sql", json={"sql": "x" * 2000}).status_code == 413
        assert client.rows("SELECT 1") == [[1]]


def test_a_body_sent_after_an_early_answer_is_skipped(client: Client) -> None:
    """Some answers need no body. What still comes of it is passed over, and the connection goes on."""
    rest = b"x" * 300_000
    head = b"POST /nothing HTTP/1.1\r\nHost: localhost\r\nContent-Length: 300000\r\n\r\n"
    with connected(client, head) as at:
        received = at.recv(10_000)
        assert received.startswith(b"HTTP/1.1 404")
        for start in range(0, len(rest), 10_000):
            at.sendall(rest[start : start + 10_000])
        at.sendall(b"GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n")
        while b"alive" not in received:
            received += at.recv(10_000)
        assert received.count(b"HTTP/1.1 ") == 2 and b"}HTTP/1.1 200" in received


@pytest.mark.slow
@pytest.mark.heavy
def test_clients_that_send_or_read_too_slowly_lose_their_connection(
    client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(TimedHttpProtocol, "head_timeout_s", 0.5)
    monkeypatch.setattr(TimedHttpProtocol, "read_timeout_s", 0.5)
    gone = (ConnectionResetError, BrokenPipeError)
    for text in (b"", b"GET /health HTTP/1.1\r\nX: "):
        with connected(client, text) as slow, contextlib.suppress(*gone):
            assert slow.recv(1000) == b""
    with connected(client, b"GET /health HTTP/1.1\r\n") as endless, pytest.raises(gone):
        while True:
            endless.sendall(b"X: " + b"x" * 10_000 + b"\r\n")
    # long rows: what the system keeps for a client is soon full
    body = b'{"sql": "SELECT repeat(\'x\', 10000) FROM generate_series(1, 100000000000)"}'
    head = b"POST /sql HTTP/1.1\r\nHost: localhost\r\nAccept: text/csv\r\nContent-Type: application/json\r\n"
    with connected(client, head + b"Content-Length: %d\r\n\r\n%s" % (len(body), body)) as deaf:
        assert deaf.recv(10).startswith(b"HTTP/1.1")
        until(lambda: is_idle(client))


def test_a_client_that_leaves_while_it_sends_is_no_error(client: Client, caplog: pytest.LogCaptureFixture) -> None:
    """Half of a body, and nothing more."""
    url = httpx.URL(client.base_url)
    with socket.create_connection((url.host, url.port or 80)) as connection:
        connection.sendall(
            b"POST /sql HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length: 1000\r\n\r\n{"
        )
        time.sleep(0.2)
    until(lambda: client.service.running == 0)
    time.sleep(0.2)
    assert client.rows("SELECT 1") == [[1]]
    assert [record for record in caplog.records if record.levelname == "ERROR"] == []


def test_a_standalone_server_lists_no_nodes_and_refuses_a_transfer() -> None:
    with served() as client:
        assert client.get("/cluster").json()["nodes"] == []
        answer = client.post("/cluster/transfer", json={})
        assert (answer.status_code, answer.json()["error"]["code"]) == (400, "invalid_argument")
