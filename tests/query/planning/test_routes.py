"""Which parameter or constant of a text says where its rows lie."""

from __future__ import annotations

import uuid
from collections.abc import Iterator
from decimal import Decimal
from itertools import product
from typing import Any

import pytest

import phantomdb
from phantomdb.core._ext.storage.sharding import Rule
from phantomdb.core.storage.limits import FORMAT_OF_TYPES
from phantomdb.frontends.sql.routes import Destination, NotLearned, TextRoutes
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.planning.routes import hash_slot_function
from phantomdb.query.tables.sharding_rules import rules_of
from phantomdb.query.values import Kind

TABLES = """
CREATE TABLE plan (id integer PRIMARY KEY);
CREATE TABLE task (org integer, id integer, PRIMARY KEY (org, id)) PARTITION BY HASH (org);
CREATE TABLE note (id bigserial PRIMARY KEY, org bigint, task integer) PARTITION BY HASH (org);
CREATE TABLE pair (a text, b uuid, c numeric, PRIMARY KEY (a, b, c)) PARTITION BY HASH (c, b, a);
CREATE VIEW open_task AS SELECT org AS tenant, id FROM task WHERE id > 0"""
TENANT, OTHER = 7, 2
HASH_SLOT = hash_slot_function([int(Kind.INT)])


@pytest.fixture(scope="module")
def sql() -> Iterator[Any]:
    with phantomdb.open(":memory:") as db:
        db.sql(TABLES)
        yield db.session().frontend("sql")


def destination(sql: Any, text: str, *parameters: object, routes: TextRoutes | None = None) -> Destination | None:
    routes = routes or TextRoutes()
    try:
        return routes.find("", text, parameters.__getitem__)
    except NotLearned:
        routes.learn("", sql, text, lambda _: parameters)
        return routes.find("", text, parameters.__getitem__)


@pytest.mark.parametrize(
    "text",
    [
        "SELECT * FROM task WHERE id = {other} AND org = {tenant}",
        "SELECT * FROM task WHERE {tenant}::bigint = org AND id = {other}",
        "SELECT * FROM task WHERE id = {other} AND org IN ({tenant})",
        "SELECT * FROM note WHERE id = {other} AND org = {tenant}",
        "SELECT * FROM note WHERE task = {other} AND id = {tenant}",  # where the entry of its primary key lies
        "SELECT * FROM open_task WHERE id = {other} AND tenant = {tenant}",
        "SELECT * FROM plan p JOIN task t ON t.org = p.id WHERE t.id = {other} AND p.id = {tenant}",
        "SELECT * FROM task LEFT JOIN note USING (org) WHERE task = {other} AND org = {tenant}",
        "SELECT * FROM task WHERE id = {other} AND org IN (SELECT id FROM plan WHERE id = {tenant})",
        "SELECT {other}, (SELECT count(*) FROM task WHERE org = p.id) FROM plan p WHERE id = {tenant}",
        "SELECT * FROM (SELECT org, count(*) FROM task GROUP BY 1) AS n WHERE count = {other} AND org = {tenant}",
        "WITH mine AS (SELECT * FROM task) SELECT * FROM mine WHERE id = {other} AND org = {tenant}",
        "WITH new AS (INSERT INTO task (id, org) VALUES ({other}, {tenant}) RETURNING id) SELECT * FROM new",
        "INSERT INTO task (id, org) VALUES ({other}, {tenant})",
        "INSERT INTO task (id, org) VALUES ({other}, {tenant}), (1, 1)",
        "INSERT INTO note (task, org) SELECT {other}, org FROM task WHERE org = {tenant}",
        "UPDATE task SET id = {other} WHERE org = {tenant}",
        "DELETE FROM task WHERE id = {other} AND org = {tenant}",
    ],
)
def test_the_tenant_is_found_among_parameters_and_constants(sql: Any, text: str) -> None:
    assert HASH_SLOT([TENANT]) != HASH_SLOT([OTHER])
    by_parameter = destination(sql, text.format(other="$1", tenant="$2"), OTHER, TENANT)
    by_constant = destination(sql, text.format(other=OTHER, tenant=TENANT))
    assert [found and found.hash_slot for found in (by_parameter, by_constant)] == 2 * [HASH_SLOT([TENANT])]


