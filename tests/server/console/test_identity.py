"""Keys and "Run as", in the console and in GraphiQL: an answer is that of the role which the page names."""

import json

import pytest
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import connect

from phantomdb.server import keys
from tests.support.server.console import click
from tests.support.server.served import served

pytestmark = pytest.mark.slow
SETUP = """
CREATE TABLE note (id integer PRIMARY KEY, owner text);
INSERT INTO note VALUES (1, 'ada'), (2, 'zoë');
CREATE ROLE member; GRANT SELECT ON note TO member; ALTER TABLE note ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON note TO member USING (owner = current_setting('request.jwt.claims', true)::jsonb ->> 'sub')"""
CLAIMS = '{"sub": "zoë"}'
ZOE = {"PhantomDB-Role": "member", "PhantomDB-Claims": CLAIMS}
HER_NOTES = {"data": {"note": [{"owner": "zoë"}]}}
SUBSCRIPTION = "subscription { note { owner } }"


@pytest.fixture(scope="module")
def client(tmp_path_factory):
    folder = tmp_path_factory.mktemp("keys")
    made = {"boss": keys.add(folder, "boss", "admin"), "clerk": keys.add(folder, "clerk", "writer")}
    with served(SETUP, keys_folder=str(folder)) as found:
        found.keys = made
        yield found


def enter(browser, key):
    field = browser.wait("question", lambda: browser.driver.find_elements("css selector", "dialog[open] #key"))[0]
    field.clear()
    field.send_keys(key, browser.keys.ENTER)


def run_as_zoe(browser):
    click(browser, "Run as…")
    browser.press("member", browser.keys.TAB, CLAIMS)
    click(browser, "Go on")


def owners(browser, *names):
    browser.wait(f"rows of {names}", lambda: browser.cells() == [[name] for name in names])


def test_a_key_is_asked_for_until_it_is_right_and_shown_until_signing_out(browser, client):
    browser.open()
    enter(browser, "schlüssel…")
    browser.shows("No key has the character “ü”")
    enter(browser, "wrong")
    browser.shows("does not accept this key")
    enter(browser, f" {client.keys['clerk']}\N{NO-BREAK SPACE}")
    browser.shows("note")
    click(browser, "Key: clerk")
    browser.shows("the key clerk, with the role writer")
    click(browser, "Sign out")
    browser.shows("requires a key")
    assert "note" not in browser.text() and "clerk" not in browser.text()


def test_a_key_in_a_link_is_taken_out_of_the_address(browser, client):
    browser.open(f"/#key={client.keys['boss']}")
    browser.shows("Key: boss", "note")
    browser.run("location.hash = arguments[0]", f"#key={client.keys['clerk']}")
    browser.shows("Key: clerk", "note")
    assert "key" not in browser.driver.current_url


@pytest.mark.parametrize(
    ("language", "text"), [("sql", "SELECT owner FROM note ORDER BY 1"), ("graphql", SUBSCRIPTION)]
)
def test_run_as_changes_the_answer_and_outlasts_a_reload(browser, client, language, text):
    browser.open(f"/#/query?language={language}&text={text}")
    enter(browser, client.keys["boss"])
    owners(browser, "ada", "zoë")
    run_as_zoe(browser)
    owners(browser, "zoë")
    browser.driver.refresh()
    owners(browser, "zoë")
    browser.shows("As member", "Key: boss")


def executed(browser, query, headers=""):
    editors = "return [...document.querySelectorAll('.graphiql-editor .CodeMirror')]"
    browser.wait("editors", lambda: len(browser.run(editors)) == 3)
    browser.run(
        """const [query, , headers] = arguments[0].map(one => one.CodeMirror)
        query.setValue(arguments[1])
        headers.setValue(arguments[2])""",
        browser.run(editors),
        query,
        headers,
    )
    stored = "return localStorage.getItem('graphiql:query')"  # once GraphiQL has parsed it
    browser.wait("parsing", lambda: browser.run(stored) == query)
    browser.run("document.querySelector('.graphiql-execute-button').click()")
    result = "return document.querySelector('.result-window .CodeMirror').CodeMirror.getValue()"
    return json.loads(browser.wait("result", lambda: browser.run(result)))


def test_graphiql_asks_for_a_key_and_subscribes_with_its_headers(browser, client):
    browser.open("/graphiql")
    enter(browser, client.keys["boss"])
    browser.shows("Key: boss", "note(limit")
    assert executed(browser, SUBSCRIPTION, json.dumps(ZOE)) == HER_NOTES


@pytest.mark.parametrize("query", ["{ note { owner } }", SUBSCRIPTION])
def test_graphiql_runs_as_a_role(browser, client, query):
    browser.open(f"/databases/main/graphiql#key={client.keys['boss']}")
    browser.shows("Key: boss")
    browser.run("window.isBefore = true")
    run_as_zoe(browser)
    browser.wait("reload", lambda: browser.run("return !window.isBefore"))
    browser.shows("As member")
    assert executed(browser, query) == HER_NOTES


@pytest.mark.parametrize(
    ("key", "of_request", "of_message", "outcome"),
    [
        ("boss", {}, ZOE, HER_NOTES),
        ("boss", {}, {"headers": ZOE}, HER_NOTES),
        ("boss", {**ZOE, "PhantomDB-Claims": json.dumps(json.loads(CLAIMS))}, {}, HER_NOTES),
        ("boss", {}, {"PhantomDB-Role": ["member"]}, 4400),
        ("clerk", {}, {"PhantomDB-Role": "admin"}, 4403),
    ],
)
def test_a_websocket_runs_as_the_role_that_an_admin_names(client, key, of_request, of_message, outcome):
    url = f"ws://{client.base_url.netloc.decode()}/graphql"
    with connect(url, subprotocols=["graphql-transport-ws"], additional_headers=of_request) as socket:
        payload = {"Authorization": f"Bearer {client.keys[key]}", **of_message}
        socket.send(json.dumps({"type": "connection_init", "payload": payload}))
        try:
            socket.recv(60)
            socket.send(json.dumps({"id": "1", "type": "subscribe", "payload": {"query": SUBSCRIPTION}}))
            found = json.loads(socket.recv(60))["payload"]
        except ConnectionClosed as closed:
            found = closed.rcvd.code
    assert found == outcome
