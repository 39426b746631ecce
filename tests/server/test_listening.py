"""Where a server listens, and whom it joins."""

from __future__ import annotations

import socket
from pathlib import Path
from unittest import mock

import httpx
import pytest
from typer.testing import CliRunner

from phantomdb.cli.app import app
from phantomdb.query.roles import Role
from phantomdb.server import keys, run
from tests.support.server.served import serving

pytestmark = [pytest.mark.slow, pytest.mark.heavy]


def test_the_environment_names_the_cluster_to_join(tmp_path: Path) -> None:
    with mock.patch.object(run, "serve") as serve:
        CliRunner().invoke(app, ["serve", str(tmp_path)], env={"PHANTOMDB_JOIN": "127.0.0.1:1"})
    assert serve.call_args.kwargs["join"] == "127.0.0.1:1"


def test_all_addresses_of_ipv6_include_those_of_ipv4(tmp_path: Path) -> None:
    if not socket.has_dualstack_ipv6():
        pytest.skip("the machine has no IPv6")
    headers = {"Authorization": f"Bearer {keys.add(tmp_path, 'ops', Role.ADMIN)}", "X-Forwarded-For": "192.0.2.7"}
    question = {"sql": "SELECT client_addr FROM pg_stat_activity WHERE pid = pg_backend_pid()"}
    with serving(tmp_path, "--host", "::", "--trust-proxy", "127.0.0.1") as (_, url):
        address = f"http://127.0.0.1:{url.rpartition(':')[2]}/sql"
        assert httpx.post(address, json=question, headers=headers).json()["rows"] == [["192.0.2.7"]]
        assert httpx.post(address, json=question).status_code == 401
