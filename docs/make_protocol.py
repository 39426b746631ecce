"""Writes docs/reference/protocol.md from phantomdb/protocol/calls.py: `python docs/make_protocol.py`."""

from __future__ import annotations

import textwrap
from pathlib import Path
from types import NoneType, UnionType
from typing import Annotated, Literal, Required, Union, get_args, get_origin, get_type_hints, is_typeddict

from phantomdb.protocol import calls
from phantomdb.protocol.answers import VERSION

WORDS = {
    bool: "boolean",
    str: "text",
    int: "integer",
    float: "number",
    bytes: "bytes",
    list: "list",
    dict: "map",
    NoneType: "nil",
}


def shown(kind: object) -> str:
    """A type in the words of MessagePack."""
    origin, parts = get_origin(kind), get_args(kind)
    if kind == calls.Flag:
        return "boolean"
    if origin is Annotated:
        return parts[1]
    if origin in (UnionType, Union):
        return " or ".join(map(shown, parts))
    if origin is tuple:
        return f"[{', '.join(map(shown, parts))}]"
    if origin is list:
        return f"[{shown(parts[0])}, ...]"
    return "text" if origin is Literal else "map" if is_typeddict(kind) else WORDS[origin or kind]


def row(call: calls.Call) -> str:
    def argument(name: str, kind: object) -> str:
        return f"`{name}`" if kind is calls.WORD else name if name == shown(kind) else f"{name} *{shown(kind)}*"

    required = ", ".join(argument(*pair) for pair in call.arguments.items()) + ", ..." * call.takes_more
    optional = ", ".join(argument(*pair) for pair in call.optional.items())
    return f"| `{call.name}` {required}{f'; {optional}' if optional else ''} | {call.answer} |".replace(
        "  |", " |"
    ).replace(" ;", ";")


def table(section: str) -> str:
    return "\n".join([f"## {section}", "", "| call | answer |", "|---|---|", *map(row, calls.SECTIONS[section])])


def fields(kind: type, title: str) -> str:
    rows = [f"| field of {title} | |", "|---|---|"]
    for name, hint in get_type_hints(kind, include_extras=True).items():
        is_required = get_origin(hint) is Required
        type_, meaning = get_args(get_args(hint)[0] if is_required else hint)
        rows.append(f"| `{name}` *{shown(type_).removesuffix(' or nil')}*{', required' * is_required} | {meaning} |")
    return "\n".join(rows)


def methods(start: str, names: object) -> str:
    return textwrap.fill(f"{start} {', '.join(f'`{name}`' for name in get_args(names) if name[0] != '_')}.", 120)


