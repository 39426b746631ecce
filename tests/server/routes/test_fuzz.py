"""Requests made of the server's own description: right ones, and wrong ones of all kinds.

schemathesis draws a case, as the description has it or against it   -->  sent as it is
    |-- with names that there are, operators and statements in it    -->  sent: it gets further
    '-- with bytes of its body and headers damaged                   -->  sent
"""

from __future__ import annotations

import json
import random
from itertools import count
from typing import Any

import pytest
import requests
import schemathesis
from hypothesis import HealthCheck, Phase, given, seed, settings
from hypothesis.errors import Unsatisfiable
from schemathesis.generation import GenerationMode
from schemathesis.specs.openapi.checks import content_type_conformance, response_schema_conformance

from tests.support.server.served import ITEMS, Client, served

pytestmark = pytest.mark.long

REQUESTS_MIN = 10_000
REFUSED_FOR_NOW = {503, 504}  # too much work, or too long: right answers to some statements
CHECKS = [content_type_conformance, response_schema_conformance]
COLLECTIONS = ["item", "thing", "other"]
WORDS = """
    _id id name price a a.b a.0 a.$ a.$[] a.$[x] $ $$ROOT $name $eq $ne $gt $lt $in $nin $not $and $or $nor
    $exists $type $regex $options $mod $size $all $elemMatch $expr $jsonSchema $bitsAllSet $set $unset $inc
    $mul $min $max $rename $push $pull $addToSet $pop $each $slice $sort $position $currentDate $setOnInsert
    $match $group $project $unwind $lookup $limit $skip $sample $facet $bucket $out $merge $add $divide
    $concat $cond $map $filter $reduce $dateToString $oid $date $numberLong $numberDecimal $binary $uuid
    $regularExpression $timestamp $minKey
    """.split()
STATEMENTS = [
    "SELECT * FROM item",
    "SELECT * FROM item WHERE id = $1",
    "SELECT id / $1, name || $2 FROM item",
    "TABLE thing",
    "INSERT INTO item VALUES ($1, $2)",
    "UPDATE item SET price = ? WHERE name = ?",
    "DELETE FROM item WHERE id = :id",
    "SELECT $1::jsonb -> $2, ARRAY[$1], $1::interval, $1::numeric",
    "BEGIN",
    "COMMIT; SELECT 1",
    "SELECT 1; SELECT 2",
]
HEADERS = {
    "Accept": ["text/csv", "application/x-ndjson", "application/vnd.apache.arrow.stream", "\xff", ""],
    "Content-Type": ["text/plain", "application/json; charset=latin-1", "multipart/form-data", ""],
    "Phantom-Transaction": ["", "x", "\xe9" * 100],
    "Authorization": ["Bearer x", "Bearer ", "Basic eDp4", "\x80"],
    "Origin": ["null", "http://[", "http://localhost"],
    "Host": ["[", "localhost:x", "127.0.0.1"],
    "Accept-Encoding": ["gzip", "\xff"],
    "Range": ["bytes=0-1"],
    "Content-Encoding": ["gzip"],
}


def seasoned(value: Any, choose: random.Random) -> Any:
    """With some keys and texts out of our own languages."""
    if isinstance(value, dict):
        return {choose.choice([name, *WORDS]): seasoned(item, choose) for name, item in value.items()}
    if isinstance(value, list):
        return [seasoned(item, choose) for item in value]
    return choose.choice([value, *WORDS]) if isinstance(value, str) else value


def damaged(data: bytes, choose: random.Random) -> bytes:
    """With a piece of it cut out, put elsewhere too, or overwritten."""
    start = choose.randrange(len(data) + 1)
    piece = data[start : start + choose.choice([1, 1, 5, 50])]
    rest = data[start + len(piece) :]
    match choose.randrange(4):
        case 0:
            return data[:start]
        case 1:
            return data[:start] + rest
        case 2:
            return data[:start] + piece * choose.choice([2, 3, 1000]) + rest
    return data[:start] + choose.randbytes(len(piece)) + rest


def without_tuple(schema: dict[str, Any]) -> dict[str, Any]:
    """schemathesis rewrites a response's `prefixItems` into a form that its own validator refuses."""
    if "prefixItems" in schema:
        schema["items"] = {"anyOf": schema.pop("prefixItems")}
    return schema


class Sender:
    """Sends cases and what is made of them, and looks at the answers."""

    def __init__(self, client: Client) -> None:
        self.address = str(client.base_url).rstrip("/")
        self.sent = 0
        self._session = requests.Session()

    def send(self, case: schemathesis.Case) -> None:
        choose = random.Random(repr((case.path_parameters, case.body)))  # so that a failure comes again
        case.validate_response(self._send(self._prepared(case)), checks=CHECKS)
        if "name" in case.path_parameters:
            case.path_parameters["name"] = choose.choice(COLLECTIONS)
        if isinstance(case.body, dict):  # the names of arguments stay
            case.body = {
                name: choose.choice(STATEMENTS) if name == "sql" else seasoned(value, choose)
                for name, value in case.body.items()
            }
        self._checked(self._prepared(case))
        bad = self._prepared(case)
        bad.headers.pop("Content-Length", None)  # made anew, or the next request were taken for a body
        bad.prepare_body(damaged(bad.body if isinstance(bad.body, bytes) else b"", choose), None)
        name = choose.choice([*HEADERS])
        bad.headers[name] = choose.choice(HEADERS[name]).encode("latin-1")
        self._checked(bad)

    def _prepared(self, case: schemathesis.Case) -> requests.PreparedRequest:
        found = case.as_transport_kwargs(base_url=self.address)
        return self._session.prepare_request(
            requests.Request(
                **{
                    name: found[name]
                    for name in ("method", "url", "headers", "params", "data", "json", "cookies")
                    if name in found
                }
            )
        )

    def _send(self, request: requests.PreparedRequest) -> requests.Response:
        self.sent += 1
        answer = self._session.send(request, timeout=30)
        assert answer.status_code < 500 or answer.status_code in REFUSED_FOR_NOW, (
            request.method,
            request.url,
            request.headers,
            request.body,
            answer.text,
        )
        return answer

    def _checked(self, request: requests.PreparedRequest) -> None:
        """An error has the form of one."""
        answer = self._send(request)
        if answer.status_code >= 400 and request.method != "HEAD":
            assert json.loads(answer.content)["error"]["code"], answer.content


def test_random_requests_get_well_formed_answers() -> None:
    """Each gets an answer in time, of the form that was promised."""
    # Drawing a case takes longer than all else, and the first of a strategy longest.
    rounds = settings(
        max_examples=40,
        database=None,
        deadline=None,
        phases=[Phase.generate],
        suppress_health_check=list(HealthCheck),
    )
    with served(ITEMS, request_timeout_s=5) as client:
        sender = Sender(client)

        def send(case: schemathesis.Case) -> None:
            sender.send(case)

        description = json.loads(client.get("/openapi.json").content)
        description["components"] = json.loads(json.dumps(description["components"]), object_hook=without_tuple)
        schema = schemathesis.openapi.from_dict(description)
        operations = [found.ok() for found in schema.get_all_operations()]
        for number in count():
            for operation in operations:
                mode = (GenerationMode.POSITIVE, GenerationMode.NEGATIVE)[number % 2]
                try:
                    seed(number)(rounds(given(case=operation.as_strategy(generation_mode=mode))(send)))()
                except Unsatisfiable:  # nothing about it can be wrong
                    pass
            if sender.sent >= REQUESTS_MIN:
                break
        assert client.rows("SELECT 1") == [[1]] and client.service.running == 0
