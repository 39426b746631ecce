"""Random documents, filters, updates and pipelines, from a seed.

Fields mostly have the type that their name says, so that most calls succeed; `x` and `y` have any, and every field may
be null or missing. Nothing is drawn whose answer MongoDB leaves open, such as the order of ties.
"""

from __future__ import annotations

import datetime
import random
from collections.abc import Callable
from typing import Any

from bson import Decimal128, Int64, ObjectId, Regex

Document = dict[str, Any]
NUMBERS = [
    0,
    1,
    1,
    2,
    2,
    3,
    5,
    -1,
    -7,
    12,
    2**31 - 1,
    Int64(0),
    Int64(2),
    Int64(4),
    Int64(-3),
    2**40,
    0.5,
    2.0,
    2.5,
    -1.5,
    7.25,
    Decimal128("2"),
    Decimal128("1.50"),
    Decimal128("-0.25"),
]
TEXTS = ["", "a", "a", "ab", "b", "B", "a b", " ba ", "abc,d", "12", "2.5", "é", "Éa"]
DATES = [
    datetime.datetime(2020, 1, 31),
    datetime.datetime(2021, 3, 28, 1, 30),
    datetime.datetime(1999, 12, 31, 23, 59),
    datetime.datetime(2024, 2, 29, 12, 0, 5, 250_000),
]
OTHERS = [None, None, True, False, ObjectId("5f0000000000000000000001"), b"ab"]
PATHS = [
    "n",
    "n",
    "m",
    "s",
    "d",
    "x",
    "x",
    "y",
    "ns",
    "ns",
    "os",
    "o",
    "o.n",
    "o.x",
    "os.n",
    "os.n",
    "os.x",
    "os.ns",
    "x.n",
    "x.x",
    "ns.0",
    "os.0.n",
    "os.1",
    "x.0",
    "no",
    "o.no",
]
FIELDS = [path for path in PATHS if not any(step.isdigit() for step in path.split("."))]
TYPES = ["int", "long", "double", "decimal", "number", "string", "array", "object", "null", "bool", "date"]
INDEXES = [[("n", 1)], [("x", 1)], [("ns", 1)], [("os.n", 1)], [("s", 1), ("m", -1)], [("o.x", -1)]]
UNITS = ["year", "quarter", "month", "week", "day", "hour", "minute", "second", "millisecond"]
ZONES = ["UTC", "Europe/Rome", "America/New_York", "+05:30"]


