"""The operator's pages of the console, and the routes and headers that they use."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from phantomdb.query.errors import StatementCancelled
from phantomdb.server import keys
from tests.support.server.console import Browser
from tests.support.server.served import Client, served

SETUP = """
CREATE TABLE note (id integer PRIMARY KEY, owner text, stars integer CONSTRAINT few CHECK (stars < 6));
INSERT INTO note VALUES (1, 'ada', 5), (2, 'zoë', 3);
CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
CREATE TRIGGER kept BEFORE UPDATE ON note FOR EACH ROW WHEN (NEW.stars > 1) EXECUTE FUNCTION keep();
CREATE ROLE member; GRANT SELECT, UPDATE ON note TO member; ALTER TABLE note ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON note TO member USING (owner = current_setting('request.jwt.claims', true)::jsonb ->> 'sub')"""
ADA = {"PhantomDB-Role": "member", "PhantomDB-Claims": '{"sub": "ada"}'}


@pytest.fixture
def client() -> Iterator[Client]:
    with served(SETUP) as one:
        yield one


def test_an_admin_runs_as_a_role(client: Client) -> None:
    assert client.rows("SELECT id, current_user FROM note", headers=ADA) == [[1, "member"]]
    assert client.post("/graphql", json={"query": "{ note { id } }"}, headers=ADA).json() == {
        "data": {"note": [{"id": 1}]}
    }
    assert client.get("/keys", headers=ADA).status_code == 403
    for wrong in ({"PhantomDB-Claims": "{}"}, ADA | {"PhantomDB-Claims": "[1]"}, {"PhantomDB-Role": "nobody"}):
        assert client.post("/sql", json={"sql": "TABLE note"}, headers=wrong).is_client_error


@pytest.mark.slow
def test_only_an_admin_lists_keys_and_takes_roles(tmp_path: Path) -> None:
    admin, writer = [{"Authorization": f"Bearer {keys.add(tmp_path, role, role)}"} for role in ("admin", "writer")]
    with served(SETUP, keys_folder=str(tmp_path)) as client:
        assert [sorted(key) for key in client.get("/keys", headers=admin).json()["keys"]] == [
            ["created", "name", "role"]
        ] * 2
        assert client.get("/keys", headers=writer).status_code == 403
        client.sql("SELECT 1", headers=writer | {"PhantomDB-Role": "admin"}, status=403)
        assert client.rows("SELECT id FROM note", headers=admin | ADA) == [[1]]


@pytest.mark.long
def test_the_activity_page_cancels_a_statement(client: Client, tmp_path: Path) -> None:
    browser = Browser(str(client.base_url).rstrip("/"), tmp_path / "profile")

    def shows(name: str, *texts: str) -> None:
        browser.wait(name, lambda: all(text in browser.text() for text in texts))
        browser.driver.save_screenshot(str(tmp_path / f"{name}.png"))

    def click(label: str) -> None:
        browser.wait(
            label,
            lambda: browser.run(
                "const found = [...document.querySelectorAll('button')].find(one => one.textContent === arguments[0]);"
                "found?.click(); return Boolean(found)",
                label,
            ),
        )

    try:
        browser.open("/#/server")
        shows("idle", "Nothing runs")
        with ThreadPoolExecutor() as pool:
            running = pool.submit(client.service.database.sql, 'SELECT pg_sleep(120) AS "<b>report</b>"')
            shows("activity", "<b>report</b>", "active")
            click("Cancel")
            assert isinstance(running.exception(60), StatementCancelled)
        browser.open("/#/server/statements")
        shows("statements", "SELECT pg_sleep($1)")
        browser.open("/#/server/roles")
        shows("roles", "member", "SELECT, UPDATE", "Keys")
        browser.run("document.querySelector('a[href$=\"access/member\"]').click()")
        shows("access", "public.note", "policy own FOR ALL USING", "USAGE through PUBLIC", "/graphql note")
        browser.open("/#/data/main/public/note?tab=made")
        shows("structure", "CHECK (stars < 6)", "BEFORE UPDATE ON note", "FOR ALL TO member USING")

        browser.open("/#/query")
        click("Run as…")
        browser.press("member", browser.keys.TAB, '{"sub": "zoë"}')
        shows("run_as", "Claims")
        click("Go on")
        browser.run("location.hash = '#/query?language=sql&text=SELECT owner FROM note'")
        browser.wait("her rows", lambda: [row[-1] for row in browser.cells()] == ["zoë"])
        shows("as_member", "As member")

        browser.open("/graphiql")
        browser.wait("button", lambda: browser.run("return document.querySelector('.graphiql-editor .CodeMirror')"))
        browser.run("document.querySelector('.graphiql-execute-button').click()")
        shows("graphiql", '"ada"')
        assert not browser.problems()
    finally:
        browser.driver.quit()
