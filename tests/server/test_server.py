"""The HTTP server: what it answers, and whom it refuses."""

from __future__ import annotations

import json
import logging
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import pytest

import phantomdb
from phantomdb.query.roles import Role
from phantomdb.server import keys
from phantomdb.server.logs import JsonLines
from tests.support.server.served import Client, served, serving
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.variants("lowest", "newest")

ENDLESS = "SELECT count(*) FROM generate_series(1, 100000000000)"


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    with served() as found:
        yield found


def test_rows_come_with_names_and_types(client: Client) -> None:
    found = client.sql("SELECT id, price FROM item WHERE id < ? ORDER BY id", 3)
    assert found["columns"] == [{"name": "id", "type": "integer"}, {"name": "price", "type": "numeric(10,2)"}]
    assert found["rows"] == [[1, 1.10], [2, 2.20]] and found["row_count"] == 2 and found["tag"] == "SELECT"


def test_values_of_each_type_are_written_to_json_without_loss(client: Client) -> None:
    answer = client.post(
        "/sql",
        json={
            "sql": """
        SELECT 9007199254740993, 1.10, 'NaN'::float, '-infinity'::float, '1 day 01:00'::interval, '\\x00ff'::bytea,
               '{"b": 1.50, "a": null}'::jsonb, ARRAY['x', NULL], '2020-01-02 03:04:05+00'::timestamptz, NULL, true"""
        },
    )
    assert (
        '[[9007199254740993,1.10,"NaN","-Infinity","1 day 01:00:00","\\\\x00ff",{"a": null, "b": 1.50},["x",null],'
        '"2020-01-02T03:04:05Z",null,true]]'
    ) in answer.text


def test_an_error_has_its_code_sqlstate_and_position(client: Client) -> None:
    found = client.sql("SELECT * FROM nothing", status=400)
    assert (found["code"], found["sqlstate"], found["position"]) == ("undefined_table", "42P01", 15)
    assert client.sql("INSERT INTO item VALUES (1, 'again')", status=422)["code"] == "unique_violation"


def test_a_transaction_ends_with_its_request(client: Client) -> None:
    assert "POST /transactions" in client.sql("BEGIN; DELETE FROM item", status=400)["message"]
    assert client.rows("SELECT count(*) FROM item") == [[3]]


def test_the_catalog_has_columns_keys_and_references() -> None:
    with served("""CREATE TABLE a (x integer PRIMARY KEY, y text DEFAULT 'z'); CREATE INDEX a_y ON a (lower(y));
                   CREATE TABLE b (x integer REFERENCES a, y integer UNIQUE REFERENCES b (y));
                   CREATE VIEW v AS SELECT x FROM b; INSERT INTO a VALUES (1)""") as client:
        a, b, v = client.get("/catalog").json()["databases"][0]["relations"]
    assert (a["kind"], a["name"], a["primary_key"], a["row_estimate"]) == ("table", "a", ["x"], 1)
    assert a["columns"][1] == {"name": "y", "type": "text", "default": "'z'"}
    assert a["indexes"][0]["parts"] == ["lower(y)"]
    assert [(found["target"], found["target_columns"]) for found in b["references"]] == [("a", ["x"]), ("b", ["y"])]
    assert (v["kind"], v["columns"]) == ("view", [{"name": "x", "type": "integer"}])


@pytest.mark.parametrize(
    ("body", "type_", "status", "code"),
    [
        (b'{"sql": ', "application/json", 400, "bad_request"),
        (b'{"sql": 1}', "application/json", 422, "invalid_request"),
        (b'{"sql": "SELECT 1", "x": 1}', "application/json", 422, "invalid_request"),
        (b'{"sql": "SELECT 1"}', "text/plain", 415, "wrong_media_type"),
        (b"\xff", "application/json", 400, "bad_request"),
        (b'{"sql": "SELECT 1", "parameters": ' + b"[" * 100_000, "application/json", 422, "invalid_request"),
    ],
)
def test_a_malformed_body_is_refused(client: Client, body: bytes, type_: str, status: int, code: str) -> None:
    answer = client.post("/sql", content=body, headers={"content-type": type_})
    assert (answer.status_code, answer.json()["error"]["code"]) == (status, code)


@pytest.mark.parametrize(
    "headers",
    [
        {"host": "evil.example"},
        {"host": "127.0.0.1.evil.example:80"},
        {"origin": "http://evil.example"},
        {"origin": "null"},
        {"origin": "http://["},
        {"host": "["},
        {"origin": "http://localhost:1"},
        {"sec-fetch-site": "cross-site"},
        {"sec-fetch-site": "same-site"},
    ],
)
def test_a_foreign_host_or_origin_is_forbidden(client: Client, headers: dict[str, str]) -> None:
    assert client.sql("SELECT 1", headers=headers, status=403)["code"] == "forbidden"
    assert client.rows("SELECT 1", headers={"origin": str(client.base_url), "sec-fetch-site": "same-origin"}) == [[1]]


@pytest.mark.slow
def test_a_statement_stops_when_its_time_is_over_and_gives_its_thread_back() -> None:
    with served(threads=1, queue=0, request_timeout_s=0.5) as client:
        assert client.sql(ENDLESS, status=504)["code"] == "statement_timeout"
        client.service.limits = client.service.limits._replace(request_timeout_s=PATIENCE_S)
        assert client.rows("SELECT 1") == [[1]]


