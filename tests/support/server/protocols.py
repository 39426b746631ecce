"""A server with all its protocols in the test's process, and a client of each that offers the same few requests."""

from __future__ import annotations

import hashlib
import hmac
import json
import socket
import threading
from base64 import b64decode, b64encode
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import cached_property
from pathlib import Path
from typing import Any

import bson
import httpx
import msgpack
from prometheus_client.parser import text_string_to_metric_families
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import connect
from websockets.typing import Subprotocol

import phantomdb
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.flight import messages
from phantomdb.protocol import frames
from phantomdb.query.roles import Role
from phantomdb.query.sessions.session import Session
from phantomdb.server import ServerOptions, application, keys
from phantomdb.server.admission.admission import Admission
from phantomdb.server.connections import HttpServer, http_config
from phantomdb.server.listening import listen
from phantomdb.server.node.loop import NodeServer
from tests.support.postgresql.wire import Message, message, query, startup
from tests.support.waiting import PATIENCE_S

SETUP = """
CREATE TABLE item (id serial PRIMARY KEY, name text);
INSERT INTO item (name) VALUES ('one');
CREATE TABLE slow (id serial PRIMARY KEY, name text, slept text DEFAULT pg_sleep(600));
CREATE TABLE locked (id serial PRIMARY KEY, name text, got text DEFAULT pg_advisory_xact_lock(1))"""
CLOSED = "closed"  # the code of a connection that ended without an answer


class Refused(Exception):
    def __init__(self, code: str) -> None:
        super().__init__(code)
        self.code = code


def code_of(request: Callable[..., object], *arguments: Any) -> str:
    try:
        request(*arguments)
    except Refused as refusal:
        return refusal.code
    return "ok"


class Server:
    """`keys` are by the name of their role."""

    def __init__(self, stack: ExitStack, folder: Path, options: ServerOptions, has_keys: bool, disk=None) -> None:
        self.folder, self._stack = folder, stack
        self.keys = {str(role): keys.add(folder, str(role), role) if has_keys else "" for role in Role}
        durability = "none" if disk is None else "commit"
        self.db = stack.enter_context(
            phantomdb.open("/db", file_system=disk or MemoryFileSystem(), durability=durability)
        )
        self.db.sql(SETUP)
        self.admission = Admission.of_folder(folder, options)
        stack.callback(self.admission.close)
        http, node, lines = (stack.enter_context(listen("127.0.0.1", 0)) for _ in range(3))
        self.http, self.node, self.lines = (listener.getsockname() for listener in (http, node, lines))
        self.loop = NodeServer(self.db, [node], admission=self.admission, plugins={lines: LinesFrontend()})
        self.loop.start()
        stack.callback(self.loop.close)
        web = HttpServer(http_config(application(self.db, admission=self.admission), self.admission))
        thread = threading.Thread(target=web.run, args=([http],))
        thread.start()
        stack.callback(thread.join)
        stack.callback(setattr, web, "should_exit", True)
        self.url = f"http://127.0.0.1:{self.http[1]}"

    @cached_property
    def flight(self) -> str:
        """The URL of Flight SQL, which starts with its first use."""
        from phantomdb.query.plugins import frontend
        from phantomdb.server.rpc import RpcServer

        port = self._stack.enter_context(closing(RpcServer(frontend("flight"), "127.0.0.1", 0)))
        self._stack.enter_context(port.serving(self.db, self.admission, b"a secret of the tests"))
        return f"grpc://127.0.0.1:{port.port}"

    def client(self, kind: type[Client], role: str = "writer", key: str | None = None) -> Any:
        client = kind(self, self.keys[role] if key is None else key)
        self._stack.callback(client.close)
        client.log_in()
        return client

    def figure(self, name: str, **labels: str) -> float:
        """The sum of the samples of /metrics that have these labels."""
        text = httpx.get(
            f"{self.url}/metrics",
            headers={"authorization": f"Bearer {self.keys['admin']}"},
            timeout=PATIENCE_S,
            verify=False,
        ).text
        return sum(
            sample.value
            for family in text_string_to_metric_families(text)
            for sample in family.samples
            if sample.name == f"phantomdb_{name}" and labels.items() <= sample.labels.items()
        )


@contextmanager
def all_protocols(folder: Path, has_keys: bool = True, disk=None, **options: Any) -> Iterator[Server]:
    with ExitStack() as stack:
        yield Server(stack, folder, ServerOptions(**options), has_keys, disk)


