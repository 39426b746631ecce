"""One address for the clients of IPv4 and of IPv6."""

from __future__ import annotations

import socket
from pathlib import Path

import httpx
import pytest

from phantomdb.core.roles import Role
from phantomdb.server import keys
from tests.support.server.served import serving

pytestmark = [pytest.mark.slow, pytest.mark.heavy]


def test_all_addresses_of_ipv6_include_those_of_ipv4(tmp_path: Path) -> None:
    if not socket.has_dualstack_ipv6():
        pytest.skip("the machine has no IPv6")
    headers = {"Authorization": f"Bearer {keys.add(tmp_path, 'ops', Role.ADMIN)}", "X-Forwarded-For": "192.0.2.7"}
    question = {"sql": "SELECT client_addr FROM pg_stat_activity WHERE pid = pg_backend_pid()"}
    with serving(tmp_path, "--host", "::", "--trust-proxy", "127.0.0.1") as (_, url):
        address = f"http://127.0.0.1:{url.rpartition(':')[2]}/sql"
        assert httpx.post(address, json=question, headers=headers).json()["rows"] == [["192.0.2.7"]]
        assert httpx.post(address, json=question).status_code == 401