@pytest.mark.slow
@pytest.mark.heavy
def test_a_request_that_may_have_committed_is_not_answered_as_timed_out() -> None:
    may_end = threading.Event()

    def slow() -> bool:
        return may_end.wait(PATIENCE_S)

    with served("CREATE TABLE paid (n int)") as client:
        client.service.database.create_function("slow", slow)
        client.sql("INSERT INTO paid VALUES (1); COMMIT; SELECT 1")  # its modules are loaded before time is short
        limits, client.service.limits = client.service.limits, client.service.limits._replace(request_timeout_s=1)
        try:
            assert client.sql(f"INSERT INTO paid VALUES (2); COMMIT; {ENDLESS}", status=504)["code"] == "commit_unknown"
            assert client.sql("SELECT slow()", status=504)["code"] == "commit_unknown"  # it cannot be stopped
        finally:
            may_end.set()
        client.service.limits = limits
        assert client.rows("SELECT n FROM paid ORDER BY n") == [[1], [2]]


def test_requests_are_refused_while_all_threads_are_taken_and_there_is_no_queue() -> None:
    cancel = f"SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query = '{ENDLESS}'"
    with served(threads=1, queue=0) as client, ThreadPoolExecutor(1) as pool:
        endless = pool.submit(client.post, "/sql", json={"sql": ENDLESS})
        until(lambda: client.service.running)
        refused = client.post("/sql", json={"sql": "SELECT 1"})
        until(lambda: client.service.database.sql(cancel).fetchall())
        assert endless.result().json()["error"]["code"] == "statement_cancelled"
        assert (refused.status_code, refused.headers["retry-after"]) == (503, "1")
        assert client.rows("SELECT 1") == [[1]]


@pytest.mark.slow
def test_keys_have_their_roles_and_change_without_a_restart(tmp_path: Path) -> None:
    """Also while the server runs: made, removed, wrong."""
    with served(keys_folder=str(tmp_path)) as client:
        assert client.rows("SELECT current_user") == [["local"]]
        made = {role: keys.add(tmp_path, f"a-{role}", role) for role in Role}
        headers = {role: {"authorization": f"Bearer {key}"} for role, key in made.items()}
        refused = client.post("/sql", json={"sql": "SELECT 1"})
        assert (refused.status_code, refused.headers["www-authenticate"]) == (401, "Bearer")
        assert client.get("/health").status_code == 200
        for _ in range(2):  # checked, then remembered
            assert client.rows("SELECT current_user", headers=headers[Role.READER]) == [["a-reader"]]
        insert = "INSERT INTO item VALUES (9, 'nine')"
        assert client.sql(insert, headers=headers[Role.READER], status=403)["code"] == "insufficient_privilege"
        client.sql(insert, headers=headers[Role.WRITER])
        client.sql("CREATE TABLE x (y integer)", headers=headers[Role.WRITER], status=403)
        client.sql("CREATE TABLE x (y integer)", headers=headers[Role.ADMIN])
        right = made[Role.ADMIN]
        for wrong in (
            right[:-1] + ("A" if right[-1] != "A" else "E"),
            right[:-1],
            "x",
            "x" * 10_000,
            made[Role.READER][:17] + right[17:],
        ):
            client.sql("SELECT 1", headers={"authorization": f"Bearer {wrong}"}, status=401)
        keys.remove(tmp_path, "a-admin")
        client.sql("SELECT 1", headers=headers[Role.ADMIN], status=401)
        assert made[Role.READER][17:] not in (tmp_path / keys.FILE_NAME).read_text()
        (tmp_path / keys.FILE_NAME).write_text("[")  # nobody gets in by damage
        assert client.sql("SELECT 1", headers=headers[Role.READER], status=500)["code"] == "corruption"


def test_the_log_tells_of_defects_without_data() -> None:
    """As asyncio writes them."""
    try:
        raise ValueError("secret")
    except ValueError:
        record = logging.LogRecord(
            "asyncio", logging.ERROR, "", 0, "Unhandled exception\ntask: <'secret'>", (), sys.exc_info()
        )
    line = json.loads(JsonLines().format(record))
    assert (line["event"], line["error"], len(line["at"])) == ("Unhandled exception", "ValueError", 1)
    assert "secret" not in str(line)


def test_metrics_are_served_without_names_of_data(client: Client) -> None:
    client.sql("SELECT 1")
    client.get("/collections/secret-name")
    found = client.get("/metrics")
    assert found.headers["content-type"].startswith("text/plain")
    assert 'phantomdb_requests_total{method="POST",route="/sql",status="200"}' in found.text
    assert "phantomdb_requests_running 0.0" in found.text and "phantomdb_store_" in found.text
    assert "secret-name" not in found.text


@pytest.mark.slow
@pytest.mark.heavy
def test_a_running_server_makes_a_backup(tmp_path: Path) -> None:
    with serving(tmp_path / "db") as (_, url), httpx.Client(base_url=url, timeout=30) as client:
        client.post("/sql", json={"sql": "CREATE TABLE item (id integer PRIMARY KEY)"})
        assert client.post("/backup", json={"path": str(tmp_path / "saved")}).status_code == 201
        assert client.post("/backup", json={"path": str(tmp_path / "saved")}).json()["error"]["code"] == "file_exists"
        assert client.post("/backup", json={"path": "saved"}).status_code == 400
        with phantomdb.open(tmp_path / "saved") as copy:
            assert copy.sql("SELECT count(*) FROM item").fetchone() == (0,)