class Client:
    """One connection, which repeats nothing. Its requests raise Refused with our code for the error."""

    protocol: str  # as the log and the metrics name it
    has_transactions = True
    requests_per_read = 1

    def __init__(self, server: Server, key: str) -> None:
        self._server, self._key = server, key

    def log_in(self) -> None: ...
    def close(self) -> None: ...
    def sql(self, text: str) -> Any: ...

    def read(self) -> None:
        self.sql("SELECT name FROM item WHERE name = 'one'")

    def insert(self, table: str = "item", name: str = "new") -> None:
        self.sql(f"INSERT INTO {table} (name) VALUES ('{name}')")

    def begin(self) -> None:
        """Begins a transaction, and reads in it."""
        self.sql("BEGIN")
        self.read()

    def commit(self) -> None:
        self.sql("COMMIT")


class Http(Client):
    protocol = "http"

    def __init__(self, server: Server, key: str) -> None:
        super().__init__(server, key)
        self.http = httpx.Client(
            base_url=server.url,
            headers={"authorization": f"Bearer {key}"} if key else {},
            timeout=PATIENCE_S,
            verify=False,
        )

    def _post(self, path: str, **body: Any) -> Any:
        answer = self.http.post(path, json=body)
        if answer.is_error:  # uvicorn refuses connections in plain text
            raise Refused(answer.json()["error"]["code"] if answer.text.startswith("{") else "overloaded")
        return answer.json()

    def log_in(self) -> None:
        """By a request that needs a caller and no admission slot."""
        try:
            self._post("/transactions/none/rollback")
        except Refused as refusal:
            if refusal.code != "not_found":
                raise

    def sql(self, text: str) -> Any:
        return self._post("/sql", sql=text)

    def begin(self) -> None:
        self.http.headers["phantom-transaction"] = self._post("/transactions")["transaction"]

    def commit(self) -> None:
        self._post(f"/transactions/{self.http.headers.pop('phantom-transaction')}/commit")

    def close(self) -> None:
        self.http.close()


class WebSocket(Client):
    protocol, has_transactions = "websocket", False
    _CLOSES = {4403: "unauthorized", 1013: "overloaded", 1009: "too_large"}

    def __init__(self, server: Server, key: str) -> None:
        super().__init__(server, key)
        self._stack = ExitStack()

    def _ask(self, message: dict[str, Any] | None) -> Any:
        try:
            if message is not None:
                self._socket.send(json.dumps(message))
            return json.loads(self._socket.recv(PATIENCE_S))
        except ConnectionClosed as closed:
            raise Refused(self._CLOSES.get(closed.rcvd.code, CLOSED) if closed.rcvd else CLOSED) from None

    def log_in(self) -> None:
        self._socket = self._stack.enter_context(
            connect(
                f"ws://127.0.0.1:{self._server.http[1]}/graphql", subprotocols=[Subprotocol("graphql-transport-ws")]
            )
        )
        self._ask({"type": "connection_init", "payload": {"Authorization": f"Bearer {self._key}"} if self._key else {}})

    def _run(self, text: str) -> None:
        answer = self._ask({"type": "subscribe", "id": "1", "payload": {"query": text}})
        errors = answer["payload"] if answer["type"] == "error" else answer["payload"].get("errors")
        if answer["type"] == "next":
            self._ask(None)  # "complete"
        if errors:
            raise Refused(errors[0]["extensions"]["code"])

    def read(self) -> None:
        self._run("{ item { name } }")

    def insert(self, table: str = "item", name: str = "new") -> None:
        self._run(f'mutation {{ insert{table.title()}(rows: {{name: "{name}"}}) {{ id }} }}')

    def close(self) -> None:
        self._stack.close()


class _OnSocket(Client):
    def __init__(self, server: Server, key: str) -> None:
        super().__init__(server, key)
        self.socket = socket.create_connection(server.lines if isinstance(self, Lines) else server.node, PATIENCE_S)
        self._file = self.socket.makefile("rb")

    def exchange(self, data: bytes, read: Callable[[Any], bytes]) -> bytes:
        try:
            self.socket.sendall(data)
            answer = read(self._file)
        except (ConnectionError, IndexError):
            answer = b""
        if not answer:
            raise Refused(CLOSED)
        return answer

    def close(self) -> None:
        self._file.close()
        self.socket.close()


