"""What one caller can take of a server: admission before the body, budgets of memory and time, slots, and the log."""

from __future__ import annotations

import json
import logging
import socket
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from phantomdb.query.roles import Role
from phantomdb.query.support.budgets import Budget, run_within
from phantomdb.server import keys
from phantomdb.server.admission.quotas import Capacity
from phantomdb.server.admission.slots import AdmissionSlot, AdmissionSlots
from phantomdb.server.graphql import reruns
from phantomdb.server.routes import documents
from phantomdb.server.users.exposure import ROUTES
from phantomdb.server.users.user import User
from tests.support.server.served import Client, served
from tests.support.server.tokens import NOTES, ask, bearer, heard, key_file, notes, socket_of, subscribe, token
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.slow

BUDGET_BYTES = 8 << 20
EXCEEDED = "memory_budget_exceeded"
SETUP = f"""{NOTES}
CREATE TABLE page (id integer PRIMARY KEY, body text);
INSERT INTO page SELECT i, repeat('x', 10000) FROM generate_series(1, 100) i;
CREATE TABLE line (id integer PRIMARY KEY, body text);
INSERT INTO line SELECT generate_series(1, 4000);
CREATE TABLE tick (n integer PRIMARY KEY);
CREATE FUNCTION repeated(n integer) RETURNS integer LANGUAGE sql STABLE AS $$
    SELECT length(md5(repeat(body, n))) FROM page WHERE id = 1 $$;
CREATE FUNCTION gathered() RETURNS integer LANGUAGE sql STABLE AS $$
    SELECT length(string_agg(a.body, b.body)) FROM page a, page b $$;
CREATE FUNCTION doubled() RETURNS integer LANGUAGE sql STABLE AS $$
    WITH RECURSIVE r(n, t) AS (SELECT 1, 'x' UNION ALL SELECT n + 1, t || t FROM r WHERE n < 27)
    SELECT max(length(t)) FROM r $$;
CREATE FUNCTION stubborn() RETURNS integer LANGUAGE plpgsql STABLE AS $$ DECLARE t text := 'x'; BEGIN
    FOR i IN 1..27 LOOP BEGIN t := t || t; EXCEPTION WHEN OTHERS THEN NULL; END; END LOOP; RETURN 1; END $$;
CREATE FUNCTION nap(s float8) RETURNS void LANGUAGE sql AS 'SELECT pg_sleep(s)';
CREATE FUNCTION held(k integer) RETURNS bigint LANGUAGE plpgsql STABLE SECURITY DEFINER AS $$ BEGIN
    IF EXISTS (SELECT FROM tick) THEN PERFORM pg_advisory_xact_lock(1); END IF;
    RETURN (SELECT count(*) FROM tick); END $$;
GRANT ALL ON page, line, tick TO member;
GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO member"""
_ENDLESS = {"$densify": {"field": "id", "range": {"step": 1, "bounds": [0, 10**12]}}}
_OPERATIONS = " ".join(f"query q{number} {{ ...F }}" for number in range(1000))
_SPREADS = " ".join(f"...G{number}" for number in range(1000))
_FRAGMENTS = " ".join(f"fragment G{number} on Query {{ __typename }}" for number in range(1000))
Serve = Callable[..., Client]
ADA = bearer(token())


def bodies(count: int) -> str:
    """A selection whose answer has `count` MB."""
    return f"{{ page {{ {' '.join(f'a{number}: body' for number in range(count))} }} }}"


@pytest.fixture
def serve(tmp_path: Path) -> Iterator[Serve]:
    defaults = {"jwt_keys": key_file(tmp_path), "keys_folder": str(tmp_path), "user_seconds_per_minute": 1000}
    with ExitStack() as stack:
        yield lambda **options: stack.enter_context(served(SETUP, user_route=ROUTES, **defaults | options))


@pytest.fixture
def admin(tmp_path: Path) -> str:
    return keys.add(tmp_path, "boss", Role.ADMIN)