@pytest.mark.parametrize(
    "text",
    [
        "SELECT * FROM plan WHERE id = 7",
        "SELECT * FROM task WHERE id = 7",
        "SELECT * FROM note WHERE task = 7",
        "SELECT * FROM task WHERE org = 7 OR id = 1",
        "SELECT * FROM task WHERE NOT org = 7",
        "SELECT * FROM task WHERE org IN (7, 8)",
        "SELECT * FROM task WHERE org = NULL",
        "SELECT org = 7 FROM task",
        "SELECT * FROM pair WHERE a = 'x'",
        "BEGIN",
    ],
)
def test_a_text_that_names_no_one_tenant_has_no_route(sql: Any, text: str) -> None:
    assert destination(sql, text) is None


@pytest.mark.parametrize("odd", [2**63, -(2**70), 2**40, 0.5, float("nan"), "x", None, b"7", [7], {}, True])
def test_a_value_that_no_row_has_is_no_error_and_spoils_no_route(sql: Any, odd: object) -> None:
    routes, text = TextRoutes(), "SELECT * FROM task WHERE org = $1"
    routes.learn("", sql, text, lambda _: [TENANT])
    destination(sql, text, odd, routes=routes)
    found = destination(sql, text, TENANT, routes=routes)
    assert found and found.hash_slot == HASH_SLOT([TENANT])


@pytest.mark.parametrize(
    ("block", "is_routed"),
    [
        ("BEGIN FOR n IN 0..9 LOOP DELETE FROM task WHERE id = n AND org = {}; END LOOP; END", True),
        ("DECLARE t int := {}; r record; BEGIN INSERT INTO task VALUES (t, r.id); END", True),
        ("BEGIN PERFORM FROM unknown; IF EXISTS (SELECT FROM task WHERE org = {}) THEN COMMIT; END IF; END", True),
        ("DECLARE t int; BEGIN DELETE FROM task WHERE org = t AND id = {}; END", False),
        ("BEGIN DELETE FROM task WHERE org = {}; EXECUTE current_user; END", False),
        ("BEGIN DELETE FROM task WHERE org = {}; TRUNCATE plan; END", False),
    ],
)
def test_a_block_goes_to_the_tenant_that_it_names(sql: Any, block: str, is_routed: bool) -> None:
    routes = TextRoutes()
    for text, tenant in product(("DO $$ {} $$", " /**/ do LANGUAGE plpgsql '{}'"), (TENANT, OTHER)):
        expected = Destination(HASH_SLOT([tenant]), False, False, False) if is_routed else None
        assert destination(sql, text.format(block.format(tenant)), routes=routes) == expected


def test_several_hashed_columns_give_the_hash_slot_of_their_row(sql: Any) -> None:
    layout = sql.session.engine.tables.layouts.of(sql.session.catalog.table(sql.session.engine.table_ids(["pair"])[0]))
    rule, routes = Rule(rules_of(layout, FORMAT_OF_TYPES)[layout.table.id]), TextRoutes()
    for number in range(20):
        row = f"é{number}", uuid.UUID(int=number), Decimal(number)
        text = f"SELECT * FROM pair WHERE a = '{row[0]}' AND b = '{row[1]}' AND c = {number}"
        found = destination(sql, text, routes=routes)
        assert found and found.hash_slot == rule.hash_slot_of(bytes((ROWS_PREFIX,)) + layout.keys.range(row)[0])


@pytest.mark.parametrize(
    ("text", "only_reads"),
    [
        ("SELECT * FROM task WHERE org = 7", True),
        ("SELECT * FROM task WHERE org = 7 FOR UPDATE", True),  # its locks end with the lost transaction
        ("SELECT nextval('note_id_seq') FROM task WHERE org = 7", False),
        ("SELECT pg_notify('news', '') FROM task WHERE org = 7", False),
        ("SELECT * FROM task WHERE org = 7; DELETE FROM plan", False),
        ("WITH gone AS (DELETE FROM task WHERE org = 7) SELECT 1", False),
        ("DELETE FROM task WHERE org = 7", False),
    ],
)
def test_only_a_text_without_effects_may_run_twice(sql: Any, text: str, only_reads: bool) -> None:
    found = destination(sql, text)
    assert found and found.only_reads == only_reads
