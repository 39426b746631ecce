"""The operator's pages say what is so: who waits, and whether the backups are there."""

from concurrent.futures import ThreadPoolExecutor

import pytest

import phantomdb
from phantomdb.query.errors import StatementCancelled
from phantomdb.server.backups import schedule
from tests.support.server.console import click
from tests.support.server.served import served
from tests.support.waiting import until

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def archive(tmp_path_factory):
    return tmp_path_factory.mktemp("backups") / "place"


@pytest.fixture(scope="module")
def client(archive):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(schedule, "CHECK_EVERY", 10**6)  # no listing comes by itself
        with served(backup_to=str(archive), backup_changes_s=0.1) as found:
            yield found


def test_activity_lists_and_cancels_a_text_that_waits_between_its_attempts(browser, client):
    text = "SET lock_timeout=0; UPDATE item SET name = 'waiter' WHERE id = 1"
    with ThreadPoolExecutor() as pool, client.service.database.session() as holder:
        holder.sql("BEGIN ISOLATION LEVEL READ COMMITTED; UPDATE item SET name = 'holder' WHERE id = 1")
        waiting = pool.submit(client.post, "/sql", json={"sql": text})
        browser.open("/#/server/activity")
        browser.shows(text, f"waits for {holder.backend.number}")
        click(browser, "Cancel")
        assert waiting.result().json()["error"]["code"] == StatementCancelled.code


def test_the_lock_timeout_of_a_text_holds_between_its_attempts(client):
    with client.service.database.session() as holder:
        holder.sql("BEGIN ISOLATION LEVEL READ COMMITTED; UPDATE item SET name = 'holder' WHERE id = 1")
        error = client.sql("SET lock_timeout = 50; UPDATE item SET name = 'waiter' WHERE id = 1", status=409)
    assert "waited 0.05 s" in error["message"]


def test_backups_that_were_moved_away_are_a_failure_until_the_next_base(browser, client, archive):
    browser.open("/#/backups")
    browser.shows("had every commit")
    archive.rename(archive.with_name("elsewhere"))
    browser.shows("have disappeared", "A new base was taken")
    assert "had every commit" not in browser.text()
    assert "have disappeared" in client.get("/backups").json()["loss"] and any(archive.glob("*-base-*"))
    until(lambda: not client.get("/backups").json()["is_base_running"])
    client.post("/backups")
    browser.shows("had every commit")


def test_a_failed_job_shows_its_error_and_is_run_again_or_deleted(browser, client):
    app, database, calls = phantomdb.App(), client.service.database, []

    @app.job(retries=0, concurrency=1, name="it's <b>")
    def mail(db, to: str):
        calls.append(to)
        if calls.count(to) == 1:
            raise ValueError(f"no mailbox of {to}")

    browser.open("/#/server/jobs")
    browser.shows("There are none")
    app.start(database)
    for to in "ada", "bob", "cyd", "dan":
        app.enqueue(database, mail, to=to)
    browser.shows("it's <b>", "ValueError: no mailbox of dan", '{"to":"ada"}')
    click(browser, "Run again", "tr:has([aria-label='Delete 1'])")
    until(lambda: len(calls) == 5)
    click(browser, "Delete", "tr:has([aria-label='Delete 2'])")
    click(browser, "Delete it")
    browser.shows("Deleted")
    click(browser, "Run all again")
    click(browser, "Run them")
    until(lambda: not database.sql("SELECT count(*) FROM job.queue").scalar())
    assert calls[4:] == ["ada", "cyd", "dan"] and not browser.problems()