@pytest.fixture(scope="module")
def tight(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Client]:
    """A server with a small budget, which has loaded its frontends."""
    options = {"user_memory_bytes": BUDGET_BYTES, "user_seconds_per_minute": 1000}
    with served(SETUP, jwt_keys=key_file(tmp_path_factory.mktemp("keys")), user_route=ROUTES, **options) as client:
        database = client.service.database
        assert database.graphql("{ repeated(n: 1) }").errors is None
        assert list(database.collection("note").aggregate([{"$limit": 1}]))
        yield client


def code_of(answer: dict[str, Any]) -> str | None:
    return answer["errors"][0]["extensions"]["code"] if "errors" in answer else answer.get("error", {}).get("code")


# -------------------------------------------------------------------- admission


@pytest.mark.parametrize(
    ("path", "headers", "status"),
    [("/graphql", ADA, 429), ("/collections/note/find", ADA, 429), ("/sql", ADA, 403), ("/sql", {}, 401)],
)
def test_a_refused_caller_is_answered_before_the_body_comes(
    serve: Serve, path: str, headers: dict[str, str], status: int
) -> None:
    client = serve(user_requests_per_minute=1)
    assert ask(client, token()) == notes(1)
    lines = [f"POST {path} HTTP/1.1", "Host: localhost", "Content-Type: application/json", "Content-Length: 1000000"]
    lines += [f"{name}: {value}" for name, value in headers.items()]
    with socket.create_connection(("127.0.0.1", client.base_url.port or 0), PATIENCE_S) as link:
        link.sendall("\r\n".join([*lines, "", ""]).encode())
        assert link.recv(100).split()[1] == b"%d" % status


def test_each_operation_of_a_batch_counts_as_one_request(serve: Serve) -> None:
    answers = serve(user_requests_per_minute=2).post("/graphql", json=[{"query": "{ __typename }"}] * 3, headers=ADA)
    assert list(map(code_of, answers.json())) == [None, None, "rate_limited"]


@pytest.mark.parametrize(
    ("accept", "media_type"),
    [
        ("application/graphql-response+json,application/json;q=0.9", "application/json"),
        ("text/event-stream, */*;q=0.1", "application/json"),
        ("application/graphql-response+json", "application/graphql-response+json"),
    ],
)
def test_a_batch_is_answered_in_a_type_that_its_client_accepts(tight: Client, accept: str, media_type: str) -> None:
    answer = tight.post("/graphql", json=[{"query": "{ note { id } }"}] * 2, headers=ADA | {"accept": accept})
    assert (answer.headers["content-type"], answer.json()) == (media_type, [{"data": notes(1)}] * 2)


def test_a_message_that_is_large_beside_its_request_closes_the_socket(tight: Client) -> None:
    with socket_of(tight, ADA | {"padding": "x" * 100_000}) as link:
        assert heard(link) == 4400
    with socket_of(tight, ADA) as link:
        heard(link)
        link.send(json.dumps({"type": "subscribe", "id": "x" * 100_000, "payload": {"query": "{ __typename }"}}))
        assert heard(link) == 4400


# -------------------------------------------------------------------- memory


@pytest.mark.parametrize(
    "query",
    [bodies(50), "{ repeated(n: 5000) }", "{ gathered }", "{ doubled }", "{ stubborn }"],
    ids=lambda text: text[2:10],
)
def test_a_greedy_query_is_refused_and_the_next_one_is_served(tight: Client, query: str) -> None:
    assert ask(tight, token(), query) == EXCEEDED
    assert ask(tight, token(), "{ repeated(n: 2) }") == {"repeated": 32}


@pytest.mark.parametrize("accept", ["application/json", "application/x-ndjson", "text/csv"])
@pytest.mark.parametrize(
    "stages",
    [
        [{"$set": {"a": {"$range": [0, 2_000_000]}}}, {"$project": {"n": {"$size": "$a"}}}],
        [{"$set": {"body": {"$concat": ["$body"] * 50}}}, {"$group": {"_id": 0, "all": {"$push": "$body"}}}],
    ],
)
def test_a_greedy_pipeline_is_refused(tight: Client, stages: list[Any], accept: str) -> None:
    answer = tight.post("/collections/page/aggregate", json={"pipeline": stages}, headers=ADA | {"accept": accept})
    assert (answer.status_code, code_of(answer.json())) == (422, EXCEEDED)