class Calls(random.Random):
    # Whether an operator may get a field of another type. Only the last step does: whether an earlier one meets the
    # error depends on the plan.
    is_sloppy = False

    def one(self, *makers: Callable[[], Any]) -> Any:
        return self.choice(makers)()

    def some(self, make: Callable[[], Any], least: int = 0, most: int = 3) -> list[Any]:
        return [make() for _ in range(self.randint(least, most))]

    def often(self, share: float) -> bool:
        return self.random() < share

    # ---------------------------------------------------------------- documents

    def number(self) -> Any:
        return self.choice(NUMBERS)

    def small(self) -> Any:
        return self.choice([0, 1, 1, 2, 2, 3, -1, -2, Int64(1), 2.0])

    def text(self) -> str:
        return self.choice(TEXTS)

    def scalar(self) -> Any:
        return self.choice(self.choice([NUMBERS, NUMBERS, NUMBERS, TEXTS, OTHERS, DATES]))

    def value(self, depth: int = 2) -> Any:
        if depth == 0 or self.often(0.6):
            return self.scalar()
        return self.some(lambda: self.value(depth - 1)) if self.often(0.6) else self.inner(depth - 1)

    def inner(self, depth: int = 1) -> Document:
        return self.members(0.6, n=self.number, x=lambda: self.value(depth), ns=lambda: self.some(self.number))

    def members(self, share: float, **makers: Callable[[], Any]) -> Document:
        return {name: None if self.often(0.08) else make() for name, make in makers.items() if self.often(share)}

    def document(self, identity: int) -> Document:
        return {
            "_id": identity,
            **self.members(
                0.85,
                n=self.number,
                m=self.small,
                s=self.text,
                d=lambda: self.choice(DATES),
                x=self.value,
                y=self.value,
                ns=lambda: self.some(self.number, 0, 4),
                o=self.inner,
                os=lambda: self.some(self.inner),
            ),
        }

    def documents(self) -> list[Document]:
        return [self.document(identity) for identity in range(8)]

    # ---------------------------------------------------------------- filters

    def filter(self, depth: int = 2) -> Document:
        if depth and self.often(0.2):
            return {self.choice(["$and", "$or", "$or", "$nor"]): self.some(lambda: self.filter(depth - 1), 1)}
        if self.often(0.09):
            return {"$expr": self.truth(1)} if self.often(0.7) else {"$jsonSchema": self.schema()}
        return {
            self.choice(PATHS): self.value(1) if self.often(0.2) else self.operators()
            for _ in range(self.choice([1, 1, 1, 2]))
        }

    def schema(self) -> Document:
        rule = self.choice(
            [
                {"bsonType": self.choice(TYPES)},
                {"minimum": self.number()},
                {"maxLength": 1},
                {"enum": [1, "a", None, [1]]},
                {"uniqueItems": True},
                {"items": {"bsonType": "int"}},
                {"required": ["n"]},
                {"multipleOf": 2},
                {"maxItems": 1},
                {"pattern": "^a"},
            ]
        )
        return {"properties": {self.choice(["n", "s", "x", "ns", "o"]): {"not": rule} if self.often(0.3) else rule}}

    def comparison(self) -> Document:
        return {self.choice(["$eq", "$ne", "$gt", "$gte", "$lt", "$lte"]): self.one(self.number, lambda: self.value(1))}

    def operators(self, depth: int = 2) -> Document:
        plain: list[Callable[[], Document]] = [
            self.comparison,
            self.comparison,
            lambda: {**self.comparison(), **self.comparison()},
            lambda: {self.choice(["$in", "$nin", "$all"]): self.some(lambda: self.value(1))},
            lambda: {"$exists": self.often(0.5)},
            lambda: {"$type": self.choice(TYPES)},
            lambda: {"$size": self.randint(0, 2)},
            lambda: {"$mod": [self.choice([2, 3, -2]), self.randint(-1, 1)]},
            lambda: {"$regex": self.choice(["^a", "b$", "a.", "^$", r"\d"]), "$options": self.choice(["", "i"])},
            lambda: {"$in": [Regex("^a"), self.scalar()]},
            lambda: {self.choice(["$bitsAllSet", "$bitsAnySet", "$bitsAllClear", "$bitsAnyClear"]): self.randint(0, 6)},
        ]
        if not depth or self.often(0.75):
            return self.one(*plain)
        return self.one(
            lambda: {"$not": self.operators(depth - 1)},
            lambda: {"$elemMatch": self.operators(depth - 1)},
            lambda: {"$elemMatch": {self.choice(["n", "x", "ns"]): self.operators(depth - 1)}},
        )

    def sort(self, paths: list[str] = FIELDS) -> Document:
        return {self.choice(paths): self.choice([1, -1]), "_id": self.choice([1, -1])}

    def projection(self) -> Document:
        flag = self.randint(0, 1)
        return self.one(
            lambda: dict.fromkeys(self.some(lambda: self.choice(FIELDS), 1), flag),
            lambda: {
                self.choice(["ns", "os", "x", "os.ns"]): {"$slice": self.one(self.small, lambda: [self.small(), 2])}
            },
            lambda: {"os": {"$elemMatch": {"n": self.comparison()}}},
            lambda: {"n": 1, "r": self.operation()},
        )

    # ---------------------------------------------------------------- updates

    def update(self) -> tuple[Any, list[Document] | None]:
        """An update and its array filters."""
        if self.often(0.1):
            return self.some(self.reshaping, 1, 2), None
        if self.often(0.12):
            path = self.choice(["ns.$[]", "ns.$[e]", "os.$[].n", "os.$[e].x", "os.$[].ns.$[e]", "x.$[e]"])
            element = self.choice(["e.n", "e.x"]) if path.startswith("os.$[e]") else "e"
            return self.modifier(path), [{element: self.comparison()}] if "[e]" in path else None
        update = self.modifier(self.choice(PATHS))
        return (update if self.often(0.7) else {**update, **self.modifier(self.choice(PATHS))}), None

    def modifier(self, path: str) -> Document:
        def pushed() -> Document:
            return {
                "$each": self.some(lambda: self.value(1)),
                **{
                    name: value
                    for name, value in {
                        "$slice": self.small(),
                        "$position": self.small(),
                        "$sort": self.choice([1, -1, {"n": 1}, {"x": -1}]),
                    }.items()
                    if self.often(0.4)
                },
            }

        operands: dict[str, Callable[[], Any]] = {
            "$set": self.value,
            "$unset": lambda: 1,
            "$inc": self.number,
            "$mul": self.number,
            "$min": self.value,
            "$max": self.value,
            "$setOnInsert": self.value,
            "$rename": lambda: self.choice(["z", "m", "o.z", "x.z"]),
            "$bit": lambda: {self.choice(["and", "or", "xor"]): self.choice([1, 6, Int64(3)])},
        }
        of_arrays: dict[str, Callable[[], Any]] = {
            "$push": lambda: self.one(self.value, pushed),
            "$pop": lambda: self.choice([1, -1]),
            "$addToSet": lambda: self.one(self.value, lambda: {"$each": self.some(self.number)}),
            "$pull": lambda: self.one(
                self.number, self.value, lambda: self.operators(0), lambda: {"n": self.operators()}
            ),
            "$pullAll": lambda: self.some(self.number),
        }
        if self.often(0.8 if path.endswith(("ns", "os")) else 0.2):
            operands = of_arrays
        name = self.choice(list(operands))
        return {name: {path: operands[name]()}}

    # ---------------------------------------------------------------- expressions

    def field(self, *usual: str) -> str:
        return "$" + self.choice(FIELDS if not usual or (self.is_sloppy and self.often(0.05)) else usual)

    def anything(self, depth: int = 2) -> Any:
        if depth <= 0 or self.often(0.5):
            return self.field() if self.often(0.8) else {"$literal": self.value(1)}
        return self.operation(depth)

    def operation(self, depth: int = 2) -> Any:
        def part() -> Any:
            return self.anything(depth - 1)

        return self.one(
            *(
                lambda make=make: make(depth)
                for make in (
                    self.arithmetic,
                    self.arithmetic,
                    self.string,
                    self.array,
                    self.array,
                    self.truth,
                    self.date,
                    self.object,
                )
            ),
            lambda: self.one(
                lambda: {"$cond": [self.truth(depth - 1), part(), part()]},
                lambda: {"$ifNull": [part(), part()]},
                lambda: {"$switch": {"branches": [{"case": part(), "then": part()}], "default": part()}},
                lambda: {self.choice(["$min", "$max"]): self.some(part, 1)},
                lambda: {"$arrayElemAt": [self.array(depth - 1), self.whole()]},
                lambda: {self.choice(["$first", "$last"]): [self.array(depth - 1)]},
                lambda: {"$getField": {"field": "n", "input": self.object(depth - 1)}},
                lambda: {"$let": {"vars": {"v": part()}, "in": ["$$v", "$$v.n"]}},
                lambda: {
                    "$convert": {
                        "input": part(),
                        "onError": "error",
                        "onNull": "null",
                        "to": self.choice(["int", "long", "double", "decimal", "string", "bool"]),
                    }
                },
            ),
        )

    def whole(self) -> Any:
        return self.small() if self.often(0.7) else "$m"

    def arithmetic(self, depth: int) -> Any:
        if depth <= 0:
            return self.field("n", "m", "o.n") if self.often(0.7) else self.number()

        def part() -> Any:
            return self.arithmetic(depth - self.randint(1, 2))

        return self.one(
            lambda: {self.choice(["$add", "$multiply", "$sum", "$avg"]): self.some(part, 1)},
            lambda: {self.choice(["$add", "$subtract", "$multiply"]): [part(), part()]},
            lambda: {self.choice(["$divide", "$mod"]): [part(), self.choice([2, 3, Int64(2), 0.5, Decimal128("4")])]},
            lambda: {self.choice(["$abs", "$ceil", "$floor", "$toLong", "$toDouble", "$toDecimal"]): part()},
            lambda: {self.choice(["$round", "$trunc"]): [part(), self.small()]},
            lambda: {"$pow": [self.choice([2, -1, Int64(3), 0.5, "$m"]), self.whole()]},
            lambda: {"$sqrt": {"$abs": {"$toDouble": part()}}},
            lambda: {self.choice(["$bitAnd", "$bitOr", "$bitXor"]): [{"$toInt": "$m"}, self.choice([5, Int64(6)])]},
            lambda: {self.choice(["$sum", "$avg", "$min", "$max"]): self.field("ns", "os.n")},
            lambda: {"$size": {"$ifNull": [self.array(depth - 1), []]}},
            lambda: {"$indexOfArray": [self.array(depth - 1), part()]},
            lambda: {"$cmp": [self.anything(depth - 1), self.anything(depth - 1)]},
            lambda: {self.choice(["$strLenCP", "$strLenBytes"]): {"$ifNull": [self.string(depth - 1), ""]}},
            lambda: {self.choice(["$indexOfCP", "$indexOfBytes"]): [self.string(depth - 1), self.text()]},
            lambda: {"$strcasecmp": [self.string(depth - 1), self.text()]},
            lambda: {
                self.choice(
                    [
                        "$year",
                        "$month",
                        "$dayOfMonth",
                        "$dayOfWeek",
                        "$dayOfYear",
                        "$hour",
                        "$week",
                        "$isoWeek",
                        "$isoDayOfWeek",
                        "$millisecond",
                    ]
                ): {"date": self.date(depth - 1), "timezone": self.choice(ZONES)}
            },
            lambda: {"$subtract": [self.date(depth - 1), self.date(depth - 1)]},
            lambda: {
                "$dateDiff": {
                    "startDate": self.date(depth - 1),
                    "endDate": self.date(depth - 1),
                    "unit": self.choice(UNITS),
                }
            },
            lambda: {"$reduce": {"input": self.field("ns"), "initialValue": 0, "in": {"$add": ["$$value", "$$this"]}}},
        )

    def string(self, depth: int) -> Any:
        if depth <= 0:
            return self.field("s") if self.often(0.7) else self.text()

        def part() -> Any:
            return self.string(depth - self.randint(1, 2))

        return self.one(
            lambda: {"$concat": self.some(part, 1)},
            lambda: {self.choice(["$toLower", "$toUpper"]): part()},
            lambda: {"$substrCP": [part(), self.randint(0, 3), self.randint(0, 3)]},
            lambda: {self.choice(["$trim", "$ltrim", "$rtrim"]): {"input": part()}},
            lambda: {
                self.choice(["$replaceOne", "$replaceAll"]): {
                    "input": part(),
                    "find": self.text(),
                    "replacement": part(),
                }
            },
            lambda: {"$toString": self.field("n", "m", "d", "s")},
            lambda: {"$type": [self.anything(depth - 1)]},
            lambda: {
                "$dateToString": {
                    "date": self.date(depth - 1),
                    "timezone": self.choice(ZONES),
                    "format": self.choice(["%Y-%m-%d %H:%M", "%j %U %V %u %w", "%S.%L %z %Z"]),
                }
            },
        )

    def array(self, depth: int) -> Any:
        if depth <= 0:
            return self.field("ns", "ns", "os", "os.n", "os.x")

        def part() -> Any:
            return self.array(depth - self.randint(1, 2))

        return self.one(
            lambda: self.some(lambda: self.anything(depth - 1)),
            lambda: {"$concatArrays": self.some(part, 1)},
            lambda: {"$reverseArray": [part()]},
            lambda: {"$slice": [part(), self.whole()]},
            lambda: {"$slice": [part(), self.whole(), 2]},
            lambda: {"$range": [0, self.small()]},
            lambda: {"$filter": {"input": part(), "cond": {"$gt": ["$$this", self.anything(0)]}}},
            lambda: {"$map": {"input": part(), "in": self.choice(["$$this.n", {"$type": "$$this"}, {"a": "$$this"}])}},
            lambda: {"$zip": {"inputs": [part(), part()], "useLongestLength": self.often(0.5)}},
            lambda: {"$sortArray": {"input": part(), "sortBy": self.choice([1, -1, {"n": 1}, {"x": -1}])}},
            lambda: {
                "$size": {
                    "$ifNull": [
                        {self.choice(["$setUnion", "$setIntersection", "$setDifference"]): [part(), part()]},
                        [],
                    ]
                }
            },
            lambda: {self.choice(["$firstN", "$lastN"]): {"input": {"$ifNull": [part(), []]}, "n": 2}},
            lambda: {"$split": [self.string(depth - 1), self.choice([",", " ", "a"])]},
            lambda: {"$regexFindAll": {"input": self.string(depth - 1), "regex": self.choice(["(a)(b)?", r"\d+"])}},
            lambda: {"$objectToArray": self.object(depth - 1)},
        )

    def truth(self, depth: int) -> Any:
        def part() -> Any:
            return self.anything(depth - 1)

        return self.one(
            *[lambda: {self.choice(["$eq", "$ne", "$gt", "$gte", "$lt", "$lte"]): [part(), part()]}] * 3,
            lambda: {self.choice(["$and", "$or"]): self.some(lambda: self.anything(0))},
            lambda: {self.choice(["$not", "$isArray", "$isNumber", "$toBool"]): [part()]},
            lambda: {"$in": [part(), {"$ifNull": [self.array(depth - 1), []]}]},
            lambda: {self.choice(["$anyElementTrue", "$allElementsTrue"]): [{"$ifNull": [self.array(depth - 1), []]}]},
            lambda: {self.choice(["$setEquals", "$setIsSubset"]): [{"$ifNull": [self.array(0), []]} for _ in "ab"]},
            lambda: {"$regexMatch": {"input": self.string(depth - 1), "regex": "^a"}},
        )

    def date(self, depth: int) -> Any:
        if depth <= 0:
            return self.field("d") if self.often(0.8) else self.choice(DATES)
        options = {"unit": self.choice(UNITS), "timezone": self.choice(ZONES)}
        return self.one(
            lambda: {self.choice(["$add", "$subtract"]): [self.date(depth - 1), self.one(self.whole, lambda: 2.5)]},
            lambda: {
                self.choice(["$dateAdd", "$dateSubtract"]): {
                    "startDate": self.date(depth - 1),
                    "amount": self.whole(),
                    **options,
                }
            },
            lambda: {"$dateTrunc": {"date": self.date(depth - 1), "binSize": self.randint(1, 3), **options}},
            lambda: {"$dateFromParts": {"year": 2020, "month": self.whole(), "day": self.whole()}},
        )

    def object(self, depth: int) -> Any:
        if depth <= 0:
            return self.field("o")
        return self.one(
            lambda: {"$mergeObjects": self.some(lambda: self.object(depth - 1), 1)},
            lambda: {"$mergeObjects": [{"a": self.anything(depth - 1), "n": self.anything(depth - 1)}]},
            lambda: {"$arrayToObject": {"$objectToArray": self.object(depth - 1)}},
            lambda: {"$setField": {"field": "n", "input": self.object(depth - 1), "value": self.anything(depth - 1)}},
            lambda: {"$dateToParts": {"date": self.date(depth - 1), "iso8601": self.often(0.5)}},
        )

    # ---------------------------------------------------------------- pipelines

    def reshaping(self) -> Document:
        """A stage that keeps _id."""

        def target() -> str:
            return self.choice(["r", "r", "x", "y", "o.r", "os.r", "x.r"])

        return self.one(
            *[lambda: {"$set": {target(): self.anything()}}] * 3,
            lambda: {"$project": {self.choice(FIELDS): 1, target(): self.anything()}},
            lambda: {"$project": dict.fromkeys(self.some(lambda: self.choice(FIELDS), 1), self.randint(0, 1))},
            lambda: {"$unset": self.choice(FIELDS)},
            lambda: {"$replaceWith": {"$mergeObjects": [self.object(1), {"_id": "$_id"}]}},
        )

    def accumulator(self, has_ties: bool) -> Document:
        return self.one(
            lambda: {self.choice(["$sum", "$avg"]): self.one(self.field, lambda: self.arithmetic(1), self.small)},
            lambda: {self.choice(["$first", "$last", "$push"]): self.field()},
            lambda: {self.choice(["$min", "$max"]): self.field("s", "d", "_id")},
            lambda: {"$count": {}},
            lambda: {"$mergeObjects": "$o"},
            lambda: {self.choice(["$minN", "$maxN"]): {"input": self.field("s", "d"), "n": 2}},
            lambda: {self.choice(["$stdDevPop", "$stdDevSamp"]): "$m"},
            lambda: {self.choice(["$firstN", "$lastN"]): {"input": self.field(), "n": 2}},
            lambda: {
                self.choice(["$topN", "$bottomN"]): {
                    "output": "$_id" if has_ties else self.field(),
                    "n": 2,
                    "sortBy": {self.choice(["n", "s", "d"]): self.choice([1, -1]), "_id": 1},
                }
            },
        )

    def window(self) -> Document:
        frame = {"documents": self.choice([["unbounded", "current"], [-1, 1], [1, 2], ["current", "unbounded"]])}
        output = self.one(
            lambda: {self.choice(["$sum", "$avg"]): "$m", "window": frame},
            lambda: {self.choice(["$first", "$last", "$push"]): self.field(), "window": frame},
            lambda: {self.choice(["$min", "$max"]): "$s", "window": frame},
            lambda: {"$count": {}, "window": frame},
            lambda: {self.choice(["$rank", "$denseRank", "$documentNumber"]): {}},
            lambda: {"$locf": self.field()},
            lambda: {"$shift": {"output": self.field(), "by": self.randint(-1, 2)}},
        )
        return {
            "$setWindowFields": {
                "partitionBy": self.choice([None, "$s", "$m"]),
                "sortBy": {"_id": 1},
                "output": {"w": output},
            }
        }

    def pipeline(self) -> tuple[list[Document], bool]:
        """A pipeline, and whether the order of its results is defined."""
        stages: list[Document] = [{"$match": self.filter()}] if self.often(0.3) else []
        stages += self.some(
            lambda: self.one(
                self.reshaping, self.reshaping, self.lookup, self.window, self.rare, lambda: {"$match": self.filter()}
            ),
            0,
            2,
        )
        if self.often(0.12):
            a, b = self.choice(FIELDS), self.choice(FIELDS)
            stages += [
                {"$lookup": {"from": "item", "localField": a, "foreignField": b, "as": "l"}}
                if self.often(0.7)
                else {
                    "$graphLookup": {
                        "from": "item",
                        "startWith": self.field(),
                        "connectFromField": a,
                        "connectToField": b,
                        "as": "l",
                        "maxDepth": 2,
                    }
                },
                {"$set": {"l": {"$sortArray": {"input": "$l._id", "sortBy": 1}}}},
            ]
        # Through an array that has more than objects, MongoDB's sort depends on the stage that follows.
        paths = [path for path in FIELDS if not path.startswith("x.")]
        stages.append({"$sort": self.sort(paths) if self.often(0.3) else {"_id": 1}})
        stages += self.some(lambda: {self.choice(["$skip", "$limit"]): self.randint(1, 5)}, 0, 1)
        if is_unwound := self.often(0.25):
            stages.append(
                {
                    "$unwind": {
                        "path": self.field("ns", "os", "x", "o.ns", "os.ns"),
                        **self.choice([{}, {"preserveNullAndEmptyArrays": True}, {"includeArrayIndex": "i"}]),
                    }
                }
            )
        if self.often(0.55):
            self.is_sloppy = True
            return [*stages, self.reshaping()], True
        key = self.one(
            lambda: None,
            self.field,
            self.field,
            lambda: {"a": self.field()},
            lambda: self.truth(1),
            lambda: {"a": self.field(), "b": self.field()},
        )
        return [
            *stages,
            self.one(
                *[lambda: {"$group": {"_id": key, **{name: self.accumulator(is_unwound) for name in "ab"}}}] * 5,
                lambda: {"$sortByCount": self.field()},
                lambda: {"$count": "c"},
                lambda: {"$bucket": {"groupBy": self.field(), "boundaries": [0, 2, 5], "default": "other"}},
                lambda: {"$bucketAuto": {"groupBy": self.field("s", "d", "_id"), "buckets": self.randint(1, 5)}},
                lambda: {"$facet": {"a": [self.reshaping()], "b": [{"$count": "c"}]}},
            ),
        ], False

    def rare(self) -> Document:
        return self.one(
            lambda: {"$redact": {"$cond": [{"$gt": ["$n", self.number()]}, "$$PRUNE", "$$DESCEND"]}},
            lambda: {
                "$fill": {
                    "sortBy": {"_id": 1},
                    "output": {self.choice(["n", "x", "no"]): self.choice([{"method": "locf"}, {"value": 1}])},
                }
            },
            lambda: {
                "$unionWith": {
                    "coll": "item",
                    "pipeline": [{"$match": self.filter()}, {"$set": {"_id": {"$add": ["$_id", self.random()]}}}],
                }
            },
        )

    def lookup(self) -> Document:
        ids = [{"$sort": {"_id": 1}}, {"$project": {"_id": 1}}]
        return {
            "$lookup": {
                "from": "item",
                "as": "l",
                **self.one(
                    *[lambda: {"localField": self.choice(FIELDS), "foreignField": self.choice(FIELDS), "pipeline": ids}]
                    * 2,
                    lambda: {
                        "let": {"v": self.field()},
                        "pipeline": [{"$match": {"$expr": {self.choice(["$eq", "$lt"]): [self.field(), "$$v"]}}}, *ids],
                    },
                ),
            }
        }
