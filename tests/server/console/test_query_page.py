"""The query page's charts and completion, and the way past the page's frame."""

import itertools

import pytest

from tests.support.server.console import SETUP, click, ready
from tests.support.server.served import served

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def client():
    with served(SETUP) as found:
        yield found


def charted(browser, text):
    """What uPlot has drawn: the places within its scale as UTC, which its axis shows, and their values."""
    ready(browser).write(text)
    # uPlot keeps no list of its plots, so this catches the next object that is given their method.
    browser.run("""Object.defineProperty(Object.prototype, "redraw", {configurable: true,
        set(value) { delete Object.prototype.redraw; this.redraw = value; window.plot = this }})""")
    click(browser, "Run")
    click(browser, "Chart")
    script = """const {min, max} = window.plot?.scales.x ?? {}
        return min != null && plot.data[0].map((at, index) => [at, plot.data[1][index]])
            .filter(([at]) => min <= at && at <= max)
            .map(([at, value]) => [new Date(at * 1000).toISOString(), value])"""
    return browser.wait("chart", lambda: browser.run(script))


def test_a_chart_has_all_days_of_an_unordered_result(browser):
    days = charted(browser, "SELECT date '2020-01-01' + n, n FROM unnest(ARRAY[1, 5, 0, 2, 3, 4]) n")
    assert days == [[f"2020-01-0{n + 1}T00:00:00.000Z", n] for n in range(6)]


@pytest.mark.parametrize("type_", ["timestamp", "timestamptz"])
def test_a_chart_has_the_times_of_the_table_in_any_zone(browser, type_):
    browser.driver.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Tokyo"})
    times = charted(browser, f"VALUES ({type_} '2020-01-01 10:00', 1), ('2020-01-01 11:00:00.5', 2)")
    assert times == [["2020-01-01T10:00:00.000Z", 1], ["2020-01-01T11:00:00.500Z", 2]]


@pytest.mark.parametrize(
    ("before", "typed", "after", "first"),
    [
        ("SELECT ", "de", " FROM flight", "delay"),
        ("SELECT * FROM flight WHERE ", "ca", "", "carrier"),
        ("", "dele", "", "DELETE"),
    ],
)
def test_columns_are_offered_before_keywords(browser, before, typed, after, first):
    """The editor asks for completions once after typing, and on a busy machine may get none, so this types again."""
    ready(browser)
    listed = "return document.querySelector('.editor').shadowRoot.querySelector('.cm-completionLabel')?.textContent"
    polls = itertools.count()

    def is_first():
        if next(polls) % 50 == 0:
            browser.write(before + after, len(before))
            browser.press(typed)
        return browser.run(listed) == first

    browser.wait(first, is_first)


def test_the_skip_link_stays_on_its_page(browser):
    ready(browser, "/#/server/roles").shows("Grants")
    browser.run("document.querySelector('.skip').focus()")
    browser.press(browser.keys.ENTER)
    assert browser.run("return [location.hash, document.activeElement.id]") == ["#/server/roles", "page"]


def test_the_axis_of_a_chart_has_the_hour_that_the_browsers_zone_skips(browser):
    browser.driver.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": "America/Los_Angeles"})
    charted(browser, "VALUES (timestamp '2024-03-10 01:00', 1), ('2024-03-10 04:00', 2)")
    labels = browser.run("return plot.axes[0].values(plot, [Date.parse('2024-03-10T02:30Z') / 1000], 0, 90, 1800)")
    assert labels == ["2024-03-10\n02:30"]


def test_an_answer_shows_values_as_sql_writes_them(browser):
    ready(browser).write("""SELECT '"5"'::jsonb, 'null'::jsonb, NULL::jsonb, 0.1::real, '{"b":1,"1":2.50}'::json""")
    click(browser, "Run")
    assert browser.wait("the row", browser.cells) == [['"5"', "null", "null", "0.1", '{"b":1,"1":2.50}']]
    are_null = "return [...document.querySelectorAll('.grid td')].map(cell => cell.classList.contains('null'))"
    assert browser.run(are_null) == [False, False, True, False, False]


def test_back_leaves_no_answer_of_another_statement(browser):
    ready(browser).write("DELETE FROM flight")
    click(browser, "Plan")
    browser.shows("planned, not run")
    browser.wait("an idle button", lambda: browser.run("return !document.querySelector('.query .main').ariaDisabled"))
    browser.write("SELECT 42")
    click(browser, "Run")
    browser.wait("the row", browser.cells)
    browser.driver.back()
    browser.shows("waits for Run")
    assert browser.cells() == []