class Node(_OnSocket):
    protocol = "phantomdb"

    def log_in(self) -> None:
        self.exchange(frames.greeting() + frames.ready(b"DEALER"), lambda file: file.read(64) and self._frame(file))
        self.about = self.call("hello", {"version": 3, "key": self._key})[0]

    @staticmethod
    def _frame(file: Any) -> bytes:
        size = int.from_bytes(file.read(8 if file.read(1)[0] & frames.LONG else 1), "big")
        return bytes(file.read(size))

    def ask(self, message: bytes) -> list[Any]:
        """The next answer, after sending this message."""
        return list(msgpack.unpackb(self.exchange(message and frames.message(message), self._frame)))

    def call(self, *call: Any) -> list[Any]:
        _, status, *fields = self.ask(msgpack.packb([1, *call]))
        if status == "error":
            raise Refused(fields[0]["code"])
        return fields

    def sql(self, text: str) -> Any:
        return self.call("sql", text, [])


class Mongo(_OnSocket):
    protocol = "mongodb"
    _CODES = {13: "unauthorized", 18: "unauthorized", 50: "statement_timeout", 365: "overloaded"}

    def __init__(self, server: Server, key: str) -> None:
        super().__init__(server, key)
        self._transaction: dict[str, Any] = {}

    def command(self, **command: Any) -> dict[str, Any]:
        body = b"\0" * 5 + bson.encode({**command, **self._transaction, "$db": "main"})
        head = b"".join(number.to_bytes(4, "little") for number in (16 + len(body), 1, 0, 2013))
        data = self.exchange(head + body, lambda file: file.read(max(int.from_bytes(file.read(4), "little") - 4, 0)))
        answer = bson.decode(data[17:])
        for error in answer.get("writeErrors", [] if answer["ok"] else [answer]):
            is_large = "a message may have" in error["errmsg"]
            raise Refused("too_large" if is_large else self._CODES.get(error["code"], error["errmsg"]))
        return answer

    def log_in(self) -> None:
        self.command(hello=1)
        if self._key:
            self.command(saslStart=1, mechanism="PLAIN", payload=b"\0user\0" + self._key.encode())
        else:
            self.command(ping=1)

    def read(self) -> None:
        self.command(find="item")

    def insert(self, table: str = "item", name: str = "new") -> None:
        self.command(insert=table, documents=[{"name": name}])

    def begin(self) -> None:
        self._transaction = {
            "lsid": {"id": bson.Binary(id(self).to_bytes(16, "big"), 4)},
            "autocommit": False,
            "txnNumber": self._transaction.get("txnNumber", 0) + bson.Int64(1),
        }
        self.command(find="item", startTransaction=True)

    def commit(self) -> None:
        self.command(commitTransaction=1)
        self._transaction = {}


class Postgres(_OnSocket):
    """It logs in by SCRAM."""

    protocol = "postgres"

    def ask(self, data: bytes, until: str = "Z") -> Message:
        """The last answer. An error has our code in the field for PostgreSQL's routine."""

        def read(file: Any) -> bytes:
            head = file.read(5)
            return bytes(head and head[:1] + file.read(int.from_bytes(head[1:], "big") - 4))

        answer, error = Message("?", b""), None
        while answer.letter not in until and not (error and error["S"] == "FATAL"):
            received, data = self.exchange(data, read), b""
            answer = Message(chr(received[0]), received[1:])
            error = answer.fields if answer.letter == "E" else error
        if error:
            raise Refused(error["R"])
        return answer

    def log_in(self) -> None:
        if (method := self.ask(startup(), "R").body[3]) in (0, 3):  # the server has no keys, but perhaps a secret
            self.ask(message(b"p", self._key.encode() + b"\0") if method else b"")
            return
        first = b"n=,r=nonce"
        challenge = self.ask(
            message(b"p", b"SCRAM-SHA-256\0" + (len(first) + 3).to_bytes(4, "big") + b"n,," + first), "R"
        ).body[4:]
        nonce, salt, rounds = (part[2:] for part in challenge.split(b","))
        key = hmac.digest(
            hashlib.pbkdf2_hmac("sha256", self._key.encode(), b64decode(salt), int(rounds)), b"Client Key", "sha256"
        )
        final = b"c=biws,r=" + nonce
        signature = hmac.digest(hashlib.sha256(key).digest(), b",".join([first, challenge, final]), "sha256")
        self.ask(message(b"p", final + b",p=" + b64encode(bytes(a ^ b for a, b in zip(key, signature, strict=True)))))

    def sql(self, text: str) -> Any:
        return self.ask(query(text))


