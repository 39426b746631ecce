"""Each condition under which a follower runs a statement without asking the root's leader."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import closing
from math import inf
from types import SimpleNamespace

import pytest

from phantomdb.cluster._ext import FollowerLeases, LockLease, RootLease
from phantomdb.cluster.replica import LocalReplica
from tests.support.storage.replicas import Node


@pytest.fixture
def node() -> Iterator[SimpleNamespace]:
    """The parts of a follower whose leases hold."""
    with closing(Node()) as store:
        root, raft = LocalReplica.__new__(LocalReplica), SimpleNamespace(term=3)
        root.raft, root.log, root.visible, root._paused_term = raft, store.log, store.lead(3), 3
        root.is_installing, root.is_recovering, root._paused_until, root._now = False, False, -inf, time.monotonic
        term = SimpleNamespace(lease=LockLease(1e6, bool), number=3, is_over=False)
        server = SimpleNamespace(failure=None, differs=False, fault=None)
        on_root = RootLease(root, time.monotonic)
        on_root.renew(3, inf)
        hold = FollowerLeases(on_root, server, server, server, lambda: server.fault == "clock").hold
        assert hold(term, False)
        yield SimpleNamespace(raft=raft, root=root, term=term, server=server, on_root=on_root, hold=hold)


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


@pytest.mark.parametrize(("lag", "until"), [(1, inf), (0, 0)])
def test_a_grant_makes_up_for_an_open_entry_and_for_a_lease_that_has_run_out(
    node: SimpleNamespace, lag: int, until: float
) -> None:
    node.root.visible -= lag
    node.on_root.renew(2, 0)  # within one term a lease only grows
    node.on_root.renew(3, until)
    assert not node.hold(node.term, True) and node.hold(node.term, True, has_grant=True)


def test_transactions_begin_under_a_fault_that_leaves_the_node_sound(node: SimpleNamespace) -> None:
    node.server.fault = "clock"
    assert node.hold(node.term, False)


@pytest.mark.parametrize(
    ("part", "field", "value"),
    [("server", "fault", "stopping"), ("root", "is_recovering", True), ("root", "_paused_until", inf)],
)
def test_only_open_transactions_go_on_at_a_node_that_takes_no_newcomers(
    node: SimpleNamespace, part: str, field: str, value: object
) -> None:
    setattr(getattr(node, part), field, value)
    assert node.hold(node.term, True) and not node.hold(node.term, False)


def test_a_session_without_a_term_has_no_leases(node: SimpleNamespace) -> None:
    assert not node.hold(None, True, has_grant=True)
