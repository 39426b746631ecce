"""A value of any data type is the same in every way out: what sql() gives for Python, what POST /sql gives for JSON."""

from __future__ import annotations

import base64
import json
import queue
import socket
from collections.abc import Iterator
from contextlib import ExitStack, closing
from decimal import Decimal
from functools import reduce
from operator import getitem
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import bson
import pytest

import phantomdb
from phantomdb.query.types import registry
from phantomdb.query.values import JSON_NULL
from phantomdb.server.node.loop import NodeServer
from tests.support.server.served import served
from tests.support.type_samples import SAMPLES, SETUP

pytestmark = pytest.mark.slow

PREPARATION = "".join(
    [
        *[f'CREATE EXTENSION "{name}";' for name in sorted({each.extension for each in registry.all_types()} - {""})],
        SETUP,
        """; CREATE DOMAIN words AS tsvector; CREATE DOMAIN ages AS int4range;
        CREATE TYPE hosts AS RANGE (subtype = inet);
        CREATE TYPE mixed AS (r real, w tsvector, n bigint, b bytea, t date, j json, v vector, a amount[])""",
    ]
)
EDGES = {
    "float4": ["4.7", "3.4e38", "1e-45"],
    "float8": ["-Infinity", "5e-324"],
    "numeric": ["NaN", "Infinity", "0.0000001", "12345678901234567890.123456789"],
    "int8": ["-9223372036854775808", "9007199254740993"],
    "date": ["infinity", "-infinity"],
    "timestamp": ["infinity", "0001-01-01"],
    "timestamptz": ["-infinity", "9999-12-31 23:59:59.999999+00"],
    "text": ['a "quoted"\n\\ 😀'],
    "json": ["null", '{"n":\n 9007199254740993, "f": 0.10}'],
    "jsonb": ['{"n": 123456789012345678901234567890}'],
    "daterange": ["[-infinity,infinity]"],
    "words": ["red:1 cup:2"],
    "ages": ["[3,12)"],
    "hosts": ["[9.0.0.1,10.0.0.1)"],
    "mixed": ['(4.7,red,9007199254740993,"\\\\x00ff",infinity,"{""a"": 1}","[1.5,2]","{""(1.0,EUR)""}")', "(,,,,,,,)"],
}
TEXTS = {
    name: [text for group in SAMPLES.get(name, []) for text in ((group,) if isinstance(group, str) else group)]
    + EDGES.get(name, [])
    for name in SAMPLES | EDGES
}
TABLES = {name: f"t{number}" for number, name in enumerate(TEXTS)}
WAIT_S = 30


@pytest.fixture(scope="module")
def site() -> Iterator[SimpleNamespace]:
    """One database with an App, and its clients."""
    app, handled, passed, firsts = phantomdb.App(), queue.Queue(), [], {}

    @app.on_change(*TABLES.values(), pause_s=0)
    def handle(_context: phantomdb.Context, change: phantomdb.Change) -> None:
        """Takes a change only from its retry, and only if that equals the first attempt's."""
        first = firsts.setdefault((change.timestamp, change.table, change.key), change)
        if first is change:
            raise ValueError
        handled.put(change if (repr(first), first.json) == (repr(change), change.json) else (first, change))

    with served(PREPARATION) as http, socket.create_server(("127.0.0.1", 0)) as listener:
        db = http.service.database
        for name, table in TABLES.items():
            base, collate, collation = name.partition(" COLLATE")
            plural = "" if base.endswith("[]") else "[]"
            db.sql(f"CREATE TABLE {table} (id int PRIMARY KEY, v {name}, many {base}{plural}{collate}{collation})")
        db.create_function("note", lambda value: passed.append(value))
        app.prepare(db)
        server = NodeServer(db, [listener])
        server.start()
        address = f"phantomdb://127.0.0.1:{listener.getsockname()[1]}/main"
        with closing(server), phantomdb.connect(address) as remote, app.running(db):
            yield SimpleNamespace(db=db, remote=remote, http=http, handled=handled, passed=passed)