class Lines(_OnSocket):
    protocol = "lines"

    def log_in(self) -> None:
        self.sql(self._key or "none")

    def sql(self, text: str) -> Any:
        answer = self.exchange(text.encode() + b"\n", lambda file: file.readline()).decode().strip()
        if answer != "ok":
            raise Refused(answer)


class Flight(Client):
    """`headers` go with each call."""

    protocol, requests_per_read = "flight", 2

    def __init__(self, server: Server, key: str) -> None:
        from pyarrow import flight

        super().__init__(server, key)
        self.connection, self.transaction = flight.connect(server.flight), b""
        self.headers = {"authorization": f"Bearer {key}"} if key else {}

    @contextmanager
    def call(self) -> Iterator[Any]:
        """The options of a call."""
        from pyarrow import flight

        try:
            yield flight.FlightCallOptions(
                timeout=PATIENCE_S, headers=[(name.encode(), value.encode()) for name, value in self.headers.items()]
            )
        except flight.FlightError as error:
            raise Refused(json.loads(error.extra_info)["code"] if error.extra_info else CLOSED) from error

    def log_in(self) -> None:
        with self.call() as options:
            self.connection.list_actions(options)

    def info(self, name: str, **fields: object) -> Any:
        with self.call() as options:
            return self.connection.get_flight_info(self._descriptor(name, **fields), options)

    def tickets(self, text: str) -> list[Any]:
        info = self.info("CommandStatementQuery", query=text, transaction_id=self.transaction)
        return [endpoint.ticket for endpoint in info.endpoints]

    def rows(self, *tickets: Any) -> list[tuple[Any, ...]]:
        with self.call() as options:
            return [
                tuple(row.values())
                for ticket in tickets
                for row in self.connection.do_get(ticket, options).read_all().to_pylist()
            ]

    def read(self) -> None:
        self.rows(*self.tickets("SELECT name FROM item WHERE name = 'one'"))

    @staticmethod
    def _descriptor(name: str, **fields: object) -> Any:
        from pyarrow import flight

        return flight.FlightDescriptor.for_command(messages.pack(name, **fields))

    def sql(self, text: str) -> None:
        import pyarrow as pa

        descriptor = self._descriptor("CommandStatementUpdate", query=text, transaction_id=self.transaction)
        with self.call() as options:
            self.connection.do_put(descriptor, pa.schema([]), options)[0].close()

    def act(self, name: str, **fields: object) -> list[Any]:
        with self.call() as options:
            results = self.connection.do_action((name, messages.pack(f"Action{name}Request", **fields)), options)
            return [messages.unpack(result.body.to_pybytes())[1] for result in results]

    def begin(self) -> None:
        self.transaction = self.act("BeginTransaction")[0].transaction_id
        self.read()

    def commit(self) -> None:
        transaction, self.transaction = self.transaction, b""
        self.act("EndTransaction", transaction_id=transaction, action=messages.COMMIT)

    def close(self) -> None:
        self.connection.close()


class LinesFrontend:
    """A plug-in's protocol: the first line is a key, each further one SQL. The answer is "ok" or an error's code."""

    name, port = "lines", 0

    def session(self, session: Session) -> Session:
        return session

    def connect(self, login: Callable[[str | None], Session]) -> _LinesConnection:
        return _LinesConnection(login)


class _LinesConnection:
    is_open = True

    def __init__(self, login: Callable[[str | None], Session]) -> None:
        self._login, self._received = login, b""
        self._session: Session | None = None

    def receive(self, data: bytes) -> bytes:
        *lines, self._received = (self._received + data).split(b"\n")
        return b"".join(self._answer(line.decode()).encode() + b"\n" for line in lines)

    def _answer(self, line: str) -> str:
        if line == "fault":
            raise ZeroDivisionError("a plug-in's own")
        try:
            if self._session is None:
                self._session = self._login(None if line == "none" else line)
            else:
                self._session.frontend("sql").execute(line)
        except PhantomError as error:
            return error.code
        return "ok"


CLIENTS = (Http, WebSocket, Node, Mongo, Postgres, Lines, Flight)
