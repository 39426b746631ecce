"""Where an archive lies. All methods raise StorageError; a write that fails may leave the beginning of its file."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Protocol
from urllib.parse import parse_qsl, unquote, urlsplit

from phantomdb.core.errors import InvalidArgument, StorageError
from phantomdb.core.support import system

CONNECT_S, SILENCE_S = 5.0, 30.0
EXAMPLE = "s3://BUCKET/FOLDER?endpoint=https://HOST&region=REGION"


class Place(Protocol):
    name: str  # for messages; it holds no secret

    def sizes(self) -> dict[str, int]:
        """The size of each file, by name."""

    def read(self, name: str) -> bytes: ...

    def write(self, name: str, data: bytes) -> None:
        """When it returns, the file survives a loss of power."""

    def remove(self, name: str) -> None:
        """The file need not exist."""


def place_at(text: str) -> Place:
    """Touches neither disk nor network. Raises InvalidArgument."""
    if text.lower().startswith("s3://"):
        return Bucket(text)
    if "://" in text or not text:
        raise InvalidArgument(f"backups lie in a folder, or at {EXAMPLE}")
    return Folder(text)


@contextmanager
def _trying(what: str, place: Place) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise StorageError(f"cannot {what} {place.name}: {error}") from None


class Folder:
    def __init__(self, path: str) -> None:
        self._path = Path(path).absolute()
        self.name = str(self._path)

    def sizes(self) -> dict[str, int]:
        sizes = {}
        with _trying("list", self):
            for name in os.listdir(self._path) if self._path.exists() else ():
                with suppress(FileNotFoundError):  # the server has just removed it
                    sizes[name] = (self._path / name).stat().st_size
        return sizes

    def read(self, name: str) -> bytes:
        with _trying("read from", self):
            return (self._path / name).read_bytes()

    def write(self, name: str, data: bytes) -> None:
        # After a loss of power a file may have its size without its bytes, so it gets its name last.
        unfinished = self._path / f"{name}.tmp"
        with _trying("write to", self):
            if not self._path.exists():
                self._path.mkdir(0o700)  # without parents: a disk may not be mounted
                _sync(self._path.parent)
            unfinished.write_bytes(data)
            _sync(unfinished)
            unfinished.replace(self._path / name)
            _sync(self._path)

    def remove(self, name: str) -> None:
        with _trying("remove from", self):
            (self._path / name).unlink(missing_ok=True)


def _sync(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        system.sync(descriptor)
    finally:
        os.close(descriptor)


class Bucket:
    """The client gets endpoint, region and credentials, so that it asks no other host for them."""

    def __init__(self, text: str) -> None:
        try:
            url = urlsplit(text)
            given = dict(parse_qsl(url.query, keep_blank_values=True))
            endpoint = urlsplit(given.pop("endpoint", "") or os.environ.get("AWS_ENDPOINT_URL", ""))
        except ValueError:
            raise InvalidArgument(f"the URL of a bucket is {EXAMPLE}") from None
        region = given.pop("region", None) or os.environ.get("AWS_REGION") or "us-east-1"
        key, secret = os.environ.get("AWS_ACCESS_KEY_ID"), os.environ.get("AWS_SECRET_ACCESS_KEY")
        if given or not url.netloc:
            raise InvalidArgument(f"the URL of a bucket is {EXAMPLE}, with no other parameters")
        if endpoint.scheme not in ("http", "https") or not endpoint.netloc:
            raise InvalidArgument(f"name the storage's endpoint, as in {EXAMPLE}, or in AWS_ENDPOINT_URL")
        if not key or not secret or "@" in url.netloc + endpoint.netloc:
            raise InvalidArgument(
                "the credentials for S3 belong in the environment: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
            )
        from pyarrow import fs

        self._path = "/".join(filter(None, (url.netloc, *unquote(url.path).split("/"))))
        self.name = f"s3://{self._path}"
        self._selector = fs.FileSelector(self._path, allow_not_found=True)
        self._files = fs.S3FileSystem(
            access_key=key,
            secret_key=secret,
            session_token=os.environ.get("AWS_SESSION_TOKEN") or None,
            region=region,
            scheme=endpoint.scheme,
            endpoint_override=endpoint.netloc,
            background_writes=False,
            connect_timeout=CONNECT_S,
            request_timeout=SILENCE_S,
        )

    def sizes(self) -> dict[str, int]:
        with _trying("list", self):
            return {file.base_name: file.size for file in self._files.get_file_info(self._selector) if file.is_file}

    def read(self, name: str) -> bytes:
        with _trying("read from", self), self._files.open_input_file(f"{self._path}/{name}") as file:
            return bytes(file.read())

    def write(self, name: str, data: bytes) -> None:
        with _trying("write to", self), self._files.open_output_stream(f"{self._path}/{name}", None) as file:
            file.write(data)

    def remove(self, name: str) -> None:
        with _trying("remove from", self), suppress(FileNotFoundError):
            self._files.delete_file(f"{self._path}/{name}")
