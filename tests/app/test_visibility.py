"""What an App does, as its author sees it: statistics, the log, traces and plans. And what a visitor sees of it."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import httpx
import pytest
from graphql import GraphQLError
from starlette.requests import HTTPConnection

import phantomdb
from phantomdb import App, Context, Identity, errors
from phantomdb.query.activity.backends import Backends
from phantomdb.query.roles import Role
from phantomdb.server import application, keys
from tests.support.cluster.servers import Server, eventually, spread, status
from tests.support.server.served import web_server
from tests.support.waiting import PATIENCE_S

SCHEMA = """
CREATE TABLE note (id int PRIMARY KEY, owner text) PARTITION BY HASH (id); CREATE INDEX by_owner ON note (owner);
INSERT INTO note SELECT n, 'p' || n % 100 FROM generate_series(1, 500) n;
CREATE TABLE login (token text PRIMARY KEY, name text); INSERT INTO login VALUES ('t', 'p7');
CREATE ROLE member; GRANT ALL ON note TO member; ALTER TABLE note ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON note USING (owner = current_setting('request.jwt.claims')::jsonb ->> 'sub');
CREATE FUNCTION refuse() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RAISE 'no' USING ERRCODE = '42703'; END $$;
CREATE FUNCTION notes() RETURNS bigint LANGUAGE plpgsql AS $$ BEGIN RETURN (SELECT count(*) FROM note); END $$;
GRANT EXECUTE ON FUNCTION refuse, notes TO member"""
INNER = "SELECT query, role.rolname, sum(calls), sum(rows) FROM pg_stat_statements JOIN pg_roles role ON oid = userid"
INNER += " WHERE NOT toplevel GROUP BY 1, 2"
AS_MEMBER = {"PhantomDB-Role": "member", "PhantomDB-Claims": '{"sub": "p7"}'}
EXPLAINED = {"query": "query @explain { note { id } }"}
app = App()


@app.mutation(roles=["member"])
def touch(context: Context) -> None:
    context.sql("UPDATE note SET owner = owner WHERE id = ?", [7])
    context.sql("SELECT notes()")
    with context.as_admin():
        context.row("SELECT name FROM login WHERE token = 't'")


@app.mutation(roles=["member"])
def run(context: Context, text: str) -> None:
    context.sql(text)


@app.mutation(roles=["member"])
def others(context: Context) -> None:
    context.graphql("{ note { id } }")
    context.collection("note").count_documents({})
    context.executemany("UPDATE note SET owner = owner WHERE id = ?", [[7], [107]])


@app.query(roles=["member"])
def fail(context: Context, how: str) -> int:
    if how == "on purpose":
        raise GraphQLError("no", extensions={"code": "mine"})
    if how == "as the database":
        raise errors.UndefinedTable("no")
    if how == "in GraphQL":
        context.graphql("{ secret }").raise_for_errors()
    if how == "in a library":
        httpx.URL("http://localhost:secret")
    return {"result": "secret"}[how]


@app.query(roles=["member", "reader"])
def mine(context: Context) -> int:
    context.sql("SET LOCAL statement_timeout = 0")
    return context.sql("SELECT count(*) FROM note WHERE id > ?", [100]).scalar()


@app.function(roles=["member"])
def crash() -> int:
    raise ValueError("secret")


@app.authenticate
def identify(request: HTTPConnection, context: Context) -> Identity | None:
    login = context.row("SELECT name FROM login WHERE token = ?", [request.cookies["session"]])
    return login and Identity("member", {"sub": login["name"]})


def line_with(text: str) -> str:
    lines = Path(__file__).read_text("utf-8").splitlines()
    return f"{__file__}:{next(number for number, line in enumerate(lines, 1) if text in line)}"


def facts(caplog: pytest.LogCaptureFixture, event: str) -> list[dict[str, Any]]:
    return [record.facts for record in caplog.records if event in record.getMessage()]


@pytest.fixture
def db(caplog: pytest.LogCaptureFixture) -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:", app=app) as db:
        db.sql(SCHEMA)
        caplog.set_level(logging.INFO, "phantomdb")
        yield db


@pytest.fixture
def member(db: phantomdb.Database) -> Iterator[phantomdb.AnySession]:
    with db.session(role="member", claims={"sub": "p7"}) as session:
        yield session


def touched(count: int) -> set[tuple[object, ...]]:
    return {
        ("UPDATE note SET owner = owner WHERE id = $1", "member", count, count),
        ("SELECT notes()", "member", count, count),  # without the statement of its body
        ("SELECT name FROM login WHERE token = $1", "admin", count, count),
    }


@pytest.mark.parametrize("isolation", ["serializable", "repeatable read", "read committed"])
def test_each_statement_of_a_function_is_counted_once(db, member, isolation: str) -> None:
    member.sql(f"SET default_transaction_isolation = '{isolation}'")
    for _ in range(40):
        member.graphql("mutation { touch }").raise_for_errors()
    assert set(db.sql(INNER)) == touched(40)
    assert db.sql("SELECT calls, toplevel FROM pg_stat_statements WHERE query ~ '^mutation'").fetchall() == [(40, True)]


def test_other_languages_are_counted_too(db, member) -> None:
    for _ in range(3):
        member.graphql("mutation { others }").raise_for_errors()
    assert set(db.sql(INNER)) == {
        ("{ note { id } }", "member", 3, 0),
        ("note.count_documents", "member", 3, 0),
        ("UPDATE note SET owner = owner WHERE id = $1", "member", 3, 6),
    }


def test_a_slow_statement_is_logged_with_its_line(db, member, caplog) -> None:
    for _ in range(3):  # the third takes the fast path
        db.queries.shared(Backends).history.slow_s = 0
        caplog.clear()
        member.graphql("mutation { touch }").raise_for_errors()
        *_, last, request = facts(caplog, "slow statement")
        assert (last["query"], last["line"]) == ("SELECT name FROM login WHERE token = $1", line_with("token = 't'"))
        assert request["query"] == "mutation { touch }" and "line" not in request


@pytest.mark.slow
def test_the_spans_of_statements_are_children_of_the_request(db, member) -> None:
    from opentelemetry.sdk.trace import TracerProvider, export
    from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

    provider, exporter = TracerProvider(), InMemorySpanExporter()
    provider.add_span_processor(export.SimpleSpanProcessor(exporter))
    db.trace(provider)
    member.graphql("mutation { touch }").raise_for_errors()
    *inner, request = exporter.get_finished_spans()
    assert [(span.name, span.parent.span_id) for span in inner] == [
        (name, request.context.span_id) for name in ("UPDATE", "SELECT", "SELECT")
    ]
    first = inner[0].attributes
    assert f"{first['code.file.path']}:{first['code.line.number']}" == line_with("UPDATE note SET")


@pytest.mark.parametrize(
    ("field", "line"),
    [
        ('mutation { run(text: "SELECT secret FROM note") }', "context.sql(text)"),
        ('mutation { run(text: "secret") }', "context.sql(text)"),
        ('mutation { run(text: "SELECT crash()") }', 'ValueError("secret")'),
        ('{ fail(how: "secret") }', '"secret"}[how]'),
        ('{ fail(how: "in GraphQL") }', "{ secret }"),
        ('{ fail(how: "in a library") }', "httpx.URL("),
        ('{ fail(how: "result") }', None),
    ],
)
def test_a_visitor_gets_only_the_id_of_a_mistake(member, caplog, field: str, line: str | None) -> None:
    (error,) = member.graphql(field).errors
    (logged,) = facts(caplog, "has failed")
    assert (error["message"], error["extensions"]) == ("internal error", {"code": "internal", "id": logged["id"]})
    assert logged.get("line") == (line and line_with(line))
    assert logged["id"] in caplog.text


def test_the_admin_and_the_log_get_the_message_of_a_wrong_statement(db, caplog) -> None:
    (error,) = db.graphql('mutation { run(text: "SELECT ownr FROM note") }').errors
    assert error["extensions"]["code"] == "undefined_column" and "ownr" in error["message"]
    assert facts(caplog, "has failed")[0]["message"] == error["message"]
    failed = facts(caplog, "statement failed")[0]
    assert (failed["query"], failed["line"]) == ("SELECT ownr FROM note", line_with("context.sql(text)"))


@pytest.mark.parametrize(
    ("field", "code"),
    [
        ('{ fail(how: "on purpose") }', "mine"),
        ('{ fail(how: "as the database") }', "undefined_table"),
        ('mutation { run(text: "SELECT refuse()") }', "raise_exception"),
        ("mutation { run(text: \"INSERT INTO note VALUES (7, 'p7')\") }", "unique_violation"),
        ("mutation { run(text: \"INSERT INTO note VALUES (0, 'p8')\") }", "insufficient_privilege"),
        ('mutation { run(text: "SELECT 1 / 0") }', "division_by_zero"),
    ],
)
def test_a_refusal_reaches_the_visitor(member, caplog, field: str, code: str) -> None:
    (error,) = member.graphql(field).errors
    assert error["extensions"]["code"] == code and "id" not in error["extensions"]
    assert not facts(caplog, "has failed")


def test_the_login_hook_is_counted_and_its_mistake_has_an_id(db, caplog) -> None:
    with web_server(app.asgi(db)) as client:
        for _ in range(20):
            assert client.post("/", json={"query": "{ __typename }"}, headers={"Cookie": "session=t"}).is_success
        message = client.post("/", json={"query": "{ __typename }"}).text
    (logged,) = facts(caplog, "the login hook has failed")
    assert logged["id"] in message and "session" not in message and logged["line"] == line_with("request.cookies[")
    assert set(db.sql("SELECT query, calls, errors FROM pg_stat_statements WHERE query ~ 'hook|^SELECT name'")) == {
        ("identify (login hook)", 20, 1),
        ("SELECT name FROM login WHERE token = $1", 20, 0),
    }


def test_a_login_hook_without_a_context_is_counted() -> None:
    own = App()

    @own.authenticate
    async def nobody(request: HTTPConnection) -> None: ...

    with phantomdb.open(":memory:", app=own) as db, web_server(own.asgi(db)) as client:
        assert client.post("/", json={"query": "{ __typename }"}).status_code == 401
        assert db.sql("SELECT query, calls FROM pg_stat_statements").fetchall() == [("nobody (login hook)", 1)]


# -------------------------------------------------------------------- plans


def test_the_admin_sees_the_plans_of_a_role(db) -> None:
    with db.transaction() as txn:
        txn.sql("""SET LOCAL ROLE member; SET LOCAL request.jwt.claims = '{"sub": "p7"}'""")
        assert "by_owner" in str(txn.sql("EXPLAIN SELECT id FROM note").fetchall())
        assert "Actual Rows: 5" in str(txn.sql("EXPLAIN ANALYZE SELECT id FROM note").fetchall())
        assert "by_owner" in str(txn.graphql(EXPLAINED["query"]).extensions)
        assert txn["note"].find().explain() and txn["note"].aggregate([{"$count": "n"}]).explain()


def test_the_admin_alone_sees_the_plans_of_a_function(db) -> None:
    with db.transaction() as txn:
        txn.sql("""SET LOCAL ROLE member; SET LOCAL request.jwt.claims = '{"sub": "p7"}'""")
        for _ in range(3):  # the third takes the fast path
            response = txn.graphql("query @explain { mine again: mine }")
            (statement,) = response.extensions["statements"]
            assert response.data == {"mine": 4, "again": 4}
            assert statement["line"] == line_with("WHERE id > ?") and "by_owner" in str(statement["plan"])
    assert not [query for query, *_ in db.sql(INNER) if "EXPLAIN" in query]
    db.sql("ALTER TABLE note DISABLE ROW LEVEL SECURITY")
    with db.session(role="reader") as reader:
        assert reader.graphql("query @explain { mine }").extensions == {"explain": {}}


def test_a_role_sees_no_plan_even_by_code_that_the_admin_calls(db, member) -> None:
    assert member.graphql(EXPLAINED["query"]).errors[0]["extensions"]["code"] == "insufficient_privilege"
    db.sql("CREATE SCHEMA AUTHORIZATION member")
    for name, rights in ("own", "DEFINER"), ("callers", "INVOKER"):
        db.sql(f"""SET LOCAL ROLE member;
            CREATE FUNCTION member.{name}() RETURNS text LANGUAGE plpgsql SECURITY {rights} AS $$ DECLARE plan text;
            BEGIN EXECUTE 'EXPLAIN SELECT * FROM public.note' INTO plan; RETURN plan; END $$""")
        for text in f"SELECT member.{name}()", f"SET LOCAL ROLE member; SELECT member.{name}()":
            with pytest.raises(errors.InsufficientPrivilege, match="hidden rows"):
                db.sql(text)


def test_the_header_opens_plans_for_its_own_request_alone(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path, app=app) as db:
        db.sql(SCHEMA)
        admin = {"Authorization": f"Bearer {keys.add(tmp_path, 'boss', Role.ADMIN)}"}
        with web_server(application(db)) as client:
            assert "by_owner" in client.post("/graphql", json=EXPLAINED, headers=admin | AS_MEMBER).text
            assert "hidden rows" in client.post("/graphql", json=EXPLAINED, headers={"Cookie": "session=t"}).text


# -------------------------------------------------------------------- in servers


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(("nodes", "workers"), [(1, "2"), (3, "0")])
def test_it_is_the_same_with_workers_and_on_a_sharded_cluster(
    tmp_path: Path, capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, nodes: int, workers: str
) -> None:
    monkeypatch.chdir(Path(__file__).parents[2])
    with ExitStack() as stack:
        servers: list[Server] = []
        for number in range(nodes):
            join = ["--join", servers[0].address] if servers else []
            servers.append(Server(tmp_path / str(number), "--app", f"{__name__}:app", "--workers", workers, *join))
            stack.callback(servers[-1].stop)
        db = stack.enter_context(phantomdb.connect(servers[0].url))
        db.sql(SCHEMA)
        if nodes > 1:
            eventually(lambda: len(status(servers[0])["nodes"]) == nodes)
            spread(servers[0])

        def post(server: Server, text: str) -> Any:
            headers = {"Cookie": "session=t"}
            return httpx.post(
                f"{server.http}/graphql", json={"query": text}, headers=headers, timeout=PATIENCE_S
            ).json()

        for server in servers:
            eventually(lambda server=server: "data" in post(server, "{ note { id } }"))
        db.sql("SELECT pg_stat_statements_reset()")
        for number in range(12):
            assert post(servers[number % nodes], "mutation { touch }") == {"data": {"touch": True}}
        counted = {query: calls for query, _, calls, _ in db.sql(INNER)}
        assert counted["SELECT notes()"] >= 12 and counted["SELECT name FROM login WHERE token = $1"] >= 24
        (error,) = post(servers[-1], 'mutation { run(text: "SELECT secret FROM note") }')["errors"]
        assert error["message"] == "internal error"
        plan = db.sql("""SET LOCAL ROLE member; SET LOCAL request.jwt.claims = '{"sub": "p7"}';
            EXPLAIN SELECT id FROM note""")
        assert "owner" in str(plan.fetchall())
    assert f'"id":"{error["extensions"]["id"]}","line":"{line_with("context.sql(text)")}"' in capfd.readouterr().err
