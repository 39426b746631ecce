"""Random pipelines that make sense: each stage asks for fields that there are, of the kind it needs."""

from __future__ import annotations

import datetime
from collections.abc import Callable
from typing import Any

from bson import ObjectId
from hypothesis import strategies as st

NOW = datetime.datetime(2024, 5, 6, 7, 8, 9, 10_000)
IDS = [ObjectId("65f0c0ffee0000000000000" + digit) for digit in "012"]
Draw = Callable[[Any], Any]
Fields = dict[str, list[str]]  # paths by the kind of their values

STORED: Fields = {
    "int": ["a", "o.f", "_id"],
    "float": ["b", "m"],
    "text": ["c"],
    "date": ["d"],
    "bool": ["e"],
    "id": ["u"],
}
CONSTANTS: dict[str, list[Any]] = {
    "int": [0, 1, -2],
    "float": [1.5, 0.0],
    "text": ["y", ""],
    "date": [NOW],
    "bool": [True, False],
    "id": [IDS[0]],
}
COMPARISONS = ("$eq", "$ne", "$lt", "$lte", "$gt", "$gte")
_PARTS = (
    "$year",
    "$month",
    "$dayOfMonth",
    "$dayOfWeek",
    "$dayOfYear",
    "$isoWeek",
    "$isoWeekYear",
    "$isoDayOfWeek",
    "$hour",
    "$minute",
    "$second",
)
# kind of the result -> operators, with the kinds of their arguments
OPERATORS: dict[str, list[tuple[str, tuple[str, ...]]]] = {
    "int": [
        *((name, ("int", "int")) for name in ("$add", "$subtract", "$multiply", "$mod")),
        ("$abs", ("int",)),
        ("$cond", ("bool", "int", "int")),
        ("$ifNull", ("int", "int")),
        *((name, ("date",)) for name in _PARTS),
    ],
    "float": [
        ("$add", ("float", "int")),
        ("$subtract", ("int", "float")),
        ("$multiply", ("float", "float")),
        ("$divide", ("int", "int")),
        ("$divide", ("float", "int")),
        ("$cond", ("bool", "float", "float")),
        ("$cond", ("bool", "float", "zero")),
        ("$ifNull", ("float", "zero")),
        ("$floor", ("float",)),
        ("$ceil", ("float",)),
        ("$abs", ("float",)),
    ],
    "text": [("$concat", ("text", "text")), ("$cond", ("any", "text", "text")), ("$ifNull", ("text", "text"))],
    "date": [("$ifNull", ("date", "date"))],
    "id": [("$ifNull", ("id", "id")), ("$cond", ("bool", "id", "id"))],
    "bool": [
        *((name, (kind, kind)) for name in COMPARISONS for kind in ("int", "float", "text", "id")),
        ("$and", ("bool", "any")),
        ("$or", ("any", "bool")),
        ("$not", ("any",)),
    ],
}


BEFORE = ("match", "change", "unwind", "lookup", "drop")


def expression(draw: Draw, fields: Fields, kind: str, depth: int = 2) -> Any:
    if kind == "zero":
        return 0
    if kind == "any":
        kind = draw(st.sampled_from(sorted(OPERATORS)))
    leaves = [f"${path}" for path in fields[kind]] * 2 + CONSTANTS[kind]
    if depth == 0 or draw(st.booleans()):
        return draw(st.sampled_from(leaves))
    if kind in ("text", "date") and fields[kind] and draw(st.booleans()):
        path = f"${draw(st.sampled_from(fields[kind]))}"
        if kind == "text":
            return {"$substrCP": [path, 0, 1]}
        return {"$dateTrunc": {"date": path, "unit": draw(st.sampled_from(["year", "quarter", "month", "hour"]))}}
    if kind == "text" and fields["date"] and draw(st.booleans()):
        return {"$dateToString": {"date": f"${fields['date'][0]}", "format": "%Y-%m/%d %H:%M:%S"}}
    name, arguments = draw(st.sampled_from(OPERATORS[kind]))
    return {name: [expression(draw, fields, argument, depth - 1) for argument in arguments]}


def a_kind(draw: Draw, fields: Fields) -> str:
    found: str = draw(st.sampled_from([kind for kind in sorted(fields) if fields[kind]]))
    return found


def test(draw: Draw, fields: Fields) -> dict[str, Any]:
    """A filter."""
    if draw(st.integers(0, 3)) == 0:
        return {"$expr": expression(draw, fields, "bool")}
    kind = a_kind(draw, fields)
    path, constants = draw(st.sampled_from(fields[kind])), st.sampled_from([*CONSTANTS[kind], None])
    name = draw(st.sampled_from([*COMPARISONS, "$in", "$nin"]))
    found = {path: {name: [draw(constants), 1] if name in ("$in", "$nin") else draw(constants)}}
    return found if draw(st.booleans()) else {"$or": [found, test(draw, fields)]}


