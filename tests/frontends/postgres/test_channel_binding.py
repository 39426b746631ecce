"""SCRAM-SHA-256-PLUS, and TLS from a connection's first byte."""

from __future__ import annotations

import hashlib
import shutil
import ssl
from pathlib import Path

import psycopg
import pytest

import phantomdb
from phantomdb.protocol.errors import Unauthorized
from phantomdb.server import certificates
from phantomdb.server.scram import Exchange
from tests.support.certificates import certificate_in
from tests.support.postgresql.wire import served, user_of
from tests.support.waiting import until

pytestmark = pytest.mark.slow
BOUND = {"user": "app", "password": "secret", "sslmode": "require", "channel_binding": "require"}


@pytest.fixture(autouse=True)
def _user(db: phantomdb.Database) -> None:
    db.sql("CREATE USER app PASSWORD 'secret'")


@pytest.mark.parametrize("digest", ["-sha256", "-sha384", "-sha512"])
def test_a_login_is_bound_to_the_certificate(db: phantomdb.Database, tmp_path: Path, digest: str) -> None:
    with served(db, tls=certificates.tls_context(*certificate_in(tmp_path, "-nodes", digest))) as port:
        for mode in ("require", "prefer", "disable"):
            assert user_of(port, **BOUND | {"channel_binding": mode}) == "app"
        if psycopg.pq.version() >= 170000:
            assert user_of(port, **BOUND, sslnegotiation="direct") == "app"


@pytest.mark.parametrize(
    ("signature", "digest"),
    [
        ("-sha224", "sha224"),
        ("-sha3-256", "sha3_256"),
        ("-sha1 -sigopt rsa_padding_mode:pss", "sha256"),
        ("-sha256 -sigopt rsa_padding_mode:pss", "sha256"),
        ("-sha384 -sigopt rsa_padding_mode:pss", "sha384"),
    ],
)
def test_the_binding_has_the_hash_of_any_signature(db, tmp_path: Path, signature: str, digest: str) -> None:
    files = certificate_in(tmp_path, "-nodes", *signature.split(), is_rsa=True)
    certificate = ssl.PEM_cert_to_DER_cert(files[0].read_text())
    assert certificates.end_point(files[0].read_bytes()) == hashlib.new(digest, certificate).digest()
    with served(db, tls=certificates.tls_context(*files)) as port:
        assert user_of(port, **BOUND) == "app"


def test_a_client_that_has_seen_another_certificate_is_refused(
    db: phantomdb.Database, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(certificates, "end_point", lambda _chain: bytes(32))
    with served(db, tls=certificates.tls_context(*certificate_in(tmp_path))) as port:
        assert "another certificate" in user_of(port, **BOUND)


def test_the_binding_follows_a_renewed_certificate(
    db: phantomdb.Database, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(certificates, "LOOK_S", 0.01)
    (tmp_path / "new").mkdir()
    files, renewed = certificate_in(tmp_path), certificate_in(tmp_path / "new")
    tls = certificates.tls_context(*files)
    trusting_new = BOUND | {"sslmode": "verify-ca", "sslrootcert": str(renewed[0])}
    with served(db, tls=tls) as port, certificates.renewing(tls, *files):
        assert user_of(port, **trusting_new) != "app"
        for new, old in zip(renewed, files, strict=True):
            shutil.copy(new, old)
        until(lambda: user_of(port, **trusting_new) == "app")


@pytest.mark.parametrize(
    ("header", "is_bound"), [(b"y", False), (b"n", True), (b"p=tls-server-end-point", False), (b"p=tls-unique", True)]
)
def test_the_first_message_must_agree_with_the_offer(header: bytes, is_bound: bool) -> None:
    with pytest.raises(Unauthorized):
        Exchange(None, bytes(32)).challenge(header + b",,n=,r=a", is_bound=is_bound)
