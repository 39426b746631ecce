"""Where an archive lies. All methods raise StorageError; a write that fails may leave the beginning of its file."""

from __future__ import annotations

import errno
import os
import re
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from mmap import mmap
from pathlib import Path
from typing import Protocol, TypeVar
from urllib.parse import parse_qsl, unquote, urlsplit

from phantomdb.core.errors import DiskFull, FileMissing, InvalidArgument, StorageError
from phantomdb.core.storage.permissions import FOLDER_MODE, private_file
from phantomdb.core.support import system

T = TypeVar("T")
Content = bytes | mmap  # of a file; a large one is mapped from a temporary file
CONNECT_S, SILENCE_S = 5.0, 30.0
PATIENCE_S = 900.0  # for one upload or download
PAUSE_MIN_S, PAUSE_MAX_S = 0.5, 10.0
EXAMPLE = "s3://BUCKET/FOLDER?endpoint=https://HOST&region=REGION"
# pyarrow tells the storage's answer only in the text of its errors.
_BUSY = re.compile(
    r"SLOW_?DOWN|SERVICE_?UNAVAILABLE|INTERNAL_|THROTTLING|REQUEST_?TIMEOUT|HTTP status (429|50[0234])", re.I
)
_UNREACHABLE = re.compile(r"NETWORK_CONNECTION")
_FULL = re.compile(r"QuotaExceeded|StorageFull|HTTP status 507", re.I)
_EXPIRED = re.compile(r"ExpiredToken|token has expired", re.I)


class Place(Protocol):
    name: str  # for messages; it holds no secret
    is_atomic: bool  # a write that fails leaves nothing under the file's name, so a file of the wrong size is damaged

    def sizes(self) -> dict[str, int]:
        """The size of each file, by name."""

    def read(self, name: str, start: int = 0, size: int | None = None) -> bytes:
        """Returns a file's content, or at most `size` bytes of it. Raises FileMissing if there is no such file."""

    def write(self, name: str, data: Content) -> None:
        """Writes a file so that it survives a loss of power. Raises DiskFull if the place has no room."""

    def remove(self, name: str) -> None:
        """Removes a file, which need not exist."""


class GivenPlaces(dict[str, Place]):
    """The places that a server has been given for one database, by name."""


def place_at(text: str) -> Place:
    """Returns the folder or bucket that the text names, without touching disk or network. Raises InvalidArgument if the
    text names neither."""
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
        message = f"cannot {what} {place.name}: {error}"
        if error.errno in (errno.ENOSPC, errno.EDQUOT) or (error.errno is None and _FULL.search(str(error))):
            raise DiskFull(message) from None
        if error.errno is None and _EXPIRED.search(str(error)):
            message += "; AWS_SESSION_TOKEN is read only at the start, so start again with a new one"
        raise (FileMissing if isinstance(error, FileNotFoundError) else StorageError)(message) from None


class Folder:
    """Its new files are for their owner alone, whatever mode the folder has."""

    is_atomic = True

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

    def read(self, name: str, start: int = 0, size: int | None = None) -> bytes:
        with _trying("read from", self), (self._path / name).open("rb") as file:
            file.seek(start)
            return file.read(size)

    def write(self, name: str, data: Content) -> None:
        # After a loss of power a file may have its size without its bytes, so it gets its name last.
        unfinished = self._path / f"{name}.tmp"
        with _trying("write to", self):
            self._make()
            try:
                unfinished.unlink(missing_ok=True)  # a crash may have left one
                with private_file(unfinished) as file:
                    file.write(data)
                _sync(unfinished)
                unfinished.replace(self._path / name)
            finally:  # on a full disk it would take the last room
                unfinished.unlink(missing_ok=True)
            _sync(self._path)

    def remove(self, name: str) -> None:
        with _trying("remove from", self):
            (self._path / name).unlink(missing_ok=True)

    def require_writable(self) -> None:
        """Raises StorageError unless files can be made here. A full folder passes, since a writer makes room."""
        with suppress(DiskFull), _trying("write to", self):
            self._make()
            tempfile.TemporaryFile(dir=self._path).close()

    def _make(self) -> None:
        if not self._path.exists():
            self._path.mkdir(FOLDER_MODE, exist_ok=True)  # without parents: a disk may not be mounted
            _sync(self._path.parent)


