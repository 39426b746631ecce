"""pgcrypto's functions. The expected values are PostgreSQL 15's."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

import pytest

import phantomdb

pytestmark = pytest.mark.variants("sharded")


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        yield database


@pytest.mark.parametrize(
    ("call", "value"),
    [
        ("encode(digest('abc', 'SHA1'), 'hex')", "a9993e364706816aba3e25717850c26c9cd0d89d"),
        ("encode(digest('\\xff00'::bytea, 'md5'), 'hex')", "e0e8bfafbb0689563b2fba789c97b3cc"),
        (
            "encode(hmac('dätä', 'key', 'sha256'), 'hex')",
            "e6d0f0d2f91009b9f73264d41ab4e010b04576cf220009be3daba17768556e5b",
        ),
        (
            "encode(hmac('\\x00'::bytea, ''::bytea, 'sha224'), 'hex')",
            "35990f2b6428e2cf3454bea2771354992f447b51b465281e286effae",
        ),
        (
            "crypt('pässword', '$2a$04$abcdefghijklmnopqrstuv')",
            "$2a$04$abcdefghijklmnopqrstuum174eFeoTj0DHmtuueFaS3Wde4P7wHG",
        ),
        (
            "crypt(repeat('x', 100), '$2a$04$abcdefghijklmnopqrstuv')",
            "$2a$04$abcdefghijklmnopqrstuubzadhGtS2zEF.gu0yd0opP6cVzb.e0i",
        ),
        ("crypt('', '$2a$04$abcdefghijklmnopqrstuv')", "$2a$04$abcdefghijklmnopqrstuubyCG3zY1GIXMyxfivm.ClDiInHzxjiq"),
        ("crypt('secret', '$1$abcdefgh')", "$1$abcdefgh$cHJi5PXp/ki/ktXzqlk6I1"),
        ("crypt('secret', 'ab')", "abNANd1rDfiNc"),
        ("crypt('secret', '_J9..abcd')", "_J9..abcd/H6HLCcf7nw"),
        ("crypt('a', NULL)", None),
        ("left(gen_salt('xdes'), 5)", "_J9.."),
    ],
)
def test_functions_give_postgresqls_values(db: phantomdb.Database, call: str, value: Any) -> None:
    assert db.sql(f"SELECT {call}").fetchall() == [(value,)]


@pytest.mark.parametrize(
    ("call", "sqlstate"),
    [
        ("digest('a', 'crc')", "22023"),
        ("gen_salt('rot13')", "22023"),
        ("gen_salt('bf', 3)", "22023"),
        ("gen_salt('xdes', 2)", "22023"),
        ("crypt('a', '')", "22023"),
        ("gen_random_bytes(0)", "39000"),
        ("crypt('a', gen_salt('bf', 31))", "54000"),  # PostgreSQL would compute for days
    ],
)
def test_wrong_arguments_have_postgresqls_sqlstates(db: phantomdb.Database, call: str, sqlstate: str) -> None:
    with pytest.raises(phantomdb.PhantomError) as raised:
        db.sql(f"SELECT {call}")
    assert raised.value.sqlstate == sqlstate


@pytest.mark.parametrize("scheme", ["bf", "md5", "xdes", "des"])
def test_a_password_is_checked_against_its_hash(db: phantomdb.Database, scheme: str) -> None:
    hashes = [one for (one,) in db.sql("SELECT crypt('secret', gen_salt(?)) FROM generate_series(1, 4)", [scheme])]
    assert len(set(hashes)) > 1 and all(re.fullmatch(r"[$_./\w]{13,60}", one) for one in hashes)
    assert db.sql("SELECT crypt('secret', $1) = $1, crypt('Secret', $1) = $1", hashes[:1]).fetchall() == [(True, False)]