def group(draw: Draw, fields: Fields) -> tuple[dict[str, Any], Fields]:
    """The stage, and the fields behind it."""
    made: Fields = {kind: [] for kind in fields}

    def key(path: str) -> Any:
        kind = a_kind(draw, fields)
        made[kind].append(path)
        return expression(draw, fields, kind, 1)

    identity = draw(st.sampled_from([None, "one", "two"]))
    argument = {"_id": identity and (key("_id") if identity == "one" else {"k": key("_id.k"), "l": key("_id.l")})}
    for name in draw(st.lists(st.sampled_from("pqr"), unique=True, min_size=1)):
        kind, operator = (
            a_kind(draw, fields),
            draw(st.sampled_from(["$sum", "$avg", "$min", "$max", "$count", "$first", "$last"])),
        )
        if operator in ("$sum", "$avg") and kind not in ("int", "float"):
            operator = "$count"
        argument[name] = {operator: {} if operator == "$count" else expression(draw, fields, kind, 1)}
        made["int" if operator == "$count" else "float" if operator == "$avg" else kind].append(name)
    return {"$group": argument}, made


def sort(draw: Draw, fields: Fields) -> dict[str, Any]:
    """By _id at the end, so that there is one order."""
    paths = [path for kind in sorted(fields) for path in fields[kind] if path != "_id"]
    chosen = draw(st.lists(st.sampled_from(paths), max_size=2, unique=True)) if paths else []
    return {"$sort": {path: draw(st.sampled_from([1, -1])) for path in [*chosen, "_id"]}}


def changed(draw: Draw, fields: Fields) -> tuple[dict[str, Any], Fields]:
    kind = a_kind(draw, fields)
    found = {name: [path for path in paths if path != "x"] for name, paths in fields.items()}
    given = {"x": expression(draw, fields, kind)}
    if draw(st.booleans()):
        name = draw(st.sampled_from(["$set", "$addFields"]))
    else:
        name = "$project"
        given |= {path.split(".")[0]: 1 for paths in found.values() for path in paths}
    found[kind].append("x")
    return {name: given}, found


@st.composite
def pipelines(
    draw: Draw, stored: Fields = STORED, before: tuple[str, ...] = BEFORE, other: str = "t"
) -> list[dict[str, Any]]:
    fields, found = stored, list[dict[str, Any]]()
    for name in draw(st.lists(st.sampled_from(before), max_size=3)):
        if name == "match":
            found.append({"$match": test(draw, fields)})
        elif name == "change":
            stage, fields = changed(draw, fields)
            found.append(stage)
        elif name == "unwind" and "l" not in fields["int"]:
            found.append({"$unwind": "$l"})
            fields = fields | {"int": [*fields["int"], "l"]}
        elif name == "lookup" and "t.k" not in fields["int"]:
            local, foreign = draw(st.tuples(st.sampled_from(fields["int"]), st.sampled_from(["k", "_id", "z"])))
            if fields["id"] and draw(st.booleans()):
                local, foreign = "u", "v"
            found += [
                {"$lookup": {"from": other, "localField": local, "foreignField": foreign, "as": "t"}},
                {"$unwind": {"path": "$t", "preserveNullAndEmptyArrays": draw(st.booleans())}},
            ]
            fields = fields | {"int": [*fields["int"], "t.k"], "text": [*fields["text"], "t.name"]}
        elif name == "drop":
            found.append(draw(st.sampled_from([{"$project": {"u": 0}}, {"$unset": ["u"]}])))
    for place in range(draw(st.integers(1, 4))):
        name = draw(
            st.sampled_from(
                ["group", "sort", "count", "by count"]
                if place == 0
                else ["group", "sort", "sort", "match", "change", "limit"]
            )
        )
        if name == "group":
            stage, fields = group(draw, fields)
            found.append(stage)
        elif name == "sort":
            found += [
                sort(draw, fields),
                *draw(st.lists(st.sampled_from([{"$skip": 1}, {"$limit": 4}]), max_size=2)),
                *([{"$limit": 5}] if place == 0 else []),
            ]
        elif name == "count":
            return [*found, {"$count": "n"}]
        elif name == "by count":
            kind = a_kind(draw, fields)
            found.append({"$sortByCount": f"${draw(st.sampled_from(fields[kind]))}"})
            fields = {other: ["_id"] if other == kind else [] for other in fields}
            fields["int"] = [*fields["int"], "count"]
        elif name == "match" and any(fields.values()):
            found.append({"$match": test(draw, fields)})
        elif name == "change" and any(fields.values()):
            stage, fields = changed(draw, fields)
            found.append(stage)
        elif name == "limit" and "$sort" in found[-1]:
            found.append({"$limit": 3})
        if not any(fields.values()):
            break
    return found


def has_order(pipeline: list[dict[str, Any]]) -> bool:
    """Whether the documents come in one order only."""
    names = [next(iter(stage)) for stage in pipeline]
    return "$sort" in names and not {"$group", "$sortByCount", "$unwind"} & set(
        names[len(names) - names[::-1].index("$sort") :]
    )
