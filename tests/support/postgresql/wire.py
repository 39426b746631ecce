"""A server of PostgreSQL's protocol in the test's process, and a client that sends messages just as they are given."""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any, NamedTuple

import psycopg

from phantomdb.embedded.database import Database
from phantomdb.server.listening import listen
from phantomdb.server.node.loop import NodeServer
from tests.support.waiting import PATIENCE_S

VERSION = 3 << 16
SYNC, FLUSH, COPY_DONE = b"S\0\0\0\4", b"H\0\0\0\4", b"c\0\0\0\4"


@contextmanager
def served(database: Database, **arguments: Any) -> Iterator[int]:
    """The node port of the database, on 127.0.0.1. `arguments` are those of NodeServer."""
    with listen("127.0.0.1", 0) as listener:
        server = NodeServer(database, [listener], **arguments)
        server.start()
        try:
            yield listener.getsockname()[1]
        finally:
            server.close()


def user_of(port: int, **more: Any) -> str:
    """current_user of a new connection, or the message of its refusal."""
    try:
        with psycopg.connect(
            **{"host": "127.0.0.1", "port": port, "dbname": "main", "user": "phantomdb", **more}
        ) as client:
            return str(client.execute("SELECT current_user").fetchall()[0][0])
    except psycopg.OperationalError as error:
        return str(error)


def message(letter: bytes, body: bytes = b"") -> bytes:
    return letter + struct.pack(">i", len(body) + 4) + body


def texts(*all_of: str) -> bytes:
    return b"".join(text.encode() + b"\0" for text in all_of)


def startup(version: int = VERSION, **options: str) -> bytes:
    pairs = {"user": "phantomdb", "database": "main", **options}
    return message(b"", struct.pack(">I", version) + texts(*[text for pair in pairs.items() for text in pair], ""))


def query(text: str) -> bytes:
    return message(b"Q", texts(text))


def parse(text: str, name: str = "", types: Sequence[int] = ()) -> bytes:
    return message(b"P", texts(name, text) + struct.pack(f">H{len(types)}I", len(types), *types))


def bind(
    *values: bytes | None, name: str = "", portal: str = "", formats: Sequence[int] = (), results: Sequence[int] = ()
) -> bytes:
    def codes(numbers: Sequence[int]) -> bytes:
        return struct.pack(f">H{len(numbers)}H", len(numbers), *numbers)

    fields = b"".join(b"\xff" * 4 if value is None else struct.pack(">i", len(value)) + value for value in values)
    return message(
        b"B", texts(portal, name) + codes(formats) + struct.pack(">H", len(values)) + fields + codes(results)
    )


def describe(kind: str, name: str = "") -> bytes:
    return message(b"D", texts(kind + name))


def close(kind: str, name: str = "") -> bytes:
    return message(b"C", texts(kind + name))


def execute(portal: str = "", limit: int = 0) -> bytes:
    return message(b"E", texts(portal) + struct.pack(">i", limit))


class Message(NamedTuple):
    letter: str
    body: bytes

    @property
    def fields(self) -> dict[str, str]:
        """Of an error or a notice."""
        return {text[:1]: text[1:] for text in self.body.decode(errors="replace").split("\0") if text}

    @property
    def values(self) -> list[bytes | None]:
        """Of a row."""
        at, values = 2, list[bytes | None]()
        while at < len(self.body):
            (size,) = struct.unpack_from(">i", self.body, at)
            values.append(None if size < 0 else self.body[at + 4 : at + 4 + size])
            at += 4 + max(size, 0)
        return values

    @property
    def columns(self) -> list[tuple[Any, ...]]:
        """Of RowDescription: (name, type, length, modifier, format) of each."""
        rest, columns = self.body[2:], []
        while rest:
            name, _, rest = rest.partition(b"\0")
            columns.append((name.decode(), *struct.unpack_from(">Ihih", rest, 6)))
            rest = rest[18:]
        return columns

    def essence(self) -> tuple[Any, ...]:
        """What two servers must agree on."""
        if self.letter in "EN":
            return self.letter, self.fields["S"], self.fields["C"]
        return self.letter, (self.columns if self.letter == "T" else self.body[4:] if self.letter == "A" else self.body)


class Wire:
    """`place`: a port of 127.0.0.1, or the path of a socket."""

    def __init__(self, place: int | str) -> None:
        self.socket = socket.socket(socket.AF_UNIX if isinstance(place, str) else socket.AF_INET)
        self.socket.settimeout(PATIENCE_S)
        self.socket.connect(place if isinstance(place, str) else ("127.0.0.1", place))
        self._file = self.socket.makefile("rb")

    def start(self, **options: str) -> list[Message]:
        answers = self.ask(startup(**options))
        self.key = b"".join(answer.body for answer in answers if answer.letter == "K")  # for a cancel request
        return answers

    def read(self) -> Message | None:
        """None: the server has closed the connection."""
        try:
            head = self._file.read(5)
        except ConnectionResetError:
            return None
        return Message(chr(head[0]), self._file.read(int.from_bytes(head[1:], "big") - 4)) if head else None

    def ask(self, *messages: bytes, until: str = "Z") -> list[Message]:
        """The answers up to one of these letters, or to the end of the connection."""
        self.socket.sendall(b"".join(messages))
        answers: list[Message] = []
        while not (answers and answers[-1].letter in until) and (answer := self.read()) is not None:
            answers.append(answer)
        return answers

    def close(self) -> None:
        self._file.close()
        self.socket.close()


def letters(answers: Sequence[Message]) -> str:
    return "".join(answer.letter for answer in answers)
