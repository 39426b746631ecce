"""The requests of every protocol run in turn. Where a protocol can hold its answer back, they share their syncs."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor, wait
from types import SimpleNamespace

import pytest

from phantomdb.frontends.sql.known_statements import KnownStatements
from phantomdb.server.requests import serial
from tests.support.server.gated import GatedDisk
from tests.support.server.protocols import Http, Lines, Mongo, Node, Postgres, all_protocols, code_of
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.slow
CROWD, GLANCE_S = 12, 0.2
TAKE, LOOK = "UPDATE stock SET n = n - 1 WHERE id = 1 RETURNING n", "SELECT n FROM stock WHERE id = 1"


def by_sql(client, text):
    answer = client.sql(text)
    return (answer["rows"] if isinstance(client, Http) else answer[2])[0][0]


def by_documents(client):
    arguments = {"filter": {"_id": 1}, "update": {"$inc": {"n": -1}}, "return_document": True}
    if isinstance(client, Http):
        return client._post("/collections/box/find_one_and_update", **arguments)["document"]["n"]
    return client.call("documents", "box", "find_one_and_update", [], arguments)[0]["n"]


CHANGES = {"sql": lambda client: by_sql(client, TAKE), "documents": by_documents}


@pytest.fixture
def shop(tmp_path, monkeypatch):
    """A job that failed to step aside would hold up its loop until the test fails."""
    monkeypatch.setattr(serial, "STALL_S", PATIENCE_S)
    monkeypatch.setattr(KnownStatements, "learn", lambda *_: None)  # a known statement would run inline
    disk = GatedDisk()
    with all_protocols(tmp_path, disk=disk) as server, ThreadPoolExecutor(CROWD) as pool:
        server.db.sql("CREATE TABLE stock (id integer PRIMARY KEY, n integer); INSERT INTO stock VALUES (1, 100)")
        server.db["box"].insert_one({"_id": 1, "n": 100})
        yield SimpleNamespace(db=server.db, client=server.client, disk=disk, pool=pool, admission=server.admission)


def logged(shop, work, clients):
    """Returns the futures of the clients' work, when all of them have logged a commit."""
    commits = shop.db.stats()["commits"]
    answers = [shop.pool.submit(work, client) for client in clients]
    until(lambda: shop.db.stats()["commits"] == commits + len(clients))
    return answers


@pytest.mark.parametrize("language", CHANGES)
@pytest.mark.parametrize("protocol", [Http, Node])
def test_a_crowd_on_one_row_shares_its_syncs_and_gets_no_answer_before(shop, protocol, language):
    clients, change = [shop.client(protocol) for _ in range(CROWD)], CHANGES[language]
    assert [change(clients[0]) for _ in range(3)] == [99, 98, 97]
    syncs = shop.disk.syncs
    with shop.disk.holding_syncs():
        answers = logged(shop, change, clients)
        assert not wait(answers, GLANCE_S).done
    assert sorted(answer.result() for answer in answers) == list(range(97 - CROWD, 97))
    assert shop.disk.syncs <= syncs + 2


@pytest.mark.parametrize("protocol", [Http, Node])
def test_a_lost_commit_takes_along_what_has_read_it(shop, protocol):
    writer, reader = shop.client(protocol), shop.client(protocol)
    finds_nothing = "UPDATE stock SET n = 0 WHERE id = 1 AND n = 100"
    with shop.disk.holding_syncs():
        answers = logged(shop, lambda client: code_of(client.sql, TAKE), [writer])
        answers.append(shop.pool.submit(code_of, reader.sql, finds_nothing))
        assert not wait(answers, GLANCE_S).done
        shop.disk.fail("sync", "log", count=None)
    assert [answer.result() for answer in answers] == ["commit_unknown", "writes_stopped"]


@pytest.mark.parametrize("protocol", [Http, Node])
@pytest.mark.parametrize("text", [f"{TAKE}; {LOOK}", f"BEGIN; {TAKE}; COMMIT; {LOOK}", f"{TAKE}; COMMIT; {LOOK}"])
def test_a_statement_sees_the_commit_before_it_in_its_text(shop, protocol, text):
    client = shop.client(protocol)
    for _ in range(5):
        by_sql(client, LOOK)
    assert [by_sql(client, text) for _ in range(20)] == list(range(99, 79, -1))


def test_the_first_page_of_a_change_waits_for_its_commit(shop):
    text = "INSERT INTO stock SELECT n, n FROM generate_series(2, 20) n RETURNING n"
    with shop.disk.holding_syncs():
        answers = logged(shop, lambda client: client._post("/sql", sql=text, limit=5), [shop.client(Http)])
        assert not wait(answers, GLANCE_S).done
    assert answers[0].result()["next"]


def test_the_transaction_of_a_reader_has_a_durable_snapshot(shop):
    reader = shop.client(Node, "reader")
    with shop.disk.holding_syncs():
        logged(shop, CHANGES["sql"], [shop.client(Node)])
        assert by_sql(reader, f"BEGIN; {LOOK}") == 100


@pytest.mark.parametrize("protocol", [Http, Node, Postgres, Mongo, Lines])
def test_a_commit_that_waits_for_the_disk_holds_up_nobody(shop, protocol):
    writers, reader = [shop.client(protocol) for _ in range(3)], shop.client(protocol)
    writers[0].insert()
    with shop.disk.holding_syncs():
        answers = logged(shop, lambda client: client.insert(), writers)
        reader.read()
        assert not wait(answers, 0).done
    assert not any(answer.exception() for answer in answers)


@pytest.mark.parametrize("protocol", [Http, Node, Postgres, Lines])
def test_a_statement_that_sleeps_holds_up_nobody(shop, protocol):
    sleeper, reader = shop.client(protocol), shop.client(protocol)
    slept = shop.pool.submit(code_of, sleeper.sql, f"SELECT pg_sleep({PATIENCE_S})")
    until(lambda: any(slots.running for slots in shop.admission.all_slots))
    reader.read()
    cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query LIKE 'SELECT pg_sleep%'"
    until(lambda: shop.db.sql(cancel).fetchall())
    assert slept.result() != "ok"


@pytest.mark.parametrize("protocol", [Http, Node, Postgres, Mongo, Lines])
def test_a_short_request_runs_in_turn(shop, protocol, monkeypatch):
    client, slices, run = shop.client(protocol), [], serial.Slice.run
    monkeypatch.setattr(serial.Slice, "run", lambda self: (slices.append(self), run(self)))
    client.read()
    assert slices
