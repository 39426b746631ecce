"""Each condition under which a follower runs a statement without asking the root's leader."""

from __future__ import annotations

import time
from math import inf
from types import SimpleNamespace

import pytest

from phantomdb.cluster._ext.leases import FollowerLeases, LockLease, RootLease


@pytest.fixture
def node() -> SimpleNamespace:
    """The parts of a follower whose leases hold."""
    log = SimpleNamespace(last=8)
    raft = SimpleNamespace(term=3, log=SimpleNamespace(replica=log))
    root = SimpleNamespace(raft=raft, visible=8, is_installing=False)
    term = SimpleNamespace(lease=LockLease(1e6, bool), number=3, is_over=False)
    server = SimpleNamespace(failure=None, differs=False, takes_newcomers=True)
    on_root = RootLease(root, time.monotonic)
    on_root.renew(3, inf)
    hold = FollowerLeases(on_root, server, server, lambda: server.takes_newcomers).hold
    assert hold(term, False)
    return SimpleNamespace(log=log, raft=raft, root=root, term=term, server=server, on_root=on_root, hold=hold)


@pytest.mark.parametrize(
    ("part", "field", "value"),
    [
        ("raft", "term", 4),
        ("root", "is_installing", True),
        ("on_root", "is_behind", True),
        ("term", "number", 2),
        ("term", "is_over", True),
        ("term", "lease", LockLease(-1, bool)),
        ("server", "failure", OSError()),
        ("server", "differs", True),
    ],
)
def test_a_change_ends_the_leases_even_for_a_transaction_with_a_grant(
    node: SimpleNamespace, part: str, field: str, value: object
) -> None:
    setattr(getattr(node, part), field, value)
    assert not node.hold(node.term, True, has_grant=True)


@pytest.mark.parametrize(("last", "until"), [(10, inf), (8, 0)])
def test_a_grant_makes_up_for_an_open_entry_and_for_a_lease_that_has_run_out(
    node: SimpleNamespace, last: int, until: float
) -> None:
    node.log.last = last
    node.on_root.renew(3, until)
    assert not node.hold(node.term, True) and node.hold(node.term, True, has_grant=True)


def test_only_open_transactions_go_on_at_a_node_that_takes_no_newcomers(node: SimpleNamespace) -> None:
    node.server.takes_newcomers = False
    assert node.hold(node.term, True) and not node.hold(node.term, False)


def test_a_session_without_a_term_has_no_leases(node: SimpleNamespace) -> None:
    assert not node.hold(None, True, has_grant=True)