def fill(db: phantomdb.Database, name: str) -> None:
    """Each sample alone and in an array, then a row of NULLs."""
    values = ["'{}'::{}".format(text.replace("'", "''"), name) for text in TEXTS[name]]
    rows = [f"{value}, {value if name.endswith('[]') else f'ARRAY[{value}, NULL]'}" for value in values]
    listed = ", ".join(f"({number}, {row})" for number, row in enumerate([*rows, "NULL, NULL"]))
    db.sql(f"INSERT INTO {TABLES[name]} VALUES {listed}")


def strict(text: bytes | str) -> Any:
    return json.loads(text, parse_float=Decimal, parse_constant=lambda name: pytest.fail(f"{name} is no JSON"))


def same_in_javascript(shown: Any, exact: Any) -> bool:
    """Whether a receiver that has only doubles gets the exact value."""
    if isinstance(exact, dict):
        return shown.keys() == exact.keys() and all(same_in_javascript(shown[key], exact[key]) for key in exact)
    if isinstance(exact, list):
        return len(shown) == len(exact) and all(map(same_in_javascript, shown, exact))
    if type(exact) in (int, Decimal):
        return Decimal(shown if isinstance(shown, str) else repr(float(shown))) == exact
    if isinstance(exact, str) and exact.startswith("\\x"):
        return base64.b64decode(shown) == bytes.fromhex(exact[2:])
    return shown == exact


@pytest.mark.parametrize("name", TEXTS)
def test_every_way_out_gives_the_same_value(site: SimpleNamespace, name: str, tmp_path: Path) -> None:
    db, table = site.db, TABLES[name]
    query = f"SELECT * FROM {table} ORDER BY id"
    with ExitStack() as stack:
        feeds, lives = [], []
        for number, source in enumerate((db, site.remote)):
            feeds.append(stack.enter_context(source.changes([table])))
            feeds.append(stack.enter_context(source.changes([table], consumer=f"{table}_{number}")))
            lives.append(stack.enter_context(source.live(query)))
            assert lives[-1].next(WAIT_S).rows == []
        pushed = stack.enter_context(
            db.subscribe(f'subscription {{ _changes(tables: ["{table}"]) {{ changes {{ new }} }} }}')
        )
        watched = stack.enter_context(db.collection(table).watch())
        fill(db, name)
        rows = db.sql(query).fetchall()
        ways = {"connect": site.remote.sql(query).fetchall()}
        ways |= {f"feed {at}": [each.new for each in feed.next(WAIT_S).changes] for at, feed in enumerate(feeds)}
        ways |= {f"steps {at}": [step.row for step in live.next(WAIT_S).steps] for at, live in enumerate(lives)}
        for number, source in enumerate((db, site.remote)):
            ways[f"live {number}"] = stack.enter_context(source.live(query)).next(WAIT_S).rows
            db.sql("SELECT pg_drop_consumer(?)", [f"{table}_{number}"])
        handled = [site.handled.get(timeout=WAIT_S) for _ in rows]
        ways["handler"] = [tuple(change.new.values()) for change in handled]
        assert {way: repr(got) for way, got in ways.items()} == dict.fromkeys(ways, repr(rows))

        documents = list(db.collection(table).find())
        assert repr([watched.next()["fullDocument"] for _ in rows]) == repr(documents)
        assert name == "bytea" or not any(isinstance(document["v"], bytes) for document in documents)
        changed = strict(pushed.next(WAIT_S).json)["data"]["_changes"]["changes"]
        read = strict(db.graphql(f"{{ {table}(orderBy: {{id: ASC}}) {{ id v many }} }}").json)
        for error in read.get("errors", ()):  # a Float has no NaN or infinity, which the JSON of a change spells out
            assert error["extensions"]["code"] == "not_finite"
            _, row, *inner, last = error["path"]
            spelled = reduce(getitem, [*inner, last], changed[row]["new"])
            assert spelled in ("NaN", "Infinity", "-Infinity")
            reduce(getitem, inner, read["data"][table][row])[last] = spelled
        assert [change["new"] for change in changed] == read["data"][table]

    first = f"{query} LIMIT 2"  # Arrow has no NaN for numerics
    in_arrow = db.sql(first).arrow()
    assert in_arrow.equals(site.remote.sql(first).arrow())
    assert name == "bytea" or "binary" not in str(in_arrow.schema.types).replace("fixed_size_binary", "")

    site.passed.clear()
    db.sql(f"SELECT note(v) FROM {table} ORDER BY id").fetchall()
    assert repr(site.passed) == repr([None if value is JSON_NULL else value for _, value, _ in rows])

    answer = site.http.post("/sql", json={"sql": query})
    exact = [dict(zip(("id", "v", "many"), row, strict=True)) for row in strict(answer.content)["rows"]]
    lines = site.http.post("/sql", json={"sql": query}, headers={"accept": "application/x-ndjson"}).content
    assert list(map(strict, lines.splitlines())) == exact
    assert same_in_javascript([strict(change.json)["new"] for change in handled], exact)
    assert all(row["many"] in (None, row["v"]) or row["many"] == [row["v"], None] for row in exact)
    assert len(strict(site.http.get(f"/collections/{table}").content)["documents"]) == len(rows)

    db.sql(f"COPY {table} TO '{tmp_path}/rows.jsonl' (FORMAT jsonl)")
    assert (tmp_path / "rows.jsonl").read_bytes() == lines
    db.sql(f"CREATE TABLE back_{table} (LIKE {table}); COPY back_{table} FROM '{tmp_path}/rows.jsonl' (FORMAT jsonl)")
    assert strict(site.http.post("/sql", json={"sql": query.replace(table, f"back_{table}")}).content)["rows"] == [
        list(row.values()) for row in exact
    ]


