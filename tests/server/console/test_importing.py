"""A file becomes a table in the console, as its preview has shown."""

import pytest

from tests.support.server.console import SETUP, click, ready
from tests.support.server.grid import confirm, edit, facts
from tests.support.server.served import served

pytestmark = [pytest.mark.slow, pytest.mark.variants("firefox")]


@pytest.fixture(scope="module")
def client():
    with served(SETUP) as found:
        yield found


@pytest.fixture
def choose(browser, tmp_path):
    def choose(name, content):
        (tmp_path / name).write_bytes(content)
        ready(browser, "/#/new").driver.find_element("css selector", "input[type=file]").send_keys(str(tmp_path / name))
        browser.wait("an answer", lambda: browser.cells() or problem(browser))

    return choose


def problem(browser):
    return browser.run("return document.querySelector('.new .problem').textContent")


def select(browser, name, value):
    script = """const one = document.getElementById(arguments[0])
        one.value = arguments[1]
        one.dispatchEvent(new Event("change"))"""
    browser.run(script, name, value)


def loaded(browser, table):
    browser.wait(table, lambda: browser.run("return document.querySelector('.data h1')?.textContent") == table)
    browser.wait("rows", lambda: facts(browser))


def test_the_preview_shows_types_and_offers_a_key(browser, client, choose):
    choose("stock.csv", b"shop,day,amount\nUlm,2024-01-31,1\nUlm,2024-02-01,2\n")
    types = browser.run("return [...document.querySelectorAll('.grid thead small')].map(one => one.textContent)")
    for label in ("shop", "day", "Load"):
        click(browser, label, ".new form")
    loaded(browser, "stock")
    assert types == [column["type"] for column in client.sql("TABLE stock")["columns"]] and types[1] == "date"
    assert not edit(browser, 1, "amount", "5")
    assert client.rows("SELECT amount FROM stock ORDER BY day") == [[1], [5]]


def test_a_click_on_load_right_after_renaming_counts(browser, choose):
    choose("first.csv", b"a,b\n1,2\n")
    browser.driver.find_element("id", "table").send_keys("_renamed")
    browser.driver.find_element("css selector", ".new .main").click()
    loaded(browser, "first_renamed")


def test_all_rows_are_replaced_only_after_a_confirmation(browser, client, choose):
    client.sql("CREATE TABLE price AS SELECT 1 AS n")
    choose("price.csv", b"n\n2\n")
    select(browser, "mode", "replace")
    click(browser, "Load", "form")
    assert "Replace the rows of price?" in browser.text()
    assert not confirm(browser, "Cancel") and client.rows("TABLE price") == [[1]]
    click(browser, "Load", "form")
    click(browser, "Replace them", "dialog")
    loaded(browser, "price")
    assert browser.cells() == [["2"]]


def test_the_encoding_is_utf_8_unless_another_is_chosen(browser, client, choose):
    choose("greek.csv", "id,name\n1,Αθήνα\n".encode("cp1253"))
    assert "UTF" in problem(browser) and "--" not in problem(browser)
    select(browser, "encoding", "cp1253")
    browser.wait("the preview", lambda: browser.cells() == [["1", "Αθήνα"]])
    click(browser, "Load", "form")
    loaded(browser, "greek")
    assert client.rows("SELECT name FROM greek") == [["Αθήνα"]]


def test_messages_name_only_what_the_page_offers(browser, client, choose):
    choose("airline.csv", b"code,title\nZZ,Zed\n")
    click(browser, "Load", "form")
    assert "--" not in browser.wait("a refusal", lambda: problem(browser)) and "already exists" in problem(browser)
    select(browser, "mode", "append")
    browser.wait("another", lambda: 'no column "code"' in problem(browser))
    assert "--" not in problem(browser)
    browser.driver.find_element("css selector", ".new .bar input").send_keys("carrier,name", browser.keys.ENTER)
    browser.wait("the preview", lambda: browser.cells() == [["ZZ", "Zed"]])
    click(browser, "Load", "form")
    loaded(browser, "airline")
    assert client.rows("SELECT name FROM airline WHERE carrier = 'ZZ'") == [["Zed"]]