PAGE = f"""\
# The protocol of clients

`phantomdb.connect` sends [MessagePack](https://msgpack.org) over ZeroMQ's [ZMTP 3.1](https://rfc.zeromq.org/spec/37/),
so any ZeroMQ library can be a client. With `phantomdb serve shop --node-port 8643`:

```py
import itertools

import zmq
from msgspec import msgpack

with zmq.Context() as context, context.socket(zmq.DEALER) as socket:
    socket.connect("tcp://127.0.0.1:8643")
    numbers = itertools.count(1)

    def call(name, *arguments):
        socket.send(msgpack.encode([next(numbers), name, *arguments]))
        _number, kind, *fields = msgpack.decode(socket.recv())
        if kind == "error":
            raise RuntimeError(fields[0]["code"], fields[0]["message"])
        return fields

    call("hello", {{"version": {VERSION}, "key": "", "database": "main"}})
    call("sql", "CREATE TABLE item (name text); INSERT INTO item VALUES ('cup')")
    names, _types, rows, *_ = call("sql", "SELECT upper(name) AS name FROM item WHERE name = ?", ["cup"])
    assert (names, rows) == (["name"], [["CUP"]])
```

**A call is `[number, name, arguments...]`, and its answer `[number, kind, fields...]`**, each in a message of one part.
In the tables, the arguments after a semicolon are optional, and a word like `put` is sent as it is:
`[3, "kv", "put", key, value]`. A call that does not fit its row gets `invalid_argument`, and has no effect. Parameters,
variables and the arguments of PyMongo's methods are checked as by `open()`.

Further pages specify [values and errors](protocol-values.md), and [failover and routing](protocol-failover.md).
`python docs/make_protocol.py` writes this page from the declaration that the server checks each call against.

{table("Sessions")}

- A connection is a session, and its first call is `hello`. The answer has the version that will be used. A wrong key
  gets `unauthorized`, and a client of a release before 0.4.0 `invalid_argument`.
- The calls of one connection run one after the other and are answered in order, so a client may send up to 10,000
  before it reads. Set `ZMQ_RCVHWM` to 0 for that: with heartbeats and a full receive queue, libzmq 4.3.5 aborts the
  client's process.
- Transactions, cursors, files and subscriptions end with their connection.
- ZeroMQ reconnects by itself, into a new session: after `ZMQ_EVENT_DISCONNECTED`, send `hello` again.

{fields(calls.Greeting, "the greeting")}

{table("SQL and GraphQL")}

- **Parameters** are a list for `?` and `$1`, a map for `:name`. Text is accepted for any type: "2024-01-02" for a date.
- **rows** are nil for a statement that returns none, and the row count is -1 if nothing is counted. Arrow's columns of
  JSON have the [encoding of documents](../formats.md#rows).
- **cursor** is nil unless the result has further pages, of up to 10,000 rows, 1,000 documents or about 8 MB. Pass it to
  `next` for each, or to `forget`. `next` of a cursor that has ended or failed, or is of an earlier connection, gets
  `undefined_cursor`.
- **state** is 1 after BEGIN, 2 if that transaction has failed, else 0. Errors carry it, too. 4 is added if the session
  has temporary objects, locks or cursors. So are 8 for locks or prepared statements that outlast a
  rollback, 16 if a commit may leave such state, 64 if a call with a cursor has committed writes, and 128 if the
  transaction has taken or released an advisory lock.
- **statement** names the text for `run` on this connection. It is nil beyond 1,000 statements or 16,384 characters.
- **settings** is present after SET or the like, for `hello` on a new connection. Inside a transaction the
  **transaction's settings** come instead: all that hold there, until others come or the transaction ends.

{table("Transactions")}

The isolation is `serializable`, `snapshot` or `read committed`. After `begin`, all calls are in the transaction. Any of
them may get `conflict`; the client then sends `rollback` and starts again. To avoid another conflict, all that do the
same work pass the same 64-bit lock, and so take turns. With holds, others wait to change what the transaction has read.

{table("Documents")}

The options of `find` are "filter", "projection", "sort", "skip", "limit", "hint", "let" and "max_time_ms". Methods and
their arguments are PyMongo's, and their results [objects](protocol-values.md#values):
`[4, "documents", "item", "update_one", [{{"_id": 1}}, {{"$set": {{"n": 2}}}}], {{"upsert": true}}]`.

{methods("A collection has", calls.CollectionMethod)}
{methods("The database, nil, has", calls.DatabaseMethod)}

{table("Any frontend")}

This calls a method of [an installed frontend](../internals/adding-a-frontend.md#clients-of-a-server),
with the session's rights and in its transaction: `[5, "frontend", "redis", "execute", ["GET", "greeting"]]`.

| frontend | methods | answer |
|---|---|---|
| a plug-in | `execute`, `__call__`, and those that it names in `remote_methods` | as above |
| `sql`, `graphql` | `execute`, with the arguments of the call of that name | as of that call |
| `document` | those of `documents`; a collection's follow its name, as in `item.find_one` | as of `documents` |

A frontend that is missing, or a result that cannot be sent, gets `feature_not_supported`. Another method, or arguments
that do not fit its signature, get `invalid_argument`.

{table("Keys and values")}

{table("Files")}

{fields(calls.Job, "a job")}

{fields(calls.Format, "a format")}

{table("Subscriptions")}

`subscribe` is answered with `done` subscription, about; its rows above describe the items. The server answers `item`
when there is one or the seconds have passed, so a subscription needs its own connection. An answer
without an item has the position to resume after, at least four times in `retention_s`. Beside an item of `live`, that
field has the new `about` if DDL has changed the columns. In rows of subscriptions `json` is parsed, a vector is a list
and a `tsvector` a text. If a key has a range or an `hstore`, an entry with the table's negated id has the key's types.

{table("Administration")}

{table("Routes")}

These calls are for [sharded tables](protocol-failover.md#routes).

## Limits

A message has at most 256 MiB. While 64 MiB of calls are queued, the server stops reading, even `cancel`. While 16 MiB
of answers are unread, it starts no new call. Data that is not ZeroMQ ends the connection.

A call that is too large is answered with `limit_exceeded`, and one that cannot be read with `invalid_argument`, each in
its turn; the connection and its transaction go on. The answer's number is nil if not even the call's can be read. An
encrypted message over 256 MiB shows no number, so its answer has nil and the connection ends.

The [limits that a server was given](../operations/server.md#limits) hold here, too. With `--body-bytes-max`, the answer
to `hello` has "message_bytes_max". `hello` is answered with `overloaded` if there are too many connections, and another
call if too many wait, or if it would leave a transaction too many open. The call may then be sent again. `commit`,
`rollback`, `rollback_to`, `forget`, `item` and `outcome` never wait for other clients' statements and have no time
limit. When a key is removed, its connections are closed.

Until `hello` is answered, a message has at most 64 KiB. `hello` must arrive within 10 seconds. If more than 1,000
connections have not sent it, the oldest of them are closed.

## Heartbeats

The server answers PING with PONG at once, whatever runs. With `ZMQ_HEARTBEAT_IVL` and `ZMQ_HEARTBEAT_TTL`, a client
that freezes loses its connection, and with it its transaction and locks:

| the client's last traffic | the server |
|---|---|
| a PING with a time to live | closes the connection after that time of silence |
| anything else, after such a PING | sends a PING after one to two such times of silence, and closes after one more |

While the server reads no further calls, it sends a PONG every 0.1 s as a sign of life, and closes nothing for silence.

## Encryption

On one machine the security mechanism is NULL. Connections from other machines must use the mechanism CURVE
([RFC 26](https://rfc.zeromq.org/spec/26/)). The server's public key is 32 bytes; in URLs (`server=`) they are written
in URL-safe base64, without `=`. libzmq takes them as `ZMQ_CURVE_SERVERKEY`; the client may use any key pair of its own,
since the key in `hello` identifies it. A client with the wrong server key gets the command ERROR with the reason `400`.
A client that begins with NULL sees CURVE in the server's greeting, and the connection is closed. So it is
after a malformed command, a nonce that does not grow, or any command outside a box once the handshake is over.
"""

if __name__ == "__main__":
    (Path(__file__).parent / "reference" / "protocol.md").write_text(PAGE, "utf-8")
