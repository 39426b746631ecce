"""A value with U+0000 is never cut in silence."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import psycopg
import pytest

import phantomdb

Connect = Callable[..., psycopg.Connection[Any]]
NUL = "a\0b"
VALUES = [
    "?::text",
    "ARRAY[?::text]",
    "ROW(1, ?)::pair",
    "to_jsonb(?::text)",
    "ARRAY[to_jsonb(?::text)]",
    "array_to_tsvector(ARRAY[?::text])",
]


def store(db: phantomdb.Database, value: str, text: str) -> None:
    db.sql("CREATE TYPE pair AS (n integer, word text)")
    db.sql(f"CREATE TABLE note AS SELECT 77 AS id, {value} AS body", [text])


def copied(client: psycopg.Connection[Any], kind: str) -> bytes:
    with client.cursor().copy(f"COPY note TO STDOUT (FORMAT {kind})") as copy:
        return b"".join(copy)


def run(program: Path, port: int, *words: str, name: str = "") -> subprocess.CompletedProcess[str]:
    command = [program, *words, f"postgresql://tester@127.0.0.1:{port}/main"]
    environment = os.environ | ({"PGAPPNAME": name} if name else {})
    return subprocess.run(command, capture_output=True, text=True, check=False, env=environment)


@pytest.mark.slow
@pytest.mark.parametrize("value", VALUES)
def test_copy_names_the_value(db: phantomdb.Database, connect: Connect, value: str) -> None:
    store(db, value, NUL)
    client = connect()
    for kind in ("text", "csv", "binary"):
        with pytest.raises(psycopg.errors.CharacterNotInRepertoire, match=r'(?s)"note".*"body".*\(77, '):
            copied(client, kind)


@pytest.mark.slow
@pytest.mark.parametrize("value", VALUES)
def test_a_text_that_only_spells_the_character_is_dumped(db: phantomdb.Database, connect: Connect, value: str) -> None:
    store(db, value, r"\u0000 \000")
    client = connect(options="-c synchronize_seqscans=off")
    assert all(b"u0000" in copied(client, kind) for kind in ("text", "csv", "binary"))
    assert client.execute("TABLE note").fetchall()


@pytest.mark.slow
@pytest.mark.parametrize("option", ["--format=plain", "--inserts"])
@pytest.mark.parametrize("is_collection", [False, True])
def test_pg_dump_fails(db: phantomdb.Database, port: int, programs: Path, option: str, is_collection: bool) -> None:
    if is_collection:
        db.collection("note").insert_one({"_id": 77, "body": [NUL]})
    else:
        store(db, "?::text", NUL)
    done = run(programs / "pg_dump", port, option, name="nightly")
    assert done.returncode and all(part in done.stderr for part in ("U+0000", "note", "(77, ")), done.stderr


def test_psql_fails_until_its_advice_is_followed(db: phantomdb.Database, port: int, programs: Path) -> None:
    store(db, "?::text", NUL)
    assert r"regexp_replace(value, '\x00', '', 'g')" in run(programs / "psql", port, "-Xc", "TABLE note").stderr
    db.sql(r"UPDATE note SET body = regexp_replace(body, '\x00', '', 'g')")
    assert run(programs / "psql", port, "-XAtc", "TABLE note").stdout == "77|ab\n"


@pytest.mark.parametrize("encoding", ["UTF8", "LATIN1"])
def test_a_driver_gets_the_whole_value_and_a_warning(db: phantomdb.Database, connect: Connect, encoding: str) -> None:
    store(db, "?::text", NUL)
    db.sql("ALTER TABLE note ADD PRIMARY KEY (id)")
    client, warnings = connect(client_encoding=encoding), list[str]()
    client.add_notice_handler(lambda notice: warnings.append(notice.message_primary))
    for is_binary in [False] * 8 + [True]:  # later runs take the fast path
        assert client.execute("SELECT body FROM note WHERE id = %s", [77], binary=is_binary).fetchone() == (NUL,)
    assert len(warnings) == 8 and "U+0000" in warnings[-1]


def test_the_character_ends_no_field_of_a_message(db: phantomdb.Database, connect: Connect) -> None:
    store(db, "?::text", NUL)
    client, payloads = connect(), list[str]()
    client.add_notify_handler(lambda notification: payloads.append(notification.payload))
    client.execute("LISTEN news")
    client.execute("SELECT pg_notify('news', body), set_config('application_name', body, false) FROM note")
    assert payloads == [r"a\0b"] and client.info.parameter_status("application_name").endswith("b")
    with pytest.raises(psycopg.DataError, match=r"a\\0b"):
        client.execute("SELECT body::integer FROM note")
