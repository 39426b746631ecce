"""Subscriptions of the GraphQL frontend: what clients hold after any history is what a query gives."""

from __future__ import annotations

import contextlib
import random
from typing import Any

import msgspec
import pytest

from phantomdb.query.errors import QueryError
from tests.support.graphql import data_of, graphql_database

pytestmark = pytest.mark.variants("sharded", "compacting", "lowest", "newest")

LISTS = {
    "where": "(where: {miles: {gt: 1000}}, orderBy: [{miles: DESC}], limit: 3) { id miles }",
    "nested": '(where: {airlineByAirlineCode: {name: {ne: "American"}}}) { id airlineByAirlineCode { name }'
    " booking(orderBy: [{id: ASC}]) { passenger } }",
    "by relation": "(orderBy: [{airportByOrigin: {heightFt: ASC}}]) { number price }",
}
CHANGES = [
    "UPDATE flight SET miles = {n} * 500 WHERE id = {id}",
    "UPDATE airline SET name = 'American' WHERE code = 'UA'",
    "UPDATE airline SET name = 'N{n}' WHERE code = 'UA'",
    "UPDATE airport SET height_ft = {n} WHERE code = 'LAX'",
    "DELETE FROM booking WHERE id = {n}",
    "INSERT INTO booking VALUES ({n}, {id}, 'P{n}', NULL)",
    "DELETE FROM flight WHERE id = {id}",
    "INSERT INTO flight VALUES ({id}, 'F{id}', 'AA', 'JFK', NULL, {n}000, {n})",
]


def applied(rows: list[Any], update: dict[str, Any]) -> list[Any]:
    """What a client does, as docs/guides/subscriptions.md says."""
    made = [] if update["isFirst"] else list(rows)
    for step in update["steps"]:
        if step["was"] is not None:
            del made[step["was"]]
        if step["kind"] != "REMOVED":
            made.insert(step["place"], step["row"])
    return made


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_subscribers_hold_what_a_query_gives_after_any_history(seed: int) -> None:
    choose = random.Random(seed)
    with graphql_database() as db:
        graphql = db.frontend("graphql")
        held: dict[str, Any] = {}
        open_ = {}
        for name, text in LISTS.items():
            arguments, _, row = text.partition(") {")
            open_[f"{name}, steps"] = graphql.begin(
                f"subscription {{ flightDeltas{arguments}) {{ isFirst steps {{ kind place was row {{{row} }} }} }}"
            )
            open_[f"{name}, whole"] = graphql.begin(f"subscription {{ flight{text} }}")
        open_["key"] = graphql.begin("subscription ($id: Int!) { flightById(id: $id) { id miles } }", {"id": 2})
        open_["count"] = graphql.begin("subscription { flightAggregate { count } }")

        def follow(name: str) -> None:
            while (result := open_[name].next(0)) is not None:
                assert result.errors is None, result.errors
                [value] = msgspec.json.decode(result.json)["data"].values()
                held[name] = applied(held.get(name, []), value) if name.endswith("steps") else value

        for _ in range(60):
            with contextlib.suppress(QueryError):
                db.sql(choose.choice(CHANGES).format(n=choose.randrange(1, 6), id=choose.randrange(1, 6)))
            if choose.random() < 0.3:
                follow(choose.choice(list(open_)))
        for name in open_:
            follow(name)
        for name, text in LISTS.items():
            now = data_of(db, f"{{ flight{text} }}")["flight"]
            assert held[f"{name}, steps"] == held[f"{name}, whole"] == now
        assert held["key"] == data_of(db, "{ flightById(id: 2) { id miles } }")["flightById"]
        assert held["count"] == data_of(db, "{ flightAggregate { count } }")["flightAggregate"]


@pytest.mark.one_worker("each process has its own live queries")
def test_equal_subscriptions_share_one_response_object() -> None:
    text = "subscription ($n: Int) { flightDeltas(where: {miles: {gt: $n}}) { steps { row { miles } } } }"
    with graphql_database() as db:
        equal = [db.frontend("graphql").begin(text, {"n": 1, "unused": unused}) for unused in range(5)]
        equal += [db.session().frontend("graphql").begin(text, {"n": 1})]
        other = db.frontend("graphql").begin(text, {"n": 2})
        for _ in range(2):
            assert len({id(one.next(30)) for one in equal}) == 1
            assert other.next(30) is not None
            db.sql("UPDATE flight SET miles = miles + 1")


