"""The calls of the protocol, declared once: their arguments, their answers, and whether they may write.

The server checks each message against this before it runs it, docs/make_protocol.py writes the manual's page from it,
and a test of the client for Node reads it. The texts are Markdown for that page.

Clients pass some of a program's values on as they are, so types are no narrower than what has worked.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cached_property
from types import UnionType
from typing import Annotated, Any, Literal, Required, TypedDict, get_args, get_origin

import msgspec

from phantomdb.core.errors import InvalidArgument
from phantomdb.protocol.answers import VERSION

Flag = bool | int | None
Timestamp = Annotated[int, "timestamp", msgspec.Meta(ge=0)]
Parameters = Annotated[Any, "list or map"]  # the frontend checks these, so its errors are those of open()
Variables = Annotated[Any, "map or nil"]
AsOf = Annotated[Any, "timestamp, time or nil"]


class Greeting(TypedDict, total=False):
    """The argument of `hello`."""

    version: Required[Annotated[int, "the highest that the client supports, at least 3"]]
    key: Annotated[str | None, "empty for a server without keys"]
    database: Annotated[str | None, "by default `main`"]
    role: Annotated[str | None, "the session starts [in this role](../guides/access.md)"]
    claims: Annotated[str | dict[str, Any] | None, "as JSON, for policies"]
    settings: Annotated[dict[str, str] | None, "as `rows` has given them"]
    one_session: Annotated[
        Flag, "`begin` uses the connection's session, not a new one; each SET is answered with settings"
    ]
    arrow: Annotated[Flag, "from 10,000 rows on, each page may be bytes: a stream in Arrow's IPC format"]
    json_text: Annotated[Flag, "results have the [stored text](../formats.md#json) of `json`, not documents"]
    parts: Annotated[
        Flag,
        "a large commit of `changes`, `consumer` or `watch` comes as several items; all but the last end with true",
    ]
    session: Annotated[bytes | None, "its id, so that [calls take effect once](protocol-failover.md)"]
    window: Annotated[int, "the same"]
    resumes: Annotated[Flag, "the same"]
    resends_sql: Annotated[Flag, "the same"]
    read: Annotated[str | None, "for [several servers](protocol-failover.md#several-servers)"]
    max_staleness_s: Annotated[float | str | None, "the same"]
    unreachable: Annotated[list[str] | None, "the same"]
    borrowed: Annotated[Flag, "for [routes](protocol-failover.md#routes)"]


class Job(TypedDict, total=False):
    """What `import` is to do, as by [`phantomdb import`](../guides/import-export.md#import)."""

    name: Required[Annotated[tuple[str | None, str], "schema and table; an empty schema stands for the search path"]]
    form: Required[
        Annotated[
            dict[str, Any],
            "kind, delimiter, quote, null, header, encoding, skip, decimal, dates, sheet; what is missing is detected",
        ]
    ]
    mode: Annotated[str | None, "`create`, `append` or `replace`; by default a missing table is created"]
    columns: Annotated[list[str] | None, "in the order of the file's fields"]
    types: Annotated[list[str] | None, "each as NAME=TYPE"]
    primary_key: Annotated[list[str] | None, "of a new table"]
    file_name: Annotated[str | None, "its suffix may tell the format"]
    is_dry_run: Annotated[Flag, "changes nothing, and gives a preview"]


class Format(TypedDict, total=False):
    """How `export` writes."""

    kind: Annotated[str, "`text`, `csv`, `jsonl`, `parquet` or `arrow`"]
    delimiter: Annotated[str, "by default a tab, also for `csv`"]
    null: Annotated[str, "by default `\\N`"]
    has_header: Annotated[Flag, "the first line names the columns"]


CollectionMethod = Literal[
    "insert_one", "insert_many", "find_one", "count_documents", "estimated_document_count", "distinct", "aggregate",
    "replace_one", "update_one", "update_many", "find_one_and_update", "find_one_and_replace", "find_one_and_delete",
    "bulk_write", "delete_one", "delete_many", "create_index", "create_indexes", "drop_index", "drop_indexes",
    "list_indexes", "index_information", "options", "rename", "drop", "create_search_index", "create_search_indexes",
    "update_search_index", "drop_search_index", "list_search_indexes", "_read_on",
]  # fmt: skip
DatabaseMethod = Literal["create_collection", "list_collection_names", "list_collections", "drop_collection", "command"]


class Call:
    """One form of a call. `arguments` and `optional` have the name and type of each, in order. Where several forms
    share a name, their `words` tell them apart: arguments that must have one value."""

    def __init__(
        self,
        name: str,
        arguments: Mapping[str, object],
        answer: str,
        *,
        optional: Mapping[str, object] | None = None,
        takes_more: bool = False,
        may_write: bool = False,
        needs_hello: bool = True,
    ) -> None:
        self.name, self.arguments, self.optional, self.answer = name, arguments, optional or {}, answer
        self.takes_more, self.may_write, self.needs_hello = takes_more, may_write, needs_hello
        self.words = {at: word for at, (word, kind) in enumerate(arguments.items()) if kind is WORD}

    @property
    def title(self) -> str:
        return " ".join([self.name, *self.words.values()])

    @cached_property
    def _types(self) -> list[tuple[str, object, frozenset[object]]]:
        """Each argument, with the classes and the literal texts that need no closer look."""
        types = [(name, str if kind is WORD else kind) for name, kind in {**self.arguments, **self.optional}.items()]
        return [(name, kind, frozenset(_choices(kind))) for name, kind in types]

    @property
    def plain(self) -> list[frozenset[object] | None]:
        """For each argument, the classes and the texts that check() takes without a closer look. None: anything."""
        return [
            frozenset([self.words[at]]) if at in self.words else None if Any in plain else plain
            for at, (_, _, plain) in enumerate(self._types)
        ]

    def check(self, given: Sequence[object]) -> None:
        """Raises InvalidArgument unless these are its arguments."""
        if len(given) < len(self.arguments) or (len(given) > len(self._types) and not self.takes_more):
            names = [name for name, kind in self.arguments.items() if kind is not WORD]
            wanted = ", ".join([*names, *[f"optionally {name}" for name in self.optional]]) or "no arguments"
            raise InvalidArgument(f"{self.title} takes {wanted}, each as an element of the message")
        for (name, kind, plain), value in zip(self._types, given, strict=False):
            if not (type(value) in plain or Any in plain or (type(value) is str and value in plain)):
                try:
                    msgspec.convert(value, kind, builtin_types=(bytes,))
                except msgspec.ValidationError as error:
                    raise InvalidArgument(f"{self.title}: {name} is wrong: {error}") from None


def _choices(kind: object) -> tuple[object, ...]:
    if get_origin(kind) is Annotated and get_args(kind)[0] is Any:
        return (Any,)
    return get_args(kind) if get_origin(kind) in (UnionType, Literal) else (kind,)


WORD = object()  # as the type of an argument: its value is its name
_KEY = bytes | None
_READS: dict[str, tuple[dict[str, object], dict[str, object], str]] = {
    "get": ({"key": bytes}, {}, "`done` value or nil"),
    "multi_get": ({"keys": list[bytes]}, {}, "`done` values"),
    "scan": ({}, {"start": _KEY, "stop": _KEY, "reverse": Flag, "limit": int | None}, "`documents`, each [key, value]"),
}
_GRAPHQL = {"variables": Variables, "operation": str | None}
_SINCE = {"since": Timestamp | None}
_TABLES = list[str | int] | None

SECTIONS: dict[str, list[Call]] = {
    "Sessions": [
        Call("hello", {"greeting": Greeting}, '`done` {"version", "server", "role"}'),
        Call(
            "cancel",
            {"call": int},
            "none. It overtakes other calls; that one gets `statement_cancelled`, or its result",
        ),
        Call("timestamp", {}, "`done` the newest commit"),
        Call(
            "outcome", {"session": bytes, "call": int}, "`done` the time of its commit; nil if there never will be one"
        ),
    ],
    "SQL and GraphQL": [
        Call(
            "sql",
            {"text": str},
            "`rows` names, types, rows, tag, row count, cursor, notices, state, statement"
            "[, settings[, values[, transaction's settings]]]",
            optional={"parameters": Parameters},
            may_write=True,
        ),
        Call(
            "run",
            {"statement": int, "parameters": Parameters},
            "`rows`; names and types are nil if they have not changed since the last run",
            may_write=True,
        ),
        Call(
            "many",
            {"text": str, "rows": list},
            "`done` count; with returning, `rows`",
            optional={"returning": Flag},
            may_write=True,
        ),
        Call("next", {"cursor": int}, "`page` rows or documents, whether there may be more"),
        Call("forget", {"cursor": int}, "`done`"),
        Call("graphql", {"text": str}, "`done` the response as JSON, in bytes", optional=_GRAPHQL, may_write=True),
    ],
    "Transactions": [
        Call(
            "begin",
            {},
            "`done` timestamp of the snapshot",
            optional={"isolation": str, "lock": int | None, "holds": Flag, "snapshot": int},
        ),
        Call("commit", {}, "`done` its timestamp", may_write=True),
        Call("rollback", {}, "`done`"),
        Call("mark", {}, "`done` mark: a savepoint"),
        Call("rollback_to", {"mark": int}, "`done`"),
        Call("settings", {}, "`done` the settings that hold now, by name; for a feed that begins in a transaction"),
        Call("isolation", {"level": str}, "`done`; sets the level for SQL's BEGIN"),
    ],
    "Documents": [
        Call("find", {"collection": str, "options": dict}, "`documents` documents, cursor"),
        Call("explain", {"collection": str, "options": dict}, '`done` the plan of a `find`, or of a "pipeline"'),
        Call(
            "documents",
            {
                "collection": str | None,
                "method": Literal[CollectionMethod, DatabaseMethod],
                "arguments": list,
                "named": dict,
            },
            "`done` result; `documents` for a cursor",
            may_write=True,
        ),
    ],
    "Any frontend": [
        Call(
            "frontend",
            {"name": str, "method": str, "arguments": list},
            "`rows`: the method's result, or with the tag `VALUE` one row that has what else it returns",
            optional={"named": dict[str, object]},
            may_write=True,
        ),
    ],
    "Keys and values": [
        *[
            Call("kv", {word: WORD, **arguments}, answer, optional=optional)
            for word, (arguments, optional, answer) in _READS.items()
        ],
        Call("kv", {"put": WORD, "key": bytes, "value": bytes}, "`done`", may_write=True),
        Call("kv", {"delete": WORD, "key": bytes}, "`done`", may_write=True),
        Call(
            "kv",
            {"write": WORD, "pairs": list[tuple[bytes, _KEY]] | dict[bytes, _KEY]},
            "`done`; nil deletes",
            may_write=True,
        ),
        Call("kv", {"delete_range": WORD}, "`done`", optional={"start": _KEY, "stop": _KEY}, may_write=True),
        Call(
            "kv",
            {"get_for_update": WORD, "key": bytes, "seconds": float | None},
            "as `get`, with a lock; after `begin`",
        ),
        Call("kv", {"snapshot": WORD, "timestamp": Timestamp}, "`done` [snapshot, timestamp]; 0 is now"),
        *[
            Call("snapshot", {"snapshot": int, word: WORD, **arguments}, "as of `kv`", optional=optional)
            for word, (arguments, optional, _) in _READS.items()
        ],
    ],
    "Files": [
        Call("upload", {"file": int | None, "data": bytes}, "`done` file: nil starts a new one, a number appends"),
        Call("download", {"file": int, "size": int}, "`done` bytes; fewer than requested are its end"),
        Call("drop_file", {"file": int}, "`done`"),
        Call(
            "load",
            {"table": str, "data": bytes | int, "columns": list[str] | None, "schema": str},
            "`done` count. The data is an Arrow stream, or a file. An empty schema means the search path",
            optional={"create": Flag},
            may_write=True,
        ),
        Call(
            "copy",
            {"text": str, "parameters": list | dict, "place": int | str | None, "file": int | None},
            "`done` count, file or nil: COPY FROM the file, or COPY TO. The place is that of the file among the"
            " parameters; nil with STDIN and STDOUT",
            may_write=True,
        ),
        Call(
            "import",
            {"file": int, "job": Job},
            "`done` count, refused rows, CREATE TABLE, [schema, table], notes, preview",
            may_write=True,
        ),
        Call("export", {"table or query": str, "format": Format}, "`done` count, file", may_write=True),
        Call(
            "script",
            {
                "text": str,
                "parameters": Parameters,
                "file": int | None,
                "read": list[tuple[str, int]],
                "written": list[str],
            },
            "`rows`. The text's COPYs name the client's paths. The file has those that are read, with these sizes",
            may_write=True,
        ),
        Call("written", {}, "`done` file, [[path, size], ...]: what the last `script` has written"),
        Call(
            "uploaded",
            {"file": int},
            "that of the call in the file, a message of up to 2 GiB: `many`, `documents` or `kv`",
            may_write=True,
        ),
    ],
    "Subscriptions": [
        Call(
            "item", {"subscription": int, "seconds": float}, "`item` item or nil, whether it was the last[, position]"
        ),
        Call(
            "subscribe",
            {"live": WORD, "text": str},
            "about: [names, types]. Items: [timestamp, rows or nil, [steps](../guides/subscriptions.md#live-queries),"
            " size]",
            optional={"parameters": Parameters},
        ),
        Call(
            "subscribe",
            {"graphql": WORD, "text": str},
            "about: whether it begins with the whole result. Items: responses as JSON. A refusal is `graphql_failed`,"
            ' with "errors_json"',
            optional=_GRAPHQL,
        ),
        Call(
            "subscribe",
            {"changes": WORD},
            "[timestamp, [[table, name, [[column, type], ...]], ...], [[table, key, old row, new row], ...]]",
            optional={"tables": _TABLES, **_SINCE},
        ),
        Call(
            "subscribe",
            {"consumer": WORD, "name": str, "tables": list[str] | None, **_SINCE},
            "as `changes`, for a [consumer](../guides/consumers.md); SQL's `pg_acknowledge` moves it",
        ),
        Call(
            "subscribe",
            {"documents": WORD, "collection": str | None, "named": dict},
            "PyMongo's `watch`. about: a token. Items: [event, token to resume after]",
        ),
        Call(
            "subscribe",
            {"notifications": WORD, "channels": list},
            "[timestamp, [[channel, payload, sender, timestamp], ...]]",
            optional=_SINCE,
        ),
        Call("subscribe", {"watch": WORD}, "[timestamp, [[key, value, end of a deleted range], ...]]", optional=_SINCE),
    ],
    "Administration": [
        Call("database", {"stats": WORD}, "`done` map"),
        Call("database", {"verify": WORD}, "`done` counts"),
        *[Call("database", {word: WORD}, "`done`") for word in ("sync", "flush", "compact")],
        Call(
            "database",
            {"checkpoint": WORD, "path": str},
            "`done`; on the server's machine",
            optional={"earlier copy": str | None, "as of": AsOf, "link": bool},
        ),
        Call("copy_database", {}, "as `written`: the files of a copy", optional={"as of": AsOf}),
        Call(
            "access",
            {"role": str | None, "schemas": list[str], "routes": list[str]},
            "`done` what [`phantomdb access --json`](../guides/access.md#what-a-role-can-reach) prints",
        ),
        Call(
            "cluster",
            {"key": str | None, "question": str},
            "`done`; [for any node](protocol-failover.md#several-servers)",
            takes_more=True,
            needs_hello=False,
        ),
        Call(
            "private_port",
            {},
            "`done` [port, password] of [a folder's URL](../guides/folder-url.md#the-server), on its socket only",
            optional={"process": int | None},
            needs_hello=False,
        ),
    ],
    "Routes": [
        Call(
            "route",
            {"text": str, "parameters": Parameters},
            "`done` [columns or nil, leaders], for a statement that this connection has run; "
            "with `by policies` also a hash slot or nil",
            optional={"borrows": Flag, "by policies": Flag},
        ),
        Call("collection_route", {"name": str}, "the same; the one parameter is `_id`", optional={"borrows": Flag}),
        Call(
            "lend",
            {"settings": dict[str, str], "isolation": str | None},
            "`done` values: rolls back, takes these settings, and makes the session a borrowed one",
        ),
        Call(
            "keep",
            {"values": list[tuple[int, int]]},
            "`done` the values that it `replaces`: makes the session the client's own, and adds these values",
            optional={"replaces": Flag},
        ),
    ],
}
CALLS = [call for calls in SECTIONS.values() for call in calls]
_BY_NAME = {call.name: [form for form in CALLS if form.name == call.name] for call in CALLS}


def checked(name: str, arguments: Sequence[object]) -> Call:
    """The form of the call that has this name and these arguments. Raises InvalidArgument if there is none."""
    if (forms := _BY_NAME.get(name)) is None:
        raise InvalidArgument(f"there is no call {name!r}; this server speaks version {VERSION}")
    for form in forms:
        if all(at < len(arguments) and arguments[at] == word for at, word in form.words.items()):
            form.check(arguments)
            return form
    raise InvalidArgument(f"{name} has these forms: {', '.join(form.title for form in forms)}")
