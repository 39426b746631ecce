"""The numbers of a request arrive with their digits, by each route."""

import json
import random
import struct
from decimal import Decimal

import pytest

import phantomdb
from phantomdb.server.routes.bodies import has_decimals
from tests.support.server.served import served

JSON = {"content-type": "application/json"}
TABLE = "CREATE TABLE t (id integer PRIMARY KEY, doc jsonb, exact numeric, list numeric[], near float8, small real[])"
AMOUNTS = ["1234567890123456.78", "99999999999999.99", "-12345678901234.56", "1234567890123456.75"]


@pytest.fixture(scope="module")
def client():
    with served(TABLE) as client:
        yield client


def post(client, path, body, number="0"):
    return client.post(path, content=json.dumps(body).replace('"N"', number), headers=JSON)


def taken(client):
    text = "DELETE FROM t RETURNING doc ->> 'a', exact::text, list::text, near"
    return post(client, "/sql", {"sql": text}).json()["rows"]


@pytest.mark.slow
@pytest.mark.parametrize("number", AMOUNTS)
def test_an_amount_is_stored_as_it_was_sent(client, number):
    stored = [[number, number, f"{{0.5,{number}}}", float(number)]]
    values = {"doc": {"a": "N"}, "exact": "N", "list": [0.5, "N"], "near": "N", "small": [0.5, "N"]}
    insert, rows = "INSERT INTO t VALUES (1, {})".format, "mutation({}) {{ insertT(rows: {}) {{ id }} }}".format
    inside = "{id: 1, doc: {a: $exact, b: [$doc, $near]}, exact: $exact, list: $list, near: $near}"
    for path, body in [
        ("/sql", {"sql": insert("?, ?, ?, ?, ?"), "parameters": list(values.values())}),
        ("/sql", {"sql": insert(":doc, :exact, :list, :near"), "parameters": values}),
        ("/graphql", {"query": rows("$rows: [TInsert!]!", "$rows"), "variables": {"rows": [{"id": 1, **values}]}}),
        (
            "/graphql",
            {"query": rows("$doc: JSON, $exact: Decimal, $list: [Decimal], $near: Float", inside), "variables": values},
        ),
    ]:
        answer = post(client, path, body, number)
        assert taken(client) == stored, answer.text
    query = "query($n: Decimal) { t(where: {exact: {eq: $n}}) { id } }"
    post(client, "/sql", {"sql": f"INSERT INTO t (id, exact) VALUES (1, {number})"})
    found = client.get("/graphql", params={"query": query, "variables": f'{{"n": {number}}}'}).json()
    assert taken(client) and found == {"data": {"t": [{"id": 1}]}}


@pytest.mark.slow
def test_a_parameter_is_a_double_unless_a_cast_would_change_it(client):
    body = {"sql": "SELECT ?, ?, ?", "parameters": [0.1, 0.1 + 0.2, [0.1 + 0.2]]}
    types = [column["type"] for column in post(client, "/sql", body).json()["columns"]]
    assert types == ["double precision", "numeric", "double precision[]"]
    for number in ("1e-400", "1e400"):
        assert "out of range" in post(client, "/sql", {"sql": "SELECT ?", "parameters": ["N"]}, number).text


@pytest.mark.slow
def test_a_document_keeps_the_digits_that_a_double_lacks(client):
    body = {"document": {"_id": 1, "a": "N", "b": 0.1 + 0.2}}
    assert "34 digits" in post(client, "/collections/c/insert_one", body, "0." + "1" * 35).text
    post(client, "/collections/c/insert_one", body, AMOUNTS[0])
    assert client.get("/collections/c/1").json() == {"_id": 1, "a": {"$numberDecimal": AMOUNTS[0]}, "b": 0.1 + 0.2}


def test_a_json_literal_of_graphql_keeps_its_digits():
    with phantomdb.open(":memory:") as db:
        db.sql(TABLE)
        for key, number in enumerate(AMOUNTS):  # later, the constants are variables
            db.graphql(f"mutation {{ insertT(rows: {{id: {key}, doc: {{a: [{number}]}}}}) {{ id }} }}")
            db.graphql(f"mutation {{ insertT(rows: {{id: {key + 10}, doc: {number}}}) {{ id }} }}")
        found = db.sql("SELECT coalesce(doc -> 'a' -> 0, doc)::text FROM t ORDER BY id").fetchall()
    assert found == [(number,) for number in AMOUNTS * 2]


def test_the_scan_finds_just_the_numbers_that_a_double_changes():
    choose = random.Random(1)
    for _ in range(1000):
        digits = "".join(choose.choices("00123456789", k=choose.randint(1, 20)))
        power = choose.choice(["", "", "e5", "E-20", "e+280", "e-320"])
        [double] = struct.unpack("d", choose.randbytes(7) + bytes([choose.randrange(0x7F)]))
        for number in (f"{choose.choice([0, -7, 1200, 10**14])}.{digits}{power}", repr(double)):
            text = f'{{"a\\"1.23456789012345678901": [{10**20 + 1}, true, {number}]}}'
            assert has_decimals(text.encode()) == (Decimal(number) != Decimal(repr(float(number)))), number