def test_changes_are_resumed_by_token() -> None:
    text = """subscription ($since: BigInt, $tables: [String!]) {
        _changes(since: $since, tables: $tables) { token changes { table kind old new } } }"""
    with graphql_database() as db:
        graphql = db.frontend("graphql")

        def seen(**variables: Any) -> list[Any]:
            found = []
            with graphql.begin(text, variables) as subscription:
                while (result := subscription.next(0)) is not None:
                    found.append(msgspec.json.decode(result.json)["data"]["_changes"])
            return found

        start = str(db.timestamp)
        db.sql("UPDATE airport SET height_ft = 5 WHERE code = 'LAX'")
        with db.transaction() as txn:
            txn.sql("INSERT INTO airline VALUES ('ZZ', 'Zed')")
            txn.sql("DELETE FROM booking WHERE id = 2")
        db.sql("ALTER TABLE airport ADD COLUMN city_name text DEFAULT 'x'")
        db.sql("DELETE FROM airport WHERE code = 'XXX'; TRUNCATE booking")
        first, second, third = seen(since=start)
        assert first["changes"] == [
            {
                "table": "airport",
                "kind": "UPDATED",
                "old": {"code": "LAX", "name": "Los Angeles", "heightFt": 126},
                "new": {"code": "LAX", "name": "Los Angeles", "heightFt": 5},
            }
        ]
        assert [(change["table"], change["kind"]) for change in second["changes"]] == [
            ("airline", "INSERTED"),
            ("booking", "DELETED"),
        ]
        assert third["changes"] == [{"table": "booking", "kind": "TRUNCATED", "old": None, "new": None}]
        assert seen(since=first["token"]) == [second, third]
        assert seen(since=start, tables=["airport"]) == seen(since=start, tables=["public.airport"]) == [first]
        db.sql("CREATE VIEW high AS SELECT * FROM airport WHERE height_ft > 9")
        db.sql("CREATE VIEW higher AS SELECT * FROM high; CREATE VIEW one AS SELECT 1 AS x")
        assert seen(since=start, tables=["higher"]) == seen(since=start, tables=["public.high"]) == [first]
        assert "reads no table" in graphql.begin(text, {"tables": ["one"]}).errors[0]["message"]
        refused = graphql.begin(text, {"tables": ["nothing"]})
        assert "nothing" in refused.errors[0]["message"]
        lost = graphql.begin(text, {"since": str(db.timestamp + (1 << 40))})
        assert lost.errors[0]["extensions"]["code"] == "feed_lost"


def test_subscriptions_follow_collections() -> None:
    with graphql_database("") as db:
        people = db.collection("people")
        people.insert_many([{"_id": 1, "name": "Ada", "age": 36}, {"_id": 2, "name": "Bob", "age": 5}])
        graphql = db.frontend("graphql")
        with graphql.begin("subscription { people(where: {age: {gt: 10}}) { _id name } }") as grown:
            assert msgspec.json.decode(grown.next(0).json)["data"]["people"] == [{"_id": "1", "name": "Ada"}]
            people.update_one({"_id": 2}, {"$set": {"age": 50}})
            assert [one["_id"] for one in msgspec.json.decode(grown.next(0).json)["data"]["people"]] == ["1", "2"]


def test_a_subscription_that_becomes_invalid_ends_with_an_error() -> None:
    with graphql_database() as db:
        graphql = db.frontend("graphql")
        assert graphql.execute("subscription { flight { id } }").errors[0]["extensions"]["code"] == "not_subscribed"
        with graphql.begin("subscription { booking { id } }") as subscription:
            assert subscription.next(0).errors is None
            db.sql("DROP TABLE booking")
            last = subscription.next(0)
            assert last.errors[0]["extensions"]["code"] == "GRAPHQL_VALIDATION_FAILED" and last.data is None
            assert subscription.is_closed