def _sync(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        system.sync(descriptor)
    finally:
        os.close(descriptor)


class Bucket:
    """The client gets endpoint, region and credentials, so that it asks no other host for them."""

    is_atomic = False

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
        self.name, self._bucket = f"s3://{self._path}", url.netloc
        self._selector = fs.FileSelector(self._path, allow_not_found=True)
        self._files = fs.S3FileSystem(
            access_key=key,
            secret_key=secret,
            session_token=os.environ.get("AWS_SESSION_TOKEN") or None,
            region=region,
            scheme=endpoint.scheme,
            endpoint_override=endpoint.netloc + endpoint.path.rstrip("/"),
            background_writes=False,
            connect_timeout=CONNECT_S,
            request_timeout=SILENCE_S,
        )

    def sizes(self) -> dict[str, int]:
        with _trying("list", self):
            sizes = {file.base_name: file.size for file in self._files.get_file_info(self._selector) if file.is_file}
        if not sizes and self._lacks_bucket():  # pyarrow lists that as it lists an empty folder
            raise FileMissing(f"cannot list {self.name}: the endpoint has no bucket {self._bucket}")
        return sizes

    def _lacks_bucket(self) -> bool:
        from pyarrow import fs

        try:
            return bool(self._files.get_file_info(self._bucket).type == fs.FileType.NotFound)
        except OSError:  # the credentials may be good for one folder only
            return False

    def read(self, name: str, start: int = 0, size: int | None = None) -> bytes:
        with _trying("read from", self), self._files.open_input_file(f"{self._path}/{name}") as file:
            file.seek(min(start, file.size()))
            return bytes(file.read(size))

    def write(self, name: str, data: Content) -> None:
        with _trying("write to", self), self._files.open_output_stream(f"{self._path}/{name}", None) as file:
            file.write(data)

    def remove(self, name: str) -> None:
        with _trying("remove from", self), suppress(FileNotFoundError):
            self._files.delete_file(f"{self._path}/{name}")


class Patient:
    """A place whose listings and reads are repeated, with growing pauses, while the storage says that it is busy. A
    storage that cannot be reached is waited for only if it has answered before: the endpoint may be mistyped.
    `waiting` is told the error before each pause."""

    def __init__(self, place: Place, waiting: Callable[[StorageError], object]) -> None:
        self._place, self._waiting, self._has_answered = place, waiting, False
        self.name, self.is_atomic = place.name, place.is_atomic

    def sizes(self) -> dict[str, int]:
        return self._repeated(self._place.sizes)

    def read(self, name: str, start: int = 0, size: int | None = None) -> bytes:
        return self._repeated(lambda: self._place.read(name, start, size))

    def write(self, name: str, data: Content) -> None:
        self._place.write(name, data)

    def remove(self, name: str) -> None:
        self._place.remove(name)

    def _repeated(self, request: Callable[[], T]) -> T:
        end_s, pause_s = time.monotonic() + PATIENCE_S, PAUSE_MIN_S
        while True:
            try:
                answer = request()
            except StorageError as error:
                reason = str(error).replace(self.name.removeprefix("s3://"), "")
                may_pass = _BUSY.search(reason) or (self._has_answered and _UNREACHABLE.search(reason))
                if not may_pass or time.monotonic() >= end_s:
                    raise
                self._waiting(error)
                time.sleep(pause_s)
                pause_s = min(2 * pause_s, PAUSE_MAX_S)
            else:
                self._has_answered = True
                return answer
