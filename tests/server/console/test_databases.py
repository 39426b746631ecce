"""The console acts on the database and the schema that it shows, though others have tables of the same names."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.server.console import SETUP, Browser, click, ready
from tests.support.server.served import Client, served

pytestmark = pytest.mark.long
PLACES = [(database, schema) for database in ("main", "trial") for schema in ("public", "old")]


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    with served(SETUP, below="/databases") as client:
        client.sql("CREATE DATABASE trial")
        for database, schema in PLACES:
            with client.service.database.session(database) as session:
                session.sql(f"CREATE SCHEMA IF NOT EXISTS {schema}; SET search_path = {schema}")
                for table in ("item", "place"):
                    session.sql(f"CREATE TABLE {table} (id serial PRIMARY KEY, text text)")
                    session.sql(f"INSERT INTO {table} (text) VALUES ('{database} {schema}')")
                session.collection("offer").insert_one({"_id": 1, "text": f"{database} {schema}"})
        yield client


@pytest.fixture(scope="module")
def browser(client: Client, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Browser]:
    found = Browser(str(client.base_url).rstrip("/"), tmp_path_factory.mktemp("chromium"))
    yield found
    found.driver.quit()


def shows(browser: Browser, text: str) -> None:
    browser.wait(text, lambda: any(text in row for row in browser.cells()))


def choose(browser: Browser, database: str) -> None:
    selector = f"#database [value={database}]"
    browser.wait("chooser", lambda: browser.driver.find_elements("css selector", selector))[0].click()
    browser.wait("link", lambda: database in browser.run("return document.getElementById('to-graphiql').href"))


@pytest.mark.parametrize(
    ("database", "schema", "name"), [("trial", "public", "offer"), ("main", "old", "offer"), ("trial", "old", "item")]
)
def test_a_page_reads_saves_changes_and_follows_its_own_rows(
    browser: Browser, client: Client, tmp_path: Path, database: str, schema: str, name: str
) -> None:
    def stored() -> dict[tuple[str, str], list[str | None]]:
        answers = {at: client.get(f"/databases/{at[0]}/schemas/{at[1]}/collections/{name}").json() for at in PLACES}
        return {at: [one.get("text") for one in answer["documents"]] for at, answer in answers.items()}

    before = stored()
    shows(ready(browser, f"/#/data/{database}/{schema}/{name}"), f"{database} {schema}")
    browser.wait("subscription", lambda: browser.run("return document.querySelector('.live').ariaPressed") == "true")
    change = {"filter": {}, "update": {"$set": {"text": "pushed"}}}
    client.post(f"/databases/{database}/schemas/{schema}/collections/{name}/update_many", json=change)
    shows(browser, "pushed")
    browser.press(browser.keys.RIGHT, browser.keys.ENTER)
    browser.with_control("a")
    browser.press('"edited"' if name == "offer" else "edited", browser.keys.ENTER)
    shows(browser, "edited")
    browser.driver.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path)})
    click(browser, "Export", ".foot")
    click(browser, "JSON")
    file = tmp_path / f"{name}.json"
    browser.wait("file", lambda: file.exists() and "edited" in file.read_text())
    click(browser, "New")
    click(browser, "Add", "dialog")
    browser.wait("new row", lambda: len(browser.cells()) == 2)
    assert stored() == {**before, (database, schema): ["edited", None]}
    assert not browser.problems()


def test_queries_run_in_the_chosen_database(browser: Browser) -> None:
    choose(ready(browser), "trial")
    browser.query("TABLE place")
    shows(browser, "trial public")
    browser.driver.refresh()
    shows(browser, "trial public")
    for language, text in (
        ("documents", "place.find()"),
        ("graphql", "{place{text}}"),
        ("graphql", "subscription{place{text}}"),
    ):
        for database, named in (("main", ""), ("trial", "&database=trial")):
            browser.run("location.hash = arguments[0]", f"#/query?language={language}&text={text}{named}")
            shows(browser, f"{database} public")
    click(browser, "GraphiQL")
    browser.wait("GraphiQL", lambda: "PhantomDB: trial" in browser.text() and "oldItem(limit" in browser.text())


def test_a_file_is_loaded_into_the_chosen_database(browser: Browser, tmp_path: Path) -> None:
    (file := tmp_path / "airline.csv").write_text("n,name\n1,Condor\n")
    choose(ready(browser, "/#/new"), "trial")
    browser.driver.find_element("css selector", "input[type=file]").send_keys(str(file))
    shows(browser, "Condor")
    click(browser, "Load")
    browser.wait("its page", lambda: browser.driver.current_url.endswith("#/data/trial/public/airline"))
    shows(browser, "Condor")
