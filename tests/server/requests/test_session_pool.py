"""A session serves request after request, and none of them finds what another has left."""

from __future__ import annotations

import decimal
import json

import pytest

import phantomdb
from phantomdb import App, Context
from tests.support.server.served import client_of, served

SCHEMA = """
CREATE TABLE note (id serial PRIMARY KEY, owner text); INSERT INTO note (owner) VALUES ('ada'), ('bob');
CREATE SCHEMA other; CREATE TABLE other.note (id integer); CREATE ROLE member; GRANT SELECT ON note TO member;
ALTER TABLE note ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON note USING (owner = current_setting('request.jwt.claims')::jsonb ->> 'sub')"""
PID = "SELECT pg_backend_pid()"
# What one request does, and a statement whose outcome would show it.
STATES = {
    "role": ("SET ROLE member", "SELECT current_user"),
    "user": ("SET SESSION AUTHORIZATION member", "SELECT session_user, current_user"),
    "claims": ("SET request.jwt.claims = '{}'", "SELECT current_setting('request.jwt.claims', true)"),
    "setting": ("SELECT set_config('app.tenant', '7', false)", "SELECT current_setting('app.tenant', true)"),
    "time zone": ("SET timezone = 'Asia/Tokyo'", "SELECT '2020-01-01 00:00Z'::timestamptz::text"),
    "search path": ("SET search_path = other", "SELECT count(*) FROM note"),
    "timeouts": ("SET statement_timeout = '9s'; SET lock_timeout = '1s'", "SHOW lock_timeout"),
    "read only": ("SET default_transaction_read_only = on", "UPDATE note SET id = id"),
    "isolation": ("SET default_transaction_isolation = 'read committed'", "SHOW transaction_isolation"),
    "lock": ("SELECT pg_advisory_lock(1)", "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'"),
    "transaction": ("BEGIN; DELETE FROM note", "SELECT count(*) FROM note"),
    "failed transaction": ("BEGIN; SELECT 1 / 0", "SELECT 1"),
    "cursor": ("DECLARE held CURSOR WITH HOLD FOR TABLE note", "FETCH held"),
    "temporary table": ("CREATE TEMP TABLE scratch (n integer)", "TABLE scratch"),
    "currval": ("SELECT nextval('note_id_seq')", "SELECT currval('note_id_seq')"),
    "lastval": ("INSERT INTO note (owner) VALUES (NULL); DELETE FROM note WHERE owner IS NULL", "SELECT lastval()"),
    "prepared": ("PREPARE kept AS SELECT 1", "EXECUTE kept"),
    "seed": ("SELECT setseed(0.5)", "SELECT r = random() FROM (SELECT random() r, setseed(0.5) s OFFSET 0) t"),
    "channel": ("LISTEN news", "SELECT count(*) FROM pg_listening_channels()"),
    "notice": ("DROP TABLE IF EXISTS nothing", "SELECT 1"),
}


def outcome(client, text):
    answer = client.post("/sql", json={"sql": text}).json()
    return answer["error"]["code"] if "error" in answer else (answer["rows"], answer["notices"])


def test_requests_share_a_session():
    with served("") as client:
        assert client.rows(PID) == client.rows(PID)


@pytest.mark.slow
def test_nothing_of_a_request_reaches_the_next():
    with served(SCHEMA) as client:
        for name, (leave, look) in STATES.items():
            clean = outcome(client, look)
            outcome(client, leave)
            assert outcome(client, look) == clean, name


@pytest.mark.slow
def test_nothing_of_a_function_reaches_the_next():
    app = App()

    @app.mutation
    def run(context: Context, text: str) -> str:
        try:
            return repr(context.sql(text).fetchall())
        except phantomdb.errors.PhantomError as error:
            return error.code

    with phantomdb.open(":memory:", app=app) as db, client_of(db) as client:
        db.sql(SCHEMA)
        for name, (leave, look) in STATES.items():
            if name == "transaction":  # that of a function is committed
                continue
            clean, _, after = (
                client.graphql("mutation ($text: String!) { run(text: $text) }", text=text)
                for text in (look, leave, look)
            )
            assert after == clean, name


def test_each_user_of_a_role_has_only_their_own_claims():
    with served(SCHEMA) as client:
        seen = []
        for name in ("ada", "bob", "bob", "eve", "ada") * 2:
            headers = {"PhantomDB-Role": "member", "PhantomDB-Claims": json.dumps({"sub": name})}
            owners = [row["owner"] for row in client.graphql("{ note { owner } }", headers)]
            assert owners == [name] * (name != "eve")
            seen += client.rows(PID, headers=headers)[0]
        assert len(set(seen)) == 1
        assert client.sql("TABLE note", headers={"PhantomDB-Role": "member"}, status=400)["code"] == "undefined_object"


def test_stored_settings_and_roles_count_from_the_next_request():
    with served(SCHEMA) as client:
        member = {"PhantomDB-Role": "member"}
        assert client.rows("SHOW timezone", headers=member) == [["UTC"]]
        client.sql("ALTER ROLE member SET timezone = 'Asia/Tokyo'")
        for _ in range(2):
            assert client.rows("SHOW timezone", headers=member) == [["Asia/Tokyo"]]
            assert client.rows("SET timezone = 'UTC'; RESET timezone; SHOW timezone", headers=member) == [
                ["Asia/Tokyo"]
            ]
        client.sql("DROP OWNED BY member; DROP ROLE member; CREATE ROLE member")
        assert client.rows("SHOW timezone", headers=member) == [["UTC"]]


def test_a_collection_that_a_function_keeps_never_acts_for_the_next_user():
    app, kept = App(), []

    @app.mutation(roles=["member"])
    def owners(context: Context, keeps: bool) -> list[str]:
        kept.extend([context.collection("note")] * keeps)
        return [note["owner"] for note in kept[0].find()]

    with phantomdb.open(":memory:", app=app) as db, client_of(db) as client:
        db.sql(SCHEMA)
        for name, keeps in (("ada", True), ("bob", False)):
            headers = {"PhantomDB-Role": "member", "PhantomDB-Claims": json.dumps({"sub": name})}
            assert client.graphql("mutation ($keeps: Boolean!) { owners(keeps: $keeps) }", headers, keeps=keeps) == [
                "ada"
            ]


def test_context_variables_end_with_their_request():
    app = App()

    @app.query
    def precision() -> int:
        decimal.getcontext().prec -= 1
        return decimal.getcontext().prec

    with phantomdb.open(":memory:", app=app) as db, client_of(db) as client:
        assert {client.graphql("{ precision }") for _ in range(10)} == {decimal.DefaultContext.prec - 1}


@pytest.mark.parametrize("end", ["commit", "rollback"])
def test_a_lock_ends_with_the_transaction_of_its_token(end):
    with served(SCHEMA) as client:
        token = client.post("/transactions").json()["transaction"]
        session = client.service.transactions.leases._leases[
            token
        ].value.session  # so that no garbage collection ends the lock
        client.sql("SELECT pg_advisory_lock(4); DELETE FROM note", headers={"Phantom-Transaction": token})
        assert client.post(f"/transactions/{token}/{end}").status_code == 200
        assert client.rows("SELECT pg_try_advisory_lock(4)") == [[True]] and not session.in_transaction