@pytest.mark.parametrize("way", ["db", "remote"])
def test_a_key_is_converted_like_its_column(site: SimpleNamespace, way: str) -> None:
    db, table = site.db, f"keyed_{way}"
    db.sql(f"CREATE TABLE {table} (n int, ages int4range, words tsvector, PRIMARY KEY (words, ages))")
    with getattr(site, way).changes([table]) as feed:
        db.sql(f"INSERT INTO {table} VALUES (1, '[3,12)', 'red')")
        db.sql(f"DELETE FROM {table}")
        assert [feed.next(WAIT_S).changes[0].key for _ in range(2)] == [("'red'", phantomdb.Range(3, 12))] * 2


@pytest.mark.parametrize("way", ["db", "remote"])
def test_a_live_query_follows_a_new_type_of_its_column(site: SimpleNamespace, way: str) -> None:
    db, table = site.db, f"altered_{way}"
    db.sql(f"CREATE TABLE {table} (id int PRIMARY KEY, ages int4range); INSERT INTO {table} VALUES (1, '[3,12)')")
    with getattr(site, way).live(f"SELECT ages FROM {table}") as live:
        assert live.next(WAIT_S).rows == [(phantomdb.Range(3, 12),)]
        db.sql(f"ALTER TABLE {table} ALTER ages TYPE int USING upper(ages)")
        update = live.next(WAIT_S)
        assert (update.rows or [step.row for step in update.steps if step.row]) == [(12,)]
        assert str(live.types[0]) == "integer"


def test_the_json_of_a_change_has_no_text_of_python_and_no_number_that_javascript_rounds() -> None:
    app, posted = phantomdb.App(), queue.Queue()
    app.on_change("item", "upload")(lambda context, change: posted.put(json.loads(change.json)))
    fields = {"bytes": bson.Binary(b"ab", 5), "low": bson.MinKey(), "at": bson.Timestamp(1, 2), "n": [2**60, 7]}
    shown = {"bytes": "YWI=", "low": "MinKey", "at": "1:2", "n": [str(2**60), 7]}
    with phantomdb.open(":memory:", app=app) as db:
        db.collection("upload").insert_one({"_id": 1, **fields})
        db.sql("CREATE TABLE item (id bigint PRIMARY KEY, rating real, words tsvector, price numeric)")
        db.sql("INSERT INTO item VALUES (9007199254740993, 4.7, 'red', 19.90)")
        document, row = posted.get(timeout=WAIT_S), posted.get(timeout=WAIT_S)
    assert document["new"]["_fields"] == shown
    assert row["key"] == ["9007199254740993"]
    assert row["new"] == {"id": "9007199254740993", "rating": 4.7, "words": "'red'", "price": 19.9}
