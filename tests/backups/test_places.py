"""Buckets, against a server on loopback that gives the answers that a test has queued."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from phantomdb.backups import places
from phantomdb.backups.places import Patient, Place, place_at
from phantomdb.core.errors import DiskFull, FileMissing, StorageError

LISTING = b"<ListBucketResult><Contents><Key>shop/file</Key><Size>3</Size></Contents></ListBucketResult>"


class Storage(BaseHTTPRequestHandler):
    """It has one bucket, below a path, and answers with `refusal` while that is set."""

    protocol_version = "HTTP/1.1"
    refusal: tuple[int, str] | None = None

    def do_GET(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        refusal = self.refusal if self.path.startswith("/storage/v1/s3/bucket") else (404, "NoSuchBucket")
        status, body = (refusal[0], f"<Error><Code>{refusal[1]}</Code></Error>".encode()) if refusal else (200, LISTING)
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Connection", "close")
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def do_HEAD(self) -> None:
        self.do_GET()

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def endpoint(monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_EC2_METADATA_DISABLED"):
        monkeypatch.setenv(name, "true")
    monkeypatch.setattr(Storage, "refusal", None)
    monkeypatch.setattr(places, "PAUSE_MIN_S", 0.0)
    with ThreadingHTTPServer(("127.0.0.1", 0), Storage) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_address[1]}/storage/v1/s3"
        server.shutdown()


def bucket(endpoint: str, name: str = "bucket") -> Place:
    return place_at(f"s3://{name}/shop?endpoint={endpoint}&region=us-east-1")


def test_the_path_of_an_endpoint_is_kept_and_a_missing_bucket_is_named(endpoint: str) -> None:
    assert bucket(endpoint).sizes() == bucket(f"{endpoint}/").sizes() == {"file": 3}
    with pytest.raises(FileMissing, match="no bucket mistyped"):
        bucket(endpoint, "mistyped").sizes()


@pytest.mark.parametrize("refusal", [(503, "SlowDown"), pytest.param((500, "InternalError"), marks=pytest.mark.long)])
def test_a_reader_waits_for_a_busy_storage(endpoint: str, refusal: tuple[int, str]) -> None:
    def relent(_error: StorageError) -> None:
        Storage.refusal = None

    place = Patient(bucket(endpoint), relent)
    Storage.refusal = refusal
    assert place.read("file") == LISTING and Storage.refusal is None


@pytest.mark.parametrize(
    ("refusal", "kind", "advice"),
    [
        ((403, "AccessDenied"), StorageError, "ACCESS_DENIED"),
        ((400, "ExpiredToken"), StorageError, "AWS_SESSION_TOKEN is read only at the start"),
        ((403, "QuotaExceeded"), DiskFull, "QuotaExceeded"),
    ],
)
def test_a_refusal_is_not_waited_out(endpoint: str, refusal: tuple[int, str], kind: type, advice: str) -> None:
    Storage.refusal = refusal
    with pytest.raises(kind, match=advice):
        Patient(bucket(endpoint), pytest.fail).sizes()
