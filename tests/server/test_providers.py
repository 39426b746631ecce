"""What identity providers really send: roles in other claims, and key sets that change, fail or have weak keys."""

from __future__ import annotations

import json
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import rsa

from phantomdb.core.errors import InvalidArgument
from phantomdb.server import ServerOptions, watched_files
from phantomdb.server.callers import tokens_of
from phantomdb.server.users import key_set
from tests.support.server.served import served
from tests.support.server.tokens import JWK, NOTES, ask, key_file, notes, token
from tests.support.waiting import until

URL = "https://app.example.org/roles"
AS_MEMBER, AS_VISITOR = notes(1), notes(3)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("path", "claims"),
    [
        ("realm_access.roles", {"realm_access": {"roles": ["offline_access", "admin", 7, "member"]}}),
        ("resource_access.my.app.roles", {"resource_access": {"my": 1, "my.app": {"roles": ["member"]}}}),
        (URL, {URL: ["member"]}),
        (f"{URL}.main", {URL: {"main": "member"}}),
        (f'."{URL}"[1]', {URL: ["visitor", "member"]}),
        ("$.app_metadata['role']", {"app_metadata": {"role": "member"}}),
        ("cognito:groups", {"cognito:groups": ["member"]}),
    ],
)
def test_the_role_is_found_where_the_provider_puts_it(tmp_path: Path, path: str, claims: dict[str, Any]) -> None:
    with served(NOTES, jwt_keys=key_file(tmp_path), jwt_role_claim=path, jwt_default_role="visitor") as client:
        assert ask(client, token(role="visitor", **claims)) == AS_MEMBER
        assert ask(client, token(role="member")) == AS_VISITOR, "the claim `role` no longer counts"
        assert ask(client, None) == 401, "the default role is not for anonymous callers"


def test_of_a_list_the_existing_role_counts_that_includes_the_others(tmp_path: Path) -> None:
    with served(NOTES, jwt_keys=key_file(tmp_path), jwt_role_claim="roles") as client:
        assert ask(client, token(roles=["visitor", "member"])) == AS_VISITOR
        for refused in (["admin", "writer"], "admin", [], ["editor"], {"member": 1}):
            assert ask(client, token(roles=refused)) == 401
        editor = token(roles=["visitor", "editor", "member"])
        assert ask(client, editor) == AS_VISITOR
        client.service.database.sql("CREATE ROLE editor IN ROLE member, visitor")
        assert ask(client, editor) == notes(1, 3)


def test_the_default_role_comes_before_the_anonymous_one(tmp_path: Path) -> None:
    with served(NOTES, jwt_keys=key_file(tmp_path), jwt_default_role="member", anonymous_role="visitor") as client:
        assert (ask(client, token(role=None)), ask(client, None)) == (AS_MEMBER, AS_VISITOR)


@pytest.mark.parametrize("options", [{"jwt_default_role": "writer"}, {"jwt_role_claim": "$."}])
def test_wrong_options_about_roles_are_refused(tmp_path: Path, options: dict[str, Any]) -> None:
    with pytest.raises(InvalidArgument, match="takes"):
        tokens_of(ServerOptions(jwt_keys=key_file(tmp_path), **options))
    with pytest.raises(InvalidArgument):
        tokens_of(ServerOptions(**options))


# -------------------------------------------------------------------- keys


def test_weak_keys_and_keys_for_other_work_verify_nothing() -> None:
    short = jwt.get_algorithm_by_name("RS256").to_jwk(rsa.generate_private_key(65537, 1024).public_key(), as_dict=True)
    unfit = [{**JWK, "key_ops": operations} for operations in (["encrypt"], ["sign"], [], "verify")]
    for described in (short, {**JWK, "use": "enc"}, *unfit):
        with pytest.raises(InvalidArgument, match=r"2,048 bits|does not allow verifying"):
            key_set.signing_keys(described, "the set")
    fit = {**JWK, "kid": "fit", "use": "sig", "key_ops": ["sign", "verify"]}
    assert [key.id for key in key_set.signing_keys({"keys": [short, *unfit, fit]}, "the set").values()] == ["fit"]


def test_a_key_ends_when_its_file_has_only_unfit_ones(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watched_files, "LOOK_S", 0)
    with served(NOTES, jwt_keys=key_file(tmp_path)) as client:
        assert ask(client, token()) == AS_MEMBER
        key_file(tmp_path, {**JWK, "use": "enc"})
        assert ask(client, token()) == 401


class Provider:
    """Stands in for the network and the clock. `keys` None: it is down."""

    def __init__(self) -> None:
        self.keys: list[dict[str, str]] | None = [JWK]
        self.now_s, self.fetches = 0.0, 0

    def fetch(self) -> object:
        self.fetches += 1
        if self.keys is None:
            raise OSError("no answer")
        return json.loads(json.dumps({"keys": self.keys}))


@pytest.fixture
def provider(monkeypatch: pytest.MonkeyPatch) -> Provider:
    found = Provider()
    monkeypatch.setattr(jwt.PyJWKClient, "fetch_data", lambda _: found.fetch())
    monkeypatch.setattr(key_set, "time", SimpleNamespace(monotonic=lambda: found.now_s))
    return found


@pytest.mark.slow
@pytest.mark.parametrize("left", [[{**JWK, "kid": "two"}], [{**JWK, "use": "enc"}], []])
@pytest.mark.parametrize("subject", ["a", "new"])
def test_the_first_token_after_a_quiet_time_is_judged_by_the_newest_keys(
    provider: Provider, left: list[dict[str, str]], subject: str
) -> None:
    with served(NOTES, jwt_keys="http://127.0.0.1/keys") as client:
        assert ask(client, token()) == AS_MEMBER
        provider.keys, provider.now_s = left, key_set.FRESH_S + 1
        assert ask(client, token(subject)) == 401


def test_a_server_in_use_fetches_the_keys_before_they_are_too_old(provider: Provider) -> None:
    with served(NOTES, jwt_keys="http://127.0.0.1/keys") as client:
        assert ask(client, token()) == AS_MEMBER
        provider.now_s = key_set.FRESH_S - 1
        assert ask(client, token()) == AS_MEMBER
        until(lambda: provider.fetches == 2)


def test_the_keys_of_a_provider_that_is_down_stay_for_a_limited_time(provider: Provider) -> None:
    with served(NOTES, jwt_keys="http://127.0.0.1/keys", jwt_keys_stale_s=1000) as client:
        assert ask(client, token()) == AS_MEMBER
        provider.keys, provider.now_s = None, key_set.FRESH_S + 900
        assert (ask(client, token()), provider.fetches) == (AS_MEMBER, 2)
        provider.now_s += 101
        assert ask(client, token()) == 503
        provider.keys, provider.now_s = [JWK], provider.now_s + key_set.PAUSE_S
        assert ask(client, token()) == AS_MEMBER
