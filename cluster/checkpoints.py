"""Transfers a checkpoint to a replica that is new or lags behind the leader's log.

The receiver pulls, so the sender keeps no state: the receiver requests pieces by checkpoint, file and offset, a few at
a time. Received data survives the end of a connection or of the receiver's process, and the next Fetch resumes after
it. Consensus (raft.py) takes no part: the leader says "you are behind", and later sees that the follower has caught up.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from typing import Annotated, Protocol
from zlib import crc32

import msgspec
from msgspec import Meta, Struct

from phantomdb.cluster.log import Section
from phantomdb.cluster.messages import Number

PIECE_BYTES = 256 << 10
PIECE_BYTES_MAX = 1 << 20
PIECES_ASKED = 16  # at a time
RETRY_S_MAX = 16.0
FILES_MAX = 1 << 20
FileName = Annotated[str, Meta(pattern=r"^[0-9A-Za-z_][0-9A-Za-z_.-]*$", max_length=200)]  # never a path


class File(Struct, frozen=True, array_like=True):
    name: FileName
    size: Number


class Checkpoint(Struct, frozen=True, array_like=True):
    """Immutable files that together hold the store as of one entry."""

    key: FileName  # unique among the checkpoints of all replicas
    section: Section  # the log's last section; its `last` is that entry
    files: Annotated[tuple[File, ...], Meta(max_length=FILES_MAX)]


class Request(Struct, frozen=True, array_like=True, tag=1):
    """Requests a piece of a file or, without a key, the description of a checkpoint."""

    sender: Number
    to: Number
    key: str = ""
    file: Number = 0
    offset: Number = 0
    size: Annotated[int, Meta(gt=0, le=PIECE_BYTES_MAX)] = PIECE_BYTES


class Description(Struct, frozen=True, array_like=True, tag=2):
    sender: Number
    to: Number
    checkpoint: Checkpoint


class Piece(Struct, frozen=True, array_like=True, tag=3):
    sender: Number
    to: Number
    key: str
    file: Number
    offset: Number
    data: bytes | None  # None: the checkpoint no longer exists
    checksum: Number = 0


CheckpointMessage = Request | Description | Piece
encode = msgspec.msgpack.Encoder().encode
decode = msgspec.msgpack.Decoder(CheckpointMessage).decode


class CheckpointSource(Protocol):
    """A replica's own checkpoints."""

    def checkpoint(self) -> Checkpoint | None:
        """Return a recent checkpoint, and create one if there is none. Return None while it is being made."""

    def read(self, key: str, file: int, offset: int, size: int) -> bytes | None:
        """Return a piece of a file, or None if the checkpoint has expired. Each call extends the checkpoint's
        lifetime."""


class CheckpointTarget(Protocol):
    """Stores an incoming checkpoint."""

    def begin(self, checkpoint: Checkpoint) -> list[int]:
        """Drop the files of other checkpoints. Return how many bytes of each file have already arrived."""

    def write(self, file: int, data: bytes) -> None:
        """Append to a file."""


def answer(request: Request, source: CheckpointSource) -> Description | Piece | None:
    """Return the sender's reply to a request, or None if its checkpoint is not ready yet."""
    if not request.key:
        checkpoint = source.checkpoint()
        return Description(request.to, request.sender, checkpoint) if checkpoint else None
    data = source.read(request.key, request.file, request.offset, request.size)
    return Piece(request.to, request.sender, request.key, request.file, request.offset, data, crc32(data or b""))


class Fetch:
    """The receiver's side of a transfer: requests pieces in order, PIECES_ASKED ahead, and writes them in order.

    `source` is the replica that sent Behind. When another replica sends that message, a new Fetch takes over."""

    def __init__(
        self, replica: int, source: int, target: CheckpointTarget, retry_s: float = 1.0, piece_bytes: int = PIECE_BYTES
    ) -> None:
        self.replica, self.source = replica, source
        self.target = target
        self.retry_s = self._retry_s_min = retry_s  # grows on a slow link, which retries would only congest
        self.piece_bytes = piece_bytes
        self.checkpoint: Checkpoint | None = None
        self.is_done = False
        self._received: list[int] = []  # bytes received of each file
        self._file = 0  # the first incomplete file
        self._plan: Iterator[Request] = iter(())  # the requests to send next
        self._waiting = 0  # requests without an answer
        self._moved = float("-inf")  # time of the last progress or retry
        self._arrived = 0.0  # when the last piece arrived

    @property
    def progress(self) -> tuple[int, int] | None:
        """The bytes that have arrived, and the checkpoint's size; None until that is known. Any thread may read
        this."""
        checkpoint = self.checkpoint
        return None if checkpoint is None else (sum(self._received), sum(file.size for file in checkpoint.files))

    def tick(self, now: float) -> list[Request]:
        """Repeat the requests that have timed out."""
        if self.is_done or now < self._moved + self.retry_s:
            return []
        if self._waiting and self.checkpoint:
            self.retry_s = min(2 * self.retry_s, RETRY_S_MAX)
        self._moved = now
        self._waiting = 0
        self._plan = self._missing()
        return self._ask()

    def step(self, message: Description | Piece, now: float) -> list[Request]:
        """Handle a reply of the sender, and return the requests to send next."""
        if self.is_done or message.sender != self.source or message.to != self.replica:
            return []
        if isinstance(message, Description):
            if self.checkpoint is not None:
                return []
            self.checkpoint = message.checkpoint
            self._received = self.target.begin(message.checkpoint)
            self._file = 0
            self._pass_complete()
        elif self.checkpoint is None or message.key != self.checkpoint.key:
            return []
        elif message.data is None:
            self.checkpoint = None  # restart with the sender's current checkpoint
        elif (message.file, message.offset) < (self._file, self._received[self._file]):
            self._note_arrival(now)  # a duplicate; the missing piece may follow it on the link
            return []
        elif self._is_next(message):
            self.target.write(message.file, message.data)
            self._received[message.file] += len(message.data)
            self._waiting -= 1
            self._note_arrival(now)
            self._pass_complete()
            return self._ask()
        else:
            return []  # too early or damaged: a later tick asks again
        self._moved, self._arrived, self._waiting = float("-inf"), now, 0
        return self.tick(now)

    def _note_arrival(self, now: float) -> None:
        self.retry_s = max(self._retry_s_min, min(4 * (now - self._arrived), RETRY_S_MAX))
        self._moved = self._arrived = now

    def _is_next(self, piece: Piece) -> bool:
        """Return whether this is the first missing piece, and is undamaged."""
        assert self.checkpoint is not None and piece.data is not None
        received = self._received[self._file]
        size = min(self.piece_bytes, self.checkpoint.files[self._file].size - received)
        is_expected = (piece.file, piece.offset, len(piece.data)) == (self._file, received, size)
        return is_expected and crc32(piece.data) == piece.checksum

    def _pass_complete(self) -> None:
        assert self.checkpoint is not None
        files = self.checkpoint.files
        while self._file < len(files) and self._received[self._file] >= files[self._file].size:
            self._file += 1
        self.is_done = self._file == len(files)

    def _missing(self) -> Iterator[Request]:
        if self.checkpoint is None:
            yield Request(self.replica, self.source)
            return
        for number in range(self._file, len(self._received)):
            for offset in range(self._received[number], self.checkpoint.files[number].size, self.piece_bytes):
                yield Request(self.replica, self.source, self.checkpoint.key, number, offset, self.piece_bytes)

    def _ask(self) -> list[Request]:
        requests = [] if self.is_done else list(islice(self._plan, PIECES_ASKED - self._waiting))
        self._waiting += len(requests)
        return requests
