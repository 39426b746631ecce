"""The functions of phantomdb.client.cluster, with made-up answers in place of a cluster."""

from __future__ import annotations

from unittest.mock import Mock

import pytest

from phantomdb.client.cluster import compared, compared_groups

STATUS = {
    "nodes": [{"node": 1, "address": "127.0.0.1:1"}, {"node": 2, "address": None}],
    "spread": {"groups": [{"group": 0, "replicas": [{"node": 1}, {"node": 2}]}]},
}


def test_a_comparison_does_not_call_a_node_without_an_address(monkeypatch: pytest.MonkeyPatch) -> None:
    ask_once = Mock(side_effect=lambda _nodes, verb, *_, **__: "same" if verb == "digest" else [(0, "same")])
    monkeypatch.setattr("phantomdb.client.cluster.nodes_at", str)
    monkeypatch.setattr("phantomdb.client.cluster.ask", Mock(return_value=STATUS))
    monkeypatch.setattr("phantomdb.client.cluster.ask_once", ask_once)
    assert compared("127.0.0.1:1") == {1: "same", 2: None}
    assert compared_groups("127.0.0.1:1") == {0: {1: "same", 2: None}}
    assert {call.args[0] for call in ask_once.call_args_list} == {"phantomdb://127.0.0.1:1"}
