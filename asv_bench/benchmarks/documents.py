"""Documents as programs use them: one call at a time, and scans of a collection. `ROWS` documents, an index on `email`.

Each timed call makes `CALLS` calls; divide by that for the time of one.
"""

from __future__ import annotations

import random
import shutil
import tempfile
from typing import Any

import phantomdb

ROWS = 20_000
CALLS = 1000


def person(number: int) -> dict[str, Any]:
    return {
        "_id": number,
        "name": f"Person Number {number}",
        "email": f"user{number}@example.com",
        "age": number * 7919 % 100,
        "city": f"city{number % 50:02}",
        "tags": ["red", f"t{number % 97}"],
        "visits": 0,
        "address": {"street": f"{number % 1000} Long Street", "zip": f"{number:05}"},
    }


class Documents:
    def setup(self) -> None:
        self.folder = tempfile.mkdtemp()
        self.db = phantomdb.open(self.folder, durability="none")
        self.people = self.db.collection("people")
        self.people.insert_many([person(number) for number in range(ROWS)])
        self.people.create_index("email")
        choose = random.Random(1).randrange
        self.keys = [choose(ROWS) for _ in range(CALLS)]
        self.next = ROWS

    def teardown(self) -> None:
        self.db.close()
        shutil.rmtree(self.folder)

    def time_insert_one(self) -> None:
        for number in range(self.next, self.next + CALLS):
            self.people.insert_one(person(number))
        self.next += CALLS

    def time_insert_many(self) -> None:
        self.people.insert_many([person(number) for number in range(self.next, self.next + CALLS)])
        self.next += CALLS

    def time_find_by_id(self) -> None:
        for key in self.keys:
            self.people.find_one({"_id": key})

    def time_find_by_index(self) -> None:
        for key in self.keys:
            list(self.people.find({"email": f"user{key}@example.com"}))

    def time_pipeline_by_index(self) -> None:
        """Each call has a new value."""
        group = {"$group": {"_id": "$city", "age": {"$max": "$age"}}}
        for key in self.keys:
            list(self.people.aggregate([{"$match": {"email": f"user{key}@example.com"}}, group]))

    def time_set(self) -> None:
        for key in self.keys:
            self.people.update_one({"_id": key}, {"$set": {"address.zip": str(self.next)}})

    def time_increment(self) -> None:
        for key in self.keys:
            self.people.update_one({"_id": key}, {"$inc": {"visits": 1}})

    def time_filter_scan(self) -> None:
        list(self.people.find({"age": {"$gte": 95}}))

    def time_count_scan(self) -> None:
        self.people.count_documents({"city": "city07"})

    def time_pipeline(self) -> None:
        """As one plan."""
        list(
            self.people.aggregate(
                [
                    {"$match": {"age": {"$gte": 10}}},
                    {"$unwind": "$tags"},
                    {"$group": {"_id": {"city": "$city", "tag": "$tags"}, "n": {"$sum": 1}, "age": {"$avg": "$age"}}},
                    {"$sort": {"n": -1, "_id": 1}},
                    {"$limit": 10},
                ]
            )
        )

    def time_sort(self) -> None:
        """Without an index."""
        for _ in self.people.find().sort("age"):
            pass

    def time_group_scan(self) -> None:
        list(self.people.aggregate([{"$group": {"_id": "$city", "n": {"$sum": 1}, "age": {"$avg": "$age"}}}]))
