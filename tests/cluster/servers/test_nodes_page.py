"""The console's page of a cluster's nodes, in Chromium."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cluster.servers import Server, are_equal, eventually, spread, status
from tests.support.server.console import Browser


@pytest.fixture
def browser(tmp_path: Path) -> Iterator[Browser]:
    """At a node that does not lead."""
    servers = [Server(tmp_path / "1")]
    found = None
    try:
        servers += [Server(tmp_path / name, "--join", servers[0].address) for name in ("2", "3")]
        eventually(lambda: are_equal(servers[0], 3))
        found = Browser(servers[1].http, tmp_path / "chromium", 320, 800)
        found.servers = servers  # type: ignore[attr-defined]
        yield found
    finally:
        if found is not None:
            found.driver.quit()
        for server in servers:
            server.kill()


@pytest.mark.long
def test_the_nodes_page_transfers_leadership_on_a_click(browser: Browser) -> None:
    browser.open("/#/nodes")
    browser.wait("nodes", lambda: "Survives the failure of 1 node." in browser.text())
    assert browser.run("return document.querySelector('.nodes').scrollWidth") <= 320
    browser.run("document.querySelector('[aria-label=\"Let node 3 lead\"]').click()")
    leader = "return document.querySelector('.leader [data-label=Node] span').textContent"
    browser.wait("new leader", lambda: browser.run(leader) == "3")
    assert status(browser.servers[0])["leader"] == 3  # type: ignore[attr-defined]


@pytest.mark.long
def test_groups_are_shown_by_node(browser: Browser) -> None:
    spread(browser.servers[0])  # type: ignore[attr-defined]
    browser.open("/#/nodes")
    browser.wait("groups", lambda: "have 3 replicas, and survive the failure of 1 node." in browser.text())
    assert (
        browser.run(
            "return [...document.querySelectorAll('.groups tbody tr')].map("
            "row => [...row.querySelectorAll('.replica')].map(cell => cell.textContent).sort())"
        )
        == [["holds", "holds", "leads"]] * 4
    )
    assert browser.run("return document.querySelector('.nodes').scrollWidth") <= 320
    browser.servers[2].process.kill()  # type: ignore[attr-defined]
    browser.wait("a silent node", lambda: browser.run("return document.querySelectorAll('.troubled').length") == 4)
    browser.wait("the warning", lambda: "Sharded tables survive no further failure." in browser.text())
    browser.wait("the reason", lambda: "Held up: node 3 does not answer; after 300 s its replicas" in browser.text())
    browser.run("""void import("/console/groups.js").then(({GroupsView}) => fetch("/cluster").then(async answer => {
        const view = new GroupsView(), cluster = await answer.json()
        Object.assign(cluster.spread.balance, {
            draining: [2], moves: [{group: 8, source: 2, target: 4, copied: 1024, bytes: 4096}],
            splits: [{group: 16, new_group: 20, step: "electing"}]})
        view.fill(cluster)
        window.shown = [...view.moves.children].slice(0, 3).map(item => item.textContent)
    }))""")
    browser.wait("a move", lambda: browser.run("return window.shown"))
    assert browser.run("return window.shown") == [
        "Node 2 is being drained; shards left: 4.",
        "Shard 8 moves from node 2 to node 4: 1.0 KiB of 4.0 KiB",
        "Shard 16 splits into 16 and 20, which elects its leader",
    ]


@pytest.mark.slow
@pytest.mark.heavy
def test_the_page_tells_what_is_known_after_nodes_are_killed(browser: Browser) -> None:
    first, own, third = browser.servers  # type: ignore[attr-defined]
    states = "return [...document.querySelectorAll('.members .state')].map(one => one.textContent.split(' for')[0])"
    browser.open("/#/nodes")
    browser.shows("Survives the failure of 1 node.")
    first.process.kill()
    third.process.kill()
    browser.shows("No leader")
    browser.open("/#/nodes")
    browser.wait("its own view", lambda: browser.run(states) == ["not", "yes", "not"])
    browser.wait("the link", lambda: browser.run("return !document.getElementById('to-nodes').hidden"))
    own.process.kill()
    browser.shows("does not answer", "Below is what was known at")
    assert browser.run(states) == ["not known"] * 3
