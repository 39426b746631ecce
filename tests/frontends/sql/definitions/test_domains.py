"""Domains, and functions in SQL. tests/postgresql/scripts has what PostgreSQL says of them."""

from __future__ import annotations

import io

import pytest

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.document.errors import ConstraintFailure
from phantomdb.query.catalog.codec import decode, encode
from phantomdb.query.catalog.objects import Check, Column, Domain, Function, FunctionParameter, StoredExpression
from phantomdb.query.errors import CheckViolation
from phantomdb.query.plans import plan
from phantomdb.query.values import BOOL, INT


def test_domain_checks_apply_to_sql_copy_and_document_writes() -> None:
    files = MemoryFileSystem()
    with phantomdb.open("/x", file_system=files) as db:
        db.sql("CREATE DOMAIN email AS text CHECK (VALUE ~ '@'); CREATE TABLE person (id int PRIMARY KEY, mail email)")
        for number in range(3):  # the last ones by a shorter way
            db.sql("INSERT INTO person VALUES (?, ?)", [number, "a@b"])
            with pytest.raises(CheckViolation):
                db.sql("INSERT INTO person VALUES (?, ?)", [10 + number, "none"])
        with pytest.raises(CheckViolation):
            db.sql("UPDATE person SET mail = ? WHERE id = ?", ["none", 1])
        with pytest.raises(CheckViolation):
            db.sql("COPY person FROM ?", [io.BytesIO(b"20\tnone\n")])
        with pytest.raises(ConstraintFailure):
            db.collection("person").insert_one({"id": 21, "mail": "none"})
    with phantomdb.open("/x", file_system=files) as db:
        with pytest.raises(CheckViolation) as caught:
            db.sql("INSERT INTO person VALUES (22, 'none')")
        assert caught.value.constraint == "email_check" and caught.value.column == "mail"
        assert db.sql("SELECT count(*) FROM person").scalar() == 3


def test_a_cached_call_runs_the_replaced_function() -> None:
    with phantomdb.open("/x", file_system=MemoryFileSystem()) as db:
        db.sql("CREATE FUNCTION next(a int) RETURNS int LANGUAGE sql AS 'SELECT a + 1'")
        assert [db.sql("SELECT next(?)", [number]).scalar() for number in range(4)] == [1, 2, 3, 4]
        db.sql("CREATE OR REPLACE FUNCTION next(a int) RETURNS int LANGUAGE sql AS 'SELECT a + 100'")
        assert db.sql("SELECT next(?)", [1]).scalar() == 101


@pytest.mark.parametrize(
    ("item", "stored"),
    [
        (
            Domain(
                5,
                2,
                "size",
                INT,
                False,
                None,
                (
                    Check(
                        "big",
                        StoredExpression(
                            "value > 1", plan.Call(BOOL, ">", (plan.Column(INT, 1, "value"), plan.Literal(INT, 1)))
                        ),
                    ),
                ),
            ),
            "DOMAIN",
        ),
        (Column(1, "a", INT, domain=5), "COLUMN"),
        (Function(6, 2, "next", (FunctionParameter("a", INT),), INT, "SELECT a + 1"), "FUNCTION"),
    ],
)
def test_the_stored_bytes_stay_the_same(item: object, stored: str) -> None:
    """As docs/internals/formats-catalog.md has it; written by the first version with such objects."""
    assert decode(bytes.fromhex(STORED[stored]), type(item)) == item and encode(item).hex() == STORED[stored]


STORED = {
    "DOMAIN": (
        "92a6446f6d61696e86a2696405a6736368656d6102a46e616d65a473697a65a47479706592a45479706582a46b696e6492a4"
        "4b696e6402a46269747320ab69735f6e756c6c61626c65c2a6636865636b7392a17492a5436865636b82a46e616d65a36269"
        "67a9636f6e646974696f6e92b053746f72656445787072657373696f6e82a474657874a976616c7565203e2031a5626f756e"
        "6492a9706c616e2e43616c6c83a47479706592a45479706581a46b696e6492a44b696e6401a46e616d65a13ea9617267756d"
        "656e747393a17492ab706c616e2e436f6c756d6e83a47479706592a45479706582a46b696e6492a44b696e6402a462697473"
        "20a2696401a46e616d65a576616c756592ac706c616e2e4c69746572616c82a47479706592a45479706582a46b696e6492a4"
        "4b696e6402a46269747320a576616c756501"
    ),
    "COLUMN": (
        "92a6436f6c756d6e84a2696401a46e616d65a161a47479706592a45479706582a46b696e6492a44b696e6402a46269747320"
        "a6646f6d61696e05"
    ),
    "FUNCTION": (
        "92a846756e6374696f6e86a2696406a6736368656d6102a46e616d65a46e657874aa706172616d657465727392a17492b146"
        "756e6374696f6e506172616d6574657282a46e616d65a161a47479706592a45479706582a46b696e6492a44b696e6402a462"
        "69747320a6726573756c7492a45479706582a46b696e6492a44b696e6402a46269747320a474657874ac53454c4543542061"
        "202b2031"
    ),
}
