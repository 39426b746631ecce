"""The query page runs what the user has asked for, once, and nothing else."""

from urllib.parse import urlencode

import pytest

from tests.support.server.console import SETUP, click, double_click, ready
from tests.support.server.served import served

pytestmark = [pytest.mark.slow, pytest.mark.variants("firefox")]
ACCOUNTS = """
CREATE TABLE account (id serial PRIMARY KEY, money integer);
CREATE FUNCTION pay(n integer) RETURNS integer LANGUAGE sql AS 'UPDATE account SET money = money - n RETURNING money'"""
UNCHANGED = [[100], [100]]


@pytest.fixture(scope="module")
def client():
    with served(SETUP + ACCOUNTS) as found:
        yield found


@pytest.fixture
def money(client):
    client.sql("TRUNCATE account RESTART IDENTITY; INSERT INTO account (money) VALUES (100), (100)")
    return lambda: client.rows("SELECT money FROM account ORDER BY id")


def link(text, language="sql", **more):
    return f"/#/query?{urlencode({'language': language, 'text': text, **more})}"


def is_idle(browser):
    return browser.run("return !document.querySelector('.query .main').ariaDisabled")


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("SELECT * FROM account; DELETE FROM account WHERE id = 2", "A plan is of one statement"),
        ("SELECT pay(10)", "planned, not run"),
        ("DELETE FROM account", "planned, not run"),
    ],
)
def test_a_plan_changes_nothing(browser, money, text, shown):
    ready(browser).write(text)
    click(browser, "Plan")
    browser.shows(shown)
    assert money() == UNCHANGED


def test_the_statement_at_the_cursor_is_the_whole_routine(browser, client, money):
    text = "SELECT '🦊';\nCREATE PROCEDURE wipe() BEGIN ATOMIC\n  SELECT 1;\n  DELETE FROM account;\nEND;\nSELECT 2"
    ready(browser).write(text, text.index("FROM account"))
    browser.with_control(browser.keys.ENTER)
    browser.shows("CREATE PROCEDURE ·")
    assert money() == UNCHANGED
    client.sql("DROP PROCEDURE wipe")


def test_a_link_waits_for_run_unless_it_only_reads(browser, client, money):
    with client.service.database.session() as other:
        other.sql("BEGIN")
        [(pid,)] = other.sql("SELECT pg_backend_pid()").fetchall()
        ready(browser, link(f"SELECT pg_terminate_backend({pid})")).shows("waits for Run")
        other.sql("COMMIT")
    ready(browser, link("mutation { deleteAccount(where: {}) { id } }", "graphql")).shows("waits for Run")
    ready(browser, link("# no mutation\n{ account { money } }", "graphql"))
    browser.wait("rows", lambda: len(browser.cells()) == 2)
    ready(browser, link("SELECT pay(10)")).shows("waits for Run")
    assert money() == UNCHANGED
    click(browser, "Run")
    browser.wait("payment", lambda: money() == [[90], [90]])


def test_a_comment_does_not_make_a_query_a_write(browser, money):
    text = "-- before the update;\nSELECT money FROM account"
    ready(browser, link(text)).wait("rows", lambda: len(browser.cells()) == 2)
    click(browser, "Plan")
    browser.wait("plan", lambda: browser.run("return document.querySelector('[role=treeitem]')"))
    assert "not run" not in browser.text()


def test_a_double_click_on_run_runs_once(browser, money):
    ready(browser).write("INSERT INTO account (money) VALUES (1)")
    double_click(browser, "Run", between=lambda: "INSERT 1" in browser.text())
    browser.wait("end", lambda: "INSERT 1" in browser.text() and is_idle(browser))
    assert money() == [*UNCHANGED, [1]] and "Stopped" not in browser.text()


def test_run_takes_no_press_while_its_request_is_under_way(browser, client, money):
    ready(browser).write("INSERT INTO account (money) SELECT 1 FROM pg_advisory_xact_lock(1)")
    with client.service.database.session() as other:
        other.sql("BEGIN; SELECT pg_advisory_xact_lock(1)")
        click(browser, "Run")
        browser.wait("the wait", lambda: client.rows("SELECT 1 FROM pg_locks WHERE NOT granted"))
        browser.run("window.sent = 0; const send = fetch; window.fetch = (...all) => { sent++; return send(...all) }")
        click(browser, "Run")
        click(browser, "Plan")
        browser.with_control(browser.keys.ENTER)
        assert browser.run("return sent") == 0
        other.sql("COMMIT")
    browser.shows("INSERT 1")
    assert money() == [*UNCHANGED, [1]]


def test_stopped_is_said_only_of_what_cannot_have_committed(browser, client, money):
    sleeps = "SELECT 1 FROM pg_stat_activity WHERE query LIKE '%sleep(%' AND pid <> pg_backend_pid()"
    ready(browser).write("INSERT INTO account (money) VALUES (1); COMMIT; SELECT pg_sleep(100)")
    click(browser, "Run")
    browser.wait("commit", lambda: len(money()) == 3 and client.rows(sleeps))
    click(browser, "Stop")
    browser.shows("it is committed")
    assert "Stopped" not in browser.text()
    browser.wait("its end", lambda: not client.rows(sleeps))

    ready(browser, link("# live\nsubscription { account { money } }", "graphql"))
    browser.wait("rows", lambda: len(browser.cells()) == 3)
    click(browser, "Stop")
    browser.shows("Stopped")


def test_a_double_click_does_not_answer_a_confirmation(browser):
    """The confirming button is moved under the mouse, as a window of some size would have it."""
    ready(browser, "/#/server/statements").shows("Reset")
    browser.run("""
        new MutationObserver(() => {
            const style = document.querySelector("dialog .main")?.style
            if (style) Object.assign(style, {position: "fixed", inset: 0, height: "100vh"})
        }).observe(document.body, {childList: true})""")
    double_click(browser, "Reset")
    assert browser.run("return document.querySelector('dialog[open] .main').ariaDisabled") is None


@pytest.mark.parametrize(
    "text",
    [
        "CREATE TABLE {} (id integer); INSERT INTO {} VALUES (1)",
        "CREATE TABLE {} (id integer); COMMIT; SELECT 1 / 0",
    ],
)
def test_the_side_bar_follows_a_query_that_creates_a_table(browser, client, text):
    ready(browser).write(text.replace("{}", "newcomer"))
    click(browser, "Run")
    browser.wait("link", lambda: browser.run("return document.querySelector('#catalog [title=newcomer]')"))
    client.sql("DROP TABLE newcomer")