def test_results_larger_than_the_budget_come_in_pages_and_streams(tight: Client) -> None:
    body = {"pipeline": [{"$set": {"n": {"$range": [0, 20]}}}, {"$unwind": "$n"}, {"$sort": {"n": 1, "id": -1}}]}
    page, ids = tight.post("/collections/page/aggregate", json=body, headers=ADA).json(), []
    while True:
        ids += [one["id"] for one in page["documents"]]
        if page["next"] is None:
            break
        page = tight.get(page["next"], headers=ADA).json()
    assert ids == list(range(100, 0, -1)) * 20
    lines = tight.post("/collections/page/aggregate", json=body, headers=ADA | {"accept": "application/x-ndjson"})
    assert [json.loads(line)["id"] for line in lines.text.splitlines()] == ids


def test_a_refused_update_changes_nothing(tight: Client) -> None:
    body = {"filter": {}, "update": {"$set": {"body": "y" * 3000}}}
    assert code_of(tight.post("/collections/line/update_many", json=body, headers=ADA).json()) == EXCEEDED
    assert tight.service.database.sql("SELECT count(body) FROM line").fetchall() == [(0,)]
    assert tight.post("/collections/line/update_one", json=body, headers=ADA).json()["modified_count"] == 1


def test_a_call_whose_answer_is_refused_says_commit_unknown(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    client = serve(user_memory_bytes=BUDGET_BYTES)
    path, body = "/collections/line/update_one", {"filter": {"_id": 1}, "update": {"$set": {"body": "kept"}}}
    monkeypatch.setattr(documents, "encode", lambda _answer: b" " * (2 * BUDGET_BYTES))
    answer = client.post(path, json=body, headers=ADA)
    assert (answer.status_code, code_of(answer.json())) == (504, "commit_unknown")
    assert client.service.database.sql("SELECT body FROM line WHERE id = 1").scalar() == "kept"
    assert code_of(client.post(path, json=body | {"filter": {"_id": 0}}, headers=ADA).json()) == EXCEEDED


def test_decoding_counts_on_each_way_in(tight: Client) -> None:
    many: list[Any] = [[]] * 1_000_000
    request = {"query": "{ __typename }", "variables": {"a": many}}
    for path, body in (("/graphql", request), ("/collections/note/find", {"filter": {"a": many}})):
        assert code_of(tight.post(path, json=body, headers=ADA).json()) == EXCEEDED
    with socket_of(tight, ADA) as link:
        heard(link)
        link.send(json.dumps({"type": "subscribe", "id": "1", "payload": request}))
        assert heard(link)["payload"][0]["extensions"]["code"] == EXCEEDED
        assert subscribe(link) == {"data": notes(1)}


@pytest.mark.heavy
def test_a_body_of_very_many_values_is_read_like_any_other(serve: Serve) -> None:
    client, ids = serve(), [0] * 110_000 + [1]
    found = client.post("/collections/note/count_documents", json={"filter": {"id": {"$in": ids}}}, headers=ADA)
    assert found.json() == {"count": 1}
    request = json.dumps({"query": "{ note { id } }", "extensions": {"ids": ids}})
    headers = ADA | {"content-type": "application/json"}
    assert client.post("/graphql", content=request, headers=headers).json() == {"data": notes(1)}
    for wrong in ("NaN]", "1e999]", '"\\ud800"]', "1"):
        answer = client.post("/graphql", content=request.replace("1]", wrong), headers=headers)
        assert code_of(answer.json()) == "malformed_request", wrong


def test_the_operations_of_a_batch_share_one_budget(tight: Client) -> None:
    codes = list(map(code_of, tight.post("/graphql", json=[{"query": bodies(1)}] * 20, headers=ADA).json()))
    assert (codes[:2], codes[-1]) == ([None, None], EXCEEDED)


def test_a_greedy_subscription_ends_with_the_code(tight: Client) -> None:
    with socket_of(tight, ADA) as link:
        heard(link)
        for query in (bodies(50), "{ repeated(n: 5000) }"):
            assert subscribe(link, query=f"subscription {query}")[0]["extensions"]["code"] == EXCEEDED


def test_the_subscriptions_of_a_user_keep_only_so_much_together(tight: Client) -> None:
    query = "subscription {{ page(limit: 40, offset: {}) {{ body }} }}"
    with socket_of(tight, bearer(token("c"))) as link:
        heard(link)
        results = [subscribe(link, str(number), query.format(number)) for number in range(60)]
        assert "data" in results[0] and "may keep 32 MiB" in results[-1][0]["message"]
    until(lambda: not tight.service.allowances.of("sub c")._kept_bytes)


@pytest.mark.parametrize(("option", "code"), [("user_memory_bytes", None), ("request_memory_bytes", EXCEEDED)])
def test_a_key_has_a_budget_only_if_all_requests_have_one(
    serve: Serve, admin: str, option: str, code: str | None
) -> None:
    client, headers = serve(**{option: BUDGET_BYTES}), bearer(admin)
    assert code_of(client.post("/graphql", json={"query": bodies(20)}, headers=headers).json()) == code
    assert code_of(client.post("/sql", json={"sql": "SELECT doubled()"}, headers=headers).json()) == code


# -------------------------------------------------------------------- time and slots


def test_the_operations_of_a_batch_share_one_time_limit(serve: Serve) -> None:
    batch = [{"query": "mutation { nap(s: 0.1) }"}] * 10
    answers = serve(user_timeout_s=0.5).post("/graphql", json=batch, headers=ADA).json()
    assert code_of(answers[-1]) == "statement_timeout"


# As with Ctrl-C, Python drops an interrupt that hits a finalizer. The server then sends another.
@pytest.mark.filterwarnings("ignore:(?s).*budgets._Interrupted:pytest.PytestUnraisableExceptionWarning")
@pytest.mark.parametrize(
    ("path", "body"),
    [
        ("/collections/note/aggregate", {"pipeline": [_ENDLESS, {"$count": "n"}]}),
        ("/graphql", {"query": f"{_OPERATIONS} fragment F on Query {{ {_SPREADS} }} {_FRAGMENTS}"}),
    ],
    ids=["a stage", "validation"],
)
def test_work_that_never_checks_the_time_is_stopped_all_the_same(serve: Serve, path: str, body: Any) -> None:
    client = serve(user_timeout_s=0.1)
    assert code_of(client.post(path, json=body, headers=ADA).json()) == "statement_timeout"
    until(lambda: not client.service.running)


def test_the_user_with_the_fewest_running_requests_goes_first() -> None:
    slots, started = AdmissionSlots(Capacity(None, 2)), list[str]()
    running = [AdmissionSlot(slots, True, "bob") for _ in range(2)]
    assert all(slot.try_start() for slot in running)
    for user in ("bob", "bob", "ada"):
        assert not AdmissionSlot(slots, True, user).start(partial(started.append, user), None, False)
    running[0].end()
    running[1].end()
    assert started == ["ada", "bob"]


def test_an_interrupt_does_not_hit_a_request_while_it_gives_up_its_place() -> None:
    budget, slots = Budget(BUDGET_BYTES), AdmissionSlots(Capacity(1))
    slot = AdmissionSlot(slots, False)
    assert slot.try_start()
    with ThreadPoolExecutor(1) as other:
        thread_id = other.submit(threading.get_ident).result()
        with slots.mutex:
            done = other.submit(run_within, budget, partial(slot.set_blocked, True))
            until(lambda: sys._current_frames()[thread_id].f_code is AdmissionSlots.change.__code__)
            budget.interrupt(thread_id, ZeroDivisionError)
        done.result()
    assert (slots.running, slots.blocked) == (0, 1)


def test_slow_subscriptions_of_one_user_leave_threads_for_another(
    serve: Serve, monkeypatch: pytest.MonkeyPatch, pool: ThreadPoolExecutor
) -> None:
    monkeypatch.setattr(reruns, "USER_THREADS", 3)
    client = serve()
    database = client.service.database
    with socket_of(client, ADA) as hers, socket_of(client, bearer(token("b"))) as his:
        assert heard(hers) == heard(his) and subscribe(hers) == {"data": notes(1)}
        for number in range(6):
            assert subscribe(his, str(number), f"subscription {{ held(k: {number}) }}") == {"data": {"held": "0"}}
        with database.transaction() as txn:
            txn.sql("SELECT pg_advisory_xact_lock(1)")
            pool.submit(database.sql, "INSERT INTO tick VALUES (1)").result()
            until(client.service.allowances.of("sub b").reruns.locked)
            pool.submit(database.sql, "INSERT INTO note VALUES (4, 'a')").result()
            assert heard(hers)["payload"] == {"data": notes(1, 4)}
        assert [heard(his)["payload"] for _ in range(6)] == [{"data": {"held": "1"}}] * 6


def test_the_thread_of_all_subscribers_tests_no_pattern_of_a_user(serve: Serve) -> None:
    client = serve()
    with socket_of(client, ADA) as link:
        heard(link)
        for number, where in enumerate(('{body: {regex: "y+"}}', '{body: {gt: "y"}}')):
            query = f"subscription {{ page(where: {where}) {{ id }} }}"
            assert subscribe(link, str(number), query) == {"data": {"page": []}}
        watched = client.service.database.queries.live._watchers.values()
        assert [one.condition is not None for some in watched for one in some] == [False, True]
        client.service.database.sql("UPDATE page SET body = 'yy' WHERE id = 7")
        assert [heard(link)["payload"] for _ in range(2)] == [{"data": {"page": [{"id": 7}]}}] * 2


# -------------------------------------------------------------------- what the operator sees


def test_the_log_names_the_user(serve: Serve, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO, "phantomdb")
    client = serve(user_requests_per_minute=1)
    assert [ask(client, token("ada"), "{ nothing }") for _ in range(2)] == ["GRAPHQL_VALIDATION_FAILED", 429]

    def named() -> set[tuple[str, object]]:
        facts = [(record.msg, vars(record).get("facts", {})) for record in caplog.records]
        return {(event, one["status"]) for event, one in facts if one.get("user") == "ada"}

    until(lambda: named() == {("request", 200), ("request", 429), ("statement failed", "GRAPHQL_VALIDATION_FAILED")})


def test_a_label_shows_no_token_and_no_control_characters() -> None:
    assert "secret" not in User("token secret", "{}").label
    assert User("sub a\nb", "{}").label == r"'a\nb'"


def test_subscriptions_are_listed_and_counted_until_they_end(serve: Serve, admin: str) -> None:
    client, headers = serve(), bearer(admin)
    listed = "FROM pg_stat_activity WHERE query LIKE 'subscription%'"
    with socket_of(client, ADA) as link:
        heard(link)
        assert subscribe(link, "1") == subscribe(link, "2")
        assert client.rows(f"SELECT application_name, role {listed}", headers=headers) == [["a", "member"]] * 2
        assert "\nphantomdb_subscriptions_open 2.0\n" in client.get("/metrics", headers=headers).text
        client.rows(f"SELECT pg_terminate_backend(min(pid)) {listed}", headers=headers)
        assert heard(link)["payload"][0]["extensions"]["code"] == "session_terminated"
        until(lambda: client.service.subscription_count == 1)
    until(lambda: not client.service.subscription_count and not client.rows(f"SELECT 1 {listed}", headers=headers))


def test_a_fused_search_keeps_the_budget_of_memory(serve: Serve) -> None:
    client = serve(user_memory_bytes=BUDGET_BYTES)
    client.service.database.sql("""
        CREATE TABLE book AS SELECT 'tea' AS a, 'pot' AS b, repeat('x', 10000) || i AS body
            FROM generate_series(1, 900) i;
        CREATE INDEX ON book USING bm25 (a, b) WITH (text_config = 'english');
        UPDATE book SET a = 'green tea', b = 'green pot' WHERE body LIKE '%00'; GRANT SELECT ON book TO member""")
    for words, code in (("green", None), ("tea or pot", EXCEEDED)):
        text = f'{{ book(search: {{a: "{words}", b: "{words}"}}, orderBy: {{body: ASC}}, limit: 1) {{ _score }} }}'
        assert client.service.database.graphql(text).errors is None
        assert code_of(client.post("/graphql", json={"query": text}, headers=ADA).json()) == code
