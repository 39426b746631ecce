"""The report of what a role can reach agrees with what its statements can do."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random
from typing import Any

import pytest

import phantomdb
from phantomdb.query.enforcement.reach import Privilege, Reached, reach_of
from phantomdb.query.errors import InsufficientPrivilege
from phantomdb.query.roles import role_named
from tests.support.server.wallets import WALLETS
from tests.support.tables.grants import OBJECTS, SCHEMAS, random_grants


def attempts(schema: str) -> Iterator[tuple[str, str, tuple[str, ...], str | None]]:
    """(statement, object, the privileges of which it takes one, column)"""
    table = f"{schema}.t"
    for column in ("id", "a"):
        for name in "tuvw":
            yield f"SELECT {column} FROM {schema}.{name}", f"{schema}.{name}", ("select",), column
        yield f"INSERT INTO {table} ({column}) SELECT 1 WHERE false", table, ("insert",), column
        yield f"UPDATE {table} SET {column} = 1", table, ("update",), column
    yield f"DELETE FROM {table}", table, ("delete",), None
    yield f"TRUNCATE {table}", table, ("truncate",), None
    yield f"SELECT last_value FROM {schema}.s", f"{schema}.s", ("select",), None
    yield f"SELECT nextval('{schema}.s')", f"{schema}.s", ("usage", "update"), None
    for name in "fg":
        yield f"SELECT {schema}.{name}()", f"{schema}.{name}()", ("execute",), None


def is_listed(reached: Reached | None, privileges: tuple[str, ...], column: str | None) -> bool:
    if reached is None or (privileges == ("select",) and reached.refusal is not None):
        return False
    return any(one.name in privileges and (one.columns is None or column in one.columns) for one in reached.privileges)


def is_allowed(session: Any, text: str) -> bool:
    try:
        session.sql(text)
    except InsufficientPrivilege:
        return False
    return True


@pytest.mark.slow
@pytest.mark.seeds(6)
def test_a_statement_succeeds_exactly_if_the_report_lists_its_privilege(seed: int) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(OBJECTS + random_grants(Random(seed)))
        for role in ("member", ("staff", "reader", "writer")[seed % 3]):
            session = db.session(role=role)
            listed = {one.name: one for one in reach_of(session.catalog, role_named(role)).objects}
            for text, name, privileges, column in (one for schema in SCHEMAS for one in attempts(schema)):
                expected = is_listed(listed.get(name), privileges, column)
                if name.endswith(".s"):  # a default reaches a sequence anyway; naming it also takes its schema
                    expected &= is_listed(listed.get(name.removesuffix(".s")), ("usage",), None)
                assert is_allowed(session, text) == expected, (role, text)


def test_the_report_says_where_rights_come_from_and_what_passes_them() -> None:
    with phantomdb.open(":memory:") as db:
        db.collection("memo").insert_one({})
        db.sql(f"""{WALLETS} ALTER FUNCTION private.log SECURITY DEFINER; GRANT SELECT ON memo TO PUBLIC;
            CREATE ROLE guest NOINHERIT IN ROLE visitor; GRANT UPDATE (credits) ON wallet TO guest""")
        catalog = db.session().catalog
    visitor, guest = reach_of(catalog, "visitor"), reach_of(catalog, "guest")
    assert (visitor.inherits, guest.inherits, guest.may_set) == (["member"], [], ["member", "visitor"])
    assert [(one.kind, one.name, one.privileges) for one in guest.objects] == [
        ("database", "main", [Privilege("connect", None, ["public"])]),
        ("schema", "public", [Privilege("usage", None, ["public"])]),
        ("collection", "public.memo", [Privilege("select", None, ["public"])]),
        ("table", "public.wallet", [Privilege("update", ["credits"], ["guest"])]),
    ]
    assert {one.name for one in visitor.objects if one.is_definer} == {
        "private.pay(integer)",
        "private.log()",
        "private.rich",
    }
    wallet = next(one for one in visitor.objects if one.name == "public.wallet")
    assert wallet.columns == ["id", "credits", "plan_id"]
    assert ([policy.name for policy in wallet.policies or ()], wallet.definers) == (["planned"], ["private.log()"])
