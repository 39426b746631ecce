"""GET /access, `phantomdb access` and the warning at the start say what users really get."""

from __future__ import annotations

import json
import logging
import subprocess
import sys
from pathlib import Path
from random import Random

import pytest

import phantomdb
from phantomdb.query.roles import Role
from phantomdb.server import keys
from tests.support.server.served import served, serving
from tests.support.server.tokens import ask, bearer, key_file
from tests.support.server.wallets import WALLETS
from tests.support.tables.grants import OBJECTS, random_grants

pytestmark = pytest.mark.slow

ROOTS = "{ __schema { queryType { fields { name } } mutationType { fields { name } } } }"


@pytest.mark.heavy
@pytest.mark.parametrize("seed", range(6))
def test_users_get_exactly_what_the_report_says(tmp_path: Path, seed: int) -> None:
    admin = bearer(keys.add(tmp_path, "root", Role.ADMIN))
    options = {
        "user_schema": [(), ("public,side",), ("side",)][seed % 3],
        "user_route": [(), ("graphql,collections",)][seed % 2],
    }
    setup = OBJECTS + random_grants(Random(seed))
    with served(setup, anonymous_role="member", keys_folder=str(tmp_path), **options) as client:
        reaches = {reach["role"]: reach["objects"] for reach in client.get("/access", headers=admin).json()["reaches"]}
        assert not any(one["routes"] for one in reaches["staff"]), "no user has this role"
        routes = {one["name"].removesuffix("()"): one["routes"] for one in reaches["member"]}
        roots = filter(None, ask(client, None, ROOTS)["__schema"].values())
        fields = {field["name"] for root in roots for field in root["fields"]}
        for letter in "tuvwfg":
            for name, field, type_ in (
                (f"public.{letter}", letter, letter.upper()),
                (f"side.{letter}", f"side{letter.upper()}", f"Side{letter.upper()}"),
            ):
                offered = [f"/graphql {one}" for one in (field, f"insert{type_}") if one in fields]
                assert [route for route in routes.get(name, ()) if route.startswith("/graphql")] == offered[:1]
        listed = {f"/collections/{one['name']}" for one in client.get("/collections").json().get("collections", ())}
        assert {route for some in routes.values() for route in some if route.startswith("/collections")} == listed


def test_only_an_admin_gets_the_report(tmp_path: Path) -> None:
    admin, writer = (bearer(keys.add(tmp_path, role, role)) for role in ("admin", "writer"))
    with served(WALLETS, keys_folder=str(tmp_path)) as client:
        assert client.get("/access", headers=writer).status_code == 403
        assert client.get("/access?role=nobody", headers=admin).json()["error"]["code"] == "undefined_object"
        for role in ("public", "reader", "admin", "phantomdb"):
            assert client.get(f"/access?role={role}", headers=admin).json()["reaches"][0]["objects"]


def test_a_start_warns_of_a_schema_that_does_not_exist(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    with (
        caplog.at_level(logging.WARNING),
        served(WALLETS, jwt_keys=key_file(tmp_path), user_schema=("private,Public",)),
    ):
        assert caplog.messages == ['--user-schema names "Public", and there is no such schema yet']


def access(*arguments: object) -> str:
    command = [sys.executable, "-m", "phantomdb.cli", "access", *map(str, arguments)]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


@pytest.mark.heavy
def test_the_command_reads_a_folder_or_asks_its_server(tmp_path: Path) -> None:
    with phantomdb.open(folder := tmp_path / "db") as db:
        db.sql(WALLETS)
    text = " ".join(access(folder, "visitor", "--user-schema", "private").split())
    assert "Role visitor; inherits from member" in text
    assert "function private.pay(integer) EXECUTE through member /graphql privatePay SECURITY DEFINER" in text
    with serving(folder, "--anonymous-role", "visitor"):
        report = json.loads(access(folder, "visitor", "--json"))
    assert report["users"] == "Anonymous callers, as visitor, get /graphql, with no schema but public."
    routes = {one["name"]: one["routes"] for one in report["reaches"][0]["objects"]}
    assert (routes["private.pay(integer)"], routes["public.wallet"]) == ([], ["/graphql wallet"])
